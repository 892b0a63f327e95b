//! The context in which a group handles an input, and the timers of all groups.

use super::{GroupRecord, Topics};
use crate::config::{BrokerConfig, Quirks};
use crate::machine::{Context, Instant, ReplyTo};
use crate::protocol::Response;
use crate::sorted::{SortedMap, SortedSet};
use crate::trace::Event;
use crate::types::{ClientId, GroupId, MemberId};
use alloc::vec::Vec;
use core::time::Duration;

/// The result of handling an input: records to append, and responses to send once these and all earlier records are
/// committed.
#[derive(Default, Debug)]
pub struct Decision {
    /// Appended as one batch, and replayed at once.
    pub records: Vec<GroupRecord>,
    /// Events to emit once the records are in the log. They are dropped if the append fails.
    pub events: Vec<Event>,
    /// To be sent once the records are committed.
    pub replies: Vec<(ReplyTo, Response)>,
}

/// The context in which one group handles one input: what the group may read, and the decision that it builds.
pub(super) struct Step<'a, 'c> {
    pub(super) ctx: &'a mut Context<'c>,
    pub(super) topics: &'a dyn Topics,
    pub(super) config: &'a BrokerConfig,
    pub(super) quirks: Quirks,
    pub(super) timers: &'a mut Timers,
    pub(super) group: GroupId,
    /// The `client.id` of the request being handled.
    pub(super) client: Option<&'a ClientId>,
    pub(super) decision: Decision,
}

impl Step<'_, '_> {
    pub(super) fn reply(&mut self, to: ReplyTo, response: impl Into<Response>) {
        self.decision.replies.push((to, response.into()));
    }

    pub(super) fn record(&mut self, record: GroupRecord) {
        self.decision.records.push(record);
    }

    /// Emits an event now.
    pub(super) fn trace(&mut self, event: Event) {
        self.ctx.out.trace(event);
    }

    /// Emits an event once the records are in the log.
    pub(super) fn trace_when_written(&mut self, event: Event) {
        self.decision.events.push(event);
    }

    /// Restarts a timer of the group.
    pub(super) fn start(&mut self, timer: Timer, after: Duration) {
        self.timers.start(&self.group, timer, self.ctx.now + after);
    }

    /// Starts a timer of the group, unless it is already running.
    pub(super) fn ensure(&mut self, timer: Timer, after: Duration) {
        self.timers.ensure(&self.group, timer, self.ctx.now + after);
    }

    pub(super) fn is_running(&self, timer: Timer) -> bool {
        self.timers.at.contains_key(&(self.group.clone(), timer))
    }

    pub(super) fn stop(&mut self, timer: Timer) {
        self.timers.stop(&self.group, timer);
    }
}

/// The timers of a group.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Timer {
    /// A member's session timeout.
    Session(MemberId),
    /// The deadline for a classic member to join with the id that it was given.
    Pending(MemberId),
    /// The end of the join phase of a classic rebalance.
    Join,
    /// The deadline for classic members to send SyncGroup.
    Sync,
    /// The deadline for a consumer group member to revoke partitions.
    Revocation(MemberId),
    /// The deadline for a classic member of a consumer group to rejoin.
    MemberJoin(MemberId),
    /// The deadline for a classic member of a consumer group to send SyncGroup.
    MemberSync(MemberId),
    /// Starts a rebalance in a group that was just downgraded to the classic protocol.
    Downgraded,
    /// Resolves the subscription patterns of a consumer group.
    Patterns,
    /// The end of the interval during which a consumer group gets no new target assignment.
    AssignmentInterval,
}

/// The running timers of all groups.
#[derive(Default)]
pub(super) struct Timers {
    at: SortedMap<(GroupId, Timer), Instant>,
    /// The entries of `at`, ordered by deadline.
    due: SortedSet<(Instant, GroupId, Timer)>,
}

impl Timers {
    pub(super) fn start(&mut self, group: &GroupId, timer: Timer, at: Instant) {
        self.stop(group, timer.clone());
        self.due.insert((at, group.clone(), timer.clone()));
        self.at.insert((group.clone(), timer), at);
    }

    /// Starts a timer, unless it is already running.
    pub(super) fn ensure(&mut self, group: &GroupId, timer: Timer, at: Instant) {
        if !self.at.contains_key(&(group.clone(), timer.clone())) {
            self.start(group, timer, at);
        }
    }

    pub(super) fn stop(&mut self, group: &GroupId, timer: Timer) {
        let key = (group.clone(), timer);
        if let Some(at) = self.at.remove(&key) {
            self.due.remove(&(at, key.0, key.1));
        }
    }

    pub(super) fn next(&self) -> Option<Instant> {
        self.due.first().map(|(at, _, _)| *at)
    }

    /// Removes and returns the earliest timer that has expired by `now`.
    pub(super) fn expire(&mut self, now: Instant) -> Option<(GroupId, Timer)> {
        self.due.first().filter(|(at, _, _)| *at <= now)?;
        let (_, group, timer) = self.due.pop_first()?;
        self.at.remove(&(group.clone(), timer.clone()));
        Some((group, timer))
    }
}
