//! Counts the worker pods that each group pays for.

use broker_core::sorted::SortedMap;
use sim_events::history::SimTime;
use sim_scenario::scenario::WorkerGroup;

use super::curve::{Curve, CurveKind};
use super::steps::Steps;

const SECOND: u64 = 1_000_000_000;

/// The autoscalers' changes as (time, pod count), by the name of the workers.
#[derive(Default)]
pub(super) struct Pods(SortedMap<String, Vec<(SimTime, u32)>>);

impl Pods {
    pub fn set(&mut self, workers: &str, time: SimTime, pods: u32) {
        self.0.entry(workers.to_owned()).or_default().push((time, pods));
    }

    /// The number of pods of `workers` over time, until `end`. A pod that a fault has killed still counts.
    pub fn of(&self, workers: &WorkerGroup, end: SimTime) -> Steps {
        let starts = (1..=workers.count).map(|number| (SimTime::after(workers.start_of(number)), number));
        let changes = self.0.get(&workers.name).into_iter().flatten().copied();
        let stop = workers.stop.map(|stop| (SimTime::after(stop), 0));
        let mut steps = Steps::default();
        for (time, pods) in starts.chain(changes).chain(stop).filter(|(time, _)| *time <= end) {
            steps.set(time, pods.into());
        }
        steps
    }
}

/// The integral of `level` over a period, in units times seconds, as a rounded running total with one value per second.
pub(super) fn integral(level: &Steps, from: SimTime, until: SimTime) -> Steps {
    let (mut total, mut sum) = (Steps::default(), 0.0);
    for start in (from.0..until.0).step_by(SECOND as usize) {
        let (start, end) = (SimTime(start), SimTime(start + SECOND).min(until));
        sum += Curve::new(level, CurveKind::Level, start, end).mean() * end.since(start).as_secs_f64();
        total.set(end, sum.round() as i64);
    }
    total
}
