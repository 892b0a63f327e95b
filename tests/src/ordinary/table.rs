//! Inline TOML tables. Values are written with `Debug`, which gives TOML for numbers, plain strings and lists.

use std::fmt::{self, Debug};

#[derive(Clone, Default)]
pub(super) struct Table(Vec<String>);

pub(super) fn table() -> Table {
    Table::default()
}

impl Table {
    pub fn with(mut self, key: &str, value: impl Debug) -> Table {
        let quote = if key.contains('.') { "\"" } else { "" };
        self.0.push(format!("{quote}{key}{quote} = {value:?}"));
        self
    }

    pub fn maybe(self, key: &str, value: Option<impl Debug>) -> Table {
        match value {
            Some(value) => self.with(key, value),
            None => self,
        }
    }
}

impl Debug for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{{ {} }}", self.0.join(", "))
    }
}
