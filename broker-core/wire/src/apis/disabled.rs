//! The delegation token APIs, which respond like a Kafka cluster that does not issue tokens.

use kafka_protocol::ResponseError;
use kafka_protocol::messages as kafka;

use super::convert::text;
use crate::plan::{Call, Context, Plan};

const TOKEN_ERROR: ResponseError = ResponseError::DelegationTokenRequestNotAllowed;

pub(super) fn create_token(
    _: Context<'_>,
    call: Call,
    incoming: kafka::CreateDelegationTokenRequest,
) -> Plan<kafka::CreateDelegationTokenResponse> {
    let requester = (text("User"), text("ANONYMOUS"));
    let owner = incoming.owner_principal_type.zip(incoming.owner_principal_name);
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
