//! What an import has to say about a place in a file.

use core::fmt;

use reports::escape;

/// An error or a warning. It never quotes a value or a line, since either may hold a password.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Message {
    /// `path:line`, a path, or nothing.
    pub location: String,
    /// What is wrong.
    pub text: String,
    /// The way out, or the reason.
    pub hint: String,
    /// Whether it is about an omission that cannot change the result of a drill.
    pub(crate) is_harmless: bool,
}

impl Message {
    /// A message about `location`.
    pub fn new(location: impl Into<String>, text: impl Into<String>, hint: impl Into<String>) -> Message {
        Message {
            location: location.into(),
            text: text.into(),
            hint: hint.into(),
            is_harmless: false,
        }
    }

    /// The same warning, about an omission that cannot change the result of a drill.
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

/// `a`, `a and b`, or `a, b, c and 4 more`. None if there are no names.
pub(crate) fn some_of(names: &[&str]) -> Option<String> {
    first_of(names, 3)
}

/// The same with up to `count` names before the last word.
pub(crate) fn first_of(names: &[&str], count: usize) -> Option<String> {
    Some(match names {
        [] => return None,
        [only] => (*only).to_owned(),
        [first @ .., last] if first.len() <= count => format!("{} and {last}", first.join(", ")),
        _ => format!("{} and {} more", names[..count].join(", "), names.len() - count),
    })
}
