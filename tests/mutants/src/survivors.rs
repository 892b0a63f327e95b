//! The labels of `survivors.txt`.

use crate::sites::Site;

/// Each listed mutant's id and label.
fn labels() -> impl Iterator<Item = (&'static str, &'static str)> {
    include_str!("../survivors.txt").lines().filter_map(|line| {
        let mut words = line.split_whitespace();
        words.next().zip(words.next())
    })
}

fn is_harmless_label(label: &str) -> bool {
    matches!(label, "equivalent" | "guard" | "cost")
}

/// Whether a mutant is labelled as one that breaks no guarantee.
pub fn is_harmless(site: &Site) -> bool {
    labels().any(|(id, label)| id == site.id && is_harmless_label(label))
}

/// The ids of the surviving mutants that are not labelled harmless.
pub fn harmful() -> impl Iterator<Item = &'static str> {
    labels()
        .filter(|(_, label)| !is_harmless_label(label))
        .map(|(id, _)| id)
}
