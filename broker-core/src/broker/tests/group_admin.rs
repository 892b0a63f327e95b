//! Admin operations on groups: listing, describing and deleting groups and their offsets.

use alloc::string::{String, ToString};

use super::members::{Member, with_coordinator};
use super::*;
use crate::protocol::consumer_protocol::Subscription;
use crate::protocol::{
    DeleteGroupsRequest, DescribeGroupsRequest, DescribeGroupsResponse, GroupDescription, ListGroupsRequest,
    MemberDetails, OffsetDeleteRequest,
};

const GROUP: &str = "workers";

fn deletion(group: &str) -> DeleteGroupsRequest {
    DeleteGroupsRequest { group: group.into() }
}

fn offset_deletion(partition: TopicPartition) -> OffsetDeleteRequest {
    OffsetDeleteRequest {
        group: GROUP.into(),
        partitions: [partition].into(),
    }
}

impl Cluster {
    fn group(&mut self, at: u32, group: &str) -> Result<GroupDescription, ErrorCode> {
        let body =
            DescribeGroupsResponse::try_from(self.request(at, DescribeGroupsRequest { group: group.into() })).unwrap();
        body.group.map(|group| *group)
    }

    fn list(&mut self, at: u32) -> Result<Vec<(String, &'static str)>, ErrorCode> {
        match self.request(at, ListGroupsRequest) {
            Response::ListGroups(body) if !body.error.is_ok() => Err(body.error),
            Response::ListGroups(body) => Ok(body.groups.iter().map(|it| (it.id.to_string(), it.state)).collect()),
            other => panic!("{other:?}"),
        }
    }

    /// Joins the group as its only member, using the consumer protocol.
    fn join_consumer(&mut self, at: u32) -> Member {
        let (id, epoch) = ("a".into(), GroupEpoch::ZERO);
        let mut member = Member { id, epoch };
        member.epoch = self.consumer_heartbeat(at, &member, &[]).member_epoch;
        member
    }
}

#[test]
fn only_its_coordinator_knows_a_group() {
    let (mut cluster, orders, coordinator) = with_coordinator(Quirks::default());
    assert_eq!(
        cluster.group(coordinator, GROUP).unwrap_err(),
        ErrorCode::GroupIdNotFound
    );
    assert_eq!(
        cluster.outcome(coordinator, deletion(GROUP)),
        ErrorCode::GroupIdNotFound
    );
    assert_eq!(
        cluster.outcome(coordinator, offset_deletion(orders)),
        ErrorCode::GroupIdNotFound
    );
    assert_eq!(cluster.commit(coordinator, GROUP, orders, 7), ErrorCode::None);
    assert_eq!(cluster.list(coordinator), Ok([(GROUP.into(), "Empty")].into()));
    assert_eq!(cluster.group(coordinator, GROUP).unwrap().protocol_type, "");
    for other in BROKERS.into_iter().filter(|other| *other != coordinator) {
        assert_eq!(cluster.list(other), Ok(Vec::new()));
        assert_eq!(cluster.group(other, GROUP).unwrap_err(), ErrorCode::NotCoordinator);
        assert_eq!(cluster.outcome(other, deletion(GROUP)), ErrorCode::NotCoordinator);
    }
}

#[test]
fn a_classic_group_is_described_before_and_after_a_failover() {
    let (mut cluster, _, mut coordinator) = with_coordinator(Quirks::default());
    let member = cluster.join_classic(coordinator);
    for has_failed_over in [false, true] {
        if has_failed_over {
            coordinator = cluster.fail_over(coordinator);
            assert_eq!(cluster.heartbeat(coordinator, &member), ErrorCode::None);
        }
        let group = cluster.group(coordinator, GROUP).unwrap();
        assert_eq!((group.state, &*group.protocol_type), ("Stable", "consumer"));
        assert_eq!((group.assignor, group.epochs), (Some("range".into()), None));
        let [described] = &group.members[..] else {
            panic!("{:?}", group.members)
        };
        assert_eq!((&described.id, &described.client), (&member.id, &Some("app".into())));
        let MemberDetails::Classic { metadata, assignment } = &described.state else {
            panic!("{described:?}")
        };
        assert_eq!(Subscription::decode(metadata).unwrap().topics, ["orders".into()]);
        assert!(!assignment.is_empty());
    }
}

#[test]
fn a_consumer_group_is_described_with_its_epochs_and_assignment() {
    let (mut cluster, orders, coordinator) = with_coordinator(Quirks::default());
    let member = cluster.join_consumer(coordinator);
    let group = cluster.group(coordinator, GROUP).unwrap();
    assert_eq!(
        (group.state, group.epochs),
        ("Stable", Some((member.epoch, member.epoch)))
    );
    assert_eq!(group.members[0].client, Some("app".into()));
    let MemberDetails::Consumer { assigned, target, .. } = &group.members[0].state else {
        panic!("{group:?}")
    };
    assert_eq!((&assigned[..], &target[..]), (&[orders][..], &[orders][..]));
}

#[test]
fn members_protect_their_group_and_the_offsets_of_their_topics() {
    for is_classic in [true, false] {
        let (mut cluster, orders, coordinator) = with_coordinator(Quirks::default());
        let payments = cluster.create_topic("payments");
        for partition in [orders, payments] {
            assert_eq!(cluster.commit(coordinator, GROUP, partition, 7), ErrorCode::None);
        }
        match is_classic {
            true => cluster.join_classic(coordinator),
            false => cluster.join_consumer(coordinator),
        };
        assert_eq!(cluster.outcome(coordinator, deletion(GROUP)), ErrorCode::NonEmptyGroup);
        assert_eq!(
            cluster.outcome(coordinator, offset_deletion(orders)),
            ErrorCode::GroupSubscribedToTopic
        );
        assert_eq!(cluster.outcome(coordinator, offset_deletion(payments)), ErrorCode::None);

        let next = cluster.fail_over(coordinator);
        assert_eq!(cluster.fetch(next, GROUP, orders), Ok(Some(7)));
        assert_eq!(cluster.fetch(next, GROUP, payments), Ok(None));
    }
}

#[test]
fn a_deleted_group_stays_deleted_after_a_failover() {
    for is_classic in [true, false] {
        let (mut cluster, orders, coordinator) = with_coordinator(Quirks::default());
        assert_eq!(cluster.commit(coordinator, GROUP, orders, 7), ErrorCode::None);
        match is_classic {
            true => cluster.join_classic(coordinator),
            false => cluster.join_consumer(coordinator),
        };
        // Let the member's session expire.
        cluster.pass(60 * SECOND);
        assert_eq!(cluster.list(coordinator), Ok([(GROUP.into(), "Empty")].into()));
        assert_eq!(cluster.outcome(coordinator, deletion(GROUP)), ErrorCode::None);
        assert_eq!(cluster.list(coordinator), Ok(Vec::new()));

        let next = cluster.fail_over(coordinator);
        assert_eq!(cluster.list(next), Ok(Vec::new()));
        assert_eq!(cluster.fetch(next, GROUP, orders), Ok(None));
        assert_eq!(cluster.join_classic(next).epoch, GroupEpoch(1));
    }
}

#[test]
fn a_deletion_that_is_not_replicated_is_not_acknowledged() {
    let (mut cluster, orders, coordinator) = with_coordinator(Quirks::default());
    assert_eq!(cluster.commit(coordinator, GROUP, orders, 7), ErrorCode::None);
    cluster.isolate(coordinator);
    cluster.cut.retain(|(from, to)| *from != CLIENT.0 && *to != CLIENT.0);
    assert_eq!(
        cluster.outcome(coordinator, deletion(GROUP)),
        ErrorCode::CoordinatorNotAvailable
    );
    let next = cluster.fail_over(coordinator);
    assert_eq!(cluster.fetch(next, GROUP, orders), Ok(Some(7)));
}

#[test]
fn a_coordinator_that_is_loading_tells_administrators_to_retry() {
    let (mut cluster, orders, coordinator) = with_coordinator(Quirks::default());
    assert_eq!(cluster.commit(coordinator, GROUP, orders, 7), ErrorCode::None);
    cluster.stuck.extend(BROKERS);
    let next = cluster.fail_over(coordinator);
    let loading = ErrorCode::CoordinatorLoadInProgress;
    assert_eq!(cluster.list(next), Err(loading));
    assert_eq!(cluster.group(next, GROUP).unwrap_err(), loading);
    assert_eq!(cluster.outcome(next, deletion(GROUP)), loading);
    assert_eq!(cluster.outcome(next, offset_deletion(orders)), loading);
}

#[test]
fn a_compressed_offsets_topic_is_loaded() {
    let (mut cluster, orders, coordinator) = with_coordinator(Quirks::default());
    cluster.set(1, TopicName::CONSUMER_OFFSETS, "compression.type", "gzip");
    assert_eq!(cluster.commit(coordinator, GROUP, orders, 7), ErrorCode::None);
    let next = cluster.fail_over(coordinator);
    assert_eq!(cluster.fetch(next, GROUP, orders), Ok(Some(7)));
}
