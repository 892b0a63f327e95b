//! The key figures of a trial: throughput, peak lag, and the time from each fault to recovery.
//!
//! [`Figures`] holds the figures of one trial. [`SeedFigures`] collects them by seed in
//! [`Details`](crate::details::Details), which is part of outcomes, records and summaries.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::latency::{Distribution, Span};
use crate::numbers::{counted, is_zero, rounded, wait};
use crate::record_counts::Anomalies;

/// The figures of one trial. Times are simulated seconds.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Figures {
    pub seed: u64,
    /// The version of the definitions by which the figures were computed: [`Figures::DEFINITIONS`], or 0 before 0.12.0.
    pub definitions: u32,
    /// The time at which the last group finished starting up. Peak lag excludes each group's start-up.
    pub from: f64,
    /// Records that became committed per second, until the load ended; absent if the trial committed none.
    pub throughput: Option<f64>,
    /// Records processed per second over the same period as `throughput`, excluding repeats, retries, dead letters,
    /// aborted records and the later stages of a pipeline. For a topic that nobody reads, committed records count
    /// instead. Absent in older files.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub useful_throughput: Option<f64>,
    /// The highest lag of any group, summed over its partitions; absent if nobody consumed.
    pub peak_lag: Option<u64>,
    /// The group, or the standalone consumers, that had the peak lag.
    pub peak_lag_group: Option<String>,
    /// The time of the peak lag.
    pub peak_lag_at: Option<f64>,
    /// The initial lag of each group (or standalone consumers) that has a late `start`. Peak lag excludes this backlog.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub starting_lags: BTreeMap<String, u64>,
    /// The topics that each simulated group reads. A baseline comparison uses them to recognise a renamed group.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub inputs: BTreeMap<String, BTreeSet<String>>,
    /// The recovery from each fault, ordered by the fault's start.
    pub recoveries: Vec<Recovery>,
    /// The records that were lost, duplicated and so on.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub anomalies: Anomalies,
    /// The records that were dead-lettered, aborted or left remaining. Absent before 0.11.0.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub other_counts: Anomalies,
    /// Whether a call to a simulated service could fail and still take effect. Files from before 0.12.0 exclude such
    /// calls from the `repeated` count.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub has_ambiguous_calls: bool,
    /// Whether a producer or a worker has an `abort_rate`.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub aborts_at_random: bool,
    /// The longest time without writes in any topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub longest_outage: Option<f64>,
    /// How often groups rebalanced after they had formed.
    pub rebalances: u64,
    /// The 99th percentile of each latency. Latencies that end at a consumer exclude start-up.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub p99_ms: BTreeMap<Span, f64>,
    /// The measures that have a value, by their names in the summary.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub measures: BTreeMap<String, MeasureValue>,
    /// The figures of each group, keyed by group id, and of standalone consumers, keyed by name. Absent before 0.11.0.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub groups: BTreeMap<String, GroupFigures>,
    /// The figures of each topic that records were sent to. Absent before 0.11.0.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub topics: BTreeMap<String, TopicFigures>,
    /// The publish latency of each entry of `[[producers]]`, and of workers that write. Absent before 0.13.0.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub producers: BTreeMap<String, Percentiles>,
}

/// The figures of one group, or of standalone consumers.
#[derive(Clone, Copy, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct GroupFigures {
    /// Distinct records processed per second, over the same period as the trial's throughput.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub throughput: Option<f64>,
    /// The highest lag after start-up; absent if the group never had a partition.
    pub peak_lag: Option<u64>,
    /// The longest recovery in seconds, across the group's records, the sends to its topics, and the upstream groups
    /// that feed it. Absent without faults.
    pub recovery: Option<f64>,
    /// If false, `recovery` is a lower bound.
    pub is_recovered: bool,
    /// Whether the group cannot keep up with the load even while no fault is active.
    pub is_overloaded: bool,
    /// The time from a record's scheduled send until the group processed it, or polled it if processing is not timed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delay: Option<Percentiles>,
}

/// The median and p99 of a duration over the whole trial, in milliseconds. A fault can mask a change in the p99, but
/// not in the median.
#[derive(Clone, Copy, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Percentiles {
    pub p50_ms: f64,
    pub p99_ms: f64,
}

impl From<&Distribution> for Percentiles {
    fn from(distribution: &Distribution) -> Percentiles {
        Percentiles {
            p50_ms: distribution.quantile(0.5),
            p99_ms: distribution.quantile(0.99),
        }
    }
}

/// The figures of one topic.
#[derive(Clone, Copy, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TopicFigures {
    /// The longest time, in seconds, for which sends waited or failed while one of the topic's partitions accepted no
    /// writes. Absent if the trial is judged from wire traffic, which does not show waiting sends.
    pub longest_outage: Option<f64>,
    /// The latency from a send to its acknowledgement.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub publish: Option<Percentiles>,
}

/// The value of a measure in one trial, stored for baseline comparisons.
#[derive(Clone, Copy, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct MeasureValue {
    /// In the measure's unit.
    pub value: f64,
    /// Whether higher values are better. Absent if neither direction is better.
    pub is_higher_better: Option<bool>,
    /// Whether the measure is a lag, in records or in time.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub is_lag: bool,
    /// The [`Figures::definitions`] version in which the measure's meaning last changed.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub definition: u32,
}

/// How long clients took to recover from a fault.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Recovery {
    /// A description of the fault, such as `kill broker 2`.
    pub fault: String,
    /// The time at which the fault began.
    pub at: f64,
    /// The time from the fault's start until records were on time again. 0 if no record was late.
    pub seconds: f64,
    /// If false, the load or the trial ended first, and `seconds` is a lower bound.
    #[serde(rename = "recovered")]
    pub is_recovered: bool,
    /// Why `seconds` is only a lower bound; absent in older files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unfinished: Option<Unfinished>,
    /// The fault's `[[faults]]` entry, under a name that is the same for every seed, such as `kill leader of orders/0`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entry: Option<String>,
    /// The recovery time in seconds of each group that had late records. Filled only if there are several groups.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub groups: BTreeMap<String, f64>,
}

/// Why a trial could not measure a complete recovery under load.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Unfinished {
    /// The scenario's `duration` was over.
    LoadEnded,
    /// The producers had reached their `stop`.
    ProducersStopped,
    /// The fault lasted for as long as the load.
    FaultLasted,
    /// A limit ended the trial.
    CutOff,
    /// A group falls behind even without the fault.
    Overloaded,
    /// The nemesis injected faults for as long as the load lasted.
    NemesisLasted,
    /// Records became late when the load rose, which may have happened without the fault too.
    LoadRose,
    /// Records were already late when the fault began, and did not become much later.
    AlreadyLate,
    /// Records became late when an autoscaler removed members, which it may have done without the fault too.
    ScaledIn,
    /// Records were late for a long time well after the fault had ended, and nothing else explains that.
    LateAfterwards,
}

/// A headline figure.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Figure {
    /// [`Figures::useful_throughput`], or [`Figures::throughput`] in older files.
    Throughput,
    /// [`Figures::peak_lag`]
    PeakLag,
    /// The longest of [`Figures::recoveries`].
    Recovery,
}

/// The figures of a scenario's trials, by ascending seed. Only the lowest [`SeedFigures::SEEDS`] are kept.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SeedFigures(Vec<Figures>);

// `Eq` holds because neither a trial nor JSON can produce NaN.
impl Eq for SeedFigures {}

/// The median and range of a figure across the seeds that have it.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Spread {
    pub median: f64,
    pub min: f64,
    pub max: f64,
    /// The lowest seed with the worst value.
    pub worst_seed: u64,
}

impl Figure {
    /// All figures, in display order.
    pub const ALL: [Figure; 3] = [Figure::Throughput, Figure::PeakLag, Figure::Recovery];

    /// The figure's name in tables.
    pub fn name(self) -> &'static str {
        match self {
            Figure::Throughput => "throughput",
            Figure::PeakLag => "peak lag",
            Figure::Recovery => "recovery",
        }
    }

    pub fn is_higher_better(self) -> bool {
        self == Figure::Throughput
    }

    /// A value with a short unit: `29.8/s`, `1,204`, `13.5 s`, `2.5 h`.
    pub fn show(self, value: f64) -> String {
        let number = rounded(value);
        match self {
            Figure::Throughput => format!("{number}/s"),
            Figure::PeakLag => number,
            Figure::Recovery => wait(value),
        }
    }
}

impl Figures {
    /// The version of the figures' definitions. Increment it whenever the same trial could yield a different figure, so
    /// that values from an older baseline are not compared with new ones.
    pub const DEFINITIONS: u32 = 2;

    /// The value of a figure, if the trial has it.
    pub fn get(&self, figure: Figure) -> Option<f64> {
        match figure {
            Figure::Throughput => self.useful_throughput.or(self.throughput),
            Figure::PeakLag => self.peak_lag.map(|records| records as f64),
            Figure::Recovery => self.recoveries.iter().map(|it| it.seconds).reduce(f64::max),
        }
    }

    /// Whether clients recovered from every fault. If not, [`Figure::Recovery`] is a lower bound.
    pub fn is_recovered(&self) -> bool {
        self.recoveries.iter().all(|recovery| recovery.is_recovered)
    }
}

impl Recovery {
    pub fn new(fault: &str, at: f64, seconds: f64, is_recovered: bool) -> Recovery {
        Recovery {
            fault: fault.to_owned(),
            at,
            seconds,
            is_recovered,
            ..Recovery::default()
        }
    }

    /// Why the recovery is unfinished, and what to change in the scenario to see all of it.
    pub fn advice(&self) -> Option<String> {
        if self.is_recovered {
            return None;
        }
        // Suggest a `duration` that allows twice the recovery time seen, since a backlog drains slower under load.
        let enough = ((self.at + 2.0 * self.seconds) / 10.0).ceil() * 10.0 + 10.0;
        Some(match self.unfinished.unwrap_or(Unfinished::LoadEnded) {
            Unfinished::LoadEnded => format!("the load ended first, so raise `duration` (try \"{enough}s\")"),
            Unfinished::ProducersStopped => {
                format!(
                    "the producers or readers stopped first, so raise their `stop` (try \"{enough}s\"), or extend a `schedule`"
                )
            }
            Unfinished::FaultLasted => format!(
                "the fault lasted until the load ended, so give it a `for` that ends well before `duration` \
                 (try a `duration` of \"{enough}s\")"
            ),
            Unfinished::NemesisLasted => {
                let stop = ((self.at + self.seconds) / 10.0).ceil() * 10.0;
                format!(
                    "the nemesis ran until the load ended, so stop it earlier (try `--set nemesis.stop={stop}s --set \
                     duration={}s`)",
                    enough.max(stop + 50.0)
                )
            }
            Unfinished::LoadRose => {
                "records became late when the load rose, so move that change away from the fault".to_owned()
            }
            Unfinished::AlreadyLate => {
                "records were already late when the fault began, so let that backlog drain first".to_owned()
            }
            Unfinished::ScaledIn => {
                "records became late when the autoscaler removed members, so set `minReplicaCount` to the `count`"
                    .to_owned()
            }
            Unfinished::LateAfterwards => {
                "records became late long after the fault had ended, so check whether they do without it".to_owned()
            }
            Unfinished::CutOff => "a limit ended the trial first, so raise that limit".to_owned(),
            Unfinished::Overloaded => {
                "a group cannot keep up with the load even without faults, so add members".to_owned()
            }
        })
    }
}

impl From<Figures> for SeedFigures {
    fn from(figures: Figures) -> SeedFigures {
        SeedFigures(vec![figures])
    }
}

impl SeedFigures {
    /// How many seeds are kept, so that a sweep's memory does not grow with its length.
    pub const SEEDS: usize = 1_000;

    /// Whether no trial has figures, as in hunts and in older files.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn trials(&self) -> &[Figures] {
        &self.0
    }

    /// Each seed that has this figure, with its value.
    pub fn values(&self, figure: Figure) -> impl Iterator<Item = (u64, f64)> {
        let trials = self.0.iter();
        trials.filter_map(move |trial| Some((trial.seed, trial.get(figure)?)))
    }

    /// Median and range of a figure, if any seed has it.
    pub fn spread(&self, figure: Figure) -> Option<Spread> {
        let mut values: Vec<f64> = self.values(figure).map(|(_, value)| value).collect();
        values.sort_by(f64::total_cmp);
        let min = *values.first()?;
        let max = *values.last()?;
        let worst = if figure.is_higher_better() { min } else { max };
        let (worst_seed, _) = self.values(figure).find(|(_, value)| value.total_cmp(&worst).is_eq())?;
        Some(Spread {
            median: values[(values.len() - 1) / 2].midpoint(values[values.len() / 2]),
            min,
            max,
            worst_seed,
        })
    }

    /// A figure's median, with its range if seeds differ: `247 (205 to 419)`.
    pub fn text(&self, figure: Figure) -> Option<String> {
        let spread = self.spread(figure)?;
        let [median, min, max] = [spread.median, spread.min, spread.max].map(|value| figure.show(value));
        let text = if min == max {
            median
        } else {
            format!("{median} ({min} to {max})")
        };
        let unrecovered = self.0.iter().filter(|trial| !trial.is_recovered()).count();
        Some(if figure != Figure::Recovery || unrecovered == 0 {
            text
        } else if unrecovered == self.0.len() {
            format!("at least {text}")
        } else {
            format!("{text}, unfinished in {}", counted(unrecovered as u64, "trial"))
        })
    }

    /// A one-line summary, such as `throughput 29.8/s · peak lag 247 · recovery 13.5 s`.
    pub fn headline(&self) -> Option<String> {
        let part = |figure: Figure| Some(format!("{} {}", figure.name(), self.text(figure)?));
        let mut parts: Vec<String> = Figure::ALL.into_iter().filter_map(part).collect();
        let starting_lags = self.0.iter().flat_map(|trial| &trial.starting_lags);
        if let Some((name, records)) = starting_lags.max_by_key(|(_, records)| **records) {
            let bound = if self.0.len() > 1 { "up to " } else { "" };
            parts.push(format!("{name} started {bound}{} behind", counted(*records, "record")));
        }
        let scope =
            (self.0.len() == SeedFigures::SEEDS).then(|| format!("first {}: ", counted(self.0.len() as u64, "seed")));
        (!parts.is_empty()).then(|| scope.unwrap_or_default() + &parts.join(" · "))
    }

    /// The [advice](Recovery::advice) for the longest unfinished recovery, if there is one.
    pub fn recovery_advice(&self) -> Option<String> {
        let recoveries = self.0.iter().flat_map(|trial| &trial.recoveries);
        let unfinished = recoveries.filter(|recovery| !recovery.is_recovered);
        unfinished.max_by(|a, b| a.seconds.total_cmp(&b.seconds))?.advice()
    }

    /// A line for each fault of the trial with the longest recovery, if it had several faults, and a line of advice if
    /// any recovery is unfinished.
    pub fn recovery_lines(&self) -> Vec<String> {
        let mut lines = self.fault_lines();
        if let Some(advice) = self.recovery_advice() {
            lines.push(format!("  recovery is a lower bound: {advice}"));
        }
        lines
    }

    fn fault_lines(&self) -> Vec<String> {
        const LISTED: usize = 8;
        let worst_seed = self.spread(Figure::Recovery).map(|spread| spread.worst_seed);
        let worst = self.0.iter().find(|trial| Some(trial.seed) == worst_seed);
        let Some(Figures { seed, recoveries, .. }) = worst.filter(|trial| trial.recoveries.len() > 1) else {
            return Vec::new();
        };
        let lines = recoveries.iter().take(LISTED).map(|recovery| {
            let how = if recovery.is_recovered {
                "recovered"
            } else {
                "recovered no sooner than"
            };
            let [took, at] = [recovery.seconds, recovery.at].map(|seconds| Figure::Recovery.show(seconds));
            format!("  seed {seed}: {how} {took} after {} at {at}", recovery.fault)
        });
        let more = (recoveries.len() > LISTED).then(|| format!("  and {} more in the JSON", recoveries.len() - LISTED));
        lines.chain(more).collect()
    }

    /// Merges in the figures of other trials of the same scenario.
    pub fn merge(&mut self, other: SeedFigures) {
        for trial in other.0 {
            if let Err(index) = self.0.binary_search_by_key(&trial.seed, |known| known.seed) {
                self.0.insert(index, trial);
            }
        }
        self.0.truncate(SeedFigures::SEEDS);
    }
}
