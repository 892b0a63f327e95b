//! Interprets a [`script`](super::script), keeping enough cluster state to expand each line into complete events.

use broker_core::protocol::{Acks, BatchBuilder, ErrorCode, OffsetSpec, RecordBatch};
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::{self, Event, FoundSegment, ReplicaRole, TruncationCause};
use broker_core::types::{
    BrokerEpoch, GroupEpoch, LeaderEpoch, MemberId, NodeId, Offset, PartitionEpoch, PartitionIndex, ProducerEpoch,
    ProducerId, Sequence, Timestamp, TopicId, TopicPartition,
};
use sim_check::inspect::log_state;
use sim_events::history::{Environment, PolledRecord, SendFailed, SendUnknown, SendsOk, SentRecord, Uid, What};

use super::interpreter_retention::Parts;
use super::script::{Contract, Step};

pub(super) const ORDERS: TopicPartition = TopicPartition {
    topic: TopicId(100),
    partition: PartitionIndex(0),
};
const PRODUCER: NodeId = NodeId(101);
pub(super) const CONSUMER: NodeId = NodeId(201);

/// The steps produced so far, and the cluster state that they lead to.
pub struct Interpreter {
    pub steps: Vec<Step>,
    /// The leader of the offsets topic, and its epoch.
    pub(super) coordinator: (NodeId, LeaderEpoch),
    /// The newest epoch that a coordinator has reported for each member.
    pub(super) member_epochs: SortedMap<MemberId, GroupEpoch>,
    pub(super) contract: Contract,
    logs: SortedMap<(NodeId, TopicPartition), Vec<RecordBatch>>,
    /// The batches that each broker last truncated from its log.
    cut: SortedMap<NodeId, Vec<RecordBatch>>,
    high_watermarks: SortedMap<NodeId, Offset>,
    /// Each broker's leader epoch, and whether it is the leader.
    parts: SortedMap<NodeId, (LeaderEpoch, bool)>,
    leader: Option<NodeId>,
    isr: Vec<NodeId>,
    epoch: i32,
    replicas: Vec<NodeId>,
    partition_epoch: i32,
    pub(super) metadata: i64,
    /// The high watermark in the response to each follower's last fetch.
    sent_high_watermark: SortedMap<NodeId, Offset>,
    /// The nodes that are not running.
    pub(super) down: SortedSet<NodeId>,
    /// Whether the next replica to change its role has forgotten its epochs and producers.
    forgets: bool,
    /// An override for the sequence number of the next batch.
    number: Option<Sequence>,
    producer: (ProducerId, ProducerEpoch),
    /// Each broker's log start offset.
    pub(super) starts: SortedMap<NodeId, Offset>,
    /// The timestamp of the next records.
    pub(super) timestamp: Timestamp,
    /// The ISR that the leader last proposed.
    proposed: Vec<NodeId>,
    /// The nodes that have voted in each quorum epoch. `quorum_leaders` has the leader of each.
    pub(super) voted: SortedSet<(NodeId, LeaderEpoch)>,
    pub(super) quorum_leaders: SortedSet<(NodeId, LeaderEpoch)>,
}

impl Interpreter {
    /// Starts with the topic `orders` already created.
    pub fn new(contract: Contract) -> Interpreter {
        let mut interpreter = Interpreter {
            steps: Vec::new(),
            coordinator: (NodeId(0), LeaderEpoch(-1)),
            member_epochs: SortedMap::new(),
            contract,
            logs: SortedMap::new(),
            cut: SortedMap::new(),
            high_watermarks: SortedMap::new(),
            parts: SortedMap::new(),
            leader: None,
            isr: Vec::new(),
            epoch: -1,
            partition_epoch: -1,
            replicas: nodes("1,2,3"),
            metadata: 0,
            sent_high_watermark: SortedMap::new(),
            down: SortedSet::new(),
            forgets: false,
            number: None,
            producer: (ProducerId(7), ProducerEpoch(0)),
            starts: SortedMap::new(),
            timestamp: Timestamp(0),
            proposed: Vec::new(),
            voted: SortedSet::new(),
            quorum_leaders: SortedSet::new(),
        };
        let created = Event::TopicCreated(trace::TopicCreated {
            offset: Offset(0),
            name: "orders".into(),
            topic: ORDERS.topic,
            config: Box::default(),
        });
        interpreter.event(NodeId(9), created.clone());
        interpreter.event(NodeId(8), created);
        interpreter
    }

    /// Every node applies a new config of `orders`, in which the other keys have their defaults.
    fn configure(&mut self, key: &str, value: &str) {
        let mut event = trace::TopicConfigured {
            offset: self.next_metadata(),
            topic: ORDERS.topic,
            config: Box::default(),
            min_isr_override: None,
            overrides: vec![(key.into(), value.into())],
        };
        event.config.parse_setting(key, value);
        for node in [9, 1, 2, 3].map(NodeId) {
            self.event(node, Event::TopicConfigured(event.clone()));
        }
    }

    pub(super) fn event(&mut self, node: NodeId, event: Event) {
        self.steps.push(Step::Event(node, event));
    }

    pub(super) fn entry(&mut self, process: NodeId, what: What) {
        self.steps.push(Step::Line(process, what));
    }

    /// Interprets one line of a script.
    pub fn line(&mut self, line: &str) {
        let words: Vec<&str> = line.split_whitespace().collect();
        let Some((first, rest)) = words.split_first() else {
            return;
        };
        match *first {
            "elect" => self.elect(rest),
            "isr" => {
                let isr = nodes(rest[0]);
                let grows = isr.iter().any(|member| !self.isr.contains(member));
                let leader = self
                    .leader
                    .filter(|leader| self.parts.get(leader).is_some_and(|(_, leads)| *leads));
                if let Some(leader) = leader.filter(|_| grows && self.proposed != isr && rest.len() == 1) {
                    let joined = isr.iter().copied().filter(|member| !self.isr.contains(member));
                    for member in joined.collect::<Vec<_>>() {
                        let end = self.end(member);
                        self.fetched(member, end);
                    }
                    self.broker(leader, "proposes", rest);
                }
                self.isr = isr;
                self.commit_state(rest);
            }
            "open" | "request" | "read" | "reply" => self.wire(first, rest),
            "tick" => self.steps.push(Step::Tick),
            "instantly" => self.steps.push(Step::Simultaneous),
            "producer" => self.producer = (ProducerId(number(rest[0])), ProducerEpoch(number(rest[1]) as i16)),
            "recreate" => self.create("orders", super::interpreter_groups::partition("n").topic),
            "delete" => self.delete(),
            "configure" => self.configure(rest[0], rest[1]),
            "send" => rest.iter().for_each(|name| self.send(name)),
            "commit" => self.commit(rest),
            "ok" => self.ok(rest),
            "store" => {
                let names = Vec::from_iter(rest.iter().map(|item| item.split_once('@').expect("`a@0`").0));
                names.iter().for_each(|name| self.send(name));
                self.commit(&names);
                self.ok(rest);
            }
            "fail" => rest.iter().for_each(|name| {
                let (uid, partition, error) = (uid(name), None, ErrorCode::MessageTooLarge);
                self.entry(PRODUCER, What::SendFailed(SendFailed { uid, partition, error }));
            }),
            "unknown" => rest.iter().for_each(|name| {
                let (uid, partition, error) = (uid(name), None, ErrorCode::RequestTimedOut);
                self.entry(PRODUCER, What::SendUnknown(SendUnknown { uid, partition, error }));
            }),
            "poll" => {
                let polled = rest.iter().map(|item| self.polled(item)).collect();
                self.entry(CONSUMER, What::Polled(polled));
            }
            "pause" | "resume" | "seek" | "reset" => self.reader(first, rest),
            "kill" => self.environment(rest, Environment::Killed),
            "power" => self.environment(rest, Environment::PowerLost { lost_bytes: 100 }),
            "damage" | "fill" | "wipe" => self.disk(first, rest),
            "start" => self.environment(rest, Environment::Started),
            "restart" => {
                self.line(&rest.join(" "));
                self.environment(&rest[1..], Environment::Started);
            }
            "end" => self.environment(rest, Environment::Ended),
            "unsettled" | "cut" | "left" => {}
            "forget" => self.forgets = true,
            "number" => self.number = Some(Sequence(number(rest[0]) as i32)),
            "identity" => {
                let (producer_id, producer_epoch) =
                    (ProducerId(number(rest[1])), ProducerEpoch(number(rest[2]) as i16));
                let news = trace::ProducerIdAssigned {
                    producer_id,
                    producer_epoch,
                };
                self.event(node(rest[0]), Event::ProducerIdAssigned(news));
            }
            "tries" => {
                let sent = trace::BatchSent {
                    partition: ORDERS,
                    to: NodeId(1),
                    attempt: number(rest[1]) as u32,
                    base_sequence: Sequence(number(rest[0]) as i32),
                    records: 1,
                };
                self.event(PRODUCER, Event::BatchSent(sent));
            }
            "gives" | "takes" => {
                let is_stored = *first == "takes";
                let ended = trace::BatchCompleted {
                    partition: ORDERS,
                    error: if is_stored {
                        ErrorCode::None
                    } else {
                        ErrorCode::RequestTimedOut
                    },
                    base_offset: is_stored.then(|| offset(rest[0])),
                    attempts: number(rest[1]) as u32,
                };
                self.event(PRODUCER, Event::BatchCompleted(ended));
            }
            "fence" | "unfence" => {
                let changed = trace::BrokerChanged {
                    offset: self.next_metadata(),
                    broker: node(rest[0]),
                    broker_epoch: BrokerEpoch(option(rest, "epoch").map_or(1, number)),
                    fenced: *first == "fence",
                };
                self.event(NodeId(9), Event::BrokerChanged(changed));
            }
            "applied" => {
                let applied = trace::MetadataApplied {
                    end: Offset(self.metadata + 1),
                    digest: 7,
                };
                self.event(NodeId(9), Event::MetadataApplied(applied));
            }
            "now" => self.timestamp = NOW,
            "gone" => self.gone(CONSUMER, offset(rest[0]), offset(rest[1])),
            "wait" => {
                let seconds: f64 = rest[0].parse().expect("seconds");
                self.steps.push(Step::Wait((seconds * 1e9) as u64));
            }
            "congested" => self.steps.push(Step::Congested),
            "heal" => self.entry(NodeId(0), What::Environment(Environment::Healed)),
            "meta" => self.metadata(node(rest[0]), rest[1], &rest[2..]),
            "keep" => self.keep(rest[0], rest[1]),
            "group" | "member" | "remove" | "expire" | "drop" | "w1" | "w2" | "v1" => self.group(first, rest),
            brokers if brokers.contains(',') => {
                for broker in brokers.split(',') {
                    self.line(&format!("{broker} {}", rest.join(" ")));
                }
            }
            broker if rest[0] == "wins" => {
                self.elect(&[&[broker], &rest[1..]].concat());
                self.broker(node(broker), "leads", &[]);
                for follower in option(rest, "followers").map_or_else(Vec::new, nodes) {
                    self.broker(follower, "follows", &[]);
                }
            }
            broker if rest[0] == "sets" => {
                self.line(&format!("isr {}", rest[1]));
                self.broker(node(broker), "adopts", &rest[1..]);
            }
            broker if rest[0] == "defers" => self.event(node(broker), Event::Branch(trace::Branch::DeletionPutOff)),
            broker if rest[0] == "regains" => self.regain(node(broker), &rest[1..]),
            broker if matches!(rest[0], "coordinates" | "loads" | "loaded" | "unloads") => {
                self.coordinator(node(broker), rest[0], &rest[1..]);
            }
            broker if matches!(rest[0], "rolls" | "deletes" | "cleans" | "cleaned" | "deleted") => {
                self.retention(node(broker), rest[0], &rest[1..])
            }
            broker => self.broker(node(broker), rest[0], &rest[1..]),
        }
    }

    // ---- the controller

    pub(super) fn create(&mut self, name: &str, topic: TopicId) {
        let created = trace::TopicCreated {
            offset: self.next_metadata(),
            name: name.into(),
            topic,
            config: Box::default(),
        };
        self.event(NodeId(9), Event::TopicCreated(created));
    }

    fn elect(&mut self, words: &[&str]) {
        self.leader = (words[0] != "-").then(|| node(words[0]));
        self.isr = nodes(words[2]);
        self.epoch += 1;
        self.commit_state(words);
    }

    fn commit_state(&mut self, words: &[&str]) {
        self.proposed.clear();
        self.partition_epoch += 1;
        self.metadata += 1;
        if let Some(replicas) = option(words, "replicas") {
            self.replicas = nodes(replicas);
        }
        if let Some((adding, removing)) = option(words, "adding").zip(option(words, "removing")) {
            let (adding, removing) = (nodes(adding), nodes(removing));
            let event = trace::PartitionReassigning {
                offset: Offset(self.metadata),
                partition: ORDERS,
                reassignment: broker_core::types::Reassignment { adding, removing },
            };
            self.event(NodeId(9), Event::PartitionReassigning(event));
        }
        let state = Event::PartitionChanged(trace::PartitionChanged {
            offset: Offset(self.metadata),
            partition: ORDERS,
            replicas: self.replicas.clone(),
            isr: self.isr.clone(),
            leader: self.leader,
            leader_epoch: LeaderEpoch(self.epoch),
            partition_epoch: PartitionEpoch(self.partition_epoch),
            elr: option(words, "elr").map_or_else(Vec::new, nodes).into(),
        });
        self.event(NodeId(9), state.clone());
        self.event(NodeId(8), state);
    }

    // ---- brokers

    pub(super) fn broker(&mut self, node: NodeId, action: &str, words: &[&str]) {
        let (epoch, leads) = self
            .parts
            .get(&node)
            .copied()
            .unwrap_or((LeaderEpoch(self.epoch), false));
        let epoch = option(words, "epoch").map_or(epoch, |epoch| LeaderEpoch(number(epoch) as i32));
        let role = if leads {
            ReplicaRole::Leader
        } else {
            ReplicaRole::Follower
        };
        let high_watermark = self.high_watermark(node);
        let partition = ORDERS;
        match action {
            "removes" => self.event(node, Event::ReplicaRemoved(trace::ReplicaRemoved { partition })),
            "leads" => {
                let leader_epoch = option(words, "epoch").map_or(LeaderEpoch(self.epoch), |_| epoch);
                let high_watermark = option(words, "hw").map_or(high_watermark, offset);
                self.high_watermarks.insert(node, high_watermark);
                self.parts.insert(node, (leader_epoch, true));
                let partition_epoch = PartitionEpoch(self.partition_epoch);
                let (epoch_start_offset, isr) = (self.end(node), self.isr.clone());
                let event = Event::BecameLeader(trace::BecameLeader {
                    partition,
                    leader_epoch,
                    partition_epoch,
                    epoch_start_offset,
                    high_watermark,
                    isr,
                    log: self.log_state(node, partition, Some(leader_epoch)),
                });
                self.event(node, event);
            }
            "follows" => {
                let leader_epoch = option(words, "epoch").map_or(LeaderEpoch(self.epoch), |_| epoch);
                self.parts.insert(node, (leader_epoch, false));
                let (leader, log_end_offset) = (self.leader, self.end(node));
                let log = self.log_state(node, partition, None);
                let event = trace::BecameFollower {
                    partition,
                    leader,
                    leader_epoch,
                    log_end_offset,
                    high_watermark,
                    log,
                };
                self.event(node, Event::BecameFollower(event));
            }
            "appends" | "writes" => {
                let names: Vec<&str> = words.iter().copied().take_while(|word| *word != "epoch").collect();
                let batch = self.batch(node, &names, epoch);
                let role = match action {
                    "appends" => ReplicaRole::Leader,
                    _ => ReplicaRole::Follower,
                };
                self.append(node, ORDERS, role, batch);
            }
            "garbles" => {
                // Make the header count one record more than the batch has.
                let batch = self.batch(node, words, epoch);
                let mut bytes = batch.bytes().to_vec();
                bytes[23..27].copy_from_slice(&batch.count().to_be_bytes());
                let crc = crc32c::crc32c(&bytes[21..]);
                bytes[17..21].copy_from_slice(&crc.to_be_bytes());
                let batch = RecordBatch::parse(&bytes.into()).expect("a batch with a gap");
                self.append(node, ORDERS, ReplicaRole::Leader, batch);
            }
            "learns" => {
                let broker_epoch = Some(BrokerEpoch(option(words, "as").map_or(1, number)));
                let (follower, fetch_offset) = (self::node(words[0]), offset(words[1]));
                let event = trace::FollowerFetched {
                    partition,
                    follower,
                    broker_epoch,
                    leader_epoch: epoch,
                    fetched_in: option(words, "in")
                        .map(|epoch| LeaderEpoch(number(epoch) as i32))
                        .or(Some(epoch)),
                    fetch_offset,
                };
                self.event(node, Event::FollowerFetched(event));
            }
            "copies" => {
                let from = words
                    .first()
                    .map_or_else(|| self.leader.expect("a leader"), |from| self::node(from));
                self.copy(node, from, ORDERS);
            }
            "fetches" => {
                let fetch_offset = words.first().map_or_else(|| self.end(node), |to| offset(to));
                self.fetched(node, fetch_offset);
            }
            "hw" => self.move_high_watermark(node, role, epoch, offset(words[0])),
            "cuts" => {
                let to = offset(words[0]);
                let cause = match option(words, "by") {
                    Some("hw") => TruncationCause::HighWatermark,
                    Some("start") => TruncationCause::OutOfRange,
                    _ => TruncationCause::DivergingEpoch,
                };
                if cause == TruncationCause::OutOfRange {
                    let leader = self.leader.expect("a leader");
                    *self.log(node, ORDERS) = self.log(leader, ORDERS).clone();
                    self.starts.insert(node, to);
                }
                let log = self.log(node, ORDERS);
                let cut = log.split_off(log.partition_point(|batch| batch.next_offset() <= to));
                self.cut.insert(node, cut);
                self.high_watermarks.insert(node, high_watermark.min(to));
                let event = trace::Truncated {
                    partition,
                    to,
                    leader_epoch: epoch,
                    cause,
                };
                self.event(node, Event::Truncated(event));
            }
            "flushes" => {
                let end = words.first().map_or_else(|| self.end(node), |end| offset(end));
                self.event(node, Event::Flushed(trace::Flushed { partition, end }));
                if let Some(from) = option(words, "unsynced") {
                    self.steps.push(Step::NotDurable(node, partition, offset(from)..end));
                }
            }
            "recovers" => self.recover(node, ORDERS, words),
            "revives" => {
                let cut = self.cut.remove(&node).unwrap_or_default();
                self.log(node, ORDERS).extend(cut);
                self.recover(node, ORDERS, &[]);
            }
            "vanishes" => {
                self.log(node, ORDERS).clear();
                self.high_watermarks.remove(&node);
            }
            "invents" => {
                let batch = self.batch(node, words, epoch);
                self.log(node, ORDERS).push(batch);
                self.recover(node, ORDERS, &[]);
            }
            "answers" => {
                let (first, last) = range(words[1]);
                let error = match option(words, "error") {
                    None => ErrorCode::None,
                    Some("NotEnoughReplicas") => ErrorCode::NotEnoughReplicas,
                    Some("RequestTimedOut") => ErrorCode::RequestTimedOut,
                    Some(other) => panic!("no error {other}"),
                };
                let isr_at_append = option(words, "isr").map_or(self.isr.len() as u32, |isr| number(isr) as u32);
                self.produce_response(node, acks(words[0]), (first, last), error, isr_at_append);
            }
            "serves" => {
                let (from, to) = range(words[0]);
                let served = Event::FetchServed(trace::FetchServed {
                    partition,
                    reader: CONSUMER,
                    from,
                    to,
                    high_watermark,
                    leader_epoch: epoch,
                    stable: None,
                });
                self.event(node, served);
            }
            "overtakes" | "ignores" | "hurries" => self.steps.push(Step::neglect(node, words)),
            "lists" => {
                let listed = Event::OffsetListed(trace::OffsetListed {
                    partition,
                    spec: match words.get(1) {
                        Some(&"first") => OffsetSpec::Earliest,
                        Some(&"now") => OffsetSpec::AtTimestamp(NOW),
                        _ => OffsetSpec::Latest,
                    },
                    offset: offset(words[0]),
                    timestamp: match words.get(2) {
                        Some(&"old") => Timestamp(NOW.0 - 1),
                        _ => NOW,
                    },
                    leader_epoch: epoch,
                    isolation: broker_core::protocol::IsolationLevel::ReadUncommitted,
                });
                self.event(node, listed);
            }
            "proposes" => {
                let isr = nodes(words[0]);
                self.proposed.clone_from(&isr);
                let mut maximal_isr = self.isr.clone();
                maximal_isr.extend(isr.iter().filter(|member| !self.isr.contains(member)));
                let partition_epoch = PartitionEpoch(self.partition_epoch);
                let event = trace::IsrProposed {
                    partition,
                    leader_epoch: epoch,
                    partition_epoch,
                    isr,
                    maximal_isr,
                };
                self.event(node, Event::IsrProposed(event));
            }
            "adopts" => {
                let (isr, partition_epoch) = (nodes(words[0]), PartitionEpoch(self.partition_epoch));
                let event = trace::IsrChanged {
                    partition,
                    leader_epoch: epoch,
                    partition_epoch,
                    isr,
                };
                self.event(node, Event::IsrChanged(event));
            }
            "withdraws" => {
                let event = trace::IsrProposalRejected {
                    partition,
                    error: ErrorCode::IneligibleReplica,
                };
                self.event(node, Event::IsrProposalRejected(event));
            }
            other => panic!("no broker {other}"),
        }
    }

    fn produce_response(
        &mut self,
        node: NodeId,
        acks: Acks,
        offsets: (Offset, Offset),
        error: ErrorCode,
        isr_at_append: u32,
    ) {
        let (leader_epoch, _) = self.parts[&node];
        let produce_response = Event::ProduceAnswered(trace::ProduceAnswered {
            partition: ORDERS,
            acks,
            error,
            offsets: Some(offsets),
            leader_epoch,
            high_watermark: self.high_watermark(node),
            isr_at_append,
            min_insync_replicas: self.contract.min_insync_replicas,
        });
        self.event(node, produce_response);
    }

    fn commit(&mut self, names: &[&str]) {
        let leader = self.leader.expect("a leader");
        let (epoch, _) = self.parts[&leader];
        let batch = self.batch(leader, names, epoch);
        let (first, last) = (batch.base_offset(), batch.last_offset());
        self.append(leader, ORDERS, ReplicaRole::Leader, batch);
        let others: Vec<NodeId> = self.isr.iter().copied().filter(|member| *member != leader).collect();
        for other in &others {
            self.copy(*other, leader, ORDERS);
            self.fetched(*other, last.next());
        }
        self.move_high_watermark(leader, ReplicaRole::Leader, epoch, last.next());
        for other in &others {
            self.move_high_watermark(*other, ReplicaRole::Follower, epoch, last.next());
        }
        let isr = self.isr.len() as u32;
        self.produce_response(leader, Acks::All, (first, last), ErrorCode::None, isr);
    }

    pub(super) fn append(&mut self, node: NodeId, partition: TopicPartition, role: ReplicaRole, batch: RecordBatch) {
        self.log(node, partition).push(batch.clone());
        self.event(node, Event::Appended(trace::Appended { partition, role, batch }));
    }

    pub(super) fn copy(&mut self, node: NodeId, from: NodeId, partition: TopicPartition) {
        let have = self.end_of(node, partition);
        for batch in self.log(from, partition).clone() {
            if batch.base_offset() >= have {
                self.append(node, partition, ReplicaRole::Follower, batch);
            }
        }
    }

    /// A follower fetches. By then it has adopted the high watermark from its previous response.
    fn fetched(&mut self, follower: NodeId, fetch_offset: Offset) {
        let leader = self.leader.expect("a leader");
        let (leader_epoch, _) = self.parts[&leader];
        let sent_high_watermark = self
            .sent_high_watermark
            .insert(follower, self.high_watermark(leader))
            .unwrap_or_default();
        let sent_high_watermark = sent_high_watermark.min(fetch_offset);
        if sent_high_watermark > self.high_watermark(follower) {
            self.move_high_watermark(follower, ReplicaRole::Follower, leader_epoch, sent_high_watermark);
        }
        let broker_epoch = Some(BrokerEpoch(1));
        let fetched = Event::FollowerFetched(trace::FollowerFetched {
            partition: ORDERS,
            follower,
            broker_epoch,
            leader_epoch,
            fetched_in: Some(leader_epoch),
            fetch_offset,
        });
        self.event(leader, fetched);
    }

    fn move_high_watermark(&mut self, node: NodeId, role: ReplicaRole, leader_epoch: LeaderEpoch, to: Offset) {
        let from = self.high_watermarks.insert(node, to).unwrap_or_default();
        let event = trace::HighWatermarkChanged {
            partition: ORDERS,
            role,
            leader_epoch,
            from,
            to,
        };
        self.event(node, Event::HighWatermarkChanged(event));
    }

    pub(super) fn recover(&mut self, node: NodeId, partition: TopicPartition, words: &[&str]) {
        if let Some(below) = words.first().filter(|word| !["cut", "beside"].contains(*word)) {
            let below = offset(below);
            self.log(node, partition).retain(|batch| batch.next_offset() <= below);
        }
        let batches = self.log(node, partition).clone();
        if partition == ORDERS {
            self.parts.remove(&node);
            // Recovery brings back the records that the broker had deleted.
            self.starts.remove(&node);
            let end = self.end(node);
            let kept = self.high_watermark(node).min(end);
            self.high_watermarks.insert(node, kept);
        }
        let cut_bytes = option(words, "cut").map_or(0, |bytes| number(bytes) as u64);
        let mut file: Vec<u8> = batches.iter().flat_map(|batch| batch.bytes().to_vec()).collect();
        file.resize(file.len() + cut_bytes as usize, 0);
        let log_end_offset = batches.last().map_or(Offset::ZERO, RecordBatch::next_offset);
        let mut files = vec![FoundSegment {
            base_offset: Offset::ZERO,
            known_end: Offset::ZERO,
            known_bytes: 0,
            bytes: file.into(),
        }];
        // A leftover segment, with its index, whose records the cleaner has merged into the first segment.
        files.extend(option(words, "beside").map(|base| FoundSegment {
            base_offset: offset(base),
            known_end: log_end_offset,
            known_bytes: 70,
            bytes: Vec::new().into(),
        }));
        let recovered = Event::LogRecovered(trace::LogRecovered {
            partition,
            log_start_offset: Offset::ZERO,
            log_end_offset,
            cut_bytes,
            batches,
            files,
        });
        self.event(node, recovered);
    }

    pub(super) fn environment(&mut self, words: &[&str], event: Environment) {
        for name in words {
            match event {
                Environment::Started => self.down.remove(&node(name)),
                _ => self.down.insert(node(name)),
            };
            self.entry(node(name), What::Environment(event.clone()));
        }
    }

    // ---- clients

    fn send(&mut self, name: &str) {
        let (name, key) = name
            .split_once('=')
            .map_or((name, None), |(name, key)| (name, Some(key)));
        let fingerprint = self.parts(name).fingerprint();
        let record = SentRecord {
            uid: uid(name),
            topic: "orders".into(),
            key: key.map(|key| key.as_bytes().to_vec().into()),
            value: None,
            fingerprint,
            payload: 0,
            hop: None,
            is_probe: false,
            transaction: None,
        };
        self.entry(PRODUCER, What::SendInvoked(record));
    }

    fn ok(&mut self, words: &[&str]) {
        let acks_word = words[0].strip_prefix("acks=");
        let acks = acks_word.map_or(Acks::All, acks);
        for item in &words[usize::from(acks_word.is_some())..] {
            let (name, at) = item.split_once('@').expect("`a@0`");
            let at = (at != "?").then(|| offset(at));
            self.entry(
                PRODUCER,
                What::SendsOk(SendsOk {
                    uids: vec![uid(name)],
                    partition: ORDERS,
                    base_offset: at,
                    acks,
                }),
            );
        }
    }

    pub(super) fn polled(&mut self, item: &str) -> PolledRecord {
        let (name, at) = item.split_once('@').expect("`a@0`");
        let (of, at) = super::interpreter_groups::split_location(at);
        let (at, parts) = (offset(at), self.parts(name));
        let fingerprint = parts.fingerprint();
        let stored = self.logs.values().flatten().find(|batch| {
            let mut records = batch.records().map(|record| record.expect("a record"));
            records.any(|record| record.offset == at && record.value.as_deref() == parts.value.as_deref())
        });
        let leader_epoch = stored.map_or(LeaderEpoch(0), RecordBatch::leader_epoch);
        PolledRecord {
            partition: super::interpreter_groups::partition(of),
            offset: at,
            leader_epoch,
            uid: Some(uid(name)),
            fingerprint,
            is_probe: false,
        }
    }

    // ---- state

    pub(super) fn log(&mut self, node: NodeId, partition: TopicPartition) -> &mut Vec<RecordBatch> {
        self.logs.entry((node, partition)).or_default()
    }

    /// The in-memory state that a log would build from the node's current batches.
    pub(super) fn log_state(
        &mut self,
        node: NodeId,
        partition: TopicPartition,
        leads: Option<LeaderEpoch>,
    ) -> Box<trace::LogState> {
        let forgets = core::mem::take(&mut self.forgets);
        let start = self.starts.get(&node).copied().filter(|_| partition == ORDERS);
        let log = if forgets { &[][..] } else { self.log(node, partition) };
        Box::new(log_state(log, leads, start))
    }

    pub(super) fn end(&mut self, node: NodeId) -> Offset {
        self.end_of(node, ORDERS)
    }

    pub(super) fn end_of(&mut self, node: NodeId, partition: TopicPartition) -> Offset {
        let log = self.log(node, partition);
        log.last().map_or(Offset::ZERO, RecordBatch::next_offset)
    }

    /// The offset of the next metadata record.
    pub(super) fn next_metadata(&mut self) -> Offset {
        self.metadata += 1;
        Offset(self.metadata)
    }

    fn high_watermark(&self, node: NodeId) -> Offset {
        self.high_watermarks.get(&node).copied().unwrap_or_default()
    }

    fn batch(&mut self, node: NodeId, names: &[&str], epoch: LeaderEpoch) -> RecordBatch {
        let mut builder = BatchBuilder::new();
        for name in names {
            let Parts { key, value, headers } = self.parts(name);
            builder.push(self.timestamp, key.as_deref(), value.as_deref(), &headers);
        }
        let mut batch = builder.build();
        if self.contract.idempotent {
            // By default, use the sequence number that continues the leader's log.
            let next = self.number.take().unwrap_or(Sequence(self.end(node).0 as i32));
            batch = batch.with_producer(self.producer.0, self.producer.1, next);
        }
        batch.stamped(self.end(node), epoch)
    }
}

/// The timestamp of records that are sent after the script line `now`.
const NOW: Timestamp = Timestamp(1_700_000_000_000);

pub(super) fn option<'a>(words: &[&'a str], name: &str) -> Option<&'a str> {
    let at = words.iter().position(|word| *word == name)?;
    words.get(at + 1).copied()
}

pub(super) fn number(word: &str) -> i64 {
    word.parse().unwrap_or_else(|_| panic!("`{word}` is no number"))
}

pub(super) fn offset(word: &str) -> Offset {
    Offset(number(word))
}

fn range(word: &str) -> (Offset, Offset) {
    let (from, to) = word.split_once('-').expect("`0-1`");
    (offset(from), offset(to))
}

pub(super) fn node(word: &str) -> NodeId {
    NodeId(number(word) as u32)
}

pub(super) fn nodes(word: &str) -> Vec<NodeId> {
    word.split(',')
        .filter(|word| !["", "-"].contains(word))
        .map(node)
        .collect()
}

fn acks(word: &str) -> Acks {
    match word {
        "0" => Acks::None,
        "1" => Acks::Leader,
        "all" => Acks::All,
        other => panic!("no acks {other}"),
    }
}

pub(super) fn uid(name: &str) -> Uid {
    Uid(u64::from(name.as_bytes()[0]))
}

pub(super) fn content(name: &str) -> (Uid, Vec<u8>) {
    let uid = uid(name);
    (uid, [&uid.0.to_be_bytes()[..], name.as_bytes()].concat())
}
