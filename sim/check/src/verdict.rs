//! Rulings as rules pass them around. They become sentences only in a [`Finding`].

use core::fmt::Display;
use core::iter::{once, once_with};

pub(crate) use sim_events::checks::{Ruling as Worded, *};
use sim_events::history::At;

use crate::policy::{MODEL_DEFECT, Policy, RuleInfo, Treatment};

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Ruling {
    Violation,
    /// With what is particular to the finding, if anything.
    Allowed(Clause, Option<String>),
    /// It cannot be decided, for this reason.
    Unknown(String),
    /// Kafka itself breaks the guarantee here. [`Ruling::report`] decides whether that fails the trial.
    Weakness(Weakness),
}

/// The parts of a [`Finding`] that are worked out only if it is kept.
#[derive(Clone)]
pub(crate) struct Description<'a> {
    pub shape: &'a str,
    pub evidence: String,
    pub at: At,
    pub witness: Vec<String>,
}

impl Ruling {
    /// Allows a finding. `detail` goes in front of the clause's sentence.
    pub fn allowed(clause: Clause, detail: impl Display) -> Ruling {
        Ruling::Allowed(clause, Some(detail.to_string()))
    }

    /// The clause that allows a finding of `check` with this ruling.
    pub fn clause(&self, check: Check) -> Option<Clause> {
        match self {
            Ruling::Allowed(clause, _) => Some(*clause),
            Ruling::Weakness(weakness) => weakness.clause(check),
            Ruling::Violation | Ruling::Unknown(_) => None,
        }
    }

    /// This ruling, or the next if that is more lenient.
    pub fn or_else(self, next: impl FnOnce() -> Ruling) -> Ruling {
        Ruling::any(once(self).chain(once_with(next)))
    }

    /// The first of these rulings that cannot fail a trial, or else a weakness among them, or else a violation.
    pub fn any(rulings: impl IntoIterator<Item = Ruling>) -> Ruling {
        let mut fallback = Ruling::Violation;
        for ruling in rulings {
            match ruling {
                Ruling::Violation => {}
                Ruling::Weakness(_) => fallback = ruling,
                Ruling::Allowed(..) | Ruling::Unknown(_) => return ruling,
            }
        }
        fallback
    }

    /// The ruling as users see it, in a scenario that has `allowed` these weaknesses.
    fn worded(&self, check: Check, allowed: &[Weakness]) -> Worded {
        match self {
            Ruling::Violation => Worded::Violation,
            Ruling::Allowed(clause, None) => (*clause).into(),
            Ruling::Allowed(clause, Some(detail)) => clause.with(detail),
            Ruling::Unknown(reason) => Worded::Unknown(reason.clone()),
            Ruling::Weakness(weakness) => match weakness.clause(check) {
                Some(clause) => clause.into(),
                None if allowed.contains(weakness) => {
                    Worded::Allowed(format!("{}: `allow` names this weakness", weakness.name()))
                }
                None => Worded::Violation,
            },
        }
    }

    /// Adds a rule's finding with this ruling.
    pub(crate) fn report<'a>(
        &self,
        findings: &mut Findings,
        policy: &Policy,
        (rule, check): (&RuleInfo, Check),
        at: At,
        count: Count,
        describe: impl FnOnce(&Worded) -> Description<'a>,
    ) {
        // Damage has one cause for all checks, but its clause excuses only those that it lists.
        if matches!(self, Ruling::Allowed(clause, _) if !clause.excuses().contains(&check)) {
            return Ruling::Violation.report(findings, policy, (rule, check), at, count, describe);
        }
        // A weakness is Kafka's, whichever rule finds it.
        let treatment = (*self == Ruling::Violation).then(|| policy.treatment(rule.kind, check));
        let worded = match treatment {
            Some(Treatment::Ignored) => return,
            Some(Treatment::Inconclusive) => Worded::Unknown(MODEL_DEFECT.to_owned()),
            _ => self.worded(check, &policy.allowed),
        };
        if let Ruling::Weakness(weakness) = self {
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

    fn finding(&self, check: Check, ruling: Worded, description: Description<'_>) -> Finding {
        let mut shape = description.shape.to_owned();
        let mut evidence = description.evidence;
        if let Ruling::Weakness(weakness) = self {
            let name = weakness.name();
            evidence += &format!("; this is a known weakness of Kafka: `trial explain {name}`");
            evidence = with_way_out(evidence, weakness.way_out());
            // A signature of its own keeps hunts and shrinking from mixing it up with other failures of the check.
            if ruling == Worded::Violation {
                shape += &format!(" (Kafka's weakness {name})");
            }
        }
        Finding {
            check,
            ruling,
            clause: self.clause(check),
            shape,
            evidence,
            at: description.at,
            witness: description.witness,
        }
    }
}

/// Why a trial is inconclusive, if a self-check failed beside a user's programs. The defect may have caused any later
/// violation, so only an earlier one counts.
pub fn model_defect(findings: &Findings) -> Option<String> {
    let ruling = Worded::Unknown(MODEL_DEFECT.to_owned());
    let first = findings.kept().iter().find(|finding| finding.ruling == ruling)?;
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

impl From<Weakness> for Ruling {
    fn from(weakness: Weakness) -> Ruling {
        Ruling::Weakness(weakness)
    }
}

impl From<Clause> for Ruling {
    fn from(clause: Clause) -> Ruling {
        Ruling::Allowed(clause, None)
    }
}
