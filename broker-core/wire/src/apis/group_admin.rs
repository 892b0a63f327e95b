//! Listing, describing and deleting groups.

use broker_core::config::Difference;
use broker_core::protocol::{self as core, ErrorCode, GroupDescription, MemberDescription, MemberDetails};
use broker_core::types::TopicPartition;
use broker_core::types::acl::ResourceType;
use kafka_protocol::messages::consumer_group_describe_response::{self as consumer, Assignment, TopicPartitions};
use kafka_protocol::messages::delete_groups_response::DeletableGroupResult;
use kafka_protocol::messages::describe_groups_response::{DescribedGroup, DescribedGroupMember};
use kafka_protocol::messages::list_groups_response::ListedGroup;
use kafka_protocol::messages::{self as kafka, GroupId};
use kafka_protocol::protocol::StrBytes;

use super::convert::{by_topic, dedup, error_text, text, uuid};
use crate::plan::{Call, Context, MAX_KEYS, Plan, Refusal};

/// The host reported for every member, because the core does not know where a client connects from.
pub(super) const CLIENT_HOST: &str = "/127.0.0.1";

pub(super) fn list(_: Context<'_>, _: Call, incoming: kafka::ListGroupsRequest) -> Plan<kafka::ListGroupsResponse> {
    if incoming.states_filter.len() + incoming.types_filter.len() > MAX_KEYS {
        return Plan::Refuse(Refusal::TooManyKeys);
    }
    Plan::send(core::ListGroupsRequest, move |cx, reply: core::ListGroupsResponse| {
        let trims = cx.config.version.has(Difference::NewGroupCoordinator);
        let states: Vec<&str> = incoming
            .states_filter
            .iter()
            .map(|state| if trims { state.trim() } else { state.as_str() })
            .collect();
        let types: Vec<&str> = incoming.types_filter.iter().map(StrBytes::as_str).collect();
        let passes = |filter: &[&str], value: &str| {
            filter.is_empty() || filter.iter().any(|requested| requested.eq_ignore_ascii_case(value))
        };
        let groups = reply.groups.iter().filter_map(|group| {
            let kind = match group.epochs {
                None => "classic",
                Some(_) if group.is_share() => "share",
                Some(_) => "consumer",
            };
            (passes(&states, group.state) && passes(&types, kind)).then(|| {
                ListedGroup::default()
                    .with_group_id(text(&group.id).into())
                    .with_protocol_type(text(&group.protocol_type))
                    .with_group_state(text(group.state))
                    .with_group_type(text(kind))
            })
        });
        kafka::ListGroupsResponse::default()
            .with_error_code(reply.error as i16)
            .with_groups(groups.collect())
    })
}

fn describe(groups: &mut Vec<GroupId>) -> Vec<core::DescribeGroupsRequest> {
    dedup(groups, GroupId::clone);
    groups
        .iter()
        .map(|id| core::DescribeGroupsRequest {
            group: id.as_str().into(),
        })
        .collect()
}

/// Returns the group if it uses the requested protocol (consumer or classic). Each describe API reports groups of the
/// other protocol as not found.
fn of_protocol(reply: core::DescribeGroupsResponse, is_consumer: bool) -> Result<GroupDescription, ErrorCode> {
    let group = match reply.group {
        // Only describing a consumer-protocol group checks topic ACLs, so this group is not a classic one.
        Err(ErrorCode::TopicAuthorizationFailed) if !is_consumer => return Err(ErrorCode::GroupIdNotFound),
        group => *group?,
    };
    (group.epochs.is_some() == is_consumer)
        .then_some(group)
        .ok_or(ErrorCode::GroupIdNotFound)
}

pub(super) fn message(id: &GroupId, error: ErrorCode) -> Option<StrBytes> {
    (error == ErrorCode::GroupIdNotFound).then(|| error_text(&format!("Group {} not found.", id.as_str())))?
}

pub(super) fn describe_classic(
    _: Context<'_>,
    call: Call,
    mut incoming: kafka::DescribeGroupsRequest,
) -> Plan<kafka::DescribeGroupsResponse> {
    Plan::send_all(describe(&mut incoming.groups), move |cx, replies| {
        let groups = incoming.groups.into_iter().zip(replies).map(|(id, reply)| {
            let described = match of_protocol(reply, false) {
                Ok(group) => DescribedGroup::default()
                    .with_group_state(text(group.state))
                    .with_protocol_type(text(group.protocol_type))
                    .with_protocol_data(group.assignor.map(text).unwrap_or_default())
                    .with_members(group.members.into_iter().filter_map(classic_member).collect()),
                Err(ErrorCode::GroupIdNotFound) if call.version < 6 => {
                    DescribedGroup::default().with_group_state(text("Dead"))
                }
                Err(error) => DescribedGroup::default()
                    .with_group_state(text(if error == ErrorCode::GroupIdNotFound {
                        "Dead"
                    } else {
                        ""
                    }))
                    .with_error_code(error as i16)
                    .with_error_message(message(&id, error)),
            };
            let allowed = cx.operations(
                ResourceType::Group,
                &id,
                described.error_code == 0 && incoming.include_authorized_operations,
            );
            described.with_group_id(id).with_authorized_operations(allowed)
        });
        kafka::DescribeGroupsResponse::default().with_groups(groups.collect())
    })
}

fn classic_member(member: MemberDescription) -> Option<DescribedGroupMember> {
    let MemberDetails::Classic { metadata, assignment } = member.state else {
        return None;
    };
    let described = DescribedGroupMember::default()
        .with_member_id(text(member.id))
        .with_group_instance_id(member.instance.map(text))
        .with_client_id(member.client.map(text).unwrap_or_default())
        .with_client_host(text(CLIENT_HOST))
        .with_member_metadata(metadata)
        .with_member_assignment(assignment);
    Some(described)
}

pub(super) fn describe_consumer(
    _: Context<'_>,
    _: Call,
    mut incoming: kafka::ConsumerGroupDescribeRequest,
) -> Plan<kafka::ConsumerGroupDescribeResponse> {
    Plan::send_all(describe(&mut incoming.group_ids), move |cx, replies| {
        let groups = incoming.group_ids.into_iter().zip(replies).map(|(id, reply)| {
            let described = match of_protocol(reply, true) {
                // Admin clients then fall back on DescribeGroups.
                _ if !cx.config.version.has(Difference::ConsumerProtocol) => {
                    consumer::DescribedGroup::default().with_error_code(ErrorCode::UnsupportedVersion as i16)
                }
                _ if id.is_empty() => {
                    consumer::DescribedGroup::default().with_error_code(ErrorCode::InvalidGroupId as i16)
                }
                Ok(group) => consumer::DescribedGroup::default()
                    .with_group_state(text(group.state))
                    .with_group_epoch(group.epochs.map_or(0, |(epoch, _)| epoch.0))
                    .with_assignment_epoch(group.epochs.map_or(0, |(_, epoch)| epoch.0))
                    .with_assignor_name(group.assignor.map(text).unwrap_or_default())
                    .with_members(
                        group
                            .members
                            .into_iter()
                            .filter_map(|member| consumer_member(cx, member))
                            .collect(),
                    ),
                Err(error) => consumer::DescribedGroup::default()
                    .with_error_code(error as i16)
                    .with_error_message(message(&id, error)),
            };
            let allowed = cx.operations(
                ResourceType::Group,
                &id,
                described.error_code == 0 && incoming.include_authorized_operations,
            );
            described.with_group_id(id).with_authorized_operations(allowed)
        });
        kafka::ConsumerGroupDescribeResponse::default().with_groups(groups.collect())
    })
}

fn consumer_member(cx: Context<'_>, member: MemberDescription) -> Option<consumer::Member> {
    let MemberDetails::Consumer {
        epoch,
        topics,
        regex,
        assigned,
        target,
        is_classic,
    } = member.state
    else {
        return None;
    };
    let assignment = |partitions: Vec<TopicPartition>| {
        let topics = by_topic(partitions.into_iter().map(|of| (of, of.partition.0))).into_iter();
        let topics = topics
            .filter(|(id, _)| cx.catalog.current_name(*id).is_some())
            .map(|(id, all)| {
                TopicPartitions::default()
                    .with_topic_id(uuid(id))
                    .with_topic_name(cx.topic_name(id))
                    .with_partitions(all)
            });
        Assignment::default().with_topic_partitions(topics.collect())
    };
    let described = consumer::Member::default()
        .with_member_id(text(member.id))
        .with_instance_id(member.instance.map(text))
        .with_member_epoch(epoch.0)
        .with_client_id(member.client.map(text).unwrap_or_default())
        .with_client_host(text(CLIENT_HOST))
        .with_subscribed_topic_names(topics.into_iter().map(|name| text(name).into()).collect())
        .with_subscribed_topic_regex(Some(regex.map(text).unwrap_or_default()))
        .with_assignment(assignment(assigned))
        .with_target_assignment(assignment(target))
        .with_member_type(i8::from(!is_classic));
    Some(described)
}

pub(super) fn delete(
    _: Context<'_>,
    _: Call,
    mut incoming: kafka::DeleteGroupsRequest,
) -> Plan<kafka::DeleteGroupsResponse> {
    dedup(&mut incoming.groups_names, GroupId::clone);
    let requests = incoming.groups_names.iter().map(|id| core::DeleteGroupsRequest {
        group: id.as_str().into(),
    });
    Plan::send_all(requests.collect::<Vec<_>>(), |_, replies| {
        let results =
            incoming
                .groups_names
                .into_iter()
                .zip(replies)
                .map(|(id, reply): (_, core::DeleteGroupsResponse)| {
                    DeletableGroupResult::default()
                        .with_group_id(id)
                        .with_error_code(reply.error as i16)
                });
        kafka::DeleteGroupsResponse::default().with_results(results.collect())
    })
}
