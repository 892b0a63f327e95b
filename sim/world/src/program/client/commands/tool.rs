//! The interface of Kafka's command-line tools, as sequences of requests.

use broker_core::protocol::{ErrorCode, Request, Response};
use broker_core::sorted::SortedMap;
use broker_core::types::{NodeId, Timestamp, TopicPartition};
use sim_events::describe::error_name;

/// The partitions that a command applies to, with their leaders.
pub(crate) type Leaders = SortedMap<TopicPartition, Option<NodeId>>;

/// A command-line tool, which has one request in flight at a time.
pub(crate) trait Tool: Send {
    /// Begins an attempt, with the metadata that `broker` has returned.
    fn begin(&mut self, broker: NodeId, leaders: Leaders) -> Step;

    /// Handles the response to the latest request.
    fn on_response(&mut self, now: Timestamp, response: &Response) -> Step;
}

/// What a tool does next.
pub(crate) enum Step {
    /// Send a read-only request.
    Read(NodeId, Request),
    /// Send the request that makes the change.
    Write(NodeId, Request),
    /// Start another attempt.
    Retry,
    End(Outcome),
}

/// How a command ended, with the reason unless it succeeded.
pub(crate) enum Outcome {
    Done,
    Partial(String),
    NoEffect(String),
    /// The last attempt changed nothing, but an earlier one may have.
    Unknown(String),
}

impl Step {
    pub(super) fn no_effect(reason: impl Into<String>) -> Step {
        Step::End(Outcome::NoEffect(reason.into()))
    }

    pub(super) fn after_error(error: ErrorCode) -> Step {
        if error.is_retriable() {
            Step::Retry
        } else {
            Step::no_effect(format!("Kafka refused it with {}", error_name(error)))
        }
    }
}
