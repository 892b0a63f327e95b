//! Checks that each input of a service has the outputs that its guarantee requires, for any kind of worker or output.
//!
//! A [`Service`] groups its inputs and outputs by id. Each input has an [`Obligation`], which says whether it needs an
//! output, and each output has an [`OutputOutcome`]. [`judge`] compares only these, so inputs and outputs need not be
//! records. There are two kinds of service: [`workers`] covers Trial's built-in programs, which report the input of
//! each output, and [`programs`](crate::programs) covers pipelines, which are matched by content.

mod workers;

use reports::numbers::counted;
use sim_events::history::{At, Uid};
use sim_scenario::scenario::Guarantee;

use crate::Finish;
use crate::durability::loss::classify_lost;
use crate::model::observations::Deviation;
use crate::model::transactions::Status;
use crate::model::witness::{Line, Subject};
use crate::model::{Context, Evidence, Model, Notes};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::{Check, Classification, Clause, Count};

/// Reports missing-output, duplicate-output, exactly-once-count, exactly-once-order, and aborted-read of an input, for
/// Trial's workers. Pipeline findings are also reported under this rule's name.
#[derive(Default)]
pub(crate) struct Outputs;

impl Rule for Outputs {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn finish(&mut self, ctx: &mut Context<'_>, model: &Model, _: &Finish<'_>) {
        workers::check(ctx, model);
    }
}

/// Something that turns inputs into outputs. Its methods are called only to report a finding.
pub trait Service: Sized {
    type Input;
    type Output;

    /// The check under which a finding of `check` is reported.
    fn reported_as(&self, check: Check) -> Check {
        check
    }

    /// Classifies a wrong number of outputs that neither the guarantee nor a lost output explains.
    fn class(&self, input: &Self::Input, outputs: &[(Self::Output, OutputOutcome)]) -> Classification;

    /// Describes an input: a noun phrase for the finding's text, and witness lines for its history.
    fn describe_input(&self, input: &Self::Input) -> Evidence;

    /// Explains in full sentences why an input has too few or too many outputs.
    fn explain(&self, _input: &Self::Input, _matched: &Matched<Self>) -> Option<String> {
        None
    }

    /// The records, nodes and period that the witness of a finding should show, if the service is a real program.
    fn subject(&self, _input: &Self::Input, _matched: &Matched<Self>) -> Option<Subject> {
        None
    }

    /// A witness line for the creation of an output.
    fn describe_output(&self, output: &Self::Output) -> Line;
}

/// The inputs and outputs that share an id, each in creation order.
pub struct Matched<S: Service> {
    /// When the service finished with this id. Used as the time of findings.
    pub at: At,
    pub inputs: Vec<(S::Input, Obligation)>,
    pub outputs: Vec<(S::Output, OutputOutcome)>,
}

/// Whether a service must produce an output for an input.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Obligation {
    /// An output is required, because the service has moved past the input for good.
    Owed,
    /// The service has moved past the input, but this clause allows the output to be missing.
    Excused(Clause),
    /// No output is required yet.
    Pending,
    /// An output is allowed but not required, for example because the input was lost or compacted.
    Optional,
    /// The input's transaction was aborted, so it must have no output.
    Aborted,
}

/// The final state of an output.
#[derive(PartialEq, Eq)]
pub enum OutputOutcome {
    Stored,
    /// The output's transaction has not ended.
    Open,
    Aborted,
    /// The output was acknowledged but is gone. Holds the classification of that loss.
    Lost(Classification),
    /// The output was neither stored nor acknowledged.
    Unwritten,
}

impl OutputOutcome {
    /// The outcome of a record, given its transaction status if it is in a committed log.
    pub(crate) fn of_record(model: &Model, uid: Uid, status: Option<Status>) -> OutputOutcome {
        let lost = || {
            let send = model.sends.find(uid)?;
            let ack = model.sends.ack(send)?;
            let was_meant_to_commit =
                (model.transaction_of(uid)).is_none_or(|transaction| transaction.commit_invoked.is_some());
            was_meant_to_commit.then(|| model.partitions[ack.partition].after_loss(&classify_lost(model, send, ack)))
        };
        match status {
            Some(Status::Open) => OutputOutcome::Open,
            Some(status) if status.is_effective() => OutputOutcome::Stored,
            Some(_) => OutputOutcome::Aborted,
            None => lost().map_or(OutputOutcome::Unwritten, OutputOutcome::Lost),
        }
    }

    fn suffix(&self) -> &'static str {
        match self {
            OutputOutcome::Stored => "",
            OutputOutcome::Open => ", and its transaction is still open",
            OutputOutcome::Aborted => ", and its transaction was aborted",
            OutputOutcome::Lost(_) => ", acknowledged, and lost",
            OutputOutcome::Unwritten => ", but was neither acknowledged nor stored",
        }
    }
}

impl<S: Service> Matched<S> {
    pub fn with_obligation(&self, expected: Obligation) -> impl Iterator<Item = &S::Input> {
        let inputs = self
            .inputs
            .iter()
            .filter(move |(_, obligation)| *obligation == expected);
        inputs.map(|(input, _)| input)
    }

    pub fn count(&self, expected: &OutputOutcome) -> usize {
        self.outputs.iter().filter(|(_, outcome)| outcome == expected).count()
    }

    /// The classification of each lost output whose loss is excused.
    pub fn allowed_losses(&self) -> impl Iterator<Item = &Classification> {
        self.outputs.iter().filter_map(|(_, outcome)| match outcome {
            OutputOutcome::Lost(class) if *class != Classification::Violation => Some(class),
            _ => None,
        })
    }

    /// The inputs that the service has moved past without an output, each with the clause that excuses it, if any.
    pub fn without_output(&self) -> impl Iterator<Item = (&S::Input, Option<Clause>)> {
        let excused = self.inputs.iter().filter_map(|(input, obligation)| match obligation {
            Obligation::Excused(clause) => Some((input, Some(*clause))),
            _ => None,
        });
        let passed = self
            .with_obligation(Obligation::Owed)
            .map(|input| (input, None))
            .chain(excused);
        passed.skip(self.count(&OutputOutcome::Stored) + self.count(&OutputOutcome::Open))
    }
}

/// Compares the inputs and outputs of one id. `doubt` is a reason why an output that seems to be missing may still
/// exist. `trace` finds the step at which a real program failed to handle an input.
pub(crate) fn judge<S: Service>(
    ctx: &mut Context<'_>,
    service: &S,
    guarantee: Guarantee,
    matched: &Matched<S>,
    doubt: Option<&str>,
    trace: &dyn Fn(&S::Input) -> Option<Deviation>,
) {
    let (Some((first, _)), stored) = (matched.inputs.first(), matched.count(&OutputOutcome::Stored)) else {
        return;
    };
    let mut report = |input: &S::Input, check, class, category, count: usize| {
        let (check, count) = (service.reported_as(check), Count::Plus(count as u64));
        let ctx = &mut ctx.earlier(matched.at);
        if check != Check::AbortedRead && ctx.observations.concerns(check, &class) {
            ctx.observations.deviation = trace(input);
        }
        ctx.counted_finding(check, class, category, &Notes::default(), count, || {
            evidence(service, input, matched)
        });
    };
    let effective = matched.inputs.len() - matched.with_obligation(Obligation::Aborted).count();
    if stored > matched.inputs.len() {
        let class = match guarantee {
            Guarantee::AtLeastOnce => Clause::AtLeastOncePipeline.into(),
            Guarantee::AtMostOnce | Guarantee::ExactlyOnce => service.class(first, &matched.outputs),
        };
        let (category, surplus) = ("an input has more than one output", stored - matched.inputs.len());
        report(first, Check::DuplicateOutput, class, category, surplus);
    } else if stored > effective && guarantee == Guarantee::ExactlyOnce {
        for input in matched.with_obligation(Obligation::Aborted).take(stored - effective) {
            report(
                input,
                Check::AbortedRead,
                Classification::Violation,
                "an aborted input has an output",
                1,
            );
        }
    }

    let mut losses = matched.allowed_losses();
    for (input, excuse) in matched.without_output() {
        let consumed = "an input was consumed without an output";
        let (class, category) = if let Some(clause) = excuse {
            (clause.into(), "an input was passed over")
        } else if let Some(loss) = losses.next() {
            (loss.clone(), "the output of an input was acknowledged and lost")
        } else if let Some(doubt) = doubt {
            (Classification::Unknown(doubt.to_owned()), consumed)
        } else if guarantee == Guarantee::AtMostOnce {
            (Clause::AtMostOncePipeline.into(), consumed)
        } else {
            (service.class(input, &matched.outputs), consumed)
        };
        report(input, Check::MissingOutput, class, category, 1);
    }
}

fn evidence<S: Service>(service: &S, input: &S::Input, matched: &Matched<S>) -> Evidence {
    let mut evidence = service.describe_input(input);
    let outputs = match matched.count(&OutputOutcome::Stored) {
        0 => "no output".to_owned(),
        count => counted(count as u64, "output"),
    };
    evidence.text += &match matched.inputs.len() {
        1 => format!(" has {outputs}"),
        count => format!(" is one of {count} inputs with that id, which have {outputs} between them"),
    };
    evidence.text.extend(
        service
            .explain(input, matched)
            .map(|explanation| format!(". {explanation}")),
    );
    if let Some(subject) = service.subject(input, matched) {
        evidence = evidence.about(subject);
    }
    evidence.and(matched.outputs.iter().rev().take(4).map(|(output, outcome)| {
        let mut line = service.describe_output(output);
        line.text += outcome.suffix();
        if *outcome == OutputOutcome::Stored && matched.without_output().next().is_some() {
            line.text += ", probably for another input with that id";
        }
        line
    }))
}
