//! The trait through which each API declares its properties. The registry in `api` derives its tables from it.

use alloc::vec::Vec;
use core::ops::RangeInclusive;

use super::ErrorCode;
use super::access::{Access, Authorized};
use crate::types::Listener;

/// A Kafka API, implemented by its request type.
pub(crate) trait Api {
    type Response;
    /// Kafka's API key.
    const KEY: i16;
    /// The versions that Kafka 4.1 serves.
    const VERSIONS: RangeInclusive<i16>;
    /// The component that handles the API, which determines the listeners that serve it.
    const ROUTE: Route;

    /// The component that handles this request. Overridden where that depends on the request's contents.
    fn route(&self) -> Route {
        Self::ROUTE
    }

    /// Checks the permissions that the request needs, and removes the parts that its user is not allowed. There is no
    /// default implementation, so that no API is left open by mistake.
    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response>;

    /// The response that refuses the whole request (Kafka's `AbstractRequest.getErrorResponse`).
    fn error_response(&self, error: ErrorCode) -> Self::Response;

    /// The error codes at every level of a response. May include successes and duplicates.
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
