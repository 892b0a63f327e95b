//! ACLs and delegation tokens, answered as by a Kafka that has no authorizer and issues no tokens.

use kafka_protocol::ResponseError;
use kafka_protocol::messages as kafka;
use kafka_protocol::messages::create_acls_response::AclCreationResult;
use kafka_protocol::messages::delete_acls_response::DeleteAclsFilterResult;

use super::convert::{error_text, text};
use crate::plan::{Call, Context, MAX_KEYS, Plan, Refusal};

const NO_AUTHORIZER: &str = "No Authorizer is configured.";
const ACL_ERROR: ResponseError = ResponseError::SecurityDisabled;
const TOKEN_ERROR: ResponseError = ResponseError::DelegationTokenRequestNotAllowed;
/// The code of UNKNOWN among resource types, pattern types, operations and permissions.
const UNKNOWN: i8 = 0;

/// Responds to a request with these ACLs or filters, each given by its four codes. Kafka cannot parse one with UNKNOWN.
fn respond<R: 'static>(mut acls: impl ExactSizeIterator<Item = [i8; 4]>, response: impl FnOnce() -> R) -> Plan<R> {
    if acls.len() > MAX_KEYS {
        Plan::Refuse(Refusal::TooManyKeys)
    } else if acls.any(|codes| codes.contains(&UNKNOWN)) {
        Plan::Refuse(Refusal::Malformed)
    } else {
        Plan::respond(response())
    }
}

pub(super) fn describe_acls(
    _: Context<'_>,
    _: Call,
    asked: kafka::DescribeAclsRequest,
) -> Plan<kafka::DescribeAclsResponse> {
    let codes = [
        asked.resource_type_filter,
        asked.pattern_type_filter,
        asked.operation,
        asked.permission_type,
    ];
    respond(std::iter::once(codes), || {
        kafka::DescribeAclsResponse::default()
            .with_error_code(ACL_ERROR.code())
            .with_error_message(error_text(NO_AUTHORIZER))
    })
}

pub(super) fn create_acls(_: Context<'_>, _: Call, asked: kafka::CreateAclsRequest) -> Plan<kafka::CreateAclsResponse> {
    let acls = asked.creations.iter();
    let codes = acls.map(|acl| {
        [
            acl.resource_type,
            acl.resource_pattern_type,
            acl.operation,
            acl.permission_type,
        ]
    });
    let result = AclCreationResult::default()
        .with_error_code(ACL_ERROR.code())
        .with_error_message(error_text(NO_AUTHORIZER));
    respond(codes, || {
        kafka::CreateAclsResponse::default().with_results(vec![result; asked.creations.len()])
    })
}

pub(super) fn delete_acls(_: Context<'_>, _: Call, asked: kafka::DeleteAclsRequest) -> Plan<kafka::DeleteAclsResponse> {
    let filters = asked.filters.iter();
    let codes = filters.map(|filter| {
        [
            filter.resource_type_filter,
            filter.pattern_type_filter,
            filter.operation,
            filter.permission_type,
        ]
    });
    let result = DeleteAclsFilterResult::default()
        .with_error_code(ACL_ERROR.code())
        .with_error_message(error_text(NO_AUTHORIZER));
    respond(codes, || {
        kafka::DeleteAclsResponse::default().with_filter_results(vec![result; asked.filters.len()])
    })
}

pub(super) fn create_token(
    _: Context<'_>,
    call: Call,
    asked: kafka::CreateDelegationTokenRequest,
) -> Plan<kafka::CreateDelegationTokenResponse> {
    let requester = (text("User"), text("ANONYMOUS"));
    let owner = asked.owner_principal_type.zip(asked.owner_principal_name);
    let (owner_type, owner_name) = owner
        .filter(|(_, name)| !name.is_empty())
        .unwrap_or_else(|| requester.clone());
    let mut response = kafka::CreateDelegationTokenResponse::default()
        .with_error_code(TOKEN_ERROR.code())
        .with_principal_type(owner_type)
        .with_principal_name(owner_name)
        .with_issue_timestamp_ms(-1)
        .with_expiry_timestamp_ms(-1)
        .with_max_timestamp_ms(-1);
    if call.version >= 3 {
        (
            response.token_requester_principal_type,
            response.token_requester_principal_name,
        ) = requester;
    }
    Plan::respond(response)
}

pub(super) fn renew_token(
    _: Context<'_>,
    _: Call,
    _: kafka::RenewDelegationTokenRequest,
) -> Plan<kafka::RenewDelegationTokenResponse> {
    let response = kafka::RenewDelegationTokenResponse::default().with_expiry_timestamp_ms(-1);
    Plan::respond(response.with_error_code(TOKEN_ERROR.code()))
}

pub(super) fn expire_token(
    _: Context<'_>,
    _: Call,
    _: kafka::ExpireDelegationTokenRequest,
) -> Plan<kafka::ExpireDelegationTokenResponse> {
    let response = kafka::ExpireDelegationTokenResponse::default().with_expiry_timestamp_ms(-1);
    Plan::respond(response.with_error_code(TOKEN_ERROR.code()))
}

pub(super) fn describe_tokens(
    _: Context<'_>,
    _: Call,
    _: kafka::DescribeDelegationTokenRequest,
) -> Plan<kafka::DescribeDelegationTokenResponse> {
    let response = kafka::DescribeDelegationTokenResponse::default();
    Plan::respond(response.with_error_code(TOKEN_ERROR.code()))
}
