//! The messages of one API between two nodes.

use broker_core::protocol::ApiKey;

use super::{Ends, Fate, Filter, Node, Passing, Primitives};
use crate::toml_file::keys::{Key, Type, optional};

/// Which messages.
#[derive(Clone, PartialEq, Debug)]
pub struct Messages {
    /// Sender and receiver.
    pub ends: Ends,
    /// Which API.
    pub api: ApiKey,
    /// Its responses instead of its requests.
    pub response: bool,
}

/// The key of the API.
pub(super) const API: Key = optional(
    "api",
    Type::Api,
    "the API by Kafka's name: `Fetch`, `Produce`, `AlterPartition`, `Heartbeat`, …",
);

impl Messages {
    /// The table of a fault.
    pub(super) fn write(&self) -> String {
        let Messages { ends, api, response } = self;
        format!("{{ {}, api = \"{api:?}\", response = {response} }}", ends.write())
    }

    /// Those that a world has now.
    pub(super) fn between(&self, world: &dyn Primitives) -> Between {
        Between {
            pairs: world.pairs(&self.ends.from, &self.ends.to),
            api: self.api,
            response: self.response,
        }
    }
}

/// The same between nodes.
pub(super) struct Between {
    /// Pairs of sender and receiver.
    pairs: Vec<(Node, Node)>,
    api: ApiKey,
    response: bool,
}

impl Between {
    /// Catches only the first of them, and so one connection.
    pub(super) fn first(self, fate: Fate) -> First {
        First {
            messages: self,
            fate: Some(fate),
        }
    }

    /// Whether this message is one of them, and not held anyway.
    pub(super) fn has(&self, message: &Passing<'_>) -> bool {
        !message.is_held
            && self.api == message.api
            && self.response == message.response.is_some()
            && self.pairs.contains(&(message.from, message.to))
    }
}

pub(super) struct First {
    messages: Between,
    /// `None` once a message has met it.
    fate: Option<Fate>,
}

impl Filter for First {
    fn pass(&mut self, message: &mut Passing<'_>) -> Fate {
        self.fate.take_if(|_| self.messages.has(message)).unwrap_or(Fate::Sent)
    }
}
