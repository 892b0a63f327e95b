//! What the world knows of a TCP connection between two real programs. The bytes stay in the gateway.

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

/// What programs do on a connection.
#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub enum StreamEvent {
    /// A `client` begins to connect to a `port` of another, the `server`.
    Connecting { client: usize, server: usize, port: u16 },
    /// The reply to [`StreamOrder::Syn`].
    Answered { is_accepted: bool },
    /// The first `size` bytes of a request or a reply are sent, with the `label` or the status that they state.
    Began {
        direction: Direction,
        size: u32,
        label: Option<String>,
    },
    /// Anything else is sent.
    Sent(Direction, Payload),
    /// The first `size` bytes of a request between two real Kafka nodes are sent, with its `api` if the core has it.
    #[serde(skip)]
    KafkaRequest { api: Option<ApiKey>, size: u32 },
    /// The first `size` bytes of a reply are sent where exchanges overlap, with its request's `label` and its `status`.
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
    /// The end of its stream.
    Fin,
    /// A reset.
    Reset,
}

/// What the gateway has to do to a connection.
#[derive(Clone, Copy, Debug)]
pub enum StreamOrder {
    /// Offer it to the server.
    Syn,
    /// Tell the client that it is established.
    SynAck,
    /// Hand the receiver what was sent.
    Deliver(Direction, Payload),
    /// Tell both ends that it is gone.
    Break(CloseReason),
    /// Take it from the server, and answer the request that arrives next with this HTTP status.
    Reject(u16),
}

/// A payload on its way.
#[derive(Clone, Debug)]
pub(super) struct Segment {
    pub direction: Direction,
    pub payload: Payload,
    /// Whether a request or a reply begins with it.
    pub is_first: bool,
    /// The API of the Kafka request or response that begins with it.
    pub api: Option<ApiKey>,
    /// The label of its exchange's request.
    pub label: Option<Arc<str>>,
    pub status: Option<Arc<str>>,
    /// The status with which a fault answers the HTTP request that begins with it.
    pub rejection: Option<u16>,
}

/// A connection that one of its programs may still use.
pub(super) struct Stream {
    /// The gateway's number for it.
    pub id: u64,
    pub port: u16,
    pub is_established: bool,
    /// The API of the latest request, between real Kafka nodes.
    pub api: Option<ApiKey>,
    /// The label of the latest request.
    pub label: Option<Arc<str>>,
    /// Whether the sender of each direction has closed it.
    pub is_closed: [bool; 2],
    /// How many of the two ends have received a FIN.
    pub fins: u8,
}
