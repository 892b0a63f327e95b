//! Figures of several cases side by side: a row for each case, a column for each figure, a bar for each value.

use super::drawing::{Drawing, Text, WIDTH};
use super::frame::GRID;
use super::lag::OTHERS;
use super::sheet::{INK, MARGIN, QUIET};
use super::text;
use crate::numbers::{decimal, size, time};

const TOP: f64 = 132.0;
const ROW: f64 = 44.0;
const BAR: f64 = 20.0;

/// The contents of a table plot.
#[derive(Clone, PartialEq, Debug)]
pub struct Table {
    /// The heading, which says what is compared.
    pub title: String,
    /// The subtitle, which states the takeaway.
    pub lesson: String,
    /// The heading and unit of each column. Columns with the same unit share a scale.
    pub columns: Vec<(String, Unit)>,
    /// The name of each case, with a figure for every column.
    pub rows: Vec<(String, Vec<f64>)>,
}

/// The unit of a column's figures.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Unit {
    /// Milliseconds.
    Time,
    /// A fraction from 0 to 1, shown as a percentage.
    Share,
    Bytes,
    /// A count of the named things.
    Count(&'static str),
}

impl Unit {
    /// Formats a figure for display.
    pub fn show(self, figure: f64) -> String {
        match self {
            Unit::Time if figure == 0.0 => "0".to_owned(),
            Unit::Time => time(figure),
            Unit::Share => format!("{} %", decimal((figure * 1_000.0).round() / 10.0)),
            Unit::Bytes => size(figure as u64),
            Unit::Count(_) => decimal(figure.round()),
        }
    }
}

/// The table plot, whose height depends on the number of rows.
pub fn drawing(table: &Table) -> Drawing {
    let mut drawing = Drawing {
        title: table.title.clone(),
        height: TOP + ROW * table.rows.len() as f64 + 24.0,
        ..Drawing::default()
    };
    drawing.text(Text::new((MARGIN, 44.0), 22.0, INK, &*table.title).bold());
    drawing.text(Text::new((MARGIN, 70.0), 15.0, QUIET, &*table.lesson));
    let names = table.rows.iter().map(|(name, _)| text::width(name, 15.0, true));
    let left = MARGIN + names.fold(80.0, f64::max) + 36.0;
    let width = (WIDTH - MARGIN - left) / table.columns.len() as f64;
    // Reserve space for the value label after each bar.
    let values = table
        .rows
        .iter()
        .flat_map(|(_, figures)| figures.iter().zip(&table.columns));
    let values = values.map(|(figure, (_, unit))| text::width(&unit.show(*figure), 14.0, false));
    let longest = width - values.fold(0.0, f64::max) - 24.0;
    for (row, (name, _)) in table.rows.iter().enumerate() {
        let top = TOP + ROW * row as f64;
        drawing.line(vec![(MARGIN, top), (WIDTH - MARGIN, top)], GRID, 1.0);
        drawing.text(Text::new((MARGIN, top + 27.0), 15.0, INK, name.as_str()).bold());
    }
    let mut units: Vec<Unit> = Vec::new();
    for (column, (heading, unit)) in table.columns.iter().enumerate() {
        let x = left + width * column as f64;
        let lines = text::wrap(heading, 13.0, width - 16.0, 2);
        for (line, words) in lines.iter().rev().enumerate() {
            drawing.text(Text::new(
                (x, TOP - 12.0 - 16.0 * line as f64),
                13.0,
                QUIET,
                words.as_str(),
            ));
        }
        let index = units.iter().position(|known| known == unit).unwrap_or_else(|| {
            units.push(*unit);
            units.len() - 1
        });
        let of_unit = |figures: &[f64]| {
            let figures = figures.iter().zip(&table.columns);
            let same = figures.filter(|(_, (_, other))| other == unit);
            same.map(|(figure, _)| *figure).fold(0.0, f64::max)
        };
        let max = table
            .rows
            .iter()
            .map(|(_, figures)| of_unit(figures))
            .fold(0.0, f64::max);
        for (row, (_, figures)) in table.rows.iter().enumerate() {
            let (figure, top) = (figures[column], TOP + ROW * row as f64 + (ROW - BAR) / 2.0);
            // A zero value still gets a thin bar, which shows where bars start.
            let length = longest * if max > 0.0 { figure / max } else { 0.0 };
            drawing.rect((x, top), (x + length.max(1.5), top + BAR), OTHERS[index % OTHERS.len()]);
            drawing.text(Text::new((x + length + 8.0, top + 15.0), 14.0, INK, unit.show(figure)));
        }
    }
    drawing
}
