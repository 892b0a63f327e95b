//! What shrinking and `trial why` found out about a failed trial: the file `diagnosis.json` in its folder.

use serde::{Deserialize, Serialize};

/// The name of the file.
pub const FILE: &str = "diagnosis.json";
/// The version of its format.
pub const FORMAT: u32 = 1;
/// The folder, inside that of a trial, with the files of its shrunk trial.
pub const SHRUNK_FOLDER: &str = "shrunk";

/// The content of the file.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Diagnosis {
    /// [`FORMAT`].
    pub format: u32,
    /// The signature of the failure.
    pub signature: String,
    /// The result of shrinking. The original trial and the shrunk one both have it.
    pub shrunk: Option<Shrunk>,
    /// Whether this folder's trial is the shrunk one.
    pub is_shrunk: bool,
    /// What this folder's trial needs in order to fail.
    pub why: Option<Why>,
}

/// A smaller scenario that fails with the same signature.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Shrunk {
    /// The text of its file.
    pub scenario: String,
    /// The seed with which it fails.
    pub seed: u64,
    /// The original trial.
    pub before: Size,
    /// The shrunk one.
    pub after: Size,
    /// The faults and settings of the original.
    pub parts: Vec<Kept>,
    /// How many trials the search ran.
    pub trials: u64,
    /// Whether the search ended before its budget did, so that no single fault can be removed.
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
    /// What it is.
    pub kind: PartKind,
    /// In words: `kill broker 2 at 5 s for 2 s`, `topics.orders: min.insync.replicas = 2`.
    pub text: String,
}

/// What a [`Part`] is.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PartKind {
    /// A fault.
    Fault,
    /// A setting that differs from its default.
    Setting,
    /// A planted bug.
    Quirk,
}

/// A part of the original scenario.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Kept {
    /// The part.
    #[serde(flatten)]
    pub part: Part,
    /// Whether the shrunk scenario still has it, perhaps with other times or values.
    pub is_kept: bool,
}

/// What a failure needs, and when it became likely.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Why {
    /// How often the whole scenario fails with fresh randomness.
    pub baseline: Chance,
    /// Each part, and what happens without it.
    pub parts: Vec<Need>,
    /// The chance of the failure in reruns that depart from the trial at each of these moments, in order.
    pub timeline: Vec<Moment>,
    /// Where that chance rises most, in order.
    pub jumps: Vec<Jump>,
}

/// How many of some trials failed with the signature.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Chance {
    /// Those that did.
    pub failed: u32,
    /// All of them.
    pub trials: u32,
}

impl Chance {
    /// From 0 to 1.
    pub fn share(self) -> f64 {
        f64::from(self.failed) / f64::from(self.trials.max(1))
    }
}

/// The result of leaving one part out.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Need {
    /// The part.
    #[serde(flatten)]
    pub part: Part,
    /// How often the scenario fails without it.
    pub without: Chance,
    /// Whether it never did.
    pub is_needed: bool,
}

/// A point of [`Why::timeline`].
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
pub struct Moment {
    /// Simulated seconds.
    pub seconds: f64,
    /// The chance of the failure from there.
    pub chance: Chance,
}

/// A rise of the chance between two moments.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Jump {
    /// The moment before it.
    pub from: Moment,
    /// The moment after it.
    pub to: Moment,
    /// The most significant events in between, as sentences with their times.
    pub events: Vec<String>,
}
