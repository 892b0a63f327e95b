//! The errors that programs also get in healthy periods. Findings never name these as a cause.

use core::ops::Range;
use core::time::Duration;

use broker_core::sorted::{SortedSet, sort_by_key};
use broker_core::types::NodeId;
use sim_events::history::{Environment, SimTime};

use super::calls::{Call, Ending, Operation};
use super::handling::{Handling, Incident};

/// How long after a commit a program is assumed to be still processing the committed records.
pub const GRACE_PERIOD: Duration = Duration::from_secs(10);

pub struct RoutineErrors {
    /// The healthy periods.
    periods: Vec<Range<SimTime>>,
    /// The error replies seen in healthy periods, by server.
    errors: SortedSet<(NodeId, Operation, Ending)>,
}

impl RoutineErrors {
    /// The routine errors up to the first fault. If no fault preceded `failure`, only the startup period, up to the
    /// first delivery, counts as healthy.
    pub fn before(handling: &Handling, failure: SimTime) -> RoutineErrors {
        RoutineErrors::around(handling, failure..failure, SimTime::default())
    }

    /// Like `before`, but if a fault came just before or during `failure`, the periods between faults also count as
    /// healthy, up to `last_success`.
    pub fn around(handling: &Handling, failure: Range<SimTime>, last_success: SimTime) -> RoutineErrors {
        let is_fault = |incident: &&Incident| !matches!(incident.began.1, Environment::Ended | Environment::Failed(_));
        let mut disturbed = Vec::from_iter(handling.incidents.iter().filter(is_fault).map(|fault| {
            let end = fault.ended.as_ref().map(|(at, _)| at.time + GRACE_PERIOD);
            fault.began.0.time..end.unwrap_or(SimTime(u64::MAX))
        }));
        let first_fault = disturbed
            .first()
            .map(|fault| fault.start)
            .filter(|start| *start <= failure.end);
        let first_deliveries = handling
            .deliveries
            .values()
            .filter_map(|all| Some(all.first()?.at.time));
        let mut periods = Vec::from_iter(
            first_fault
                .or(first_deliveries.min())
                .map(|end| SimTime::default()..end),
        );
        if disturbed
            .iter()
            .any(|fault| fault.start <= failure.end && failure.start <= fault.end)
        {
            disturbed.extend([
                failure.start..failure.end + GRACE_PERIOD,
                last_success..SimTime(u64::MAX),
            ]);
            sort_by_key(&mut disturbed, |period| period.start);
            let mut since = disturbed[0].end;
            for period in disturbed {
                periods.push(since..period.start);
                since = since.max(period.end);
            }
        }
        let mut routine = RoutineErrors {
            periods,
            errors: SortedSet::new(),
        };
        for call in handling.calls.all() {
            if matches!(call.ending, Ending::ErrorStatus(_)) && routine.covers(call.ended.time) {
                routine.errors.insert((call.server, call.operation, call.ending));
            }
        }
        routine
    }

    pub fn covers(&self, time: SimTime) -> bool {
        self.periods.iter().any(|period| period.contains(&time))
    }

    pub fn includes(&self, call: &Call) -> bool {
        self.errors.contains(&(call.server, call.operation, call.ending))
    }
}
