//! The phrases that all outputs share.

use std::collections::BTreeSet;
use std::path::Path;

use reports::escape::shell_word;
use reports::numbers::{counted, thousands};
use reports::requirements::Requirement;

use crate::kind::Kind;
use crate::results::{Cell, Figures, Harm, Load, Results, Row, Subject};

pub(super) const SEVERE: &str = "Double failures and worse, which do not fail a drill";

/// `failed: audit, payments did not survive every single failure`
pub(super) fn headline(results: &Results) -> String {
    let mut failing = BTreeSet::new();
    let mut harmed = BTreeSet::new();
    for (row, cell) in results.cells().filter(|(row, _)| !row.kind.is_severe()) {
        if results.is_failing(row, cell) {
            failing.insert(&cell.subject);
        } else if cell.harm().is_some() {
            harmed.insert(&cell.subject);
        }
    }
    let single = results
        .rows
        .iter()
        .filter(|row| !row.kind.is_severe() && row.kind != Kind::NoFailure);
    let single = counted(
        BTreeSet::from_iter(single.map(Row::title)).len() as u64,
        "single failure",
    );
    let verdict = match (results.has_baseline, failing.is_empty()) {
        (true, false) => format!("failed: worse than the baseline for {}", names(failing, 60)),
        (false, false) => format!("failed: {} did not survive every single failure", names(failing, 50)),
        _ if results.is_inconclusive() => "inconclusive: not every failure was tested".to_owned(),
        (true, true) => format!("passed: no worse than the baseline in {single}"),
        (false, true) if harmed.is_empty() => format!("passed: no loss and no lasting outage in {single}"),
        (false, true) => format!("passed in {single}, with lesser weaknesses in {}", names(harmed, 50)),
    };
    verdict + &results.listing().caveat()
}

/// The requirements that were not checked, and that no row shows as inconclusive.
pub(super) fn without_row(results: &Results) -> impl Iterator<Item = &Requirement> {
    let not_checked = results.requirements.not_checked();
    not_checked.filter(|one| results.rows.iter().all(|row| row.title() != one.name))
}

/// What the reader must know to trust the result, each with its label.
pub(super) fn remarks(results: &Results) -> Vec<(&'static str, String)> {
    let mut remarks = Vec::new();
    let mut missed = BTreeSet::new();
    for (row, cell) in results.cells() {
        for miss in cell.missed.iter().filter(|miss| missed.insert(&miss.name)) {
            remarks.push(("missed", format!("when {}, {}", row.title(), miss.evidence)));
        }
    }
    for row in &results.rows {
        if let Some(reason) = &row.inconclusive {
            remarks.push(("inconclusive", format!("when {}, {reason}", row.title())));
        }
    }
    for requirement in without_row(results) {
        remarks.push((
            "not checked",
            format!("{}: {}", requirement.title(), requirement.reason),
        ));
    }
    if results.missing_rows() > 0 {
        let missing = format!(
            "{} of {} trials belong to shards that are missing",
            results.missing_rows(),
            results.planned_rows
        );
        remarks.push(("incomplete", missing));
    }
    if results.rows.iter().any(|row| row.load == Load::Probe) {
        remarks.push((
            "note",
            "* had a probing load, so its counts and lag are not those of your load; `--full-load` adds these".into(),
        ));
    }
    remarks.extend(results.notes.iter().map(|note| ("note", note.clone())));
    if !results.assumed.is_empty() {
        remarks.push(("assumed", results.assumed.join("; ")));
    }
    remarks
}

/// `orders, audit +3`, in about `width` characters.
pub(super) fn names<'a>(subjects: impl IntoIterator<Item = &'a Subject>, width: usize) -> String {
    abridged(&Vec::from_iter(subjects.into_iter().map(Subject::name)), width)
}

/// `broker 1 or 2 crashes`, or for several kinds `broker crash, disk loss +3`.
pub(super) fn failures(rows: &[&Row], width: usize) -> String {
    let kinds = BTreeSet::from_iter(rows.iter().map(|row| row.kind));
    if let Some(kind) = kinds.first()
        && kinds.len() == 1
    {
        let mut targets = Vec::from_iter(rows.iter().map(|row| row.target.as_str()));
        targets.dedup();
        for target in &mut targets[1..] {
            *target = target.rsplit(' ').next().unwrap_or(target);
        }
        let title = format!("{} {}", targets.join(" or "), kind.verb());
        if title.len() <= width {
            return title;
        }
    }
    abridged(&Vec::from_iter(kinds.into_iter().map(Kind::name)), width).replace('-', " ")
}

fn abridged(items: &[&str], width: usize) -> String {
    let whole = items.join(", ");
    if whole.len() <= width || items.len() == 1 {
        return whole;
    }
    let shortened = |shown: usize| format!("{} +{}", items[..shown].join(", "), items.len() - shown);
    let fitting = (2..items.len()).map(shortened).take_while(|text| text.len() <= width);
    fitting.last().unwrap_or_else(|| shortened(1))
}

pub(super) fn seconds(seconds: f64) -> String {
    if seconds < 1.0 {
        "<1 s".to_owned()
    } else {
        format!("{} s", thousands(seconds.round() as u64))
    }
}

pub(super) fn is_lasting(cell: &Cell) -> bool {
    cell.has(Harm::Outage) || cell.has(Harm::NoStandby)
}

pub(super) fn harm(harm: Harm) -> &'static str {
    match harm {
        Harm::SlowFailover => "slow",
        Harm::FallsBehind => "falls behind",
        Harm::NoStandby => "no standby",
        Harm::Disorder => "disorder",
        Harm::FailedSends => "sends fail",
        Harm::MissedBound => "missed",
        Harm::Outage => "outage",
        Harm::Loss => "loss",
    }
}

/// `0 lost, 3 duplicated, unavailable for 11 s`
pub(super) fn figures(figures: &Figures) -> String {
    let mut parts = vec![format!("{} lost", figures.lost)];
    for (amount, name) in [
        (figures.duplicated, "duplicated"),
        (figures.reordered, "reordered"),
        (figures.failed, "failed"),
    ] {
        if amount.records > 0 {
            parts.push(format!("{amount} {name}"));
        }
    }
    parts.extend(
        figures
            .unavailable
            .map(|time| format!("unavailable for {}", seconds(time))),
    );
    parts.extend(figures.peak_lag.map(|lag| format!("peak lag {}", thousands(lag))));
    parts.join(", ")
}

/// All that is known of a cell, in one line.
pub(super) fn cell(cell: &Cell) -> String {
    let mut parts = Vec::from_iter(cell.missed.iter().map(|miss| miss.evidence.clone()));
    if cell.subject != Subject::Cluster {
        parts.push(figures(&cell.figures));
    }
    for cause in &cell.causes {
        parts.push(format!("cause: {}", cause.text));
        parts.extend(cause.cure.iter().map(|cure| format!("cure: {cure}")));
    }
    format!(
        "{} ({}): {}",
        cell.subject.name(),
        cell.harm().map_or("survives", harm),
        parts.join("; ")
    )
}

/// The command that repeats a row of the drill in `folder`.
pub(super) fn replay(results: &Results, row: &Row, folder: &Path) -> String {
    let file = folder.join(&row.folder).join("scenario.toml");
    format!(
        "trial replay {} --seed {}",
        shell_word(&file.to_string_lossy()),
        results.seed
    )
}
