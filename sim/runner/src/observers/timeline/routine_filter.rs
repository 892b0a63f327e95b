//! Decides when a timeline records routine events.
//!
//! A report shows a few thousand routine events, near faults and findings. Copying all the others only to drop them
//! would take a quarter of the trial's time.
//!
//! Routine events are recorded only at the start and the end of a trial, and around faults and changes. If those around
//! a finding or its witness are missing, the seed is run again to record them. A trial with more than a million events
//! is run again only if it failed; otherwise its report says what is missing. Trials with user-defined programs or
//! checks record routine events throughout.

use core::ops::{Range, RangeInclusive};
use core::time::Duration;

use sim_events::history::{At, SimTime};
use sim_scenario::faults::PlannedFault;

/// A cluster has started by this time, even if no record has been sent and no fault has begun.
pub(super) const START_UP: Duration = Duration::from_secs(5);
/// The bounds on the number of events recorded before and after each moment of interest. Within them, the number is a
/// fiftieth of the trial's events.
const MARGIN_EVENTS: RangeInclusive<u64> = 2_000..=20_000;
/// If a fault spans more events than this, only its start and end are recorded. The rest would be dropped anyway.
const LONG_FAULT_EVENTS: u64 = 500_000;

pub(super) struct RoutineFilter {
    /// The time that [`MARGIN_EVENTS`] take.
    margin: Duration,
    /// The upcoming periods to record, including their margins. The next one is last.
    ahead: Vec<Range<SimTime>>,
    /// Routine events are recorded up to this time.
    until: SimTime,
}

impl RoutineFilter {
    /// Records every event.
    pub fn constant() -> RoutineFilter {
        RoutineFilter {
            margin: Duration::ZERO,
            ahead: Vec::new(),
            until: SimTime(u64::MAX),
        }
    }

    /// Records during the faults of `plan`, at the times in `also`, and from the end of `duration` on. `events` is the
    /// expected number of events in the trial.
    pub fn planned(duration: Duration, events: u64, plan: &[PlannedFault], also: &[At]) -> RoutineFilter {
        let margin_events = (events / 50).clamp(*MARGIN_EVENTS.start(), *MARGIN_EVENTS.end());
        let margin = duration / (events / margin_events).clamp(1, u32::MAX.into()) as u32;
        let with_margins = |from: Duration, length: Duration| {
            SimTime::after(from.saturating_sub(margin))..SimTime::after(from + length + margin)
        };
        let mut ahead = Vec::new();
        ahead.push(SimTime::after(duration - margin)..SimTime(u64::MAX));
        for At { time, .. } in also {
            ahead.push(with_margins(Duration::from_nanos(time.0), Duration::ZERO));
        }
        for fault in plan {
            let length = fault.until.unwrap_or_default().saturating_sub(fault.at);
            let is_long = length > margin.saturating_mul((LONG_FAULT_EVENTS / margin_events) as u32);
            let every = fault.timing.every.filter(|every| !every.is_zero());
            let starts = core::iter::successors(Some(fault.at), |start| Some(*start + every?));
            let times = fault.timing.times.map_or(usize::MAX, |times| times as usize);
            for start in starts.take(times).take_while(|start| *start < duration) {
                if is_long {
                    ahead.extend([start, start + length].map(|moment| with_margins(moment, Duration::ZERO)));
                } else {
                    ahead.push(with_margins(start, length));
                }
            }
        }
        ahead.sort_unstable_by_key(|span| core::cmp::Reverse(span.start));
        RoutineFilter {
            margin,
            ahead,
            until: SimTime::after(START_UP + margin),
        }
    }

    /// Whether a routine event at `now` is recorded.
    #[inline]
    pub fn is_recording(&mut self, now: SimTime) -> bool {
        if now <= self.until {
            return true;
        }
        while let Some(span) = self.ahead.pop_if(|span| span.start <= now) {
            self.until = self.until.max(span.end);
        }
        now <= self.until
    }

    /// Keeps recording for a margin after a non-routine event at `now`, to capture its consequences.
    pub fn extend_from(&mut self, now: SimTime) {
        self.until = self.until.max(now + self.margin);
    }
}

#[cfg(test)]
mod tests {
    use sim_scenario::scenario::parse::parse;

    use super::*;

    fn at(seconds: u64) -> SimTime {
        SimTime::after(Duration::from_secs(seconds))
    }

    #[test]
    fn it_covers_the_start_each_fault_each_change_and_the_end() {
        let text = r#"duration = "1024s"
topics = [{ name = "orders", partitions = 1 }]
producers = [{ name = "shop", topic = "orders", rate = 1 }]
faults = [{ at = "200s", every = "400s", times = 2, for = "30s", kill = "broker 1" }]"#;
        let scenario = parse("long", "long.toml", text).unwrap().scenario;
        let plan = sim_scenario::nemesis::plan(&scenario, 0);
        let finding = At { step: 0, time: at(800) };
        // The margin is 8 s.
        let mut filter = RoutineFilter::planned(scenario.duration, 2_560_000, &plan, &[finding]);
        let mut recorded = Vec::new();
        for second in 0..1_100 {
            if second == 400 {
                filter.extend_from(at(second));
            }
            if filter.is_recording(at(second)) {
                recorded.push(second);
            }
        }
        let spans = [0..=13, 192..=238, 400..=408, 592..=638, 792..=808, 1_016..=1_099];
        assert_eq!(recorded, Vec::from_iter(spans.into_iter().flatten()));

        // With eight times the events, the margin is 1 s, and each fault has 600,000 of them.
        let mut filter = RoutineFilter::planned(scenario.duration, 20_480_000, &plan, &[]);
        let recorded = Vec::from_iter((0..500).filter(|second| filter.is_recording(at(*second))));
        assert_eq!(
            recorded,
            Vec::from_iter([0..=6, 199..=201, 229..=231].into_iter().flatten())
        );
    }
}
