//! Formats calls and incidents as text.

use broker_core::types::{MemberId, NodeId, TopicId, TopicName, TopicPartition};
use reports::units::show_seconds;
use sim_events::describe::{Describer, Names, error_name};
use sim_events::history::{Environment, What};

use super::calls::{Call, Ending, Operation, Progress};
use crate::model::Model;

#[derive(Clone, Copy)]
pub struct Wording<'a>(pub(crate) &'a Model);

impl Wording<'_> {
    /// The name of a call's operation, such as `Produce` or `POST /charges`.
    pub fn operation(self, call: &Call) -> String {
        self.name_of(call.operation)
    }

    pub fn name_of(self, operation: Operation) -> String {
        match operation {
            Operation::Kafka(api) => format!("{api:?}"),
            Operation::Exchange(Some(label)) => self.0.external.handling.calls.text(label).to_owned(),
            Operation::Exchange(None) => "a request".to_owned(),
            Operation::Connect => "a connection request".to_owned(),
        }
    }

    /// A call's result, such as `ok`, `503` or `no response`.
    pub fn result(self, call: &Call) -> String {
        match call.ending {
            Ending::Succeeded if call.is_to_dependency() => "answered".to_owned(),
            Ending::Succeeded => "ok".to_owned(),
            Ending::Status(status) | Ending::ErrorStatus(status) => {
                self.0.external.handling.calls.text(status).to_owned()
            }
            Ending::Error(error) => error_name(error),
            Ending::Refused => "refused".to_owned(),
            Ending::OneWay => "response not awaited".to_owned(),
            Ending::Open | Ending::Abandoned => "no response".to_owned(),
            Ending::Broken => "connection lost".to_owned(),
        }
    }

    /// A call's result and, if the client got no response, how far the server got with the request.
    pub fn outcome(self, call: &Call) -> String {
        let waited = show_seconds(call.duration());
        let result = match call.ending {
            Ending::Open => self.result(call),
            Ending::Abandoned => format!("no response when it closed the connection after {waited}"),
            Ending::Broken if !call.duration().is_zero() => format!("connection lost after {waited}"),
            _ => return self.result(call),
        };
        match call.progress {
            Progress::Sent => result,
            Progress::Received => format!("{result}; {} did receive the request", self.node(call.server)),
            Progress::Responded => format!("{result}; {} did send a response", self.node(call.server)),
        }
    }

    /// Describes a call, as in `INSERT to postgres/1 at 5.120 s (error)`.
    pub fn call(self, call: &Call) -> String {
        let server = self.node(call.server);
        format!(
            "{} to {server} at {} ({})",
            self.operation(call),
            call.sent.time,
            self.outcome(call)
        )
    }

    /// Describes an environment event, as in `was killed` or `fault started: …`.
    pub fn event(self, event: &Environment) -> String {
        Describer(&self).what(&What::Environment(event.clone()))
    }

    /// Quotes a line of output, as in `billing/1 printed: …`.
    pub fn printed(self, node: NodeId, line: &str) -> String {
        if self.0.contract.is_service(node) {
            format!("{} printed: {line}", self.node(node))
        } else {
            format!("the command printed: {line}")
        }
    }
}

impl Names for Wording<'_> {
    fn node(&self, node: NodeId) -> String {
        let name = self.0.contract.names.get(&node);
        name.map_or("an unknown host", String::as_str).to_owned()
    }

    fn topic(&self, _: TopicId) -> Option<TopicName> {
        None
    }

    fn member(&self, _: &MemberId) -> Option<NodeId> {
        None
    }

    fn partition(&self, partition: TopicPartition) -> String {
        let known = self.0.find(partition);
        known.map_or_else(|| partition.to_string(), |known| known.label.to_string())
    }
}
