//! An API that accepted a load's requests accepts them again after the faults have healed.
//!
//! A `[[requests]]` load whose last request failed keeps sending through most of `settle`, so that a service can show
//! that it has recovered.

use core::time::Duration;

use broker_core::sorted::SortedMap;
use reports::units::show_seconds;
use sim_events::history::{At, Environment};
use sim_events::requests::{RequestOutcome, RequestResult};

use crate::model::Evidence;
use crate::model::witness::Subject;

pub(super) const CATEGORY: &str = "an API keeps failing although no fault is active";
/// The time that an API gets to recover. A circuit breaker commonly stays open for a minute.
const RECOVERY: Duration = Duration::from_secs(70);

#[derive(Default)]
pub(super) struct Availability {
    /// The entries of `[[requests]]` that have had a request accepted, by name.
    loads: SortedMap<String, Load>,
    /// The number of the request that failed last.
    last_failed: Option<u64>,
    has_seen_fault: bool,
}

#[derive(Default)]
struct Load {
    /// The highest number of a completed request. An older request that completes later is ignored.
    newest: u64,
    outage: Option<Outage>,
}

/// The failures since the last accepted request.
struct Outage {
    began: At,
    follows_fault: bool,
    first_number: u64,
    last: RequestResult,
    last_ended: At,
}

/// The result for an outage that lasts until the end of the trial.
pub(super) enum Judgement {
    Violation(Box<Evidence>),
    Undecided(String),
    Unchecked(String),
}

impl Availability {
    pub fn apply(&mut self, at: At, event: &Environment) {
        match event {
            Environment::RequestEnded(result) => self.request_ended(at, result),
            Environment::FaultBegan(..) | Environment::Killed | Environment::Paused | Environment::PowerLost { .. } => {
                self.has_seen_fault = true;
            }
            // A program that exits before the first request is part of the start-up, and not a fault.
            Environment::Ended | Environment::Failed(_) => self.has_seen_fault |= !self.loads.is_empty(),
            _ => {}
        }
    }

    fn request_ended(&mut self, at: At, result: &RequestResult) {
        if result.outcome == RequestOutcome::Accepted {
            let load = self.loads.entry(result.name.clone()).or_default();
            if result.number > load.newest {
                load.newest = result.number;
                load.outage = None;
            }
            return;
        }
        // If a request's `before_each` step fails, the request is not sent, and is reported under the same number
        // without a status.
        let was_sent = self.last_failed.replace(result.number) != Some(result.number);
        if was_sent
            && let Some(load) = self.loads.get_mut(&result.name)
            && result.number > load.newest
        {
            load.newest = result.number;
            let outage = load.outage.get_or_insert_with(|| Outage {
                began: at,
                follows_fault: self.has_seen_fault,
                first_number: result.number,
                last: result.clone(),
                last_ended: at,
            });
            outage.last.clone_from(result);
            outage.last_ended = at;
        }
    }

    pub fn judge(&self, healed: At) -> Vec<Judgement> {
        let outages = self.loads.values().filter_map(|load| load.outage.as_ref());
        outages.map(|outage| outage.judge(healed)).collect()
    }
}

impl Outage {
    fn judge(&self, healed: At) -> Judgement {
        let Outage { first_number, last, .. } = self;
        let name = &last.name;
        let since_heal = self.last_ended.time.max(healed.time).since(healed.time);
        let was_sent_after_heal = since_heal > last.latency;
        // A status below 500 may be deliberate, for example because stock ran out or a session ended.
        let may_be_deliberate = last.status.is_some_and(|status| status < 500);
        if !was_sent_after_heal || may_be_deliberate && !self.follows_fault {
            return Judgement::Unchecked(format!(
                "{name} from request {first_number} on, because none of those was accepted"
            ));
        }
        let text = format!(
            "{name} was never accepted from request {first_number} on: {} into `settle`, {last}",
            show_seconds(since_heal)
        );
        if may_be_deliberate {
            Judgement::Undecided(format!(
                "{text}; see requests-1.log, and if a session has ended, log in with `before_each = true`"
            ))
        } else if since_heal < RECOVERY {
            Judgement::Undecided(format!("{text}; raise `settle` to 90s to see whether the API recovers"))
        } else {
            let subject = Subject {
                is_stall: true,
                ..Subject::during(self.began..self.last_ended)
            };
            let evidence = Evidence::from(text).because(self.began, format!("request {first_number} ({name}) failed"));
            Judgement::Violation(Box::new(evidence.about(subject)))
        }
    }
}
