//! The parts of a headline: what went wrong in which sink, and the few events that led to it.

use std::collections::BTreeSet;

use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::Offset;
use reports::numbers::counted;
use sim_events::checks::Check;
use sim_events::describe::{self, Names};
use sim_events::history::{At, Environment, SimTime};

use super::path::{Event, Kind};
use super::work::{UNBOUNDED, Work};
use super::{Case, contrast};
use crate::programs::{AppendedRecord, Delivery, PipelineState, names};

impl<'a> Case<'a> {
    /// Describes what went wrong in the sink. `None` if the finding is not about a pipeline's results.
    pub(super) fn symptom(&self) -> Option<String> {
        let pipeline = self.pipeline.or_else(|| self.claimed_pipeline())?;
        let mut pipelines = self.model.pipelines.iter();
        let index = pipelines.position(|other| core::ptr::eq(other, pipeline))?;
        let sink = names::results(&self.model.contract.pipelines, index);
        if self.check == Check::StalledConsumer {
            // The stalled program may be just another reader of the input, so first check that results are missing.
            let spec = &pipeline.spec;
            let is_one_to_one = spec.sink.is_none() && spec.aggregate.is_none() && !pipeline.merges();
            let is_complete = is_one_to_one && pipeline.open.is_empty();
            return (!is_complete).then(|| format!("records stopped reaching {sink}"));
        }
        let (_, id) = self.scope.subject.traced.as_ref()?;
        // The id may be an entire record value, which is too long to print.
        let id = describe::key(id);
        let id = if id.split_whitespace().count() > 3 {
            "an input".to_owned()
        } else {
            format!("id {id}")
        };
        Some(match self.check {
            Check::MissingOutput if self.results(self.records?) > 0 => format!("{id} has too few results in {sink}"),
            Check::MissingOutput => format!("{id} is missing from {sink}"),
            Check::DuplicateOutput => format!("{id} is duplicated in {sink}"),
            Check::NeedlessRepeat => format!("{id} is duplicated in {sink}, although nothing had failed"),
            Check::AbortedRead => format!("{id} reached {sink}, although its transaction was aborted"),
            Check::OutputOrder => format!("{id} reached {sink} out of order"),
            Check::ScatteredKey => format!("the outputs of one key are in several partitions of {sink}"),
            Check::WrongAggregate => format!("{id} has a wrong result in {sink}"),
            _ => return None,
        })
    }

    /// A pipeline whose input is assigned to the failing program, which may have stalled without receiving a record.
    fn claimed_pipeline(&self) -> Option<&'a PipelineState> {
        let model = self.model;
        model.pipelines.iter().find(|pipeline| {
            let groups = model.groups_of(pipeline);
            let claims = model.claims.all().filter(|claim| {
                let may_match = groups.contains(&claim.group) || groups.is_empty() && pipeline.spec.group.is_none();
                may_match && self.scope.subject.nodes.contains(&claim.node)
            });
            let claimed = SortedSet::from_iter(claims.map(|claim| claim.partition));
            let mut inputs = pipeline.by_id.values().flat_map(|records| &records.inputs);
            inputs.any(|input| claimed.contains(&self.model.log(input.partition).id))
        })
    }

    /// Descriptions of a path, from the longest to the shortest.
    pub(super) fn briefs(&self, work: &Work<'_>, mut path: Vec<Event>) -> Vec<String> {
        let wording = self.model.wording();
        if self.scope.subject.is_loss
            && let Some(moved_on) = self.moved_on(work)
        {
            path.retain(|event| event.time < moved_on || event.kind == Kind::Commit);
        }
        let omissions: [fn(Kind) -> bool; 4] = [
            |_| false,
            |kind| matches!(kind, Kind::Delivery | Kind::Call(..) | Kind::Resumption),
            |kind| matches!(kind, Kind::Line(_)),
            |kind| {
                matches!(
                    kind,
                    Kind::Backlog | Kind::Overtaken | Kind::Revocation | Kind::SlowCall(..) | Kind::TransactionEnd
                )
            },
        ];
        let mut briefs = Vec::new();
        for is_omitted in omissions {
            path.retain(|event| !is_omitted(event.kind));
            briefs.push(contrast::describe(wording, &path));
        }
        let first_difference = path.iter().find(|event| !event.kind.is_step());
        briefs.extend(first_difference.map(|event| contrast::describe(wording, core::slice::from_ref(event))));
        briefs.retain(|brief| !brief.is_empty());
        briefs
    }

    /// The time when the instance, after finishing with this record, received a later one that it went on to store.
    /// Rows have no timestamps, so this is the only evidence that the record was no longer buffered.
    pub(super) fn moved_on(&self, work: &Work<'_>) -> Option<SimTime> {
        let (partition, _) = work.input?;
        let attempt = work.attempts.last()?;
        let stored = self.all_records().filter(|records| !records.rows.is_empty());
        let inputs = stored
            .flat_map(|records| &records.inputs)
            .filter(|input| self.position(input).0 == partition);
        let deliveries = inputs.filter_map(|input| self.last_delivery(input));
        let later =
            deliveries.filter(|delivery| delivery.node == attempt.node && delivery.at.time > *attempt.period.end());
        later.map(|delivery| delivery.at.time).min()
    }

    fn last_delivery(&self, input: &AppendedRecord) -> Option<&'a Delivery> {
        self.deliveries(self.position(input)).last()
    }

    /// Describes the loss if a process dropped the first records that it received, including this one, but handled
    /// later ones.
    pub(super) fn lost_at_start(&self) -> Option<String> {
        let handling = self.model.handling;
        let lost = self.deliveries(*self.scope.subject.records.first()?).last()?;
        let process_of = |delivery: &Delivery| {
            let exits = handling
                .incidents_of(delivery.node, At::default())
                .map(|incident| &incident.began);
            (
                delivery.node,
                exits
                    .filter(|(at, event)| *at < delivery.at && *event != Environment::Paused)
                    .count(),
            )
        };
        let mut received: SortedMap<_, Vec<(Offset, At, bool)>> = SortedMap::new();
        for records in self.all_records() {
            if let [input] = &records.inputs[..]
                && !input.is_discarded
                && let Some(delivery) = self.last_delivery(input)
            {
                let (partition, offset) = self.position(input);
                let is_handled = !records.sent.is_empty() || !records.rows.is_empty();
                // The result of a redelivered record may be the work of an earlier process.
                if !is_handled || self.deliveries((partition, offset)).nth(1).is_none() {
                    received.entry((process_of(delivery), partition)).or_default().push((
                        offset,
                        delivery.at,
                        is_handled,
                    ));
                }
            }
        }
        let (lost_partition, lost_offset) = self.scope.subject.records[0];
        let mut affected = BTreeSet::new();
        let mut is_among_them = false;
        for (&(process @ (node, _), partition), records) in received.iter_mut() {
            records.sort();
            let (_, first, is_handled) = records[0];
            let mut deliveries = handling.deliveries[&partition].iter();
            if is_handled || deliveries.any(|other| other.at < first && process_of(other) == process) {
                continue;
            }
            let next = records.iter().find(|(.., is_handled)| *is_handled);
            let until = next
                .map_or(first.time, |(_, at, _)| at.time)
                .max(first.time + UNBOUNDED);
            let mut calls = handling.calls.between(first.time, until).iter();
            // If the process's first write failed, that failure is the better explanation.
            let write = calls.find(|call| call.client == node && (call.is_to_dependency() || call.is_producer_call()));
            if write.is_none_or(|call| !call.has_failed()) {
                affected.insert(process);
                is_among_them |= (process, partition) == (process_of(lost), lost_partition)
                    && next.is_some_and(|(offset, ..)| lost_offset < *offset);
            }
        }
        let starts = SortedSet::from_iter(received.keys().map(|(process, _)| process)).len();
        let when = match affected.len() {
            _ if starts == 1 => "its start".to_owned(),
            count if count == starts => "each start".to_owned(),
            count => format!("{count} of its {}", counted(starts as u64, "start")),
        };
        let program = self.model.contract.program_of(lost.node);
        let name = program.map_or_else(|| self.model.wording().node(lost.node), str::to_owned);
        is_among_them.then(|| {
            format!("the first records that {name} received after {when} are missing, although it handled later ones")
        })
    }
}
