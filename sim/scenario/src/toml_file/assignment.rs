//! Overrides one key of a file from the command line, as in `workers.billing.count=6`.
//!
//! An assignment becomes a line of TOML among the file's [sources](super::sources), so the reader checks its value like
//! any other, and errors point at it.

use core::str::FromStr;

use toml::de::DeTable;

/// A path of keys and its new value.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Assignment {
    /// `KEY=VALUE`, as it was given.
    text: String,
    /// The index of the `=`.
    equals: usize,
}

impl Assignment {
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// The path of keys.
    pub fn key(&self) -> &str {
        self.text[..self.equals].trim()
    }

    /// The value, as it was given.
    pub fn value(&self) -> &str {
        self.text[self.equals + 1..].trim()
    }

    /// The assignment as a line of TOML. A value that is not valid TOML, such as `30s`, becomes a string.
    pub(super) fn line(&self) -> String {
        let value = self.value();
        match value.parse::<toml::Value>() {
            Ok(_) => format!("{} = {value}", self.key()),
            Err(_) => format!("{} = {}", self.key(), toml::Value::from(value)),
        }
    }
}

impl FromStr for Assignment {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Assignment, Self::Err> {
        let assignment = Assignment {
            text: text.to_owned(),
            equals: text
                .find('=')
                .ok_or("write KEY=VALUE, such as `workers.billing.count=6`")?,
        };
        if assignment.value().is_empty() {
            return Err("there is no value after `=`; an empty string is `\"\"`");
        }
        if assignment.key().contains(['\n', '#']) || DeTable::parse(&assignment.line()).is_err() {
            return Err("the key must be names joined by dots, such as `workers.billing.count` or `faults.0.at`");
        }
        Ok(assignment)
    }
}
