//! Detects rows that a program removed by clearing their table, before any reading of the sink saw them.

use core::time::Duration;

use sim_events::describe::Names;
use sim_events::history::SimTime;
use sim_scenario::scenario::RowSource;

use super::{Input, Pipeline};
use crate::programs::Call;

/// How long a row may be on its way to the sink after its input was committed.
const IN_FLIGHT: Duration = Duration::from_secs(2);
/// The SQL, MongoDB and Redis commands that remove all rows of a table, collection or database.
const WIPES: [&str; 6] = ["DROP", "TRUNCATE", "drop", "dropDatabase", "FLUSHALL", "FLUSHDB"];
pub(super) const READS: [&str; 8] = ["SELECT", "find", "GET", "HGET", "HGETALL", "EXISTS", "PING", "ping"];
/// The statements that begin and end a transaction.
pub(super) const TXN_BOUNDARIES: [&str; 4] = ["BEGIN", "START", "COMMIT", "ROLLBACK"];

impl Pipeline<'_> {
    /// The request that removed an input's row, if the service had stored one.
    pub(super) fn removal(&self, input: &Input<'_>) -> Option<&Call> {
        let wipe = self.wipe.get_or_init(|| self.wipe().copied()).as_ref()?;
        let is_earlier = input.passed.is_some_and(|(at, _)| at < wipe.sent);
        (is_earlier && self.was_stored(input)).then_some(wipe)
    }

    /// Whether an input's row appears to have been removed with all others before `time`, by an unidentified request.
    pub(super) fn may_be_removed(&self, input: &Input<'_>, time: SimTime) -> bool {
        self.has_no_row_before(time) && (self.was_stored(input) || self.should_have_rows_by(time))
    }

    /// Whether the service had been committing inputs long enough by `time` that some rows should exist. This is the
    /// only evidence for a sink that a command reads, since writes to it are not visible. Committing early would lose
    /// only the last few rows, not all of them.
    fn should_have_rows_by(&self, time: SimTime) -> bool {
        let spec = &self.pipeline.spec;
        if spec.sink.is_none() || matches!(spec.sink, Some(RowSource::Database(_))) {
            return false;
        }
        let first = self.first_passed.get_or_init(|| {
            let inputs = self.pipeline.by_id.values().flat_map(|records| &records.inputs);
            inputs.filter_map(|input| Some(self.passed(*input)?.0.time)).min()
        });
        first.is_some_and(|passed| time.since(passed) > IN_FLIGHT)
    }

    /// Whether the sink has no row for any input that the service had moved past by `time`.
    fn has_no_row_before(&self, time: SimTime) -> bool {
        let first = self.first_survivor.get_or_init(|| {
            let stored = self.pipeline.by_id.values().filter(|records| !records.rows.is_empty());
            stored
                .filter_map(|records| Some(self.passed(*records.inputs.last()?)?.0.time))
                .min()
        });
        first.is_none_or(|passed| time < passed)
    }

    /// Whether the service wrote to the sink's server while it worked on an input, and left no transaction open.
    fn was_stored(&self, input: &Input<'_>) -> bool {
        let (Some(RowSource::Database(query)), Some(record), Some((passed, _))) =
            (&self.pipeline.spec.sink, input.record, input.passed)
        else {
            return false;
        };
        let Some(delivery) = self
            .deliveries(record)
            .take_while(|delivery| delivery.at < passed)
            .last()
        else {
            return false;
        };
        let handling = self.model.handling;
        let calls = &handling.calls;
        let work = handling.processing_period(self.partition(record), record.offset, delivery, passed);
        let label = |call: &Call| {
            let is_to_sink =
                call.client == delivery.node && self.model.contract.program_of(call.server) == Some(&query.program);
            calls.label(call).filter(|_| is_to_sink && !call.has_failed())
        };
        let mut labels = calls.between(work.start.time, work.end.time).iter().filter_map(label);
        if !labels.any(|label| !READS.contains(&label) && !TXN_BOUNDARIES.contains(&label)) {
            return false;
        }
        let earlier = calls.between(SimTime::default(), work.end.time).iter();
        let last_boundary = earlier.filter_map(label).rfind(|label| TXN_BOUNDARIES.contains(label));
        if !matches!(last_boundary, Some("BEGIN" | "START")) {
            return true;
        }
        // The transaction was committed only if the next boundary is COMMIT. A restarted process would send BEGIN
        // first.
        let mut later = calls.since(work.end.time).iter().filter_map(label);
        later.find(|label| TXN_BOUNDARIES.contains(label)) == Some("COMMIT")
    }

    pub(super) fn explain_removal(&self, wipe: &Call) -> String {
        let (request, time) = (self.describe_wipe(wipe), wipe.sent.time);
        format!("it was stored, and then removed with all earlier rows when {request} at {time}")
    }

    pub(super) fn describe_wipe(&self, wipe: &Call) -> String {
        let wording = self.model.wording();
        let label = self.model.handling.calls.label(wipe).unwrap_or_default();
        format!(
            "{} sent {label} to {}",
            wording.node(wipe.client),
            wording.node(wipe.server)
        )
    }

    /// The last of the `WIPES` sent to the sink's server after which no earlier row remained. If earlier rows survived
    /// a request, it was for another table.
    fn wipe(&self) -> Option<&Call> {
        let Some(RowSource::Database(query)) = &self.pipeline.spec.sink else {
            return None;
        };
        let calls = &self.model.handling.calls;
        calls.all().iter().rfind(|call| {
            calls.label(call).is_some_and(|label| WIPES.contains(&label))
                && !call.has_failed()
                && self.model.contract.program_of(call.server) == Some(&query.program)
                && self.has_no_row_before(call.sent.time)
        })
    }
}
