//! What becomes of the records of share groups. It is read from the leaders' facts, so real clients have it too.

use std::collections::BTreeSet;

use broker_core::protocol::RecordState;
use broker_core::sorted::SortedMap;
use broker_core::trace::{RecordCause, RecordsChanged, SharePartitionChange, SharePartitionChanged};
use broker_core::types::{GroupId, LeaderEpoch, NodeId, TopicPartition};
use reports::record::{GroupSeries, GroupTotals, LagSeries, PartitionLag, ShareSeries};

use super::progress::{Position, Reader, lag};
use super::readers::Readers;
use super::steps::Steps;
use super::{Counts, Metrics};
use crate::history::{Entry, ProcessOutcome, ShareEvent, ShareStep, SimTime};
use crate::scenario::measures::Quantity;

#[derive(Default)]
pub(super) struct ShareGroup {
    partitions: SortedMap<TopicPartition, SharePartition>,
    /// Whether its members report their polls and their work. Otherwise acquisitions and accepts stand in for those.
    has_history: bool,
    reads_committed: bool,
    processed: Counts,
    redelivered: Counts,
    dead_letters: Counts,
    dropped: Counts,
}

struct SharePartition {
    /// The latest leader to load it. A former one may still state facts.
    leader: (LeaderEpoch, NodeId),
    start: Position,
    /// The offset after the last one that was ever delivered.
    delivered: Position,
    /// The offsets of these two are at or above the start.
    acquired: BTreeSet<i64>,
    finished: BTreeSet<i64>,
    acquired_counts: Steps,
    finished_counts: Steps,
}

impl Metrics {
    pub(super) fn share_entry(&mut self, entry: &Entry, event: &ShareEvent) {
        let bucket = self.bucket_at(entry.at.time);
        let group = self.share_groups.entry(event.group.clone()).or_default();
        group.has_history = true;
        match &event.step {
            ShareStep::Polled(records) => {
                let new = records
                    .iter()
                    .filter(|delivered| !delivered.is_renewed && !delivered.record.is_probe);
                self.did(entry.at.time, entry.process, Quantity::Consumed, new.count() as u64);
            }
            ShareStep::ProcessEnded(ended) if ended.outcome == ProcessOutcome::Processed => {
                group.processed.add(bucket, 1)
            }
            _ => {}
        }
    }

    pub(super) fn share_fact(&mut self, time: SimTime, node: NodeId, fact: &SharePartitionChanged) {
        let bucket = self.bucket_at(time);
        let group = self.share_groups.entry(fact.group.clone()).or_default();
        if let SharePartitionChange::Loaded {
            leader_epoch,
            start_offset,
            ..
        } = fact.change
        {
            let new = || SharePartition::new((leader_epoch, node), bucket, start_offset.0);
            let partition = group.partitions.entry(fact.partition).or_insert_with(new);
            partition.leader = partition.leader.max((leader_epoch, node));
        }
        let partition = group.partitions.get_mut(&fact.partition);
        let Some(partition) = partition.filter(|partition| partition.leader.1 == node) else {
            return;
        };
        let delivered_before = partition.delivered.steps.last();
        partition.apply(bucket, &fact.change);

        let SharePartitionChange::Records(records) = &fact.change else {
            return;
        };
        let count = (records.last_offset.0 - records.first_offset.0 + 1) as u64;
        match records.cause {
            RecordCause::Acquired { .. } => {
                // The delivery count would miss the deliveries that a former leader never wrote down.
                let repeated = u64::try_from(delivered_before - records.first_offset.0).unwrap_or(0);
                group.redelivered.add(bucket, repeated.min(count));
                if !group.has_history {
                    self.work.add(Quantity::Consumed, None, bucket, count);
                }
            }
            RecordCause::Accepted if !group.has_history => group.processed.add(bucket, count),
            RecordCause::DeadLettered => group.dead_letters.add(bucket, count),
            RecordCause::Aborted => group.reads_committed = true,
            RecordCause::Gap | RecordCause::Compacted | RecordCause::LogStart => {}
            _ if records.state == RecordState::Archived => group.dropped.add(bucket, count),
            _ => {}
        }
    }

    /// The series of all share groups. Each also gets those that consumers and consumer groups have.
    pub(super) fn share_series(
        &mut self,
        buckets: usize,
        lags: &mut Vec<LagSeries>,
        groups: &mut Vec<GroupSeries>,
        readers: &mut Readers,
    ) -> Vec<ShareSeries> {
        let mut all = Vec::new();
        for (id, group) in core::mem::take(&mut self.share_groups) {
            let mut share = ShareSeries::default();
            share.group = id.to_string();
            share.in_flight = vec![0; buckets];
            share.acquired = vec![0; buckets];
            share.redelivered = totals(&group.redelivered, buckets);
            share.dead_letters = totals(&group.dead_letters, buckets);
            share.dropped = totals(&group.dropped, buckets);

            let reader = if group.reads_committed {
                Reader::Group
            } else {
                Reader::ReadUncommitted
            };
            let names: SortedMap<_, _> = group
                .partitions
                .iter()
                .map(|pair| (self.partition_name(*pair.0), pair))
                .collect();
            let mut unfinished = Vec::new();
            for (name, (partition_id, partition)) in names {
                let committed = self.committed.get(partition_id);
                readers.add(id.to_string(), committed, &partition.start, reader);
                let from_start = lag(committed, &partition.start, buckets, reader);
                let undelivered = lag(committed, &partition.delivered, buckets, reader);
                let acquired = partition.acquired_counts.in_buckets(buckets);
                for bucket in 0..buckets {
                    share.in_flight[bucket] += from_start[bucket].saturating_sub(undelivered[bucket]);
                    share.acquired[bucket] += acquired[bucket];
                }
                let pairs = from_start
                    .into_iter()
                    .zip(partition.finished_counts.in_buckets(buckets));
                unfinished.push(PartitionLag {
                    partition: name.to_string(),
                    records: pairs.map(|(all, finished)| all.saturating_sub(finished)).collect(),
                });
                lags.push(LagSeries {
                    consumer: id.to_string(),
                    partition: name.to_string(),
                    records: undelivered,
                });
            }
            groups.push(group.into_series(&id, unfinished, buckets, self.clock.width as f64 / 1e9));
            all.push(share);
        }
        all
    }
}

/// The sum of `counts` up to each bucket.
fn totals(counts: &Counts, buckets: usize) -> Vec<u64> {
    let sums = (0..buckets).scan(0, |sum, bucket| {
        *sum += counts.0.get(bucket).copied().unwrap_or(0);
        Some(*sum)
    });
    sums.collect()
}

impl ShareGroup {
    pub fn halve(&mut self) {
        for counts in [
            &mut self.processed,
            &mut self.redelivered,
            &mut self.dead_letters,
            &mut self.dropped,
        ] {
            counts.halve();
        }
        for partition in self.partitions.values_mut() {
            partition.start.steps.halve();
            partition.delivered.steps.halve();
            partition.acquired_counts.halve();
            partition.finished_counts.halve();
        }
    }

    fn into_series(self, id: &GroupId, lag: Vec<PartitionLag>, buckets: usize, bucket_seconds: f64) -> GroupSeries {
        let totals = GroupTotals {
            processed: self.processed.0.iter().sum(),
            dead_lettered: self.dead_letters.0.iter().sum(),
            skipped: self.dropped.0.iter().sum(),
            ..GroupTotals::default()
        };
        let mut given_up = self.dead_letters;
        for (bucket, count) in self.dropped.0.into_iter().enumerate() {
            given_up.add(bucket, count);
        }
        GroupSeries {
            group: id.to_string(),
            totals,
            processed: self.processed.rates(buckets, bucket_seconds),
            retried: vec![0.0; buckets],
            dead_lettered: given_up.rates(buckets, bucket_seconds),
            lag,
            ..GroupSeries::default()
        }
    }
}

impl SharePartition {
    fn new(leader: (LeaderEpoch, NodeId), bucket: usize, begin: i64) -> SharePartition {
        let position = || {
            let mut steps = Steps::default();
            steps.set(bucket, begin);
            Position { begin, steps }
        };
        SharePartition {
            leader,
            start: position(),
            delivered: position(),
            acquired: BTreeSet::new(),
            finished: BTreeSet::new(),
            acquired_counts: Steps::default(),
            finished_counts: Steps::default(),
        }
    }

    fn apply(&mut self, bucket: usize, change: &SharePartitionChange) {
        match change {
            SharePartitionChange::Loaded {
                start_offset, batches, ..
            } => {
                let finished = batches.iter().filter(|batch| is_finished(batch.state));
                self.finished = finished
                    .flat_map(|batch| batch.first_offset.0..=batch.last_offset.0)
                    .collect();
                self.acquired.clear();
                self.move_start(bucket, start_offset.0);
            }
            SharePartitionChange::Unloaded => self.acquired.clear(),
            SharePartitionChange::StartMoved { to } => self.move_start(bucket, to.0),
            SharePartitionChange::Records(records) => self.change_records(bucket, records),
        }
        self.acquired_counts.set(bucket, self.acquired.len() as i64);
        self.finished_counts.set(bucket, self.finished.len() as i64);
    }

    fn move_start(&mut self, bucket: usize, start: i64) {
        self.start.steps.set(bucket, start);
        self.reach(bucket, start);
        self.acquired = self.acquired.split_off(&start);
        self.finished = self.finished.split_off(&start);
    }

    fn reach(&mut self, bucket: usize, end: i64) {
        self.delivered.steps.set(bucket, end.max(self.delivered.steps.last()));
    }

    fn change_records(&mut self, bucket: usize, records: &RecordsChanged) {
        self.reach(bucket, records.last_offset.0 + 1);
        // The lag leaves out markers and aborted records anyway.
        let is_in_lag = !matches!(records.cause, RecordCause::Gap | RecordCause::Aborted);
        for offset in records.first_offset.0.max(self.start.steps.last())..=records.last_offset.0 {
            self.acquired.remove(&offset);
            self.finished.remove(&offset);
            if records.state == RecordState::Acquired {
                self.acquired.insert(offset);
            } else if is_finished(records.state) && is_in_lag {
                self.finished.insert(offset);
            }
        }
    }
}

fn is_finished(state: RecordState) -> bool {
    matches!(state, RecordState::Acknowledged | RecordState::Archived)
}
