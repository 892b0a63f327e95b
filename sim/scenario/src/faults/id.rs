//! Quoting of group ids and transactional ids inside phrases such as `lag(billing)` or `the coordinator of billing`.
//!
//! Kafka allows any characters in these ids. An id is written verbatim if the phrase still parses back correctly, and
//! as a JSON string otherwise. Quotes around an id that needs none are treated as part of the id.

use crate::toml_file::writer::quoted;

/// The kind of phrase that contains an id.
#[derive(Clone, Copy)]
pub(crate) enum Phrase {
    /// The id is an argument in parentheses, and is trimmed.
    Call,
    /// The id is one of the words of a target.
    Target,
}

impl Phrase {
    pub fn write(self, id: &str) -> String {
        if self.needs_quotes(id) {
            quoted(id)
        } else {
            id.to_owned()
        }
    }

    pub fn read(self, text: &str) -> String {
        self.unquote(text).unwrap_or_else(|| text.to_owned())
    }

    fn unquote(self, text: &str) -> Option<String> {
        let id: String = serde_json::from_str(text).ok()?;
        self.needs_quotes(&id).then_some(id)
    }

    fn needs_quotes(self, id: &str) -> bool {
        match self {
            Phrase::Call => id.trim() != id || id.contains(['\n', '\r']) || self.unquote(id).is_some(),
            Phrase::Target => {
                id.contains(char::is_whitespace) || id.starts_with('"') || matches!(id, "the" | "a" | "and")
            }
        }
    }
}

/// The length of the quoted string at the start of `text`, if whitespace or the end of the text follows it.
pub(super) fn quoted_length(text: &str) -> Option<usize> {
    let mut strings = serde_json::Deserializer::from_str(text).into_iter::<String>();
    strings.next()?.ok()?;
    let length = strings.byte_offset();
    let is_whole_word = text[length..].chars().next().is_none_or(char::is_whitespace);
    is_whole_word.then_some(length)
}

#[cfg(test)]
mod tests {
    use crate::faults::Target;
    use crate::faults::target::parse;
    use crate::faults::trigger::{Trigger, TriggerCounter};

    #[test]
    fn any_id_reads_back_from_a_target_and_from_a_trigger() {
        let pieces = ["", "a", "and", "the", " ", "\\", "\"", "(", ")", ",", ">= 1", "\n", "é"];
        for first in pieces {
            for second in pieces {
                for third in &pieces[1..] {
                    let id = format!("{first}{second}{third}");
                    let target = Target::Several(vec![
                        Target::CoordinatorOf(id.clone()),
                        Target::TransactionCoordinatorOf(id.clone()),
                        Target::Broker(1),
                    ]);
                    assert_eq!(parse(&target.to_string()), Some(target));
                    let trigger = Trigger {
                        counter: TriggerCounter::Lag(id),
                        bound: 2,
                    };
                    assert_eq!(Trigger::parse(&trigger.to_string()), Some(trigger));
                }
            }
        }
    }

    #[test]
    fn an_id_needs_quotes_only_where_it_would_be_misread() {
        for (text, id) in [
            (r"the coordinator of CORP\billing", r"CORP\billing"),
            ("the coordinator of billing (EU)", "billing (EU)"),
            (r#"the coordinator of "search and rescue""#, "search and rescue"),
            (r#"the coordinator of "billing""#, r#""billing""#),
        ] {
            assert_eq!(parse(text), Some(Target::CoordinatorOf(id.to_owned())));
        }
    }
}
