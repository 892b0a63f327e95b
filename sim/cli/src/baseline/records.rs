//! What a stored run says of its records, which depends on the version that stored it.

use reports::account::{Amount, Count, Topic};
use reports::figures::Figures;
use reports::summary::SummaryRow;

/// What a run has stored for each seed, by the first version that did so.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Format {
    /// The figures of the whole trial.
    V0_9,
    /// Also useful throughput, the longest outage, and the counts of [`COUNTS_OF_0_10`].
    V0_10,
    /// Also the other counts, and the figures of each topic and group.
    V0_11,
    /// The same, with recovery and throughput taken from each record's delay and fate. Also the recovery from each
    /// fault, and the latencies of each topic and group.
    V0_12,
}

const COUNTS_OF_0_10: [Count; 7] = [
    Count::Lost,
    Count::Skipped,
    Count::Duplicated,
    Count::Reordered,
    Count::Failed,
    Count::Repeated,
    Count::OutOfOrder,
];

impl Format {
    pub fn of(row: &SummaryRow) -> Format {
        let trials = row.details.figures.trials();
        if row.details.account.is_empty() {
            Format::V0_9
        } else if trials.iter().all(|one| one.topics.is_empty() && one.groups.is_empty()) {
            Format::V0_10
        } else if trials.iter().any(|one| one.definitions < Figures::DEFINITIONS) {
            Format::V0_11
        } else {
            Format::V0_12
        }
    }

    /// The first format that has this count for each seed.
    pub fn first_with(count: Count) -> Format {
        if COUNTS_OF_0_10.contains(&count) {
            Format::V0_10
        } else {
            Format::V0_11
        }
    }

    pub fn version(self) -> &'static str {
        match self {
            Format::V0_9 => "0.9.0",
            Format::V0_10 => "0.10.0",
            Format::V0_11 => "0.11.0",
            Format::V0_12 => "0.12.0",
        }
    }
}

pub(super) fn is_of_topics(count: Count) -> bool {
    Topic::default().get(count).is_some()
}

/// A count of these topics or groups, over all seeds.
pub(super) fn total(row: &SummaryRow, count: Count, names: &[String]) -> Amount {
    let account = &row.details.account;
    if !account.is_empty() {
        let mut total = Amount::exact(0);
        for name in names {
            let of_topic = account.topics.get(name).and_then(|topic| topic.get(count));
            let of_group = account.groups.get(name).and_then(|group| group.get(count));
            total += of_topic.or(of_group).unwrap_or(Amount::exact(0));
        }
        return total;
    }
    // An older summary has no counts, but its findings show where they were zero.
    let has_finding = |checks: &[&str]| row.allowed.iter().any(|finding| checks.contains(&&*finding.check));
    let may_be_hidden = match count {
        Count::Failed => row.failed + row.unknown > 0,
        // No finding reports a seek, a deleted topic, or a consumer without a group that starts over.
        Count::Skipped | Count::Repeated => row.consumed != Some(row.records) || row.groups.skipped > 0,
        Count::DeadLettered => row.groups.dead_lettered > 0,
        _ => !COUNTS_OF_0_10.contains(&count),
    };
    if row.verdict.is_as_expected() && row.expected.is_empty() && !has_finding(count.checks()) && !may_be_hidden {
        Amount::exact(0)
    } else {
        Amount::UNKNOWN
    }
}
