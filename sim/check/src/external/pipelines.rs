//! missing-output and duplicate-output: each input of a pipeline has the outputs that its guarantee promises. Records of
//! aborted transactions are neither inputs nor outputs.

use std::collections::{BTreeMap, BTreeSet};

use broker_core::config::IsolationLevel;
use broker_core::types::{GroupId, Offset};
use reports::numbers::counted;

use crate::Finish;
use crate::history::At;
use crate::model::external::{Pipelined, Traced};
use crate::model::transactions::Status;
use crate::model::{Evidence, Model, Notes, Scene};
use crate::rule::{Rule, Tier};
use crate::scenario::Guarantee;
use crate::verdict::{Check, Clause, Count, Ruling};
use crate::words;

#[derive(Default)]
pub(crate) struct Pipelines {
    /// What could not be checked.
    pub unchecked: Vec<String>,
    /// Why a pipeline could not be judged at all.
    pub undecided: Option<String>,
}

impl Rule for Pipelines {
    const EVIDENCE: Tier = Tier::Brokers;

    fn finish(&mut self, scene: &mut Scene<'_>, model: &Model, end: &Finish<'_>) {
        for pipeline in &model.external.pipelines {
            let judge = Judge::new(model, pipeline);
            let (mut judged, mut pending, mut strays) = (0, 0, 0);
            for (id, matched) in &pipeline.by_id {
                let committed = |all: &[Traced]| -> Vec<Traced> {
                    // A retry may get the offset that its first attempt had in the log of a deposed leader.
                    let mut seen = BTreeSet::new();
                    let all = all.iter().copied().filter(|of| of.is_committed(model));
                    all.filter(|of| seen.insert((of.partition, of.offset))).collect()
                };
                let (inputs, outputs) = (committed(&matched.inputs), committed(&matched.outputs));
                // An input that was lost with its leader may have been processed before.
                let is_aborted = |record: &Traced| record.status(model) == Some(Status::ABORTED);
                let (aborted, possible): (Vec<Traced>, Vec<Traced>) =
                    matched.inputs.iter().partition(|of| is_aborted(of));
                if matched.inputs.is_empty() {
                    strays += outputs.len() as u64;
                } else if outputs.len() > matched.inputs.len() {
                    judge.duplicate(scene, id, &matched.inputs, &outputs);
                } else if outputs.len() > possible.len() && pipeline.spec.guarantee == Guarantee::ExactlyOnce {
                    judge.aborted_read(scene, id, &aborted[0], &outputs[possible.len()]);
                }
                let inputs = inputs.iter().filter(|input| judge.is_due(input));
                let (passed, left): (Vec<&Traced>, Vec<&Traced>) =
                    inputs.partition(|input| judge.passed(input).is_some());
                // Outputs of a trial that was cut off may be on their way, and so may a marker.
                let is_undecided = matched.outputs.iter().any(|of| of.status(model) == Some(Status::Open));
                if passed.len() > outputs.len() && end.cut_off.is_none() && !is_undecided {
                    judge.missing(scene, id, &passed, (&matched.outputs, outputs.len()));
                }
                let unanswered = (passed.len() + left.len())
                    .saturating_sub(outputs.len())
                    .min(left.len());
                judged += passed.len() + left.len() - unanswered;
                pending += unanswered as u64;
            }
            self.note(pipeline, judged, pending, strays);
        }
    }
}

impl Pipelines {
    fn note(&mut self, pipeline: &Pipelined, judged: usize, pending: u64, strays: u64) {
        let (input, matches, (inputs, outputs)) = (&pipeline.spec.input, &pipeline.spec.matches, pipeline.unmatchable);
        let notes = [
            (
                pending,
                "input",
                "that had not been consumed when the run ended".to_owned(),
            ),
            (inputs, "input", format!("with nothing to match by `{matches}`")),
            (outputs, "output", format!("with nothing to match by `{matches}`")),
            (strays, "output", "without a matching input".to_owned()),
        ];
        for (count, noun, why) in notes.into_iter().filter(|(count, ..)| *count > 0) {
            self.unchecked
                .push(format!("in the pipeline from {input}, {} {why}", counted(count, noun)));
        }
        if judged == 0 {
            self.undecided = Some(format!(
                "the pipeline from {input} was not tested: no input was matched and consumed"
            ));
        }
    }
}

struct Judge<'a> {
    model: &'a Model,
    pipeline: &'a Pipelined,
    groups: BTreeSet<&'a GroupId>,
    /// In each input partition the last record that has an output, and when that was appended.
    answered: BTreeMap<usize, (Offset, At)>,
}

impl<'a> Judge<'a> {
    fn new(model: &'a Model, pipeline: &'a Pipelined) -> Judge<'a> {
        let mut answered: BTreeMap<usize, (Offset, At)> = BTreeMap::new();
        for matched in pipeline.by_id.values() {
            let is_void = |of: &&Traced| of.status(model).is_some_and(|status| !status.is_effective());
            let first = matched.outputs.iter().find(|output| !is_void(output));
            if let ([input], Some(output)) = (&matched.inputs[..], first) {
                let last = answered.entry(input.partition).or_default();
                *last = (input.offset, output.at).max(*last);
            }
        }
        let groups = pipeline.groups(model);
        Judge {
            model,
            pipeline,
            groups,
            answered,
        }
    }

    /// Whether neither compaction nor the deletion of its topic has taken an input.
    fn is_due(&self, input: &Traced) -> bool {
        let partition = &self.model.partitions[input.partition];
        partition.deleted.is_none()
            && partition
                .ledger
                .at(input.offset)
                .is_some_and(|record| record.is_due(IsolationLevel::ReadCommitted))
    }

    /// When the service moved past an input for good, and the committed offset if that is how.
    fn passed(&self, input: &Traced) -> Option<(At, Option<(&GroupId, Offset)>)> {
        let id = self.model.partitions[input.partition].id;
        let mut passed = None;
        for group in &self.groups {
            let (offset, at) = self.model.external.reads.commit_past(group, id, input.offset)?;
            passed = Some((at, Some((*group, offset))));
        }
        // A service that never commits has passed a record once a later one has its output.
        let later = self
            .answered
            .get(&input.partition)
            .filter(|(offset, _)| *offset > input.offset);
        passed.or(later.map(|(_, at)| (*at, None)))
    }

    fn place(&self, record: &Traced) -> String {
        format!(
            "offset {} of {}",
            record.offset, self.model.partitions[record.partition].label
        )
    }

    fn missing(&self, scene: &mut Scene<'_>, id: &[u8], inputs: &[&Traced], (appended, outputs): (&[Traced], usize)) {
        let (spec, input) = (&self.pipeline.spec, inputs[outputs]);
        let ruling = match spec.guarantee {
            Guarantee::AtMostOnce => Clause::AtMostOncePipeline.into(),
            _ if outputs > 0 => Ruling::allowed(Clause::Suspected, "the service may merge inputs with the same id"),
            _ => Ruling::Violation,
        };
        let Some((at, commit)) = self.passed(input) else { return };
        let count = Count::Plus((inputs.len() - outputs) as u64);
        let scene = &mut scene.earlier(at.max(input.at));
        scene.rule_counting(
            Check::MissingOutput,
            ruling,
            "an input was consumed without an output",
            &Notes::default(),
            count,
            || {
                let (place, id, topics) = (self.place(input), words::key(id), spec.outputs.join(" or "));
                let passed = match commit {
                    Some((group, offset)) => format!("group {group} committed offset {offset}"),
                    None => "a later input of the partition had its output".to_owned(),
                };
                let own = if outputs > 0 { " of its own" } else { "" };
                let text = format!(
                    "the input at {place} ({} {id}) has no output{own} in {topics}, and {passed}",
                    spec.matches
                );
                let evidence = Evidence::from(text).because(input.at, format!("the input was appended at {place}"));
                let lost = appended.iter().filter(|output| !output.is_committed(self.model));
                lost.fold(evidence.because(at, passed), |evidence, output| {
                    let fate = match output.status(self.model) {
                        Some(_) => "its transaction was aborted",
                        None => "is not in the committed log",
                    };
                    evidence.because(
                        output.at,
                        format!("an output was appended at {}, and {fate}", self.place(output)),
                    )
                })
            },
        );
    }

    fn aborted_read(&self, scene: &mut Scene<'_>, id: &[u8], input: &Traced, output: &Traced) {
        let (scene, shape) = (&mut scene.earlier(output.at), "an aborted input has an output");
        scene.violation(Check::AbortedRead, shape, &Notes::default(), || {
            let (from, to, matches) = (self.place(input), self.place(output), &self.pipeline.spec.matches);
            let text = format!(
                "the input at {from} ({matches} {}) was aborted, but has an output at {to}",
                words::key(id)
            );
            Evidence::from(text)
                .because(input.at, format!("the input was appended at {from}"))
                .because(output.at, format!("an output was appended at {to}"))
        });
    }

    fn duplicate(&self, scene: &mut Scene<'_>, id: &[u8], inputs: &[Traced], outputs: &[Traced]) {
        let spec = &self.pipeline.spec;
        let ruling = match spec.guarantee {
            Guarantee::AtLeastOnce => Clause::AtLeastOncePipeline.into(),
            Guarantee::AtMostOnce | Guarantee::ExactlyOnce => Ruling::Violation,
        };
        let count = Count::Plus((outputs.len() - inputs.len()) as u64);
        let scene = &mut scene.earlier(outputs[inputs.len()].at);
        scene.rule_counting(
            Check::DuplicateOutput,
            ruling,
            "an input has more than one output",
            &Notes::default(),
            count,
            || {
                let (place, id) = (self.place(&inputs[0]), words::key(id));
                let (inputs_count, outputs_count) = (
                    counted(inputs.len() as u64, "input"),
                    counted(outputs.len() as u64, "output"),
                );
                let text = format!(
                    "{} {id} has {inputs_count}, first at {place}, and {outputs_count}",
                    spec.matches
                );
                let evidence = Evidence::from(text).because(inputs[0].at, format!("the input was appended at {place}"));
                outputs.iter().take(4).fold(evidence, |evidence, output| {
                    evidence.because(output.at, format!("an output was appended at {}", self.place(output)))
                })
            },
        );
    }
}
