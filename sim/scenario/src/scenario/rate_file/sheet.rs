//! Finds the table in a CSV file: its separator, its header, and the column of its times.

use csv::{ReaderBuilder, StringRecord, Trim};
use reports::encoding::decode_lossy;

use super::error::{Unusable, shown};
use super::numbers::{is_gap, is_number, number, split_unit};
use super::times::{DAY, is_date, moment, time_of_day};

/// In the order in which they are tried: a comma may also be a decimal separator.
const SEPARATORS: [u8; 4] = *b"\t;|,";
/// The layout is taken from this many rows at the top.
const SURVEYED: usize = 200;
/// The most columns.
const MOST_COLUMNS: usize = 1_000;

const EXAMPLE: &str = "each row needs a time and a number, such as `2024-03-01T10:00:00Z,1250` or `1709287200;1250,5`";

/// The text of a file, with Unix line endings.
pub(super) fn text(bytes: &[u8]) -> Result<String, Unusable> {
    let text = decode_lossy(bytes)
        .ok()
        .filter(|text| !text.starts_with("PK\x03\x04"))
        .ok_or_else(|| {
            Unusable::new(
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
    /// Empty beyond the end of a short row.
    pub fn cell(&self, column: usize) -> &str {
        self.cells.get(column).unwrap_or_default()
    }

    /// Without the empty cells at its end.
    fn width(&self) -> usize {
        let last = (0..self.cells.len()).rfind(|column| !self.cell(*column).is_empty());
        last.map_or(0, |last| last + 1)
    }
}

/// Where a row has its time.
#[derive(Clone, Copy)]
enum Clock {
    /// A date with or without a time, and the column of the time of day if that is separate.
    Date(usize, Option<usize>),
    TimeOfDay(usize),
    /// In any unit, since any moment.
    Number(usize),
}

impl Clock {
    fn find(rows: &[Row]) -> Option<Clock> {
        let width = rows.iter().map(Row::width).max()?.min(MOST_COLUMNS);
        let mostly = |column: usize, is_it: &dyn Fn(&str) -> bool| {
            let cells = rows.iter().map(|row| row.cell(column));
            // Titles and headers may outnumber the rows of a short file, but few of them begin with a digit.
            let others = cells
                .clone()
                .filter(|cell| cell.starts_with(|c: char| c.is_ascii_digit()) && !is_it(cell));
            cells.clone().filter(|cell| is_it(cell)).count() > others.count()
        };
        let first = |is_it: &dyn Fn(&str) -> bool| (0..width).find(|column| mostly(*column, is_it));
        let is_named = |column: &usize| {
            let is_time = |cell: &str| {
                ["time", "date", "epoch", "unix"]
                    .iter()
                    .any(|word| cell.to_lowercase().starts_with(word))
            };
            rows.iter().any(|row| row.width() > 1 && is_time(row.cell(*column))) && mostly(*column, &is_number)
        };
        match (first(&is_date), first(&|cell| time_of_day(cell).is_some())) {
            (Some(date), time) => Some(Clock::Date(date, time)),
            (None, Some(time)) => Some(Clock::TimeOfDay(time)),
            (None, None) => {
                let column = (0..width).find(is_named);
                column.or_else(|| mostly(0, &is_number).then_some(0)).map(Clock::Number)
            }
        }
    }

    fn column(self) -> usize {
        let (Clock::Date(column, _) | Clock::TimeOfDay(column) | Clock::Number(column)) = self;
        column
    }

    fn has(self, column: usize) -> bool {
        column == self.column() || matches!(self, Clock::Date(_, Some(time)) if time == column)
    }

    fn read(self, row: &Row, is_day_first: bool) -> Option<f64> {
        let cell = row.cell(self.column());
        match self {
            Clock::Date(_, None) => moment(cell, is_day_first),
            Clock::Date(_, Some(time)) => Some(moment(cell, is_day_first)? + time_of_day(row.cell(time))?),
            Clock::TimeOfDay(_) => time_of_day(cell),
            Clock::Number(_) => number(cell, '.').or_else(|| number(cell, ',')),
        }
    }

    fn is_in(self, row: &Row) -> bool {
        self.read(row, true).or_else(|| self.read(row, false)).is_some()
    }
}

/// The table of a file, without titles, repeated headers and totals.
pub(super) struct Sheet {
    pub rows: Vec<Row>,
    /// The columns that are not the time, each with its header.
    pub columns: Vec<(usize, String)>,
    /// Whether cells are separated by commas.
    pub has_commas: bool,
    clock: Clock,
}

impl Sheet {
    pub fn read(text: &str) -> Result<Sheet, Unusable> {
        let first = text.lines().next().unwrap_or_default().trim_matches('"');
        let separators = match first.strip_prefix("sep=").map(str::as_bytes) {
            Some([separator, ..]) => vec![*separator],
            _ => SEPARATORS.to_vec(),
        };
        let layout = |separator: u8| {
            let top: Vec<Row> = rows(text, separator).take(SURVEYED).collect();
            let clock = Clock::find(&top)?;
            let has_value = |row: &Row| {
                let is_value = |cell: &str| is_number(split_unit(cell).0) || is_gap(cell);
                let mut cells = row.cells.iter().enumerate();
                cells.any(|(column, cell)| !clock.has(column) && is_value(cell))
            };
            // A title may be a date, but it is followed by a header or by nothing.
            let is_data = |row: &Row| clock.is_in(row) && row.width() > 1 && has_value(row);
            let mut start = top.iter().position(is_data)?;
            while start > 0 && clock.is_in(&top[start - 1]) {
                start -= 1;
            }
            Some((separator, clock, start))
        };
        let (separator, clock, start) = separators.into_iter().find_map(layout).ok_or_else(|| {
            let last = text
                .lines()
                .enumerate()
                .filter(|(_, line)| !line.trim().is_empty())
                .take(SURVEYED)
                .last();
            match last {
                Some((index, line)) => {
                    let message = format!("{} is not a time and a rate, nor is any line before it", shown(line));
                    Unusable::at(index + 1, message, EXAMPLE)
                }
                None => Unusable::new("it is empty", EXAMPLE),
            }
        })?;

        let mut above: Vec<Row> = rows(text, separator).collect();
        let mut rows = above.split_off(start);
        let header = above.iter().rfind(|row| row.width() > 1);
        if let Some(header) = header {
            // A first row whose time is misspelt must not pass for the header.
            if header.cell(clock.column()).starts_with(|c: char| c.is_ascii_digit()) {
                return Err(no_time(header, clock));
            }
            rows.retain(|row| row.cells != header.cells);
        }
        let is_footer = |row: &mut Row| {
            let time = row.cell(clock.column());
            !clock.is_in(row)
                && (row.width() == 1 || !time.contains(|c: char| c.is_ascii_digit()))
                && !time.starts_with(|c: char| c.is_ascii_digit())
        };
        while rows.pop_if(is_footer).is_some() {}

        let widest = rows.iter().map(Row::width).max().unwrap_or(0);
        let width = header.map_or(widest, |header| header.cells.len());
        if let Some(row) = rows.iter().find(|row| row.width() > width.min(MOST_COLUMNS)) {
            let message = format!(
                "it has {} cells, but at most {} fit",
                row.width(),
                width.min(MOST_COLUMNS)
            );
            let hint = "give each column a header, and put values that contain the separator into quotes";
            return Err(Unusable::at(row.line, message, hint));
        }
        let named = |column: usize| {
            let name = header.map(|header| header.cell(column)).filter(|name| !name.is_empty());
            (
                column,
                name.map_or_else(|| format!("column {}", column + 1), str::to_owned),
            )
        };
        Ok(Sheet {
            columns: (0..widest).filter(|column| !clock.has(*column)).map(named).collect(),
            rows,
            has_commas: separator == b',',
            clock,
        })
    }

    /// The time of each row since that of the first. Only their proportions matter, so the unit is left open.
    pub fn times(&self, is_day_first: Option<bool>) -> Result<Vec<f64>, Unusable> {
        let read = |is_day_first: bool| {
            let time = |(index, row)| self.clock.read(row, is_day_first).ok_or(index);
            let mut times = self
                .rows
                .iter()
                .enumerate()
                .map(time)
                .collect::<Result<Vec<f64>, usize>>()?;
            if matches!(self.clock, Clock::TimeOfDay(_)) {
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
                        return Err(Unusable::at(
                            row.line,
                            format!(
                                "{} may begin with the day or the month",
                                shown(row.cell(self.clock.column()))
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
        times.map_err(|index| no_time(&self.rows[index], self.clock))
    }
}

fn no_time(row: &Row, clock: Clock) -> Unusable {
    let cells = row.cells.iter().enumerate().filter(|(column, _)| clock.has(*column));
    let time = cells.map(|(_, cell)| cell).collect::<Vec<_>>().join(" ");
    Unusable::at(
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
    // Reading text with any number of cells cannot fail.
    let rows = records.flatten().map(|cells| {
        let (line, byte) = cells
            .position()
            .map_or((1, 0), |at| (at.line() as usize, at.byte() as usize));
        // A position is that of the blank lines before the record.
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
