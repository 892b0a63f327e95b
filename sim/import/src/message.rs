//! The errors and warnings of an import, each with a location in a file.

use core::fmt;

use reports::escape;

/// An error or a warning. It never quotes a value or a line, since either may hold a password.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Message {
    /// `path:line`, a path, or empty.
    pub location: String,
    /// What is wrong.
    pub text: String,
    /// How to fix the problem, or the reason for it.
    pub hint: String,
    /// Whether the message is about an omission that cannot change the result of a drill.
    pub(crate) is_harmless: bool,
}

impl Message {
    pub fn new(location: impl Into<String>, text: impl Into<String>, hint: impl Into<String>) -> Message {
        Message {
            location: location.into(),
            text: text.into(),
            hint: hint.into(),
            is_harmless: false,
        }
    }

    /// Marks the warning as being about an omission that cannot change the result of a drill.
    pub(crate) fn harmless(self) -> Message {
        Message {
            is_harmless: true,
            ..self
        }
    }
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.location.is_empty() {
            write!(f, "{}: ", escape::terminal(&self.location))?;
        }
        write!(
            f,
            "{}\n  hint: {}",
            escape::terminal(&self.text),
            escape::terminal(&self.hint)
        )
    }
}

/// Lists names as `a`, `a and b`, or `a, b, c and 4 more`. `None` if there are no names.
pub(crate) fn some_of(names: &[&str]) -> Option<String> {
    first_of(names, 3)
}

/// Like `some_of`, with up to `count` names before the "and".
pub(crate) fn first_of(names: &[&str], count: usize) -> Option<String> {
    Some(match names {
        [] => return None,
        [only] => (*only).to_owned(),
        [first @ .., last] if first.len() <= count => format!("{} and {last}", first.join(", ")),
        _ => format!("{} and {} more", names[..count].join(", "), names.len() - count),
    })
}
