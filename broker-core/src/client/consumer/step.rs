//! One step of the group session: the state that it may access, and the actions that it returns.

use alloc::boxed::Box;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::backoff::Backoff;
use crate::client::metadata::Metadata;
use crate::config::{Behaviour, ConsumerConfig, Quirks};
use crate::machine::{Instant, earliest};
use crate::protocol::{HeartbeatRequest, Request};
use crate::random::Random;
use crate::trace::Event;
use crate::types::{GroupInstanceId, MemberId, NodeId};

use super::ConsumerNotice;
use super::assignment::Assignment;

/// The consumer state that the session borrows for one step, and the step's results.
pub(super) struct Step<'a> {
    pub now: Instant,
    pub config: &'a ConsumerConfig,
    pub quirks: &'a Quirks,
    pub metadata: &'a Metadata,
    pub assigned: &'a mut Assignment,
    pub backoff: &'a Backoff,
    pub rng: &'a mut Random,
    /// Whether the application is inside a poll call.
    pub is_polling: bool,
    /// Whether work is due that can only happen inside a poll.
    pub needs_poll: bool,
    /// The actions to perform before the session's next step, in order.
    pub actions: Vec<Action>,
    /// The next deadline of the consumer's own timers.
    pub wake: Option<Instant>,
}

/// An action that the session asks the consumer to perform.
pub(super) enum Action {
    /// Send a request to the coordinator, if it is ready.
    Send(GroupRequestKind),
    /// Abandon the requests in flight to this former coordinator.
    Abandon(NodeId),
    UpdateMetadata,
    /// Like `UpdateMetadata`, but without backoff.
    RefreshMetadata,
    /// Update the set of topics whose metadata is tracked.
    WatchTopics,
    Notify(ConsumerNotice),
    Trace(Event),
}

/// A request that the session wants to send to its coordinator. It counts as sent only once the actual request has been
/// built.
pub(super) enum GroupRequestKind {
    Join,
    /// Carries the assignments if this member is the group leader.
    Sync(Vec<(MemberId, Bytes)>),
    Heartbeat {
        request: HeartbeatRequest,
        token: u64,
    },
    ConsumerHeartbeat,
    Commit,
    /// Carries the request, since the membership may be gone when it is sent. `None` for a static classic member.
    Leave(Option<Box<Request>>),
}

impl Step<'_> {
    pub fn push(&mut self, action: Action) {
        self.actions.push(action);
    }

    pub fn send(&mut self, kind: GroupRequestKind) {
        self.push(Action::Send(kind));
    }

    /// Asks for the request to be sent if it is due, and otherwise schedules a wake-up.
    pub fn send_at(&mut self, due: Instant, kind: GroupRequestKind) {
        if due > self.now {
            self.wake_at(due);
        } else {
            self.send(kind);
        }
    }

    /// Whether work that Kafka does on the application's thread may run now. If not, sets `needs_poll`.
    pub fn claim_poll(&mut self) -> bool {
        let may_act = self.is_polling || self.config.trial_client.has(Behaviour::BackgroundRebalances);
        self.needs_poll |= !may_act;
        may_act
    }

    #[inline]
    pub fn wake_at(&mut self, at: Instant) {
        self.wake = earliest([self.wake, Some(at)]);
    }

    /// The time of the next retry, with random jitter, after `failures` earlier failures.
    pub fn retry_at(&mut self, failures: u32) -> Instant {
        self.now + self.backoff.after(failures, self.rng)
    }

    pub fn instance(&self) -> Option<GroupInstanceId> {
        self.config.group_instance_id.as_deref().map(GroupInstanceId::from)
    }
}
