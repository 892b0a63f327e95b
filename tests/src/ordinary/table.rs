//! Inline TOML tables. Values are written with `Debug`, which gives TOML for numbers, plain strings and lists.

use std::fmt::{self, Debug, Display};

/// The table's keys, each with its value as TOML text.
#[derive(Clone, Default)]
pub(super) struct Table(Vec<(String, String)>);

pub(super) fn table() -> Table {
    Table::default()
}

impl Table {
    pub fn with(mut self, key: &str, value: impl Debug) -> Table {
        self.set(key, format_args!("{value:?}"));
        self
    }

    pub fn maybe(self, key: &str, value: Option<impl Debug>) -> Table {
        match value {
            Some(value) => self.with(key, value),
            None => self,
        }
    }

    /// Sets a key, replacing any earlier value.
    pub fn set(&mut self, key: &str, toml: impl Display) {
        self.0.retain(|(other, _)| other != key);
        self.0.push((key.to_owned(), toml.to_string()));
    }

    pub fn retain(&mut self, keys: &[&str]) {
        self.0.retain(|(key, _)| keys.contains(&key.as_str()));
    }

    /// The keys and their values without quotes, as in a properties file.
    pub fn settings(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(key, toml)| (key.as_str(), toml.trim_matches('"')))
    }
}

impl Debug for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let entries = self.0.iter().map(|(key, toml)| {
            let quote = if key.contains('.') { "\"" } else { "" };
            format!("{quote}{key}{quote} = {toml}")
        });
        write!(f, "{{ {} }}", Vec::from_iter(entries).join(", "))
    }
}
