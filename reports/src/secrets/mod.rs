//! Keeps the user's secrets out of all that this process prints or writes.
//!
//! Code that reads the user's input calls [`hide`] with the secrets in it. The command's two streams and the writer of
//! files call [`redact`], so a message in between may quote any value.

mod redactor;

use std::borrow::Cow;
use std::sync::{PoisonError, RwLock};

pub use redactor::{Redactor, has_token};

use crate::escape;

/// What stands in the place of a secret.
pub const MASK: &str = "[redacted]";

static HIDDEN: RwLock<Option<Redactor>> = RwLock::new(None);

/// From now on, [`redact`] replaces this value, in the spelling of every output format.
///
/// A short value, a number or a lower-case word is left alone. It may also be a key or a figure in a file that must
/// stay readable, and the gap in a sentence would give it away.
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

/// The text with [`MASK`] in the place of each hidden value.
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
