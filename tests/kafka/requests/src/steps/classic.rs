//! JoinGroup, SyncGroup, Heartbeat and LeaveGroup.
//!
//! A JoinGroup may block until the other member joins. The sequence detects this without a timer, by polling
//! DescribeGroups until either the response arrives or the group is rebalancing.

use bytes::Bytes;
use kafka_protocol::messages::consumer_protocol_assignment::TopicPartition;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{self as kafka, ApiKey};
use kafka_protocol::protocol::{Encodable, StrBytes};
use serde_json::Value;

use super::group;
use crate::cluster::{frame, text, wait_for};
use crate::dice::Dice;
use crate::run::{GROUPS, Member, Run, To};
use crate::tree::{int, items, string};

/// Long enough that no timer expires while a sequence runs.
pub(super) const TIMEOUT_MS: i32 = 1_200_000;
const MEMBER_ID_REQUIRED: i32 = 79;
const PREPARING: &str = "PreparingRebalance";

/// The member id, instance id and epoch to send: usually the member's real ones, sometimes wrong ones.
pub(super) fn identity(dice: &Dice, member: &Member) -> (StrBytes, Option<StrBytes>, i32) {
    (
        text(dice.mostly(member.id.as_str(), 7, &["", "stranger"])),
        dice.mostly(
            member.instance.clone(),
            8,
            &[None, Some(text("instance-0")), Some(text("instance-9"))],
        ),
        dice.mostly(member.epoch, 12, &[member.epoch - 1, member.epoch + 1, -1]),
    )
}

/// The state of the group and the ids of its classic members.
fn describe(run: &mut Run<'_>) -> (String, Vec<String>) {
    await_commit(run);
    let request = kafka::DescribeGroupsRequest::default().with_groups(vec![run.name(GROUPS[0])]);
    let response = run.connection(To::Coordinator).call(5, &request);
    let mut members = items(&response["groups"][0]["members"]).to_vec();
    if !run.consumers.is_empty() && !run.is_kafka_3_9() {
        let request = kafka::ConsumerGroupDescribeRequest::default().with_group_ids(request.groups);
        let response = run.connection(To::Coordinator).call(1, &request);
        let all = items(&response["groups"][0]["members"]).iter();
        members.extend(all.filter(|member| member["member_type"] == 0).cloned());
    }
    let ids = members.iter().map(|member| &member["member_id"]);
    ids.clone().for_each(|id| run.symbols.learn("member", id));
    (string(&response["groups"][0]["group_state"]), ids.map(string).collect())
}

/// Whether the group is waiting for its members to rejoin.
pub(super) fn is_preparing(run: &mut Run<'_>) -> bool {
    let request = kafka::DescribeGroupsRequest::default().with_groups(vec![run.name(GROUPS[0])]);
    run.connection(To::Coordinator).call(5, &request)["groups"][0]["group_state"] == PREPARING
}

fn versioned(version: i16, message: &impl Encodable) -> Bytes {
    let mut bytes = version.to_be_bytes().to_vec();
    message
        .encode(&mut bytes, version)
        .expect("it has only fields of version 0");
    bytes.into()
}

pub(super) fn join(run: &mut Run<'_>, dice: &Dice) {
    let (state, members) = describe(run);
    let Some(index) = [dice.below(run.classic.len()), 0, 1]
        .into_iter()
        .find(|index| run.classic.get(*index).is_some_and(|member| member.joining.is_none()))
    else {
        return;
    };
    let member = &run.classic[index];
    let is_member = members.contains(&member.id) || members.is_empty() && !member.id.is_empty() && dice.percent(30);
    let becomes_static = !is_member && dice.percent(35);
    let instance = if is_member {
        member.instance.clone()
    } else {
        becomes_static.then(|| text(format!("instance-{index}")))
    };
    let version = run
        .version(dice, ApiKey::JoinGroup)
        .max(if instance.is_some() { 5 } else { 0 });
    // A static member may rejoin without its member id. A dynamic member that did so would leave an orphaned member in
    // the group.
    let keeps_id = is_member && (instance.is_none() || dice.percent(55));
    let subscription =
        kafka::ConsumerProtocolSubscription::default().with_topics(vec![run.name(dice.mostly("a", 15, &["b"]))]);
    let names = dice.mostly::<&[&str]>(&["range"], 20, &[&["range", "sticky"], &["sticky"], &[]]);
    let protocols = names.iter().map(|name| {
        let protocol = JoinGroupRequestProtocol::default().with_name(text(name));
        protocol.with_metadata(versioned(if version < 5 { 0 } else { 3 }, &subscription))
    });
    let (to, group) = dice.mostly(
        (To::Coordinator, GROUPS[0]),
        4,
        &[(To::NotCoordinator, GROUPS[0]), (To::Broker(1), "")],
    );
    // A KIP-848 group accepts an unknown member id, so do not send one if that would add a second classic member.
    let unknown_id_chance = if run.consumers.is_empty() || members.is_empty() {
        4
    } else {
        0
    };
    let mut request = kafka::JoinGroupRequest::default()
        .with_group_id(run.name(group))
        .with_session_timeout_ms(dice.mostly(TIMEOUT_MS, 4, &[5_999, 1_800_001, -1]))
        .with_rebalance_timeout_ms(TIMEOUT_MS)
        .with_member_id(text(dice.mostly(
            if keeps_id { &member.id } else { "" },
            unknown_id_chance,
            &["stranger"],
        )))
        .with_group_instance_id(instance)
        .with_protocol_type(text(dice.mostly("consumer", 5, &["connect", ""])))
        .with_protocols(protocols.collect());
    let waits_for_other = run
        .classic
        .iter()
        .enumerate()
        .any(|(other, of)| other != index && members.contains(&of.id) && of.joining.is_none());
    if waits_for_other && state == PREPARING {
        // The group is already rebalancing, so nothing would show when the coordinator has read the JoinGroup. Send a
        // heartbeat instead.
        return heartbeat(run, dice);
    }
    loop {
        let broker = run.broker(to);
        let mut connection = run.cluster.open(broker);
        connection.send(&[frame(version, &request)]);
        let waits = waits_for_other
            && wait_for("a JoinGroup to be read", || match connection.is_readable() {
                true => Some(false),
                false => (describe(run).0 == PREPARING).then_some(true),
            });
        run.add_exchange(to, version, &request, Value::Null);
        if request.protocols.is_empty() && !request.member_id.is_empty() && members.is_empty() {
            run.accept("unusual-requests", "error_code");
        }
        let exchange = run.exchanges.len() - 1;
        if waits {
            run.classic[index].instance = request.group_instance_id;
            run.classic[index].joining = Some((connection, exchange));
            let mut members = describe(run).1.into_iter();
            run.classic[index].id = members.find(|id| *id != run.classic[1 - index].id).unwrap_or_default();
            return;
        }
        let response = connection.receive::<kafka::JoinGroupRequest>(version);
        if response["error_code"] == 0 {
            run.classic[index].instance = request.group_instance_id.clone();
        }
        joined(run, index, exchange, response.clone());
        if response["error_code"] != MEMBER_ID_REQUIRED || !request.member_id.is_empty() {
            return;
        }
        request.member_id = text(string(&response["member_id"]));
    }
}

fn joined(run: &mut Run<'_>, index: usize, exchange: usize, response: Value) {
    if response["member_id"] != "stranger" {
        run.symbols.learn("member", &response["member_id"]);
    }
    if response["error_code"] == 0 {
        run.classic[index].id = string(&response["member_id"]);
        run.classic[index].epoch = int(&response["generation_id"]);
        run.generation.1 = string(&response["protocol_name"]);
        if response["leader"] == response["member_id"] || !items(&response["members"]).is_empty() {
            run.generation.0 = string(&response["leader"]);
        }
    }
    run.exchanges[exchange].response = response;
}

/// Reads the responses to the JoinGroup requests that are no longer blocked.
pub(super) fn collect_joins(run: &mut Run<'_>) {
    for index in 0..run.classic.len() {
        let Some((mut connection, exchange)) = run.classic[index].joining.take() else {
            continue;
        };
        let (state, members) = describe(run);
        if state == PREPARING && members.contains(&run.classic[index].id) {
            run.classic[index].joining = Some((connection, exchange));
        } else {
            let response = connection.receive::<kafka::JoinGroupRequest>(run.exchanges[exchange].version);
            joined(run, index, exchange, response);
        }
    }
}

fn sync_request(
    run: &Run<'_>,
    version: i16,
    group: &str,
    identity: (StrBytes, Option<StrBytes>, i32),
) -> kafka::SyncGroupRequest {
    let leads = *identity.0 == run.generation.0;
    let assignments = (0..).zip(&run.classic).filter(|_| leads).map(|(index, member)| {
        let partitions = TopicPartition::default()
            .with_topic(run.name("a"))
            .with_partitions(vec![index]);
        let assignment = kafka::ConsumerProtocolAssignment::default().with_assigned_partitions(vec![partitions]);
        SyncGroupRequestAssignment::default()
            .with_member_id(text(&member.id))
            .with_assignment(versioned(0, &assignment))
    });
    kafka::SyncGroupRequest::default()
        .with_group_id(run.name(group))
        .with_member_id(identity.0.clone())
        .with_group_instance_id(identity.1.filter(|_| version >= 3))
        .with_generation_id(identity.2)
        .with_protocol_type((version >= 5).then(|| text("consumer")))
        .with_protocol_name((version >= 5).then(|| text(&run.generation.1)))
        .with_assignments(assignments.collect())
}

/// Sends a SyncGroup. A follower's request may block until the leader's arrives, so the leader's is then sent too.
/// Their order does not change the responses.
pub(super) fn sync(run: &mut Run<'_>, dice: &Dice) {
    let (version, (to, group)) = (run.version(dice, ApiKey::SyncGroup), group(dice));
    let index = dice.below(run.classic.len());
    let mut request = sync_request(run, version, group, identity(dice, &run.classic[index]));
    if version >= 5 && dice.percent(20) {
        let field = if dice.percent(50) {
            &mut request.protocol_type
        } else {
            &mut request.protocol_name
        };
        *field = dice.pick(&[None, Some(text("other"))]);
    }
    if dice.percent(10) {
        request.assignments.pop();
    }
    let leader = run.classic.iter().position(|member| member.id == run.generation.0);
    let leader = leader.filter(|leader| *leader != index && describe(run).0 == "CompletingRebalance");
    let broker = run.broker(to);
    let mut connection = run.cluster.open(broker);
    connection.send(&[frame(version, &request)]);
    if let Some(leader) = leader.map(|leader| &run.classic[leader]) {
        let request = sync_request(
            run,
            version,
            GROUPS[0],
            (text(&leader.id), leader.instance.clone(), leader.epoch),
        );
        run.call(To::Coordinator, version, &request);
    }
    run.add_exchange(
        to,
        version,
        &request,
        connection.receive::<kafka::SyncGroupRequest>(version),
    );
}

pub(super) fn heartbeat(run: &mut Run<'_>, dice: &Dice) {
    let (version, (to, group)) = (run.version(dice, ApiKey::Heartbeat), group(dice));
    let (id, instance, generation) = identity(dice, &run.classic[dice.below(run.classic.len())]);
    let request = kafka::HeartbeatRequest::default()
        .with_group_id(run.name(group))
        .with_member_id(id)
        .with_group_instance_id(instance.filter(|_| version >= 3))
        .with_generation_id(generation);
    run.call(to, version, &request);
}

pub(super) fn leave(run: &mut Run<'_>, dice: &Dice) {
    let (version, (to, group)) = (run.version(dice, ApiKey::LeaveGroup), group(dice));
    let mut members = dice.few(|| {
        let (id, instance, _) = identity(dice, &run.classic[dice.below(run.classic.len())]);
        let id = dice.mostly(id, 15, &[text("")]);
        MemberIdentity::default()
            .with_member_id(id)
            .with_group_instance_id(instance)
    });
    if !run.consumers.is_empty() || run.classic.iter().any(|member| member.joining.is_some()) {
        // Trial removes the members one by one, which bumps a consumer group's epoch each time and may complete a join
        // phase. So let only one member leave per request.
        members.truncate(1);
    }
    let request = kafka::LeaveGroupRequest::default().with_group_id(run.name(group));
    let request = match version {
        3.. => request.with_members(dice.mostly(members, 5, &[Vec::new()])),
        _ => request.with_member_id(members.remove(0).member_id),
    };
    run.call(to, version, &request);
}

/// Waits until the coordinator's writes are replicated. It responds to some requests before that, and a read right
/// after such a response would not see the request's effect.
pub(super) fn await_commit(run: &mut Run<'_>) {
    let request = kafka::OffsetFetchRequest::default().with_group_id(run.name(GROUPS[0]));
    run.connection(To::Coordinator)
        .call(7, &request.with_require_stable(true));
}
