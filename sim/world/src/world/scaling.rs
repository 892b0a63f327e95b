//! Autoscaling of workers by lag: the offsets that their [`Scaler`] reads, and the starting and stopping of their pods.
//!
//! The trial has a program for each worker that could ever run, and those without a pod are spares. The highest numbers
//! stop first, because Kubernetes removes the newest pods first.

use broker_core::random::Random;
use sim_events::history::{Environment, NOWHERE, Scaling, SimTime};
use sim_scenario::faults::Target;

use super::deployment::{Deployment, Slot};
use super::engine::World;
use super::event::{Kind, ScalingStep, WorldEvent, fold};
use super::node::{Membership, State};
use super::scaler::{Offsets, SYNC_PERIOD, Scaler};

impl World<'_> {
    /// Marks the workers beyond `count` as spares, and starts the loops of their scalers.
    pub(super) fn deploy(&mut self) {
        let scenario = self.scenario;
        for workers in &scenario.workers {
            let Some(spec) = &workers.autoscale else { continue };
            let name = format!("{}/1", workers.name);
            let first = self.programs.members.iter().position(|member| member.name == name);
            let programs = first.expect("the cast has all workers")..;
            let slots = programs.take(scenario.max_workers(workers) as usize).map(|program| {
                let endpoints = &self.programs.members[program].endpoints;
                Slot {
                    program,
                    nodes: self.roles.len() + endpoints.start..self.roles.len() + endpoints.end,
                    starts_at: None,
                    killed_at: None,
                }
            });
            let slots = Vec::from_iter(slots);
            for slot in &slots[workers.count as usize..] {
                self.set_membership(slot, Membership::Spare);
            }
            let start = SimTime::after(workers.start);
            let mut limited = spec.clone();
            limited.max_replica_count = slots.len() as u32;
            let scaler = Scaler::new(limited, workers.count, start);
            // Neither loop is synchronized with the load, so start each at a random phase.
            let mut random = Random::new(self.seed, &format!("autoscaler {}", workers.name));
            for (step, period, runs) in [
                (ScalingStep::Poll, spec.polling_interval, scaler.polls()),
                (ScalingStep::Sync, SYNC_PERIOD, true),
            ] {
                let phase = random.below(SimTime::after(period).0);
                if runs {
                    let event = WorldEvent::Scaling(self.deployments.len() as u32, step);
                    self.queue.push(start.0 + phase, event);
                }
            }
            self.watch.is_needed = true;
            self.watch.probes.get_or_insert_default();
            self.deployments.push(Deployment {
                workers,
                spec,
                scaler,
                slots,
            });
        }
    }

    pub(super) fn run_scaler(&mut self, number: u32, step: ScalingStep) {
        self.count(Kind::Scaling, NOWHERE, fold((number, step)));
        let (index, now) = (number as usize, SimTime(self.now));
        let (period, decide): (_, fn(&mut Scaler, SimTime, &[Offsets])) = match step {
            ScalingStep::Poll => (self.deployments[index].spec.polling_interval, Scaler::poll),
            ScalingStep::Sync => (SYNC_PERIOD, Scaler::sync),
            ScalingStep::Pods => return self.update_pods(index),
        };
        self.queue.push((now + period).0, WorldEvent::Scaling(number, step));
        let Some(offsets) = self.read_offsets(&self.deployments[index]) else {
            return self.deployments[index].scaler.fail();
        };
        let scaler = &mut self.deployments[index].scaler;
        let from = scaler.replicas();
        decide(scaler, now, &offsets);
        if scaler.replicas() != from {
            self.resize(index, from);
        }
    }

    /// Reads the offsets as KEDA does. The whole read fails unless the group's coordinator and every leader respond.
    fn read_offsets(&self, deployment: &Deployment<'_>) -> Option<Vec<Offsets>> {
        let responds = |node: &usize| self.nodes[*node].state == State::Running;
        let group = &deployment.workers.group;
        self.resolve(&Target::CoordinatorOf(group.clone()))
            .into_iter()
            .find(responds)?;
        let mut offsets = Vec::new();
        for topic in self.watched_topics(deployment)? {
            for partition in self.cluster.partitions_of(self.cluster.topic(topic)?) {
                let leader = self.cluster.leader(topic, partition.partition.0)?;
                Some(self.slot(leader)).filter(responds)?;
                offsets.push(self.watch.offsets(group, partition));
            }
        }
        Some(offsets)
    }

    /// The topics whose lag the trigger currently counts. `None` if it cannot determine them.
    fn watched_topics<'t>(&'t self, deployment: &'t Deployment<'_>) -> Option<Vec<&'t str>> {
        let Deployment { workers, spec, .. } = deployment;
        if spec.reads_every_topic() {
            let has_members = self.watch.has_members(&workers.group);
            return has_members.then(|| self.cluster.topic_names().collect());
        }
        let has_commit = |topic: &&str| {
            let id = self.cluster.topic(topic).into_iter();
            let mut partitions = id.flat_map(|id| self.cluster.partitions_of(id));
            partitions.any(|partition| self.watch.offsets(&workers.group, partition).committed.is_some())
        };
        // Without a `topic`, KEDA reads the topics that the group has commits for. If there are none, it reads all
        // topics of the cluster, which is approximated here by the group's own topics.
        let needs_commit = spec.topic.is_none() && workers.scaled_topics().any(|topic| has_commit(&topic));
        let topics = workers.scaled_topics();
        Some(topics.filter(|topic| !needs_commit || has_commit(topic)).collect())
    }

    fn resize(&mut self, index: usize, from: u32) {
        let now = SimTime(self.now);
        let deployment = &mut self.deployments[index];
        let (spec, to) = (deployment.spec, deployment.scaler.replicas());
        let due = now
            + if to > from {
                spec.startup_delay
            } else {
                spec.grace_period()
            };
        let mut stopping = Vec::new();
        for slot in &mut deployment.slots[from.min(to) as usize..from.max(to) as usize] {
            if to > from {
                slot.starts_at = Some(due);
            } else if slot.starts_at.take().is_none() {
                slot.killed_at = Some(due);
                stopping.push(slot.clone());
            }
        }
        let (name, lag) = (deployment.workers.name.clone(), deployment.scaler.lag());
        let scaling = Scaling::new(name, (from, to), deployment.pods(), lag);
        self.note_everywhere(Environment::Scaled(Box::new(scaling)));
        for slot in stopping {
            self.set_membership(&slot, Membership::Removed);
            if self.nodes[slot.nodes.start].is_alive() {
                self.request_stop(slot.program);
            }
        }
        self.queue
            .push(due.0, WorldEvent::Scaling(index as u32, ScalingStep::Pods));
        self.update_pods(index);
    }

    /// Removes the pods that have stopped or used up their grace period, and starts the processes that are due.
    pub(super) fn update_pods(&mut self, index: usize) {
        let now = SimTime(self.now);
        for number in 0..self.deployments[index].slots.len() {
            let slot = self.deployments[index].slots[number].clone();
            if let Some(killed_at) = slot.killed_at {
                if self.nodes[slot.nodes.start].is_alive() && now < killed_at {
                    continue;
                }
                self.deployments[index].slots[number].killed_at = None;
                self.remove_pod(&slot, self.deployments[index].pods());
            }
            let starts_at = &mut self.deployments[index].slots[number].starts_at;
            if starts_at.take_if(|at| *at <= now).is_some() {
                self.set_membership(&slot, Membership::Member);
                for node in slot.nodes {
                    if self.nodes[node].kept_down == 0 {
                        self.start(node);
                    }
                }
            }
        }
    }

    fn remove_pod(&mut self, slot: &Slot, pods: u32) {
        for node in slot.nodes.clone() {
            if self.nodes[node].is_alive() {
                self.die(node, State::Dead);
                self.note(node, Environment::Killed);
            }
            self.note(node, Environment::ScaledAway { pods });
        }
    }

    fn set_membership(&mut self, slot: &Slot, membership: Membership) {
        for node in &mut self.nodes[slot.nodes.clone()] {
            node.membership = membership;
        }
    }
}
