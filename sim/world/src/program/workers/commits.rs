//! When and how a worker commits its positions.

use core::time::Duration;

use broker_core::client::producer::TransactionError;
use broker_core::config::{AutoOffsetReset, Behaviour, Library};
use broker_core::protocol::ErrorCode;
use broker_core::sorted::SortedMap;
use broker_core::types::Offset;
use sim_events::history::ProcessOutcome;
use sim_scenario::scenario::{CommitMode, WorkerGroup};

use super::transactions::Transactor;
use super::{Listener, POLL, next_offset};
use crate::program::consumer::{ConsumerClient, RebalanceListener};
use crate::program::partition::TopicPartition;
use crate::program::received::ConsumerRecord;
use crate::program::work::Work;

/// Commits a worker's positions according to its commit mode. A failed commit is not retried immediately: the next
/// commit carries newer positions, and only the next poll shows whether partitions have moved to another member. If
/// that poll is empty, the commit is retried then.
pub(super) struct Commits {
    mode: CommitMode,
    library: Library,
    needs_commit: bool,
    /// The result of the last synchronous commit.
    error: ErrorCode,
    /// Whether the positions of newly assigned partitions are committed before any record is read.
    commits_on_assignment: bool,
    /// With `commit_last_record`: the offset after the last record of each assigned partition.
    offsets: Option<SortedMap<TopicPartition, Offset>>,
    /// Present with [`CommitMode::Transaction`].
    transactor: Option<Transactor>,
}

impl Commits {
    pub(super) fn new(group: &WorkerGroup, transactor: Option<Transactor>) -> Commits {
        let library = group.consumer.trial_client;
        Commits {
            mode: group.commit,
            library,
            needs_commit: false,
            error: ErrorCode::None,
            commits_on_assignment: library.has(Behaviour::CommitsOnAssignment)
                && group.consumer.auto_offset_reset == AutoOffsetReset::Latest
                && matches!(group.commit, CommitMode::After | CommitMode::Async),
            offsets: group.commit_last_record.then(SortedMap::new),
            transactor,
        }
    }

    pub(super) fn is_transactional(&self) -> bool {
        self.transactor.is_some()
    }

    /// False once the transactional producer has failed fatally.
    pub(super) fn can_continue(&self) -> bool {
        self.transactor.as_ref().and_then(Transactor::failure).is_none()
    }

    /// How long the next poll may wait.
    pub(super) fn poll_timeout(&self) -> Duration {
        let left = self.transactor.as_ref().and_then(Transactor::time_left);
        left.map_or(POLL, |left| left.min(POLL))
    }

    /// Called with the records of a poll, before any of them is processed.
    pub(super) async fn before_work(&mut self, consumer: &mut ConsumerClient, records: &[ConsumerRecord]) {
        if let Some(transactor) = &mut self.transactor {
            transactor.add(records);
        }
        if let Some(offsets) = &mut self.offsets {
            offsets.extend(records.iter().map(next_offset));
        }
        if self.mode == CommitMode::Before {
            self.commit(consumer).await;
        }
    }

    /// Whether the library (kafka-go) returns an error instead of the records whose commit has just failed. They are
    /// not lost: the member commits nothing more until it rejoins, and then reads them again. If the member has already
    /// lost its assignment, the records are delivered despite the failed commit.
    pub(super) fn drops_records(&self, consumer: &ConsumerClient) -> bool {
        self.library.has(Behaviour::DropsUncommittedRecords)
            && self.mode == CommitMode::Before
            && self.error == ErrorCode::CoordinatorNotAvailable
            && !consumer.assignment().is_empty()
    }

    /// Handles a failed send inside a transaction. The rest of the poll need not be processed, because it is all read
    /// again after the abort.
    pub(super) fn send_failed(&mut self, work: Work) {
        work.end(ProcessOutcome::WillRetry);
        if let Some(transactor) = &mut self.transactor {
            transactor.require_abort();
        }
    }

    /// Seeks back to the first of `records` in each partition, so that they are polled again and no commit skips them.
    pub(super) fn rewind(&mut self, consumer: &mut ConsumerClient, records: &[ConsumerRecord]) {
        let mut seen = Vec::new();
        for record in records {
            if !seen.contains(&record.partition) {
                seen.push(record.partition.clone());
                consumer.seek(&record.partition, record.offset());
                if let Some(offsets) = &mut self.offsets {
                    offsets.insert(record.partition.clone(), record.offset());
                }
                if let Some(transactor) = &mut self.transactor {
                    transactor.rewind(record);
                }
            }
        }
    }

    /// Called once every polled record has been processed or rewound.
    pub(super) async fn after_work(&mut self, consumer: &mut ConsumerClient) {
        match (self.mode, &mut self.transactor) {
            (CommitMode::After, _) => self.commit(consumer).await,
            (CommitMode::Async, _) => match self.explicit_offsets() {
                Some(offsets) => consumer.commit_offsets_async(&offsets),
                None => consumer.commit_async(),
            },
            (_, Some(transactor)) if transactor.time_left() == Some(Duration::ZERO) => transactor.end(consumer).await,
            _ => {}
        }
    }

    /// Called after an empty poll.
    pub(super) async fn after_empty_poll(&mut self, consumer: &mut ConsumerClient) {
        if self.needs_commit {
            self.commit(consumer).await;
        } else if matches!(self.mode, CommitMode::Async | CommitMode::Transaction) {
            self.after_work(consumer).await;
        }
    }

    /// Ends the open transaction when the worker stops.
    pub(super) async fn finish(self, consumer: &mut ConsumerClient) -> Result<(), TransactionError> {
        let Some(mut transactor) = self.transactor else {
            return Ok(());
        };
        transactor.end(consumer).await;
        transactor.failure().map_or(Ok(()), Err)
    }

    /// Forgets partitions that are no longer assigned, so that a later commit cannot overwrite their new owners'
    /// offsets.
    pub(super) fn forget(&mut self, partitions: &[TopicPartition]) {
        if let Some(offsets) = &mut self.offsets {
            offsets.retain(|partition, _| !partitions.contains(partition));
        }
    }

    /// The offsets to commit instead of the consumer's positions, if any.
    fn explicit_offsets(&self) -> Option<Vec<(TopicPartition, Offset)>> {
        self.offsets.clone().map(Vec::from_iter)
    }

    async fn commit(&mut self, consumer: &mut ConsumerClient) {
        let result = match self.explicit_offsets() {
            Some(offsets) => consumer.commit_offsets(&offsets).await,
            None => consumer.commit().await,
        };
        self.needs_commit = result.is_err();
        self.error = result.map_or_else(|error| error.0, |()| ErrorCode::None);
    }
}

impl Listener for Commits {
    fn is_awaited(&self) -> bool {
        !self.library.has(Behaviour::BackgroundRebalances) || self.offsets.is_some() || self.transactor.is_some()
    }
}

impl RebalanceListener for Commits {
    async fn assigned(&mut self, _: &mut ConsumerClient, partitions: &[TopicPartition]) {
        self.needs_commit |= self.commits_on_assignment && !partitions.is_empty();
    }

    /// Committing is safe here: this runs inside a poll, when all earlier records have been processed.
    async fn revoked(&mut self, consumer: &mut ConsumerClient, partitions: &[TopicPartition]) {
        match &mut self.transactor {
            Some(transactor) => transactor.end(consumer).await,
            None => self.after_work(consumer).await,
        }
        self.forget(partitions);
    }

    async fn lost(&mut self, consumer: &mut ConsumerClient, partitions: &[TopicPartition]) {
        self.forget(partitions);
        if let Some(transactor) = &mut self.transactor {
            transactor.require_abort();
            transactor.end(consumer).await;
        }
    }
}
