//! Lists the attempts for a deployment. Each models something that happens in real clusters or deployments.

mod cluster;
mod dependencies;
pub(super) mod disks;
mod equivalence;
mod gaps;
mod inputs;
mod instances;
mod operators;
mod points;
mod recoveries;
mod steps;
mod threads;

use core::time::Duration;
use std::collections::BTreeMap;

use reports::numbers::counted;
use sim_scenario::faults::link::Link;
use sim_scenario::faults::target::EXTERNAL;
use sim_scenario::faults::{Ends, Fault, FaultContext, PlannedFault, Target};
use sim_scenario::scenario::Scenario;

use super::attempt::Attempt;
use super::kinds::{Area, Kind};
use super::subjects::{Subjects, with_second_instances};
use super::{Options, seconds, with_spare_broker};

const NOW: Duration = Duration::ZERO;
const SECOND: Duration = seconds(1);
const BRIEF: Duration = seconds(2);
/// Outlasts a few quick retries, and timeouts of 5 and 10 s.
const BEYOND_RETRIES: Duration = seconds(12);
/// Outlasts Kafka's request timeout of 30 s.
const BEYOND_REQUEST: Duration = seconds(40);
/// Outlasts the usual timeouts of HTTP clients and connection pools, and is long enough for a lack of progress to count
/// as a stall.
const BEYOND_MINUTE: Duration = seconds(65);
/// Outlasts the Java client's `delivery.timeout.ms`.
const BEYOND_DELIVERY: Duration = seconds(130);
/// Outlasts librdkafka's `message.timeout.ms`, `max.poll.interval.ms` and `metadata.max.age.ms`.
const LONGEST: Duration = seconds(330);

struct Catalog<'a> {
    scenario: &'a Scenario,
    subjects: &'a Subjects,
    options: &'a Options,
    /// The context for validating faults: the scenario, with all the instances and brokers that a trial may add.
    fault_context: FaultContext,
    attempts: Vec<Attempt>,
    /// The attempts that were rejected, keyed by reason.
    refused: BTreeMap<String, Vec<Attempt>>,
    /// Descriptions of the faults for which no attempts were generated, each with its reason.
    omitted: Vec<String>,
}

/// Returns all attempts, and one line for each reason why some were left out.
pub(super) fn list(scenario: &Scenario, subjects: &Subjects, options: &Options) -> (Vec<Attempt>, Vec<String>) {
    let largest = with_spare_broker(with_second_instances(scenario.clone(), |_| true));
    let mut catalog = Catalog {
        scenario,
        subjects,
        options,
        fault_context: FaultContext {
            duration: Duration::MAX,
            has_real_clients: true,
            ..largest.surroundings(&[])
        },
        attempts: Vec::new(),
        refused: BTreeMap::new(),
        omitted: Vec::new(),
    };
    for subject in &subjects.all {
        let points = catalog.points(subject);
        catalog.add_steps(subject, &points);
        catalog.add_recoveries(subject, &points);
        catalog.add_rejections(subject);
        catalog.add_instances(subject);
        catalog.add_stalls(subject);
        catalog.add_dependency(subject);
        catalog.add_disk(subject);
        catalog.add_backlogs(subject);
    }
    catalog.add_cluster();
    catalog.add_operator_faults();
    catalog.add_offset_gaps();
    catalog.add_odd_records();
    if !options.skipped.is_empty() {
        catalog.omit("the nemesis", "it might draw a kind that was not selected");
    }
    let refused = catalog.refused.iter().map(|(reason, attempts)| match &attempts[..] {
        [attempt] => format!("{}, because {reason}", attempt.name()),
        _ => format!("{}, because {reason}", counted(attempts.len() as u64, "fault")),
    });
    (catalog.attempts, refused.chain(catalog.omitted).collect())
}

impl Catalog<'_> {
    fn add(&mut self, attempt: Attempt) {
        match self.refusal(&attempt) {
            None => self.attempts.push(attempt.priced(&self.subjects.prices)),
            Some(reason) => self.refused.entry(reason).or_default().push(attempt),
        }
    }

    /// How long a crashed broker's partitions take to get new leaders.
    fn failover(&self) -> Duration {
        seconds(self.scenario.cluster.config.broker_session_timeout_ms / 1_000 + 2)
    }

    fn omit(&mut self, what: &str, reason: &str) {
        self.omitted.push(format!("{what}, because {reason}"));
    }

    /// The reason to reject an attempt, if it is impossible or would make a correct service fail.
    fn refusal(&self, attempt: &Attempt) -> Option<String> {
        // Odd records are controlled by their own flag, `--odd-inputs`.
        if self.options.skipped.contains(attempt.kind.name()) && attempt.odd.is_none() {
            return Some("of `--only-faults` or `--skip-faults`".to_owned());
        }
        let mut restarted = attempt
            .restarted()
            .filter_map(|instance| self.subjects.with_instance(instance));
        if let Some(reason) = restarted.find_map(|subject| subject.spared.clone()) {
            return Some(reason);
        }
        if let Some(name) = &attempt.doubled
            && let Some(reason) = self.options.single_instance.get(name)
        {
            return Some(format!("{name} cannot have a second instance: {reason}"));
        }
        if let Some(command) = self.subjects.command
            && self.subjects.begin + attempt.length > command.end
            && (!command.is_load || self.hinders_command(attempt))
        {
            return Some("the command would be held up for longer than it runs".to_owned());
        }
        let longest = attempt.length + attempt.burst.map_or(NOW, |burst| seconds(burst.cost as u64));
        if self.options.longest.is_some_and(|limit| longest > limit) {
            return Some("the budget is too short in real time".to_owned());
        }
        let mut errors = attempt
            .faults
            .iter()
            .flat_map(|fault| fault.validation_errors(&self.fault_context));
        errors.next().map(|error| error.message)
    }

    /// Whether an attempt prevents the command's records from being written.
    fn hinders_command(&self, attempt: &Attempt) -> bool {
        let Some(command) = self.subjects.with_instance(EXTERNAL) else {
            return false;
        };
        let mut targets = attempt.faults.iter().flat_map(|planned| planned.fault.targets());
        targets.any(|(_, target)| match target {
            Target::FollowerOf(topic, _) if attempt.kind == Kind::BelowMinIsr => {
                command.client.writes.iter().any(|(written, _)| written == topic)
            }
            Target::All => attempt.kind.area() == Area::Cluster && command.uses_kafka(),
            target => *target == command.target(),
        })
    }
}

fn lasting(at: Duration, length: Duration, fault: impl Into<Fault>) -> PlannedFault {
    PlannedFault::once(at, Some(at + length), fault.into())
}

fn once(at: Duration, fault: impl Into<Fault>) -> PlannedFault {
    PlannedFault::once(at, None, fault.into())
}

fn bad_link(from: Target, to: Target, drop: f64, delay: Duration) -> Link {
    Link {
        ends: Ends { from, to },
        drop,
        delay,
        stall: false,
    }
}
