//! Turns events and history entries into the journey steps of the followed records.
//!
//! Most events name only a range of offsets. A step is added only for a record that the node's own log holds in that
//! range at that moment.

use core::ops::Range;
use std::collections::BTreeSet;

use broker_core::protocol::{Acks, RecordBatch};
use broker_core::sorted::SortedMap;
use broker_core::trace::{self, Event, ReplicaRole};
use broker_core::types::{NodeId, Offset, TopicPartition};
use bytes::Bytes;
use sim_events::describe::{self, Describer, Names};
use sim_events::history::{At, Entry, Environment, Observer, SentRecord, Uid, What};

use super::logs::{self, ALL, Log, Partition, Record, Records};
use super::{JourneyStep, KnownNames, RecordSelector};

pub(super) struct Tracker {
    selector: RecordSelector,
    names: KnownNames,
    /// The uids that the selector matches, if they are known in advance.
    selected: BTreeSet<Uid>,
    /// The selected records that were sent so far, and their copies.
    followed: BTreeSet<Uid>,
    partitions: SortedMap<TopicPartition, Partition>,
    /// The segment files with which each log last started, until it is recovered.
    disks: SortedMap<(NodeId, TopicPartition), Vec<Bytes>>,
    /// The previous event, if it was a truncation.
    truncation: Option<(Context, Offset)>,
    steps: Vec<JourneyStep>,
}

/// The time, node and partition of an event.
#[derive(Clone, Copy)]
struct Context {
    at: At,
    node: NodeId,
    partition: TopicPartition,
}

impl Tracker {
    pub fn new(selector: RecordSelector, names: KnownNames) -> Tracker {
        Tracker {
            selector,
            names,
            selected: BTreeSet::new(),
            followed: BTreeSet::new(),
            partitions: SortedMap::new(),
            disks: SortedMap::new(),
            truncation: None,
            steps: Vec::new(),
        }
    }

    /// Follows these records once they are sent.
    pub fn select(&mut self, uids: BTreeSet<Uid>) {
        self.selected = uids;
    }

    pub fn finish(mut self) -> Vec<JourneyStep> {
        self.steps.sort_by_key(|step| step.at);
        self.steps
    }
}

impl Observer for Tracker {
    fn event(&mut self, at: At, node: NodeId, event: &Event) {
        self.names.observe(event);
        // A truncation that keeps part of the log is directly followed by `LogStateRebuilt`. Otherwise the whole log is
        // gone.
        if let Some((context, start)) = self.truncation.take()
            && !matches!(event, Event::LogStateRebuilt(_))
        {
            let removed = self.log(context).remove(ALL);
            self.report(context, &removed, |record| {
                format!("reset its log to start at offset {start}, removing {record}")
            });
        }
        let of = |partition| Context { at, node, partition };
        match event {
            Event::Appended(event) => self.appended(of(event.partition), event),
            Event::LogRecovered(event) => self.recovered(of(event.partition), event),
            Event::SegmentCleaned(event) => self.compacted(of(event.partition), &event.batches),
            Event::Truncated(event) => {
                let (context, why) = (of(event.partition), describe::truncation(event.cause));
                let removed = self.log(context).remove(event.to..ALL.end);
                self.report(context, &removed, |record| {
                    format!("truncated its log to offset {} {why}, removing {record}", event.to)
                });
                self.truncation = Some((context, event.to));
            }
            Event::LogStartRaised(event) => {
                let why = describe::deletion(event.cause);
                self.delete(of(event.partition), ALL.start..event.to, |record| {
                    format!("deleted {record} due to {why}")
                });
            }
            Event::TopicDeleted(event) => {
                let partitions = self.partitions.keys().filter(|id| id.topic == event.topic);
                for partition in partitions.copied().collect::<Vec<_>>() {
                    self.delete(of(partition), ALL, |record| {
                        format!("applied the deletion of the topic that held {record}")
                    });
                }
            }
            Event::BecameLeader(event) => self.became_leader(of(event.partition), event),
            Event::BecameFollower(event) => self.ends_at(of(event.partition), event.log_end_offset),
            Event::FollowerFetched(event) => self.replicated(of(event.partition), event),
            Event::HighWatermarkChanged(event) => {
                self.report_held(of(event.partition), event.from..event.to, |record| match event.role {
                    ReplicaRole::Leader => format!("committed {record} (high watermark {})", event.to),
                    // A follower's log may differ from the leader's, so do not claim that the record is committed.
                    ReplicaRole::Follower => format!("advanced its high watermark past {record}"),
                });
            }
            Event::ProduceAnswered(event) if event.acks != Acks::None => {
                let Some((first, last)) = event.offsets else { return };
                self.report_held(of(event.partition), first..last.next(), |record| {
                    match event.error.is_ok() {
                        true => format!("acknowledged {record} (acks={})", describe::acks(event.acks)),
                        false => format!("returned {} for {record}", describe::error_name(event.error)),
                    }
                });
            }
            Event::FetchServed(event) => {
                let reader = self.names.node(event.reader);
                self.report_held(of(event.partition), event.from..event.to, |record| {
                    format!("served {record} to {reader}")
                });
            }
            Event::OffsetCommitted(event) => self.offset_committed(of(event.partition), event),
            Event::OffsetExpired(event) => {
                let context = of(event.partition);
                let partition = self.partition(context);
                let before = partition.committed.remove(&event.group).unwrap_or_default();
                let covered = partition.at_leader(ALL.start..before);
                self.report(context, &covered, |record| {
                    format!(
                        "expired offset {before} of group {}, which covered {record}",
                        event.group
                    )
                });
            }
            Event::PositionReset(event) => {
                let (context, to) = (of(event.partition), event.to);
                let Some(from) = event.from else { return };
                let crossed = self.partition(context).at_leader(from.min(to)..from.max(to));
                let side = if to < from { "before" } else { "past" };
                self.report(context, &crossed, |record| {
                    format!("moved its position from {from} to {to}, {side} {record}")
                });
            }
            _ => {}
        }
    }

    fn entry(&mut self, entry: &Entry) {
        let (at, node) = (entry.at, entry.process);
        match &entry.what {
            What::SendInvoked(sent) if self.is_selected(sent) => {
                self.followed.insert(sent.uid);
            }
            What::Polled(records) => {
                for polled in records {
                    if let Some(uid) = polled.uid.filter(|uid| self.followed.contains(uid)) {
                        let partition = polled.partition;
                        let records = vec![(polled.offset, Record::Sent(uid))];
                        self.report(Context { at, node, partition }, &records, |record| {
                            format!("polled {record}")
                        });
                    }
                }
            }
            What::Environment(Environment::DiskReplaced { .. }) => {
                for partition in self.partitions.keys().copied().collect::<Vec<_>>() {
                    let context = Context { at, node, partition };
                    let lost = self.log(context).remove(ALL);
                    self.report(context, &lost, |record| format!("lost {record} with its disk"));
                }
            }
            _ => {}
        }
        for entry in entry.split_sends() {
            if subject(&entry.what).is_some_and(|uid| self.followed.contains(&uid)) {
                let text = Describer(&self.names).what(&entry.what);
                self.add(at, node, text);
            }
        }
    }

    fn segments(&mut self, node: NodeId, segments: &[(TopicPartition, Offset, Bytes)]) {
        self.disks.retain(|(owner, _), _| *owner != node);
        for (partition, _, bytes) in segments {
            self.disks.entry((node, *partition)).or_default().push(bytes.clone());
        }
    }
}

impl Tracker {
    fn appended(&mut self, context: Context, event: &trace::Appended) {
        let (batch, epoch) = (&event.batch, event.batch.leader_epoch());
        self.ends_at(context, batch.base_offset());
        let records = self.followed_in(context.partition, batch);
        self.log(context).insert(&records);
        let role = match event.role {
            ReplicaRole::Leader => "leader",
            ReplicaRole::Follower => "follower",
        };
        self.report(context, &records, |record| {
            format!("appended {record} as {role} (leader epoch {epoch})")
        });
        if event.role == ReplicaRole::Follower {
            return;
        }
        let partition = self.partition(context);
        let earlier = partition.written.range(logs::span(batch));
        let earlier = earlier.filter(|(_, (written_in, _))| *written_in <= epoch);
        let displaced = earlier.map(|(offset, (_, record))| (*offset, *record));
        let displaced: Records = displaced.filter(|earlier| !records.contains(earlier)).collect();
        for (offset, _) in &displaced {
            partition.written.remove(offset);
        }
        for (offset, record) in records {
            partition.written.insert(offset, (epoch, record));
            partition.expected.insert(record);
        }
        self.report(context, &displaced, |record| {
            format!("wrote another record in place of {record} (leader epoch {epoch})")
        });
    }

    /// Handles log recovery. A crash can undo anything that was not durable: appends, but also truncations and
    /// compactions.
    fn recovered(&mut self, context: Context, event: &trace::LogRecovered) {
        let segments = self.disks.remove(&(context.node, context.partition));
        let on_disk = logs::batches_on_disk(segments.unwrap_or_default());
        let mut recovered = self.log(context).clone();
        for batch in on_disk.iter().chain(&event.batches) {
            recovered.remove(logs::span(batch));
            recovered.insert(&self.followed_in(context.partition, batch));
        }
        recovered.remove(ALL.start..event.log_start_offset);
        recovered.remove(event.log_end_offset..ALL.end);

        let mut lost = self.log(context).get(ALL);
        lost.retain(|record| !recovered.holds(record));
        self.report(context, &lost, |record| {
            format!(
                "recovered its log without {record} (log end offset {})",
                event.log_end_offset
            )
        });
        self.report(context, &recovered.get(ALL), |record| {
            format!("recovered its log with {record}")
        });
        *self.log(context) = recovered;
    }

    fn compacted(&mut self, context: Context, batches: &[RecordBatch]) {
        for batch in batches {
            let retained = self.followed_in(context.partition, batch);
            let held = self.log(context).get(logs::span(batch));
            for (offset, _) in held {
                if retained.binary_search_by_key(&offset, |(offset, _)| *offset).is_err() {
                    self.delete(context, offset..offset.next(), |record| {
                        format!("removed {record} by compaction")
                    });
                }
            }
        }
    }

    fn became_leader(&mut self, context: Context, event: &trace::BecameLeader) {
        self.ends_at(context, event.epoch_start_offset);
        let (epoch, partition) = (event.leader_epoch, self.partition(context));
        if partition.leader.is_none_or(|(known, _)| known <= epoch) {
            partition.leader = Some((epoch, context.node));
        }
        // Start the followers at the high watermark, so that only replication above it is reported.
        let followers = partition
            .logs
            .keys()
            .map(|follower| (*follower, event.high_watermark))
            .collect();
        partition.log(context.node).fetched = followers;

        let held = partition.log(context.node).get(ALL);
        let mut missing = partition.expected.clone();
        for (_, record) in &held {
            missing.remove(record);
        }
        self.report(context, &held, |record| {
            format!("became leader with {record} (leader epoch {epoch})")
        });
        let label = self.names.partition(context.partition);
        for record in missing {
            let text = format!("became leader of {label} without {record} (leader epoch {epoch})");
            self.add(context.at, context.node, text);
        }
    }

    fn replicated(&mut self, context: Context, event: &trace::FollowerFetched) {
        let partition = self.partition(context);
        let leader = partition.log(context.node);
        let before = leader.fetched.insert(event.follower, event.fetch_offset);
        let mut records = leader.get(before.unwrap_or_default()..event.fetch_offset);
        let follower = partition.log(event.follower);
        records.retain(|record| follower.holds(record));
        let follower = self.names.node(event.follower);
        self.report(context, &records, |record| {
            format!("learned that {follower} replicated {record}")
        });
    }

    fn offset_committed(&mut self, context: Context, event: &trace::OffsetCommitted) {
        let (group, to, partition) = (&event.group, event.offset, self.partition(context));
        let from = partition.committed.insert(group.clone(), to).unwrap_or_default();
        let crossed = partition.at_leader(from.min(to)..from.max(to));
        let covers = if to < from { "no longer covers" } else { "covers" };
        self.report(context, &crossed, |record| {
            format!("accepted offset {to} for group {group}, which {covers} {record}")
        });
    }

    /// Reports the records at or after `end` as lost. This covers a log that lost all its files, which starts empty
    /// without a recovery.
    fn ends_at(&mut self, context: Context, end: Offset) {
        let lost = self.log(context).remove(end..ALL.end);
        self.report(context, &lost, |record| {
            format!("no longer has {record} (log end offset {end})")
        });
    }

    /// Removes and reports records that were deleted on purpose.
    fn delete(&mut self, context: Context, range: Range<Offset>, text: impl Fn(&str) -> String) {
        let removed = self.log(context).remove(range);
        self.partition(context).retire(&removed);
        self.report(context, &removed, text);
    }

    fn is_selected(&self, sent: &SentRecord) -> bool {
        let is_copy = sent.hop.as_ref().is_some_and(|hop| self.followed.contains(&hop.origin));
        is_copy
            || match &self.selector {
                RecordSelector::Key(key) => sent.key.as_ref().is_some_and(|of| describe::key(of) == *key),
                RecordSelector::Uid(uid) => sent.uid.0 == *uid,
                RecordSelector::Offset { .. } => self.selected.contains(&sent.uid),
            }
    }

    fn followed_in(&self, partition: TopicPartition, batch: &RecordBatch) -> Records {
        if self.names.is_internal(partition) {
            let offset = self.selector.offset_in(partition, &self.names).into_iter();
            let offset = offset.filter(|offset| logs::has_record(batch, *offset));
            return offset
                .map(|offset| (offset, Record::Internal(batch.leader_epoch())))
                .collect();
        }
        let followed = logs::uids(batch)
            .into_iter()
            .filter(|(_, uid)| self.followed.contains(uid));
        followed.map(|(offset, uid)| (offset, Record::Sent(uid))).collect()
    }

    fn partition(&mut self, context: Context) -> &mut Partition {
        self.partitions.entry(context.partition).or_default()
    }

    fn log(&mut self, context: Context) -> &mut Log {
        self.partition(context).log(context.node)
    }

    /// Adds a step for each followed record that the node's log holds in `range`.
    fn report_held(&mut self, context: Context, range: Range<Offset>, text: impl Fn(&str) -> String) {
        let held = self.log(context).get(range);
        self.report(context, &held, text);
    }

    /// Adds a step for each record. `text` receives the record as `uid 11 at offset 10 of orders/0`.
    fn report(&mut self, context: Context, records: &Records, text: impl Fn(&str) -> String) {
        for (offset, record) in records {
            let partition = self.names.partition(context.partition);
            let text = text(&format!("{record} at offset {offset} of {partition}"));
            self.add(context.at, context.node, text);
        }
    }

    fn add(&mut self, at: At, node: NodeId, text: String) {
        let node = self.names.node(node);
        self.steps.push(JourneyStep { at, node, text });
    }
}

/// The record that an entry is about, if it is about a single one.
fn subject(what: &What) -> Option<Uid> {
    match what {
        What::SendInvoked(send) => Some(send.uid),
        What::SendsOk(ok) => ok.uids.first().copied(),
        What::SendFailed(send) => Some(send.uid),
        What::SendUnknown(send) => Some(send.uid),
        What::ProcessBegun(processing) => processing.uid,
        What::ProcessEnded(ended) => ended.processing.uid,
        What::ServiceCalled(call) => call.uid,
        _ => None,
    }
}
