//! Turns facts and history entries into the stations of the followed records.
//!
//! Most facts name only a range of offsets. A station is added only for a record that the node's own log holds in that
//! range at that moment.

use core::ops::Range;
use std::collections::BTreeSet;

use broker_core::protocol::{Acks, RecordBatch};
use broker_core::sorted::SortedMap;
use broker_core::trace::{self, Event, ReplicaRole};
use broker_core::types::{NodeId, Offset, TopicPartition};
use bytes::Bytes;
use sim_events::history::{At, Entry, Environment, Observer, SentRecord, Uid, What};
use sim_events::words::{self, Names, Words};

use super::logs::{self, ALL, Log, Partition, Record, Records};
use super::{KnownNames, RecordSelector, Station};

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
    /// The previous fact, if it was a truncation.
    truncation: Option<(Context, Offset)>,
    stations: Vec<Station>,
}

/// Who did something to which partition, and when.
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
            stations: Vec::new(),
        }
    }

    /// Follows these records once they are sent.
    pub fn select(&mut self, uids: BTreeSet<Uid>) {
        self.selected = uids;
    }

    pub fn finish(mut self) -> Vec<Station> {
        self.stations.sort_by_key(|station| station.at);
        self.stations
    }
}

impl Observer for Tracker {
    fn fact(&mut self, at: At, node: NodeId, event: &Event) {
        self.names.observe(event);
        // A log that keeps a prefix rebuilds its state next. Any other truncation dropped the whole log.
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
            Event::Appended(fact) => self.appended(of(fact.partition), fact),
            Event::LogRecovered(fact) => self.recovered(of(fact.partition), fact),
            Event::SegmentCleaned(fact) => self.compacted(of(fact.partition), &fact.batches),
            Event::Truncated(fact) => {
                let (context, why) = (of(fact.partition), words::truncation(fact.cause));
                let removed = self.log(context).remove(fact.to..ALL.end);
                self.report(context, &removed, |record| {
                    format!("truncated its log to offset {} {why}, removing {record}", fact.to)
                });
                self.truncation = Some((context, fact.to));
            }
            Event::LogStartRaised(fact) => {
                let why = words::deletion(fact.cause);
                self.delete(of(fact.partition), ALL.start..fact.to, |record| {
                    format!("deleted {record} due to {why}")
                });
            }
            Event::TopicDeleted(fact) => {
                let partitions = self.partitions.keys().filter(|id| id.topic == fact.topic);
                for partition in partitions.copied().collect::<Vec<_>>() {
                    self.delete(of(partition), ALL, |record| {
                        format!("applied the deletion of the topic that held {record}")
                    });
                }
            }
            Event::BecameLeader(fact) => self.became_leader(of(fact.partition), fact),
            Event::BecameFollower(fact) => self.ends_at(of(fact.partition), fact.log_end_offset),
            Event::FollowerFetched(fact) => self.replicated(of(fact.partition), fact),
            Event::HighWatermarkChanged(fact) => {
                self.report_held(of(fact.partition), fact.from..fact.to, |record| match fact.role {
                    ReplicaRole::Leader => format!("committed {record} (high watermark {})", fact.to),
                    // Its log may differ from the leader's, so this does not say that the record is committed.
                    ReplicaRole::Follower => format!("advanced its high watermark past {record}"),
                });
            }
            Event::ProduceAnswered(fact) if fact.acks != Acks::None => {
                let Some((first, last)) = fact.offsets else { return };
                self.report_held(of(fact.partition), first..last.next(), |record| {
                    match fact.error.is_ok() {
                        true => format!("acknowledged {record} (acks={})", words::acks(fact.acks)),
                        false => format!("returned {} for {record}", words::error_name(fact.error)),
                    }
                });
            }
            Event::FetchServed(fact) => {
                let reader = self.names.node(fact.reader);
                self.report_held(of(fact.partition), fact.from..fact.to, |record| {
                    format!("served {record} to {reader}")
                });
            }
            Event::OffsetCommitted(fact) => self.offset_committed(of(fact.partition), fact),
            Event::OffsetExpired(fact) => {
                let context = of(fact.partition);
                let partition = self.partition(context);
                let before = partition.committed.remove(&fact.group).unwrap_or_default();
                let covered = partition.at_leader(ALL.start..before);
                self.report(context, &covered, |record| {
                    format!(
                        "expired offset {before} of group {}, which covered {record}",
                        fact.group
                    )
                });
            }
            Event::PositionReset(fact) => {
                let (context, to) = (of(fact.partition), fact.to);
                let Some(from) = fact.from else { return };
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
        for entry in entry.singly() {
            if subject(&entry.what).is_some_and(|uid| self.followed.contains(&uid)) {
                let text = Words(&self.names).what(&entry.what);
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
    fn appended(&mut self, context: Context, fact: &trace::Appended) {
        let (batch, epoch) = (&fact.batch, fact.batch.leader_epoch());
        self.ends_at(context, batch.base_offset());
        let records = self.followed_in(context.partition, batch);
        self.log(context).insert(&records);
        let role = match fact.role {
            ReplicaRole::Leader => "leader",
            ReplicaRole::Follower => "follower",
        };
        self.report(context, &records, |record| {
            format!("appended {record} as {role} (leader epoch {epoch})")
        });
        if fact.role == ReplicaRole::Follower {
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

    /// A crash can undo what was not durable: appends, but also truncations and compactions.
    fn recovered(&mut self, context: Context, fact: &trace::LogRecovered) {
        let segments = self.disks.remove(&(context.node, context.partition));
        let on_disk = logs::batches_on_disk(segments.unwrap_or_default());
        let mut recovered = self.log(context).clone();
        for batch in on_disk.iter().chain(&fact.batches) {
            recovered.remove(logs::span(batch));
            recovered.insert(&self.followed_in(context.partition, batch));
        }
        recovered.remove(ALL.start..fact.log_start_offset);
        recovered.remove(fact.log_end_offset..ALL.end);

        let mut lost = self.log(context).get(ALL);
        lost.retain(|record| !recovered.holds(record));
        self.report(context, &lost, |record| {
            format!(
                "recovered its log without {record} (log end offset {})",
                fact.log_end_offset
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

    fn became_leader(&mut self, context: Context, fact: &trace::BecameLeader) {
        self.ends_at(context, fact.epoch_start_offset);
        let (epoch, partition) = (fact.leader_epoch, self.partition(context));
        if partition.leader.is_none_or(|(known, _)| known <= epoch) {
            partition.leader = Some((epoch, context.node));
        }
        // Replication is only news above the high watermark.
        let followers = partition
            .logs
            .keys()
            .map(|follower| (*follower, fact.high_watermark))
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

    fn replicated(&mut self, context: Context, fact: &trace::FollowerFetched) {
        let partition = self.partition(context);
        let leader = partition.log(context.node);
        let before = leader.fetched.insert(fact.follower, fact.fetch_offset);
        let mut records = leader.get(before.unwrap_or_default()..fact.fetch_offset);
        let follower = partition.log(fact.follower);
        records.retain(|record| follower.holds(record));
        let follower = self.names.node(fact.follower);
        self.report(context, &records, |record| {
            format!("learned that {follower} replicated {record}")
        });
    }

    fn offset_committed(&mut self, context: Context, fact: &trace::OffsetCommitted) {
        let (group, to, partition) = (&fact.group, fact.offset, self.partition(context));
        let from = partition.committed.insert(group.clone(), to).unwrap_or_default();
        let crossed = partition.at_leader(from.min(to)..from.max(to));
        let covers = if to < from { "no longer covers" } else { "covers" };
        self.report(context, &crossed, |record| {
            format!("accepted offset {to} for group {group}, which {covers} {record}")
        });
    }

    /// The log is known to end here. A log whose files were all lost starts empty, without a recovery.
    fn ends_at(&mut self, context: Context, end: Offset) {
        let lost = self.log(context).remove(end..ALL.end);
        self.report(context, &lost, |record| {
            format!("no longer has {record} (log end offset {end})")
        });
    }

    /// Records are removed on purpose.
    fn delete(&mut self, context: Context, range: Range<Offset>, text: impl Fn(&str) -> String) {
        let removed = self.log(context).remove(range);
        self.partition(context).retire(&removed);
        self.report(context, &removed, text);
    }

    fn is_selected(&self, sent: &SentRecord) -> bool {
        let is_copy = sent.hop.as_ref().is_some_and(|hop| self.followed.contains(&hop.origin));
        is_copy
            || match &self.selector {
                RecordSelector::Key(key) => sent.key.as_ref().is_some_and(|of| words::key(of) == *key),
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

    /// Adds a station for each followed record that the node's log holds in a range.
    fn report_held(&mut self, context: Context, range: Range<Offset>, text: impl Fn(&str) -> String) {
        let held = self.log(context).get(range);
        self.report(context, &held, text);
    }

    /// Adds a station for each record. `text` gets the record as `uid 11 at offset 10 of orders/0`.
    fn report(&mut self, context: Context, records: &Records, text: impl Fn(&str) -> String) {
        for (offset, record) in records {
            let partition = self.names.partition(context.partition);
            let text = text(&format!("{record} at offset {offset} of {partition}"));
            self.add(context.at, context.node, text);
        }
    }

    fn add(&mut self, at: At, node: NodeId, text: String) {
        let node = self.names.node(node);
        self.stations.push(Station { at, node, text });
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
