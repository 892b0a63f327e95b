//! Detects whether a timeline lacks the routine events that would explain its findings.

use reports::html::timeline::{Kind, Timeline};
use reports::record::RunRecord;
use sim_events::history::{At, SimTime};

use super::focus::{Observed, explained, time_of};

/// If no message arrived in this many steps, messages were not being recorded, since nodes talk all the time.
const SILENCE: u64 = 200;

/// Whether the messages just before `at` are among the items.
pub(super) fn is_recorded(observed: Observed<'_>, at: At) -> bool {
    let earlier = observed.until(at).iter().rev();
    let mut recent = earlier.take_while(|item| item.at.step + SILENCE >= at.step);
    recent.any(|item| item.kind == Kind::Message)
}

/// The times of a trial's findings and witnesses, for a second run to record. `None` if the timeline already has the
/// routine events around all of them.
pub(crate) fn missing_moments(record: &RunRecord, timeline: &Timeline) -> Option<Vec<At>> {
    // A second run of a long trial is worth its time only for a failure.
    if record.verdict.is_as_expected() && record.events > super::LONG_TRIAL_EVENTS {
        return None;
    }
    let mut moments = Vec::new();
    for index in explained(record) {
        moments.push(time_of(&record.findings[index]));
        for line in &timeline.findings[index].witness {
            if let Some((step, seconds)) = line.step.zip(line.time) {
                let time = SimTime((seconds * 1e9) as u64);
                moments.push(At { step, time });
            }
        }
    }
    let events = &timeline.events;
    let is_shown = |at: &At| {
        let first = events.step.partition_point(|step| step + SILENCE < at.step);
        let end = events.step.partition_point(|step| *step <= at.step);
        events.kind[first..end].contains(&(Kind::Message as usize))
    };
    (!moments.iter().all(is_shown)).then_some(moments)
}
