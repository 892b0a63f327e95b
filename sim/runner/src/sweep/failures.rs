//! Lists what failed, grouped by signature, or by identity for the findings of a hunt of real programs.

use core::cmp::Reverse;
use core::fmt::Write as _;
use std::collections::BTreeMap;
use std::path::PathBuf;

use reports::escape::terminal;
use reports::findings::Ranking;
pub use reports::numbers::counted;
use reports::run::{FailureSummary, ScenarioSummary};
use reports::units::show_count;
use sim_events::checks::{Check, Word};

use crate::trial::outcome;

/// The failures of all scenarios of a run, most severe first.
pub struct Failures<'a> {
    scenarios: &'a [ScenarioSummary],
    signatures: Vec<Signature<'a>>,
}

/// Failures of one signature in all scenarios.
struct Signature<'a> {
    count: u64,
    scenarios: u64,
    /// The total number of trials of the affected scenarios.
    trials: u64,
    /// The first scenario that failed this way. `first` is its failure.
    scenario: &'a ScenarioSummary,
    first: &'a FailureSummary,
}

impl<'a> Failures<'a> {
    pub fn of(scenarios: &'a [ScenarioSummary]) -> Failures<'a> {
        let mut all: BTreeMap<&str, Signature<'a>> = BTreeMap::new();
        for scenario in scenarios {
            for failure in &scenario.failures {
                let group = all.entry(scenario.key_of(failure)).or_insert(Signature {
                    count: 0,
                    scenarios: 0,
                    trials: 0,
                    scenario,
                    first: failure,
                });
                group.count += failure.count;
                group.scenarios += 1;
                // Take at least `count`: `trials` omits a hunt's trial whose failure no rerun confirmed.
                group.trials += scenario.row.trials.max(failure.count);
            }
        }
        let mut signatures: Vec<_> = all.into_values().collect();
        let ranking = Ranking::of(scenarios.iter().flat_map(|scenario| &scenario.row.findings));
        signatures.sort_by_cached_key(|group| {
            let (verdict, check) = rank(group.first);
            (
                verdict,
                ranking.position(group.first.title()),
                check,
                Reverse(group.count),
            )
        });
        Failures { scenarios, signatures }
    }

    /// The failure to look at first, and its scenario.
    pub fn first(&self) -> Option<(&'a str, &'a FailureSummary)> {
        self.each_first().next()
    }

    /// The first failure of each signature, and its scenario.
    pub fn each_first(&self) -> impl Iterator<Item = (&'a str, &'a FailureSummary)> {
        self.signatures
            .iter()
            .map(|group| (&*group.scenario.row.scenario, group.first))
    }

    /// Lists each signature with its count, first seed, evidence and `folder`, and then the expected anomalies that are
    /// missing. With a single signature, omits the replay command, because the caller ends with that of
    /// [`Failures::first`]. Empty if there are no failures.
    pub fn text(&self, folder: impl Fn(&str, u64) -> Option<PathBuf>) -> String {
        self.text_with(|scenario, failure| folder(&scenario.row.scenario, failure.seed))
    }

    /// Like [`Failures::text`], for failures that may share a seed but have different folders.
    pub fn text_with(&self, folder: impl Fn(&ScenarioSummary, &FailureSummary) -> Option<PathBuf>) -> String {
        let has_findings = self
            .signatures
            .iter()
            .all(|group| group.scenario.finding_of(group.first).is_some());
        let noun = if has_findings { "new finding" } else { "signature" };
        let total = self.scenarios.iter().map(|scenario| scenario.row.trials).sum();
        let trials = counted(total, "trial");
        let mut lines = Vec::new();
        if !self.signatures.is_empty() {
            lines.push(format!("{} in {trials}", counted(self.signatures.len() as u64, noun)));
        }
        for group in &self.signatures {
            let Signature { scenario, first, .. } = group;
            let (count, share) = (show_count(group.count), share(group.count, group.trials));
            let (trials, name, seed) = (counted(group.trials, "trial"), &scenario.row.scenario, first.seed);
            let frequency = match group.scenarios {
                1 if self.scenarios.len() > 1 => format!("{trials} of {name} ({share} %), first with seed {seed}"),
                1 => format!("{trials} ({share} %), first in {name}, seed {seed}"),
                scenarios => format!("{trials} ({share} %), in {scenarios} scenarios, first in {name}, seed {seed}"),
            };
            lines.extend([
                String::new(),
                first.title().to_owned(),
                format!("  {count} of {frequency}"),
            ]);
            lines.extend(first.evidence.lines().map(|line| format!("  {line}")));
            lines.extend(folder(scenario, first).map(|folder| format!("  {}", folder.display())));
            if self.signatures.len() > 1 {
                lines.push(format!("  {}", first.replay));
            }
        }
        for ScenarioSummary { row, .. } in self.scenarios {
            let missing = row.missing().join(", ");
            if !missing.is_empty() {
                lines.extend((!lines.is_empty()).then(String::new));
                lines.push(format!("{}: expected {missing}, which no trial showed", row.scenario));
            }
        }
        lines.iter().fold(String::new(), |mut text, line| {
            let _ = writeln!(text, "{}", terminal(line));
            text
        })
    }
}

/// The sort key of a failure: by verdict, most severe first, and then by the check's position in the catalogue.
pub fn rank(failure: &FailureSummary) -> (Reverse<Word>, usize) {
    let check = match failure.verdict {
        Some(_) => failure.check.as_deref().and_then(Check::from_name),
        // Older summaries store only the signature.
        None => outcome::Signature::from(failure.signature.clone()).check(),
    };
    (
        Reverse(failure.verdict()),
        check.map_or(Check::ALL.len(), |check| check as usize),
    )
}

/// Formats a percentage without rounding a few down to 0, or nearly all up to 100.
fn share(count: u64, total: u64) -> String {
    match count as f64 * 100.0 / total as f64 {
        ..0.1 => "under 0.1".to_owned(),
        99.95.. if count < total => "over 99.9".to_owned(),
        percent => format!("{percent:.1}"),
    }
}

#[cfg(test)]
mod tests {
    use super::share;

    #[test]
    fn a_share_is_not_rounded_to_none_or_all() {
        let shares = [1, 50, 25_000, 49_999, 50_000].map(|count| share(count, 50_000));
        assert_eq!(shares, ["under 0.1", "0.1", "50.0", "over 99.9", "100.0"]);
    }
}
