//! Reads and prints `finders.txt`, which lists the rules that detect each quirk and each caught mutant.

use std::collections::BTreeSet;

use crate::hunt::{Baseline, Hunter};
use crate::sites::Site;

/// The quirk names or mutant ids in `finders.txt`. `kind` is `quirk` or `mutant`.
pub fn listed(kind: &str) -> impl Iterator<Item = &'static str> {
    let lines = include_str!("../finders.txt").lines();
    lines.filter_map(move |line| line.strip_prefix(kind)?.split([' ', ':']).nth(1))
}

/// Prints the lines of `finders.txt` for these mutants and for the quirks that it already lists.
pub fn print<'a>(hunter: &Hunter, baseline: &Baseline, mutants: impl Iterator<Item = (usize, &'a Site)>) {
    for quirk in listed("quirk") {
        print_line(&format!("quirk {quirk}"), hunter.quirk_finders(quirk));
    }
    for (switch, site) in mutants {
        let subject = format!("mutant {} {}", site.id, site.file.display());
        print_line(&subject, hunter.finders(switch, baseline));
    }
}

fn print_line(subject: &str, finders: BTreeSet<String>) {
    if finders.is_empty() {
        println!("no rule reports {subject}");
    } else {
        println!("{subject}: {}", Vec::from_iter(finders).join(" "));
    }
}
