//! Flat views of an [`Outcome`], for programs that use them. Trial itself works with the outcome.

use core::time::Duration;

use reports::details::Details;
use reports::latency::Latencies;
use reports::record::{FindingLine, GroupTotals, Measured};
use sim_events::checks::{Ruling, Word};
use sim_world::panics::Panic;

use crate::trial::Outcome;

/// How a trial came out, seen from what its scenario expects.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Came {
    /// Nothing was found, or only what the contract allows, or only what is expected.
    AsExpected,
    /// A check was violated that the scenario does not expect, what it forbids was found, or a measure was missed.
    Violated,
    /// It could not be judged.
    Inconclusive,
    /// Trial itself failed.
    Broke,
}

/// An [`Outcome`] without its record and its fault plan.
#[derive(Clone, PartialEq, Debug)]
pub struct Ruled {
    /// The seed.
    pub seed: u64,
    /// How it came out.
    pub came: Came,
    /// The same in one word.
    pub verdict: Word,
    /// What groups it with failures of the same cause: check and shape, the reason, or where it panicked.
    pub signature: Option<String>,
    /// One sentence about what happened.
    pub evidence: String,
    /// The expected anomalies that it showed.
    pub found: Vec<&'static str>,
    /// What the contract allowed: check, clause, how often.
    pub allowed: Vec<(&'static str, String, u64)>,
    /// The rolling hash of its events.
    pub digest: u64,
    /// Delivered events.
    pub events: u64,
    /// Simulated time.
    pub sim_time: Duration,
    /// How long it took.
    pub wall: Duration,
    /// Records whose send was answered ok.
    pub records_acked: u64,
    /// Records whose send failed for certain.
    pub records_failed: u64,
    /// Records whose send ended with an unknown outcome.
    pub records_unknown: u64,
    /// Records that consumers got.
    pub records_consumed: u64,
    /// What all consumer groups together did.
    pub groups: GroupTotals,
    /// The values of the scenario's measures.
    pub measures: Vec<Measured>,
    /// How long records took.
    pub latencies: Latencies,
    /// Faults that were planned.
    pub faults_planned: u64,
    /// Faults that took effect.
    pub faults_fired: u64,
    /// Those that did not.
    pub idle_faults: Vec<String>,
    /// What was not put to the test.
    pub untested: Vec<String>,
    /// The first finding of each check and kind of ruling.
    pub findings: Vec<FindingLine>,
    /// Notes on the scenario, why requests failed, and how records were compressed.
    pub details: Details,
}

impl From<Word> for Came {
    fn from(word: Word) -> Came {
        match word {
            Word::Pass | Word::Allowed | Word::Found => Came::AsExpected,
            Word::Missed | Word::Violation => Came::Violated,
            Word::Inconclusive => Came::Inconclusive,
            Word::Error => Came::Broke,
        }
    }
}

/// The view of a trial with this seed. A panic is an internal error.
pub fn judge(seed: u64, ran: &Result<Outcome, Panic>, wall: Duration) -> Ruled {
    match ran {
        Ok(outcome) => Ruled {
            seed,
            ..Ruled::of(outcome, wall)
        },
        Err(panic) => Ruled::of(&Outcome::of_internal_error(seed, panic), wall),
    }
}

impl Ruled {
    pub fn of(outcome: &Outcome, wall: Duration) -> Ruled {
        let judgement = outcome.judgement.clone();
        let first = outcome.first_findings().into_iter();
        let allowed = first.filter_map(|(finding, count)| match &finding.ruling {
            Ruling::Allowed(clause) => Some((finding.check, clause.clone(), count)),
            Ruling::Violation | Ruling::Unknown(_) => None,
        });
        let mut allowed: Vec<_> = allowed.collect();
        allowed.sort();
        Ruled {
            seed: outcome.seed,
            came: judgement.word.into(),
            verdict: judgement.word,
            signature: judgement.signature,
            evidence: judgement.evidence,
            found: judgement.found,
            allowed: allowed
                .into_iter()
                .map(|(check, clause, count)| (check.id(), clause, count))
                .collect(),
            digest: outcome.digest,
            events: outcome.events,
            sim_time: Duration::from_secs_f64(outcome.sim_seconds.clamp(0.0, 1e12)),
            wall,
            records_acked: outcome.records_acked,
            records_failed: outcome.records_failed,
            records_unknown: outcome.records_unknown,
            records_consumed: outcome.records_consumed,
            groups: outcome.groups,
            measures: outcome.measures.clone(),
            latencies: outcome.latencies.clone(),
            faults_planned: outcome.plan.len() as u64,
            faults_fired: outcome.faults_fired(),
            idle_faults: outcome.idle_faults.clone(),
            untested: outcome.untested.clone(),
            findings: outcome.finding_lines(),
            details: outcome.details.clone(),
        }
    }
}
