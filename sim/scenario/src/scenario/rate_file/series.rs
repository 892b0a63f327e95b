//! Finds the series of a table, and adds up those that are selected.
//!
//! Grafana and CloudWatch give each series its own column. Datadog gives each its own rows, identified by labels in
//! other columns.

use std::collections::{BTreeMap, BTreeSet};

use super::error::{RateFileError, shown};
use super::numbers::{is_gap, is_number, number, split_unit};
use super::sheet::Sheet;
use super::units::{Measure, Unit};

/// The series of a file to use.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Selection {
    /// The file must have exactly one series.
    #[default]
    Only,
    /// The sum of all series.
    All,
    /// The sum of the named series.
    Named(Vec<String>),
}

/// The names that identify a series: its column's header and its rows' labels.
type Names<'a> = Vec<&'a str>;

struct Cell<'a> {
    time: f64,
    line: usize,
    text: &'a str,
}

/// The scenario's options for interpreting the values.
pub(super) struct Options {
    pub decimal: Option<char>,
    /// The period that the values refer to, in seconds. Overrides the period of their units.
    pub per: Option<f64>,
    /// Whether the scenario has a `scale`, which is needed to convert bytes to records.
    pub is_scaled: bool,
}

/// The per-second sum of the selected series, as (time, rate) from the file's first value on. Never empty. All
/// selections from one file have the same times, so that their curves line up.
pub(super) fn samples(
    sheet: &Sheet,
    times: &[f64],
    selection: &Selection,
    options: &Options,
) -> Result<Vec<(f64, f64)>, RateFileError> {
    let all = find(sheet, times, selection);
    let reported = sorted(
        all.values()
            .flatten()
            .filter(|cell| !is_gap(cell.text))
            .map(|cell| cell.time),
    );
    let mut series = select(all, selection)?;
    series
        .iter_mut()
        .for_each(|cells| cells.retain(|cell| !is_gap(cell.text)));
    if series.iter().all(Vec::is_empty) {
        return Err(RateFileError::new(
            "it has times, but no values",
            "export a time range with data",
        ));
    }
    let decimal = match options.decimal {
        Some(decimal) => decimal,
        None => find_decimal(series.iter().flatten(), sheet.has_commas)?,
    };
    check_units(&series, decimal, options.is_scaled)?;
    let moments = sorted(times.iter().copied().filter(|time| *time >= reported[0]));
    // The change of the sum at each time, plus one entry for after the last.
    let mut changes = vec![0.0; moments.len() + 1];
    for mut cells in series {
        cells.sort_by(|one, other| one.time.total_cmp(&other.time));
        if let Some([one, other]) = cells
            .windows(2)
            .find(|pair| pair[0].time == pair[1].time && pair[0].text != pair[1].text)
        {
            return Err(RateFileError::at(
                other.line,
                format!("line {} has another value for the same time", one.line),
                "remove one of them, or export times in UTC and with seconds",
            ));
        }
        cells.dedup_by_key(|cell| cell.time);
        for (cell, end) in cells.iter().zip(ends(&cells, &reported)) {
            let (value, unit) = value(cell, decimal)?;
            let rate = value / options.per.unwrap_or(unit.seconds);
            changes[moments.partition_point(|moment| *moment < cell.time)] += rate;
            changes[moments.partition_point(|moment| *moment < end)] -= rate;
        }
    }
    let sums = changes.into_iter().scan(0.0, |sum, change| {
        *sum += change;
        // Summing differences leaves a rounding error where the sum should be 0.
        Some(if *sum < 1e-6 { 0.0 } else { *sum })
    });
    Ok(moments.into_iter().zip(sums).collect())
}

fn sorted(times: impl Iterator<Item = f64>) -> Vec<f64> {
    let mut times = Vec::from_iter(times);
    times.sort_by(f64::total_cmp);
    times.dedup();
    times
}

/// The time at which each value of a series stops applying. `reported` has the times of all values in the file.
///
/// A series keeps its last value across a gap that is one sample long, or during which no series reports, since
/// monitoring has probably failed. Any other gap means that the series has stopped, as when its host is replaced.
/// Keeping its value would then count the traffic twice.
fn ends(cells: &[Cell<'_>], reported: &[f64]) -> Vec<f64> {
    let mut intervals = Vec::from_iter(cells.windows(2).map(|pair| pair[1].time - pair[0].time));
    intervals.sort_by(f64::total_cmp);
    let usual = intervals
        .get(intervals.len().saturating_sub(1) / 2)
        .copied()
        .unwrap_or(0.0);
    // A sample covers this much time on either side, because samples are not taken exactly on schedule.
    let reach = 0.75 * usual;
    let reported_before = |time: f64| reported.partition_point(|other| *other < time);
    let end = |(index, cell): (usize, &Cell<'_>)| {
        let expiry = (cell.time + reach).next_up();
        let continues =
            |next: &f64| next - cell.time < 2.5 * usual || reported_before(next - reach) < reported_before(expiry) + 2;
        cells
            .get(index + 1)
            .map(|next| next.time)
            .filter(continues)
            .unwrap_or(expiry)
    };
    cells.iter().enumerate().map(end).collect()
}

/// Rejects values in bytes unless there is a `scale`, and a series whose values have different units.
fn check_units(series: &[Vec<Cell<'_>>], decimal: char, is_scaled: bool) -> Result<(), RateFileError> {
    let mut previous: Option<(usize, &Cell<'_>, Measure<'_>)> = None;
    for (index, cells) in series.iter().enumerate() {
        for cell in cells {
            let (value, Unit { measure, .. }) = value(cell, decimal)?;
            if value == 0.0 {
                continue;
            }
            if let Some((other_index, other, other_measure)) = previous.replace((index, cell, measure))
                && measure != other_measure
                && (index == other_index || [measure, other_measure].contains(&Measure::Bytes))
            {
                let message = format!(
                    "{} has another unit than {} in line {}",
                    shown(cell.text),
                    shown(other.text),
                    other.line
                );
                return Err(RateFileError::at(
                    cell.line,
                    message,
                    "select `series` of one unit, or export plain numbers",
                ));
            }
        }
    }
    match previous {
        Some((_, cell, Measure::Bytes)) if !is_scaled => Err(RateFileError::at(
            cell.line,
            format!("{} is an amount of data, not a number of records", shown(cell.text)),
            "set `scale` to 1 divided by the bytes of a record, such as `scale = 0.01` for 100 bytes",
        )),
        _ => Ok(()),
    }
}

fn value<'a>(cell: &Cell<'a>, decimal: char) -> Result<(f64, Unit<'a>), RateFileError> {
    let (digits, unit) = split_unit(cell.text);
    let (what, hint) = match number(cell.text, decimal).zip(Unit::parse(unit)) {
        Some((value, unit)) if value >= 0.0 => return Ok((value, unit)),
        Some(_) => ("is negative", "a rate is at least 0; leave the cell empty for a gap"),
        None if is_number(cell.text) => (
            "has another decimal separator than the rest",
            "write all values in one way, and check `decimal`",
        ),
        None => (
            if is_number(digits) {
                "has a unit that is not a rate of records or bytes"
            } else {
                "is not a number of records"
            },
            "export plain numbers (in Grafana without \"Formatted data\"), and convert them with `per` and `scale`",
        ),
    };
    Err(RateFileError::at(
        cell.line,
        format!("{} {what}", shown(cell.text)),
        hint,
    ))
}

fn find<'a>(sheet: &'a Sheet, times: &[f64], selection: &Selection) -> BTreeMap<Names<'a>, Vec<Cell<'a>>> {
    let has_numbers = |column: usize| sheet.rows.iter().any(|row| is_number(row.cell(column)));
    let repeats = times.iter().map(|time| time.to_bits()).collect::<BTreeSet<_>>().len() < times.len();
    let is_value = |name: &str| name.eq_ignore_ascii_case("value");
    // If there is a `value` column, other numeric columns, such as a broker id, are labels too.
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
    // If each time has one row, text columns are usually comments. They may still be labels, since hosts can be sampled
    // at different times.
    if !repeats {
        let selects_rows = match selection {
            Selection::Only => false,
            Selection::All => true,
            Selection::Named(names) => !names.iter().any(|name| is_value(name)),
        };
        let is_filled = |column: usize| sheet.rows.iter().all(|row| !row.cell(column).is_empty());
        labels.retain(|(column, _)| has_value && selects_rows && is_filled(*column));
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
) -> Result<Vec<Vec<Cell<'a>>>, RateFileError> {
    /// The maximum number of series that a message lists.
    const LISTED: usize = 12;
    let names: BTreeSet<&str> = series
        .keys()
        .flatten()
        .copied()
        .filter(|name| !name.is_empty())
        .collect();
    let is_distinctive = |name: &&str| series.len() == 1 || !series.keys().all(|names| names.contains(name));
    let distinctive: Vec<String> = names
        .iter()
        .copied()
        .filter(is_distinctive)
        .take(LISTED + 1)
        .map(shown)
        .collect();
    let more = if distinctive.len() > LISTED { ", …" } else { "" };
    let listed = distinctive[..distinctive.len().min(LISTED)].join(", ") + more;
    match selection {
        Selection::Only if series.len() > 1 => {
            return Err(RateFileError::new(
                format!("it has {} series: {listed}", series.len()),
                "add `series = [\"NAME\"]`, or `series = \"all\"` for their sum",
            ));
        }
        Selection::Only | Selection::All => {}
        Selection::Named(requested) => {
            if let Some(unknown) = requested.iter().find(|name| !names.contains(name.as_str())) {
                let message = format!("it has no series {}", shown(unknown));
                return Err(RateFileError::new(message, format!("there are: {listed}")));
            }
            series.retain(|names, _| requested.iter().any(|name| names.contains(&name.as_str())));
        }
    }
    Ok(series.into_values().collect())
}

/// Infers the decimal separator from the first value that parses with only one of the two.
fn find_decimal<'a>(cells: impl Iterator<Item = &'a Cell<'a>>, has_commas: bool) -> Result<char, RateFileError> {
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
        Err(RateFileError::at(
            cell.line,
            format!("{} may have a decimal or a thousands separator", shown(cell.text)),
            "add `decimal = \"point\"` or `decimal = \"comma\"`",
        ))
    })
}
