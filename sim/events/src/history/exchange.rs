//! What real programs say to each other, without its contents.

use std::sync::Arc;

use super::Link;

/// A step on a connection between two programs.
///
/// An exchange is what a client sends until the server next replies, and that reply.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Exchange {
    /// The connection and its ends.
    pub link: Link,
    /// The server's port.
    pub port: u16,
    /// The kind of the request, such as `POST /charges` or `COMMIT`, if its protocol is known. It holds no values.
    pub label: Option<Arc<str>>,
    /// The outcome that a reply states, such as `500` or `error`.
    pub status: Option<Arc<str>>,
    /// What happened.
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

    /// Whether the status reports a failure. A 404 does not: it is the usual answer to a look-up.
    pub fn is_error(&self) -> bool {
        let status = self.status.as_deref().unwrap_or_default();
        status
            .parse::<u16>()
            .map_or(status == "error", |code| code >= 400 && code != 404)
    }
}

/// What happens on a connection between two programs. The entry's process is the subject of each sentence.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ExchangeStep {
    /// The client learns that the connection is established.
    Connected,
    /// The client learns that it was refused, or that the attempt timed out.
    Refused,
    /// The client sends the first bytes of a request.
    Requested,
    /// The server receives them.
    Received,
    /// The server sends the first bytes of its reply.
    Responded,
    /// The client receives them.
    Returned,
    /// Either end closes the connection.
    Closed,
    /// Either end learns that a fault, or the death of the other end, has broken the connection.
    Reset,
}
