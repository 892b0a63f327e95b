//! What each API declares beside its messages. The registry in `api` derives its tables from this.

use alloc::vec::Vec;
use core::ops::RangeInclusive;

use super::ErrorCode;
use super::access::{Access, Authorized};
use crate::types::Listener;

/// An API, implemented by its request.
pub(crate) trait Api {
    type Response;
    /// Kafka's number of the API.
    const KEY: i16;
    /// The versions that Kafka 4.1 serves.
    const VERSIONS: RangeInclusive<i16>;
    /// Who handles it, and so on which listeners it may arrive.
    const ROUTE: Route;

    /// Who handles this request, if that depends on its contents.
    fn route(&self) -> Route {
        Self::ROUTE
    }

    /// Asks for the permissions that the request needs, and removes the parts that its user may not make. There is no
    /// default, so that no API is left open by mistake.
    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response>;

    /// The response that refuses the whole request (Kafka's `AbstractRequest.getErrorResponse`).
    fn error_response(&self, error: ErrorCode) -> Self::Response;

    /// The error codes at every level of a response. Successes and duplicates may be among them.
    fn error_codes(response: &Self::Response) -> Vec<ErrorCode>;
}

/// The part of a node that handles a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Route {
    /// A node of any role.
    AnyNode,
    /// A voter of the metadata quorum.
    Quorum,
    /// The active controller, for brokers.
    Controller,
    /// The active controller, for clients: a broker forwards the request (KIP-590).
    Forwarded,
    /// The broker, from its replicas or its metadata.
    Broker,
    GroupCoordinator,
    TransactionCoordinator,
    ShareCoordinator,
}

impl Route {
    #[inline]
    pub fn is_served_by(self, listener: Listener) -> bool {
        match self {
            Route::AnyNode | Route::Forwarded => true,
            Route::Quorum | Route::Controller => listener == Listener::Controller,
            Route::Broker | Route::GroupCoordinator | Route::TransactionCoordinator | Route::ShareCoordinator => {
                listener == Listener::Broker
            }
        }
    }
}
