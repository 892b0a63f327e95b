//! Detects harm that a weakening does to records without failing any requirement.

use core::mem::discriminant;
use std::collections::{BTreeMap, BTreeSet};

use reports::details::Details;
use reports::record_counts::Count;
use serde::Serialize;
use sim_runner::load::files::Loaded;
use sim_scenario::toml_file::writer::{text, texts};

use crate::results::Subject;

/// The result for a weakening. If it has several, the variant declared last wins.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Finding {
    Harmless,
    NotChecked,
    /// The weakening causes a harm that no requirement forbids.
    NotForbidden,
    /// The weakening loses records, and no requirement forbids that.
    #[serde(rename = "not_forbidden")]
    LossNotForbidden,
    Missed,
    Accepted,
    Caught,
}

/// The counts that should stay at zero under a single failure, most serious first. For a group, `Aborted` means that it
/// processed aborted records.
const COUNTS: [Count; 8] = [
    Count::Lost,
    Count::Skipped,
    Count::Duplicated,
    Count::Reordered,
    Count::OutOfOrder,
    Count::Failed,
    Count::Aborted,
    Count::Repeated,
];

#[derive(Clone, Default)]
pub(super) struct Harms {
    counts: BTreeSet<(Subject, Count)>,
    /// The longest outage of each topic, and the 99th percentile of each group's delays, in seconds.
    waits: BTreeMap<Subject, f64>,
}

impl Harms {
    pub fn of(details: &Details) -> Harms {
        let counts = &details.account;
        let mut harms = Harms::default();
        for count in COUNTS.into_iter().filter(|count| *count != Count::Aborted) {
            let subject = if count.is_of_groups() {
                Subject::Group
            } else {
                Subject::Topic
            };
            let harmed = counts.amounts(count).filter(|(_, amount)| amount.records > 0);
            harms
                .counts
                .extend(harmed.map(|(name, _)| (subject(name.to_owned()), count)));
        }
        for (name, topic) in &counts.topics {
            harms
                .waits
                .insert(Subject::Topic(name.clone()), topic.longest_outage.unwrap_or(0.0));
        }
        for figures in details.figures.trials() {
            for (name, group) in &figures.groups {
                let delay = group.delay.map_or(0.0, |delay| delay.p99_ms / 1e3);
                harms.waits.insert(Subject::Group(name.clone()), delay);
            }
            for (name, inputs) in &figures.inputs {
                let topics = Vec::from_iter(inputs.iter().filter_map(|topic| counts.topics.get(topic)));
                let aborted: u64 = topics.iter().map(|topic| topic.aborted.records).sum();
                let sent: u64 = topics
                    .iter()
                    .map(|topic| topic.acknowledged.records + topic.failed.records)
                    .sum();
                let group = Subject::Group(name.clone());
                if aborted > 0 && counts.records_of(&group) + aborted > sent {
                    harms.counts.insert((group, Count::Aborted));
                }
            }
        }
        harms
    }

    fn wait(&self, subject: &Subject) -> f64 {
        self.waits.get(subject).copied().unwrap_or(0.0)
    }
}

/// Compares a mutant's trials with those of the unweakened file.
pub(super) struct Comparison<'a> {
    pub file: &'a Loaded,
    pub subjects: &'a [Subject],
    pub weakened: &'a [Harms],
    /// The unweakened trials, with the same seeds and the same failure.
    pub original: &'a [Harms],
    /// The file's trials without the added failure. Any suggested requirement must hold in these too.
    pub base: &'a [Harms],
    /// A suffix for messages, such as ` when the leader of orders/0 crashes`. Empty if no failure was added.
    pub when: &'a str,
}

impl Comparison<'_> {
    /// The most serious harm that only the mutant causes, with the requirement that would forbid it.
    pub fn new_harm(&self) -> Option<(Finding, String)> {
        let Loaded { scenario, path, .. } = self.file;
        let is_tolerated = |count: &Count| !self.is_forbidden(*count);
        let Some(count) = COUNTS
            .into_iter()
            .filter(is_tolerated)
            .find(|count| self.is_new(*count))
        else {
            let wait = self.subjects.iter().find_map(|subject| self.new_wait(subject))?;
            return Some((Finding::NotForbidden, wait));
        };
        let (name, when, path) = (count.name(), self.when, path.display());
        if count == Count::Aborted {
            let harm = format!("it processes aborted records{when}, which no count includes");
            return Some((Finding::NotForbidden, harm));
        }
        if scenario.counts_at_most.contains_key(&count) {
            let harm = format!("{name} records{when}, but no more than `at_most` allows");
            return Some((Finding::NotForbidden, harm));
        }
        let finding = match count {
            Count::Lost | Count::Skipped => Finding::LossNotForbidden,
            _ => Finding::NotForbidden,
        };
        let forbid = texts(&[&scenario.forbid[..], &[count.key().to_owned()]].concat());
        Some((
            finding,
            format!("{name} records{when}; in {path}, write `forbid = {forbid}`"),
        ))
    }

    /// Describes a forbidden count that is nonzero for the mutant. The mutant can only have passed because that
    /// requirement was waived, which happens if the unweakened file has the harm too.
    pub fn waived_harm(&self) -> Option<String> {
        let is_shown = |count: &Count| {
            let mut subjects = self.subjects.iter();
            subjects.any(|subject| {
                self.weakened
                    .iter()
                    .any(|trial| trial.counts.contains(&(subject.clone(), *count)))
            })
        };
        let count = COUNTS
            .into_iter()
            .filter(|count| self.is_forbidden(*count))
            .find(is_shown)?;
        Some(format!("the file itself has {} records{}", count.name(), self.when))
    }

    fn is_forbidden(&self, count: Count) -> bool {
        let mut names = self.file.scenario.forbid.iter();
        names.any(|name| name == count.key() || count.checks().contains(&name.as_str()))
    }

    fn is_new(&self, count: Count) -> bool {
        self.subjects.iter().any(|subject| {
            let has = |trial: &Harms| trial.counts.contains(&(subject.clone(), count));
            // Under at-least-once delivery, a failure may repeat records by chance, so require repeats in every trial.
            let is_shown = if count == Count::Repeated {
                self.weakened.iter().all(has)
            } else {
                self.weakened.iter().any(has)
            };
            is_shown && !self.original.iter().chain(self.base).any(has)
        })
    }

    fn new_wait(&self, subject: &Subject) -> Option<String> {
        // Failover time varies by about 50 % from seed to seed.
        let with_margin = |seconds: f64| (seconds * 1.5 + 5.0).ceil();
        let longest = |trials: &[Harms]| trials.iter().map(|trial| trial.wait(subject)).fold(0.0, f64::max);
        let pairs = self.weakened.iter().zip(self.original);
        let waits = pairs.map(|(weakened, original)| (weakened.wait(subject), original.wait(subject)));
        let (seconds, usual) = waits
            .filter(|(seconds, usual)| *seconds > with_margin(*usual))
            .max_by(|one, other| one.0.total_cmp(&other.0))?;
        let harm = format!("a wait of {seconds:.0} s instead of {usual:.0} s{}", self.when);
        // Base the bound on all subjects of this kind, since another failure may hit this subject as hard as this
        // failure hit the others.
        let all = self.original.iter().chain(self.base).flat_map(|trial| &trial.waits);
        let alike = all.filter(|(other, _)| discriminant(*other) == discriminant(subject));
        let bound = with_margin(alike.map(|(_, seconds)| *seconds).fold(0.0, f64::max));
        let measure = match subject {
            _ if longest(self.weakened) <= bound => return Some(harm),
            Subject::Group(name) => format!(
                "{}, within = \"{bound}s\", above = 99",
                text(&format!("on_time({name})"))
            ),
            Subject::Topic(name) => format!("{}, below = \"{bound}s\"", text(&format!("gap({name})"))),
            _ => return Some(harm),
        };
        Some(format!(
            "{harm}; in {}, add `{{ that = {measure} }}` to `measures`",
            self.file.path.display()
        ))
    }
}
