//! Each input of a service has the outputs that its guarantee promises, for any kind of worker and of output.
//!
//! A [`Service`] groups its inputs and outputs by id. It says of each input whether it is owed an output ([`Duty`]),
//! and of each output what became of it ([`Fate`]). [`judge`] compares the two, and knows nothing else about them: they
//! need not be records. [`workers`] are Trial's own programs, which name the input of each output, and a
//! [`Judge`](crate::programs::Judge) matches those of pipelines by content.

mod workers;

use reports::numbers::counted;
use sim_events::history::{At, Uid};
use sim_scenario::scenario::Guarantee;

use crate::Finish;
use crate::durability::loss::ruling_of_lost;
use crate::model::sightings::Deviation;
use crate::model::transactions::Status;
use crate::model::witness::{Line, Subject};
use crate::model::{Evidence, Model, Notes, Scene};
use crate::rule::{Rule, Tier};
use crate::verdict::{Check, Clause, Count, Ruling};

/// missing-output, duplicate-output, exactly-once-count, exactly-once-order, and aborted-read for an input, all for
/// Trial's workers. Pipelines are judged under this rule's name too.
#[derive(Default)]
pub(crate) struct Outputs;

impl Rule for Outputs {
    const EVIDENCE: Tier = Tier::Brokers;

    fn finish(&mut self, scene: &mut Scene<'_>, model: &Model, _: &Finish<'_>) {
        workers::check(scene, model);
    }
}

/// Something that turns inputs into outputs. These methods are only called for a finding.
pub trait Service: Sized {
    type Input;
    type Output;

    /// The check under which a finding of `check` is reported.
    fn reported_as(&self, check: Check) -> Check {
        check
    }

    /// The ruling on a wrong number of outputs that neither the guarantee nor a lost output explains.
    fn ruling(&self, input: &Self::Input, outputs: &[(Self::Output, Fate)]) -> Ruling;

    /// The subject of a sentence about an input, and what happened to it.
    fn describe_input(&self, input: &Self::Input) -> Evidence;

    /// How it came about that an input has too few or too many outputs, in whole sentences.
    fn explain(&self, _input: &Self::Input, _matched: &Matched<Self>) -> Option<String> {
        None
    }

    /// What the witness of a finding about an input shows, if the service is a real program.
    fn subject(&self, _input: &Self::Input, _matched: &Matched<Self>) -> Option<Subject> {
        None
    }

    /// When an output was made, and a sentence that says so.
    fn describe_output(&self, output: &Self::Output) -> Line;
}

/// The inputs and outputs that share an id, each in the order in which they were made.
pub struct Matched<S: Service> {
    /// When the service was done with them, to date findings.
    pub at: At,
    pub inputs: Vec<(S::Input, Duty)>,
    pub outputs: Vec<(S::Output, Fate)>,
}

/// What a service owes for an input.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Duty {
    /// An output: the service has moved past it for good.
    Owed,
    /// The same, but this clause lets it go without one.
    Excused(Clause),
    /// Nothing yet.
    Pending,
    /// Nothing, though it may have an output: it was lost or compacted, for example.
    Optional,
    /// It never took effect.
    Aborted,
}

/// What became of an output.
#[derive(PartialEq, Eq)]
pub enum Fate {
    Stored,
    /// Its transaction has not ended.
    Open,
    Aborted,
    /// The service was told that it was stored. With the ruling on its absence.
    Lost(Ruling),
    /// It is not stored, and nobody said that it was.
    Unwritten,
}

impl Fate {
    /// The fate of a record, given its status if it is in a committed log.
    pub(crate) fn of_record(model: &Model, uid: Uid, status: Option<Status>) -> Fate {
        let lost = || {
            let send = model.sends.find(uid)?;
            let ack = model.sends.ack(send)?;
            let was_wanted = (model.transaction_of(uid)).is_none_or(|transaction| transaction.commit_invoked.is_some());
            was_wanted.then(|| model.partitions[ack.partition].after_loss(&ruling_of_lost(model, send, ack)))
        };
        match status {
            Some(Status::Open) => Fate::Open,
            Some(status) if status.is_effective() => Fate::Stored,
            Some(_) => Fate::Aborted,
            None => lost().map_or(Fate::Unwritten, Fate::Lost),
        }
    }

    fn words(&self) -> &'static str {
        match self {
            Fate::Stored => "",
            Fate::Open => ", and its transaction is still open",
            Fate::Aborted => ", and its transaction was aborted",
            Fate::Lost(_) => ", acknowledged, and lost",
            Fate::Unwritten => ", but was neither acknowledged nor stored",
        }
    }
}

impl<S: Service> Matched<S> {
    pub fn with_duty(&self, wanted: Duty) -> impl Iterator<Item = &S::Input> {
        let inputs = self.inputs.iter().filter(move |(_, duty)| *duty == wanted);
        inputs.map(|(input, _)| input)
    }

    pub fn count(&self, wanted: &Fate) -> usize {
        self.outputs.iter().filter(|(_, fate)| fate == wanted).count()
    }

    /// The rulings that allow the loss of an output, one for each.
    pub fn allowed_losses(&self) -> impl Iterator<Item = &Ruling> {
        self.outputs.iter().filter_map(|(_, fate)| match fate {
            Fate::Lost(ruling) if *ruling != Ruling::Violation => Some(ruling),
            _ => None,
        })
    }

    /// The inputs that the service has passed and that have no output, each with its own excuse if it has one.
    pub fn unanswered(&self) -> impl Iterator<Item = (&S::Input, Option<Clause>)> {
        let excused = self.inputs.iter().filter_map(|(input, duty)| match duty {
            Duty::Excused(clause) => Some((input, Some(*clause))),
            _ => None,
        });
        let passed = self.with_duty(Duty::Owed).map(|input| (input, None)).chain(excused);
        passed.skip(self.count(&Fate::Stored) + self.count(&Fate::Open))
    }
}

/// Compares the inputs and outputs of one id. With a `doubt`, an output that seems to be missing may exist for that
/// reason. `trace` finds the step at which a real program failed an input.
pub(crate) fn judge<S: Service>(
    scene: &mut Scene<'_>,
    service: &S,
    guarantee: Guarantee,
    matched: &Matched<S>,
    doubt: Option<&str>,
    trace: &dyn Fn(&S::Input) -> Option<Deviation>,
) {
    let (Some((first, _)), stored) = (matched.inputs.first(), matched.count(&Fate::Stored)) else {
        return;
    };
    let mut report = |input: &S::Input, check, ruling, shape, count: usize| {
        let (check, count) = (service.reported_as(check), Count::Plus(count as u64));
        let scene = &mut scene.earlier(matched.at);
        if check != Check::AbortedRead && scene.sightings.concerns(check, &ruling) {
            scene.sightings.deviation = trace(input);
        }
        scene.rule_counting(check, ruling, shape, &Notes::default(), count, || {
            evidence(service, input, matched)
        });
    };
    let effective = matched.inputs.len() - matched.with_duty(Duty::Aborted).count();
    if stored > matched.inputs.len() {
        let ruling = match guarantee {
            Guarantee::AtLeastOnce => Clause::AtLeastOncePipeline.into(),
            Guarantee::AtMostOnce | Guarantee::ExactlyOnce => service.ruling(first, &matched.outputs),
        };
        let (shape, surplus) = ("an input has more than one output", stored - matched.inputs.len());
        report(first, Check::DuplicateOutput, ruling, shape, surplus);
    } else if stored > effective && guarantee == Guarantee::ExactlyOnce {
        for input in matched.with_duty(Duty::Aborted).take(stored - effective) {
            report(
                input,
                Check::AbortedRead,
                Ruling::Violation,
                "an aborted input has an output",
                1,
            );
        }
    }

    let mut losses = matched.allowed_losses();
    for (input, excuse) in matched.unanswered() {
        let consumed = "an input was consumed without an output";
        let (ruling, shape) = if let Some(clause) = excuse {
            (clause.into(), "an input was passed over")
        } else if let Some(loss) = losses.next() {
            (loss.clone(), "the output of an input was acknowledged and lost")
        } else if let Some(doubt) = doubt {
            (Ruling::Unknown(doubt.to_owned()), consumed)
        } else if guarantee == Guarantee::AtMostOnce {
            (Clause::AtMostOncePipeline.into(), consumed)
        } else {
            (service.ruling(input, &matched.outputs), consumed)
        };
        report(input, Check::MissingOutput, ruling, shape, 1);
    }
}

fn evidence<S: Service>(service: &S, input: &S::Input, matched: &Matched<S>) -> Evidence {
    let mut evidence = service.describe_input(input);
    let outputs = match matched.count(&Fate::Stored) {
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
    evidence.and(matched.outputs.iter().rev().take(4).map(|(output, fate)| {
        let mut line = service.describe_output(output);
        line.text += fate.words();
        if *fate == Fate::Stored && matched.unanswered().next().is_some() {
            line.text += ", probably for another input with that id";
        }
        line
    }))
}
