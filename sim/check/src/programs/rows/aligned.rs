//! Human-readable tables: a header above a horizontal rule, with or without a border.

use super::table::{Line, Row, Table, is_name};

const BARS: [char; 4] = ['│', '┃', '║', '|'];
/// The box-drawing characters that start only horizontal rules.
const RULE_STARTS: &str = "─═┌├└┏┡┣┗╭╰╞╘╔╟╠╚";

pub(super) fn is_table(lines: &[Line<'_>]) -> bool {
    match lines {
        [first, ..] if is_drawn(first.text) => true,
        [first, ..] if is_rule(first.text) => first.text.starts_with("+-"),
        [first, second, ..] => {
            let is_underlined = is_rule(second.text) && second.text.len() >= first.text.trim().chars().count().max(2);
            is_underlined && is_name(first.text.trim_start_matches([' ', '|']))
        }
        _ => false,
    }
}

pub(super) fn is_rule(text: &str) -> bool {
    is_drawn(text) || text.contains(['-', '=']) && text.chars().all(|c| "-=+|:,; \t".contains(c))
}

fn is_drawn(text: &str) -> bool {
    text.trim_start().starts_with(|c| RULE_STARTS.contains(c))
}

/// Reads lines for which [`is_table`] holds. `count` is the number of rows, if the shell has printed it.
pub(super) fn read<'a>(lines: &[Line<'a>], count: Option<usize>) -> Result<Table<'a>, String> {
    let has_top = is_rule(lines[0].text);
    let rule = lines[usize::from(!has_top)];
    // A data row may consist of dashes too, so a later line is a horizontal rule only if it looks like the first rule.
    let is_border = |line: &Line<'_>| is_drawn(line.text) || line.text == rule.text && rule.text.starts_with('+');
    let Some(first) = lines.iter().find(|line| !is_border(line)) else {
        return Ok(Table::default());
    };
    let layout = Layout::new(rule.text, first.text);
    let row = |line: &Line<'a>| Row::new(*line, layout.cells(line.text));
    let (header, body) = if !has_top {
        (Some(row(first)), &lines[2..])
    } else if rule.text.contains(char::is_alphanumeric) {
        // ClickHouse writes the column names into the top border.
        let names = rule.text.split('┬').map(|name| name.trim_matches([' ', '┌', '─', '┐']));
        (Some(Row::new(rule, names)), lines)
    } else {
        // DuckDB's header has a second line, with types. A box without an inner rule has either no header or nothing
        // but a header.
        let height = lines[1..].iter().take_while(|line| !is_border(line)).count();
        let rest = &lines[1 + height..];
        let has_inner_rule = rest.get(1).is_some_and(|next| !is_border(next) || rest.len() == 2);
        if height <= 2 && (has_inner_rule || count == Some(0)) {
            (Some(row(first)), rest)
        } else {
            (None, lines)
        }
    };

    let mut rows = Vec::new();
    let mut body = body.iter().peekable();
    while let Some(line) = body.next() {
        if is_border(line) {
            continue;
        }
        let row = row(line);
        // Each page of a long result repeats the header and its rule.
        let is_header = header.as_ref().is_some_and(|header| header.cells == row.cells);
        if is_header && body.next_if(|next| is_rule(next.text)).is_some() {
            continue;
        }
        if is_header || is_rule(line.text) && line.text.starts_with("+-") {
            return Err(line.unreadable("which starts another table; print one, or CSV"));
        }
        rows.push(row);
    }
    Ok(Table { header, rows })
}

/// How a line is divided into cells.
struct Layout {
    separators: Vec<char>,
    has_border: bool,
    /// The position of each separator in characters, not counting the border.
    positions: Vec<usize>,
}

impl Layout {
    fn new(rule: &str, first: &str) -> Layout {
        let has_border = first.trim_end().ends_with(BARS) || rule.trim_start().starts_with('┌');
        let (separators, model) = if first.contains(BARS) {
            let bars = if is_drawn(rule) { &BARS[..3] } else { &BARS[3..] };
            (
                bars.to_vec(),
                if has_border {
                    inside(first).unwrap_or(first)
                } else {
                    first
                },
            )
        } else {
            let separator = rule.trim().chars().find(|c| ",; \t".contains(*c));
            (Vec::from_iter(separator), rule.trim_end())
        };
        let characters = Vec::from_iter(model.chars());
        let is_separator = |index: usize| characters.get(index).is_some_and(|c| separators.contains(c));
        let positions = (0..characters.len())
            .filter(|index| is_separator(*index) && !is_separator(index + 1))
            .collect();
        Layout {
            separators,
            has_border,
            positions,
        }
    }

    /// Splits a line at the header's separator positions, since a value may contain the separator. A row that is not
    /// aligned with the header is split at every separator.
    fn cells(&self, line: &str) -> Vec<String> {
        let content = if self.has_border { inside(line) } else { Some(line) };
        let Some(content) = content else { return Vec::new() };
        let characters = Vec::from_iter(content.chars());
        let is_separator = |index: &usize| characters.get(*index).is_some_and(|c| self.separators.contains(c));
        if self.positions.iter().all(is_separator) {
            let starts = [0]
                .into_iter()
                .chain(self.positions.iter().map(|position| position + 1));
            let ends = self.positions.iter().copied().chain([characters.len()]);
            let cells = starts
                .zip(ends)
                .map(|(start, end)| String::from_iter(&characters[start..end]));
            cells.map(|cell| unquoted(&cell)).collect()
        } else if self.separators == [' '] {
            content.split_whitespace().map(unquoted).collect()
        } else {
            content.split(&self.separators[..]).map(unquoted).collect()
        }
    }
}

/// The text between the outer bars. Drops the row number that ClickHouse prints before them.
fn inside(line: &str) -> Option<&str> {
    Some(line.split_once(BARS)?.1.rsplit_once(BARS)?.0)
}

/// Unquotes a SQL string literal, as printed by SQLite's `qbox` mode.
fn unquoted(cell: &str) -> String {
    let literal = cell.trim().strip_prefix('\'').and_then(|rest| rest.strip_suffix('\''));
    literal.map_or_else(|| cell.to_owned(), |text| text.replace("''", "'"))
}
