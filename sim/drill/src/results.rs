//! The results of a drill: a row for each failure, with a cell for each topic and group.

use std::collections::{BTreeMap, BTreeSet};

use reports::demands::Demands;
use reports::record_counts::{self, Amount, Causes, Count};
pub use reports::requirements::Subject;
use reports::requirements::{self, Listing, Requirement, Requirements, Status};
use serde::{Deserialize, Serialize};

use crate::kind::Kind;
use crate::operation::Operation;

/// The content of `drill.json`.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Results {
    pub schema_version: u32,
    pub build: String,
    /// The path of the scenario file, as the user gave it.
    pub file: String,
    /// Identifies the drill. All of its shards have the same key.
    pub key: String,
    pub seed: u64,
    /// The number of rows in all shards together.
    pub planned_rows: usize,
    /// `(m, n)` for `--shard m/n`.
    pub shard: Option<(u16, u16)>,
    pub has_baseline: bool,
    /// The kinds of failure that were tried wherever they applied. Absent in older files.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kinds: Vec<String>,
    /// The names of the producers, consumers and workers, which let a baseline tell a renamed client from a different
    /// one. Absent in files from before 0.12.0.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub clients: BTreeSet<String>,
    /// The topics and groups, which let a baseline recognize renamed ones.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub subjects: BTreeSet<Subject>,
    /// The load and limits, which let a baseline notice a weaker test. Absent in files from before 0.13.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub demands: Option<Demands>,
    /// The scenario's assumptions about the real cluster.
    pub assumed: Vec<String>,
    /// The clients whose library or settings are assumed.
    #[serde(default, skip_serializing_if = "AssumedClients::is_empty")]
    pub assumed_clients: AssumedClients,
    /// Weaknesses that no trial can show. They never fail the drill.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub risks: Vec<String>,
    /// Notes on how the drill changed the scenario.
    pub notes: Vec<String>,
    /// The results for the single failures and for the scenario's limits. Absent in files from before 0.11.0.
    #[serde(default, skip_serializing_if = "Requirements::is_empty")]
    pub requirements: Requirements,
    pub rows: Vec<Row>,
    /// The verified cures.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub procedures: Vec<Procedure>,
    #[serde(default, skip_serializing_if = "Present::is_unknown")]
    pub present: Present,
}

/// The verified cure of one weakness, for all the topics and groups that have it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Procedure {
    /// The text of the weakness's cause.
    pub weakness: String,
    pub subjects: BTreeSet<Subject>,
    /// Whether only double failures show the weakness.
    #[serde(rename = "severe")]
    pub is_severe: bool,
    pub prices: BTreeSet<String>,
    /// The other weaknesses whose cures were in place when this cure was verified.
    pub needs: BTreeSet<String>,
    /// The operations, sorted into a safe order.
    pub operations: Vec<Operation>,
    /// Operations that get no runbook step, because they would change values that the import only assumed.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub withheld: BTreeSet<Operation>,
}

/// The cluster as the scenario describes it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Present {
    pub brokers: Vec<u32>,
    /// The release of Kafka that the scenario follows.
    pub version: String,
    /// A broker's bandwidth in bytes per second, if the scenario gives it.
    pub nic: Option<u64>,
    /// Whether the scenario says where all replicas are. If not, `restartable` and `blocked` are empty.
    #[serde(rename = "placed")]
    pub is_placed: bool,
    /// Whether a replica is out of sync, or a disk is full.
    #[serde(rename = "degraded")]
    pub is_degraded: bool,
    /// Whether the import left something out, so that `restartable` may be inaccurate.
    #[serde(default, rename = "partial")]
    pub is_partial: bool,
    /// A sentence about the largest lags of the groups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backlog: Option<String>,
    /// The brokers that can be stopped now, one at a time, without reducing any partition's availability.
    pub restartable: Vec<u32>,
    /// The brokers that cannot be stopped now, each with the reason.
    pub blocked: Vec<(u32, String)>,
    pub strimzi: Option<Strimzi>,
    /// Whether a broker loses its logs with its pod or container.
    #[serde(default, rename = "ephemeral", skip_serializing_if = "std::ops::Not::not")]
    pub is_ephemeral: bool,
    /// The topics that the import made up.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub examples: BTreeSet<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub throttles: Vec<Throttle>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub imported: Option<Imported>,
}

/// A setting that throttles replication. Without a broker or a topic, it is the cluster's default.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Throttle {
    pub broker: Option<u32>,
    pub topic: Option<String>,
    pub setting: String,
    pub value: String,
}

/// The user's files, as `described.imported` names them.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Imported {
    pub folder: String,
    pub files: Vec<String>,
    pub profiles: Vec<String>,
    /// For each client, the file and the location in it that it was imported from.
    pub producers: BTreeMap<String, String>,
    pub consumers: BTreeMap<String, String>,
}

/// The Strimzi resources that define the cluster.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Strimzi {
    pub cluster: String,
    pub namespace: Option<String>,
    pub api_version: String,
    /// The `KafkaNodePool`s with the broker role.
    pub pools: Vec<String>,
    pub cruise_control: bool,
    /// The name of each topic's `KafkaTopic`.
    pub topics: BTreeMap<String, String>,
}

/// The clients whose library or settings the drill had to assume.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct AssumedClients {
    /// The producers that are simulated as Java clients because their library is unknown.
    pub producers: BTreeSet<String>,
    /// The libraries whose defaults were assumed for producers with a known library but unknown settings.
    pub producer_defaults: BTreeSet<String>,
    /// The groups whose consumers are simulated as Java clients because their library is unknown.
    pub groups: BTreeSet<String>,
}

/// A rerun of a failure with the defaults of another library for the assumed producers.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct WeakerDefaults {
    pub library: String,
    /// The number of records that those producers' topics lost. `None` if the trial had no verdict.
    pub lost: Option<u64>,
    pub folder: String,
}

/// The results of one failure's trial.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Row {
    /// The row's index among the planned rows.
    pub number: usize,
    pub kind: Kind,
    /// The part that fails, such as `broker 2`.
    pub target: String,
    pub load: Load,
    /// The trial's folder, relative to the drill's.
    pub folder: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<String>,
    /// The folder of the first rerun in which cures worked, or else of the last rerun.
    pub cured_folder: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_reruns: Vec<String>,
    /// Whether the baseline did not try this kind of failure. If so, the row does not fail the drill.
    #[serde(default, rename = "beyond_baseline", skip_serializing_if = "std::ops::Not::not")]
    pub is_beyond_baseline: bool,
    /// The reason that the trial is inconclusive, and so does not show that anything survives.
    pub inconclusive: Option<String>,
    pub cells: Vec<Cell>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub weaker_defaults: Vec<WeakerDefaults>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Load {
    /// The scenario's rates and keys.
    Full,
    /// A light load that reaches every partition. It shows losses and outages, but not the real lag.
    Probe,
}

/// The effect of a failure on one subject: a topic, a group or the cluster.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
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
    /// The results of the rerun with the cures of all causes, if they worked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cured: Option<Cured>,
    /// The folder of that rerun, if it differs from the row's `cured_folder`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cured_folder: Option<String>,
    /// Whether cures were tried, and did not work.
    #[serde(default, rename = "uncured", skip_serializing_if = "std::ops::Not::not")]
    pub is_uncured: bool,
    /// The causes of the record counts. The search for faulty settings starts from them.
    #[serde(default, skip_serializing_if = "Causes::is_empty")]
    pub counted_causes: Causes,
    /// The settings that the first trial implicates. Baselines compare them. Absent in files from before 0.12.0.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub weaknesses: BTreeSet<Suspect>,
    /// The settings in `weaknesses` without their owners, each with its worst grade.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub suspects: BTreeMap<String, u64>,
    /// Whether the harm depends on a client or a load that Trial made up.
    #[serde(default, rename = "assumed", skip_serializing_if = "std::ops::Not::not")]
    pub is_assumed: bool,
    /// Whether the baseline has the same harms.
    #[serde(rename = "known")]
    pub is_known: bool,
    /// If the cell was inferred: the topic or group that ran in its place, or the text `its described state`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inferred_from: Option<String>,
    /// The broker resource that ran out, such as `network`, if that explains the harm.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub saturated: Option<String>,
}

/// A setting that a trial implicates.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Suspect {
    /// The clients that have the setting. `None` if it belongs to the cell's subject or to the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    pub setting: String,
    /// The severity of the setting's value. Higher is worse.
    pub grade: u64,
}

/// A cell's figures. For a group, `lost`, `duplicated` and `reordered` count skipped, repeated and out-of-order
/// records. Times are in seconds.
#[derive(Clone, Copy, PartialEq, Debug, Default, Serialize, Deserialize)]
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

/// The kinds of harm, from mildest to worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Harm {
    /// The failover took longer than Kafka's default timeouts explain.
    SlowFailover,
    FallsBehind,
    /// Nothing is harmed yet, but the storage is ephemeral, nearly full or partly offline.
    AtRisk,
    /// A group's only member failed.
    NoStandby,
    /// The log has duplicated or reordered records, or a key is in several partitions.
    Disorder,
    FailedSends,
    /// A bound of the scenario was missed, or a check was violated.
    MissedBound,
    /// The subject was unavailable for longer than the timeouts explain.
    Outage,
    Loss,
}

/// A missed bound or a violated check.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Miss {
    pub name: String,
    pub evidence: String,
    /// Distinguishes several bounds on one measure, such as `lag(billing) below 50`. Absent in files from before
    /// 0.12.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bound: Option<String>,
    /// The actual number of records, if the bound is on a count.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub amount: Option<u64>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Cause {
    /// The setting or key at fault, with its owner if the subject can have several.
    pub setting: String,
    pub text: String,
    /// The cure. Present only if a rerun has shown that it works.
    pub cure: Option<String>,
    /// The cure's costs, other than latency.
    pub price: Option<String>,
    /// Advice for when no setting is a cure. No rerun has verified it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub advice: Option<String>,
    /// The other topic or group that has the weakness, if any. This cell's cures harmed that subject, so its weakness
    /// had to be cured too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub of: Option<Subject>,
    /// The source of the imported value, such as a line of a Compose file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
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
        if row.kind.is_severe() || row.is_beyond_baseline {
            false
        } else if self.has_baseline {
            cell.harm().is_some() && !cell.is_known
        } else {
            cell.is_red(row.kind)
        }
    }

    /// Records each single failure as a requirement. With a baseline, only new harms make it a miss.
    pub(crate) fn judge_failures(&mut self) {
        let mut failures = Requirements::default();
        for row in self.rows.iter().filter(|row| !row.kind.is_severe()) {
            let failure = Requirement::open(requirements::Kind::Failure, row.title());
            let failing = row.cells.iter().find(|cell| self.is_failing(row, cell));
            let is_red = row.cells.iter().any(|cell| cell.is_red(row.kind));
            failures.add(match (failing, &row.inconclusive) {
                (Some(cell), _) => failure.missed(format!("{} did not survive it", cell.subject.name())),
                (None, Some(reason)) if !row.is_beyond_baseline => failure.unknown(reason),
                (None, _) if row.is_beyond_baseline && is_red => {
                    failure.unknown("it does harm, and the baseline did not try it; store the baseline again")
                }
                (None, _) => failure.met(),
            });
        }
        for failure in failures.iter() {
            self.requirements.set(failure.clone());
        }
        if let Some(demands) = &self.demands {
            // Do not accept the baseline requirement here: `compare` decides that, since it needs the baseline.
            let mut accepted = demands.accepted.clone();
            accepted.remove(&requirements::Kind::Baseline.to_string());
            self.requirements.accept(&accepted);
        }
    }

    pub fn listing(&self) -> Listing {
        let mut requirements = self.requirements.clone();
        // In a shard, drop the requirements that nothing exercised, since another shard may exercise them.
        requirements.retain(|one| !one.is_idle || self.shard.is_none_or(|(_, shards)| shards == 1));
        Listing::of(requirements)
    }

    /// The reason that a row was inconclusive, or `None` if it was not, or if its failure is not required to be tested.
    pub(crate) fn doubt<'a>(&self, row: &'a Row) -> Option<&'a String> {
        let result = self.requirements.get(requirements::Kind::Failure, &row.title());
        let is_accepted = result.is_some_and(|result| result.status == Status::Accepted);
        let is_required = !row.kind.is_severe() && !row.is_beyond_baseline && !is_accepted;
        row.inconclusive.as_ref().filter(|_| is_required)
    }

    pub fn has_failed(&self) -> bool {
        self.cells().any(|(row, cell)| self.is_failing(row, cell))
    }

    pub fn is_inconclusive(&self) -> bool {
        self.missing_rows() > 0 || self.rows.iter().any(|row| self.doubt(row).is_some())
    }

    /// How many rows belong to shards that were not merged.
    pub(crate) fn missing_rows(&self) -> usize {
        match self.shard {
            Some(_) => 0,
            None => self.planned_rows.saturating_sub(self.rows.len()),
        }
    }
}

impl AssumedClients {
    pub(crate) fn is_empty(&self) -> bool {
        *self == AssumedClients::default()
    }
}

impl Present {
    fn is_unknown(&self) -> bool {
        self.brokers.is_empty()
    }
}

impl Row {
    pub(crate) fn new(kind: Kind, target: String, load: Load, folder: String) -> Row {
        Row {
            number: 0,
            kind,
            target,
            load,
            folder,
            digest: None,
            cured_folder: None,
            other_reruns: Vec::new(),
            is_beyond_baseline: false,
            inconclusive: None,
            cells: Vec::new(),
            weaker_defaults: Vec::new(),
        }
    }

    /// Whether the row had a trial. If not, its cells follow from the cluster's description alone.
    pub fn has_trial(&self) -> bool {
        !self.folder.is_empty()
    }

    /// The failure as a phrase, such as `broker 2 crashes`.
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
            cured_folder: None,
            is_uncured: false,
            counted_causes: Causes::default(),
            weaknesses: BTreeSet::new(),
            suspects: BTreeMap::new(),
            is_assumed: false,
            is_known: false,
            inferred_from: None,
            saturated: None,
        }
    }

    pub(crate) fn harm(&self) -> Option<Harm> {
        self.harms.last().copied()
    }

    pub(crate) fn has(&self, harm: Harm) -> bool {
        self.harms.contains(&harm)
    }

    /// Whether the cell missed a bound or check that may concern time, as opposed to a count of harmed records.
    pub(crate) fn has_missed_time(&self) -> bool {
        let is_of_harm = |miss: &Miss| Count::from_name(&miss.name).is_some_and(|count| count != Count::Remaining);
        self.has(Harm::MissedBound) && (self.missed.is_empty() || !self.missed.iter().all(is_of_harm))
    }

    /// Whether one of the `suspected` causes may explain `count`: it is among the counted causes, or none were counted.
    pub(crate) fn may_blame(&self, count: Count, suspected: &[record_counts::Cause]) -> bool {
        let mut found = self.counted_causes.of(count).peekable();
        found.peek().is_none() || found.any(|(cause, _)| suspected.contains(&cause))
    }

    /// Whether the subject did not survive. In `no-failure`, any harm counts except disorder, since not every key needs
    /// ordering.
    pub(crate) fn is_red(&self, kind: Kind) -> bool {
        let is_red = |harm: &Harm| *harm >= Harm::MissedBound || (kind == Kind::NoFailure && *harm != Harm::Disorder);
        self.harms.iter().any(is_red) || (kind == Kind::SurvivorLoad && self.saturated.is_some())
    }
}

impl Figures {
    /// Combines two sets of figures, taking the worse of each.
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
