//! How hard a scenario tests its system: its faults, its load and its requirements.
//!
//! A weaker test has better figures, so a run and a drill store their [`Demands`], and a baseline compares them.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::numbers::{decimal, rounded, time_in_largest_unit};

/// A scenario, divided into the test and the system under test.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Demands {
    /// The test.
    pub items: Vec<Demand>,
    /// The checks and weaknesses of Kafka in `allow`.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub allowed: BTreeSet<String>,
    /// The doubts in `allow`: the reason for each, by the title of its requirement.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub accepted: BTreeMap<String, String>,
    /// A hash of each part of the system. It is empty with real programs, whose code is not in the scenario.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub design: BTreeSet<String>,
}

// Neither a scenario nor JSON yields NaN.
impl Eq for Demands {}

/// A fault, a load or a requirement.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Demand {
    /// Which of those it is.
    pub kind: Kind,
    /// All that identifies it, apart from its amounts: `kill = "broker 1"`. Several may have the same name.
    pub name: String,
    /// How strong it is.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub amounts: BTreeMap<Dimension, f64>,
}

/// The part of a test that a demand belongs to.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// Something that goes wrong.
    Fault,
    /// The records of one topic, a load of requests, or the duration of all of them.
    Load,
    /// What must hold. It has no effect on a trial.
    Requirement,
}

/// One respect in which a demand can be stronger or weaker. Times are in milliseconds.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Dimension {
    Duration,
    Period,
    Interval,
    Times,
    Seeds,
    ShareOfSeeds,
    Targets,
    Weight,
    Factor,
    Probability,
    Delay,
    Rate,
    MeanRate,
    Records,
    RecordSize,
    Skew,
    Most,
    Least,
    MostTime,
    LeastTime,
    Percentile,
    From,
    Until,
    Grace,
}

impl Dimension {
    /// Its name, whether it is a time, and whether more of it demands more.
    fn row(self) -> (&'static str, bool, bool) {
        match self {
            Dimension::Duration => ("duration", true, true),
            Dimension::Period => ("active period", true, true),
            Dimension::Interval => ("interval", true, false),
            Dimension::Times => ("number of occurrences", false, true),
            Dimension::Seeds => ("number of seeds", false, true),
            Dimension::ShareOfSeeds => ("share of seeds", false, true),
            Dimension::Targets => ("number of simultaneous targets", false, true),
            Dimension::Weight => ("weight", false, true),
            Dimension::Factor => ("factor", false, true),
            Dimension::Probability => ("probability", false, true),
            Dimension::Delay => ("delay", true, true),
            Dimension::Rate => ("peak rate", false, true),
            Dimension::MeanRate => ("mean rate", false, true),
            Dimension::Records => ("number of records", false, true),
            Dimension::RecordSize => ("record size", false, true),
            Dimension::Skew => ("skew", false, true),
            Dimension::Most => ("upper bound", false, false),
            Dimension::Least => ("lower bound", false, true),
            Dimension::MostTime => ("upper bound", true, false),
            Dimension::LeastTime => ("lower bound", true, true),
            Dimension::Percentile => ("percentile", false, true),
            Dimension::From => ("start", true, false),
            Dimension::Until => ("end", true, true),
            Dimension::Grace => ("tolerated time", true, false),
        }
    }

    fn is_weaker(self, now: f64, before: f64) -> bool {
        let (.., is_more_stronger) = self.row();
        // Sums of rates differ in their last digits with the order of their terms, and so do numbers read from JSON.
        let margin = before.abs() * 1e-9;
        if is_more_stronger {
            now < before - margin
        } else {
            now > before + margin
        }
    }

    fn show(self, amount: f64) -> String {
        match self.row() {
            (_, true, _) => time_in_largest_unit(amount),
            _ if self == Dimension::Records => rounded(amount),
            _ => decimal(amount),
        }
    }
}

impl Demand {
    /// Says in which respect it asks for less than `earlier`, if it does.
    fn shortfall(&self, earlier: &Demand) -> Option<String> {
        // A measure without an end lasts for the whole trial.
        let open_end = |demand: &Demand| !demand.amounts.contains_key(&Dimension::Until);
        if open_end(earlier) && !open_end(self) {
            return Some(format!("{} now ends early", self.name));
        }
        earlier.amounts.iter().find_map(|(dimension, before)| {
            let ((what, ..), name) = (dimension.row(), &self.name);
            match self.amounts.get(dimension) {
                None if *dimension == Dimension::Until => None,
                None => Some(format!("{name} has lost its {what}")),
                Some(now) => dimension.is_weaker(*now, *before).then(|| {
                    let [before, now] = [before, now].map(|amount| dimension.show(*amount));
                    format!("the {what} of {name} went from {before} to {now}")
                }),
            }
        })
    }
}

impl Demands {
    /// The same with new names for some topics and groups, each after its old name.
    pub fn renamed(&self, names: &BTreeMap<&str, &str>) -> Demands {
        let is_separator = |letter: char| !letter.is_alphanumeric() && !"._-".contains(letter);
        let rename = |text: &str| {
            String::from_iter(text.split_inclusive(is_separator).flat_map(|piece| {
                let word = piece.trim_end_matches(is_separator);
                [names.get(word).copied().unwrap_or(word), &piece[word.len()..]]
            }))
        };
        let mut renamed = self.clone();
        for demand in &mut renamed.items {
            demand.name = rename(&demand.name);
        }
        let accepted = self.accepted.iter();
        renamed.accepted = accepted.map(|(title, why)| (rename(title), why.clone())).collect();
        renamed
    }

    /// A sentence for each way in which this test is weaker than that of a baseline.
    pub fn weakenings(&self, baseline: &Demands) -> Vec<String> {
        let mut sentences =
            Vec::from_iter(self.shortfalls(baseline).into_iter().map(|(earlier, sentence)| {
                sentence.unwrap_or_else(|| format!("only the baseline has {}", earlier.name))
            }));
        let accepted = self.accepted.keys();
        let accepted = accepted.filter(|title| *title != BASELINE && !baseline.accepted.contains_key(*title));
        let new = self.allowed.difference(&baseline.allowed).chain(accepted);
        sentences.extend(new.map(|name| format!("`allow` has a new entry for {name}")));
        sentences.dedup();
        sentences
    }

    /// Why `allow` accepts a doubt about the comparison, if it does. An entry that the baseline has too was written for
    /// an earlier change, and must not hide a later weakening.
    pub fn acceptance(&self, baseline: &Demands, is_weaker: bool) -> Option<&String> {
        let reason = self.accepted.get(BASELINE);
        reason.filter(|_| !is_weaker || reason != baseline.accepted.get(BASELINE))
    }

    /// Whether it has more faults than a baseline, or more load where that has some. A new topic is no harder test of
    /// the others.
    pub fn is_harder_than(&self, baseline: &Demands) -> bool {
        let mut added = baseline.shortfalls(self).into_iter();
        added.any(|(demand, more)| demand.kind == Kind::Fault || demand.kind == Kind::Load && more.is_some())
    }

    /// Whether every part of a baseline's system is known to be unchanged.
    pub fn keeps_design_of(&self, baseline: &Demands) -> bool {
        !baseline.design.is_empty() && baseline.design.is_subset(&self.design)
    }

    /// The demands of `other` that none of these covers, each with what its namesake lacks. One covers at most one.
    fn shortfalls<'a>(&self, other: &'a Demands) -> Vec<(&'a Demand, Option<String>)> {
        let mut spare = Vec::from_iter(&self.items);
        let mut open = Vec::from_iter(&other.items);
        // Equal ones are paired first, so that a stronger one is left for a demand that needs it.
        for must_be_equal in [true, false] {
            open.retain(|wanted| {
                let covers = |own: &&Demand| {
                    own.name == wanted.name
                        && own.shortfall(wanted).is_none()
                        && (!must_be_equal || wanted.shortfall(own).is_none())
                };
                spare.iter().position(covers).map(|index| spare.remove(index)).is_none()
            });
        }
        let lack = |wanted: &Demand| spare.iter().find(|own| own.name == wanted.name)?.shortfall(wanted);
        Vec::from_iter(open.into_iter().map(|wanted| (wanted, lack(wanted))))
    }
}

/// The title of the comparison among the requirements.
const BASELINE: &str = "baseline";

/// What settles a weakening.
pub const WAY_OUT: &str = "if that is intended, store the baseline again, or add `{ requirement = \"baseline\", \
                           reason = \"…\" }` to `allow`, with a reason of its own";

/// Said of a baseline without demands.
pub const TOO_OLD: &str = "the baseline is from an earlier release, which stored too little; store it again";
