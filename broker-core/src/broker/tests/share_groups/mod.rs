//! Tests of share group coordination, in which the test acts as the members and the partition leaders.

mod admin;
mod membership;
mod state;

use super::*;
use crate::config::KafkaVersion;
use crate::protocol::{
    DeleteTopicsRequest, FindCoordinatorResponse, ReadShareGroupStateRequest, ReadShareGroupStateResponse, RecordState,
    ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse, ShareState, StateBatch, TopicReference,
    WriteShareGroupStateRequest,
};
use crate::trace::{ShareRecordKind, ShareStateWritten};
use crate::types::{LeaderEpoch, StateEpoch};

const GROUP: &str = "queue";
const TOPIC: &str = "jobs";
const SESSION: Duration = Duration::from_secs(20);
/// The group epoch after the first member has joined, in which the state is initialized.
const STATE_EPOCH: StateEpoch = StateEpoch(2);

/// A cluster in which member `a` has been assigned the only partition of [`TOPIC`], in epoch 3.
struct Bench {
    cluster: Cluster,
    jobs: TopicPartition,
}

impl Bench {
    fn new(quirks: Quirks) -> Bench {
        let config = BrokerConfig {
            offsets_topic_num_partitions: 1,
            group_share_session_timeout_ms: SESSION.as_millis() as u64,
            group_share_max_size: 2,
            share_coordinator_state_topic_num_partitions: 1,
            share_coordinator_snapshot_update_records_per_snapshot: 3,
            share_coordinator_state_topic_prune_interval_ms: 1_000,
            share_coordinator_cold_partition_snapshot_interval_ms: 10_000,
            ..BrokerConfig::of(KafkaVersion::V4_4)
        };
        let mut cluster = Cluster::with(config, quirks, 1);
        let jobs = cluster.create_topic(TOPIC);
        cluster.find(1, GROUP, None);
        cluster.pass(SECOND);
        let mut bench = Bench { cluster, jobs };
        assert_eq!(
            bench.heartbeat("a", 0, Some(&[TOPIC])),
            Ok((2, Some(0))),
            "there is no state yet"
        );
        bench.cluster.pass(3 * SECOND);
        assert_eq!(bench.heartbeat("a", 2, None), Ok((3, Some(1))));
        bench
    }

    fn coordinator(&mut self, lookup: FindCoordinatorRequest) -> u32 {
        let live = BROKERS.into_iter().find(|id| self.cluster.nodes[id].machine.is_some());
        let body = FindCoordinatorResponse::try_from(self.cluster.request(live.unwrap(), lookup)).unwrap();
        body.coordinator.unwrap().0.0
    }

    fn group_coordinator(&mut self) -> u32 {
        self.coordinator(FindCoordinatorRequest::of_group(GROUP.into()))
    }

    fn share_coordinator(&mut self) -> u32 {
        self.coordinator(FindCoordinatorRequest::of_share_partition(&GROUP.into(), self.jobs))
    }

    /// Stops a broker, and waits until others have loaded its partitions.
    fn fail_over(&mut self, broker: u32) {
        self.cluster.stop(broker).unwrap();
        self.cluster.pass(SECOND);
    }

    fn request(&mut self, request: impl Into<Request>) -> Response {
        let coordinator = self.group_coordinator();
        self.cluster.request(coordinator, request)
    }

    /// Sends a heartbeat. Returns the member's epoch and, if the response has an assignment, its number of partitions.
    fn heartbeat(
        &mut self,
        member: &str,
        epoch: i32,
        topics: Option<&[&str]>,
    ) -> Result<(i32, Option<usize>), ErrorCode> {
        let response: ShareGroupHeartbeatResponse = self.request(heartbeat(member, epoch, topics)).try_into().unwrap();
        match response.error {
            ErrorCode::None => Ok((response.member_epoch.0, response.assignment.as_ref().map(Vec::len))),
            error => Err(error),
        }
    }

    fn read(&mut self, partition: TopicPartition, leader_epoch: i32) -> Result<ShareState, ErrorCode> {
        let request = ReadShareGroupStateRequest {
            group: GROUP.into(),
            partitions: [(partition, LeaderEpoch(leader_epoch))].into(),
        };
        let coordinator = self.share_coordinator();
        let mut response: ReadShareGroupStateResponse = self.cluster.request(coordinator, request).try_into().unwrap();
        response.partitions.remove(0).1
    }

    fn write(&mut self, change: ShareState) -> Vec<ErrorCode> {
        let request = WriteShareGroupStateRequest {
            group: GROUP.into(),
            partitions: [(self.jobs, change)].into(),
        };
        let coordinator = self.share_coordinator();
        self.cluster.request(coordinator, request).errors()
    }

    /// Creates another topic, and has its state initialized.
    fn subscribe_to(&mut self, topic: &str) -> TopicPartition {
        let partition = self.cluster.create_topic(topic);
        self.heartbeat("a", 0, Some(&[TOPIC, topic])).unwrap();
        self.cluster.pass(SECOND);
        partition
    }

    fn delete_topic(&mut self, topic: &str) {
        let topics = [TopicReference::Name(topic.into())].into();
        assert_eq!(self.request(DeleteTopicsRequest { topics }).errors(), []);
        self.cluster.pass(SECOND);
    }

    fn written(&self) -> impl Iterator<Item = &ShareStateWritten> {
        self.cluster.events.iter().filter_map(|(_, event)| match event {
            Event::ShareStateWritten(event) => Some(&**event),
            _ => None,
        })
    }
}

fn heartbeat(member: &str, epoch: i32, topics: Option<&[&str]>) -> ShareGroupHeartbeatRequest {
    ShareGroupHeartbeatRequest {
        group: GROUP.into(),
        member: member.into(),
        member_epoch: GroupEpoch(epoch),
        rack: None,
        subscribed_topics: topics.map(|topics| topics.iter().copied().map(TopicName::from).collect()),
    }
}

/// Share state for leader epoch 0, in which the offsets `first..=last` are acknowledged.
fn accepted(start_offset: i64, first: i64, last: i64) -> ShareState {
    let batch = StateBatch {
        first_offset: Offset(first),
        last_offset: Offset(last),
        state: RecordState::Acknowledged,
        delivery_count: 1,
    };
    ShareState {
        state_epoch: STATE_EPOCH,
        leader_epoch: LeaderEpoch(0),
        start_offset: Some(Offset(start_offset)),
        delivery_complete_count: Some((last - first + 1) as u32),
        batches: [batch].into(),
    }
}
