//! Tests of the controller on a single-node quorum. Responses appear only after the disk operations complete.

mod alter_partition;
mod brokers;
mod eligible;
mod reassignments;
mod replies;
mod topics;

use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use super::Controller;
use super::image::{ClusterImage, PartitionImage};
use super::records::MetadataRecord;
use crate::config::{BrokerConfig, Quirks, TopicConfig};
use crate::disk::{DiskOp, DiskReply, FileName, OpId};
use crate::fixtures;
use crate::log::{Log, LogConfig};
use crate::machine::{Context, Instant, Now, Outbox, Output, RequestId};
use crate::protocol::{
    BrokerHeartbeatRequest, BrokerHeartbeatResponse, BrokerRegistrationRequest, BrokerRegistrationResponse,
    CreateTopicsResponse, ErrorCode, NewTopic, Request, Response,
};
use crate::quorum::{Quorum, QuorumEvent};
use crate::random::Random;
use crate::types::{BrokerEpoch, DirectoryId, NodeId, Offset, ReplicaKey, TopicId, TopicName, TopicPartition};

/// A controller with its quorum, the committed image, and a disk that completes operations at once or on demand.
struct Bench {
    now: Instant,
    quorum: Quorum,
    controller: Controller,
    committed: ClusterImage,
    out: Outbox,
    rng: Random,
    disk_responds: bool,
    waiting: Vec<(OpId, FileName)>,
    responses: Vec<(RequestId, Response)>,
    requests: u64,
    /// Batches of records as they were committed.
    decisions: Vec<Vec<MetadataRecord>>,
}

impl Bench {
    /// An active controller of an empty cluster, at second 1.
    fn active() -> Bench {
        let mut bench = Bench::waiting();
        bench.disk_responds = true;
        bench.complete_disk_ops();
        assert!(bench.controller.deadline().is_some(), "it is active");
        bench
    }

    /// An active controller that these brokers have joined.
    fn with_brokers(brokers: &[u32]) -> Bench {
        let mut bench = Bench::active();
        bench.join(brokers);
        bench
    }

    /// A quorum leader whose first disk operations have not completed yet.
    fn waiting() -> Bench {
        let config = BrokerConfig {
            controller_quorum_append_linger_ms: 0,
            ..BrokerConfig::default()
        };
        let mut rng = Random::new(7, "cell");
        let mut out = Outbox::default();
        let now = Instant(1_000_000_000);
        let mut ctx = Context::new(Now::at(now), &mut rng, &mut out);
        let log_config = LogConfig {
            flush_messages: 1,
            ..LogConfig::PLAIN
        };
        let log = Log::new(TopicPartition::CLUSTER_METADATA, log_config, Offset::ZERO);
        let quorum = Quorum::new(
            &mut ctx,
            ReplicaKey {
                id: NodeId(1),
                directory: DirectoryId::FIRST,
            },
            [NodeId(1)].into(),
            &config,
            Quirks::NONE,
            &Bytes::new(),
            log,
        );
        let mut bench = Bench {
            now,
            quorum: quorum.expect("an empty state is intact"),
            controller: Controller::new(&config, Quirks::NONE),
            committed: ClusterImage::default(),
            out,
            rng,
            disk_responds: false,
            waiting: Vec::new(),
            responses: Vec::new(),
            requests: 0,
            decisions: Vec::new(),
        };
        bench.pump();
        bench
    }

    fn with<R>(&mut self, call: impl FnOnce(&mut Controller, &mut Quorum, &mut Context<'_>) -> R) -> R {
        let mut ctx = Context::new(Now::at(self.now), &mut self.rng, &mut self.out);
        let result = call(&mut self.controller, &mut self.quorum, &mut ctx);
        self.pump();
        result
    }

    fn pump(&mut self) {
        loop {
            while let Some(output) = self.out.poll() {
                match output {
                    Output::Response { to, body } => self.responses.push((to.id, body)),
                    Output::Disk { op, what } => match what {
                        DiskOp::Sync { file } | DiskOp::Replace { file, .. } => self.waiting.push((op, file)),
                        DiskOp::Write { .. } => {}
                        other => panic!("{other:?}"),
                    },
                    Output::Trace(_) => {}
                    other => panic!("{other:?}"),
                }
            }
            let mut ctx = Context::new(Now::at(self.now), &mut self.rng, &mut self.out);
            if self.disk_responds && !self.waiting.is_empty() {
                let (op, file) = self.waiting.remove(0);
                let reply = Ok(DiskReply::Done);
                self.quorum.on_disk(&mut ctx, op, file, &reply).expect("a good disk");
                continue;
            }
            let Some(event) = self.quorum.next_event() else {
                return;
            };
            if let QuorumEvent::Committed { entries, .. } = &event {
                let records = entries.iter().map(|(offset, value)| {
                    let record = MetadataRecord::decode(value).expect("the controller's own");
                    self.committed.replay(*offset, &record).unwrap();
                    record
                });
                self.decisions.push(records.collect());
            }
            self.controller
                .on_quorum(&mut ctx, &mut self.quorum, &self.committed, &event);
        }
    }

    fn complete_disk_ops(&mut self) {
        let disk_responds = core::mem::replace(&mut self.disk_responds, true);
        self.pump();
        self.disk_responds = disk_responds;
    }

    fn send(&mut self, body: impl Into<Request>) -> RequestId {
        self.requests += 1;
        let id = RequestId(self.requests);
        let reply_to = fixtures::reply_to(NodeId(9), 0, id);
        let body = body.into();
        self.with(|controller, quorum, ctx| controller.on_request(ctx, quorum, reply_to, body));
        id
    }

    fn take_response(&mut self, id: RequestId) -> Option<Response> {
        let position = self.responses.iter().position(|(responded, _)| *responded == id)?;
        Some(self.responses.remove(position).1)
    }

    fn call(&mut self, body: impl Into<Request>) -> Response {
        let id = self.send(body);
        self.take_response(id).expect("an answer at once")
    }

    /// Advances the clock, running the tasks that fall due, including at the very end of `time`.
    fn pass(&mut self, time: Duration) {
        let end = self.now + time;
        while let Some(at) = self.controller.deadline().filter(|at| *at <= end) {
            assert!(at >= self.now, "the past is never due");
            self.now = at;
            self.with(|controller, quorum, ctx| controller.on_wake(ctx, quorum));
        }
        self.now = end;
    }

    /// Advances the clock until every broker except `alive` is fenced.
    fn only_alive(&mut self, alive: &[u32]) {
        for _ in 0..3 {
            self.pass(4 * SECOND);
            for broker in alive {
                self.heartbeat(*broker);
            }
        }
    }

    /// Another controller takes over, with the same log.
    fn fail_over(&mut self) {
        let (end, image) = (self.quorum.high_watermark(), self.committed.clone());
        self.with(|controller, quorum, ctx| {
            controller.on_quorum(ctx, quorum, &image, &QuorumEvent::LostLeadership);
            assert_eq!(controller.deadline(), None);
            let (epoch, entries) = (quorum.epoch(), Vec::new());
            controller.on_quorum(ctx, quorum, &image, &QuorumEvent::BecameLeader { epoch });
            controller.on_quorum(ctx, quorum, &image, &QuorumEvent::Committed { entries, end });
        });
    }

    fn register(&mut self, broker: u32, incarnation: u64) -> BrokerRegistrationResponse {
        self.register_with(broker, incarnation, DirectoryId::FIRST, None)
    }

    fn register_with(
        &mut self,
        broker: u32,
        incarnation: u64,
        directory: DirectoryId,
        previous_broker_epoch: Option<BrokerEpoch>,
    ) -> BrokerRegistrationResponse {
        let request = BrokerRegistrationRequest {
            directory,
            previous_broker_epoch,
            ..fixtures::registration(NodeId(broker), incarnation)
        };
        BrokerRegistrationResponse::try_from(self.call(request)).unwrap()
    }

    /// A heartbeat of a broker that has applied everything.
    fn heartbeat(&mut self, broker: u32) -> BrokerHeartbeatResponse {
        let request = self.heartbeat_of(broker);
        self.heartbeat_with(request)
    }

    fn heartbeat_of(&self, broker: u32) -> BrokerHeartbeatRequest {
        BrokerHeartbeatRequest {
            broker: NodeId(broker),
            broker_epoch: self.broker_epoch(broker),
            current_metadata_offset: self.quorum.high_watermark(),
            want_fence: false,
            want_shut_down: false,
        }
    }

    fn heartbeat_with(&mut self, request: BrokerHeartbeatRequest) -> BrokerHeartbeatResponse {
        BrokerHeartbeatResponse::try_from(self.call(request)).unwrap()
    }

    fn broker_epoch(&self, broker: u32) -> BrokerEpoch {
        self.committed.brokers[&NodeId(broker)].broker_epoch
    }

    fn is_fenced(&self, broker: u32) -> bool {
        self.committed.brokers[&NodeId(broker)].fenced
    }

    /// Registers and unfences brokers.
    fn join(&mut self, brokers: &[u32]) {
        for broker in brokers {
            assert_eq!(self.register(*broker, 1).error, ErrorCode::None);
            assert!(!self.heartbeat(*broker).is_fenced);
        }
    }

    fn create(&mut self, name: &str, partitions: u32, replication_factor: u16, config: TopicConfig) -> ErrorCode {
        let topic = NewTopic::new(TopicName::from(name), partitions, replication_factor, config);
        let body = CreateTopicsResponse::try_from(self.call(fixtures::create_topics([topic].into()))).unwrap();
        body.topics[0].1
    }

    /// Creates a topic of one partition with these replicas, whatever the placement would be.
    fn create_placed(&mut self, replicas: &[u32]) -> TopicPartition {
        self.create_configured(replicas, &TopicConfig::default())
    }

    fn create_configured(&mut self, replicas: &[u32], config: &TopicConfig) -> TopicPartition {
        for attempt in 0..1000 {
            let name = alloc::format!("placed-{}-{attempt}", self.committed.topics.len());
            let count = replicas.len() as u16;
            assert_eq!(self.create(&name, 1, count, config.clone()), ErrorCode::None);
            let id = self.committed.topic_ids[&TopicName::from(name.as_str())];
            let partition = TopicPartition::new(id, 0);
            if self.partition(partition).replicas == nodes(replicas) {
                return partition;
            }
        }
        panic!("the placement never gave {replicas:?}")
    }

    fn partition(&self, partition: TopicPartition) -> &PartitionImage {
        self.committed.partition(partition).expect("a partition")
    }

    /// The id of an existing topic.
    fn topic(&self, name: &str) -> TopicId {
        self.committed.topic_ids[&TopicName::from(name)]
    }

    fn state(&self, partition: TopicPartition) -> (Option<u32>, Vec<u32>, i32, i32) {
        let state = self.partition(partition);
        let isr = state.isr.iter().map(|node| node.0).collect();
        (
            state.leader.map(|leader| leader.0),
            isr,
            state.leader_epoch.0,
            state.partition_epoch.0,
        )
    }
}

fn nodes(ids: &[u32]) -> Vec<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

const SECOND: Duration = Duration::from_secs(1);
