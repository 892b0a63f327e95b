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

/// Appends the harmful survivors to `mutants`, and prints those that cannot be planted.
pub fn add_harmful(sites: &[Site], mutants: &mut Vec<Site>) {
    for (id, _) in labels().filter(|(_, label)| !is_harmless_label(label)) {
        match sites.iter().find(|site| site.id == id) {
            None => println!("skipping survivor {id}: its code has changed"),
            Some(site) if mutants.iter().any(|other| other.overlaps(site)) => {
                println!("skipping survivor {id}: it overlaps another mutant");
            }
            Some(site) => mutants.push(site.clone()),
        }
    }
}
