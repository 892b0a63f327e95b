//! Finds the table in a CSV file: its separator, its header, and the column of its times.

use csv::{ReaderBuilder, StringRecord, Trim};
use reports::encoding::decode_lossy;

use super::error::{RateFileError, shown};
use super::numbers::{is_gap, is_number, number, split_unit};
use super::times::{DAY, is_date, time_of_day, timestamp};

/// The cell separators to try, in order. The comma is last, since it may also be a decimal separator.
const SEPARATORS: [u8; 4] = *b"\t;|,";
/// The number of leading rows from which the layout is inferred.
const SCANNED_ROWS: usize = 200;
const MAX_COLUMNS: usize = 1_000;

const EXAMPLE: &str = "each row needs a time and a number, such as `2024-03-01T10:00:00Z,1250` or `1709287200;1250,5`";

/// The text of a file, with Unix line endings.
pub(super) fn text(bytes: &[u8]) -> Result<String, RateFileError> {
    let text = decode_lossy(bytes)
        .ok()
        .filter(|text| !text.starts_with("PK\x03\x04"))
        .ok_or_else(|| {
            RateFileError::new(
                "it is a workbook or an archive, not text",
                "save the sheet as CSV in UTF-8, or unpack the file",
            )
        })?;
    Ok(text.trim_end_matches('\x1a').replace("\r\n", "\n").replace('\r', "\n"))
}

pub(super) struct Row {
    pub line: usize,
    cells: StringRecord,
}

impl Row {
    /// The cell in `column`, or an empty string if the row is too short.
    pub fn cell(&self, column: usize) -> &str {
        self.cells.get(column).unwrap_or_default()
    }

    /// The number of cells, not counting trailing empty ones.
    fn width(&self) -> usize {
        let last = (0..self.cells.len()).rfind(|column| !self.cell(*column).is_empty());
        last.map_or(0, |last| last + 1)
    }
}

/// The column that holds a row's time, and its format.
#[derive(Clone, Copy)]
enum TimeColumn {
    /// The column of a date, which may include a time, and the column of the time of day if that is separate.
    Date(usize, Option<usize>),
    TimeOfDay(usize),
    /// The column of a numeric time, with any unit and epoch.
    Number(usize),
}

impl TimeColumn {
    fn find(rows: &[Row]) -> Option<TimeColumn> {
        let width = rows.iter().map(Row::width).max()?.min(MAX_COLUMNS);
        let mostly = |column: usize, predicate: &dyn Fn(&str) -> bool| {
            let cells = rows.iter().map(|row| row.cell(column));
            // Count only mismatches that begin with a digit. Otherwise titles and headers could outvote a short file's
            // rows.
            let others = cells
                .clone()
                .filter(|cell| cell.starts_with(|c: char| c.is_ascii_digit()) && !predicate(cell));
            cells.clone().filter(|cell| predicate(cell)).count() > others.count()
        };
        let first = |predicate: &dyn Fn(&str) -> bool| (0..width).find(|column| mostly(*column, predicate));
        let is_named = |column: &usize| {
            let is_time = |cell: &str| {
                ["time", "date", "epoch", "unix"]
                    .iter()
                    .any(|word| cell.to_lowercase().starts_with(word))
            };
            rows.iter().any(|row| row.width() > 1 && is_time(row.cell(*column))) && mostly(*column, &is_number)
        };
        match (first(&is_date), first(&|cell| time_of_day(cell).is_some())) {
            (Some(date), time) => Some(TimeColumn::Date(date, time)),
            (None, Some(time)) => Some(TimeColumn::TimeOfDay(time)),
            (None, None) => {
                let column = (0..width).find(is_named);
                column
                    .or_else(|| mostly(0, &is_number).then_some(0))
                    .map(TimeColumn::Number)
            }
        }
    }

    fn column(self) -> usize {
        let (TimeColumn::Date(column, _) | TimeColumn::TimeOfDay(column) | TimeColumn::Number(column)) = self;
        column
    }

    fn has(self, column: usize) -> bool {
        column == self.column() || matches!(self, TimeColumn::Date(_, Some(time)) if time == column)
    }

    fn read(self, row: &Row, is_day_first: bool) -> Option<f64> {
        let cell = row.cell(self.column());
        match self {
            TimeColumn::Date(_, None) => timestamp(cell, is_day_first),
            TimeColumn::Date(_, Some(time)) => Some(timestamp(cell, is_day_first)? + time_of_day(row.cell(time))?),
            TimeColumn::TimeOfDay(_) => time_of_day(cell),
            TimeColumn::Number(_) => number(cell, '.').or_else(|| number(cell, ',')),
        }
    }

    fn is_in(self, row: &Row) -> bool {
        self.read(row, true).or_else(|| self.read(row, false)).is_some()
    }
}

/// The table of a file, without titles, repeated headers and totals.
pub(super) struct Sheet {
    pub rows: Vec<Row>,
    /// The index and header of each column other than the time.
    pub columns: Vec<(usize, String)>,
    /// Whether cells are separated by commas.
    pub has_commas: bool,
    time_column: TimeColumn,
}

impl Sheet {
    pub fn read(text: &str) -> Result<Sheet, RateFileError> {
        let first = text.lines().next().unwrap_or_default().trim_matches('"');
        let separators = match first.strip_prefix("sep=").map(str::as_bytes) {
            Some([separator, ..]) => vec![*separator],
            _ => SEPARATORS.to_vec(),
        };
        let layout = |separator: u8| {
            let top: Vec<Row> = rows(text, separator).take(SCANNED_ROWS).collect();
            let time_column = TimeColumn::find(&top)?;
            let has_value = |row: &Row| {
                let is_value = |cell: &str| is_number(split_unit(cell).0) || is_gap(cell);
                let mut cells = row.cells.iter().enumerate();
                cells.any(|(column, cell)| !time_column.has(column) && is_value(cell))
            };
            // A title may look like a date, but no value follows it in its row.
            let is_data = |row: &Row| time_column.is_in(row) && row.width() > 1 && has_value(row);
            let mut start = top.iter().position(is_data)?;
            while start > 0 && time_column.is_in(&top[start - 1]) {
                start -= 1;
            }
            Some((separator, time_column, start))
        };
        let (separator, time_column, start) = separators.into_iter().find_map(layout).ok_or_else(|| {
            let last = text
                .lines()
                .enumerate()
                .filter(|(_, line)| !line.trim().is_empty())
                .take(SCANNED_ROWS)
                .last();
            match last {
                Some((index, line)) => {
                    let message = format!("{} is not a time and a rate, nor is any line before it", shown(line));
                    RateFileError::at(index + 1, message, EXAMPLE)
                }
                None => RateFileError::new("it is empty", EXAMPLE),
            }
        })?;

        let mut above: Vec<Row> = rows(text, separator).collect();
        let mut rows = above.split_off(start);
        let header = above.iter().rfind(|row| row.width() > 1);
        if let Some(header) = header {
            // A first data row with a malformed time must not be mistaken for the header.
            if header
                .cell(time_column.column())
                .starts_with(|c: char| c.is_ascii_digit())
            {
                return Err(no_time(header, time_column));
            }
            rows.retain(|row| row.cells != header.cells);
        }
        let is_footer = |row: &mut Row| {
            let time = row.cell(time_column.column());
            !time_column.is_in(row)
                && (row.width() == 1 || !time.contains(|c: char| c.is_ascii_digit()))
                && !time.starts_with(|c: char| c.is_ascii_digit())
        };
        while rows.pop_if(is_footer).is_some() {}

        let widest = rows.iter().map(Row::width).max().unwrap_or(0);
        let width = header.map_or(widest, |header| header.cells.len());
        if let Some(row) = rows.iter().find(|row| row.width() > width.min(MAX_COLUMNS)) {
            let message = format!(
                "it has {} cells, but at most {} fit",
                row.width(),
                width.min(MAX_COLUMNS)
            );
            let hint = "give each column a header, and put values that contain the separator into quotes";
            return Err(RateFileError::at(row.line, message, hint));
        }
        let named = |column: usize| {
            let name = header.map(|header| header.cell(column)).filter(|name| !name.is_empty());
            (
                column,
                name.map_or_else(|| format!("column {}", column + 1), str::to_owned),
            )
        };
        Ok(Sheet {
            columns: (0..widest)
                .filter(|column| !time_column.has(*column))
                .map(named)
                .collect(),
            rows,
            has_commas: separator == b',',
            time_column,
        })
    }

    /// The time of each row relative to the first. The unit is unspecified, since only the proportions matter.
    pub fn times(&self, is_day_first: Option<bool>) -> Result<Vec<f64>, RateFileError> {
        let read = |is_day_first: bool| {
            let time = |(index, row)| self.time_column.read(row, is_day_first).ok_or(index);
            let mut times = self
                .rows
                .iter()
                .enumerate()
                .map(time)
                .collect::<Result<Vec<f64>, usize>>()?;
            if matches!(self.time_column, TimeColumn::TimeOfDay(_)) {
                for index in 1..times.len() {
                    times[index] += DAY * libm::round((times[index - 1] - times[index]) / DAY);
                }
            }
            Ok(times.iter().map(|time| time - times[0]).collect::<Vec<f64>>())
        };
        let times = match is_day_first {
            Some(is_day_first) => read(is_day_first),
            None => match (read(true), read(false)) {
                (Ok(one), Ok(other)) => {
                    if let Some(index) = one.iter().zip(&other).position(|(one, other)| one != other) {
                        let row = &self.rows[index];
                        return Err(RateFileError::at(
                            row.line,
                            format!(
                                "{} may begin with the day or the month",
                                shown(row.cell(self.time_column.column()))
                            ),
                            "add `dates = \"day-first\"` or `dates = \"month-first\"`",
                        ));
                    }
                    Ok(one)
                }
                (Err(one), Err(other)) => Err(usize::max(one, other)),
                (one, other) => one.or(other),
            },
        };
        times.map_err(|index| no_time(&self.rows[index], self.time_column))
    }
}

fn no_time(row: &Row, time_column: TimeColumn) -> RateFileError {
    let cells = row
        .cells
        .iter()
        .enumerate()
        .filter(|(column, _)| time_column.has(*column));
    let time = cells.map(|(_, cell)| cell).collect::<Vec<_>>().join(" ");
    RateFileError::at(
        row.line,
        format!("{} is not a time like those of the other rows", shown(&time)),
        "write all times in one way, such as `2024-03-01T10:00:00Z` or seconds since the epoch, or remove the line",
    )
}

/// The rows that are neither blank nor comments.
fn rows(text: &str, separator: u8) -> impl Iterator<Item = Row> {
    let mut builder = ReaderBuilder::new();
    builder
        .delimiter(separator)
        .has_headers(false)
        .flexible(true)
        .trim(Trim::All);
    let records = builder.from_reader(text.as_bytes()).into_records();
    // A flexible reader cannot fail on valid text, so `flatten` drops nothing.
    let rows = records.flatten().map(|cells| {
        let (line, byte) = cells
            .position()
            .map_or((1, 0), |at| (at.line() as usize, at.byte() as usize));
        // A record's position points at any blank lines before it, so skip those.
        let blank = text.as_bytes()[byte..]
            .iter()
            .take_while(|byte| **byte == b'\n')
            .count();
        Row {
            line: line + blank,
            cells,
        }
    });
    let is_comment = |row: &Row| row.cell(0).starts_with("# ") || row.cell(0).starts_with("sep=");
    rows.filter(move |row| row.width() > 0 && !is_comment(row))
}
