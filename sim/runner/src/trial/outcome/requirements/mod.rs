//! Determines the result of each of a scenario's requirements in one trial.
//!
//! A requirement starts as "not checked", and is "missed" if the trial shows a counterexample. It is "met" only if the
//! trial exercised it and left no [`Doubt`].

mod differences;
mod guarantees;
pub(super) mod unmodelled;

use core::time::Duration;

use reports::record_counts::{Cause, Count};
use reports::requirements::{Kind, Requirement, Requirements, Subject, SubjectResult};
use sim_check::Distinct;
use sim_events::checks::{Check, Finding, Ruling, Unit};
use sim_events::history::SimTime;
use sim_scenario::scenario::measures::{Quantity, SubjectKind};
use sim_scenario::scenario::pipeline_names::input_name;
use sim_scenario::scenario::{Measure, Scenario, lint};

use self::unmodelled::{unmodelled_options, why_unmodelled};
use super::faults::{self, InjectedFault};
use super::limits::amount;
use super::unenforced::{ExtraClients, has_keys, why_unenforced};
use super::{Judgement, Limit, Limited, Outcome, Warning};
use crate::observers::activity::Activity;

/// The checks whose findings break a pipeline's guarantee.
const PIPELINE_CHECKS: [Check; 6] = [
    Check::MissingOutput,
    Check::DuplicateOutput,
    Check::InventedOutput,
    Check::OutputOrder,
    Check::VanishedRow,
    Check::WrongAggregate,
];

const NOTHING_SENT: &str = "no record was sent; add a producer";

/// A trial that has been judged.
pub(in crate::trial) struct Trial<'a> {
    pub scenario: &'a Scenario,
    pub outcome: &'a Outcome,
    pub extra_clients: ExtraClients,
    /// Why the trial is inconclusive, regardless of its measures.
    pub undecided: Option<&'a str>,
    pub distinct: &'a [Distinct],
    pub compared: &'a [reports::checked::Counts],
    /// Whether each invariant held, keyed by the invariant's index.
    pub invariants: &'a std::collections::BTreeMap<usize, Option<bool>>,
    pub faults: &'a [InjectedFault<'a>],
    pub activity: &'a Activity,
    pub pending: super::pending::PendingHarm<'a>,
}

/// Why a requirement that was not missed is not met either.
enum Doubt {
    /// Nothing in the trial exercised the requirement.
    Idle(String),
    /// The requirement may have been missed without the trial noticing.
    Unknown(String),
}

/// `Ok` if the trial has shown that a requirement holds.
type Evidence = Result<(), Doubt>;

fn idle(reason: Option<impl Into<String>>) -> Evidence {
    reason.map_or(Ok(()), |reason| Err(Doubt::Idle(reason.into())))
}

fn unknown(reason: Option<impl Into<String>>) -> Evidence {
    reason.map_or(Ok(()), |reason| Err(Doubt::Unknown(reason.into())))
}

fn decide(open: Requirement, miss: Option<String>, evidence: Evidence) -> Requirement {
    match (miss, evidence) {
        (Some(reason), _) => open.missed(reason),
        (None, Ok(())) => open.met(),
        (None, Err(Doubt::Idle(reason))) => open.idle(reason),
        (None, Err(Doubt::Unknown(reason))) => open.unknown(reason),
    }
}

impl Trial<'_> {
    pub fn requirements(&self) -> Requirements {
        let limits = Vec::from_iter(Limit::all(self.scenario).iter().map(|limit| self.limit(limit)));
        let faults = faults::requirements(self.scenario, self.faults);
        let options = Vec::from_iter(unmodelled_options(self.scenario));
        let mut all = Requirements::default();
        for mut requirement in [limits, self.expectations(), self.outputs(), faults, options].concat() {
            requirement.trials = Some(1);
            all.set(requirement);
        }
        all.accept(&self.scenario.accepted);
        all
    }

    fn limit(&self, limit: &Limit) -> Requirement {
        let miss = limit.miss(self.scenario, self.outcome.limit_inputs(), self.undecided.is_none());
        let subjects = self.subjects(limit, miss.is_some());
        let evidence = unknown(self.why_not_guaranteed(limit))
            .and_then(|()| unknown(self.pending.why_unchecked(limit)))
            .and_then(|()| self.evidence(limit))
            .and_then(|()| self.is_modelled(limit));
        let mut result = decide(limit.open(), miss, evidence);
        result.subjects = subjects;
        result
    }

    fn evidence(&self, limit: &Limit) -> Evidence {
        let is_upper = limit.kind != Kind::AtLeast;
        match limit.on {
            Limited::Measure(index) => {
                let (measure, measured) = (&self.scenario.measures[index], &self.outcome.measures[index]);
                unknown(measured.is_met.is_none().then_some(&measured.evidence))?;
                idle(self.why_unmeasured(measure))?;
                return unknown(self.why_misleading(measure).or_else(|| self.why_overloaded(measure)));
            }
            Limited::Check(check) if is_upper => self.evidence_of_check(check)?,
            Limited::Check(_) => {}
            Limited::Count(count) => {
                let (amount, doubt) = amount(self.scenario, self.outcome.limit_inputs(), count);
                let doubt = doubt.filter(|_| is_upper || amount.records < limit.amount);
                unknown(doubt.map(|doubt| format!("the count is {amount}, because {doubt}")))?;
                idle(self.why_uncounted(count).filter(|_| is_upper))?;
            }
        }
        self.is_decided()
    }

    fn is_modelled(&self, limit: &Limit) -> Evidence {
        let reason = why_unmodelled(self, limit.on).or_else(|| self.why_safer_than_kafka(limit));
        unknown(reason.filter(|_| limit.kind != Kind::AtLeast))
    }

    /// A check counts as passed only if it had something to judge and could decide all of its findings.
    fn evidence_of_check(&self, check: Check) -> Evidence {
        let findings = &self.outcome.findings;
        if findings.found(check) == 0 {
            idle(why_unenforced(self.scenario, self.extra_clients, check))?;
            idle((check.unit() == Unit::Records && self.has_no_records()).then_some(NOTHING_SENT))?;
        }
        unknown(findings.kept().iter().find_map(|finding| match &finding.ruling {
            Ruling::Unknown(reason) if finding.check == check => Some(format!("a finding cannot be decided: {reason}")),
            _ => None,
        }))
    }

    /// A limit's result, broken down by topic or group.
    fn subjects(&self, limit: &Limit, is_missed: bool) -> Vec<SubjectResult> {
        let counts = &self.outcome.details.account;
        let subjects = match limit.on {
            Limited::Count(count) if count.is_of_groups() => {
                counts.groups.keys().cloned().map(Subject::Group).collect()
            }
            Limited::Count(_) => counts.topics.keys().cloned().map(Subject::Topic).collect(),
            Limited::Check(_) => vec![Subject::Cluster],
            Limited::Measure(index) => vec![self.subject_of(&self.scenario.measures[index])],
        };
        let part = |subject: Subject| {
            let mut part = SubjectResult {
                judged: counts.records_of(&subject),
                amount: limit.found(self.outcome.limit_inputs()),
                ..SubjectResult::default()
            };
            if let Limited::Count(count) = limit.on {
                part.amount = counts.count_of(&subject, count).map(|amount| amount.records);
                part.causes = counts.causes_of(&subject).of(count).collect();
            }
            part.is_missed = is_missed && (limit.kind == Kind::AtLeast || part.amount != Some(0));
            part.subject = subject;
            part
        };
        Vec::from_iter(subjects.into_iter().map(part))
    }

    /// Resolves a measure's `of` to a topic or a group. The measured quantity determines which of the two the name
    /// means.
    fn subject_of(&self, measure: &Measure) -> Subject {
        let Some(name) = measure.of.clone() else {
            return Subject::Cluster;
        };
        let workers = self.scenario.workers.iter().find(|workers| workers.name == name);
        let is_reader = workers.is_some() || self.scenario.consumers.iter().any(|one| one.name == name);
        let is_of_reading = matches!(
            measure.quantity,
            Quantity::Consumed | Quantity::EndToEndLatency | Quantity::ProcessedLatency | Quantity::Pause
        );
        match measure.quantity.subject_kind() {
            SubjectKind::Readers | SubjectKind::Group => Subject::Group(name),
            _ if is_reader && is_of_reading => Subject::Group(workers.map_or(name, |workers| workers.group.clone())),
            SubjectKind::Topic | SubjectKind::ProgramsOrTopic
                if self.scenario.topics.iter().any(|topic| topic.name == name) =>
            {
                Subject::Topic(name)
            }
            _ => Subject::Cluster,
        }
    }

    /// Whether the trial had neither Kafka records nor pipeline inputs, which may never reach Kafka.
    fn has_no_records(&self) -> bool {
        self.outcome.details.account.topics.is_empty() && self.compared.iter().all(|counts| counts.total == 0)
    }

    /// If a count is zero only because nothing could have raised it, returns the reason.
    fn why_uncounted(&self, count: Count) -> Option<&'static str> {
        let counts = &self.outcome.details.account;
        let is_zero = |count| counts.sum(count).records == 0;
        if !is_zero(count) {
            return None;
        }
        if counts.amounts(count).next().is_none() {
            return Some(if count.is_of_groups() {
                "the scenario has no consumer or worker; add one"
            } else {
                NOTHING_SENT
            });
        }
        match count {
            Count::Lost | Count::Duplicated | Count::Reordered | Count::Aborted if is_zero(Count::Acknowledged) => {
                Some("no record was acknowledged; remove what fails the sends")
            }
            _ if count.is_of_groups() && counts.groups.values().all(|group| group.records() == 0) => {
                Some("no group had a record to read; add a producer for its topics")
            }
            Count::Repeated | Count::OutOfOrder if is_zero(Count::Processed) => {
                Some("no record was processed; let the readers start before the load ends")
            }
            Count::DeadLettered if self.has_given_up_records() => Some(
                "records were given up without a dead-letter topic, so they count as `skipped`; limit that instead",
            ),
            Count::OutOfOrder if !has_keys(self.scenario, self.extra_clients) => {
                Some("order is counted by key, and no producer has `keys`; add them")
            }
            Count::OutOfOrder if !self.activity.has_repeated_key => {
                Some("order is counted by key, and no key was sent twice; lower the `count` of `keys`")
            }
            _ => None,
        }
    }

    fn has_given_up_records(&self) -> bool {
        let groups = self.outcome.details.account.groups.values();
        let mut causes = groups.flat_map(|group| group.causes.of(Count::Skipped));
        causes.any(|(cause, _)| matches!(cause, Cause::GaveUp | Cause::DeliveryLimit))
    }

    /// If nothing could have raised a lag or a recovery time above zero, returns the reason.
    fn why_unmeasured(&self, measure: &Measure) -> Option<&'static str> {
        if measure.quantity == Quantity::Recovery {
            let period = SimTime::after(measure.from)..=SimTime::after(measure.end(self.scenario.duration));
            let faults = Vec::from_iter(self.faults.iter().filter(|fault| period.contains(&fault.fired.from)));
            if faults.is_empty() {
                return Some("no fault took effect in its period; add one");
            }
            let meets_load = |fault: &&InjectedFault<'_>| match &measure.of {
                Some(group) => fault.meets(self.scenario, group),
                None => !fault.topics.is_empty(),
            };
            if !faults.iter().any(meets_load) {
                return Some("no fault in its period met the group's load; aim one at its topics or its busy members");
            }
        }
        let mut producers = self.scenario.producers.iter();
        let named = producers.find(|one| {
            measure.quantity.subject_kind() == SubjectKind::Programs && measure.of.as_ref() == Some(&one.name)
        });
        if named.is_some_and(|producers| producers.records(Duration::ZERO, measure.end(self.scenario.duration)) == 0.0)
        {
            return Some("the producers sent no record; let them start earlier");
        }
        let group = self.outcome.details.account.groups.get(measure.of.as_ref()?)?;
        let is_of_lag = matches!(measure.quantity, Quantity::Lag | Quantity::TimeLag | Quantity::Recovery);
        let had_nothing = group.remaining.is_exact && group.records() == 0;
        (is_of_lag && had_nothing).then_some("the group had no record to read; add a producer for its topics")
    }

    /// Why a measure may have stayed within its bound only because it omits or double-counts something.
    fn why_misleading(&self, measure: &Measure) -> Option<String> {
        let measures = &self.scenario.measures;
        match measure.quantity {
            Quantity::Failed if measure.below.is_some() => {
                let is_unknown_bounded = measures.iter().any(|other| other.quantity == Quantity::Unknown);
                if self.scenario.is_judged_from_wire() {
                    Some("the wire does not show the sends that fail inside a producer; bound `produce_errors()` instead".to_owned())
                } else if self.outcome.records_unknown > 0 && !is_unknown_bounded {
                    Some(
                        "some sends failed with an unknown outcome; bound `unknown()` too, or forbid `failed`"
                            .to_owned(),
                    )
                } else {
                    None
                }
            }
            Quantity::PublishLatency
            | Quantity::EndToEndLatency
            | Quantity::ProcessedLatency
            | Quantity::OnTime
            | Quantity::Gap => {
                let left_out = SimTime::after(measure.from)..SimTime::after(self.scenario.warm_up);
                let hidden = self.faults.iter().find(|fault| left_out.contains(&fault.fired.from))?;
                Some(format!(
                    "it leaves out `warm_up`, and with it the fault `{}`; shorten `warm_up`",
                    hidden.fired.name
                ))
            }
            Quantity::Processed if measure.above.is_some() => {
                let distinct = self.outcome.details.account.sum(Count::Processed);
                let is_inflated = distinct.is_exact && self.outcome.groups.processed > distinct.records * 11 / 10;
                let reason = "over a tenth of that work was repeated or aborted; use `at_least` with `processed`";
                is_inflated.then(|| reason.to_owned())
            }
            Quantity::MemberSeconds if measure.below.is_some() => {
                let is_cut_short = measure.end(self.scenario.duration).as_secs_f64() > self.outcome.sim_seconds;
                is_cut_short.then(|| "the trial ended before its period did; raise `duration`".to_owned())
            }
            Quantity::Unowned if measure.below.is_some() => {
                let mut groups = self.outcome.details.account.groups.iter();
                let (name, _) = groups.find(|(name, group)| {
                    group.remaining.records > 0 && measure.of.as_ref().is_none_or(|subject| subject == *name)
                })?;
                Some(format!(
                    "records were still waiting for {name} when the trial ended; raise `settle`"
                ))
            }
            _ => None,
        }
    }

    fn why_overloaded(&self, measure: &Measure) -> Option<String> {
        let is_of_backlog = match measure.quantity {
            Quantity::OnTime => measure.above.is_some(),
            Quantity::Lag | Quantity::OffsetLag | Quantity::TimeLag => measure.below.is_some(),
            Quantity::EndToEndLatency | Quantity::ProcessedLatency => measure.below.is_some(),
            _ => false,
        };
        if !is_of_backlog || measure.until.is_some() {
            return None;
        }
        let problem = lint::overload(self.scenario, measure.of.as_deref())?;
        Some(format!("{}; {}", problem.message, problem.hint?))
    }

    fn is_decided(&self) -> Evidence {
        unknown(self.undecided.map(|reason| format!("a trial had no verdict: {reason}")))
    }

    /// One requirement per `expect` entry, met if any trial shows the anomaly. The run's summary decides whether the
    /// trials together must show it.
    fn expectations(&self) -> Vec<Requirement> {
        let expectation = |name: &String| {
            let title = Check::from_name(name).map_or_else(|| name.clone(), Check::title);
            let is_absent = !self.outcome.judgement.found.contains(&name.as_str());
            let evidence = idle(is_absent.then_some("these seeds do not show it; run more seeds"));
            decide(Requirement::open(Kind::Expect, title), None, evidence)
        };
        self.scenario.expect.names().iter().map(expectation).collect()
    }

    fn outputs(&self) -> Vec<Requirement> {
        let mut outputs = Vec::new();
        let mut findings = self.outcome.findings.kept().iter();
        let violation = findings.find(|finding| self.breaks_a_pipeline(finding));
        let detour = self.outcome.warnings.iter().find_map(|warning| match warning {
            Warning::Pipeline(sentence) => Some(sentence),
            _ => None,
        });
        for (index, (pipeline, counts)) in self.scenario.pipelines.iter().zip(self.compared).enumerate() {
            let of_pipeline = self.distinct.iter().filter(|one| one.pipeline == Some(index));
            let of_pipeline = of_pipeline
                .map(|one| &one.finding)
                .find(|finding| self.breaks_a_pipeline(finding));
            let miss = of_pipeline.or(violation.filter(|_| self.scenario.pipelines.len() == 1));
            let evidence = if violation.is_some() && self.distinct.is_empty() {
                unknown(Some(
                    "a pipeline failed, and it may be this one; fix that failure first",
                ))
            } else if counts.assumed > 0 {
                unknown(Some(
                    "only an assumption excuses some inputs; set its `declined` or `transient`",
                ))
            } else if counts.total == 0 {
                idle(Some("no input was compared with an output; give the pipeline a load"))
            } else if counts.without_id > 0 {
                idle(Some(
                    "some inputs had no id to compare; correct `match`, or filter them out",
                ))
            } else {
                self.is_decided().and_then(|()| idle(detour))
            };
            let open = Requirement::open(Kind::Pipeline, format!("{} (from {})", index + 1, input_name(pipeline)));
            outputs.push(decide(open, miss.map(Finding::signature), evidence));
        }
        for (index, invariant) in self.scenario.invariants.iter().enumerate() {
            let requirement = Requirement::open(Kind::Invariant, &invariant.name);
            outputs.push(match self.invariants.get(&index) {
                Some(Some(true)) => requirement.met(),
                Some(Some(false)) => requirement.missed("it did not hold"),
                Some(None) | None => requirement.unknown("its command gave no result; make it exit with 0 or 1"),
            });
        }
        outputs
    }

    fn breaks_a_pipeline(&self, finding: &Finding) -> bool {
        PIPELINE_CHECKS.contains(&finding.check)
            && Judgement::is_failed_by(self.scenario, finding)
            && !self.scenario.allow.iter().any(|id| id == finding.check.id())
    }
}
