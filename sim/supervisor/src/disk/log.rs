//! Changes that are not durable yet, each with what undoes it.

use std::collections::VecDeque;

use rand_chacha::ChaCha8Rng;
use rand_core::Rng;

use super::events::{FileChange, Undone};
use crate::clock::{Nanos, SECOND};

/// Linux writes a change back after this time, by its default `vm.dirty_expire_centisecs`.
const WRITE_BACK: Nanos = 30 * SECOND;

/// The position of a change among those of all disks. Draws follow it, because inodes differ between runs.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Sequence(pub(super) u64);

pub(super) struct Entry<U> {
    pub sequence: Sequence,
    pub time: Nanos,
    pub change: FileChange,
    pub undo: U,
}

/// The oldest first.
pub(super) type Log<U> = VecDeque<Entry<U>>;

/// The changes that have become durable.
#[derive(Clone, Copy)]
pub(super) enum Durable {
    UpTo(Sequence),
    WrittenBackBy(Nanos),
    All,
}

impl Durable {
    /// Takes them out of a log.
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
    /// It is the earliest of the `calls` that were undone.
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

/// A number from 0 to `most`.
pub(super) fn draw(random: &mut ChaCha8Rng, most: usize) -> usize {
    random.next_u32() as usize % (most + 1)
}
