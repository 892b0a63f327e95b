//! Finds the header of a table, and the columns that a pipeline names.

use super::Id;
use super::table::{Row, Table, is_name};

/// Makes the first row the header if there is evidence for that: it names a wanted column, it repeats the command's
/// `SELECT` list, or the shell has counted one row fewer.
pub(super) fn find_header(table: &mut Table<'_>, command: &str, count: Option<usize>, paths: &[Vec<String>]) {
    let Some(first) = table.rows.first().filter(|_| table.header.is_none()) else {
        return;
    };
    let is_named = paths.iter().any(|path| position(first, path).is_some());
    let is_uncounted = count == Some(table.rows.len() - 1);
    let has_names = first.cells.iter().all(|cell| is_name(cell));
    if is_named || has_names && (is_uncounted || first.cells.iter().all(|cell| is_selected(command, cell))) {
        table.header = Some(table.rows.remove(0));
    }
}

/// Whether an item between the command's `SELECT` and `FROM` ends in this name, as `id`, `t.id` and `x AS id` do.
fn is_selected(command: &str, name: &str) -> bool {
    let plain = |text: &str| {
        text.to_lowercase()
            .replace(['"', '`', '\\'], "")
            .replace(char::is_whitespace, " ")
    };
    let command = plain(command);
    let name = plain(name);
    let list = command
        .split_once("select ")
        .and_then(|(_, rest)| rest.split_once(" from "));
    let items = list.into_iter().flat_map(|(list, _)| list.split(','));
    let mut prefixes = items.filter_map(|item| item.trim().strip_suffix(&name));
    name != "null" && prefixes.any(|prefix| prefix.is_empty() || prefix.ends_with([' ', '.']))
}

fn position(header: &Row<'_>, path: &[String]) -> Option<usize> {
    let names = [path.join("."), path.last().cloned().unwrap_or_default()];
    let is_match = |cell: &String| names.iter().any(|name| name.eq_ignore_ascii_case(cell));
    header.cells.iter().position(is_match)
}

/// The cells of each row in the columns that `paths` name.
pub(super) fn select(table: &Table<'_>, paths: &[Vec<String>]) -> Result<Vec<Vec<Id>>, String> {
    let Some(first) = table.header.as_ref().or(table.rows.first()) else {
        return Ok(Vec::new());
    };
    let named = Vec::from_iter(paths.iter().map(|path| position(table.header.as_ref()?, path)));
    // Columns need no names if only the wanted ones are printed, in order.
    let columns = Vec::from_iter(named.iter().enumerate().map(|(index, column)| column.unwrap_or(index)));
    if let Some(unnamed) = named.iter().position(Option::is_none)
        && columns.iter().copied().ne(0..first.cells.len())
    {
        let name = paths[unnamed].last().map_or("", String::as_str);
        let expected = if paths.len() == 1 {
            "the ids"
        } else {
            "each key and its value"
        };
        let why = format!("which is no header with a column `{name}`; print one, or only {expected}");
        return Err(first.line.unreadable(&why));
    }
    let cells = |row: &Row<'_>| {
        if row.cells.len() != first.cells.len() || row.cells[columns[0]].is_empty() {
            return Err(row
                .line
                .unreadable("which has no id, or other columns than the first line"));
        }
        let cells = columns.iter().map(|column| &row.cells[*column]);
        if row.line.text.contains('│') && cells.clone().any(|cell| cell.ends_with(['…', '⋯', '·'])) {
            return Err(row.line.unreadable("which is abbreviated; print CSV or JSON"));
        }
        Ok(cells.map(|cell| Id::from(cell.as_bytes())).collect())
    };
    table.rows.iter().map(cells).collect()
}
