//! `stall_fetches`: a client gets no records, while its other requests are answered.

use core::time::Duration;

use broker_core::protocol::ApiKey;

use super::active_fault::filtering;
use super::kind_keys::kind;
use super::{
    Applied, Disposition, Entry, FaultContext, FaultKind, Filter, Node, PassingMessage, Primitives, Target,
    ValidationError, target,
};
use crate::toml_file::keys::Type;

pub const ENTRY: Entry = Entry {
    key: kind(
        "stall_fetches",
        Type::Target,
        "holds each Fetch request of a client until the fault ends, or until another request waits behind it. This \
         prolongs a state restore or a catch-up, which otherwise takes no time",
    ),
    allows: "no anomaly by itself: the client reads its records later",
    examples: &["\"client billing/1\""],
    read: |value| target::read(value).map(|target| StallFetches(target).into()),
    drawn: &[],
};

/// Holds a client's Fetch requests. Unlike `hold`, this does not block other requests on the same connections, such as
/// the offset lookups that a client makes before it restores its state from a topic.
#[derive(Clone, PartialEq, Debug)]
pub struct StallFetches(pub Target);

impl StallFetches {
    pub fn new(clients: Target) -> StallFetches {
        StallFetches(clients)
    }
}

impl FaultKind for StallFetches {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn target(&self) -> Option<&Target> {
        Some(&self.0)
    }

    fn is_on_network(&self) -> bool {
        true
    }

    fn text(&self, name: &dyn Fn(&Target) -> String) -> String {
        format!("stall the fetches of {}", name(&self.0))
    }

    fn problems(&self, _: Duration, _: &FaultContext) -> Vec<ValidationError> {
        let servers = self.0.each().iter().filter(|target| !target.is_client());
        let hint = "name a client, or use `hold` for the fetches of a follower";
        let error = |server| ValidationError::new("stall_fetches", format!("`{server}` is not a client"), hint);
        servers.map(error).collect()
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        let clients = world.resolve(&self.0);
        world.filter(Box::new(Stalling { clients }));
        filtering()
    }
}

struct Stalling {
    clients: Vec<Node>,
}

impl Filter for Stalling {
    fn pass(&mut self, message: &mut PassingMessage<'_>) -> Disposition {
        if !message.is_held && message.api == ApiKey::Fetch && self.clients.contains(&message.from) {
            Disposition::Held
        } else {
            Disposition::Sent
        }
    }

    fn yields(&self) -> bool {
        true
    }
}
