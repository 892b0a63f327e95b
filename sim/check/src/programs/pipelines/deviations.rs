//! Finds the step that went wrong for an input with too few or too many outputs.
//!
//! Network traffic does not show which record a call was for. The work on an input is therefore assumed to last until
//! the next successful input was finished, and the failures in that period are ranked by how directly they explain the
//! result.

use core::cell::RefCell;
use core::time::Duration;
use std::collections::BTreeMap;

use broker_core::protocol::ApiKey;
use broker_core::sorted::SortedSet;
use broker_core::types::{NodeId, Offset, TopicPartition};
use sim_events::history::{At, SimTime, Uid};
use sim_scenario::scenario::RowSource;

use super::backlogs::Backlogs;
use super::{Input, Passed, Pipeline};
use crate::programs::distinct::failures::{FailureIndex, NEVER, Period};
use crate::programs::{
    AppendedRecord, Delivery, Deviation, FailedStep, Matched, Observed, Operation, OutputOutcome, Records,
};

/// How long a record may still be in a buffer or a pool after later ones are done.
const MAX_BUFFERING: Duration = Duration::from_secs(2);

/// A service that has no result for this many of its last inputs has stopped writing.
const STOPPED_WRITING_INPUTS: usize = 10;

/// Finds the failed step for the inputs of one pipeline.
pub(super) struct Tracer<'a> {
    service: &'a Pipeline<'a>,
    failures: FailureIndex<'a>,
    backlogs: Backlogs,
    /// The inputs that have an output, by partition index and offset.
    records: BTreeMap<(usize, Offset), Success>,
    /// Caches, by instance and partition index, whether the instance was seen to commit before writing an output.
    early_committers: RefCell<BTreeMap<(NodeId, usize), bool>>,
    /// The source rows that have an output, by row number, each with its completion time.
    rows: BTreeMap<usize, SimTime>,
    /// The instances that use no other store, and that respond to a request before sending its record.
    early_repliers: SortedSet<NodeId>,
    /// The instances that write results.
    writers: SortedSet<NodeId>,
    /// If outputs stop long before inputs do, the period from the last input with an output to the next input.
    stopped_writing: Option<Period>,
}

/// An input that has its output. The times are `None` if the output is a sink row.
struct Success {
    input: AppendedRecord,
    sent: Option<SimTime>,
    appended: Option<SimTime>,
}

/// A period in which an instance may have worked on an input.
#[derive(Clone)]
struct Work {
    node: NodeId,
    period: Period,
    /// When the input would have been finished if nothing had gone wrong.
    due: SimTime,
    partition: Option<TopicPartition>,
    is_in_backlog: bool,
}

/// Looks for one kind of deviation in the work on a record.
type Explanation<'a> = &'a dyn Fn(&Work) -> Option<Deviation>;

impl<'a> Tracer<'a> {
    pub fn new(service: &'a Pipeline<'a>) -> Tracer<'a> {
        let model = service.model;
        let pipeline = service.pipeline;
        let mut tracer = Tracer {
            service,
            failures: FailureIndex::of(model),
            backlogs: Backlogs::of(service),
            records: BTreeMap::new(),
            early_committers: RefCell::default(),
            rows: BTreeMap::new(),
            early_repliers: SortedSet::new(),
            writers: SortedSet::new(),
            stopped_writing: None,
        };
        for records in pipeline.by_id.values() {
            tracer.add(records);
        }
        if let Some(last) = tracer.records.values().map(|success| success.input.at).max() {
            let inputs = pipeline.by_id.values().flat_map(|records| &records.inputs);
            let tail = Vec::from_iter(inputs.filter(|input| input.at > last));
            let first = tail
                .iter()
                .min_by_key(|input| input.at)
                .filter(|_| tail.len() >= STOPPED_WRITING_INPUTS);
            tracer.stopped_writing = first.map(|first| {
                let received = service.deliveries(**first).next().map_or(first.at, |one| one.at);
                last.time..=received.time + MAX_BUFFERING / 2
            });
        }
        let store = match &pipeline.spec.sink {
            Some(RowSource::Database(query)) => Some(&query.program),
            Some(RowSource::Stub(program) | RowSource::InProgram { program, .. }) => Some(program),
            _ => None,
        };
        if let Some(store) = store {
            tracer.writers.extend(tracer.failures.callers_of(store));
        }
        if tracer.writers.is_empty() && pipeline.spec.source.is_some() {
            let deliveries = model.handling.deliveries.values().flatten();
            tracer.writers.extend(deliveries.map(|delivery| delivery.node));
            tracer.writers.extend(model.claims.writers.values().flatten().copied());
        }
        tracer.writers.retain(|node| model.contract.is_under_test(*node));
        if pipeline.spec.source.is_some() {
            let writers = tracer.writers.iter().copied();
            tracer.early_repliers = writers.filter(|node| replies_early(model, *node)).collect();
        }
        tracer
    }

    fn add(&mut self, records: &Records) {
        let service = self.service;
        if records.has_input() {
            let senders = Vec::from_iter(records.sent.iter().filter_map(|uid| Some(self.send(*uid)?.0)));
            self.writers.extend(senders);
        }
        let stored = Vec::from_iter(
            records
                .outputs
                .iter()
                .filter(|output| service.model.is_committed(output)),
        );
        if stored.len() + records.rows.len() < records.inputs.len().max(1) {
            return;
        }
        let sent = |index: usize| Some(service.model.sent(stored.get(index)?.uid)?.invoked.time);
        for (index, input) in records.inputs.iter().enumerate() {
            let success = Success {
                input: *input,
                sent: sent(index),
                appended: stored.get(index).map(|output| output.at.time),
            };
            self.records.insert((input.partition, input.offset), success);
        }
        if let Some(&row) = records.accepted.first() {
            let responded = service
                .pipeline
                .requests
                .get(row - 1)
                .map(|request| request.period.end.time);
            self.rows.extend(sent(0).or(responded).map(|done| (row, done)));
        }
    }

    pub fn trace(&self, input: &Input<'_>, matched: &Matched<Pipeline<'_>>) -> Deviation {
        let is_repeat = matched.count(&OutputOutcome::Stored) > matched.inputs.len();
        let failure = self.failure(input, matched, is_repeat);
        if is_repeat {
            return failure;
        }
        // The following causes lose a record regardless of any other failure, so they take precedence.
        if let Some(wipe) = self.service.removal(input) {
            return failure.narrowed(FailedStep::Removed, wipe.sent.time);
        }
        match input.passed {
            Some((at, Passed::SkippedToEnd(_) | Passed::ExpiredToEnd(_))) => {
                failure.narrowed(FailedStep::Reset, at.time)
            }
            Some((_, Passed::Commit(..))) if self.is_dropped_in_backlog(input, matched, &failure) => {
                let time = failure.time;
                failure.narrowed(FailedStep::Backlog, time)
            }
            Some((_, Passed::Commit(..))) if self.is_committed_early(input, &failure) => {
                let time = failure.time;
                failure.narrowed(FailedStep::EarlyCommit, time)
            }
            Some((_, Passed::Commit(..))) if self.is_after_writing_stopped(input, &failure) => {
                let time = failure.time;
                failure.narrowed(FailedStep::StoppedWriting, time)
            }
            None if input.record.is_none() && self.is_accepted_early(&failure) => {
                let time = failure.time;
                failure.narrowed(FailedStep::EarlyReply, time)
            }
            _ => failure,
        }
    }

    /// Whether a process dropped a record from a backlog: it never sent the output, went on with later records, and
    /// `failure` cannot explain the loss.
    fn is_dropped_in_backlog(&self, input: &Input<'_>, matched: &Matched<Pipeline<'_>>, failure: &Deviation) -> bool {
        let (Some(record), []) = (input.record, &matched.outputs[..]) else {
            return false;
        };
        let Some(delivery) = self.service.deliveries(record).last() else {
            return false;
        };
        let earlier = (record.partition, Offset::ZERO)..(record.partition, record.offset);
        let previous = self.records.range(earlier).next_back().map(|(_, success)| success);
        let next = self.next_success(record);
        let is_spared = match failure.step {
            // A producer gives up on its oldest records first, so if the previous one survived, this one did too.
            FailedStep::Produce => previous
                .and_then(|one| one.appended)
                .is_some_and(|at| at > failure.time),
            FailedStep::Crash | FailedStep::Shutdown => next
                .and_then(|one| self.done_by(one))
                .is_some_and(|at| at + MAX_BUFFERING < failure.time),
            FailedStep::Consume | FailedStep::Rebalance | FailedStep::Unseen => true,
            _ => false,
        };
        let started = previous
            .and_then(|one| one.sent)
            .unwrap_or_default()
            .max(delivery.at.time);
        is_spared && (delivery.backlog().is_some() || self.backlogs.had_backlog(delivery.node, started))
    }

    /// Whether the only explanation for a lost input is that the service stopped writing outputs altogether.
    fn is_after_writing_stopped(&self, input: &Input<'_>, failure: &Deviation) -> bool {
        failure.step == FailedStep::Unseen && self.writing_stopped_before(input.record).is_some()
    }

    /// The period in which the outputs stopped, if no later record of this input's partition has an output.
    fn writing_stopped_before(&self, record: Option<AppendedRecord>) -> Option<&Period> {
        let is_in_tail = self.next_success(record?).is_none();
        self.stopped_writing.as_ref().filter(|_| is_in_tail)
    }

    /// Whether a process committed past the record while its output was still pending.
    fn is_committed_early(&self, input: &Input<'_>, failure: &Deviation) -> bool {
        let (Some(record), Some(node)) = (input.record, failure.node) else {
            return false;
        };
        match failure.step {
            FailedStep::Crash => {
                self.is_committed_by(input, failure) && !self.service.may_be_removed(input, failure.time)
            }
            // A service that waits for its outputs can also lose records at shutdown, so require proof: another record
            // whose offset was committed before its output was appended.
            FailedStep::Shutdown if self.was_blocked_at(node, input, failure.time) => *self
                .early_committers
                .borrow_mut()
                .entry((node, record.partition))
                .or_insert_with(|| self.service.early_commit(record, node).is_some()),
            _ => false,
        }
    }

    fn was_blocked_at(&self, node: NodeId, input: &Input<'_>, exit: SimTime) -> bool {
        let deliveries = input
            .record
            .into_iter()
            .flat_map(|record| self.service.deliveries(record));
        let mut on_node = deliveries.filter(|delivery| delivery.node == node && delivery.at.time <= exit);
        on_node.any(|delivery| self.failures.was_waiting_at_exit(node, &(delivery.at.time..=exit)))
    }

    /// The exit that lost a record, if the process had recovered from an earlier failed call and stored no later
    /// record.
    fn exit_after_retry(&self, work: &Work, record: Option<AppendedRecord>) -> Option<Deviation> {
        let exit = self.exit(work.node, &work.period)?;
        let next = self.next_success(record?);
        let is_overtaken = next.is_some_and(|next| self.done_by(next).is_some_and(|done| done < exit.time));
        let has_recovered = self
            .failures
            .has_recovered(work.node, &(*work.period.start()..=exit.time));
        (has_recovered && !is_overtaken).then_some(exit)
    }

    fn next_success(&self, record: AppendedRecord) -> Option<&Success> {
        let later = (record.partition, record.offset.next())..(record.partition + 1, Offset::ZERO);
        self.records.range(later).next().map(|(_, success)| success)
    }

    /// When an input's output was appended. Sink rows have no time, so the last delivery is used instead.
    fn done_by(&self, success: &Success) -> Option<SimTime> {
        success
            .appended
            .or_else(|| Some(self.service.deliveries(success.input).last()?.at.time))
    }

    /// Whether a source input was lost in the producer buffer of a program that uses no other store.
    fn is_accepted_early(&self, failure: &Deviation) -> bool {
        let is_in_buffer = matches!(
            failure.step,
            FailedStep::Crash | FailedStep::Shutdown | FailedStep::Produce
        );
        is_in_buffer && failure.node.is_some_and(|node| self.early_repliers.contains(&node))
    }

    /// Whether the crashed process had itself sent a commit past the input. Otherwise its successor may have skipped
    /// the input.
    fn is_committed_by(&self, input: &Input<'_>, crash: &Deviation) -> bool {
        let Some(record) = input.record else { return false };
        let mut commits = self.service.model.handling.commits(self.service.partition(record));
        commits.any(|(offset, call)| {
            offset > record.offset && Some(call.client) == crash.node && call.sent.time <= crash.time
        })
    }

    fn failure(&self, input: &Input<'_>, matched: &Matched<Pipeline<'_>>, is_repeat: bool) -> Deviation {
        let deliveries = Vec::from_iter(
            input
                .record
                .into_iter()
                .flat_map(|record| self.service.deliveries(record)),
        );
        let passed = input.passed.map_or(matched.at, |(at, _)| at);
        let delivery = if is_repeat {
            deliveries.first()
        } else {
            deliveries
                .iter()
                .rfind(|delivery| delivery.at <= passed)
                .or(deliveries.first())
        };
        let works = match (input.record, delivery) {
            (Some(record), Some(delivery)) => self.works_on_record(record, delivery, passed),
            (Some(_), None) => return self.not_received(passed),
            (None, _) => self.works_on_row(input),
        };
        let seen = if is_repeat {
            self.repeat(&works, &deliveries)
        } else {
            self.failed_output(&works, matched)
                .or_else(|| self.exit_after_retry(works.first()?, input.record))
                .or_else(|| self.loss(&works, input.record))
        };
        seen.unwrap_or_else(|| match works.first() {
            Some(work) => Deviation::unseen(Some(work.node), work.due),
            None => Deviation::unseen(None, passed.time),
        })
    }

    fn not_received(&self, passed: At) -> Deviation {
        let claims = self.service.model.claims;
        let mut members = self.service.groups.iter().flat_map(|group| claims.users(group));
        Deviation {
            node: members.next().or(self.writers.first().copied()),
            step: FailedStep::NotReceived,
            time: passed.time,
            former: None,
        }
    }

    /// The work periods for a record: first the receiver's, then those of the output writers if they are other
    /// programs.
    fn works_on_record(&self, record: AppendedRecord, delivery: &Delivery, passed: At) -> Vec<Work> {
        let model = self.service.model;
        let partition = self.service.partition(record);
        let on_node = model
            .handling
            .processing_period(partition, record.offset, delivery, passed);
        let next_done = self.next_success(record).and_then(|next| {
            next.sent.or_else(|| {
                let received = self.service.deliveries(next.input).last()?.at.time;
                // Within a fetched batch, only the commits show when each record was processed.
                Some(received.max(on_node.end.time))
            })
        });
        let end = match next_done {
            Some(done) if self.service.groups.is_empty() => done.max(on_node.start.time),
            Some(done) => done.max(on_node.end.time),
            // If no input has an output, end the period here, so that unrelated later failures are not blamed.
            None if self.records.is_empty() => on_node.end.time,
            None => NEVER,
        };
        let work = Work {
            node: delivery.node,
            period: on_node.start.time..=end,
            due: on_node.end.time.min(next_done.unwrap_or(NEVER)),
            partition: Some(partition),
            is_in_backlog: delivery.backlog().is_some(),
        };
        let mut works = vec![work.clone()];
        let program = model.contract.program_of(delivery.node);
        if self
            .writers
            .iter()
            .all(|writer| model.contract.program_of(*writer) != program)
        {
            works.extend(self.writers.iter().map(|&node| Work { node, ..work.clone() }));
        }
        works
    }

    /// The work periods for a source row: first that of the instance that served the request, if known, then those of
    /// the output writers.
    fn works_on_row(&self, input: &Input<'_>) -> Vec<Work> {
        let model = self.service.model;
        let row = self.service.pipeline.by_id[input.id].accepted[0];
        let previous_done = self.rows.range(..row).next_back().map(|(_, done)| *done);
        let next_done = self.rows.range(row + 1..).next().map(|(_, done)| *done);
        let (start, due) = match input.request {
            Some(request) => (request.period.start.time, request.period.end.time),
            None => (previous_done.unwrap_or_default(), next_done.unwrap_or(input.at.time)),
        };
        let end = next_done.unwrap_or(if self.rows.is_empty() { due } else { NEVER });
        let mut nodes = Vec::from_iter(self.writers.iter().copied());
        nodes.sort_by_key(|node| model.contract.program_of(*node));
        if let Some(RowSource::Requests { name, .. }) = &self.service.pipeline.spec.source {
            let mut calls = model.handling.calls.between(start, due).iter();
            if let Some(call) = calls.rfind(|call| model.contract.program_of(call.client) == Some(name)) {
                nodes.retain(|node| *node != call.server);
                nodes.insert(0, call.server);
            }
        }
        let work = |node| Work {
            node,
            period: start..=end.max(due),
            due,
            partition: None,
            is_in_backlog: false,
        };
        nodes.into_iter().map(work).collect()
    }

    /// The failed step for an output that was sent but is not stored.
    fn failed_output(&self, works: &[Work], matched: &Matched<Pipeline<'_>>) -> Option<Deviation> {
        let (output, outcome) = matched
            .outputs
            .iter()
            .rfind(|(_, outcome)| *outcome != OutputOutcome::Stored)?;
        let (node, sent) = self.send(output.uid?)?;
        let end = works.first().map_or(sent, |work| sent.max(*work.period.end()));
        let step = match outcome {
            OutputOutcome::Lost(_) => FailedStep::AckedOutputLost,
            OutputOutcome::Aborted => FailedStep::Abort,
            _ => {
                if let Some(exit) = self.exit(node, &(sent..=end)) {
                    return Some(exit);
                }
                FailedStep::Produce
            }
        };
        // Date the failure after the send: its fault may begin while the output is in flight or its transaction open.
        let is_bounded = end != NEVER && *outcome == OutputOutcome::Aborted;
        Some(Deviation::new(
            node,
            step,
            if is_bounded { end } else { sent + MAX_BUFFERING / 2 },
        ))
    }

    /// Why no output was sent.
    fn loss(&self, works: &[Work], record: Option<AppendedRecord>) -> Option<Deviation> {
        let failures = &self.failures;
        let spec = &self.service.pipeline.spec;
        let has_topic = !spec.outputs.is_empty() || spec.source.is_some();
        let has_store = spec.sink.is_some() || spec.source.is_some();
        let kafka_step = if has_topic {
            FailedStep::Produce
        } else {
            FailedStep::Consume
        };
        // A fault that failed no request explains the end of all outputs only if it was active at that moment.
        let may_be_outage = self.writing_stopped_before(record).is_none_or(|end| {
            let mut faults = self.service.model.disturbances(*end.start(), *end.end());
            faults.next().is_some()
        });
        let explanations: [Explanation<'_>; 9] = [
            &|work| failures.failed_call(work.node, &self.until_exit(work)),
            &|work| failures.broken_connection(work.node, &self.until_exit(work)),
            &|work| has_store.then(|| failures.file_write(work.node, *work.period.start()))?,
            &|work| self.exit(work.node, &work.period),
            &|work| has_topic.then(|| failures.failed_send(work.node, &work.period))?,
            &|work| failures.thread_stall(work.node, *work.period.start()),
            &|work| {
                let backlog = Deviation::new(work.node, FailedStep::Backlog, *work.period.start());
                work.is_in_backlog.then_some(backlog)
            },
            &|work| {
                failures.revocation(
                    work.node,
                    work.partition,
                    &(*work.period.start()..=work.due + MAX_BUFFERING),
                )
            },
            &|work| may_be_outage.then(|| failures.outage(work.node, &work.period, kafka_step.clone()))?,
        ];
        explanations.iter().find_map(|explain| works.iter().find_map(explain))
    }

    /// Why an input has several outputs.
    fn repeat(&self, works: &[Work], deliveries: &[&Delivery]) -> Option<Deviation> {
        let failures = &self.failures;
        let has_topic = !self.service.pipeline.spec.outputs.is_empty();
        let explanations: [Explanation<'_>; 5] = [
            &|work| has_topic.then(|| failures.failed_send(work.node, &work.period))?,
            &|work| failures.failed_call(work.node, &work.period),
            &|work| self.exit(work.node, &work.period),
            &|work| failures.thread_stall(work.node, *work.period.start()),
            &|work| failures.outage(work.node, &work.period, FailedStep::Produce),
        ];
        let retry = || explanations.iter().find_map(|explain| works.iter().find_map(explain));
        failures.redelivery(deliveries).or_else(retry)
    }

    /// The process exit that interrupted the work in `period`, if any.
    fn exit(&self, node: NodeId, period: &Period) -> Option<Deviation> {
        let exit = self.failures.exit(node, *period.start())?;
        let is_near = exit.time.since(*period.end()) < MAX_BUFFERING;
        (is_near || self.failures.was_waiting_at_exit(node, period)).then_some(exit)
    }

    fn until_exit(&self, work: &Work) -> Period {
        let (start, end) = work.period.clone().into_inner();
        start
            ..=self
                .failures
                .exit(work.node, start)
                .map_or(end, |exit| end.min(exit.time))
    }

    /// The sender of a record, and the send time.
    fn send(&self, uid: Uid) -> Option<(NodeId, SimTime)> {
        let send = self.service.model.sent(uid)?;
        Some((send.node, send.invoked.time))
    }
}

/// Whether an instance calls no other program, and sends most of its batches after responding to its latest request.
fn replies_early(model: &Observed<'_>, node: NodeId) -> bool {
    let mut last_reply = None;
    let (mut batches, mut late_batches) = (0, 0);
    for call in model.handling.calls.all() {
        if call.server == node {
            last_reply = (!call.has_failed()).then_some(call.ended);
        } else if call.client == node && call.is_to_dependency() {
            return false;
        } else if call.client == node && call.operation == Operation::Kafka(ApiKey::Produce) {
            batches += 1;
            late_batches += u32::from(last_reply.is_some_and(|reply| reply < call.sent));
        }
    }
    2 * late_batches > batches
}
