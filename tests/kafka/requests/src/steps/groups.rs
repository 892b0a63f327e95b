//! Committed offsets, and finding, describing, listing and deleting groups.

use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use kafka_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use kafka_protocol::messages::{self as kafka, ApiKey, GroupId};
use kafka_protocol::protocol::StrBytes;

use super::{any_broker, classic, group};
use crate::cluster::{TRANSACTION_KEY, text};
use crate::dice::Dice;
use crate::run::{GROUPS, Member, NEIGHBOUR, Run, TRANSACTIONS, To};

/// Picks one or two groups that share a coordinator.
pub(super) fn several(run: &Run<'_>, dice: &Dice) -> (To, Vec<GroupId>) {
    let (to, first) = group(dice);
    let second = (!first.is_empty() && dice.percent(30)).then(|| dice.mostly(GROUPS[1], 15, &GROUPS));
    (to, [first].into_iter().chain(second).map(|id| run.name(id)).collect())
}

/// Picks the identity for an offset commit: a group member, or a client that assigns partitions manually.
pub(super) fn committer(run: &Run<'_>, dice: &Dice) -> (StrBytes, Option<StrBytes>, i32) {
    let members: Vec<&Member> = run
        .classic
        .iter()
        .chain(&run.consumers)
        .filter(|of| !of.id.is_empty())
        .collect();
    match members.is_empty() || dice.percent(20) {
        true => classic::identity(
            dice,
            &Member {
                epoch: -1,
                ..Member::default()
            },
        ),
        false => classic::identity(dice, dice.pick(&members)),
    }
}

pub(super) fn commit(run: &mut Run<'_>, dice: &Dice) {
    let version = run.version(dice, ApiKey::OffsetCommit);
    // Avoid the empty group id, since all sequences would share that group.
    let (to, group) = Some(group(dice))
        .filter(|(_, id)| !id.is_empty())
        .unwrap_or((To::Coordinator, GROUPS[1]));
    let (id, instance, epoch) = committer(run, dice);
    let is_consumer = group == GROUPS[0] && !id.is_empty() && run.consumers.iter().any(|member| member.id == *id);
    let version = if is_consumer {
        dice.mostly(9, 3, &[version])
    } else {
        version
    };
    let partition = |index: &i32| {
        let metadata = dice.mostly(
            Some(String::new()),
            40,
            &[None, Some("note".into()), Some("note".into()), Some("x".repeat(4_097))],
        );
        OffsetCommitRequestPartition::default()
            .with_partition_index(*index)
            .with_committed_offset(dice.mostly(dice.below(100) as i64, 10, &[-1, -5]))
            .with_committed_leader_epoch(if version >= 6 { dice.pick(&[-1, 0, 3]) } else { -1 })
            .with_committed_metadata(metadata.map(text))
    };
    let topics = run.distinct_partitions(dice).1.into_iter().map(|(name, indexes)| {
        let topic = OffsetCommitRequestTopic::default().with_name(run.name(name));
        topic.with_partitions(indexes.iter().map(partition).collect())
    });
    let request = kafka::OffsetCommitRequest::default()
        .with_group_id(run.name(group))
        .with_member_id(id)
        .with_group_instance_id(instance.filter(|_| version >= 7))
        .with_generation_id_or_member_epoch(epoch)
        .with_topics(topics.collect());
    run.call(to, version, &request);
    if epoch < 0 {
        reveal_new_group(run);
    }
}

/// Forces a write on the coordinator. For a commit without a member, Kafka creates the group even if no offset is
/// valid, but that group becomes visible only after the coordinator's next write.
pub(super) fn reveal_new_group(run: &mut Run<'_>) {
    let partition = OffsetCommitRequestPartition::default();
    let topic = OffsetCommitRequestTopic::default().with_name(run.cluster.marker_topic());
    let write = kafka::OffsetCommitRequest::default()
        .with_group_id(run.name(NEIGHBOUR))
        .with_topics(vec![topic.with_partitions(vec![partition])]);
    run.connection(To::Coordinator).call(8, &write);
}

pub(super) fn fetch_offsets(run: &mut Run<'_>, dice: &Dice) {
    let (version, (to, ids)) = (run.version(dice, ApiKey::OffsetFetch), several(run, dice));
    let topics = (version < 2 || dice.percent(65)).then(|| run.partitions(dice).1);
    let mut request = kafka::OffsetFetchRequest::default().with_require_stable(version >= 7 && dice.percent(50));
    if version < 8 {
        let topic = |(name, all)| {
            OffsetFetchRequestTopic::default()
                .with_name(run.name(name))
                .with_partition_indexes(all)
        };
        request.group_id = ids[0].clone();
        request.topics = topics.map(|topics| topics.into_iter().map(topic).collect());
    } else {
        let topic = |(name, all)| {
            OffsetFetchRequestTopics::default()
                .with_name(run.name(name))
                .with_partition_indexes(all)
        };
        let topics = topics.map(|topics| topics.into_iter().map(topic).collect());
        let mut group = OffsetFetchRequestGroup::default().with_topics(topics);
        if version >= 9 && dice.percent(70) {
            let (id, _, epoch) = committer(run, dice);
            group = group.with_member_id(Some(id)).with_member_epoch(epoch);
        }
        request.groups = ids.into_iter().map(|id| group.clone().with_group_id(id)).collect();
    }
    run.call(to, version, &request);
    if matches!(&request.groups[..], [one, other] if one == other) {
        run.accept("unusual-requests", "");
    }
}

pub(super) fn delete_offsets(run: &mut Run<'_>, dice: &Dice) {
    let (version, (to, group)) = (run.version(dice, ApiKey::OffsetDelete), group(dice));
    let partition = |index| OffsetDeleteRequestPartition::default().with_partition_index(index);
    let topics = run.partitions(dice).1.into_iter().map(|(name, indexes)| {
        let topic = OffsetDeleteRequestTopic::default().with_name(run.name(name));
        topic.with_partitions(indexes.into_iter().map(partition).collect())
    });
    let request = kafka::OffsetDeleteRequest::default().with_group_id(run.name(group));
    run.call(to, version, &request.with_topics(topics.collect()));
    if group == GROUPS[0] && classic::is_preparing(run) {
        run.diverge("offset-delete-in-rebalance");
    }
}

pub(super) fn find_coordinator(run: &mut Run<'_>, dice: &Dice) {
    let version = run.version(dice, ApiKey::FindCoordinator);
    let kind = if version > 0 {
        dice.mostly(0, 45, &[1, 1, 1, 2, 3])
    } else {
        0
    };
    let keys: &[&str] = if kind == TRANSACTION_KEY {
        &TRANSACTIONS
    } else {
        &GROUPS
    };
    let keys = dice.few(|| run.name::<StrBytes>(dice.pick(keys)));
    let request = kafka::FindCoordinatorRequest::default().with_key_type(kind);
    let request = match version {
        4.. => request.with_coordinator_keys(dice.mostly(keys, 5, &[Vec::new()])),
        _ => request.with_key(keys[0].clone()),
    };
    run.call(any_broker(dice), version, &request);
}

pub(super) fn describe(run: &mut Run<'_>, dice: &Dice) {
    let (version, (to, ids)) = (run.version(dice, ApiKey::DescribeGroups), several(run, dice));
    let request = kafka::DescribeGroupsRequest::default().with_groups(ids);
    run.call(
        to,
        version,
        &request.with_include_authorized_operations(version >= 3 && dice.percent(30)),
    );
}

pub(super) fn list(run: &mut Run<'_>, dice: &Dice) {
    let version = run.version(dice, ApiKey::ListGroups);
    let filter = |since, words: &[&str]| match version >= since && dice.percent(50) {
        true => dice.few(|| text(dice.pick(words))),
        false => Vec::new(),
    };
    let request = kafka::ListGroupsRequest::default()
        .with_states_filter(filter(
            4,
            &[
                "Stable",
                "empty",
                " Empty ",
                "CompletingRebalance",
                "Reconciling",
                "other",
            ],
        ))
        .with_types_filter(filter(5, &["classic", "Consumer", " classic", "share", "other"]));
    run.call(
        dice.mostly(To::Coordinator, 10, &[To::NotCoordinator]),
        version,
        &request,
    );
    run.ignore_others("groups", "group_id");
}

pub(super) fn delete(run: &mut Run<'_>, dice: &Dice) {
    let (version, (to, ids)) = (run.version(dice, ApiKey::DeleteGroups), several(run, dice));
    run.call(
        to,
        version,
        &kafka::DeleteGroupsRequest::default().with_groups_names(ids),
    );
}
