//! The log of changes that are not durable yet, each with its undo data.

use std::collections::VecDeque;

use rand_chacha::ChaCha8Rng;
use rand_core::Rng;

use super::events::{FileChange, Undone};
use crate::clock::{Nanos, SECOND};

/// Linux writes a change back after this time, the default of `vm.dirty_expire_centisecs`.
const WRITE_BACK: Nanos = 30 * SECOND;

/// The position of a change among the changes of all disks. Random draws are made in this order, because inode numbers
/// differ between runs.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Sequence(pub(super) u64);

pub(super) struct Entry<U> {
    pub sequence: Sequence,
    pub time: Nanos,
    pub change: FileChange,
    pub undo: U,
}

/// Ordered oldest first.
pub(super) type Log<U> = VecDeque<Entry<U>>;

/// Selects the changes that have become durable.
#[derive(Clone, Copy)]
pub(super) enum Durable {
    UpTo(Sequence),
    WrittenBackBy(Nanos),
    All,
}

impl Durable {
    /// Removes the selected changes from `log`.
    pub fn drain<U>(self, log: &mut Log<U>) -> impl Iterator<Item = Entry<U>> {
        let count = log.partition_point(|entry| match self {
            Durable::UpTo(sequence) => entry.sequence <= sequence,
            Durable::WrittenBackBy(now) => entry.time + WRITE_BACK <= now,
            Durable::All => true,
        });
        log.drain(..count)
    }
}

impl<U> Entry<U> {
    /// Describes a loss of `calls` calls and `bytes` bytes, of which this entry is the earliest change.
    pub fn undone(&self, calls: u64, bytes: u64) -> (Sequence, Undone) {
        let undone = Undone {
            first: self.change.clone(),
            time: self.time,
            calls,
            bytes,
        };
        (self.sequence, undone)
    }
}

/// A random number from 0 to `max`, inclusive.
pub(super) fn draw(random: &mut ChaCha8Rng, max: usize) -> usize {
    random.next_u32() as usize % (max + 1)
}
