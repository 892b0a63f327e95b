//! `drop`: messages of one API are lost.

use super::active_fault::filtering;
use super::exchanges::{self, EXCHANGE};
use super::kind_keys::{kind, weight};
use super::messages::{API, MessageMatcher};
use super::{
    Applied, Disposition, Ends, Entry, Fault, FaultKind, Filter, Messages, PassingMessage, Primitives, Target,
};
use crate::toml_file::keys::{Default::*, Rule, Section, Type, key};

pub const ENTRY: Entry = Entry {
    key: kind("drop", Type::Table(&SECTION), SECTION.meaning),
    allows: "a producer retries a send whose request or response is lost; with `enable.idempotence` = false that can \
             duplicate or reorder records (`duplicate`, `nonmonotonic-send`). A node or group member whose \
             heartbeats are lost is replaced, as with `pause`",
    examples: &[
        "{ from = \"client billing/1\", to = \"the coordinator of billing-group\", api = \"ConsumerGroupHeartbeat\", response = true }",
        "{ from = \"client invoicing/1\", to = \"client mailer/1\", exchange = \"POST /mail\", response = false, one_connection = true }",
    ],
    read: |value| exchanges::read(value, Disposition::Lost, for_api),
    drawn: &[
        weight("drop", "0", "drop the messages of one API")
            .on_nodes(|draw| draw.messages().map(|messages| Drop(messages).into())),
        weight("drop_any", "0", "like `drop`, but including rare APIs and all clients")
            .on_nodes(|draw| draw.any_messages().map(|messages| Drop(messages).into())),
        weight("drop_transaction", "0", "like `drop`, for the requests of transactions")
            .on_nodes(|draw| draw.transaction_messages().map(|messages| Drop(messages).into())),
        weight(
            "drop_program",
            "0",
            "like `drop`, for the records, commits and transactions of a real program",
        )
        .on_others(|draw| draw.program_messages().map(|messages| Drop(messages).into())),
    ],
};

const SECTION: Section = Section {
    name: "faults.drop",
    meaning: "drops the messages of one API, and all later messages on the same connection. The connection is reset \
              when the fault ends",
    rules: &[Rule::ExactlyOne(&["api", "exchange"])],
    keys: &[
        key("from", Type::Target, Required, "the sender of the messages"),
        key("to", Type::Target, Required, "their receiver"),
        API,
        EXCHANGE,
        key(
            "response",
            Type::Boolean,
            Value("false"),
            "drop the API's responses instead of its requests",
        ),
        key(
            "one_connection",
            Type::Boolean,
            Value("false"),
            "spare all connections but the first that has such a message, so that work on the others overtakes it",
        ),
    ],
};

fn for_api(messages: Messages, one_connection: bool) -> Fault {
    if one_connection {
        Drop(messages).on_one_connection()
    } else {
        Drop(messages).into()
    }
}

/// Drops the messages of one API in one direction. TCP delivers nothing after a gap, so an affected connection goes
/// silent in that direction. The opposite direction and other connections keep working.
#[derive(Clone, PartialEq, Debug)]
pub struct Drop(pub Messages);

impl Drop {
    /// Restricts the fault to the first connection that carries a matching message.
    pub fn on_one_connection(self) -> Fault {
        DropFirst(self).into()
    }
}

impl FaultKind for Drop {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn write(&self) -> String {
        self.0.write()
    }

    fn text(&self, name: &dyn Fn(&Target) -> String) -> String {
        let Messages { ends, api, response } = &self.0;
        let kind = if *response { "responses" } else { "requests" };
        format!("drop {api:?} {kind} from {} to {}", name(&ends.from), name(&ends.to))
    }

    fn ends(&self) -> Option<&Ends> {
        Some(&self.0.ends)
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        let messages = self.0.resolve(world);
        world.filter(Box::new(messages));
        filtering()
    }
}

/// Drops every matching message.
impl Filter for MessageMatcher {
    fn pass(&mut self, message: &mut PassingMessage<'_>) -> Disposition {
        match self.matches(message) {
            true => Disposition::Lost,
            false => Disposition::Sent,
        }
    }
}

#[derive(PartialEq, Debug)]
struct DropFirst(Drop);

impl FaultKind for DropFirst {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn write(&self) -> String {
        format!("{}, one_connection = true }}", self.0.write().trim_end_matches(" }"))
    }

    fn text(&self, name: &dyn Fn(&Target) -> String) -> String {
        format!("{} on one connection", self.0.text(name))
    }

    fn ends(&self) -> Option<&Ends> {
        self.0.ends()
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        let DropFirst(Drop(messages)) = self;
        let first = messages.resolve(world).first(Disposition::Lost);
        world.filter(Box::new(first));
        filtering()
    }
}
