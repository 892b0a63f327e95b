//! For each check that it excuses, a clause has a history that it allows, and a near miss that stays a violation.

mod groups;
mod libraries;
mod logs;
mod services;
mod share;
mod share_losses;
mod transactions;
pub(super) mod trials;
mod weaknesses;
pub(super) mod wire;

use std::collections::BTreeSet;

use sim_events::checks::{Check, Clause, Findings};

use super::altered::{self, Altered};
use super::script::{self, Contract};
use super::transactions::script::Cluster;
use super::transactions::{V1, script as transactional};

/// A history to run through the checks. In scripts, a step ends at a line break or a semicolon.
#[derive(Clone)]
struct History {
    kind: Kind,
    text: String,
}

#[derive(Clone, Copy)]
enum Kind {
    Script(Contract),
    Transactions(Cluster),
    /// Like `Transactions`, but judged as every kind of service, with this guarantee for the pipelines.
    Services(Cluster, &'static str),
    /// The text is a scenario.
    Trial(Altered),
    /// The text is a scenario that is judged from the wire.
    Wire,
    /// The text has the keys of a pipeline whose sink loses a row.
    ShrinkingSink,
}

struct Pair {
    clause: Clause,
    checks: Vec<Check>,
    /// A history in which the clause allows a finding of each of `checks`, and none of them is violated.
    allowed: History,
    near_miss: History,
    expected: NearMiss,
}

/// The expected result of a near miss.
#[derive(Clone, Copy)]
enum NearMiss {
    /// A violation of each of the pair's checks.
    Violation,
    ViolationOf(Check),
    /// No finding. Used for a clause that is its rule's only possible classification, and so cannot hide a violation.
    Nothing,
}

impl History {
    fn new(kind: Kind, text: &str) -> History {
        History {
            kind,
            text: text.to_owned(),
        }
    }

    /// Creates a pair whose near miss is identical to this history, until the pair's methods change it.
    fn allows(&self, clause: Clause, check: Check) -> Pair {
        self.allows_all(clause, &[check])
    }

    fn allows_all(&self, clause: Clause, checks: &[Check]) -> Pair {
        Pair {
            clause,
            checks: checks.to_vec(),
            allowed: self.clone(),
            near_miss: self.clone(),
            expected: NearMiss::Violation,
        }
    }

    fn findings(&self) -> Findings {
        match self.kind {
            Kind::Script(contract) => {
                script::judge(&format!("{}{}", super::BEGIN, self.text.replace(';', "\n")), contract).findings
            }
            Kind::Transactions(cluster) => {
                transactional::judge(&transactional::steps(&self.text, cluster), cluster).findings
            }
            Kind::Services(cluster, guarantee) => services::findings(&self.text, cluster, guarantee),
            Kind::Wire => wire::findings(&self.text),
            Kind::ShrinkingSink => services::findings_of_shrinking_sink(&self.text),
            Kind::Trial(altered) => altered::findings(&self.text, altered),
        }
    }
}

impl Pair {
    /// Replaces `old` with `new` in the near miss.
    fn unless(mut self, old: &str, new: &str) -> Pair {
        let text = &mut self.near_miss.text;
        assert!(text.contains(old), "{} has no `{old}`", self.clause.name());
        *text = text.replace(old, new);
        self
    }

    /// Runs the near miss with different settings or altered events.
    fn unless_under(mut self, kind: Kind) -> Pair {
        self.near_miss.kind = kind;
        self
    }

    /// Expects the near miss to violate a different check.
    fn violating(mut self, check: Check) -> Pair {
        self.expected = NearMiss::ViolationOf(check);
        self
    }

    fn finding_nothing(mut self) -> Pair {
        self.expected = NearMiss::Nothing;
        self
    }

    fn mistakes(&self) -> Vec<String> {
        let allowed = self.allowed.findings();
        let missed = self.near_miss.findings();
        let mistake = |&check: &Check| {
            let mut kept = allowed.kept().iter();
            let is_named = kept.any(|finding| (finding.check, finding.clause) == (check, Some(self.clause)));
            let is_missed = match self.expected {
                NearMiss::Violation => missed.violations(check) > 0,
                NearMiss::ViolationOf(other) => missed.violations(other) > 0 && allowed.violations(other) == 0,
                NearMiss::Nothing => missed.found(check) == 0,
            };
            let (what, findings) = if !is_named || allowed.violations(check) > 0 {
                ("its case is not allowed", &allowed)
            } else if !is_missed {
                ("its near miss is not told apart", &missed)
            } else {
                return None;
            };
            let found: BTreeSet<_> = findings
                .kept()
                .iter()
                .map(|finding| (finding.check, finding.clause))
                .collect();
            Some(format!("{} of {}: {what}: {found:?}", self.clause.name(), check.id()))
        };
        self.checks.iter().filter_map(mistake).collect()
    }
}

fn pairs() -> impl Iterator<Item = Pair> {
    [
        logs::losses(),
        logs::producers(),
        groups::processing(),
        groups::forwarding(),
        groups::second_writes(),
        groups::losses(),
        groups::membership(),
        groups::last_commits(),
        transactions::protocol(),
        transactions::losses(),
        transactions::inputs(),
        transactions::stray_markers(),
        transactions::absent_markers(),
        share::pairs(),
        trials::pairs(),
        libraries::pairs(),
        weaknesses::pairs(),
        wire::pairs(),
        share_losses::pairs(),
    ]
    .into_iter()
    .flatten()
}

#[test]
fn every_pair_of_clause_and_check_has_a_case_and_a_near_miss() {
    let mut tested = BTreeSet::new();
    for pair in pairs() {
        tested.extend(pair.checks.iter().map(|check| (pair.clause, *check)));
    }
    let mut listed = BTreeSet::new();
    for clause in Clause::ALL {
        listed.extend(clause.excuses().iter().map(|check| (*clause, *check)));
    }
    let different = Vec::from_iter(listed.symmetric_difference(&tested));
    assert!(different.is_empty(), "listed or tested, but not both: {different:?}");
}

#[test]
fn a_clause_does_not_excuse_a_check_that_it_does_not_list() {
    // An allowed loss explains a torn transaction, but not one that has read its own output.
    let text = "run 0 commit p:1; power t 2; run 0 commit a:0 1:g";
    let findings = History::new(Kind::Transactions(V1), text).findings();
    assert_eq!(findings.violations(Check::WriteReadCycle), 1);
}

#[test]
fn a_clause_allows_its_case_and_not_its_near_miss() {
    let mistakes: Vec<String> = pairs().flat_map(|pair| pair.mistakes()).collect();
    assert!(mistakes.is_empty(), "{}", mistakes.join("\n"));
}
