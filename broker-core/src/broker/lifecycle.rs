//! A broker's lifecycle with the controller: registration, heartbeats, and permission to shut down (KIP-631; Kafka
//! `BrokerLifecycleManager`).

use core::time::Duration;

use crate::broker::Identity;
use crate::config::millis;
use crate::controller::image::BrokerImage;
use crate::machine::{Channel, Context, HaltReason, Instant, RequestId, earliest};
use crate::protocol::{BrokerHeartbeatRequest, BrokerRegistrationRequest, ErrorCode, Response};
use crate::types::{BrokerEpoch, DirectoryId, Listener, Listeners, NodeId, Offset, RackId};

/// The heartbeat interval until the broker is first unfenced.
const STARTING_INTERVAL: Duration = Duration::from_millis(10);

/// The delay after the first heartbeat that requests a controlled shutdown. It is short, as the leaders may have moved
/// by then.
const LEAVING_INTERVAL: Duration = Duration::from_millis(50);

/// The delay before resending a request that reached no controller (Kafka `NodeToControllerChannelManagerImpl`).
const RECONNECT_BACKOFF: Duration = Duration::from_millis(50);

/// Registration and heartbeats of one run of a broker.
///
/// A request that is due is retried for up to one heartbeat interval. After that interval, or after a response, the
/// broker waits for one more interval before the next request.
pub(super) struct Lifecycle {
    id: NodeId,
    incarnation: u64,
    directory: DirectoryId,
    interval: Duration,
    request_timeout: Duration,
    listeners: Listeners,
    rack: Option<RackId>,
    previous_broker_epoch: Option<BrokerEpoch>,
    register_by: Instant,
    broker_epoch: Option<BrokerEpoch>,
    /// Whether the broker has been unfenced since it started.
    has_started: bool,
    shutdown: ControlledShutdown,
    /// The presumed active controller, kept until a request to it fails.
    controller: Option<NodeId>,
    /// The deadline for retrying the request that is currently due.
    due_until: Option<Instant>,
    in_flight: Option<(RequestId, Instant)>,
    next_at: Instant,
}

/// The progress of a controlled shutdown (Kafka `PENDING_CONTROLLED_SHUTDOWN`).
#[derive(Clone, Copy, PartialEq, Eq)]
enum ControlledShutdown {
    NotRequested,
    /// The broker's heartbeats request a shutdown.
    Requested,
    /// The controller has seen the request, and is moving the broker's leaderships away.
    Pending,
    /// The controller has allowed the broker to shut down.
    Granted,
}

/// The listeners that a broker registers (`advertised.listeners`). Controller listeners are left out, as controllers
/// are found by other means.
fn advertised(listeners: &Listeners) -> Listeners {
    let of_broker = listeners.0.iter().filter(|(listener, _)| *listener == Listener::Broker);
    Listeners(of_broker.copied().collect())
}

impl Lifecycle {
    pub fn new(now: Instant, identity: &Identity, previous_broker_epoch: Option<BrokerEpoch>) -> Lifecycle {
        let config = &identity.config;
        Lifecycle {
            id: identity.id,
            incarnation: identity.incarnation,
            directory: identity.directories.logs,
            listeners: advertised(&identity.listeners),
            rack: config.broker_rack.as_deref().map(RackId::from),
            interval: millis(config.broker_heartbeat_interval_ms),
            request_timeout: millis(
                config
                    .broker_heartbeat_interval_ms
                    .min(config.controller_socket_timeout_ms),
            ),
            previous_broker_epoch,
            register_by: now + millis(config.initial_broker_registration_timeout_ms),
            due_until: None,
            broker_epoch: None,
            has_started: false,
            shutdown: ControlledShutdown::NotRequested,
            controller: None,
            in_flight: None,
            next_at: Instant::default(),
        }
    }

    pub fn id(&self) -> NodeId {
        self.id
    }

    /// Whether a committed registration was made by this run of the process, rather than before a restart.
    pub fn is_of_this_run(&self, registered: &BrokerImage) -> bool {
        registered.incarnation == self.incarnation
    }

    /// `None` until the broker has registered.
    #[inline]
    pub fn broker_epoch(&self) -> Option<BrokerEpoch> {
        self.broker_epoch
    }

    /// Sends a registration or heartbeat if one is due. `applied` is the end offset of the metadata that this broker
    /// has applied.
    #[inline]
    pub fn drive(&mut self, ctx: &mut Context<'_>, leader: Option<NodeId>, applied: Offset) -> Result<(), HaltReason> {
        let now = ctx.now;
        if self.broker_epoch.is_none() && self.register_by <= now {
            return Err(HaltReason::RegistrationTimeout);
        }
        if let Some((_, give_up_at)) = self.in_flight {
            let Some(controller) = self.controller.filter(|_| give_up_at <= now) else {
                return Ok(());
            };
            ctx.out.disconnect(Channel::Heartbeat, controller);
            self.retry(now);
        }
        if self.due_until.take_if(|until| *until <= now).is_some() {
            self.next_at = now + self.interval;
        }
        if self.next_at <= now {
            self.due_until.get_or_insert(now + self.interval);
            self.controller = self.controller.or(leader);
            match self.controller {
                Some(controller) => self.send(ctx, controller, applied),
                None => self.next_at = now + RECONNECT_BACKOFF,
            }
        }
        Ok(())
    }

    /// Schedules another attempt after a request reached no controller.
    #[cold]
    fn retry(&mut self, now: Instant) {
        (self.controller, self.in_flight) = (None, None);
        self.next_at = now + RECONNECT_BACKOFF;
    }

    #[cold]
    fn send(&mut self, ctx: &mut Context<'_>, controller: NodeId, applied: Offset) {
        let request = match self.broker_epoch {
            None => BrokerRegistrationRequest {
                broker: self.id,
                incarnation: self.incarnation,
                directory: self.directory,
                listeners: self.listeners.clone(),
                previous_broker_epoch: self.previous_broker_epoch,
                rack: self.rack.clone(),
            }
            .into(),
            Some(broker_epoch) => BrokerHeartbeatRequest {
                broker: self.id,
                broker_epoch,
                current_metadata_offset: applied,
                want_fence: false,
                want_shut_down: self.shutdown != ControlledShutdown::NotRequested,
            }
            .into(),
        };
        let id = ctx.request(Channel::Heartbeat, controller, request);
        self.in_flight = Some((id, ctx.now + self.request_timeout));
    }

    /// Starts asking the controller for permission to shut down. Returns false if the broker has never been unfenced,
    /// and so has no leaderships to move.
    pub fn begin_controlled_shutdown(&mut self, ctx: &mut Context<'_>) -> bool {
        if !self.has_started {
            return false;
        }
        self.shutdown = ControlledShutdown::Requested;
        // Ignore any pending response: its heartbeat did not request the shutdown.
        (self.in_flight, self.due_until) = (None, None);
        self.next_at = ctx.now;
        true
    }

    /// Whether the controller has moved the broker's leaderships away, and all brokers know of it.
    pub fn may_shut_down(&self) -> bool {
        self.shutdown == ControlledShutdown::Granted
    }

    pub fn on_response(&mut self, ctx: &mut Context<'_>, id: RequestId, response: &Response) {
        if self.in_flight.take_if(|(sent, _)| *sent == id).is_none() {
            return;
        }
        let error = match response {
            Response::BrokerRegistration(body) => body.error,
            Response::BrokerHeartbeat(body) => body.error,
            _ => ErrorCode::None,
        };
        if error == ErrorCode::NotController {
            return self.retry(ctx.now);
        }
        (self.due_until, self.next_at) = (None, ctx.now + self.interval);
        match response {
            Response::BrokerRegistration(body) if body.error.is_ok() => {
                self.broker_epoch = Some(body.broker_epoch);
                self.next_at = ctx.now;
            }
            Response::BrokerHeartbeat(body) if body.error.is_ok() => {
                self.has_started |= !body.is_fenced;
                if !self.has_started {
                    self.next_at = ctx.now + STARTING_INTERVAL;
                }
                if body.should_shut_down {
                    self.shutdown = ControlledShutdown::Granted;
                } else if self.shutdown == ControlledShutdown::Requested {
                    self.shutdown = ControlledShutdown::Pending;
                    self.next_at = ctx.now + LEAVING_INTERVAL;
                }
            }
            _ => {}
        }
    }

    pub fn on_disconnected(&mut self, ctx: &mut Context<'_>, peer: NodeId) {
        if self.controller == Some(peer) && self.in_flight.is_some() {
            self.retry(ctx.now);
        }
    }

    #[inline]
    pub fn deadline(&self) -> Option<Instant> {
        let next = match self.in_flight {
            Some((_, give_up_at)) => Some(give_up_at),
            None => earliest([Some(self.next_at), self.due_until]),
        };
        earliest([next, self.broker_epoch.is_none().then_some(self.register_by)])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::{Now, Outbox};
    use crate::random::Random;

    fn ms(ms: u64) -> Instant {
        Instant::default() + Duration::from_millis(ms)
    }

    fn at<R>(millis: u64, call: impl FnOnce(&mut Context<'_>) -> R) -> R {
        let (mut rng, mut out) = (Random::new(1, "node"), Outbox::default());
        call(&mut Context::new(Now::at(ms(millis)), &mut rng, &mut out))
    }

    fn lifecycle(broker_epoch: Option<BrokerEpoch>) -> Lifecycle {
        Lifecycle {
            rack: None,
            id: NodeId(1),
            incarnation: 1,
            directory: DirectoryId::FIRST,
            interval: Duration::from_secs(2),
            request_timeout: Duration::from_secs(2),
            listeners: Listeners::default(),
            previous_broker_epoch: None,
            register_by: ms(60_000),
            broker_epoch,
            has_started: true,
            shutdown: ControlledShutdown::NotRequested,
            controller: None,
            due_until: None,
            in_flight: None,
            next_at: Instant::default(),
        }
    }

    fn drive(lifecycle: &mut Lifecycle, millis: u64, leader: u32) -> Result<(), HaltReason> {
        at(millis, |ctx| lifecycle.drive(ctx, Some(NodeId(leader)), Offset(7)))
    }

    /// Heartbeats may be rare enough for their connection to be closed as idle. Waiting another whole interval would
    /// then let the session expire.
    #[test]
    fn a_heartbeat_whose_connection_ended_is_sent_again_at_once() {
        let mut lifecycle = lifecycle(Some(BrokerEpoch(5)));
        drive(&mut lifecycle, 0, 2).unwrap();
        assert_eq!(lifecycle.deadline(), Some(ms(2_000)), "a heartbeat is on its way");
        at(10, |ctx| lifecycle.on_disconnected(ctx, NodeId(2)));
        assert_eq!(lifecycle.deadline(), Some(ms(60)));
        drive(&mut lifecycle, 60, 2).unwrap();
        assert!(lifecycle.in_flight.is_some());
    }

    #[test]
    fn a_silent_controller_costs_two_intervals() {
        let mut lifecycle = lifecycle(Some(BrokerEpoch(5)));
        drive(&mut lifecycle, 0, 2).unwrap();
        drive(&mut lifecycle, 1_000, 3).unwrap();
        assert_eq!(lifecycle.controller, Some(NodeId(2)), "the request is still in flight");
        drive(&mut lifecycle, 2_000, 3).unwrap();
        assert_eq!((lifecycle.in_flight, lifecycle.deadline()), (None, Some(ms(4_000))));
        drive(&mut lifecycle, 4_000, 3).unwrap();
        assert_eq!(lifecycle.controller, Some(NodeId(3)));
    }

    #[test]
    fn only_an_unregistered_broker_gives_up() {
        assert_eq!(drive(&mut lifecycle(None), 59_999, 2), Ok(()));
        assert_eq!(
            drive(&mut lifecycle(None), 60_000, 2),
            Err(HaltReason::RegistrationTimeout)
        );
        assert_eq!(drive(&mut lifecycle(Some(BrokerEpoch(5))), 60_000, 2), Ok(()));
    }
}
