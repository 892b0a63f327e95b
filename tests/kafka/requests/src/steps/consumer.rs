//! ConsumerGroupHeartbeat and ConsumerGroupDescribe (KIP-848).

use kafka_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use kafka_protocol::messages::{self as kafka, ApiKey};
use serde_json::Value;

use super::classic::TIMEOUT_MS;
use super::{group, groups};
use crate::cluster::text;
use crate::dice::Dice;
use crate::run::{GROUPS, Member, Run};
use crate::tree::{int, items, string};

fn owned(assignment: &Value) -> Vec<TopicPartitions> {
    let topics = items(&assignment["topic_partitions"]).iter().map(|topic| {
        let mut partitions: Vec<i32> = items(&topic["partitions"]).iter().map(int).collect();
        partitions.sort_unstable();
        let id = string(&topic["topic_id"]).parse().unwrap_or_default();
        TopicPartitions::default().with_topic_id(id).with_partitions(partitions)
    });
    topics.collect()
}

/// Sends a ConsumerGroupHeartbeat, usually the one that a real client would send next.
pub(super) fn heartbeat(run: &mut Run<'_>, dice: &Dice) {
    let (version, (to, group)) = (run.version(dice, ApiKey::ConsumerGroupHeartbeat), group(dice));
    let index = dice.below(run.consumers.len());
    let member = &run.consumers[index];
    // With several members, the assignment could depend on ids that the cluster chose: the uniform assignor breaks ties
    // by their hashes, and the range assignor sorts members by id.
    let is_alone = run.consumers.len() + run.classic.len() == 1;
    let epoch = match member.epoch {
        ..=0 => dice.mostly(0, 8, &[1, -1, -2, -3]),
        epoch => dice.mostly(epoch, 22, &[0, 0, epoch - 1, epoch - 1, epoch + 1, -1, -1, -2, -2]),
    };
    let id = match member.id.as_str() {
        "" if is_alone && version == 0 && group == GROUPS[0] && dice.percent(50) => String::new(),
        // The `~` makes this id sort after any id that a coordinator generates.
        "" => format!("~member-{index}-{}", dice.below(3)),
        id => id.to_owned(),
    };
    let instance = match member.id.is_empty() && member.instance.is_none() {
        true => dice
            .percent(35)
            .then(|| text(format!("consumer-{}", dice.mostly(index, 20, &[0])))),
        false => member.instance.clone(),
    };
    let is_full = epoch == 0 || dice.percent(15);
    let topics = dice.mostly::<&[&str]>(&["a"], 25, &[&["a", "b"], &["missing"], &[]]);
    let assignors: &[Option<&str>] = if is_alone {
        &[None, Some("uniform"), Some("range")]
    } else {
        &[Some("range")]
    };
    let mut request = kafka::ConsumerGroupHeartbeatRequest::default()
        .with_group_id(run.name(group))
        .with_member_id(text(&id))
        .with_member_epoch(epoch)
        .with_instance_id(instance.filter(|_| is_full || dice.percent(80)))
        .with_rebalance_timeout_ms(if is_full { TIMEOUT_MS } else { -1 })
        .with_subscribed_topic_names(is_full.then(|| topics.iter().map(|name| run.name(name)).collect()))
        .with_server_assignor(dice.pick(assignors).filter(|_| is_full).map(text))
        .with_topic_partitions(match epoch {
            0 => Some(Vec::new()),
            _ => dice
                .percent(75)
                .then(|| dice.mostly(owned(&member.assigned), 10, &[Vec::new()])),
        });
    match dice.below(70) {
        0 if version > 0 || epoch != 0 => request.member_id = text(""),
        1 if epoch != 0 => request.member_id = text("stranger"),
        2 => request.instance_id = Some(text("")),
        3 => request.rack_id = Some(text("")),
        4 => request.rebalance_timeout_ms = -1,
        5 => request.subscribed_topic_names = None,
        6 => request.server_assignor = Some(text("sticky")),
        7 => request.topic_partitions = None,
        8 if version > 0 => request.subscribed_topic_regex = Some(text("(")),
        9 if version > 0 => request.subscribed_topic_regex = Some(text("")),
        10 if epoch != 0 => request.instance_id = Some(text("consumer-0")),
        _ => {}
    }
    let response = run.call(to, version, &request);
    if request.member_id.is_empty() {
        run.symbols.learn("member", &response["member_id"]);
        if version == 0 && epoch == -2 {
            run.accept("unusual-requests", "error_code");
        }
    }
    if group != GROUPS[0] || response["error_code"] != 0 {
        return;
    }
    let member = &mut run.consumers[index];
    if epoch == 0 {
        member.instance = request.instance_id;
    }
    if epoch < 0 {
        let instance = member.instance.take();
        *member = Member {
            instance,
            ..Member::default()
        };
        return;
    }
    (member.id, member.epoch) = (string(&response["member_id"]), int(&response["member_epoch"]));
    if !response["assignment"].is_null() {
        member.assigned = response["assignment"].clone();
        run.symbols.sort_topics(&mut member.assigned["topic_partitions"]);
    }
}

pub(super) fn describe(run: &mut Run<'_>, dice: &Dice) {
    let (version, (to, ids)) = (
        run.version(dice, ApiKey::ConsumerGroupDescribe),
        groups::several(run, dice),
    );
    let request = kafka::ConsumerGroupDescribeRequest::default().with_group_ids(ids);
    run.call(
        to,
        version,
        &request.with_include_authorized_operations(dice.percent(30)),
    );
}
