//! The first sentences of a finding: how the failing record's path differs from those of records that succeeded.
//!
//! [`work`] finds the periods in which records were processed, [`path`] lists their events, and [`contrast`] keeps the
//! events that set the failing record apart. To name a new kind of event, add it to [`path`]. The sentence states what
//! happened and in which order, never why, and is omitted if nothing differs. [`brief`] shortens it for the headline.

mod brief;
mod contrast;
mod lines;
mod neighbours;
mod path;
mod work;

use core::cmp::Reverse;

use sim_events::checks::{Check, Finding};
use sim_events::describe::Names;
use sim_events::history::{Environment, Printed};

use super::Scope;
use super::headline::Headline;
use crate::programs::standstill::Standstill;
use crate::programs::{Observed, PipelineState, Records, RoutineErrors};
use crate::readers::log_line::{error_line, excerpt};
use contrast::SuccessfulPaths;
use lines::Lines;
use path::{Event, Kind};
use work::Work;

/// A finding, with the data needed to compare its record with successful ones.
struct Case<'a> {
    model: &'a Observed<'a>,
    scope: &'a Scope<'a>,
    check: Check,
    pipeline: Option<&'a PipelineState>,
    /// The inputs and outputs with the id of the failing record.
    records: Option<&'a Records>,
    lines: Lines<'a>,
}

/// A description of the events that led to a finding.
struct Cause {
    text: String,
    /// Shorter forms for the headline, the best first.
    briefs: Vec<String>,
}

impl From<String> for Cause {
    fn from(text: String) -> Cause {
        Cause {
            briefs: vec![text.clone()],
            text,
        }
    }
}

/// Returns the headline, and the full cause unless the headline already contains it.
pub(super) fn sentences<'a>(
    scope: &'a Scope<'a>,
    finding: &Finding,
    output: &'a [Printed],
) -> (Headline, Option<String>) {
    let subject = scope.subject;
    let case = Case::new(scope, finding.check, output);
    let symptom = subject.summary.clone().or_else(|| case.symptom());
    let headline = Headline::new(symptom.as_ref().unwrap_or(&finding.shape));
    let Some(cause) = cause(&case) else {
        // Quote no line of a race report: its last lines are stack frames, and the evidence names both accesses.
        let line =
            error_line(subject.last_lines.iter().map(String::as_str)).filter(|_| finding.check != Check::DataRace);
        return (
            headline.because(line.map(|line| format!("it printed `{}`", excerpt(line)))),
            None,
        );
    };
    let headline = headline.because(cause.briefs);
    let is_complete = headline.to_string().ends_with(&cause.text);
    (headline, (!is_complete).then_some(cause.text))
}

fn cause(case: &Case<'_>) -> Option<Cause> {
    use Check::{DuplicateOutput, L5, MissingOutput, OutputOrder, StalledConsumer, WrongAggregate};
    let Case { scope, check, .. } = *case;
    let subject = scope.subject;
    let is_crash = matches!(check, Check::CrashLoop | Check::CommandFailed);
    if (subject.is_loss || subject.is_stall || is_crash)
        && let Some(topic) = case.missing_topic(scope.first_delivery().unwrap_or_default().max(scope.period.start))
    {
        return Some(topic.into());
    }
    // The findings of other checks already begin by saying what the program did.
    if !matches!(
        check,
        MissingOutput | DuplicateOutput | OutputOrder | WrongAggregate | StalledConsumer | L5
    ) {
        return subject.cause.clone().map(Cause::from);
    }
    subject
        .cause
        .clone()
        .map(Cause::from)
        .or_else(|| case.standstill_cause())
        .or_else(|| case.difference())
        .or_else(|| case.disk_damage())
}

impl<'a> Case<'a> {
    fn new(scope: &'a Scope<'a>, check: Check, output: &'a [Printed]) -> Case<'a> {
        let model = scope.model;
        let pipelines = model.pipelines;
        let found = match &scope.subject.traced {
            Some((index, id)) => Some(&pipelines[*index]).zip(pipelines[*index].by_id.get(&id[..])),
            None => scope.subject.records.first().and_then(|target| {
                let is_meant = |records: &&Records| {
                    let mut inputs = records.inputs.iter();
                    inputs.any(|input| (model.log(input.partition).id, input.offset) == *target)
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
        outputs.filter(|output| self.model.is_committed(output)).count() + records.rows.len()
    }

    /// Describes what a stalled instance is doing. `None` if it is stuck on a call to another program, because its path
    /// shows that.
    fn standstill_cause(&self) -> Option<Cause> {
        let (subject, period) = (self.scope.subject, &self.scope.period);
        let node = *subject.nodes.first().filter(|_| self.check == Check::StalledConsumer)?;
        let mut calls = self.model.handling.calls.between(self.scope.onset(), period.end).iter();
        if calls.any(|call| call.client == node && call.is_to_dependency() && call.has_failed()) {
            return None;
        }
        let standstill = Standstill::of(self.model, node, period.end)?.describe(self.model, node, period.end);
        let error = self
            .lines
            .during(node, self.scope.onset()..=period.end)
            .filter(|line| line.is_error)
            .last();
        let printed = error.map(|line| format!("{standstill}; it printed `{}`", excerpt(line.text)));
        Some(Cause {
            text: match self.difference() {
                Some(path) => format!("{standstill}; {}", path.text),
                None => standstill.clone(),
            },
            briefs: printed.into_iter().chain([standstill]).collect(),
        })
    }

    fn disk_damage(&self) -> Option<Cause> {
        let spec = &self.pipeline?.spec;
        let is_stored = spec.sink.is_some() || spec.source.is_some();
        let may_be_loss = matches!(self.check, Check::MissingOutput | Check::WrongAggregate);
        if !is_stored || !may_be_loss {
            return None;
        }
        let since = self.scope.subject.period.start;
        let mut cause = Cause::from(self.model.describe_disk_damage(since)?);
        let damage = self.model.disk_damage.iter().find(|damage| damage.until >= since);
        cause
            .briefs
            .extend(damage.map(|damage| format!("{} {}", self.model.wording().node(damage.node), damage.event)));
        Some(cause)
    }

    fn difference(&self) -> Option<Cause> {
        let subject = self.scope.subject;
        let wording = self.model.wording();
        let work = self.likeliest_suspect()?;
        let node = work.attempts[0].node;
        let done = *work.attempts.last()?.period.end();
        let successes = self.successes(&work, work.start()..=done);
        // After a stall, there is no way to tell whether the inputs of an aggregate succeeded.
        let last_success = successes.iter().map(Work::start).max().filter(|_| !subject.is_stall);
        let exit = self.exit(work.attempts.last()?).map(|(at, _)| at.time);
        let failed = exit.filter(|exit| (done..=work.horizon).contains(exit)).unwrap_or(done);
        let routine = RoutineErrors::around(
            self.model.handling,
            work.start()..failed,
            last_success.unwrap_or_default(),
        );
        let mut usual = SuccessfulPaths::default();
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
        if let Some(mut damage) = self.disk_damage().filter(|_| !is_unstored) {
            let handling = work.input.map(|_| format!("; {}", contrast::describe(wording, &path)));
            damage.text.extend(handling);
            return Some(damage);
        }
        // A redelivery or a race explains the loss better than being among a process's first records does.
        let mut handling = path.iter().take_while(|event| event.kind != Kind::Commit);
        let has_explanation =
            handling.any(|event| matches!(event.kind, Kind::Redelivery | Kind::ThreadStall)) || neighbour.is_some();
        if is_unsent
            && !has_explanation
            && let Some(pattern) = self.lost_at_start()
        {
            return Some(pattern.into());
        }
        let contrast = subject
            .contrast
            .clone()
            .or(neighbour)
            .or(missing)
            .or_else(|| usual.extra_event(wording, &path));
        let is_doubled = path.iter().filter(|event| event.kind == Kind::Output).count() > 1;
        if path.is_empty() || is_plain && !is_doubled && contrast.is_none() && stop.is_none() {
            return stop.filter(|_| subject.is_loss).map(Cause::from);
        }
        let mut text = contrast::describe(wording, &path);
        if is_unsent && self.pipeline.is_some_and(|pipeline| pipeline.spec.sink.is_none()) {
            text += ", with no output sent";
        } else if is_unsent {
            text += ", with no row in the sink";
        }
        text.extend(contrast.map(|contrast| format!(", whereas {contrast}")));
        Some(match stop {
            // Without a delivery or a request, it is unknown when the service first saw the record.
            Some(stop)
                if subject.is_loss
                    && work.input.is_none()
                    && !path
                        .iter()
                        .any(|event| matches!(event.kind, Kind::Line(_) | Kind::FailedCall(Some(_), _))) =>
            {
                stop.into()
            }
            Some(stop) if subject.is_loss => Cause {
                text: format!("{stop}; {text}"),
                briefs: [vec![stop], self.briefs(&work, path)].concat(),
            },
            Some(stop) => Cause {
                text: format!("{stop}; {text}"),
                briefs: self.briefs(&work, path),
            },
            None => Cause {
                text,
                briefs: self.briefs(&work, path),
            },
        })
    }

    /// The suspect whose work was most disrupted. Ties go to the first.
    fn likeliest_suspect(&self) -> Option<Work<'a>> {
        let routine = RoutineErrors::before(self.model.handling, self.scope.period.end);
        self.suspects().into_iter().min_by_key(|work| {
            let path = path::trace(self, &routine, work);
            // The normal exit of a load generator or a job is not a disruption.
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
