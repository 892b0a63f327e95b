//! What shrinking and `trial why` found out about a failed trial: the file `diagnosis.json` in its folder.

use serde::{Deserialize, Serialize};

pub const FILE: &str = "diagnosis.json";
/// The version of the file format.
pub const FORMAT: u32 = 1;
/// The subfolder of a trial's folder that holds the files of its shrunk trial.
pub const SHRUNK_FOLDER: &str = "shrunk";

/// The contents of `diagnosis.json`.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Diagnosis {
    /// The format version, [`FORMAT`].
    pub format: u32,
    /// The signature of the failure.
    pub signature: String,
    /// The result of shrinking. Present in the folders of both the original and the shrunk trial.
    pub shrunk: Option<Shrunk>,
    /// Whether this folder's trial is the shrunk one.
    pub is_shrunk: bool,
    /// The result of `trial why` for this folder's trial.
    pub why: Option<Why>,
}

/// A smaller scenario that fails with the same signature.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Shrunk {
    /// The text of the shrunk scenario file.
    pub scenario: String,
    /// The seed with which the shrunk scenario fails.
    pub seed: u64,
    /// The size of the original trial.
    pub before: Size,
    /// The size of the shrunk trial.
    pub after: Size,
    /// The faults and settings of the original scenario, and whether each was kept.
    pub parts: Vec<OriginalPart>,
    /// How many trials the search ran.
    pub trials: u64,
    /// Whether the search finished within its budget, in which case no single fault can be removed.
    pub is_minimal: bool,
}

/// The size of a trial.
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
pub struct Size {
    /// Planned faults.
    pub faults: u64,
    /// Records that were sent.
    pub records: u64,
    /// Delivered events.
    pub events: u64,
    /// Simulated seconds.
    pub sim_seconds: f64,
}

/// A part of a scenario that can be left out.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Part {
    pub kind: PartKind,
    /// A description, such as `kill broker 2 at 5 s for 2 s` or `topics.orders: min.insync.replicas = 2`.
    pub text: String,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PartKind {
    Fault,
    /// A setting that differs from its default.
    Setting,
    /// A planted bug.
    Quirk,
}

/// A part of the original scenario, and whether it survived shrinking.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct OriginalPart {
    #[serde(flatten)]
    pub part: Part,
    /// Whether the shrunk scenario still has the part, perhaps with other times or values.
    pub is_kept: bool,
}

/// Which parts of the scenario a failure needs, and when in the trial it became likely.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Why {
    /// How often the whole scenario fails with fresh randomness.
    pub baseline: FailureRate,
    /// The result of leaving out each part in turn.
    pub parts: Vec<PartRemoval>,
    /// The failure probability of reruns that diverge from the trial at each of these moments, in time order.
    pub timeline: Vec<Moment>,
    /// The intervals in which the failure probability rises most, in time order.
    pub jumps: Vec<Jump>,
}

/// A failure probability, estimated by counting the trials that failed with the same signature.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct FailureRate {
    pub failed: u32,
    pub trials: u32,
}

impl FailureRate {
    /// The fraction of trials that failed, from 0 to 1.
    pub fn share(self) -> f64 {
        f64::from(self.failed) / f64::from(self.trials.max(1))
    }
}

/// The result of leaving one part out.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct PartRemoval {
    #[serde(flatten)]
    pub part: Part,
    /// How often the scenario fails without the part.
    pub without: FailureRate,
    /// Whether the scenario never failed without the part.
    pub is_needed: bool,
}

/// A point of [`Why::timeline`].
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
pub struct Moment {
    /// Simulated seconds.
    pub seconds: f64,
    /// The failure probability of reruns that diverge at this moment.
    pub chance: FailureRate,
}

/// A rise in the failure probability between two moments.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Jump {
    pub from: Moment,
    pub to: Moment,
    /// The most significant events in between, as sentences with their times.
    pub events: Vec<String>,
}
