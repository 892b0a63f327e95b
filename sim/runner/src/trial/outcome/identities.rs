//! Chooses the finding that decides the verdict when a trial of real programs has several.

use std::collections::BTreeMap;

use reports::findings::{Harm, IdentifiedFinding, Identity};
use sim_events::checks::{Finding, Word};
use sim_scenario::scenario::{Failure, Scenario};
use xxhash_rust::xxh3::xxh3_64;

use super::limits::misses;
use super::{Judgement, Outcome, Signature, Verdict};

/// The findings that a project has accepted, each with the reason.
pub type Accepted = BTreeMap<Identity, String>;

/// The distinct findings of a trial.
#[derive(Clone, Debug, Default)]
pub struct Identities {
    /// The findings, earliest first.
    pub all: Vec<Occurrence>,
    /// The index in `all` of the finding that was chosen for the verdict.
    pub(in crate::trial) focus: Option<usize>,
    /// Why the trial would be inconclusive if it had no findings.
    pub(in crate::trial) undecided: Option<String>,
    /// Whether a limit ended the trial, so that missing outputs were not judged.
    pub(in crate::trial) is_cut_off: bool,
}

/// The first occurrence of a distinct finding in a trial.
#[derive(Clone, Debug)]
pub struct Occurrence {
    /// The finding's identity and description.
    pub about: IdentifiedFinding,
    /// `None` if the failure is a missed bound or an inconclusive verdict.
    pub finding: Option<Finding>,
    /// The index in the plan of the fault that was nearest to the failed step.
    pub fault: Option<usize>,
}

/// Builds an [`IdentifiedFinding`] with only its identity and id set.
pub fn identified(identity: Identity) -> IdentifiedFinding {
    IdentifiedFinding {
        id: format!("{:08x}", xxh3_64(identity.to_string().as_bytes()) >> 32),
        identity,
        ..IdentifiedFinding::default()
    }
}

impl Identities {
    /// The findings that the project has not accepted.
    pub fn unaccepted(&self) -> impl Iterator<Item = &Occurrence> {
        self.all.iter().filter(|one| one.about.known.is_none())
    }

    /// The finding that was chosen for the verdict, if any.
    pub fn focused(&self) -> Option<&Occurrence> {
        Some(&self.all[self.focus?])
    }

    /// The finding that the verdict reports: the chosen one, or else the earliest unaccepted one.
    pub fn headline(&self) -> Option<&Occurrence> {
        self.focused().or_else(|| self.unaccepted().next())
    }

    /// The unaccepted finding with this title.
    pub fn find(&self, title: &str) -> Option<&Occurrence> {
        Some(&self.all[self.position(title)?])
    }

    fn position(&self, title: &str) -> Option<usize> {
        let mut all = self.all.iter();
        all.position(|one| one.about.known.is_none() && one.about.has_title(title))
    }
}

#[doc(hidden)]
impl Outcome {
    /// Bases the verdict on the finding with this title, if the trial has it.
    pub fn focus(&mut self, scenario: &Scenario, title: &str) {
        if let Some(index) = self.identities.position(title)
            && let Some(finding) = &self.identities.all[index].finding
        {
            self.judgement = Judgement::violation(scenario, finding, self.judgement.found.clone());
            self.identities.focus = Some(index);
        }
    }

    /// Judges the trial again, ignoring accepted findings. Any other failure, such as a missed limit, also gets an
    /// identity so that a project can accept it.
    pub fn accept(&mut self, scenario: &Scenario, accepted: &Accepted) {
        let headline = self.identities.headline().map(|one| one.about.id.clone());
        let recorded = scenario.failure.as_ref().and_then(|failure| failure.finding.as_ref());
        let mut is_accepted = false;
        for Occurrence { about, .. } in &mut self.identities.all {
            // A regression test must not accept the finding that it reproduces. A finding whose step was renamed could
            // still be accepted under its other title, so skip it.
            if about.former_step.is_some() && recorded.is_some_and(|title| about.has_title(title)) {
                continue;
            }
            about.look_up(accepted);
            is_accepted |= about.known.is_some() && headline.as_ref() == Some(&about.id);
        }
        if is_accepted {
            // An accepted crash or stall may keep requirements from being checked, so let other trials decide them.
            self.details.requirements.leave_to_other_trials();
            self.identities.focus = None;
            match self.identities.headline().map(|one| one.about.identity.to_string()) {
                Some(title) => self.focus(scenario, &title),
                None => self.judge_the_rest(scenario),
            }
        }
        let identity = Identity {
            check: self.judgement.word.to_string(),
            step: match self.judgement.failure() {
                Some(Signature::Inconclusive(reason)) => without_numbers(reason),
                Some(signature) if matches!(signature, Signature::Count(..)) || signature.verdict() == Word::Missed => {
                    // The signature names only the first missed limit. List them all, so that accepting one does not hide
                    // the others.
                    let all = misses(scenario, self.limit_inputs(), self.identities.undecided.is_none());
                    Vec::from_iter(all.iter().map(|(signature, _)| signature.to_string())).join(", ")
                }
                _ => return,
            },
            ..Identity::default()
        };
        let mut about = identified(identity);
        about.signature = self.judgement.signature.clone().unwrap_or_default();
        about.look_up(accepted);
        let fault = self.fired.iter().rposition(|fired| *fired);
        about.fault = fault.map(|index| self.plan[index].fault.entry().key.name.to_owned());
        if about.known.is_some() {
            self.details.requirements.leave_to_other_trials();
            self.judgement = Judgement::new(Word::Allowed, None, String::new(), self.judgement.found.clone());
        }
        self.identities.all.push(Occurrence {
            about,
            finding: None,
            fault,
        });
    }

    fn judge_the_rest(&mut self, scenario: &Scenario) {
        // A stalled program leaves work undone, which does not count as a separate problem.
        let has_stalled = self.identities.all.iter().any(|one| one.about.harm == Harm::Stall);
        let verdict = match self.identities.undecided.clone() {
            Some(reason) if !has_stalled || self.identities.is_cut_off => Verdict::Inconclusive { reason },
            _ => Verdict::Pass,
        };
        self.judgement = Judgement::ignoring_accepted(scenario, self.limit_inputs(), &verdict, |_| true);
        self.judgement.word = self.judgement.word.max(Word::Allowed);
    }

    /// Whether the trial failed in the way that the scenario's `[failure]` table records.
    pub fn reproduces(&self, failure: &Failure) -> bool {
        match &failure.finding {
            Some(title) => self.identities.find(title).is_some(),
            None => self.judgement.signature.as_ref() == Some(&failure.signature),
        }
    }
}

/// Removes numbers and instance suffixes from a reason, so that it is the same in trials with other limits or
/// instances.
fn without_numbers(reason: &str) -> String {
    let words = reason.split(' ').map(|word| match word.rsplit_once('/') {
        _ if word.starts_with(|letter: char| letter.is_ascii_digit()) => "N",
        Some((program, number)) if number.parse::<u32>().is_ok() => program,
        _ => word,
    });
    Vec::from_iter(words).join(" ")
}
