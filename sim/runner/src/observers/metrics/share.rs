//! Metrics of share groups. They come from the partition leaders' events, so they work for real clients too.

use std::collections::BTreeSet;

use broker_core::protocol::RecordState;
use broker_core::sorted::SortedMap;
use broker_core::trace::{RecordCause, RecordsChanged, SharePartitionChange, SharePartitionChanged};
use broker_core::types::{LeaderEpoch, NodeId, Offset, TopicPartition};
use reports::record::{GroupSeries, GroupTotals, LagSeries, ShareSeries};
use sim_check::view::{Reader, View};
use sim_events::history::{Entry, ProcessOutcome, ShareEvent, ShareStep, SimTime};
use sim_scenario::scenario::measures::Quantity;

use super::Gatherer;
use super::deliveries::{Distinct, Useful};
use super::groups::count_useful;
use super::readers::{Position, Readers};
use super::steps::Steps;

#[derive(Default)]
pub(super) struct ShareGroup {
    partitions: SortedMap<TopicPartition, SharePartition>,
    /// Whether the members report their polls and their work. If not, acquisitions and accepts are counted instead.
    has_history: bool,
    reads_committed: bool,
    received: Distinct,
    /// The records processed. `None` if the members do not report their work.
    useful: Option<Useful>,
    processed: Steps,
    redelivered: Steps,
    dead_letters: Steps,
    dropped: Steps,
}

struct SharePartition {
    /// The latest leader to load the share partition. A former leader may still emit events.
    leader: (LeaderEpoch, NodeId),
    start: Steps,
    /// The offset after the last one that was ever delivered.
    delivered: Steps,
    /// The acquired offsets. Like `finished`, it holds only offsets at or above `start`.
    acquired: BTreeSet<i64>,
    finished: BTreeSet<i64>,
    acquired_counts: Steps,
    finished_counts: Steps,
}

impl Gatherer {
    pub(super) fn share_entry(&mut self, model: View<'_>, entry: &Entry, event: &ShareEvent) {
        let time = entry.at.time;
        let group = self.share_groups.entry(event.group.clone()).or_default();
        group.has_history = true;
        match &event.step {
            ShareStep::Polled(records) => {
                let new = records
                    .iter()
                    .filter(|delivered| !delivered.is_renewed && !delivered.record.is_probe);
                for delivered in new.clone() {
                    group.received.add(model, time, &delivered.record);
                }
                self.count_work(time, entry.process, Quantity::Consumed, new.count() as u64);
                if let Some(program) = self.names.clients.get(&entry.process) {
                    self.consumers.entry(*program).or_default();
                }
            }
            ShareStep::ProcessEnded(ended) => {
                count_useful(group.useful.get_or_insert_default(), model, time, &event.group, ended);
                if ended.outcome == ProcessOutcome::Processed {
                    group.processed.count(time, 1);
                }
            }
            _ => {}
        }
    }

    pub(super) fn share_event(&mut self, model: View<'_>, time: SimTime, node: NodeId, event: &SharePartitionChanged) {
        let group = self.share_groups.entry(event.group.clone()).or_default();
        if let SharePartitionChange::Loaded {
            leader_epoch,
            start_offset,
            ..
        } = event.change
        {
            let new = || SharePartition::new((leader_epoch, node), start_offset.0);
            let partition = group.partitions.entry(event.partition).or_insert_with(new);
            partition.leader = partition.leader.max((leader_epoch, node));
        }
        let partition = group.partitions.get_mut(&event.partition);
        let Some(partition) = partition.filter(|partition| partition.leader.1 == node) else {
            return;
        };
        let delivered_before = partition.delivered.last();
        partition.apply(time, &event.change);

        let SharePartitionChange::Records(records) = &event.change else {
            return;
        };
        let end = records.last_offset.next();
        let count_until = |end: Offset| model.without_probes(event.partition, records.first_offset..end);
        match records.cause {
            RecordCause::Acquired { .. } => {
                // Detect redeliveries by offset, because the delivery count misses those that a former leader never
                // persisted.
                group
                    .redelivered
                    .count(time, count_until(end.min(Offset(delivered_before))));
                if !group.has_history {
                    self.work
                        .entry((Quantity::Consumed, None))
                        .or_default()
                        .count(time, count_until(end));
                }
            }
            RecordCause::Accepted if !group.has_history => group.processed.count(time, count_until(end)),
            RecordCause::DeadLettered => group.dead_letters.count(time, count_until(end)),
            RecordCause::Aborted => group.reads_committed = true,
            RecordCause::Gap | RecordCause::Compacted | RecordCause::LogStart => {}
            _ if records.state == RecordState::Archived => group.dropped.count(time, count_until(end)),
            _ => {}
        }
    }
}

impl ShareGroup {
    /// Returns the group's delivery series, and adds each partition's undelivered records to `lags`.
    pub fn deliveries(&self, name: &str, readers: &mut Readers<'_>, lags: &mut Vec<LagSeries>) -> ShareSeries {
        let buckets = readers.buckets;
        let mut partitions = Vec::from_iter(&self.partitions);
        partitions.sort_by_cached_key(|(id, _)| readers.names.partition(**id));
        let mut in_flight = Vec::new();
        for (id, partition) in partitions {
            let from_start = readers.lag(&Position::new((id, &partition.start)), self.reader());
            let undelivered = readers.lag(&Position::new((id, &partition.delivered)), self.reader());
            in_flight.push(from_start.combine(&undelivered, |all, undelivered| (all - undelivered).max(0)));
            lags.push(LagSeries {
                consumer: name.to_owned(),
                partition: readers.names.partition(*id).to_string(),
                records: buckets.levels(&undelivered),
            });
        }
        let in_flight = Steps::sum(&in_flight);
        let acquired = Steps::sum(self.partitions.values().map(|partition| &partition.acquired_counts));
        let share = ShareSeries {
            group: name.to_owned(),
            in_flight: buckets.levels(&in_flight),
            acquired: buckets.levels(&acquired),
            redelivered: buckets.levels(&self.redelivered),
            dead_letters: buckets.levels(&self.dead_letters),
            dropped: buckets.levels(&self.dropped),
        };
        readers.exact.add(Quantity::InFlight, name, in_flight);
        share
    }

    /// Returns the series that share groups have in common with consumer groups. A `subscribed` partition that no
    /// leader has loaded for the group counts as lag in full.
    pub fn finish(
        self,
        model: View<'_>,
        name: String,
        subscribed: &[TopicPartition],
        readers: &mut Readers<'_>,
    ) -> GroupSeries {
        let log_start = Steps::default();
        let mut positions = Vec::from_iter(self.partitions.iter().map(|(id, partition)| Position {
            partition: *id,
            offsets: &partition.start,
            finished: Some(&partition.finished_counts),
        }));
        for id in subscribed.iter().filter(|id| !self.partitions.contains_key(id)) {
            positions.push(Position::new((id, &log_start)));
        }
        let given_up = Steps::sum([&self.dead_letters, &self.dropped]);
        let series = GroupSeries {
            group: name.clone(),
            totals: GroupTotals {
                processed: self.processed.last() as u64,
                dead_lettered: self.dead_letters.last() as u64,
                skipped: self.dropped.last() as u64,
                ..GroupTotals::default()
            },
            processed: readers.buckets.rates(&self.processed),
            retried: vec![0.0; readers.buckets.count()],
            dead_lettered: readers.buckets.rates(&given_up),
            lag: readers.add_lag(&name, &positions, self.reader()),
            ..GroupSeries::default()
        };
        let finished = self
            .useful
            .as_ref()
            .map(|useful| Steps::sum(useful.totals.values().chain([&given_up])));
        readers.add_work(
            &name,
            &positions,
            self.useful.unwrap_or(self.received.useful).kept(model),
            finished,
            self.reads_committed,
        );
        for (quantity, total) in [
            (Quantity::Processed, self.processed),
            (Quantity::DeadLettered, given_up),
            (Quantity::Redelivered, self.redelivered),
            (Quantity::Retried, Steps::default()),
            (Quantity::Rebalances, Steps::default()),
        ] {
            readers.exact.add(quantity, &name, total);
        }
        series
    }

    fn reader(&self) -> Reader {
        if self.reads_committed {
            Reader::Group
        } else {
            Reader::ReadUncommitted
        }
    }
}

impl SharePartition {
    fn new(leader: (LeaderEpoch, NodeId), begin: i64) -> SharePartition {
        SharePartition {
            leader,
            start: Steps::starting_at(begin),
            delivered: Steps::starting_at(begin),
            acquired: BTreeSet::new(),
            finished: BTreeSet::new(),
            acquired_counts: Steps::default(),
            finished_counts: Steps::default(),
        }
    }

    fn apply(&mut self, time: SimTime, change: &SharePartitionChange) {
        match change {
            SharePartitionChange::Loaded {
                start_offset, batches, ..
            } => {
                let finished = batches.iter().filter(|batch| is_finished(batch.state));
                self.finished = finished
                    .flat_map(|batch| batch.first_offset.0..=batch.last_offset.0)
                    .collect();
                self.acquired.clear();
                self.move_start(time, start_offset.0);
            }
            SharePartitionChange::Unloaded => self.acquired.clear(),
            SharePartitionChange::StartMoved { to } => self.move_start(time, to.0),
            SharePartitionChange::Records(records) => self.change_records(time, records),
        }
        self.acquired_counts.set(time, self.acquired.len() as i64);
        self.finished_counts.set(time, self.finished.len() as i64);
    }

    fn move_start(&mut self, time: SimTime, start: i64) {
        self.start.set(time, start);
        self.reach(time, start);
        self.acquired = self.acquired.split_off(&start);
        self.finished = self.finished.split_off(&start);
    }

    fn reach(&mut self, time: SimTime, end: i64) {
        self.delivered.set(time, end.max(self.delivered.last()));
    }

    fn change_records(&mut self, time: SimTime, records: &RecordsChanged) {
        self.reach(time, records.last_offset.0 + 1);
        // `finished` is subtracted from the lag, so omit what the lag never counted: markers, aborted and removed
        // records.
        let is_in_lag = !matches!(
            records.cause,
            RecordCause::Gap | RecordCause::Aborted | RecordCause::Compacted | RecordCause::LogStart
        );
        for offset in records.first_offset.0.max(self.start.last())..=records.last_offset.0 {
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
