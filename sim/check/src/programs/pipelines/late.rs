//! Handles outputs that are written after their inputs were committed, for example by a timer or from a buffer.
//!
//! A service without a consumer group owes an input's output once a later input has an output. It also owes the output
//! if it received the input and then did nothing for the last 30 s of `settle`, unless it has already been reported as
//! stalled. An input that arrives after the last read of a sink needs no row. While a pipeline lacks outputs, the trial
//! also waits for any other topic that the service writes.

use core::time::Duration;

use broker_core::sorted::SortedSet;
use broker_core::types::NodeId;
use sim_events::history::At;
use sim_scenario::scenario::Guarantee;

use super::{Counters, Pipeline, aggregates, sole_input, unread, whereabouts};
use crate::programs::{Call, Obligation, Observed, PipelineState, Records};

/// How long programs may be idle before a missing output counts as lost, once later inputs have their outputs.
const IDLE: Duration = Duration::from_secs(30);
/// A service that wrote an output within this time before it was stopped counts as still writing.
const RECENT: Duration = Duration::from_secs(5);

/// Whether a pipeline lacks outputs that may still follow.
pub(crate) fn are_awaited(model: &Observed<'_>, now: At) -> bool {
    let mut readable = model.pipelines.iter().filter(|pipeline| unread(pipeline).is_none());
    model.has_time(now)
        && model.is_any_working()
        && readable.any(|pipeline| Pipeline::new(model, pipeline).is_awaited(now))
}

/// Whether an input is certainly lost: a later input has its output, and its id is in no topic. Always false if
/// programs call a database, which may still hold the id.
pub(crate) fn has_certain_loss(model: &Observed<'_>) -> bool {
    let has_store = model.handling.calls.all().iter().any(Call::is_to_dependency);
    !has_store
        && model.pipelines.iter().any(|pipeline| {
            let spec = &pipeline.spec;
            let is_plain = spec.aggregate.is_none() && spec.guarantee != Guarantee::AtMostOnce;
            is_plain && unread(pipeline).is_none() && Pipeline::new(model, pipeline).has_overtaken_loss()
        })
}

/// The servers to search for missing outputs: all that programs have called, or none if no output is missing.
pub(crate) fn stores_to_search(model: &Observed<'_>) -> Vec<NodeId> {
    let is_incomplete = model.pipelines.iter().any(|pipeline| {
        let service = Pipeline::new(model, pipeline);
        pipeline.spec.aggregate.is_none() && unread(pipeline).is_none() && service.counters().missing > 0
    });
    if !is_incomplete {
        return Vec::new();
    }
    let calls = model.handling.calls.all().iter();
    Vec::from_iter(SortedSet::from_iter(calls.map(|call| call.server)))
}

/// When the programs were asked to stop, if `settle` had expired and they had been idle for a long time.
pub(super) fn idle_stop(model: &Observed<'_>, pipeline: &PipelineState) -> Option<At> {
    let stop = model.handling.stopping;
    stop.filter(|stop| !model.has_time(*stop) && !is_active(model, pipeline, *stop))
}

fn is_active(model: &Observed<'_>, pipeline: &PipelineState, now: At) -> bool {
    let last = model.last_progress().max(pipeline.last_change).max(model.healed);
    last.is_some_and(|at| now.time.since(at.time) < IDLE)
}

impl<'a> Pipeline<'a> {
    fn is_awaited(&self, now: At) -> bool {
        let pipeline = self.pipeline;
        let is_incomplete = match &pipeline.spec.aggregate {
            Some(aggregate) => !aggregates::are_complete(self, aggregate),
            None => pipeline
                .by_id
                .iter()
                .any(|(id, records)| self.lacks_output(id, records)),
        };
        is_incomplete && (is_active(self.model, pipeline, now) || self.is_behind())
    }

    fn has_overtaken_loss(&self) -> bool {
        let whereabouts = whereabouts::find(self);
        self.pipeline.by_id.iter().any(|(id, records)| {
            let Some(input) = sole_input(records).filter(|_| records.sent.is_empty()) else {
                return false;
            };
            let is_overtaken = self
                .with_output
                .get(&input.partition)
                .is_some_and(|(last, _)| *last > input.offset);
            is_overtaken
                && !whereabouts.contains_key(id)
                && self
                    .matched(id, records)
                    .with_obligation(Obligation::Owed)
                    .next()
                    .is_some()
        })
    }

    fn lacks_output(&self, id: &'a [u8], records: &Records) -> bool {
        let mut counters = Counters::default();
        counters.add(id, &self.matched(id, records));
        counters.missing + counters.pending > 0
    }

    /// Whether the newest input lacks its output, so that nothing shows how long the service takes.
    fn is_behind(&self) -> bool {
        let newest = self.pipeline.by_id.iter().max_by_key(|(_, records)| {
            let input = records.inputs.iter().rfind(|input| !input.is_discarded);
            (input.map(|input| (input.at, input.offset)), records.accepted.last())
        });
        newest.is_some_and(|(id, records)| self.lacks_output(id, records))
    }

    /// When the service was asked to stop, if `settle` had expired and it never caught up.
    pub(super) fn stop_while_behind(&self) -> Option<At> {
        let stop = self.model.handling.stopping;
        stop.filter(|stop| !self.model.has_time(*stop) && self.is_behind())
    }

    /// A message if the service was stopped while it was behind and still writing outputs.
    pub(super) fn stopped_while_writing(&self) -> Option<String> {
        let stop = self.stop_while_behind()?.time;
        let was_writing = stop.since(self.pipeline.last_before_stop?.time) < RECENT;
        was_writing.then(|| format!("the service was still writing when it was stopped at {stop}"))
    }
}
