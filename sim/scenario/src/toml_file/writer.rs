//! Formats values and tables as TOML.

use core::fmt::{self, Display};
use core::time::Duration;

use reports::units::{show_duration, show_signed_duration};

use super::keys::{self, Key, Section, Type};

/// A TOML table under construction. `Display` prints its values, then each subtable under a header.
pub struct Written {
    section: &'static Section,
    values: Vec<Entry>,
    /// The subtables. The flag is true for an item of an array of tables (`[[name]]`).
    tables: Vec<(Written, bool)>,
}

struct Entry {
    key: &'static Key,
    value: String,
    comment: Option<String>,
}

impl Entry {
    fn is_default(&self) -> bool {
        match self.key.default {
            keys::Default::Value(default) => self.value == default,
            _ => false,
        }
    }

    /// Formats the entry. A table of more than two strings gets one line per string.
    fn lines(&self) -> Vec<String> {
        let name = self.key.name;
        if matches!(self.key.takes, Type::Strings)
            && let Ok(toml::Value::Table(table)) = self.value.parse()
            && table.len() > 2
        {
            let line = |(key, value): (&String, &toml::Value)| {
                let is_bare = !key.is_empty() && key.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
                let key = if is_bare { key.clone() } else { quoted(key) };
                format!(
                    "{name}.{key} = {}",
                    value.as_str().map_or_else(|| value.to_string(), quoted)
                )
            };
            return table.iter().map(line).collect();
        }
        vec![self.to_string()]
    }
}

impl Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} = {}", self.key.name, self.value)
    }
}

impl Written {
    pub fn of(section: &'static Section) -> Written {
        Written {
            section,
            values: Vec::new(),
            tables: Vec::new(),
        }
    }

    pub(super) fn key(&self, name: &str) -> &'static Key {
        self.section.declared_key(name)
    }

    /// Adds a value.
    ///
    /// # Panics
    /// When the section does not list `name`.
    pub fn put(&mut self, name: &str, value: impl Display) {
        self.values.push(Entry {
            key: self.key(name),
            value: value.to_string(),
            comment: None,
        });
    }

    /// Adds a value, if there is one.
    pub fn put_some(&mut self, name: &str, value: Option<impl Display>) {
        if let Some(value) = value {
            self.put(name, value);
        }
    }

    pub fn table(&mut self, table: Written) {
        self.tables.push((table, false));
    }

    /// Adds an item to an array of tables.
    pub fn item(&mut self, table: Written) {
        self.tables.push((table, true));
    }

    /// Formats the values as an inline table: `{ a = 1, b = 2 }`.
    pub fn inline(&self) -> String {
        inline(self.values.iter().map(Entry::to_string))
    }

    /// Leaves out a key, such as one whose default follows from other keys.
    pub fn omit(&mut self, name: &str) {
        let key = self.key(name);
        self.values.retain(|entry| entry.key.name != key.name);
    }

    /// Makes [`Written::concise`] show a key's value even if it is the default, followed by `comment` unless that is
    /// empty.
    pub fn annotate(&mut self, name: &str, comment: &str) {
        let key = self.key(name);
        if let Some(entry) = self.values.iter_mut().find(|entry| entry.key.name == key.name) {
            entry.comment = Some(reports::escape::printable(comment));
        }
    }

    /// Formats the table for a file that people edit: with comments, and without defaults or empty tables.
    pub fn concise(&self) -> String {
        let mut text = String::new();
        for entry in &self.values {
            let end = match entry.comment.as_deref() {
                None if entry.is_default() => continue,
                None | Some("") => "\n".to_owned(),
                Some(comment) => format!(" # {comment}\n"),
            };
            text += &entry.lines().join("\n");
            text += &end;
        }
        for (table, is_item) in &self.tables {
            let lines = table.concise();
            if *is_item {
                text += &format!("\n[[{}]]\n{lines}", table.section.name);
            } else if !lines.is_empty() {
                text += &format!("\n[{}]\n{lines}", table.section.name);
            }
        }
        text
    }

    /// Like [`Written::concise`], with a `[[name]]` header.
    pub fn concise_item(&self) -> String {
        format!("[[{}]]\n{}", self.section.name, self.concise())
    }
}

impl Display for Written {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for value in &self.values {
            writeln!(f, "{value}")?;
        }
        self.tables.iter().try_for_each(|(table, is_item)| match is_item {
            true => write!(f, "\n[[{}]]\n{table}", table.section.name),
            false => write!(f, "\n[{}]\n{table}", table.section.name),
        })
    }
}

/// Turns each line into a comment.
pub fn commented(lines: &str) -> String {
    lines.lines().flat_map(|line| ["# ", line, "\n"]).collect()
}

/// Formats a TOML string.
pub fn text(text: &str) -> String {
    toml::Value::String(text.to_owned()).to_string()
}

/// Formats a single-line TOML string, as keys and inline tables require.
pub fn quoted(text: &str) -> String {
    // JSON's escapes are a subset of TOML's, but JSON does not escape DEL.
    serde_json::Value::from(text).to_string().replace('\x7f', "\\u007f")
}

pub fn duration(duration: Duration) -> String {
    format!("\"{}\"", show_duration(duration))
}

/// Formats a duration that may be negative.
pub fn signed_duration(nanos: i64) -> String {
    format!("\"{}\"", show_signed_duration(nanos))
}

/// Formats a number with a decimal point or an exponent, so that every TOML parser reads it as a float.
pub fn float(number: f64) -> String {
    format!("{number:?}")
}

pub fn list(items: impl Iterator<Item = String>) -> String {
    format!("[{}]", items.collect::<Vec<_>>().join(", "))
}

/// Formats a list of strings.
pub fn texts(texts: &[String]) -> String {
    list(texts.iter().map(|one| text(one)))
}

/// Formats an inline table from entries such as `a = 1`.
pub fn inline(entries: impl Iterator<Item = String>) -> String {
    match &entries.collect::<Vec<_>>()[..] {
        [] => "{}".to_owned(),
        entries => format!("{{ {} }}", entries.join(", ")),
    }
}

/// Formats an inline table of strings. Returns `None` if it is empty.
pub(crate) fn named(entries: &[(String, impl ToString)]) -> Option<String> {
    let written = entries
        .iter()
        .map(|(name, value)| format!("{} = {}", quoted(name), quoted(&value.to_string())));
    (!entries.is_empty()).then(|| inline(written))
}

/// The Kafka settings that differ from `base`.
pub(super) fn changed<T: serde::Serialize>(settings: &T, base: &T) -> toml::Table {
    let table = |settings| toml::Table::try_from(settings).expect("settings are numbers, texts and truth values");
    let (mut settings, base) = (table(settings), table(base));
    settings.retain(|key, value| base.get(key) != Some(&*value));
    settings
}

pub(crate) fn settings(settings: &toml::Table) -> String {
    inline(settings.iter().map(|(key, value)| format!("\"{key}\" = {value}")))
}
