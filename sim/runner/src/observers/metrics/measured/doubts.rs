//! Reasons why a figure within its bounds may still not prove that the bounds were kept.

use core::time::Duration;

use reports::figures::{Recovery, Unfinished};
use reports::numbers::time;
use sim_check::delays::GRACE;
use sim_events::history::SimTime;
use sim_scenario::scenario::measures::{Aggregate, Measure, Quantity};

use super::left_out::LeftOut;
use super::values::{Figure, Values};
use crate::observers::metrics::Series;
use crate::observers::metrics::exact::Exact;
use crate::observers::metrics::samples::Time;
use crate::observers::metrics::steps::from_seconds;

/// A figure that peaks this close to the end of the load may still have been rising.
const RISING: Duration = Duration::from_secs(5);

pub(super) enum Doubt {
    /// A bound with `for` was still breached, with this value, when the measure's period ended.
    OpenBreach(Figure),
    /// The records that the figure leaves out could have broken its bound.
    LeftOut,
    /// The trial does not show the full figure, for the given reason.
    Hidden(String),
}

impl Series {
    pub(super) fn doubt(
        &self,
        exact: &Exact,
        measure: &Measure,
        values: Values<'_>,
        figure: Figure,
        left_out: &LeftOut,
    ) -> Option<Doubt> {
        if let Some(last) = self.open_breach(exact, measure) {
            return Some(Doubt::OpenBreach(last));
        }
        let below = measure.below?;
        let peak = values.aggregate(Aggregate::Max);
        let could_break = match values {
            _ if left_out.records() == 0 => false,
            Values::Times(mut times) => {
                times.push(Time {
                    at: SimTime(0),
                    nanos: u64::MAX,
                    count: left_out.records(),
                });
                let worst = Values::Times(times).figure(measure, false);
                worst.is_some_and(|worst| worst.value >= below)
            }
            _ if measure.quantity == Quantity::Lag => figure.value + left_out.records() as f64 >= below,
            _ => true,
        };
        if could_break {
            return Some(Doubt::LeftOut);
        }
        if let Some(reason) = self.growing_backlog(exact, measure) {
            return Some(Doubt::Hidden(reason));
        }
        let peak = peak?;
        let is_of_delay =
            measure.quantity.is_duration() || matches!(measure.quantity, Quantity::Lag | Quantity::OffsetLag);
        let is_rising = peak
            .at
            .zip(self.healed_at)
            .is_some_and(|(at, end)| at + RISING.as_secs_f64() >= end);
        if is_rising
            && is_of_delay
            && measure.quantity != Quantity::Recovery
            && let Some(reason) = self.open_stall(measure)
        {
            return Some(Doubt::Hidden(reason));
        }
        self.unseen_failures(exact, measure, peak).map(Doubt::Hidden)
    }

    /// The last value of a measure with `for`, if that is beyond a bound.
    fn open_breach(&self, exact: &Exact, measure: &Measure) -> Option<Figure> {
        measure.sustained?;
        let end = Duration::from_nanos(exact.end.0);
        let load_end = self.healed_at.map_or(end, Duration::from_secs_f64);
        // Look just before the period ends, since healing the faults at that moment may bring the value back within
        // bounds.
        let until = measure.end(load_end).saturating_sub(Duration::from_millis(1));
        let last = self.values(exact, measure, until, end)?.aggregate(Aggregate::Last)?;
        let is_beyond = measure.below.is_some_and(|below| last.value >= below)
            || measure.above.is_some_and(|above| last.value <= above);
        is_beyond.then_some(last)
    }

    /// Describes an outage that was still ongoing when the load ended, if the measure's period reaches that far.
    pub(super) fn open_stall(&self, measure: &Measure) -> Option<String> {
        if measure
            .until
            .is_some_and(|until| Some(until.as_secs_f64()) < self.healed_at)
        {
            return None;
        }
        let of_subject = measure.of.as_deref().and_then(|name| self.recoveries_of(name));
        let recoveries = of_subject.unwrap_or_else(|| self.all_recoveries());
        let advice_if_cut_short = |recovery: &Recovery| match recovery.unfinished? {
            Unfinished::LoadEnded | Unfinished::FaultLasted => recovery.advice(),
            // A recovery stores only one reason, so these may hide that it also outlasted the load. Check that by its
            // end.
            Unfinished::LoadRose | Unfinished::AlreadyLate | Unfinished::ScaledIn | Unfinished::LateAfterwards
                if recovery.at + recovery.seconds >= self.healed_at? =>
            {
                Recovery::new(&recovery.fault, recovery.at, recovery.seconds, false).advice()
            }
            _ => None,
        };
        let advice = recoveries.iter().find_map(advice_if_cut_short)?;
        Some(format!("records were still late, and {advice}"))
    }

    /// Detects sends that expired in their producer, and so never reached the wire. The symptom is a period without
    /// commits that is much longer than any observed wait.
    fn unseen_failures(&self, exact: &Exact, measure: &Measure, peak: Figure) -> Option<String> {
        let is_of_sends = matches!(
            measure.quantity,
            Quantity::Gap | Quantity::PublishLatency | Quantity::EndToEndLatency
        );
        if !self.conditions.is_from_wire || !is_of_sends {
            return None;
        }
        let of_topic = measure
            .of
            .as_deref()
            .and_then(|name| exact.get(Quantity::Committed, name));
        let all = exact.total(Quantity::Committed);
        let mut longest = Duration::ZERO;
        for recovery in self.all_recoveries() {
            let mut previous = from_seconds(recovery.at).max(SimTime::after(measure.from));
            let until =
                from_seconds(recovery.at + recovery.seconds).min(measure.until.map_or(exact.end, SimTime::after));
            let commits = of_topic.unwrap_or(&all).cursor(previous).map(|(time, _)| time);
            for time in commits.take_while(|time| *time < until).chain([until]) {
                longest = longest.max(time.since(previous));
                previous = time;
            }
        }
        let millis = |duration: Duration| duration.as_secs_f64() * 1e3;
        (millis(longest) > 2.0 * peak.value + millis(GRACE)).then(|| {
            let silence = time(millis(longest));
            format!("nothing was committed for {silence}, and the wire does not show the sends that failed meanwhile")
        })
    }
}
