//! The messages of one API between two nodes.

use broker_core::protocol::ApiKey;

use super::{Disposition, Ends, Filter, Node, PassingMessage, Primitives};
use crate::toml_file::keys::{Key, Type, optional};

/// Selects the requests or the responses of one API between two targets.
#[derive(Clone, PartialEq, Debug)]
pub struct Messages {
    /// Sender and receiver.
    pub ends: Ends,
    pub api: ApiKey,
    /// Whether to select responses instead of requests.
    pub response: bool,
}

/// The `api` key of `hold` and `drop`.
pub(super) const API: Key = optional(
    "api",
    Type::Api,
    "the API by Kafka's name: `Fetch`, `Produce`, `AlterPartition`, `Heartbeat`, …",
);

impl Messages {
    /// The selection as an inline TOML table.
    pub(super) fn write(&self) -> String {
        let Messages { ends, api, response } = self;
        format!("{{ {}, api = \"{api:?}\", response = {response} }}", ends.write())
    }

    /// Resolves the targets to the nodes that they currently denote.
    pub(super) fn resolve(&self, world: &dyn Primitives) -> MessageMatcher {
        MessageMatcher {
            pairs: world.pairs(&self.ends.from, &self.ends.to),
            api: self.api,
            response: self.response,
        }
    }
}

/// [`Messages`] with its targets resolved to nodes.
pub(super) struct MessageMatcher {
    /// Pairs of sender and receiver.
    pairs: Vec<(Node, Node)>,
    api: ApiKey,
    response: bool,
}

impl MessageMatcher {
    /// A filter that catches only the first matching message, and so affects one connection.
    pub(super) fn first(self, disposition: Disposition) -> FirstMatch {
        FirstMatch {
            messages: self,
            disposition: Some(disposition),
        }
    }

    /// Whether a message matches and is not already held.
    pub(super) fn matches(&self, message: &PassingMessage<'_>) -> bool {
        !message.is_held
            && self.api == message.api
            && self.response == message.response.is_some()
            && self.pairs.contains(&(message.from, message.to))
    }
}

pub(super) struct FirstMatch {
    messages: MessageMatcher,
    /// The action for the first matching message. `None` once that message has passed.
    disposition: Option<Disposition>,
}

impl Filter for FirstMatch {
    fn pass(&mut self, message: &mut PassingMessage<'_>) -> Disposition {
        self.disposition
            .take_if(|_| self.messages.matches(message))
            .unwrap_or(Disposition::Sent)
    }
}
