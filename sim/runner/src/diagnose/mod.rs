//! Finds the cause of a failed trial. `shrink` finds a smaller scenario that fails with the same signature, and `why`
//! finds which faults and settings the failure needs, and when it became likely.
//!
//! Both edit the scenario as a TOML `document`, so every candidate is an ordinary file that the parser has accepted.

mod document;
mod edits;
mod episodes;
mod events;
pub mod files;
mod safeguards;
mod shrink;
pub mod text;
mod why;

#[cfg(test)]
mod tests;

use core::time::Duration;

use reports::diagnosis::Size;
use sim_events::checks::{Finding, Word};
use sim_scenario::nemesis;
use sim_scenario::scenario::Scenario;

use crate::sweep::executor::Executor;
use crate::trial::Outcome;
pub use shrink::{Shrinking, shrink, shrink_outcome};
pub use why::{forked, reruns_to_rule_out};
pub use why::{why, why_outcome};

/// The default number of reruns from which `why` estimates each failure probability.
pub const RERUNS: u32 = 32;
/// Replaces [`RERUNS`] for real programs, whose trials take a second or more.
pub const PROGRAM_RERUNS: u32 = 6;

/// How a diagnosis runs its trials.
#[derive(Clone, Copy)]
pub struct Trials<'a> {
    /// Must be deterministic.
    pub executor: &'a dyn Executor,
    /// A cheaper executor for the many trials of a search. The same seed may produce a different trial on it.
    pub quick: Option<&'a dyn Executor>,
    /// The user-defined programs that take part, by name and number of instances.
    pub programs: &'a [(String, u32)],
    /// The number of parallel trials. Does not affect the results.
    pub threads: usize,
}

/// Why a trial cannot be diagnosed.
#[derive(Debug, thiserror::Error)]
pub enum DiagnoseError {
    #[error("the trial does not fail (its verdict is `{0}`)")]
    NoFailure(Word),
    #[error("the trial cannot be written as a scenario file: {0}")]
    NotWritable(String),
    #[error("the trial does not fail in the same way when it is run again, so it is not deterministic")]
    NotDeterministic,
}

/// The scenario of one seed, with the nemesis replaced by the explicit faults that it would draw. The resulting trial
/// has the same digest.
pub fn explicit(scenario: &Scenario, seed: u64) -> Scenario {
    let case = scenario.case(seed).into_owned();
    Scenario {
        faults: nemesis::plan(&case, seed),
        nemesis: None,
        failure: None,
        ..case
    }
}

/// Identifies a failure, to decide whether another trial fails in the same way.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Symptom {
    verdict: Word,
    signature: String,
    /// The identity of one specific finding among several. If set, the signature is ignored.
    finding: Option<String>,
}

impl Symptom {
    fn of(outcome: &Outcome) -> Result<Symptom, DiagnoseError> {
        let verdict = outcome.judgement.word;
        let signature = outcome.judgement.signature.clone();
        let signature = signature.ok_or(DiagnoseError::NoFailure(verdict))?;
        let finding = outcome.failure(&signature).finding;
        Ok(Symptom {
            verdict,
            signature,
            finding,
        })
    }

    fn is_shown_by(&self, outcome: &Outcome) -> bool {
        let judgement = &outcome.judgement;
        match &self.finding {
            Some(title) => outcome.identities.find(title).is_some(),
            None => judgement.word == self.verdict && judgement.signature.as_ref() == Some(&self.signature),
        }
    }

    fn findings<'a>(&self, outcome: &'a Outcome) -> impl Iterator<Item = &'a Finding> {
        let identified = self.finding.as_ref().and_then(|title| outcome.identities.find(title));
        let candidates = identified.map_or(outcome.findings.kept(), |one| one.finding.as_slice());
        candidates
            .iter()
            .filter(move |finding| identified.is_some() || finding.signature() == self.signature)
    }

    /// The time of the first matching finding, or the end of the trial if there is none.
    fn time(&self, outcome: &Outcome) -> Duration {
        let first = self
            .findings(outcome)
            .map(|finding| Duration::from_nanos(finding.at.time.0))
            .min();
        first.unwrap_or(Duration::from_secs_f64(outcome.sim_seconds))
    }
}

fn size(outcome: &Outcome) -> Size {
    Size {
        faults: outcome.plan.len() as u64,
        records: outcome.records_acked + outcome.records_failed + outcome.records_unknown,
        events: outcome.events,
        sim_seconds: outcome.sim_seconds,
    }
}
