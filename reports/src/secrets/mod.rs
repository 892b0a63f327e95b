//! Keeps the user's secrets out of everything that this process prints or writes.
//!
//! Code that reads user input calls [`hide`] for each secret in it. Everything that is written to stdout, stderr or a
//! file passes through [`redact`], so other code may safely quote any value in a message.

mod redactor;

use std::borrow::Cow;
use std::sync::{PoisonError, RwLock};

pub use redactor::{Redactor, has_token};

use crate::escape;

/// The text that replaces a secret.
pub const MASK: &str = "[redacted]";

static HIDDEN: RwLock<Option<Redactor>> = RwLock::new(None);

/// Registers a secret, which [`redact`] then replaces, however an output format has escaped it.
///
/// Short values, numbers and lower-case words are not hidden. They may also occur as keys or figures in a file that
/// must stay readable, and a reader could guess a masked word from the sentence around it.
pub fn hide(value: &str) {
    let is_word = |line: &str| {
        line.bytes()
            .all(|byte| byte.is_ascii_lowercase() || b"_ ".contains(&byte))
    };
    let is_distinct = |line: &&str| line.trim().len() >= 8 && !is_word(line) && line.parse::<f64>().is_err();
    for line in value.lines().filter(is_distinct) {
        let spellings = [
            line.to_owned(),
            line.replace('\'', r"'\''"),
            escape::xml(line),
            escape::markdown(line),
        ];
        let mut hidden = HIDDEN.write().unwrap_or_else(PoisonError::into_inner);
        *hidden = Some(
            hidden
                .take()
                .unwrap_or_default()
                .with(spellings.iter().map(String::as_str)),
        );
    }
}

/// Replaces each hidden value in `text` with [`MASK`].
pub fn redact(text: &str) -> Cow<'_, str> {
    let hidden = HIDDEN.read().unwrap_or_else(PoisonError::into_inner).clone();
    hidden.map_or(text.into(), |redactor| redactor.redact(text).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hidden_value_is_replaced_in_every_format() {
        let secret = r#"Zq7<it's>"a*b"&c"#;
        hide(secret);
        for written in [
            secret.to_owned(),
            escape::xml(secret),
            escape::markdown(secret),
            escape::shell_word(secret),
            serde_json::to_string(secret).unwrap(),
        ] {
            assert_eq!(redact(&written).trim_matches(['"', '\'']), MASK, "{written}");
        }
    }

    #[test]
    fn a_value_that_trial_may_write_itself_stays() {
        let json = r#"{"schema_version": 12345678, "p99": 1}"#;
        ["schema_version", "12345678", "p99"].into_iter().for_each(hide);
        assert_eq!(redact(json), json);
    }
}
