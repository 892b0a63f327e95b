//! Records the data for the report's picture of the cluster: offsets and traffic in frames, cut links, and records that
//! left a log.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use broker_core::protocol::{RecordBatch, Request, Response};
use broker_core::sorted::IndexedMap;
use broker_core::trace::{Event, ReplicaRole};
use broker_core::types::{NodeId, Offset, TopicId, TopicPartition};
use reports::html::picture::{Cut, Mark, MarkKind, Picture, Quantity, Value};
use reports::html::timeline::Timeline;
use sim_check::LostRecord;
use sim_events::history::{At, Entry, Environment, Link, ProcessOutcome, SimTime, Traffic, What};

use super::frames::Frames;
use super::names::Directory;
use super::offsets::{Ends, log_of};
use super::positions::Positions;

/// The maximum number of link cuts in a picture, and of replica markers.
const MAX_MARKERS: usize = 5_000;
/// The loss of a record without an offset is attributed to a leader change within this many microseconds of its ack.
const FAILOVER: u64 = 30_000_000;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    Offset(Quantity, NodeId, TopicPartition),
    Flow(Quantity, NodeId, NodeId),
    Count(Quantity, NodeId),
}

/// A kind of traffic between a client and a broker, from the first node to the second.
type Flow = (Quantity, NodeId, NodeId);

#[derive(Default)]
struct Replica {
    ends: Ends,
    /// The node that this replica fetches from.
    leader: Option<NodeId>,
    /// The number of records copied from `leader` that the frames do not include yet.
    copied: i64,
    /// Whether the log start has ever moved. Most logs start at 0 throughout, and sampling that would be wasteful.
    was_trimmed: bool,
    /// Whether the topic was deleted. Later events about the replica are then ignored.
    is_deleted: bool,
}

impl Replica {
    fn count_copied(&mut self, node: NodeId, frames: &mut Frames<Key>) {
        let copied = core::mem::take(&mut self.copied);
        if let Some(leader) = self.leader.filter(|_| copied > 0) {
            *frames.value(Key::Flow(Quantity::Copied, leader, node)) += copied;
        }
    }
}

/// A point at which records may have been lost: a replica became leader with this log end, or was truncated to it.
struct Break {
    time: u64,
    end: Offset,
    leader: Option<NodeId>,
}

/// Records the picture's data while a trial runs. Times are in microseconds.
pub(super) struct PictureRecorder {
    frames: Frames<Key>,
    /// The replicas of all but internal topics.
    replicas: IndexedMap<(NodeId, TopicPartition), Replica>,
    /// The total of each flow, up to the next frame.
    flows: IndexedMap<Flow, i64>,
    /// Traffic that was observed ahead of the other events, and belongs to a later frame.
    early: VecDeque<(u64, Flow, i64)>,
    zones: Vec<(NodeId, String)>,
    consumers: BTreeSet<NodeId>,
    positions: Positions,
    /// The number of pending sends of each producer.
    waiting: IndexedMap<NodeId, i64>,
    deleted: BTreeSet<TopicId>,
    /// Each cut link, with the start of the cut and its end, if any.
    cuts: Vec<((NodeId, NodeId), u64, Option<u64>)>,
    markers: Vec<(u64, MarkKind, TopicPartition, Option<NodeId>, u64)>,
    breaks: BTreeMap<TopicPartition, Vec<Break>>,
    has_left_out: bool,
}

impl PictureRecorder {
    pub fn new(zones: Vec<(NodeId, String)>) -> PictureRecorder {
        PictureRecorder {
            frames: Frames::new(),
            replicas: IndexedMap::new(),
            flows: IndexedMap::new(),
            early: VecDeque::new(),
            zones,
            consumers: BTreeSet::new(),
            positions: Positions::default(),
            waiting: IndexedMap::new(),
            deleted: BTreeSet::new(),
            cuts: Vec::new(),
            markers: Vec::new(),
            breaks: BTreeMap::new(),
            has_left_out: false,
        }
    }

    /// Takes the frames before `now`.
    #[inline]
    fn advance(&mut self, now: u64) {
        while self.frames.next() < now {
            self.take();
        }
    }

    #[inline(never)]
    fn take(&mut self) {
        while let Some(&(time, flow, records)) = self.early.front()
            && time <= self.frames.next()
        {
            *self.flows.entry(flow).or_default() += records;
            self.early.pop_front();
        }
        for (&(quantity, from, to), total) in &self.flows {
            *self.frames.value(Key::Flow(quantity, from, to)) = *total;
        }
        for (&(node, partition), replica) in self.replicas.iter_mut() {
            replica.count_copied(node, &mut self.frames);
            let (ends, key) = (replica.ends, |quantity| Key::Offset(quantity, node, partition));
            *self.frames.value(key(Quantity::End)) = ends.end;
            *self.frames.value(key(Quantity::HighWatermark)) = ends.high_watermark;
            replica.was_trimmed |= ends.start > 0;
            if replica.was_trimmed {
                *self.frames.value(key(Quantity::Start)) = ends.start;
            }
        }
        for (&node, waiting) in self.waiting.iter_mut() {
            *self.frames.value(Key::Count(Quantity::Waiting, node)) = *waiting;
        }
        for (node, partition, offset) in self.positions.iter() {
            *self.frames.value(Key::Offset(Quantity::Position, node, partition)) = offset.0;
        }
        self.frames.take();
    }

    pub fn event(&mut self, at: At, node: NodeId, event: &Event, names: &Directory) {
        let now = micros(at.time);
        self.advance(now);
        match event {
            Event::BatchSent(payload) if payload.attempt > 1 => {
                *self.frames.value(Key::Count(Quantity::Resent, node)) += i64::from(payload.records);
            }
            Event::ReplicaRemoved(payload) => {
                if let Some(replica) = self.replicas.get_mut(&(node, payload.partition)) {
                    replica.ends = Ends::default();
                }
            }
            Event::TopicDeleted(payload) if self.deleted.insert(payload.topic) => self.delete(now, payload.topic),
            _ => {
                if let Some(partition) = log_of(event) {
                    self.change_log(now, node, partition, event, names);
                }
            }
        }
    }

    fn change_log(&mut self, now: u64, node: NodeId, partition: TopicPartition, event: &Event, names: &Directory) {
        let replica = match self.replicas.get_mut(&(node, partition)) {
            Some(replica) if replica.is_deleted => return,
            Some(replica) => replica,
            None if names.is_internal(partition) || self.deleted.contains(&partition.topic) => return,
            None => self.replicas.entry((node, partition)).or_default(),
        };
        let before = replica.ends;
        replica.ends.apply(event);
        let end = Offset(replica.ends.end);
        match event {
            Event::Appended(event) if event.role != ReplicaRole::Leader => replica.copied += records(&event.batch),
            Event::BecameFollower(event) => {
                replica.count_copied(node, &mut self.frames);
                replica.leader = event.leader;
            }
            Event::BecameLeader(_) => self.add_break(now, partition, end, Some(node)),
            Event::Truncated(_) => self.shorten(now, MarkKind::Truncated, (node, partition), before, end),
            Event::LogRecovered(_) => self.shorten(now, MarkKind::Vanished, (node, partition), before, end),
            _ => {}
        }
    }

    fn add_break(&mut self, time: u64, partition: TopicPartition, end: Offset, leader: Option<NodeId>) {
        self.frames.pin(time);
        self.breaks
            .entry(partition)
            .or_default()
            .push(Break { time, end, leader });
    }

    fn shorten(
        &mut self,
        now: u64,
        kind: MarkKind,
        (node, partition): (NodeId, TopicPartition),
        before: Ends,
        to: Offset,
    ) {
        let records = before.end - before.start.max(to.0);
        if records <= 0 {
            return;
        }
        self.add_break(now, partition, to, None);
        if self.markers.len() < MAX_MARKERS {
            self.markers
                .push((now, kind, partition, Some(node), records.unsigned_abs()));
        } else {
            self.has_left_out = true;
        }
    }

    /// Resets a deleted topic's offsets, because a recreated topic reuses its partition names.
    fn delete(&mut self, now: u64, topic: TopicId) {
        let mut partitions = BTreeSet::new();
        for ((_, partition), replica) in self.replicas.iter_mut().filter(|((_, id), _)| id.topic == topic) {
            replica.ends = Ends::default();
            replica.is_deleted = true;
            partitions.insert(*partition);
        }
        self.positions.reset(topic);
        self.markers
            .extend(partitions.into_iter().map(|id| (now, MarkKind::Deleted, id, None, 0)));
        self.frames.pin(now);
    }

    pub fn entry(&mut self, entry: &Entry) {
        let (now, node) = (micros(entry.at.time), entry.process);
        self.advance(now);
        self.positions.observe(node, &entry.what);
        let quantity = match &entry.what {
            What::SendInvoked(_) => return *self.waiting.entry(node).or_default() += 1,
            What::SendsOk(sends) => return *self.waiting.entry(node).or_default() -= sends.uids.len() as i64,
            What::SendFailed(_) | What::SendUnknown(_) => {
                *self.waiting.entry(node).or_default() -= 1;
                Quantity::Failed
            }
            What::ProcessEnded(ended) => match ended.outcome {
                ProcessOutcome::WillRetry => Quantity::RetriedInPlace,
                ProcessOutcome::Retried(_) => Quantity::Retried,
                ProcessOutcome::DeadLettered(_) => Quantity::DeadLettered,
                ProcessOutcome::Processed | ProcessOutcome::Skipped => return,
            },
            What::ConsumerOpened(_) => {
                self.consumers.insert(node);
                return;
            }
            What::Environment(Environment::DiskReplaced { .. }) => return self.empty_disk(now, node),
            What::Environment(what) if !what.is_detail() && *what != Environment::Started => {
                return self.frames.pin(now);
            }
            _ => return,
        };
        *self.frames.value(Key::Count(quantity, node)) += 1;
    }

    fn empty_disk(&mut self, now: u64, node: NodeId) {
        let mut ends = Vec::new();
        for (id, replica) in self.replicas.iter_mut().filter(|((owner, _), _)| *owner == node) {
            ends.push((*id, replica.ends));
            replica.ends = Ends::default();
        }
        for (id, before) in ends {
            self.shorten(now, MarkKind::Vanished, id, before, Offset::ZERO);
        }
        self.frames.pin(now);
    }

    pub fn traffic(&mut self, at: At, link: Link, traffic: Traffic<'_>, names: &Directory) {
        let (flow, count) = match traffic {
            _ if !names.is_client(link.client) => return,
            Traffic::Requested(_, Request::Produce(body)) => {
                let count = body.partitions.iter().map(|(_, batch)| records(batch)).sum();
                ((Quantity::Produced, link.client, link.server), count)
            }
            Traffic::Returned(_, Response::Produce(body)) => {
                let acks = body.partitions.iter().filter(|partition| partition.error.is_ok());
                ((Quantity::Acknowledged, link.server, link.client), acks.count() as i64)
            }
            Traffic::Returned(_, Response::Fetch(body)) => {
                let batches = body.partitions.iter().flat_map(|partition| partition.records.iter());
                (
                    (Quantity::Fetched, link.server, link.client),
                    batches.map(records).sum(),
                )
            }
            Traffic::Returned(_, Response::ShareFetch(body)) => {
                let ranges = body.partitions.iter().flat_map(|partition| &partition.acquired);
                let count = ranges.map(|range| range.last_offset.0 - range.first_offset.0 + 1).sum();
                ((Quantity::Fetched, link.server, link.client), count)
            }
            _ => return,
        };
        let time = micros(at.time);
        if count == 0 {
            return;
        }
        if time <= self.frames.next() {
            *self.flows.entry(flow).or_default() += count;
        } else {
            self.early.push_back((time, flow, count));
        }
    }

    pub fn link_changed(&mut self, at: At, link: (NodeId, NodeId), is_cut: bool) {
        let now = micros(at.time);
        if !is_cut {
            let open = self
                .cuts
                .iter_mut()
                .rfind(|(cut, _, end)| *cut == link && end.is_none());
            if let Some((_, _, end)) = open {
                *end = Some(now);
            }
        } else if self.cuts.len() < MAX_MARKERS {
            self.cuts.push((link, now, None));
        } else {
            self.has_left_out = true;
        }
    }

    /// Adds the picture to a timeline. The partitions must already have their indices.
    pub fn finish(mut self, timeline: &mut Timeline, names: &Directory, lost: &[LostRecord], end: SimTime) {
        let end = micros(end);
        self.advance(end);
        self.frames.pin(end);
        self.take();
        let mut losses: BTreeMap<_, u64> = BTreeMap::new();
        for record in lost {
            *losses.entry((self.loss_of(record), record.partition)).or_default() += 1;
        }
        for (((time, leader), partition), records) in losses {
            self.markers.push((time, MarkKind::Lost, partition, leader, records));
        }
        self.markers.sort_by_key(|(time, ..)| *time);

        let node = |id: NodeId| names.node_index(id);
        let mut picture = Picture {
            frames: self.frames.times().map(seconds).collect(),
            ..Picture::default()
        };
        for (key, samples) in self.frames.samples() {
            let value = || match *key {
                Key::Offset(what, owner, id) => {
                    Value::new(what, node(owner)?, Some(names.partition_index(id)?), samples)
                }
                Key::Flow(what, from, to) => Value::new(what, node(from)?, Some(node(to)?), samples),
                Key::Count(what, owner) => Value::new(what, node(owner)?, None, samples),
            };
            picture.values.extend(value());
        }
        let zones = self.zones.into_iter().filter_map(|(id, zone)| Some((node(id)?, zone)));
        picture.zones = zones.collect();
        picture.consumers = self.consumers.into_iter().filter_map(node).collect();
        for ((sender, receiver), from, to) in self.cuts {
            let link = node(sender).zip(node(receiver));
            picture
                .cuts
                .extend(link.map(|link| Cut::new(link, seconds(from), seconds(to.unwrap_or(end)))));
        }
        for (time, kind, partition, owner, records) in self.markers {
            let marker = |partition| Mark::new(seconds(time), kind, partition, owner.and_then(node), records);
            picture.marks.extend(names.partition_index(partition).map(marker));
        }
        timeline.picture = Some(picture);
        if self.has_left_out {
            let sentence = format!("The picture has only the first {MAX_MARKERS} cut links and truncations.");
            timeline.omissions.push(sentence);
        }
    }

    /// When a record's loss became visible, and the new leader that lacked it. Falls back to the time of its ack if no
    /// log shows the loss.
    fn loss_of(&self, record: &LostRecord) -> (u64, Option<NodeId>) {
        let acknowledged = micros(record.acknowledged);
        let breaks = self.breaks.get(&record.partition).map_or(&[][..], Vec::as_slice);
        let mut later = breaks[breaks.partition_point(|one| one.time < acknowledged)..].iter();
        let found = match record.offset {
            Some(offset) => {
                // Prefer a new leader without the record, since a replica may lose a record that another still has.
                let mut lacking = later.filter(|one| one.end <= offset);
                lacking
                    .clone()
                    .find(|one| one.leader.is_some())
                    .or_else(|| lacking.next())
            }
            None => later.find(|one| one.leader.is_some() && one.time - acknowledged <= FAILOVER),
        };
        found.map_or((acknowledged, None), |one| (one.time, one.leader))
    }
}

fn records(batch: &RecordBatch) -> i64 {
    if batch.is_control() { 0 } else { batch.count().into() }
}

fn micros(time: SimTime) -> u64 {
    time.0 / 1_000
}

fn seconds(micros: u64) -> f64 {
    micros as f64 / 1e6
}
