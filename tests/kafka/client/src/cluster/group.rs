//! The coordinator of the group `g`, for both group protocols. The script sets the client's assignment, unless the
//! client is the group leader.

use std::collections::BTreeMap;
use std::time::Duration;

use broker_core::protocol::consumer_protocol::{Assignment, Subscription};
use broker_core::protocol::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, ErrorCode, JoinGroupMember, JoinGroupRequest,
    JoinGroupResponse, OffsetAndMetadata, OffsetFetchResponse, Request, Response, SyncGroupResponse,
};
use broker_core::types::{
    GroupEpoch, LeaderEpoch, MemberId, NodeId, Offset, PartitionIndex, TopicName, TopicPartition,
};
use bytes::Bytes;

use super::topic::{TOPIC, Topic, show};
use super::{BROKERS, Line};
use crate::situation::number;

const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(60);
const ME: &str = "me";
const OTHER: &str = "other";

#[derive(Default)]
pub(super) struct Group {
    /// The coordinator has moved from the second broker to the first.
    has_moved: bool,
    epoch: i32,
    /// The client has yet to rejoin (classic protocol) or to receive its new assignment (consumer protocol).
    is_rebalancing: bool,
    /// The client's target assignment. `None` means partition 0.
    target: Option<Vec<PartitionIndex>>,
    /// The client leads a classic group with one other member.
    leads: bool,
    offsets: BTreeMap<PartitionIndex, OffsetAndMetadata>,
}

impl Group {
    pub fn coordinator(&self) -> NodeId {
        BROKERS[usize::from(!self.has_moved)]
    }

    pub fn store(&mut self, partition: i32, offset: i64, leader_epoch: Option<i32>) {
        let committed = OffsetAndMetadata {
            leader_epoch: leader_epoch.map(LeaderEpoch),
            ..OffsetAndMetadata::at(Offset(offset))
        };
        self.offsets.insert(PartitionIndex(partition), committed);
    }

    /// Runs a command. Returns `false` if the command is not about the group.
    pub fn command(&mut self, command: &[&str]) -> bool {
        match *command {
            ["rebalance", ref partitions @ ..] => {
                self.target = Some(partitions.iter().map(|index| PartitionIndex(number(index))).collect());
                self.is_rebalancing = true;
            }
            ["lead"] => self.leads = true,
            ["move-coordinator"] => self.has_moved = !self.has_moved,
            _ => return false,
        }
        true
    }

    pub fn process(&mut self, broker: NodeId, request: &Request, topic: &Topic) -> Response {
        let error = ErrorCode::None;
        match request {
            _ if broker != self.coordinator() => request.error_response(ErrorCode::NotCoordinator),
            Request::JoinGroup(join) => self.join(join).into(),
            Request::SyncGroup(sync) => {
                let assigned = sync.assignments.iter().find(|(member, _)| *member == sync.member);
                let partitions = vec![(TOPIC.into(), self.target())];
                let assignment =
                    assigned.map_or_else(|| Assignment { partitions }.encode(), |(_, bytes)| bytes.clone());
                SyncGroupResponse { error, assignment }.into()
            }
            Request::Heartbeat(_) if self.is_rebalancing => request.error_response(ErrorCode::RebalanceInProgress),
            Request::Heartbeat(_) | Request::LeaveGroup(_) => request.error_response(error),
            Request::ConsumerGroupHeartbeat(heartbeat) => self.heartbeat(heartbeat, topic).into(),
            Request::OffsetCommit(_) if topic.partitions().next().is_none() => {
                request.error_response(ErrorCode::UnknownTopicOrPartition)
            }
            Request::OffsetCommit(commit) => {
                self.offsets.extend(
                    commit
                        .partitions
                        .iter()
                        .map(|(id, offset)| (id.partition, offset.clone())),
                );
                request.error_response(error)
            }
            Request::OffsetFetch(fetch) => {
                let partitions = fetch.partitions.iter().flatten();
                let partitions = partitions
                    .map(|id| (*id, self.offsets.get(&id.partition).cloned()))
                    .collect();
                OffsetFetchResponse::of(error, partitions).into()
            }
            other => panic!("the scripted brokers do not serve {other:?}"),
        }
    }

    fn target(&self) -> Vec<PartitionIndex> {
        self.target.clone().unwrap_or(vec![PartitionIndex(0)])
    }

    fn join(&mut self, join: &JoinGroupRequest) -> JoinGroupResponse {
        if join.member.is_none() && join.instance.is_none() {
            return JoinGroupResponse::error(ErrorCode::MemberIdRequired, Some(ME.into()));
        }
        (self.epoch, self.is_rebalancing) = (self.epoch + 1, false);
        let (protocol, subscription) = join.protocols[0].clone();
        let other = Subscription {
            topics: vec![TOPIC.into()],
            user_data: None,
            owned: Vec::new(),
            generation: GroupEpoch::NONE,
        };
        let members = [(ME, subscription), (OTHER, other.encode())].map(|(member, metadata)| JoinGroupMember {
            member: member.into(),
            instance: None,
            metadata,
        });
        JoinGroupResponse {
            error: ErrorCode::None,
            generation: GroupEpoch(self.epoch),
            protocol: Some(protocol),
            leader: Some(if self.leads { ME } else { OTHER }.into()),
            member: Some(ME.into()),
            members: members.into_iter().filter(|_| self.leads).collect(),
            skip_assignment: false,
        }
    }

    fn heartbeat(&mut self, request: &ConsumerGroupHeartbeatRequest, topic: &Topic) -> ConsumerGroupHeartbeatResponse {
        let is_leaving = request.member_epoch < GroupEpoch::ZERO;
        let is_new = std::mem::take(&mut self.is_rebalancing) || request.member_epoch == GroupEpoch::ZERO;
        self.epoch += i32::from(is_new);
        let target = self
            .target()
            .into_iter()
            .map(|index| TopicPartition::new(topic.id, index.0));
        ConsumerGroupHeartbeatResponse {
            error: ErrorCode::None,
            member_epoch: if is_leaving {
                request.member_epoch
            } else {
                GroupEpoch(self.epoch)
            },
            heartbeat_interval: HEARTBEAT_INTERVAL,
            assignment: (is_new && !is_leaving).then(|| target.collect()),
        }
    }
}

/// The transcript line for a request to the group coordinator.
pub(super) fn describe(broker: NodeId, request: &Request) -> Option<Line> {
    let line = |lane, text: String| Line::new(lane, format!("{text} at broker {broker}"));
    let heartbeat = |text, is_routine| Line {
        is_routine,
        ..line("heartbeats", text)
    };
    Some(match request {
        Request::JoinGroup(join) => {
            let subscription = Subscription::decode(&join.protocols[0].1).expect("a consumer's subscription is valid");
            let protocols: Vec<String> = join.protocols.iter().map(|(name, _)| name.to_string()).collect();
            let (member, owned) = (
                join.member.as_ref().map_or("nobody", |id| &id.0),
                indexes(&subscription.owned),
            );
            let (protocols, generation) = (protocols.join(","), subscription.generation);
            line(
                "group",
                format!("JoinGroup as {member} with {protocols}, owning {owned:?} in generation {generation}"),
            )
        }
        Request::SyncGroup(sync) => {
            let of = |(member, bytes): &(MemberId, Bytes)| {
                let assignment = Assignment::decode(bytes).expect("a leader's assignment is valid");
                (member.to_string(), indexes(&assignment.partitions))
            };
            let assignments: BTreeMap<_, _> = sync.assignments.iter().map(of).collect();
            line("group", format!("SyncGroup {} {assignments:?}", sync.generation))
        }
        Request::Heartbeat(request) => heartbeat(format!("Heartbeat {}", request.generation), true),
        Request::LeaveGroup(_) => line("group", "LeaveGroup".to_owned()),
        // The coordinator ignores the other fields when a member leaves.
        Request::ConsumerGroupHeartbeat(request) if request.member_epoch < GroupEpoch::ZERO => {
            heartbeat(format!("ConsumerGroupHeartbeat {}", request.member_epoch), false)
        }
        Request::ConsumerGroupHeartbeat(request) => {
            let mut text = format!("ConsumerGroupHeartbeat {}", request.member_epoch);
            text.extend(request.subscribed_topics.as_ref().map(|_| " with topics"));
            text.extend(
                request
                    .owned
                    .as_ref()
                    .map(|owned| format!(" owning {:?}", sorted(owned))),
            );
            let is_routine = request.member_epoch > GroupEpoch::ZERO && request.owned.is_none();
            heartbeat(text, is_routine && request.subscribed_topics.is_none())
        }
        Request::OffsetCommit(commit) => {
            let of = |(id, stored): &(TopicPartition, OffsetAndMetadata)| {
                (id.partition.0, (stored.offset.0, show(stored.leader_epoch)))
            };
            let offsets: BTreeMap<_, _> = commit.partitions.iter().map(of).collect();
            line(
                "group",
                format!(
                    "OffsetCommit {offsets:?} in generation {}",
                    commit.generation_id_or_member_epoch
                ),
            )
        }
        Request::OffsetFetch(fetch) => line(
            "offsets",
            format!(
                "OffsetFetch {:?}",
                sorted(fetch.partitions.as_deref().unwrap_or_default())
            ),
        ),
        _ => return None,
    })
}

fn sorted(partitions: &[TopicPartition]) -> Vec<i32> {
    let mut indexes: Vec<i32> = partitions.iter().map(|id| id.partition.0).collect();
    indexes.sort_unstable();
    indexes
}

fn indexes(topics: &[(TopicName, Vec<PartitionIndex>)]) -> Vec<i32> {
    let mut indexes: Vec<i32> = topics.iter().flat_map(|(_, of)| of).map(|index| index.0).collect();
    indexes.sort_unstable();
    indexes
}
