//! Series for the plots: records a second, lag, and when which fault held, gathered while a trial runs.
//!
//! [`Metrics`] watches as an [`Observer`]. Each event costs a count or one look-up, and memory is bounded by
//! [`Metrics::MAX_BUCKETS`], however long the run: when the buckets run out, each two become one of twice the width.

use core::fmt;
use core::time::Duration;

use broker_core::protocol::{RecordBatch, Response};
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::{self, Event, ReplicaRole, StartCause};
use broker_core::types::{GroupId, NodeId, Offset, PartitionIndex, TopicId, TopicName, TopicPartition};
use reports::record::{
    DiskSeries, FaultBand, GroupSeries, Indicator, IndicatorSeries, LagSeries, LatencySeries, Operations, StableSeries,
    Throughput,
};
use sim_history::disks::DiskEvent;

use crate::history::{
    At, Entry, Environment, Link, Observer, PolledRecord, ProcessEnded, SendFailed, SendUnknown, SendsOk, SimTime,
    Sought, Traffic, Uid, What,
};
use crate::scenario::measures::Quantity;

mod figures;
mod groups;
mod health;
mod measured;
mod moves;
mod operations;
mod progress;
mod readers;
mod recovery;
mod requests;
mod samples;
mod send_times;
mod share;
mod start_up;
mod steps;
mod times;
mod transactions;
mod wall_clock;
mod work;
mod zones;

pub use figures::Conditions;
use groups::Groups;
use health::Health;
pub use measured::Length;
use moves::Moves;
use operations::{Network, Throttles};
use progress::{Position, Progress, Reader};
use readers::Readers;
use requests::Requests;
pub(crate) use send_times::SendTimes;
use share::ShareGroup;
use steps::Steps;
pub use times::{Timer, Times};
use work::{Pending, Work};

/// Gathers the series of one trial. Feed it every fact and every entry in order, then take [`Metrics::finish`].
pub struct Metrics {
    clock: Buckets,
    /// The names of the client groups, in order.
    groups: Vec<String>,
    /// Index into `groups`.
    clients: SortedMap<NodeId, usize>,
    names: SortedMap<NodeId, String>,
    /// The zone of each node that is in one.
    zones: SortedMap<NodeId, String>,
    topics: SortedMap<TopicId, TopicName>,
    work: Work,
    pending: Pending,
    health: Health,
    /// If false, it gathers only what [`Series::figures`] needs.
    is_detailed: bool,
    /// What is committed in each data partition.
    committed: SortedMap<TopicPartition, Progress>,
    /// The names of records that only probe: they are nobody's work, and count nowhere.
    probes: SortedSet<Uid>,
    /// Where each consumer group stands: the offset that it wants next.
    positions: SortedMap<(usize, TopicPartition), Position>,
    consumer_groups: Groups,
    share_groups: SortedMap<GroupId, ShareGroup>,
    /// Whether any leader has appended a transactional batch.
    has_transactions: bool,
    /// The clients that have fetched with `read_committed`.
    read_committed: SortedSet<NodeId>,
    /// What each node has on its disk.
    disks: SortedMap<NodeId, Stored>,
    network: Network,
    moves: Moves,
    throttles: Throttles,
    requests: Requests,
    open: SortedMap<(NodeId, Held), SimTime>,
    bands: Vec<FaultBand>,
    healed: Option<SimTime>,
}

/// What [`Metrics`] gathered, in the units of the run record.
#[derive(Clone, PartialEq, Debug)]
pub struct Series {
    /// The width of a bucket in seconds.
    pub bucket_seconds: f64,
    /// When every fault was over, in seconds.
    pub healed_at: Option<f64>,
    /// When which fault held, in order of their beginnings.
    pub faults: Vec<FaultBand>,
    /// Records a second, per bucket. The last bucket counts as whole, so that rate times width is always a count.
    pub throughput: Throughput,
    /// Lag of each consumer group in each partition that it read or meant to read.
    pub lag: Vec<LagSeries>,
    /// What each consumer group did.
    pub groups: Vec<GroupSeries>,
    /// What each broker has on its disk.
    pub storage: Vec<DiskSeries>,
    /// The last stable offset of each partition that had transactions.
    pub stable: Vec<StableSeries>,
    /// The load of brokers, reassignments and throttling.
    pub operations: Operations,
    /// How long records took.
    pub latencies: Vec<LatencySeries>,
    /// The same, time by time.
    pub times: Times,
    /// How many per bucket, by the name of the programs or of the topic; buckets at the end may be absent.
    pub counts: SortedMap<(Quantity, String), Vec<u64>>,
    /// Sends without a result at the end of each bucket.
    pub pending: Vec<u64>,
    /// By how many records the positions of each group usually advance at a time. A group that commits every few
    /// seconds has this much lag without being behind.
    pub strides: SortedMap<String, u64>,
    /// The measure `offset_lag` in each bucket, by group or consumers.
    pub offset_lags: SortedMap<String, Vec<u64>>,
    /// What the trial was put through. [`Metrics::finish`] leaves it empty.
    pub conditions: Conditions,
}

/// What a node has on its disk.
#[derive(Default)]
struct Stored {
    bytes: Steps,
    segments: Steps,
    /// When retention deleted records.
    deletions: Vec<SimTime>,
}

/// At most so many deletions of a node are kept.
const KEPT_DELETIONS: usize = 2_000;

/// What holds a node, or the network and disks around it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Held {
    Killed,
    PowerLost,
    Wiped,
    Halted,
    Full,
    Panicked,
    Failed,
    Paused,
    Fault(String),
}

impl Metrics {
    /// The usual width of a bucket.
    pub const BUCKET: Duration = Duration::from_millis(500);
    /// More buckets than a plot has room for are never kept.
    pub const MAX_BUCKETS: usize = 400;

    /// Begins with buckets of this width; `clients` maps the client nodes to the groups of the scenario.
    ///
    /// # Panics
    /// If `bucket` is zero.
    #[must_use]
    pub fn new(bucket: Duration, clients: SortedMap<NodeId, String>) -> Metrics {
        assert!(!bucket.is_zero(), "a bucket of no width");
        let groups: SortedSet<&String> = clients.values().collect();
        let groups: Vec<String> = groups.into_iter().cloned().collect();
        let index = |name: String| groups.binary_search(&name).expect("every name is among its own set");
        Metrics {
            clock: Buckets {
                width: bucket.as_nanos() as u64,
            },
            clients: clients.into_iter().map(|(node, name)| (node, index(name))).collect(),
            groups,
            names: SortedMap::new(),
            zones: SortedMap::new(),
            topics: SortedMap::new(),
            work: Work::default(),
            pending: Pending::default(),
            health: Health::default(),
            is_detailed: true,
            committed: SortedMap::new(),
            probes: SortedSet::new(),
            positions: SortedMap::new(),
            consumer_groups: Groups::default(),
            share_groups: SortedMap::new(),
            has_transactions: false,
            read_committed: SortedSet::new(),
            disks: SortedMap::new(),
            network: Network::default(),
            moves: Moves::default(),
            throttles: Throttles::default(),
            requests: Requests::default(),
            open: SortedMap::new(),
            bands: Vec::new(),
            healed: None,
        }
    }

    /// Calls nodes by these names in fault bands. A node without one goes by its group, or as `node <id>`.
    #[must_use]
    pub fn with_names(mut self, names: SortedMap<NodeId, String>) -> Metrics {
        self.names = names;
        self
    }

    /// Without details, it gathers only what [`Series::figures`] needs.
    pub(crate) fn with_details(self, is_detailed: bool) -> Metrics {
        Metrics { is_detailed, ..self }
    }

    /// The series of a trial that ended at `end`, which is not before its last event, and had these times.
    #[must_use]
    pub fn finish(mut self, end: SimTime, times: Times) -> Series {
        // An end beyond the last event may still need wider buckets.
        self.bucket_at(end);
        self.release(end, |_, _| true);
        self.bands
            .sort_by(|a, b| a.from.total_cmp(&b.from).then_with(|| a.name.cmp(&b.name)));
        let buckets = end.0.div_ceil(self.clock.width) as usize;
        let bucket_seconds = self.clock.width as f64 / 1e9;
        self.committed
            .values_mut()
            .for_each(|progress| progress.transactions.resolve());
        let reader = |group: usize| match self
            .read_committed
            .iter()
            .any(|node| self.clients.get(node) == Some(&group))
        {
            true => Reader::ReadCommitted,
            false => Reader::ReadUncommitted,
        };
        let positions = self.positions.iter();
        let named = positions
            .map(|((group, partition), position)| ((*group, self.partition_name(*partition)), (partition, position)));
        let by_name: SortedMap<_, _> = named.collect();
        let lag = by_name
            .into_iter()
            .map(|((group, name), (partition, position))| LagSeries {
                consumer: self.groups[group].clone(),
                partition: name.to_string(),
                records: progress::lag(self.committed.get(partition), position, buckets, reader(group)),
            });
        let mut lag: Vec<LagSeries> = lag.collect();
        let disks = self.disks.iter().map(|(node, stored)| DiskSeries {
            node: self.node_name(*node),
            bytes: stored.bytes.in_buckets(buckets),
            segments: stored.segments.in_buckets(buckets),
            deletions: stored.deletions.iter().map(|time| time.seconds()).collect(),
        });
        let storage = disks.collect();
        let stable = self.committed.iter().filter_map(|(partition, progress)| {
            let name = self.partition_name(*partition);
            let series = progress.stable_series(name.to_string(), buckets)?;
            Some((name, series))
        });
        let stable: SortedMap<_, _> = stable.collect();
        let gathered = core::mem::take(&mut self.consumer_groups);
        let (partition, owner) = (|id| self.partition_name(id), |node| self.program_name(node));
        let mut readers = Readers::new(if self.is_detailed { buckets } else { 0 }, bucket_seconds);
        let mut groups = gathered.finish(
            end,
            (buckets, bucket_seconds),
            &mut readers,
            &self.committed,
            partition,
            owner,
        );
        for ((index, partition), position) in &self.positions {
            // As for `lag`, a name that a group has too means the group.
            let name = &self.groups[*index];
            if !groups.iter().any(|group| group.group == *name && !group.lag.is_empty()) {
                readers.add(name.clone(), self.committed.get(partition), position, reader(*index));
            }
        }
        let mut committed = Counts::default();
        let mut of_topics: SortedMap<(Quantity, String), Counts> = SortedMap::new();
        for (partition, progress) in &self.committed {
            let topic = self
                .topics
                .get(&partition.topic)
                .map_or_else(String::new, ToString::to_string);
            let of_topic = of_topics.entry((Quantity::Committed, topic)).or_default();
            progress.advances(|bucket, count| {
                committed.add(bucket, count);
                of_topic.add(bucket, count);
            });
        }
        let crossed = self.work.total(Quantity::CrossZone);
        let crossed = (!crossed.0.is_empty()).then(|| crossed.rates(buckets, bucket_seconds));
        let mut operations = Operations {
            misses: Vec::new(),
            share_groups: self.share_series(buckets, &mut lag, &mut groups, &mut readers),
            indicators: self.health.series(buckets, |topic| self.topic_name(topic)),
            cross_zone: crossed.into_iter().flatten().map(|rate| rate.round() as u64).collect(),
            network: self
                .network
                .series(buckets, bucket_seconds, |node| self.node_name(node)),
            throttles: self.throttles.series(buckets, |node| match self.clients.get(&node) {
                Some(group) => self.groups[*group].clone(),
                None => self.program_name(node),
            }),
            moves: self.moves.series(buckets, |topic| self.topic_name(topic)),
        };
        let (produced, consumed) = (self.work.total(Quantity::Sent), self.work.total(Quantity::Consumed));
        let mut counts = self.work.by_name(&self.groups);
        counts.extend(of_topics.into_iter().map(|(of, counts)| (of, counts.0)));
        operations.indicators.extend(readers.time_lags());
        operations.indicators.extend(self.requests.series(&self.clock, buckets));
        for ((quantity, program), counts) in &counts {
            let indicator = match quantity {
                Quantity::ProduceErrors => Indicator::ProduceErrors,
                Quantity::ProduceRetries => Indicator::ProduceRetries,
                _ => continue,
            };
            let mut values = counts.clone();
            values.resize(buckets, 0);
            operations
                .indicators
                .push(IndicatorSeries::new(indicator, program.clone(), values));
        }
        Series {
            pending: self.pending.total.in_buckets(buckets),
            strides: readers.strides,
            offset_lags: readers.offset_lags,
            conditions: Conditions::default(),
            lag,
            groups,
            storage,
            operations,
            stable: stable.into_iter().map(|(_, series)| series).collect(),
            latencies: times.series(&self.clock, buckets),
            times,
            counts,
            bucket_seconds,
            healed_at: self.healed.map(SimTime::seconds),
            throughput: Throughput {
                produced: produced.rates(buckets, bucket_seconds),
                committed: committed.rates(buckets, bucket_seconds),
                consumed: consumed.rates(buckets, bucket_seconds),
            },
            faults: self.bands,
        }
    }
}

/// What people call a partition, in the order in which they expect it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct PartitionName {
    topic: String,
    index: PartitionIndex,
}

impl fmt::Display for PartitionName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.topic, self.index)
    }
}

impl Observer for Metrics {
    fn wants_stored(&self) -> bool {
        self.is_detailed
    }

    #[inline]
    fn traffic(&mut self, at: At, link: Link, traffic: Traffic<'_>) {
        if !self.is_detailed {
            return;
        }
        self.count_cross_zone(at, link, traffic);
        if let Traffic::Answered(_, Response::Produce(body)) = traffic {
            for _ in body.partitions.iter().filter(|result| !result.error.is_ok()) {
                self.did(at.time, link.client, Quantity::ProduceErrors, 1);
            }
        }
    }

    fn stored(&mut self, at: At, node: NodeId, bytes: u64, segments: u64) {
        let bucket = self.bucket_at(at.time);
        let stored = self.disks.entry(node).or_default();
        stored.bytes.set(bucket, bytes as i64);
        stored.segments.set(bucket, segments as i64);
    }

    fn carried(&mut self, at: At, node: NodeId, received: u64, sent: u64) {
        let bucket = self.bucket_at(at.time);
        self.network.set(bucket, node, received, sent);
    }

    fn fact(&mut self, at: At, node: NodeId, event: &Event) {
        if !self.moves.is_empty() || matches!(event, Event::PartitionReassigning(_) | Event::LogStartRaised(_)) {
            self.move_fact(at.time, node, event);
        }
        match event {
            Event::HighWatermarkChanged(trace::HighWatermarkChanged {
                partition,
                role: ReplicaRole::Leader,
                to,
                ..
            }) => {
                self.high_watermark(at.time, *partition, *to);
            }
            Event::Appended(fact) if fact.role == ReplicaRole::Leader => {
                self.appended(at.time, fact.partition, &fact.batch)
            }
            Event::PartitionChanged(fact) if self.is_detailed => {
                let bucket = self.bucket_at(at.time);
                self.health.changed(bucket, fact);
            }
            Event::TopicDeleted(fact) => {
                let bucket = self.bucket_at(at.time);
                self.health.topic_deleted(bucket, fact);
            }
            Event::BatchSent(fact) if fact.attempt > 1 => {
                self.did(at.time, node, Quantity::ProduceRetries, fact.records.into());
            }
            Event::BecameLeader(fact) => self.last_stable_offset(at.time, fact.partition, None),
            Event::LastStableOffsetChanged(fact) => {
                let is_behind = fact.last_stable_offset < fact.high_watermark;
                self.last_stable_offset(at.time, fact.partition, is_behind.then_some(fact.last_stable_offset));
            }
            Event::FetchServed(fact) if fact.stable.is_some() => {
                self.read_committed.insert(fact.reader);
                self.consumer_groups.reads_committed(fact.reader);
            }
            Event::ClientThrottled(fact) => {
                let first = self.bucket_at(at.time);
                let last = self.clock.of(at.time + fact.delay).min(first + Metrics::MAX_BUCKETS);
                self.throttles
                    .add(fact.client, first..last + 1, fact.delay.as_millis() as u64);
            }
            Event::LogStartRaised(trace::LogStartRaised {
                cause: StartCause::Age | StartCause::Size,
                ..
            }) => {
                let deletions = &mut self.disks.entry(node).or_default().deletions;
                if deletions.len() < KEPT_DELETIONS && deletions.last() != Some(&at.time) {
                    deletions.push(at.time);
                }
            }
            Event::TopicCreated(trace::TopicCreated { name, topic, .. }) => {
                self.topics.entry(*topic).or_insert_with(|| name.clone());
            }
            // A consumer that has a position is behind from then on, even if it never gets a record.
            Event::PositionReset(trace::PositionReset { partition, to, .. }) => {
                self.position(at.time, node, *partition, *to, *to);
                self.group_fact(at.time, node, event);
            }
            Event::SharePartitionChanged(fact) => self.share_fact(at.time, node, fact),
            Event::GroupChanged(_)
            | Event::OffsetCommitted(_)
            | Event::TxnOffsetApplied(_)
            | Event::PartitionsAssigned(_)
            | Event::PartitionsRevoked(_)
            | Event::PartitionsLost(_)
            | Event::MemberChanged(_)
            | Event::MemberRemoved(_) => self.group_fact(at.time, node, event),
            _ => {}
        }
    }

    fn entry(&mut self, entry: &Entry) {
        let time = entry.at.time;
        match &entry.what {
            What::SendInvoked(record) if record.is_probe => {
                self.probes.insert(record.uid);
            }
            What::SendInvoked(_) => self.did(time, entry.process, Quantity::Sent, 1),
            What::SendsOk(ok) => self.acked(time, entry.process, ok),
            What::SendFailed(SendFailed { uid, .. }) if !self.probes.contains(uid) => {
                self.did(time, entry.process, Quantity::Failed, 1);
            }
            What::SendUnknown(SendUnknown { uid, .. }) if !self.probes.contains(uid) => {
                self.did(time, entry.process, Quantity::Unknown, 1);
            }
            What::Polled(records) => self.polled(time, entry.process, records),
            What::Sought(Sought { partition, to }) => self.position(time, entry.process, *partition, *to, *to),
            What::ProcessEnded(ProcessEnded { processing, outcome }) => {
                let bucket = self.bucket_at(time);
                if let Some(group) = &processing.group {
                    self.consumer_groups.ended(bucket, group, *outcome);
                }
            }
            What::Share(event) => self.share_entry(entry, event),
            What::Environment(event) => self.environment(time, entry.process, event),
            What::ProducerOpened(_)
            | What::ConsumerOpened(_)
            | What::ConsumerClosed(_)
            | What::BufferHeld(_)
            | What::Notified(_)
            | What::ConsumerFailed(_)
            | What::SendFailed(_)
            | What::SendUnknown(_)
            | What::ProcessBegun(_)
            | What::CommitInvoked(_)
            | What::CommitEnded(_)
            | What::SoughtTo(_)
            | What::Paused(_)
            | What::Transaction(_)
            | What::Transformed(_)
            | What::Exchange(_)
            | What::ServiceCalled(_) => {}
        }
    }
}

impl Metrics {
    fn high_watermark(&mut self, time: SimTime, partition: TopicPartition, to: Offset) {
        if let Some((bucket, progress)) = self.progress(time, partition) {
            progress.reach(bucket, to);
        }
    }

    /// The bucket of this time and the progress of a partition, unless its topic is internal.
    fn progress(&mut self, time: SimTime, partition: TopicPartition) -> Option<(usize, &mut Progress)> {
        let is_internal = self.topics.get(&partition.topic).is_some_and(TopicName::is_internal);
        if partition == TopicPartition::CLUSTER_METADATA || is_internal {
            return None;
        }
        let bucket = self.bucket_at(time);
        Some((bucket, self.committed.entry(partition).or_default()))
    }

    fn appended(&mut self, time: SimTime, partition: TopicPartition, batch: &RecordBatch) {
        self.has_transactions |= batch.is_transactional();
        if self.has_transactions
            && let Some((_, progress)) = self.progress(time, partition)
        {
            progress.transactions.append(batch);
        }
    }

    fn last_stable_offset(&mut self, time: SimTime, partition: TopicPartition, behind_at: Option<Offset>) {
        if self.has_transactions
            && let Some((bucket, progress)) = self.progress(time, partition)
        {
            progress.transactions.hold_back(bucket, behind_at);
        }
    }

    fn move_fact(&mut self, time: SimTime, node: NodeId, event: &Event) {
        let bucket = self.bucket_at(time);
        match event {
            Event::PartitionReassigning(fact) => self.moves.announced(fact),
            Event::PartitionChanged(fact) => {
                let committed = self.committed.get(&fact.partition).map_or(0, Progress::high_watermark);
                self.moves.changed(bucket, fact, committed);
            }
            Event::Appended(fact) => self
                .moves
                .copied(bucket, fact.partition, node, fact.batch.next_offset()),
            Event::HighWatermarkChanged(fact) => self.moves.committed(bucket, fact.partition, fact.to),
            Event::LogStartRaised(fact) => self.moves.start_raised(bucket, fact.partition, fact.to),
            Event::TopicDeleted(fact) => self.moves.topic_deleted(bucket, fact.topic),
            _ => {}
        }
    }

    fn group_fact(&mut self, time: SimTime, node: NodeId, event: &Event) {
        let bucket = self.bucket_at(time);
        self.consumer_groups.fact(time, bucket, node, event);
    }

    fn did(&mut self, time: SimTime, process: NodeId, what: Quantity, count: u64) {
        if matches!(what, Quantity::ProduceErrors | Quantity::ProduceRetries) && self.only_probes(process) {
            return;
        }
        let bucket = self.bucket_at(time);
        let group = self.clients.get(&process).copied();
        self.work.add(what, group, bucket, count);
        match what {
            Quantity::Sent => self.pending.update(bucket, process, |pending| pending + count),
            Quantity::Acked | Quantity::Failed | Quantity::Unknown => {
                self.pending
                    .update(bucket, process, |pending| pending.saturating_sub(count));
            }
            _ => {}
        }
    }

    /// Whether all that a producer can still be sending is probes.
    fn only_probes(&self, process: NodeId) -> bool {
        !self.probes.is_empty() && self.pending.of(process) == 0
    }

    fn acked(&mut self, time: SimTime, process: NodeId, ok: &SendsOk) {
        let mut count = ok.uids.len() as u64;
        if !self.probes.is_empty() {
            for (nth, _) in ok.uids.iter().enumerate().filter(|(_, uid)| self.probes.contains(uid)) {
                count -= 1;
                if let Some(offset) = ok.offset(nth) {
                    self.committed.entry(ok.partition).or_default().has_probe(offset);
                }
            }
        }
        self.did(time, process, Quantity::Acked, count);
    }

    fn polled(&mut self, time: SimTime, process: NodeId, records: &[PolledRecord]) {
        let mut count = records.len() as u64;
        for probe in records.iter().filter(|record| record.is_probe) {
            count -= 1;
            self.committed
                .entry(probe.partition)
                .or_default()
                .has_probe(probe.offset);
        }
        self.did(time, process, Quantity::Consumed, count);
        for run in records.chunk_by(|a, b| a.partition == b.partition) {
            let (first, last) = (run[0], run[run.len() - 1]);
            self.position(time, process, first.partition, first.offset, last.offset.next());
        }
    }

    fn position(&mut self, time: SimTime, process: NodeId, partition: TopicPartition, from: Offset, to: Offset) {
        let bucket = self.bucket_at(time);
        if let Some(group) = self.clients.get(&process) {
            let begin = || {
                // The wire shows no reset of a position.
                self.consumer_groups.began(process, partition, from);
                Position {
                    begin: from.0,
                    steps: Steps::default(),
                }
            };
            self.positions
                .entry((*group, partition))
                .or_insert_with(begin)
                .steps
                .set(bucket, to.0);
        }
    }

    fn environment(&mut self, time: SimTime, node: NodeId, event: &Environment) {
        if matches!(
            event,
            Environment::Killed
                | Environment::PowerLost { .. }
                | Environment::DiskReplaced { .. }
                | Environment::Halted
                | Environment::DamageFound
                | Environment::DiskFailed { .. }
                | Environment::DiskFull { .. }
                | Environment::Ended
                | Environment::Failed(_)
                | Environment::Panicked { .. }
        ) {
            self.consumer_groups.died(time, node);
            let bucket = self.bucket_at(time);
            self.pending.update(bucket, node, |_| 0);
        }
        match event {
            Environment::Killed => self.hold(time, node, Held::Killed),
            Environment::PowerLost { .. } => self.hold(time, node, Held::PowerLost),
            // A real program's power loss is first recorded as a kill.
            Environment::Disk(event) if matches!(**event, DiskEvent::PowerLost { .. }) => {
                if let Some(since) = self.open.remove(&(node, Held::Killed)) {
                    self.hold(since, node, Held::PowerLost);
                }
            }
            Environment::DiskReplaced { .. } => self.hold(time, node, Held::Wiped),
            Environment::Halted | Environment::DamageFound | Environment::DiskFailed { .. } => {
                self.hold(time, node, Held::Halted)
            }
            Environment::DiskFull { .. } => self.hold(time, node, Held::Full),
            Environment::Panicked { .. } => self.hold(time, node, Held::Panicked),
            Environment::Failed(_) => self.hold(time, node, Held::Failed),
            Environment::Paused => self.hold(time, node, Held::Paused),
            Environment::RequestEnded(result) => self.requests.add(time, result),
            // A program that has done its work is no trouble, nor is damage that nobody has read.
            Environment::Ended | Environment::BatchDamaged { .. } => {}
            Environment::FaultTargets(_)
            | Environment::ClockChanged(_)
            | Environment::HostLagged(_)
            | Environment::ThreadStalled(_)
            | Environment::InvariantChecked { .. }
            | Environment::Listed(_)
            | Environment::Disk(_)
            | Environment::Left
            | Environment::Stopping
            | Environment::SchemaRegistered(_) => {}
            Environment::FaultBegan(what, _) => self.hold(time, node, Held::Fault(what.clone())),
            // Whatever stopped a process, it is over once the process runs; faults around it are not.
            Environment::Started => self.release(time, |held_node, held| {
                held_node == node && !matches!(held, Held::Fault(_))
            }),
            Environment::Resumed => self.release(time, |held_node, held| held_node == node && *held == Held::Paused),
            Environment::FaultEnded(what) => {
                let over = Held::Fault(what.clone());
                self.release(time, |held_node, held| held_node == node && *held == over);
            }
            Environment::Healed => {
                self.healed = Some(time);
                self.release(time, |_, _| true);
            }
        }
    }

    fn hold(&mut self, time: SimTime, node: NodeId, held: Held) {
        // A second event of the same kind changes nothing: the first one still holds.
        self.open.entry((node, held)).or_insert(time);
    }

    fn release(&mut self, time: SimTime, over: impl Fn(NodeId, &Held) -> bool) {
        let ended: Vec<_> = self
            .open
            .keys()
            .filter(|(node, held)| over(*node, held))
            .cloned()
            .collect();
        for key in ended {
            let from = self.open.remove(&key).expect("it was found there");
            let (node, held) = key;
            let name = match held {
                Held::Killed => format!("kill {}", self.node_name(node)),
                Held::PowerLost => format!("power loss {}", self.node_name(node)),
                Held::Wiped => format!("new disk {}", self.node_name(node)),
                Held::Halted => format!("{} halted", self.node_name(node)),
                Held::Full => format!("{} has a full disk", self.node_name(node)),
                Held::Panicked => format!("{} panicked", self.node_name(node)),
                Held::Failed => format!("{} failed", self.node_name(node)),
                Held::Paused => format!("pause {}", self.node_name(node)),
                Held::Fault(what) => what,
            };
            self.bands.push(FaultBand {
                name,
                from: from.seconds(),
                to: time.seconds(),
            });
        }
    }

    fn node_name(&self, node: NodeId) -> String {
        let group = || self.clients.get(&node).map(|group| &self.groups[*group]);
        let known = self.names.get(&node).or_else(group);
        known.cloned().unwrap_or_else(|| format!("node {node}"))
    }

    /// The program that the node is a part of.
    fn program_name(&self, node: NodeId) -> String {
        match self.names.get(&node) {
            Some(name) => name.split(' ').next().unwrap_or(name).to_owned(),
            None => self.node_name(node),
        }
    }

    fn topic_name(&self, topic: TopicId) -> String {
        self.topics
            .get(&topic)
            .map_or_else(|| topic.to_string(), ToString::to_string)
    }

    fn partition_name(&self, partition: TopicPartition) -> PartitionName {
        PartitionName {
            topic: self.topic_name(partition.topic),
            index: partition.partition,
        }
    }

    /// The bucket of this time, after making room for it.
    fn bucket_at(&mut self, time: SimTime) -> usize {
        while time.0.div_ceil(self.clock.width) > Metrics::MAX_BUCKETS as u64 {
            self.clock.width *= 2;
            self.work.halve();
            self.pending.total.halve();
            self.health.halve();
            self.network.halve();
            self.moves.halve();
            self.throttles.halve();
            self.consumer_groups.halve();
            self.share_groups.values_mut().for_each(ShareGroup::halve);
            let positions = self.positions.values_mut().map(|position| &mut position.steps);
            positions.for_each(Steps::halve);
            self.committed.values_mut().for_each(Progress::halve);
            for stored in self.disks.values_mut() {
                stored.bytes.halve();
                stored.segments.halve();
            }
        }
        self.clock.of(time)
    }
}

/// Cuts time into buckets: number i holds the times above `i * width` up to and with `(i + 1) * width`, so that an
/// event at the very end of a trial falls into its last bucket.
struct Buckets {
    width: u64,
}

impl Buckets {
    fn of(&self, time: SimTime) -> usize {
        time.0.div_ceil(self.width).saturating_sub(1) as usize
    }
}

/// How many, per bucket.
#[derive(Default)]
struct Counts(Vec<u64>);

impl Counts {
    fn add(&mut self, bucket: usize, count: u64) {
        if bucket >= self.0.len() {
            self.0.resize(bucket + 1, 0);
        }
        self.0[bucket] += count;
    }

    fn halve(&mut self) {
        self.0 = self.0.chunks(2).map(|pair| pair.iter().sum()).collect();
    }

    fn rates(mut self, buckets: usize, bucket_seconds: f64) -> Vec<f64> {
        self.0.resize(buckets, 0);
        self.0.iter().map(|count| *count as f64 / bucket_seconds).collect()
    }
}

#[cfg(test)]
mod tests;
