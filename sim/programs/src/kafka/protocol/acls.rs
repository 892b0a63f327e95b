//! Translates the requests that create and delete a scenario's ACLs.

use broker_core::protocol::{self as core, ErrorCode, Response};
use broker_core::types::acl::{Acl, Operation, PatternType, Permission, ResourceType};
use kafka_protocol::messages as kafka;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::delete_acls_response::DeleteAclsMatchingAcl;

use super::convert::{Topics, Translate, error, text};

/// The filter code that matches any value.
const ANY: i8 = 1;
/// The pattern type of a filter that selects every ACL that covers a name.
const MATCH: i8 = 2;

impl Translate for core::CreateAclsRequest {
    type Kafka = kafka::CreateAclsRequest;

    fn request(&self, _: &Topics) -> (i16, Self::Kafka) {
        let creations = self.acls.iter().map(|acl| {
            AclCreation::default()
                .with_resource_type(acl.resource_type as i8)
                .with_resource_name(text(&acl.name))
                .with_resource_pattern_type(acl.pattern_type as i8)
                .with_principal(text(&acl.principal))
                .with_host(text(&acl.host))
                .with_operation(acl.operation as i8)
                .with_permission_type(acl.permission as i8)
        });
        (3, Self::Kafka::default().with_creations(creations.collect()))
    }

    fn response(&self, _: &Topics, response: kafka::CreateAclsResponse) -> Response {
        let results = response.results.iter().map(|result| (error(result.error_code), None));
        Response::from(core::CreateAclsResponse {
            results: results.collect(),
        })
    }
}

impl Translate for core::DeleteAclsRequest {
    type Kafka = kafka::DeleteAclsRequest;

    fn request(&self, _: &Topics) -> (i16, Self::Kafka) {
        let filters = self.filters.iter().map(|filter| {
            let any_pattern = if filter.includes_covering { MATCH } else { ANY };
            DeleteAclsFilter::default()
                .with_resource_type_filter(filter.resource_type.map_or(ANY, |kind| kind as i8))
                .with_resource_name_filter(filter.name.as_ref().map(text))
                .with_pattern_type_filter(filter.pattern_type.map_or(any_pattern, |pattern| pattern as i8))
                .with_principal_filter(filter.principal.as_ref().map(text))
                .with_host_filter(filter.host.as_ref().map(text))
                .with_operation(filter.operation.map_or(ANY, |operation| operation as i8))
                .with_permission_type(filter.permission.map_or(ANY, |permission| permission as i8))
        });
        (3, Self::Kafka::default().with_filters(filters.collect()))
    }

    fn response(&self, _: &Topics, response: kafka::DeleteAclsResponse) -> Response {
        let results = response
            .filter_results
            .iter()
            .map(|result| match error(result.error_code) {
                ErrorCode::None => Ok(result.matching_acls.iter().filter_map(deleted).collect()),
                refusal => Err(refusal),
            });
        Response::from(core::DeleteAclsResponse {
            results: results.collect(),
        })
    }
}

fn deleted(acl: &DeleteAclsMatchingAcl) -> Option<Acl> {
    Some(Acl {
        resource_type: ResourceType::from_code(acl.resource_type)?,
        name: acl.resource_name.to_string(),
        pattern_type: PatternType::from_code(acl.pattern_type)?,
        principal: acl.principal.to_string(),
        host: acl.host.to_string(),
        operation: Operation::from_code(acl.operation)?,
        permission: Permission::from_code(acl.permission_type)?,
    })
}
