//! The nodes by their names, and what the environment did to them.

use core::fmt;
use core::time::Duration;

use broker_core::sorted::SortedMap;
use broker_core::types::NodeId;

use crate::history::{At, Effect, Environment, SimTime};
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
    names: SortedMap<NodeId, String>,
    affected: SortedMap<NodeId, Node>,
    /// The faults that affect no single process, in the order of their beginnings.
    faults: Vec<Fault>,
    /// When anything of this last happened.
    disturbed_at: SimTime,
    congested_at: Option<SimTime>,
    /// Whether a fault has ever damaged a batch on a disk.
    pub had_damage: bool,
    /// What is on their disks.
    pub disks: Disks,
}

/// A node as people call it: `broker 3`, `billing/1`.
#[derive(Clone, Copy)]
pub(crate) struct Named<'a> {
    node: NodeId,
    name: Option<&'a String>,
}

impl fmt::Display for Named<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.name {
            Some(name) => f.write_str(name),
            None => write!(f, "node {}", self.node),
        }
    }
}

/// A fault that lasts, or did.
struct Fault {
    name: String,
    effect: Effect,
    began: At,
    ended: Option<At>,
}

#[derive(Default)]
struct Node {
    crashes: Vec<DiskLoss>,
    /// When each of them was.
    crashed_at: Vec<SimTime>,
    /// From when until when it was down or paused.
    away: Vec<(SimTime, Option<SimTime>)>,
    down: bool,
    ended_at: At,
    started_at: At,
    /// Its program finished: nobody waits for it.
    ended: bool,
    /// It is paused.
    paused: bool,
}

impl Nodes {
    /// Nodes that people call so.
    pub fn new(names: &SortedMap<NodeId, String>) -> Nodes {
        Nodes {
            names: names.clone(),
            ..Nodes::default()
        }
    }

    /// The newest fault that began by `until` and had not ended by `from`.
    pub fn newest_fault(&self, from: At, until: At) -> Option<(At, &str)> {
        let mut faults = self.faults.iter().rev();
        let found = faults.find(|fault| fault.began <= until && fault.ended.is_none_or(|ended| ended >= from))?;
        Some((found.began, &found.name))
    }

    /// Those that have not ended.
    fn open_faults(&self) -> impl Iterator<Item = &Fault> {
        self.faults.iter().filter(|fault| fault.ended.is_none())
    }

    /// When the oldest fault began that has not ended.
    pub fn oldest_fault(&self) -> Option<At> {
        self.open_faults().next().map(|fault| fault.began)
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

    /// Whether the node's process ran all that time, while nothing was wrong with any disk, link or clock.
    pub fn could_work(&self, node: NodeId, from: SimTime, until: SimTime) -> bool {
        let overlaps = |fault: &Fault| fault.began.time <= until && fault.ended.is_none_or(|ended| ended.time >= from);
        let hinders = |fault: &Fault| matches!(fault.effect, Effect::Disturbance | Effect::WrongClock);
        self.was_awake(node, from, until) && !self.faults.iter().any(|fault| hinders(fault) && overlaps(fault))
    }

    /// Whether the node's process was neither down nor paused at any moment of that time.
    pub fn was_awake(&self, node: NodeId, from: SimTime, until: SimTime) -> bool {
        let mut away = self.affected.get(&node).into_iter().flat_map(|node| &node.away);
        !away.any(|(began, ended)| *began <= until && ended.is_none_or(|ended| ended >= from))
    }

    /// Whether some node was down or paused for all of that time, and came back.
    pub fn was_one_away(&self, from: SimTime, until: SimTime) -> bool {
        let mut away = self.affected.values().flat_map(|node| &node.away);
        away.any(|(began, ended)| *began <= from && ended.is_some_and(|ended| ended >= until))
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
        let name = self.names.get(&node);
        Named { node, name }
    }

    /// Whether a node is one of the programs that have this name together.
    pub fn is_of(&self, node: NodeId, programs: &str) -> bool {
        self.names
            .get(&node)
            .and_then(|name| name.strip_prefix(programs))
            .is_some_and(|rest| rest.starts_with('/'))
    }

    /// Whether some hardware has had more to do than it can, since then.
    pub fn was_congested(&self, since: SimTime) -> bool {
        self.congested_at.is_some_and(|at| at >= since)
    }

    /// Something holds everybody up that is no fault: some hardware has more to do than it can.
    pub fn congested(&mut self, at: At) {
        self.congested_at = self.congested_at.max(Some(at.time));
        self.disturbed_at = self.disturbed_at.max(at.time);
    }

    /// Takes a line of the environment; returns how a process ended, if one did.
    pub fn environment_changed(&mut self, at: At, node: NodeId, what: &Environment) -> Option<DiskLoss> {
        let was_awake = self.is_awake(node);
        let loss = self.apply(at, node, what);
        if was_awake != self.is_awake(node) {
            let away = &mut self.affected.entry(node).or_default().away;
            match away.last_mut() {
                Some((_, end @ None)) => *end = Some(at.time),
                _ => away.push((at.time, None)),
            }
        }
        loss
    }

    fn apply(&mut self, at: At, node: NodeId, what: &Environment) -> Option<DiskLoss> {
        let disturbs = match what {
            // One more client, or a node that was down.
            Environment::Started => !self.is_up(node),
            // What was wrong has ended by now, each with a line of its own.
            Environment::Healed => false,
            _ => true,
        };
        if disturbs {
            self.disturbed_at = self.disturbed_at.max(at.time);
        }
        let loss = match what {
            Environment::DamageFound => DiskLoss::Damaged,
            Environment::Killed | Environment::Halted | Environment::Ended | Environment::Panicked { .. } => {
                DiskLoss::Nothing
            }
            Environment::PowerLost { lost_bytes }
            | Environment::DiskFailed { lost_bytes }
            | Environment::DiskFull { lost_bytes, .. } => DiskLoss::Unflushed(*lost_bytes),
            Environment::DiskReplaced { .. } => DiskLoss::Everything,
            Environment::Started => {
                let node = self.affected.entry(node).or_default();
                (node.down, node.started_at) = (false, at);
                return None;
            }
            Environment::FaultBegan(name, effect) => {
                self.faults.push(Fault {
                    name: name.clone(),
                    effect: effect.clone(),
                    began: at,
                    ended: None,
                });
                return None;
            }
            Environment::FaultEnded(name) => {
                let mut faults = self.faults.iter_mut().rev();
                if let Some(fault) = faults.find(|fault| fault.name == *name && fault.ended.is_none()) {
                    fault.ended = Some(at);
                }
                return None;
            }
            Environment::Paused | Environment::Resumed => {
                self.affected.entry(node).or_default().paused = *what == Environment::Paused;
                return None;
            }
            Environment::BatchDamaged { .. } => {
                self.had_damage = true;
                return None;
            }
            Environment::Healed => return None,
        };
        let node = self.affected.entry(node).or_default();
        node.crashes.push(loss);
        node.crashed_at.push(at.time);
        node.paused = false;
        node.down = true;
        node.ended_at = at;
        node.ended = *what == Environment::Ended;
        Some(loss)
    }

    /// Which run of the node's process this is.
    pub fn life(&self, node: NodeId) -> usize {
        self.affected.get(&node).map_or(0, |node| node.crashes.len())
    }

    /// Whether its process runs.
    pub fn is_up(&self, node: NodeId) -> bool {
        self.affected.get(&node).is_none_or(|node| !node.down)
    }

    /// Whether that run of its process lasts.
    pub fn is_in_run(&self, node: NodeId, life: usize) -> bool {
        self.affected
            .get(&node)
            .map_or(life == 0, |node| !node.down && node.crashes.len() == life)
    }

    /// Whether its process runs and is not paused.
    pub fn is_awake(&self, node: NodeId) -> bool {
        self.is_up(node) && self.affected.get(&node).is_none_or(|node| !node.paused)
    }

    /// For how long no fault has begun or ended.
    pub fn unchanged_for(&self, now: SimTime) -> Duration {
        now.since(self.disturbed_at)
    }

    /// For how long nothing has disturbed anybody; none while something does.
    pub fn calm_for(&self, now: SimTime) -> Option<Duration> {
        let is_disturbed = self
            .affected
            .values()
            .any(|node| node.paused || node.down && !node.ended)
            || self.open_faults().next().is_some();
        (!is_disturbed).then(|| self.unchanged_for(now))
    }

    /// For how long nothing has changed for anybody, whoever is down or paused; none while something is wrong with
    /// the network, a disk or a clock. Nodes may be cut off all the time if `cut_off` says so. A program that does not poll
    /// disturbs nobody else, and not its consumer.
    pub fn steady_for(&self, now: SimTime, cut_off: bool) -> Option<Duration> {
        let is_harmless = |fault: &Fault| match fault.effect {
            Effect::IdleProgram => true,
            Effect::Isolation => cut_off,
            Effect::Disturbance | Effect::WrongClock | Effect::WrongMetadata => false,
        };
        let is_steady = self.open_faults().all(is_harmless) && !self.had_wrong_clocks();
        is_steady.then(|| self.unchanged_for(now))
    }

    /// Whether a fault ever hid a topic from clients.
    pub fn had_wrong_metadata(&self) -> bool {
        self.faults.iter().any(|fault| fault.effect == Effect::WrongMetadata)
    }

    /// Whether a fault ever set a clock wrong.
    pub fn had_wrong_clocks(&self) -> bool {
        self.faults.iter().any(|fault| fault.effect == Effect::WrongClock)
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
