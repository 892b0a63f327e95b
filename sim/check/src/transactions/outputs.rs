//! Each input of a program that transforms records has one output, in the order of the inputs: exactly-once-count and
//! exactly-once-order. Without transactions it may have more: duplicate-output.

use std::collections::BTreeMap;

use broker_core::types::{GroupId, Offset, TopicPartition};

use crate::history::{At, Transformed, Uid};
use crate::model::groups::Group;
use crate::model::names::record_name;
use crate::model::transactions::Status;
use crate::model::transactions::calls::Transaction;
use crate::model::witness::Line;
use crate::model::{Evidence, Model, Notes, Scene};
use crate::rule::{Rule, Tier};
use crate::verdict::{Check, Clause, Count};

#[derive(Default)]
pub(crate) struct Outputs;

/// One attempt to make the output of an input.
struct Output<'a> {
    at: At,
    step: &'a Transformed,
    transaction: Option<&'a Transaction>,
    /// The index of the partition in whose ledger it is, its offset there, and what became of it.
    stored: Option<(usize, Offset, Status)>,
}

impl Rule for Outputs {
    const EVIDENCE: Tier = Tier::Clients;

    fn sends_placed(&mut self, scene: &mut Scene<'_>, model: &Model, _: bool) {
        let mut inputs: BTreeMap<(&GroupId, TopicPartition, Offset, Option<Uid>), Vec<Output<'_>>> = BTreeMap::new();
        for (at, step) in &model.transactions.outputs {
            let Some(send) = model.sends.find(step.output) else {
                continue;
            };
            let status =
                |(log, offset): (usize, _)| Some((log, offset, model.partitions[log].ledger.at(offset)?.status));
            let input = (&step.group, step.partition, step.offset, step.input);
            inputs.entry(input).or_default().push(Output {
                at: *at,
                step,
                transaction: model.transaction_of(step.output),
                stored: send.location().and_then(status),
            });
        }
        // By group, input partition and output partition: the output of the latest input so far.
        let mut latest: BTreeMap<(usize, TopicPartition, usize), &Output<'_>> = BTreeMap::new();
        for (&(id, partition, ..), outputs) in &inputs {
            let Some(group) = model.groups.named(&id.0) else {
                continue;
            };
            check_count(scene, model, group, outputs);
            let first = outputs.iter().find(|output| output.status() == Some(Status::COMMITTED));
            if let Some((output, (log, ..))) = first.and_then(|output| Some((output, output.stored?)))
                && let Some(before) = latest.insert((group.index, partition, log), output)
                && before
                    .stored
                    .zip(output.stored)
                    .is_some_and(|(before, this)| before.1 > this.1)
            {
                let shape = "outputs are not in the order of their inputs";
                let why = format!("has its output before that of offset {}", before.step.offset);
                report(
                    scene,
                    model,
                    group,
                    (Check::ExactlyOnceOrder, shape),
                    &[before, output],
                    &why,
                );
            }
        }
    }
}

impl Output<'_> {
    fn status(&self) -> Option<Status> {
        self.stored.map(|(.., status)| status)
    }

    fn line(&self, scene: &Scene<'_>, model: &Model) -> Line {
        let maker = self.transaction.map(|of| format!(" in {}", of.name(scene.nodes)));
        let fate = self
            .stored
            .map_or("was never written".to_owned(), |(log, offset, status)| {
                let state = if status == Status::ABORTED {
                    "aborted"
                } else {
                    "committed"
                };
                format!("is {state} at offset {offset} of {}", model.partitions[log].label)
            });
        let (offset, output, maker) = (self.step.offset, self.step.output.0, maker.unwrap_or_default());
        let text = format!("offset {offset} was transformed{maker} into uid {output}, which {fate}");
        Line { at: self.at, text }
    }
}

fn check_count(scene: &mut Scene<'_>, model: &Model, group: &Group, outputs: &[Output<'_>]) {
    let is_effective = |output: &&Output<'_>| output.status().is_some_and(Status::is_effective);
    let (count, step) = (outputs.iter().filter(is_effective).count(), outputs[0].step);
    let is_transactional = outputs.iter().all(|output| output.transaction.is_some());
    let is_owed = || {
        is_transactional
            && group.position(step.partition) > Some(step.offset)
            && outputs.iter().all(|output| output.status() != Some(Status::Open))
            && group.work.of(step.partition).is_none_or(|work| !work.was_jumped(step.offset))
            // The input may be lost, or compacted before the next attempt.
            && (model.find(step.partition).and_then(|log| log.ledger.at(step.offset)))
                .is_some_and(|input| input.uid == step.input && input.is_due(group.work.isolation))
    };
    let (kind, why) = match count {
        0 if is_owed() => (
            (Check::ExactlyOnceCount, "a committed input has no output"),
            "is below the committed offset, but has no committed output".to_owned(),
        ),
        0 | 1 => return,
        _ if is_transactional => (
            (Check::ExactlyOnceCount, "an input has several committed outputs"),
            format!("has {count} committed outputs"),
        ),
        _ => (
            (Check::DuplicateOutput, "an input has several outputs"),
            format!("has {count} outputs"),
        ),
    };
    report(scene, model, group, kind, &outputs.iter().collect::<Vec<_>>(), &why);
}

/// Reports the input of the last of these outputs.
fn report(
    scene: &mut Scene<'_>,
    model: &Model,
    group: &Group,
    (check, shape): (Check, &str),
    outputs: &[&Output<'_>],
    why: &str,
) {
    let step = outputs[outputs.len() - 1].step;
    let ruling = match outputs
        .iter()
        .map(|output| output.transaction)
        .collect::<Option<Vec<_>>>()
    {
        Some(mut attempts) => {
            attempts.sort_by_key(|transaction| transaction.number);
            model.ruling_of_input(group.index, step.partition, step.offset, &attempts)
        }
        None => Clause::AtLeastOncePipeline.into(),
    };
    let at = outputs.iter().map(|output| output.at).max().unwrap_or(scene.at);
    let lines: Vec<Line> = outputs
        .iter()
        .rev()
        .take(4)
        .map(|output| output.line(scene, model))
        .collect();
    let count = Count::record(step.input);
    scene
        .earlier(at)
        .rule_counting(check, ruling, shape, &Notes::default(), count, || {
            let (name, label) = (record_name(step.input), model.label(step.partition));
            let text = format!(
                "{name} at offset {} of {label}, an input of group {}, {why}",
                step.offset, group.id
            );
            Evidence::from(text)
                .and(lines)
                .and(group.offsets.lines(model, step.partition, at).take(2))
        });
}
