//! The results of the HTTP requests in a scenario's `[[requests]]`.

use core::fmt;
use core::hash::{Hash, Hasher};
use core::time::Duration;

use serde::{Deserialize, Serialize};

/// Whether a request took effect, as far as its sender can tell.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RequestOutcome {
    /// The service accepted the request, so its effects must happen.
    Accepted,
    /// The request got a 4xx response, or could not connect.
    Refused,
    /// The request may or may not have taken effect, as after a timeout or a 5xx response.
    #[default]
    Unknown,
}

/// The result of a finished request.
///
/// A response may contain secret tokens, so `body` and `location` are left out of recordings and digests.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct RequestResult {
    /// The name of the request's entry in the scenario.
    pub name: String,
    /// The value of `${id}` in this request.
    pub number: u64,
    /// Whether the request must have taken effect.
    pub outcome: RequestOutcome,
    /// The response's HTTP status.
    pub status: Option<u16>,
    /// The error, if there was no response.
    pub error: Option<String>,
    /// The latency, measured from the time at which the request was due to be sent.
    pub latency: Duration,
    /// The values captured from the response, by name.
    pub captured: Vec<(String, String)>,
    /// The start of the response's body. Kept only for a trial's first requests.
    #[serde(skip)]
    pub body: String,
    /// The response's `Location` header. Kept only for a trial's first requests.
    #[serde(skip)]
    pub location: Option<String>,
}

impl Hash for RequestResult {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (&self.name, self.number, self.status, &self.captured).hash(state);
    }
}

impl fmt::Display for RequestResult {
    /// For example, `request 7 (checkout) got status 201`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "request {} ({}) ", self.number, self.name)?;
        match self.status {
            Some(status) => write!(f, "got status {status}"),
            None => write!(f, "failed: {}", self.error.as_deref().unwrap_or("no response")),
        }
    }
}

/// A line of JSON printed by the process that sends the requests.
#[derive(Debug, Serialize, Deserialize)]
pub enum LoadReport {
    /// The one-off requests have succeeded, and the load begins.
    Ready,
    /// A request has ended.
    Ended {
        /// The parts of the result that may be stored.
        result: Box<RequestResult>,
        /// The value of [`RequestResult::body`], which `result` does not serialize.
        body: String,
        /// The value of [`RequestResult::location`], which `result` does not serialize.
        location: Option<String>,
    },
}
