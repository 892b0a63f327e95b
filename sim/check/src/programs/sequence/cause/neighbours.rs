//! Explanations that one record's path cannot give: what happened to the records around it, and topics that do not
//! exist.

use core::time::Duration;

use broker_core::protocol::ApiKey;
use broker_core::types::NodeId;
use reports::numbers::{counted, thousands};
use sim_events::describe::{self, Names};
use sim_events::history::{Environment, SimTime};

use super::Case;
use super::path::{Event, Kind};
use super::work::Work;
use crate::programs::{Call, GRACE_PERIOD, Operation, Records};

/// Records that an instance receives within this time are neighbours.
const NEIGHBOURHOOD: Duration = Duration::from_secs(1);
/// A service only counts as stopped if at least this many of its last inputs lack an output.
const TAIL: usize = 10;

impl Case<'_> {
    /// Describes a nonexistent topic that the instances requested. A request from before `since` only counts if a
    /// pipeline needs the topic.
    pub(super) fn missing_topic(&self, since: SimTime) -> Option<String> {
        let model = self.model;
        let mut unknown = model.handling.unknown_topics.iter();
        let ((node, topic), requested) = unknown.find(|((node, topic), requested)| {
            let mut specs = model.pipelines.iter().map(|pipeline| &pipeline.spec);
            let is_needed = specs.any(|spec| spec.input == *topic || spec.outputs.contains(topic));
            self.scope.includes(*node)
                && requested.time <= self.scope.horizon()
                && (is_needed || requested.time >= since)
                && !model.has_topic(topic)
        })?;
        Some(format!(
            "topic {topic} does not exist: {} asked for it from {} on, and got UNKNOWN_TOPIC_OR_PARTITION",
            model.wording().node(*node),
            requested.time
        ))
    }

    /// Describes the nearest record that was delivered once but has several outputs, not counting producer retries.
    pub(super) fn neighbour_with_surplus(&self, work: &Work<'_>) -> Option<String> {
        let pipeline = self.pipeline.filter(|pipeline| !pipeline.merges())?;
        let (partition, offset) = work.input?;
        let first_delivery = work.attempts[0].delivery?;
        let repeats = self.model.repeats;
        let neighbours = pipeline.by_id.iter().filter_map(|(id, records)| {
            let [input] = &records.inputs[..] else { return None };
            let count = self.results(records);
            if count < 2 || records.sent.iter().any(|uid| repeats.contains_key(uid)) {
                return None;
            }
            let position = self.position(input);
            let mut deliveries = self.deliveries(position);
            let delivery = deliveries.next()?;
            let apart = Duration::from_nanos(delivery.at.time.0.abs_diff(first_delivery.at.time.0));
            let distance = (
                apart,
                position.0 != partition,
                position.1 < offset,
                position.1.0.abs_diff(offset.0),
            );
            let is_near = delivery.node == first_delivery.node && apart <= NEIGHBOURHOOD;
            (is_near && deliveries.next().is_none()).then_some((distance, position, id, count))
        });
        let (_, (partition, offset), id, count) = neighbours.min()?;
        Some(format!(
            "its neighbour at offset {offset} of {} (id {}) got {count} outputs from one delivery",
            self.model.wording().partition(partition),
            describe::key(id)
        ))
    }

    /// The first output for a later record of the partition, if it was sent before this record's output and commit.
    pub(super) fn overtaking(&self, work: &Work<'_>, path: &[Event]) -> Option<Event> {
        let (partition, offset) = work.input?;
        let end = path.iter().find(|event| event.kind == Kind::Output);
        let end = end.or_else(|| path.iter().find(|event| event.kind == Kind::Commit))?;
        let overtaker = self.scope.subject.records.get(1);
        let is_overtaker = |offset| overtaker.is_none_or(|record| record.1 == offset);
        let later = self.all_records().filter_map(|records| {
            let ([input], [output, ..]) = (&records.inputs[..], &records.outputs[..]) else {
                return None;
            };
            let sent = self.model.sent(output.uid)?.invoked.time;
            let is_later = self.position(input).0 == partition && input.offset > offset;
            (is_later && sent <= end.time && is_overtaker(input.offset) && self.sender(output.uid)? == end.node)
                .then_some((sent, input.offset))
        });
        let (time, later) = later.min()?;
        Some(Event {
            time,
            node: end.node,
            kind: Kind::Overtaken,
            text: format!("wrote the output of the later offset {later}"),
        })
    }

    /// Describes how the service stopped writing, if it wrote nothing for its last inputs despite having enough time.
    pub(super) fn stop(&self, node: NodeId) -> Option<String> {
        let pipeline = self.pipeline?;
        let handling = self.model.handling;
        let end = handling.stopping?.time;
        let mut inputs = Vec::from_iter(self.all_records().filter(|records| {
            let is_due = records
                .inputs
                .iter()
                .any(|input| !input.is_discarded && input.at.time + GRACE_PERIOD < end);
            is_due || pipeline.owed_rows(&records.accepted).any(|is_owed| is_owed)
        }));
        inputs.sort_by_key(|records| {
            (
                records.inputs.first().map(|input| input.at),
                records.accepted.first().copied(),
            )
        });
        let reached = inputs
            .iter()
            .rposition(|records| !records.sent.is_empty() || !records.rows.is_empty());
        let Some(reached) = reached.map(|index| index + 1) else {
            return (inputs.len() >= TAIL)
                .then(|| format!("none of the {} has an output", counted(inputs.len() as u64, "input")));
        };
        if inputs.len() - reached < TAIL {
            return None;
        }
        let tail = format!(
            "the last {} of {}",
            thousands((inputs.len() - reached) as u64),
            counted(inputs.len() as u64, "input")
        );
        let sends = self.all_records().flat_map(|records| &records.sent);
        let last_send = sends.filter_map(|uid| Some(self.model.sent(*uid)?.invoked.time)).max();
        let Some(last_send) = last_send else {
            return Some(format!("{tail} never reached the sink"));
        };
        if end.since(last_send) < GRACE_PERIOD {
            return None;
        }
        // Records that were lost during a fault do not show what the service does afterwards.
        let last = inputs.last()?;
        let request = last.accepted.first().and_then(|row| pipeline.requests.get(row - 1));
        let arrival = last
            .inputs
            .first()
            .map(|input| input.at)
            .or(request.map(|request| request.period.start));
        let arrival = arrival.or(self.model.healed)?.time;
        let is_disturbed = handling.incidents.iter().any(|incident| {
            let is_fault = incident.node == node || incident.began.1 != Environment::Ended;
            is_fault && incident.ended.as_ref().is_some_and(|(at, _)| at.time >= arrival)
        });
        if is_disturbed {
            return None;
        }
        let mut incidents = handling.incidents.iter().filter(|incident| incident.node == node);
        let is_running = incidents.all(|incident| incident.ended.is_some() && incident.began.0.time < last_send);
        Some(format!(
            "{} stopped sending for good{}: {}it never sent {tail}",
            self.model.wording().node(node),
            if is_running { ", although it kept running" } else { "" },
            self.sends_after_outage(node, &inputs[..reached]).unwrap_or_default()
        ))
    }

    /// Describes how many records an instance still sent after its longest outage began, if it stopped soon afterwards.
    /// The count may reveal the size of a queue.
    fn sends_after_outage(&self, node: NodeId, sent: &[&Records]) -> Option<String> {
        let calls = self.model.handling.calls.all().iter();
        let produces = Vec::from_iter(
            calls.filter(|call| call.client == node && call.operation == Operation::Kafka(ApiKey::Produce)),
        );
        let last_sent = produces.last()?.sent.time;
        let end = self.model.handling.stopping?.time;
        if let Some(exit) = self.model.exits_of(node).find(|exit| (last_sent..end).contains(exit)) {
            return Some(format!("it sent nothing after it had exited at {exit}, and "));
        }
        let outages = produces.split(|call: &&Call| !call.has_failed());
        let periods = outages.filter_map(|outage| Some((outage.first()?.sent, outage.last()?.ended)));
        let (began, ended) = periods.max_by_key(|(began, ended)| ended.time.since(began.time))?;
        if last_sent.since(ended.time) > 2 * GRACE_PERIOD {
            return None;
        }
        let later = sent
            .iter()
            .filter(|records| records.outputs.iter().all(|output| output.at > began));
        Some(format!(
            "it sent only {} after its Produce requests began to fail at {}, and ",
            counted(later.count() as u64, "more record"),
            began.time
        ))
    }

    /// Describes whether a stalled instance ever wrote or committed again.
    pub(super) fn standstill(&self, node: NodeId) -> &'static str {
        let handling = self.model.handling;
        let end = handling.stopping.map_or(SimTime(u64::MAX), |at| at.time);
        let has_resumed = handling.calls.between(self.scope.period.end, end).iter().any(|call| {
            let is_work = matches!(call.operation, Operation::Kafka(ApiKey::Produce | ApiKey::OffsetCommit));
            call.client == node && is_work && call.sent.time < end && !call.has_failed()
        });
        if has_resumed {
            "processing stood still"
        } else {
            "processing stopped for the rest of the trial"
        }
    }
}
