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
    asked: kafka::DescribeAclsRequest,
) -> Plan<kafka::DescribeAclsResponse> {
    let asked = DeleteAclsFilter::default()
        .with_resource_type_filter(asked.resource_type_filter)
        .with_resource_name_filter(asked.resource_name_filter)
        .with_pattern_type_filter(asked.pattern_type_filter)
        .with_principal_filter(asked.principal_filter)
        .with_host_filter(asked.host_filter)
        .with_operation(asked.operation)
        .with_permission_type(asked.permission_type);
    if let Some(refusal) = refusal([filter_codes(&asked)].into_iter()) {
        return Plan::Refuse(refusal);
    }
    let request = filter(&asked).filter(|_| cx.catalog.authorizer.is_some());
    Plan::ask_all(
        request.map(|filter| core::DescribeAclsRequest { filter }),
        |cx, mut answers| {
            let acls = match answers.next() {
                Some(core::DescribeAclsResponse { acls }) => acls,
                None => obstacle(cx, Operation::Describe).map_or(Ok(Vec::new()), Err),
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

pub(super) fn create(cx: Context<'_>, _: Call, asked: kafka::CreateAclsRequest) -> Plan<kafka::CreateAclsResponse> {
    let codes = |acl: &AclCreation| {
        [
            acl.resource_type,
            acl.resource_pattern_type,
            acl.operation,
            acl.permission_type,
        ]
    };
    if let Some(refusal) = refusal(asked.creations.iter().map(codes)) {
        return Plan::Refuse(refusal);
    }
    // A code that only filters may have fails the whole request.
    let has_filter = asked
        .creations
        .iter()
        .any(|acl| codes(acl).contains(&ANY) || acl.resource_pattern_type == MATCH);
    let invalid = if has_filter {
        ErrorCode::UnknownServerError
    } else {
        ErrorCode::InvalidRequest
    };
    let parsed: Vec<Option<Acl>> = asked.creations.iter().map(acl).collect();
    let acls = parsed.iter().flatten().cloned().collect();
    let request = (cx.catalog.authorizer.is_some() && !has_filter).then_some(core::CreateAclsRequest { acls });
    Plan::ask_all(request, move |cx, answers| {
        let unsent = obstacle(cx, Operation::Alter).unwrap_or(invalid);
        let mut answers = answers.flat_map(|answer: core::CreateAclsResponse| answer.results);
        let results = parsed.into_iter().map(|acl| {
            let (error, objection) = acl.and_then(|_| answers.next()).unwrap_or((unsent, None));
            AclCreationResult::default()
                .with_error_code(error as i16)
                .with_error_message(objection.map_or_else(|| message(error), error_text))
        });
        kafka::CreateAclsResponse::default().with_results(results.collect())
    })
}

pub(super) fn delete(cx: Context<'_>, _: Call, asked: kafka::DeleteAclsRequest) -> Plan<kafka::DeleteAclsResponse> {
    if let Some(refusal) = refusal(asked.filters.iter().map(filter_codes)) {
        return Plan::Refuse(refusal);
    }
    let parsed: Vec<Option<AclFilter>> = asked.filters.iter().map(filter).collect();
    let filters = parsed.iter().flatten().cloned().collect();
    let request = cx
        .catalog
        .authorizer
        .is_some()
        .then_some(core::DeleteAclsRequest { filters });
    Plan::ask_all(request, |cx, answers| {
        let unsent = obstacle(cx, Operation::Alter).unwrap_or(ErrorCode::InvalidRequest);
        let mut answers = answers.flat_map(|answer: core::DeleteAclsResponse| answer.results);
        let results = parsed.into_iter().map(|filter| {
            let result = DeleteAclsFilterResult::default().with_error_message(None);
            match filter.and_then(|_| answers.next()).unwrap_or(Err(unsent)) {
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

/// Why a request with these ACLs or filters closes its connection. Kafka cannot parse one with UNKNOWN.
fn refusal(mut codes: impl ExactSizeIterator<Item = [i8; 4]>) -> Option<Refusal> {
    if codes.len() > MAX_KEYS {
        return Some(Refusal::TooManyKeys);
    }
    codes
        .any(|codes| codes.contains(&UNKNOWN))
        .then_some(Refusal::Malformed)
}

/// The error that takes precedence over what is wrong with an ACL or a filter.
fn obstacle(cx: Context<'_>, operation: Operation) -> Option<ErrorCode> {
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

/// `None` if a code has no meaning.
fn filter(asked: &DeleteAclsFilter) -> Option<AclFilter> {
    fn any_or<T>(code: i8, parse: fn(i8) -> Option<T>) -> Option<Option<T>> {
        if code == ANY { Some(None) } else { parse(code).map(Some) }
    }
    let includes_covering = asked.pattern_type_filter == MATCH;
    let pattern_type = if includes_covering {
        ANY
    } else {
        asked.pattern_type_filter
    };
    Some(AclFilter {
        resource_type: any_or(asked.resource_type_filter, ResourceType::from_code)?,
        name: asked.resource_name_filter.as_deref().map(str::to_owned),
        pattern_type: any_or(pattern_type, PatternType::from_code)?,
        includes_covering,
        principal: asked.principal_filter.as_deref().map(str::to_owned),
        host: asked.host_filter.as_deref().map(str::to_owned),
        operation: any_or(asked.operation, Operation::from_code)?,
        permission: any_or(asked.permission_type, Permission::from_code)?,
    })
}
