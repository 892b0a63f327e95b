//! The heat map of topics and groups against failures. Subjects that fail in the same way share a line, so the map does
//! not grow with the cluster.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use reports::escape::xml;
use reports::numbers::{counted, thousands};

use super::{noun, plots};
use crate::kind::Kind;
use crate::output::phrases;
use crate::output::weaknesses::{Weakness, numbers};
use crate::results::{Cell, Harm, Load, Results, Row, Subject};

const LEGEND: &str = "<p class=\"legend\"><span class=\"loss\">loss</span> <span class=\"red\">lasting outage or missed bound</span> \
    <span class=\"amber\">lesser weakness</span> <span class=\"wait\">survives, after this wait</span> \
    <span class=\"ok\">hardly affected</span> <span class=\"untested\">untested</span> \
    <span class=\"ok inferred\">inferred, not run</span> A cell shows the worst of its line, and opens the plots of its trial.</p>\n";

/// The maximum number of names that a line shows before it is expanded.
const SHOWN_NAMES: usize = 8;
/// The maximum number of columns that fit a laptop screen.
const MAX_COLUMNS: usize = 14;

/// The key by which subjects are merged into one line: their results under single failures, regardless of which broker
/// failed.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct LineKey {
    noun: &'static str,
    /// Whether the subjects have a harm that does not depend on an assumed client or load.
    is_real: bool,
    is_failing: bool,
    harms: BTreeMap<Kind, Harm>,
    weaknesses: BTreeSet<usize>,
}

struct Line<'a> {
    key: LineKey,
    members: Vec<Member<'a>>,
}

struct Member<'a> {
    subject: &'a Subject,
    /// The subject's cell in each column.
    cells: Vec<Option<&'a Cell>>,
}

/// The worst cell of a line under one failure.
#[derive(Clone, Copy)]
struct Worst<'a> {
    row: &'a Row,
    cell: &'a Cell,
    /// The number of the line's members that have the same harm as `cell`.
    count: usize,
}

pub(super) fn heat_map(results: &Results, all: &[Weakness<'_>]) -> String {
    let mut columns = Vec::from_iter(&results.rows);
    columns.sort_by_key(|row| part(row.kind));
    let lines = lines(results, &columns, all);
    let mut html = String::new();
    for shown in tables(&columns) {
        html += &format!(
            "<div class=\"heat\"><table>\n{}<tbody>\n",
            head(&columns[shown.clone()])
        );
        for line in &lines {
            let cells = Vec::from_iter((0..columns.len()).map(|column| line.worst(columns[column], column)));
            html += &format!("<tr><th scope=\"row\">{}</th>", line.label(&cells, all));
            for (row, worst) in columns[shown.clone()].iter().zip(&cells[shown.clone()]) {
                let class = if row.kind.is_severe() { " class=\"severe\"" } else { "" };
                let tile = worst.map(|worst| worst.tile(line.members.len()));
                html += &format!("<td{class}>{}</td>", tile.unwrap_or_default());
            }
            html += "</tr>\n";
        }
        html += "</tbody>\n</table></div>\n";
    }
    html + LEGEND
}

/// The range of columns in each table. If one table cannot hold all columns, the severe failures start a new one.
fn tables(columns: &[&Row]) -> Vec<Range<usize>> {
    let mut single = columns.partition_point(|row| !row.kind.is_severe());
    if columns.len() <= MAX_COLUMNS {
        single = columns.len();
    }
    let mut tables = Vec::new();
    for part in [0..single, single..columns.len()]
        .into_iter()
        .filter(|part| !part.is_empty())
    {
        let width = part.len().div_ceil(part.len().div_ceil(MAX_COLUMNS));
        let starts = part.clone().step_by(width);
        tables.extend(starts.map(|start| start..(start + width).min(part.end)));
    }
    tables
}

/// The sort key and title of the column section that a kind of failure belongs to.
fn part(kind: Kind) -> (u8, &'static str) {
    if kind == Kind::PresentState {
        (0, "Now")
    } else if kind.is_incurable() {
        (3, "No cure")
    } else if kind.is_severe() {
        (2, "Double failures and worse")
    } else {
        (1, "Single failures")
    }
}

fn head(columns: &[&Row]) -> String {
    let mut html = "<thead><tr><td></td>".to_owned();
    for rows in columns.chunk_by(|left, right| part(left.kind) == part(right.kind)) {
        let (_, title) = part(rows[0].kind);
        html += &format!("<th class=\"part\" colspan=\"{}\">{title}</th>", rows.len());
    }
    html += "</tr>\n<tr><th scope=\"col\">worst single failure, and its causes</th>";
    for row in columns {
        let probed = if row.load == Load::Probe && row.has_trial() {
            "*"
        } else {
            ""
        };
        html += &format!("<th scope=\"col\">{}{probed}</th>", xml(&row.title()));
    }
    html + "</tr></thead>\n"
}

/// The lines of the map, worst first.
fn lines<'a>(results: &Results, columns: &[&'a Row], all: &[Weakness<'_>]) -> Vec<Line<'a>> {
    let mut subjects: BTreeMap<&Subject, Vec<Option<&Cell>>> = BTreeMap::new();
    for (column, row) in columns.iter().enumerate() {
        for cell in &row.cells {
            subjects
                .entry(&cell.subject)
                .or_insert_with(|| vec![None; columns.len()])[column] = Some(cell);
        }
    }
    let mut alike: BTreeMap<LineKey, Vec<Member<'a>>> = BTreeMap::new();
    for (subject, cells) in subjects {
        let mut key = LineKey {
            noun: noun(subject),
            is_real: false,
            is_failing: false,
            harms: BTreeMap::new(),
            weaknesses: BTreeSet::new(),
        };
        for (row, cell) in columns.iter().zip(&cells).filter(|(row, _)| !row.kind.is_severe()) {
            if let Some(cell) = cell
                && let Some(harm) = cell.harm()
            {
                key.is_real |= !cell.is_assumed;
                key.is_failing |= results.is_failing(row, cell);
                let worst = key.harms.entry(row.kind).or_insert(harm);
                *worst = harm.max(*worst);
                key.weaknesses.extend(numbers(all, [*cell]));
            }
        }
        alike.entry(key).or_default().push(Member { subject, cells });
    }
    let mut lines = Vec::from_iter(alike.into_iter().map(|(key, members)| Line { key, members }));
    lines.sort_by_cached_key(|Line { key, members }| {
        let harms = &key.harms;
        // A current outage is more urgent than a potential one.
        let severity = (
            key.is_real,
            key.is_failing,
            harms.get(&Kind::PresentState) >= Some(&Harm::Outage),
        );
        (
            Reverse((severity, harms.values().max().copied(), harms.len())),
            members[0].subject,
        )
    });
    lines
}

impl<'a> Line<'a> {
    fn worst(&self, row: &'a Row, column: usize) -> Option<Worst<'a>> {
        let cells = || self.members.iter().filter_map(|member| member.cells[column]);
        let cell = cells().min_by_key(|cell| Reverse(severity(cell)))?;
        let count = cells().filter(|other| other.harm() == cell.harm()).count();
        Some(Worst { row, cell, count })
    }

    /// The line's header, with its worst result, names and causes. It stays in view on a narrow screen.
    fn label(&self, cells: &[Option<Worst<'_>>], all: &[Weakness<'_>]) -> String {
        let single = cells.iter().flatten().filter(|worst| !worst.row.kind.is_severe());
        let worst = single.min_by_key(|worst| {
            let is_untested = worst.cell.harm().is_none() && worst.row.inconclusive.is_some();
            let is_real = worst.cell.harm().is_some() && !worst.cell.is_assumed;
            Reverse((is_real, worst.cell.harm(), is_untested, severity(worst.cell)))
        });
        let tile = worst.map_or_else(|| "<span></span>".to_owned(), |worst| worst.tile(worst.count));
        let weaknesses = self.key.weaknesses.iter();
        let causes = weaknesses.map(|number| format!("<a href=\"#cause-{number}\">{}</a>", xml(all[number - 1].text)));
        let causes = Vec::from_iter(causes).join("; ");
        format!(
            "<div class=\"label\">{tile}<div>{}<div class=\"causes\">{causes}</div></div></div>",
            self.names()
        )
    }

    fn names(&self) -> String {
        let noun = self.key.noun;
        let name = |member: &Member<'_>| xml(member.subject.name());
        if let [member] = &self.members[..] {
            return format!("<div class=\"who\">{noun} <b>{}</b></div>", name(member));
        }
        let mut shown = Vec::from_iter(self.members.iter().take(SHOWN_NAMES).map(name)).join(", ");
        if self.members.len() > SHOWN_NAMES {
            shown += ", …";
        }
        let mut html = format!(
            "<details><summary class=\"who\"><b>{}</b> {shown}</summary><div class=\"names\">",
            counted(self.members.len() as u64, noun),
        );
        let (run, inferred): (Vec<_>, Vec<_>) = self.members.iter().partition(|member| {
            let mut cells = member.cells.iter().flatten();
            cells.any(|cell| cell.inferred_from.is_none())
        });
        for (members, lead) in [(run, "Run"), (inferred, "Inferred")] {
            if !members.is_empty() {
                let names = Vec::from_iter(members.into_iter().map(name)).join("<br>");
                html += &format!("<p><b>{lead}</b><br>{names}</p>");
            }
        }
        html + "</div></details>"
    }
}

/// The sort key for cells. For equal harms, an observed cell outranks an inferred one.
fn severity(cell: &Cell) -> (Option<Harm>, bool, u64, u64) {
    let wait_ms = cell.figures.unavailable.unwrap_or(0.0) * 1e3;
    (
        cell.harm(),
        cell.inferred_from.is_none(),
        cell.figures.lost.records,
        wait_ms as u64,
    )
}

impl Worst<'_> {
    /// Renders the tile. It includes the number of harmed members if that is less than `members`.
    fn tile(self, members: usize) -> String {
        let Worst { row, cell, count } = self;
        let wait = cell.figures.unavailable.unwrap_or(0.0);
        let (tone, mut text) = match cell.harm() {
            Some(Harm::Loss) if cell.figures.lost.records > 0 => ("loss", format!("{} lost", cell.figures.lost)),
            Some(Harm::Loss) => ("loss", phrases::harm(Harm::Loss).to_owned()),
            Some(harm) if cell.is_red(row.kind) => ("red", phrases::harm(harm).to_owned()),
            Some(harm) => ("amber", phrases::harm(harm).to_owned()),
            None if row.inconclusive.is_some() => ("untested", "?".to_owned()),
            None if wait >= 2.0 => ("wait", phrases::seconds(wait)),
            None => ("ok", "ok".to_owned()),
        };
        if cell.harm().is_some() && count < members {
            text += &format!(
                "<small>{} of {}</small>",
                thousands(count as u64),
                thousands(members as u64)
            );
        }
        let mut title = format!("{}. {}", row.title(), phrases::cell(cell));
        let mut class = format!("tile {tone}");
        if let Some(source) = &cell.inferred_from {
            title += &format!("; inferred from {source}");
            class += " inferred";
        }
        let attributes = format!("class=\"{class}\" title=\"{}\"", xml(&title));
        if row.has_trial() {
            format!("<a {attributes} href=\"{}\">{text}</a>", plots(&row.folder))
        } else {
            format!("<span {attributes}>{text}</span>")
        }
    }
}
