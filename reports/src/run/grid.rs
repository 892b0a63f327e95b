//! The result of `run --vary`: a scenario's figures for each combination of settings.
//!
//! Each combination runs as a separate scenario, and its summary row names its [`Cell`]. So a grid can be built from a
//! summary alone, whether merged or not.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use super::{RunSummary, ScenarioSummary};
use crate::figures::Figure;
use crate::numbers::{counted, time};
use crate::record_counts::{Count, RecordCounts};
use crate::requirements::{Kind, Status};
use crate::summary::Cell;
use crate::table::{self, Table};
use crate::{chart, escape};

/// The results of one scenario, with a row for each combination of settings (a `Cell`).
#[derive(Debug)]
pub struct Grid<'a> {
    pub(crate) scenario: &'a str,
    /// Never empty.
    pub(crate) rows: Vec<Row<'a>>,
}

#[derive(Debug)]
pub(crate) struct Row<'a> {
    cell: &'a Cell,
    summary: &'a ScenarioSummary,
}

/// A figure or a measure, with an entry for each row.
pub(crate) struct Column {
    pub heading: String,
    pub entries: Vec<Option<Entry>>,
}

/// One column's values over the seeds of a cell.
#[cfg_attr(not(feature = "plots"), expect(dead_code, reason = "only plots read the numbers"))]
pub(crate) struct Entry {
    /// `None` for measures and counts, for which summaries store no median.
    pub median: Option<f64>,
    pub min: f64,
    pub max: f64,
    pub text: String,
    /// Whether the entry is a nonzero count of lost, skipped or failed records, or a measure that missed its bound.
    pub is_harm: bool,
}

impl<'a> Grid<'a> {
    /// The grids of a run, by scenario.
    pub fn all(run: &'a RunSummary) -> Vec<Grid<'a>> {
        let mut by_scenario: BTreeMap<&str, Vec<Row<'_>>> = BTreeMap::new();
        for summary in &run.scenarios {
            if let Some(cell) = &summary.row.cell {
                by_scenario
                    .entry(&cell.scenario)
                    .or_default()
                    .push(Row { cell, summary });
            }
        }
        let grids = by_scenario.into_iter().map(|(scenario, mut rows)| {
            rows.sort_by_key(|row| row.cell.index);
            Grid { scenario, rows }
        });
        grids.collect()
    }

    /// The table for a terminal, and the command that replays each cell.
    pub fn text(&self) -> String {
        let mut lines = vec![escape::terminal(&self.title())];
        lines.extend(self.table().lines().iter().map(|line| format!("  {line}")));
        lines.push(self.legend());
        lines.extend(self.advice());
        lines.push("replay each cell's first failure, or else its first seed:".to_owned());
        lines.extend(
            self.rows
                .iter()
                .map(|row| format!("  {}", escape::terminal(row.replay()))),
        );
        lines.join("\n")
    }

    /// The table and the replay commands as Markdown.
    pub fn markdown(&self) -> String {
        let mut text = format!("### {}\n\n", escape::markdown(&self.title()));
        text += &self.table().markdown();
        let _ = writeln!(text, "\n{}\n", escape::markdown(&self.legend()));
        if let Some(advice) = self.advice() {
            let _ = writeln!(text, "{}\n", escape::markdown(&advice));
        }
        for row in &self.rows {
            let _ = writeln!(text, "- {}", escape::markdown_code(row.replay()));
        }
        text
    }

    pub(crate) fn title(&self) -> String {
        let held = self.rows.iter().filter(|row| row.holds()).count();
        let all = counted(self.rows.len() as u64, "setting");
        if !self.has_bounds() {
            return format!("{}: {all}, with no bounds to keep", self.scenario);
        }
        format!("{}: {held} of {all} kept all bounds in every seed", self.scenario)
    }

    pub(crate) fn legend(&self) -> String {
        let mut legend = "figures are the median (range) of the seeds".to_owned();
        if !self.counts().is_empty() {
            legend += ", and counts of records their total";
        }
        if !self.rows.iter().all(Row::is_recovered) {
            legend += "; + marks a lower bound, because some seeds had not recovered";
        }
        legend
    }

    /// Advice on how to let a trial run until recovery is complete. Ignores cells in which a group cannot keep up.
    fn advice(&self) -> Option<String> {
        let mut rows = self.rows.iter().filter(|row| row.record_counts().overload().is_none());
        rows.find_map(|row| row.summary.row.details.figures.recovery_advice())
    }

    /// The varied config keys. Merged runs may have varied different keys.
    pub(crate) fn keys(&self) -> Vec<&str> {
        let settings = self.rows.iter().flat_map(|row| &row.cell.settings);
        distinct(settings.map(|(key, _)| key.as_str()))
    }

    /// The counts that get a column: the anomalies that any cell has and, if a group cannot keep up, the processed and
    /// remaining records.
    fn counts(&self) -> Vec<Count> {
        let mut counts = [Count::ANOMALIES, &[Count::Aborted, Count::DeadLettered]].concat();
        if self.rows.iter().any(|row| row.record_counts().overload().is_some()) {
            counts.extend([Count::Processed, Count::Remaining]);
        }
        counts.retain(|count| self.rows.iter().any(|row| row.record_counts().sum(*count).records > 0));
        counts
    }

    /// The counts, the figures and the measures that any cell has.
    pub(crate) fn columns(&self) -> Vec<Column> {
        let counts = self.counts().into_iter().map(|count| Column {
            heading: count.name().to_owned(),
            entries: self.rows.iter().map(|row| Some(row.count(count))).collect(),
        });
        let figures = Figure::ALL.into_iter().map(|figure| Column {
            heading: figure.name().to_owned(),
            entries: self.rows.iter().map(|row| row.figure(figure)).collect(),
        });
        let measures = self.rows.iter().flat_map(|row| &row.summary.row.measures);
        let names = distinct(measures.map(|(name, _)| name.as_str()));
        let measures = names.into_iter().map(|name| Column {
            heading: name.to_owned(),
            entries: self.rows.iter().map(|row| row.measure(name)).collect(),
        });
        let columns = counts.chain(figures).chain(measures);
        columns
            .filter(|column| column.entries.iter().any(Option::is_some))
            .collect()
    }

    /// The heading and the text of each row's result.
    pub(crate) fn results(&self) -> (&'static str, Vec<String>) {
        let has_bounds = self.has_bounds();
        let result = |row: &Row<'_>| {
            let verdict = if has_bounds {
                row.held()
            } else {
                row.summary.row.outcome().records
            };
            match row.record_counts().overload() {
                Some(overload) => format!("{verdict}; {overload}"),
                None => verdict,
            }
        };
        (
            if has_bounds { "kept" } else { "outcome" },
            self.rows.iter().map(result).collect(),
        )
    }

    fn has_bounds(&self) -> bool {
        self.rows.iter().any(Row::has_bounds)
    }

    fn table(&self) -> Table {
        let keys = self.keys();
        let columns = self.columns();
        let (result, results) = self.results();
        let headings = columns.iter().map(|column| column.heading.as_str());
        let mut table = Table::new(
            keys.iter().copied().chain([result]).chain(headings),
            keys.len() + 1 + columns.len(),
        );
        for (index, row) in self.rows.iter().enumerate() {
            let mut line = Vec::from_iter(keys.iter().map(|key| row.value(key)));
            line.push(&results[index]);
            for column in &columns {
                line.push(column.entries[index].as_ref().map_or("-", |entry| &entry.text));
            }
            table.rows.push(line.into_iter().map(table::Cell::new).collect());
        }
        table
    }
}

impl Row<'_> {
    /// Whether no seed missed a bound, failed a check or was inconclusive, and every bound and fault was exercised.
    pub fn holds(&self) -> bool {
        self.summary.row.verdict.is_as_expected() && !self.has_unchecked_bound()
    }

    fn has_unchecked_bound(&self) -> bool {
        let mut unchecked = self.summary.row.details.requirements.not_checked();
        unchecked.any(|one| {
            matches!(
                one.kind,
                Kind::Forbid | Kind::AtMost | Kind::AtLeast | Kind::Measure | Kind::Fault
            )
        })
    }

    pub fn has_bounds(&self) -> bool {
        self.cell.has_bounded_checks || self.summary.row.measures.iter().any(|(_, range)| !range.is_unbounded)
    }

    pub fn record_counts(&self) -> &RecordCounts {
        &self.summary.row.details.account
    }

    fn count(&self, count: Count) -> Entry {
        let sum = self.record_counts().sum(count);
        Entry {
            median: None,
            min: sum.records as f64,
            max: sum.records as f64,
            text: sum.to_string(),
            is_harm: sum.records > 0 && (chart::is_loss(count) || count == Count::Failed),
        }
    }

    /// Whether the bounds held, and in how many trials, as in `no, 11 of 20`.
    fn held(&self) -> String {
        if self.summary.row.verdict.is_as_expected() && self.has_unchecked_bound() {
            return Status::NotChecked.to_string();
        }
        let trials = self.summary.row.trials;
        let failed = self.summary.failures.iter().map(|failure| failure.count).sum();
        let result = if self.holds() { "yes" } else { "no" };
        format!("{result}, {} of {trials}", trials.saturating_sub(failed))
    }

    pub fn value(&self, key: &str) -> &str {
        let setting = self.cell.settings.iter().find(|(known, _)| known == key);
        setting.map_or("-", |(_, value)| value)
    }

    fn replay(&self) -> &str {
        let failure = self.summary.failures.first();
        failure.map_or(&self.cell.replay, |failure| &failure.replay)
    }

    fn is_recovered(&self) -> bool {
        let trials = self.summary.row.details.figures.trials();
        trials.iter().all(crate::figures::Figures::is_recovered)
    }

    fn figure(&self, figure: Figure) -> Option<Entry> {
        let spread = self.summary.row.details.figures.spread(figure)?;
        let mut text = figure.show(spread.median);
        if figure == Figure::Recovery && spread.max >= 600.0 && spread.min < spread.max {
            let _ = write!(text, " ({})", range(spread.min * 1e3, spread.max * 1e3, time));
        } else if number(spread.min) != number(spread.max) {
            let _ = write!(text, " ({})", range(spread.min, spread.max, number));
        }
        if figure == Figure::Recovery && !self.is_recovered() {
            text.push('+');
        }
        Some(Entry {
            median: Some(spread.median),
            min: spread.min,
            max: spread.max,
            text,
            is_harm: false,
        })
    }

    fn measure(&self, name: &str) -> Option<Entry> {
        let (_, measured) = self.summary.row.measures.iter().find(|(known, _)| known == name)?;
        let (min, max) = measured.range?;
        let text = range(min, max, if measured.is_time { time } else { number });
        Some(Entry {
            median: None,
            min,
            max,
            text,
            is_harm: !measured.is_unbounded && measured.met < measured.trials,
        })
    }
}

/// Formats a number without a unit, rounded in the same way as the peak lag.
fn number(value: f64) -> String {
    Figure::PeakLag.show(value)
}

fn range(min: f64, max: f64, show: fn(f64) -> String) -> String {
    match [min, max].map(show) {
        [min, max] if min == max => min,
        [min, max] => format!("{min}–{max}"),
    }
}

/// The distinct names, in order of first appearance.
fn distinct<'a>(names: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let mut distinct = Vec::new();
    for name in names {
        if !distinct.contains(&name) {
            distinct.push(name);
        }
    }
    distinct
}
