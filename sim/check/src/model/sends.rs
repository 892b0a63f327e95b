//! Every send and how it ended. Where it is in the logs is worked out later ([`super::placement`]).

use core::num::NonZeroU32;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use broker_core::config::{Library, ProducerConfig};
use broker_core::packed_vec::{Row, Values};
use broker_core::protocol::{Acks, ErrorCode};
use broker_core::row;
use broker_core::sorted::{IndexedMap, SortedMap, SortedSet};
use broker_core::types::{NodeId, Offset, TopicName};
use reports::record::Totals;
use sim_events::history::{
    At, Entry, SendFailed, SendPromise, SendUnknown, SendsOk, SentRecord, SimTime, TransactionNumber, Uid,
};
use sim_events::sparse::SparseVec;
use sim_events::words;
use sim_scenario::scenario::ProducerGroup;

use crate::client_libraries::Habit;
use crate::contract::Contract;
use crate::model::names::error_text;
use crate::model::nodes::{Named, Nodes};
use crate::model::send_counts::SendCounts;
use crate::model::sent_keys::SentKeys;
use crate::model::witness::Line;

/// Every send.
#[derive(Default)]
pub(crate) struct Sends {
    /// By uid: one more than the place in [`Sends::sends`], or 0.
    by_uid: SparseVec<u32>,
    /// In the order of invocation.
    pub sends: SparseVec<Send>,
    /// The highest uid that was forgotten.
    pub last_forgotten: Option<Uid>,
    /// An ack for each batch that took effect, with the offset of its first record.
    acks: SparseVec<Ack>,
    /// The counts of records other than probes. `consumed` is not counted here.
    pub totals: Totals,
    /// How many of the acknowledgements came from a broker.
    pub promised: u64,
    /// Where sends were committed before a loss: the partition, the version, the offset.
    pub lost: BTreeMap<Uid, (usize, usize, Offset)>,
    /// The transaction of each send that has one.
    pub transactions: SortedMap<Uid, TransactionNumber>,
    /// When each record was due that its program sent late, or made from an input.
    pub overdue: SortedMap<Uid, SimTime>,
    /// Runs of producers' programs.
    programs: IndexedMap<(NodeId, u32), u32>,
    /// The node of each of them, by [`Send::program`].
    pub nodes: Vec<NodeId>,
    /// What the newest producer of each node promises; a new one has a new node or a new run.
    promises: IndexedMap<NodeId, SendPromise>,
    /// The library of each node's producer.
    libraries: IndexedMap<NodeId, Library>,
    /// Their keys.
    pub keys: SentKeys,
    /// How the payloads of applications begin, where that is text.
    texts: SortedMap<Uid, Box<str>>,
    /// Values do not begin with a uid.
    is_from_wire: bool,
    /// The scenario's topics, then others that something was sent to.
    topics: Vec<Topic>,
    /// Indexes into `topics`, by name.
    topic_indexes: IndexedMap<String, u32>,
    healed: Option<At>,
    pending: u64,
    /// For each run of a program its sends from the oldest pending one on.
    open: Vec<VecDeque<u32>>,
    /// How the sends of each run of a program ended, by [`Send::program`]: all, and those since the heal.
    counts: Vec<(SendCounts, SendCounts)>,
    /// The nodes that send until every partition has taken a record after the heal: loads and the probe. With each, how far its
    /// timestamps may be behind its clock.
    loads: IndexedMap<NodeId, Duration>,
    /// The partitions of each topic that each of them has reached since the heal.
    reached: SortedMap<(NodeId, u32), SortedSet<usize>>,
    /// A send since the heal that did not end well, if some partition of its topic was not reached since either.
    unreached: SortedMap<(NodeId, u32), usize>,
}

struct Topic {
    name: TopicName,
    /// How many partitions it has at least.
    partitions: usize,
    /// Sends to its other partitions may fail, since those may be gone.
    is_recreated: bool,
    /// How many of its records were forgotten. All of them were acknowledged.
    forgotten: u64,
}

/// One send.
#[derive(Clone, Copy)]
pub(crate) struct Send {
    /// Its record.
    pub uid: Uid,
    /// The run of the program that sent it.
    pub program: u32,
    /// Where to, by its place in [`Sends::topics`].
    pub topic: u32,
    /// Of key, value and headers.
    pub fingerprint: u32,
    /// Of the value behind its uid.
    pub payload: u32,
    /// Whether it has a key, which [`Sends::keys`] holds.
    pub has_key: bool,
    /// It only shows that its sender reaches the partition.
    pub is_probe: bool,
    /// When it began.
    pub invoked: At,
    /// How it ended.
    pub outcome: Outcome,
    /// One more than the index of the partition in which it is committed, and the offset.
    location: Option<(NonZeroU32, u32)>,
}

// The records of one batch can lie far apart, so a large window of sends changes at a time.
row!(struct Send {
    uid, program, topic, fingerprint, payload, has_key, is_probe, invoked, outcome, location,
}, plain_rows = 1 << 16);

impl Send {
    /// The partition's index and the offset at which it is committed at the end.
    #[inline]
    pub fn location(&self) -> Option<(usize, Offset)> {
        let (partition, offset) = self.location?;
        Some((partition.get() as usize - 1, Offset(offset.into())))
    }

    fn ack_index(&self) -> Option<usize> {
        match self.outcome {
            Outcome::Ok(ack, _) => Some(ack as usize),
            _ => None,
        }
    }

    pub(super) fn locate(&mut self, partition: usize, offset: Offset) {
        let offset = u32::try_from(offset.0).expect("a ledger holds fewer than 2^32 records");
        self.location = Some((NonZeroU32::MIN.saturating_add(partition as u32), offset));
    }
}

/// How a send ended.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// It has not.
    Pending,
    /// It took effect: which ack says so ([`Sends::ack`]), and which of the records in that it is.
    Ok(u32, u32),
    /// It never takes effect.
    Failed(ErrorCode),
    /// It may have taken effect, or may still.
    Unknown,
}

impl Row for Outcome {
    #[inline]
    fn write(self, values: &mut Vec<i64>) {
        let row = match self {
            Outcome::Pending => (0u8, ((0, 0), ErrorCode::None)),
            Outcome::Ok(ack, nth) => (1, ((ack, nth), ErrorCode::None)),
            Outcome::Failed(error) => (2, ((0, 0), error)),
            Outcome::Unknown => (3, ((0, 0), ErrorCode::None)),
        };
        row.write(values);
    }

    #[inline]
    fn read(values: &mut Values<'_>) -> Outcome {
        let (variant, ((ack, nth), error)) = Row::read(values);
        match variant {
            0u8 => Outcome::Pending,
            1 => Outcome::Ok(ack, nth),
            2 => Outcome::Failed(error),
            _ => Outcome::Unknown,
        }
    }
}

/// What a program got for a send that took effect.
#[derive(Clone, Copy)]
pub(crate) struct Ack {
    /// When it got the ack.
    pub at: At,
    /// The partition's place in the model.
    pub partition: usize,
    /// The offset in the ack.
    pub offset: Option<Offset>,
    /// Under which promise.
    pub acks: Acks,
}

row!(struct Ack { at, partition, offset, acks }, plain_rows = 1 << 14);

impl Sends {
    /// No sends yet.
    pub fn new(contract: &Contract) -> Sends {
        let topics = contract.topics.iter().map(|topic| Topic {
            name: topic.name.as_str().into(),
            partitions: topic.partitions as usize,
            is_recreated: false,
            forgotten: 0,
        });
        Sends {
            is_from_wire: contract.is_from_wire,
            topics: topics.collect(),
            topic_indexes: contract
                .topics
                .iter()
                .map(|topic| topic.name.clone())
                .zip(0..)
                .collect(),
            loads: loads(contract, &contract.names).into(),
            ..Sends::default()
        }
    }

    /// A topic was recreated with at least this many partitions.
    pub fn recreated(&mut self, name: &TopicName, partitions: usize) {
        let index = self.add_topic(name) as usize;
        let topic = &mut self.topics[index];
        (topic.partitions, topic.is_recreated) = (partitions, true);
    }

    /// A node has a new producer.
    pub fn opened(&mut self, node: NodeId, config: &ProducerConfig) {
        self.promises.insert(node, SendPromise::of(config));
        self.libraries.insert(node, config.trial_client);
    }

    /// The library of a node's producer, also after that has ended.
    pub fn library_of(&self, node: NodeId) -> Library {
        self.libraries.get(&node).copied().unwrap_or_default()
    }

    /// Whether the producer of a send takes the sequence numbers of failed attempts back.
    pub fn returns_sequences(&self, send: Send) -> bool {
        Habit::ReturnsSequences.is_of(self.library_of(self.nodes[send.program as usize]))
    }

    /// What the producer of a node promises.
    pub fn promise_of(&self, node: NodeId) -> Option<SendPromise> {
        self.promises.get(&node).copied()
    }

    /// A program sent a record.
    pub fn invoked(&mut self, entry: &Entry, record: &SentRecord) {
        let number = self.by_uid.get_or_fill(record.uid.0 as usize, 0);
        if *number != 0 {
            return;
        }
        *number = u32::try_from(self.sends.end() + 1).expect("a trial has fewer than 2^32 sends");
        let program = self.program(entry);
        let topic = self.add_topic(&record.topic);
        self.keys.push(record.key.as_deref().unwrap_or_default());
        if let Some(text) = record.value.as_deref().and_then(|value| self.shown(value)) {
            self.texts.insert(record.uid, text);
        }
        self.transactions
            .extend(record.transaction.map(|number| (record.uid, number)));
        self.pending += 1;
        self.totals.sent += u64::from(!record.is_probe);
        self.open[program as usize].push_back(self.sends.end() as u32);
        self.sends.push(Send {
            uid: record.uid,
            program,
            topic,
            fingerprint: record.fingerprint,
            payload: record.payload,
            has_key: record.key.is_some(),
            is_probe: record.is_probe,
            invoked: entry.at,
            outcome: Outcome::Pending,
            location: None,
        });
    }

    /// What findings show of a value. Every real record has text, so only that of the first ones is kept.
    fn shown(&self, value: &[u8]) -> Option<Box<str>> {
        const KEPT: usize = 100_000;
        match self.is_from_wire {
            false => beginning(value.get(8..)?),
            true if self.sends.end() < KEPT => beginning(value),
            true => None,
        }
    }

    fn program(&mut self, entry: &Entry) -> u32 {
        let key = (entry.process, entry.incarnation);
        *self.programs.entry(key).or_insert_with(|| {
            self.nodes.push(entry.process);
            self.counts.push(Default::default());
            self.open.push(VecDeque::new());
            self.nodes.len() as u32 - 1
        })
    }

    /// The sends of a batch took effect.
    pub fn ok(&mut self, at: At, partition: usize, ok: &SendsOk) {
        let ack = self.acks.end() as u32;
        self.acks.push(Ack {
            at,
            partition,
            offset: ok.base_offset,
            acks: ok.acks,
        });
        for (nth, uid) in (0..).zip(&ok.uids) {
            self.end(*uid, Outcome::Ok(ack, nth), |counts, _| counts.ok += 1);
        }
    }

    /// What the program got for a send, if that took effect.
    #[inline]
    pub fn ack(&self, send: Send) -> Option<Ack> {
        let Outcome::Ok(ack, nth) = send.outcome else {
            return None;
        };
        let ack = self.acks.at(ack as usize);
        let offset = ack.offset.map(|base| base.plus(nth.into()));
        Some(Ack { offset, ..ack })
    }

    /// A send failed for certain.
    pub fn failed(&mut self, at: At, &SendFailed { uid, error, .. }: &SendFailed) {
        self.end(uid, Outcome::Failed(error), |counts, send| {
            counts.failed += 1;
            counts.ended_badly(send.invoked, at, error, send.topic);
        });
    }

    /// A send ended with an unknown outcome.
    pub fn unknown(&mut self, at: At, &SendUnknown { uid, error, .. }: &SendUnknown) {
        self.end(uid, Outcome::Unknown, |counts, send| {
            // The process died, which says nothing of its sends.
            if error != ErrorCode::UnknownServerError {
                counts.unknown += 1;
                counts.ended_badly(send.invoked, at, error, send.topic);
            }
        });
    }

    /// Each client's sends, without those that close a trial: all, and those since the heal.
    pub fn counts(&self) -> SortedMap<NodeId, (SendCounts, SendCounts)> {
        let mut of_clients: SortedMap<NodeId, (SendCounts, SendCounts)> = SortedMap::new();
        for (node, (all, since_heal)) in self.nodes.iter().zip(&self.counts) {
            let counts = of_clients.entry(*node).or_default();
            counts.0.add(all);
            counts.1.add(since_heal);
        }
        of_clients
    }

    /// A send ended; `add` counts it for its client.
    #[inline]
    fn end(&mut self, uid: Uid, outcome: Outcome, add: impl Fn(&mut SendCounts, Send)) {
        let Some(place) = self.place_of(uid) else { return };
        let send = self.sends.at_mut(place);
        if !matches!(send.outcome, Outcome::Pending) {
            return;
        }
        self.pending -= 1;
        send.outcome = outcome;
        let send = *send;
        let is_healed = self.healed.is_some_and(|healed| send.invoked >= healed);
        if !send.is_probe {
            match outcome {
                Outcome::Ok(ack, _) => {
                    self.totals.acked += 1;
                    self.promised += u64::from(self.acks.at(ack as usize).acks != Acks::None);
                }
                Outcome::Failed(_) => self.totals.failed += 1,
                Outcome::Unknown => self.totals.unknown += 1,
                Outcome::Pending => {}
            }
            let (all, since_heal) = &mut self.counts[send.program as usize];
            add(all, send);
            if is_healed {
                add(since_heal, send);
            }
        }
        let open = &mut self.open[send.program as usize];
        while open.front().is_some_and(|oldest| {
            self.sends
                .get(*oldest as usize)
                .is_none_or(|send| send.outcome != Outcome::Pending)
        }) {
            open.pop_front();
        }
        if is_healed {
            self.ended_after_heal(place);
        }
    }

    /// A send ended that began after the heal.
    #[cold]
    fn ended_after_heal(&mut self, place: usize) {
        let send = self.sends.at(place);
        let node = self.nodes[send.program as usize];
        if self.loads.contains_key(&node) {
            // Where a failed send went to is not known: each partition must be reached then.
            let (at, topic) = ((node, send.topic), &self.topics[send.topic as usize]);
            if let Outcome::Ok(ack, _) = send.outcome {
                let reached = self.reached.entry(at).or_default();
                reached.insert(self.acks.at(ack as usize).partition);
                if reached.len() >= topic.partitions {
                    self.unreached.remove(&at);
                }
            } else if !topic.is_recreated
                || self
                    .reached
                    .get(&at)
                    .is_none_or(|reached| reached.len() < topic.partitions)
            {
                self.unreached.insert(at, place);
            }
        }
    }

    /// The place in [`Sends::sends`] of the send of this name.
    pub fn place_of(&self, uid: Uid) -> Option<usize> {
        let place = self.by_uid.get(usize::try_from(uid.0).ok()?)?;
        (place as usize).checked_sub(1)
    }

    /// The send of this name.
    #[inline]
    pub fn find(&self, uid: Uid) -> Option<Send> {
        Some(self.sends.at(self.place_of(uid)?))
    }

    /// When the record of a send was offered.
    pub fn offered(&self, send: Send) -> SimTime {
        self.overdue.get(&send.uid).copied().unwrap_or(send.invoked.time)
    }

    /// Forgets the sends with these indexes.
    pub(super) fn forget(&mut self, mut indexes: Vec<usize>) {
        // A stable sort merges the runs of the partitions.
        indexes.sort();
        let Some(last) = indexes.last() else { return };
        let others = || {
            let mut forgotten = indexes.iter().copied().peekable();
            move |index| forgotten.next_if_eq(&index).is_none()
        };
        self.keys.retain_below(last + 1, others());
        let acks_end = self.sends.at(*last).ack_index().unwrap_or(0);
        let mut is_other = others();
        self.sends.retain_below(last + 1, |index, send| {
            let is_kept = is_other(index);
            if !is_kept {
                *self.by_uid.at_mut(send.uid.0 as usize) = u32::MAX;
                self.topics[send.topic as usize].forgotten += 1;
                self.last_forgotten = self.last_forgotten.max(Some(send.uid));
            }
            is_kept
        });
        let end = self.last_forgotten.map_or(0, |uid| uid.0 as usize + 1);
        self.by_uid.retain_below(end, |_, number| *number != u32::MAX);
        self.texts.retain(|uid, _| !self.by_uid.is_gap(uid.0 as usize));
        self.overdue.retain(|uid, _| !self.by_uid.is_gap(uid.0 as usize));
        self.forget_acks(acks_end);
    }

    /// Forgets the acks below the index `end` whose sends are all forgotten.
    fn forget_acks(&mut self, end: usize) {
        let acks = self.sends.values().filter_map(|send| send.ack_index());
        let used = BTreeSet::from_iter(acks.filter(|ack| *ack < end));
        self.acks.retain_below(end, |ack, _| used.contains(&ack));
    }

    /// How many records of a topic were forgotten, by [`Send::topic`].
    pub fn forgotten_in(&self, topic: u32) -> u64 {
        self.topics[topic as usize].forgotten
    }

    /// Every send has a lower uid.
    pub fn next_uid(&self) -> Uid {
        Uid(self.by_uid.end() as u64)
    }

    pub fn has_forgotten(&self, uid: Uid) -> bool {
        self.by_uid.is_gap(uid.0 as usize)
    }

    /// About how many bytes all this takes.
    pub fn bytes(&self) -> usize {
        let maps = 80 * self.texts.len() + 32 * self.transactions.len() + 16 * self.overdue.len();
        self.sends.bytes() + self.by_uid.bytes() + self.keys.bytes() + self.acks.bytes() + maps
    }

    /// Every send to these topics.
    pub fn in_topics(&self, topics: &[&str]) -> impl Iterator<Item = Send> {
        let wanted: Vec<u32> = topics.iter().filter_map(|topic| self.topic_index(topic)).collect();
        let sends = (!wanted.is_empty()).then(|| self.sends.values());
        sends
            .into_iter()
            .flatten()
            .filter(move |send| wanted.contains(&send.topic))
    }

    /// The [`Send::topic`] of a topic.
    pub fn topic_index(&self, name: &str) -> Option<u32> {
        self.topic_indexes.get(name).copied()
    }

    /// The same for a topic that may be new.
    fn add_topic(&mut self, name: &TopicName) -> u32 {
        self.topic_index(&name.0).unwrap_or_else(|| {
            let index = self.topics.len() as u32;
            self.topic_indexes.insert(name.to_string(), index);
            self.topics.push(Topic {
                name: name.clone(),
                partitions: 1,
                is_recreated: false,
                forgotten: 0,
            });
            index
        })
    }

    /// The name of a topic that something was sent to.
    pub fn topic(&self, send: Send) -> &TopicName {
        self.topic_at(send.topic)
    }

    /// How many topics there are, by [`Send::topic`].
    pub fn topic_count(&self) -> usize {
        self.topics.len()
    }

    /// The name of a topic, by [`Send::topic`].
    pub fn topic_at(&self, place: u32) -> &TopicName {
        &self.topics[place as usize].name
    }

    /// The record of a send, for people: its uid, its key if it has one, how its payload begins if that is text.
    pub fn record(&self, send: Send) -> String {
        let uid = send.uid.0;
        let key = self
            .place_of(send.uid)
            .filter(|_| send.has_key)
            .map(|place| self.keys.get(place));
        let key = key.map(|key| format!("key {}", words::key(key)));
        let text = self.texts.get(&send.uid).map(|text| format!("payload {text:?}"));
        let more: Vec<String> = key.into_iter().chain(text).collect();
        match &more[..] {
            [] => format!("uid {uid}"),
            more => format!("uid {uid} ({})", more.join(", ")),
        }
    }

    /// Who made a send, for people.
    pub fn sender<'a>(&self, send: Send, nodes: &'a Nodes) -> Named<'a> {
        nodes.named(self.nodes[send.program as usize])
    }

    /// The send as a witness line.
    pub fn line(&self, send: Send, nodes: &Nodes) -> Line {
        let (sender, record, topic) = (self.sender(send, nodes), self.record(send), self.topic(send));
        Line::new(send.invoked, format!("{sender} sent {record} to {topic}"))
    }

    /// The place of the oldest send that has not ended.
    pub fn oldest_pending(&self) -> Option<usize> {
        self.oldest_of_each().map(|(_, send)| send).min()
    }

    /// The same for each producer that has one.
    pub fn oldest_of_each(&self) -> impl Iterator<Item = (NodeId, usize)> {
        let open = self.nodes.iter().zip(&self.open);
        open.filter_map(|(node, open)| Some((*node, *open.front()? as usize)))
    }

    /// The sends that have not ended, of one node or of all.
    pub fn pending_sends(&self, node: Option<NodeId>) -> impl Iterator<Item = Send> {
        let programs = self.nodes.iter().zip(&self.open);
        let programs = programs.filter(move |(of, _)| node.is_none_or(|node| node == **of));
        let sends = programs.flat_map(|(_, open)| open.iter().filter_map(|index| self.sends.get(*index as usize)));
        sends.filter(|send| send.outcome == Outcome::Pending)
    }

    /// Whether its program does nothing but send, and leaves partitions to its producer.
    pub fn is_of_load(&self, send: Send) -> bool {
        self.loads.contains_key(&self.nodes[send.program as usize])
    }

    /// How far its timestamp may be behind its sender's clock, if that is a load.
    pub fn behind(&self, send: Send) -> Option<Duration> {
        self.loads.get(&self.nodes[send.program as usize]).copied()
    }

    /// Whether a load still sends what was due before the heal: what has not ended was sent so long after it.
    pub fn is_behind(&self, by: Duration) -> bool {
        let Some((healed, oldest)) = self.healed.zip(self.oldest_pending()) else {
            return false;
        };
        let send = self.sends.at(oldest);
        let since = send.invoked.time.0.saturating_sub(healed.time.0);
        since > by.as_nanos() as u64 && self.is_of_load(send)
    }

    /// What the configuration of its producer promises of a send.
    pub fn promise(&self, send: Send) -> Option<SendPromise> {
        self.promise_of(self.nodes[send.program as usize])
    }

    /// Everything is healed.
    pub fn healed(&mut self, at: At) {
        self.healed = Some(at);
    }

    /// Whether everything was healed.
    pub fn are_healed(&self) -> bool {
        self.healed.is_some()
    }

    /// How many sends have not ended.
    pub fn pending(&self) -> u64 {
        self.pending
    }

    /// The loads that cannot send although everything is healed, for people.
    pub fn unreached<'a>(&'a self, nodes: &'a Nodes) -> impl Iterator<Item = (String, usize)> + 'a {
        self.unreached.iter().map(move |((node, _), place)| {
            let send = self.sends.at(*place);
            let how = match send.outcome {
                Outcome::Failed(error) => format!("failed with {}", error_text(error)),
                _ => "ended with an unknown outcome".to_owned(),
            };
            let (node, record, topic) = (nodes.named(*node), self.record(send), self.topic(send));
            (
                format!("{node} cannot send: {record}, sent to {topic} after the faults ended, {how}"),
                *place,
            )
        })
    }
}

/// How the payload of a value begins, if that is text. Loads send one byte over and over, which says nothing.
fn beginning(payload: &[u8]) -> Option<Box<str>> {
    const SHOWN: usize = 40;
    let (first, second, last) = (payload.first()?, payload.get(1), payload.last()?);
    if payload.len() > 2 && first == last && second == Some(first) {
        return None;
    }
    let head = &payload[..payload.len().min(SHOWN)];
    let text = match core::str::from_utf8(head) {
        Ok(text) => text,
        // A character may be cut in two.
        Err(error) if error.error_len().is_none() => core::str::from_utf8(&head[..error.valid_up_to()]).ok()?,
        Err(_) => return None,
    };
    let more = if payload.len() > text.len() { "…" } else { "" };
    let is_text = text.chars().all(|c| !c.is_control());
    is_text.then(|| [text, more].concat().into())
}

/// The programs that do nothing but send.
fn loads(contract: &Contract, names: &SortedMap<NodeId, String>) -> SortedMap<NodeId, Duration> {
    let behind = |name: &str| {
        let group = name.split('/').next();
        let load = contract.producers.iter().find(|producer| group == Some(&producer.name));
        load.map(ProducerGroup::behind)
            .or((name == "probe").then_some(Duration::ZERO))
    };
    names
        .iter()
        .filter_map(|(node, name)| Some((*node, behind(name)?)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::beginning;

    #[test]
    fn payloads_are_shown_where_they_are_text() {
        let long = "a long order, and then some more of it that nobody needs";
        for (payload, shown) in [
            ("order 3", Some("order 3")),
            (long, Some("a long order, and then some more of it t…")),
            ("ööööööööööööööööööööööö", Some("öööööööööööööööööööö…")),
            ("xöööööööööööööööööööööö", Some("xööööööööööööööööööö…")),
            ("aaaaaaaa", None),
            ("", None),
            ("two\nlines", None),
        ] {
            assert_eq!(beginning(payload.as_bytes()).as_deref(), shown, "{payload}");
        }
        assert_eq!(beginning(&[0xff, 0xfe]), None);
        assert_eq!(beginning(&[1, 2, 3]), None);
    }
}
