//! `warm_start`: holds the load back until the simulated consumers are ready for it.
//!
//! Readiness is judged only from the clients, so the same rule works with real brokers.

use core::time::Duration;

use broker_core::client::consumer::Consumer;
use sim_events::history::SimTime;
use sim_scenario::scenario::{ProducerGroup, WorkerGroup};

use super::cold_start::{Cause, ColdStart};
use super::engine::World;
use super::event::WorldEvent;
use super::node::Membership;
use crate::program::Role;
use crate::program::client::ClientMachine;

/// The load begins at a multiple of this many nanoseconds, so that the first interval of its time series is complete.
const INTERVAL: u64 = 500_000_000;
const LONGEST_WAIT: Duration = Duration::from_secs(60);

impl World<'_> {
    /// Starts the load if the consumers are ready or it cannot wait any longer. Otherwise schedules another check.
    pub(super) fn try_warm_start(&mut self) {
        if let Some(awaited) = self.awaited_consumer() {
            let Some(cause) = self.cause_to_stop_waiting() else {
                let next = (self.now + 1).next_multiple_of(INTERVAL);
                return self.queue.push(next, WorldEvent::WarmStart);
            };
            self.cold_start = Some(ColdStart { awaited, cause });
        }
        self.shared.is_load_held = false;
        self.shared.load_start = SimTime(self.now);
        self.drivers.notify_all();
    }

    /// Why the load cannot wait any longer, if waiting would skip what the scenario is meant to test. Only faults that
    /// have begun count, so that editing later faults does not change the start of a trial.
    fn cause_to_stop_waiting(&self) -> Option<Cause> {
        let waited = SimTime(self.now).since(SimTime::after(self.shared.load_origin?));
        let next_attempt = waited + Duration::from_nanos(INTERVAL);
        let producers = &self.scenario.producers;
        let mut changes = producers.iter().flat_map(|group| &group.schedule);
        let midpoint = |group: &ProducerGroup| {
            let duration = self.scenario.duration;
            (group.start + group.stop.unwrap_or(duration).min(duration)) / 2
        };
        if self.faults.states.iter().any(|course| course.began.is_some()) {
            Some(Cause::Fault)
        } else if changes.any(|change| !change.at.is_zero() && change.at < next_attempt) {
            Some(Cause::RateChange)
        } else if producers.iter().any(|group| midpoint(group) < next_attempt) {
            Some(Cause::ShortLoad)
        } else {
            (waited >= LONGEST_WAIT).then_some(Cause::Timeout)
        }
    }

    /// The first group or client that is not ready. Consumers that start after the first producer are late on purpose,
    /// and ignored.
    fn awaited_consumer(&self) -> Option<String> {
        let load_start = self.scenario.producers.iter().map(|group| group.start).min()?;
        for workers in &self.scenario.workers {
            if workers.start <= load_start && !self.has_formed(&workers.group) {
                return Some(format!("group {}", workers.group));
            }
        }
        for member in &self.programs.members {
            let is_awaited = match &member.role {
                Role::Reader { group, partitions, .. } => group.start <= load_start && !partitions.is_empty(),
                Role::User { start, .. } => *start <= load_start,
                _ => false,
            };
            let clients = &self.shared.clients[member.endpoints.clone()];
            let mut machines = clients.iter().filter_map(|client| client.machine.as_ref());
            if is_awaited && !(self.shared.has_topics() && machines.all(is_ready)) {
                return Some(format!("client {}", member.name));
            }
        }
        None
    }

    /// Whether the workers of a group that should be running have joined it, and have divided its partitions.
    fn has_formed(&self, name: &str) -> bool {
        let now = Duration::from_nanos(self.now);
        let mut members: Vec<(&WorkerGroup, &Consumer)> = Vec::new();
        let mut has_started = false;
        for member in &self.programs.members {
            let Role::Worker { group, number } = &member.role else {
                continue;
            };
            if group.group != name || now < group.start_of(*number) {
                continue;
            }
            has_started = true;
            // A group that is scaled to zero only scales up under load, so the load cannot wait for it.
            let has_pod = self.nodes[self.roles.len() + member.endpoints.start].membership == Membership::Member;
            if !has_pod || group.stop.is_some_and(|stop| stop <= now) {
                continue;
            }
            let machine = self.shared.clients[member.endpoints.start].machine.as_ref();
            if !machine.is_some_and(is_ready) {
                return false;
            }
            if let Some(ClientMachine::Consumer(consumer)) = machine {
                members.push((group, consumer));
            }
        }
        let epoch = |consumer: &Consumer| consumer.group_metadata().map(|(_, epoch)| epoch);
        let mut topics = self.scenario.topics.iter();
        has_started
            && members.windows(2).all(|pair| epoch(pair[0].1) == epoch(pair[1].1))
            && topics.all(|topic| is_divided(&topic.name, topic.partitions as usize, &members))
    }
}

/// Whether a consumer would receive a record that is written now. Other clients are always ready.
fn is_ready(machine: &ClientMachine) -> bool {
    match machine {
        ClientMachine::Consumer(consumer) => {
            let partitions = consumer.assignment();
            (consumer.group_metadata().is_some() || !partitions.is_empty())
                && partitions
                    .iter()
                    .all(|partition| consumer.position(*partition).is_some())
        }
        ClientMachine::Share(consumer) => consumer.is_fetching(),
        _ => true,
    }
}

/// Whether a topic's subscribers own all of its partitions, and none of them is idle while another has more than one.
fn is_divided(topic: &str, partitions: usize, members: &[(&WorkerGroup, &Consumer)]) -> bool {
    let mut shares = Vec::new();
    let mut has_idle_member = false;
    for (workers, consumer) in members {
        if workers.topics.iter().any(|name| name == topic) {
            let owned = consumer.assignment();
            let names = owned.iter().filter_map(|partition| consumer.topic_name(*partition));
            shares.push(names.filter(|name| *name.0 == *topic).count());
            has_idle_member |= owned.is_empty();
        }
    }
    let is_uneven = has_idle_member && shares.iter().any(|share| *share > 1);
    shares.is_empty() || shares.iter().sum::<usize>() >= partitions && !is_uneven
}
