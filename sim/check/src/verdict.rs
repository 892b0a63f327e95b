//! The internal classification of findings (violation, allowed, unknown or weakness). It is turned into text only in a
//! [`Finding`].

use core::fmt::Display;
use core::iter::{once, once_with};

pub(crate) use sim_events::checks::{Ruling as Worded, *};
use sim_events::history::At;

use crate::policy::{MODEL_DEFECT, Policy, RuleInfo, Treatment};

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Classification {
    Violation,
    /// Allowed by a clause, with optional details specific to this finding.
    Allowed(Clause, Option<String>),
    /// Undecidable, for the given reason.
    Unknown(String),
    /// Kafka itself breaks the guarantee here. [`Self::report`] decides whether that fails the trial.
    Weakness(Weakness),
}

/// The parts of a [`Finding`] that are worked out only if it is kept.
#[derive(Clone)]
pub(crate) struct Description<'a> {
    pub category: &'a str,
    pub evidence: String,
    pub at: At,
    pub witness: Vec<String>,
}

impl Classification {
    /// Allows a finding. `detail` goes in front of the clause's sentence.
    pub fn allowed(clause: Clause, detail: impl Display) -> Classification {
        Classification::Allowed(clause, Some(detail.to_string()))
    }

    /// The clause, if any, that allows a finding of `check` with this classification.
    pub fn clause(&self, check: Check) -> Option<Clause> {
        match self {
            Classification::Allowed(clause, _) => Some(*clause),
            Classification::Weakness(weakness) => weakness.clause(check),
            Classification::Violation | Classification::Unknown(_) => None,
        }
    }

    /// The more lenient of `self` and `next()`.
    pub fn or_else(self, next: impl FnOnce() -> Classification) -> Classification {
        Classification::any(once(self).chain(once_with(next)))
    }

    /// The most lenient classification: the first that cannot fail a trial, or else a weakness, or else a violation.
    pub fn any(classifications: impl IntoIterator<Item = Classification>) -> Classification {
        let mut fallback = Classification::Violation;
        for class in classifications {
            match class {
                Classification::Violation => {}
                Classification::Weakness(_) => fallback = class,
                Classification::Allowed(..) | Classification::Unknown(_) => return class,
            }
        }
        fallback
    }

    /// The classification as users see it, in a scenario that has `allowed` these weaknesses.
    fn worded(&self, check: Check, allowed: &[Weakness]) -> Worded {
        match self {
            Classification::Violation => Worded::Violation,
            Classification::Allowed(clause, None) => (*clause).into(),
            Classification::Allowed(clause, Some(detail)) => clause.with(detail),
            Classification::Unknown(reason) => Worded::Unknown(reason.clone()),
            Classification::Weakness(weakness) => match weakness.clause(check) {
                Some(clause) => clause.into(),
                None if allowed.contains(weakness) => {
                    Worded::Allowed(format!("{}: `allow` names this weakness", weakness.name()))
                }
                None => Worded::Violation,
            },
        }
    }

    /// Adds a rule's finding with this classification.
    pub(crate) fn report<'a>(
        &self,
        findings: &mut Findings,
        policy: &Policy,
        (rule, check): (&RuleInfo, Check),
        at: At,
        count: Count,
        describe: impl FnOnce(&Worded) -> Description<'a>,
    ) {
        // Data loss is offered as an excuse for every check, but a clause may excuse only the checks that it lists.
        if matches!(self, Classification::Allowed(clause, _) if !clause.excuses().contains(&check)) {
            return Classification::Violation.report(findings, policy, (rule, check), at, count, describe);
        }
        // The policy applies only to violations. A weakness is Kafka's fault, whichever kind of rule finds it.
        let treatment = (*self == Classification::Violation).then(|| policy.treatment(rule.kind, check));
        let worded = match treatment {
            Some(Treatment::Ignored) => return,
            Some(Treatment::Inconclusive) => Worded::Unknown(MODEL_DEFECT.to_owned()),
            _ => self.worded(check, &policy.allowed),
        };
        if let Classification::Weakness(weakness) = self {
            findings.attribute(check, &worded, *weakness);
        }
        if count != Count::Plus(0) && count != Count::Distinct(Vec::new()) {
            findings.record_rule(check, &worded, rule.name);
        }
        findings.report(check, worded, at, count, |check, worded| {
            let mut description = describe(&worded);
            if matches!(treatment, Some(Treatment::ModelViolation | Treatment::Inconclusive)) {
                description.evidence += &format!("; the defect is in Trial's model of Kafka (rule {})", rule.name);
            }
            self.finding(check, worded, description)
        });
    }

    fn finding(&self, check: Check, class: Worded, description: Description<'_>) -> Finding {
        let mut category = description.category.to_owned();
        let mut evidence = description.evidence;
        if let Classification::Weakness(weakness) = self {
            let name = weakness.name();
            evidence += &format!("; this is a known weakness of Kafka: `trial explain {name}`");
            evidence = with_advice(evidence, weakness.way_out());
            // A distinct category keeps hunts and shrinking from confusing the weakness with other failures of the
            // check.
            if class == Worded::Violation {
                category += &format!(" (Kafka's weakness {name})");
            }
        }
        Finding {
            check,
            ruling: class,
            clause: self.clause(check),
            shape: category,
            evidence,
            at: description.at,
            witness: description.witness,
        }
    }
}

/// The reason why a trial is inconclusive, if a self-check failed while user programs were running. The simulator's
/// defect may have caused any later violation, so this is `None` only if a violation came earlier or no self-check
/// failed.
pub fn model_defect(findings: &Findings) -> Option<String> {
    let class = Worded::Unknown(MODEL_DEFECT.to_owned());
    let first = findings.kept().iter().find(|finding| finding.ruling == class)?;
    let is_earlier = |finding: &Finding| finding.ruling == Worded::Violation && finding.at < first.at;
    if findings.kept().iter().any(is_earlier) {
        return None;
    }
    Some(format!(
        "{MODEL_DEFECT}: {} at {}: {}",
        first.check.title(),
        first.at.time,
        first.evidence
    ))
}

impl From<Weakness> for Classification {
    fn from(weakness: Weakness) -> Classification {
        Classification::Weakness(weakness)
    }
}

impl From<Clause> for Classification {
    fn from(clause: Clause) -> Classification {
        Classification::Allowed(clause, None)
    }
}
