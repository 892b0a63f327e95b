//! The configuration of Trial's built-in workers and producers, looked up by node or by group.

use core::time::Duration;

use broker_core::config::ProducerConfig;
use broker_core::sorted::{IndexedMap, SortedMap};
use broker_core::types::{GroupId, NodeId};
use sim_events::history::{Scaling, SimTime};
use sim_scenario::scenario::WorkerGroup;

use crate::contract::Contract;

pub(crate) struct Workers {
    pub all: Vec<WorkerGroup>,
    /// How long load and faults last.
    duration: Duration,
    clients: IndexedMap<NodeId, Client>,
    /// The name and producer config of each group of producers or workers.
    producers: Vec<(String, ProducerConfig)>,
    /// The autoscaling state, by index in `all`. Only has the workers whose count has changed.
    scaled: SortedMap<usize, Scaled>,
}

/// The state of an autoscaler.
#[derive(Default)]
pub(crate) struct Scaled {
    /// The desired number of workers.
    pub replicas: u32,
    pub changed: SimTime,
    /// When a pod was last removed.
    pub removed: SimTime,
    /// The total number of workers added and removed.
    pub moves: u64,
}

struct Client {
    /// The program that the client belongs to, such as `billing/1`.
    program: String,
    /// The instance number in the program's name.
    number: u32,
    /// An index into [`Workers::all`], if the client belongs to a worker.
    workers: Option<usize>,
    /// Whether this is the program's first client. A worker's first client is its consumer.
    is_first: bool,
    /// An index into [`Workers::producers`].
    producer: Option<usize>,
}

impl Workers {
    /// Parses the node names, which are `<workers>/<number>`, followed by a space and a role for all but a program's
    /// first client.
    pub(super) fn new(contract: &Contract) -> Workers {
        let mut producers = Vec::new();
        for group in &contract.producers {
            producers.push((group.name.clone(), group.config.clone()));
        }
        for group in &contract.workers {
            producers.push((group.name.clone(), group.producer.clone()));
        }
        let client = |name: &str| {
            let program = name.split(' ').next().unwrap_or(name);
            let group = program.rsplit_once('/').map(|(group, _)| group);
            Client {
                program: program.to_owned(),
                number: program
                    .rsplit('/')
                    .next()
                    .and_then(|number| number.parse().ok())
                    .unwrap_or(0),
                workers: contract.workers.iter().position(|of| group == Some(&of.name)),
                is_first: program == name,
                producer: producers.iter().position(|(name, _)| group == Some(name)),
            }
        };
        Workers {
            all: contract.workers.clone(),
            duration: contract.duration,
            clients: contract
                .names
                .iter()
                .map(|(node, name)| (*node, client(name)))
                .collect(),
            producers,
            scaled: SortedMap::new(),
        }
    }

    /// The worker group that a node belongs to.
    pub fn of(&self, node: NodeId) -> Option<&WorkerGroup> {
        Some(&self.all[self.clients.get(&node)?.workers?])
    }

    /// The worker groups that are members of a consumer group.
    pub fn of_group<'a>(&'a self, id: &'a GroupId) -> impl Iterator<Item = &'a WorkerGroup> {
        self.all.iter().filter(|workers| *workers.group == *id.0)
    }

    /// A group's consumers that run until the trial ends or they are scaled down, each with its worker group.
    pub fn members_of<'a>(&'a self, id: &'a GroupId) -> impl Iterator<Item = (NodeId, &'a WorkerGroup)> {
        self.clients.iter().filter_map(|(node, client)| {
            let workers = &self.all[client.workers?];
            let is_member = client.is_first && *workers.group == *id.0 && self.stays(workers);
            (is_member && client.number <= self.replicas(client.workers?)).then_some((*node, workers))
        })
    }

    fn replicas(&self, index: usize) -> u32 {
        self.scaled
            .get(&index)
            .map_or(self.all[index].count, |scaled| scaled.replicas)
    }

    pub fn scale(&mut self, now: SimTime, scaling: &Scaling) {
        if let Some(index) = self.all.iter().position(|workers| workers.name == scaling.workers) {
            let scaled = self.scaled.entry(index).or_default();
            (scaled.replicas, scaled.changed) = (scaling.to, now);
            scaled.moves += u64::from(scaling.to.abs_diff(scaling.from));
        }
    }

    pub fn remove_pod(&mut self, now: SimTime, node: NodeId) {
        let index = self.clients.get(&node).and_then(|client| client.workers);
        if let Some(scaled) = index.and_then(|index| self.scaled.get_mut(&index)) {
            scaled.removed = now;
        }
    }

    /// The workers of a consumer group, if an autoscaler has changed their number. An autoscaled group has no other
    /// workers.
    pub fn scaled(&self, id: &GroupId) -> Option<(&WorkerGroup, &Scaled)> {
        let mut all = self.scaled.iter().map(|(index, scaled)| (&self.all[*index], scaled));
        all.find(|(workers, _)| *workers.group == *id.0)
    }

    /// The workers of a group, if it is scaled to zero.
    pub fn at_zero(&self, id: &GroupId) -> Option<&WorkerGroup> {
        let (workers, scaled) = self.scaled(id)?;
        (scaled.replicas == 0).then_some(workers)
    }

    /// Whether these workers run until the end of the trial.
    pub fn stays(&self, workers: &WorkerGroup) -> bool {
        workers.count > 0 && workers.start < self.duration && workers.stop.is_none()
    }

    pub fn is_one_program(&self, one: NodeId, other: NodeId) -> bool {
        let program = |node| self.clients.get(&node).map(|client| &client.program);
        one == other || program(one).is_some() && program(one) == program(other)
    }

    /// The name of a node's program, and the settings of its producer.
    pub fn producer(&self, node: NodeId) -> Option<(&str, &ProducerConfig)> {
        let (name, config) = &self.producers[self.clients.get(&node)?.producer?];
        Some((name, config))
    }
}
