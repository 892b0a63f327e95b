//! Members of both protocols, through a failover of their coordinator.

use super::*;
use crate::fixtures;
use crate::protocol::consumer_protocol::Assignment;
use crate::protocol::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, HeartbeatResponse, JoinGroupRequest,
    JoinGroupResponse, SyncGroupResponse,
};
use crate::types::{AssignorName, MemberId, PartitionIndex};

const GROUP: &str = "workers";
const SESSION: Duration = Duration::from_secs(20);

pub(super) struct Member {
    pub id: MemberId,
    pub epoch: GroupEpoch,
}

impl Member {
    fn commit(&self, partition: TopicPartition, offset: i64) -> OffsetCommitRequest {
        OffsetCommitRequest {
            generation_id_or_member_epoch: self.epoch,
            member: Some(self.id.clone()),
            ..commit_of(GROUP, partition, offset)
        }
    }
}

impl Cluster {
    fn commit_as(&mut self, to: u32, member: &Member, partition: TopicPartition, offset: i64) -> ErrorCode {
        let body = OffsetCommitResponse::try_from(self.request(to, member.commit(partition, offset))).unwrap();
        body.partitions[0].1
    }

    pub(super) fn join(&mut self, to: u32, member: Option<MemberId>) -> JoinGroupResponse {
        let subscription = fixtures::subscription([TopicName::from("orders")].into());
        let request = JoinGroupRequest {
            member,
            ..fixtures::join_group(
                GroupId::from(GROUP),
                SESSION,
                SESSION,
                [(AssignorName::from("range"), subscription.encode())].into(),
            )
        };
        JoinGroupResponse::try_from(self.request(to, request)).unwrap()
    }

    /// Joins the classic group as its only member, and assigns itself all partitions.
    pub(super) fn join_classic(&mut self, to: u32) -> Member {
        let first = self.join(to, None);
        assert_eq!(first.error, ErrorCode::MemberIdRequired);
        let joined = self.join(to, first.member);
        assert_eq!(joined.error, ErrorCode::None);
        assert_eq!(joined.leader, joined.member);
        let id = joined.member.expect("it has an id by now");
        let assignment = Assignment {
            partitions: [(TopicName::from("orders"), [PartitionIndex(0)].into())].into(),
        };
        let request = fixtures::sync_group(
            GroupId::from(GROUP),
            joined.generation,
            id.clone(),
            [(id.clone(), assignment.encode())].into(),
        );
        let Response::SyncGroup(SyncGroupResponse { error, .. }) = self.request(to, request) else {
            panic!("another answer")
        };
        assert_eq!(error, ErrorCode::None);
        let epoch = joined.generation;
        Member { id, epoch }
    }

    pub(super) fn heartbeat(&mut self, to: u32, member: &Member) -> ErrorCode {
        let request = fixtures::heartbeat(GroupId::from(GROUP), member.epoch, member.id.clone(), None);
        let body = HeartbeatResponse::try_from(self.request(to, request)).unwrap();
        body.error
    }

    /// Sends a consumer protocol heartbeat that reports the partitions in `owned`.
    pub(super) fn consumer_heartbeat(
        &mut self,
        to: u32,
        member: &Member,
        owned: &[TopicPartition],
    ) -> ConsumerGroupHeartbeatResponse {
        let joins = member.epoch == GroupEpoch::ZERO;
        let request = ConsumerGroupHeartbeatRequest {
            rebalance_timeout: joins.then_some(SESSION),
            subscribed_topics: joins.then(|| [TopicName::from("orders")].into()),
            owned: Some(owned.to_vec()),
            ..fixtures::consumer_heartbeat(GroupId::from(GROUP), member.id.clone(), member.epoch)
        };
        ConsumerGroupHeartbeatResponse::try_from(self.request(to, request)).unwrap()
    }

    /// Kills the coordinator, and returns the new coordinator once it has loaded the group.
    pub(super) fn fail_over(&mut self, coordinator: u32) -> u32 {
        self.kill(coordinator);
        let through = BROKERS
            .into_iter()
            .find(|id| *id != coordinator)
            .expect("there are three");
        let next = self.find(through, GROUP, Some(coordinator));
        self.pass(SECOND);
        next
    }
}

pub(super) fn with_coordinator(quirks: Quirks) -> (Cluster, TopicPartition, u32) {
    let mut cluster = Cluster::new(quirks);
    let partition = cluster.create_topic("orders");
    let coordinator = cluster.find(1, GROUP, None);
    cluster.pass(SECOND);
    (cluster, partition, coordinator)
}

#[test]
fn a_classic_member_stays_one_when_its_coordinator_dies() {
    let (mut cluster, partition, first) = with_coordinator(Quirks::default());
    let member = cluster.join_classic(first);
    assert_eq!(cluster.commit_as(first, &member, partition, 3), ErrorCode::None);
    assert_eq!(
        cluster.commit(first, GROUP, partition, 4),
        ErrorCode::UnknownMemberId,
        "the group is not empty"
    );

    let second = cluster.fail_over(first);
    assert_eq!(cluster.heartbeat(second, &member), ErrorCode::None);
    assert_eq!(cluster.commit_as(second, &member, partition, 5), ErrorCode::None);
    let early = Member {
        epoch: GroupEpoch(member.epoch.0 - 1),
        id: member.id.clone(),
    };
    assert_eq!(
        cluster.commit_as(second, &early, partition, 6),
        ErrorCode::IllegalGeneration
    );

    // After its session timeout the member is removed. The group is then empty, so non-members may commit.
    cluster.pass(SESSION + SECOND);
    assert_eq!(cluster.heartbeat(second, &member), ErrorCode::UnknownMemberId);
    assert_eq!(
        cluster.commit_as(second, &member, partition, 7),
        ErrorCode::UnknownMemberId
    );
    assert_eq!(cluster.fetch(second, GROUP, partition), Ok(Some(5)));
    assert_eq!(cluster.commit(second, GROUP, partition, 8), ErrorCode::None);
}

#[test]
fn a_member_of_the_consumer_protocol_stays_one_when_its_coordinator_dies() {
    let (mut cluster, partition, first) = with_coordinator(Quirks::default());
    let mut member = Member {
        id: MemberId::from("m-1"),
        epoch: GroupEpoch::ZERO,
    };
    let joined = cluster.consumer_heartbeat(first, &member, &[]);
    assert_eq!(
        (joined.error, joined.assignment),
        (ErrorCode::None, Some([partition].into()))
    );
    member.epoch = joined.member_epoch;
    let settled = cluster.consumer_heartbeat(first, &member, &[partition]);
    assert_eq!((settled.error, settled.member_epoch), (ErrorCode::None, member.epoch));
    assert_eq!(cluster.commit_as(first, &member, partition, 3), ErrorCode::None);

    let second = cluster.fail_over(first);
    let kept = cluster.consumer_heartbeat(second, &member, &[partition]);
    assert_eq!((kept.error, kept.member_epoch), (ErrorCode::None, member.epoch));
    assert_eq!(cluster.commit_as(second, &member, partition, 5), ErrorCode::None);
    let early = Member {
        epoch: GroupEpoch(member.epoch.0 - 1),
        id: member.id.clone(),
    };
    assert_eq!(
        cluster.commit_as(second, &early, partition, 6),
        ErrorCode::StaleMemberEpoch
    );
    assert_eq!(cluster.commit(second, GROUP, partition, 6), ErrorCode::UnknownMemberId);
    assert_eq!(cluster.fetch(second, GROUP, partition), Ok(Some(5)));
}

/// Checks which commits from former members of a classic group are accepted, under Kafka's rule and under the two
/// quirks that break it.
#[test]
fn former_members_may_not_commit() {
    let zombie = Quirks {
        zombie_offset_commit: true,
        ..Quirks::default()
    };
    let relaxed = Quirks {
        relaxed_commit_check: true,
        ..Quirks::default()
    };
    let (none, unknown, illegal) = (
        ErrorCode::None,
        ErrorCode::UnknownMemberId,
        ErrorCode::IllegalGeneration,
    );
    for (row, quirks, expected) in [
        ("as it should be", Quirks::default(), [illegal, unknown, none]),
        ("zombies commit", zombie, [none, none, none]),
        ("any earlier generation commits", relaxed, [none, unknown, none]),
    ] {
        let (mut cluster, partition, coordinator) = with_coordinator(quirks);
        let member = cluster.join_classic(coordinator);
        let early = Member {
            epoch: GroupEpoch(member.epoch.0 - 1),
            id: member.id.clone(),
        };
        let stranger = Member {
            epoch: member.epoch,
            id: MemberId::from("stranger"),
        };
        let errors = [early, stranger, member].map(|member| cluster.commit_as(coordinator, &member, partition, 1));
        assert_eq!(errors, expected, "{row}");
    }
}

/// As in `GroupMetadataManager`, a member id is the client id (or a static member's instance id) plus a unique suffix.
#[test]
fn a_new_member_is_named_after_its_client() {
    let mut cluster = Cluster::new(Quirks::default());
    let coordinator = cluster.find(1, "workers", None);
    let response = cluster.join(coordinator, None);
    assert_eq!(response.error, ErrorCode::MemberIdRequired);
    let id = response.member.expect("an id to join with");
    assert!(id.0.starts_with("app-"), "{id}");
    let other = cluster.join(coordinator, None).member;
    assert!(other.is_some_and(|other| other != id && other.0.starts_with("app-")));
}
