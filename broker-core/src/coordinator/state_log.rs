//! A shard's view of its partition.

use core::time::Duration;

use super::writer::Writer;
use crate::machine::{Instant, earliest};
use crate::replicated::Replies;
use crate::types::{LeaderEpoch, Offset, TopicPartition};

/// A partition at the moment when this broker became its leader.
#[derive(Clone, Copy)]
pub(crate) struct Election {
    pub partition: TopicPartition,
    pub leader_epoch: LeaderEpoch,
    pub log_start_offset: Offset,
    pub log_end_offset: Offset,
    pub high_watermark: Offset,
}

/// The partition that holds a shard's state: loading progress, pending writes, and the operations that wait for them.
pub(crate) struct StateLog<W> {
    pub partition: TopicPartition,
    pub leader_epoch: LeaderEpoch,
    pub writer: Writer,
    pub(super) replies: Replies<W>,
    pub(super) loading: Option<Loading>,
}

pub(super) struct Loading {
    /// The next offset to read.
    pub next: Offset,
    /// The log end offset at the election, where loading stops.
    pub until: Offset,
    /// When to resume reading. `None` while a read is in progress.
    pub retry_at: Option<Instant>,
}

impl<W> StateLog<W> {
    /// Creates a log that has yet to be loaded, and whose writer batches records for `linger`.
    pub fn new(election: Election, linger: Duration) -> StateLog<W> {
        StateLog {
            partition: election.partition,
            leader_epoch: election.leader_epoch,
            writer: Writer::new(election.partition, linger, election.log_end_offset),
            replies: Replies::new(election.high_watermark),
            loading: Some(Loading {
                next: election.log_start_offset,
                until: election.log_end_offset,
                retry_at: None,
            }),
        }
    }

    pub fn is_loading(&self) -> bool {
        self.loading.is_some()
    }

    /// Postpones the first read.
    pub fn delay_loading(&mut self, until: Instant) {
        if let Some(loading) = &mut self.loading {
            loading.retry_at = Some(until);
        }
    }

    /// Holds `waiter` until everything written so far is committed. Returns it at once if that is already the case.
    #[must_use = "a waiter that is returned has to be completed"]
    pub fn wait(&mut self, give_up_at: Instant, waiter: W) -> Option<W> {
        self.replies.hold(self.writer.end(), Some(give_up_at), waiter)
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        let retry = self.loading.as_ref().and_then(|loading| loading.retry_at);
        earliest([retry, self.writer.deadline(), self.replies.deadline()])
    }
}
