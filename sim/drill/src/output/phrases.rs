//! The phrases that all outputs share.

use std::collections::BTreeSet;
use std::path::Path;

use reports::escape::shell_word;
use reports::numbers::{counted, thousands};
use reports::record_counts::Amount;
use reports::requirements::{self, Requirement, Status};
use sim_scenario::toml_file::writer::text;

use crate::assumed::losses;
use crate::kind::Kind;
use crate::results::{Cell, Figures, Harm, Load, Present, Results, Row, Subject};

pub(super) const INCURABLE: &str = "What no setting cures, which does not fail a drill";
pub(super) const SEVERE: &str = "Double failures and worse, which do not fail a drill";

/// The last line of a drill, such as `failed: audit, payments did not survive every single failure`.
pub(super) fn headline(results: &Results) -> String {
    let listing = results.listing();
    let is_open = listing.count(Status::NotChecked) > 0 && !results.has_failed() && !results.is_inconclusive();
    let verdict = if is_open {
        "inconclusive".to_owned()
    } else {
        statement(results)
    };
    let caveats = caveats(results).map(|text| format!("; {text}"));
    verdict + &listing.caveat() + &caveats.unwrap_or_default()
}

/// The verdict without caveats, such as `passed: no loss and no lasting outage in 5 single failures`.
pub fn statement(results: &Results) -> String {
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
        .filter(|row| !row.kind.is_severe() && row.kind > Kind::NoFailure && !row.is_beyond_baseline);
    let single = counted(
        BTreeSet::from_iter(single.map(Row::title)).len() as u64,
        "single failure",
    );
    let state = results
        .cells()
        .filter(|(row, cell)| row.kind == Kind::PresentState && results.is_failing(row, cell));
    let mut stopped = Vec::from_iter(state.map(|(_, cell)| &cell.subject));
    stopped.retain(|subject| **subject != Subject::Cluster);
    match (results.has_baseline, failing.is_empty()) {
        _ if !stopped.is_empty() => format!("failed: the cluster is failing already, in {}", names(stopped, 50)),
        (true, false) => format!("failed: worse than the baseline for {}", names(failing, 60)),
        (false, false) => format!("failed: {} did not survive every single failure", names(failing, 50)),
        _ if results.is_inconclusive() => "inconclusive: not every failure was tested".to_owned(),
        (true, true) => format!("passed: no worse than the baseline in {single}"),
        (false, true) if harmed.is_empty() => format!("passed: no loss and no lasting outage in {single}"),
        (false, true) => format!("passed in {single}, with lesser weaknesses in {}", names(harmed, 50)),
    }
}

/// The caveats that follow the verdict, such as `up to 55 sends failed in orders; 3 risks; assumes Java producers`.
pub fn caveats(results: &Results) -> Option<String> {
    let accepted = results.listing().count(Status::Accepted);
    let mut parts = tolerated_harms(results);
    parts.extend((accepted > 0).then(|| counted(accepted, "requirement") + " accepted"));
    parts.extend((!results.risks.is_empty()).then(|| counted(results.risks.len() as u64, "risk")));
    parts.extend(assumes(results));
    (!parts.is_empty()).then(|| parts.join("; "))
}

/// A harm, the noun and verb that describe the affected records, and the function that counts them.
type HarmCount = (Harm, &'static str, &'static str, fn(&Figures) -> Amount);

/// For a drill that did not fail, describes the highest count of each harm in any single failure.
fn tolerated_harms(results: &Results) -> Vec<String> {
    let counts: [HarmCount; 4] = [
        (Harm::Loss, "record", "lost", |figures| figures.lost),
        (Harm::Disorder, "record", "duplicated", |figures| figures.duplicated),
        (Harm::Disorder, "record", "reordered", |figures| figures.reordered),
        (Harm::FailedSends, "send", "failed", |figures| figures.failed),
    ];
    let describe = |(harm, noun, verb, count): HarmCount| {
        let cells = results
            .cells()
            .filter(|(row, cell)| !row.kind.is_severe() && cell.has(harm));
        let cells = Vec::from_iter(
            cells
                .map(|(_, cell)| cell)
                .filter(|cell| count(&cell.figures).records > 0),
        );
        let max = counted(cells.iter().map(|cell| count(&cell.figures).records).max()?, noun);
        let subjects = BTreeSet::from_iter(cells.iter().map(|cell| &cell.subject));
        Some(format!("up to {max} {verb} in {}", names(subjects, 30)))
    };
    let tolerated = counts.into_iter().filter(|_| !results.has_failed());
    tolerated.filter_map(describe).collect()
}

/// Lists the assumptions, such as `assumes Java producers, and Java consumers in billing`.
fn assumes(results: &Results) -> Option<String> {
    let assumed = &results.assumed_clients;
    let mut clients = Vec::new();
    if !assumed.producers.is_empty() {
        clients.push("Java producers".to_owned());
    }
    for library in &assumed.producer_defaults {
        clients.push(format!("producers with {library}'s defaults"));
    }
    if !assumed.groups.is_empty() {
        let groups = Vec::from_iter(assumed.groups.iter().map(String::as_str));
        clients.push(format!("Java consumers in {}", abridged(&groups, 30)));
    }
    let examples = results.present.examples.iter();
    clients.extend(examples.map(|topic| format!("the example topic {topic}")));
    (!clients.is_empty()).then(|| format!("assumes {}", clients.join(", and ")))
}

/// The requirements that were not checked, and that no row shows as inconclusive.
pub(super) fn without_row(results: &Results) -> impl Iterator<Item = &Requirement> {
    let is_shard = results.shard.is_some_and(|(_, shards)| shards > 1);
    let not_checked = results
        .requirements
        .not_checked()
        .filter(move |one| !(is_shard && one.is_idle));
    not_checked.filter(|one| {
        results
            .rows
            .iter()
            .all(|row| row.title() != one.name || row.inconclusive.is_none())
    })
}

/// The labels of notes that cast no doubt on any requirement. The terminal shows them only with `--verbose`.
pub(super) const BACKGROUND: [&str; 2] = ["note", "assumed"];

/// The notes that accompany the table, each with its label.
pub(super) fn notes(results: &Results) -> Vec<(&'static str, String)> {
    let mut notes = Vec::from_iter(restartable(&results.present).map(|text| ("restart", text)));
    notes.extend(results.present.backlog.clone().map(|text| ("lag", text)));
    notes.extend(results.risks.iter().map(|risk| ("risk", risk.clone())));
    let beyond = results
        .cells()
        .filter(|(row, cell)| row.is_beyond_baseline && cell.harm().is_some());
    let beyond = Vec::from_iter(BTreeSet::from_iter(beyond.map(|(row, _)| row.kind.name())));
    if !beyond.is_empty() {
        let kinds = beyond.join(", ");
        notes.push((
            "new",
            format!("the baseline did not try {kinds}, so those results fail nothing until you replace it"),
        ));
    }
    let mut missed = BTreeSet::new();
    for (row, cell) in results.cells() {
        for miss in cell.missed.iter().filter(|miss| missed.insert(&miss.name)) {
            notes.push(("missed", format!("when {}, {}", row.title(), miss.evidence)));
        }
    }
    for row in &results.rows {
        if let Some(reason) = &row.inconclusive {
            let label = results.doubt(row).map_or("note", |_| "inconclusive");
            notes.push((label, format!("when {}, {reason}", row.title())));
        }
    }
    for requirement in without_row(results) {
        notes.push((
            "not checked",
            format!("{}: {}", requirement.title(), requirement.reason),
        ));
    }
    if let Some(open) = without_row(results).find(|one| one.kind != requirements::Kind::Baseline) {
        let entry = format!("{{ requirement = {}, reason = \"…\" }}", text(&open.title()));
        notes.push(("hint", format!("to accept a doubt, add `{entry}` to `allow`")));
    }
    if results.missing_rows() > 0 {
        let missing = format!(
            "{} of {} trials belong to shards that are missing",
            results.missing_rows(),
            results.planned_rows
        );
        notes.push(("incomplete", missing));
    }
    if results.rows.iter().any(|row| row.load == Load::Probe) {
        notes.push((
            "note",
            "* had a probing load, so its counts and lag are not those of your load; `--full-load` adds these".into(),
        ));
    }
    if results
        .cells()
        .any(|(row, cell)| row.has_trial() && cell.inferred_from.is_some())
    {
        let note = "of topics and groups that fail alike, only some ran; `--all-topics` runs each";
        notes.push(("note", note.into()));
    }
    notes.extend(results.notes.iter().map(|note| ("note", note.clone())));
    if !results.assumed.is_empty() {
        notes.push(("assumed", results.assumed.join("; ")));
    }
    notes.extend(results.rows.iter().filter_map(losses).map(|text| ("assumed", text)));
    notes
}

/// Which brokers can be restarted now, and why the others cannot.
pub(super) fn restartable(present: &Present) -> Option<String> {
    if !present.is_placed {
        return None;
    }
    let ids = |brokers: &[u32]| Vec::from_iter(brokers.iter().map(u32::to_string)).join(", ");
    let mut text = match &present.restartable[..] {
        [] => "no broker can be restarted now".to_owned(),
        [broker] => format!("broker {broker} can be restarted now"),
        brokers => format!("any one of brokers {} can be restarted now", ids(brokers)),
    };
    if present.is_partial && !present.restartable.is_empty() {
        text += ", unless what is not checked says otherwise";
    }
    if present.is_degraded {
        text = format!("replicas are out of sync, and {text}");
    }
    let mut reasons: Vec<(&String, Vec<u32>)> = Vec::new();
    for (broker, reason) in &present.blocked {
        match reasons.iter_mut().find(|(known, _)| *known == reason) {
            Some((_, brokers)) => brokers.push(*broker),
            None => reasons.push((reason, vec![*broker])),
        }
    }
    for (reason, brokers) in reasons {
        text += &format!("; not {} ({reason})", ids(&brokers));
    }
    Some(text)
}

/// Lists names in about `width` characters, such as `orders, audit +3`.
pub(super) fn names<'a>(subjects: impl IntoIterator<Item = &'a Subject>, width: usize) -> String {
    abridged(&Vec::from_iter(subjects.into_iter().map(Subject::name)), width)
}

/// Describes the rows' failures: `broker 1 or 2 crashes`, or `broker crash, disk loss +3` for several kinds.
pub(super) fn failures(rows: &[&Row], width: usize) -> String {
    let kinds = BTreeSet::from_iter(rows.iter().map(|row| row.kind));
    if let Some(kind) = kinds.first()
        && kinds.len() == 1
    {
        let mut seen = BTreeSet::new();
        let mut targets = Vec::from_iter(rows.iter().map(|row| row.target.as_str()));
        targets.retain(|target| seen.insert(*target));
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
    let full = items.join(", ");
    if full.len() <= width || items.len() == 1 {
        return full;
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

pub(super) fn has_lasting_outage(cell: &Cell) -> bool {
    cell.has(Harm::Outage) || cell.has(Harm::NoStandby)
}

pub(super) fn harm(harm: Harm) -> &'static str {
    match harm {
        Harm::SlowFailover => "slow",
        Harm::FallsBehind => "falls behind",
        Harm::AtRisk => "at risk",
        Harm::NoStandby => "no standby",
        Harm::Disorder => "disorder",
        Harm::FailedSends => "sends fail",
        Harm::MissedBound => "missed",
        Harm::Outage => "outage",
        Harm::Loss => "loss",
    }
}

/// Formats figures as `0 lost, 3 duplicated, unavailable for 11 s`.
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

/// Describes a cell in full, on one line.
pub(super) fn cell(cell: &Cell) -> String {
    let mut parts = Vec::from_iter(cell.missed.iter().map(|miss| miss.evidence.clone()));
    if cell.subject != Subject::Cluster {
        parts.push(figures(&cell.figures));
    }
    for cause in &cell.causes {
        parts.push(format!("cause: {}", cause.text));
        parts.extend(cause.cure.iter().map(|cure| format!("cure: {cure}")));
        parts.extend(cause.advice.clone());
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
    let digest = row
        .digest
        .as_ref()
        .map(|digest| format!(" --digest {}", shell_word(digest)));
    format!(
        "trial replay {} --seed {}{}",
        shell_word(&file.to_string_lossy()),
        results.seed,
        digest.unwrap_or_default()
    )
}
