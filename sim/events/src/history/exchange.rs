//! The traffic between real programs, without its contents.

use std::sync::Arc;

use super::Link;

/// An event on a connection between two real programs.
///
/// An exchange consists of everything that a client sends until the server's next reply, and that reply.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Exchange {
    pub link: Link,
    /// The server's port.
    pub port: u16,
    /// The kind of request, such as `POST /charges` or `COMMIT`, if the protocol is known. It contains no data values.
    pub label: Option<Arc<str>>,
    /// The status in the reply, such as `500` or `error`.
    pub status: Option<Arc<str>>,
    pub step: ExchangeStep,
}

impl Exchange {
    /// A step without a label or a status.
    pub fn new(link: Link, port: u16, step: ExchangeStep) -> Exchange {
        Exchange {
            link,
            port,
            label: None,
            status: None,
            step,
        }
    }

    /// Whether the status reports a failure. A 404 does not count, since it is a normal response to a lookup.
    pub fn is_error(&self) -> bool {
        let status = self.status.as_deref().unwrap_or_default();
        status
            .parse::<u16>()
            .map_or(status == "error", |code| code >= 400 && code != 404)
    }
}

/// The events on a connection between two programs. Each is recorded for the end that performs or observes it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ExchangeStep {
    /// The client learns that the connection is established.
    Connected,
    /// The client learns that the connection was refused, or that the attempt timed out.
    Refused,
    /// The client sends the first bytes of a request.
    Requested,
    /// The server receives the first bytes of the request.
    Received,
    /// The server sends the first bytes of its reply.
    Responded,
    /// The client receives the first bytes of the reply.
    Returned,
    /// Either end closes the connection.
    Closed,
    /// Either end learns that a fault, or the death of the other end, has broken the connection.
    Reset,
}
