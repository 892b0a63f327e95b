//! What a drill found: a row for each failure, with a cell for each topic and group.

use std::collections::BTreeSet;

use reports::account::Amount;
use reports::requirements::{self, Listing, Requirement, Requirements};
use serde::{Deserialize, Serialize};

use crate::kind::Kind;

/// The content of `drill.json`.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Results {
    pub schema_version: u32,
    pub build: String,
    /// The scenario file, as it was named.
    pub file: String,
    /// Equal for the shards of one drill.
    pub key: String,
    pub seed: u64,
    /// The rows of all shards together.
    pub planned_rows: usize,
    /// `(m, n)` for `--shard m/n`.
    pub shard: Option<(u16, u16)>,
    pub has_baseline: bool,
    /// What the scenario supposes about the real cluster.
    pub assumed: Vec<String>,
    /// What was changed for the drill.
    pub notes: Vec<String>,
    /// The single failures, and the limits of the scenario. It is absent in files from before 0.11.0.
    #[serde(default, skip_serializing_if = "Requirements::is_empty")]
    pub requirements: Requirements,
    pub rows: Vec<Row>,
}

/// One trial of one failure.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Row {
    /// Its index among the planned rows.
    pub number: usize,
    pub kind: Kind,
    /// What fails: `broker 2`.
    pub target: String,
    pub load: Load,
    /// The folder of its trial, relative to that of the drill.
    pub folder: String,
    /// The same for the last rerun with cures.
    pub cured_folder: Option<String>,
    /// Why the trial does not show that anything survives.
    pub inconclusive: Option<String>,
    pub cells: Vec<Cell>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Load {
    /// The scenario's rates and keys.
    Full,
    /// A light load that reaches every partition. It shows losses and outages, but not the real lag.
    Probe,
}

/// What a failure did to one subject.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Cell {
    pub subject: Subject,
    #[serde(flatten)]
    pub figures: Figures,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub harms: BTreeSet<Harm>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missed: Vec<Miss>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub causes: Vec<Cause>,
    /// The same trial with the cures of all its causes, if they worked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cured: Option<Cured>,
    /// Whether the baseline has its harms too.
    #[serde(rename = "known")]
    pub is_known: bool,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Subject {
    Topic(String),
    Group(String),
    /// It has the violations and bounds that belong to no single topic or group.
    Cluster,
}

/// For a group, the counts are of skipped, repeated and out-of-order records. Times are in seconds.
#[derive(Clone, Copy, PartialEq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Figures {
    pub lost: Amount,
    pub duplicated: Amount,
    pub reordered: Amount,
    pub failed: Amount,
    pub unavailable: Option<f64>,
    pub peak_lag: Option<u64>,
    pub recovery: Option<f64>,
    /// If true, `recovery` is a lower bound.
    #[serde(rename = "unrecovered")]
    pub is_unrecovered: bool,
}

/// The worst comes last.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Harm {
    /// The failover took longer than Kafka's default timeouts explain.
    SlowFailover,
    FallsBehind,
    /// A group's only member failed.
    NoStandby,
    /// The log has duplicated or reordered records.
    Disorder,
    FailedSends,
    /// A bound of the scenario was missed, or a check was violated.
    MissedBound,
    /// No timeout ended the outage.
    Outage,
    Loss,
}

/// A missed bound or a violated check.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Miss {
    pub name: String,
    pub evidence: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Cause {
    /// The setting or key at fault, with its owner if the subject can have several.
    pub setting: String,
    pub text: String,
    /// Present only if a rerun has shown that it works.
    pub cure: Option<String>,
    /// What the cure costs besides latency.
    pub price: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Cured {
    #[serde(flatten)]
    pub figures: Figures,
    /// The median latency while nothing fails, before and after: to publish for a topic, end to end for a group.
    pub p50_ms: Option<(f64, f64)>,
}

impl Results {
    pub(crate) fn cells(&self) -> impl Iterator<Item = (&Row, &Cell)> {
        self.rows
            .iter()
            .flat_map(|row| row.cells.iter().map(move |cell| (row, cell)))
    }

    /// Whether a cell fails the drill.
    pub(crate) fn is_failing(&self, row: &Row, cell: &Cell) -> bool {
        if row.kind.is_severe() {
            false
        } else if self.has_baseline {
            cell.harm().is_some() && !cell.is_known
        } else {
            cell.is_red(row.kind)
        }
    }

    /// Makes each single failure a requirement. A baseline changes which of them are missed.
    pub(crate) fn judge_failures(&mut self) {
        let mut failures = Requirements::default();
        for row in self.rows.iter().filter(|row| !row.kind.is_severe()) {
            let failure = Requirement::new(requirements::Kind::Failure, row.title());
            let failing = row.cells.iter().find(|cell| self.is_failing(row, cell));
            failures.add(match (failing, &row.inconclusive) {
                (Some(cell), _) => failure.missed(format!("{} did not survive it", cell.subject.name())),
                (None, Some(reason)) => failure.unknown(reason),
                (None, None) => failure,
            });
        }
        for failure in failures.iter() {
            self.requirements.set(failure.clone());
        }
    }

    #[doc(hidden)]
    pub fn listing(&self) -> Listing {
        Listing::of(self.requirements.clone())
    }

    pub fn has_failed(&self) -> bool {
        self.cells().any(|(row, cell)| self.is_failing(row, cell))
    }

    pub fn is_inconclusive(&self) -> bool {
        let mut single = self.rows.iter().filter(|row| !row.kind.is_severe());
        self.missing_rows() > 0 || single.any(|row| row.inconclusive.is_some())
    }

    /// How many rows belong to shards that were not merged.
    pub(crate) fn missing_rows(&self) -> usize {
        match self.shard {
            Some(_) => 0,
            None => self.planned_rows.saturating_sub(self.rows.len()),
        }
    }
}

impl Row {
    /// `broker 2 crashes`
    pub(crate) fn title(&self) -> String {
        format!("{} {}", self.target, self.kind.verb())
    }
}

impl Cell {
    pub(crate) fn new(subject: Subject) -> Cell {
        Cell {
            subject,
            figures: Figures::default(),
            harms: BTreeSet::new(),
            missed: Vec::new(),
            causes: Vec::new(),
            cured: None,
            is_known: false,
        }
    }

    /// Its worst harm.
    pub(crate) fn harm(&self) -> Option<Harm> {
        self.harms.last().copied()
    }

    pub(crate) fn has(&self, harm: Harm) -> bool {
        self.harms.contains(&harm)
    }

    /// Whether the subject did not survive. While nothing fails, any harm counts.
    pub(crate) fn is_red(&self, kind: Kind) -> bool {
        self.harm()
            .is_some_and(|harm| harm >= Harm::MissedBound || kind == Kind::NoFailure)
    }
}

impl Subject {
    pub(crate) fn name(&self) -> &str {
        match self {
            Subject::Topic(name) | Subject::Group(name) => name,
            Subject::Cluster => "the cluster",
        }
    }
}

impl Figures {
    /// The worse of each figure.
    pub(crate) fn worst(self, other: Figures) -> Figures {
        let more = |a: Amount, b: Amount| std::cmp::max_by_key(a, b, |amount| (amount.records, !amount.is_exact));
        let longer = |a: Option<f64>, b: Option<f64>| a.into_iter().chain(b).reduce(f64::max);
        Figures {
            lost: more(self.lost, other.lost),
            duplicated: more(self.duplicated, other.duplicated),
            reordered: more(self.reordered, other.reordered),
            failed: more(self.failed, other.failed),
            unavailable: longer(self.unavailable, other.unavailable),
            peak_lag: self.peak_lag.max(other.peak_lag),
            recovery: longer(self.recovery, other.recovery),
            is_unrecovered: self.is_unrecovered || other.is_unrecovered,
        }
    }
}
