//! The needless-repeat check: an at-least-once service should repeat an output only after an interruption such as a
//! crash or a rebalance.

use core::time::Duration;

use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::TopicId;
use sim_events::checks::{Check, Clause, Count};
use sim_events::describe::{self, Names};
use sim_events::history::{At, Environment};

use super::interruptions::Interruptions;
use super::{Pipeline, distinct, read_at, sole_input};
use crate::programs::{AppendedRecord, Delivery, Evidence, Records, Reporter, slack};

/// If at least one in this many inputs has several different outputs, the service is assumed to fan out by design.
const FAN_OUT: usize = 4;

/// An input with several outputs in one topic, or in the sink.
struct Repeat<'a> {
    id: &'a [u8],
    input: AppendedRecord,
    /// The input's deliveries up to `until`. Never empty.
    deliveries: Vec<&'a Delivery>,
    outputs: usize,
    /// Whether all outputs differ from each other. Always false for sink rows, of which only the ids are known.
    are_different: bool,
    /// The time by which the last output was written.
    until: At,
}

pub(super) fn check(reporter: &mut Reporter<'_>, service: &Pipeline<'_>, interruptions: &Interruptions<'_>) {
    let by_id = &service.pipeline.by_id;
    let mut repeats = Vec::from_iter(
        by_id
            .iter()
            .filter_map(|(id, records)| Repeat::of(service, interruptions, id, records)),
    );
    let fanned_out = repeats
        .iter()
        .filter(|repeat| repeat.are_different && repeat.deliveries.len() == 1);
    let with_output = by_id.values().filter(|records| !records.outputs.is_empty());
    if fanned_out.count() * FAN_OUT >= with_output.count() {
        repeats.retain(|repeat| !repeat.are_different);
    }
    // A client that commits in the background may commit before its rows are written, so extend the period.
    let lead = if service.pipeline.spec.sink.is_some() {
        slack::RECOVERY
    } else {
        Duration::ZERO
    };
    repeats.retain(|repeat| {
        let period = repeat.deliveries[0].at.time..=repeat.until.time + lead;
        !interruptions.explain(repeat.input, &repeat.deliveries, &period)
    });
    repeats.sort_by_key(|repeat| repeat.until);
    for repeat in &repeats {
        repeat.report(reporter, service, repeats.len());
    }
}

impl<'a> Repeat<'a> {
    fn of(
        service: &'a Pipeline<'_>,
        interruptions: &Interruptions<'_>,
        id: &'a [u8],
        records: &Records,
    ) -> Option<Repeat<'a>> {
        if records.outputs.len() < 2 && records.rows.len() < 2 {
            return None;
        }
        let model = service.model;
        let input = sole_input(records).filter(|input| model.is_committed(input))?;
        let mut deliveries = Vec::from_iter(service.deliveries(input));
        let (outputs, are_different, until) = if records.rows.len() > 1 {
            (
                records.rows.len(),
                false,
                rows_written_by(service, interruptions, input, deliveries.last()?)?,
            )
        } else {
            let mut by_topic: SortedMap<TopicId, Vec<AppendedRecord>> = SortedMap::new();
            for output in distinct(&records.outputs).filter(|output| model.is_committed(output)) {
                by_topic
                    .entry(service.partition(output).topic)
                    .or_default()
                    .push(output);
            }
            let outputs = by_topic.into_values().find(|outputs| outputs.len() > 1)?;
            let stored = outputs.iter().filter_map(|output| model.stored(*output));
            let contents: SortedSet<_> = stored.map(|record| record.fingerprint).collect();
            (outputs.len(), contents.len() == outputs.len(), outputs.last()?.at)
        };
        deliveries.retain(|delivery| delivery.at <= until);
        // A redelivery may have an invisible cause: rebalances are not recorded during the final shutdown, and a share
        // group redelivers whenever a lock expires.
        let last = deliveries.last()?;
        let is_unknown = model.handling.stopping.is_some_and(|stop| stop < last.at)
            || service.groups.iter().any(|group| model.is_share_group(group));
        (deliveries.len() == 1 || !is_unknown).then_some(Repeat {
            id,
            input,
            deliveries,
            outputs,
            are_different,
            until,
        })
    }

    /// Describes a commit that moved the offset back to the input before its last delivery, if there was one.
    fn backward_commit(&self, service: &Pipeline<'_>) -> Option<String> {
        let model = service.model;
        let period = self.deliveries[0].at..self.deliveries.last()?.at;
        let peers = model.peers_of(self.deliveries[0].node);
        let commits = model.handling.commits(service.partition(self.input));
        let mut commits = commits.filter(|(_, call)| period.contains(&call.sent) && peers.contains(&call.client));
        let (lower, call) = commits.next_back().filter(|(offset, _)| *offset <= self.input.offset)?;
        let (higher, _) = commits.rfind(|(offset, _)| *offset > self.input.offset)?;
        Some(format!(
            "{} committed offset {lower} at {} after a commit of offset {higher}",
            model.wording().node(call.client),
            call.sent.time
        ))
    }

    fn report(&self, reporter: &mut Reporter<'_>, service: &Pipeline<'_>, total: usize) {
        let wording = service.model.wording();
        let first = self.deliveries[0];
        let again = self.deliveries[1..].last();
        let mut incidents = service.model.handling.incidents_of(first.node, first.at);
        let exit = incidents
            .find(|incident| incident.began.1 == Environment::Ended)
            .map(|exit| exit.began.0);
        let stop = exit.filter(|exit| again.is_some_and(|again| exit.time < again.at.time + slack::PROGRESS));
        let category = match (again, stop) {
            (None, _) => "one delivery has several outputs",
            (Some(_), Some(_)) => "a clean restart repeats outputs",
            (Some(_), None) => "an input was processed again without a cause",
        };
        let evidence = || {
            let name = wording.node(first.node);
            let input = format!("{} (id {})", service.location(self.input), describe::key(self.id));
            let committed = service.passed(self.input).map(|(at, _)| at);
            let mut text = match (self.backward_commit(service), stop) {
                (Some(commits), _) => format!("{commits}, which moved the group back to before {input}"),
                (None, Some(stop)) if committed.is_none_or(|at| at > stop) => format!(
                    "{name} shut down cleanly at {} without committing {input}, which it had received at {}",
                    stop.time, first.at.time
                ),
                _ => format!("{name} received {input} at {}", first.at.time),
            };
            text += &match again {
                Some(again) => format!(
                    ". {} received it again at {}, and",
                    wording.node(again.node),
                    again.at.time
                ),
                None => " and never again, but".to_owned(),
            };
            text += &format!(
                " it has {} outputs. No crash, rebalance or failed request explains that",
                self.outputs
            );
            if total > 1 {
                text += &format!(", for {total} of {} inputs", service.pipeline.by_id.len());
            }
            let mut subject = service.subject_of(&[(self.id, self.input)], self.until);
            subject.cause = match (self.backward_commit(service), stop, again) {
                (Some(_), ..) => Some(format!("{name}'s group was moved back by a commit of a lower offset")),
                (None, Some(stop), _) if committed.is_none_or(|at| at > stop) => Some(format!(
                    "{name} shut down cleanly without committing the records that it had just processed"
                )),
                (None, _, None) => Some(format!("{name} received it once, and wrote it {} times", self.outputs)),
                _ => None,
            };
            Evidence::from(text).about(subject)
        };
        reporter.report(
            self.until,
            Check::NeedlessRepeat,
            Clause::Suspected.into(),
            category,
            Count::Plus(self.outputs as u64 - 1),
            evidence,
        );
    }
}

/// The time by which an input's rows were written. Rows have no times, but an at-least-once service writes them before
/// it commits, unless it passes the work to a later stage.
fn rows_written_by(
    service: &Pipeline<'_>,
    interruptions: &Interruptions<'_>,
    input: AppendedRecord,
    last: &Delivery,
) -> Option<At> {
    let read = read_at(&service.pipeline.sink)?;
    if interruptions.has_later_stages {
        return Some(read);
    }
    let handling = service.model.handling;
    Some(
        handling
            .processing_period(service.partition(input), input.offset, last, read)
            .end,
    )
}
