//! A fake coordinator with injectable errors, and bench helpers for group members.

use alloc::string::ToString;

use bytes::Bytes;

use super::*;
use crate::config::GroupProtocol;
use crate::fixtures;
use crate::protocol::consumer_protocol::Assignment;
use crate::protocol::{
    ApiKey, ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, FindCoordinatorResponse, HeartbeatResponse,
    JoinGroupMember, LeaveGroupResponse, OffsetAndMetadata, OffsetCommitResponse, OffsetFetchResponse,
    SyncGroupResponse,
};
use crate::types::{Endpoint, GroupEpoch, Listener, MemberId};

pub(super) struct Coordinator {
    pub node: u32,
    pub generation: i32,
    /// Fails the next request of this API with this error.
    pub fails: Option<(ApiKey, ErrorCode)>,
    pub stored: SortedMap<TopicPartition, OffsetAndMetadata>,
    /// The target assignment in the consumer protocol.
    pub target: Vec<TopicPartition>,
    /// The requests received, in order.
    pub requests: Vec<Request>,
    /// Additional members of the group. The member under test is the leader.
    pub others: Vec<JoinGroupMember>,
    /// The assignments from the leader's last SyncGroup.
    pub assigned: Vec<(MemberId, Bytes)>,
}

impl Default for Coordinator {
    fn default() -> Coordinator {
        Coordinator {
            node: 2,
            generation: 0,
            fails: None,
            stored: SortedMap::new(),
            target: Vec::new(),
            requests: Vec::new(),
            others: Vec::new(),
            assigned: Vec::new(),
        }
    }
}

pub(super) fn me() -> MemberId {
    MemberId::from("me")
}

impl Coordinator {
    /// The API keys of the requests received since the last call.
    pub fn kinds(&mut self) -> Vec<ApiKey> {
        self.requests.drain(..).map(|request| request.api_key()).collect()
    }

    /// The consumer protocol heartbeats received since the last call.
    pub fn heartbeats(&mut self) -> Vec<ConsumerGroupHeartbeatRequest> {
        let heartbeat = |request| match request {
            Request::ConsumerGroupHeartbeat(request) => Some(*request),
            _ => None,
        };
        self.requests.drain(..).filter_map(heartbeat).collect()
    }

    pub fn serve(&mut self, sent: &Sent) -> Response {
        self.requests.push(sent.body.clone());
        let error = self.fails.take_if(|(kind, _)| *kind == sent.body.api_key());
        let mut error = error.map_or(ErrorCode::None, |(_, error)| error);
        if sent.to != NodeId(self.node) && sent.body.api_key() != ApiKey::FindCoordinator {
            error = ErrorCode::NotCoordinator;
        }
        match &sent.body {
            Request::FindCoordinator(_) => FindCoordinatorResponse {
                error,
                coordinator: error.is_ok().then(|| {
                    let node = NodeId(self.node);
                    (node, Endpoint::of(node, Listener::Broker))
                }),
            }
            .into(),
            Request::JoinGroup(request) => {
                let mut response = fixtures::join_response(error, request.member.clone());
                if error.is_ok() && request.member.is_none() && request.instance.is_none() {
                    response.error = ErrorCode::MemberIdRequired;
                    response.member = Some(me());
                } else if error.is_ok() {
                    self.generation += 1;
                    let (protocol, metadata) = &request.protocols[0];
                    response.generation = GroupEpoch(self.generation);
                    response.protocol = Some(protocol.clone());
                    response.leader = Some(me());
                    response.member = Some(me());
                    response.members = self.others.clone();
                    response.members.push(JoinGroupMember {
                        member: me(),
                        instance: request.instance.clone(),
                        metadata: metadata.clone(),
                    });
                }
                response.into()
            }
            Request::SyncGroup(request) => {
                self.assigned = request.assignments.clone();
                let assignment = self.assigned.iter().find(|(member, _)| *member == me());
                SyncGroupResponse {
                    error,
                    assignment: assignment.map(|(_, bytes)| bytes.clone()).unwrap_or_default(),
                }
                .into()
            }
            Request::Heartbeat(_) => HeartbeatResponse { error }.into(),
            Request::LeaveGroup(_) => LeaveGroupResponse { error }.into(),
            Request::OffsetCommit(request) => {
                if error.is_ok() {
                    self.stored.extend(request.partitions.iter().cloned());
                }
                OffsetCommitResponse {
                    partitions: request.partitions.iter().map(|(id, _)| (*id, error)).collect(),
                }
                .into()
            }
            Request::OffsetFetch(request) => {
                let requests = request.partitions.iter().flatten();
                OffsetFetchResponse {
                    error,
                    partitions: requests.map(|id| (*id, self.stored.get(id).cloned())).collect(),
                    unstable: Vec::new(),
                    denied: Vec::new(),
                }
                .into()
            }
            Request::ConsumerGroupHeartbeat(request) => {
                if request.member_epoch == GroupEpoch::ZERO && error.is_ok() {
                    self.generation += 1;
                }
                ConsumerGroupHeartbeatResponse {
                    error,
                    member_epoch: GroupEpoch(self.generation),
                    heartbeat_interval: ms(5_000),
                    assignment: error.is_ok().then(|| self.target.clone()),
                }
                .into()
            }
            other => panic!("{other:?}"),
        }
    }
}

/// The default configuration of a member in these tests.
pub(super) fn member_config(protocol: GroupProtocol) -> ConsumerConfig {
    ConsumerConfig {
        group_id: Some("g".to_string()),
        group_protocol: protocol,
        auto_offset_reset: AutoOffsetReset::Earliest,
        enable_auto_commit: false,
        ..ConsumerConfig::default()
    }
}

impl Bench {
    /// A member that has joined and owns `partitions` partitions.
    pub fn member(config: ConsumerConfig, partitions: usize) -> Bench {
        let mut bench = Bench::with(config, partitions);
        bench.coordinator.target = (0..partitions).map(|index| tp(index as i32)).collect();
        bench.subscribe_and_settle();
        assert_eq!(bench.poll(), [assigned(0..partitions as i32)]);
        bench.settle();
        bench.coordinator.requests.clear();
        bench.events.clear();
        bench
    }

    /// Polls as an application would, and returns the rebalance notifications that it handled.
    pub fn poll(&mut self) -> Vec<Rebalance> {
        self.is_busy = false;
        self.consumer.polled(self.now());
        self.settle();
        let mut notifications = Vec::new();
        while let Some(rebalance) = self.consumer.rebalance() {
            notifications.push(rebalance.clone());
            assert!(!self.consumer.has_records(), "first the rebalance, then records");
            self.consumer.rebalance_done(self.now());
            self.settle();
        }
        notifications
    }

    /// Returns the consumer's first request of this API within `time`, responding to the others meanwhile.
    pub fn next(&mut self, kind: ApiKey, time: Duration) -> Sent {
        let until = self.now + time;
        loop {
            let mut found = None;
            let sent = self.requests();
            let is_quiet = sent.is_empty();
            for sent in sent {
                if sent.body.api_key() == kind && found.is_none() {
                    found = Some(sent);
                } else if sent.body.api_key() != ApiKey::Fetch {
                    let body = self.serve(&sent);
                    self.respond(&sent, body);
                }
            }
            if let Some(found) = found {
                return found;
            }
            if !is_quiet {
                continue;
            }
            let at = self.consumer.deadline().filter(|at| *at <= until);
            let at = at.unwrap_or_else(|| panic!("no {kind:?} within {time:?}"));
            self.now = self.now.max(at);
            self.handle(Input::Wake);
        }
    }

    /// The notices since the last call.
    pub fn notices(&mut self) -> Vec<ConsumerNotice> {
        core::iter::from_fn(|| self.consumer.next_notice()).collect()
    }
}

pub(super) fn ids(partitions: impl IntoIterator<Item = i32>) -> Vec<TopicPartition> {
    partitions.into_iter().map(tp).collect()
}

pub(super) fn assigned(partitions: impl IntoIterator<Item = i32>) -> Rebalance {
    Rebalance::Assigned(ids(partitions))
}

pub(super) fn revoked(partitions: impl IntoIterator<Item = i32>) -> Rebalance {
    Rebalance::Revoked(ids(partitions))
}

pub(super) fn lost(partitions: impl IntoIterator<Item = i32>) -> Rebalance {
    Rebalance::Lost(ids(partitions))
}

pub(super) fn assignment(partitions: impl IntoIterator<Item = i32>) -> Bytes {
    let partitions: Vec<PartitionIndex> = partitions.into_iter().map(PartitionIndex).collect();
    Assignment {
        partitions: vec![("t".into(), partitions)],
    }
    .encode()
}
