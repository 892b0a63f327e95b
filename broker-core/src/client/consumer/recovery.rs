//! How a classic member recovers from failed coordinator requests, in libraries that do more than look the coordinator
//! up again.

use core::time::Duration;

use crate::config::{Exchange, Failure, GroupProtocol, Library, Reaction, millis};
use crate::machine::Instant;

use super::membership::Membership;
use super::step::Step;

/// KafkaJS's `retry.retries`.
const COORDINATOR_RETRIES: u32 = 5;
/// sarama's `Metadata.Retry.Max`.
const HEARTBEAT_RETRIES: u32 = 3;
/// kafka-go's `JoinGroupBackoff`.
const JOIN_GROUP_BACKOFF: Duration = Duration::from_secs(5);

/// The failures since the coordinator last responded, and the progress of the library's reaction to them.
#[derive(Default)]
pub(super) struct Recovery {
    failures: u32,
    /// Whether the member has stopped committing, and will end its generation when its next heartbeat is due.
    is_rejoining: bool,
    /// Until when a rejoining member waits for its in-flight fetches, once its next heartbeat has come due.
    fetches_end: Option<Instant>,
    /// Until this time, the member neither looks up the coordinator nor sends it requests.
    paused_until: Instant,
    /// The value of `failures` when the application last received records.
    failures_at_poll: u32,
}

impl Recovery {
    #[inline]
    pub fn is_rejoining(&self) -> bool {
        self.is_rejoining
    }

    #[inline]
    pub fn paused_until(&self) -> Instant {
        self.paused_until
    }

    /// Whether the application has had records since the last failure.
    pub fn has_polled_since_failure(&self) -> bool {
        self.failures > 0 && self.failures == self.failures_at_poll
    }

    #[inline]
    pub fn records_taken(&mut self) {
        self.failures_at_poll = self.failures;
        self.fetches_end = self.fetches_end.map(|_| Instant(0));
    }

    #[inline]
    pub fn coordinator_responded(&mut self) {
        if !self.is_rejoining {
            (self.failures, self.failures_at_poll) = (0, 0);
        }
    }

    /// Applies the library's reaction to a failed group request. Returns whether the member keeps its coordinator, or
    /// `None` if the library behaves like the Java client.
    pub fn react(
        &mut self,
        step: &mut Step<'_>,
        membership: &mut Membership,
        exchange: Exchange,
        failure: Failure,
    ) -> Option<bool> {
        if step.config.group_protocol != GroupProtocol::Classic || !membership.is_active() {
            return None;
        }
        let exchange = if membership.has_joined() {
            exchange
        } else {
            Exchange::Join
        };
        let reaction = step.config.trial_client.on(exchange, failure)?;
        match reaction {
            Reaction::Ignore => return Some(true),
            Reaction::FindCoordinator => return Some(false),
            Reaction::FindCoordinatorUnlessWaiting => return Some(membership.awaits_heartbeat()),
            _ => self.failures += 1,
        }
        match reaction {
            Reaction::RetryThenRejoin if self.failures <= HEARTBEAT_RETRIES => return Some(true),
            Reaction::RejoinAfterFetch => {
                self.is_rejoining = true;
                self.fetches_end = Some(step.now + millis(step.config.fetch_max_wait_ms));
            }
            Reaction::RejoinIfRepeated if self.failures == 1 => {}
            Reaction::Rejoin | Reaction::RejoinIfRepeated | Reaction::RetryThenRejoin => {
                self.is_rejoining = true;
                step.wake_at(step.now);
            }
            Reaction::RetrySameCoordinator if self.failures <= COORDINATOR_RETRIES => {
                // Each retry waits for the fetches in flight. At the first retry, these are assumed to be half done.
                let fetch = millis(step.config.fetch_max_wait_ms) / if self.failures == 1 { 2 } else { 1 };
                self.paused_until = step.retry_at(self.failures - 1) + fetch;
                return Some(true);
            }
            // Further failures do not delay a restart that is already scheduled.
            _ if exchange == Exchange::Join && self.paused_until > step.now => self.failures = 0,
            _ => self.restart(step, membership),
        }
        Some(false)
    }

    /// Ends the generation of a rejoining member, once its next heartbeat is due.
    pub fn rejoin_when_due(&mut self, step: &mut Step<'_>, membership: &mut Membership) {
        match membership.heartbeat_at() {
            Some(due) if due > step.now && self.fetches_end.is_none() => return step.wake_at(due),
            Some(_) => {
                // kafka-go ends a generation only after its readers have returned from their fetches.
                let longest = step.now + millis(step.config.fetch_max_wait_ms);
                let fetches_end = *self.fetches_end.get_or_insert(longest);
                if step.config.trial_client == Library::KafkaGo && fetches_end > step.now {
                    return step.wake_at(fetches_end);
                }
                membership.lose(step, true);
            }
            None => {}
        }
        *self = Recovery::default();
        if step.config.trial_client == Library::KafkaJs {
            // KafkaJS waits for its fetches before it rejoins.
            self.paused_until = step.now + millis(step.config.fetch_max_wait_ms);
        }
    }

    fn restart(&mut self, step: &mut Step<'_>, membership: &mut Membership) {
        let paused_until = match step.config.trial_client {
            Library::KafkaGo => step.now + JOIN_GROUP_BACKOFF,
            _ => step.retry_at(self.failures - 1),
        };
        membership.lose(step, false);
        *self = Recovery {
            paused_until,
            ..Recovery::default()
        };
    }
}
