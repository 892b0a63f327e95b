//! The evidence behind a verdict on real programs: the outputs that were compared with inputs, and the invariants that
//! ran.

use std::fmt;

use serde::ser::SerializeStruct as _;
use serde::{Deserialize, Serialize, Serializer};

use crate::numbers::{counted, is_zero, thousands};

/// The comparisons of one trial, or their sums over several trials. The JSON also includes the `Display` output, as
/// `text`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
pub struct Checked {
    /// Sorted, so that the order in which trials are merged does not matter.
    comparisons: Vec<Comparison>,
}

/// The result of one pipeline or invariant.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Comparison {
    #[serde(flatten)]
    pub subject: Subject,
    #[serde(flatten)]
    pub counts: Counts,
    /// The pipeline's position in the data flow. Absent for an invariant, and in older files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub route: Option<Route>,
}

/// The endpoints of a pipeline. Pipeline B follows pipeline A if B's `from` is in A's `to`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Route {
    /// The input topic, or a name for the source.
    pub from: String,
    /// The output topics, and a name for the sink.
    pub to: Vec<String>,
    /// The delivery guarantee as written in a scenario file, such as `at-least-once`.
    pub guarantee: String,
}

/// What was compared. An `input` is a topic or a source, and an `output` is a name such as `payments.order_id`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Subject {
    /// Matches the ids of inputs with those of outputs. The counts are of inputs.
    Pipeline { input: String, output: String },
    /// Compares each key's result with its inputs. The counts are of keys.
    Aggregate { input: String, output: String },
    /// Runs a user's command. The counts are of trials.
    Invariant { name: String },
}

/// How many inputs, keys or trials were compared, and with which result.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Counts {
    pub total: u64,
    /// The number that have their output or the correct result.
    pub matched: u64,
    /// The number that only reached a dead-letter destination, or were declined.
    pub dead_letters: u64,
    /// The subset of `dead_letters` that ended up in a topic or table for declined inputs.
    #[serde(skip_serializing_if = "is_zero")]
    pub declined: u64,
    /// Inputs that could not be compared because they have no id. Not included in `total`.
    pub without_id: u64,
    /// The number of ids that have more outputs than inputs.
    pub repeated: u64,
    /// The number of inputs that have no result, and are excused only by an assumption.
    #[serde(skip_serializing_if = "is_zero")]
    pub assumed: u64,
}

impl Checked {
    /// Empty if the scenario has no pipeline and no invariant.
    pub fn comparisons(&self) -> &[Comparison] {
        &self.comparisons
    }

    /// Adds to the counts of a subject. The first route that is given for it is kept.
    pub fn add(&mut self, subject: Subject, counts: Counts, route: Option<Route>) {
        match self.comparisons.binary_search_by(|known| known.subject.cmp(&subject)) {
            Ok(index) => {
                let known = &mut self.comparisons[index];
                known.route = known.route.take().or(route);
                let sum = &mut known.counts;
                sum.total += counts.total;
                sum.matched += counts.matched;
                sum.dead_letters += counts.dead_letters;
                sum.declined += counts.declined;
                sum.without_id += counts.without_id;
                sum.repeated += counts.repeated;
                sum.assumed += counts.assumed;
            }
            Err(index) => self.comparisons.insert(index, Comparison { subject, counts, route }),
        }
    }

    /// Merges in the results of other trials of the same scenario.
    pub fn merge(&mut self, other: Checked) {
        for Comparison { subject, counts, route } in other.comparisons {
            self.add(subject, counts, route);
        }
    }
}

impl Serialize for Checked {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut object = serializer.serialize_struct("Checked", 2)?;
        object.serialize_field("text", &self.to_string())?;
        object.serialize_field("comparisons", &self.comparisons)?;
        object.end()
    }
}

impl fmt::Display for Checked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = Vec::from_iter(self.comparisons.iter().map(Comparison::to_string));
        if parts.is_empty() {
            f.write_str("no output was checked: the scenario has no pipeline or invariant")
        } else if self.comparisons.iter().all(|comparison| comparison.counts.total == 0) {
            write!(f, "no output was checked: {}", parts.join("; "))
        } else {
            write!(f, "checked: {}", parts.join("; "))
        }
    }
}

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Counts {
            total,
            matched,
            dead_letters,
            declined,
            without_id,
            ..
        } = self.counts;
        let matched = thousands(matched);
        match &self.subject {
            Subject::Pipeline { input, output } | Subject::Aggregate { input, output } if total == 0 => {
                write!(f, "no {input} were compared with {output}")?;
            }
            Subject::Pipeline { input, output } => {
                write!(f, "{matched} of {} {input} reached {output}", thousands(total))?;
            }
            Subject::Aggregate { input, output } => {
                let keys = counted(total, "key");
                write!(f, "{matched} of {keys} of {input} had the right result in {output}")?;
            }
            Subject::Invariant { name } if total == 0 => write!(f, "the invariant `{name}` gave no result")?,
            Subject::Invariant { name } => {
                let trials = counted(total, "trial");
                write!(f, "the invariant `{name}` held in {matched} of {trials}")?;
            }
        }
        if dead_letters > declined {
            write!(
                f,
                ", {} went to a dead-letter topic",
                thousands(dead_letters - declined)
            )?;
        }
        if declined > 0 {
            write!(f, ", {} ended as declined or failed", thousands(declined))?;
        }
        if without_id > 0 {
            write!(f, ", {} had no id to compare", counted(without_id, "input"))?;
        }
        Ok(())
    }
}
