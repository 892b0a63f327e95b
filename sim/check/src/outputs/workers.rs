//! Checks the outputs of Trial's built-in workers, which report the input of each output. With transactions they
//! guarantee exactly one output per input, in input order. Without, they guarantee at least one.

use std::collections::BTreeMap;

use broker_core::sorted::{SortedMap, sort_by_key};
use broker_core::types::{GroupId, Offset, TopicPartition};
use sim_events::history::{At, Transformed};
use sim_scenario::scenario::{Guarantee, WorkerProgram};

use super::{Matched, Obligation, OutputOutcome, Service, judge};
use crate::model::groups::Group;
use crate::model::groups::work::Flags;
use crate::model::names::record_name;
use crate::model::share::{Action, Ending, SharePartition};
use crate::model::transactions::calls::Transaction;
use crate::model::witness::Line;
use crate::model::{Context, Evidence, Model, Nodes, Notes};
use crate::verdict::{Check, Classification, Count};

/// A group's work on one input.
struct Worker<'a> {
    model: &'a Model,
    nodes: &'a Nodes,
    progress: Progress<'a>,
    is_transactional: bool,
}

/// The state that shows whether a group has finished an input.
#[derive(Clone, Copy)]
enum Progress<'a> {
    Offsets(&'a Group),
    Share(&'a SharePartition),
}

/// One attempt to make the output of an input.
#[derive(Clone, Copy)]
struct Attempt<'a> {
    at: At,
    step: &'a Transformed,
    transaction: Option<&'a Transaction>,
    /// The output's partition index and offset, if it is in a committed log.
    location: Option<(usize, Offset)>,
}

pub(super) fn check(ctx: &mut Context<'_>, model: &Model) {
    let mut inputs: BTreeMap<_, Vec<(Attempt<'_>, OutputOutcome)>> = BTreeMap::new();
    for (at, step) in &model.transactions.outputs {
        let Some(send) = model.sends.find(step.output) else {
            continue;
        };
        let (at, transaction, location) = (*at, model.transaction_of(send.uid), send.location());
        let record = location.and_then(|(log, offset)| model.partitions[log].committed_log.at(offset));
        let outcome = OutputOutcome::of_record(model, send.uid, record.map(|record| record.status));
        let attempts = inputs.entry((&step.group, step.partition, step.offset, step.input));
        attempts.or_default().push((
            Attempt {
                at,
                step,
                transaction,
                location,
            },
            outcome,
        ));
    }
    // The output of the latest input so far, by group, input partition and output partition.
    let mut latest: SortedMap<(&GroupId, TopicPartition, usize), Attempt<'_>> = SortedMap::new();
    for ((id, partition, ..), outputs) in inputs {
        let share = model.shares.find(id, partition).map(Progress::Share);
        let progress = share.or_else(|| model.groups.named(&id.0).map(Progress::Offsets));
        let (Some(progress), Some(&(last, _))) = (progress, outputs.last()) else {
            continue;
        };
        let worker = Worker {
            model,
            nodes: ctx.nodes,
            progress,
            // Share group acknowledgements are never transactional, and a send that the producer rejected has no
            // transaction.
            is_transactional: share.is_none()
                && outputs.iter().any(|(attempt, _)| attempt.transaction.is_some())
                && outputs
                    .iter()
                    .all(|(attempt, outcome)| attempt.transaction.is_some() || *outcome == OutputOutcome::Unwritten),
        };
        let is_committed = |(attempt, outcome): &&(Attempt<'_>, OutputOutcome)| {
            *outcome == OutputOutcome::Stored && attempt.transaction.is_some()
        };
        if let Some(&(attempt, _)) = outputs.iter().find(is_committed)
            && share.is_none()
            && let Some((log, _)) = attempt.location
            && let Some(before) = latest.insert((id, partition, log), attempt)
            && before.location > attempt.location
        {
            worker.report_order(ctx, before, attempt);
        }
        // Fast path: nearly every input has exactly one output, which is correct under any obligation.
        if !matches!(outputs[..], [(_, OutputOutcome::Stored)]) {
            let guarantee = match worker.is_transactional {
                true => Guarantee::ExactlyOnce,
                false => Guarantee::AtLeastOnce,
            };
            let (at, inputs) = (last.at, vec![(last, worker.obligation(last.step))]);
            judge(ctx, &worker, guarantee, &Matched { at, inputs, outputs }, None, &|_| {
                None
            });
        }
    }
}

impl<'a> Worker<'a> {
    fn obligation(&self, step: &Transformed) -> Obligation {
        match self.progress {
            Progress::Offsets(group) => self.obligation_by_offsets(group, step),
            Progress::Share(share) => self.obligation_by_share_state(share, step),
        }
    }

    /// Only an input that was processed and accepted needs an output. Other rules report records that were accepted
    /// unprocessed, or never accepted.
    fn obligation_by_share_state(&self, share: &SharePartition, step: &Transformed) -> Obligation {
        // The group may also have plain workers, which process a record without an output.
        let is_plain = |node| {
            let workers = self.model.groups.workers.of(node);
            workers.is_some_and(|workers| matches!(workers.program, WorkerProgram::Plain))
        };
        let is_processed = share.record(step.offset).is_some_and(|record| {
            let by_plain = record
                .steps
                .iter()
                .filter(|step| step.action == Action::Processed && is_plain(step.node));
            usize::from(record.successes) > by_plain.count()
        });
        match share.ending(self.model, step.offset) {
            Some((_, Ending::Accepted)) if is_processed && !share.is_reused(self.model, step.offset) => {
                Obligation::Owed
            }
            Some(_) => Obligation::Optional,
            None => Obligation::Pending,
        }
    }

    fn obligation_by_offsets(&self, group: &Group, step: &Transformed) -> Obligation {
        let (work, partition, offset) = (&group.work, step.partition, step.offset);
        let record = self.model.find(partition).and_then(|log| log.committed_log.at(offset));
        let is_due = record.is_some_and(|record| record.uid == step.input && record.is_due(work.isolation))
            && work.of(partition).is_none_or(|progress| !progress.was_jumped(offset));
        // Only finished work needs an output: a commit past unfinished work is reported as skipped-processing, and a
        // program may dead-letter an input whose output it could not send.
        let state = work.state(partition, offset, step.input);
        let is_done = self.is_transactional || state.is_some_and(|state| state.flags.has(Flags::PROCESSED));
        match (is_due && is_done, group.position(partition) > Some(offset)) {
            (true, true) => Obligation::Owed,
            (true, false) => Obligation::Pending,
            (false, _) => Obligation::Optional,
        }
    }

    fn report_order(&self, ctx: &mut Context<'_>, before: Attempt<'a>, attempt: Attempt<'a>) {
        let class = self.class(
            &attempt,
            &[(before, OutputOutcome::Stored), (attempt, OutputOutcome::Stored)],
        );
        let category = "outputs are not in the order of their inputs";
        let count = Count::record(attempt.step.input);
        let ctx = &mut ctx.earlier(before.at.max(attempt.at));
        ctx.counted_finding(
            Check::ExactlyOnceOrder,
            class,
            category,
            &Notes::default(),
            count,
            || {
                let mut evidence = self.describe_input(&attempt);
                evidence.text += &format!(" has its output before that of offset {}", before.step.offset);
                evidence.and([self.describe_output(&before), self.describe_output(&attempt)])
            },
        );
    }
}

impl<'a> Service for Worker<'a> {
    /// An input is represented by the last attempt to process it.
    type Input = Attempt<'a>;
    type Output = Attempt<'a>;

    fn reported_as(&self, check: Check) -> Check {
        if self.is_transactional {
            Check::ExactlyOnceCount
        } else {
            check
        }
    }

    fn class(&self, input: &Attempt<'a>, outputs: &[(Attempt<'a>, OutputOutcome)]) -> Classification {
        let Progress::Offsets(group) = self.progress else {
            return Classification::Violation;
        };
        let mut transactions: Vec<_> = outputs.iter().filter_map(|(attempt, _)| attempt.transaction).collect();
        sort_by_key(&mut transactions, |transaction| transaction.number);
        self.model
            .classify_input(group.index, input.step.partition, input.step.offset, &transactions)
    }

    fn describe_input(&self, &Attempt { at, step, .. }: &Attempt<'a>) -> Evidence {
        let (name, label) = (record_name(step.input), self.model.label(step.partition));
        let offset = step.offset;
        let lines = match self.progress {
            Progress::Offsets(group) => group.offsets.lines(self.model, step.partition, at).take(2).collect(),
            Progress::Share(share) => share
                .record(offset)
                .map_or(Vec::new(), |record| record.lines(self.nodes, offset, at)),
        };
        Evidence::from(format!(
            "{name} at offset {offset} of {label}, an input of group {},",
            step.group
        ))
        .and(lines.into_iter().take(2))
    }

    fn describe_output(&self, attempt: &Attempt<'a>) -> Line {
        let mut text = format!(
            "the output for offset {} was sent as uid {}",
            attempt.step.offset, attempt.step.output.0
        );
        if let Some(transaction) = attempt.transaction {
            text += &format!(" in {}", transaction.name(self.nodes));
        }
        if let Some((log, offset)) = attempt.location {
            text += &format!(" (offset {offset} of {})", self.model.partitions[log].label);
        }
        Line { at: attempt.at, text }
    }
}
