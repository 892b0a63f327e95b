//! What can be wrong with an ACL of a scenario.

use broker_core::types::acl::{Operation, ResourceType, WILDCARD};

use super::Objection;
use super::acl_keys::AclEntry;

/// The longest string of Kafka's protocol.
const LONGEST_NAME: usize = i16::MAX as usize;

impl AclEntry {
    /// What is wrong with the entry at this path.
    pub(crate) fn objection(&self, path: &str) -> Option<Objection> {
        let object = |message: &str, hint: &str| Some(Objection::new(path, message, hint));
        let Some((resource_type, name)) = self.resource() else {
            return object(
                "an ACL needs exactly one resource",
                "give one of `topic`, `group`, `transactional_id` and `cluster = true`",
            );
        };
        let known = resource_type.operations();
        let mut operations = self.allow.iter().chain(&self.deny);
        if let Some(unknown) = operations.find(|operation| **operation != Operation::All && !known.contains(operation))
        {
            let names: Vec<&str> = known.iter().map(|operation| operation.name()).collect();
            let message = format!("a {resource_type} has no operation `{}`", unknown.name());
            object(&message, &format!("use {} or All", names.join(", ")))
        } else if self.allow.is_empty() && self.deny.is_empty() {
            object("this ACL has no operation", "add `allow = [\"Read\"]`")
        } else if !(1..=LONGEST_NAME).contains(&name.len()) {
            object(
                &format!("the name of a resource has 1 to {LONGEST_NAME} bytes"),
                "write `*` for all",
            )
        } else if resource_type == ResourceType::Topic && name.contains('*') && (name != WILDCARD || self.prefixed) {
            object(
                "`*` is a wildcard only as the whole name",
                "write the prefix without it, and `prefixed = true`",
            )
        } else {
            user_objection(&format!("{path}.user"), &self.user)
        }
    }
}

/// What is wrong with the name of a user at this path.
pub(crate) fn user_objection(path: &str, user: &str) -> Option<Objection> {
    let is_wrong = user.is_empty() || user.starts_with("User:") || "User:".len() + user.len() > LONGEST_NAME;
    is_wrong.then(|| {
        Objection::new(
            path,
            "this is not the name of a user",
            "write the name without `User:`, such as `\"billing\"`",
        )
    })
}
