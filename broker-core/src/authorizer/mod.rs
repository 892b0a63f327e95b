//! Kafka's `StandardAuthorizer` (KIP-801): whether a user may perform an operation on a resource.
//!
//! A super user may do anything. For other users, a deny ACL overrides an allow ACL, and the default is to deny. The
//! core does not know clients' addresses, so it treats every client as 127.0.0.1.

mod acls;
#[cfg(test)]
mod tests;

use alloc::string::String;
use alloc::vec::Vec;
use core::net::{IpAddr, Ipv4Addr};

pub use acls::Acls;

use crate::config::{Difference, KafkaVersion, Quirks};
use crate::types::acl::{Acl, INTERNAL_USER, Operation, PatternType, Permission, ResourceType, WILDCARD};

const CLIENT_ADDRESS: Ipv4Addr = Ipv4Addr::LOCALHOST;

#[derive(Clone, Default, Debug)]
pub struct Authorizer {
    /// Kafka's `super.users`, without `User:`.
    pub super_users: Vec<String>,
    /// Kafka's `allow.everyone.if.no.acl.found`: anyone may use a resource that no ACL of any user covers.
    pub allow_everyone_if_no_acl_found: bool,
    /// The Kafka version whose authorizer is modelled.
    pub version: KafkaVersion,
    /// The bugs to inject.
    pub quirks: Quirks,
}

impl Authorizer {
    /// Whether these ACLs let the user perform the operation on the resource of this type and name.
    pub fn allows(&self, acls: &Acls, user: &str, operation: Operation, resource: (ResourceType, &str)) -> bool {
        if self.is_super_user(user) {
            return true;
        }
        let mut found = acls.of_resource(resource.0, resource.1, self.quirks.acl_prefix_hidden);
        let is_protected = !found.is_empty() && !self.quirks.allow_everyone_despite_acls;
        found.retain(|acl| self.is_for(acl, user) && applies_to(acl, operation));
        if found.is_empty() {
            return self.allow_everyone_if_no_acl_found && !is_protected;
        }
        found.iter().all(|acl| acl.permission == Permission::Allow)
    }

    /// Whether the user may write to some topic (KIP-679).
    pub(crate) fn allows_some_write(&self, acls: &Acls, user: &str) -> bool {
        // Kafka first checks this literal topic name, which covers super users and topics without ACLs.
        if self.allows(acls, user, Operation::Write, (ResourceType::Topic, "hardcode")) {
            return true;
        }
        let is_relevant = |acl: &&Acl| {
            acl.resource_type == ResourceType::Topic && self.is_for(acl, user) && applies_to(acl, Operation::Write)
        };
        let relevant = acls.all().iter().filter(is_relevant);
        let (grants, denials): (Vec<&Acl>, Vec<&Acl>) = relevant.partition(|acl| acl.permission == Permission::Allow);
        grants
            .iter()
            .any(|grant| !denials.iter().any(|denial| includes(denial, grant)))
    }

    pub(crate) fn is_super_user(&self, user: &str) -> bool {
        user == INTERNAL_USER || self.super_users.iter().any(|name| name == user)
    }

    fn is_for(&self, acl: &Acl, user: &str) -> bool {
        let name = acl.principal.strip_prefix("User:");
        (name == Some(user) || name == Some(WILDCARD)) && self.is_client_host(&acl.host)
    }

    fn is_client_host(&self, host: &str) -> bool {
        match host_range(host).filter(|_| self.version.has(Difference::AclHostRanges)) {
            Some((IpAddr::V4(network), bits)) => (network.to_bits() ^ CLIENT_ADDRESS.to_bits()).leading_zeros() >= bits,
            _ => host == WILDCARD || host.parse() == Ok(CLIENT_ADDRESS),
        }
    }
}

/// Whether permission for `granted` also allows `requested`.
pub fn implies(granted: Operation, requested: Operation) -> bool {
    use Operation::*;
    granted == requested
        || matches!(
            (granted, requested),
            (All, _) | (Read | Write | Delete | Alter, Describe) | (AlterConfigs, DescribeConfigs)
        )
}

fn applies_to(acl: &Acl, operation: Operation) -> bool {
    match acl.permission {
        Permission::Allow => implies(acl.operation, operation),
        Permission::Deny => acl.operation == operation || acl.operation == Operation::All,
    }
}

/// Whether `outer` covers every name that `inner` covers.
fn includes(outer: &Acl, inner: &Acl) -> bool {
    let is_one_name = outer.pattern_type == PatternType::Literal && outer.name != WILDCARD;
    acls::covers(outer, &inner.name) && !(is_one_name && inner.pattern_type == PatternType::Prefixed)
}

/// The network and the prefix length of a range in CIDR notation.
pub(crate) fn host_range(host: &str) -> Option<(IpAddr, u32)> {
    let (network, bits) = host.split_once('/')?;
    let network: IpAddr = network.parse().ok()?;
    // Java treats an IPv4-mapped address as IPv4, after which Kafka fails to parse the range.
    if network.to_canonical() != network {
        return None;
    }
    let max_bits = if network.is_ipv4() { 32 } else { 128 };
    Some((network, bits.parse().ok().filter(|bits| *bits <= max_bits)?))
}
