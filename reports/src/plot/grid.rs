//! Plots the figures of a settings grid: a row for each combination of settings, and a panel for each figure.

use super::drawing::{Colour, Drawing, Text, WIDTH};
use super::sheet::{BAD, GOOD, INK, MARGIN, QUIET, SMALL};
use super::text;
use crate::run::grid::{Column, Grid, Row};

const TOP: f64 = 132.0;
const ROW: f64 = 46.0;
const GAP: f64 = 28.0;
const NARROWEST_PANEL: f64 = 170.0;
const WIDEST_LABEL: f64 = 360.0;
/// Bounds the size of the image. Further columns appear only in the table.
const MAX_PANELS: usize = 12;
const RULE: Colour = Colour::hex(0xe3_e6ea);

/// The grid plot, whose size grows with the number of rows and panels.
pub fn drawing(grid: &Grid<'_>) -> Drawing {
    let values = |key| Vec::from_iter(grid.rows.iter().map(|row| row.value(key).to_owned()));
    let mut labels = Vec::from_iter(grid.keys().into_iter().map(|key| (key, values(key))));
    labels.push(grid.results());
    let left = MARGIN + labels.iter().map(|(key, values)| label_width(key, values)).sum::<f64>();
    let mut columns = grid.columns();
    columns.truncate(MAX_PANELS);
    let panel_width = ((WIDTH - left) / columns.len().max(1) as f64).max(NARROWEST_PANEL);
    let bottom = top(grid.rows.len());
    let mut drawing = Drawing {
        title: grid.title(),
        width: (left + panel_width * columns.len() as f64).round().max(WIDTH),
        height: bottom + 48.0,
        ..Drawing::default()
    };
    drawing.text(Text::new((MARGIN, 44.0), 22.0, INK, grid.title()).bold());
    drawing.text(Text::new((MARGIN, 70.0), 15.0, QUIET, grid.legend()));
    let right = drawing.width - MARGIN / 2.0;
    for (index, row) in grid.rows.iter().enumerate() {
        if is_kept(row) {
            drawing.rect((MARGIN / 2.0, top(index)), (right, top(index + 1)), GOOD.alpha(0.1));
            drawing.rect((MARGIN / 2.0, top(index)), (MARGIN / 2.0 + 5.0, top(index + 1)), GOOD);
        }
        drawing.line(vec![(MARGIN / 2.0, top(index)), (right, top(index))], RULE, 1.0);
    }
    let mut x = MARGIN;
    for (key, values) in &labels {
        drawing.text(Text::new((x, TOP - 12.0), 13.0, INK, *key).bold());
        for (index, (value, row)) in values.iter().zip(&grid.rows).enumerate() {
            let mut label = Text::new(
                (x, top(index) + 28.0),
                15.0,
                INK,
                text::cut(value, 15.0, true, WIDEST_LABEL),
            );
            if is_kept(row) {
                label = Text { colour: GOOD, ..label }.bold();
            }
            drawing.text(label);
        }
        x += label_width(key, values);
    }
    for column in &columns {
        panel(&mut drawing, column, &grid.rows, x, panel_width - GAP);
        x += panel_width;
    }
    let footer = "Panels start at 0. The dark bar spans the seeds, and the dot is their median. \
        Green rows kept all bounds. Red: records that are gone, or a missed bound.";
    drawing.text(Text::new((MARGIN, bottom + 30.0), SMALL, QUIET, footer));
    drawing
}

fn panel(drawing: &mut Drawing, column: &Column, rows: &[Row<'_>], left: f64, width: f64) {
    for (line, words) in text::wrap(&column.heading, 13.0, width, 3)
        .into_iter()
        .rev()
        .enumerate()
    {
        drawing.text(Text::new((left, TOP - 12.0 - 15.0 * line as f64), 13.0, INK, words).bold());
    }
    drawing.line(vec![(left, TOP), (left, top(rows.len()))], QUIET, 1.0);
    let entries = column.entries.iter().flatten();
    let highest = entries.map(|entry| entry.max).fold(f64::MIN_POSITIVE, f64::max);
    let x = |value: f64| left + width * (value / highest).max(0.0);
    for (index, (entry, row)) in column.entries.iter().zip(rows).enumerate() {
        let Some(entry) = entry else { continue };
        let y = top(index) + 32.0;
        let (colour, ink) = match (entry.is_harm, is_kept(row)) {
            (true, _) => (BAD, BAD),
            (false, true) => (GOOD, INK),
            (false, false) => (QUIET, INK),
        };
        drawing.text(Text::new((left + 6.0, y - 13.0), 13.0, ink, entry.text.as_str()));
        drawing.rect((left, y - 3.0), (x(entry.min), y + 3.0), colour.alpha(0.18));
        drawing.rect(
            (x(entry.min) - 1.0, y - 3.0),
            (x(entry.max) + 1.0, y + 3.0),
            colour.alpha(0.7),
        );
        if let Some(median) = entry.median {
            drawing.disc((x(median), y), 5.5, colour);
        }
    }
}

fn label_width(key: &str, values: &[String]) -> f64 {
    let widths = values
        .iter()
        .map(|value| text::width(value, 15.0, true).min(WIDEST_LABEL));
    widths.fold(text::width(key, 13.0, true), f64::max) + GAP
}

fn top(row: usize) -> f64 {
    TOP + ROW * row as f64
}

fn is_kept(row: &Row<'_>) -> bool {
    row.has_bounds() && row.holds()
}
