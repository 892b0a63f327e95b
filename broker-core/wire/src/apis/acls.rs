//! DescribeAcls, CreateAcls and DeleteAcls.

use broker_core::protocol::{self as core, ErrorCode};
use broker_core::types::acl::{Acl, AclFilter, Operation, PatternType, Permission, ResourceType};
use kafka_protocol::messages as kafka;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_acls_response::AclCreationResult;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::delete_acls_response::{DeleteAclsFilterResult, DeleteAclsMatchingAcl};
use kafka_protocol::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use kafka_protocol::protocol::StrBytes;

use super::convert::{error_text, text};
use crate::plan::{Call, Context, MAX_KEYS, Plan, Refusal};

/// The codes that resource types, pattern types, operations and permissions share.
const UNKNOWN: i8 = 0;
const ANY: i8 = 1;
/// The pattern type of a filter that selects every ACL that covers a name.
const MATCH: i8 = 2;

pub(super) fn describe(
    cx: Context<'_>,
    _: Call,
    incoming: kafka::DescribeAclsRequest,
) -> Plan<kafka::DescribeAclsResponse> {
    let incoming = DeleteAclsFilter::default()
        .with_resource_type_filter(incoming.resource_type_filter)
        .with_resource_name_filter(incoming.resource_name_filter)
        .with_pattern_type_filter(incoming.pattern_type_filter)
        .with_principal_filter(incoming.principal_filter)
        .with_host_filter(incoming.host_filter)
        .with_operation(incoming.operation)
        .with_permission_type(incoming.permission_type);
    if let Some(refusal) = refusal([filter_codes(&incoming)].into_iter()) {
        return Plan::Refuse(refusal);
    }
    let request = filter(&incoming).filter(|_| cx.catalog.authorizer.is_some());
    Plan::send_all(
        request.map(|filter| core::DescribeAclsRequest { filter }),
        |cx, mut replies| {
            let acls = match replies.next() {
                Some(core::DescribeAclsResponse { acls }) => acls,
                None => access_error(cx, Operation::Describe).map_or(Ok(Vec::new()), Err),
            };
            let error = acls.as_ref().err().copied().unwrap_or(ErrorCode::None);
            let acls = acls.unwrap_or_default();
            let resources = acls.chunk_by(|one, next| {
                (one.resource_type, &one.name, one.pattern_type) == (next.resource_type, &next.name, next.pattern_type)
            });
            kafka::DescribeAclsResponse::default()
                .with_error_code(error as i16)
                .with_error_message(message(error))
                .with_resources(resources.map(described).collect())
        },
    )
}

fn described(acls: &[Acl]) -> DescribeAclsResource {
    let entries = acls.iter().map(|acl| {
        AclDescription::default()
            .with_principal(text(&acl.principal))
            .with_host(text(&acl.host))
            .with_operation(acl.operation as i8)
            .with_permission_type(acl.permission as i8)
    });
    DescribeAclsResource::default()
        .with_resource_type(acls[0].resource_type as i8)
        .with_resource_name(text(&acls[0].name))
        .with_pattern_type(acls[0].pattern_type as i8)
        .with_acls(entries.collect())
}

pub(super) fn create(cx: Context<'_>, _: Call, incoming: kafka::CreateAclsRequest) -> Plan<kafka::CreateAclsResponse> {
    let codes = |acl: &AclCreation| {
        [
            acl.resource_type,
            acl.resource_pattern_type,
            acl.operation,
            acl.permission_type,
        ]
    };
    if let Some(refusal) = refusal(incoming.creations.iter().map(codes)) {
        return Plan::Refuse(refusal);
    }
    // ANY and MATCH are valid only in filters. Using either in an ACL fails the whole request.
    let has_filter = incoming
        .creations
        .iter()
        .any(|acl| codes(acl).contains(&ANY) || acl.resource_pattern_type == MATCH);
    let invalid = if has_filter {
        ErrorCode::UnknownServerError
    } else {
        ErrorCode::InvalidRequest
    };
    let parsed: Vec<Option<Acl>> = incoming.creations.iter().map(acl).collect();
    let acls = parsed.iter().flatten().cloned().collect();
    let request = (cx.catalog.authorizer.is_some() && !has_filter).then_some(core::CreateAclsRequest { acls });
    Plan::send_all(request, move |cx, replies| {
        let unsent = access_error(cx, Operation::Alter).unwrap_or(invalid);
        let mut replies = replies.flat_map(|reply: core::CreateAclsResponse| reply.results);
        let results = parsed.into_iter().map(|acl| {
            let (error, validation_error) = acl.and_then(|_| replies.next()).unwrap_or((unsent, None));
            AclCreationResult::default()
                .with_error_code(error as i16)
                .with_error_message(validation_error.map_or_else(|| message(error), error_text))
        });
        kafka::CreateAclsResponse::default().with_results(results.collect())
    })
}

pub(super) fn delete(cx: Context<'_>, _: Call, incoming: kafka::DeleteAclsRequest) -> Plan<kafka::DeleteAclsResponse> {
    if let Some(refusal) = refusal(incoming.filters.iter().map(filter_codes)) {
        return Plan::Refuse(refusal);
    }
    let parsed: Vec<Option<AclFilter>> = incoming.filters.iter().map(filter).collect();
    let filters = parsed.iter().flatten().cloned().collect();
    let request = cx
        .catalog
        .authorizer
        .is_some()
        .then_some(core::DeleteAclsRequest { filters });
    Plan::send_all(request, |cx, replies| {
        let unsent = access_error(cx, Operation::Alter).unwrap_or(ErrorCode::InvalidRequest);
        let mut replies = replies.flat_map(|reply: core::DeleteAclsResponse| reply.results);
        let results = parsed.into_iter().map(|filter| {
            let result = DeleteAclsFilterResult::default().with_error_message(None);
            match filter.and_then(|_| replies.next()).unwrap_or(Err(unsent)) {
                Ok(acls) => result.with_matching_acls(acls.into_iter().map(deleted).collect()),
                Err(error) => result.with_error_code(error as i16).with_error_message(message(error)),
            }
        });
        kafka::DeleteAclsResponse::default().with_filter_results(results.collect())
    })
}

fn deleted(acl: Acl) -> DeleteAclsMatchingAcl {
    DeleteAclsMatchingAcl::default()
        .with_error_message(None)
        .with_resource_type(acl.resource_type as i8)
        .with_resource_name(text(acl.name))
        .with_pattern_type(acl.pattern_type as i8)
        .with_principal(text(acl.principal))
        .with_host(text(acl.host))
        .with_operation(acl.operation as i8)
        .with_permission_type(acl.permission as i8)
}

/// The reason, if any, to close the connection on a request with these ACLs or filters. Kafka cannot parse a request
/// that contains UNKNOWN.
fn refusal(mut codes: impl ExactSizeIterator<Item = [i8; 4]>) -> Option<Refusal> {
    if codes.len() > MAX_KEYS {
        return Some(Refusal::TooManyKeys);
    }
    codes
        .any(|codes| codes.contains(&UNKNOWN))
        .then_some(Refusal::Malformed)
}

/// The authorization or SECURITY_DISABLED error, if any, which takes precedence over errors in an individual ACL or
/// filter.
fn access_error(cx: Context<'_>, operation: Operation) -> Option<ErrorCode> {
    match cx.catalog.authorizer {
        Some(_) => cx.cluster_denial(operation),
        None => Some(ErrorCode::SecurityDisabled),
    }
}

fn message(error: ErrorCode) -> Option<StrBytes> {
    (error == ErrorCode::SecurityDisabled).then(|| text("No Authorizer is configured."))
}

fn acl(creation: &AclCreation) -> Option<Acl> {
    Some(Acl {
        resource_type: ResourceType::from_code(creation.resource_type)?,
        name: creation.resource_name.to_string(),
        pattern_type: PatternType::from_code(creation.resource_pattern_type)?,
        principal: creation.principal.to_string(),
        host: creation.host.to_string(),
        operation: Operation::from_code(creation.operation)?,
        permission: Permission::from_code(creation.permission_type)?,
    })
}

fn filter_codes(filter: &DeleteAclsFilter) -> [i8; 4] {
    [
        filter.resource_type_filter,
        filter.pattern_type_filter,
        filter.operation,
        filter.permission_type,
    ]
}

/// Converts a filter to the core's type. `None` if it has an unrecognized code.
fn filter(incoming: &DeleteAclsFilter) -> Option<AclFilter> {
    fn any_or<T>(code: i8, parse: fn(i8) -> Option<T>) -> Option<Option<T>> {
        if code == ANY { Some(None) } else { parse(code).map(Some) }
    }
    let includes_covering = incoming.pattern_type_filter == MATCH;
    let pattern_type = if includes_covering {
        ANY
    } else {
        incoming.pattern_type_filter
    };
    Some(AclFilter {
        resource_type: any_or(incoming.resource_type_filter, ResourceType::from_code)?,
        name: incoming.resource_name_filter.as_deref().map(str::to_owned),
        pattern_type: any_or(pattern_type, PatternType::from_code)?,
        includes_covering,
        principal: incoming.principal_filter.as_deref().map(str::to_owned),
        host: incoming.host_filter.as_deref().map(str::to_owned),
        operation: any_or(incoming.operation, Operation::from_code)?,
        permission: any_or(incoming.permission_type, Permission::from_code)?,
    })
}
