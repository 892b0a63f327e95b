//! Reading and changing client quotas (KIP-546).

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::ops::RangeInclusive;

use super::access::{Access, Authorized, Cluster};
use super::declaration::{Api, Route};
use crate::config::{ClientQuotas, QuotaEntity, QuotaKind};
use crate::protocol::ErrorCode;
use crate::types::acl::Operation;

/// Lists all client quotas.
#[derive(Clone, Debug, Hash)]
pub struct DescribeClientQuotasRequest;

#[derive(Clone, Debug, Hash)]
pub struct DescribeClientQuotasResponse {
    pub error: ErrorCode,
    /// The quotas in the broker's metadata.
    pub quotas: ClientQuotas,
}

impl Api for DescribeClientQuotasRequest {
    type Response = DescribeClientQuotasResponse;
    const KEY: i16 = 48;
    const VERSIONS: RangeInclusive<i16> = 0..=1;
    const ROUTE: Route = Route::Broker;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.serve_if(Operation::DescribeConfigs, &Cluster)
    }

    fn error_response(&self, error: ErrorCode) -> DescribeClientQuotasResponse {
        let quotas = ClientQuotas::default();
        DescribeClientQuotasResponse { error, quotas }
    }

    fn error_codes(response: &DescribeClientQuotasResponse) -> Vec<ErrorCode> {
        [response.error].into()
    }
}

/// Sets or removes quotas of one entity.
#[derive(Clone, Debug, Hash)]
pub struct AlterClientQuotasRequest {
    pub entity: Box<QuotaEntity>,
    /// Bytes per second, or `None` to remove the quota.
    pub changes: Vec<(QuotaKind, Option<u64>)>,
    /// Only check the request.
    pub validate_only: bool,
}

#[derive(Clone, Debug, Hash)]
pub struct AlterClientQuotasResponse {
    pub error: ErrorCode,
    /// The error message, for INVALID_REQUEST.
    pub message: Option<&'static str>,
}

impl Api for AlterClientQuotasRequest {
    type Response = AlterClientQuotasResponse;
    const KEY: i16 = 49;
    const VERSIONS: RangeInclusive<i16> = 0..=1;
    const ROUTE: Route = Route::Forwarded;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.serve_if(Operation::AlterConfigs, &Cluster)
    }

    fn error_response(&self, error: ErrorCode) -> AlterClientQuotasResponse {
        AlterClientQuotasResponse { error, message: None }
    }

    fn error_codes(response: &AlterClientQuotasResponse) -> Vec<ErrorCode> {
        [response.error].into()
    }
}
