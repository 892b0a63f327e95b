//! Deadlines: whether something happened too late or too early, given what the faults did meanwhile.
//!
//! A rule states who owes something, since when, its budget, and which faults excuse it: a [`Deadline`]. It asks
//! [`Scene::is_overdue`] about it, or keeps it in [`Obligations`] until it is met. Only this module knows what a fault
//! excuses and how much [`slack`] a deadline gets.
//!
//! A fault or congestion excuses only the nodes that it affects, and only while it lasts: the budget starts again when
//! it ends. So does a quota, for the throttle times of its client. A wrong clock excuses no timer at all, because a
//! timer is measured on the clock of its node.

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
use crate::model::{Model, Nodes, Partition, Scene};
pub(crate) use excuses::{Excuses, Who};

/// Something that must happen within `budget` of `since`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Deadline {
    /// The nodes that have to work for it to happen.
    pub who: Who,
    /// What excuses them.
    pub excuses: Excuses,
    pub since: SimTime,
    /// What the settings allow, without any slack.
    pub budget: Duration,
    has_slack: bool,
    /// How long after a disturbance the deadline cannot pass, whatever its budget.
    back_off: Duration,
}

impl Deadline {
    pub fn new(who: Who, excuses: Excuses, since: SimTime, budget: Duration) -> Deadline {
        Deadline {
            who,
            excuses,
            since,
            budget,
            has_slack: true,
            back_off: Duration::ZERO,
        }
    }

    /// A timer in the process of `node`. It needs no disk and no other node.
    pub fn timer(node: NodeId, since: SimTime, budget: Duration) -> Deadline {
        Deadline::new(Who::Node(node), Excuses::Downtime, since, budget)
    }

    /// The servers, or they and clients, are back to normal within `budget` of the start and of each disturbance.
    pub fn recovery(who: Who, excuses: Excuses, budget: Duration) -> Deadline {
        Deadline::new(who, excuses, SimTime(0), budget).without_slack()
    }

    /// The same for a budget that includes its margin.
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

    /// The same, but time counts only since `partition` has had its leader and enough replicas to commit.
    pub fn needing(self, scene: &Scene<'_>, partition: &Partition) -> Deadline {
        self.not_before(scene.ago(partition.is_led_for(scene).unwrap_or_default()))
    }

    fn not_before(self, time: SimTime) -> Deadline {
        Deadline {
            since: self.since.max(time),
            ..self
        }
    }
}

impl Model {
    /// Whether a replication throttle is holding a follower back at `now`. It then owes no progress in that partition.
    pub fn is_replica_throttled(&self, id: TopicPartition, follower: NodeId, now: SimTime) -> bool {
        let last = self.limits.last_held(id, follower);
        last.is_some_and(|last| now <= last + self.throttle_gap() + slack::TIMER)
    }
}

impl Nodes {
    /// Whether a quota has made `client` pause at some moment of an interval.
    pub fn was_throttled(&self, client: NodeId, from: SimTime, until: SimTime) -> bool {
        self.disturbances.throttled_until(Who::Node(client), Excuses::Io, until) >= Some(from)
    }

    /// Whether nothing kept `node` from writing to its disk during an interval.
    pub fn could_write(&self, node: NodeId, from: SimTime, until: SimTime) -> bool {
        !self.disturbances.excuse(Who::Node(node), Excuses::Io, from, until)
    }

    /// Whether `node` runs at `now`, and its links, disk and clocks have no fault.
    pub fn is_healthy(&self, node: NodeId, now: SimTime) -> bool {
        self.is_awake(node) && !self.disturbances.excuse(Who::Node(node), Excuses::Impairment, now, now)
    }
}

impl Scene<'_> {
    /// Whether a deadline has passed, and no fault excuses that.
    ///
    /// What a single node owes is measured on its own clock, and is void once its process has ended.
    pub fn is_overdue(&self, deadline: Deadline) -> bool {
        let Deadline {
            who,
            excuses,
            since,
            budget,
            has_slack,
            back_off,
        } = deadline;
        let (now, nodes) = (self.at.time, self.nodes);
        let slack = match (who, excuses) {
            _ if !has_slack => Duration::ZERO,
            (Who::Node(_), Excuses::Downtime) => budget / 50 + slack::TIMER,
            (Who::Node(_), _) => budget / 50 + slack::IO,
            _ => slack::PROGRESS + nodes.round_trips,
        };
        let is_over = |since: SimTime| {
            let elapsed = match who {
                Who::Node(node) => nodes.clocks.elapsed(node, since, now),
                _ => now.since(since),
            };
            since < now && elapsed >= budget.saturating_add(slack)
        };
        let calm_since = self.ago(back_off);
        is_over(since)
            && !matches!(who, Who::Node(node) if nodes.has_ended_since(node, since))
            && is_over(nodes.disturbances.last_restart(who, excuses, since, now))
            && (back_off.is_zero() || nodes.disturbances.last_restart(who, excuses, calm_since, now) == calm_since)
    }

    /// Whether a disturbance explains a timeout or a missed step in an interval.
    pub fn is_excused(&self, who: Who, excuses: Excuses, from: SimTime, until: SimTime) -> bool {
        self.nodes.disturbances.excuse(who, excuses, from, until)
    }

    /// Whether a server or `client` was out of service at some moment of an interval. A restarted broker is, until the
    /// controller accepts its registration: that waits for the session of its last process to expire.
    pub fn was_outage(&self, model: &Model, client: NodeId, from: SimTime, until: SimTime) -> bool {
        let was_registering = model.brokers.iter().any(|(broker, registration)| {
            let started = self.nodes.started_at(*broker).time;
            self.nodes.life(*broker) > 0 && started <= until && started.max(from) < registration.since.time
        });
        was_registering || self.is_excused(Who::ServersAnd(client), Excuses::Downtime, from, until)
    }

    /// Whether a node has no excuse at this tick: it is healthy, and waits for no peer that is slow or gone.
    pub fn is_free(&self, model: &Model, node: NodeId) -> bool {
        self.nodes.is_healthy(node, self.at.time) && model.wire.held_up.get(&node) != Some(&self.at.time)
    }

    /// Whether a timer that `node` started at `since` cannot have expired yet.
    pub fn is_early(&self, node: NodeId, since: SimTime, timeout: Duration) -> bool {
        self.nodes.clocks.elapsed(node, since, self.at.time) < timeout - timeout / 50
    }

    /// How wrong the wall clock of `node` may have been when it decided what it does now. After a pause or a disk fault
    /// that decision may be of any age.
    pub fn clock_error(&self, node: NodeId) -> ClockError {
        let (from, now) = (self.ago(slack::PROGRESS + slack::TICK), self.at.time);
        match self.nodes.clocks.error([node], SimTime(0), now) {
            ever if ever == ClockError::NONE || !self.nodes.could_write(node, from, now) => ever,
            _ => self.nodes.clocks.error([node], from, now),
        }
    }
}

/// Open deadlines, each under a key that says what is owed. Each is reported at most once.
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
    /// Opens an obligation. One that is open already keeps its start.
    fn open(&mut self, key: K, deadline: Deadline) {
        let is_reported = false;
        let open = self.0.entry(key).or_insert(Obligation { deadline, is_reported });
        open.deadline = Deadline {
            since: open.deadline.since,
            ..deadline
        };
    }

    /// Opens all of `owed`, and closes the others: they were met, or no longer apply. Call it at each tick.
    pub fn renew(&mut self, owed: Vec<(K, Deadline)>) {
        let mut before = core::mem::take(self);
        for (key, deadline) in owed {
            if let Some(open) = before.0.remove(&key) {
                self.0.insert(key.clone(), open);
            }
            self.open(key, deadline);
        }
    }

    /// The obligations that have become overdue since the last call.
    pub fn overdue(&mut self, scene: &Scene<'_>) -> Vec<(K, Deadline)> {
        let unreported = self.0.iter_mut().filter(|(_, open)| !open.is_reported);
        let overdue = unreported.filter_map(|(key, open)| {
            open.is_reported = scene.is_overdue(open.deadline);
            open.is_reported.then(|| (key.clone(), open.deadline))
        });
        overdue.collect()
    }
}
