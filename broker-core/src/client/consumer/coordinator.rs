//! Discovery of the group coordinator, and rediscovery after it is lost (Kafka `AbstractCoordinator`).

use crate::machine::Instant;
use crate::types::NodeId;

use super::step::Step;

/// The state of coordinator discovery.
#[derive(Default)]
pub(super) struct Coordinator {
    state: State,
    /// The earliest time for the next lookup.
    retry_at: Instant,
    /// The number of consecutive failed lookups.
    failures: u32,
}

#[derive(Clone, Copy, PartialEq, Eq, Default)]
enum State {
    #[default]
    Unknown,
    /// A FindCoordinator request is in flight.
    LookingUp,
    Known(NodeId),
}

impl Coordinator {
    #[inline]
    pub fn node(&self) -> Option<NodeId> {
        match self.state {
            State::Known(node) => Some(node),
            State::Unknown | State::LookingUp => None,
        }
    }

    /// When the next lookup may start. `None` while the coordinator is known or being looked up.
    pub fn lookup_at(&self) -> Option<Instant> {
        (self.state == State::Unknown).then_some(self.retry_at)
    }

    pub fn begin_lookup(&mut self) {
        self.state = State::LookingUp;
    }

    pub fn end_lookup(&mut self, step: &mut Step<'_>, found: Option<NodeId>) {
        self.state = found.map_or(State::Unknown, State::Known);
        // Back off after a successful lookup too, in case that broker at once denies being the coordinator.
        self.failures = if found.is_some() { 0 } else { self.failures + 1 };
        self.retry_at = step.retry_at(self.failures.saturating_sub(1));
    }

    pub fn forget(&mut self) {
        self.state = State::Unknown;
    }
}
