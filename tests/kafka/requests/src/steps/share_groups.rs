//! The membership and the offsets of a share group (KIP-932).

use kafka_protocol::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use kafka_protocol::messages::delete_share_group_offsets_request::DeleteShareGroupOffsetsRequestTopic;
use kafka_protocol::messages::{self as kafka, ApiKey};
use wire::messages::{DescribeShareGroupOffsetsRequest, RequestedGroup, RequestedTopic};

use super::{Partitions, group, groups};
use crate::cluster::{text, wait_for};
use crate::dice::Dice;
use crate::run::{GROUPS, Run, To};
use crate::tree::{int, items};

/// Sends a ShareGroupHeartbeat, usually the one that the group's only member would send next.
pub(super) fn heartbeat(run: &mut Run<'_>, dice: &Dice) {
    let (to, group) = group(dice);
    let epoch = match run.share_epoch {
        ..=0 => dice.mostly(0, 10, &[1, -1, -2]),
        epoch => dice.mostly(epoch, 35, &[0, epoch - 1, epoch + 1, -1, -1, -1]),
    };
    let topics = dice.mostly::<&[&str]>(&["a"], 30, &[&["a", "b"], &["b"], &["missing"], &[]]);
    let is_full = epoch == 0 || dice.percent(20);
    let mut request = kafka::ShareGroupHeartbeatRequest::default()
        .with_group_id(run.name(group))
        .with_member_id(text("member"))
        .with_member_epoch(epoch)
        .with_subscribed_topic_names(is_full.then(|| topics.iter().map(|name| run.name(name)).collect()));
    match dice.below(40) {
        0 => request.member_id = text(""),
        1 if epoch != 0 => request.member_id = text("stranger"),
        2 => request.rack_id = Some(text("")),
        3 => request.subscribed_topic_names = None,
        _ => {}
    }
    let version = run.version(dice, ApiKey::ShareGroupHeartbeat);
    let response = run.call(to, version, &request);
    if response["error_code"] == 0 {
        await_initialization(run, group);
        if group == GROUPS[0] {
            run.share_epoch = int(&response["member_epoch"]);
        }
    }
}

/// Waits for the state of the subscribed partitions, which the coordinator creates only after it has responded.
fn await_initialization(run: &mut Run<'_>, group: &str) {
    let request = kafka::ShareGroupDescribeRequest::default().with_group_ids(vec![run.name(group)]);
    let described = run.connection(To::Coordinator).call(1, &request);
    let subscribed = items(&described["groups"][0]["members"][0]["subscribed_topic_names"]);
    let request = DescribeShareGroupOffsetsRequest {
        groups: vec![RequestedGroup {
            group_id: run.name(group),
            topics: None,
        }],
    };
    wait_for("the state of share partitions", || {
        let response = run.connection(To::Coordinator).call(0, &request);
        let stored = items(&response["groups"][0]["topics"]);
        let is_complete = run.topics.iter().all(|(name, topic)| {
            let name = format!("{}{name}", run.symbols.prefix);
            let found = stored.iter().find(|stored| stored["topic_name"] == name);
            !subscribed.contains(&name.into())
                || found.is_some_and(|found| items(&found["partitions"]).len() == topic.replicas.len())
        });
        is_complete.then_some(())
    });
}

pub(super) fn describe(run: &mut Run<'_>, dice: &Dice) {
    let version = run.version(dice, ApiKey::ShareGroupDescribe);
    let (to, ids) = groups::several(run, dice);
    let request = kafka::ShareGroupDescribeRequest::default()
        .with_group_ids(ids)
        .with_include_authorized_operations(dice.percent(30));
    run.call(to, version, &request);
}

/// Picks distinct partitions without negative indexes, on which Kafka fails (`unusual-requests` in `docs/kafka.md`).
fn partitions(run: &Run<'_>, dice: &Dice) -> Partitions {
    let (_, mut topics) = run.distinct_partitions(dice);
    for index in topics
        .iter_mut()
        .flat_map(|(_, indexes)| indexes)
        .filter(|index| **index < 0)
    {
        *index = 8;
    }
    topics
}

pub(super) fn describe_offsets(run: &mut Run<'_>, dice: &Dice) {
    let version = run.version(dice, ApiKey::DescribeShareGroupOffsets);
    let (to, group) = group(dice);
    let topics = partitions(run, dice);
    let topics = topics.into_iter().map(|(name, partitions)| RequestedTopic {
        topic_name: run.name(name),
        partitions,
    });
    let groups = vec![RequestedGroup {
        group_id: run.name(group),
        topics: (dice.percent(50) && !group.is_empty()).then(|| topics.collect()),
    }];
    run.call(to, version, &DescribeShareGroupOffsetsRequest { groups });
}

pub(super) fn alter_offsets(run: &mut Run<'_>, dice: &Dice) {
    let topics = partitions(run, dice);
    set_offsets(run, group(dice), &topics, dice.pick(&[0, 0, 1, 5]));
}

pub(super) fn set_offsets(run: &mut Run<'_>, (to, group): (To, &str), topics: &Partitions, offset: i64) {
    let partition = |index: &i32| {
        AlterShareGroupOffsetsRequestPartition::default()
            .with_partition_index(*index)
            .with_start_offset(offset)
    };
    let topics = topics.iter().map(|(name, indexes)| {
        AlterShareGroupOffsetsRequestTopic::default()
            .with_topic_name(run.name(name))
            .with_partitions(indexes.iter().map(partition).collect())
    });
    let request = kafka::AlterShareGroupOffsetsRequest::default()
        .with_group_id(run.name(group))
        .with_topics(topics.collect());
    run.call(to, 0, &request);
}

pub(super) fn delete_offsets(run: &mut Run<'_>, dice: &Dice) {
    let (to, group) = group(dice);
    let (_, topics) = run.partitions(dice);
    let topics = topics
        .iter()
        .map(|(name, _)| DeleteShareGroupOffsetsRequestTopic::default().with_topic_name(run.name(name)));
    let request = kafka::DeleteShareGroupOffsetsRequest::default()
        .with_group_id(run.name(group))
        .with_topics(topics.collect());
    run.call(to, 0, &request);
}

/// Sends an OffsetCommit, which share groups do not support.
pub(super) fn commit(run: &mut Run<'_>, dice: &Dice) {
    groups::commit(run, dice);
    if run.last().version < 9 {
        run.accept("commit-to-share-group", "error_code");
    }
}
