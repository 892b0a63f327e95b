//! What a consumer's program waits for: records, rebalances, the ends of commits.

use std::collections::VecDeque;
use std::task::Waker;

use broker_core::client::consumer::{CommitId, Consumer, ConsumerNotice, ConsumerRecords, Rebalance};
use broker_core::client::share::ShareConsumer;
use broker_core::protocol::{ErrorCode, OffsetSpec};
use broker_core::sorted::{IndexedMap, SortedMap};
use broker_core::types::{self, GroupId, Offset, TopicName};
use sim_events::history::{
    CommitEnded, CommitInvoked, ConsumerFailure, Paused, PolledRecord, SimTime, Sought, SoughtTo, What,
};

use super::Station;
use crate::program::client::ClientMachine;
use crate::program::outcome::{AcknowledgeError, PollError};
use crate::program::partition::TopicPartition;
use crate::program::received::polled_records;

type ShareCondition = fn(&ShareConsumer) -> bool;

/// What is kept between a consumer's machine and its program.
#[derive(Default)]
pub(crate) struct Consuming {
    /// The group that it is in, if any.
    pub(crate) group: Option<GroupId>,
    /// The partitions of which it ever got records.
    pub(crate) read: IndexedMap<types::TopicPartition, ()>,
    /// The partitions that its program has assigned to it.
    pub(crate) by_hand: Vec<TopicPartition>,
    /// What its program wants for those of them whose topic is not known yet.
    pub(crate) wishes: Vec<(TopicPartition, Wish)>,
    /// The names of partitions that it has had.
    names: IndexedMap<types::TopicPartition, TopicPartition>,
    /// What its program's next polls end with.
    pub(crate) errors: VecDeque<PollError>,
    /// Why it cannot stay in its group.
    pub(crate) failure: Option<ErrorCode>,
    /// Rebalances do not wait for its program.
    pub(crate) rebalances_alone: bool,
    /// The ends of commits that the program waits for; none while they are under way.
    commits: SortedMap<CommitId, Option<ErrorCode>>,
    /// The acknowledgements of a share consumer that have failed since its program last asked.
    pub(crate) failed_acknowledgements: Vec<AcknowledgeError>,
    /// What the program of a share consumer waits for.
    pub(crate) share_wait: Option<(ShareCondition, Waker)>,
    waiting: Option<Waker>,
    /// When its program last polled, if it got nothing then.
    polled_in_vain: Option<SimTime>,
}

/// What a program wants for a partition.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Wish {
    Seek(Offset),
    SeekTo(OffsetSpec),
    Pause,
    Resume,
}

impl Wish {
    /// The first records that there are.
    pub(crate) const BEGINNING: Wish = Wish::SeekTo(OffsetSpec::Earliest);
    /// The first records that come from now on.
    pub(crate) const END: Wish = Wish::SeekTo(OffsetSpec::Latest);
}

impl Station {
    /// The consumers that have nothing for their programs, which wait for them. A member's program shows that by polling on.
    pub(crate) fn awaited(&self, now: SimTime) -> Vec<types::NodeId> {
        let awaited = self.clients.iter().filter(|client| {
            let (Some(ClientMachine::Consumer(consumer)), Some(polled)) =
                (&client.machine, client.consuming.polled_in_vain)
            else {
                return false;
            };
            let waits = client.consuming.group.is_none() || now.since(polled).as_secs() < 2;
            waits && !consumer.has_records() && consumer.rebalance().is_none()
        });
        awaited.map(|client| client.node).collect()
    }

    /// A consumer is closed, for which its program asked at that time.
    pub(crate) fn consumer_closed(&mut self, index: usize, asked: SimTime) {
        self.write(index, What::ConsumerClosed(self.at.time.since(asked)));
    }

    /// The consumer of client `index`.
    #[inline]
    pub(crate) fn consumer(&mut self, index: usize) -> &mut Consumer {
        match &mut self.clients[index].machine {
            Some(ClientMachine::Consumer(consumer)) => consumer,
            _ => unreachable!("a program runs only while its machine is there"),
        }
    }

    /// The id of a partition of the consumer of client `index`, once its topic is known.
    pub(crate) fn partition_id(&mut self, index: usize, partition: &TopicPartition) -> Option<types::TopicPartition> {
        let TopicPartition { topic, partition } = partition;
        self.consumer(index).partition_id(topic, *partition)
    }

    /// The same, also for a partition that the consumer no longer has.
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

    /// What people call a partition of the consumer of client `index`.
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

    /// The same for several.
    pub(crate) fn partition_names(&mut self, index: usize, ids: &[types::TopicPartition]) -> Vec<TopicPartition> {
        ids.iter().map(|id| self.partition_name(index, *id)).collect()
    }

    /// Gives the consumer of client `index` these partitions, and no others.
    pub(crate) fn assign(&mut self, index: usize, partitions: Vec<TopicPartition>) {
        let named = partitions.iter().map(|of| (of.topic.clone(), of.partition)).collect();
        let now = self.local_time(index);
        self.consumer(index).assign(now, named);
        self.clients[index].consuming.by_hand = partitions;
        self.touch(index);
    }

    /// What a program wants for a partition, now or as soon as its topic is known.
    pub(crate) fn wish(&mut self, index: usize, partition: &TopicPartition, wish: Wish) {
        let consuming = &mut self.clients[index].consuming;
        if consuming.by_hand.contains(partition) {
            consuming.wishes.push((partition.clone(), wish));
            self.grant_wishes(index);
        } else if let Some(id) = self.partition_id(index, partition) {
            self.grant(index, id, wish);
        }
    }

    /// The offset of the next record of a partition that is polled.
    pub(crate) fn position(&mut self, index: usize, partition: &TopicPartition) -> Option<Offset> {
        let id = self.partition_id(index, partition)?;
        self.consumer(index).position(id)
    }

    /// What the next poll of client `index` ends with, if it is to fail.
    pub(crate) fn next_error(&mut self, index: usize) -> Option<PollError> {
        self.grant_wishes(index);
        let consuming = &mut self.clients[index].consuming;
        let lasting = consuming.failure.map(PollError::Group);
        lasting.or_else(|| consuming.errors.pop_front())
    }

    /// What the consumer of client `index` has for its program, if anything, and how many records that are. Records that
    /// close a trial are not counted, and the caller keeps them from the program: there may be no others.
    pub(crate) fn take_records(&mut self, index: usize) -> Option<(Vec<ConsumerRecords>, usize)> {
        let has_records = self.consumer(index).has_records();
        self.clients[index].consuming.polled_in_vain = (!has_records).then_some(self.at.time);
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
        for of_batch in &taken {
            let before = polled.len();
            polled.extend(polled_records(of_batch));
            let count = polled[before..].iter().filter(|record| !record.is_probe).count();
            if count > 0 {
                self.clients[index].consuming.read.insert(of_batch.partition, ());
            }
            for_program += count;
        }
        self.write(index, What::Polled(polled));
        Some((taken, for_program))
    }

    /// Does what a program wants for partitions whose topics are known by now.
    fn grant_wishes(&mut self, index: usize) {
        if self.clients[index].consuming.wishes.is_empty() {
            return;
        }
        for (partition, wish) in std::mem::take(&mut self.clients[index].consuming.wishes) {
            match self.partition_id(index, &partition) {
                Some(id) => {
                    // Who has said where to begin need not be asked.
                    let is_moot = |error: &PollError| {
                        let lacks = matches!(error, PollError::NoOffset { partition: of } if *of == partition);
                        lacks && matches!(wish, Wish::Seek(_) | Wish::SeekTo(_))
                    };
                    self.clients[index].consuming.errors.retain(|error| !is_moot(error));
                    self.grant(index, id, wish);
                }
                None => self.clients[index].consuming.wishes.push((partition, wish)),
            }
        }
    }

    /// Does what a program wants for a partition.
    fn grant(&mut self, index: usize, partition: types::TopicPartition, wish: Wish) {
        let now = self.local_time(index);
        let consumer = self.consumer(index);
        match wish {
            Wish::Seek(to) => {
                consumer.seek(now, partition, to);
                self.write(index, What::Sought(Sought { partition, to }));
            }
            Wish::SeekTo(spec) => {
                consumer.seek_to(now, partition, spec);
                self.write(index, What::SoughtTo(SoughtTo { partition, spec }));
            }
            Wish::Pause | Wish::Resume => {
                let is_paused = matches!(wish, Wish::Pause);
                match is_paused {
                    true => consumer.pause(now, &[partition]),
                    false => consumer.resume(now, &[partition]),
                }
                self.write(index, What::Paused(Paused { partition, is_paused }));
            }
        }
        self.touch(index);
    }

    /// What the program of client `index` is notified of next, if anything. That is in the history from now on.
    pub(crate) fn begin_rebalance_step(&mut self, index: usize) -> Option<(Rebalance, Vec<TopicPartition>)> {
        let rebalance = self.consumer(index).rebalance()?.clone();
        let (Rebalance::Revoked(of) | Rebalance::Lost(of) | Rebalance::Assigned(of)) = &rebalance;
        let partitions = self.partition_names(index, of);
        self.write(index, What::Notified(rebalance.clone()));
        Some((rebalance, partitions))
    }

    /// Wakes `waker` when the consumer of client `index` has something to say.
    pub(crate) fn await_consumer(&mut self, index: usize, waker: &Waker) {
        self.clients[index].consuming.waiting = Some(waker.clone());
    }

    /// The program waits for the end of a commit.
    pub(crate) fn watch_commit(&mut self, index: usize, id: CommitId) {
        self.clients[index].consuming.commits.insert(id, None);
    }

    /// How a watched commit ended, if it has.
    pub(crate) fn take_commit(&mut self, index: usize, id: CommitId) -> Option<ErrorCode> {
        let commits = &mut self.clients[index].consuming.commits;
        let end = *commits.get(&id)?;
        if end.is_some() {
            commits.remove(&id);
        }
        end
    }

    /// Looks what the consumer of client `index` has got for its program. True if there is something.
    pub(super) fn after_consumer_turn(&mut self, index: usize) -> bool {
        let mut has_news = false;
        if self.clients[index].consuming.rebalances_alone && self.begin_rebalance_step(index).is_some() {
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
                self.write(index, What::ConsumerFailed(ConsumerFailure::NoPlace(group, error)));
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
                    What::ConsumerFailed(ConsumerFailure::LogCut(partition, position)),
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
