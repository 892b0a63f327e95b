//! The two ends of a link.

use super::{Target, target};
use crate::toml_file::reader::Table;
use crate::toml_file::section::{Binding, together};

/// The sender and the receiver of a link's messages.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Ends {
    pub from: Target,
    pub to: Target,
}

impl Ends {
    /// Reads `from` and `to`.
    pub(super) fn read(table: &Table<'_>) -> Option<Ends> {
        let end = |name: &str| table.required(name).and_then(|value| target::read(&value));
        let (from, to) = (end("from"), end("to"));
        Some(Ends { from: from?, to: to? })
    }

    /// Binds a `section!` field to the keys `from` and `to`.
    pub(super) fn binding<'a>() -> Binding<'a, Ends> {
        together(Ends::read, |ends: &Ends, written| {
            written.put("from", target::write(&ends.from));
            written.put("to", target::write(&ends.to));
        })
    }

    /// The `from` and `to` keys as they appear in an inline table.
    pub(super) fn write(&self) -> String {
        format!("from = {}, to = {}", target::write(&self.from), target::write(&self.to))
    }

    /// Both ends, with their key paths under the fault called `name`.
    pub(super) fn targets(&self, name: &str) -> [(String, &Target); 2] {
        [(format!("{name}.from"), &self.from), (format!("{name}.to"), &self.to)]
    }

    /// Whether both ends are the same node, so that the link carries no messages.
    pub(super) fn is_same_node(&self) -> bool {
        self.from == self.to && self.from != Target::All
    }
}
