//! Counts the records that a latency measure leaves out, because they never reached the event that it times.

use std::collections::BTreeMap;

use reports::numbers::thousands;
use sim_check::delays::{Delays, Interruption, RecordOutcome};
use sim_events::history::SimTime;
use sim_scenario::scenario::measures::{Measure, Quantity};

use crate::observers::metrics::Series;
use crate::observers::metrics::exact::Exact;
use crate::observers::metrics::steps::from_seconds;

/// The number of left-out records, by outcome.
#[derive(Default)]
pub(super) struct LeftOut(BTreeMap<RecordOutcome, u64>);

impl LeftOut {
    pub fn records(&self) -> u64 {
        self.0.values().sum()
    }

    /// Formats the counts, such as `599 failed, 3 skipped`.
    pub fn text(&self) -> String {
        let part = |(outcome, records): (&RecordOutcome, &u64)| format!("{} {}", thousands(*records), outcome.name());
        Vec::from_iter(self.0.iter().map(part)).join(", ")
    }
}

impl Series {
    /// The records that were due in a measure's period, or were still waiting in it, and that it has no value for.
    pub(super) fn left_out(&self, exact: &Exact, measure: &Measure, until: SimTime) -> LeftOut {
        let from = SimTime::after(measure.from).max(from_seconds(self.conditions.warm_up));
        let mut left_out = LeftOut::default();
        let mut add = |delays: &Delays, is_left_out: &dyn Fn(&Interruption) -> bool| {
            for interruption in delays.unfinished().filter(is_left_out) {
                if interruption.due <= until && (interruption.due >= from || interruption.outcome.is_open()) {
                    *left_out.0.entry(interruption.outcome).or_default() += interruption.records;
                }
            }
        };
        let is_named = |name: &str| measure.of.as_ref().is_none_or(|subject| subject == name);
        if measure.quantity == Quantity::PublishLatency {
            for (topic, delays) in &exact.records.topics {
                add(delays, &|interruption| {
                    let program = interruption.sender.and_then(|node| exact.programs.get(&node));
                    matches!(
                        interruption.outcome,
                        RecordOutcome::Failed | RecordOutcome::Lost | RecordOutcome::Pending
                    ) && (is_named(topic) || program.is_some_and(|program| is_named(program)))
                });
            }
            return left_out;
        }
        for (name, reader) in &exact.records.readers {
            let workers = Vec::from_iter(self.conditions.worker_groups.iter().filter(|(_, group)| group == name));
            let is_subject = is_named(name) || workers.iter().any(|(workers, _)| is_named(workers));
            let processes = exact.readers.get(name).is_some_and(|reader| reader.finished.is_some());
            let has_retry_topic = exact
                .topics_of(name)
                .iter()
                .any(|topic| self.conditions.backoffs.contains_key(*topic));
            let sheds_load = self.sheds_load(exact, name);
            let is_dropped = |interruption: &Interruption| {
                interruption.outcome == RecordOutcome::Skipped
                    || interruption.outcome == RecordOutcome::DeadLettered && sheds_load
            };
            // After a failed attempt, a record may be unread in its retry topic.
            let is_unread = |interruption: &Interruption| {
                is_dropped(interruption)
                    || interruption.attempted.is_none()
                    || has_retry_topic && interruption.outcome != RecordOutcome::DeadLettered
            };
            let is_timed = measure.quantity == Quantity::EndToEndLatency
                || measure.quantity == Quantity::ProcessedLatency && processes;
            if is_timed
                && !self.conditions.is_from_wire
                && (is_subject || reader.delays.keys().any(|topic| is_named(topic)))
            {
                for stage in self.earlier_stages(name, false).iter().filter(|_| measure.of.is_some()) {
                    for delays in exact.delays_of(stage) {
                        add(delays, &|_| true);
                    }
                }
            }
            for (_, delays) in reader.delays.iter().filter(|(topic, _)| is_subject || is_named(topic)) {
                let has_vanished = |interruption: &Interruption| {
                    matches!(interruption.outcome, RecordOutcome::Lost | RecordOutcome::Skipped)
                };
                match measure.quantity {
                    Quantity::Lag | Quantity::TimeLag if is_subject => {
                        add(delays, &|interruption| {
                            is_dropped(interruption) || is_unread(interruption) && has_vanished(interruption)
                        });
                    }
                    // A reader that does not report its work may have received records that it has not committed.
                    Quantity::EndToEndLatency if exact.unreported.contains(name) => add(delays, &has_vanished),
                    Quantity::EndToEndLatency => add(delays, &is_unread),
                    Quantity::Pause if processes => add(delays, &is_unread),
                    Quantity::ProcessedLatency if processes => add(delays, &|_| true),
                    _ => {}
                }
            }
        }
        left_out
    }

    /// Whether a group wrote clearly more dead letters than its own failure rates explain, as it does while a service is
    /// down. Had it kept those records, they would have waited.
    fn sheds_load(&self, exact: &Exact, name: &str) -> bool {
        let interruptions = exact.delays_of(name).flat_map(Delays::unfinished);
        let dead_letters = interruptions.filter(|interruption| interruption.outcome == RecordOutcome::DeadLettered);
        let dead_letters = dead_letters.map(|interruption| interruption.records).sum::<u64>() as f64;
        let useful = exact.readers.get(name).into_iter().flat_map(|reader| &reader.useful);
        let processed = useful.map(|total| total.growth(SimTime(0), exact.end)).sum::<i64>() as f64;
        let (_, share) = self.conditions.failure_shares.get(name).copied().unwrap_or_default();
        let expected = share * (processed + dead_letters);
        dead_letters > expected + 4.0 * libm::sqrt(expected) + 2.0
    }
}
