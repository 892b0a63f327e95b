//! Histories of transactions on one broker, which leads every partition alone. Steps end at a line break or a semicolon.
//!
//! Records are letters. The logs are `0` and `1` of the compacted topic `orders`, and `g`, the offsets topic. In `orders`, `a`
//! and `A` have the same key. Group `g` reads `orders/0`.
//!
//! ```text
//! state Ongoing 0 0,g     the coordinator writes this state, epoch and partitions (`by timeout`, `by init`, `by end 3`: for
//!                         that cause; `held`: the record is not replicated until `replicate`, for congestion)
//! expire / load           it writes a tombstone / loads its log in a new epoch (`load nothing`: and finds no id)
//! write a 0 2             a batch of epoch 2 with record a is committed in log 0, and acknowledged
//! plain a 0               the same with its send, outside of any transaction
//! marker 0 commit 2       a marker of epoch 2 is committed in log 0
//! pending 5 2 / apply 5   the group coordinator appends offset 5 in epoch 2 / makes it the committed one
//! fetched 5               it returns that offset as stable (`fetched -`: none)
//! lso 0 3                 the last stable offset of log 0 is 3
//! serve 0 1 4 5 2         it serves offsets 1 to 3 with last stable offset 5, and an aborted transaction at 2
//! clean 0 3 0,2           of what is below offset 3, the cleaner leaves the records at 0 and 2
//! init 1 / begin 1        the producer is initialised with epoch 1 / begins a transaction in it
//! send a / offsets 5      it sends a record / an offset in that transaction
//! commit / committed      it asks to commit / that succeeds; likewise `abort` and `aborted`
//! fails ProducerFenced    it has a fatal error
//! transform a x           its program has made x of a
//! poll a b                a read_committed consumer receives these
//! run 1 commit a:0 b:1    a whole transaction of epoch 1 with these records in these logs (`5:g`: with that offset)
//! other                   the next steps are those of another transactional id and producer, or of the first again
//! power t 3               the broker loses power, and what log `t` (`__transaction_state`) has from offset 3 on
//! marker 0 abort 2 from 0 the marker is one of coordinator epoch 0
//! unknown a / acked b 0 3 the outcome of a send is unknown / it is acknowledged at offset 3 of log 0, without a write
//! refused a               the send fails, because its sequence number is out of order
//! owns / reset 2 1        the consumer of the producer's program takes `orders/0` / is reset from offset 2 to 1
//! revokes                 it gives that partition up (`pending 5 2 member`: the request names it as the member)
//! expired g               the offset of this group expires
//! recreate                `orders` is deleted and created again; its first log, which the group reads, is now `n`
//! on 2 / copy 0 1         the next facts are those of broker 2 / it copies log 0, in which offset 1 has been cleaned away
//! identity 1              the producer is given its id with epoch 1
//! instantly               the next step happens at the same instant as the previous one
//! wait 60                 seconds pass
//! ```

use core::num::NonZeroU32;
use std::sync::Arc;

use broker_core::config::{
    BrokerConfig, CleanupPolicy, ConsumerConfig, IsolationLevel, KafkaVersion, ProducerConfig, TopicConfig,
};
use broker_core::protocol::{Acks, BatchBuilder, Compacted, EndTxnMarker, ErrorCode, RecordBatch};
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::{
    self, Event, ReplicaRole, TransactionCause as Cause, TransactionEntry, TransactionPhase as Phase,
};
use broker_core::types::*;
use sim_check::inspect::log_state;
use sim_check::{Checks, Contract, Finish, Judged, TopicContract};
use sim_events::history::*;

use crate::interpreter::{node, number, offset, option, uid};
use crate::script::{Step, feed_steps, names};

const BROKER: NodeId = NodeId(1);
const CONSUMER: NodeId = NodeId(201);
const TOPICS: [(&str, i32); 3] = [
    ("orders", 2),
    (TopicName::CONSUMER_OFFSETS, 1),
    (TopicName::TRANSACTION_STATE, 1),
];

/// The broker settings that affect transactions.
#[derive(Clone, Copy)]
pub struct Cluster {
    pub version: u16,
    pub verifies: bool,
    pub release: KafkaVersion,
}

fn log(name: &str) -> TopicPartition {
    match name {
        "g" => TopicPartition::new(TopicId(101), 0),
        "t" => TopicPartition::new(TopicId(102), 0),
        "n" => TopicPartition::new(TopicId(103), 0),
        index => TopicPartition::new(TopicId(100), number(index) as i32),
    }
}

fn topic_config() -> TopicConfig {
    TopicConfig {
        cleanup_policy: CleanupPolicy::Compact,
        delete_retention_ms: 5_000,
        min_compaction_lag_ms: 1,
        ..TopicConfig::default()
    }
}

/// The key and the value of a record.
fn content(name: &str) -> (Vec<u8>, [u8; 8]) {
    (name.to_lowercase().into_bytes(), uid(name).0.to_be_bytes())
}

fn decision(word: &str) -> Decision {
    if word.starts_with("commit") {
        Decision::Commit
    } else {
        Decision::Abort
    }
}

#[derive(Default)]
struct Script {
    steps: Vec<Step>,
    version: u16,
    logs: SortedMap<TopicPartition, Vec<RecordBatch>>,
    high_watermarks: SortedMap<TopicPartition, Offset>,
    coordinator_epoch: i32,
    /// The leader epoch of every log except `__transaction_state`.
    leader_epoch: i32,
    metadata: i64,
    /// Whether the next steps belong to the second of the two transactional ids.
    is_other: bool,
    is_recreated: bool,
    /// The broker that emits the next events, if it is not the leader.
    follower: Option<NodeId>,
    states: SortedMap<bool, TransactionEntry>,
    sequences: SortedMap<(ProducerId, ProducerEpoch, TopicPartition), i32>,
    transactions: u32,
    /// The partition and offset at which each record was written.
    written: SortedMap<Uid, (TopicPartition, Offset)>,
}

impl Script {
    fn event(&mut self, event: Event) {
        self.steps.push(Step::Event(self.follower.unwrap_or(BROKER), event));
    }

    fn entry(&mut self, what: What) {
        self.steps
            .push(Step::Line(NodeId(if self.is_other { 312 } else { 311 }), what));
    }

    fn id(&self) -> (TransactionalId, ProducerId) {
        if self.is_other {
            ("other".into(), ProducerId(8))
        } else {
            ("job".into(), ProducerId(7))
        }
    }

    fn call(&mut self, step: TransactionStep) {
        let transactional_id = self.id().0;
        self.entry(What::Transaction(Transactional { transactional_id, step }));
    }

    fn transaction(&self) -> TransactionNumber {
        TransactionNumber(NonZeroU32::new(self.transactions).expect("one has begun"))
    }

    fn epoch(&self, partition: TopicPartition) -> LeaderEpoch {
        LeaderEpoch(if partition == log("t") {
            self.coordinator_epoch
        } else {
            self.leader_epoch
        })
    }

    fn end(&self, partition: TopicPartition) -> Offset {
        let last = self.logs.get(&partition).and_then(|log| log.last());
        last.map_or(Offset::ZERO, RecordBatch::next_offset)
    }

    fn next_metadata(&mut self) -> Offset {
        self.metadata += 1;
        Offset(self.metadata)
    }

    fn input(&self) -> TopicPartition {
        log(if self.is_recreated { "n" } else { "0" })
    }

    fn create(&mut self, topic: TopicId, (name, count): (&str, i32)) {
        let (offset, name, config) = (self.next_metadata(), name.into(), Box::new(topic_config()));
        self.event(Event::TopicCreated(trace::TopicCreated {
            offset,
            name,
            topic,
            config,
        }));
        (0..count).for_each(|index| self.lead(TopicPartition::new(topic, index)));
    }

    fn start(&mut self) {
        for (id, topic) in (100..).map(TopicId).zip(TOPICS) {
            self.create(id, topic);
        }
        self.event(Event::CoordinatorLoaded(trace::CoordinatorLoaded {
            partition: log("g"),
            leader_epoch: LeaderEpoch(0),
            end: Offset::ZERO,
            digest: Compacted::default().digest(),
        }));
        self.loaded(Vec::new());
        let config = ConsumerConfig {
            isolation_level: IsolationLevel::ReadCommitted,
            group_id: Some("g".to_owned()),
            ..ConsumerConfig::default()
        };
        self.steps
            .push(Step::Line(CONSUMER, What::ConsumerOpened(Arc::new(config))));
        self.entry(What::ProducerOpened(Arc::new(ProducerConfig::default())));
    }

    fn elect(&mut self, partition: TopicPartition, leader: Option<NodeId>) {
        let (offset, leader_epoch) = (self.next_metadata(), self.epoch(partition));
        let partition_epoch = PartitionEpoch(leader_epoch.0);
        self.event(Event::PartitionChanged(trace::PartitionChanged {
            offset,
            partition,
            replicas: vec![BROKER],
            isr: vec![BROKER],
            leader,
            leader_epoch,
            partition_epoch,
            elr: Box::default(),
        }));
    }

    fn lead(&mut self, partition: TopicPartition) {
        self.elect(partition, Some(BROKER));
        let leader_epoch = self.epoch(partition);
        let partition_epoch = PartitionEpoch(leader_epoch.0);
        let batches = self.logs.get(&partition).map_or(&[][..], Vec::as_slice);
        let log = Box::new(log_state(batches, Some(leader_epoch), None));
        self.event(Event::BecameLeader(trace::BecameLeader {
            partition,
            leader_epoch,
            partition_epoch,
            epoch_start_offset: self.end(partition),
            high_watermark: self.high_watermarks.get(&partition).copied().unwrap_or_default(),
            isr: vec![BROKER],
            log,
        }));
    }

    fn consumer_event(&mut self, event: Event) {
        self.steps
            .push(Step::Event(NodeId(if self.is_other { 302 } else { 301 }), event));
    }

    fn lose_power(&mut self, damaged: TopicPartition, end: Offset) {
        for event in [Environment::PowerLost { lost_bytes: 100 }, Environment::Started] {
            self.steps.push(Step::Line(BROKER, What::Environment(event)));
        }
        self.logs
            .entry(damaged)
            .or_default()
            .retain(|batch| batch.base_offset() < end);
        self.high_watermarks.insert(damaged, end);
        (self.coordinator_epoch, self.leader_epoch) = (self.coordinator_epoch + 1, self.leader_epoch + 1);
        for partition in ["t", "g", "1", "0"].map(log) {
            self.event(Event::LogRecovered(trace::LogRecovered {
                partition,
                log_start_offset: Offset::ZERO,
                log_end_offset: self.end(partition),
                cut_bytes: 0,
                batches: self.logs.get(&partition).cloned().unwrap_or_default(),
                files: Vec::new(),
            }));
            self.lead(partition);
        }
    }

    fn loaded(&mut self, entries: Vec<TransactionEntry>) {
        let partition = log("t");
        self.event(Event::TransactionsLoaded(trace::TransactionsLoaded {
            partition,
            coordinator_epoch: self.epoch(partition),
            end: self.end(partition),
            entries,
        }));
    }

    /// Appends a batch, and returns its partition and offset.
    fn append(&mut self, partition: TopicPartition, batch: &RecordBatch) -> (TopicPartition, Offset) {
        let (role, offset) = (ReplicaRole::Leader, self.end(partition));
        let batch = batch.stamped(offset, self.epoch(partition));
        self.logs.entry(partition).or_default().push(batch.clone());
        self.event(Event::Appended(trace::Appended { partition, role, batch }));
        (partition, offset)
    }

    fn replicate(&mut self, partition: TopicPartition) {
        let to = self.end(partition);
        let from = self.high_watermarks.insert(partition, to).unwrap_or_default();
        self.event(Event::HighWatermarkChanged(trace::HighWatermarkChanged {
            partition,
            role: ReplicaRole::Leader,
            leader_epoch: self.epoch(partition),
            from,
            to,
        }));
    }

    /// A batch of one record, which is part of a transaction if it has an epoch.
    fn batch(&mut self, name: &str, partition: TopicPartition, epoch: Option<&str>) -> RecordBatch {
        let (mut builder, (key, value)) = (BatchBuilder::new(), content(name));
        builder.push(Timestamp(0), Some(&key), Some(&value), &[]);
        let Some(epoch) = epoch.map(producer_epoch) else {
            return builder.build();
        };
        let producer = self.id().1;
        let next = self.sequences.entry((producer, epoch, partition)).or_default();
        let sequence = Sequence(core::mem::replace(next, *next + 1));
        builder
            .build()
            .with_producer(producer, epoch, sequence)
            .into_transactional()
    }

    fn send(&mut self, name: &str, transaction: Option<TransactionNumber>) {
        let (key, value) = content(name);
        self.entry(What::SendInvoked(SentRecord {
            uid: uid(name),
            topic: "orders".into(),
            key: None,
            value: None,
            fingerprint: fingerprint(Some(&key), Some(&value), &[]),
            payload: 0,
            hop: None,
            is_probe: false,
            transaction,
        }));
    }

    fn write(&mut self, name: &str, partition: TopicPartition, epoch: Option<&str>) {
        let batch = self.batch(name, partition, epoch);
        let at = self.append(partition, &batch);
        self.replicate(partition);
        self.written.insert(uid(name), at);
        self.entry(What::SendsOk(SendsOk {
            uids: vec![uid(name)],
            partition,
            base_offset: Some(at.1),
            acks: Acks::All,
        }));
    }

    fn state(&mut self, words: &[&str]) {
        let before = self.states.get(&self.is_other);
        let requested = Cause::EndTxn(before.map(|before| before.producer_epoch).unwrap_or_default());
        let (phase, cause) = match words[0] {
            "Empty" => (Phase::Empty, Cause::InitProducerId),
            "Ongoing" => (Phase::Ongoing, Cause::AddPartitions),
            "PrepareCommit" => (Phase::PrepareCommit, requested),
            "PrepareAbort" => (Phase::PrepareAbort, requested),
            "CompleteCommit" => (Phase::CompleteCommit, Cause::MarkersWritten),
            "CompleteAbort" => (Phase::CompleteAbort, Cause::MarkersWritten),
            other => panic!("no state {other}"),
        };
        let cause = match option(words, "by") {
            Some("timeout") => Cause::Timeout,
            Some("init") => Cause::InitProducerId,
            _ => option(words, "end").map_or(cause, |epoch| Cause::EndTxn(producer_epoch(epoch))),
        };
        let partitions = words.get(2).filter(|word| !["by", "held"].contains(word));
        let ((transactional_id, producer_id), state_log) = (self.id(), log("t"));
        let entry = TransactionEntry {
            transactional_id,
            producer_id,
            producer_epoch: producer_epoch(words[1]),
            phase,
            partitions: partitions
                .into_iter()
                .flat_map(|list| list.split(','))
                .map(log)
                .collect(),
            offsets_partitions: Vec::new(),
            timeout_ms: 10_000,
        };
        self.states.insert(self.is_other, entry.clone());
        let batch = self.batch("s", state_log, None);
        let (at, coordinator_epoch) = (self.append(state_log, &batch), self.epoch(state_log));
        let event = trace::TransactionChanged {
            entry,
            cause,
            coordinator_epoch,
            at,
        };
        self.event(Event::TransactionChanged(Box::new(event)));
        if !words.contains(&"held") {
            self.replicate(state_log);
        }
    }

    fn run(&mut self, words: &[&str]) {
        let (epoch, end) = (number(words[0]), words[1]);
        let parts: Vec<(&str, &str)> = words[2..].iter().filter_map(|part| part.split_once(':')).collect();
        let logs: SortedSet<&str> = parts.iter().map(|(_, log)| *log).collect();
        let (list, next) = (
            logs.iter().copied().collect::<Vec<_>>().join(","),
            epoch + i64::from(self.version == 2),
        );
        let (state, ended) = if end == "commit" {
            ("Commit", "committed")
        } else {
            ("Abort", "aborted")
        };
        self.lines(&format!("begin {epoch}; state Ongoing {epoch} {list}"));
        for (part, log) in &parts {
            self.lines(&match *log {
                "g" => format!("offsets {part}; pending {part} {epoch}"),
                log => format!("send {part}; write {part} {log} {epoch}"),
            });
        }
        self.lines(&format!("{end}; state Prepare{state} {next} {list}; {ended}"));
        for log in logs {
            self.lines(&format!("marker {log} {end} {next}"));
        }
        for (offset, _) in parts.iter().filter(|(_, log)| (*log, end) == ("g", "commit")) {
            self.lines(&format!("apply {offset}"));
        }
        self.lines(&format!("state Complete{state} {next}"));
    }

    fn lines(&mut self, text: &str) {
        for line in text.split(['\n', ';']) {
            if let Some((action, words)) = line.split_whitespace().collect::<Vec<_>>().split_first() {
                self.client(action, words);
            }
        }
    }

    fn client(&mut self, action: &str, words: &[&str]) {
        let producer = self.id().1;
        match action {
            "init" => self.call(TransactionStep::Initialized(producer, producer_epoch(words[0]))),
            "begin" => {
                self.transactions += 1;
                self.call(TransactionStep::Begun(
                    self.transaction(),
                    producer,
                    producer_epoch(words[0]),
                ));
            }
            "send" => self.send(words[0], Some(self.transaction())),
            "offsets" => {
                let offsets = vec![(self.input(), offset(words[0]))];
                self.call(TransactionStep::OffsetsSent(self.transaction(), "g".into(), offsets));
            }
            "commit" | "abort" => self.call(TransactionStep::EndInvoked(self.transaction(), decision(action))),
            "committed" | "aborted" => self.call(TransactionStep::Ended(
                self.transaction(),
                decision(action),
                ErrorCode::None,
            )),
            "fails" => self.call(TransactionStep::Failed(match words[0] {
                "ProducerFenced" => ErrorCode::ProducerFenced,
                "InvalidTxnState" => ErrorCode::InvalidTxnState,
                _ => ErrorCode::InvalidTransactionTimeout,
            })),
            "transform" => {
                let (partition, offset) = self.written[&uid(words[0])];
                self.entry(What::Transformed(Transformed {
                    group: "g".into(),
                    partition,
                    offset,
                    input: Some(uid(words[0])),
                    output: uid(words[1]),
                }));
            }
            "poll" => {
                let polled = words.iter().map(|name| {
                    let ((partition, offset), (key, value)) = (self.written[&uid(name)], content(name));
                    PolledRecord {
                        partition,
                        offset,
                        leader_epoch: self.logs[&partition][offset.0 as usize].leader_epoch(),
                        uid: Some(uid(name)),
                        fingerprint: fingerprint(Some(&key), Some(&value), &[]),
                        is_probe: false,
                    }
                });
                self.steps.push(Step::Line(CONSUMER, What::Polled(polled.collect())));
            }
            "plain" => {
                self.send(words[0], None);
                self.write(words[0], log(words[1]), None);
            }
            "instantly" => self.steps.push(Step::Simultaneous),
            "power" => self.lose_power(log(words[0]), offset(words[1])),
            "unknown" => self.entry(What::SendUnknown(SendUnknown {
                uid: uid(words[0]),
                partition: None,
                error: ErrorCode::RequestTimedOut,
            })),
            "refused" => self.entry(What::SendFailed(SendFailed {
                uid: uid(words[0]),
                partition: None,
                error: ErrorCode::OutOfOrderSequenceNumber,
            })),
            "acked" => self.entry(What::SendsOk(SendsOk {
                uids: vec![uid(words[0])],
                partition: log(words[1]),
                base_offset: Some(offset(words[2])),
                acks: Acks::All,
            })),
            "owns" => self.consumer_event(Event::PartitionsAssigned(trace::PartitionsAssigned {
                group: "g".into(),
                member: (&*self.id().0.0).into(),
                epoch: GroupEpoch(1),
                partitions: vec![self.input()],
            })),
            "revokes" => self.consumer_event(Event::PartitionsRevoked(trace::PartitionsRevoked {
                group: "g".into(),
                member: (&*self.id().0.0).into(),
                epoch: GroupEpoch(1),
                partitions: vec![self.input()],
            })),
            "reset" => self.consumer_event(Event::PositionReset(trace::PositionReset {
                partition: self.input(),
                from: Some(offset(words[0])),
                to: offset(words[1]),
                cause: trace::ResetCause::Truncated,
                leader_epoch: None,
            })),
            "expired" => self.event(Event::OffsetExpired(trace::OffsetExpired {
                group: words[0].into(),
                partition: self.input(),
            })),
            "recreate" => {
                let (offset, topic) = (self.next_metadata(), self.input().topic);
                self.event(Event::TopicDeleted(trace::TopicDeleted { offset, topic }));
                self.is_recreated = true;
                self.create(self.input().topic, TOPICS[0]);
            }
            "on" => self.follower = Some(node(words[0])),
            "identity" => {
                let producer_epoch = producer_epoch(words[0]);
                let event = Event::ProducerIdAssigned(trace::ProducerIdAssigned {
                    producer_id: producer,
                    producer_epoch,
                });
                self.steps.push(Step::Event(NodeId(311), event));
            }
            "run" => self.run(words),
            "other" => self.is_other = !self.is_other,
            "wait" => self
                .steps
                .extend([Step::Wait(number(words[0]) as u64 * 1_000_000_000), Step::Tick]),
            _ => self.coordinator(action, words),
        }
    }

    fn coordinator(&mut self, action: &str, words: &[&str]) {
        let ((transactional_id, producer_id), offsets) = (self.id(), log("g"));
        match action {
            "state" => self.state(words),
            "replicate" => {
                self.steps.push(Step::Congested);
                self.replicate(log("t"));
            }
            "expire" => {
                let batch = self.batch("s", log("t"), None);
                let (at, coordinator_epoch) = (self.append(log("t"), &batch), self.epoch(log("t")));
                let event = trace::TransactionalIdExpired {
                    transactional_id,
                    coordinator_epoch,
                    at,
                };
                self.event(Event::TransactionalIdExpired(event));
                self.replicate(log("t"));
            }
            "load" => {
                self.coordinator_epoch += 1;
                self.elect(log("t"), None);
                self.coordinator_epoch += 1;
                self.lead(log("t"));
                self.loaded(self.states.values().filter(|_| words.is_empty()).cloned().collect());
            }
            "pending" => {
                let batch = self.batch("o", offsets, Some(words[1]));
                let commit = trace::OffsetCommitted {
                    group: "g".into(),
                    member: words.contains(&"member").then(|| (&*self.id().0.0).into()),
                    epoch: GroupEpoch::NONE,
                    partition: self.input(),
                    offset: offset(words[0]),
                    at: self.append(offsets, &batch),
                };
                let producer_epoch = batch.producer_epoch();
                let event = trace::TxnOffsetCommitted {
                    commit,
                    producer_id,
                    producer_epoch,
                };
                self.event(Event::TxnOffsetCommitted(Box::new(event)));
                self.replicate(offsets);
            }
            "apply" => self.event(Event::TxnOffsetApplied(trace::TxnOffsetApplied {
                group: "g".into(),
                partition: self.input(),
                offset: offset(words[0]),
                producer_id,
                at: (offsets, self.end(offsets).plus(-1)),
            })),
            "fetched" => self.event(Event::OffsetsFetched(trace::OffsetsFetched {
                group: "g".into(),
                client: CONSUMER,
                partitions: vec![(self.input(), (words[0] != "-").then(|| offset(words[0])))],
                read_at: self.end(offsets),
            })),
            _ => self.leader(action, words),
        }
    }

    fn leader(&mut self, action: &str, words: &[&str]) {
        let (producer, partition) = (self.id().1, log(words[usize::from(action == "write")]));
        let high_watermark = self.end(partition);
        match action {
            "write" => self.write(words[0], partition, Some(words[2])),
            "marker" => {
                let marker = EndTxnMarker {
                    committed: decision(words[1]) == Decision::Commit,
                    coordinator_epoch: option(words, "from")
                        .map_or(self.epoch(log("t")), |epoch| LeaderEpoch(number(epoch) as i32)),
                };
                self.append(
                    partition,
                    &marker.batch(producer, producer_epoch(words[2]), Timestamp(0)),
                );
                self.replicate(partition);
            }
            "lso" => self.event(Event::LastStableOffsetChanged(trace::LastStableOffsetChanged {
                partition,
                last_stable_offset: offset(words[1]),
                high_watermark,
            })),
            "serve" => self.event(Event::FetchServed(trace::FetchServed {
                partition,
                reader: CONSUMER,
                from: offset(words[1]),
                to: offset(words[2]),
                high_watermark,
                leader_epoch: LeaderEpoch(0),
                stable: Some(Box::new(trace::StableRead {
                    last_stable_offset: offset(words[3]),
                    aborted: words[4..].iter().map(|first| (producer, offset(first))).collect(),
                })),
            })),
            "copy" => {
                self.event(Event::BecameFollower(trace::BecameFollower {
                    partition,
                    leader: Some(BROKER),
                    leader_epoch: self.epoch(partition),
                    log_end_offset: Offset::ZERO,
                    high_watermark: Offset::ZERO,
                    log: Box::new(log_state(&[], None, None)),
                }));
                for batch in self.logs[&partition].clone() {
                    let batch = batch
                        .retained(None, |record| record.offset != offset(words[1]))
                        .expect("it is well formed");
                    let role = ReplicaRole::Follower;
                    self.event(Event::Appended(trace::Appended { partition, role, batch }));
                }
            }
            "clean" => {
                let (role, end) = (ReplicaRole::Leader, offset(words[1]));
                let kept: Vec<Offset> = words[2..].iter().flat_map(|list| list.split(',')).map(offset).collect();
                let batches = self.logs[&partition].iter().filter(|batch| batch.next_offset() <= end);
                let cleaned = batches.map(|batch| batch.retained(None, |record| kept.contains(&record.offset)));
                let batches = cleaned.collect::<Result<_, _>>().expect("they are well formed");
                self.event(Event::SegmentBegun(trace::SegmentBegun {
                    partition,
                    role,
                    base_offset: end,
                }));
                self.event(Event::SegmentCleaned(trace::SegmentCleaned { partition, batches }));
            }
            other => panic!("no step {other}"),
        }
    }
}

fn producer_epoch(word: &str) -> ProducerEpoch {
    ProducerEpoch(number(word) as i16)
}

/// The steps of a history in which a producer was initialised with epoch 0.
pub fn steps(text: &str, cluster: Cluster) -> Vec<Step> {
    let mut script = Script {
        version: cluster.version,
        ..Script::default()
    };
    script.start();
    script.lines("state Empty 0; init 0");
    script.lines(text);
    script.steps
}

pub fn judge(steps: &[Step], cluster: Cluster) -> Judged {
    judge_after(|_| {}, steps, cluster)
}

/// Like `judge`, but first calls `prepare` on the checks.
pub fn judge_after(prepare: impl FnOnce(&mut Checks), steps: &[Step], cluster: Cluster) -> Judged {
    let mut checks = Checks::of(&contract(cluster));
    prepare(&mut checks);
    finish(feed_steps(checks, steps))
}

pub fn contract(cluster: Cluster) -> Contract {
    let mut contract = Contract::default();
    contract.config = BrokerConfig {
        transaction_version: cluster.version,
        transaction_partition_verification_enable: cluster.verifies,
        transactional_id_expiration_ms: 100_000,
        offsets_topic_num_partitions: 1,
        offsets_topic_replication_factor: 1,
        transaction_state_log_replication_factor: 1,
        ..BrokerConfig::of(cluster.release)
    };
    contract.topics = vec![TopicContract {
        name: "orders".to_owned(),
        partitions: 2,
        config: topic_config(),
    }];
    contract.names = names();
    contract
}

pub fn finish(checks: Checks) -> Judged {
    checks.finish(Finish {
        settled: true,
        cut_off: None,
        logs: &SortedSet::new(),
    })
}
