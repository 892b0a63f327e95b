//! Derives throughput, peak lag, outages and recovery times from a trial's exact values. `docs/figures.md` defines them.
//!
//! Baselines, such as a normal lag, are taken from periods that do not depend on when the trial ends.

mod lateness;
mod overload;
mod recovery;
mod rescaling;
mod start_up;
mod sticky;

use std::collections::BTreeMap;

use reports::figures::{Figures, Percentiles, Recovery, TopicFigures};
use reports::latency::{Distribution, Span};
use sim_events::history::SimTime;
use sim_scenario::scenario::measures::Quantity;

use super::curve::Curve;
use super::exact::{Consumption, Exact};
use super::steps::{Steps, from_seconds};
use super::{Series, rounded};

/// A finished trial, with the times that all its figures refer to.
struct Trial<'a> {
    series: &'a Series,
    exact: &'a Exact,
    /// When load and faults ended.
    load_end: SimTime,
    /// When the first fault began, or else `load_end`.
    calm_end: SimTime,
}

/// The lag of a group, or of plain consumers.
struct Lag<'a> {
    name: &'a str,
    records: &'a Steps,
    consumption: Option<&'a Consumption>,
    stride: i64,
    /// When the group's first members had their partitions.
    joined: SimTime,
    /// When the group's start-up ended.
    started: SimTime,
    is_overloaded: bool,
}

impl Series {
    /// The figures of the trial with this seed.
    pub fn figures(&self, seed: u64) -> Figures {
        let exact = self.exact();
        let trial = Trial::new(self, &exact);
        let mut figures = Figures {
            seed,
            definitions: Figures::DEFINITIONS,
            ..Figures::default()
        };
        trial.add_throughput(&mut figures);
        trial.add_groups(&mut figures);
        trial.add_topics(&mut figures);
        trial.add_latencies(&mut figures);
        for group in &self.groups {
            figures.rebalances += group.totals.rebalances.saturating_sub(group.forming_epochs() as u64);
        }
        figures
    }

    /// A reader's recovery from each fault. `None` if the reader never appeared.
    pub(super) fn recoveries_of(&self, name: &str) -> Option<Vec<Recovery>> {
        let exact = self.exact();
        exact.get(Quantity::Lag, name)?;
        Some(Trial::new(self, &exact).recoveries_of(name))
    }

    /// Whether a reader cannot keep up with its load, even without faults.
    pub(super) fn is_overloaded(&self, name: &str) -> bool {
        let exact = self.exact();
        Trial::new(self, &exact).lag(name).is_some_and(|lag| lag.is_overloaded)
    }

    /// The recoveries of all readers and topics.
    pub(super) fn all_recoveries(&self) -> Vec<Recovery> {
        Trial::new(self, &self.exact()).all_recoveries()
    }

    /// The upstream groups whose outputs reach this reader. With `only_one_to_one`, only groups that write one output
    /// per input.
    pub(crate) fn earlier_stages(&self, name: &str, only_one_to_one: bool) -> Vec<String> {
        let exact = self.exact();
        let trial = Trial::new(self, &exact);
        trial
            .upstream_groups(name, only_one_to_one)
            .iter()
            .map(ToString::to_string)
            .collect()
    }

    /// The topics whose records are timed for a reader.
    pub(crate) fn timed_topics(&self, name: &str) -> Vec<String> {
        let exact = self.exact();
        let reader = exact.records.readers.get(name);
        reader
            .into_iter()
            .flat_map(|reader| reader.delays.keys().cloned())
            .collect()
    }

    /// The reason why the wire may hide producers' waits after these faults, if there is one.
    pub(super) fn hidden_outage(&self, recoveries: &[Recovery]) -> Option<&'static str> {
        if !self.conditions.is_from_wire {
            return None;
        }
        let exact = self.exact();
        let in_effect = SimTime(from_seconds(recoveries.last()?.at).0 + exact.interval);
        if exact
            .each(Quantity::Committed)
            .all(|(_, total)| total.last_changed() <= in_effect)
        {
            return Some(
                "nothing was committed after the fault, and the wire does not show whether sends were waiting",
            );
        }
        let is_untimed = self.times.is_from_request(Quantity::PublishLatency, None);
        is_untimed.then_some("the records' timestamps do not show how long sends waited in their producer")
    }
}

impl<'a> Trial<'a> {
    fn new(series: &'a Series, exact: &'a Exact) -> Trial<'a> {
        let load_end = series.healed_at.map_or(exact.end, from_seconds);
        let first_fault = series.conditions.faults.first();
        let calm_end = first_fault.map_or(load_end, |fault| from_seconds(fault.from));
        Trial {
            series,
            exact,
            load_end,
            calm_end,
        }
    }

    /// Adds the throughput, measured over whole intervals from the first send after the warm-up until the load ended.
    fn add_throughput(&self, figures: &mut Figures) {
        let interval = self.exact.interval;
        let first_send = self.exact.first_rise(Quantity::Sent).unwrap_or_default();
        let start = first_send
            .0
            .saturating_sub(1)
            .max(from_seconds(self.series.conditions.warm_up).0);
        let from = SimTime(start - start % interval);
        let until = SimTime(self.load_end.0.next_multiple_of(interval));
        figures.from = from.seconds();
        if until <= from || self.exact.first_rise(Quantity::Committed).is_none() {
            return;
        }
        let rate = |total: &Steps| total.growth(from, until) as f64 / until.since(from).as_secs_f64();
        let committed = self.exact.each(Quantity::Committed).map(|(_, total)| rate(total));
        figures.throughput = Some(rounded(committed.sum()));
        if !self.exact.sends.is_empty() {
            let mut useful = 0.0;
            for (total, weight) in &self.exact.useful {
                useful += rate(total) * weight;
            }
            figures.useful_throughput = Some(rounded(useful));
            for (name, consumption) in &self.exact.readers {
                let group = figures.groups.entry(name.clone()).or_default();
                group.throughput = Some(rounded(
                    consumption.useful.iter().fold(0.0, |sum, total| sum + rate(total)),
                ));
            }
        }
    }

    fn add_groups(&self, figures: &mut Figures) {
        figures.recoveries = self.all_recoveries();
        for name in self.exact.readers.keys() {
            let mut group = figures.groups.remove(name).unwrap_or_default();
            group.is_recovered = true;
            if let Some(lag) = self.lag(name) {
                let (peak_at, peak) = Curve::level(lag.records, lag.started, self.exact.end).highest();
                group.peak_lag = Some(peak as u64);
                group.is_overloaded = lag.is_overloaded;
                if group.peak_lag > figures.peak_lag {
                    figures.peak_lag = group.peak_lag;
                    figures.peak_lag_at = Some(rounded(peak_at.seconds()));
                    figures.peak_lag_group = Some(name.clone());
                }
                if let Some(records) = self.starting_lag(&lag) {
                    figures.starting_lags.insert(name.clone(), records);
                }
                figures.from = figures.from.max(rounded(lag.started.seconds()));

                let recoveries = self.recoveries_of(name);
                group.recovery = recoveries.iter().map(|recovery| recovery.seconds).reduce(f64::max);
                group.is_recovered = recoveries.iter().all(|recovery| recovery.is_recovered);
                for (of_group, of_all) in recoveries.iter().zip(&mut figures.recoveries) {
                    if of_group.seconds > 0.0 && self.exact.readers.len() > 1 {
                        of_all.groups.insert(name.clone(), of_group.seconds);
                    }
                }
            }
            figures.groups.insert(name.clone(), group);
        }
    }

    /// Adds the delay of each group, and the publish latency of each topic and producer.
    fn add_latencies(&self, figures: &mut Figures) {
        let mut latencies: BTreeMap<(Span, &str), Distribution> = BTreeMap::new();
        let mut producers: BTreeMap<&str, Distribution> = BTreeMap::new();
        for (span, program, topic, distribution) in self.series.times.distributions() {
            if span == Span::Publish && !program.is_empty() {
                producers.entry(program).or_default().add(&distribution);
            }
            let mut workers = self.series.conditions.worker_groups.iter();
            let group = workers
                .find(|(name, _)| name == program)
                .map_or(program, |(_, group)| group);
            let subject = if span == Span::Publish { topic } else { group };
            latencies.entry((span, subject)).or_default().add(&distribution);
        }
        let percentiles = |span, name: &str| latencies.get(&(span, name)).map(Percentiles::from);
        for (name, group) in &mut figures.groups {
            group.delay = percentiles(Span::Processed, name).or(percentiles(Span::EndToEnd, name));
        }
        for (name, topic) in &mut figures.topics {
            topic.publish = percentiles(Span::Publish, name);
        }
        for (name, distribution) in &producers {
            figures.producers.insert((*name).to_owned(), distribution.into());
        }
    }

    fn add_topics(&self, figures: &mut Figures) {
        let conditions = &self.series.conditions;
        let first_fault = conditions.faults.first().map(|fault| from_seconds(fault.from));
        for (name, sends) in &self.exact.sends {
            let mut topic = TopicFigures::default();
            if !conditions.is_from_wire {
                let stalls = self.exact.records.stalls.get(name).into_iter().flatten();
                let stalls = stalls.map(|(from, until)| until.0.saturating_sub(from.0));
                let longest = stalls.fold(sends.longest_outage(first_fault), u64::max);
                topic.longest_outage = Some(rounded(longest as f64 / 1e9));
            }
            figures.topics.insert(name.clone(), topic);
        }
    }

    fn lag<'n>(&'n self, name: &'n str) -> Option<Lag<'n>> {
        let records = self.exact.get(Quantity::Lag, name)?;
        let stride = self.series.strides.get(name).copied().unwrap_or(0).max(1) as i64;
        let joined = self.joined(name).unwrap_or_default();
        let mut lag = Lag {
            name,
            records,
            consumption: self.exact.readers.get(name),
            stride,
            joined,
            started: self.started(name, records, joined, stride),
            is_overloaded: false,
        };
        lag.is_overloaded = self.is_overloaded(&lag);
        Some(lag)
    }
}

/// `level` plus a margin for random variation: 10%, and three standard deviations of random arrivals.
fn with_margin(level: i64) -> i64 {
    level + level / 10 + 3 * level.isqrt()
}
