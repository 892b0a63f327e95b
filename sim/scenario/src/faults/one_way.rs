//! `one_way`: one direction between two nodes is cut.

use super::active_fault::Cut;
use super::kind_keys::{kind, weight};
use super::{Applied, Ends, Entry, FaultKind, Primitives, Target};
use crate::toml_file::keys::{Default::*, Section, Type, key};

pub const ENTRY: Entry = Entry {
    key: kind(
        "one_way",
        Type::Table(&SECTION),
        "drops all messages from one node to another; the opposite direction still works",
    ),
    allows: "everything that `partition` allows",
    examples: &["{ from = \"broker 1\", to = \"a follower of orders/5\" }"],
    read: |value| Some(OneWay(Ends::read(&value.table()?)?).into()),
    drawn: &[
        weight("one_way", "1", "cut one direction between two nodes").on_nodes(|draw| {
            let (from, to) = draw.two_nodes()?;
            Some(OneWay(Ends { from, to }).into())
        }),
    ],
};

const SECTION: Section = Section {
    name: "faults.one_way",
    meaning: "drops all messages from one node to another",
    rules: &[],
    keys: &[
        key("from", Type::Target, Required, "the sender"),
        key("to", Type::Target, Required, "the receiver"),
    ],
};

/// Drops all messages from `from` to `to`. The opposite direction keeps working.
#[derive(Clone, PartialEq, Debug)]
pub struct OneWay(pub Ends);

impl FaultKind for OneWay {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn write(&self) -> String {
        format!("{{ {} }}", self.0.write())
    }

    fn text(&self, name: &dyn Fn(&Target) -> String) -> String {
        format!("cut {} off from {}", name(&self.0.to), name(&self.0.from))
    }

    fn ends(&self) -> Option<&Ends> {
        Some(&self.0)
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        let pairs = world.pairs(&self.0.from, &self.0.to);
        Cut::apply(world, pairs)
    }
}
