//! The tables of failures. Similar cells are merged into one line.

use std::collections::BTreeSet;

use reports::numbers::thousands;
use reports::record_counts::Amount;
use reports::table::{self, Table};

use super::phrases;
use super::weaknesses::{Weakness, numbers, ranked, worst_of_severe};
use crate::kind::Kind;
use crate::results::{Cell, Figures, Harm, Load, Results, Row, Subject};

const HEAD: [&str; 10] = [
    "failure",
    "who",
    "result",
    "lost",
    "duplicated",
    "reordered",
    "failed",
    "unavailable",
    "peak lag",
    "recovery",
];

const OK: &str = "ok";

/// The key by which cells are merged into one line.
#[derive(PartialEq, Eq)]
struct LineKey {
    harm: Option<Harm>,
    is_known: bool,
    is_beyond_baseline: bool,
    weaknesses: BTreeSet<usize>,
    kind: Option<Kind>,
    load: Option<Load>,
    row: Option<usize>,
}

type Line<'a> = Vec<(&'a Row, &'a Cell)>;

/// The table of single failures, worst first. With `is_verbose`, each line covers only one failure.
pub(super) fn single(results: &Results, all: &[Weakness<'_>], is_verbose: bool) -> Table {
    let unharmed = results.cells().filter(|(_, cell)| cell.harm().is_none());
    let mut lines: Vec<(LineKey, Line<'_>)> = Vec::new();
    for (row, cell) in ranked(results)
        .into_iter()
        .chain(unharmed)
        .filter(|(row, _)| !row.kind.is_severe())
    {
        let is_repeated = row.load == Load::Probe
            && results.rows.iter().any(|other| {
                other.load == Load::Full && other.kind == row.kind && other.cells.len() >= row.cells.len()
            });
        if is_repeated && cell.harm().is_none() && !is_verbose {
            continue;
        }
        let line_key = LineKey {
            harm: cell.harm(),
            is_known: cell.is_known,
            is_beyond_baseline: row.is_beyond_baseline,
            weaknesses: numbers(all, [cell]),
            kind: cell.causes.is_empty().then(|| family(row.kind)),
            load: is_repeated.then_some(row.load),
            row: (is_verbose || row.inconclusive.is_some()).then_some(row.number),
        };
        match lines.iter_mut().find(|(known, _)| *known == line_key) {
            Some((_, line)) => line.push((row, cell)),
            None => lines.push((line_key, vec![(row, cell)])),
        }
    }
    table(results, all, lines.into_iter().map(|(_, line)| line), is_verbose)
}

/// How many lines at the start of [`single`] have a harm.
pub(super) fn harmed_lines(table: &Table) -> usize {
    table.rows.iter().take_while(|row| row[2].text != OK).count()
}

/// The tables of incurable and severe failures, which never fail a drill, with their headings. They show the worst
/// cells of each kind. Empty tables are omitted.
pub(super) fn severe(results: &Results, all: &[Weakness<'_>], is_verbose: bool) -> Vec<(&'static str, Table)> {
    let mut lines = worst_of_severe(results);
    lines.sort_by_key(|line| std::cmp::Reverse(line[0].1.harm()));
    let (incurable, severe): (Vec<_>, _) = lines.into_iter().partition(|line| line[0].0.kind.is_incurable());
    let mut tables = Vec::new();
    for (heading, lines) in [(phrases::INCURABLE, incurable), (phrases::SEVERE, severe)] {
        if !lines.is_empty() {
            tables.push((heading, table(results, all, lines.into_iter(), is_verbose)));
        }
    }
    tables
}

/// Maps all kinds of failure whose failover waits for the same timeout to one representative.
fn family(kind: Kind) -> Kind {
    match kind {
        Kind::DiskLoss | Kind::ZoneCrash | Kind::ControllerCrash | Kind::ControllerDiskLoss => Kind::BrokerCrash,
        Kind::Redeploy | Kind::LostResponses => Kind::RollingRestart,
        _ if kind.is_silent() => Kind::BrokerFreeze,
        _ if kind.tests_capacity() => Kind::NoFailure,
        _ => kind,
    }
}

fn table<'a>(
    results: &Results,
    all: &[Weakness<'_>],
    lines: impl Iterator<Item = Line<'a>>,
    is_verbose: bool,
) -> Table {
    // Show the `failed` column only if needed, since the table is already wide.
    let has_failed_sends = results
        .cells()
        .any(|(row, cell)| !row.kind.is_severe() && cell.has(Harm::FailedSends));
    let is_shown = |head: &&str| has_failed_sends || *head != "failed";
    let mut table = Table::new(HEAD.into_iter().filter(is_shown), 3);
    for line in lines {
        let (row, cell) = line[0];
        let mut rows = Vec::from_iter(line.iter().map(|(row, _)| *row));
        rows.dedup_by_key(|row| row.number);
        let probed = if rows.iter().any(|row| row.load == Load::Probe) {
            "*"
        } else {
            ""
        };
        let subjects = BTreeSet::from_iter(line.iter().map(|(_, cell)| &cell.subject));
        let who = match cell.harm() {
            Some(_) => phrases::names(subjects, if is_verbose { 60 } else { 16 }),
            None if rows.iter().flat_map(|row| &row.cells).any(|cell| cell.harm().is_some()) => "all others".to_owned(),
            None => "all".to_owned(),
        };
        let mut result = match cell.harm() {
            Some(harm) if row.is_beyond_baseline => format!("new {}", phrases::harm(harm)),
            Some(harm) if cell.is_known && !row.kind.is_severe() => format!("known {}", phrases::harm(harm)),
            Some(harm) => phrases::harm(harm).to_owned(),
            None if row.inconclusive.is_some() => "untested".to_owned(),
            None => OK.to_owned(),
        };
        // A severe failure also triggers the weaknesses of single failures, so list only its own if it has any.
        let mut causes = numbers(all, line.iter().map(|(_, cell)| *cell));
        if causes.iter().any(|number| all[number - 1].is_severe()) {
            causes.retain(|number| all[number - 1].is_severe());
        }
        if !causes.is_empty() {
            result += &format!(" [{}]", Vec::from_iter(causes.iter().map(usize::to_string)).join(","));
        }
        let mut texts = vec![
            table::Cell::new(phrases::failures(&rows, if is_verbose { 60 } else { 32 }) + probed),
            table::Cell::new(who),
            table::Cell::new(result).bad_if(results.is_failing(row, cell)),
        ];
        texts.extend(figures(&line).map(|text| table::Cell::new(text.as_deref().unwrap_or("-"))));
        let shown = texts.into_iter().zip(HEAD).filter(|(_, head)| is_shown(head));
        table.rows.push(shown.map(|(text, _)| text).collect());
    }
    table
}

/// The worst of each figure in a line.
fn figures(line: &Line<'_>) -> [Option<String>; 7] {
    let counted = line.iter().filter(|(_, cell)| cell.subject != Subject::Cluster);
    let Some(worst) = counted.map(|(_, cell)| cell.figures).reduce(Figures::worst) else {
        return Default::default();
    };
    let count = |amount: Amount| Some(amount.to_string());
    let is_lasting = line.iter().any(|(_, cell)| phrases::has_lasting_outage(cell));
    let at_least = if worst.is_unrecovered { ">" } else { "" };
    [
        count(worst.lost),
        count(worst.duplicated),
        count(worst.reordered),
        count(worst.failed),
        if is_lasting {
            Some("until back".to_owned())
        } else {
            worst.unavailable.map(phrases::seconds)
        },
        worst.peak_lag.map(thousands),
        worst
            .recovery
            .map(|time| format!("{at_least}{}", phrases::seconds(time))),
    ]
}
