//! Validates `[[quotas]]`.

use std::collections::BTreeSet;

use broker_core::config::ByteRates;

use super::Validator;
use crate::faults::quota_keys::validation_errors;

/// Limited because the admin client sets the quotas one at a time before the load starts.
const MAX_QUOTAS: usize = 100;

impl Validator<'_> {
    pub(super) fn quotas(&mut self) {
        let quotas = &self.scenario.quotas;
        if quotas.len() > MAX_QUOTAS {
            let hint = "let `\"<default>\"` stand for those that are the same";
            return self.add("quotas", format!("there are more than {MAX_QUOTAS} quotas"), hint);
        }
        let mut seen = BTreeSet::new();
        for (index, quota) in quotas.iter().enumerate() {
            let (path, entity) = (format!("quotas.{index}"), quota.entity());
            let found = validation_errors(&path, &entity, quota.rates() != ByteRates::default());
            if found.is_empty() && !seen.insert(entity.clone()) {
                self.add(
                    &path,
                    format!("{entity} has two quotas"),
                    "give both rates in one table",
                );
            }
            for error in found {
                self.add(&error.path, error.message, error.hint);
            }
        }
    }
}
