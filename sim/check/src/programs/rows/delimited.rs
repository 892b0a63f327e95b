//! Formats with one row per line: CSV with any common separator, SQL literals, and the numbered lists of `redis-cli`.

use super::table::{Line, Row, Table, joined};

const SEPARATORS: [u8; 5] = [0x1f, b'\t', b',', b';', b'|'];

pub(super) fn read<'a>(lines: &[Line<'a>]) -> Result<Table<'a>, String> {
    if let Some(rows) = lines.iter().map(list_item).collect() {
        return Ok(Table { header: None, rows });
    }
    if let Some(inserts) = lines.iter().map(insert).collect::<Option<Vec<_>>>() {
        let (targets, values): (Vec<_>, Vec<_>) = inserts.into_iter().unzip();
        let names = targets[0].split_once('(').map(|(_, names)| names.split(','));
        return Ok(Table {
            header: names.map(|names| Row::new(lines[0], names.map(|name| name.trim_matches(['"', ')'])))),
            rows: csv_rows(&values, b',', b'\'')?,
        });
    }
    let first = lines[0].text;
    let separator = SEPARATORS.into_iter().find(|byte| first.as_bytes().contains(byte));
    // Detect SQLite's `tcl` and `quote` modes.
    let is_tcl = first.starts_with('"') && first.contains("\" \"");
    let is_sql = first
        .split(',')
        .any(|cell| cell.len() > 1 && cell.starts_with('\'') && cell.ends_with('\''));
    let separator = separator.unwrap_or(if is_tcl { b' ' } else { b',' });
    let rows = csv_rows(lines, separator, if is_sql { b'\'' } else { b'"' })?;
    Ok(Table { header: None, rows })
}

fn csv_rows<'a>(lines: &[Line<'a>], separator: u8, quote: u8) -> Result<Vec<Row<'a>>, String> {
    let text = joined(lines);
    let reader = csv::ReaderBuilder::new()
        .delimiter(separator)
        .quote(quote)
        .has_headers(false)
        .flexible(true)
        .from_reader(text.as_bytes());
    let mut rows = Vec::new();
    for record in reader.into_records() {
        let record = record.map_err(|error| format!("printed invalid CSV: {error}"))?;
        let line = lines[record.position().map_or(0, |position| position.line() as usize - 1)];
        // Shells do not quote values separated by tabs or bars, so a value that starts with a quote would swallow the
        // rows after it.
        let has_row = |cell: &str| cell.lines().skip(1).any(|line| line.as_bytes().contains(&separator));
        if !matches!(separator, b',' | b';') && record.iter().any(has_row) {
            return Err(line.unreadable("which has an unclosed quote; print CSV or JSON"));
        }
        rows.push(Row::new(line, &record));
    }
    Ok(rows)
}

/// Parses a `redis-cli` list item such as `1) "a"` or `2) (integer) 7`. Set members have `~` in place of the
/// parenthesis.
fn list_item<'a>(line: &Line<'a>) -> Option<Row<'a>> {
    let (number, item) = line.text.trim().split_once(' ')?;
    number.strip_suffix([')', '~'])?.parse::<usize>().ok()?;
    let integer = item.strip_prefix("(integer) ").map(str::to_owned);
    let value = integer.or_else(|| serde_json::from_str(item).ok())?;
    Some(Row::new(*line, [value]))
}

/// Splits a line of SQLite's `insert` mode into the table with its column list, and the values.
fn insert<'a>(line: &Line<'a>) -> Option<(&'a str, Line<'a>)> {
    let statement = line.text.strip_prefix("INSERT INTO ")?.strip_suffix(");")?;
    let (target, text) = statement.split_once(" VALUES(")?;
    Some((target, Line { text, ..*line }))
}
