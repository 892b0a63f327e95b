//! The nodes by their names, and what the environment did to them.

use core::fmt;
use core::time::Duration;

use broker_core::sorted::{IndexedMap, SortedMap};
use broker_core::types::{NodeId, Timestamp};
use sim_events::history::{At, Environment, SimTime};

use super::clocks::Clocks;
use super::disturbances::Disturbances;
use crate::model::disks::Disks;

/// What is gone from the disk of a node whose process ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum DiskLoss {
    /// Nothing.
    Nothing,
    /// So many bytes that were not flushed, or that a failing disk had not taken.
    Unflushed(u64),
    /// What lies behind damaged batches that the node had read.
    Damaged,
    /// Everything: the node has another disk.
    Everything,
}

/// The nodes by their names, and what the environment did to them.
#[derive(Default)]
pub(crate) struct Nodes {
    /// See [`Contract::wall_clock`](crate::Contract::wall_clock).
    pub wall_clock: Option<u64>,
    names: SortedMap<NodeId, String>,
    affected: IndexedMap<NodeId, Node>,
    /// Who was disturbed by what, and when.
    pub disturbances: Disturbances,
    /// What faults did to their clocks.
    pub clocks: Clocks,
    /// The most that a few requests and responses in a row take.
    pub round_trips: Duration,
    /// Whether a fault has ever damaged a batch on a disk.
    pub had_damage: bool,
    /// What is on their disks.
    pub disks: Disks,
}

/// A node as people call it: `broker 3`, `billing/1`. Most are never shown, so the name is only looked up then.
#[derive(Clone, Copy)]
pub(crate) struct Named<'a> {
    node: NodeId,
    names: &'a SortedMap<NodeId, String>,
}

impl fmt::Display for Named<'_> {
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
    /// When each of them was.
    crashed_at: Vec<SimTime>,
    down: bool,
    ended_at: At,
    started_at: At,
    /// Its program finished: nobody waits for it.
    ended: bool,
    /// It is paused.
    paused: bool,
}

impl Nodes {
    /// Nodes with these names. The name of a client is that of its program and a number: `billing/1`.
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

    /// When the node's process last started.
    pub fn started_at(&self, node: NodeId) -> At {
        self.affected.get(&node).map_or(At::default(), |node| node.started_at)
    }

    /// When the node's process last ended.
    pub fn ended_at(&self, node: NodeId) -> At {
        self.affected.get(&node).map_or(At::default(), |node| node.ended_at)
    }

    /// When this run of the node's process ended, if it has.
    pub fn end_of_run(&self, node: NodeId, life: usize) -> Option<SimTime> {
        self.affected.get(&node)?.crashed_at.get(life).copied()
    }

    /// Whether a process of the node has ended at that time or later, or none has run since before it.
    pub fn has_ended_since(&self, node: NodeId, since: SimTime) -> bool {
        let node = self.affected.get(&node).filter(|node| !node.crashes.is_empty());
        node.is_some_and(|node| node.down || node.started_at.time >= since)
    }

    /// Whether the node's process last ended because it was asked to.
    pub fn was_stopped(&self, node: NodeId) -> bool {
        self.affected.get(&node).is_some_and(|node| node.ended)
    }

    /// Since when the node is down, if it is.
    pub fn down_since(&self, node: NodeId) -> Option<At> {
        let node = self.affected.get(&node).filter(|node| node.down)?;
        Some(node.ended_at)
    }

    /// A node as people call it.
    pub fn named(&self, node: NodeId) -> Named<'_> {
        let names = &self.names;
        Named { node, names }
    }

    /// Whether a node is one of the programs that have this name together.
    pub fn is_of(&self, node: NodeId, programs: &str) -> bool {
        self.names
            .get(&node)
            .and_then(|name| name.strip_prefix(programs))
            .is_some_and(|rest| rest.starts_with('/'))
    }

    /// Applies an event of the environment. Returns how a process ended, if one did.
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

    /// Which run of the node's process this is.
    #[inline]
    pub fn life(&self, node: NodeId) -> usize {
        self.affected.get(&node).map_or(0, |node| node.crashes.len())
    }

    /// Whether its process runs.
    pub fn is_up(&self, node: NodeId) -> bool {
        self.affected.get(&node).is_none_or(|node| !node.down)
    }

    /// Whether that run of its process lasts.
    #[inline]
    pub fn is_in_run(&self, node: NodeId, life: usize) -> bool {
        self.affected
            .get(&node)
            .map_or(life == 0, |node| !node.down && node.crashes.len() == life)
    }

    /// Whether its process runs and is not paused.
    pub fn is_awake(&self, node: NodeId) -> bool {
        self.is_up(node) && self.affected.get(&node).is_none_or(|node| !node.paused)
    }

    /// How each of its runs since number `life` ended.
    pub fn crashes_since(&self, node: NodeId, life: usize) -> &[DiskLoss] {
        self.affected
            .get(&node)
            .and_then(|node| node.crashes.get(life..))
            .unwrap_or(&[])
    }

    /// Whether the node has another disk than in that run.
    pub fn has_new_disk_since(&self, node: NodeId, life: usize) -> bool {
        self.crashes_since(node, life).contains(&DiskLoss::Everything)
    }

    /// Whether its partitions have another folder than in that run, on another disk or for damage.
    pub fn has_new_folder_since(&self, node: NodeId, life: usize) -> bool {
        self.has_new_disk_since(node, life) || self.crashes_since(node, life).contains(&DiskLoss::Damaged)
    }

    /// Every node that is down, and whose work is not done.
    pub fn down(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.affected
            .iter()
            .filter(|(_, node)| node.down && !node.ended)
            .map(|(id, _)| *id)
    }
}
