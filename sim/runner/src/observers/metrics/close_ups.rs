//! Close-ups for long trials: chooses the periods around faults, and computes their series from the exact values.

use reports::figures::Recovery;
use reports::record::CloseUp;
use sim_events::history::SimTime;
use sim_scenario::scenario::measures::Quantity;

use super::curve::{Curve, CurveKind};
use super::steps::{Steps, from_seconds};
use super::{Series, rounded};

/// The bucket width from which close-ups are drawn. With shorter buckets, the plot of the whole trial shows a failover
/// well enough.
const LONG_BUCKET_SECONDS: f64 = 4.0;
const BUCKETS: usize = 120;
/// The maximum number of close-ups. The faults with the longest recovery are preferred.
const MAX_CLOSE_UPS: usize = 9;
/// The minimum time shown after the start of a fault.
const MIN_SECONDS: f64 = 60.0;

impl Series {
    /// The close-ups of the faults in `recoveries`.
    pub(crate) fn close_ups(&self, recoveries: &[Recovery]) -> Vec<CloseUp> {
        if self.bucket_seconds < LONG_BUCKET_SECONDS {
            return Vec::new();
        }
        let end = self.exact().end.seconds();
        let mut periods = Vec::new();
        for recovery in recoveries {
            let bands = self.faults.iter().chain(&self.operations.other_faults);
            let matching = bands.filter(|band| (band.from - recovery.at).abs() < 1.0);
            // Cover a short fault in full. For one that lasts a tenth of the trial or more, show only its start.
            let lengths = matching
                .map(|band| band.to - band.from)
                .filter(|lengths| *lengths < end / 10.0);
            let length = (lengths.fold(recovery.seconds, f64::max) * 1.5).max(MIN_SECONDS);
            if length < end / 3.0 {
                let period = ((recovery.at - length / 4.0).max(0.0), (recovery.at + length).min(end));
                periods.push((recovery.seconds, period));
            }
        }
        periods.sort_by(|one, other| other.0.total_cmp(&one.0));
        let mut chosen: Vec<(f64, f64)> = Vec::new();
        for (_, (from, until)) in periods {
            let is_shown = chosen
                .iter()
                .any(|known| known.0 <= from + (until - from) / 5.0 && until <= known.1 + 1.0);
            if !is_shown && chosen.len() < MAX_CLOSE_UPS {
                chosen.push((from, until));
            }
        }
        chosen.sort_by(|one, other| one.0.total_cmp(&other.0));
        Vec::from_iter(chosen.into_iter().map(|(from, until)| self.close_up(from, until)))
    }

    fn close_up(&self, from: f64, until: f64) -> CloseUp {
        let exact = self.exact();
        let mut close_up = CloseUp {
            from: from.floor(),
            bucket_seconds: ((until - from) / BUCKETS as f64 * 2.0).ceil().max(1.0) / 2.0,
            ..CloseUp::default()
        };
        let count = ((until - close_up.from) / close_up.bucket_seconds) as usize;
        let width = close_up.bucket_seconds;
        let edges = Vec::from_iter((0..=count).map(|edge| from_seconds(from.floor() + edge as f64 * width)));
        let rates = |totals: &mut dyn Iterator<Item = (&Steps, f64)>| {
            let mut rates = vec![0.0; count];
            for (total, weight) in totals {
                let mut cursor = total.cursor(edges[0]);
                let mut before = cursor.advance_to(edges[0]);
                for (rate, edge) in rates.iter_mut().zip(&edges[1..]) {
                    let after = cursor.advance_to(*edge);
                    *rate += (after - before).max(0) as f64 * weight / width;
                    before = after;
                }
            }
            Vec::from_iter(rates.into_iter().map(rounded))
        };
        close_up.produced = rates(&mut exact.each(Quantity::Sent).map(|(_, total)| (total, 1.0)));
        close_up.useful_throughput = rates(&mut exact.useful.iter().map(|(total, weight)| (total, *weight)));
        let highest = |edges: &[SimTime]| {
            let lags = exact.each(Quantity::Lag);
            let curves = lags.map(|(_, lag)| Curve::new(lag, CurveKind::Level, SimTime(edges[0].0 + 1), edges[1]));
            curves.map(|curve| curve.highest().1 as u64).max()
        };
        close_up.lag = edges.windows(2).filter_map(highest).collect();
        close_up
    }
}
