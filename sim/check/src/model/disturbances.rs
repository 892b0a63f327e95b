//! Records which nodes were disturbed, by what and when. Only the `deadline` module decides what that excuses.

use core::ops::RangeInclusive;

use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::NodeId;
use sim_events::history::{At, Effect, Environment, SimTime};

/// The time that the checks allow on top of what Kafka's settings say.
pub mod slack {
    use core::time::Duration;

    /// How late a busy process may notice that a timer has expired. A longer delay is reported as congestion.
    pub const TIMER: Duration = Duration::from_millis(300);
    /// Like `TIMER`, for a process that also has to wait for its disk.
    pub const IO: Duration = Duration::from_millis(600);
    /// The interval between two periodic checks.
    pub const TICK: Duration = Duration::from_secs(1);
    /// How long healthy nodes may take for a step that involves several of them.
    pub const PROGRESS: Duration = Duration::from_secs(2);
    /// How long after a fault clients may still be finding their brokers and catching up.
    pub const RECOVERY: Duration = Duration::from_secs(10);
    /// How long real clients may wait after a failure before they try again.
    pub const BACK_OFF: Duration = Duration::from_secs(30);
}

#[derive(Clone, PartialEq, Debug)]
pub enum Cause {
    Down,
    /// The node was shut down cleanly, or its program finished.
    Stopped,
    Paused,
    /// A batch on the node's disk was damaged. This disturbance has no duration.
    Damage,
    /// The node became the leader of a partition that is or was being reassigned. Followers and clients need time to
    /// follow.
    Move,
    Fault(String, Effect),
}

pub struct Disturbance {
    pub cause: Cause,
    /// The affected nodes. `None` means all nodes.
    pub nodes: Option<Vec<NodeId>>,
    pub began: At,
}

/// Every disturbance of a trial.
#[derive(Default)]
pub(crate) struct Disturbances {
    /// The brokers, whose ids may be as high as those of clients.
    pub brokers: Vec<NodeId>,
    pub clients: SortedSet<NodeId>,
    /// The ongoing disturbances, in the order in which they began.
    open: Vec<Disturbance>,
    /// The finished disturbances, in the order in which they ended.
    closed: Vec<(Disturbance, At)>,
    /// The intervals in which each node's hardware had a backlog, in order. `None` stands for all nodes.
    congestion: SortedMap<Option<NodeId>, Vec<RangeInclusive<SimTime>>>,
    /// The intervals in which each node was throttled, in order: a client by a quota, or a follower that a leader is
    /// waiting for.
    throttling: SortedMap<NodeId, Vec<RangeInclusive<SimTime>>>,
}

impl Disturbances {
    /// Every node but `clients` is a server.
    pub fn new(clients: impl Iterator<Item = NodeId>) -> Disturbances {
        Disturbances {
            clients: clients.collect(),
            ..Disturbances::default()
        }
    }

    pub fn apply(&mut self, at: At, node: NodeId, event: &Environment) {
        let of_node = |open: &Disturbance| !matches!(open.cause, Cause::Fault(..)) && open.nodes == Some(vec![node]);
        let cause = match event {
            Environment::Healed
            | Environment::ClockChanged(_)
            | Environment::HostLagged(_)
            | Environment::ThreadStalled(_)
            | Environment::InvariantChecked { .. }
            | Environment::RequestEnded(_)
            | Environment::Listed(_)
            | Environment::StoreListed { .. }
            | Environment::Disk(_)
            | Environment::Stopping
            | Environment::Scaled(_)
            | Environment::SchemaRegistered(_) => return,
            Environment::FaultBegan(name, effect) => {
                return self.begin(at, Cause::Fault(name.clone(), effect.clone()), None);
            }
            Environment::FaultTargets(nodes) => {
                if let Some(newest) = self.open.last_mut() {
                    newest.nodes = Some(nodes.clone());
                }
                return;
            }
            Environment::FaultEnded(name) => {
                return self.end(at, |open| matches!(&open.cause, Cause::Fault(of, _) if of == name));
            }
            Environment::BatchDamaged { .. } => {
                self.begin(at, Cause::Damage, Some(vec![node]));
                return self.end(at, |open| open.cause == Cause::Damage);
            }
            Environment::Started => return self.end(at, |open| of_node(open) && open.cause != Cause::Paused),
            // The node is gone for good, so from here on the cluster must cope without it.
            Environment::Left | Environment::ScaledAway { .. } => return self.end(at, of_node),
            Environment::Resumed => return self.end(at, |open| of_node(open) && open.cause == Cause::Paused),
            Environment::Paused => Cause::Paused,
            Environment::Ended => Cause::Stopped,
            Environment::Killed
            | Environment::PowerLost { .. }
            | Environment::DiskReplaced { .. }
            | Environment::DamageFound
            | Environment::Halted
            | Environment::DiskFailed { .. }
            | Environment::DiskFull { .. }
            | Environment::Failed(_)
            | Environment::Panicked { .. } => Cause::Down,
        };
        self.end(at, of_node);
        self.begin(at, cause, Some(vec![node]));
    }

    /// Records that `leader` took over a partition that is or was being reassigned. See [`Cause::Move`].
    pub fn moved(&mut self, at: At, leader: NodeId) {
        self.begin(at, Cause::Move, Some(vec![leader]));
        self.end(at, |open| open.cause == Cause::Move);
    }

    fn begin(&mut self, began: At, cause: Cause, nodes: Option<Vec<NodeId>>) {
        self.open.push(Disturbance { cause, nodes, began });
    }

    fn end(&mut self, at: At, is_over: impl Fn(&Disturbance) -> bool) {
        if let Some(index) = self.open.iter().rposition(is_over) {
            self.closed.push((self.open.remove(index), at));
        }
    }

    /// Records that a network card, CPU or disk had a backlog during an interval.
    pub fn congested(&mut self, node: Option<NodeId>, from: SimTime, until: SimTime) {
        let intervals = self.congestion.entry(node).or_default();
        match intervals.last_mut().filter(|last| from <= *last.end() + slack::TIMER) {
            Some(last) => *last = *last.start()..=until.max(*last.end()),
            None => intervals.push(from..=until),
        }
    }

    /// Records that a quota or a throttle held a node back during an interval.
    pub fn throttled(&mut self, node: NodeId, from: SimTime, until: SimTime) {
        let intervals = self.throttling.entry(node).or_default();
        match intervals.last_mut().filter(|last| from <= *last.end()) {
            Some(last) => *last = *last.start()..=until.max(*last.end()),
            None => intervals.push(from..=until),
        }
    }

    /// For each node, the end of the last throttling that had begun by `time`.
    pub fn throttling(&self, time: SimTime) -> impl Iterator<Item = (NodeId, SimTime)> {
        self.throttling.iter().filter_map(move |(node, intervals)| {
            let last = intervals.iter().rfind(|interval| *interval.start() <= time)?;
            Some((*node, *last.end()))
        })
    }

    /// For each node, the end of the last congestion that had begun by `time`.
    pub fn congestion(&self, time: SimTime) -> impl Iterator<Item = (Option<NodeId>, SimTime)> {
        self.congestion.iter().filter_map(move |(node, intervals)| {
            let last = intervals.iter().rfind(|interval| *interval.start() <= time)?;
            Some((*node, *last.end()))
        })
    }

    /// The disturbances that overlap an interval, each with its end time if it has ended.
    pub fn during(&self, from: SimTime, until: SimTime) -> impl Iterator<Item = (&Disturbance, Option<SimTime>)> {
        let closed = self
            .closed
            .iter()
            .rev()
            .map(|(closed, ended)| (closed, Some(ended.time)));
        let closed = closed.take_while(move |(_, ended)| *ended >= Some(from));
        let all = self.open.iter().map(|open| (open, None)).chain(closed);
        all.filter(move |(disturbance, _)| disturbance.began.time <= until)
    }

    /// The network, disk, clock and program faults that overlap an interval, in no particular order, as (start, name,
    /// effect).
    pub fn faults(&self, from: SimTime, until: SimTime) -> impl Iterator<Item = (At, &str, &Effect)> {
        self.during(from, until).filter_map(|(fault, _)| match &fault.cause {
            Cause::Fault(name, effect) => Some((fault.began, name.as_str(), effect)),
            _ => None,
        })
    }
}
