//! Random ACL requests and envelopes.

use alloc::boxed::Box;

use super::*;
use crate::types::acl::{Acl, AclFilter, INTERNAL_USER, Operation, PatternType, Permission, ResourceType};

impl Arbitrary<'_> {
    pub(super) fn acl_request(&mut self) -> Request {
        let filter = |draw: &mut Self| draw.some(Self::acl).map(AclFilter::from).unwrap_or_default();
        match self.0.below(4) {
            0 => DescribeAclsRequest { filter: filter(self) }.into(),
            1 => CreateAclsRequest {
                acls: self.list(Self::acl),
            }
            .into(),
            2 => DeleteAclsRequest {
                filters: self.list(filter),
            }
            .into(),
            _ => EnvelopeRequest {
                user: self.one_of(&["ann", INTERNAL_USER]).into(),
                request: Box::new(self.admin_request()),
            }
            .into(),
        }
    }

    fn acl(&mut self) -> Acl {
        Acl {
            resource_type: self.one_of(ResourceType::ALL),
            name: self.one_of(&["orders", "kafka-cluster", "*", ""]).into(),
            pattern_type: self.one_of(PatternType::ALL),
            principal: self.one_of(&["User:ann", "User:*", "ann"]).into(),
            host: self.one_of(&["*", "127.0.0.0/8", "/", ""]).into(),
            operation: self.one_of(Operation::ALL),
            permission: self.one_of(Permission::ALL),
        }
    }
}
