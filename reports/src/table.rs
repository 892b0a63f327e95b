//! A table of plain text, which each output format escapes and lays out in its own way.

use std::fmt::Write as _;

use serde::Serialize;
use unicode_width::UnicodeWidthStr;

use crate::escape;

/// Columns of labels, followed by columns of figures.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Table {
    pub head: Vec<String>,
    /// The number of leading label columns, which are left-aligned.
    pub labels: usize,
    /// Each row has one cell per heading.
    pub rows: Vec<Vec<Cell>>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Cell {
    /// Unescaped text.
    pub text: String,
    /// Whether the cell is highlighted as a bad result.
    pub is_bad: bool,
}

impl Cell {
    pub fn new(text: impl ToString) -> Cell {
        Cell {
            text: text.to_string(),
            is_bad: false,
        }
    }

    pub fn bad_if(self, is_bad: bool) -> Cell {
        Cell { is_bad, ..self }
    }
}

impl Table {
    pub fn new<'a>(head: impl IntoIterator<Item = &'a str>, labels: usize) -> Table {
        Table {
            head: head.into_iter().map(str::to_owned).collect(),
            labels,
            rows: Vec::new(),
        }
    }

    /// Aligned lines for a terminal.
    pub fn lines(&self) -> Vec<String> {
        let mut rows = vec![Vec::from_iter(self.head.iter().map(|text| escape::terminal(text)))];
        for row in &self.rows {
            rows.push(row.iter().map(|cell| escape::terminal(&cell.text)).collect());
        }
        for column in 0..self.head.len() {
            let width = rows.iter().map(|row| row[column].width()).fold(0, usize::max);
            for text in rows.iter_mut().map(|row| &mut row[column]) {
                let index = if column < self.labels { text.len() } else { 0 };
                text.insert_str(index, &" ".repeat(width - text.width()));
            }
        }
        rows.iter().map(|row| row.join("  ").trim_end().to_owned()).collect()
    }

    /// Markdown, with a newline at the end.
    pub fn markdown(&self) -> String {
        let head = Vec::from_iter(self.head.iter().map(|text| escape::markdown(text)));
        let rule = "---|".repeat(self.labels) + &"--:|".repeat(head.len() - self.labels);
        let mut text = format!("| {} |\n|{rule}\n", head.join(" | "));
        for row in &self.rows {
            for cell in row {
                let emphasis = if cell.is_bad { "**" } else { "" };
                let _ = write!(text, "| {emphasis}{}{emphasis} ", escape::markdown(&cell.text));
            }
            text.push_str("|\n");
        }
        text
    }

    /// An HTML `<table>` element.
    pub fn html(&self) -> String {
        let class = |column| if column < self.labels { "" } else { " class=\"number\"" };
        let mut text = "<table class=\"counts\">\n<thead><tr>".to_owned();
        for (column, heading) in self.head.iter().enumerate() {
            let _ = write!(text, "<th{}>{}</th>", class(column), escape::xml(heading));
        }
        text.push_str("</tr></thead>\n<tbody>\n");
        for row in &self.rows {
            text.push_str("<tr>");
            for (column, cell) in row.iter().enumerate() {
                let mut content = escape::xml(&cell.text);
                if cell.is_bad {
                    content = format!("<strong>{content}</strong>");
                }
                let _ = write!(text, "<td{}>{content}</td>", class(column));
            }
            text.push_str("</tr>\n");
        }
        text + "</tbody>\n</table>\n"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_format_aligns_and_escapes() {
        let mut table = Table::new(["group", "lost"], 1);
        table.rows.push(vec![Cell::new("<b>|注文"), Cell::new(7).bad_if(true)]);
        assert_eq!(table.lines(), ["group     lost", "<b>|注文     7"]);
        assert!(table.markdown().ends_with("\\|注文 | **7** |\n"));
        assert!(
            table
                .html()
                .contains("<td>&lt;b&gt;|注文</td><td class=\"number\"><strong>7</strong></td>")
        );
    }
}
