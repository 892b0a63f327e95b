//! `[authorizer]`: Kafka's standard authorizer, and the ACLs that exist from the start.

use broker_core::authorizer::Authorizer;
use broker_core::config::ANONYMOUS;
use broker_core::types::acl::{Acl, INTERNAL_USER};

use super::Scenario;
use crate::faults::acl_keys::{ACL, AclEntry};
use crate::faults::target::EXTERNAL;
use crate::toml_file::section::{section, tables, value};
use crate::toml_file::writer::texts;

section! {
    /// The authorizer's settings and initial ACLs.
    pub struct Authorization is AUTHORIZER {
        name: "authorizer",
        meaning: "Kafka's standard authorizer, which refuses every request that no ACL allows",
        rules: &[],
    }

    super_users: Vec<String> => value(|value| value.texts(), |users| Some(texts(users))),
        key("super_users", List(&String), Value("[]"), "users who may do anything: Kafka's `super.users`, without `User:`");
    allow_everyone_if_no_acl_found: bool,
        key("allow_everyone_if_no_acl_found", Boolean, Value("false"),
            "whether anyone may use a resource for which no user has an ACL: Kafka's `allow.everyone.if.no.acl.found`");
    acls: Vec<AclEntry> => tables(|table| Some(AclEntry::read(table)), AclEntry::write),
        key("acls", Tables(&ACL), Value("[]"), "the ACLs, created before the topics; at most 1,000 entries");
}

impl Authorization {
    /// Settings that allow every request until ACLs are added.
    pub fn permissive(super_users: Vec<String>) -> Authorization {
        Authorization {
            super_users,
            allow_everyone_if_no_acl_found: true,
            acls: Vec::new(),
        }
    }

    /// The user name for a node that does not authenticate itself. `node` is a name such as `billing/2 producer` or
    /// `broker 1`.
    pub fn user_of(node: &str) -> &str {
        match node.split_once('/') {
            Some((program, _)) => program,
            None if node == EXTERNAL => ANONYMOUS,
            None => INTERNAL_USER,
        }
    }
}

impl Scenario {
    /// The authorizer that the scenario's brokers and controllers use, if any.
    pub fn node_authorizer(&self) -> Option<Authorizer> {
        let settings = self.authorizer.as_ref()?;
        let mut authorizer = Authorizer::default();
        authorizer.super_users.clone_from(&settings.super_users);
        authorizer.allow_everyone_if_no_acl_found = settings.allow_everyone_if_no_acl_found;
        authorizer.version = self.cluster.config.version;
        authorizer.quirks = self.quirk_set;
        Some(authorizer)
    }

    /// The ACLs that exist when the load begins.
    pub fn acls(&self) -> Vec<Acl> {
        let entries = self.authorizer.iter().flat_map(|authorizer| &authorizer.acls);
        entries.flat_map(AclEntry::acls).collect()
    }
}
