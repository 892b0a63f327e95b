//! Every clause has a history that it allows, and a near miss that stays a violation.

mod groups;
mod logs;
mod transactions;
mod trials;
mod weaknesses;
mod wire;

use std::collections::BTreeSet;

use super::altered::{self, Altered};
use super::script::{self, Contract};
use super::transactions::script::{self as transactional, Cluster};
use crate::verdict::{Check, Clause, Findings};

/// Steps of scripts end at a line break or a semicolon.
#[derive(Clone)]
struct History {
    kind: Kind,
    text: String,
}

#[derive(Clone, Copy)]
enum Kind {
    Script(Contract),
    Transactions(Cluster),
    /// The text is a scenario.
    Trial(Altered),
    /// The same, judged from the wire.
    Wire,
}

struct Pair {
    clause: Clause,
    /// The clause allows a finding of this check, and the check is not violated.
    allowed: (Check, History),
    /// This check is violated.
    near_miss: (Check, History),
}

impl History {
    fn new(kind: Kind, text: &str) -> History {
        History {
            kind,
            text: text.to_owned(),
        }
    }

    /// The near miss is the same history until the pair's methods change it.
    fn allows(&self, clause: Clause, check: Check) -> Pair {
        Pair {
            clause,
            allowed: (check, self.clone()),
            near_miss: (check, self.clone()),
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
            Kind::Wire => wire::findings(&self.text),
            Kind::Trial(altered) => altered::findings(&self.text, altered),
        }
    }
}

impl Pair {
    /// The near miss has `new` in place of `old`.
    fn unless(mut self, old: &str, new: &str) -> Pair {
        let text = &mut self.near_miss.1.text;
        assert!(text.contains(old), "{} has no `{old}`", self.clause.name());
        *text = text.replace(old, new);
        self
    }

    /// The near miss has other settings, or altered events.
    fn unless_under(mut self, kind: Kind) -> Pair {
        self.near_miss.1.kind = kind;
        self
    }

    /// The near miss is a finding of another check.
    fn violating(mut self, check: Check) -> Pair {
        self.near_miss.0 = check;
        self
    }

    fn mistake(&self) -> Option<String> {
        let (check, allowed, missed) = (self.allowed.0, self.allowed.1.findings(), self.near_miss.1.findings());
        let is_named = allowed
            .kept()
            .iter()
            .any(|finding| (finding.check, finding.clause) == (check, Some(self.clause)));
        let is_clean = allowed.violations(check) + allowed.violations(self.near_miss.0) == 0;
        let (what, findings) = if !is_named || !is_clean || !self.clause.excuses().contains(&check) {
            ("its case is not allowed", allowed)
        } else if missed.violations(self.near_miss.0) == 0 {
            ("its near miss is no violation", missed)
        } else {
            return None;
        };
        let found: BTreeSet<_> = findings
            .kept()
            .iter()
            .map(|finding| (finding.signature(), finding.clause))
            .collect();
        Some(format!("{} of {}: {what}: {found:?}", self.clause.name(), check.id()))
    }
}

fn pairs() -> impl Iterator<Item = Pair> {
    [
        logs::losses(),
        logs::producers(),
        groups::processing(),
        groups::membership(),
        transactions::protocol(),
        transactions::losses(),
        transactions::inputs(),
        trials::pairs(),
        weaknesses::pairs(),
        wire::pairs(),
    ]
    .into_iter()
    .flatten()
}

#[test]
fn every_clause_has_a_case_and_a_near_miss() {
    let covered: BTreeSet<Clause> = pairs().map(|pair| pair.clause).collect();
    let missing: Vec<_> = Clause::ALL.iter().filter(|clause| !covered.contains(clause)).collect();
    assert!(missing.is_empty(), "add a pair for {missing:?}");
}

#[test]
fn a_clause_allows_its_case_and_not_its_near_miss() {
    let mistakes: Vec<String> = pairs().filter_map(|pair| pair.mistake()).collect();
    assert!(mistakes.is_empty(), "{}", mistakes.join("\n"));
}
