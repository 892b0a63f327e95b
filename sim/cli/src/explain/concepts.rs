//! Kafka's everyday vocabulary. Many of these words are also keys or faults, but that is seldom what a user asks about.

use super::spelling::is_same;

/// Each entry has a `##` heading with the concept's names, then its meaning, then a `See:` line with related names for
/// `trial explain`.
const CONCEPTS: &str = include_str!("concepts.txt");

pub struct Concept {
    /// The concept's names. The first is its title.
    pub names: Vec<&'static str>,
    meaning: &'static str,
    pub related: &'static str,
}

pub fn all() -> impl Iterator<Item = Concept> {
    CONCEPTS.split("## ").skip(1).map(|entry| {
        let (names, rest) = entry.split_once('\n').expect("a heading is followed by its meaning");
        let (meaning, related) = rest.split_once("See: ").expect("a concept has related names");
        Concept {
            names: names.trim_end().split(", ").collect(),
            meaning,
            related: related.trim_end(),
        }
    })
}

pub fn names() -> impl Iterator<Item = &'static str> {
    all().map(|concept| concept.names[0])
}

pub fn named(name: &str) -> Option<String> {
    let concept = all().find(|concept| concept.names.iter().any(|known| is_same(known, name)))?;
    let meaning = Vec::from_iter(concept.meaning.lines()).join("\n  ");
    Some(format!(
        "{} (Kafka term)\n  {meaning}\n  Related, each for `trial explain NAME`: {}\n",
        concept.names[0], concept.related
    ))
}

/// Explains the concept that a longer phrase mentions. The longest match wins, and on a tie the last, as in
/// `consumer rebalance`.
pub fn within(phrase: &str) -> Option<String> {
    let words = Vec::from_iter(phrase.split_whitespace());
    let mut parts = (1..words.len()).rev().flat_map(|length| words.windows(length).rev());
    let text = parts.find_map(|part| named(&part.join(" ")))?;
    Some(format!("Nothing is called `{phrase}`. The closest term is:\n\n{text}"))
}
