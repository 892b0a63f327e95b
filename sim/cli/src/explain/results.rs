//! The failures, weakenings and results of `trial drill` and `trial mutate`. The manual's tables are generated from them.

use crate::columns::columns;

/// Tables, separated by blank lines. Each has a line with its subcommand and the noun for its rows, a line of headings,
/// and its rows. A row begins with its names and their meaning.
const TABLES: &str = include_str!("results.txt");

pub struct Table {
    pub command: &'static str,
    noun: &'static str,
    #[cfg_attr(not(test), expect(dead_code, reason = "only the generator of the manual reads them"))]
    pub headings: Vec<&'static str>,
    pub rows: Vec<Vec<&'static str>>,
}

pub fn tables() -> impl Iterator<Item = Table> {
    TABLES.split("\n\n").map(|text| {
        let mut lines = text.lines().map(|line| Vec::from_iter(line.split(" | ")));
        let title = lines.next().expect("a table has a title");
        Table {
            command: title[0],
            noun: title[1],
            headings: lines.next().expect("a table has headings"),
            rows: lines.collect(),
        }
    })
}

pub fn names() -> impl Iterator<Item = &'static str> {
    tables().flat_map(|table| table.rows).flat_map(|row| row[0].split(", "))
}

/// Prints each table that contains the result `name`. The whole table is shown, because results are defined by contrast
/// with each other.
pub fn result(name: &str) -> impl Iterator<Item = String> {
    let has_name = move |table: &Table| table.noun == "result" && table.rows.iter().any(|row| row[0] == name);
    tables().filter(has_name).map(move |Table { command, rows, .. }| {
        let all = Vec::from_iter(rows.iter().map(|row| (row[0], row[1])));
        let text = columns(&format!("{name} (result in `trial {command}`)"), &all);
        format!("{text}  See docs/{command}.md.\n")
    })
}

/// Explains every failure and weakening called `name`.
pub fn case(name: &str) -> impl Iterator<Item = String> {
    let cases = tables().filter(|table| table.noun != "result");
    cases.filter_map(
        move |Table {
                  command, noun, rows, ..
              }| {
            let row = rows.iter().find(|row| row[0].split(", ").any(|other| other == name))?;
            let (title, meaning) = (row[0], row[1]);
            Some(format!(
                "{title} ({noun} in `trial {command}`)\n  {meaning}.\n  See docs/{command}.md.\n"
            ))
        },
    )
}
