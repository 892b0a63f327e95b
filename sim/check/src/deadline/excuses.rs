//! Which disturbances excuse which nodes. A new kind of disturbance needs one row in [`Excuses::cover`], and no change
//! to any rule.

use broker_core::types::NodeId;
use sim_events::history::{Effect, FIRST_CLIENT, SimTime};

use crate::model::disturbances::{Cause, Disturbances, slack};

/// The nodes that a deadline depends on. A fault that affects none of them is no excuse.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Scope {
    Node(NodeId),
    /// All brokers and controllers.
    Servers,
    /// All brokers and controllers, plus one client.
    ServersAnd(NodeId),
    /// All servers and all clients, as when the members of a group wait for each other.
    Everyone,
}

/// The disturbances that excuse a delay for as long as they last.
///
/// For [`Excuses::AnyFault`] and later variants, a disturbance that is no excuse still restarts the deadline's budget
/// when it begins and when it ends, to give the cluster time to adapt.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Excuses {
    /// The program does not call its client.
    IdleProgram,
    /// The process is down or paused.
    Downtime,
    /// The process is down or paused, or a disk or link is slow, congested or failing.
    Io,
    /// Every fault. A clean shutdown does not count as one.
    AnyFault,
    /// Faults of the network, disks, clocks and metadata. The cluster must cope with nodes that are down or paused.
    Impairment,
    /// Like `Impairment`, but the cluster must also cope with network partitions.
    ImpairmentExceptPartitions,
    /// No ongoing disturbance. Only the start or end of one restarts the budget.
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
                // An idle program is not `Downtime`, because its consumer keeps running in the background.
                Effect::IdleProgram => &[IdleProgram, AnyFault],
            },
        };
        covering.contains(&self)
    }
}

impl Disturbances {
    /// When a budget that started at `since` was last restarted. The result is `now` or later while an excuse is
    /// active.
    pub(super) fn last_restart(&self, scope: Scope, excuses: Excuses, since: SimTime, now: SimTime) -> SimTime {
        let restarts = self.during(since, now).filter_map(|(disturbance, ended)| {
            let restart = match excuses.cover(&disturbance.cause) {
                true => ended.unwrap_or(now),
                false if excuses >= Excuses::AnyFault => ended.unwrap_or(disturbance.began.time),
                false => return None,
            };
            self.affects(disturbance.nodes.as_deref(), scope).then_some(restart)
        });
        // The end of congestion is known only roughly, so add slack. Deadlines for several nodes already include it.
        let drained = self
            .congested_until(scope, now)
            .filter(|until| *until >= since)
            .map(|until| match scope {
                Scope::Node(_) => until + slack::PROGRESS,
                _ => until,
            });
        let throttled = self.throttled_until(scope, excuses, now);
        restarts.chain(drained).chain(throttled).fold(since, SimTime::max)
    }

    /// Whether any node had a fault or was congested in the interval. A node that is down counts only at the moments
    /// when it stops or starts.
    pub fn had_fault(&self, from: SimTime, until: SimTime) -> bool {
        self.congested_until(Scope::Everyone, until) >= Some(from)
            || self.during(from, until).any(|(disturbance, ended)| {
                !matches!(disturbance.cause, Cause::Down | Cause::Stopped)
                    || ended.is_some()
                    || disturbance.began.time >= from
            })
    }

    /// Whether a disturbance covered by `excuses` affected these nodes at any time in the interval.
    pub(super) fn excuse(&self, scope: Scope, excuses: Excuses, from: SimTime, until: SimTime) -> bool {
        let mut during = self.during(from, until).map(|(disturbance, _)| disturbance);
        during.any(|disturbance| excuses.cover(&disturbance.cause) && self.affects(disturbance.nodes.as_deref(), scope))
            || excuses == Excuses::Io && self.congested_until(scope, until) >= Some(from)
            || self.throttled_until(scope, excuses, until) >= Some(from)
    }

    /// When the throttling of these nodes ends. Like a slow link, throttling excuses late I/O but not late timers.
    pub(super) fn throttled_until(&self, scope: Scope, excuses: Excuses, time: SimTime) -> Option<SimTime> {
        let is_client = |node: NodeId| node.0 >= FIRST_CLIENT && !self.brokers.contains(&node);
        // `includes` treats the probe client as a server, but its throttling must not excuse the servers.
        let is_affected = |node: NodeId| match scope {
            Scope::Servers | Scope::ServersAnd(_) if is_client(node) => scope == Scope::ServersAnd(node),
            _ => self.includes(scope, node),
        };
        let throttling = self
            .throttling(time)
            .filter(|(node, _)| excuses >= Excuses::Io && is_affected(*node));
        throttling.map(|(_, until)| until).max()
    }

    fn congested_until(&self, scope: Scope, time: SimTime) -> Option<SimTime> {
        let congestion = self
            .congestion(time)
            .filter(|(node, _)| node.is_none_or(|node| self.includes(scope, node)));
        congestion.map(|(_, until)| until).max()
    }

    pub(super) fn affects(&self, nodes: Option<&[NodeId]>, scope: Scope) -> bool {
        nodes.is_none_or(|nodes| nodes.iter().any(|node| self.includes(scope, *node)))
    }

    fn includes(&self, scope: Scope, node: NodeId) -> bool {
        match scope {
            Scope::Node(only) => node == only,
            Scope::Servers => !self.clients.contains(&node),
            Scope::ServersAnd(client) => node == client || !self.clients.contains(&node),
            Scope::Everyone => true,
        }
    }
}
