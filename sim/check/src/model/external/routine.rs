//! The errors that programs also get when all is well. No finding blames them.

use core::ops::Range;
use core::time::Duration;

use broker_core::sorted::{SortedSet, sort_by_key};
use broker_core::types::NodeId;
use sim_events::history::{Environment, SimTime};

use super::calls::{Call, Ending, Operation};
use super::handling::{Handling, Incident};

/// How long after a commit a program is taken to be still at work on its records.
pub const AFTERMATH: Duration = Duration::from_secs(10);

pub struct Routine {
    /// When all was well.
    periods: Vec<Range<SimTime>>,
    /// The error replies of those periods, by server.
    errors: SortedSet<(NodeId, Operation, Ending)>,
}

impl Routine {
    /// Up to its first fault, a trial is a fault-free run. If the `failure` needed no fault, only the programs' start
    /// is known to be harmless.
    pub fn before(handling: &Handling, failure: SimTime) -> Routine {
        Routine::around(handling, failure..failure, SimTime::default())
    }

    /// If a fault came just before or during the `failure`, this adds the times between faults, up to `last_success`.
    pub fn around(handling: &Handling, failure: Range<SimTime>, last_success: SimTime) -> Routine {
        let is_fault = |incident: &&Incident| !matches!(incident.began.1, Environment::Ended | Environment::Failed(_));
        let mut disturbed = Vec::from_iter(handling.incidents.iter().filter(is_fault).map(|fault| {
            let end = fault.ended.as_ref().map(|(at, _)| at.time + AFTERMATH);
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
            disturbed.extend([failure.start..failure.end + AFTERMATH, last_success..SimTime(u64::MAX)]);
            sort_by_key(&mut disturbed, |period| period.start);
            let mut since = disturbed[0].end;
            for period in disturbed {
                periods.push(since..period.start);
                since = since.max(period.end);
            }
        }
        let mut routine = Routine {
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
