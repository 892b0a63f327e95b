//! The permissions that the programs of a run needed, and those that they were refused.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::escape::printable;

/// Bounds memory in a long run whose resource names are randomly generated in each trial.
const MAX_KEPT: usize = 10_000;
const MAX_SHOWN: usize = 10;

/// The permissions that the authorizer checked.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Permissions {
    /// The permissions that requests depended on.
    pub needed: BTreeSet<Permission>,
    /// The subset of `needed` that was denied, causing a request to fail.
    pub refused: BTreeSet<Permission>,
}

/// An operation of a user on a resource, in Kafka's names.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Permission {
    pub user: String,
    /// Kafka's resource type, such as `Topic`.
    pub resource_type: String,
    pub name: String,
    /// Kafka's ACL operation, such as `Read`.
    pub operation: String,
}

impl Permissions {
    /// Records that a user needed an operation on a resource.
    pub fn add(&mut self, user: &str, operation: &str, (resource_type, name): (&str, &str), is_refused: bool) {
        let permission = Permission {
            user: user.to_owned(),
            resource_type: resource_type.to_owned(),
            name: name.to_owned(),
            operation: operation.to_owned(),
        };
        extend(&mut self.refused, is_refused.then(|| permission.clone()));
        extend(&mut self.needed, [permission]);
    }

    /// Merges in the permissions of other trials.
    pub fn merge(&mut self, other: Permissions) {
        extend(&mut self.needed, other.needed);
        extend(&mut self.refused, other.refused);
    }

    pub fn is_empty(&self) -> bool {
        self.needed.is_empty()
    }

    /// Whether permissions may have been dropped because there were too many.
    pub fn is_truncated(&self) -> bool {
        self.needed.len() >= MAX_KEPT
    }

    pub(crate) fn refusal_lines(&self) -> impl Iterator<Item = String> {
        let shown = self.refused.iter().take(MAX_SHOWN).map(|refused| {
            let Permission {
                user,
                resource_type,
                name,
                operation,
            } = refused;
            printable(&format!(
                "user {user} was refused {operation} on {resource_type}:{name}"
            ))
        });
        let others = self.refused.len().saturating_sub(MAX_SHOWN);
        shown.chain((others > 0).then(|| format!("and {others} more; `trial acls` lists what each user needed")))
    }
}

/// Adds permissions up to the limit. Keeps the first ones in sort order, so that the result does not depend on merge
/// order.
fn extend(kept: &mut BTreeSet<Permission>, more: impl IntoIterator<Item = Permission>) {
    kept.extend(more);
    while kept.len() > MAX_KEPT {
        kept.pop_last();
    }
}
