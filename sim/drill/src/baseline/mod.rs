//! Compares a drill with an earlier one, the baseline, to separate known weaknesses from new ones.
//!
//! The seed determines which brokers are tried and which failures hit a narrow window. A weakness is therefore
//! identified by its subject, its harm, the setting at fault and that setting's owner. The kind of failure is used only
//! if no setting is known. Descriptions and rerun results are not part of the identity.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;

use reports::demands;
use reports::requirements::{self, Requirement};

use crate::cure::Cure;
use crate::kind::Kind;
use crate::results::{Cause, Cell, Harm, Results, Subject, Suspect};

/// A setting, and the client that has it.
type OwnedSetting<'a> = (&'a str, Option<&'a str>);

/// The weaknesses that the baseline recorded for one subject (a topic, a group or the cluster).
#[derive(Default)]
struct KnownWeaknesses<'a> {
    /// The harms that each setting caused and its worst grade, keyed by setting and owner.
    settings: BTreeMap<OwnedSetting<'a>, (BTreeSet<Harm>, u64)>,
    /// The harms of each kind of failure, and whether all of them had a cause.
    kinds: BTreeMap<Kind, (BTreeSet<Harm>, bool)>,
    /// The highest amount recorded for each missed bound, keyed by bound and kind of failure.
    missed: BTreeMap<(String, Kind), u64>,
    /// The largest number of records lost in any one failure.
    lost: u64,
}

/// How a cell compares with the baseline, from good to bad.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Change {
    NoWorse,
    Unknown(&'static str),
    Worse,
}

const TOO_OLD: Change = Change::Unknown(demands::TOO_OLD);
const GROWN: Change =
    Change::Unknown("a known loss or miss now affects far more records; cure it, or store the baseline again");

struct Baseline<'a> {
    subjects: BTreeMap<&'a Subject, KnownWeaknesses<'a>>,
    clients: &'a BTreeSet<String>,
    /// The baseline's clients that the scenario no longer has. A new client may be one of them, renamed.
    gone: BTreeSet<&'a str>,
}

impl Results {
    /// Marks the cells that are no worse than in `baseline`.
    pub fn compare(&mut self, baseline: &Results) {
        let mut known = Baseline {
            subjects: BTreeMap::new(),
            clients: &baseline.clients,
            gone: baseline
                .clients
                .iter()
                .filter(|name| !self.clients.contains(*name))
                .map(String::as_str)
                .collect(),
        };
        let mut doubts = BTreeSet::new();
        let mut weakenings = BTreeSet::new();
        // If exactly one topic (or group) was removed and exactly one was added, treat that as a rename.
        let mut new_names = BTreeMap::new();
        for subject in baseline.subjects.difference(&self.subjects) {
            let is_alike = |other: &&Subject| discriminant(*other) == discriminant(subject);
            let gone = baseline.subjects.difference(&self.subjects).filter(is_alike).count();
            let added = Vec::from_iter(self.subjects.difference(&baseline.subjects).filter(is_alike));
            if let (1, [new_name]) = (gone, &added[..]) {
                new_names.insert(subject, *new_name);
            } else {
                weakenings.insert(format!("only the baseline has {}", subject.name()));
            }
        }
        for (row, cell) in baseline.cells() {
            if !row.kind.is_severe() && cell.harm().is_some() {
                let subject = new_names.get(&cell.subject).copied().unwrap_or(&cell.subject);
                known.subjects.entry(subject).or_default().add(row.kind, cell, subject);
            }
        }
        let is_tried = |kind: Kind| self.kinds.is_empty() || self.kinds.iter().any(|name| name == kind.name());
        for row in baseline
            .rows
            .iter()
            .filter(|row| !row.kind.is_severe() && !is_tried(row.kind))
        {
            weakenings.insert(format!("only the baseline tried {}", row.kind.name()));
        }
        // An older file has no `kinds`, so only its rows show what it tried.
        let mut compared = BTreeSet::from_iter(baseline.kinds.iter().map(String::as_str));
        compared.extend(baseline.rows.iter().map(|row| row.kind.name()));
        for row in &mut self.rows {
            row.is_beyond_baseline = !row.kind.is_severe() && !compared.contains(row.kind.name());
            for cell in row.cells.iter_mut().filter(|cell| cell.harm().is_some()) {
                let change = known.change(row.kind, cell);
                cell.is_known = change != Change::Worse;
                if let Change::Unknown(why) = change
                    && !row.kind.is_severe()
                {
                    doubts.insert(why.to_owned());
                }
            }
        }
        let mut acceptance = None;
        match self.demands.as_ref().zip(baseline.demands.as_ref()) {
            Some((now, before)) => {
                let before = before.renamed(&new_names.iter().map(|(old, new)| (old.name(), new.name())).collect());
                weakenings.extend(now.weakenings(&before));
                acceptance = now.acceptance(&before, !weakenings.is_empty());
            }
            None => doubts.extend([demands::TOO_OLD.to_owned()]),
        }
        if !weakenings.is_empty() {
            let weakenings = Vec::from_iter(weakenings).join("; ");
            doubts.insert(format!("the test is weaker: {weakenings}; {}", demands::WEAKENING_HINT));
        }
        if baseline.missing_rows() > 0
            || baseline
                .shard
                .is_some_and(|shard| Some(shard) != self.shard && shard.1 > 1)
        {
            doubts.insert("the baseline lacks some of its shards; run `trial merge` on all of them first".to_owned());
        }
        if !doubts.is_empty() {
            let requirement = Requirement::open(requirements::Kind::Baseline, "");
            self.requirements.set(match acceptance {
                Some(reason) => requirement.accepted(reason),
                None => requirement.unknown(Vec::from_iter(doubts).join("; ")),
            });
        }
        self.has_baseline = true;
        self.judge_failures();
    }
}

impl<'a> KnownWeaknesses<'a> {
    /// Records a baseline cell. `subject` is the cell's subject under its current name, in case it was renamed.
    fn add(&mut self, kind: Kind, cell: &'a Cell, subject: &Subject) {
        self.lost = self.lost.max(cell.figures.lost.records);
        let [old_name, new_name] = [&cell.subject, subject].map(|subject| format!("({})", subject.name()));
        for miss in &cell.missed {
            let bound = miss.bound.as_ref().unwrap_or(&miss.name).replace(&old_name, &new_name);
            let highest = self.missed.entry((bound, kind)).or_default();
            *highest = miss.amount.unwrap_or(u64::MAX).max(*highest);
        }
        let (harms, is_explained) = self.kinds.entry(kind).or_insert((BTreeSet::new(), true));
        harms.extend(&cell.harms);
        *is_explained &= !cell.causes.is_empty() || !cell.suspects.is_empty();
        let mut grades = BTreeMap::new();
        for suspect in &cell.weaknesses {
            grades.insert((&*suspect.setting, suspect.owner.as_deref()), suspect.grade);
        }
        if grades.is_empty() {
            let suspects = cell.suspects.iter();
            grades.extend(suspects.map(|(setting, grade)| ((&**setting, None), *grade)));
        }
        for (key, grade) in grades {
            let (harms, worst) = self.settings.entry(key).or_default();
            harms.extend(cell.harms.iter().filter(|_| !kind.tests_capacity()));
            *worst = grade.max(*worst);
        }
    }
}

impl Baseline<'_> {
    fn change(&self, kind: Kind, cell: &Cell) -> Change {
        let nothing = KnownWeaknesses::default();
        let of = |subject: &Subject| self.subjects.get(subject).unwrap_or(&nothing);
        let known = of(&cell.subject);
        let is_legacy = self.clients.is_empty();
        // Counts from a single seed are noisy, so only a more than tenfold increase raises a doubt.
        let has_grown = |before: u64, now: u64| before > 0 && now > before.saturating_mul(10);
        let mut change = if has_grown(known.lost, cell.figures.lost.records) {
            GROWN
        } else {
            Change::NoWorse
        };
        let mut harms = cell.harms.clone();
        for miss in &cell.missed {
            let bound = miss.bound.as_ref().filter(|_| !is_legacy).unwrap_or(&miss.name);
            if let Some(highest) = known.missed.get(&(bound.clone(), kind)) {
                if has_grown(*highest, miss.amount.unwrap_or(0)) {
                    change = GROWN;
                }
                continue;
            }
            // Baselines in the old format filed most missed bounds under the cluster.
            if !is_legacy || !of(&Subject::Cluster).missed.contains_key(&(bound.clone(), kind)) {
                return Change::Worse;
            }
            harms.remove(&Harm::MissedBound);
            change = TOO_OLD;
        }
        if harms.is_empty() {
            return change;
        }
        let of_kind = known.kinds.get(&kind);
        let is_by_kind = cell.weaknesses.is_empty()
            || kind.tests_capacity()
            || of_kind.is_some_and(|(_, is_explained)| !is_explained);
        if is_by_kind && !of_kind.is_some_and(|(known, _)| is_no_worse(&harms, known)) {
            return Change::Worse;
        }
        let mut matched = BTreeSet::new();
        for Suspect { owner, setting, grade } in &cell.weaknesses {
            let owner = owner.as_deref().filter(|_| !is_legacy);
            let is_new_name = owner.is_some_and(|owner| !self.clients.contains(owner));
            let former_names = self.gone.iter().filter(|_| is_new_name).map(|name| Some(*name));
            let keys = former_names.chain([owner]).map(|owner| (setting.as_str(), owner));
            let candidates = keys.filter_map(|key| Some((key, known.settings.get(&key)?)));
            let candidates = candidates.filter(|(key, _)| is_legacy || !matched.contains(key));
            // Match the lowest baseline grade that covers this one, leaving the worse grades for other renamed clients.
            let Some((key, (known_harms, worst))) = candidates.min_by_key(|(_, (_, worst))| (worst < grade, *worst))
            else {
                change = change.max(if is_by_kind { Change::NoWorse } else { Change::Worse });
                continue;
            };
            let is_ungraded = is_legacy && *worst == 0;
            if grade > worst && !is_ungraded || !is_by_kind && !is_no_worse(&harms, known_harms) {
                return Change::Worse;
            }
            if !matched.insert(key) || grade > worst {
                change = change.max(TOO_OLD);
            }
        }
        change
    }
}

/// Whether every harm is either in `known` or replaces a worse harm that no longer occurs.
fn is_no_worse(harms: &BTreeSet<Harm>, known: &BTreeSet<Harm>) -> bool {
    let worst_gone = known.difference(harms).max();
    harms.iter().all(|harm| known.contains(harm) || Some(harm) < worst_gone)
}

impl Cell {
    /// Records the settings suspected after the cell's first trial, each with its worst grade.
    pub(crate) fn set_weaknesses(&mut self, cures: &[Cure]) {
        let mut grades: BTreeMap<(&str, &Option<String>), u64> = BTreeMap::new();
        for cure in cures {
            let grade = grades.entry((identity(&cure.cause), &cure.owner)).or_default();
            *grade = cure.grade.max(*grade);
        }
        for ((setting, owner), grade) in grades {
            let worst = self.suspects.entry(setting.to_owned()).or_default();
            *worst = grade.max(*worst);
            let (owner, setting) = (owner.clone(), setting.to_owned());
            self.weaknesses.insert(Suspect { owner, setting, grade });
        }
    }
}

/// The setting's name without its `owner: ` prefix. The prefix is kept for internal topics, which have no cell of their
/// own.
pub(crate) fn identity(cause: &Cause) -> &str {
    match cause.setting.rsplit_once(": ") {
        Some((owner, setting)) if !owner.starts_with("__") => setting,
        _ => &cause.setting,
    }
}

#[cfg(test)]
mod tests;
