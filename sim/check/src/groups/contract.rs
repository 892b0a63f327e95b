//! What a scenario promises of its workers.

use core::time::Duration;

use broker_core::config::Partitioner;
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::{GroupId, NodeId};

use crate::contract::Contract;
use crate::scenario::{CommitMode, WorkerGroup, WorkerProgram};
use crate::verdict::Clause;

/// The workers of a scenario, by node and by group.
#[derive(Default)]
pub(crate) struct Contracts {
    workers: Vec<WorkerGroup>,
    /// How long load and faults last.
    duration: Duration,
    of_node: SortedMap<NodeId, usize>,
    /// Those of these nodes that are members of the group; the others send for them.
    members: SortedSet<NodeId>,
    /// The program that each node is a part of.
    programs: SortedMap<NodeId, String>,
    /// The names of producers and workers whose library sends all records of a key to one partition, and how it finds that.
    partitioned: Vec<(String, Partitioner)>,
}

impl Contracts {
    /// The workers of `contract`; `names` has its name of each node: `<workers>/<number>`, and after a space which part of that
    /// program the node is.
    pub fn new(contract: &Contract, names: &SortedMap<NodeId, String>) -> Contracts {
        let workers: Vec<WorkerGroup> = contract.workers.clone();
        let place = |name: &str| {
            let (workers_name, _) = program(name).rsplit_once('/')?;
            workers.iter().position(|workers| workers.name == workers_name)
        };
        let of_node = names.iter().filter_map(|(node, name)| Some((*node, place(name)?)));
        let producers = contract.producers.iter().map(|group| (&group.name, &group.config));
        let of_workers = workers.iter().map(|workers| (&workers.name, &workers.producer));
        let by_key = producers
            .chain(of_workers)
            .filter(|(_, config)| !config.partitioner_ignore_keys);
        let partitioned = by_key.map(|(name, config)| (name.clone(), config.partitioner_class));
        let partitioned = partitioned.collect();
        Contracts {
            of_node: of_node.collect(),
            members: {
                let first = names.iter().filter(|(_, name)| program(name) == name.as_str());
                first.map(|(node, _)| *node).collect()
            },
            duration: contract.duration,
            programs: names
                .iter()
                .map(|(node, name)| (*node, program(name).to_owned()))
                .collect(),
            partitioned,
            workers,
        }
    }

    /// What the program on `node` promises, if it is a worker.
    pub fn of(&self, node: NodeId) -> Option<&WorkerGroup> {
        Some(&self.workers[*self.of_node.get(&node)?])
    }

    /// The members of a group that stay.
    pub fn nodes_of<'a>(&'a self, id: &'a GroupId) -> impl Iterator<Item = NodeId> {
        let of_group = self.of_node.iter().filter(move |(node, workers)| {
            let workers = &self.workers[**workers];
            self.members.contains(node) && *workers.group == *id.0 && self.stays(workers)
        });
        of_group.map(|(node, _)| *node)
    }

    /// The workers that make up a group.
    pub fn of_group<'a>(&'a self, id: &'a GroupId) -> impl Iterator<Item = &'a WorkerGroup> {
        self.workers.iter().filter(move |workers| *workers.group == *id.0)
    }

    /// The topics that all workers of a group subscribe to.
    pub fn topics_of(&self, id: &GroupId) -> Vec<String> {
        let mut of_group = self.of_group(id);
        let first = of_group.next().into_iter().flat_map(WorkerGroup::subscription);
        let mut topics: Vec<String> = first.map(str::to_owned).collect();
        for workers in of_group {
            topics.retain(|topic| workers.subscription().any(|other| other == topic));
        }
        topics
    }

    /// Whether two nodes are parts of one program.
    pub fn is_one_program(&self, one: NodeId, other: NodeId) -> bool {
        one == other
            || self
                .programs
                .get(&one)
                .is_some_and(|program| Some(program) == self.programs.get(&other))
    }

    /// How the library of the node's program finds the partition of a key, if it sends all records of a key to one.
    pub fn partitioner(&self, node: NodeId) -> Option<Partitioner> {
        let (group, _) = self.programs.get(&node)?.rsplit_once('/')?;
        let known = self.partitioned.iter().find(|(name, _)| name == group);
        known.map(|(_, partitioner)| *partitioner)
    }

    /// Whether these workers are there until the end.
    pub fn stays(&self, workers: &WorkerGroup) -> bool {
        workers.count > 0 && workers.start < self.duration && workers.stop.is_none()
    }

    /// All workers.
    pub fn workers(&self) -> &[WorkerGroup] {
        &self.workers
    }
}

/// The program that a node of this name is a part of.
fn program(name: &str) -> &str {
    name.split(' ').next().unwrap_or(name)
}

/// Why a position may pass a record that nobody has processed, if it may.
pub(super) fn may_skip(contract: Option<&WorkerGroup>) -> Option<Clause> {
    match contract?.commit {
        CommitMode::Before => Some(Clause::CommitBeforeProcessing),
        CommitMode::AsyncPool { .. } => Some(Clause::WorkerPool),
        CommitMode::After | CommitMode::Async | CommitMode::Auto | CommitMode::None => None,
    }
}

/// Whether copies of failed records are made after the position is committed.
pub(super) fn copies_late(contract: Option<&WorkerGroup>) -> bool {
    let program = contract.map(|contract| &contract.program);
    matches!(program, Some(WorkerProgram::RetryTopic { copy_first: false, .. }))
}
