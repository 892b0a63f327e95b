//! The details behind a verdict: why requests failed, how records were compressed, and what a run did not test.
//!
//! Everything here can be merged across trials and shards, in any order.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::checked::Checked;
use crate::figures::SeedFigures;
use crate::latency::{self, Latencies};
use crate::numbers::{counted, decimal, short, size, thousands};
use crate::permissions::Permissions;
use crate::record_counts::RecordCounts;
use crate::requirements::Requirements;

/// The message for a trial in which no guarantee to a client could have been violated.
pub const NO_CONTRACT: &str = "no send was promised anything, and nobody got a record";

/// The prefix of a note that repeats an entry of the scenario's `assumed`.
pub const ASSUMED: &str = "assumed: ";

/// Causes and figures that the table, the record and `--json` show beside the verdict.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Details {
    /// Potentially surprising facts about how the scenario was interpreted, such as values drawn per seed and defaults
    /// that differ from Kafka's.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// Sends that failed for certain.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub failed_sends: Errors,
    /// Sends that ended with an error but may have been stored.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub unknown_sends: Errors,
    /// Offset commits that ended with an error.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub failed_commits: Errors,
    /// The longest controlled shutdown of a broker or a controller, if it was slow.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slow_shutdown: Option<SlowShutdown>,
    /// Batch statistics for each topic that stored compressed batches.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub compression: BTreeMap<String, Batches>,
    /// The rules that reported the violations of each check, by the check's id.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub violated_rules: BTreeMap<String, BTreeSet<String>>,
    /// A description of the check whose finding failed the trial. Merging trials keeps the alphabetically first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_check: Option<String>,
    /// The known weaknesses of Kafka that explain findings, by name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub weaknesses: BTreeMap<String, WeaknessCount>,
    /// The permissions that the authorizer checked for each user.
    #[serde(skip_serializing_if = "Permissions::is_empty")]
    pub permissions: Permissions,
    /// The outputs that were compared. Absent without real programs or pipelines, and in older files.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checked: Option<Checked>,
    /// The scenario's requirements and their results. Absent in files from before 0.11.0.
    #[serde(skip_serializing_if = "Requirements::is_empty")]
    pub requirements: Requirements,
    /// What happened to the records of each topic and group.
    #[serde(rename = "record_counts", skip_serializing_if = "RecordCounts::is_empty")]
    pub account: RecordCounts,
    /// Throughput, peak lag and recovery times of each trial.
    #[serde(skip_serializing_if = "SeedFigures::is_empty")]
    pub figures: SeedFigures,
    /// The latencies from a send to a consumer, without the records that were sent during start-up.
    #[serde(skip_serializing_if = "Latencies::is_empty")]
    pub steady_latencies: Latencies,
    /// The brokers of each partition at the end of the trial, by topic. Filled only if the trial's timeline was
    /// requested.
    #[serde(skip)]
    pub replicas: BTreeMap<String, Vec<Vec<u32>>>,
}

/// How often a known weakness of Kafka occurred.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct WeaknessCount {
    /// The number of trials in which the weakness occurred.
    pub trials: u64,
    /// The section of the manual that explains the weakness.
    pub link: String,
}

/// A controlled shutdown that took far longer than a leadership handover needs. Ordered by duration.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct SlowShutdown {
    /// The time since the node was asked to stop, rounded.
    pub seconds: u64,
    /// The node's name, such as `broker 1`.
    pub node: String,
    /// False if the node was killed first, or the trial ended.
    #[serde(rename = "finished")]
    pub is_finished: bool,
}

impl SlowShutdown {
    /// The shutdown of a node, if it lasted for 10 s or more.
    pub fn of(node: &str, time: Duration, is_finished: bool) -> Option<SlowShutdown> {
        (time.as_secs() >= 10).then(|| SlowShutdown {
            seconds: time.as_secs_f64().round() as u64,
            node: node.to_owned(),
            is_finished,
        })
    }

    /// A sentence such as `the controlled shutdown of broker 1 took 300 s`.
    pub fn line(&self) -> String {
        let phrase = if self.is_finished {
            "took"
        } else {
            "was unfinished after"
        };
        format!(
            "the controlled shutdown of {} {phrase} {} s",
            self.node,
            thousands(self.seconds)
        )
    }
}

/// Errors by their name in Kafka, such as `INVALID_TIMESTAMP`.
pub type Errors = BTreeMap<String, ErrorCount>;

/// How often requests ended with one error.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ErrorCount {
    /// The number of failed records (for sends) or requests (for commits).
    pub count: u64,
    /// An explanation of the error.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
}

/// The record batches that the leaders of one topic appended.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Batches {
    /// The `compression.type` values that occur among the batches.
    pub codecs: BTreeSet<String>,
    pub batches: u64,
    /// The total number of records in the batches.
    pub records: u64,
    /// The total stored size, including batch headers.
    pub stored_bytes: u64,
    /// The number of records that producers were given to send to this topic.
    pub sent_records: u64,
    /// The total size of the keys and values of `sent_records`.
    pub sent_bytes: u64,
}

/// Gaps in what the trials of a scenario tested.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Coverage {
    pub faults_planned: u64,
    /// Faults that took effect.
    pub faults_fired: u64,
    /// The faults that took effect in no trial; `None` before the first trial.
    pub idle_faults: Option<BTreeSet<String>>,
    /// The number of trials that had faults, none of which took effect.
    pub undisturbed: u64,
    /// Limits that the scenario sets but nothing checks, each with its number of trials.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub unenforced: BTreeMap<String, u64>,
    /// The number of trials in which no client was given any guarantee.
    pub without_contract: u64,
    /// Warnings about consumers that received nothing, each with its number of trials.
    pub not_consumed: BTreeMap<String, u64>,
    /// Features that real clients requested but the cluster lacks, each with its number of trials.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub absent: BTreeMap<String, u64>,
    /// Reasons why `warm_start` stopped waiting for consumers, each with its number of trials.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub cold_starts: BTreeMap<String, u64>,
    /// Reasons why an operator's commands failed, each with its number of trials.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub failed_commands: BTreeMap<String, u64>,
    /// Warnings that inputs left a pipeline's main path or that rows disappeared from its sink, each with its number of
    /// trials.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub pipelines: BTreeMap<String, u64>,
}

impl Details {
    /// Merges in the details of other trials of the same scenario.
    pub fn merge(&mut self, other: Details) {
        for note in other.notes {
            if !self.notes.contains(&note) {
                self.notes.push(note);
            }
        }
        add_errors(&mut self.failed_sends, other.failed_sends);
        add_errors(&mut self.unknown_sends, other.unknown_sends);
        add_errors(&mut self.failed_commits, other.failed_commits);
        self.requirements.merge(other.requirements);
        self.account.merge(other.account);
        self.figures.merge(other.figures);
        latency::add(&mut self.steady_latencies, &other.steady_latencies);
        self.permissions.merge(other.permissions);
        if let Some(checked) = other.checked {
            self.checked.get_or_insert_default().merge(checked);
        }
        self.slow_shutdown = self.slow_shutdown.take().max(other.slow_shutdown);
        for (topic, batches) in other.compression {
            self.compression.entry(topic).or_default().merge(batches);
        }
        self.failed_check = self.failed_check.take().into_iter().chain(other.failed_check).min();
        for (check, rules) in other.violated_rules {
            self.violated_rules.entry(check).or_default().extend(rules);
        }
        for (name, count) in &other.weaknesses {
            self.count_weakness(name, &count.link, count.trials);
        }
    }

    /// Counts more trials in which a weakness of Kafka occurred.
    pub fn count_weakness(&mut self, name: &str, link: &str, trials: u64) {
        let count = self.weaknesses.entry(name.to_owned()).or_default();
        count.trials += trials;
        link.clone_into(&mut count.link);
    }

    /// The line beside the verdict that says what was compared.
    pub fn checked_line(&self) -> Option<String> {
        self.checked.as_ref().map(Checked::to_string)
    }

    /// The notes that repeat the scenario's `assumed`, which should be shown with every result.
    pub fn assumptions(&self) -> impl Iterator<Item = &String> {
        self.notes.iter().filter(|note| note.starts_with(ASSUMED))
    }

    /// One line for each weakness of Kafka.
    pub fn weakness_lines(&self) -> impl Iterator<Item = String> {
        self.weaknesses.iter().map(|(name, count)| {
            let trials = counted(count.trials, "trial");
            format!("Kafka's weakness {name} showed in {trials}: see {}", count.link)
        })
    }

    /// One line for each weakness of Kafka, slow shutdown, error, refused permission and compressed topic.
    pub fn lines(&self) -> Vec<String> {
        let kinds = [
            (&self.failed_sends, "send", "failed"),
            (&self.unknown_sends, "send", "with an unknown outcome"),
            (&self.failed_commits, "offset commit", "failed"),
        ];
        let errors = kinds.into_iter().flat_map(|(errors, what, how)| {
            errors.iter().map(move |(name, error)| {
                let cause = error.cause.as_ref().map(|cause| format!(" ({cause})"));
                format!(
                    "{} {how}: {name}{}",
                    counted(error.count, what),
                    cause.unwrap_or_default()
                )
            })
        });
        let compression = self.compression.iter().map(|(topic, batches)| batches.line(topic));
        self.weakness_lines()
            .chain(self.slow_shutdown.iter().map(SlowShutdown::line))
            .chain(errors)
            .chain(self.permissions.refusal_lines())
            .chain(compression)
            .collect()
    }
}

fn add_errors(errors: &mut Errors, other: Errors) {
    for (name, error) in other {
        let known = errors.entry(name).or_default();
        known.count += error.count;
        known.cause = known.cause.take().or(error.cause);
    }
}

/// Formats a count with its error names, as in `12 failed (A, B)`. `None` if `count` is zero.
pub(crate) fn with_errors(count: u64, how: &str, errors: &Errors) -> Option<String> {
    let names: Vec<&str> = errors.keys().map(String::as_str).collect();
    match (count, names.is_empty()) {
        (0, _) => None,
        (_, true) => Some(format!("{} {how}", short(count))),
        (_, false) => Some(format!("{} {how} ({})", short(count), names.join(", "))),
    }
}

impl Batches {
    fn merge(&mut self, other: Batches) {
        self.codecs.extend(other.codecs);
        self.batches += other.batches;
        self.records += other.records;
        self.stored_bytes += other.stored_bytes;
        self.sent_records += other.sent_records;
        self.sent_bytes += other.sent_bytes;
    }

    /// The mean stored size of a record over the mean size of its key and value. Above 1, a batch's overhead exceeds
    /// what compression saves.
    pub fn ratio(&self) -> Option<f64> {
        let stored = self.stored_bytes as f64 / self.records as f64;
        let sent = self.sent_bytes as f64 / self.sent_records as f64;
        Some(stored / sent).filter(|ratio| ratio.is_finite())
    }

    /// A line with the topic's codecs, records and bytes per batch, and compression ratio.
    pub(crate) fn line(&self, topic: &str) -> String {
        let codecs: Vec<&str> = self.codecs.iter().map(String::as_str).collect();
        let batches = self.batches.max(1);
        let ratio = self.ratio().map(|ratio| {
            let percent = decimal((ratio * 1e3).round() / 10.0);
            format!(", stored at {percent} % of the size of keys and values")
        });
        format!(
            "compression of {topic} ({}): {:.1} records and {} per batch{}",
            codecs.join(", "),
            self.records as f64 / batches as f64,
            size(self.stored_bytes / batches),
            ratio.unwrap_or_default()
        )
    }
}

impl Coverage {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Coverage::default()
    }

    /// Merges in the coverage of other trials of the same scenario.
    pub fn merge(&mut self, other: Coverage) {
        self.faults_planned += other.faults_planned;
        self.faults_fired += other.faults_fired;
        self.idle_faults = match (self.idle_faults.take(), other.idle_faults) {
            (Some(mine), Some(theirs)) => Some(&mine & &theirs),
            (mine, theirs) => mine.or(theirs),
        };
        self.without_contract += other.without_contract;
        self.undisturbed += other.undisturbed;
        for (sentence, trials) in other.unenforced {
            *self.unenforced.entry(sentence).or_default() += trials;
        }
        for (sentence, trials) in other.absent {
            *self.absent.entry(sentence).or_default() += trials;
        }
        for (sentence, trials) in other.cold_starts {
            *self.cold_starts.entry(sentence).or_default() += trials;
        }
        for (sentence, trials) in other.pipelines {
            *self.pipelines.entry(sentence).or_default() += trials;
        }
        for (sentence, trials) in other.failed_commands {
            *self.failed_commands.entry(sentence).or_default() += trials;
        }
        for (sentence, trials) in other.not_consumed {
            *self.not_consumed.entry(sentence).or_default() += trials;
        }
    }

    /// Warnings, one sentence each, that a passing verdict over these `trials` proves less than it appears to.
    /// Unchecked requirements are not included.
    pub fn warnings(&self, trials: u64) -> Vec<String> {
        let is_vacuous = trials > 0 && self.without_contract == trials;
        let contract = is_vacuous.then(|| format!("{NO_CONTRACT}: no check of what clients rely on could fail"));
        let undisturbed = (self.undisturbed > 0 && self.faults_fired > 0).then(|| {
            format!(
                "no fault took effect in {} of {}",
                thousands(self.undisturbed),
                counted(trials, "trial")
            )
        });
        let others = self
            .absent
            .iter()
            .chain(&self.cold_starts)
            .chain(&self.failed_commands)
            .chain(&self.pipelines)
            .chain(&self.not_consumed)
            .map(|(sentence, &count)| match count == trials {
                true => sentence.clone(),
                false => format!("{sentence} (in {} of {})", thousands(count), counted(trials, "trial")),
            });
        undisturbed.into_iter().chain(contract).chain(others).collect()
    }

    pub(crate) fn faults(&self) -> Option<String> {
        const NAMED: usize = 5;
        if self.faults_planned > 0 && self.faults_fired == 0 {
            let planned = counted(self.faults_planned, "planned fault");
            return Some(format!("none of {planned} ever took effect"));
        }
        let idle: Vec<&str> = self.idle_faults.iter().flatten().map(String::as_str).collect();
        let (named, others) = idle.split_at(idle.len().min(NAMED));
        let more = match others.len() {
            0 => String::new(),
            count => format!(", and {} more", thousands(count as u64)),
        };
        (!idle.is_empty()).then(|| format!("took effect in no trial: {}{more}", named.join(", ")))
    }
}
