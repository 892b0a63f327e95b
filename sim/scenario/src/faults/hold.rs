//! `hold`: delays one message, and all that follow it on its connection.

use super::active_fault::filtering;
use super::exchanges::{self, EXCHANGE};
use super::kind_keys::{kind, weight};
use super::messages::API;
use super::{Applied, Disposition, Ends, Entry, FaultKind, Messages, Primitives, Target};
use crate::toml_file::keys::{Default::*, Rule, Section, Type, key};

pub const ENTRY: Entry = Entry {
    key: kind("hold", Type::Table(&SECTION), SECTION.meaning),
    allows: "a producer retries a send whose request or response is held for longer than `request.timeout.ms`; with \
             `enable.idempotence` = false that can duplicate or reorder records (`duplicate`, `nonmonotonic-send`). \
             A node or group member whose heartbeats are held is replaced, as with `pause`",
    examples: &[
        "{ from = \"broker 1\", to = \"broker 2\", api = \"AlterPartition\", response = true }",
        "{ from = \"client invoicing/1\", to = \"client mailer/1\", exchange = \"POST /mail\", response = false }",
    ],
    read: |value| exchanges::read(value, Disposition::Held, |messages, _| Hold(messages).into()),
    drawn: &[
        weight("hold", "0", "delay a message of one API, and those queued after it")
            .on_nodes(|draw| draw.messages().map(|messages| Hold(messages).into())),
        weight("hold_any", "0", "like `hold`, but including rare APIs and all clients")
            .on_nodes(|draw| draw.any_messages().map(|messages| Hold(messages).into())),
        weight("hold_transaction", "0", "like `hold`, for the requests of transactions")
            .on_nodes(|draw| draw.transaction_messages().map(|messages| Hold(messages).into())),
        weight(
            "hold_program",
            "0",
            "like `hold`, for the records, commits and transactions of a real program",
        )
        .on_others(|draw| draw.program_messages().map(|messages| Hold(messages).into())),
    ],
};

const SECTION: Section = Section {
    name: "faults.hold",
    meaning: "holds back the next message of one API, and all later messages on the same connection, until the fault \
              ends",
    rules: &[Rule::ExactlyOne(&["api", "exchange"])],
    keys: &[
        key("from", Type::Target, Required, "the sender of the message"),
        key("to", Type::Target, Required, "its receiver"),
        API,
        EXCHANGE,
        key(
            "response",
            Type::Boolean,
            Value("false"),
            "hold the API's response instead of its request",
        ),
    ],
};

/// Holds the first matching message, and all later messages on its connection, until the fault ends.
#[derive(Clone, PartialEq, Debug)]
pub struct Hold(pub Messages);

impl FaultKind for Hold {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn write(&self) -> String {
        self.0.write()
    }

    fn text(&self, name: &dyn Fn(&Target) -> String) -> String {
        let Messages { ends, api, response } = &self.0;
        let kind = if *response { "response" } else { "request" };
        format!("hold a {api:?} {kind} from {} to {}", name(&ends.from), name(&ends.to))
    }

    fn ends(&self) -> Option<&Ends> {
        Some(&self.0.ends)
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        let first = self.0.resolve(world).first(Disposition::Held);
        world.filter(Box::new(first));
        filtering()
    }
}
