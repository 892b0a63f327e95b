//! Explains what the programs did with an input that has too few or too many outputs. The text claims only what network
//! traffic shows, which excludes when a row was stored and which record a call was for.

use broker_core::protocol::ApiKey;
use broker_core::types::{NodeId, Offset, TopicPartition};
use reports::numbers::counted;
use sim_events::describe::{self, Names};
use sim_events::history::{At, Environment};

use super::{Input, Passed, Pipeline};
use crate::programs::{
    AppendedRecord, Call, Delivery, Ending, FailedStep, GRACE_PERIOD, Handling, Matched, Operation, OutputOutcome,
    Progress, Records, RoutineErrors, Share, ShareEnding, Subject,
};

impl Pipeline<'_> {
    fn handling(&self) -> &Handling {
        self.model.handling
    }

    pub(super) fn partition(&self, record: AppendedRecord) -> TopicPartition {
        self.model.log(record.partition).id
    }

    /// Whether the service has received an input, and was not still fetching it over and over at the end.
    pub(super) fn has_got_past(&self, input: AppendedRecord) -> bool {
        /// A process that receives a record this often is in a loop. A restart or one retry repeats it only once.
        const LOOP: usize = 3;
        let Some(last) = self.deliveries(input).last() else {
            return false;
        };
        let end = self.handling().stopping.unwrap_or(self.model.now);
        let started = self
            .model
            .exits_of(last.node)
            .take_while(|exit| *exit < last.at.time)
            .last();
        let of_last_process = self
            .deliveries(input)
            .filter(|delivery| delivery.node == last.node && Some(delivery.at.time) > started);
        of_last_process.count() < LOOP || end.time.since(last.at.time) > GRACE_PERIOD
    }

    /// Whether `node` belongs to the pipeline's service, as opposed to another group that reads the same input.
    pub(super) fn is_of_service(&self, node: NodeId) -> bool {
        let model = self.model;
        let mut users = self.groups.iter().flat_map(|group| model.claims.users(group));
        users.any(|user| model.is_one_program(user, node))
            || self.groups.is_empty() && model.contract.is_under_test(node)
    }

    pub(super) fn deliveries(&self, input: AppendedRecord) -> impl Iterator<Item = &Delivery> {
        let deliveries = self.handling().deliveries_of(self.partition(input), input.offset);
        deliveries.filter(|delivery| self.is_of_service(delivery.node))
    }

    /// The subject of a finding about `inputs` (id and record), covering the time up to `until`.
    pub(super) fn subject_of(&self, inputs: &[(&[u8], AppendedRecord)], until: At) -> Subject {
        let mut subject = Subject::during(inputs.iter().map(|(_, input)| input.at).min().unwrap_or_default()..until);
        if !self.groups.is_empty() {
            let nodes = self.model.contract.real_clients.iter().copied();
            subject.nodes = nodes.filter(|node| self.is_of_service(*node)).collect();
        }
        subject.traced = inputs.first().and_then(|(id, _)| self.traced(id));
        // A sink is read long after the service finished, so end the period when the work ended.
        let mut done = None;
        for &(id, input) in inputs {
            let partition = self.partition(input);
            let work = self
                .deliveries(input)
                .last()
                .map(|last| self.handling().processing_period(partition, input.offset, last, until));
            done = done
                .max(work.map(|work| work.end))
                .max(self.passed(input).map(|(at, _)| at));
            subject.records.push((partition, input.offset));
            subject.ids.push(describe::key(id));
            subject.outputs.extend(
                self.pipeline
                    .by_id
                    .get(id)
                    .into_iter()
                    .flat_map(|records| &records.sent),
            );
        }
        if self.pipeline.spec.sink.is_some() {
            subject.period.end = done.unwrap_or(until);
        }
        subject
    }

    pub(super) fn traced(&self, id: &[u8]) -> Option<(usize, Vec<u8>)> {
        let mut pipelines = self.model.pipelines.iter();
        let index = pipelines.position(|pipeline| core::ptr::eq(pipeline, self.pipeline))?;
        Some((index, id.to_vec()))
    }

    /// How the service moved past an input that it never received, or that a reset made it skip.
    fn bypass(&self, input: &Input<'_>) -> Option<String> {
        let record = input.record?;
        let was_received = self.deliveries(record).next().is_some();
        if was_received && !matches!(input.passed?.1, Passed::SkippedToEnd(_) | Passed::ExpiredToEnd(_)) {
            return None;
        }
        let how = match input.passed?.1 {
            Passed::SkippedToEnd(_) => {
                "it had no committed offset, and began at the end (as with auto.offset.reset=latest)".to_owned()
            }
            Passed::ExpiredToEnd(_) => {
                "its offset was out of range, and it skipped the remaining records (as with auto.offset.reset=latest)"
                    .to_owned()
            }
            Passed::Operator(offset) => format!("an operator reset its group to offset {offset}"),
            Passed::Reset(offset, _) => format!("it had no valid offset, and began at offset {offset}"),
            Passed::Commit(_, offset) => format!("it committed offset {offset} without fetching that record"),
            Passed::Finished(..) | Passed::LaterOutput | Passed::Idle => return None,
        };
        let what = if was_received {
            "did not return to"
        } else {
            "never received"
        };
        Some(format!("the service {what} {}: {how}", self.location(record)))
    }

    /// Describes how an input was lost, for steps where the general explanation would blame a fault that only coincided
    /// with the loss.
    fn mechanism(&self, input: &Input<'_>, matched: &Matched<Self>, step: FailedStep) -> Option<String> {
        let (record, (passed, _)) = input.record.zip(input.passed)?;
        let delivery = self
            .deliveries(record)
            .take_while(|delivery| delivery.at < passed)
            .last()?;
        let wording = self.model.wording();
        let (name, location) = (wording.node(delivery.node), self.location(record));
        let has_topic = self.pipeline.spec.sink.is_none();
        match step {
            FailedStep::Backlog if has_topic && matched.outputs.is_empty() => Some(format!(
                "{name} received {location} in a backlog, never sent its output, and committed past it"
            )),
            FailedStep::Backlog if !has_topic => Some(format!(
                "{name} received {location} in a backlog, and committed past it without storing it"
            )),
            FailedStep::EarlyCommit if has_topic => {
                let incidents = self.handling().incidents_of(delivery.node, delivery.at);
                let (at, exit) = incidents
                    .map(|incident| &incident.began)
                    .find(|(_, event)| !matches!(event, Environment::Paused | Environment::FaultBegan(..)))?;
                let then = if at.time.since(passed.time) < GRACE_PERIOD {
                    "then"
                } else {
                    "later"
                };
                Some(format!(
                    "{name} committed past {location} before its output was acknowledged, and {then} {}",
                    wording.event(exit)
                ))
            }
            _ => None,
        }
    }

    pub(super) fn subject_of_input(&self, input: &Input<'_>, matched: &Matched<Self>) -> Subject {
        let mut subject = match input.record {
            Some(record) => self.subject_of(&[(input.id, record)], matched.at),
            None => {
                let (before, after) = self.neighbours(input.id);
                let last_output = self.pipeline.by_id[input.id].outputs.last().map(|output| output.at);
                let period = input.request.map(|request| &request.period);
                let since = period.map(|period| period.start).or(before).unwrap_or_default();
                // Sink rows have no times, so `after` may be unknown. For a missing output, use the end of its request.
                let is_missing = matched.count(&OutputOutcome::Stored) == 0;
                let after = after.or(period.filter(|_| is_missing).map(|period| period.end));
                Subject {
                    ids: vec![describe::key(input.id)],
                    traced: self.traced(input.id),
                    outputs: self.pipeline.by_id[input.id].sent.clone(),
                    ..Subject::during(since..after.max(last_output).unwrap_or(matched.at).max(since))
                }
            }
        };
        subject.is_loss = matched.count(&OutputOutcome::Stored) < matched.inputs.len();
        let step = self.last_step.take();
        subject.cause = self
            .bypass(input)
            .or_else(|| self.mechanism(input, matched, step?))
            .filter(|_| subject.is_loss);
        if let Some(wipe) = self.removal(input).filter(|_| subject.is_loss) {
            subject.cause = Some(self.explain_removal(wipe));
        }
        if let Some((at, Passed::Finished(_, ShareEnding::Accepted))) = input.passed {
            subject.accepted = Some(at);
        }
        if let Some((passed, _)) = input
            .passed
            .filter(|_| subject.is_loss && matched.count(&OutputOutcome::Stored) > 0)
        {
            // The stored outputs belong to other inputs with the same id.
            let unstored = matched
                .outputs
                .iter()
                .filter(|(_, outcome)| *outcome != OutputOutcome::Stored);
            subject.outputs = unstored.filter_map(|(output, _)| output.uid).collect();
            subject.period.end = passed.max(subject.period.start);
        }
        subject
    }

    pub(super) fn explain_loss(
        &self,
        input: AppendedRecord,
        (at, passed): (At, Passed<'_>),
        matched: &Matched<Self>,
    ) -> Option<String> {
        let offset = match passed {
            Passed::Commit(_, offset) => offset,
            Passed::Finished(share, ending) => return Some(self.explain_finish(input, share, (at, ending))),
            Passed::SkippedToEnd(end) => {
                return Some(format!(
                    "It arrived after the service had started, but the partition had no committed offset, so \
                     auto.offset.reset=latest skipped to offset {end}"
                ));
            }
            Passed::Idle => {
                let received = self.deliveries(input).last()?;
                return Some(format!(
                    "{} received it at {}, and was idle until it was stopped at {}",
                    self.model.wording().node(received.node),
                    received.at.time,
                    at.time
                ));
            }
            Passed::Operator(_) | Passed::LaterOutput | Passed::Reset(..) | Passed::ExpiredToEnd(_) => return None,
        };
        let wording = self.model.wording();
        let partition = self.partition(input);
        let (_, commit) = self
            .handling()
            .commits(partition)
            .rfind(|(committed, call)| *committed == offset && call.sent <= at && self.is_of_service(call.client))?;
        let name = wording.node(commit.client);
        let committed = format!(
            "committed offset {offset} of {} at {}",
            wording.partition(partition),
            commit.sent.time
        );
        let deliveries = self.deliveries(input);
        let Some(delivery) = deliveries
            .filter(|delivery| delivery.node == commit.client && delivery.at < commit.sent)
            .last()
        else {
            return Some(format!("{name} {committed} without having received it"));
        };
        let early_commit = self.early_commit(input, commit.client);
        let first_output = matched.outputs.first();
        let is_sent_late =
            !commit.is_producer_call() && first_output.is_some_and(|(output, _)| output.at > commit.sent);
        let shortfall = match matched.outputs.last() {
            None if self.pipeline.spec.sink.is_some() => self.uncalled_dependency(delivery, commit).unwrap_or_default(),
            None if early_commit.is_some() => " before it had sent the output".to_owned(),
            None => ", but never sent an output".to_owned(),
            Some((_, OutputOutcome::Aborted)) => " although the output's transaction was aborted".to_owned(),
            Some((_, OutputOutcome::Lost(_))) => {
                ". The output was acknowledged, but the cluster does not have it".to_owned()
            }
            Some(_) if is_sent_late => " before it sent the output, which was never acknowledged".to_owned(),
            Some(_) => " although the output that it sent was never acknowledged".to_owned(),
        };
        let mut sentences = vec![format!(
            "{name} received it at {}, and {committed}{shortfall}",
            delivery.at.time
        )];
        sentences.extend(self.backlog(delivery, commit));
        sentences.extend(self.overtaken(input, offset, commit));
        let incident = self.handling().incidents_of(commit.client, commit.sent).next();
        if let Some((at, event)) = incident.map(|incident| &incident.began) {
            let what = format!("It {} at {}", wording.event(event), at.time);
            if early_commit.is_some() || is_sent_late {
                sentences.push(format!("{what}, and the output was never written"));
            } else if at.time.since(commit.sent.time) < GRACE_PERIOD {
                sentences.push(what);
            }
        }
        if let Some(stop) = self.stop_while_behind().filter(|_| incident.is_none()) {
            sentences.push(format!(
                "It was asked to stop at {}, when `settle` was used up",
                stop.time
            ));
        }
        sentences.extend(early_commit);
        Some(sentences.join(". "))
    }

    fn explain_finish(&self, input: AppendedRecord, share: Share<'_>, (at, ending): (At, ShareEnding)) -> String {
        let wording = self.model.wording();
        let mut text = format!("At {}, it {}", at.time, share.describe(input.offset, ending));
        if matches!(ending, ShareEnding::Rejected | ShareEnding::Exhausted(_)) {
            text += &match share.dead_letter_topic() {
                Some(topic) => format!(". No dead letter for it reached {topic}"),
                None => format!(". Share group {} has no dead-letter topic", share.group),
            };
        }
        let Some(delivery) = self.deliveries(input).take_while(|delivery| delivery.at <= at).last() else {
            return text;
        };
        text += &format!(
            ". {} last received it at {}",
            wording.node(delivery.node),
            delivery.at.time
        );
        let incident = self.handling().incidents_of(delivery.node, delivery.at).next();
        if let Some((began, event)) = incident.map(|incident| &incident.began)
            && began.time.since(at.time) < GRACE_PERIOD
        {
            text += &format!(", and {} at {}", wording.event(event), began.time);
        }
        text
    }

    /// Evidence that `node` commits early: an input of the same partition whose output was appended after its offset
    /// was committed. Ignores transactions, in which the order does not matter, and outputs that may be delayed by an
    /// intermediate topic.
    pub(super) fn early_commit(&self, lost: AppendedRecord, node: NodeId) -> Option<String> {
        let model = self.model;
        let mut written = model
            .claims
            .writers
            .iter()
            .filter(|(_, writers)| writers.contains(&node));
        let is_read = |topic| {
            self.handling()
                .deliveries
                .keys()
                .any(|partition| partition.topic == topic && model.reads.cursor(node, *partition).delivered.is_some())
        };
        if written.any(|(topic, _)| is_read(*topic)) {
            return None;
        }
        let mut rises: Vec<(Offset, At)> = Vec::new();
        for (offset, call) in self.handling().commits(self.partition(lost)) {
            if call.client == node && !call.is_producer_call() && rises.last().is_none_or(|(last, _)| *last < offset) {
                rises.push((offset, call.sent));
            }
        }
        let early = self.pipeline.by_id.values().filter_map(|records| {
            let ([input], [output]) = (&records.inputs[..], &records.outputs[..]) else {
                return None;
            };
            let (_, committed) = rises.get(rises.partition_point(|(offset, _)| *offset <= input.offset))?;
            let sender = model.sent(output.uid)?.node;
            let is_early = input.partition == lost.partition && sender == node && *committed < output.at;
            is_early.then_some((*input, *committed, output.at))
        });
        // An input that was redelivered after the commit proves nothing, since that explains its late output.
        let (input, committed, appended) =
            early.min_by_key(|(input, ..)| (input.offset > lost.offset, input.offset.0.abs_diff(lost.offset.0)))?;
        let is_redelivered = self
            .deliveries(input)
            .any(|delivery| (committed..appended).contains(&delivery.at));
        (!is_redelivered).then(|| {
            format!(
                "It commits early: it passed offset {} at {}, and that output was only appended at {}",
                input.offset, committed.time, appended.time
            )
        })
    }

    /// A phrase noting that the service made no call to a dependency between this delivery and this commit, if it calls
    /// one at other times.
    fn uncalled_dependency(&self, delivery: &Delivery, commit: &Call) -> Option<String> {
        let calls = &self.handling().calls;
        let is_dependency_call = |call: &&Call| call.client == commit.client && call.is_to_dependency();
        let next = calls.since(delivery.at.time).iter().find(is_dependency_call);
        if next.is_some_and(|next| next.sent < commit.sent) {
            return None;
        }
        let server = next.or_else(|| calls.all().iter().rfind(is_dependency_call))?.server;
        Some(format!(
            " before it had sent anything more to {}",
            self.model.wording().node(server)
        ))
    }

    fn backlog(&self, delivery: &Delivery, commit: &Call) -> Option<String> {
        delivery.backlog()?;
        let calls = self.handling().calls.all().iter();
        let previous = calls.rev().find(|call| call.sent < commit.sent && call.is_like(commit));
        let period = previous.map(|call| call.sent).unwrap_or_default().min(delivery.at)..commit.sent;
        let deliveries = self.handling().deliveries.values().flatten();
        let received = deliveries.filter(|other| other.node == commit.client && period.contains(&other.at));
        let count: i64 = received.map(|other| other.offsets.end.0 - other.offsets.start.0).sum();
        Some(format!(
            "It was working off a backlog, and had received {} of it",
            counted(count as u64, "record")
        ))
    }

    fn overtaken(&self, input: AppendedRecord, committed: Offset, commit: &Call) -> Option<String> {
        let is_written = |records: &&Records| records.outputs.iter().any(|output| output.at < commit.sent);
        let inputs = self
            .pipeline
            .by_id
            .values()
            .filter(is_written)
            .flat_map(|records| &records.inputs);
        let offsets = inputs
            .filter(|later| later.partition == input.partition)
            .map(|later| later.offset);
        let later = offsets
            .filter(|offset| input.offset < *offset && *offset < committed)
            .min()?;
        Some(format!("The later offset {later} had its output by then"))
    }

    pub(super) fn explain_repeat(&self, input: AppendedRecord, matched: &Matched<Self>) -> Option<String> {
        let wording = self.model.wording();
        let mut deliveries = self.deliveries(input);
        let first = deliveries.next()?;
        let name = wording.node(first.node);
        let resent = self.resent(input, first, matched.at).unwrap_or_default();
        let Some(last) = deliveries.last() else {
            return Some(format!("{name} received it only once, at {}{resent}", first.at.time));
        };
        let partition = self.partition(input);
        let between = first.at..last.at;
        let incident = self.handling().incidents_of(first.node, first.at).next();
        let incident = incident
            .map(|incident| &incident.began)
            .filter(|(at, _)| between.contains(at));
        let revoked = self.handling().assignments.iter().find(|change| {
            change.node == first.node
                && !change.is_gain
                && between.contains(&change.at)
                && change.partitions.contains(&partition)
        });
        let then = match (incident, revoked) {
            (Some((at, event)), _) => format!(", and {} at {}", wording.event(event), at.time),
            (None, Some(change)) => format!(", and lost the partition at {}", change.at.time),
            (None, None) => String::new(),
        };
        let is_committed = self.passed(input).is_some_and(|(at, _)| at < last.at);
        let state = if is_committed { "was past it" } else { "was not past it" };
        let state = if self.groups.is_empty() {
            String::new()
        } else if self.groups.iter().any(|group| self.model.is_share_group(group)) {
            format!(
                ", {} its acknowledgement was stored",
                if is_committed { "after" } else { "before" }
            )
        } else {
            format!(", when the committed offset {state}")
        };
        Some(format!(
            "{name} received it at {}{then}{resent}. {} received it again at {}{state}",
            first.at.time,
            wording.node(last.node),
            last.at.time
        ))
    }

    /// Describes a write for this delivery that reached its server but failed, and the retry of that write.
    fn resent(&self, input: AppendedRecord, delivery: &Delivery, until: At) -> Option<String> {
        let wording = self.model.wording();
        let calls = &self.handling().calls;
        let work = self
            .handling()
            .processing_period(self.partition(input), input.offset, delivery, until);
        let routine = RoutineErrors::before(self.model.handling, until.time);
        let failed = calls.between(work.start.time, work.end.time).iter().find(|call| {
            let is_write = match self.pipeline.spec.sink {
                Some(_) => call.is_to_dependency(),
                None => call.operation == Operation::Kafka(ApiKey::Produce),
            };
            let may_have_applied = call.has_failed()
                && !routine.includes(call)
                && call.ending != Ending::Open
                && call.progress > Progress::Sent;
            call.client == delivery.node && is_write && may_have_applied
        })?;
        let next = calls.next_like(failed).filter(|next| next.sent <= work.end)?;
        Some(format!(
            ". It sent {}, and {} again at {}",
            wording.call(failed),
            wording.operation(next),
            next.sent.time
        ))
    }

    /// The output times of the nearest source rows before and after `id`. These approximate when the id was accepted,
    /// which a source does not report.
    fn neighbours(&self, id: &[u8]) -> (Option<At>, Option<At>) {
        let row = self.pipeline.by_id[id].accepted[0];
        let all = self.pipeline.by_id.values();
        let written = all.filter_map(|records| Some((*records.accepted.first()?, records.outputs.first()?.at)));
        let before = written.clone().filter(|(number, _)| *number < row).max();
        let after = written.filter(|(number, _)| *number > row).min();
        (before.map(|(_, at)| at), after.map(|(_, at)| at))
    }

    pub(super) fn explain_unwritten(&self, id: &[u8], matched: &Matched<Self>) -> String {
        let text = match matched.outputs.last() {
            None if self.pipeline.spec.sink.is_some() => "The sink has no row for it",
            None => "The service never sent it to a broker",
            Some((_, OutputOutcome::Lost(_))) => "A broker acknowledged it, but the cluster does not have it",
            Some((_, OutputOutcome::Aborted)) => "Its transaction was aborted",
            Some(_) => "The service sent it, but no broker acknowledged it",
        };
        let (Some(before), after) = self.neighbours(id) else {
            return text.to_owned();
        };
        let wording = self.model.wording();
        let mut text = format!("{text}. The last id before it was written at {}", before.time);
        let incident = self.handling().incidents.iter().find(|incident| {
            let began = incident.began.0;
            // The normal exit of a load generator or a job is not a cause.
            let is_done = incident.began.1 == Environment::Ended && incident.ended.is_none();
            self.model.contract.program_of(incident.node).is_some()
                && !is_done
                && began > before
                && after.is_none_or(|after| began.time < after.time + GRACE_PERIOD)
        });
        if let Some(incident) = incident {
            let (at, event) = &incident.began;
            text += &format!(
                ", and {} {} at {}",
                wording.node(incident.node),
                wording.event(event),
                at.time
            );
        }
        text
    }
}
