//! The interface between the pure state machines and their host.
//!
//! A [`Machine`] is driven by a host: a simulated world, or a process with sockets and files. The host calls
//! [`Machine::handle`] with one input and the node's current time, then drains the outputs with [`Machine::poll`] and
//! performs them **in that order**: a response that follows a disk write may be sent only after the write has been
//! handed to the file. When [`Machine::deadline`] passes, the host delivers [`Input::Wake`]. Reading the deadline has
//! no side effects.

use core::fmt;
use core::time::Duration;

mod outbox;

#[cfg(test)]
pub(crate) use outbox::Peers;
pub use outbox::{Context, Outbox};

use crate::disk::{DiskError, DiskOp, DiskReply, FileName, OpId};
use crate::protocol::{Request, Response};
use crate::trace::Event;
pub use crate::types::ConnectionId;
use crate::types::{ClientId, Endpoint, Listener, NodeId, Timestamp, TopicPartition};

/// A point in time on one node's monotonic clock, in nanoseconds since an arbitrary per-node origin. It never runs
/// backwards or jumps, so timeouts, sessions and backoffs use it (Kafka's `Time.hiResClockMs`). For dates, use
/// [`Now::wall`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Instant(pub u64);

impl Instant {
    /// An instant that is never reached.
    pub(crate) const NEVER: Instant = Instant(u64::MAX);

    /// The time passed since `earlier`; zero if `earlier` is later.
    pub fn since(self, earlier: Instant) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

impl core::ops::Add<Duration> for Instant {
    type Output = Instant;

    /// Saturates at [`Instant::NEVER`], so that "never" timeouts of `u64::MAX` milliseconds are safe.
    #[inline]
    fn add(self, rhs: Duration) -> Instant {
        let nanos = u64::try_from(rhs.as_nanos()).unwrap_or(u64::MAX);
        Instant(self.0.saturating_add(nanos))
    }
}

/// A reading of a node's two clocks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Now {
    /// The monotonic clock, used for all waits and deadlines.
    pub monotonic: Instant,
    /// The wall clock, which may be wrong, drift, and jump in either direction. Used for timestamps that are stored, or
    /// compared with stored ones (Kafka's `Time.milliseconds`).
    pub wall: Timestamp,
}

#[cfg(test)]
impl Now {
    /// For tests: `monotonic`, with a wall clock that runs at the same rate from another origin, so that using the
    /// wrong clock is noticed.
    pub(crate) fn at(monotonic: Instant) -> Now {
        let wall = Timestamp(1_700_000_000_000 + (monotonic.0 / 1_000_000) as i64);
        Now { monotonic, wall }
    }
}

/// The earliest of the deadlines that are set.
#[inline(always)]
pub(crate) fn earliest<const N: usize>(deadlines: [Option<Instant>; N]) -> Option<Instant> {
    let mut first = Instant::NEVER.0;
    for deadline in &deadlines {
        first = first.min(deadline.unwrap_or(Instant::NEVER).0);
    }
    (first < Instant::NEVER.0).then_some(Instant(first))
}

impl fmt::Debug for Instant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:09}s", self.0 / 1_000_000_000, self.0 % 1_000_000_000)
    }
}

/// Identifies a request among all that its sender has sent since it started.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub struct RequestId(pub u64);

/// The purpose of a connection. Each purpose has its own connections, as it has its own `NetworkClient` in Kafka, so
/// that no request waits behind one of another kind.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub enum Channel {
    /// A client's requests.
    Client,
    /// A consumer's requests to its group coordinator, which fetches must not delay (in Kafka a separate node, with the
    /// id `Integer.MAX_VALUE - node`). kafka-go's producer also sends its Metadata requests here.
    Coordinator,
    /// Requests between the nodes of the metadata quorum, and from observers to them.
    Raft,
    /// A follower's fetches: each of its fetchers has a connection of its own (`num.replica.fetchers`).
    Fetcher(u32),
    /// A broker's registration and heartbeats.
    Heartbeat,
    /// A leader's proposals of in-sync replicas.
    AlterPartition,
    /// Requests that a broker forwards to the controller, or sends to it on behalf of clients.
    Forwarding,
    /// A transaction coordinator's markers.
    TxnMarkers,
    /// A leader's requests to add partitions to transactions, or to verify them.
    AddPartitionsToTxn,
    /// A broker's requests about the stored state of share groups.
    ShareState,
    /// A leader's dead letters for share groups.
    DeadLetters,
}

impl Channel {
    /// The peer's listener that connections of this channel go to.
    pub fn listener(self) -> Listener {
        match self {
            Channel::Client
            | Channel::Coordinator
            | Channel::Fetcher(_)
            | Channel::TxnMarkers
            | Channel::AddPartitionsToTxn
            | Channel::ShareState
            | Channel::DeadLetters => Listener::Broker,
            Channel::Raft | Channel::Heartbeat | Channel::AlterPartition | Channel::Forwarding => Listener::Controller,
        }
    }
}

/// Why a connection is gone.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub enum CloseReason {
    /// The other end closed it, or its process ended.
    Peer,
    /// Nobody listens at the other end.
    Refused,
    /// The connection broke, and what was sent never arrived.
    Lost,
}

/// Where to send the response to a request. The machine returns it to the host unchanged.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub struct ReplyTo {
    /// The node that sent the request.
    pub node: NodeId,
    pub connection: ConnectionId,
    /// The id that the sender gave the request.
    pub id: RequestId,
}

/// An input from the host to a machine.
#[derive(Clone, Debug, Hash)]
pub enum Input {
    /// A connection that the machine opened is established, and the requests queued on it are on their way.
    Connected { connection: ConnectionId },
    /// A peer has opened a connection. Precedes all other inputs of that connection.
    Opened {
        connection: ConnectionId,
        /// The peer's address.
        peer: Endpoint,
        /// Which of the machine's listeners accepted it.
        listener: Listener,
        /// The peer's `client.id`, which the host takes from the header of the first request.
        client_id: Option<ClientId>,
    },
    /// A request from a peer.
    Request { reply_to: ReplyTo, body: Request },
    /// A peer's response to request `id` of this machine.
    Response {
        connection: ConnectionId,
        id: RequestId,
        body: Response,
    },
    /// A request that expects no response has been fully written to its connection's buffers, so the machine may forget
    /// it. Not reported for requests that get a response.
    Sent { connection: ConnectionId, id: RequestId },
    /// A connection was closed, or could not be established. No more responses arrive on an outbound connection, and
    /// none are awaited on an inbound one. The host may omit this for a connection that the machine closed itself.
    Closed {
        connection: ConnectionId,
        reason: CloseReason,
    },
    /// A disk operation completed. Failures are always reported, and [`DiskOp`] says which operations also report
    /// success.
    Disk {
        op: OpId,
        /// The file that was operated on. `None` for a listing.
        file: Option<FileName>,
        result: Result<DiskReply, DiskError>,
    },
    /// The deadline has passed.
    Wake,
    /// A request to shut down gracefully, like SIGTERM. A broker or controller emits [`Output::Halt`] when it is done.
    /// Clients ignore it, since their programs close them.
    Stop,
    /// The peer of a connection has authenticated. Precedes the requests made as this user.
    LoggedIn {
        connection: ConnectionId,
        user: alloc::string::String,
    },
}

/// An action that a machine asks its host to perform.
#[derive(Clone, Debug)]
pub enum Output {
    /// Open a connection to a peer. [`Input::Connected`] or [`Input::Closed`] follows. Requests may be queued on the
    /// connection at once, and are sent when it is established.
    Open {
        connection: ConnectionId,
        to: NodeId,
        /// The peer's address. If it is unknown (`None`), the host refuses the connection.
        endpoint: Option<Endpoint>,
        /// The `client.id` for the headers of the machine's requests.
        client_id: Option<ClientId>,
    },
    /// Close a connection. Requests already sent may still arrive, but no response comes back.
    Close {
        connection: ConnectionId,
    },
    /// Send a request. It ends with [`Input::Response`], with [`Input::Sent`] if it expects no response, or with
    /// [`Input::Closed`].
    Request {
        connection: ConnectionId,
        id: RequestId,
        body: Request,
    },
    Response {
        to: ReplyTo,
        body: Response,
    },
    Disk {
        /// The id under which [`Input::Disk`] reports the result.
        op: OpId,
        what: DiskOp,
    },
    /// An event for checks and reports.
    Trace(Event),
    /// Start or stop accepting connections on [`Listener::Broker`]. By default they are accepted.
    Listen {
        is_open: bool,
    },
    /// The machine cannot go on; the host stops it as if the process had exited.
    Halt {
        reason: HaltReason,
    },
}

/// Why a node must stop.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub enum HaltReason {
    /// The disk failed, and with it the only log directory (Kafka `LogManager.handleLogDirFailure`). Without that
    /// directory a node cannot serve clients, replicate, vote, or fetch metadata.
    LogDirOffline(DiskError),
    /// The disk returned corrupt batches. The next start keeps the data before them, under a new log directory id, so
    /// the broker counts as out of sync for all partitions and replicates the rest.
    DamagedLog(TopicPartition),
    /// A file that cannot be rebuilt from elsewhere is damaged.
    CorruptState(alloc::string::String),
    /// Another process registered under this broker's id.
    DuplicateBrokerId,
    /// The broker could not register within `initial.broker.registration.timeout.ms`.
    RegistrationTimeout,
    /// A graceful shutdown, requested by [`Input::Stop`], is complete.
    Stopped,
}

/// A pure state machine with time, input and randomness as arguments.
pub trait Machine {
    /// Handles one input at time `now`. Drain [`Machine::poll`] afterwards.
    fn handle(&mut self, now: Now, input: Input);

    /// The next output, in causal order.
    fn poll(&mut self) -> Option<Output>;

    /// When, by the monotonic clock, the machine next wants [`Input::Wake`]; `None` while it waits for nothing but input.
    fn deadline(&self) -> Option<Instant>;
}
