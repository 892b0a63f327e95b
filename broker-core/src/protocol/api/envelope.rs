//! A forwarded request together with its user (KIP-590). Brokers wrap requests only if they have an authorizer.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::RangeInclusive;

use super::{Request, Response};
use crate::protocol::ErrorCode;
use crate::protocol::access::{Access, Authorized, Cluster};
use crate::protocol::declaration::{Api, Route};
use crate::types::acl::Operation;

/// Asks the controller to serve a request as if its user had sent it.
#[derive(Clone, Debug, Hash)]
pub struct EnvelopeRequest {
    /// The user who sent the request to the broker.
    pub user: String,
    pub request: Box<Request>,
}

#[derive(Clone, Debug, Hash)]
pub struct EnvelopeResponse {
    /// The response to pass on to the user.
    pub response: Box<Response>,
}

impl Api for EnvelopeRequest {
    type Response = EnvelopeResponse;
    const KEY: i16 = 58;
    const VERSIONS: RangeInclusive<i16> = 0..=0;
    const ROUTE: Route = Route::Controller;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.serve_if(Operation::ClusterAction, &Cluster)
    }

    fn error_response(&self, error: ErrorCode) -> EnvelopeResponse {
        let response = Box::new(self.request.error_response(error));
        EnvelopeResponse { response }
    }

    fn error_codes(envelope: &EnvelopeResponse) -> Vec<ErrorCode> {
        envelope.response.errors()
    }
}
