//! Obtaining a producer id, and bumping its epoch.

use crate::backoff::Backoff;
use crate::machine::{Context, Instant};
use crate::protocol::InitProducerIdRequest;
use crate::types::ProducerEpoch;

use super::sequence::ProducerIdentity;

/// The producer id state of a non-transactional producer (Kafka's `TransactionManager`). Any broker can assign the id.
/// Since no other producer has it, the epoch is bumped locally, without a request (`bumpIdempotentProducerEpoch`).
pub(super) struct Identity {
    current: Option<ProducerIdentity>,
    /// Whether an InitProducerId request is needed or in flight.
    needs_id: bool,
    is_in_flight: bool,
    retry_at: Instant,
    attempts: u32,
    backoff: Backoff,
}

impl Identity {
    pub fn new(backoff: Backoff) -> Identity {
        Identity {
            current: None,
            needs_id: false,
            is_in_flight: false,
            retry_at: Instant(0),
            attempts: 0,
            backoff,
        }
    }

    /// Requests a producer id if there is none.
    #[inline]
    pub fn ensure_id(&mut self) {
        self.needs_id |= self.current.is_none();
    }

    /// Bumps the epoch. If the epochs are exhausted, returns `None` and requests a new id.
    pub fn next_epoch(&mut self) -> Option<ProducerIdentity> {
        let current = self.current?;
        match current.epoch.0.checked_add(1) {
            None => self.reset(),
            Some(epoch) => {
                let epoch = ProducerEpoch(epoch);
                self.current = Some(ProducerIdentity { epoch, ..current });
            }
        }
        self.current
    }

    /// Drops the producer id and requests a new one.
    fn reset(&mut self) {
        self.current = None;
        self.needs_id = true;
    }

    /// When the next InitProducerId request is due, if one is needed.
    #[inline]
    pub fn due(&self) -> Option<Instant> {
        (self.needs_id && !self.is_in_flight).then_some(self.retry_at)
    }

    /// Builds the InitProducerId request, and marks it as in flight.
    pub fn request(&mut self) -> InitProducerIdRequest {
        self.is_in_flight = true;
        InitProducerIdRequest::default()
    }

    /// Schedules a retry after a failed request.
    pub fn failed(&mut self, cx: &mut Context<'_>) {
        self.is_in_flight = false;
        self.retry_at = cx.now + self.backoff.after(self.attempts, cx.rng);
        self.attempts = self.attempts.saturating_add(1);
    }

    /// Stores the id and epoch from a successful response.
    pub fn on_assigned(&mut self, identity: ProducerIdentity) {
        self.attempts = 0;
        self.retry_at = Instant(0);
        self.is_in_flight = false;
        self.needs_id = false;
        self.current = Some(identity);
    }
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use super::*;
    use crate::types::ProducerId;

    #[test]
    fn epochs_go_on_by_themselves_until_the_last_one() {
        let pause = Duration::from_millis(100);
        let mut identity = Identity::new(Backoff {
            initial: pause,
            max: pause,
        });
        assert_eq!(identity.next_epoch(), None, "there is no id yet");
        let of = |epoch| ProducerIdentity {
            id: ProducerId(7),
            epoch: ProducerEpoch(epoch),
        };
        identity.on_assigned(of(i16::MAX - 1));
        assert_eq!(identity.next_epoch(), Some(of(i16::MAX)));
        assert_eq!(identity.due(), None, "nobody is asked");
        assert_eq!(identity.next_epoch(), None);
        assert!(identity.due().is_some(), "a new id is asked for");
    }
}
