//! Separates the results of queries from what database shells print around them.
//!
//! In the patterns, `#` is a number and a final `*` is any text.

use super::table::Line;

/// Lines that end a result. The first number in such a line is the row count, and a line without a number means 0 rows.
const FOOTERS: &[&str] = &[
    // psql in any language, cqlsh and sqlcmd
    "(# *",
    // MySQL, MariaDB and ClickHouse
    "# row in set*",
    "# rows in set*",
    "Empty set",
    "Empty set (# sec)",
    // Redis
    "(empty array)",
    "(empty hash)",
    "(empty list or set)",
    "(empty set)",
];
/// DuckDB's footers, which follow a border.
const BOX_FOOTERS: &[&str] = &["# row", "# rows*"];
const MESSAGES: &[&str] = &[
    // psql
    "Time: # ms",
    "Time: # ms (#)",
    "Timing is on.",
    "Expanded display is *",
    "Output format is *",
    "Pager usage is off.",
    "Border style is #",
    "Line style is *",
    "Field separator is *",
    "Null display is *",
    "Tuples only is on.",
    "You are now connected to database *",
    // MySQL and MariaDB
    "mysql: [Warning] *",
    "Query OK, # row*",
    // SQLite and DuckDB
    "Run Time: real # user # sys #",
    "Run Time (s): real # user # sys #",
    "changes: # total_changes: #",
    // ClickHouse
    "Query id: *",
    "Peak memory usage: *",
    // sqlcmd, mongosh and cqlsh
    "Changed database context to *",
    "switched to db *",
    "Consistency level set to *",
    "Disabled Query paging.",
    "Now Expanded output is enabled",
];
/// Status messages that could also be ids. Skipped only outside results for which the shell printed a row count.
const TAGS: &[&str] = &["SET", "BEGIN", "COMMIT", "ROLLBACK", "Bye", "Ok."];
/// The lines with which mongosh, DuckDB and ClickHouse report omitted rows.
const TRUNCATIONS: &[&str] = &[
    "Type \"it\" for more",
    "... # more item*",
    "# rows (# shown)*",
    "(# shown)",
    "? rows*",
    "Showed first #",
];
/// `mysql -v` echoes each statement between two such lines.
const ECHO: &str = "--------------";

pub(super) struct QueryResult<'a> {
    /// The lines that are not blank.
    pub lines: Vec<Line<'a>>,
    /// The footer line and the row count in it.
    pub footer: Option<(Line<'a>, usize)>,
}

pub(super) fn split(output: &str) -> Result<Vec<QueryResult<'_>>, String> {
    let is_tag = |line: &Line<'_>| TAGS.contains(&line.text);
    let mut results = Vec::new();
    let mut lines: Vec<Line<'_>> = Vec::new();
    for (text, number) in output.lines().zip(1..).filter(|(text, _)| !text.trim().is_empty()) {
        let line = Line { number, text };
        let content = text.trim_matches([' ', '│']);
        let follows_border = lines.last().is_some_and(|last| last.text.starts_with(['├', '└']));
        let is_closed = !text.starts_with('(') || content.ends_with(')');
        if matches_any(content, TRUNCATIONS) {
            return Err(line.unreadable("so rows are missing; print all of them, as CSV or JSON"));
        } else if matches_any(text, FOOTERS) && is_closed || follows_border && matches_any(content, BOX_FOOTERS) {
            let count = content
                .trim_start_matches('(')
                .split(' ')
                .next()
                .and_then(|word| word.parse().ok());
            results.push(QueryResult {
                lines: lines.drain(..).skip_while(is_tag).collect(),
                footer: Some((line, count.unwrap_or(0))),
            });
        } else if text == ECHO && lines.first().is_some_and(|first| first.text == ECHO) {
            lines.clear();
        } else if !matches_any(text, MESSAGES) {
            lines.push(line);
        }
    }
    if results.is_empty() || !lines.iter().all(is_tag) {
        results.push(QueryResult { lines, footer: None });
    }
    Ok(results)
}

fn matches_any(text: &str, patterns: &[&str]) -> bool {
    text.contains(' ') && patterns.iter().any(|pattern| matches(text, pattern))
}

fn matches(mut text: &str, pattern: &str) -> bool {
    for symbol in pattern.chars() {
        let rest = match symbol {
            '*' => return true,
            '#' => text
                .strip_prefix(|c: char| c.is_ascii_digit())
                .map(|rest| rest.trim_start_matches(|c: char| c.is_ascii_digit() || ".,:".contains(c))),
            ' ' => text.strip_prefix(' ').map(str::trim_start),
            _ => text.strip_prefix(symbol),
        };
        let Some(rest) = rest else { return false };
        text = rest;
    }
    text.trim().is_empty()
}
