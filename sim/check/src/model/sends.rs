//! Every send and its outcome. Its location in the logs is determined later, by [`super::locate`].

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
use sim_events::describe;
use sim_events::history::{
    At, Entry, SendFailed, SendGuarantees, SendUnknown, SendsOk, SentRecord, SimTime, TransactionNumber, Uid,
};
use sim_events::sparse::SparseVec;
use sim_scenario::scenario::ProducerGroup;

use crate::client_libraries::Behaviour;
use crate::contract::Contract;
use crate::model::names::error_text;
use crate::model::nodes::{NodeName, Nodes};
use crate::model::send_counts::SendCounts;
use crate::model::sent_keys::SentKeys;
use crate::model::witness::Line;

#[derive(Default)]
pub(crate) struct Sends {
    /// For each uid: the index in [`Sends::sends`] plus one, or 0 if there is no such send.
    by_uid: SparseVec<u32>,
    /// The sends, in the order in which they were invoked.
    pub sends: SparseVec<Send>,
    /// The highest uid that was forgotten.
    pub last_forgotten: Option<Uid>,
    /// An ack for each batch that took effect, with the offset of its first record.
    acks: SparseVec<Ack>,
    /// The record counts, excluding probes. `consumed` is not counted here.
    pub totals: Totals,
    /// The number of sends that a broker acknowledged, which excludes `acks=0`.
    pub guaranteed: u64,
    /// The former location of each send that was committed and then lost, as (partition index, lost version index,
    /// offset).
    pub lost: BTreeMap<Uid, (usize, usize, Offset)>,
    /// The transaction of each send that has one.
    pub transactions: SortedMap<Uid, TransactionNumber>,
    /// The original due time of each record that its program sent late, or produced from an input.
    pub overdue: SortedMap<Uid, SimTime>,
    /// The [`Send::program`] index of each run of a producing program, keyed by node and incarnation.
    programs: IndexedMap<(NodeId, u32), u32>,
    /// The node of each program run, indexed by [`Send::program`].
    pub nodes: Vec<NodeId>,
    /// The guarantees of each node's newest producer. A new producer has a new node or a new run.
    guarantees: IndexedMap<NodeId, SendGuarantees>,
    /// The library of each node's producer.
    libraries: IndexedMap<NodeId, Library>,
    /// The key of each send.
    pub keys: SentKeys,
    /// The first characters of each application payload that is text.
    texts: SortedMap<Uid, Box<str>>,
    /// Whether the trial is judged from the wire, where values do not begin with a uid.
    is_from_wire: bool,
    /// The scenario's topics, followed by any others that records were sent to.
    topics: Vec<Topic>,
    /// Indexes into `topics`, by name.
    topic_indexes: IndexedMap<String, u32>,
    healed: Option<At>,
    pending: u64,
    /// For each program run: the indexes of its sends, from the oldest pending one on.
    open: Vec<VecDeque<u32>>,
    /// The outcome counts of each program run, indexed by [`Send::program`]: overall, and since the heal.
    counts: Vec<(SendCounts, SendCounts)>,
    /// The nodes that keep sending until every partition has accepted a record after the heal: load generators and the
    /// probe. The value is how far the node's timestamps may lag behind its clock.
    loads: IndexedMap<NodeId, Duration>,
    /// By load node and topic: the partitions that the node has reached since the heal.
    reached: SortedMap<(NodeId, u32), SortedSet<usize>>,
    /// By load node and topic: an unsuccessful send since the heal, as long as some partition of the topic has not been
    /// reached.
    unreached: SortedMap<(NodeId, u32), usize>,
}

struct Topic {
    name: TopicName,
    /// A lower bound for the topic's partition count.
    partitions: usize,
    /// Whether the topic was recreated. Sends to its other partitions may then fail, since those may be gone.
    is_recreated: bool,
    /// The number of the topic's records that were forgotten. All of them were acknowledged.
    forgotten: u64,
}

#[derive(Clone, Copy)]
pub(crate) struct Send {
    pub uid: Uid,
    /// The index of the program run that sent the record.
    pub program: u32,
    /// The topic's index in [`Sends::topics`].
    pub topic: u32,
    /// A digest of the key, value and headers.
    pub fingerprint: u32,
    /// A digest of the value after its uid prefix, which is equal for all copies of a record.
    pub payload: u32,
    /// Whether the record has a key, which [`Sends::keys`] holds.
    pub has_key: bool,
    /// Whether the record is a probe, sent only to show that its sender can reach the partition.
    pub is_probe: bool,
    pub invoked: At,
    pub outcome: Outcome,
    /// Where the record is committed, as (partition index plus one, offset).
    location: Option<(NonZeroU32, u32)>,
}

// Keep many sends unpacked (`plain_rows`): an ack updates all sends of a batch, which can lie far apart in the list.
row!(struct Send {
    uid, program, topic, fingerprint, payload, has_key, is_probe, invoked, outcome, location,
}, plain_rows = 1 << 16);

impl Send {
    /// The partition index and offset at which the record is finally committed.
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
    Pending,
    /// The send succeeded. Holds the index of its batch's ack (see [`Sends::ack`]) and the record's position in that
    /// batch.
    Ok(u32, u32),
    /// The send definitely failed, and never takes effect.
    Failed(ErrorCode),
    /// The send may have taken effect, or may still do so.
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

/// The acknowledgement that a program received for a successful send.
#[derive(Clone, Copy)]
pub(crate) struct Ack {
    /// When the program received the ack.
    pub at: At,
    /// The partition's index in the model.
    pub partition: usize,
    pub offset: Option<Offset>,
    /// The `acks` setting under which the record was sent.
    pub acks: Acks,
}

row!(struct Ack { at, partition, offset, acks }, plain_rows = 1 << 14);

impl Sends {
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

    /// Records that a topic was recreated with at least this many partitions.
    pub fn recreated(&mut self, name: &TopicName, partitions: usize) {
        let index = self.add_topic(name) as usize;
        let topic = &mut self.topics[index];
        (topic.partitions, topic.is_recreated) = (partitions, true);
    }

    /// Records that a node opened a new producer.
    pub fn opened(&mut self, node: NodeId, config: &ProducerConfig) {
        self.guarantees.insert(node, SendGuarantees::of(config));
        self.libraries.insert(node, config.trial_client);
    }

    /// The library of a node's producer, even after the producer has closed.
    pub fn library_of(&self, node: NodeId) -> Library {
        self.libraries.get(&node).copied().unwrap_or_default()
    }

    /// Whether the send's producer reuses the sequence numbers of failed attempts.
    pub fn reuses_sequences(&self, send: Send) -> bool {
        Behaviour::ReusesSequences.applies_to(self.library_of(self.nodes[send.program as usize]))
    }

    /// The guarantees of a node's producer.
    pub fn guarantee_of(&self, node: NodeId) -> Option<SendGuarantees> {
        self.guarantees.get(&node).copied()
    }

    /// Records that a program sent a record.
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

    /// The text that findings show for a value. Any real client's record may have text, so only the first sends keep
    /// it.
    fn shown(&self, value: &[u8]) -> Option<Box<str>> {
        const KEPT: usize = 100_000;
        match self.is_from_wire {
            false => text_prefix(value.get(8..)?),
            true if self.sends.end() < KEPT => text_prefix(value),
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

    /// Records that the sends of a batch succeeded.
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

    /// The acknowledgement of a send, if it succeeded.
    #[inline]
    pub fn ack(&self, send: Send) -> Option<Ack> {
        let Outcome::Ok(ack, nth) = send.outcome else {
            return None;
        };
        let ack = self.acks.at(ack as usize);
        let offset = ack.offset.map(|base| base.plus(nth.into()));
        Some(Ack { offset, ..ack })
    }

    /// Records that a send definitely failed.
    pub fn failed(&mut self, at: At, &SendFailed { uid, error, .. }: &SendFailed) {
        self.end(uid, Outcome::Failed(error), |counts, send| {
            counts.failed += 1;
            counts.add_failure(send.invoked, at, error, send.topic);
        });
    }

    /// Records that a send ended with an unknown outcome.
    pub fn unknown(&mut self, at: At, &SendUnknown { uid, error, .. }: &SendUnknown) {
        self.end(uid, Outcome::Unknown, |counts, send| {
            // UNKNOWN_SERVER_ERROR here means that the process died, so do not count the send against its client.
            if error != ErrorCode::UnknownServerError {
                counts.unknown += 1;
                counts.add_failure(send.invoked, at, error, send.topic);
            }
        });
    }

    /// Each client's send counts, excluding probes: overall, and since the heal.
    pub fn counts(&self) -> SortedMap<NodeId, (SendCounts, SendCounts)> {
        let mut of_clients: SortedMap<NodeId, (SendCounts, SendCounts)> = SortedMap::new();
        for (node, (all, since_heal)) in self.nodes.iter().zip(&self.counts) {
            let counts = of_clients.entry(*node).or_default();
            counts.0.add(all);
            counts.1.add(since_heal);
        }
        of_clients
    }

    /// Records a send's outcome. `add` updates its client's counts.
    #[inline]
    fn end(&mut self, uid: Uid, outcome: Outcome, add: impl Fn(&mut SendCounts, Send)) {
        let Some(index) = self.index_of(uid) else { return };
        let send = self.sends.at_mut(index);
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
                    self.guaranteed += u64::from(self.acks.at(ack as usize).acks != Acks::None);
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
            self.ended_after_heal(index);
        }
    }

    /// Tracks which partitions each producer has written to, given a completed send that began after all faults ended.
    #[cold]
    fn ended_after_heal(&mut self, index: usize) {
        let send = self.sends.at(index);
        let node = self.nodes[send.program as usize];
        if self.loads.contains_key(&node) {
            // The partition of a failed send is unknown, so every partition must be reached afterwards.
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
                self.unreached.insert(at, index);
            }
        }
    }

    /// The index in [`Sends::sends`] of the send with this uid.
    pub fn index_of(&self, uid: Uid) -> Option<usize> {
        let index = self.by_uid.get(usize::try_from(uid.0).ok()?)?;
        (index as usize).checked_sub(1)
    }

    #[inline]
    pub fn find(&self, uid: Uid) -> Option<Send> {
        Some(self.sends.at(self.index_of(uid)?))
    }

    /// When a send's record was offered to its producer, which is earlier than the send if that was late.
    pub fn offered(&self, send: Send) -> SimTime {
        self.overdue.get(&send.uid).copied().unwrap_or(send.invoked.time)
    }

    /// Forgets the sends with these indexes.
    pub(super) fn forget(&mut self, mut indexes: Vec<usize>) {
        // The stable sort is fast here, because it merges the partitions' already sorted runs.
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

    /// The number of forgotten records in the topic with this [`Send::topic`] index.
    pub fn forgotten_in(&self, topic: u32) -> u64 {
        self.topics[topic as usize].forgotten
    }

    /// A uid that is higher than that of every send so far.
    pub fn next_uid(&self) -> Uid {
        Uid(self.by_uid.end() as u64)
    }

    pub fn has_forgotten(&self, uid: Uid) -> bool {
        self.by_uid.is_gap(uid.0 as usize)
    }

    /// The approximate memory use in bytes.
    pub fn bytes(&self) -> usize {
        let maps = 80 * self.texts.len() + 32 * self.transactions.len() + 16 * self.overdue.len();
        self.sends.bytes() + self.by_uid.bytes() + self.keys.bytes() + self.acks.bytes() + maps
    }

    /// Every send to these topics.
    pub fn in_topics(&self, topics: &[&str]) -> impl Iterator<Item = Send> {
        let selected: Vec<u32> = topics.iter().filter_map(|topic| self.topic_index(topic)).collect();
        let sends = (!selected.is_empty()).then(|| self.sends.values());
        sends
            .into_iter()
            .flatten()
            .filter(move |send| selected.contains(&send.topic))
    }

    /// The [`Send::topic`] index of a topic.
    pub fn topic_index(&self, name: &str) -> Option<u32> {
        self.topic_indexes.get(name).copied()
    }

    /// The [`Send::topic`] index of a topic, which is added if it is new.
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

    pub fn topic(&self, send: Send) -> &TopicName {
        self.topic_at(send.topic)
    }

    /// The number of [`Send::topic`] indexes.
    pub fn topic_count(&self) -> usize {
        self.topics.len()
    }

    /// The name of the topic with this [`Send::topic`] index.
    pub fn topic_at(&self, index: u32) -> &TopicName {
        &self.topics[index as usize].name
    }

    /// Describes a send's record: its uid, its key if it has one, and the start of its payload if that is text.
    pub fn record(&self, send: Send) -> String {
        let uid = send.uid.0;
        let key = self
            .index_of(send.uid)
            .filter(|_| send.has_key)
            .map(|index| self.keys.get(index));
        let key = key.map(|key| format!("key {}", describe::key(key)));
        let text = self.texts.get(&send.uid).map(|text| format!("payload {text:?}"));
        let more: Vec<String> = key.into_iter().chain(text).collect();
        match &more[..] {
            [] => format!("uid {uid}"),
            more => format!("uid {uid} ({})", more.join(", ")),
        }
    }

    /// The display name of a send's sender.
    pub fn sender<'a>(&self, send: Send, nodes: &'a Nodes) -> NodeName<'a> {
        nodes.named(self.nodes[send.program as usize])
    }

    /// The send as a witness line.
    pub fn line(&self, send: Send, nodes: &Nodes) -> Line {
        let (sender, record, topic) = (self.sender(send, nodes), self.record(send), self.topic(send));
        Line::new(send.invoked, format!("{sender} sent {record} to {topic}"))
    }

    /// The index of the oldest pending send.
    pub fn oldest_pending(&self) -> Option<usize> {
        self.oldest_of_each().map(|(_, send)| send).min()
    }

    /// The index of the oldest pending send of each producer that has one.
    pub fn oldest_of_each(&self) -> impl Iterator<Item = (NodeId, usize)> {
        let open = self.nodes.iter().zip(&self.open);
        open.filter_map(|(node, open)| Some((*node, *open.front()? as usize)))
    }

    /// The pending sends of `node`, or of all nodes if it is `None`.
    pub fn pending_sends(&self, node: Option<NodeId>) -> impl Iterator<Item = Send> {
        let programs = self.nodes.iter().zip(&self.open);
        let programs = programs.filter(move |(of, _)| node.is_none_or(|node| node == **of));
        let sends = programs.flat_map(|(_, open)| open.iter().filter_map(|index| self.sends.get(*index as usize)));
        sends.filter(|send| send.outcome == Outcome::Pending)
    }

    /// Whether the send comes from a load generator, which only sends and leaves partitioning to its producer.
    pub fn is_of_load(&self, send: Send) -> bool {
        self.loads.contains_key(&self.nodes[send.program as usize])
    }

    /// How far a send's timestamp may lag behind its sender's clock. `None` unless the sender is a load generator.
    pub fn timestamp_lag(&self, send: Send) -> Option<Duration> {
        self.loads.get(&self.nodes[send.program as usize]).copied()
    }

    /// Whether a load generator is still sending records that were due before the heal: the oldest pending send began
    /// more than `by` after the heal.
    pub fn is_behind(&self, by: Duration) -> bool {
        let Some((healed, oldest)) = self.healed.zip(self.oldest_pending()) else {
            return false;
        };
        let send = self.sends.at(oldest);
        let since = send.invoked.time.0.saturating_sub(healed.time.0);
        since > by.as_nanos() as u64 && self.is_of_load(send)
    }

    /// The guarantees that a send has from its producer's config.
    pub fn guarantee(&self, send: Send) -> Option<SendGuarantees> {
        self.guarantee_of(self.nodes[send.program as usize])
    }

    /// Records that all faults have healed.
    pub fn healed(&mut self, at: At) {
        self.healed = Some(at);
    }

    /// Whether all faults have healed.
    pub fn are_healed(&self) -> bool {
        self.healed.is_some()
    }

    pub fn pending(&self) -> u64 {
        self.pending
    }

    /// Describes each load generator that cannot send although all faults have healed, with the index of the failed
    /// send.
    pub fn unreached<'a>(&'a self, nodes: &'a Nodes) -> impl Iterator<Item = (String, usize)> + 'a {
        self.unreached.iter().map(move |((node, _), index)| {
            let send = self.sends.at(*index);
            let how = match send.outcome {
                Outcome::Failed(error) => format!("failed with {}", error_text(error)),
                _ => "ended with an unknown outcome".to_owned(),
            };
            let (node, record, topic) = (nodes.named(*node), self.record(send), self.topic(send));
            (
                format!("{node} cannot send: {record}, sent to {topic} after the faults ended, {how}"),
                *index,
            )
        })
    }
}

/// The start of a payload, if it is text. A single repeated byte, as load generators send, is not shown.
fn text_prefix(payload: &[u8]) -> Option<Box<str>> {
    const SHOWN: usize = 40;
    let (first, second, last) = (payload.first()?, payload.get(1), payload.last()?);
    if payload.len() > 2 && first == last && second == Some(first) {
        return None;
    }
    let head = &payload[..payload.len().min(SHOWN)];
    let text = match core::str::from_utf8(head) {
        Ok(text) => text,
        // The cut may fall inside a multi-byte character.
        Err(error) if error.error_len().is_none() => core::str::from_utf8(&head[..error.valid_up_to()]).ok()?,
        Err(_) => return None,
    };
    let more = if payload.len() > text.len() { "…" } else { "" };
    let is_text = text.chars().all(|c| !c.is_control());
    is_text.then(|| [text, more].concat().into())
}

/// The load generators and the probe, each with how far its timestamps may lag behind its clock.
fn loads(contract: &Contract, names: &SortedMap<NodeId, String>) -> SortedMap<NodeId, Duration> {
    let timestamp_lag = |name: &str| {
        let group = name.split('/').next();
        let load = contract.producers.iter().find(|producer| group == Some(&producer.name));
        load.map(ProducerGroup::behind)
            .or((name == "probe").then_some(Duration::ZERO))
    };
    names
        .iter()
        .filter_map(|(node, name)| Some((*node, timestamp_lag(name)?)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::text_prefix;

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
            assert_eq!(text_prefix(payload.as_bytes()).as_deref(), shown, "{payload}");
        }
        assert_eq!(text_prefix(&[0xff, 0xfe]), None);
        assert_eq!(text_prefix(&[1, 2, 3]), None);
    }
}
