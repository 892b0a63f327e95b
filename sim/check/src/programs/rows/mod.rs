//! Parses the rows that a source or a sink prints: JSON, CSV, one id per line, or the output of a database shell.
//!
//! `results` separates the rows from a shell's messages, a module for each layout finds their cells, and `columns`
//! selects the wanted ones. A line that is neither a row nor a known message is an error, because skipping it could
//! hide a row. Where a shell prints its number of rows, that many must have been read.

mod aligned;
mod columns;
mod delimited;
pub mod documents;
mod html;
mod json;
mod results;
mod table;
#[cfg(test)]
mod tests;
mod vertical;

use reports::escape;
use sim_scenario::scenario::Match;

use self::results::QueryResult;
use self::table::Line;
pub use crate::readers::ids::{Id, field_id};

/// Parses `output` into rows with the requested `columns`: the id, and then the value of an aggregate. `command` is the
/// text of the command that printed `output`.
pub fn read(command: &str, output: &str, columns: &[&Match]) -> Result<Vec<Vec<Id>>, String> {
    let paths = Vec::from_iter(columns.iter().map(|column| match column {
        Match::Json(path) => path.clone(),
        Match::Header(name) => vec![name.clone()],
        Match::Key | Match::Value | Match::Contains(_) => vec![column.to_string()],
    }));
    // SQLite's `ascii` mode ends its rows with a record separator.
    let output = escape::without_styles(output.trim_start_matches('\u{feff}')).replace('\x1e', "\n");
    let mut all = Vec::new();
    for result in results::split(&output)? {
        let rows = rows_of(command, &result, &paths)?;
        if let Some((footer, _)) = result.footer.filter(|(_, count)| *count != rows.len()) {
            let why = format!("but {} could be read; print all rows, as CSV or JSON", rows.len());
            return Err(footer.unreadable(&why));
        }
        all.extend(rows);
    }
    Ok(all)
}

fn rows_of(command: &str, result: &QueryResult<'_>, paths: &[Vec<String>]) -> Result<Vec<Vec<Id>>, String> {
    let lines = &result.lines[..];
    let count = result.footer.map(|(_, count)| count);
    let Some(first) = lines.first() else {
        return Ok(Vec::new());
    };
    if first.text.trim_start().starts_with(['{', '[']) {
        return json::rows(lines, paths);
    }
    let mut table = if let Some(separator) = vertical::separator(first.text) {
        vertical::read(lines, separator)?
    } else if aligned::is_table(lines) {
        aligned::read(lines, count)?
    } else if html::is_table(first.text) {
        html::read(lines)
    } else {
        delimited::read(lines)?
    };
    columns::find_header(&mut table, command, count, paths);
    if table.rows.iter().all(|row| row.cells.len() == 1) {
        let cells = Vec::from_iter(table.rows.iter().map(|row| Line {
            text: &row.cells[0],
            ..row.line
        }));
        if !cells.is_empty()
            && cells.iter().all(|cell| cell.text.starts_with('{'))
            && let Ok(rows) = json::rows(&cells, paths)
        {
            return Ok(rows);
        }
        if paths.len() == 2 && prints_pairs(command) {
            table.pair_rows();
        }
    }
    columns::select(&table, paths)
}

/// Whether `command` is a Redis command that prints keys and values on alternate lines.
fn prints_pairs(command: &str) -> bool {
    let command = command.to_ascii_lowercase();
    command.contains("hgetall") || command.contains("withscores")
}
