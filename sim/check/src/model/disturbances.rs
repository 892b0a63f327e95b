//! Who was disturbed by what, and when.

use core::time::Duration;

use broker_core::sorted::SortedSet;
use broker_core::types::NodeId;

use crate::history::{At, Effect, Environment, SimTime};

/// The time that the checks allow on top of what Kafka's settings say.
pub(crate) mod slack {
    use core::time::Duration;

    /// How late a busy process may notice that a timer has expired. A longer delay is reported as congestion.
    pub const TIMER: Duration = Duration::from_millis(300);
    /// The same, if the process also has to wait for its disk.
    pub const IO: Duration = Duration::from_millis(600);
    /// The interval between two periodic checks.
    pub const TICK: Duration = Duration::from_secs(1);
    /// How long healthy nodes may take for a step that involves several of them.
    pub const PROGRESS: Duration = Duration::from_secs(2);
    /// How long after a fault clients may still be finding their brokers and catching up.
    pub const RECOVERY: Duration = Duration::from_secs(10);
}

/// The nodes on which something depends. A fault that affects none of them is no excuse.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Who {
    Node(NodeId),
    /// All brokers and controllers.
    Servers,
    /// Those and one client.
    ServersAnd(NodeId),
    /// Also all clients, as when the members of a group wait for each other.
    Everyone,
}

/// Which disturbances are an excuse while they last.
///
/// From [`Excuses::AnyFault`] on, every other disturbance and any congestion still starts the budget again when it begins
/// and when it ends: the cluster gets time to adapt to it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Excuses {
    /// The process is down or paused.
    Downtime,
    /// That, or a disk or link is slow or failing.
    Io,
    /// Every fault. A node that was shut down cleanly is none.
    AnyFault,
    /// Faults of the network, disks, clocks and metadata. The cluster must do without nodes that are down or paused.
    Impairment,
    /// The same, but it must also do without nodes that are partitioned from the others.
    ImpairmentExceptPartitions,
    /// Nothing that lasts.
    OnlyChanges,
}

#[derive(Clone, PartialEq, Debug)]
enum Cause {
    Down,
    /// It was shut down cleanly, or its program finished.
    Stopped,
    Paused,
    /// A batch on its disk was damaged, which takes no time.
    Damage,
    Fault(String, Effect),
}

impl Excuses {
    fn cover(self, cause: &Cause) -> bool {
        use Excuses::{AnyFault, Downtime, Impairment, ImpairmentExceptPartitions, Io};
        match cause {
            Cause::Down | Cause::Paused => matches!(self, Downtime | Io | AnyFault),
            Cause::Stopped => matches!(self, Downtime | Io),
            Cause::Damage => false,
            Cause::Fault(_, Effect::Disturbance) => {
                matches!(self, Io | AnyFault | Impairment | ImpairmentExceptPartitions)
            }
            Cause::Fault(_, Effect::WrongClock | Effect::WrongMetadata) => {
                matches!(self, AnyFault | Impairment | ImpairmentExceptPartitions)
            }
            Cause::Fault(_, Effect::Isolation) => matches!(self, AnyFault | Impairment),
            // Its consumer carries on.
            Cause::Fault(_, Effect::IdleProgram) => self == AnyFault,
        }
    }

    fn restart_on_change(self) -> bool {
        self >= Excuses::AnyFault
    }
}

struct Disturbance {
    cause: Cause,
    /// The nodes that it affects; `None` for all of them.
    nodes: Option<Vec<NodeId>>,
    began: At,
}

/// Every disturbance of a trial.
#[derive(Default)]
pub(crate) struct Disturbances {
    clients: SortedSet<NodeId>,
    /// In the order in which they began.
    open: Vec<Disturbance>,
    /// In the order in which they ended.
    closed: Vec<(Disturbance, At)>,
    /// Some hardware had a backlog until then. Congestion is not attributed to a node.
    congested_until: Option<SimTime>,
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
            Environment::Healed | Environment::ClockChanged(_) | Environment::HostLagged(_) => return,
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

    fn begin(&mut self, began: At, cause: Cause, nodes: Option<Vec<NodeId>>) {
        self.open.push(Disturbance { cause, nodes, began });
    }

    fn end(&mut self, at: At, is_over: impl Fn(&Disturbance) -> bool) {
        if let Some(index) = self.open.iter().rposition(is_over) {
            self.closed.push((self.open.remove(index), at));
        }
    }

    /// A network card, a processor or a disk has a backlog until this time at least.
    pub fn congested(&mut self, until: SimTime) {
        self.congested_until = self.congested_until.max(Some(until));
    }

    pub fn was_congested(&self, since: SimTime) -> bool {
        self.congested_until >= Some(since)
    }

    fn affects(&self, disturbance: &Disturbance, who: Who) -> bool {
        let counts = |node: &NodeId| match who {
            Who::Node(only) => *node == only,
            Who::Servers => !self.clients.contains(node),
            Who::ServersAnd(client) => *node == client || !self.clients.contains(node),
            Who::Everyone => true,
        };
        disturbance.nodes.as_ref().is_none_or(|nodes| nodes.iter().any(counts))
    }

    /// Since when these nodes have had no excuse, but not before `earliest`; `None` while they have one.
    pub fn undisturbed_since(&self, who: Who, excuses: Excuses, earliest: SimTime) -> Option<SimTime> {
        let mut since = earliest;
        for open in self.open.iter().filter(|open| self.affects(open, who)) {
            if excuses.cover(&open.cause) {
                return None;
            } else if excuses.restart_on_change() {
                since = since.max(open.began.time);
            }
        }
        if excuses.restart_on_change() {
            since = since.max(self.congested_until.unwrap_or_default());
        }
        let counts =
            |of: &Disturbance| self.affects(of, who) && (excuses.restart_on_change() || excuses.cover(&of.cause));
        let mut later = self.closed.iter().rev().take_while(|(_, ended)| ended.time > since);
        Some(later.find(|(of, _)| counts(of)).map_or(since, |(_, ended)| ended.time))
    }

    /// How long these nodes have had no excuse; `None` while they have one.
    pub fn undisturbed_for(&self, who: Who, excuses: Excuses, now: SimTime) -> Option<Duration> {
        Some(now.since(self.undisturbed_since(who, excuses, SimTime(0))?))
    }

    /// Whether these nodes had a lasting excuse at any moment of an interval.
    pub fn was_disturbed(&self, who: Who, excuses: Excuses, from: SimTime, until: SimTime) -> bool {
        let mut during = self.during(from, until);
        during.any(|of| excuses.cover(&of.cause) && self.affects(of, who))
    }

    /// Whether a fault with this effect lasts on a node.
    pub fn is_under(&self, node: NodeId, effect: &Effect) -> bool {
        let has_effect = |open: &&Disturbance| matches!(&open.cause, Cause::Fault(_, of) if of == effect);
        self.open
            .iter()
            .filter(has_effect)
            .any(|open| self.affects(open, Who::Node(node)))
    }

    fn during(&self, from: SimTime, until: SimTime) -> impl Iterator<Item = &Disturbance> {
        let closed = self
            .closed
            .iter()
            .rev()
            .take_while(move |(_, ended)| ended.time >= from);
        let all = self.open.iter().chain(closed.map(|(of, _)| of));
        all.filter(move |of| of.began.time <= until)
    }

    /// The faults of the network, disks, clocks and programs that lasted at some moment of an interval, in no order: when
    /// each began, its name and its effect.
    pub fn faults(&self, from: SimTime, until: SimTime) -> impl Iterator<Item = (At, &str, &Effect)> {
        self.during(from, until).filter_map(|of| match &of.cause {
            Cause::Fault(name, effect) => Some((of.began, name.as_str(), effect)),
            _ => None,
        })
    }

    /// Whether some node was down or paused for the whole of an interval, and came back.
    pub fn was_outage(&self, from: SimTime, until: SimTime) -> bool {
        let downtime = self.closed.iter().filter(|(of, _)| Excuses::Downtime.cover(&of.cause));
        // A node may go from paused to down, or lose its disk while it is down.
        downtime.clone().any(|(first, ended)| {
            let mut end = ended.time;
            for (next, ended) in downtime.clone().filter(|(next, _)| next.nodes == first.nodes) {
                if next.began.time == end {
                    end = ended.time;
                }
            }
            first.began.time <= from && end >= until
        })
    }
}
