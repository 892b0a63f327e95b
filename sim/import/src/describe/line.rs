//! A line of pasted output.

use crate::message::Message;
use crate::properties::Property;
use crate::syntax::without_log_prefix;

pub(super) const RECAPTURE_HINT: &str = "redirect the tool's whole output to a file, and give that";
/// How the output of `kafka-log-dirs` begins.
pub(super) const QUERYING: &str = "Querying brokers for log directories";

#[derive(Clone, Copy)]
pub(super) struct Line<'a> {
    pub path: &'a str,
    number: usize,
    /// The text without indentation, and without Markdown's `>` and backticks.
    pub text: &'a str,
}

/// The lines that are neither blank nor comments.
pub(super) fn lines<'a>(path: &'a str, text: &'a str) -> impl Iterator<Item = Line<'a>> {
    // Concatenated files have a byte order mark in the middle.
    let is_margin = |letter: char| letter.is_whitespace() || matches!(letter, '>' | '`' | '\u{feff}');
    (1..)
        .zip(
            text.lines()
                .map(move |text| without_log_prefix(text.trim_matches(is_margin)).trim_matches(is_margin)),
        )
        .filter(|(_, text)| !text.starts_with('#'))
        .flat_map(move |(number, text)| split_joined(text).map(|text| Line { path, number, text }))
        .filter(|line| !line.text.is_empty())
}

/// Kafka 3.9 prints no newline after a table of offsets, so the next output may start on the line of its last row.
fn split_joined(text: &str) -> [&str; 2] {
    let headings = [
        "Topic: ",
        "All configs for ",
        "Dynamic configs for ",
        "Default configs for ",
        QUERYING,
    ];
    let follows_cell = |start: &usize| text[..*start].ends_with(|last: char| last.is_alphanumeric() || last == '-');
    let start = headings
        .iter()
        .filter_map(|heading| text.find(heading))
        .find(follows_cell);
    text.split_at(start.unwrap_or(0)).into()
}

impl Line<'_> {
    pub fn location(self) -> String {
        format!("{}:{}", self.path, self.number)
    }

    pub fn is_failure(self) -> bool {
        let starts = ["Error: ", "ERROR: ", "Error while executing", "Exception in thread"];
        let class = self.text.split([':', ' ']).next().unwrap_or_default();
        let is_thrown = class.starts_with("java.") || class.starts_with("org.apache.kafka.");
        starts.iter().any(|start| self.text.starts_with(start)) || is_thrown && class.ends_with("Exception")
    }

    pub fn message(self, text: impl Into<String>, hint: &str) -> Message {
        Message::new(self.location(), text, hint)
    }

    pub fn truncated(self) -> Message {
        self.message("this line is truncated or wrapped", RECAPTURE_HINT)
    }

    pub fn contradicts(self, earlier: &str, subject: &str) -> Message {
        let hint = "give outputs of one cluster, taken at the same time";
        self.message(format!("this line contradicts {earlier} about {subject}"), hint)
    }

    /// Parses a Kafka id or count, which must be a non-negative `i32`.
    pub fn number(self, subject: &str, text: &str) -> Result<u32, Message> {
        let number = text
            .trim()
            .parse::<i32>()
            .ok()
            .and_then(|number| number.try_into().ok());
        number.ok_or_else(|| self.message(format!("{subject} is not a valid number"), RECAPTURE_HINT))
    }

    pub fn property(self, name: &str, value: &str) -> Property {
        Property::stated(self.path, self.number, name, value.trim())
    }
}
