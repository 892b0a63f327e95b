//! Which broker coordinates the group, and how it is found again when it was lost (Kafka `AbstractCoordinator`).

use crate::machine::Instant;
use crate::types::NodeId;

use super::step::Step;

/// What is known of the coordinator.
#[derive(Default)]
pub(super) struct Coordinator {
    state: State,
    /// Nobody is asked before.
    retry_at: Instant,
    /// Fruitless answers in a row.
    failures: u32,
}

#[derive(Clone, Copy, PartialEq, Eq, Default)]
enum State {
    #[default]
    Unknown,
    /// Somebody is asked who it is.
    Sought,
    Known(NodeId),
}

impl Coordinator {
    #[inline]
    pub fn node(&self) -> Option<NodeId> {
        match self.state {
            State::Known(node) => Some(node),
            State::Unknown | State::Sought => None,
        }
    }

    /// When it may be looked up; never while it is known or sought.
    pub fn lookup_at(&self) -> Option<Instant> {
        (self.state == State::Unknown).then_some(self.retry_at)
    }

    pub fn begin_lookup(&mut self) {
        self.state = State::Sought;
    }

    pub fn end_lookup(&mut self, step: &mut Step<'_>, found: Option<NodeId>) {
        self.state = found.map_or(State::Unknown, State::Known);
        // A coordinator that denies being one at once is asked after with a pause, too.
        self.failures = if found.is_some() { 0 } else { self.failures + 1 };
        self.retry_at = step.retry_at(self.failures.saturating_sub(1));
    }

    pub fn forget(&mut self) {
        self.state = State::Unknown;
    }
}
