//! The consumer side of the shared state: records, rebalances and commit results that a program waits for.

use std::collections::VecDeque;
use std::task::Waker;

use broker_core::client::consumer::{CommitId, Consumer, ConsumerNotice, ConsumerRecords, Rebalance};
use broker_core::client::share::ShareConsumer;
use broker_core::protocol::{ErrorCode, OffsetSpec};
use broker_core::sorted::{IndexedMap, SortedMap};
use broker_core::types::{self, GroupId, Offset, TopicName};
use sim_events::history::{
    CommitEnded, CommitInvoked, ConsumerFailure, Paused, PolledRecord, SeekInvoked, SeekToInvoked, SimTime, What,
};

use super::SharedState;
use crate::program::client::ClientMachine;
use crate::program::outcome::{AcknowledgeError, PollError};
use crate::program::partition::TopicPartition;
use crate::program::received::polled_records;

type ShareCondition = fn(&ShareConsumer) -> bool;

/// The state between a consumer's state machine and its program.
#[derive(Default)]
pub(crate) struct ConsumerState {
    /// The consumer's group, if any.
    pub(crate) group: Option<GroupId>,
    /// The partitions from which the consumer has ever returned records.
    pub(crate) read: IndexedMap<types::TopicPartition, ()>,
    /// The partitions that the program has assigned manually.
    pub(crate) manual_assignment: Vec<TopicPartition>,
    /// Seeks, pauses and resumes for manually assigned partitions whose topic id is not known yet.
    pub(crate) pending_requests: Vec<(TopicPartition, PartitionRequest)>,
    /// The names of all partitions that the consumer has had, keyed by id.
    names: IndexedMap<types::TopicPartition, TopicPartition>,
    /// The errors that the next polls will return.
    pub(crate) errors: VecDeque<PollError>,
    /// The fatal error that removed the consumer from its group.
    pub(crate) failure: Option<ErrorCode>,
    /// Whether rebalances complete without waiting for the program.
    pub(crate) rebalances_in_background: bool,
    /// The results of the commits that the program awaits. `None` while a commit is in flight.
    commits: SortedMap<CommitId, Option<ErrorCode>>,
    /// A share consumer's failed acknowledgements that its program has not taken yet.
    pub(crate) failed_acknowledgements: Vec<AcknowledgeError>,
    /// The condition that a share consumer's program waits for, and its waker.
    pub(crate) share_wait: Option<(ShareCondition, Waker)>,
    waiting: Option<Waker>,
    /// The time of the program's last poll, if that poll returned nothing.
    last_empty_poll: Option<SimTime>,
}

/// A program's request to seek, pause or resume a partition.
#[derive(Clone, Copy, Debug)]
pub(crate) enum PartitionRequest {
    Seek(Offset),
    SeekTo(OffsetSpec),
    Pause,
    Resume,
}

impl PartitionRequest {
    /// Seeks to the log start offset.
    pub(crate) const BEGINNING: PartitionRequest = PartitionRequest::SeekTo(OffsetSpec::Earliest);
    /// Seeks to the end of the log.
    pub(crate) const END: PartitionRequest = PartitionRequest::SeekTo(OffsetSpec::Latest);
}

impl SharedState {
    /// The nodes of consumers whose programs are waiting for records. A group member only counts if it polled in the
    /// last two seconds.
    pub(crate) fn awaited(&self, now: SimTime) -> Vec<types::NodeId> {
        let awaited = self.clients.iter().filter(|client| {
            let (Some(ClientMachine::Consumer(consumer)), Some(polled)) =
                (&client.machine, client.consuming.last_empty_poll)
            else {
                return false;
            };
            let waits = client.consuming.group.is_none() || now.since(polled).as_secs() < 2;
            waits && !consumer.has_records() && consumer.rebalance().is_none()
        });
        awaited.map(|client| client.node).collect()
    }

    /// Records that a consumer has closed, and how long that took since `requested_at`.
    pub(crate) fn consumer_closed(&mut self, index: usize, requested_at: SimTime) {
        self.write(index, What::ConsumerClosed(self.at.time.since(requested_at)));
    }

    #[inline]
    pub(crate) fn consumer(&mut self, index: usize) -> &mut Consumer {
        match &mut self.clients[index].machine {
            Some(ClientMachine::Consumer(consumer)) => consumer,
            _ => unreachable!("a program runs only while its machine is there"),
        }
    }

    /// The id of a partition, once the consumer of client `index` knows its topic.
    pub(crate) fn partition_id(&mut self, index: usize, partition: &TopicPartition) -> Option<types::TopicPartition> {
        let TopicPartition { topic, partition } = partition;
        self.consumer(index).partition_id(topic, *partition)
    }

    /// Like `partition_id`, but also finds partitions that the consumer no longer has.
    pub(crate) fn past_partition_id(
        &mut self,
        index: usize,
        partition: &TopicPartition,
    ) -> Option<types::TopicPartition> {
        self.partition_id(index, partition).or_else(|| {
            let mut names = self.clients[index].consuming.names.iter();
            names.find(|(_, name)| *name == partition).map(|(id, _)| *id)
        })
    }

    /// Converts a partition's id to its topic name and index.
    pub(crate) fn partition_name(&mut self, index: usize, id: types::TopicPartition) -> TopicPartition {
        if let Some(name) = self.clients[index].consuming.names.get(&id) {
            return name.clone();
        }
        let topic = self.consumer(index).topic_name(id);
        let partition = id.partition;
        let Some(topic) = topic.or_else(|| self.recreated.get(&id.topic).cloned()) else {
            let topic = TopicName::from(&*format!("topic id {}", id.topic));
            return TopicPartition { topic, partition };
        };
        let name = TopicPartition { topic, partition };
        self.clients[index].consuming.names.insert(id, name.clone());
        name
    }

    pub(crate) fn partition_names(&mut self, index: usize, ids: &[types::TopicPartition]) -> Vec<TopicPartition> {
        ids.iter().map(|id| self.partition_name(index, *id)).collect()
    }

    /// Replaces the manual assignment of the consumer of client `index`.
    pub(crate) fn assign(&mut self, index: usize, partitions: Vec<TopicPartition>) {
        let named = partitions.iter().map(|of| (of.topic.clone(), of.partition)).collect();
        let now = self.local_time(index);
        self.consumer(index).assign(now, named);
        self.clients[index].consuming.manual_assignment = partitions;
        self.touch(index);
    }

    /// Applies a seek, pause or resume now, or as soon as the partition's topic id is known.
    pub(crate) fn request(&mut self, index: usize, partition: &TopicPartition, request: PartitionRequest) {
        let consuming = &mut self.clients[index].consuming;
        if consuming.manual_assignment.contains(partition) {
            consuming.pending_requests.push((partition.clone(), request));
            self.apply_pending_requests(index);
        } else if let Some(id) = self.partition_id(index, partition) {
            self.apply_request(index, id, request);
        }
    }

    /// The offset of the next record that a poll will return from `partition`.
    pub(crate) fn position(&mut self, index: usize, partition: &TopicPartition) -> Option<Offset> {
        let id = self.partition_id(index, partition)?;
        self.consumer(index).position(id)
    }

    /// The error that the next poll of client `index` should return, if any.
    pub(crate) fn next_error(&mut self, index: usize) -> Option<PollError> {
        self.apply_pending_requests(index);
        let consuming = &mut self.clients[index].consuming;
        let fatal = consuming.failure.map(PollError::Group);
        fatal.or_else(|| consuming.errors.pop_front())
    }

    /// Takes the fetched records of client `index`, if any, and returns them with their count. The count excludes probe
    /// records, which the caller hides from the program, so it may be 0.
    pub(crate) fn take_records(&mut self, index: usize) -> Option<(Vec<ConsumerRecords>, usize)> {
        let has_records = self.consumer(index).has_records();
        self.clients[index].consuming.last_empty_poll = (!has_records).then_some(self.at.time);
        if !has_records {
            return None;
        }
        let now = self.local_time(index);
        let taken = self.consumer(index).take_records(now);
        self.touch(index);
        if taken.is_empty() {
            return None;
        }
        let count = taken.iter().map(|taken| taken.records.len()).sum();
        let mut polled: Vec<PolledRecord> = Vec::with_capacity(count);
        let mut for_program = 0;
        for batch in &taken {
            let before = polled.len();
            polled.extend(polled_records(batch));
            let count = polled[before..].iter().filter(|record| !record.is_probe).count();
            if count > 0 {
                self.clients[index].consuming.read.insert(batch.partition, ());
            }
            for_program += count;
        }
        self.write(index, What::Polled(polled));
        Some((taken, for_program))
    }

    /// Applies the pending requests for partitions whose topic id is now known.
    fn apply_pending_requests(&mut self, index: usize) {
        if self.clients[index].consuming.pending_requests.is_empty() {
            return;
        }
        for (partition, request) in std::mem::take(&mut self.clients[index].consuming.pending_requests) {
            match self.partition_id(index, &partition) {
                Some(id) => {
                    // A seek gives the partition a position, so drop any pending `NoOffset` error for it.
                    let is_obsolete = |error: &PollError| {
                        let lacks = matches!(error, PollError::NoOffset { partition: of } if *of == partition);
                        lacks && matches!(request, PartitionRequest::Seek(_) | PartitionRequest::SeekTo(_))
                    };
                    self.clients[index].consuming.errors.retain(|error| !is_obsolete(error));
                    self.apply_request(index, id, request);
                }
                None => self.clients[index]
                    .consuming
                    .pending_requests
                    .push((partition, request)),
            }
        }
    }

    /// Applies a seek, pause or resume to the consumer, and records it in the history.
    fn apply_request(&mut self, index: usize, partition: types::TopicPartition, request: PartitionRequest) {
        let now = self.local_time(index);
        let consumer = self.consumer(index);
        match request {
            PartitionRequest::Seek(to) => {
                consumer.seek(now, partition, to);
                self.write(index, What::SeekInvoked(SeekInvoked { partition, to }));
            }
            PartitionRequest::SeekTo(spec) => {
                consumer.seek_to(now, partition, spec);
                self.write(index, What::SeekToInvoked(SeekToInvoked { partition, spec }));
            }
            PartitionRequest::Pause | PartitionRequest::Resume => {
                let is_paused = matches!(request, PartitionRequest::Pause);
                match is_paused {
                    true => consumer.pause(now, &[partition]),
                    false => consumer.resume(now, &[partition]),
                }
                self.write(index, What::Paused(Paused { partition, is_paused }));
            }
        }
        self.touch(index);
    }

    /// Returns the next rebalance callback for the program of client `index`, if any, and records it in the history.
    pub(crate) fn begin_rebalance_step(&mut self, index: usize) -> Option<(Rebalance, Vec<TopicPartition>)> {
        let rebalance = self.consumer(index).rebalance()?.clone();
        let (Rebalance::Revoked(of) | Rebalance::Lost(of) | Rebalance::Assigned(of)) = &rebalance;
        let partitions = self.partition_names(index, of);
        self.write(index, What::Notified(rebalance.clone()));
        Some((rebalance, partitions))
    }

    /// Wakes `waker` when the consumer of client `index` has something new for its program.
    pub(crate) fn await_consumer(&mut self, index: usize, waker: &Waker) {
        self.clients[index].consuming.waiting = Some(waker.clone());
    }

    /// Keeps the result of commit `id`, which the program awaits.
    pub(crate) fn watch_commit(&mut self, index: usize, id: CommitId) {
        self.clients[index].consuming.commits.insert(id, None);
    }

    /// Takes the result of a watched commit, if it has completed.
    pub(crate) fn take_commit(&mut self, index: usize, id: CommitId) -> Option<ErrorCode> {
        let commits = &mut self.clients[index].consuming.commits;
        let end = *commits.get(&id)?;
        if end.is_some() {
            commits.remove(&id);
        }
        end
    }

    /// Collects the notices of the consumer of client `index`. Returns whether there is anything new for its program.
    pub(super) fn collect_consumer_results(&mut self, index: usize) -> bool {
        let mut has_news = false;
        if self.clients[index].consuming.rebalances_in_background && self.begin_rebalance_step(index).is_some() {
            let now = self.local_time(index);
            self.consumer(index).rebalance_done(now);
            self.touch(index);
        }
        while let Some(notice) = self.consumer(index).next_notice() {
            has_news = true;
            self.notice(index, notice);
        }
        let consumer = self.consumer(index);
        has_news |= consumer.has_records() || consumer.has_skipped();
        if self.clients[index].consuming.group.is_some() {
            let consumer = self.consumer(index);
            has_news |= consumer.rebalance().is_some() || consumer.needs_poll() || consumer.is_closed();
        }
        if has_news && let Some(waker) = self.clients[index].consuming.waiting.take() {
            self.wake(waker);
        }
        has_news
    }

    fn notice(&mut self, index: usize, notice: ConsumerNotice) {
        let consuming = &mut self.clients[index].consuming;
        let group = consuming.group.clone();
        match notice {
            ConsumerNotice::CommitSent { offsets, .. } => {
                let group = group.expect("only a consumer with a group commits");
                self.write(index, What::CommitInvoked(CommitInvoked { group, offsets }));
            }
            ConsumerNotice::CommitCompleted { id, offsets, error } => {
                if let Some(end) = consuming.commits.get_mut(&id) {
                    *end = Some(error);
                }
                let group = group.expect("only a consumer with a group commits");
                self.write(index, What::CommitEnded(CommitEnded { group, offsets, error }));
            }
            ConsumerNotice::GroupFailed(error) => {
                consuming.failure = Some(error);
                let group = group.expect("only a consumer with a group fails so");
                self.write(index, What::ConsumerFailed(ConsumerFailure::JoinRejected(group, error)));
            }
            ConsumerNotice::NoOffset(id) => {
                let partition = self.partition_name(index, id);
                let errors = &mut self.clients[index].consuming.errors;
                errors.push_back(PollError::NoOffset { partition });
                self.write(index, What::ConsumerFailed(ConsumerFailure::NoPosition(id)));
            }
            ConsumerNotice::OffsetOutOfRange {
                partition: id,
                position,
            } => {
                let partition = self.partition_name(index, id);
                let errors = &mut self.clients[index].consuming.errors;
                errors.push_back(PollError::OffsetOutOfRange { partition, position });
                self.write(index, What::ConsumerFailed(ConsumerFailure::NoPosition(id)));
            }
            ConsumerNotice::Error(error) => {
                if !consuming.errors.contains(&PollError::Broker(error)) {
                    consuming.errors.push_back(PollError::Broker(error));
                }
            }
            ConsumerNotice::LogTruncated {
                partition,
                position,
                diverging,
            } => {
                self.write(
                    index,
                    What::ConsumerFailed(ConsumerFailure::LogTruncated(partition, position)),
                );
                let partition = self.partition_name(index, partition);
                let errors = &mut self.clients[index].consuming.errors;
                errors.push_back(PollError::LogTruncated {
                    partition,
                    position,
                    diverging,
                });
            }
        }
    }
}
