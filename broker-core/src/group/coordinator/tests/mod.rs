//! Tests of the group coordinator on the replicas of one broker, with an in-memory disk.

mod loading;
mod offsets;
mod refusals;
mod writing;

use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use super::{GroupCoordinator, partition_for};
use crate::config::{BrokerConfig, Quirks, TopicConfig};
use crate::disk::{DiskError, DiskOp, DiskReply, FileName, OpId};
use crate::fixtures;
use crate::group::Topics;
use crate::machine::{ConnectionId, Context, HaltReason, Instant, Now, Outbox, Output, RequestId};
use crate::protocol::{
    ConsumerGroupHeartbeatRequest, ErrorCode, OffsetAndMetadata, OffsetCommitRequest, OffsetCommitResponse,
    OffsetFetchRequest, OffsetFetchResponse, RecordBatch, Request, Response,
};
use crate::random::Random;
use crate::replica::{PartitionState, Replicas};
use crate::sorted::SortedMap;
use crate::trace::{self, Event};
use crate::types::{BrokerEpoch, GroupEpoch, GroupId, NodeId, Offset, TopicId, TopicName, TopicPartition};

const OFFSETS: TopicPartition = TopicPartition::new(TopicId(100), 0);
const SECOND: Duration = Duration::from_secs(1);
const LINGER: Duration = Duration::from_millis(5);
const GROUP: &str = "workers";

/// Broker 1 with the one partition of the offsets topic, and a client.
struct Bench {
    now: Instant,
    replicas: Replicas,
    groups: GroupCoordinator,
    state: PartitionState,
    topics: Orders,
    topic_config: TopicConfig,
    out: Outbox,
    rng: Random,
    files: SortedMap<FileName, Vec<u8>>,
    /// The outcome of disk reads. While `None`, reads stay pending in `waiting`.
    reads: Option<Result<(), DiskError>>,
    waiting: Vec<(OpId, FileName, u64, u64)>,
    responses: SortedMap<u64, Response>,
    requests: u64,
    events: Vec<Event>,
}

/// The ids that the topic `orders` has had. The last is the current topic, with 4 partitions, unless `is_deleted`.
#[derive(Clone)]
struct Orders {
    ids: Vec<TopicId>,
    is_deleted: bool,
}

impl Topics for Orders {
    fn topic(&self, name: &TopicName) -> Option<(TopicId, u32)> {
        (&*name.0 == "orders" && !self.is_deleted).then_some((*self.ids.last()?, 4))
    }

    fn name(&self, id: TopicId) -> Option<TopicName> {
        (self.ids.last() == Some(&id) && !self.is_deleted).then(|| "orders".into())
    }

    fn matching(&self, _pattern: &crate::topic_pattern::TopicPattern) -> Vec<TopicName> {
        Vec::new()
    }

    fn deleted_name(&self, id: TopicId) -> Option<TopicName> {
        (self.ids.contains(&id) && self.name(id).is_none()).then(|| "orders".into())
    }
}

impl Bench {
    /// A loaded coordinator whose broker is the only replica.
    fn new() -> Bench {
        let mut bench = Bench::idle(BrokerConfig::default(), Quirks::default(), TopicConfig::default());
        bench.lead(&[1], &[1]);
        bench
    }

    /// A broker that does not lead yet.
    fn idle(config: BrokerConfig, quirks: Quirks, topic_config: TopicConfig) -> Bench {
        let found = SortedMap::new();
        let mut rng = Random::new(1, "desk");
        let (start, id) = (Instant(0), NodeId(1));
        let mut replicas = Replicas::new(start, &mut rng, id, &config, quirks, found, &Bytes::new());
        replicas.set_registration(BrokerEpoch(1));
        replicas.watch(OFFSETS.topic);
        let mut groups = GroupCoordinator::new(&config, quirks);
        groups.set_topic(OFFSETS.topic, 1);
        Bench {
            now: Instant(1_000_000_000),
            replicas,
            groups,
            state: fixtures::partition_state(None, Vec::new(), Vec::new()),
            topics: Orders {
                ids: [TopicId(101)].into(),
                is_deleted: false,
            },
            topic_config,
            out: Outbox::default(),
            rng,
            files: SortedMap::new(),
            reads: Some(Ok(())),
            waiting: Vec::new(),
            responses: SortedMap::new(),
            requests: 0,
            events: Vec::new(),
        }
    }

    /// The controller makes this broker the leader of a new epoch.
    fn lead(&mut self, replicas: &[u32], isr: &[u32]) {
        self.state.leader = Some(NodeId(1));
        self.elect(replicas, isr);
    }

    /// The controller makes broker 2 the leader.
    fn follow(&mut self) {
        self.state.leader = Some(NodeId(2));
        self.elect(&[1, 2], &[1, 2]);
    }

    fn elect(&mut self, replicas: &[u32], isr: &[u32]) {
        self.state.replicas = replicas.iter().copied().map(NodeId).collect();
        self.state.isr = isr.iter().copied().map(NodeId).collect();
        self.state.leader_epoch.0 += 1;
        self.state.partition_epoch.0 += 1;
        let (state, config) = (self.state.clone(), self.topic_config.clone());
        self.with(|replicas, _, ctx| replicas.apply(ctx, OFFSETS, &config, state));
    }

    fn with<T>(&mut self, call: impl FnOnce(&mut Replicas, &mut GroupCoordinator, &mut Context<'_>) -> T) -> T {
        let mut ctx = Context::new(Now::at(self.now), &mut self.rng, &mut self.out);
        let result = call(&mut self.replicas, &mut self.groups, &mut ctx);
        self.pump().expect("a good log");
        result
    }

    /// Delivers replica events and completes disk operations until none are left.
    fn pump(&mut self) -> Result<(), HaltReason> {
        loop {
            if let Some(output) = self.out.poll() {
                self.carry_out(output);
                continue;
            }
            let mut ctx = Context::new(Now::at(self.now), &mut self.rng, &mut self.out);
            if let Some(event) = self.replicas.next_event() {
                self.groups
                    .on_replica(&mut ctx, &mut self.replicas, &self.topics, event)?;
            } else if let Some(result) = self.reads.filter(|_| !self.waiting.is_empty()) {
                let (op, file, at, len) = self.waiting.remove(0);
                let content = &self.files[&file][at as usize..(at + len) as usize];
                let result = result.map(|()| DiskReply::Data(Bytes::copy_from_slice(content)));
                self.replicas.on_disk(&mut ctx, op, file, &result);
            } else {
                return Ok(());
            }
        }
    }

    fn carry_out(&mut self, output: Output) {
        match output {
            Output::Response { to, body } => drop(self.responses.insert(to.id.0, body)),
            Output::Trace(event) => self.events.push(event),
            Output::Disk { op, what } => match what {
                DiskOp::Read { file, at, len } => self.waiting.push((op, file, at, len)),
                DiskOp::Write { file, at, bytes } => {
                    let content = self.files.entry(file).or_default();
                    content.truncate(at as usize);
                    content.extend_from_slice(&bytes);
                }
                _ => {}
            },
            Output::Open { .. } | Output::Close { .. } | Output::Request { .. } => {}
            other @ (Output::Halt { .. } | Output::Listen { .. }) => panic!("{other:?}"),
        }
    }

    fn send(&mut self, body: impl Into<Request>) -> u64 {
        self.requests += 1;
        let reply_to = fixtures::reply_to(NodeId(9), 100, RequestId(self.requests));
        let (body, topics) = (body.into(), self.topics.clone());
        self.with(|replicas, groups, ctx| groups.on_request(ctx, replicas, &topics, reply_to, None, body));
        self.requests
    }

    fn call(&mut self, body: impl Into<Request>) -> Response {
        let id = self.send(body);
        if !self.responses.contains_key(&id) {
            self.pass(LINGER);
        }
        self.responses.remove(&id).expect("an answer after the linger")
    }

    fn commit(&mut self, offset: i64) -> ErrorCode {
        let position = OffsetAndMetadata::at(Offset(offset));
        let body = OffsetCommitResponse::try_from(self.call(commit_of(GROUP, &[(orders(0), position)]))).unwrap();
        body.partitions[0].1
    }

    /// Every stored position of a group.
    fn fetch(&mut self, group: &str) -> Result<Vec<(TopicPartition, i64)>, ErrorCode> {
        let body = OffsetFetchResponse::try_from(self.call(fetch_of(group, None))).unwrap();
        let found = body.partitions.into_iter();
        let found = found.map(|(partition, position)| (partition, position.expect("it is stored").offset.0));
        match body.error {
            ErrorCode::None => Ok(found.collect()),
            error => Err(error),
        }
    }

    /// Advances the clock, firing the timers that fall due.
    fn pass(&mut self, time: Duration) {
        let (end, topics) = (self.now + time, self.topics.clone());
        while let Some(at) = self.groups.deadline().filter(|at| *at <= end) {
            self.now = self.now.max(at);
            self.with(|replicas, groups, ctx| groups.on_wake(ctx, replicas, &topics));
        }
        self.now = end;
    }

    /// Deletes the topic `orders` (`None`), or recreates it with a new id.
    fn set_orders(&mut self, id: Option<TopicId>) {
        self.topics.ids.extend(id);
        self.topics.is_deleted = id.is_none();
        let topics = self.topics.clone();
        self.with(|replicas, groups, ctx| groups.topics_changed(ctx, replicas, &topics));
        self.pass(LINGER);
    }

    fn log_end(&self) -> i64 {
        let appended = self.events.iter().filter_map(|event| match event {
            Event::Appended(trace::Appended { batch, .. }) => Some(batch.next_offset().0),
            _ => None,
        });
        appended.last().unwrap_or(0)
    }

    fn last_batch(&self) -> &RecordBatch {
        let appended = self.events.iter().rev().find_map(|event| match event {
            Event::Appended(trace::Appended { batch, .. }) => Some(batch),
            _ => None,
        });
        appended.expect("there is one")
    }
}

/// A partition of the topic that the group reads.
fn orders(partition: i32) -> TopicPartition {
    TopicPartition::new(TopicId(101), partition)
}

fn commit_of(group: &str, positions: &[(TopicPartition, OffsetAndMetadata)]) -> OffsetCommitRequest {
    fixtures::offset_commit(GroupId::from(group), GroupEpoch::NONE, None, positions.to_vec())
}

fn fetch_of(group: &str, partitions: Option<Vec<TopicPartition>>) -> OffsetFetchRequest {
    OffsetFetchRequest {
        require_stable: true,
        ..fixtures::offset_fetch(GroupId::from(group), partitions)
    }
}

/// The expected values come from Kafka's `Utils.abs(groupId.hashCode()) % count`.
#[test]
fn groups_belong_to_partitions_by_javas_hash() {
    for (group, of_50, of_12) in [
        ("group", 47, 11),
        ("my-group", 12, 6),
        ("console-consumer-1", 24, 0),
        ("test", 48, 10),
        ("benchGroup", 29, 1),
        ("g-0", 26, 10),
        ("g-1", 27, 11),
        ("txn-1", 10, 2),
        ("my-txn", 45, 7),
        // The hash is the smallest integer, which has no absolute value.
        ("polygenelubricants", 0, 0),
        // A character of two UTF-16 code units.
        ("\u{1f600}", 49, 7),
    ] {
        let id = GroupId::from(group);
        let found = [50, 12].map(|count| partition_for(&id, count).0);
        assert_eq!(found, [of_50, of_12], "{group}");
    }
}
