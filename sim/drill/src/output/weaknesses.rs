//! Gathers the cells that have the same cause.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::words;
use crate::kind::Kind;
use crate::results::{Cause, Cell, Results, Row, Subject};

pub(super) struct Weakness<'a> {
    pub text: &'a str,
    /// The worst comes first.
    pub cells: Vec<(&'a Row, &'a Cell, &'a Cause)>,
}

/// The harmed cells: those of single failures first, and the worst first among them.
pub(super) fn ranked(results: &Results) -> Vec<(&Row, &Cell)> {
    let mut cells = Vec::from_iter(results.cells().filter(|(row, _)| !row.kind.is_severe()));
    cells.extend(worst_of_severe(results).concat());
    cells.retain(|(_, cell)| cell.harm().is_some());
    cells.sort_by_key(|(row, cell)| {
        (
            row.kind.is_severe(),
            Reverse((results.is_failing(row, cell), cell.harm())),
        )
    });
    cells
}

/// For each kind of severe failure, the cells with its worst harm.
pub(super) fn worst_of_severe(results: &Results) -> Vec<Vec<(&Row, &Cell)>> {
    let mut kinds: BTreeMap<Kind, Vec<_>> = BTreeMap::new();
    for (row, cell) in results.cells().filter(|(row, _)| row.kind.is_severe()) {
        kinds.entry(row.kind).or_default().push((row, cell));
    }
    for cells in kinds.values_mut() {
        let worst = cells.iter().filter_map(|(_, cell)| cell.harm()).max();
        cells.retain(|(_, cell)| cell.harm() == worst);
    }
    kinds.into_values().collect()
}

/// Tables refer to a weakness by its index plus one.
pub(super) fn weaknesses(results: &Results) -> Vec<Weakness<'_>> {
    let mut all: Vec<Weakness<'_>> = Vec::new();
    for (row, cell) in ranked(results) {
        for cause in &cell.causes {
            match all.iter_mut().find(|known| known.text == cause.text) {
                Some(known) if row.kind.is_severe() && !known.is_severe() => {}
                Some(known) => known.cells.push((row, cell, cause)),
                None => all.push(Weakness {
                    text: &cause.text,
                    cells: vec![(row, cell, cause)],
                }),
            }
        }
    }
    all
}

/// The numbers of the weaknesses behind some cells.
pub(super) fn numbers<'a>(all: &[Weakness<'_>], cells: impl IntoIterator<Item = &'a Cell>) -> BTreeSet<usize> {
    let causes = cells.into_iter().flat_map(|cell| &cell.causes);
    causes
        .filter_map(|cause| Some(all.iter().position(|known| known.text == cause.text)? + 1))
        .collect()
}

impl<'a> Weakness<'a> {
    /// Whether only severe failures show it.
    pub fn is_severe(&self) -> bool {
        self.cells[0].0.kind.is_severe()
    }

    /// `audit: one replica`. Groups are left out if they only suffer from their topics.
    pub fn title(&self, width: usize) -> String {
        let mut subjects = BTreeSet::from_iter(self.cells.iter().map(|(_, cell, _)| &cell.subject));
        let first = core::mem::discriminant(*subjects.first().expect("it has a cell"));
        subjects.retain(|subject| core::mem::discriminant(*subject) == first);
        format!("{}: {}", words::names(subjects, width), self.text)
    }

    /// For each cure that worked, the worst cell that needed the fewest other cures.
    pub fn cures(&self) -> Vec<(&'a Row, &'a Cell, &'a Cause)> {
        let mut cured = Vec::from_iter(self.cells.iter().copied().filter(|(_, _, cause)| cause.cure.is_some()));
        cured.sort_by_key(|(_, cell, _)| (cell.subject == Subject::Cluster, cell.causes.len()));
        let mut seen = BTreeSet::new();
        cured.retain(|(_, _, cause)| seen.insert(&cause.cure));
        cured
    }

    /// Its cures, each with its rerun and its price, and where none worked.
    pub fn sentences(&self, all: &[Weakness<'_>]) -> Vec<String> {
        let mut sentences = Vec::new();
        for (row, cell, cause) in self.cures() {
            let (Some(cure), Some(cured)) = (&cause.cure, &cell.cured) else {
                continue;
            };
            let others = numbers(all, [cell])
                .into_iter()
                .filter(|number| all[number - 1].text != self.text);
            let others = Vec::from_iter(others.map(|number| format!("[{number}]"))).join(" ");
            let together = if others.is_empty() {
                others
            } else {
                format!(", with {others}")
            };
            sentences.push(format!("Cure: {cure}{together}."));
            if cell.subject != Subject::Cluster {
                sentences.push(format!("Rerun ({}): {}.", row.title(), words::figures(&cured.figures)));
            }
            let latency = cured
                .p50_ms
                .map(|(before, after)| format!("p50 {before:.1} → {after:.1} ms"));
            let price = Vec::from_iter(latency.into_iter().chain(cause.price.clone()));
            if !price.is_empty() {
                sentences.push(format!("Price: {}.", price.join(", ")));
            }
        }
        let uncured = self
            .cells
            .iter()
            .filter(|(row, cell, _)| cell.cured.is_none() && row.cured_folder.is_some());
        let uncured = Vec::from_iter(uncured.map(|(row, ..)| *row));
        if !uncured.is_empty() && !self.is_severe() {
            sentences.push(format!("No cure worked ({}).", words::failures(&uncured, 60)));
        }
        if sentences.is_empty() && !self.is_severe() {
            sentences.push("No rerun has verified this.".to_owned());
        }
        sentences
    }
}
