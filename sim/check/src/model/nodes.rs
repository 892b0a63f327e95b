//! The nodes' names, and what the environment did to them.

use core::fmt;
use core::time::Duration;

use broker_core::sorted::{IndexedMap, SortedMap};
use broker_core::types::{NodeId, Timestamp};
use sim_events::history::{At, Environment, SimTime};

use super::clocks::Clocks;
use super::disturbances::Disturbances;
use crate::model::disks::Disks;

/// What a node lost from its disk when its process ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum DiskLoss {
    Nothing,
    /// This many bytes that were not flushed, or that a failing disk did not accept.
    Unflushed(u64),
    /// The data after damaged batches that the node had read.
    Damaged,
    /// The disk was replaced.
    Everything,
}

/// The names, process state, clocks and disks of all nodes.
#[derive(Default)]
pub(crate) struct Nodes {
    /// See [`Contract::wall_clock`](crate::Contract::wall_clock).
    pub wall_clock: Option<u64>,
    names: SortedMap<NodeId, String>,
    affected: IndexedMap<NodeId, Node>,
    pub disturbances: Disturbances,
    /// The drift and faults of the nodes' clocks.
    pub clocks: Clocks,
    /// An upper bound for a few consecutive round trips.
    pub round_trips: Duration,
    /// Whether a fault has ever damaged a batch on a disk.
    pub had_damage: bool,
    /// The contents of the nodes' disks.
    pub disks: Disks,
}

/// A node's display name, such as `broker 3` or `billing/1`. Most are never shown, so the name is looked up only when
/// it is formatted.
#[derive(Clone, Copy)]
pub(crate) struct NodeName<'a> {
    node: NodeId,
    names: &'a SortedMap<NodeId, String>,
}

impl fmt::Display for NodeName<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.names.get(&self.node) {
            Some(name) => f.write_str(name),
            None => write!(f, "node {}", self.node),
        }
    }
}

#[derive(Default)]
struct Node {
    crashes: Vec<DiskLoss>,
    /// The time of each entry in `crashes`.
    crashed_at: Vec<SimTime>,
    down: bool,
    ended_at: At,
    started_at: At,
    /// Whether the node's program finished, so that nobody waits for it.
    ended: bool,
    paused: bool,
}

impl Nodes {
    /// Creates the nodes with these names. A client's name is its program's name and a number: `billing/1`.
    pub fn new(names: &SortedMap<NodeId, String>, round_trips: Duration) -> Nodes {
        let clients = names.iter().filter(|(_, name)| name.contains('/'));
        Nodes {
            names: names.clone(),
            disturbances: Disturbances::new(clients.map(|(node, _)| *node)),
            round_trips,
            ..Nodes::default()
        }
    }

    /// What a correct wall clock shows at this time.
    #[inline]
    pub fn wall(&self, time: SimTime) -> Timestamp {
        let start = self
            .wall_clock
            .map_or(sim_events::clocks::EPOCH, |millis| millis * 1_000_000);
        Timestamp(((start + time.0) / 1_000_000) as i64)
    }

    pub fn started_at(&self, node: NodeId) -> At {
        self.affected.get(&node).map_or(At::default(), |node| node.started_at)
    }

    pub fn ended_at(&self, node: NodeId) -> At {
        self.affected.get(&node).map_or(At::default(), |node| node.ended_at)
    }

    /// When the given incarnation of the node's process ended, if it has.
    pub fn end_of_incarnation(&self, node: NodeId, incarnation: usize) -> Option<SimTime> {
        self.affected.get(&node)?.crashed_at.get(incarnation).copied()
    }

    /// Whether the node's process ended at or after `since`, or has been down since before then.
    pub fn has_ended_since(&self, node: NodeId, since: SimTime) -> bool {
        let node = self.affected.get(&node).filter(|node| !node.crashes.is_empty());
        node.is_some_and(|node| node.down || node.started_at.time >= since)
    }

    /// Whether the node's process last ended because it was asked to.
    pub fn was_stopped(&self, node: NodeId) -> bool {
        self.affected.get(&node).is_some_and(|node| node.ended)
    }

    /// When the node went down, if it is down.
    pub fn down_since(&self, node: NodeId) -> Option<At> {
        let node = self.affected.get(&node).filter(|node| node.down)?;
        Some(node.ended_at)
    }

    pub fn named(&self, node: NodeId) -> NodeName<'_> {
        let names = &self.names;
        NodeName { node, names }
    }

    /// Whether a node is an instance of the program with this name.
    pub fn is_instance_of(&self, node: NodeId, programs: &str) -> bool {
        self.names
            .get(&node)
            .and_then(|name| name.strip_prefix(programs))
            .is_some_and(|rest| rest.starts_with('/'))
    }

    /// Applies an environment event. If it ended a process, returns what that lost from its disk.
    pub fn environment_changed(&mut self, at: At, node: NodeId, what: &Environment) -> Option<DiskLoss> {
        self.disturbances.apply(at, node, what);
        let loss = match what {
            Environment::DamageFound => DiskLoss::Damaged,
            Environment::Killed
            | Environment::Halted
            | Environment::Ended
            | Environment::Failed(_)
            | Environment::Panicked { .. } => DiskLoss::Nothing,
            Environment::PowerLost { lost_bytes }
            | Environment::DiskFailed { lost_bytes }
            | Environment::DiskFull { lost_bytes, .. } => DiskLoss::Unflushed(*lost_bytes),
            Environment::DiskReplaced { .. } => DiskLoss::Everything,
            Environment::Started => {
                let node = self.affected.entry(node).or_default();
                (node.down, node.started_at) = (false, at);
                return None;
            }
            Environment::ClockChanged(change) => {
                self.clocks.changed(at.time, node, *change);
                return None;
            }
            Environment::Paused | Environment::Resumed => {
                self.affected.entry(node).or_default().paused = *what == Environment::Paused;
                return None;
            }
            Environment::Left | Environment::ScaledAway { .. } => {
                self.affected.entry(node).or_default().ended = true;
                return None;
            }
            Environment::BatchDamaged { .. } => {
                self.had_damage = true;
                return None;
            }
            Environment::FaultBegan(..)
            | Environment::FaultTargets(_)
            | Environment::FaultEnded(_)
            | Environment::HostLagged(_)
            | Environment::ThreadStalled(_)
            | Environment::InvariantChecked { .. }
            | Environment::RequestEnded(_)
            | Environment::Listed(_)
            | Environment::StoreListed { .. }
            | Environment::Disk(_)
            | Environment::Stopping
            | Environment::Scaled(_)
            | Environment::SchemaRegistered(_)
            | Environment::Healed => return None,
        };
        let node = self.affected.entry(node).or_default();
        node.crashes.push(loss);
        node.crashed_at.push(at.time);
        node.paused = false;
        node.down = true;
        node.ended_at = at;
        node.ended = matches!(what, Environment::Ended | Environment::Failed(_));
        Some(loss)
    }

    /// The node's current process incarnation, which is the number of times that its process has ended.
    #[inline]
    pub fn incarnation(&self, node: NodeId) -> usize {
        self.affected.get(&node).map_or(0, |node| node.crashes.len())
    }

    /// Whether the node's process is running.
    pub fn is_up(&self, node: NodeId) -> bool {
        self.affected.get(&node).is_none_or(|node| !node.down)
    }

    /// Whether the given incarnation of the node's process is still running.
    #[inline]
    pub fn is_incarnation_up(&self, node: NodeId, incarnation: usize) -> bool {
        self.affected
            .get(&node)
            .map_or(incarnation == 0, |node| !node.down && node.crashes.len() == incarnation)
    }

    /// Whether the node's process is running and not paused.
    pub fn is_awake(&self, node: NodeId) -> bool {
        self.is_up(node) && self.affected.get(&node).is_none_or(|node| !node.paused)
    }

    /// The disk loss at the end of each incarnation, from the given one on.
    pub fn crashes_since(&self, node: NodeId, incarnation: usize) -> &[DiskLoss] {
        self.affected
            .get(&node)
            .and_then(|node| node.crashes.get(incarnation..))
            .unwrap_or(&[])
    }

    /// Whether the node's disk was replaced since the given incarnation.
    pub fn has_new_disk_since(&self, node: NodeId, incarnation: usize) -> bool {
        self.crashes_since(node, incarnation).contains(&DiskLoss::Everything)
    }

    /// Whether the node got a new log directory since the given incarnation, because its disk was replaced or damaged.
    pub fn has_new_log_dir_since(&self, node: NodeId, incarnation: usize) -> bool {
        self.has_new_disk_since(node, incarnation) || self.crashes_since(node, incarnation).contains(&DiskLoss::Damaged)
    }

    /// Every node that is down, except those whose program has finished.
    pub fn down(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.affected
            .iter()
            .filter(|(_, node)| node.down && !node.ended)
            .map(|(id, _)| *id)
    }
}
