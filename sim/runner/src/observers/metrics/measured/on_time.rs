//! The measure `on_time`: the share of offered records that a reader finished within some time.

use reports::numbers::{counted, decimal, thousands};
use reports::record::Measured;
use sim_check::delays::Objective;
use sim_events::history::SimTime;
use sim_scenario::scenario::measures::Measure;

use super::Length;
use crate::observers::metrics::Series;
use crate::observers::metrics::exact::Exact;

/// The objective that the checks must track for an `on_time` measure. `None` for other measures.
pub(crate) fn objective(measure: &Measure, warm_up: SimTime) -> Option<Objective> {
    let until = measure.until.map_or(SimTime(u64::MAX), SimTime::after);
    Some(Objective::new(
        SimTime::after(measure.from).max(warm_up)..until,
        measure.within()?,
    ))
}

impl Series {
    pub(super) fn on_time(&self, exact: &Exact, measure: &Measure, objective: &Objective, length: Length) -> Measured {
        let name = measure.of.as_deref().unwrap_or_default();
        let mut measured = Measured {
            what: measure.to_string(),
            unit: measure.quantity.unit().to_owned(),
            bounds: measure.bounds(),
            window: measure.window(),
            value: None,
            at: None,
            is_met: None,
            evidence: String::new(),
        };
        let bounds_text = super::bounds_text(measure);
        let (on_time, offered) = self.attainment(exact, name, objective);
        let is_hidden = self.conditions.is_from_wire
            || exact.unreported.contains(name) && !self.conditions.worker_groups.iter().any(|(_, group)| group == name);
        if is_hidden {
            measured.evidence = format!(
                "{measure} needs to know when records were due and processed, which the wire does not show; bound \
                 `end_to_end_latency` or `time_lag` instead"
            );
        } else if offered == 0 {
            measured.evidence = format!("{measure} was never measured{bounds_text}");
            measured.is_met = (!length.is_cut_off).then_some(false);
        } else {
            // Round down, so that rounding cannot lift a share to its bound.
            let value = (u128::from(on_time) * 100_000 / u128::from(offered)) as f64 / 1e3;
            let is_kept = measure.above.is_none_or(|min| value >= min) && measure.below.is_none_or(|max| value < max);
            measured.value = Some(value);
            measured.is_met = (!length.is_cut_off).then_some(is_kept);
            let (late, offered) = (thousands(offered - on_time), counted(offered, "record"));
            measured.evidence = format!(
                "{measure} was {} %{bounds_text}; {late} of {offered} late or given up",
                decimal(value)
            );
            if is_kept
                && measure.is_bounded()
                && let Some(doubt) = (self.hidden_stage(name))
                    .or_else(|| self.growing_backlog(exact, measure))
                    .or_else(|| self.open_stall(measure))
            {
                measured.is_met = None;
                measured.evidence += &format!("; {doubt}");
            }
        }
        if !measure.is_bounded() {
            measured.is_met = Some(true);
        }
        measured
    }

    /// Describes an earlier pipeline stage that aggregates its inputs, if any. Its outputs do not show when those
    /// inputs were due.
    fn hidden_stage(&self, name: &str) -> Option<String> {
        let traced = self.earlier_stages(name, true);
        let stage = self
            .earlier_stages(name, false)
            .into_iter()
            .find(|stage| !traced.contains(stage))?;
        Some(format!(
            "that leaves out the delay in {stage}, which aggregates its inputs; bound `on_time({stage})` instead"
        ))
    }

    /// Returns the number of records that were on time, and the number offered. An input that an earlier pipeline stage
    /// never finished is late for the later stages too.
    fn attainment(&self, exact: &Exact, name: &str, objective: &Objective) -> (u64, u64) {
        let (mut on_time, mut offered) = (0, 0);
        for delays in exact.delays_of(name) {
            if let Some((_, attainment)) = delays.objectives.iter().find(|(known, _)| known == objective) {
                on_time += attainment.on_time;
                offered += attainment.done;
            }
        }
        let earlier_stages = self.earlier_stages(name, true);
        let stages = earlier_stages.iter().map(String::as_str).chain([name]);
        for delays in stages.flat_map(|stage| exact.delays_of(stage)) {
            let unfinished = delays
                .unfinished()
                .filter(|interruption| objective.period.contains(&interruption.due));
            offered += unfinished.map(|interruption| interruption.records).sum::<u64>();
        }
        (on_time, offered)
    }
}
