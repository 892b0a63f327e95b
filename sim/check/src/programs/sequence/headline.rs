//! The first sentence of a finding about programs.

use core::fmt;

const MAX_WORDS: usize = 40;
/// Evidence of up to this many words needs no headline. The rest of the word limit is left for the time and the advice
/// that a verdict appends.
const SHORT_EVIDENCE_WORDS: usize = 20;

/// A sentence of at most [`MAX_WORDS`] words.
pub(super) struct Headline(String);

impl Headline {
    /// Truncates `statement` to the word limit. Only the user's own names and log lines can make it that long.
    pub fn new(statement: &str) -> Headline {
        let mut words = statement.split_whitespace();
        let mut text = Vec::from_iter(words.by_ref().take(MAX_WORDS)).join(" ");
        if words.next().is_some() {
            text.push('…');
        }
        Headline(text)
    }

    /// Appends the first of `explanations` that fits in the word limit.
    pub fn because(self, explanations: impl IntoIterator<Item = String>) -> Headline {
        let mut longer = explanations
            .into_iter()
            .map(|explanation| format!("{self}: {explanation}"));
        longer
            .find(|text| text.split_whitespace().count() <= MAX_WORDS)
            .map_or(self, Headline)
    }

    pub fn is_needed_for(evidence: &str) -> bool {
        evidence.split_whitespace().count() > SHORT_EVIDENCE_WORDS
    }
}

impl fmt::Display for Headline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_text_makes_it_longer_than_forty_words() {
        let words = |count| vec!["word"; count].join(" ");
        let headline =
            |statement, explanations: [usize; 2]| Headline::new(&words(statement)).because(explanations.map(words)).0;
        assert_eq!(headline(5, [35, 1]), format!("{}: {}", words(5), words(35)));
        assert_eq!(headline(5, [36, 1]), format!("{}: word", words(5)));
        assert_eq!(headline(40, [2, 1]), words(40));
        assert_eq!(headline(41, [2, 1]), words(40) + "…");
    }
}
