//! Events buffered for the observer.
//!
//! An observer cannot affect the trial, so events can reach it in batches. The checks and the simulation then run in
//! long turns, so that the code of each stays in the CPU cache during its turn.

use std::ops::Range;

use broker_core::machine::RequestId;
use broker_core::protocol::{Request, Response};
use broker_core::sorted::SortedSet;
use broker_core::trace::Event;
use broker_core::types::{NodeId, Offset, TopicPartition};
use sim_events::history::{At, Entry, Link, Observer, ResponseAnomaly, SimTime, Traffic, Uid, What};

/// The batch size doubles after this many full batches. A short trial fits in the CPU cache, and a large batch would
/// evict it. In a long trial, the trial's own data evicts the checks' code, so larger batches mean fewer reloads.
const BATCHES_PER_SIZE: usize = 32;
const FIRST_BATCH_SIZE: usize = 1_024;
const MAX_BATCH_SIZE: usize = 16_384;

/// An observer, and the ordered queue of calls that it has not received yet.
pub(super) struct Backlog<'a> {
    /// A trait object, so that the world's code is generated once, in this crate, rather than in every crate that runs one.
    observer: &'a mut dyn Observer,
    /// The observer catches up when this many events are waiting.
    batch_size: usize,
    full_batches: usize,
    pending: Vec<ObserverCall>,
    /// The buffered history entries. They arrive in runs, each of which is moved in at once.
    entries: Vec<Entry>,
    /// The connections that have offset commit traffic in the buffer.
    committing: SortedSet<usize>,
    pub(super) wants_stored: bool,
    /// Whether the history is derived from wire traffic. If so, traffic must never overtake a buffered event.
    pub(super) is_from_wire: bool,
}

/// One buffered call of an [`Observer`].
enum ObserverCall {
    Event(At, NodeId, Event),
    /// This many consecutive items of [`Backlog::entries`].
    Entries(usize),
    Commit(At, Link, RequestId, Commit),
    NotDurable(At, NodeId, TopicPartition, Range<Offset>),
    ResponseAnomaly(At, NodeId, NodeId, ResponseAnomaly),
    Overdue(Uid, SimTime),
    Stored(At, NodeId, u64, u64),
    Congested(At, NodeId, SimTime),
}

/// The traffic of an offset commit, with a copy of its message.
enum Commit {
    Requested(Box<Request>),
    Received,
    Responded(Box<Response>),
    Returned(Box<Response>),
}

impl Commit {
    fn traffic(&self, id: RequestId) -> Traffic<'_> {
        match self {
            Commit::Requested(request) => Traffic::Requested(id, request),
            Commit::Received => Traffic::Received(id),
            Commit::Responded(response) => Traffic::Responded(id, response),
            Commit::Returned(response) => Traffic::Returned(id, response),
        }
    }
}

impl<'a> Backlog<'a> {
    pub(super) fn new(observer: &'a mut dyn Observer, is_from_wire: bool) -> Backlog<'a> {
        Backlog {
            batch_size: FIRST_BATCH_SIZE,
            full_batches: 0,
            is_from_wire,
            wants_stored: observer.wants_stored(),
            observer,
            pending: Vec::with_capacity(FIRST_BATCH_SIZE),
            entries: Vec::with_capacity(FIRST_BATCH_SIZE),
            committing: SortedSet::new(),
        }
    }

    #[inline(always)]
    pub(super) fn event(&mut self, at: At, node: NodeId, event: Event) {
        self.add(ObserverCall::Event(at, node, event));
    }

    /// Moves all of `entries` into the buffer.
    #[inline]
    pub(super) fn entries(&mut self, entries: &mut Vec<Entry>) {
        // Deliver fault entries at once. Produce and Fetch traffic bypasses the buffer, and the checks must already
        // know which faults are active when they judge it.
        let is_urgent = entries.iter().any(|entry| matches!(entry.what, What::Environment(_)));
        self.pending.push(ObserverCall::Entries(entries.len()));
        self.entries.append(entries);
        if is_urgent || self.pending.len() + self.entries.len() >= self.batch_size {
            self.catch_up();
        }
    }

    pub(super) fn not_durable(&mut self, at: At, node: NodeId, partition: TopicPartition, offsets: Range<Offset>) {
        self.add(ObserverCall::NotDurable(at, node, partition, offsets));
    }

    pub(super) fn response_anomaly(&mut self, at: At, node: NodeId, client: NodeId, how: ResponseAnomaly) {
        self.add(ObserverCall::ResponseAnomaly(at, node, client, how));
    }

    pub(super) fn overdue(&mut self, uid: Uid, due: SimTime) {
        self.add(ObserverCall::Overdue(uid, due));
    }

    pub(super) fn stored(&mut self, at: At, node: NodeId, bytes: u64, segments: u64) {
        self.add(ObserverCall::Stored(at, node, bytes, segments));
    }

    pub(super) fn congested(&mut self, at: At, node: NodeId, until: SimTime) {
        self.add(ObserverCall::Congested(at, node, until));
    }

    /// Reports traffic immediately, because buffering would need a copy of the message. Offset commits are copied and
    /// buffered instead: they may not overtake buffered events as [routine](Traffic::is_routine) traffic may, and are
    /// so frequent that flushing for each would defeat the buffer. Each connection's traffic stays in order.
    #[inline]
    pub(super) fn traffic(&mut self, at: At, link: Link, traffic: Traffic<'_>) {
        let is_committing = !self.committing.is_empty() && self.committing.contains(&link.number);
        let (id, commit) = match traffic {
            _ if self.is_from_wire => return self.caught_up().traffic(at, link, traffic),
            Traffic::Requested(id, body @ Request::OffsetCommit(_)) => (id, Commit::Requested(body.clone().into())),
            Traffic::Received(id) if is_committing => (id, Commit::Received),
            Traffic::Responded(id, body @ Response::OffsetCommit(_)) => (id, Commit::Responded(body.clone().into())),
            Traffic::Returned(id, body @ Response::OffsetCommit(_)) => (id, Commit::Returned(body.clone().into())),
            _ => {
                if is_committing || !self.pending.is_empty() && !traffic.is_routine() {
                    self.catch_up();
                }
                return self.observer.traffic(at, link, traffic);
            }
        };
        self.committing.insert(link.number);
        self.add(ObserverCall::Commit(at, link, id, commit));
    }

    /// Flushes the buffer, and returns the observer.
    pub(super) fn caught_up(&mut self) -> &mut dyn Observer {
        self.catch_up();
        self.observer
    }

    /// See [`Observer::memory`]. The result can end the trial, so it must not depend on how much is buffered.
    pub(super) fn memory(&mut self) -> Option<u64> {
        self.caught_up().memory()
    }

    /// Flushes the remaining events to the observer.
    pub(super) fn finish(mut self) {
        self.catch_up();
    }

    #[inline(always)]
    fn add(&mut self, call: ObserverCall) {
        self.pending.push(call);
        if self.pending.len() >= self.batch_size {
            self.catch_up();
        }
    }

    #[inline(never)]
    fn catch_up(&mut self) {
        if self.pending.len() + self.entries.len() >= self.batch_size {
            self.full_batches += 1;
            if self.full_batches.is_multiple_of(BATCHES_PER_SIZE) {
                self.batch_size = MAX_BATCH_SIZE.min(2 * self.batch_size);
            }
        }
        let (observer, mut entries) = (&mut *self.observer, self.entries.iter());
        for call in &self.pending {
            match *call {
                ObserverCall::Event(at, node, ref event) => observer.event(at, node, event),
                ObserverCall::Entries(count) => entries.by_ref().take(count).for_each(|entry| observer.entry(entry)),
                ObserverCall::Commit(at, link, id, ref commit) => observer.traffic(at, link, commit.traffic(id)),
                ObserverCall::NotDurable(at, node, partition, ref offsets) => {
                    observer.not_durable(at, node, partition, offsets.clone())
                }
                ObserverCall::ResponseAnomaly(at, node, client, how) => {
                    observer.response_anomaly(at, node, client, how)
                }
                ObserverCall::Overdue(uid, due) => observer.overdue(uid, due),
                ObserverCall::Stored(at, node, bytes, segments) => observer.stored(at, node, bytes, segments),
                ObserverCall::Congested(at, node, until) => observer.node_congested(at, node, until),
            }
        }
        self.pending.clear();
        self.entries.clear();
        self.committing.clear();
    }
}

#[cfg(test)]
mod tests {
    use broker_core::protocol::{ErrorCode, OffsetCommitRequest};
    use broker_core::types::GroupEpoch;

    use super::*;

    /// Records the connection and the kind of all traffic.
    struct Kinds(Vec<(usize, &'static str)>);

    impl Observer for Kinds {
        fn event(&mut self, _: At, _: NodeId, _: &Event) {}

        fn entry(&mut self, _: &Entry) {}

        fn traffic(&mut self, _: At, link: Link, traffic: Traffic<'_>) {
            let kind = match traffic {
                Traffic::Requested(..) => "asked",
                Traffic::Received(_) => "received",
                Traffic::Responded(..) => "answered",
                Traffic::Returned(..) => "returned",
                _ => "ended",
            };
            self.0.push((link.number, kind));
        }
    }

    #[test]
    fn commits_are_buffered_and_only_other_connections_overtake_them() {
        let request = Request::from(OffsetCommitRequest {
            group: "billing".into(),
            generation_id_or_member_epoch: GroupEpoch::NONE,
            member: None,
            instance: None,
            partitions: Vec::new(),
            is_classic_only: false,
        });
        let (id, response) = (RequestId(1), request.error_response(ErrorCode::NotCoordinator));
        let mut call = Kinds(Vec::new());
        let mut backlog = Backlog::new(&mut call, false);
        for (number, traffic) in [
            (0, Traffic::Requested(id, &request)),
            (0, Traffic::Received(id)),
            (0, Traffic::Responded(id, &response)),
            (0, Traffic::Returned(id, &response)),
            (1, Traffic::Received(id)),
            (0, Traffic::Abandoned),
        ] {
            let (client, server) = (NodeId(1), NodeId(2));
            backlog.traffic(At::default(), Link { number, client, server }, traffic);
        }
        let of_commit = ["asked", "received", "answered", "returned", "ended"].map(|kind| (0, kind));
        assert_eq!(call.0, [&[(1, "received")], &of_commit[..]].concat());
    }
}
