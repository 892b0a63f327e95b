//! SASL requests outside a login: on a listener without SASL, or on a connection that is already authenticated.
//!
//! Actual logins are handled by the gateway, so that no credential is recorded.

use kafka_protocol::ResponseError;
use kafka_protocol::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};

use super::convert::text;
use crate::plan::{Call, Context, Plan};

pub(super) fn handshake(_: Context<'_>, _: Call, _: SaslHandshakeRequest) -> Plan<SaslHandshakeResponse> {
    Plan::respond(SaslHandshakeResponse::default().with_error_code(ResponseError::IllegalSaslState.code()))
}

pub(super) fn authenticate(_: Context<'_>, _: Call, _: SaslAuthenticateRequest) -> Plan<SaslAuthenticateResponse> {
    let message = text("SaslAuthenticate request received after successful authentication");
    let response = SaslAuthenticateResponse::default().with_error_code(ResponseError::IllegalSaslState.code());
    Plan::respond(response.with_error_message(Some(message)))
}
