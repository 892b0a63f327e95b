//! Why a file of rates cannot be used.

use core::fmt::Display;

#[derive(Debug)]
pub(in crate::scenario) struct Unusable {
    /// What is wrong, with the line if there is one.
    pub message: String,
    pub hint: String,
}

impl Unusable {
    pub(super) fn new(message: impl Into<String>, hint: impl Into<String>) -> Unusable {
        let (message, hint) = (message.into(), hint.into());
        Unusable { message, hint }
    }

    pub(super) fn at(line: usize, message: impl Display, hint: impl Into<String>) -> Unusable {
        Unusable::new(format!("line {line}: {message}"), hint)
    }
}

/// A user's text in a message: on one line, and not too long.
pub(super) fn shown(cell: &str) -> String {
    const LONGEST: usize = 60;
    let printable = cell.chars().map(|c| if c.is_control() { ' ' } else { c });
    let more = if cell.chars().count() > LONGEST { "…" } else { "" };
    format!("`{}{more}`", printable.take(LONGEST).collect::<String>())
}
