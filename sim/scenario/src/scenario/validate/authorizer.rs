//! Validates `[authorizer]`.

use super::Judge;
use crate::faults::acl_objections::user_objection;

/// The administrator creates them with one request.
const MOST_ACLS: usize = 1_000;

impl Judge<'_> {
    pub(super) fn authorizer(&mut self) {
        let Some(authorizer) = &self.scenario.authorizer else {
            return;
        };
        if authorizer.acls.len() > MOST_ACLS {
            let hint = "keep those of the scenario's users, or cover several names with `prefixed = true`";
            return self.add("authorizer.acls", format!("there are more than {MOST_ACLS} ACLs"), hint);
        }
        let users = authorizer.super_users.iter();
        let of_users = users.filter_map(|user| user_objection("authorizer.super_users", user));
        let entries = authorizer.acls.iter().enumerate();
        let of_entries = entries.filter_map(|(index, entry)| entry.objection(&format!("authorizer.acls.{index}")));
        for objection in of_users.chain(of_entries) {
            self.add(&objection.path, objection.message, objection.hint);
        }
    }
}
