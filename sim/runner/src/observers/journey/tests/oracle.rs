//! An independent reconstruction of a trial, to check journeys and witnesses against.
//!
//! The oracle records the whole trial, rebuilds every replica's complete log (after a restart, from the bytes on its
//! disk), and lists everything that happened to every record.

use core::ops::Range;
use std::collections::{BTreeMap, BTreeSet};

use broker_core::protocol::{Acks, RecordBatch};
use broker_core::sorted::SortedMap;
use broker_core::trace::{Event, ReplicaRole};
use broker_core::types::{GroupId, LeaderEpoch, NodeId, Offset, TopicId, TopicPartition};
use bytes::Bytes;
use codecs::CODECS;
use sim_events::history::{At, Entry, Environment, Observer, ProcessOutcome, What};
use sim_events::record_tags;
use sim_scenario::nemesis;
use sim_scenario::scenario::Scenario;
use sim_world::world;

use crate::observers::journey::{Journey, JourneyStep, NoSuchRecord, Observed, RecordSelector};
use crate::trial;
use crate::trial::Wanted;
use crate::trial::outcome::Outcome;

/// The kinds of action on a record.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Action {
    Sent,
    Acked,
    SendFailed,
    SendUnknown,
    Appended,
    Displaced,
    Replicated,
    Committed,
    PassedByFollower,
    Acknowledged,
    Refused,
    Served,
    Polled,
    ProcessBegun,
    Processed,
    ProcessFailed,
    ServiceCalled,
    Covered,
    Expired,
    PositionMoved,
    Recovered,
    LeaderWith,
    LeaderWithout,
    Truncated,
    Reset,
    NotRecovered,
    Vanished,
    Wiped,
    Deleted,
    Compacted,
    TopicDeleted,
}

impl Action {
    /// Whether the action removes the record from one replica's log.
    pub fn removes(self) -> bool {
        self >= Action::Truncated
    }
}

/// A claim that an action happened to a record.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Claim {
    pub uid: u64,
    pub step: u64,
    pub node: String,
    pub action: Action,
    /// The partition's name and the offset.
    pub location: Option<(String, i64)>,
}

/// A judged trial with everything that its observers saw.
pub struct Recording {
    pub outcome: Outcome,
    names: SortedMap<NodeId, String>,
    observed: Vec<Observed>,
}

impl Observer for Recording {
    fn event(&mut self, at: At, node: NodeId, event: &Event) {
        self.observed.push(Observed::Event(at, node, event.clone()));
    }

    fn entry(&mut self, entry: &Entry) {
        self.observed.push(Observed::Entry(entry.clone()));
    }

    fn segments(&mut self, node: NodeId, segments: &[(TopicPartition, Offset, Bytes)]) {
        self.observed.push(Observed::Segments(node, segments.to_vec()));
    }

    /// Ends the recording at the step where the judged trial ended.
    fn settled(&self, now: At) -> Result<(), Vec<String>> {
        (now.step >= self.outcome.events).then_some(()).ok_or_else(Vec::new)
    }
}

impl Recording {
    pub fn of(scenario: &Scenario, seed: u64) -> Recording {
        let outcome = trial::run(scenario, seed, Wanted::default());
        let scenario = &*scenario.case(seed);
        let setup = world::Setup {
            scenario,
            plan: &nemesis::plan(scenario, seed),
            seed,
            trace: false,
            gauge: None,
        };
        let recording = Recording {
            outcome,
            names: world::names(scenario, &[]),
            observed: Vec::new(),
        };
        let (report, recording) = world::run(setup, &[], recording);
        assert_eq!(report.digest, recording.outcome.digest, "it is the same trial");
        recording
    }

    pub fn follow(&self, selector: RecordSelector) -> Result<Vec<JourneyStep>, NoSuchRecord> {
        let mut journey = Journey::new(selector, self.names.clone());
        for observed in &self.observed {
            match observed {
                Observed::Event(at, node, event) => journey.event(*at, *node, event),
                Observed::Entry(entry) => journey.entry(entry),
                Observed::Segments(node, segments) => journey.segments(*node, segments),
            }
        }
        journey.finish()
    }

    pub fn truth(&self) -> Truth {
        let mut reader = Reader {
            names: self.names.clone(),
            ..Reader::default()
        };
        for (index, observed) in self.observed.iter().enumerate() {
            match observed {
                Observed::Event(at, node, event) => {
                    reader.now = (at.step, *node);
                    reader.event(event, self.observed.get(index + 1));
                }
                Observed::Entry(entry) => {
                    reader.now = (entry.at.step, entry.process);
                    reader.entry(&entry.what);
                }
                Observed::Segments(node, segments) => drop(reader.disks.insert(*node, segments.clone())),
            }
        }
        reader.truth
    }
}

/// Everything that happened to the records of a trial.
#[derive(Default)]
pub struct Truth {
    claims: BTreeSet<Claim>,
    /// The key of each record.
    pub keys: BTreeMap<u64, Bytes>,
    /// The original of each retry and dead letter.
    pub origins: BTreeMap<u64, u64>,
    /// The follower fetches, keyed by step and leader.
    pub fetches: BTreeMap<(u64, String), Vec<Fetch>>,
}

/// A follower, its partition, and the offset below which it has everything.
pub type Fetch = (String, String, i64);

impl Truth {
    pub fn all(&self) -> impl Iterator<Item = &Claim> {
        self.claims.iter()
    }

    /// The claims about one record, oldest first.
    pub fn about(&self, uid: u64) -> impl DoubleEndedIterator<Item = &Claim> {
        let first = |uid| Claim {
            uid,
            step: 0,
            node: String::new(),
            action: Action::Sent,
            location: None,
        };
        self.claims.range(first(uid)..first(uid + 1))
    }

    /// Whether a node's log held the record at `location` at any time during `step`.
    pub fn holds(&self, node: &str, uid: u64, location: &(String, i64), step: u64) -> bool {
        let here = |claim: &&Claim| claim.node == node && claim.location.as_ref() == Some(location);
        let mut changes = self.about(uid).filter(here).filter(|claim| match claim.action {
            Action::Appended | Action::Recovered => claim.step <= step,
            action => action.removes() && claim.step < step,
        });
        changes.next_back().is_some_and(|claim| !claim.action.removes())
    }
}

type Log = BTreeMap<Offset, u64>;

const EVERYWHERE: Range<Offset> = Offset(0)..Offset(i64::MAX);

#[derive(Default)]
struct Reader {
    names: SortedMap<NodeId, String>,
    /// The topics that programs write to.
    topics: BTreeMap<TopicId, String>,
    logs: BTreeMap<(NodeId, TopicPartition), Log>,
    disks: BTreeMap<NodeId, Vec<(TopicPartition, Offset, Bytes)>>,
    leaders: BTreeMap<TopicPartition, (LeaderEpoch, NodeId)>,
    /// Every record that a leader ever wrote, by offset.
    written: BTreeMap<TopicPartition, BTreeSet<(Offset, u64)>>,
    committed: BTreeMap<(GroupId, TopicPartition), Offset>,
    /// The step and node of the event being read.
    now: (u64, NodeId),
    truth: Truth,
}

impl Reader {
    fn event(&mut self, event: &Event, next: Option<&Observed>) {
        let node = self.now.1;
        match event {
            Event::TopicCreated(event) if !event.name.0.starts_with("__") => {
                self.topics.insert(event.topic, event.name.to_string());
            }
            Event::Appended(event) if self.topics.contains_key(&event.partition.topic) => {
                let (id, range) = (event.partition, event.batch.base_offset()..event.batch.next_offset());
                self.remove(Action::Vanished, id, |offset| offset >= range.start);
                let records = decode(&event.batch);
                if event.role == ReplicaRole::Leader {
                    let written = self.written.entry(id).or_default();
                    written.extend(records.clone());
                    let earlier: Vec<_> = written.range((range.start, 0)..(range.end, 0)).copied().collect();
                    for (offset, uid) in earlier
                        .into_iter()
                        .filter(|(offset, uid)| records.get(offset) != Some(uid))
                    {
                        self.claim(Action::Displaced, uid, Some((id, offset)));
                    }
                }
                self.logs.entry((node, id)).or_default().extend(records);
                self.claim_held(Action::Appended, node, id, range);
            }
            Event::LogRecovered(event) if self.topics.contains_key(&event.partition.topic) => {
                let id = event.partition;
                let mut log = self.logs.get(&(node, id)).cloned().unwrap_or_default();
                let mut end = Offset(0);
                for (_, _, file) in self.disks[&node].iter().filter(|(of, ..)| *of == id) {
                    let mut position = 0;
                    while let Ok(batch) = RecordBatch::parse(&file.slice(position..)) {
                        position += batch.bytes().len();
                        if batch.base_offset() >= end {
                            end = batch.next_offset();
                            log.retain(|offset, _| !(batch.base_offset()..end).contains(offset));
                            log.extend(decode(&batch));
                        }
                    }
                }
                log.retain(|offset, _| (event.log_start_offset..event.log_end_offset).contains(offset));
                let before = self.logs.insert((node, id), log.clone()).unwrap_or_default();
                for (offset, uid) in before.into_iter().filter(|(offset, uid)| log.get(offset) != Some(uid)) {
                    self.claim(Action::NotRecovered, uid, Some((id, offset)));
                }
                self.claim_held(Action::Recovered, node, id, EVERYWHERE);
            }
            Event::Truncated(event) => {
                self.remove(Action::Truncated, event.partition, |offset| offset >= event.to);
                if !matches!(next, Some(Observed::Event(_, _, Event::LogStateRebuilt(_)))) {
                    self.remove(Action::Reset, event.partition, |_| true);
                }
            }
            Event::LogStartRaised(event) => self.remove(Action::Deleted, event.partition, |offset| offset < event.to),
            Event::SegmentCleaned(event) if self.topics.contains_key(&event.partition.topic) => {
                let range = event.batches[0].base_offset()..event.batches[event.batches.len() - 1].next_offset();
                let retained: Log = event.batches.iter().flat_map(decode).collect();
                self.remove(Action::Compacted, event.partition, |offset| {
                    range.contains(&offset) && !retained.contains_key(&offset)
                });
            }
            Event::TopicDeleted(event) => {
                for id in self.written.keys().copied().collect::<Vec<_>>() {
                    self.remove(Action::TopicDeleted, id, |_| id.topic == event.topic);
                }
            }
            Event::BecameFollower(event) => {
                self.remove(Action::Vanished, event.partition, |offset| {
                    offset >= event.log_end_offset
                });
            }
            Event::BecameLeader(event) => {
                let id = event.partition;
                self.remove(Action::Vanished, id, |offset| offset >= event.epoch_start_offset);
                if self
                    .leaders
                    .get(&id)
                    .is_none_or(|(epoch, _)| *epoch <= event.leader_epoch)
                {
                    self.leaders.insert(id, (event.leader_epoch, node));
                }
                self.claim_held(Action::LeaderWith, node, id, EVERYWHERE);
                let held: BTreeSet<u64> = self.logs.entry((node, id)).or_default().values().copied().collect();
                for (_, uid) in self.written.get(&id).cloned().unwrap_or_default() {
                    if !held.contains(&uid) {
                        self.claim(Action::LeaderWithout, uid, None);
                    }
                }
            }
            Event::FollowerFetched(event) if self.topics.contains_key(&event.partition.topic) => {
                let fetch = (
                    self.name(event.follower),
                    self.label(event.partition),
                    event.fetch_offset.0,
                );
                let key = (self.now.0, self.name(node));
                self.truth.fetches.entry(key).or_default().push(fetch);
            }
            Event::HighWatermarkChanged(event) => {
                let action = match event.role {
                    ReplicaRole::Leader => Action::Committed,
                    ReplicaRole::Follower => Action::PassedByFollower,
                };
                self.claim_held(action, node, event.partition, event.from..event.to);
            }
            Event::ProduceAnswered(event) if event.acks != Acks::None => {
                let action = if event.error.is_ok() {
                    Action::Acknowledged
                } else {
                    Action::Refused
                };
                if let Some((first, last)) = event.offsets {
                    self.claim_held(action, node, event.partition, first..last.next());
                }
            }
            Event::FetchServed(event) => self.claim_held(Action::Served, node, event.partition, event.from..event.to),
            Event::OffsetCommitted(event) => {
                let before = self
                    .committed
                    .insert((event.group.clone(), event.partition), event.offset);
                self.claim_between(
                    Action::Covered,
                    event.partition,
                    before.unwrap_or_default(),
                    event.offset,
                );
            }
            Event::OffsetExpired(event) => {
                let before = self.committed.remove(&(event.group.clone(), event.partition));
                self.claim_between(Action::Expired, event.partition, Offset(0), before.unwrap_or_default());
            }
            Event::PositionReset(event) => {
                self.claim_between(
                    Action::PositionMoved,
                    event.partition,
                    event.from.unwrap_or(event.to),
                    event.to,
                );
            }
            _ => {}
        }
    }

    fn entry(&mut self, what: &What) {
        match what {
            What::SendInvoked(send) => {
                let uid = send.uid.0;
                self.truth.keys.extend(send.key.clone().map(|key| (uid, key)));
                self.truth
                    .origins
                    .extend(send.hop.as_ref().map(|hop| (uid, hop.origin.0)));
                self.claim(Action::Sent, uid, None);
            }
            What::SendsOk(ok) => {
                for (index, uid) in ok.uids.iter().enumerate() {
                    self.claim(
                        Action::Acked,
                        uid.0,
                        ok.offset(index).map(|offset| (ok.partition, offset)),
                    );
                }
            }
            What::SendFailed(send) => self.claim(Action::SendFailed, send.uid.0, None),
            What::SendUnknown(send) => self.claim(Action::SendUnknown, send.uid.0, None),
            What::Polled(records) => {
                for record in records {
                    let uid = record.uid.expect("programs send records with uids");
                    self.claim(Action::Polled, uid.0, Some((record.partition, record.offset)));
                }
            }
            What::ProcessBegun(work) => {
                let uid = work.uid.expect("programs send records with uids");
                self.claim(Action::ProcessBegun, uid.0, Some((work.partition, work.offset)));
            }
            What::ProcessEnded(ended) => {
                let work = &ended.processing;
                let action = match ended.outcome {
                    ProcessOutcome::Processed => Action::Processed,
                    _ => Action::ProcessFailed,
                };
                let uid = work.uid.expect("programs send records with uids");
                self.claim(action, uid.0, Some((work.partition, work.offset)));
            }
            What::ServiceCalled(call) => {
                if let Some(uid) = call.uid {
                    self.claim(Action::ServiceCalled, uid.0, None);
                }
            }
            What::Environment(Environment::DiskReplaced { .. }) => {
                for id in self.written.keys().copied().collect::<Vec<_>>() {
                    self.remove(Action::Wiped, id, |_| true);
                }
            }
            _ => {}
        }
    }

    fn remove(&mut self, action: Action, id: TopicPartition, is_removed: impl Fn(Offset) -> bool) {
        let log = self.logs.entry((self.now.1, id)).or_default();
        let removed: Log = log.extract_if(.., |offset, _| is_removed(*offset)).collect();
        for (offset, uid) in removed {
            self.claim(action, uid, Some((id, offset)));
        }
    }

    /// Adds a claim for each record between two offsets of the leader's log.
    fn claim_between(&mut self, action: Action, id: TopicPartition, one: Offset, other: Offset) {
        if let Some((_, leader)) = self.leaders.get(&id) {
            self.claim_held(action, *leader, id, one.min(other)..one.max(other));
        }
    }

    fn claim_held(&mut self, action: Action, holder: NodeId, id: TopicPartition, range: Range<Offset>) {
        let log = self.logs.entry((holder, id)).or_default();
        let held = log.range(range.start..).take_while(|(offset, _)| **offset < range.end);
        for (offset, uid) in held.map(|(offset, uid)| (*offset, *uid)).collect::<Vec<_>>() {
            self.claim(action, uid, Some((id, offset)));
        }
    }

    fn claim(&mut self, action: Action, uid: u64, location: Option<(TopicPartition, Offset)>) {
        self.truth.claims.insert(Claim {
            uid,
            step: self.now.0,
            node: self.name(self.now.1),
            action,
            location: location.map(|(id, offset)| (self.label(id), offset.0)),
        });
    }

    fn name(&self, node: NodeId) -> String {
        self.names[&node].clone()
    }

    fn label(&self, id: TopicPartition) -> String {
        format!("{}/{}", self.topics[&{ id.topic }], id.partition)
    }
}

fn decode(batch: &RecordBatch) -> Log {
    let plain = batch.decompressed(CODECS).expect("the batch is intact");
    let records = plain.records().map(|record| record.expect("the batch is intact"));
    let uids = records.filter_map(|record| {
        Some((
            record.offset,
            record_tags::uid_of(record.value.as_deref(), &record.headers)?.0,
        ))
    });
    uids.collect()
}
