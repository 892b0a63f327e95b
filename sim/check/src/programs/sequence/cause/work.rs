//! Infers which instances may have worked on a record, and when. The traffic does not show which record a call was for.

use core::ops::RangeInclusive;
use core::time::Duration;

use broker_core::sorted::SortedSet;
use broker_core::types::{NodeId, Offset, TopicPartition};
use sim_events::history::{At, Environment, SimTime, Uid};

use super::Case;
use crate::programs::{AppendedRecord, Delivery, GRACE_PERIOD, Records};

/// How many of the records that succeeded are compared.
const SAMPLE: usize = 20;
/// The maximum number of an aggregate's most recent inputs that are considered as the cause.
const SUSPECTS: usize = 500;
/// The assumed duration of the work on a record if neither a commit nor an output ends it.
pub(super) const UNBOUNDED: Duration = Duration::from_secs(1);

pub(super) struct Work<'a> {
    pub records: Option<&'a Records>,
    pub input: Option<(TopicPartition, Offset)>,
    /// The first attempt, and the last if there were several.
    pub attempts: Vec<Attempt<'a>>,
    /// The latest time at which the output may still have been buffered.
    pub horizon: SimTime,
}

pub(super) struct Attempt<'a> {
    pub node: NodeId,
    pub delivery: Option<&'a Delivery>,
    pub period: RangeInclusive<SimTime>,
}

impl Work<'_> {
    pub fn start(&self) -> SimTime {
        *self.attempts[0].period.start()
    }
}

impl<'a> Case<'a> {
    /// The candidates for the work that failed. There are several if the input or the instance is unknown.
    pub(super) fn suspects(&self) -> Vec<Work<'a>> {
        let subject = self.scope.subject;
        let mut suspects = match (subject.records.first(), self.records) {
            (Some(input), _) => Vec::from_iter(self.work_on_input(self.records, *input, Some(subject.period.end))),
            (None, Some(records)) if !records.inputs.is_empty() => {
                let inputs = records.inputs.iter().rev().take(SUSPECTS);
                inputs
                    .filter_map(|input| self.work_on_input(Some(records), self.position(input), None))
                    .collect()
            }
            (None, records) => {
                let all = records.into_iter().chain(self.all_records());
                let sender = all.flat_map(|records| &records.sent).find_map(|uid| self.sender(*uid));
                let mut callers = SortedSet::new();
                callers.extend(self.model.handling.calls.all().iter().map(|call| call.client));
                let contract = &self.model.contract;
                let nodes = contract.real_clients.iter().copied().filter(|node| {
                    self.scope.includes(*node)
                        && (callers.contains(node) || subject.nodes.contains(node))
                        && sender.is_none_or(|sender| contract.program_of(sender) == contract.program_of(*node))
                });
                let period = subject.period.start.time..=subject.period.end.time;
                nodes
                    .map(|node| Self::work_during(records, node, period.clone()))
                    .chain(records.and_then(|records| self.work_on_last_hop(records)))
                    .collect()
            }
        };
        for work in suspects.iter_mut().filter(|_| subject.is_loss) {
            work.horizon = work.horizon.max(self.flushed_by(work));
        }
        suspects
    }

    /// An evenly spaced sample of the records that succeeded, excluding any in progress `during` the failure.
    pub(super) fn successes(&self, failed: &Work<'_>, during: RangeInclusive<SimTime>) -> Vec<Work<'a>> {
        let node = failed.attempts[0].node;
        let mut all = Vec::new();
        for records in self.all_records().filter(|records| self.has_succeeded(records)) {
            all.extend(records.inputs.iter().map(|input| (input.at, records, Some(input))));
            if let Some(row) = records.accepted.first() {
                let request = self.pipeline.and_then(|pipeline| pipeline.requests.get(row - 1));
                let done = records.outputs.first().map(|output| output.at);
                all.extend(
                    done.or(request.map(|request| request.period.end))
                        .map(|at| (at, records, None)),
                );
            }
        }
        all.sort_by_key(|(at, ..)| *at);
        all.retain(|(at, ..)| !during.contains(&at.time));
        let count = all.len().min(SAMPLE);
        let sample = (1..=count).map(|number| number * all.len() / count - 1);
        let works = sample.filter_map(|index| {
            let (at, records, input) = all[index];
            if let Some(input) = input {
                return self.work_on_input(Some(records), self.position(input), None);
            }
            if failed.input.is_some() {
                return self.work_on_last_hop(records);
            }
            let request = self.pipeline?.requests.get(records.accepted[0] - 1);
            let start = request.map_or(all[index.saturating_sub(1)].0, |request| request.period.start);
            let sender = records.sent.first().and_then(|uid| self.sender(*uid));
            Some(Self::work_during(
                Some(records),
                sender.unwrap_or(node),
                start.time..=at.time,
            ))
        });
        works
            .filter(|work| work.horizon <= *during.start() || work.start() >= *during.end())
            .collect()
    }

    fn has_succeeded(&self, records: &Records) -> bool {
        let is_failed = self.records.is_some_and(|failed| core::ptr::eq(failed, records));
        let merges = self
            .pipeline
            .is_some_and(|pipeline| pipeline.merges() || pipeline.spec.aggregate.is_some());
        let results = self.results(records);
        !is_failed && results > 0 && (merges || results == records.inputs.len() + records.accepted.len())
    }

    /// The work on one input record. Without `until`, it ends with the commit after the record's last delivery.
    fn work_on_input(
        &self,
        records: Option<&'a Records>,
        input: (TopicPartition, Offset),
        until: Option<At>,
    ) -> Option<Work<'a>> {
        const NEVER: At = At {
            step: u64::MAX,
            time: SimTime(u64::MAX),
        };
        let handling = self.model.handling;
        let limit = until.unwrap_or(NEVER);
        let work_on = |delivery| handling.processing_period(input.0, input.1, delivery, limit);
        let mut deliveries = self.deliveries(input).filter(|delivery| delivery.at <= limit);
        let first = deliveries.next()?;
        let again = deliveries.last();
        let last = again.unwrap_or(first);
        let end = until.or(Some(work_on(last).end).filter(|end| *end != NEVER));
        let end = end.map_or(last.at.time + UNBOUNDED, |end| end.time);
        let attempts = [first].into_iter().chain(again).map(|delivery| {
            let next = again.filter(|next| next.at > delivery.at && next.node == delivery.node);
            // A paused owner resumes where it left off, even if another instance has finished the record.
            let mut pauses = handling.incidents_of(delivery.node, delivery.at);
            let pause = pauses.find(|incident| incident.began.1 == Environment::Paused && incident.began.0 < last.at);
            let resumed = pause.and_then(|pause| pause.ended.as_ref());
            let end = resumed.map_or(end, |(at, _)| end.max(at.time + UNBOUNDED));
            Attempt {
                node: delivery.node,
                delivery: Some(delivery),
                period: work_on(delivery).start.time..=next.map_or(end, |next| next.at.time),
            }
        });
        Some(Work {
            records,
            input: Some(input),
            attempts: attempts.collect(),
            horizon: end,
        })
    }

    /// The work on an id's last intermediate record, if only one program reads that record. On its way from a source to
    /// a sink, an id may pass through the topics of other pipelines.
    fn work_on_last_hop(&self, records: &'a Records) -> Option<Work<'a>> {
        let pipeline = self.pipeline.filter(|pipeline| pipeline.spec.sink.is_some())?;
        let (id, _) = pipeline
            .by_id
            .iter()
            .find(|(_, known)| core::ptr::eq(*known, records))?;
        let hops = self.model.pipelines.iter().filter_map(|other| other.by_id.get(id));
        let hop = hops
            .filter(|hop| hop.outputs.len() == 1)
            .map(|hop| &hop.outputs[0])
            .max_by_key(|output| output.at)?;
        let position = self.position(hop);
        let readers = SortedSet::from_iter(
            self.deliveries(position)
                .map(|delivery| self.model.contract.program_of(delivery.node)),
        );
        self.work_on_input(Some(records), position, None)
            .filter(|_| readers.len() == 1)
    }

    fn work_during(records: Option<&'a Records>, node: NodeId, period: RangeInclusive<SimTime>) -> Work<'a> {
        Work {
            records,
            input: None,
            horizon: *period.end(),
            attempts: vec![Attempt {
                node,
                delivery: None,
                period,
            }],
        }
    }

    /// The time by which a missing output would have been written, estimated from the other outputs.
    fn flushed_by(&self, work: &Work<'_>) -> SimTime {
        let pairs = self
            .all_records()
            .filter_map(|records| Some((records.inputs.first()?, records.outputs.first()?)));
        let times = Vec::from_iter(pairs.map(|(input, output)| (input.at.time, output.at.time)));
        let earlier = times.iter().filter(|(_, output)| *output <= work.horizon);
        let slowest = earlier
            .map(|(input, output)| output.since(*input))
            .max()
            .unwrap_or_default();
        let later = times.iter().filter(|(input, _)| *input > work.horizon);
        match later.map(|(_, output)| *output).min() {
            Some(next) => next.max(work.start() + slowest.min(GRACE_PERIOD)),
            None => self
                .moved_on(work)
                .map_or(self.scope.horizon(), |time| self.scope.horizon().min(time + UNBOUNDED)),
        }
    }

    /// The end of the process that made an attempt.
    pub(super) fn exit(&self, attempt: &Attempt<'_>) -> Option<&'a (At, Environment)> {
        let incidents = self.model.handling.incidents_of(attempt.node, At::default());
        incidents.map(|incident| &incident.began).find(|(at, event)| {
            at.time >= *attempt.period.start() && !matches!(event, Environment::Paused | Environment::FaultBegan(..))
        })
    }

    pub(super) fn deliveries(
        &self,
        (partition, offset): (TopicPartition, Offset),
    ) -> impl Iterator<Item = &'a Delivery> {
        let all = self.model.handling.deliveries_of(partition, offset);
        all.filter(|delivery| self.scope.includes(delivery.node))
    }

    pub(super) fn position(&self, input: &AppendedRecord) -> (TopicPartition, Offset) {
        (self.model.log(input.partition).id, input.offset)
    }

    pub(super) fn sender(&self, uid: Uid) -> Option<NodeId> {
        Some(self.model.sent(uid)?.node)
    }
}
