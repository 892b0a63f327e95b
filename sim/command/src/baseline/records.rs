//! What a stored run says of lost, duplicated and reordered records.

use std::collections::BTreeSet;

use reports::account::{Amount, Count};
use reports::run::ScenarioSummary;
use reports::summary::SummaryRow;

/// Each kind of anomaly that a scenario had, with the topic or group.
pub(super) fn anomalies(row: &SummaryRow) -> BTreeSet<(Count, String)> {
    let mut anomalies = BTreeSet::new();
    for (count, names) in row.details.account.anomalies() {
        anomalies.extend(names.into_keys().map(|name| (count, name)));
    }
    anomalies
}

pub(super) fn has_run(scenario: &ScenarioSummary, seed: u64) -> bool {
    scenario.seeds.iter().any(|(from, to)| (*from..*to).contains(&seed))
}

/// A count of one topic or group, over all seeds.
pub(super) fn total(row: &SummaryRow, count: Count, name: &str) -> Amount {
    let account = &row.details.account;
    if !account.is_empty() {
        let found = account.amounts(count).find(|(known, _)| *known == name);
        return found.map_or(Amount::exact(0), |(_, amount)| amount);
    }
    // An older summary has no counts, but its findings show where they were zero.
    let has_finding = |checks: &[&str]| row.allowed.iter().any(|finding| checks.contains(&&*finding.check));
    let has_other_sign = match count {
        Count::Failed => row.failed + row.unknown > 0,
        // No finding reports a seek, a deleted topic, or a consumer without a group that starts over.
        Count::Skipped | Count::Repeated => row.consumed != Some(row.records) || row.groups.skipped > 0,
        _ => false,
    };
    if row.verdict.is_as_expected() && row.expected.is_empty() && !has_finding(count.checks()) && !has_other_sign {
        Amount::exact(0)
    } else {
        Amount::UNKNOWN
    }
}
