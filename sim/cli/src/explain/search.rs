//! Finds the names that an everyday word leads to.

use std::collections::BTreeSet;

use crate::columns::columns;

/// Words of users, each with a word that Trial has for it.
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
const LISTED: usize = 12;
/// A shorter word is part of too many others.
const LEAST_LETTERS: usize = 3;

/// A list of the names that have the word in them. A word that is only the beginning of `near_name`
/// is taken for a misspelling, and finds nothing.
pub fn related<'a>(
    word: &str,
    near_name: Option<&str>,
    names: impl Iterator<Item = &'a str>,
    explain: impl Fn(&str) -> Vec<String>,
) -> Option<String> {
    let asked = plain(word);
    let synonyms = SYNONYMS.iter().filter(|(theirs, _)| *theirs == asked.trim());
    let mut stems = Vec::from_iter(synonyms.map(|(_, ours)| plain(ours)));
    let has_synonym = !stems.is_empty();
    stems.extend(Some(stem(&asked).to_owned()).filter(|stem| stem.trim().len() >= LEAST_LETTERS));
    let has_word = |name: &&str| stems.iter().any(|stem| plain(name).contains(stem.as_str()));
    let mut found = Vec::from_iter(BTreeSet::from_iter(names.filter(has_word)));
    let has_whole_word = |name: &&str| (plain(name) + " ").contains(&format!("{asked} "));
    let is_word =
        has_synonym || near_name.is_none_or(|near| !found.contains(&near)) || found.iter().any(has_whole_word);
    // Scenarios and settings are many, and seldom what a word is about.
    found.sort_by_key(|name| (name.contains('/'), name.contains('.'), name.len()));
    // An explanation can load scenarios, so only the listed names get one.
    let summary_of = |name: &str| explain(name).iter().find_map(|text| summary(text));
    let summaries = found.into_iter().filter_map(|name| Some((name, summary_of(name)?)));
    let summaries = Vec::from_iter(summaries.take(LISTED));
    let rows = Vec::from_iter(summaries.iter().map(|(name, summary)| (*name, summary.as_str())));
    let title = format!("names that are about `{}`, each for `trial explain NAME`", asked.trim());
    (is_word && !rows.is_empty()).then(|| columns(&title, &rows))
}

/// Its words in lower case, each after a space, so that a search matches only the beginnings of words.
fn plain(text: &str) -> String {
    let words = text
        .split(|c: char| !c.is_alphanumeric())
        .filter(|word| !word.is_empty());
    words.flat_map(|word| [" ".to_owned(), word.to_lowercase()]).collect()
}

/// `retry`, `retries` and `retrying` have the same.
fn stem(words: &str) -> &str {
    let endings = ["ying", "ies", "ied", "ing", "ion", "ed", "es", "s", "y"];
    let mut stems = endings.iter().filter_map(|ending| words.strip_suffix(ending));
    stems.find(|stem| stem.len() > LEAST_LETTERS + 1).unwrap_or(words)
}

/// The line below an explanation's title.
fn summary(text: &str) -> Option<String> {
    Some(text.lines().nth(1)?.trim().to_owned())
}
