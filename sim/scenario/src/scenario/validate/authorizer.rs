//! Validates `[authorizer]`.

use super::Validator;
use crate::faults::acl_validation::user_name_error;

/// Limited because the admin client creates all ACLs in a single request.
const MAX_ACLS: usize = 1_000;

impl Validator<'_> {
    pub(super) fn authorizer(&mut self) {
        let Some(authorizer) = &self.scenario.authorizer else {
            return;
        };
        if authorizer.acls.len() > MAX_ACLS {
            let hint = "keep those of the scenario's users, or cover several names with `prefixed = true`";
            return self.add("authorizer.acls", format!("there are more than {MAX_ACLS} ACLs"), hint);
        }
        let users = authorizer.super_users.iter();
        let user_errors = users.filter_map(|user| user_name_error("authorizer.super_users", user));
        let entries = authorizer.acls.iter().enumerate();
        let acl_errors =
            entries.filter_map(|(index, entry)| entry.validation_error(&format!("authorizer.acls.{index}")));
        for error in user_errors.chain(acl_errors) {
            self.add(&error.path, error.message, error.hint);
        }
    }
}
