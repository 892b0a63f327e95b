//! The findings of a trial: all are counted, and the earliest are kept.

use std::collections::{BTreeMap, BTreeSet};

use super::{Check, Finding, Ruling, Weakness};
use crate::history::{At, Uid};

/// All findings of a trial.
///
/// Counts are in each check's [unit](Check::unit), so one finding may count as many records, and a record that is found
/// twice counts once. For each check and kind of ruling, the earliest [`Findings::KEPT`] findings are kept in full.
#[derive(Clone, Default, Debug)]
pub struct Findings {
    /// Invariant: sorted by [`Finding::at`].
    kept: Vec<Finding>,
    counters: BTreeMap<(Check, Kind), Counters>,
}

/// What a finding adds to the count of its check.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Count {
    /// Adds this amount, without deduplication.
    Plus(u64),
    /// Adds one for each id that no earlier finding of the check has counted.
    Distinct(Vec<u64>),
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Kind {
    Violation,
    Allowed,
    Unknown,
}

#[derive(Clone, Default, Debug)]
struct Counters {
    count: u64,
    ids: BTreeSet<u64>,
    kept: u64,
    /// The time of the latest kept finding.
    latest: At,
    /// The Kafka weaknesses that explain some of these findings.
    weaknesses: BTreeSet<Weakness>,
    /// The rules that reported these findings.
    rules: BTreeSet<&'static str>,
}

impl Count {
    /// One occurrence.
    pub const ONE: Count = Count::Plus(1);

    /// Counts the item with this id once, however often it is found.
    pub fn id(id: u64) -> Count {
        Count::Distinct(vec![id])
    }

    /// Counts each of these records once. Records are identified by uid, because after a loss another record may take
    /// the same offset.
    pub fn records(uids: impl IntoIterator<Item = Uid>) -> Count {
        Count::Distinct(uids.into_iter().map(|uid| uid.0).collect())
    }

    /// Counts one record. A record without a uid cannot be deduplicated, so it counts every time.
    pub fn record(uid: impl Into<Option<Uid>>) -> Count {
        uid.into().map_or(Count::ONE, |uid| Count::id(uid.0))
    }
}

impl Findings {
    /// How many findings are kept in full for each check and kind of ruling. Later ones are only counted.
    pub const KEPT: u64 = 8;

    /// Adds a finding that counts as one.
    pub fn add(&mut self, finding: Finding) {
        self.report(finding.check, finding.ruling.clone(), finding.at, Count::ONE, |_, _| {
            finding
        });
    }

    /// Adds a finding that happened at `at`, unless `count` contains nothing new. There may be thousands, so `describe`
    /// runs only if the finding is kept.
    pub fn report(
        &mut self,
        check: Check,
        ruling: Ruling,
        at: At,
        count: Count,
        describe: impl FnOnce(Check, Ruling) -> Finding,
    ) {
        if self.count(check, Kind::of(&ruling), at, count) {
            self.keep(describe(check, ruling));
        }
    }

    /// Counts a finding, and returns whether it is early enough to be kept.
    fn count(&mut self, check: Check, kind: Kind, at: At, count: Count) -> bool {
        let counters = self.counters.entry((check, kind)).or_default();
        let new = match count {
            Count::Plus(count) => count,
            Count::Distinct(ids) => ids.into_iter().filter(|id| counters.ids.insert(*id)).count() as u64,
        };
        counters.count += new;
        new > 0 && (counters.kept < Findings::KEPT || at < counters.latest)
    }

    fn keep(&mut self, finding: Finding) {
        let key = (finding.check, Kind::of(&finding.ruling));
        let index = self.kept.partition_point(|kept| kept.at <= finding.at);
        self.kept.insert(index, finding);
        let last = |kept: &[Finding]| {
            let is_alike = |kept: &Finding| (kept.check, Kind::of(&kept.ruling)) == key;
            kept.iter().rposition(is_alike).expect("one was just inserted")
        };
        let counters = self.counters.entry(key).or_default();
        if counters.kept < Findings::KEPT {
            counters.kept += 1;
        } else {
            self.kept.remove(last(&self.kept));
        }
        counters.latest = self.kept[last(&self.kept)].at;
    }

    /// Notes that a weakness of Kafka explains a finding of `check` with this ruling.
    #[doc(hidden)]
    pub fn attribute(&mut self, check: Check, ruling: &Ruling, weakness: Weakness) {
        let counters = self.counters.entry((check, Kind::of(ruling))).or_default();
        counters.weaknesses.insert(weakness);
    }

    /// Notes that `rule` reported a finding of `check` with this ruling.
    #[doc(hidden)]
    pub fn record_rule(&mut self, check: Check, ruling: &Ruling, rule: &'static str) {
        let counters = self.counters.entry((check, Kind::of(ruling))).or_default();
        counters.rules.insert(rule);
    }

    /// Each violated check, once for each rule that reported it.
    pub fn violated_rules(&self) -> impl Iterator<Item = (Check, &'static str)> {
        let violated = self.counters.iter().filter(|((_, kind), _)| *kind == Kind::Violation);
        violated.flat_map(|((check, _), counters)| counters.rules.iter().map(|rule| (*check, *rule)))
    }

    /// The weaknesses of Kafka that explain some of the findings, allowed or not.
    #[must_use]
    pub fn weaknesses(&self) -> BTreeSet<Weakness> {
        self.counters
            .values()
            .flat_map(|counters| &counters.weaknesses)
            .copied()
            .collect()
    }

    /// Turns the violations of `check` into allowed findings, with a user-defined reason.
    pub fn allow(&mut self, check: Check, reason: &str) {
        let Some(violations) = self.counters.remove(&(check, Kind::Violation)) else {
            return;
        };
        let allowed = self.counters.entry((check, Kind::Allowed)).or_default();
        let counted_twice = violations.ids.into_iter().filter(|id| !allowed.ids.insert(*id)).count();
        allowed.count += violations.count - counted_twice as u64;
        allowed.weaknesses.extend(violations.weaknesses);
        let is_violation = |finding: &mut Finding| finding.check == check && finding.ruling == Ruling::Violation;
        for finding in self.kept.extract_if(.., is_violation).collect::<Vec<_>>() {
            let ruling = Ruling::Allowed(reason.to_owned());
            self.keep(Finding { ruling, ..finding });
        }
    }

    /// Gives each kept finding the witness that `rewrite` returns for it, if any.
    #[doc(hidden)]
    pub fn rewrite_witnesses(&mut self, mut rewrite: impl FnMut(&Finding) -> Option<Vec<String>>) {
        for finding in &mut self.kept {
            if let Some(witness) = rewrite(finding) {
                finding.witness = witness;
            }
        }
    }

    /// Prefixes the evidence of each kept finding with the text that `lead` returns for it, if any.
    #[doc(hidden)]
    pub fn lead_with(&mut self, mut lead: impl FnMut(&Finding) -> Option<String>) {
        for finding in &mut self.kept {
            if let Some(text) = lead(finding) {
                finding.evidence = format!("{text} {}", finding.evidence);
            }
        }
    }

    fn total(&self, check: Check, kind: Kind) -> u64 {
        self.counters.get(&(check, kind)).map_or(0, |counters| counters.count)
    }

    /// How many violations `check` found, in its [unit](Check::unit).
    #[must_use]
    pub fn violations(&self, check: Check) -> u64 {
        self.total(check, Kind::Violation)
    }

    /// The number of allowed findings of `check`, in its [unit](Check::unit).
    #[must_use]
    pub fn allowed(&self, check: Check) -> u64 {
        self.total(check, Kind::Allowed)
    }

    /// The number of violations and allowed findings of `check` together.
    #[must_use]
    pub fn found(&self, check: Check) -> u64 {
        self.violations(check) + self.allowed(check)
    }

    /// The number of undecided findings of `check`, in its [unit](Check::unit).
    #[must_use]
    pub fn unknown(&self, check: Check) -> u64 {
        self.total(check, Kind::Unknown)
    }

    /// The findings that were kept, earliest first.
    #[must_use]
    pub fn kept(&self) -> &[Finding] {
        &self.kept
    }

    /// The earliest violation of the most severe check that was violated.
    #[must_use]
    pub fn worst(&self) -> Option<&Finding> {
        let violations = self.kept.iter().filter(|finding| finding.ruling == Ruling::Violation);
        violations.min_by_key(|finding| (finding.check, finding.at))
    }

    /// True when no check was violated.
    #[must_use]
    pub fn is_clean(&self) -> bool {
        self.kept.iter().all(|finding| finding.ruling != Ruling::Violation)
    }
}

impl Kind {
    fn of(ruling: &Ruling) -> Kind {
        match ruling {
            Ruling::Violation => Kind::Violation,
            Ruling::Allowed(_) => Kind::Allowed,
            Ruling::Unknown(_) => Kind::Unknown,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(findings: &mut Findings, step: u64, count: Count) {
        let at = At { step, ..At::default() };
        findings.report(Check::LostWrite, Ruling::Violation, at, count, |check, ruling| {
            Finding {
                check,
                ruling,
                clause: None,
                shape: String::new(),
                evidence: String::new(),
                at,
                witness: Vec::new(),
            }
        });
    }

    #[test]
    fn the_earliest_findings_are_kept_in_whatever_order_they_come() {
        let mut findings = Findings::default();
        for step in (0..100).map(|index| (index * 37 + 50) % 100) {
            report(&mut findings, step, Count::ONE);
        }
        let steps: Vec<u64> = findings.kept().iter().map(|finding| finding.at.step).collect();
        assert_eq!(steps, [0, 1, 2, 3, 4, 5, 6, 7]);
        assert_eq!(findings.violations(Check::LostWrite), 100);
    }

    #[test]
    fn a_record_counts_once() {
        let mut findings = Findings::default();
        report(&mut findings, 1, Count::records([]));
        assert!(findings.is_clean());
        report(&mut findings, 2, Count::records([Uid(1), Uid(2)]));
        report(&mut findings, 3, Count::records([Uid(2), Uid(3)]));
        report(&mut findings, 4, Count::record(Uid(1)));
        assert_eq!((findings.violations(Check::LostWrite), findings.kept().len()), (3, 2));
    }
}
