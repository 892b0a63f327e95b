//! Deadlines: whether something happened too late or too early, given what the faults did meanwhile.
//!
//! A [`Deadline`] states which nodes must act, from when, within what budget, and which faults excuse a delay. A rule
//! tests it with [`Context::is_overdue`], or keeps it in [`Obligations`] until it is met. Only this module knows what a
//! fault excuses and how much [`slack`] a deadline gets.
//!
//! A fault or congestion excuses only the nodes that it affects, and only while it lasts: the budget restarts when it
//! ends. A quota excuses its client in the same way while the client is throttled. A wrong clock never excuses a timer,
//! because timers are measured on their node's own clock.

mod excuses;
mod programs;
#[cfg(test)]
mod tests;

use core::time::Duration;

use broker_core::sorted::SortedMap;
use broker_core::types::{NodeId, TopicPartition};
use sim_events::history::SimTime;

use crate::model::clocks::ClockError;
pub(crate) use crate::model::disturbances::slack;
use crate::model::{Context, Model, Nodes, Partition};
pub(crate) use excuses::{Excuses, Scope};

/// Something that must happen within `budget` of `since`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Deadline {
    /// The nodes that must be working for the deadline to be met.
    pub scope: Scope,
    /// The disturbances that excuse a delay.
    pub excuses: Excuses,
    pub since: SimTime,
    /// The time that the settings allow, without any slack.
    pub budget: Duration,
    has_slack: bool,
    /// The minimum time after a disturbance before the deadline can pass, regardless of the budget.
    back_off: Duration,
}

impl Deadline {
    pub fn new(scope: Scope, excuses: Excuses, since: SimTime, budget: Duration) -> Deadline {
        Deadline {
            scope,
            excuses,
            since,
            budget,
            has_slack: true,
            back_off: Duration::ZERO,
        }
    }

    /// A deadline for a timer in the process of `node`, which depends on no disk and no other node.
    pub fn timer(node: NodeId, since: SimTime, budget: Duration) -> Deadline {
        Deadline::new(Scope::Node(node), Excuses::Downtime, since, budget)
    }

    /// A deadline for the given nodes to recover within `budget` of the trial's start and of each disturbance.
    pub fn recovery(scope: Scope, excuses: Excuses, budget: Duration) -> Deadline {
        Deadline::new(scope, excuses, SimTime(0), budget).without_slack()
    }

    /// Disables the slack, for a budget that already includes a margin.
    pub fn without_slack(self) -> Deadline {
        Deadline {
            has_slack: false,
            ..self
        }
    }

    /// Allows for a client that waits this long after a disturbance before it tries again.
    pub fn backing_off(self, back_off: Duration) -> Deadline {
        Deadline { back_off, ..self }
    }

    /// Counts time only from when `partition` has had its current leader and enough replicas to commit.
    pub fn requiring_leader(self, ctx: &Context<'_>, partition: &Partition) -> Deadline {
        self.not_before(ctx.ago(partition.led_for(ctx).unwrap_or_default()))
    }

    fn not_before(self, time: SimTime) -> Deadline {
        Deadline {
            since: self.since.max(time),
            ..self
        }
    }
}

impl Model {
    /// Whether a replication throttle is holding a follower back at `now`. If so, it need not make progress in that
    /// partition.
    pub fn is_replica_throttled(&self, id: TopicPartition, follower: NodeId, now: SimTime) -> bool {
        let last = self.limits.last_held(id, follower);
        last.is_some_and(|last| now <= last + self.throttle_gap() + slack::TIMER)
    }
}

impl Nodes {
    /// Whether a quota throttled `client` at any time in the interval.
    pub fn was_throttled(&self, client: NodeId, from: SimTime, until: SimTime) -> bool {
        self.disturbances
            .throttled_until(Scope::Node(client), Excuses::Io, until)
            >= Some(from)
    }

    /// Whether nothing kept `node` from writing to its disk during an interval.
    pub fn could_write(&self, node: NodeId, from: SimTime, until: SimTime) -> bool {
        !self.disturbances.excuse(Scope::Node(node), Excuses::Io, from, until)
    }

    /// Whether `node` runs at `now`, and its links, disk and clocks have no fault.
    pub fn is_healthy(&self, node: NodeId, now: SimTime) -> bool {
        self.is_awake(node)
            && !self
                .disturbances
                .excuse(Scope::Node(node), Excuses::Impairment, now, now)
    }
}

impl Context<'_> {
    /// Whether a deadline has passed without an excuse.
    ///
    /// A deadline for a single node is measured on that node's clock, and is cancelled when its process ends.
    pub fn is_overdue(&self, deadline: Deadline) -> bool {
        let Deadline {
            scope,
            excuses,
            since,
            budget,
            has_slack,
            back_off,
        } = deadline;
        let (now, nodes) = (self.at.time, self.nodes);
        let slack = match (scope, excuses) {
            _ if !has_slack => Duration::ZERO,
            (Scope::Node(_), Excuses::Downtime) => budget / 50 + slack::TIMER,
            (Scope::Node(_), _) => budget / 50 + slack::IO,
            _ => slack::PROGRESS + nodes.round_trips,
        };
        let is_over = |since: SimTime| {
            let elapsed = match scope {
                Scope::Node(node) => nodes.clocks.elapsed(node, since, now),
                _ => now.since(since),
            };
            since < now && elapsed >= budget.saturating_add(slack)
        };
        let calm_since = self.ago(back_off);
        is_over(since)
            && !matches!(scope, Scope::Node(node) if nodes.has_ended_since(node, since))
            && is_over(nodes.disturbances.last_restart(scope, excuses, since, now))
            && (back_off.is_zero() || nodes.disturbances.last_restart(scope, excuses, calm_since, now) == calm_since)
    }

    /// Whether a disturbance explains a timeout or a missed step in an interval.
    pub fn is_excused(&self, scope: Scope, excuses: Excuses, from: SimTime, until: SimTime) -> bool {
        self.nodes.disturbances.excuse(scope, excuses, from, until)
    }

    /// Whether a server or `client` was out of service at any time in the interval. A restarted broker counts as out of
    /// service until the controller accepts its registration, which happens only after its previous session has
    /// expired.
    pub fn was_outage(&self, model: &Model, client: NodeId, from: SimTime, until: SimTime) -> bool {
        let was_registering = model.brokers.iter().any(|(broker, registration)| {
            let started = self.nodes.started_at(*broker).time;
            self.nodes.incarnation(*broker) > 0 && started <= until && started.max(from) < registration.since.time
        });
        was_registering || self.is_excused(Scope::ServersAnd(client), Excuses::Downtime, from, until)
    }

    /// Whether a node has no excuse at this tick: it is healthy, and is not waiting for a slow or dead peer.
    pub fn is_unhindered(&self, model: &Model, node: NodeId) -> bool {
        self.nodes.is_healthy(node, self.at.time) && model.wire.held_up.get(&node) != Some(&self.at.time)
    }

    /// Whether a timer that `node` started at `since` cannot have expired yet.
    pub fn is_early(&self, node: NodeId, since: SimTime, timeout: Duration) -> bool {
        self.nodes.clocks.elapsed(node, since, self.at.time) < timeout - timeout / 50
    }

    /// The possible error of the wall clock of `node` when it decided on its current action. After a pause or a disk
    /// fault, that decision may be arbitrarily old, so clock errors from the whole trial count.
    pub fn clock_error(&self, node: NodeId) -> ClockError {
        let (from, now) = (self.ago(slack::PROGRESS + slack::TICK), self.at.time);
        match self.nodes.clocks.error([node], SimTime(0), now) {
            ever if ever == ClockError::NONE || !self.nodes.could_write(node, from, now) => ever,
            _ => self.nodes.clocks.error([node], from, now),
        }
    }
}

/// Open deadlines, keyed by what must happen. Each is reported at most once.
pub(crate) struct Obligations<K>(SortedMap<K, Obligation>);

struct Obligation {
    deadline: Deadline,
    is_reported: bool,
}

impl<K> Default for Obligations<K> {
    fn default() -> Self {
        Obligations(SortedMap::new())
    }
}

impl<K: Ord + Clone> Obligations<K> {
    /// Opens an obligation. If it is already open, it keeps its start time.
    fn open(&mut self, key: K, deadline: Deadline) {
        let is_reported = false;
        let open = self.0.entry(key).or_insert(Obligation { deadline, is_reported });
        open.deadline = Deadline {
            since: open.deadline.since,
            ..deadline
        };
    }

    /// Opens all obligations in `current`, and closes the others, which were met or no longer apply. Call it at each
    /// tick.
    pub fn renew(&mut self, current: Vec<(K, Deadline)>) {
        let mut before = core::mem::take(self);
        for (key, deadline) in current {
            if let Some(open) = before.0.remove(&key) {
                self.0.insert(key.clone(), open);
            }
            self.open(key, deadline);
        }
    }

    /// The obligations that have become overdue since the last call.
    pub fn overdue(&mut self, ctx: &Context<'_>) -> Vec<(K, Deadline)> {
        let unreported = self.0.iter_mut().filter(|(_, open)| !open.is_reported);
        let overdue = unreported.filter_map(|(key, open)| {
            open.is_reported = ctx.is_overdue(open.deadline);
            open.is_reported.then(|| (key.clone(), open.deadline))
        });
        overdue.collect()
    }
}
