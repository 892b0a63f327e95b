//! The first sentence of a finding: how the path of the failing record differs from those of records that succeeded.
//!
//! [`work`] finds the periods in which records were processed, [`path`] lists their events, and [`contrast`] keeps
//! those that make a difference. To name a new kind of event, add it to [`path`]. The sentence states what happened
//! and in which order, never why. Without a difference there is none.

mod contrast;
mod lines;
mod path;
mod surroundings;
mod work;

use core::cmp::Reverse;

use super::Scope;
use super::routine::Routine;
use super::wording::Wording;
use crate::history::{Environment, Printed};
use crate::model::Model;
use crate::model::external::{Pipelined, Records};
use crate::verdict::Check;
use contrast::Usual;
use lines::Lines;
use path::{Event, Kind};
use work::Work;

/// A finding, and what it is compared with.
struct Case<'a> {
    model: &'a Model,
    scope: &'a Scope<'a>,
    check: Check,
    pipeline: Option<&'a Pipelined>,
    /// The inputs and outputs with the id of the failing record.
    records: Option<&'a Records>,
    lines: Lines<'a>,
}

pub(super) fn sentence<'a>(scope: &'a Scope<'a>, check: Check, output: &'a [Printed]) -> Option<String> {
    use Check::{DuplicateOutput, L5, MissingOutput, OutputOrder, StalledConsumer, WrongAggregate};
    let subject = scope.subject;
    let case = Case::new(scope, check, output);
    let is_crash = matches!(check, Check::CrashLoop | Check::CommandFailed);
    if (subject.is_loss || subject.is_stall || is_crash)
        && let Some(topic) = case.missing_topic(scope.first_delivery().unwrap_or_default().max(scope.period.start))
    {
        return Some(topic);
    }
    // The other checks begin with what the program did.
    if !matches!(
        check,
        MissingOutput | DuplicateOutput | OutputOrder | WrongAggregate | StalledConsumer | L5
    ) {
        return None;
    }
    subject
        .cause
        .clone()
        .or_else(|| case.difference())
        .or_else(|| case.disk_damage())
}

impl<'a> Case<'a> {
    fn new(scope: &'a Scope<'a>, check: Check, output: &'a [Printed]) -> Case<'a> {
        let model = scope.model;
        let pipelines = &model.external.pipelines;
        let found = match &scope.subject.traced {
            Some((index, id)) => Some(&pipelines[*index]).zip(pipelines[*index].by_id.get(&id[..])),
            None => scope.subject.records.first().and_then(|wanted| {
                let is_meant = |records: &&Records| {
                    let mut inputs = records.inputs.iter();
                    inputs.any(|input| (model.partitions[input.partition].id, input.offset) == *wanted)
                };
                pipelines
                    .iter()
                    .find_map(|pipeline| Some((pipeline, pipeline.by_id.values().find(is_meant)?)))
            }),
        };
        let (pipeline, records) = found.unzip();
        Case {
            model,
            scope,
            check,
            pipeline,
            records,
            lines: Lines::new(scope, output),
        }
    }

    fn all_records(&self) -> impl Iterator<Item = &'a Records> + use<'a> {
        self.pipeline.into_iter().flat_map(|pipeline| pipeline.by_id.values())
    }

    /// How many outputs and rows an id has, other than dead letters.
    fn results(&self, records: &Records) -> usize {
        let outputs = records.outputs.iter().filter(|output| !output.is_discarded);
        outputs.filter(|output| output.is_committed(self.model)).count() + records.rows.len()
    }

    fn disk_damage(&self) -> Option<String> {
        let spec = &self.pipeline?.spec;
        let is_stored = spec.sink.is_some() || spec.source.is_some();
        let may_be_loss = matches!(self.check, Check::MissingOutput | Check::WrongAggregate);
        self.model
            .disk_damage(self.scope.subject.period.start)
            .filter(|_| is_stored && may_be_loss)
    }

    fn difference(&self) -> Option<String> {
        let subject = self.scope.subject;
        let wording = Wording(self.model);
        let work = self.likeliest_suspect()?;
        let node = work.attempts[0].node;
        let done = *work.attempts.last()?.period.end();
        let successes = self.successes(&work, work.start()..=done);
        // The inputs of an aggregate cannot be told to have succeeded after a stall.
        let last_success = successes.iter().map(Work::start).max().filter(|_| !subject.is_stall);
        let exit = self.exit(work.attempts.last()?).map(|(at, _)| at.time);
        let failed = exit.filter(|exit| (done..=work.horizon).contains(exit)).unwrap_or(done);
        let routine = Routine::around(self.model, work.start()..failed, last_success.unwrap_or_default());
        let mut usual = Usual::default();
        for success in &successes {
            usual.add(&path::trace(self, &routine, success));
        }
        let mut path = path::trace(self, &routine, &work);
        usual.reduce(self, &self.lines.familiar(&routine), &mut path);
        let is_plain = path.iter().all(|event| event.kind.is_step());
        let is_unsent = subject.is_loss
            && self
                .records
                .is_some_and(|records| records.sent.is_empty() && records.rows.is_empty());
        if is_unsent && !is_plain || self.check == Check::OutputOrder {
            path.extend(self.overtaking(&work, &path));
        }
        path.extend(subject.accepted.zip(work.attempts.last()).map(|(at, attempt)| Event {
            time: self.exit(attempt).map_or(at.time, |(exit, _)| exit.time.min(at.time)),
            node: attempt.node,
            kind: Kind::Commit,
            text: "acknowledged it as accepted".to_owned(),
        }));
        path::sort(&mut path);

        let stop = match self.check {
            Check::MissingOutput => self.stop(node),
            Check::StalledConsumer => Some(self.standstill(node).to_owned()),
            _ => None,
        };
        let neighbour = is_unsent.then(|| self.neighbour_with_surplus(&work)).flatten();
        let missing = usual
            .missing_step(self, &path)
            .filter(|_| subject.is_loss || subject.is_stall);
        // A disk cannot have lost what the service never sent to it.
        let is_unstored =
            work.input.is_some() && missing.is_some() || is_unsent && work.input.is_none() && stop.is_some();
        if let Some(damage) = self.disk_damage().filter(|_| !is_unstored) {
            let handling = work.input.map(|_| format!("; {}", contrast::describe(wording, &path)));
            return Some(damage + &handling.unwrap_or_default());
        }
        let contrast = subject
            .contrast
            .clone()
            .or(neighbour)
            .or(missing)
            .or_else(|| usual.extra_event(wording, &path));
        let is_doubled = path.iter().filter(|event| event.kind == Kind::Output).count() > 1;
        if path.is_empty() || is_plain && !is_doubled && contrast.is_none() && stop.is_none() {
            return stop.filter(|_| subject.is_loss);
        }
        let mut text = contrast::describe(wording, &path);
        if is_unsent && self.pipeline.is_some_and(|pipeline| pipeline.spec.sink.is_none()) {
            text += ", with no output sent";
        } else if is_unsent {
            text += ", with no row in the sink";
        }
        text.extend(contrast.map(|contrast| format!(", whereas {contrast}")));
        Some(match stop {
            // Without a delivery or a request, it is unknown when the service met the record.
            Some(stop)
                if subject.is_loss
                    && work.input.is_none()
                    && !path
                        .iter()
                        .any(|event| matches!(event.kind, Kind::Line(_) | Kind::FailedCall(Some(_), _))) =>
            {
                stop
            }
            Some(stop) => format!("{stop}; {text}"),
            None => text,
        })
    }

    /// The first of those whose work was disturbed the most.
    fn likeliest_suspect(&self) -> Option<Work<'a>> {
        let routine = Routine::before(self.model, self.scope.period.end);
        self.suspects().into_iter().min_by_key(|work| {
            let path = path::trace(self, &routine, work);
            // A load or a job that has finished was not disturbed.
            let exit = self.exit(&work.attempts[0]);
            let is_done = work.input.is_none() && matches!(exit, Some((_, Environment::Ended)));
            let weights = path.iter().map(|event| match event.kind {
                Kind::Exit if is_done => 1,
                Kind::Redelivery | Kind::Exit => 4,
                Kind::FailedCall(Some(_), _) | Kind::FailedOutput => 3,
                Kind::Line(_) | Kind::Reply => 0,
                kind if kind.is_step() => 1,
                _ => 2,
            });
            let calls = path.iter().filter(|event| matches!(event.kind, Kind::Call(..)));
            Reverse((weights.max(), work.input.is_some(), calls.count()))
        })
    }
}
