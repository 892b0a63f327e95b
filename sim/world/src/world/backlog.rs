//! Events buffered for the observer.
//!
//! An observer only looks: nothing that it does changes the trial. It is shown what happened in batches, so that the
//! code of the checks is in the processor's cache when it is needed, and that of the world and the brokers stays there in
//! between.

use std::ops::Range;

use broker_core::machine::RequestId;
use broker_core::protocol::{Request, Response};
use broker_core::sorted::SortedSet;
use broker_core::trace::Event;
use broker_core::types::{NodeId, Offset, TopicPartition};
use sim_events::history::{At, Entry, Link, Neglect, Observer, SimTime, Traffic, Uid, What};

/// A short trial fits in the processor's cache, and a large batch would evict it. The state of a long one evicts the code
/// instead, which each batch has to load again. So the size doubles after this many full batches.
const BATCHES_PER_SIZE: usize = 32;
const FIRST_BATCH_SIZE: usize = 1_024;
const MAX_BATCH_SIZE: usize = 16_384;

/// An observer, and what it has yet to see, in order.
pub(super) struct Backlog<'a> {
    /// A trait object, so that the world's code is generated once, in this crate, rather than in every crate that runs one.
    observer: &'a mut dyn Observer,
    /// The observer catches up when this many events are waiting.
    batch_size: usize,
    full_batches: usize,
    unseen: Vec<Seen>,
    /// The lines of the history among that. They come in runs, which are moved in one piece.
    entries: Vec<Entry>,
    /// The connections that have offset commits among that.
    committing: SortedSet<usize>,
    pub(super) wants_stored: bool,
    /// The history is derived from traffic, which therefore never overtakes a fact.
    pub(super) is_from_wire: bool,
}

/// One call of an [`Observer`].
enum Seen {
    Fact(At, NodeId, Event),
    /// The next so many of [`Backlog::entries`].
    Entries(usize),
    Commit(At, Link, RequestId, Commit),
    NotDurable(At, NodeId, TopicPartition, Range<Offset>),
    Neglected(At, NodeId, NodeId, Neglect),
    Overdue(Uid, SimTime),
    Stored(At, NodeId, u64, u64),
    Congested(At, NodeId, SimTime),
}

/// The traffic of an offset commit, with a copy of its message.
enum Commit {
    Asked(Box<Request>),
    Received,
    Answered(Box<Response>),
    Returned(Box<Response>),
}

impl Commit {
    fn traffic(&self, id: RequestId) -> Traffic<'_> {
        match self {
            Commit::Asked(request) => Traffic::Asked(id, request),
            Commit::Received => Traffic::Received(id),
            Commit::Answered(response) => Traffic::Answered(id, response),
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
            unseen: Vec::with_capacity(FIRST_BATCH_SIZE),
            entries: Vec::with_capacity(FIRST_BATCH_SIZE),
            committing: SortedSet::new(),
        }
    }

    #[inline(always)]
    pub(super) fn fact(&mut self, at: At, node: NodeId, event: Event) {
        self.add(Seen::Fact(at, node, event));
    }

    /// Takes all of these lines.
    #[inline]
    pub(super) fn entries(&mut self, entries: &mut Vec<Entry>) {
        // Also routine traffic is judged by what is wrong at its time.
        let is_urgent = entries.iter().any(|entry| matches!(entry.what, What::Environment(_)));
        self.unseen.push(Seen::Entries(entries.len()));
        self.entries.append(entries);
        if is_urgent || self.unseen.len() + self.entries.len() >= self.batch_size {
            self.catch_up();
        }
    }

    pub(super) fn not_durable(&mut self, at: At, node: NodeId, partition: TopicPartition, offsets: Range<Offset>) {
        self.add(Seen::NotDurable(at, node, partition, offsets));
    }

    pub(super) fn neglected(&mut self, at: At, node: NodeId, client: NodeId, how: Neglect) {
        self.add(Seen::Neglected(at, node, client, how));
    }

    pub(super) fn overdue(&mut self, uid: Uid, due: SimTime) {
        self.add(Seen::Overdue(uid, due));
    }

    pub(super) fn stored(&mut self, at: At, node: NodeId, bytes: u64, segments: u64) {
        self.add(Seen::Stored(at, node, bytes, segments));
    }

    pub(super) fn congested(&mut self, at: At, node: NodeId, until: SimTime) {
        self.add(Seen::Congested(at, node, until));
    }

    /// Messages go on to their receivers, and so they are seen at once. Offset commits are copied instead: they are not routine,
    /// and so frequent that catching up for each would leave nothing to buffer. A connection's traffic stays in order.
    #[inline]
    pub(super) fn traffic(&mut self, at: At, link: Link, traffic: Traffic<'_>) {
        let is_committing = !self.committing.is_empty() && self.committing.contains(&link.number);
        let (id, commit) = match traffic {
            _ if self.is_from_wire => return self.caught_up().traffic(at, link, traffic),
            Traffic::Asked(id, body @ Request::OffsetCommit(_)) => (id, Commit::Asked(body.clone().into())),
            Traffic::Received(id) if is_committing => (id, Commit::Received),
            Traffic::Answered(id, body @ Response::OffsetCommit(_)) => (id, Commit::Answered(body.clone().into())),
            Traffic::Returned(id, body @ Response::OffsetCommit(_)) => (id, Commit::Returned(body.clone().into())),
            _ => {
                if is_committing || !self.unseen.is_empty() && !traffic.is_routine() {
                    self.catch_up();
                }
                return self.observer.traffic(at, link, traffic);
            }
        };
        self.committing.insert(link.number);
        self.add(Seen::Commit(at, link, id, commit));
    }

    /// The observer, once it has seen everything so far.
    pub(super) fn caught_up(&mut self) -> &mut dyn Observer {
        self.catch_up();
        self.observer
    }

    /// See [`Observer::memory`]. It can end the trial, so it must not depend on how far the observer lags.
    pub(super) fn memory(&mut self) -> Option<u64> {
        self.caught_up().memory()
    }

    /// Shows the observer what is left.
    pub(super) fn finish(mut self) {
        self.catch_up();
    }

    #[inline(always)]
    fn add(&mut self, seen: Seen) {
        self.unseen.push(seen);
        if self.unseen.len() >= self.batch_size {
            self.catch_up();
        }
    }

    #[inline(never)]
    fn catch_up(&mut self) {
        if self.unseen.len() + self.entries.len() >= self.batch_size {
            self.full_batches += 1;
            if self.full_batches.is_multiple_of(BATCHES_PER_SIZE) {
                self.batch_size = MAX_BATCH_SIZE.min(2 * self.batch_size);
            }
        }
        let (observer, mut entries) = (&mut *self.observer, self.entries.iter());
        for seen in &self.unseen {
            match *seen {
                Seen::Fact(at, node, ref event) => observer.fact(at, node, event),
                Seen::Entries(count) => entries.by_ref().take(count).for_each(|entry| observer.entry(entry)),
                Seen::Commit(at, link, id, ref commit) => observer.traffic(at, link, commit.traffic(id)),
                Seen::NotDurable(at, node, partition, ref offsets) => {
                    observer.not_durable(at, node, partition, offsets.clone())
                }
                Seen::Neglected(at, node, client, how) => observer.neglected(at, node, client, how),
                Seen::Overdue(uid, due) => observer.overdue(uid, due),
                Seen::Stored(at, node, bytes, segments) => observer.stored(at, node, bytes, segments),
                Seen::Congested(at, node, until) => observer.node_congested(at, node, until),
            }
        }
        self.unseen.clear();
        self.entries.clear();
        self.committing.clear();
    }
}

#[cfg(test)]
mod tests {
    use broker_core::protocol::{ErrorCode, OffsetCommitRequest};
    use broker_core::types::GroupEpoch;

    use super::*;

    /// Notes the connection and the kind of all traffic.
    struct Kinds(Vec<(usize, &'static str)>);

    impl Observer for Kinds {
        fn fact(&mut self, _: At, _: NodeId, _: &Event) {}

        fn entry(&mut self, _: &Entry) {}

        fn traffic(&mut self, _: At, link: Link, traffic: Traffic<'_>) {
            let kind = match traffic {
                Traffic::Asked(..) => "asked",
                Traffic::Received(_) => "received",
                Traffic::Answered(..) => "answered",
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
        let mut seen = Kinds(Vec::new());
        let mut backlog = Backlog::new(&mut seen, false);
        for (number, traffic) in [
            (0, Traffic::Asked(id, &request)),
            (0, Traffic::Received(id)),
            (0, Traffic::Answered(id, &response)),
            (0, Traffic::Returned(id, &response)),
            (1, Traffic::Received(id)),
            (0, Traffic::Abandoned),
        ] {
            let (client, server) = (NodeId(1), NodeId(2));
            backlog.traffic(At::default(), Link { number, client, server }, traffic);
        }
        let of_commit = ["asked", "received", "answered", "returned", "ended"].map(|kind| (0, kind));
        assert_eq!(seen.0, [&[(1, "received")], &of_commit[..]].concat());
    }
}
