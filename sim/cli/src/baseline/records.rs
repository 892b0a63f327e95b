//! Reads record counts from a stored run. The available counts depend on the version of Trial that stored it.

use reports::figures::Figures;
use reports::record_counts::{Amount, Count, Topic};
use reports::summary::SummaryRow;

/// The set of per-seed figures in a stored run, named after the version that introduced it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Format {
    /// Only the figures of the trial as a whole.
    V0_9,
    /// Adds useful throughput, the longest outage, and the counts in [`COUNTS_OF_0_10`].
    V0_10,
    /// Adds the other counts, and the figures of each topic and group.
    V0_11,
    /// Derives recovery and throughput from each record's delay and outcome. Adds the recovery from each fault, and the
    /// latencies of each topic and group.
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

pub(super) fn is_topic_count(count: Count) -> bool {
    Topic::default().get(count).is_some()
}

/// The sum of a count over the named topics or groups, and over all seeds.
pub(super) fn total(row: &SummaryRow, count: Count, names: &[String]) -> Amount {
    let counts = &row.details.account;
    if !counts.is_empty() {
        let mut total = Amount::exact(0);
        for name in names {
            let of_topic = counts.topics.get(name).and_then(|topic| topic.get(count));
            let of_group = counts.groups.get(name).and_then(|group| group.get(count));
            total += of_topic.or(of_group).unwrap_or(Amount::exact(0));
        }
        return total;
    }
    // An older summary has no counts, but the absence of a finding can show that a count was zero.
    let has_finding = |checks: &[&str]| row.allowed.iter().any(|finding| checks.contains(&&*finding.check));
    let may_be_hidden = match count {
        Count::Failed => row.failed + row.unknown > 0,
        // A seek, a deleted topic or a restarted group-less consumer can skip or repeat records without causing a
        // finding.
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
