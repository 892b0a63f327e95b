//! Trial's own programs, which name the input of each output. With transactions they promise exactly one output for
//! each input, in the order of the inputs, and without them at least one.

use std::collections::BTreeMap;

use broker_core::sorted::{SortedMap, sort_by_key};
use broker_core::types::{GroupId, Offset, TopicPartition};
use sim_events::history::{At, Transformed};
use sim_scenario::scenario::{Guarantee, WorkerProgram};

use super::{Duty, Fate, Matched, Service, judge};
use crate::model::groups::Group;
use crate::model::groups::work::Flags;
use crate::model::names::record_name;
use crate::model::share::{Action, Ending, SharePartition};
use crate::model::transactions::calls::Transaction;
use crate::model::witness::Line;
use crate::model::{Evidence, Model, Nodes, Notes, Scene};
use crate::verdict::{Check, Count, Ruling};

/// A group's work on one input.
struct Worker<'a> {
    model: &'a Model,
    nodes: &'a Nodes,
    progress: Progress<'a>,
    is_transactional: bool,
}

/// What tells whether a group is done with an input.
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
    /// The index of the partition in whose ledger the output is, and its offset there.
    location: Option<(usize, Offset)>,
}

pub(super) fn check(scene: &mut Scene<'_>, model: &Model) {
    let mut inputs: BTreeMap<_, Vec<(Attempt<'_>, Fate)>> = BTreeMap::new();
    for (at, step) in &model.transactions.outputs {
        let Some(send) = model.sends.find(step.output) else {
            continue;
        };
        let (at, transaction, location) = (*at, model.transaction_of(send.uid), send.location());
        let record = location.and_then(|(log, offset)| model.partitions[log].ledger.at(offset));
        let fate = Fate::of_record(model, send.uid, record.map(|record| record.status));
        let attempts = inputs.entry((&step.group, step.partition, step.offset, step.input));
        attempts.or_default().push((
            Attempt {
                at,
                step,
                transaction,
                location,
            },
            fate,
        ));
    }
    // By group, input partition and output partition: the output of the latest input so far.
    let mut latest: SortedMap<(&GroupId, TopicPartition, usize), Attempt<'_>> = SortedMap::new();
    for ((id, partition, ..), outputs) in inputs {
        let share = model.shares.find(id, partition).map(Progress::Share);
        let progress = share.or_else(|| model.groups.named(&id.0).map(Progress::Offsets));
        let (Some(progress), Some(&(last, _))) = (progress, outputs.last()) else {
            continue;
        };
        let worker = Worker {
            model,
            nodes: scene.nodes,
            progress,
            // No transaction includes an acknowledgement, or a send that its producer refuses.
            is_transactional: share.is_none()
                && outputs.iter().any(|(attempt, _)| attempt.transaction.is_some())
                && outputs
                    .iter()
                    .all(|(attempt, fate)| attempt.transaction.is_some() || *fate == Fate::Unwritten),
        };
        let is_committed =
            |(attempt, fate): &&(Attempt<'_>, Fate)| *fate == Fate::Stored && attempt.transaction.is_some();
        if let Some(&(attempt, _)) = outputs.iter().find(is_committed)
            && share.is_none()
            && let Some((log, _)) = attempt.location
            && let Some(before) = latest.insert((id, partition, log), attempt)
            && before.location > attempt.location
        {
            worker.report_order(scene, before, attempt);
        }
        // Nearly every input has exactly one output, which is right whatever it is owed.
        if !matches!(outputs[..], [(_, Fate::Stored)]) {
            let guarantee = match worker.is_transactional {
                true => Guarantee::ExactlyOnce,
                false => Guarantee::AtLeastOnce,
            };
            let (at, inputs) = (last.at, vec![(last, worker.duty(last.step))]);
            judge(
                scene,
                &worker,
                guarantee,
                &Matched { at, inputs, outputs },
                None,
                &|_| None,
            );
        }
    }
}

impl<'a> Worker<'a> {
    fn duty(&self, step: &Transformed) -> Duty {
        match self.progress {
            Progress::Offsets(group) => self.duty_by_offsets(group, step),
            Progress::Share(share) => self.duty_by_share_state(share, step),
        }
    }

    /// Other rules report a record that was accepted unprocessed, or was never accepted.
    fn duty_by_share_state(&self, share: &SharePartition, step: &Transformed) -> Duty {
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
            Some((_, Ending::Accepted)) if is_processed && !share.is_reused(self.model, step.offset) => Duty::Owed,
            Some(_) => Duty::Optional,
            None => Duty::Pending,
        }
    }

    fn duty_by_offsets(&self, group: &Group, step: &Transformed) -> Duty {
        let (work, partition, offset) = (&group.work, step.partition, step.offset);
        let record = self.model.find(partition).and_then(|log| log.ledger.at(offset));
        let is_due = record.is_some_and(|record| record.uid == step.input && record.is_due(work.isolation))
            && work.of(partition).is_none_or(|progress| !progress.was_jumped(offset));
        // A commit past unfinished work is skipped-processing, and a program may dead-letter what it could not send.
        let mark = work.mark(partition, offset, step.input);
        let is_done = self.is_transactional || mark.is_some_and(|mark| mark.flags.has(Flags::PROCESSED));
        match (is_due && is_done, group.position(partition) > Some(offset)) {
            (true, true) => Duty::Owed,
            (true, false) => Duty::Pending,
            (false, _) => Duty::Optional,
        }
    }

    fn report_order(&self, scene: &mut Scene<'_>, before: Attempt<'a>, attempt: Attempt<'a>) {
        let ruling = self.ruling(&attempt, &[(before, Fate::Stored), (attempt, Fate::Stored)]);
        let shape = "outputs are not in the order of their inputs";
        let count = Count::record(attempt.step.input);
        let scene = &mut scene.earlier(before.at.max(attempt.at));
        scene.rule_counting(Check::ExactlyOnceOrder, ruling, shape, &Notes::default(), count, || {
            let mut evidence = self.describe_input(&attempt);
            evidence.text += &format!(" has its output before that of offset {}", before.step.offset);
            evidence.and([self.describe_output(&before), self.describe_output(&attempt)])
        });
    }
}

impl<'a> Service for Worker<'a> {
    /// The last attempt at it.
    type Input = Attempt<'a>;
    type Output = Attempt<'a>;

    fn reported_as(&self, check: Check) -> Check {
        if self.is_transactional {
            Check::ExactlyOnceCount
        } else {
            check
        }
    }

    fn ruling(&self, input: &Attempt<'a>, outputs: &[(Attempt<'a>, Fate)]) -> Ruling {
        let Progress::Offsets(group) = self.progress else {
            return Ruling::Violation;
        };
        let mut transactions: Vec<_> = outputs.iter().filter_map(|(attempt, _)| attempt.transaction).collect();
        sort_by_key(&mut transactions, |transaction| transaction.number);
        self.model
            .ruling_of_input(group.index, input.step.partition, input.step.offset, &transactions)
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
