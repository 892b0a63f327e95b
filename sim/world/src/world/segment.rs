//! The world's view of a TCP connection between two real programs. The bytes themselves stay in the gateway.

use std::sync::Arc;

use broker_core::machine::CloseReason;
use broker_core::protocol::ApiKey;
use serde::{Deserialize, Serialize};

/// A direction of a connection.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Direction {
    /// From the end that connected.
    ToServer = 0,
    /// From the end that accepted.
    ToClient = 1,
}

/// An action of a program on a connection.
#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub enum StreamEvent {
    /// A `client` begins to connect to a `port` of another, the `server`.
    Connecting { client: usize, server: usize, port: u16 },
    /// The reply to [`StreamCommand::Syn`].
    Answered { is_accepted: bool },
    /// The first `size` bytes of a request or a reply are sent. `label` is the request's label, or the reply's status.
    Began {
        direction: Direction,
        size: u32,
        label: Option<String>,
    },
    /// Any other payload is sent.
    Sent(Direction, Payload),
    /// The first `size` bytes of a request between two real Kafka nodes are sent. `api` is `None` if `broker-core` does
    /// not know it.
    #[serde(skip)]
    KafkaRequest { api: Option<ApiKey>, size: u32 },
    /// The first `size` bytes of a reply are sent on a connection with overlapping requests, with its request's `label`
    /// and its `status`.
    Replied {
        size: u32,
        label: Option<String>,
        status: Option<String>,
    },
}

/// What one end of a connection sends.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub enum Payload {
    /// This many bytes.
    Bytes(u32),
    /// The end of the sender's stream.
    Fin,
    Reset,
}

/// A command to the gateway about a connection.
#[derive(Clone, Copy, Debug)]
pub enum StreamCommand {
    /// Offer the connection to the server.
    Syn,
    /// Tell the client that the connection is established.
    SynAck,
    /// Deliver the payload to the receiver.
    Deliver(Direction, Payload),
    /// Tell both ends that the connection is broken.
    Break(CloseReason),
    /// Take the connection away from the server, and respond to the next request with this HTTP status.
    Reject(u16),
}

/// A payload in flight.
#[derive(Clone, Debug)]
pub(super) struct Segment {
    pub direction: Direction,
    pub payload: Payload,
    /// Whether this segment starts a request or a reply.
    pub is_first: bool,
    /// The API of the Kafka request or response that this segment starts.
    pub api: Option<ApiKey>,
    /// The label of the request that this segment belongs or replies to.
    pub label: Option<Arc<str>>,
    pub status: Option<Arc<str>>,
    /// The status with which a fault rejects the HTTP request that this segment starts.
    pub rejection: Option<u16>,
}

/// A connection that one of its programs may still use.
pub(super) struct Stream {
    /// The gateway's id for the connection.
    pub id: u64,
    pub port: u16,
    pub is_established: bool,
    /// The API of the latest request, between real Kafka nodes.
    pub api: Option<ApiKey>,
    /// The label of the latest request.
    pub label: Option<Arc<str>>,
    /// Whether the sender of each direction has closed its side.
    pub is_closed: [bool; 2],
    /// How many of the two ends have received a FIN.
    pub fins: u8,
}
