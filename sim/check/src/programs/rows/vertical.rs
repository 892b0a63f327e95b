//! Vertical formats with one line per column, such as psql's `\x`, MySQL's `\G` and SQLite's `line` mode.

use super::aligned::is_rule;
use super::table::{Line, Row, Table, is_name};

/// The prefix of a row's title and the separator between names and values, in psql, cqlsh, MySQL and ClickHouse.
const TITLES: [(&str, &str); 4] = [
    ("-[ RECORD ", "|"),
    ("@ Row ", "|"),
    ("*************************** ", ":"),
    ("Row ", ":"),
];

/// The separator between names and values, if `first` is the first line of vertical output.
pub(super) fn separator(first: &str) -> Option<&'static str> {
    let name = first.trim_start().split_once(" = ").map(|(name, _)| name);
    let is_assignment = name.is_some_and(|name| is_name(name) && !name.contains([',', ';', '|', '\t']));
    after_title(first).or(is_assignment.then_some(" ="))
}

fn after_title(line: &str) -> Option<&'static str> {
    TITLES.into_iter().find_map(|(start, separator)| {
        let rest = line.strip_prefix(start)?;
        let is_title = rest.starts_with(|c: char| c.is_ascii_digit()) && (start != "Row " || rest.ends_with(':'));
        is_title.then_some(separator)
    })
}

pub(super) fn read<'a>(lines: &[Line<'a>], separator: &str) -> Result<Table<'a>, String> {
    let mut names: Vec<&str> = Vec::new();
    let mut rows: Vec<Row<'a>> = Vec::new();
    for line in lines
        .iter()
        .filter(|line| after_title(line.text).is_none() && !is_rule(line.text))
    {
        let unexpected = || line.unreadable("which is not the next column of a row; print CSV or JSON");
        let (name, value) = line.text.split_once(separator).ok_or_else(unexpected)?;
        let name = name.trim();
        if rows.len() <= 1 && names.first() != Some(&name) {
            names.push(name);
        }
        match rows.last_mut() {
            _ if name == names[0] => rows.push(Row::new(*line, [value])),
            Some(row) if names.get(row.cells.len()) == Some(&name) => row.cells.push(value.trim().to_owned()),
            _ => return Err(unexpected()),
        }
    }
    Ok(Table {
        header: Some(Row::new(lines[0], names)),
        rows,
    })
}
