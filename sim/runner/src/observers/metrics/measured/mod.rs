//! Evaluates a scenario's measure on a trial's exact values.

mod backlog;
mod doubts;
mod left_out;
mod miss;
mod on_time;
mod values;

use core::time::Duration;

use broker_core::sorted::SortedMap;
use reports::figures::Recovery;
use reports::numbers::{decimal, time};
use reports::record::Measured;
use reports::units::show_duration;
use sim_events::history::SimTime;
use sim_scenario::scenario::measures::{Aggregate, Measure, MetricKind, Quantity};

use super::Series;
use super::exact::Exact;
use super::samples::Time;
use super::steps::from_seconds;
use doubts::Doubt;
pub(crate) use on_time::objective;
use values::{Figure, Values};

/// The planned and actual length of a trial.
#[derive(Clone, Copy, Debug)]
pub struct Length {
    /// The scenario's `duration`: the time with load and faults.
    pub duration: Duration,
    /// When the trial ended.
    pub end: SimTime,
    /// Whether a limit ended the trial early.
    pub is_cut_off: bool,
}

impl Series {
    /// Evaluates a measure for a trial of this length, and checks it against its bounds.
    pub fn measured(&self, measure: &Measure, length: Length) -> Measured {
        let until = measure.end(length.duration);
        let end = Duration::from_nanos(length.end.0);
        let exact = self.exact();
        if let Some(objective) = objective(measure, from_seconds(self.conditions.warm_up)) {
            return self.on_time(&exact, measure, &objective, length);
        }
        let values = self.values(&exact, measure, until, end);
        let figure = values
            .as_ref()
            .and_then(|values| values.figure(measure, length.is_cut_off));
        let is_in_bounds = |value: f64| {
            measure.below.is_none_or(|below| value < below) && measure.above.is_none_or(|above| value > above)
        };
        // If a limit ended the trial early, the figure could still have changed, but a value that is already too large
        // stays so.
        let may_change = length.is_cut_off && end < until;
        let is_final = match (measure.aggregate, measure.quantity.metric_kind()) {
            (None, MetricKind::Count) => measure
                .below
                .is_some_and(|below| figure.is_some_and(|f| f.value >= below)),
            (None, _) => true,
            (Some(_), _) => false,
        };
        let lower_bound_cause = self.lower_bound_cause(measure, until);
        let is_lower_bound = lower_bound_cause.is_some();
        let mut is_met = match figure {
            _ if !measure.is_bounded() => Some(true),
            Some(figure) if is_lower_bound && measure.below.is_none_or(|below| figure.value < below) => None,
            Some(figure) if is_in_bounds(figure.value) => (!may_change).then_some(true),
            Some(_) => (!may_change || is_final).then_some(false),
            None => (!length.is_cut_off).then_some(false),
        };
        let wanted = bounds_text(measure);
        let what = measure.to_string();
        let shown = |value: f64| match measure.quantity.metric_kind() {
            MetricKind::Rate if measure.quantity.unit() == "MB/s" => format!("{} MB/s", decimal(value)),
            MetricKind::Rate => format!("{}/s", decimal(value)),
            _ if measure.quantity.is_duration() => time(value),
            _ => decimal(value),
        };
        let mut evidence = match (figure, lower_bound_cause) {
            (None, _) => format!("{what} was never measured{wanted}"),
            (Some(Figure { value, .. }), Some(cause)) => {
                format!("{what} was at least {}{wanted}; {cause}", time(value))
            }
            (Some(Figure { value, at }), None) => {
                let worst = match &values {
                    Some(times @ Values::Times(_)) if at.is_none() => times.aggregate(Aggregate::Max),
                    _ => None,
                };
                let worst = worst.map_or_else(String::new, |worst| {
                    let at = worst.at.map_or_else(String::new, |at| format!(" at {} s", decimal(at)));
                    format!(" (at most {}{at})", shown(worst.value))
                });
                let at = at.map_or_else(String::new, |at| format!(" at {} s", decimal(at)));
                match measure.sustained.map(show_duration) {
                    Some(period) => format!("{what} had been {} or worse for {period}{at}{wanted}", shown(value)),
                    None => format!("{what} was {}{at}{worst}{wanted}", shown(value)),
                }
            }
        };
        let left_out = self.left_out(&exact, measure, SimTime::after(until.min(end)));
        if left_out.records() > 0 {
            evidence += &format!("; it leaves out {}", left_out.text());
        }
        if is_met == Some(true)
            && measure.is_bounded()
            && let Some((values, figure)) = values.zip(figure)
            && let Some(doubt) = self.doubt(&exact, measure, values, figure, &left_out)
        {
            is_met = None;
            evidence = match doubt {
                Doubt::OpenBreach(last) => {
                    format!(
                        "{what} was {} when its period ended{wanted}; lengthen that",
                        shown(last.value)
                    )
                }
                Doubt::LeftOut => evidence + ", which could have broken the bound; bound `on_time` instead",
                Doubt::Hidden(reason) => format!("{evidence}; {reason}"),
            };
        }
        let figure = if is_lower_bound && is_met.is_none() {
            None
        } else {
            figure
        };
        Measured {
            what,
            unit: measure.quantity.unit().to_owned(),
            bounds: measure.bounds(),
            window: measure.window(),
            value: figure.map(|figure| figure.value),
            at: figure.and_then(|figure| figure.at),
            is_met,
            evidence,
        }
    }

    /// Like [`Series::measured`], for a trial that is judged from the wire. The wire shows retries and dead letters
    /// only for share groups.
    pub(crate) fn measured_from_wire(&self, measure: &Measure, length: Length) -> Measured {
        let measured = self.measured(measure, length);
        let is_shown = |name: &String| self.operations.share_groups.iter().any(|share| share.group == *name);
        let mut groups = self.groups.iter().map(|series| &series.group);
        let is_hidden = matches!(
            measure.quantity,
            Quantity::Processed | Quantity::Retried | Quantity::DeadLettered
        ) && !measure.of.as_ref().map_or_else(|| groups.all(is_shown), is_shown);
        let evidence = if is_hidden {
            let other = if measure.quantity == Quantity::Processed {
                "consumed(PROGRAMS)"
            } else {
                "acked(TOPIC)"
            };
            format!("{measure} cannot be seen in a consumer group's requests; bound `{other}` instead")
        } else if matches!(measure.quantity, Quantity::ProcessedLatency | Quantity::Pause) {
            format!("{measure} cannot be seen in a consumer's requests; bound `time_lag(GROUP)` instead")
        } else if measure.quantity == Quantity::ProduceRetries {
            format!("{measure} cannot be seen in a producer's requests; bound `produce_errors()` instead")
        } else {
            return measured;
        };
        Measured {
            value: None,
            at: None,
            is_met: (!measure.is_bounded()).then_some(true),
            evidence,
            ..measured
        }
    }

    /// The reason why a figure is only a lower bound, if there is one. Such a figure can exceed a limit, but cannot
    /// prove that it was kept.
    fn lower_bound_cause(&self, measure: &Measure, until: Duration) -> Option<String> {
        if self.times.is_from_request(measure.quantity, measure.of.as_deref()) {
            return Some(String::from(
                "that counts from the Produce request, \
                 because the records' timestamps do not show when `send` was called",
            ));
        }
        if measure.quantity != Quantity::Recovery {
            return None;
        }
        let recoveries = self.recoveries_in(measure, until)?;
        let advice = recoveries.iter().find_map(Recovery::advice);
        advice.or_else(|| self.hidden_outage(&recoveries).map(String::from))
    }

    /// A measure's values up to `until`, in a trial that ended at `end`. `None` if the measure's subject never
    /// appeared.
    fn values<'a>(&self, exact: &'a Exact, measure: &Measure, until: Duration, end: Duration) -> Option<Values<'a>> {
        let name = measure.of.as_deref();
        let times = match measure.quantity {
            Quantity::Unowned => self.unowned(name)?,
            Quantity::Recovery => {
                let time = |recovery: &Recovery| Time {
                    at: from_seconds(recovery.at + recovery.seconds),
                    nanos: from_seconds(recovery.seconds).0,
                    count: 1,
                };
                return Some(Values::Times(
                    self.recoveries_in(measure, until)?.iter().map(time).collect(),
                ));
            }
            Quantity::Gap => self.gaps(exact, name)?,
            quantity if quantity.metric_kind() == MetricKind::Time => self.times.of(quantity, name)?,
            quantity => {
                // The counts of a series that was built from samples reach to the end of its last bucket.
                let end = match quantity.metric_kind() {
                    MetricKind::Count => end.max(Duration::from_nanos(exact.end.0)),
                    _ => end,
                };
                let from = SimTime::after(measure.from.min(end));
                return Values::of(exact, measure, from, SimTime::after(until.min(end)));
            }
        };
        let (from, until) = (SimTime::after(measure.from), SimTime::after(until));
        Some(Values::Times(times_in(&times, from, until)))
    }

    /// The write gaps: those that a write ended, and those in which sends failed or nothing was committed. `None` if
    /// there were no sends to judge.
    fn gaps(&self, exact: &Exact, topic: Option<&str>) -> Option<Vec<Time>> {
        let mut gaps = self.times.of(Quantity::Gap, topic).unwrap_or_default();
        for (name, sends) in &exact.sends {
            if topic.is_none_or(|topic| topic == name) {
                let stalls = exact.records.stalls.get(name).into_iter().flatten().copied();
                let failures = sends.failed_outages.iter().map(|(since, until)| (*since, *until));
                for (since, until) in failures.chain(stalls) {
                    gaps.extend(Time::between(
                        since.seconds().max(self.conditions.warm_up),
                        until.seconds(),
                    ));
                }
            }
        }
        gaps.sort_by_key(|gap| gap.at);
        (!gaps.is_empty()).then_some(gaps)
    }

    /// The recoveries from the faults that began in a measure's period.
    fn recoveries_in(&self, measure: &Measure, until: Duration) -> Option<Vec<Recovery>> {
        let period = measure.from.as_secs_f64()..=until.as_secs_f64();
        let mut recoveries = self.recoveries_of(measure.of.as_deref()?)?;
        recoveries.retain(|recovery| period.contains(&recovery.at));
        Some(recoveries)
    }

    /// The periods in which partitions had no owner. `None` if the group never owned one.
    fn unowned(&self, of: Option<&str>) -> Option<Vec<Time>> {
        let mut times = Vec::new();
        let mut is_there = false;
        for group in self.groups.iter().filter(|group| of.is_none_or(|of| of == group.group)) {
            // Count only until the group last owned any partition. If the trial went on after that, the group had
            // stopped for good, which is not a gap in ownership.
            let last = group.owners.iter().map(|band| band.to).fold(0.0, f64::max);
            let mut free: SortedMap<&str, f64> = SortedMap::new();
            for band in &group.owners {
                is_there = true;
                let since = free.entry(&band.partition).or_insert(band.from);
                times.extend(Time::between(*since, band.from));
                *since = since.max(band.to);
            }
            times.extend(free.values().filter_map(|since| Time::between(*since, last)));
        }
        times.sort_by_key(|time| time.at);
        is_there.then_some(times)
    }
}

/// Formats a measure's bounds and window, such as `, below 100 wanted from 20s`.
fn bounds_text(measure: &Measure) -> String {
    let window = measure.window();
    let space = if window.is_empty() { "" } else { " " };
    if measure.is_bounded() {
        format!(", {} wanted{space}{window}", measure.bounds())
    } else {
        format!("{space}{window}")
    }
}

/// The samples that ended in a period. Samples still running at its end count with their length so far.
fn times_in(times: &[Time], from: SimTime, until: SimTime) -> Vec<Time> {
    let mut inside = Vec::from_iter(times.iter().filter(|time| (from..=until).contains(&time.at)).copied());
    // A sample that was cut short must not become the minimum.
    let shortest = inside.iter().map(|time| time.nanos).min().unwrap_or(0);
    for time in times.iter().filter(|time| time.at > until) {
        let nanos = time.nanos.saturating_sub(time.at.0 - until.0);
        if nanos > shortest {
            inside.push(Time {
                at: until,
                nanos,
                ..*time
            });
        }
    }
    inside
}

#[cfg(test)]
mod tests;
