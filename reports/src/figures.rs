//! What an operator asks of every trial: throughput, peak lag, and the time from each fault to recovery.
//!
//! [`Figures`] are those of one trial. [`SeedFigures`] keeps them by seed in [`Details`](crate::details::Details), and
//! so in outcomes, records and summaries.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::account::Anomalies;
use crate::latency::{Distribution, Span};
use crate::numbers::{counted, is_zero, rounded, wait};

/// The figures of one trial. Times are simulated seconds.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Figures {
    /// The trial's seed.
    pub seed: u64,
    /// The version of the definitions by which the figures were computed: [`Figures::DEFINITIONS`], or 0 before 0.12.0.
    pub definitions: u32,
    /// When the last group had started up. Peak lag leaves out the start-up of each.
    pub from: f64,
    /// Records that became committed per second, until the load ended; absent if the trial committed none.
    pub throughput: Option<f64>,
    /// Records that were processed per second in the same period, without repeats, retries, dead letters, aborted
    /// records and the later stages of a pipeline. In a topic
    /// that nobody reads, committed records count. Absent in older files.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub useful_throughput: Option<f64>,
    /// The highest lag of any group, summed over its partitions; absent if nobody consumed.
    pub peak_lag: Option<u64>,
    /// The group, or the plain consumers, that had this lag.
    pub peak_lag_group: Option<String>,
    /// When they had it.
    pub peak_lag_at: Option<f64>,
    /// The lag with which each group, or plain consumers, began whose `start` is late. Peak lag leaves it out.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub starting_lags: BTreeMap<String, u64>,
    /// The topics that each simulated group reads, by which a baseline tells a renamed group from another one.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub inputs: BTreeMap<String, BTreeSet<String>>,
    /// One for each fault, in the order in which they began.
    pub recoveries: Vec<Recovery>,
    /// The records that were lost, duplicated and so on.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub anomalies: Anomalies,
    /// The records that were dead-lettered, aborted or remaining, in the same form. Absent before 0.11.0.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub other_counts: Anomalies,
    /// Whether a call of a service could take effect although it failed. Before 0.12.0, `repeated` left those out.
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
    /// The 99th percentile of each latency. Those that end in a consumer leave out start-up.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub p99_ms: BTreeMap<Span, f64>,
    /// The measures that have a value, by their names in the summary.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub measures: BTreeMap<String, MeasureValue>,
    /// The figures of each group by its id, and of plain consumers by their name. Absent before 0.11.0.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub groups: BTreeMap<String, GroupFigures>,
    /// The figures of each topic that records were sent to. Absent before 0.11.0.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub topics: BTreeMap<String, TopicFigures>,
    /// The publish latency of each entry of `[[producers]]`, and of workers that write. Absent before 0.13.0.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub producers: BTreeMap<String, Percentiles>,
}

/// The figures of one group, or of plain consumers.
#[derive(Clone, Copy, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct GroupFigures {
    /// The distinct records that it processed per second, in the period of the trial's throughput.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub throughput: Option<f64>,
    /// The highest lag after start-up; absent if the group never had a partition.
    pub peak_lag: Option<u64>,
    /// The longest recovery of its records, of the sends to its topics and of the groups that feed it, in seconds; absent without faults.
    pub recovery: Option<f64>,
    /// If false, `recovery` is a lower bound.
    pub is_recovered: bool,
    /// Whether it cannot keep up with the load even while no fault holds.
    pub is_overloaded: bool,
    /// From when its records were due until it had processed them, or polled them if that is all that is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delay: Option<Percentiles>,
}

/// A time in milliseconds, over the whole trial. A fault can hide a change from the 99th percentile, but not from the
/// median.
#[derive(Clone, Copy, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Percentiles {
    /// The median.
    pub p50_ms: f64,
    /// The 99th percentile.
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
    /// The longest time, in seconds, for which sends waited or failed while one of its partitions took no write.
    /// Absent in a trial that is judged from the wire, which does not show waiting sends.
    pub longest_outage: Option<f64>,
    /// From a send until its acknowledgement.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub publish: Option<Percentiles>,
}

/// A measure in one trial, for the comparison with a baseline.
#[derive(Clone, Copy, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct MeasureValue {
    /// In the measure's unit.
    pub value: f64,
    /// Whether a higher value is the better one; absent if neither is.
    pub is_higher_better: Option<bool>,
    /// Whether it measures a lag, in records or in time.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub is_lag: bool,
    /// The [`Figures::definitions`] with which its meaning last changed.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub definition: u32,
}

/// How long clients took to recover from a fault.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Recovery {
    /// What it was: `kill broker 2`.
    pub fault: String,
    /// When it began.
    pub at: f64,
    /// From then until records were on time again; 0 if none was late.
    pub seconds: f64,
    /// If false, the load or the trial ended first, and `seconds` is a lower bound.
    #[serde(rename = "recovered")]
    pub is_recovered: bool,
    /// Why `seconds` is only a lower bound; absent in older files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unfinished: Option<Unfinished>,
    /// Its entry of `[[faults]]`, by a name that is the same in every seed: `kill leader of orders/0`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entry: Option<String>,
    /// If there are several groups, the seconds of each that had late records.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub groups: BTreeMap<String, f64>,
}

/// Why a recovery was not seen to its end under load.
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

/// One of the headline figures.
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

// Neither a trial nor JSON yields NaN.
impl Eq for SeedFigures {}

/// A figure over the seeds that have it.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Spread {
    /// The median.
    pub median: f64,
    /// The smallest value.
    pub min: f64,
    /// The largest value.
    pub max: f64,
    /// The lowest seed with the worst value.
    pub worst_seed: u64,
}

impl Figure {
    /// All of them, in the order in which they are shown.
    pub const ALL: [Figure; 3] = [Figure::Throughput, Figure::PeakLag, Figure::Recovery];

    /// Its name in tables.
    pub fn name(self) -> &'static str {
        match self {
            Figure::Throughput => "throughput",
            Figure::PeakLag => "peak lag",
            Figure::Recovery => "recovery",
        }
    }

    /// Its unit.
    pub fn unit(self) -> &'static str {
        match self {
            Figure::Throughput => "records/s",
            Figure::PeakLag => "records",
            Figure::Recovery => "s",
        }
    }

    /// Whether a higher value is the better one.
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
    /// Rises whenever the same trial may give another figure, so that a baseline's values are not compared with it.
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
    /// The recovery from `fault`, which began at `at`.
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
        // A backlog drains more slowly under load, so allow twice the time that was seen.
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

    /// The figures of each trial.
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

    /// `throughput 29.8/s · peak lag 247 · recovery 13.5 s`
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

    /// A line for each fault of the trial with the longest recovery, unless the headline says it all, and one with
    /// advice if a recovery is unfinished.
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

    /// Adds other trials of the same scenario.
    pub fn merge(&mut self, other: SeedFigures) {
        for trial in other.0 {
            if let Err(index) = self.0.binary_search_by_key(&trial.seed, |known| known.seed) {
                self.0.insert(index, trial);
            }
        }
        self.0.truncate(SeedFigures::SEEDS);
    }
}
