//! A cluster's ACLs, with lookup by resource.

use alloc::vec::Vec;

use crate::sorted::SortedSet;
use crate::types::acl::{Acl, AclFilter, PatternType, ResourceType, WILDCARD};

#[derive(Clone, PartialEq, Eq, Default, Debug, Hash)]
pub struct Acls(SortedSet<Acl>);

impl Acls {
    /// Adds or removes an ACL.
    pub fn set(&mut self, acl: &Acl, exists: bool) {
        if exists {
            self.0.insert(acl.clone());
        } else {
            self.0.remove(acl);
        }
    }

    pub(crate) fn contains(&self, acl: &Acl) -> bool {
        self.0.contains(acl)
    }

    pub(crate) fn all(&self) -> &[Acl] {
        self.0.iter().as_slice()
    }

    pub(crate) fn selected_by(&self, filter: &AclFilter) -> Vec<Acl> {
        let is_selected = |acl: &&Acl| {
            let has_name = |name: &str| acl.name == name || filter.includes_covering && covers(acl, name);
            filter
                .resource_type
                .is_none_or(|expected| expected == acl.resource_type)
                && filter.name.as_deref().is_none_or(has_name)
                && filter.pattern_type.is_none_or(|expected| expected == acl.pattern_type)
                && filter
                    .principal
                    .as_ref()
                    .is_none_or(|expected| *expected == acl.principal)
                && filter.host.as_ref().is_none_or(|expected| *expected == acl.host)
                && filter.operation.is_none_or(|expected| expected == acl.operation)
                && filter.permission.is_none_or(|expected| expected == acl.permission)
        };
        self.0.iter().filter(is_selected).cloned().collect()
    }

    /// The ACLs of all users that cover a resource. `stops_early` is the quirk `acl-prefix-hidden`.
    pub(super) fn of_resource(&self, resource_type: ResourceType, name: &str, stops_early: bool) -> Vec<&Acl> {
        let wildcards = self.up_to(resource_type, WILDCARD.as_bytes()).iter().rev();
        let mut found: Vec<&Acl> = wildcards.take_while(|acl| acl.name == WILDCARD).collect();
        // A name's prefixes sort before it, with other names between them.
        let mut candidates = self.up_to(resource_type, name.as_bytes());
        while let Some((last, earlier)) = candidates.split_last() {
            if name.starts_with(&last.name) {
                found.push(last);
                candidates = earlier;
            } else if stops_early {
                break;
            } else {
                let pairs = name.bytes().zip(last.name.bytes());
                let shared = pairs.take_while(|(left, right)| left == right).count();
                candidates = self.up_to(resource_type, &name.as_bytes()[..shared]);
            }
        }
        found.retain(|acl| covers(acl, name));
        found
    }

    /// The ACLs of a resource type whose names do not sort after `name`.
    fn up_to(&self, resource_type: ResourceType, name: &[u8]) -> &[Acl] {
        let all = self.all();
        let start = all.partition_point(|acl| acl.resource_type < resource_type);
        let end = all.partition_point(|acl| (acl.resource_type, acl.name.as_bytes()) <= (resource_type, name));
        &all[start..end]
    }
}

pub(super) fn covers(acl: &Acl, name: &str) -> bool {
    match acl.pattern_type {
        PatternType::Literal => acl.name == name || acl.name == WILDCARD,
        PatternType::Prefixed => name.starts_with(&acl.name),
    }
}
