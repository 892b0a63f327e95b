//! Finds the explainable names that relate to an everyday word.

use std::collections::BTreeSet;

use crate::columns::columns;

/// Pairs of (a word that users may type, Trial's word for it).
const SYNONYMS: [(&str, &str); 14] = [
    ("dlq", "dead letter"),
    ("dlt", "dead letter"),
    ("burst", "schedule"),
    ("spike", "schedule"),
    ("skew", "hot"),
    ("crash", "kill"),
    ("freeze", "pause"),
    ("gc", "pause"),
    ("hang", "stuck"),
    ("netsplit", "partition"),
    ("dedupe", "idempotence"),
    ("eos", "exactly once"),
    ("az", "zone"),
    ("chaos", "nemesis"),
];
const MAX_LISTED: usize = 12;
/// The minimum length of a search term. A shorter one would match too many names.
const MIN_LETTERS: usize = 3;

/// Lists the names that contain `word`. If `word` is merely a prefix of the spelling suggestion `near_name`, it is
/// treated as a typo, and nothing is listed.
pub fn related<'a>(
    word: &str,
    near_name: Option<&str>,
    names: impl Iterator<Item = &'a str>,
    explain: impl Fn(&str) -> Vec<String>,
) -> Option<String> {
    let query = normalize(word);
    let synonyms = SYNONYMS.iter().filter(|(theirs, _)| *theirs == query.trim());
    let mut stems = Vec::from_iter(synonyms.map(|(_, ours)| normalize(ours)));
    let has_synonym = !stems.is_empty();
    stems.extend(Some(stem(&query).to_owned()).filter(|stem| stem.trim().len() >= MIN_LETTERS));
    let has_word = |name: &&str| stems.iter().any(|stem| normalize(name).contains(stem.as_str()));
    let mut found = Vec::from_iter(BTreeSet::from_iter(names.filter(has_word)));
    let has_whole_word = |name: &&str| (normalize(name) + " ").contains(&format!("{query} "));
    let is_word =
        has_synonym || near_name.is_none_or(|near| !found.contains(&near)) || found.iter().any(has_whole_word);
    // List scenarios and settings last: they are numerous, and seldom what the user means.
    found.sort_by_key(|name| (name.contains('/'), name.contains('.'), name.len()));
    // Explaining a name may load scenarios, so do it lazily, only for the names that are listed.
    let summary_of = |name: &str| explain(name).iter().find_map(|text| summary(text));
    let summaries = found.into_iter().filter_map(|name| Some((name, summary_of(name)?)));
    let summaries = Vec::from_iter(summaries.take(MAX_LISTED));
    let rows = Vec::from_iter(summaries.iter().map(|(name, summary)| (*name, summary.as_str())));
    let title = format!("names that are about `{}`, each for `trial explain NAME`", query.trim());
    (is_word && !rows.is_empty()).then(|| columns(&title, &rows))
}

/// Lowercases `text` and puts a space before each word, so that a substring search matches only at the start of a word.
fn normalize(text: &str) -> String {
    let words = text
        .split(|c: char| !c.is_alphanumeric())
        .filter(|word| !word.is_empty());
    words.flat_map(|word| [" ".to_owned(), word.to_lowercase()]).collect()
}

/// Strips a common ending, so that `retry`, `retries` and `retrying` have the same stem.
fn stem(words: &str) -> &str {
    let endings = ["ying", "ies", "ied", "ing", "ion", "ed", "es", "s", "y"];
    let mut stems = endings.iter().filter_map(|ending| words.strip_suffix(ending));
    stems.find(|stem| stem.len() > MIN_LETTERS + 1).unwrap_or(words)
}

/// The line below an explanation's title.
fn summary(text: &str) -> Option<String> {
    Some(text.lines().nth(1)?.trim().to_owned())
}
