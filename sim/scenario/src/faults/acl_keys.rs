//! The TOML form of ACLs, shared by `[authorizer]` and the `revoke_acl` fault.

use broker_core::types::acl::{Acl, CLUSTER_NAME, Operation, PatternType, Permission, ResourceType, WILDCARD};

use crate::toml_file::keys::{Rule, Type};
use crate::toml_file::reader::Value;
use crate::toml_file::section::{Field, flag, section};
use crate::toml_file::writer::{list, text};

section! {
    /// The ACLs of one user on one resource or prefix.
    #[derive(Default, Eq)]
    pub struct AclEntry is ACL {
        name: "authorizer.acls",
        meaning: "what one user may or may not do to one resource",
        rules: &[
            Rule::AtLeastOne(&["allow", "deny"]),
            Rule::ExactlyOne(&["topic", "group", "transactional_id", "cluster"]),
        ],
    }

    user: String,
        key("user", String, Required,
            "the user, without `User:`, or `*` for all. A program's user is its `name`, except that a real program \
             under `[security]` is the user that it logs in as");
    allow: Vec<Operation>,
        key("allow", List(&Word(Operation::NAMES)), Words("none"),
            "the operations that it allows; `Read`, `Write`, `Delete` and `Alter` include `Describe`");
    deny: Vec<Operation>,
        key("deny", List(&Word(Operation::NAMES)), Words("none"),
            "the operations that it denies, even if another ACL allows them");
    topic: Option<String>,
        key("topic", String, Words("none"), "the topic, or `*` for all");
    group: Option<String>,
        key("group", String, Words("none"), "the group, or `*` for all");
    transactional_id: Option<String>,
        key("transactional_id", String, Words("none"), "the transactional id, or `*` for all");
    cluster: bool => flag(),
        key("cluster", Boolean, Value("false"), "whether the resource is the cluster");
    prefixed: bool => flag(),
        key("prefixed", Boolean, Value("false"), "whether it covers every resource whose name begins with the given one");
}

impl Field for Vec<Operation> {
    fn read(value: &Value<'_>) -> Option<Self> {
        value
            .list()?
            .iter()
            .map(|item| Operation::from_name(item.word()?))
            .collect()
    }

    fn write(&self, _: Type) -> Option<String> {
        (!self.is_empty()).then(|| list(self.iter().map(|operation| text(operation.name()))))
    }
}

impl AclEntry {
    /// The entry that allows a user these operations on exactly one resource.
    pub fn allowing(user: &str, allow: Vec<Operation>, resource_type: ResourceType, name: &str) -> AclEntry {
        let named = |expected| (resource_type == expected).then(|| name.to_owned());
        AclEntry {
            user: user.to_owned(),
            allow,
            topic: named(ResourceType::Topic),
            group: named(ResourceType::Group),
            transactional_id: named(ResourceType::TransactionalId),
            cluster: resource_type == ResourceType::Cluster,
            ..AclEntry::default()
        }
    }

    /// The entry as an inline table.
    pub fn to_toml(&self) -> String {
        self.write().inline()
    }

    /// Expands the entry into one ACL per operation.
    pub fn acls(&self) -> Vec<Acl> {
        let Some((resource_type, name)) = self.resource() else {
            return Vec::new();
        };
        let allowed = self.allow.iter().map(|operation| (Permission::Allow, *operation));
        let denied = self.deny.iter().map(|operation| (Permission::Deny, *operation));
        let acl = |(permission, operation)| Acl {
            resource_type,
            name: name.to_owned(),
            pattern_type: if self.prefixed {
                PatternType::Prefixed
            } else {
                PatternType::Literal
            },
            principal: format!("User:{}", self.user),
            host: WILDCARD.to_owned(),
            operation,
            permission,
        };
        allowed.chain(denied).map(acl).collect()
    }

    /// The entry's resource type and name. `None` unless it names exactly one resource.
    pub(super) fn resource(&self) -> Option<(ResourceType, &str)> {
        match (&self.topic, &self.group, &self.transactional_id, self.cluster) {
            (Some(topic), None, None, false) => Some((ResourceType::Topic, topic)),
            (None, Some(group), None, false) => Some((ResourceType::Group, group)),
            (None, None, Some(id), false) => Some((ResourceType::TransactionalId, id)),
            (None, None, None, true) => Some((ResourceType::Cluster, CLUSTER_NAME)),
            _ => None,
        }
    }
}
