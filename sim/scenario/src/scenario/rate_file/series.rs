//! Finds the series of a table, and adds up those that are selected.
//!
//! Grafana and CloudWatch give each series a column. Datadog gives it rows, which labels in other columns tell apart.

use std::collections::{BTreeMap, BTreeSet};

use super::error::{Unusable, shown};
use super::numbers::{is_gap, is_number, number};
use super::sheet::Sheet;

/// Which series of a file count.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Selection {
    /// The file has only one.
    #[default]
    Only,
    /// The sum of all.
    All,
    /// The sum of those with these names.
    Named(Vec<String>),
}

/// The header of a column, and the labels of the rows.
type Names<'a> = Vec<&'a str>;

struct Cell<'a> {
    time: f64,
    line: usize,
    text: &'a str,
}

/// The sum of the selected series at each time that has a value, in order; never empty. A series keeps its value
/// through a gap in its column. One that has rows of its own ends with its last row, as when its host is replaced.
pub(super) fn samples(
    sheet: &Sheet,
    times: &[f64],
    selection: &Selection,
    decimal: Option<char>,
) -> Result<Vec<(f64, f64)>, Unusable> {
    let series = select(find(sheet, times), selection)?;
    let decimal = match decimal {
        Some(decimal) => decimal,
        None => find_decimal(series.iter().flatten(), sheet.has_commas)?,
    };
    let mut moments: Vec<f64> = series.iter().flatten().map(|cell| cell.time).collect();
    moments.sort_by(f64::total_cmp);
    moments.dedup();
    // By how much the sum changes at each moment.
    let mut changes: Vec<Option<f64>> = vec![None; moments.len()];
    let index_of = |cell: &Cell<'_>| moments.partition_point(|moment| *moment < cell.time);
    for mut cells in series {
        cells.sort_by(|one, other| one.time.total_cmp(&other.time));
        if let Some([one, other]) = cells
            .windows(2)
            .find(|pair| pair[0].time == pair[1].time && pair[0].text != pair[1].text)
        {
            return Err(Unusable::at(
                other.line,
                format!("line {} has another value for the same time", one.line),
                "remove one of them, or export times in UTC and with seconds",
            ));
        }
        let mut held = 0.0;
        for cell in cells.iter().filter(|cell| !is_gap(cell.text)) {
            let value = value(cell, decimal)?;
            *changes[index_of(cell)].get_or_insert(0.0) += value - held;
            held = value;
        }
        if let Some(after) = cells.last().and_then(|last| changes.get_mut(index_of(last) + 1)) {
            *after.get_or_insert(0.0) -= held;
        }
    }
    let mut sum = 0.0;
    let mut samples: Vec<(f64, f64)> = Vec::new();
    for (moment, change) in moments.into_iter().zip(changes) {
        if change.is_some() || !samples.is_empty() {
            sum += change.unwrap_or(0.0);
            // Sums of differences leave a residue where they should be 0.
            samples.push((moment, if sum < 1e-6 { 0.0 } else { sum }));
        }
    }
    if samples.is_empty() {
        return Err(Unusable::new(
            "it has times, but no values",
            "export a time range with data",
        ));
    }
    Ok(samples)
}

fn value(cell: &Cell<'_>, decimal: char) -> Result<f64, Unusable> {
    let (what, hint) = match number(cell.text, decimal) {
        Some(value) if value >= 0.0 => return Ok(value),
        Some(_) => ("is negative", "a rate is at least 0; leave the cell empty for a gap"),
        None if is_number(cell.text) => (
            "has another decimal separator than the rest",
            "write all values in one way, and check `decimal`",
        ),
        None => (
            "is not a number of records",
            "export plain numbers (in Grafana without \"Formatted data\"), and convert them with `per` and `scale`",
        ),
    };
    Err(Unusable::at(cell.line, format!("{} {what}", shown(cell.text)), hint))
}

fn find<'a>(sheet: &'a Sheet, times: &[f64]) -> BTreeMap<Names<'a>, Vec<Cell<'a>>> {
    let has_numbers = |column: usize| sheet.rows.iter().any(|row| is_number(row.cell(column)));
    let repeats = times.iter().map(|time| time.to_bits()).collect::<BTreeSet<_>>().len() < times.len();
    let is_value = |name: &str| name.eq_ignore_ascii_case("value");
    // Beside a column `value`, numbers such as a broker's id are labels too.
    let has_value = sheet.columns.iter().any(|(_, name)| is_value(name));
    let (mut values, mut labels): (Vec<_>, Vec<_>) = sheet.columns.iter().partition(|(column, name)| {
        if repeats && has_value {
            is_value(name)
        } else {
            has_numbers(*column)
        }
    });
    if values.is_empty() {
        values.extend(labels.pop());
    }
    // Where each time has one row, text is only a remark.
    if !repeats {
        labels.clear();
    }
    let mut series: BTreeMap<Names<'a>, Vec<Cell<'a>>> = BTreeMap::new();
    for (row, time) in sheet.rows.iter().zip(times) {
        for (column, name) in &values {
            let labels = labels.iter().map(|(label, _)| row.cell(*label));
            let names = core::iter::once(name.as_str()).chain(labels).collect();
            series.entry(names).or_default().push(Cell {
                time: *time,
                line: row.line,
                text: row.cell(*column),
            });
        }
    }
    series
}

fn select<'a>(
    mut series: BTreeMap<Names<'a>, Vec<Cell<'a>>>,
    selection: &Selection,
) -> Result<Vec<Vec<Cell<'a>>>, Unusable> {
    /// A message names at most this many.
    const LISTED: usize = 12;
    let names: BTreeSet<&str> = series
        .keys()
        .flatten()
        .copied()
        .filter(|name| !name.is_empty())
        .collect();
    let is_telling = |name: &&str| series.len() == 1 || !series.keys().all(|names| names.contains(name));
    let telling: Vec<String> = names
        .iter()
        .copied()
        .filter(is_telling)
        .take(LISTED + 1)
        .map(shown)
        .collect();
    let more = if telling.len() > LISTED { ", …" } else { "" };
    let listed = telling[..telling.len().min(LISTED)].join(", ") + more;
    match selection {
        Selection::Only if series.len() > 1 => {
            return Err(Unusable::new(
                format!("it has {} series: {listed}", series.len()),
                "add `series = [\"NAME\"]`, or `series = \"all\"` for their sum",
            ));
        }
        Selection::Only | Selection::All => {}
        Selection::Named(wanted) => {
            if let Some(unknown) = wanted.iter().find(|name| !names.contains(name.as_str())) {
                let message = format!("it has no series {}", shown(unknown));
                return Err(Unusable::new(message, format!("there are: {listed}")));
            }
            series.retain(|names, _| wanted.iter().any(|name| names.contains(&name.as_str())));
        }
    }
    Ok(series.into_values().collect())
}

/// The first value that can be read in only one way decides.
fn find_decimal<'a>(cells: impl Iterator<Item = &'a Cell<'a>>, has_commas: bool) -> Result<char, Unusable> {
    let mut doubtful = None;
    for cell in cells {
        match (number(cell.text, '.'), number(cell.text, ',')) {
            (Some(_), None) => return Ok('.'),
            (None, Some(_)) => return Ok(','),
            // Where commas separate cells, a point is a decimal point.
            (one, other) if one != other && (!has_commas || cell.text.contains(',')) => {
                _ = doubtful.get_or_insert(cell)
            }
            _ => {}
        }
    }
    doubtful.map_or(Ok('.'), |cell| {
        Err(Unusable::at(
            cell.line,
            format!("{} may have a decimal or a thousands separator", shown(cell.text)),
            "add `decimal = \"point\"` or `decimal = \"comma\"`",
        ))
    })
}
