//! Deadlines: whether something happened too late or too early, given what the faults did meanwhile.
//!
//! A rule states who owes something, since when, its budget, and which faults excuse it: a [`Deadline`]. It asks
//! [`Scene::is_overdue`] about it, or keeps it in [`Obligations`] until it is met. Only this module knows what a fault
//! excuses and how much [`slack`] a deadline gets.
//!
//! A fault excuses only the nodes that it affects, and only while it lasts: the budget starts again when it ends. A wrong
//! clock excuses no timer at all, because a timer is measured on the clock of its node.

#[cfg(test)]
mod tests;

use core::time::Duration;

use broker_core::sorted::SortedMap;
use broker_core::types::NodeId;

use crate::history::SimTime;
use crate::model::Scene;
use crate::model::clocks::ClockError;
pub(crate) use crate::model::disturbances::{Excuses, Who, slack};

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
}

impl Deadline {
    pub fn new(who: Who, excuses: Excuses, since: SimTime, budget: Duration) -> Deadline {
        Deadline {
            who,
            excuses,
            since,
            budget,
        }
    }

    /// A timer in the process of `node`. It needs no disk and no other node.
    pub fn timer(node: NodeId, since: SimTime, budget: Duration) -> Deadline {
        Deadline::new(Who::Node(node), Excuses::Downtime, since, budget)
    }
}

impl Scene<'_> {
    /// Whether a deadline has passed, and no fault excuses that.
    ///
    /// What a single node owes is measured on its own clock, and is void once its process has ended or some hardware
    /// was congested: nobody knows for how long that held the node up.
    pub fn is_overdue(&self, deadline: Deadline) -> bool {
        let Deadline {
            who,
            excuses,
            since,
            budget,
        } = deadline;
        let (now, nodes) = (self.at.time, self.nodes);
        let slack = match (who, excuses) {
            (Who::Node(_), Excuses::Downtime) => budget / 50 + slack::TIMER,
            (Who::Node(_), _) => budget / 50 + slack::IO,
            _ => slack::PROGRESS + nodes.round_trips,
        };
        let is_over = |since: SimTime| match who {
            Who::Node(node) => nodes.clocks.elapsed(node, since, now) > budget.saturating_add(slack),
            _ => now.since(since) > budget.saturating_add(slack),
        };
        let is_void = || match who {
            Who::Node(node) => nodes.has_ended_since(node, since) || nodes.disturbances.was_congested(since),
            _ => false,
        };
        is_over(since)
            && !is_void()
            && nodes
                .disturbances
                .undisturbed_since(who, excuses, since)
                .is_some_and(is_over)
    }

    /// Whether a timer that `node` started at `since` cannot have expired yet.
    pub fn is_early(&self, node: NodeId, since: SimTime, timeout: Duration) -> bool {
        self.nodes.clocks.elapsed(node, since, self.at.time) < timeout - timeout / 50
    }

    /// How long these nodes have had no excuse; `None` while they have one.
    pub fn undisturbed_for(&self, who: Who, excuses: Excuses) -> Option<Duration> {
        self.nodes.disturbances.undisturbed_for(who, excuses, self.at.time)
    }

    /// How wrong the wall clock of `node` may have been when it decided what it does now. After a pause or a disk fault
    /// that decision may be of any age.
    pub fn clock_error(&self, node: NodeId) -> ClockError {
        let (now, recent) = (self.at.time, slack::PROGRESS + slack::TICK);
        let from = SimTime(now.0.saturating_sub(recent.as_nanos() as u64));
        let disturbances = &self.nodes.disturbances;
        let was_held_up =
            || disturbances.was_congested(from) || disturbances.was_disturbed(Who::Node(node), Excuses::Io, from, now);
        match self.nodes.clocks.error([node], SimTime(0), now) {
            ever if ever == ClockError::NONE || was_held_up() => ever,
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
