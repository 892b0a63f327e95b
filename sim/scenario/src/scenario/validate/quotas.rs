//! Validates `[[quotas]]`.

use std::collections::BTreeSet;

use broker_core::config::ByteRates;

use super::Judge;
use crate::faults::quota_keys::objections;

/// The administrator sets them one after the other, before the load begins.
const MOST_QUOTAS: usize = 100;

impl Judge<'_> {
    pub(super) fn quotas(&mut self) {
        let quotas = &self.scenario.quotas;
        if quotas.len() > MOST_QUOTAS {
            let hint = "let `\"<default>\"` stand for those that are the same";
            return self.add("quotas", format!("there are more than {MOST_QUOTAS} quotas"), hint);
        }
        let mut seen = BTreeSet::new();
        for (index, quota) in quotas.iter().enumerate() {
            let (path, entity) = (format!("quotas.{index}"), quota.entity());
            let found = objections(&path, &entity, quota.rates() != ByteRates::default());
            if found.is_empty() && !seen.insert(entity.clone()) {
                self.add(
                    &path,
                    format!("{entity} has two quotas"),
                    "give both rates in one table",
                );
            }
            for objection in found {
                self.add(&objection.path, objection.message, objection.hint);
            }
        }
    }
}
