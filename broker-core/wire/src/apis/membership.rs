//! Finding a coordinator, and being a member of a group under either protocol.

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

/// The most bytes of subscriptions in a JoinGroup; decoded, they take many times as much. Kafka gives the same error when it
/// cannot store a group, which by default happens above 1 MiB.
const MAX_JOIN_METADATA: usize = 4 << 20;

pub(super) fn find_coordinator(
    _: Context<'_>,
    call: Call,
    asked: kafka::FindCoordinatorRequest,
) -> Plan<kafka::FindCoordinatorResponse> {
    let keys = if call.version < 4 {
        vec![asked.key]
    } else {
        asked.coordinator_keys
    };
    if keys.len() > MAX_KEYS {
        return Plan::Refuse(Refusal::TooManyKeys);
    }
    let request = |key: &str| match asked.key_type {
        0 => Some(core::FindCoordinatorRequest::of_group(key.into())),
        1 => Some(core::FindCoordinatorRequest::of_transaction(key.into())),
        2 if call.version >= 6 => Some(core::FindCoordinatorRequest {
            group: key.into(),
            key_type: core::CoordinatorType::Share,
        }),
        _ => None,
    };
    let requests: Vec<_> = keys.iter().filter_map(|key| request(key)).collect();
    Plan::ask_all(requests, move |cx, mut answers| {
        let mut coordinators = keys.into_iter().map(|key| {
            let none = Coordinator::default()
                .with_key(key)
                .with_node_id(broker_id(None))
                .with_port(-1);
            match answers.next() {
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
                // Kafka 3.9 knows the key type of share partitions, and has no coordinator for it.
                Some(answer)
                    if answer.error == ErrorCode::InvalidRequest
                        && !cx.config.version.has(Difference::NewerApiVersions) =>
                {
                    none.with_error_code(ErrorCode::CoordinatorNotAvailable as i16)
                        .with_error_message(None)
                }
                Some(answer) => none.with_error_code(answer.error as i16).with_error_message(None),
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

pub(super) fn join(cx: Context<'_>, call: Call, asked: kafka::JoinGroupRequest) -> Plan<kafka::JoinGroupResponse> {
    if asked.protocols.len() > MAX_KEYS {
        return Plan::Refuse(Refusal::TooManyKeys);
    }
    let protocols = asked.protocols.iter();
    if protocols.clone().map(|of| of.metadata.len()).sum::<usize>() > MAX_JOIN_METADATA {
        let answer = core::JoinGroupResponse::error(ErrorCode::UnknownServerError, optional(&asked.member_id));
        return Plan::respond(joined(cx, call, &asked.protocol_type, answer));
    }
    let mut request = core::JoinGroupRequest {
        group: asked.group_id.as_str().into(),
        session_timeout: millis(asked.session_timeout_ms),
        rebalance_timeout: millis(if call.version == 0 {
            asked.session_timeout_ms
        } else {
            asked.rebalance_timeout_ms
        }),
        member: optional(&asked.member_id),
        instance: asked.group_instance_id.as_deref().map(Into::into),
        protocol_type: asked.protocol_type.to_string(),
        protocols: protocols
            .map(|of| (of.name.as_str().into(), of.metadata.clone()))
            .collect(),
    };
    Plan::chain(request.clone(), move |cx, answer: core::JoinGroupResponse| {
        if answer.error != ErrorCode::MemberIdRequired || call.version >= 4 {
            return Plan::Done(joined(cx, call, &request.protocol_type, answer));
        }
        // Before KIP-394 a client did not come back with its id.
        request.member = answer.member;
        Plan::ask(request.clone(), move |cx, answer| {
            joined(cx, call, &request.protocol_type, answer)
        })
    })
}

fn joined(
    cx: Context<'_>,
    call: Call,
    protocol_type: &str,
    mut answer: core::JoinGroupResponse,
) -> kafka::JoinGroupResponse {
    // A leader that cannot be told to skip the assignment is not told that it leads (KIP-814).
    if answer.skip_assignment && call.version < 9 {
        (answer.skip_assignment, answer.leader, answer.members) = (false, None, Vec::new());
    }
    let names_member = !cx.config.version.has(Difference::NewGroupCoordinator)
        || !matches!(
            answer.error,
            ErrorCode::NotCoordinator | ErrorCode::CoordinatorLoadInProgress
        );
    let members = answer.members.into_iter().map(|member| {
        JoinGroupResponseMember::default()
            .with_member_id(text(member.member))
            .with_group_instance_id(member.instance.map(text))
            .with_metadata(member.metadata)
    });
    kafka::JoinGroupResponse::default()
        .with_error_code(answer.error as i16)
        .with_generation_id(answer.generation.0)
        .with_protocol_type(answer.error.is_ok().then(|| text(protocol_type)))
        .with_protocol_name(
            answer
                .protocol
                .map(text)
                .or_else(|| (call.version < 7).then(Default::default)),
        )
        .with_leader(answer.leader.map(text).unwrap_or_default())
        .with_skip_assignment(answer.skip_assignment)
        .with_member_id(answer.member.filter(|_| names_member).map(text).unwrap_or_default())
        .with_members(members.collect())
}

pub(super) fn sync(_: Context<'_>, call: Call, asked: kafka::SyncGroupRequest) -> Plan<kafka::SyncGroupResponse> {
    if asked.assignments.len() > MAX_KEYS {
        return Plan::Refuse(Refusal::TooManyKeys);
    }
    let protocol = asked.protocol_type.as_deref().zip(asked.protocol_name.as_deref());
    if call.version >= 5 && protocol.is_none() {
        let error = ErrorCode::InconsistentGroupProtocol;
        return Plan::respond(kafka::SyncGroupResponse::default().with_error_code(error as i16));
    }
    let assignments = asked.assignments.into_iter();
    let request = core::SyncGroupRequest {
        group: asked.group_id.as_str().into(),
        generation: GroupEpoch(asked.generation_id),
        member: asked.member_id.as_str().into(),
        instance: asked.group_instance_id.as_deref().map(Into::into),
        protocol: protocol.map(|(kind, name)| Box::new((kind.into(), name.into()))),
        assignments: assignments
            .map(|of| (of.member_id.as_str().into(), of.assignment))
            .collect(),
    };
    Plan::ask(request, |_, answer: core::SyncGroupResponse| {
        kafka::SyncGroupResponse::default()
            .with_error_code(answer.error as i16)
            .with_protocol_type(asked.protocol_type.filter(|_| answer.error.is_ok()))
            .with_protocol_name(asked.protocol_name.filter(|_| answer.error.is_ok()))
            .with_assignment(answer.assignment)
    })
}

pub(super) fn heartbeat(_: Context<'_>, _: Call, asked: kafka::HeartbeatRequest) -> Plan<kafka::HeartbeatResponse> {
    let request = core::HeartbeatRequest {
        group: asked.group_id.as_str().into(),
        generation: GroupEpoch(asked.generation_id),
        member: asked.member_id.as_str().into(),
        instance: asked.group_instance_id.as_deref().map(Into::into),
    };
    Plan::ask(request, |_, answer: core::HeartbeatResponse| {
        kafka::HeartbeatResponse::default().with_error_code(answer.error as i16)
    })
}

pub(super) fn leave(_: Context<'_>, call: Call, asked: kafka::LeaveGroupRequest) -> Plan<kafka::LeaveGroupResponse> {
    let members = match call.version {
        3.. => asked.members,
        _ => vec![MemberIdentity::default().with_member_id(asked.member_id)],
    };
    let group = GroupId::from(asked.group_id.as_str());
    // A request without members still fails at the wrong coordinator.
    let nobody = members.is_empty().then(MemberIdentity::default);
    let requests = members.iter().chain(&nobody).map(|member| core::LeaveGroupRequest {
        group: group.clone(),
        member: optional(&member.member_id),
        instance: member.group_instance_id.as_deref().map(Into::into),
    });
    Plan::ask_all(requests.collect::<Vec<_>>(), move |_, answers| {
        let errors: Vec<ErrorCode> = answers.map(|answer: core::LeaveGroupResponse| answer.error).collect();
        let is_of_member = |error| {
            matches!(
                error,
                ErrorCode::None | ErrorCode::UnknownMemberId | ErrorCode::FencedInstanceId
            )
        };
        if let Some(error) = errors.iter().find(|error| call.version < 3 || !is_of_member(**error)) {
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
    asked: kafka::ConsumerGroupHeartbeatRequest,
) -> Plan<kafka::ConsumerGroupHeartbeatResponse> {
    if !cx.config.version.has(Difference::ConsumerProtocol) {
        let error = ErrorCode::UnsupportedVersion;
        return Plan::respond(kafka::ConsumerGroupHeartbeatResponse::default().with_error_code(error as i16));
    }
    if asked
        .subscribed_topic_names
        .as_ref()
        .is_some_and(|names| names.len() > MAX_KEYS)
    {
        return Plan::Refuse(Refusal::TooManyKeys);
    }
    // The core has neither racks nor empty ids, and takes a missing list of partitions for an empty one.
    let has_empty_id = [&asked.instance_id, &asked.rack_id]
        .into_iter()
        .flatten()
        .any(|id| id.trim().is_empty());
    if has_empty_id || asked.member_epoch == 0 && asked.topic_partitions.is_none() {
        let error = ErrorCode::InvalidRequest;
        return Plan::respond(kafka::ConsumerGroupHeartbeatResponse::default().with_error_code(error as i16));
    }
    // Before KIP-1082 the coordinator chose the id.
    let member: MemberId = match (call.version, asked.member_id.as_str(), asked.member_epoch) {
        (0, "", 0) => format!("member-{}-{}", call.unique.0, call.unique.1).as_str().into(),
        (_, id, _) => id.into(),
    };
    let owned = asked.topic_partitions.map(|topics| {
        let partitions = topics.iter().flat_map(|topic| {
            let indexes = topic.partitions.iter();
            indexes.filter_map(move |index| cx.catalog.partition(topic_id(topic.topic_id), *index))
        });
        partitions.collect()
    });
    let topics = asked.subscribed_topic_names;
    let request = core::ConsumerGroupHeartbeatRequest {
        group: asked.group_id.as_str().into(),
        member: member.clone(),
        member_epoch: GroupEpoch(asked.member_epoch),
        instance: asked.instance_id.as_deref().map(Into::into),
        rebalance_timeout: (asked.rebalance_timeout_ms >= 0).then(|| millis(asked.rebalance_timeout_ms)),
        subscribed_topics: topics.map(|names| names.iter().map(|name| name.as_str().into()).collect()),
        subscribed_topic_regex: asked.subscribed_topic_regex.as_deref().map(Into::into),
        server_assignor: asked.server_assignor.as_deref().map(Into::into),
        owned,
    };
    Plan::ask(request, move |_, answer: core::ConsumerGroupHeartbeatResponse| {
        if !answer.error.is_ok() {
            return kafka::ConsumerGroupHeartbeatResponse::default().with_error_code(answer.error as i16);
        }
        let interval = i32::try_from(answer.heartbeat_interval.as_millis()).unwrap_or(i32::MAX);
        let assignment = answer.assignment.map(|partitions| {
            let topics = by_topic(partitions.into_iter().map(|of| (of, of.partition.0))).into_iter();
            let topics =
                topics.map(|(id, all)| TopicPartitions::default().with_topic_id(uuid(id)).with_partitions(all));
            Assignment::default().with_topic_partitions(topics.collect())
        });
        kafka::ConsumerGroupHeartbeatResponse::default()
            .with_member_id(Some(text(member)))
            .with_member_epoch(answer.member_epoch.0)
            .with_heartbeat_interval_ms(if answer.member_epoch.0 < 0 { 0 } else { interval })
            .with_assignment(assignment)
    })
}
