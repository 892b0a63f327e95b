//! Lists what a scenario asks for, and how each of those requirements ended in one trial.
//!
//! The judgement knows only what was missed. Whatever was not missed is met only if the trial put it to the test.

use reports::account::{Cause, Count};
use reports::requirements::{Kind, Requirement, Requirements, Status};
use sim_check::Distinct;

use super::bounds::bounds;
use super::unenforced::{Guests, has_keys, why_unenforced};
use super::{Judgement, Outcome};
use crate::nemesis;
use crate::scenario::measures::Quantity;
use crate::scenario::places::input_name;
use crate::scenario::{Measure, Scenario};
use crate::verdict::{Check, Finding, Ruling, Unit};

/// The checks whose findings break a pipeline's guarantee.
const PIPELINE_CHECKS: [Check; 6] = [
    Check::MissingOutput,
    Check::DuplicateOutput,
    Check::InventedOutput,
    Check::OutputOrder,
    Check::VanishedRow,
    Check::WrongAggregate,
];

/// A trial that has been judged.
pub(in crate::runner) struct Trial<'a> {
    pub scenario: &'a Scenario,
    pub outcome: &'a Outcome,
    pub guests: Guests,
    /// Why it has no verdict, whatever its measures say.
    pub undecided: Option<&'a str>,
    pub distinct: &'a [Distinct],
    pub compared: &'a [reports::checked::Counts],
    /// Whether each invariant held, by its index.
    pub invariants: &'a std::collections::BTreeMap<usize, Option<bool>>,
}

/// The scenario's limits, each as not checked for this reason. Any trial that judges one outweighs that.
#[doc(hidden)]
pub fn idle_limits(scenario: &Scenario, reason: &str) -> Requirements {
    let mut limits = Requirements::default();
    let mut add = |kind, name: String| limits.set(Requirement::new(kind, name).idle(reason));
    for name in &scenario.forbid {
        add(Kind::Forbid, title(name));
    }
    for (kind, checks, counts) in [
        (Kind::AtMost, &scenario.at_most, &scenario.counts_at_most),
        (Kind::AtLeast, &scenario.at_least, &scenario.counts_at_least),
    ] {
        checks.keys().for_each(|check| add(kind, check.title()));
        counts.keys().for_each(|count| add(kind, count.key().to_owned()));
    }
    for measure in scenario.measures.iter().filter(|measure| measure.is_bounded()) {
        add(Kind::Measure, measure_name(measure));
    }
    limits
}

/// The name under which summaries list a measure that has a bound.
fn measure_name(measure: &Measure) -> String {
    let name = format!("{measure} {} {}", measure.bounds(), measure.window());
    name.trim_end().to_owned()
}

/// A name from `forbid` or `expect`, for a reader.
fn title(name: &str) -> String {
    Check::from_name(name).map_or_else(|| name.to_owned(), Check::title)
}

impl Trial<'_> {
    pub fn requirements(&self) -> Requirements {
        let mut all = Requirements::default();
        for mut requirement in [self.limits(), self.expectations(), self.outputs(), self.faults()].concat() {
            requirement.trials = Some(1);
            all.set(requirement);
        }
        all
    }

    fn limits(&self) -> Vec<Requirement> {
        let findings = &self.outcome.findings;
        let mut limits = Vec::new();
        for check in self.scenario.forbid.iter().filter_map(|name| Check::from_name(name)) {
            let requirement = Requirement::new(Kind::Forbid, check.title());
            limits.push(match findings.found(check) {
                0 => self.earned_by_check(requirement, check),
                found => requirement.missed(format!("it found {}", check.unit().show(found))),
            });
        }
        for (requirement, signature) in bounds(self.scenario, self.outcome.seen(), self.undecided.is_none()) {
            limits.push(match signature {
                _ if requirement.status != Status::Met => requirement,
                super::Signature::AtMost(check) => self.earned_by_check(requirement, check),
                super::Signature::Count(Kind::Forbid | Kind::AtMost, count) => match self.why_uncounted(count) {
                    Some(reason) => requirement.idle(reason),
                    None => self.if_decided(requirement),
                },
                super::Signature::Measure(_) => match self.why_unmeasured(&requirement.name) {
                    Some(reason) => requirement.idle(reason),
                    None => match self.why_misleading(&requirement.name) {
                        Some(reason) => requirement.unknown(reason),
                        None => requirement,
                    },
                },
                _ => self.if_decided(requirement),
            });
        }
        limits
    }

    /// A limit that a check has not exceeded is met only if the check had something to judge, and could judge it.
    fn earned_by_check(&self, requirement: Requirement, check: Check) -> Requirement {
        let findings = &self.outcome.findings;
        if findings.found(check) == 0 {
            if let Some(reason) = why_unenforced(self.scenario, self.guests, check) {
                return requirement.idle(reason);
            }
            if check.unit() == Unit::Records && self.has_no_records() {
                return requirement.idle("no record was sent");
            }
        }
        for finding in findings.kept().iter().filter(|finding| finding.check == check) {
            if let Ruling::Unknown(reason) = &finding.ruling {
                return requirement.unknown(format!("a finding cannot be decided: {reason}"));
            }
        }
        self.if_decided(requirement)
    }

    /// A pipeline can have inputs that never reach Kafka.
    fn has_no_records(&self) -> bool {
        self.outcome.details.account.topics.is_empty() && self.compared.iter().all(|counts| counts.total == 0)
    }

    /// Why a count could not have been above zero, if it could not.
    fn why_uncounted(&self, count: Count) -> Option<&'static str> {
        let account = &self.outcome.details.account;
        let is_zero = |count| account.sum(count).records == 0;
        if !is_zero(count) {
            return None;
        }
        if account.amounts(count).next().is_none() {
            return Some(if count.is_of_groups() {
                "the scenario has no consumer or worker"
            } else {
                "no record was sent"
            });
        }
        match count {
            Count::Lost | Count::Duplicated | Count::Reordered | Count::Aborted if is_zero(Count::Acknowledged) => {
                Some("no record was acknowledged")
            }
            _ if count.is_of_groups() && account.groups.values().all(|group| group.records() == 0) => {
                Some("no group had a record to read")
            }
            Count::Repeated | Count::OutOfOrder if is_zero(Count::Processed) => Some("no record was processed"),
            Count::DeadLettered if self.has_given_up_records() => {
                Some("records were given up without a dead-letter topic, so they count as `skipped`")
            }
            Count::OutOfOrder if !has_keys(self.scenario, self.guests) => {
                Some("order is counted by key, and no producer has `keys`")
            }
            _ => None,
        }
    }

    fn has_given_up_records(&self) -> bool {
        let groups = self.outcome.details.account.groups.values();
        let mut causes = groups.flat_map(|group| group.causes.of(Count::Skipped));
        causes.any(|(cause, _)| matches!(cause, Cause::GaveUp | Cause::DeliveryLimit))
    }

    /// Why a lag or a recovery time could not have been above zero, if it could not.
    fn why_unmeasured(&self, name: &str) -> Option<&'static str> {
        let mut measures = self.scenario.measures.iter();
        let measure = measures.find(|measure| measure_name(measure) == name)?;
        if measure.quantity == Quantity::Recovery {
            let until = measure.end(self.scenario.duration);
            let mut faults = self.outcome.plan.iter().zip(&self.outcome.fired);
            // A fault with a trigger begins at some time after its `at`.
            let has_fault = faults.any(|(planned, fired)| {
                *fired && planned.at <= until && (planned.at >= measure.from || planned.occasions.when.is_some())
            });
            if !has_fault {
                return Some("no fault took effect in its period");
            }
        }
        let group = self.outcome.details.account.groups.get(measure.of.as_ref()?)?;
        let is_of_lag = matches!(measure.quantity, Quantity::Lag | Quantity::TimeLag | Quantity::Recovery);
        let had_nothing = group.remaining.is_exact && group.records() == 0;
        (is_of_lag && had_nothing).then_some("the group had no record to read")
    }

    /// Why a measure that kept its bound may have done so only because of what it leaves out or counts twice.
    fn why_misleading(&self, name: &str) -> Option<String> {
        let measures = &self.scenario.measures;
        let measure = measures.iter().find(|measure| measure_name(measure) == name)?;
        match measure.quantity {
            Quantity::Failed if measure.below.is_some() => {
                let is_unknown_bounded = measures.iter().any(|other| other.quantity == Quantity::Unknown);
                if self.scenario.is_judged_from_wire() {
                    Some("the wire does not show the sends that fail inside a producer".to_owned())
                } else if self.outcome.records_unknown > 0 && !is_unknown_bounded {
                    Some(
                        "some sends failed with an unknown outcome; bound `unknown()` too, or forbid `failed`"
                            .to_owned(),
                    )
                } else {
                    None
                }
            }
            Quantity::Processed if measure.above.is_some() => {
                let distinct = self.outcome.details.account.sum(Count::Processed);
                let is_inflated = distinct.is_exact && self.outcome.groups.processed > distinct.records * 11 / 10;
                let reason = "over a tenth of that work was repeated or aborted; use `at_least` with `processed`";
                is_inflated.then(|| reason.to_owned())
            }
            Quantity::Unowned if measure.below.is_some() => {
                let mut groups = self.outcome.details.account.groups.iter();
                let (name, _) = groups.find(|(name, group)| {
                    group.remaining.records > 0 && measure.of.as_ref().is_none_or(|subject| subject == *name)
                })?;
                Some(format!("records were still waiting for {name} when the trial ended"))
            }
            _ => None,
        }
    }

    fn if_decided(&self, requirement: Requirement) -> Requirement {
        match self.undecided {
            Some(reason) => requirement.unknown(format!("a trial had no verdict: {reason}")),
            None => requirement,
        }
    }

    /// One trial that shows it is enough. The summary knows whether all of them together must.
    fn expectations(&self) -> Vec<Requirement> {
        let mut expectations = Vec::new();
        for name in self.scenario.expect.names() {
            let requirement = Requirement::new(Kind::Expect, title(name));
            expectations.push(if self.outcome.judgement.found.contains(&name.as_str()) {
                requirement
            } else {
                requirement.idle("these seeds do not show it")
            });
        }
        expectations
    }

    fn outputs(&self) -> Vec<Requirement> {
        let mut outputs = Vec::new();
        for (index, (pipeline, counts)) in self.scenario.pipelines.iter().zip(self.compared).enumerate() {
            let name = format!("{} (from {})", index + 1, input_name(pipeline));
            let requirement = Requirement::new(Kind::Pipeline, name);
            let mut violations = self.outcome.findings.kept().iter();
            let violation = violations.find(|finding| self.breaks_a_pipeline(finding));
            let mut own = self.distinct.iter().filter(|one| one.pipeline == Some(index));
            let own = own.find(|one| self.breaks_a_pipeline(&one.finding));
            let is_only = self.scenario.pipelines.len() == 1;
            outputs.push(
                if let Some(finding) = own.map(|one| &one.finding).or(violation.filter(|_| is_only)) {
                    requirement.missed(finding.signature())
                } else if violation.is_some() && self.distinct.is_empty() {
                    requirement.unknown("a pipeline failed, and it may be this one")
                } else if counts.assumed > 0 {
                    requirement.unknown("only an assumption excuses some inputs; set its `declined` or `transient`")
                } else if counts.total == 0 {
                    requirement.idle("no input was compared with an output")
                } else if counts.without_id > 0 {
                    requirement.idle("some inputs had no id to compare; correct `match`, or filter them out")
                } else {
                    self.if_decided(requirement)
                },
            );
        }
        for (index, invariant) in self.scenario.invariants.iter().enumerate() {
            let requirement = Requirement::new(Kind::Invariant, &invariant.name);
            outputs.push(match self.invariants.get(&index) {
                Some(Some(true)) => requirement,
                Some(Some(false)) => requirement.missed("it did not hold"),
                Some(None) | None => requirement.unknown("its command gave no result"),
            });
        }
        outputs
    }

    fn breaks_a_pipeline(&self, finding: &Finding) -> bool {
        PIPELINE_CHECKS.contains(&finding.check)
            && Judgement::is_failed_by(self.scenario, finding)
            && !self.scenario.allow.iter().any(|id| id == finding.check.id())
    }

    /// Each entry of `[[faults]]` must take effect in some trial, and so must some fault of the nemesis.
    fn faults(&self) -> Vec<Requirement> {
        let scenario = self.scenario;
        let mut has_fired = vec![false; scenario.faults.len()];
        let mut has_drawn_fired = false;
        // The plan has the fixed faults in this order, with the drawn ones between them.
        let mut fixed = nemesis::fixed(scenario).into_iter().peekable();
        for (planned, &fired) in self.outcome.plan.iter().zip(&self.outcome.fired) {
            match fixed.next_if(|(_, next)| next == planned) {
                Some((entry, _)) => has_fired[entry] |= fired,
                None => has_drawn_fired |= fired,
            }
        }
        let mut faults = Vec::new();
        for (index, planned) in scenario.faults.iter().enumerate() {
            let name = format!("{} ({})", index + 1, planned.fault.entry().key.name);
            let requirement = Requirement::new(Kind::Fault, name);
            faults.push(if has_fired[index] {
                requirement
            } else if planned.occasions.when.is_some() {
                requirement.idle("its trigger never fired, or it had no effect")
            } else {
                requirement.idle("it never took effect")
            });
        }
        if scenario.nemesis.is_some() {
            let requirement = Requirement::new(Kind::Fault, "nemesis");
            faults.push(if has_drawn_fired {
                requirement
            } else {
                requirement.idle("no drawn fault took effect")
            });
        }
        faults
    }
}
