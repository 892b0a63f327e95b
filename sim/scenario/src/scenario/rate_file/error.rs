//! The error for a rate file that cannot be used.

use core::fmt::Display;

#[derive(Debug)]
pub(in crate::scenario) struct RateFileError {
    /// The error message, with the line number if there is one.
    pub message: String,
    pub hint: String,
}

impl RateFileError {
    pub(super) fn new(message: impl Into<String>, hint: impl Into<String>) -> RateFileError {
        let (message, hint) = (message.into(), hint.into());
        RateFileError { message, hint }
    }

    pub(super) fn at(line: usize, message: impl Display, hint: impl Into<String>) -> RateFileError {
        RateFileError::new(format!("line {line}: {message}"), hint)
    }
}

/// Quotes a cell for an error message, on one line and truncated.
pub(super) fn shown(cell: &str) -> String {
    const MAX_LEN: usize = 60;
    let printable = cell.chars().map(|c| if c.is_control() { ' ' } else { c });
    let more = if cell.chars().count() > MAX_LEN { "…" } else { "" };
    format!("`{}{more}`", printable.take(MAX_LEN).collect::<String>())
}
