//! The HTML tables of SQLite, psql and MySQL. These shells escape `<` in values, so every `<` starts a tag.

use super::table::{Line, Row, Table};

const ENTITIES: [(&str, &str); 6] = [
    ("&lt;", "<"),
    ("&gt;", ">"),
    ("&quot;", "\""),
    ("&#39;", "'"),
    ("&nbsp;", " "),
    ("&amp;", "&"),
];

pub(super) fn is_table(first: &str) -> bool {
    let first = first.to_ascii_lowercase();
    first.starts_with("<tr>") || first.starts_with("<table ")
}

pub(super) fn read<'a>(lines: &[Line<'a>]) -> Table<'a> {
    let mut table = Table::default();
    let mut is_header = false;
    for line in lines {
        for (tag, text) in line.text.split('<').filter_map(|part| part.split_once('>')) {
            let tag = tag.split(' ').next().unwrap_or_default().to_ascii_lowercase();
            match (tag.as_str(), table.rows.last_mut()) {
                ("tr", _) => table.rows.push(Row {
                    line: *line,
                    cells: Vec::new(),
                }),
                ("th" | "td", Some(row)) => {
                    is_header = tag == "th";
                    let text = ENTITIES
                        .iter()
                        .fold(text.to_owned(), |text, (entity, plain)| text.replace(entity, plain));
                    row.cells.push(text.trim().to_owned());
                }
                ("/tr", _) if is_header => table.header = table.rows.pop(),
                _ => {}
            }
        }
    }
    table
}
