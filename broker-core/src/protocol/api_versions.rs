//! ApiVersions: the APIs and versions that a listener serves (KIP-35, KIP-511).

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::ops::RangeInclusive;

use super::access::{Access, Authorized, Serve};
use super::declaration::{Api, Route};
use crate::protocol::ErrorCode;
use crate::types::TransactionVersion;

/// The supported versions of one API, in an [`ApiVersionsResponse`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub struct ApiVersion {
    pub api_key: i16,
    pub min_version: i16,
    pub max_version: i16,
}

/// Asks which APIs the listener serves, and identifies the client software (KIP-511).
#[derive(Clone, Debug, Hash)]
pub struct ApiVersionsRequest {
    pub client_software_name: Box<str>,
    pub client_software_version: Box<str>,
}

#[derive(Clone, Debug)]
pub struct ApiVersionsResponse {
    /// Success, or INVALID_REQUEST.
    pub error: ErrorCode,
    /// The served APIs, in ascending order of key.
    pub api_keys: Vec<ApiVersion>,
    /// The finalized level of `transaction.version`, from which a producer selects its protocol.
    pub transaction_version: TransactionVersion,
}

impl Api for ApiVersionsRequest {
    type Response = ApiVersionsResponse;
    const KEY: i16 = 18;
    const VERSIONS: RangeInclusive<i16> = 0..=4;
    const ROUTE: Route = Route::AnyNode;

    fn authorize(&mut self, _: &mut dyn Access) -> Authorized<Self::Response> {
        Ok(Serve::All)
    }

    fn error_response(&self, error: ErrorCode) -> ApiVersionsResponse {
        ApiVersionsResponse {
            error,
            api_keys: Vec::new(),
            transaction_version: TransactionVersion::default(),
        }
    }

    fn error_codes(response: &ApiVersionsResponse) -> Vec<ErrorCode> {
        [response.error].into()
    }
}

impl ApiVersionsRequest {
    /// Whether the software name and version match Kafka's pattern, `[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?`.
    pub fn is_valid(&self) -> bool {
        let is_legal = |text: &str| {
            let ends = [text.bytes().next(), text.bytes().last()];
            ends.iter()
                .all(|end| end.is_some_and(|byte| byte.is_ascii_alphanumeric()))
                && text
                    .bytes()
                    .all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.'))
        };
        is_legal(&self.client_software_name) && is_legal(&self.client_software_version)
    }
}
