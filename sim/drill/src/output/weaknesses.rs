//! Groups harmed cells by cause.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::phrases;
use crate::kind::Kind;
use crate::procedures::{companions, proofs};
use crate::results::{Cause, Cell, Results, Row, Subject};

pub(super) struct Weakness<'a> {
    pub text: &'a str,
    /// The cells that have this cause, worst first.
    pub cells: Vec<Finding<'a>>,
}

type Finding<'a> = (&'a Row, &'a Cell, &'a Cause);

/// The harmed cells, single failures first and then worst first. Harms that depend on assumed clients or loads rank
/// below the others.
pub(super) fn ranked(results: &Results) -> Vec<(&Row, &Cell)> {
    let mut cells = Vec::from_iter(results.cells().filter(|(row, _)| !row.kind.is_severe()));
    cells.extend(worst_of_severe(results).concat());
    cells.retain(|(_, cell)| cell.harm().is_some());
    cells.sort_by_key(|(row, cell)| {
        (
            row.kind.is_severe(),
            Reverse((!cell.is_assumed, results.is_failing(row, cell), cell.harm())),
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

/// All weaknesses. Tables refer to each by its index plus one.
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

/// The numbers (from 1) of the weaknesses that explain `cells`.
pub(super) fn numbers<'a>(all: &[Weakness<'_>], cells: impl IntoIterator<Item = &'a Cell>) -> BTreeSet<usize> {
    let causes = cells.into_iter().flat_map(|cell| &cell.causes);
    causes
        .filter_map(|cause| Some(all.iter().position(|known| known.text == cause.text)? + 1))
        .collect()
}

impl<'a> Weakness<'a> {
    /// Whether only severe failures reveal this weakness.
    pub fn is_severe(&self) -> bool {
        self.cells[0].0.kind.is_severe()
    }

    /// A title such as `audit: one replica`. Groups that are affected only through their topics are omitted.
    pub fn title(&self, width: usize) -> String {
        format!("{}: {}", phrases::names(self.subjects(), width), self.cause())
    }

    /// The weakness's text, and where the setting's value came from.
    pub fn cause(&self) -> String {
        let mut origins = self.cells.iter().filter_map(|(_, _, cause)| cause.origin.as_ref());
        let Some(first) = origins.next() else {
            return self.text.to_owned();
        };
        let others = if origins.any(|other| other != first) {
            ", and elsewhere"
        } else {
            ""
        };
        format!("{} ({first}{others})", self.text)
    }

    pub fn subjects(&self) -> BTreeSet<&'a Subject> {
        let causes = self.cells.iter();
        let mut subjects =
            BTreeSet::from_iter(causes.map(|(_, cell, cause)| cause.of.as_ref().unwrap_or(&cell.subject)));
        let first = core::mem::discriminant(*subjects.first().expect("it has a cell"));
        subjects.retain(|subject| core::mem::discriminant(*subject) == first);
        subjects
    }

    /// One representative cell for each distinct combination of a working cure and the other cures that it needed.
    pub fn cures(&self) -> Vec<Finding<'a>> {
        self.variants().into_iter().map(|(proof, _)| proof).collect()
    }

    /// Like `cures`, but also lists the subjects to which each combination applies.
    fn variants(&self) -> Vec<(Finding<'a>, Vec<&'a Subject>)> {
        let cells = self.cells.iter().map(|(row, cell, cause)| ((*row, *cause), *cell));
        let mut variants: Vec<(Finding<'a>, Vec<&Subject>)> = Vec::new();
        for ((row, cause), cell) in proofs(cells, self.text) {
            let is_same = |(_, known, known_cause): &Finding<'_>| {
                known_cause.cure == cause.cure && companions(known, self.text) == companions(cell, self.text)
            };
            match variants.iter_mut().find(|(known, _)| is_same(known)) {
                Some((_, subjects)) => subjects.push(&cell.subject),
                None => variants.push(((row, cell, cause), vec![&cell.subject])),
            }
        }
        variants
    }

    /// Sentences on the cures, their costs, and the failures for which none worked. `has_figures` adds the measurements
    /// from the reruns.
    pub fn sentences(&self, all: &[Weakness<'_>], has_figures: bool) -> Vec<String> {
        let variants = self.variants();
        let mut sentences = Vec::new();
        for ((row, cell, cause), subjects) in &variants {
            let (Some(cure), Some(cured)) = (&cause.cure, &cell.cured) else {
                continue;
            };
            let others = companions(cell, self.text);
            let numbers = (1..).zip(all).filter(|(_, other)| others.contains(other.text));
            let together = match Vec::from_iter(numbers.map(|(number, _)| format!("[{number}]"))).join(" ") {
                numbers if numbers.is_empty() => numbers,
                numbers => format!(", with {numbers}"),
            };
            if !has_figures {
                let price = cause
                    .price
                    .as_ref()
                    .map_or(String::new(), |price| format!(" Price: {price}."));
                let sentence = format!("Cure: {cure}.{price}");
                if !sentences.contains(&sentence) {
                    sentences.push(sentence);
                }
                continue;
            }
            sentences.push(match variants.len() {
                1 => format!("Cure: {cure}{together}."),
                _ => format!(
                    "Cure: {cure}{together}, for {}.",
                    phrases::names(subjects.iter().copied(), 40)
                ),
            });
            if cell.subject != Subject::Cluster {
                sentences.push(format!(
                    "Rerun ({}): {}.",
                    row.title(),
                    phrases::figures(&cured.figures)
                ));
            }
            let latency = cured
                .p50_ms
                .map(|(before, after)| format!("p50 {before:.1} → {after:.1} ms"));
            let price = Vec::from_iter(latency.into_iter().chain(cause.price.clone()));
            if !price.is_empty() {
                sentences.push(format!("Price: {}.", price.join(", ")));
            }
        }
        let advice = BTreeSet::from_iter(self.cells.iter().filter_map(|(_, _, cause)| cause.advice.clone()));
        if self.is_severe() || !advice.is_empty() {
            sentences.extend(advice);
            return sentences;
        }
        let cured = self.cells.iter().filter(|(_, _, cause)| cause.cure.is_some());
        let cured = BTreeSet::from_iter(cured.map(|(row, ..)| row.number));
        let uncured = self.cells.iter().filter(|(_, cell, _)| cell.is_uncured);
        let (partly_cured, uncured): (Vec<&Row>, _) = uncured
            .map(|(row, ..)| *row)
            .partition(|row| cured.contains(&row.number));
        for (lead, rows) in [
            ("It does not cure everything", partly_cured),
            ("No cure worked", uncured),
        ] {
            if !rows.is_empty() {
                sentences.push(format!("{lead} ({}).", phrases::failures(&rows, 60)));
            }
        }
        if sentences.is_empty() {
            sentences.push("No rerun has verified this.".to_owned());
        }
        sentences
    }
}
