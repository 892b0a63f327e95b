//! Which disturbances excuse whom. A new kind of disturbance needs one row in [`Excuses::cover`], and no change in a
//! rule.

use broker_core::types::NodeId;
use sim_events::history::{Effect, FIRST_CLIENT, SimTime};

use crate::model::disturbances::{Cause, Disturbances, slack};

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
/// From [`Excuses::AnyFault`] on, every other disturbance still starts the budget again when it begins
/// and when it ends: the cluster gets time to adapt to it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Excuses {
    /// The program does not call its client.
    IdleProgram,
    /// The process is down or paused.
    Downtime,
    /// That, or a disk or link is slow, congested or failing.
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

impl Excuses {
    fn cover(self, cause: &Cause) -> bool {
        use Excuses::{AnyFault, Downtime, IdleProgram, Impairment, ImpairmentExceptPartitions, Io};
        let covering: &[Excuses] = match cause {
            Cause::Down | Cause::Paused => &[Downtime, Io, AnyFault],
            Cause::Stopped => &[Downtime, Io],
            Cause::Damage | Cause::Move => &[],
            Cause::Fault(_, effect) => match effect {
                Effect::Disturbance => &[Io, AnyFault, Impairment, ImpairmentExceptPartitions],
                Effect::WrongClock | Effect::WrongMetadata => &[AnyFault, Impairment, ImpairmentExceptPartitions],
                Effect::Isolation => &[AnyFault, Impairment],
                // Its consumer carries on.
                Effect::IdleProgram => &[IdleProgram, AnyFault],
            },
        };
        covering.contains(&self)
    }
}

impl Disturbances {
    /// When a budget that started at `since` last started again. That is `now` or later while an excuse lasts.
    pub(super) fn last_restart(&self, who: Who, excuses: Excuses, since: SimTime, now: SimTime) -> SimTime {
        let restarts = self.during(since, now).filter_map(|(disturbance, ended)| {
            let restart = match excuses.cover(&disturbance.cause) {
                true => ended.unwrap_or(now),
                false if excuses >= Excuses::AnyFault => ended.unwrap_or(disturbance.began.time),
                false => return None,
            };
            self.affects(disturbance.nodes.as_deref(), who).then_some(restart)
        });
        // The end of a backlog is known only roughly. The deadlines of several nodes have that much slack anyway.
        let drained = self
            .congested_until(who, now)
            .filter(|until| *until >= since)
            .map(|until| match who {
                Who::Node(_) => until + slack::PROGRESS,
                _ => until,
            });
        let throttled = self.throttled_until(who, excuses, now);
        restarts.chain(drained).chain(throttled).fold(since, SimTime::max)
    }

    /// Whether any node had a fault or a backlog in an interval. A node that is down counts only as it stops or starts.
    pub fn had_fault(&self, from: SimTime, until: SimTime) -> bool {
        self.congested_until(Who::Everyone, until) >= Some(from)
            || self.during(from, until).any(|(disturbance, ended)| {
                !matches!(disturbance.cause, Cause::Down | Cause::Stopped)
                    || ended.is_some()
                    || disturbance.began.time >= from
            })
    }

    /// Whether these nodes had a lasting excuse at some moment of an interval.
    pub(super) fn excuse(&self, who: Who, excuses: Excuses, from: SimTime, until: SimTime) -> bool {
        let mut during = self.during(from, until).map(|(disturbance, _)| disturbance);
        during.any(|disturbance| excuses.cover(&disturbance.cause) && self.affects(disturbance.nodes.as_deref(), who))
            || excuses == Excuses::Io && self.congested_until(who, until) >= Some(from)
            || self.throttled_until(who, excuses, until) >= Some(from)
    }

    /// Throttling excuses a node as a slow link does. Its timers go on.
    pub(super) fn throttled_until(&self, who: Who, excuses: Excuses, time: SimTime) -> Option<SimTime> {
        let is_client = |node: NodeId| node.0 >= FIRST_CLIENT && !self.brokers.contains(&node);
        // A quota may also hold back the probe, which `includes` takes for a server.
        let is_affected = |node: NodeId| match who {
            Who::Servers | Who::ServersAnd(_) if is_client(node) => who == Who::ServersAnd(node),
            _ => self.includes(who, node),
        };
        let throttling = self
            .throttling(time)
            .filter(|(node, _)| excuses >= Excuses::Io && is_affected(*node));
        throttling.map(|(_, until)| until).max()
    }

    fn congested_until(&self, who: Who, time: SimTime) -> Option<SimTime> {
        let congestion = self
            .congestion(time)
            .filter(|(node, _)| node.is_none_or(|node| self.includes(who, node)));
        congestion.map(|(_, until)| until).max()
    }

    pub(super) fn affects(&self, nodes: Option<&[NodeId]>, who: Who) -> bool {
        nodes.is_none_or(|nodes| nodes.iter().any(|node| self.includes(who, *node)))
    }

    fn includes(&self, who: Who, node: NodeId) -> bool {
        match who {
            Who::Node(only) => node == only,
            Who::Servers => !self.clients.contains(&node),
            Who::ServersAnd(client) => node == client || !self.clients.contains(&node),
            Who::Everyone => true,
        }
    }
}
