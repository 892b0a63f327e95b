//! FindCoordinator and the group membership APIs of the classic and consumer protocols.

use broker_core::config::Difference;
use broker_core::protocol::{self as core, ErrorCode};
use broker_core::types::{GroupEpoch, GroupId, MemberId};
use kafka_protocol::messages as kafka;
use kafka_protocol::messages::consumer_group_heartbeat_response::{Assignment, TopicPartitions};
use kafka_protocol::messages::find_coordinator_response::Coordinator;
use kafka_protocol::messages::join_group_response::JoinGroupResponseMember;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::leave_group_response::MemberResponse;

use super::convert::{broker_id, by_topic, millis, optional, text, topic_id, uuid};
use crate::plan::{Call, Context, MAX_KEYS, Plan, Refusal};

/// The maximum total size of the subscriptions in a JoinGroup, which take many times as much memory once decoded. A
/// larger request gets UNKNOWN_SERVER_ERROR, as Kafka returns when it cannot store a group (above 1 MiB by default).
const MAX_JOIN_METADATA: usize = 4 << 20;

pub(super) fn find_coordinator(
    _: Context<'_>,
    call: Call,
    incoming: kafka::FindCoordinatorRequest,
) -> Plan<kafka::FindCoordinatorResponse> {
    let keys = if call.version < 4 {
        vec![incoming.key]
    } else {
        incoming.coordinator_keys
    };
    if keys.len() > MAX_KEYS {
        return Plan::Refuse(Refusal::TooManyKeys);
    }
    let request = |key: &str| match incoming.key_type {
        0 => Some(core::FindCoordinatorRequest::of_group(key.into())),
        1 => Some(core::FindCoordinatorRequest::of_transaction(key.into())),
        2 if call.version >= 6 => Some(core::FindCoordinatorRequest {
            group: key.into(),
            key_type: core::CoordinatorType::Share,
        }),
        _ => None,
    };
    let requests: Vec<_> = keys.iter().filter_map(|key| request(key)).collect();
    Plan::send_all(requests, move |cx, mut replies| {
        let mut coordinators = keys.into_iter().map(|key| {
            let none = Coordinator::default()
                .with_key(key)
                .with_node_id(broker_id(None))
                .with_port(-1);
            match replies.next() {
                Some(core::FindCoordinatorResponse {
                    coordinator: Some((broker, _)),
                    ..
                }) => {
                    let (host, port) = cx.address(broker);
                    none.with_node_id(broker_id(broker))
                        .with_host(host)
                        .with_port(port)
                        .with_error_message(None)
                }
                // Kafka 3.9 recognizes the share key type, but has no share coordinator.
                Some(reply)
                    if reply.error == ErrorCode::InvalidRequest
                        && !cx.config.version.has(Difference::NewerApiVersions) =>
                {
                    none.with_error_code(ErrorCode::CoordinatorNotAvailable as i16)
                        .with_error_message(None)
                }
                Some(reply) => none.with_error_code(reply.error as i16).with_error_message(None),
                None => none
                    .with_error_code(ErrorCode::InvalidRequest as i16)
                    .with_error_message(None),
            }
        });
        if call.version >= 4 {
            return kafka::FindCoordinatorResponse::default().with_coordinators(coordinators.collect());
        }
        let found = coordinators.next().unwrap_or_default();
        kafka::FindCoordinatorResponse::default()
            .with_error_code(found.error_code)
            .with_error_message(found.error_message)
            .with_node_id(found.node_id)
            .with_host(found.host)
            .with_port(found.port)
    })
}

pub(super) fn join(cx: Context<'_>, call: Call, incoming: kafka::JoinGroupRequest) -> Plan<kafka::JoinGroupResponse> {
    if incoming.protocols.len() > MAX_KEYS {
        return Plan::Refuse(Refusal::TooManyKeys);
    }
    let protocols = incoming.protocols.iter();
    if protocols.clone().map(|of| of.metadata.len()).sum::<usize>() > MAX_JOIN_METADATA {
        let reply = core::JoinGroupResponse::error(ErrorCode::UnknownServerError, optional(&incoming.member_id));
        return Plan::respond(joined(cx, call, &incoming.protocol_type, reply));
    }
    let mut request = core::JoinGroupRequest {
        group: incoming.group_id.as_str().into(),
        session_timeout: millis(incoming.session_timeout_ms),
        rebalance_timeout: millis(if call.version == 0 {
            incoming.session_timeout_ms
        } else {
            incoming.rebalance_timeout_ms
        }),
        member: optional(&incoming.member_id),
        instance: incoming.group_instance_id.as_deref().map(Into::into),
        protocol_type: incoming.protocol_type.to_string(),
        protocols: protocols
            .map(|of| (of.name.as_str().into(), of.metadata.clone()))
            .collect(),
    };
    Plan::chain(request.clone(), move |cx, reply: core::JoinGroupResponse| {
        if reply.error != ErrorCode::MemberIdRequired || call.version >= 4 {
            return Plan::Done(joined(cx, call, &request.protocol_type, reply));
        }
        // Clients before KIP-394 do not rejoin with the assigned member id, so rejoin on their behalf.
        request.member = reply.member;
        Plan::send(request.clone(), move |cx, reply| {
            joined(cx, call, &request.protocol_type, reply)
        })
    })
}

fn joined(
    cx: Context<'_>,
    call: Call,
    protocol_type: &str,
    mut reply: core::JoinGroupResponse,
) -> kafka::JoinGroupResponse {
    // Before version 9 a leader cannot be told to skip assignment, so hide that it is the leader (KIP-814).
    if reply.skip_assignment && call.version < 9 {
        (reply.skip_assignment, reply.leader, reply.members) = (false, None, Vec::new());
    }
    let names_member = !cx.config.version.has(Difference::NewGroupCoordinator)
        || !matches!(
            reply.error,
            ErrorCode::NotCoordinator | ErrorCode::CoordinatorLoadInProgress
        );
    let members = reply.members.into_iter().map(|member| {
        JoinGroupResponseMember::default()
            .with_member_id(text(member.member))
            .with_group_instance_id(member.instance.map(text))
            .with_metadata(member.metadata)
    });
    kafka::JoinGroupResponse::default()
        .with_error_code(reply.error as i16)
        .with_generation_id(reply.generation.0)
        .with_protocol_type(reply.error.is_ok().then(|| text(protocol_type)))
        .with_protocol_name(
            reply
                .protocol
                .map(text)
                .or_else(|| (call.version < 7).then(Default::default)),
        )
        .with_leader(reply.leader.map(text).unwrap_or_default())
        .with_skip_assignment(reply.skip_assignment)
        .with_member_id(reply.member.filter(|_| names_member).map(text).unwrap_or_default())
        .with_members(members.collect())
}

pub(super) fn sync(_: Context<'_>, call: Call, incoming: kafka::SyncGroupRequest) -> Plan<kafka::SyncGroupResponse> {
    if incoming.assignments.len() > MAX_KEYS {
        return Plan::Refuse(Refusal::TooManyKeys);
    }
    let protocol = incoming.protocol_type.as_deref().zip(incoming.protocol_name.as_deref());
    if call.version >= 5 && protocol.is_none() {
        let error = ErrorCode::InconsistentGroupProtocol;
        return Plan::respond(kafka::SyncGroupResponse::default().with_error_code(error as i16));
    }
    let assignments = incoming.assignments.into_iter();
    let request = core::SyncGroupRequest {
        group: incoming.group_id.as_str().into(),
        generation: GroupEpoch(incoming.generation_id),
        member: incoming.member_id.as_str().into(),
        instance: incoming.group_instance_id.as_deref().map(Into::into),
        protocol: protocol.map(|(kind, name)| Box::new((kind.into(), name.into()))),
        assignments: assignments
            .map(|of| (of.member_id.as_str().into(), of.assignment))
            .collect(),
    };
    Plan::send(request, |_, reply: core::SyncGroupResponse| {
        kafka::SyncGroupResponse::default()
            .with_error_code(reply.error as i16)
            .with_protocol_type(incoming.protocol_type.filter(|_| reply.error.is_ok()))
            .with_protocol_name(incoming.protocol_name.filter(|_| reply.error.is_ok()))
            .with_assignment(reply.assignment)
    })
}

pub(super) fn heartbeat(_: Context<'_>, _: Call, incoming: kafka::HeartbeatRequest) -> Plan<kafka::HeartbeatResponse> {
    let request = core::HeartbeatRequest {
        group: incoming.group_id.as_str().into(),
        generation: GroupEpoch(incoming.generation_id),
        member: incoming.member_id.as_str().into(),
        instance: incoming.group_instance_id.as_deref().map(Into::into),
    };
    Plan::send(request, |_, reply: core::HeartbeatResponse| {
        kafka::HeartbeatResponse::default().with_error_code(reply.error as i16)
    })
}

pub(super) fn leave(_: Context<'_>, call: Call, incoming: kafka::LeaveGroupRequest) -> Plan<kafka::LeaveGroupResponse> {
    let members = match call.version {
        3.. => incoming.members,
        _ => vec![MemberIdentity::default().with_member_id(incoming.member_id)],
    };
    let group = GroupId::from(incoming.group_id.as_str());
    // With no members, send a placeholder, so that a broker that is not the coordinator still returns an error.
    let placeholder = members.is_empty().then(MemberIdentity::default);
    let requests = members
        .iter()
        .chain(&placeholder)
        .map(|member| core::LeaveGroupRequest {
            group: group.clone(),
            member: optional(&member.member_id),
            instance: member.group_instance_id.as_deref().map(Into::into),
        });
    Plan::send_all(requests.collect::<Vec<_>>(), move |_, replies| {
        let errors: Vec<ErrorCode> = replies.map(|reply: core::LeaveGroupResponse| reply.error).collect();
        let is_member_error = |error| {
            matches!(
                error,
                ErrorCode::None | ErrorCode::UnknownMemberId | ErrorCode::FencedInstanceId
            )
        };
        if let Some(error) = errors
            .iter()
            .find(|error| call.version < 3 || !is_member_error(**error))
        {
            return kafka::LeaveGroupResponse::default().with_error_code(*error as i16);
        }
        let members = members.into_iter().zip(errors).map(|(member, error)| {
            MemberResponse::default()
                .with_member_id(member.member_id)
                .with_group_instance_id(member.group_instance_id)
                .with_error_code(error as i16)
        });
        kafka::LeaveGroupResponse::default().with_members(members.collect())
    })
}

pub(super) fn consumer_heartbeat(
    cx: Context<'_>,
    call: Call,
    incoming: kafka::ConsumerGroupHeartbeatRequest,
) -> Plan<kafka::ConsumerGroupHeartbeatResponse> {
    if !cx.config.version.has(Difference::ConsumerProtocol) {
        let error = ErrorCode::UnsupportedVersion;
        return Plan::respond(kafka::ConsumerGroupHeartbeatResponse::default().with_error_code(error as i16));
    }
    if incoming
        .subscribed_topic_names
        .as_ref()
        .is_some_and(|names| names.len() > MAX_KEYS)
    {
        return Plan::Refuse(Refusal::TooManyKeys);
    }
    // Validate here what the core cannot: it has no racks or empty ids, and treats a missing partition list as empty.
    let has_empty_id = [&incoming.instance_id, &incoming.rack_id]
        .into_iter()
        .flatten()
        .any(|id| id.trim().is_empty());
    if has_empty_id || incoming.member_epoch == 0 && incoming.topic_partitions.is_none() {
        let error = ErrorCode::InvalidRequest;
        return Plan::respond(kafka::ConsumerGroupHeartbeatResponse::default().with_error_code(error as i16));
    }
    // Before KIP-1082, the coordinator generated the member id.
    let member: MemberId = match (call.version, incoming.member_id.as_str(), incoming.member_epoch) {
        (0, "", 0) => format!("member-{}-{}", call.unique_id.0, call.unique_id.1)
            .as_str()
            .into(),
        (_, id, _) => id.into(),
    };
    let owned = incoming.topic_partitions.map(|topics| {
        let partitions = topics.iter().flat_map(|topic| {
            let indexes = topic.partitions.iter();
            indexes.filter_map(move |index| cx.catalog.partition(topic_id(topic.topic_id), *index))
        });
        partitions.collect()
    });
    let topics = incoming.subscribed_topic_names;
    let request = core::ConsumerGroupHeartbeatRequest {
        group: incoming.group_id.as_str().into(),
        member: member.clone(),
        member_epoch: GroupEpoch(incoming.member_epoch),
        instance: incoming.instance_id.as_deref().map(Into::into),
        rebalance_timeout: (incoming.rebalance_timeout_ms >= 0).then(|| millis(incoming.rebalance_timeout_ms)),
        subscribed_topics: topics.map(|names| names.iter().map(|name| name.as_str().into()).collect()),
        subscribed_topic_regex: incoming.subscribed_topic_regex.as_deref().map(Into::into),
        server_assignor: incoming.server_assignor.as_deref().map(Into::into),
        owned,
    };
    Plan::send(request, move |_, reply: core::ConsumerGroupHeartbeatResponse| {
        if !reply.error.is_ok() {
            return kafka::ConsumerGroupHeartbeatResponse::default().with_error_code(reply.error as i16);
        }
        let interval = i32::try_from(reply.heartbeat_interval.as_millis()).unwrap_or(i32::MAX);
        let assignment = reply.assignment.map(|partitions| {
            let topics = by_topic(partitions.into_iter().map(|of| (of, of.partition.0))).into_iter();
            let topics =
                topics.map(|(id, all)| TopicPartitions::default().with_topic_id(uuid(id)).with_partitions(all));
            Assignment::default().with_topic_partitions(topics.collect())
        });
        kafka::ConsumerGroupHeartbeatResponse::default()
            .with_member_id(Some(text(member)))
            .with_member_epoch(reply.member_epoch.0)
            .with_heartbeat_interval_ms(if reply.member_epoch.0 < 0 { 0 } else { interval })
            .with_assignment(assignment)
    })
}
