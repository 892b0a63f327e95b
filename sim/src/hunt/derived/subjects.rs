//! The real clients that faults are derived for, and what they rely on.

use core::time::Duration;
use std::collections::BTreeSet;

use broker_core::config::millis;
use broker_core::protocol::ApiKey;

use super::seconds;
use crate::faults::target::EXTERNAL;
use crate::history::SimTime;
use crate::observers::observation::{Client, Observation, Step};
use crate::scenario::Scenario;

pub(super) struct Subjects {
    pub all: Vec<Subject>,
    /// When all are at work, in the scenario's time.
    pub begin: Duration,
    /// When the scenario's command ends the trial, if it has one.
    pub end: Option<Duration>,
    pub may_have_two: bool,
}

/// A group of programs, or the command.
pub(super) struct Subject {
    pub name: String,
    /// How many instances the scenario has; none for the command, which faults cannot stop.
    pub count: u32,
    /// The instance that faults go to.
    pub instance: String,
    pub client: Client,
    /// The partitions that any instance reads or writes.
    pub partitions: BTreeSet<(String, i32)>,
    /// How long its group waits for it once it is silent.
    pub session: Duration,
    /// From its first request to its first records.
    pub startup: Duration,
    /// Halfway from its first records to the end of the load.
    middle: SimTime,
}

impl Subjects {
    pub fn of(scenario: &Scenario, observation: &Observation, may_have_two: bool) -> Option<Subjects> {
        let healed = observation.healed?;
        let groups = scenario.programs.iter().map(|group| (&*group.name, group.count));
        let all = groups.chain([(EXTERNAL, 0)]).filter_map(|(name, count)| {
            let instances = || instances(observation, name);
            let (instance, client) = instances().rev().max_by_key(|(_, client)| client.steps.len())?;
            let first = client.steps.values().map(|step| step.first).min()?;
            let working = working(client).unwrap_or(first);
            let is_member = client.steps.contains_key(&ApiKey::ConsumerGroupHeartbeat);
            let of_brokers = is_member.then(|| millis(scenario.cluster.config.group_consumer_session_timeout_ms));
            Some(Subject {
                name: name.to_owned(),
                count,
                instance: instance.clone(),
                client: client.clone(),
                partitions: instances()
                    .flat_map(|(_, client)| client.reads.iter().chain(&client.writes))
                    .cloned()
                    .collect(),
                session: client.session_timeout.max(of_brokers).unwrap_or_default(),
                startup: Duration::from_millis(working.since(first).as_millis() as u64),
                middle: working + healed.since(working) / 2,
            })
        });
        let all: Vec<Subject> = all.collect();
        let working = all
            .iter()
            .map(|subject| working(&subject.client).unwrap_or_default())
            .max()?;
        // The scenario's times count from when the programs are ready.
        let origin = match (
            scenario.programs.iter().any(|group| group.ready.is_some()),
            &scenario.command,
        ) {
            (false, _) => Duration::ZERO,
            (true, None) => healed.since(SimTime::after(scenario.duration)),
            (true, Some(_)) => working.since(SimTime(0)),
        };
        let load = scenario
            .producers
            .iter()
            .map(|group| group.start)
            .max()
            .unwrap_or_default();
        let whole_seconds = |time: SimTime| seconds(time.since(SimTime::after(origin)).as_secs());
        Some(Subjects {
            all,
            begin: whole_seconds(working).max(load) + seconds(2),
            end: scenario
                .command
                .as_ref()
                .map(|_| whole_seconds(healed).min(scenario.duration)),
            may_have_two,
        })
    }

    pub fn is_in_group(&self, name: &str) -> bool {
        self.all
            .iter()
            .any(|subject| subject.name == name && !subject.session.is_zero())
    }

    /// The longest that the cluster waits for a program that is gone.
    pub fn patience(&self) -> Duration {
        self.all.iter().map(|subject| subject.session).max().unwrap_or_default()
    }
}

impl Subject {
    /// The time between the requests of a step, unless it only belongs to the start or the shutdown.
    pub fn period(&self, step: &Step) -> Option<Duration> {
        (step.count > 1 && step.last >= self.middle).then(|| step.last.since(step.first) / (step.count - 1))
    }
}

fn instances<'a>(
    observation: &'a Observation,
    group: &'a str,
) -> impl DoubleEndedIterator<Item = (&'a String, &'a Client)> {
    let clients = observation.clients.iter();
    clients.filter(move |(name, _)| name.split('/').next() == Some(group))
}

/// When a client first read or wrote.
fn working(client: &Client) -> Option<SimTime> {
    let steps = [ApiKey::Fetch, ApiKey::Produce]
        .into_iter()
        .filter_map(|api| client.steps.get(&api));
    steps.map(|step| step.first).min()
}

/// The scenario with a second instance of the programs that have one and are `meant`.
#[must_use]
pub fn with_second_instances(mut scenario: Scenario, is_meant: impl Fn(&str) -> bool) -> Scenario {
    for group in scenario
        .programs
        .iter_mut()
        .filter(|group| group.count == 1 && is_meant(&group.name))
    {
        group.count = 2;
    }
    scenario
}

/// Why no deployment would run two instances, judging from a run with two and without faults.
#[must_use]
pub fn obstacle_to_two(observation: &Observation) -> Option<String> {
    let clients = || observation.clients.iter().filter(|(name, _)| *name != EXTERNAL);
    let mut ids = BTreeSet::new();
    let shared = clients()
        .flat_map(|(_, client)| &client.transactional_ids)
        .find(|id| !ids.insert(*id));
    let shared = shared.map(|id| format!("both have the transactional id {id}"));
    shared.or_else(|| {
        let (name, _) = clients().find(|(_, client)| matches!(client.early_exit, Some(Some(_))))?;
        Some(format!("{name} fails beside another one"))
    })
}
