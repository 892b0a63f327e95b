//! Validation of a scenario's ACLs.

use broker_core::types::acl::{Operation, ResourceType, WILDCARD};

use super::ValidationError;
use super::acl_keys::AclEntry;

/// The maximum length of a string in the Kafka protocol.
const MAX_NAME_LEN: usize = i16::MAX as usize;

impl AclEntry {
    /// Validates the entry. `path` is its key path, for the error.
    pub(crate) fn validation_error(&self, path: &str) -> Option<ValidationError> {
        let error = |message: &str, hint: &str| Some(ValidationError::new(path, message, hint));
        let Some((resource_type, name)) = self.resource() else {
            return error(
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
            error(&message, &format!("use {} or All", names.join(", ")))
        } else if self.allow.is_empty() && self.deny.is_empty() {
            error("this ACL has no operation", "add `allow = [\"Read\"]`")
        } else if !(1..=MAX_NAME_LEN).contains(&name.len()) {
            error(
                &format!("the name of a resource has 1 to {MAX_NAME_LEN} bytes"),
                "write `*` for all",
            )
        } else if resource_type == ResourceType::Topic && name.contains('*') && (name != WILDCARD || self.prefixed) {
            error(
                "`*` is a wildcard only as the whole name",
                "write the prefix without it, and `prefixed = true`",
            )
        } else {
            user_name_error(&format!("{path}.user"), &self.user)
        }
    }
}

/// Validates a user name. `path` is its key path, for the error.
pub(crate) fn user_name_error(path: &str, user: &str) -> Option<ValidationError> {
    let is_wrong = user.is_empty() || user.starts_with("User:") || "User:".len() + user.len() > MAX_NAME_LEN;
    is_wrong.then(|| {
        ValidationError::new(
            path,
            "this is not the name of a user",
            "write the name without `User:`, such as `\"billing\"`",
        )
    })
}
