//! How hard a scenario tests its system: its faults, its load and its requirements.
//!
//! A weaker test yields better figures, so runs and drills store their [`Demands`], and a baseline comparison checks
//! that they have not been weakened.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::numbers::{decimal, rounded, time_in_largest_unit};

/// A scenario, divided into the test and the system under test.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Demands {
    /// The faults, loads and requirements that make up the test.
    pub items: Vec<Demand>,
    /// The checks and Kafka weaknesses that `allow` lists.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub allowed: BTreeSet<String>,
    /// The requirements that `allow` permits to go unchecked, as a map from requirement title to reason.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub accepted: BTreeMap<String, String>,
    /// A hash of each part of the system under test. Empty with real programs, whose code is not in the scenario.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub design: BTreeSet<String>,
}

// `Eq` holds because neither a scenario nor JSON can produce NaN.
impl Eq for Demands {}

/// A fault, a load or a requirement.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Demand {
    pub kind: Kind,
    /// Identifies the demand apart from its amounts, as in `kill = "broker 1"`. Not necessarily unique.
    pub name: String,
    /// The demand's strength in each dimension.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub amounts: BTreeMap<Dimension, f64>,
}

/// The part of a test that a demand belongs to.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    Fault,
    /// The load on one topic, a load of requests, or the overall duration of the load.
    Load,
    /// A condition that must hold. It does not affect how a trial runs.
    Requirement,
}

/// A dimension in which a demand can be stronger or weaker. Times are in milliseconds.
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
    /// The dimension's name, whether it is a time, and whether a larger value is more demanding.
    fn properties(self) -> (&'static str, bool, bool) {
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
        let (.., is_more_stronger) = self.properties();
        // Allow for rounding: sums of rates depend on the order of their terms, and numbers read from JSON can differ
        // in the last digits.
        let margin = before.abs() * 1e-9;
        if is_more_stronger {
            now < before - margin
        } else {
            now > before + margin
        }
    }

    fn show(self, amount: f64) -> String {
        match self.properties() {
            (_, true, _) => time_in_largest_unit(amount),
            _ if self == Dimension::Records => rounded(amount),
            _ => decimal(amount),
        }
    }
}

impl Demand {
    /// Describes how this demand is weaker than `earlier`, or returns `None` if it is not.
    fn shortfall(&self, earlier: &Demand) -> Option<String> {
        // A measure without an end lasts for the whole trial.
        let open_end = |demand: &Demand| !demand.amounts.contains_key(&Dimension::Until);
        if open_end(earlier) && !open_end(self) {
            return Some(format!("{} now ends early", self.name));
        }
        earlier.amounts.iter().find_map(|(dimension, before)| {
            let ((what, ..), name) = (dimension.properties(), &self.name);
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
    /// A copy with topics and groups renamed. `names` maps old names to new ones.
    pub fn renamed(&self, names: &BTreeMap<&str, &str>) -> Demands {
        let is_separator = |letter: char| !letter.is_alphanumeric() && !"._-".contains(letter);
        let rename = |text: &str| {
            String::from_iter(text.split_inclusive(is_separator).flat_map(|chunk| {
                let word = chunk.trim_end_matches(is_separator);
                [names.get(word).copied().unwrap_or(word), &chunk[word.len()..]]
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

    /// The reason, if any, with which `allow` accepts an unchecked baseline comparison. If the test is weaker, a reason
    /// that the baseline also has does not count: it was written for an earlier change, and must not hide a new
    /// weakening.
    pub fn acceptance(&self, baseline: &Demands, is_weaker: bool) -> Option<&String> {
        let reason = self.accepted.get(BASELINE);
        reason.filter(|_| !is_weaker || reason != baseline.accepted.get(BASELINE))
    }

    /// Whether this test has more faults than the baseline, or increases one of the baseline's loads. Load on a new
    /// topic does not count, since it does not test the other topics harder.
    pub fn is_harder_than(&self, baseline: &Demands) -> bool {
        let mut added = baseline.shortfalls(self).into_iter();
        added.any(|(demand, more)| demand.kind == Kind::Fault || demand.kind == Kind::Load && more.is_some())
    }

    /// Whether every part of a baseline's system is known to be unchanged.
    pub fn keeps_design_of(&self, baseline: &Demands) -> bool {
        !baseline.design.is_empty() && baseline.design.is_subset(&self.design)
    }

    /// The demands of `other` that no demand of `self` is at least as strong as. Each comes with how the demand of the
    /// same name in `self` falls short, if there is one. Each demand of `self` is matched with at most one of `other`.
    fn shortfalls<'a>(&self, other: &'a Demands) -> Vec<(&'a Demand, Option<String>)> {
        let mut spare = Vec::from_iter(&self.items);
        let mut open = Vec::from_iter(&other.items);
        // Pair equal demands first, so that stronger ones remain for the demands that need them.
        for must_be_equal in [true, false] {
            open.retain(|required| {
                let covers = |ours: &&Demand| {
                    ours.name == required.name
                        && ours.shortfall(required).is_none()
                        && (!must_be_equal || required.shortfall(ours).is_none())
                };
                spare.iter().position(covers).map(|index| spare.remove(index)).is_none()
            });
        }
        let lack = |required: &Demand| {
            spare
                .iter()
                .find(|ours| ours.name == required.name)?
                .shortfall(required)
        };
        Vec::from_iter(open.into_iter().map(|required| (required, lack(required))))
    }
}

/// The title under which the baseline comparison is listed among the requirements.
const BASELINE: &str = "baseline";

/// The hint that tells the user how to accept a weaker test.
pub const WEAKENING_HINT: &str = "if that is intended, store the baseline again, or add `{ requirement = \"baseline\", \
                           reason = \"…\" }` to `allow`, with a reason of its own";

/// The message for a baseline that stores no demands.
pub const TOO_OLD: &str = "the baseline is from an earlier release, which stored too little; store it again";
