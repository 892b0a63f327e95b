//! What the checks know about the cluster: nodes, partitions, replicas, and the controller's committed state.

pub(crate) mod activity;
mod apply;
pub(crate) mod disks;
pub(crate) mod found;
pub(crate) mod keys;
pub(crate) mod ledger;
pub(crate) mod mirror;
pub(crate) mod nodes;
pub(crate) mod places;
pub(crate) mod promise;
pub(crate) mod replica_set;
pub(crate) mod send_counts;
pub(crate) mod sends;
pub(crate) mod sent_keys;
pub(crate) mod witness;

use core::time::Duration;
use std::collections::BTreeSet;

use broker_core::config::{BrokerConfig, CleanupPolicy};
use broker_core::protocol::{OffsetSpec, RecordBatch};
use broker_core::sorted::{SortedMap, SortedSet, partition_point_near_end};
use broker_core::trace::{TopicCreated, TopicDeleted};
use broker_core::types::{
    BrokerEpoch, LeaderEpoch, NodeId, Offset, PartitionEpoch, Timestamp, TopicId, TopicName, TopicPartition,
};

use crate::contract::Contract;
use crate::history::{At, SimTime};
use crate::model::activity::Activity;
use crate::model::ledger::Ledger;
use crate::model::mirror::{Batch, Mirror};
use crate::model::nodes::{Named, Nodes};
use crate::model::promise::Promise;
use crate::model::replica_set::ReplicaSet;
use crate::model::witness::{Evidence, Notes};
use crate::quorum::Quorum;
use crate::verdict::{Check, Count, Finding, Findings, Ruling};

/// What most checks of one fact need besides the partition.
pub(crate) struct Scene<'a> {
    /// When.
    pub at: At,
    /// Who stated the fact.
    pub node: NodeId,
    /// Every node's crashes.
    pub nodes: &'a Nodes,
    /// Where findings go.
    pub findings: &'a mut Findings,
}

/// One partition.
pub(crate) struct Partition {
    /// Its id.
    pub id: TopicPartition,
    /// Its topic's name and its index, for people: `orders/0`.
    pub label: String,
    /// The topic's place in [`Model::topics`], if it has a name yet.
    pub topic: Option<usize>,
    /// It is of the offsets topic: its records are no program's.
    pub is_internal: bool,
    /// What its topic promises.
    pub promise: Promise,
    /// Every node that ever said something about a log of the partition.
    pub replicas: Vec<Replica>,
    /// When the controller first committed a state of it.
    pub created: Option<SimTime>,
    /// When its topic was deleted. What was committed stays in the ledger, and nothing more is expected of it.
    pub deleted: Option<At>,
    /// The newest state that the controller committed.
    pub state: Option<ControllerState>,
    /// Every ISR that the controller committed, by the epoch of its state.
    pub isrs: SortedMap<PartitionEpoch, ReplicaSet>,
    /// `replica.lag.time.max.ms`.
    pub lag_time_max: Duration,
    /// `producer.id.expiration.ms`.
    pub producers_expire_ms: u64,
    /// `replica.fetch.wait.max.ms`, and the time of some round trips.
    pub fetch_wait_max: Duration,
    /// The leader of each epoch, as the first fact stated it.
    pub leaders: SortedMap<LeaderEpoch, usize>,
    /// An election outside the ISR took place, and its leader has not begun yet.
    pub unclean_pending: bool,
    /// All that were in sync are in new folders, and no leader has begun since.
    pub is_bereft: bool,
    /// What is committed.
    pub ledger: Ledger,
    /// What power losses took from single logs.
    pub losses: Vec<Loss>,
    /// What leaders answered to `acks=1`.
    pub leader_acks: Vec<LeaderAck>,
    /// The batches that leaders appended, in the order of appending: where, when and whose.
    pub leader_appends: Vec<LeaderAppend>,
    /// What leaders said where it begins or ends.
    pub listed: Vec<Listed>,
    /// Some replica has deleted everything below.
    pub deleted_below: Offset,
    /// The replicas that reset their logs to where their leaders' started: when, and at which offset.
    pub begun_anew: Vec<(At, usize, Offset)>,
    /// Some replica has cleaned a segment.
    pub is_cleaned: bool,
    /// The highest high watermark at which one has.
    pub cleaned_by: Offset,
    /// Some leader has refused a batch as too large, which its producer may have split.
    pub has_refused_large: bool,
    /// What a person may want to see.
    pub notes: Notes,
}

/// A leader appended a batch.
#[derive(Clone, Copy)]
pub(crate) struct LeaderAppend {
    /// When.
    pub at: At,
    /// Which leader.
    pub slot: u32,
    /// In which epoch.
    pub epoch: LeaderEpoch,
    /// The first record's offset.
    pub base: Offset,
}

/// A power loss took records of one log.
#[derive(Clone, Copy)]
pub(crate) struct Loss {
    /// When the power went.
    pub failed_at: SimTime,
    /// When the restarted node found out.
    pub at: At,
    /// Whose log.
    pub slot: usize,
    /// The first lost offset.
    pub from: Offset,
}

/// A leader answered ok under `acks=1`.
#[derive(Clone, Copy)]
pub(crate) struct LeaderAck {
    /// When.
    pub at: At,
    /// Which leader.
    pub slot: usize,
    /// In which epoch.
    pub epoch: LeaderEpoch,
    /// The first record's offset.
    pub first: Offset,
    /// The last record's offset.
    pub last: Offset,
}

/// A partition's state in the metadata log.
#[derive(Clone)]
pub(crate) struct ControllerState {
    /// When it was committed.
    pub since: At,
    /// The replicas.
    pub replicas: ReplicaSet,
    /// Those in sync.
    pub isr: ReplicaSet,
    /// The leader.
    pub leader: Option<usize>,
    /// The first of the replicas, which should lead.
    pub preferred: Option<usize>,
    /// Its epoch.
    pub leader_epoch: LeaderEpoch,
    /// The state's epoch.
    pub partition_epoch: PartitionEpoch,
}

/// One replica.
pub(crate) struct Replica {
    /// On which node.
    pub node: NodeId,
    /// Its log.
    pub mirror: Mirror,
    /// When its high watermark last moved, and where to.
    pub moved: (SimTime, Offset),
    /// Where it was before, every second or so, since its node found the log on its disk.
    pub past: Vec<(SimTime, Offset)>,
    /// Its high watermark, as last stated.
    pub high_watermark: Offset,
    /// What it was when its node was stopped in order, until it takes part again: its checkpoint has that.
    pub checkpointed: Offset,
    /// The most that its checkpoint can have, if that is known, until it takes part again.
    pub most_checkpointed: Option<Offset>,
    /// When its log was last cut or opened: its checkpoint may be too high for a moment then.
    pub lowered: SimTime,
    /// When its log was last cut.
    pub cut: SimTime,
    /// The epoch in which it leads or follows.
    pub epoch: LeaderEpoch,
    /// The newest committed state on which it has led.
    pub partition_epoch: PartitionEpoch,
    /// What it knows as leader.
    pub leading: Option<Leading>,
    /// It was found to lack committed records, and nothing has changed since.
    pub lacking: bool,
    /// It is in a new folder since it was last in sync: its node has a new disk, or the old one was damaged.
    pub has_new_folder: bool,
    /// The bytes of its active segment and the time of the first batch in it, unless the log was cut or recovered since that began.
    pub active: Option<(u64, Option<Timestamp>)>,
    /// How far the cleaner's pass has come, and the hashes of the keys that it has left.
    pub pass: (Offset, BTreeSet<u64>),
    /// The bytes that this pass has left.
    pub pass_bytes: u64,
    /// When the last pass ended, and what it left.
    pub last_pass: (SimTime, u64),
}

/// What a leader knows.
pub(crate) struct Leading {
    /// The committed ISR.
    pub isr: ReplicaSet,
    /// That and a proposed one together.
    pub maximal_isr: ReplicaSet,
    /// How far each follower is by its fetches in this epoch.
    pub fetched: Vec<Option<Fetched>>,
    /// Where the epoch begins in its log.
    pub start: Offset,
    /// The ISR that it asked the controller for, while that has not answered.
    pub proposal: Option<Proposal>,
    /// What it has to do, and whether it gets on.
    pub pace: Pace,
}

impl Leading {
    /// How far a follower is by its fetches in this epoch.
    pub fn fetched_by(&self, follower: usize) -> Option<Fetched> {
        self.fetched.get(follower).copied().flatten()
    }
}

/// An offset that a leader named.
pub(crate) struct Listed {
    /// When.
    pub at: At,
    /// What it was asked for.
    pub spec: OffsetSpec,
    /// What it said.
    pub offset: Offset,
}

/// A follower's newest fetch.
#[derive(Clone, Copy)]
pub(crate) struct Fetched {
    /// It has everything below.
    pub end: Offset,
    /// It once had everything below, in this epoch. It may have started again without that.
    pub most: Offset,
    /// When it last fetched with everything that its leader had, in this epoch.
    pub caught_up: Option<SimTime>,
    /// The leader's log end offset at this fetch.
    pub leader_end: Offset,
    /// The latest `leader_end` that it had reached by the same fetch or the next. That is what Kafka counts as catching up
    /// (`Replica.updateFetchStateOrThrow`); reaching the high watermark, which is enough to join the ISR, is not.
    pub reached_end: Option<Offset>,
    /// Its registration then.
    pub broker_epoch: Option<BrokerEpoch>,
    /// What the leader took for committed then, and stated in its answer.
    pub high_watermark: Offset,
}

/// An ISR that a leader asked for.
#[derive(Clone, Copy)]
pub(crate) struct Proposal {
    /// When.
    pub at: At,
    /// The committed state on which it rests.
    pub partition_epoch: PartitionEpoch,
    /// Its members.
    pub isr: ReplicaSet,
}

/// What a leader has to do, and whether it gets on.
#[derive(Default)]
pub(crate) struct Pace {
    /// When it began to lead.
    pub since: SimTime,
    /// When the ISR changed that it goes by.
    pub isr_since: SimTime,
    /// When a proposal was last rejected.
    pub rejected: SimTime,
    /// What it has appended since: where each batch begins, and when it came.
    appends: Vec<(Offset, SimTime)>,
    pub next_look: SimTime,
    /// The high watermark that is due since this step.
    pub due: Option<(u64, Offset)>,
    /// How many looks in a row found that the ISR has more than is committed.
    pub stalled: u32,
    /// How many looks in a row found a replica in the ISR that should have left it.
    pub late: u32,
    /// How many looks in a row found the current proposal without a decision.
    pub undecided: u32,
}

impl Pace {
    /// That of a leader that begins now.
    pub fn new(now: SimTime) -> Pace {
        Pace {
            since: now,
            isr_since: now,
            next_look: now,
            ..Pace::default()
        }
    }

    /// Whether nothing is due, and the last look found nothing.
    fn is_idle(&self) -> bool {
        (self.due, self.stalled, self.late, self.undecided) == (None, 0, 0, 0)
    }

    /// When the first batch came that begins at `from` or later.
    pub fn append_at(&self, from: Offset) -> Option<SimTime> {
        let first = partition_point_near_end(&self.appends, |(base, _)| *base < from);
        self.appends.get(first).map(|(_, at)| *at)
    }

    /// The leader appended a batch.
    pub fn appended(&mut self, base: Offset, now: SimTime) {
        self.appends.push((base, now));
    }
}

impl Partition {
    fn new(id: TopicPartition, topic: Option<(usize, &Topic)>, config: &BrokerConfig) -> Partition {
        let label = topic.map_or_else(
            || id.to_string(),
            |(_, topic)| format!("{}/{}", topic.name, id.partition),
        );
        Partition {
            id,
            notes: Notes::about(&label),
            label,
            topic: topic.map(|(index, _)| index),
            is_internal: topic.is_some_and(|(_, topic)| topic.name == TopicName::CONSUMER_OFFSETS),
            promise: topic.map_or_else(|| Promise::least(config), |(_, topic)| topic.promise),
            replicas: Vec::new(),
            deleted: None,
            created: None,
            state: None,
            isrs: SortedMap::new(),
            lag_time_max: Duration::from_millis(config.replica_lag_time_max_ms),
            producers_expire_ms: config.producer_id_expiration_ms,
            fetch_wait_max: Duration::from_millis(config.replica_fetch_wait_max_ms),
            leaders: SortedMap::new(),
            unclean_pending: false,
            is_bereft: false,
            ledger: Ledger::of(topic.is_some_and(|(_, topic)| topic.promise.cleanup != CleanupPolicy::Delete)),
            losses: Vec::new(),
            leader_acks: Vec::new(),
            leader_appends: Vec::new(),
            listed: Vec::new(),
            deleted_below: Offset::ZERO,
            begun_anew: Vec::new(),
            is_cleaned: false,
            cleaned_by: Offset::ZERO,
            has_refused_large: false,
        }
    }

    /// Whether `other` has its name since its topic was deleted.
    pub fn is_replaced_by(&self, other: &Partition) -> bool {
        self.deleted.is_some() && self.id != other.id && self.label == other.label
    }

    /// The place of the replica on `node`.
    pub fn slot(&mut self, node: NodeId) -> usize {
        if let Some(slot) = self.replicas.iter().position(|replica| replica.node == node) {
            return slot;
        }
        self.replicas.push(Replica {
            node,
            mirror: Mirror::default(),
            moved: Default::default(),
            past: Vec::new(),
            high_watermark: Offset::ZERO,
            epoch: LeaderEpoch::NONE,
            partition_epoch: PartitionEpoch(-1),
            leading: None,
            lacking: false,
            checkpointed: Offset::ZERO,
            most_checkpointed: None,
            lowered: SimTime(0),
            cut: SimTime(0),
            has_new_folder: false,
            active: Some((0, None)),
            pass: Default::default(),
            pass_bytes: 0,
            last_pass: Default::default(),
        });
        self.replicas.len() - 1
    }

    /// The newest append of the record at `offset` that a leader made until then.
    pub fn append_of(&self, offset: Offset, until: At) -> Option<&LeaderAppend> {
        let mut appends = self.leader_appends.iter().rev();
        // A leader writes upwards: going back in time, the first batch that begins below the offset has it.
        appends.find(|append| append.at <= until && append.base <= offset)
    }

    /// The places of the replicas on `nodes`.
    pub fn set(&mut self, nodes: &[NodeId]) -> ReplicaSet {
        let mut set = ReplicaSet::default();
        for node in nodes {
            set.insert(self.slot(*node));
        }
        set
    }

    /// The nodes of a set, for people: `1, 3`.
    pub fn names(&self, set: ReplicaSet) -> String {
        let names: Vec<String> = set.iter().map(|slot| self.replicas[slot].node.to_string()).collect();
        names.join(", ")
    }

    /// Whether the replica's node runs and its log takes part.
    pub fn is_live(&self, slot: usize, nodes: &Nodes) -> bool {
        let replica = &self.replicas[slot];
        nodes.is_in_run(replica.node, replica.mirror.life) && !replica.mirror.offline
    }

    /// Whether the replica is in a new folder, without some or all of its records, and has not been in sync since.
    pub fn has_new_folder(&self, slot: usize, nodes: &Nodes) -> bool {
        let replica = &self.replicas[slot];
        replica.has_new_folder || nodes.has_new_folder_since(replica.node, replica.mirror.life)
    }

    /// The replica on this node, if it has led in one epoch since before that time.
    pub fn led_by(&self, node: NodeId, since: SimTime, nodes: &Nodes) -> Option<(&Replica, &Leading)> {
        let slot = self.replicas.iter().position(|replica| replica.node == node)?;
        let leading = self.replicas[slot].leading.as_ref()?;
        (leading.pace.since < since && self.is_live(slot, nodes)).then_some((&self.replicas[slot], leading))
    }

    /// Whether the replica has every committed record.
    pub fn holds_all(&self, slot: usize) -> bool {
        self.replicas[slot]
            .mirror
            .shares(&self.ledger.batches, self.ledger.batches.len())
    }

    /// How soon a replica's log has to be flushed, if at all.
    pub fn flush_due_within(&self, slot: usize) -> Option<Duration> {
        let (log, promise) = (&self.replicas[slot].mirror, &self.promise);
        match u64::try_from(log.end().0 - log.flushed.max(log.start).0).unwrap_or(0) {
            0 => None,
            unflushed if unflushed >= promise.flush_messages || log.is_overgrown(promise.segment_bytes) => {
                Some(Duration::ZERO)
            }
            _ => promise.flushes_within,
        }
    }

    /// Whether nothing is expected of its replicas, however much time passes: its preferred leader leads alone, has committed
    /// everything and wants no other ISR, and all replicas are in sync, have everything and need no flush.
    pub fn is_idle(&self) -> bool {
        if self.deleted.is_some() {
            return true;
        }
        let Some((state, slot)) = self.state.as_ref().and_then(|state| Some((state, state.leader?))) else {
            return false;
        };
        let leader = &self.replicas[slot];
        let Some(leading) = &leader.leading else { return false };
        let end = leader.mirror.end();
        let has_fetched_all = |member| member == slot || leading.fetched_by(member).is_some_and(|of| of.end == end);
        let is_in_sync = |member| {
            state.isr.contains(member)
                && self.replicas[member].mirror.end() == end
                && self.flush_due_within(member).is_none()
        };
        leader.high_watermark == end
            && (Some(slot), leader.epoch) == (state.preferred, state.leader_epoch)
            && self.replicas.iter().filter(|of| of.leading.is_some()).count() == 1
            && leading.proposal.is_none()
            && leading.pace.is_idle()
            && leading.isr.iter().all(has_fetched_all)
            && state.replicas.iter().all(is_in_sync)
    }

    /// The newest leader epoch that the controller committed.
    pub fn newest_epoch(&self) -> LeaderEpoch {
        self.state
            .as_ref()
            .map_or(LeaderEpoch::NONE, |state| state.leader_epoch)
    }

    /// How many replicas must be in sync for a commit: `min.insync.replicas`, but at most all.
    pub fn effective_min_isr(&self) -> u32 {
        let all = self.state.as_ref().map_or(u32::MAX, |state| state.replicas.len());
        self.promise.min_insync_replicas.min(all)
    }
}

impl Replica {
    /// Its high watermark has moved.
    pub fn note_high_watermark(&mut self, now: SimTime) {
        let is_due = |(last, _): &(SimTime, Offset)| self.moved.0.0 - last.0 >= 1_000_000_000;
        if self.past.last().is_none_or(is_due) {
            self.past.push(self.moved);
        }
        self.moved = (now, self.high_watermark);
    }

    /// Where its high watermark was at that time, at least; zero if its node found the log only later.
    pub fn high_watermark_at(&self, time: SimTime) -> Offset {
        let past = self.past.iter().chain([&self.moved]).rev();
        let before = past.into_iter().find(|(at, _)| *at <= time);
        before.map_or(Offset::ZERO, |(_, offset)| *offset)
    }

    /// Adds a batch, whose outline may be known, and notes whether that gives back something lost.
    pub fn append(&mut self, batch: &RecordBatch, outline: Option<Batch>, ledger: &Ledger) -> bool {
        let contiguous = self.mirror.append_as(batch, outline);
        if self.mirror.lost.is_some() {
            self.mirror.regain(&ledger.batches);
        }
        contiguous
    }
}

/// A topic of the scenario.
pub(crate) struct Topic {
    /// Its name.
    pub name: String,
    /// What it promises.
    pub promise: Promise,
    /// How many partitions the scenario gives it; none for another's topic.
    pub partitions: Option<u32>,
}

/// Partitions and topics.
pub(crate) struct Model {
    /// The scenario's topics, then others as they are created.
    pub topics: Vec<Topic>,
    /// Every partition that was ever named, in the order of first naming.
    pub partitions: Activity<Partition>,
    places: SortedMap<TopicPartition, usize>,
    last: Option<(TopicPartition, usize)>,
    ids: SortedMap<TopicId, usize>,
    /// The places of the partitions that each node has ever led.
    pub ever_led: SortedMap<NodeId, SortedSet<usize>>,
    /// The newest registration of each broker.
    pub brokers: SortedMap<NodeId, Registration>,
    /// Brokers that were fenced or unfenced by metadata of which nobody has said yet that all of it is applied.
    pub newly_changed: Vec<NodeId>,
    /// The id of the offsets topic, once it is there.
    pub offsets_topic: Option<TopicId>,
    /// The metadata quorum.
    pub quorum: Quorum,
    /// What is configured.
    pub contract: Contract,
    /// The brokers' settings.
    pub config: BrokerConfig,
    /// What a few requests and answers in a row take at most.
    pub round_trips: Duration,
}

/// A broker as the controller knows it.
#[derive(Clone, Copy)]
pub(crate) struct Registration {
    /// Which registration.
    pub epoch: BrokerEpoch,
    /// When it was made.
    pub since: At,
    /// When it was last fenced or unfenced.
    pub changed: At,
    /// It may neither lead nor join ISRs.
    pub fenced: bool,
}

impl Model {
    /// A partition as people call it.
    pub fn label(&self, partition: TopicPartition) -> String {
        self.find(partition)
            .map_or_else(|| partition.to_string(), |partition| partition.label.clone())
    }

    /// The model before anything has happened.
    pub fn new(contract: &Contract) -> Model {
        let topics = contract.topics.iter().map(|topic| Topic {
            name: topic.name.clone(),
            promise: Promise::of(&topic.config, &contract.config),
            partitions: Some(topic.partitions),
        });
        Model {
            topics: topics.collect(),
            partitions: Activity::new(),
            places: SortedMap::new(),
            last: None,
            ids: SortedMap::new(),
            ever_led: SortedMap::new(),
            brokers: SortedMap::new(),
            newly_changed: Vec::new(),
            offsets_topic: None,
            config: contract.config.clone(),
            round_trips: contract.round_trips,
            quorum: Quorum::new(contract),
            contract: contract.clone(),
        }
    }

    /// The place of a partition in [`Model::partitions`].
    pub fn place(&mut self, id: TopicPartition) -> usize {
        if let Some((last, place)) = self.last
            && last == id
        {
            return place;
        }
        let place = self.place_of(id).unwrap_or_else(|| {
            let topic = self.ids.get(&id.topic).map(|index| (*index, &self.topics[*index]));
            let first = self.place_of(TopicPartition::new(id.topic, 0));
            let mut partition = Partition::new(id, topic, &self.config);
            partition.fetch_wait_max += self.round_trips;
            // A client may name a partition of a deleted topic that only its successor has.
            partition.deleted = first.and_then(|first| self.partitions[first].deleted);
            self.places.insert(id, self.partitions.len());
            self.partitions.push(partition);
            self.partitions.len() - 1
        });
        self.last = Some((id, place));
        place
    }

    /// The partition of this id, if anything was ever said of it.
    pub fn find(&self, id: TopicPartition) -> Option<&Partition> {
        Some(&self.partitions[self.place_of(id)?])
    }

    /// Its place in [`Model::partitions`].
    pub fn place_of(&self, id: TopicPartition) -> Option<usize> {
        self.places.get(&id).copied()
    }

    /// Whether a topic got more partitions than the scenario gave it.
    pub fn was_raised(&self, id: TopicId) -> bool {
        let given = self.ids.get(&id).and_then(|topic| self.topics[*topic].partitions);
        let more = |given: u32| {
            let first = TopicPartition::new(id, given as i32);
            self.places
                .range(first..)
                .next()
                .is_some_and(|(found, _)| found.topic == id)
        };
        given.is_some_and(more)
    }

    /// The partitions of the topic of this name, and of those that had it before.
    pub fn partitions_of<'a>(&'a self, topic: &'a str) -> impl Iterator<Item = &'a Partition> {
        let topic = self.topics.iter().position(|known| known.name == topic);
        self.partitions
            .iter()
            .filter(move |partition| topic.is_some() && partition.topic == topic)
    }

    /// The partition of this id.
    pub fn partition(&mut self, id: TopicPartition) -> &mut Partition {
        let place = self.place(id);
        &mut self.partitions[place]
    }

    /// A topic got its id.
    pub fn topic_created(&mut self, fact: &TopicCreated) {
        let (id, name) = (fact.topic, &*fact.name.0);
        if self.ids.contains_key(&id) {
            return;
        }
        let index = self
            .topics
            .iter()
            .position(|topic| topic.name == name)
            .unwrap_or_else(|| {
                self.topics.push(Topic {
                    name: name.to_owned(),
                    promise: Promise::least(&self.config),
                    partitions: None,
                });
                self.topics.len() - 1
            });
        self.ids.insert(id, index);
        if name == TopicName::CONSUMER_OFFSETS {
            self.offsets_topic = Some(id);
        }
        for partition in self.partitions.iter_mut().filter(|partition| partition.id.topic == id) {
            partition.label = format!("{name}/{}", partition.id.partition);
            partition.notes.about.clone_from(&partition.label);
            partition.topic = Some(index);
            partition.is_internal = name == TopicName::CONSUMER_OFFSETS;
            partition.promise = self.topics[index].promise;
            if partition.ledger.batches.is_empty() {
                partition.ledger = Ledger::of(partition.promise.cleanup != CleanupPolicy::Delete);
            }
        }
    }

    /// A topic was deleted, with its partitions.
    pub fn topic_deleted(&mut self, at: At, fact: &TopicDeleted) {
        let of_topic = self
            .partitions
            .iter_mut()
            .filter(|partition| partition.id.topic == fact.topic);
        for partition in of_topic {
            partition.deleted.get_or_insert(at);
            for replica in &mut partition.replicas {
                replica.leading = None;
            }
        }
    }

    /// Whether a topic of the same name was ever deleted: nodes that lag may know of none.
    pub fn was_ever_deleted(&self, partition: &Partition) -> bool {
        self.partitions
            .iter()
            .any(|other| other.topic == partition.topic && other.deleted.is_some())
    }

    /// Whether the topic of a partition was deleted.
    pub fn is_deleted(&self, partition: TopicPartition) -> bool {
        self.find(partition)
            .is_some_and(|partition| partition.deleted.is_some())
    }
}

impl<'a> Scene<'a> {
    /// Who stated the fact, as people call it.
    pub fn name(&self) -> Named<'a> {
        self.nodes.named(self.node)
    }

    /// Adds a violation that no earlier event explains.
    #[cold]
    pub fn finds(&mut self, check: Check, shape: &str, evidence: impl FnOnce() -> String) {
        self.violation(check, shape, &Notes::default(), evidence);
    }

    /// Adds that somebody has not kept to a setting.
    #[cold]
    pub fn setting_not_kept(&mut self, setting: &str, evidence: impl FnOnce() -> String) {
        self.finds(Check::SettingNotKept, setting, || format!("{setting}: {}", evidence()));
    }

    /// Adds a finding. Its witness are the causes that the evidence names, and those of `notes` that bear on the check.
    #[cold]
    #[inline(never)]
    pub fn rule<E: Into<Evidence>>(
        &mut self,
        check: Check,
        ruling: Ruling,
        shape: &str,
        notes: &Notes,
        evidence: impl FnOnce() -> E,
    ) {
        self.rule_counting(check, ruling, shape, notes, Count::ONE, evidence);
    }

    /// The same scene at the time of something that is judged only now.
    pub fn earlier(&mut self, at: At) -> Scene<'_> {
        Scene {
            at,
            node: self.node,
            nodes: self.nodes,
            findings: self.findings,
        }
    }

    /// Adds a finding that counts for several records, or for a record that may be found again.
    #[cold]
    #[inline(never)]
    pub fn rule_counting<E: Into<Evidence>>(
        &mut self,
        check: Check,
        ruling: Ruling,
        shape: &str,
        notes: &Notes,
        count: Count,
        evidence: impl FnOnce() -> E,
    ) {
        let (at, nodes) = (self.at, self.nodes);
        self.findings.report(check, ruling, at, count, |check, ruling| {
            let mut evidence = evidence().into();
            Finding {
                check,
                ruling,
                shape: shape.to_owned(),
                at,
                witness: notes.witness(check, at, &mut evidence, nodes),
                evidence: evidence.text,
            }
        });
    }

    /// Adds a violation, as [`Scene::rule`] does.
    #[cold]
    pub fn violation<E: Into<Evidence>>(
        &mut self,
        check: Check,
        shape: &str,
        notes: &Notes,
        evidence: impl FnOnce() -> E,
    ) {
        self.rule(check, Ruling::Violation, shape, notes, evidence);
    }
}
