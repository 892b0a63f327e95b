//! A broker to fetch from. At most one fetch is in flight, and the fetch session cannot change meanwhile: only
//! [`Idle`] can change it.

use crate::config::{ConsumerConfig, wire_millis};
use crate::fetch_session::FetchSession;
use crate::protocol::{FetchPartition, FetchRequest};
use crate::types::{RackId, TopicPartition};

/// The fetch state for one broker.
#[derive(Default)]
pub(super) struct Source {
    session: FetchSession,
    state: State,
    /// Whether the session may include partitions that are no longer assigned.
    may_have_unassigned: bool,
}

#[derive(Clone, Copy, Default)]
enum State {
    #[default]
    Idle,
    Fetching,
}

/// A broker with no fetch in flight.
pub(in super::super) struct Idle<'a>(&'a mut Source);

impl Source {
    /// A handle for changing the session or starting a fetch. `None` while a fetch is in flight.
    #[inline]
    pub fn idle(&mut self) -> Option<Idle<'_>> {
        match self.state {
            State::Idle => Some(Idle(self)),
            State::Fetching => None,
        }
    }

    /// Marks the fetch as finished, and returns the session so that it can process the response.
    pub fn ended(&mut self) -> &mut FetchSession {
        self.state = State::Idle;
        &mut self.session
    }

    /// Records that partitions were unassigned, possibly including some of this broker's.
    pub fn flag_unassigned(&mut self) {
        self.may_have_unassigned = true;
    }
}

impl Idle<'_> {
    /// Adds or updates a partition for the next fetch.
    pub(super) fn set(&mut self, partition: FetchPartition) {
        self.0.session.set(partition);
    }

    /// Removes a partition from the next fetch.
    pub(super) fn forget(&mut self, partition: TopicPartition) {
        self.0.session.forget(partition);
    }

    /// Removes unassigned partitions from the session, if there may be any.
    pub(super) fn drop_unassigned(&mut self, is_fetched: impl FnMut(TopicPartition) -> bool) {
        if core::mem::take(&mut self.0.may_have_unassigned) {
            self.0.session.retain(is_fetched);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.session.is_empty()
    }

    /// Builds the next fetch request, and marks it as in flight.
    pub fn fetch(self, config: &ConsumerConfig) -> FetchRequest {
        self.0.state = State::Fetching;
        let contents = self.0.session.next_fetch();
        FetchRequest {
            replica: None,
            metadata: contents.metadata,
            max_wait_ms: wire_millis(config.fetch_max_wait_ms),
            min_bytes: config.fetch_min_bytes,
            max_bytes: config.fetch_max_bytes,
            isolation: config.isolation_level,
            partitions: contents.partitions,
            forgotten: contents.forgotten,
            rack: config
                .client_rack
                .as_deref()
                .filter(|rack| !rack.is_empty())
                .map(RackId::from),
        }
    }
}
