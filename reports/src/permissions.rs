//! The permissions that the programs of a run needed, and those that they were refused.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::escape::printable;

/// Names that are drawn anew in each trial must not let a long run grow without bound.
const MOST_KEPT: usize = 10_000;
const MOST_SHOWN: usize = 10;

/// What users asked an authorizer for.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Permissions {
    /// What their requests depended on.
    pub needed: BTreeSet<Permission>,
    /// Those of them for lack of which a request failed.
    pub refused: BTreeSet<Permission>,
}

/// An operation of a user on a resource, in Kafka's names.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Permission {
    /// The user.
    pub user: String,
    /// Such as `Topic`.
    pub resource_type: String,
    /// The name of the resource.
    pub name: String,
    /// Such as `Read`.
    pub operation: String,
}

impl Permissions {
    /// Notes that a user needed an operation on the resource of this type and name.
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

    /// Adds those of other trials.
    pub fn merge(&mut self, other: Permissions) {
        extend(&mut self.needed, other.needed);
        extend(&mut self.refused, other.refused);
    }

    /// Whether nobody needed any.
    pub fn is_empty(&self) -> bool {
        self.needed.is_empty()
    }

    /// Whether there were too many to keep all.
    pub fn is_truncated(&self) -> bool {
        self.needed.len() >= MOST_KEPT
    }

    pub(crate) fn refusal_lines(&self) -> impl Iterator<Item = String> {
        let shown = self.refused.iter().take(MOST_SHOWN).map(|refused| {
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
        let others = self.refused.len().saturating_sub(MOST_SHOWN);
        shown.chain((others > 0).then(|| format!("and {others} more; `trial acls` lists what each user needed")))
    }
}

/// Keeps the first in sort order, so that the result does not depend on the order of merging.
fn extend(kept: &mut BTreeSet<Permission>, more: impl IntoIterator<Item = Permission>) {
    kept.extend(more);
    while kept.len() > MOST_KEPT {
        kept.pop_last();
    }
}
