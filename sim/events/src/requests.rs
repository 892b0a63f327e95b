//! What became of the HTTP requests of a scenario's `[[requests]]`.

use core::fmt;
use core::hash::{Hash, Hasher};
use core::time::Duration;

use serde::{Deserialize, Serialize};

/// What the sender of a request knows about its effects.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RequestOutcome {
    /// The service owes them.
    Accepted,
    /// It got a 4xx, or no connection.
    Refused,
    /// It may have taken effect, as after a timeout or a 5xx.
    #[default]
    Unknown,
}

/// A request that has ended.
///
/// A response may hold tokens, so `body` and `location` are in neither recordings nor digests.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct RequestResult {
    /// The name of its entry in the scenario.
    pub name: String,
    /// Its `${id}`.
    pub number: u64,
    /// Whether it is owed its effects.
    pub outcome: RequestOutcome,
    /// The status of its response.
    pub status: Option<u16>,
    /// Why it has no response.
    pub error: Option<String>,
    /// Counted from when it was due.
    pub latency: Duration,
    /// The values that a load has taken from the response, by name.
    pub captured: Vec<(String, String)>,
    /// The start of the response's body, for a trial's first requests.
    #[serde(skip)]
    pub body: String,
    /// The `Location` header of those responses.
    #[serde(skip)]
    pub location: Option<String>,
}

impl Hash for RequestResult {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (&self.name, self.number, self.status, &self.captured).hash(state);
    }
}

impl fmt::Display for RequestResult {
    /// `request 7 (checkout) got status 201`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "request {} ({}) ", self.number, self.name)?;
        match self.status {
            Some(status) => write!(f, "got status {status}"),
            None => write!(f, "failed: {}", self.error.as_deref().unwrap_or("no response")),
        }
    }
}

/// A line of JSON that the process of the load prints.
#[derive(Debug, Serialize, Deserialize)]
pub enum LoadReport {
    /// The one-off requests have succeeded, and the load begins.
    Ready,
    /// A request has ended.
    Ended {
        /// All of it that may be stored.
        result: Box<RequestResult>,
        /// For [`RequestResult::body`].
        body: String,
        /// For [`RequestResult::location`].
        location: Option<String>,
    },
}
