//! Listing, creating and deleting ACLs (KIP-140). Without an authorizer, each fails with SECURITY_DISABLED.

use alloc::vec;
use alloc::vec::Vec;
use core::ops::RangeInclusive;

use super::ErrorCode;
use super::access::{Access, Authorized, Cluster};
use super::declaration::{Api, Route};
use crate::types::acl::Operation;
use crate::types::acl::{Acl, AclFilter};

/// Lists the ACLs that a broker knows.
#[derive(Clone, Debug, Hash)]
pub struct DescribeAclsRequest {
    pub filter: AclFilter,
}

#[derive(Clone, Debug, Hash)]
pub struct DescribeAclsResponse {
    /// The ACLs, sorted by resource.
    pub acls: Result<Vec<Acl>, ErrorCode>,
}

impl Api for DescribeAclsRequest {
    type Response = DescribeAclsResponse;
    const KEY: i16 = 29;
    const VERSIONS: RangeInclusive<i16> = 1..=3;
    const ROUTE: Route = Route::Broker;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.serve_if(Operation::Describe, &Cluster)
    }

    fn error_response(&self, error: ErrorCode) -> DescribeAclsResponse {
        DescribeAclsResponse { acls: Err(error) }
    }

    fn error_codes(response: &DescribeAclsResponse) -> Vec<ErrorCode> {
        response.acls.as_ref().err().into_iter().copied().collect()
    }
}

/// Creates ACLs. Creating one that exists succeeds.
#[derive(Clone, Debug, Hash)]
pub struct CreateAclsRequest {
    pub acls: Vec<Acl>,
}

#[derive(Clone, Debug, Hash)]
pub struct CreateAclsResponse {
    /// The result for each ACL, in order, with a message if the error is INVALID_REQUEST.
    pub results: Vec<(ErrorCode, Option<&'static str>)>,
}

impl Api for CreateAclsRequest {
    type Response = CreateAclsResponse;
    const KEY: i16 = 30;
    const VERSIONS: RangeInclusive<i16> = 1..=3;
    const ROUTE: Route = Route::Forwarded;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.serve_if(Operation::Alter, &Cluster)
    }

    fn error_response(&self, error: ErrorCode) -> CreateAclsResponse {
        let results = vec![(error, None); self.acls.len()];
        CreateAclsResponse { results }
    }

    fn error_codes(response: &CreateAclsResponse) -> Vec<ErrorCode> {
        response.results.iter().map(|(error, _)| *error).collect()
    }
}

/// Deletes the ACLs that match any of the filters.
#[derive(Clone, Debug, Hash)]
pub struct DeleteAclsRequest {
    pub filters: Vec<AclFilter>,
}

#[derive(Clone, Debug, Hash)]
pub struct DeleteAclsResponse {
    /// The deleted ACLs for each filter, in order.
    pub results: Vec<Result<Vec<Acl>, ErrorCode>>,
}

impl Api for DeleteAclsRequest {
    type Response = DeleteAclsResponse;
    const KEY: i16 = 31;
    const VERSIONS: RangeInclusive<i16> = 1..=3;
    const ROUTE: Route = Route::Forwarded;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.serve_if(Operation::Alter, &Cluster)
    }

    fn error_response(&self, error: ErrorCode) -> DeleteAclsResponse {
        let results = vec![Err(error); self.filters.len()];
        DeleteAclsResponse { results }
    }

    fn error_codes(response: &DeleteAclsResponse) -> Vec<ErrorCode> {
        let results = response.results.iter();
        results.filter_map(|result| result.as_ref().err().copied()).collect()
    }
}
