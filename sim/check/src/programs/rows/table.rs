//! Lines of output, and the table into which every format except JSON is parsed.

/// The number of characters of an unreadable line that an error shows.
const MAX_SHOWN: usize = 80;

#[derive(Clone, Copy)]
pub(super) struct Line<'a> {
    /// The 1-based line number.
    pub number: usize,
    pub text: &'a str,
}

impl Line<'_> {
    /// The error message for this line, as the rest of a sentence that starts with the command.
    pub fn unreadable(self, why: &str) -> String {
        let shown: String = self.text.trim().chars().take(MAX_SHOWN).collect();
        format!("printed `{shown}` in line {}, {why}", self.number)
    }
}

pub(super) fn joined(lines: &[Line<'_>]) -> String {
    Vec::from_iter(lines.iter().map(|line| line.text)).join("\n")
}

pub(super) struct Row<'a> {
    /// The line on which the row starts.
    pub line: Line<'a>,
    pub cells: Vec<String>,
}

impl<'a> Row<'a> {
    pub fn new(line: Line<'a>, cells: impl IntoIterator<Item = impl AsRef<str>>) -> Row<'a> {
        let cells = cells.into_iter().map(|cell| cell.as_ref().trim().to_owned()).collect();
        Row { line, cells }
    }
}

#[derive(Default)]
pub(super) struct Table<'a> {
    /// `None` if the format does not mark a header. The first row may then still be the header.
    pub header: Option<Row<'a>>,
    pub rows: Vec<Row<'a>>,
}

impl Table<'_> {
    /// Merges each pair of rows (key, then value) into one row. Such a list has no header, even if its first key looked
    /// like one.
    pub fn pair_rows(&mut self) {
        let mut rows = self.header.take().into_iter().chain(core::mem::take(&mut self.rows));
        while let Some(mut row) = rows.next() {
            row.cells.extend(rows.next().into_iter().flat_map(|value| value.cells));
            self.rows.push(row);
        }
    }
}

/// Whether a text starts like the name of a column. PostgreSQL calls an expression `?column?`.
pub(super) fn is_name(text: &str) -> bool {
    text.starts_with(|c: char| c.is_alphabetic() || matches!(c, '_' | '?'))
}
