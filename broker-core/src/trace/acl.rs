//! Authorization events.

use alloc::string::String;
use core::fmt;

use crate::types::acl::{Acl, Need, Operation, ResourceType};
use crate::types::{NodeId, Offset};

/// The node applied the creation or deletion of an ACL.
#[derive(Clone, Debug, Hash)]
pub struct AclChanged {
    /// The offset of the record in the metadata log.
    pub offset: Offset,
    pub acl: Acl,
    /// True if the ACL was created, false if it was deleted.
    pub exists: bool,
}

/// The node's authorizer allowed or denied an operation. Not emitted for the internal user.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct AccessDecided {
    /// The client that sent the request, or the broker that forwarded it.
    pub sender: NodeId,
    pub user: String,
    pub operation: Operation,
    pub resource_type: ResourceType,
    /// The resource's name.
    pub name: String,
    /// How much the request depends on this permission.
    pub need: Need,
    pub is_allowed: bool,
}

impl AccessDecided {
    /// Whether the request, or a part of it, failed because of this decision.
    pub fn is_refusal(&self) -> bool {
        self.need == Need::Required && !self.is_allowed
    }
}

/// Formats as, for example, `allowed user billing to Read topic orders`.
impl fmt::Display for AccessDecided {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = if self.is_allowed { "allowed" } else { "did not allow" };
        write!(
            f,
            "{verb} user {} to {} {} {}",
            self.user,
            self.operation.name(),
            self.resource_type,
            self.name
        )
    }
}
