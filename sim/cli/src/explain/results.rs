//! The failures, weakenings and results of `trial drill` and `trial mutate`, read from the tables of the manual.

use crate::columns::columns;

const DRILL: (&str, &str) = ("drill", include_str!("../../../../docs/drill.md"));
const MUTATE: (&str, &str) = ("mutate", include_str!("../../../../docs/mutate.md"));

/// A table's command and page, and the heading of its first column.
type Table = ((&'static str, &'static str), &'static str);

const RESULTS: [Table; 2] = [(DRILL, "result"), (MUTATE, "result")];
/// What the commands try, each with the noun for it.
const CASES: [(Table, &str); 3] = [
    ((DRILL, "single failure"), "failure"),
    ((DRILL, "double failure or worse"), "failure"),
    ((MUTATE, "name"), "weakening"),
];

pub fn names() -> impl Iterator<Item = &'static str> {
    let tables = RESULTS.into_iter().chain(CASES.map(|(table, _)| table));
    tables.flat_map(rows).flat_map(|(names, _)| names)
}

/// The tables that have this result. Results are defined by contrast with each other, so all of them are printed.
pub fn result(name: &str) -> impl Iterator<Item = String> {
    RESULTS.into_iter().filter_map(move |table @ ((command, _), _)| {
        let all = Vec::from_iter(rows(table).map(|(names, meaning)| (names[0], meaning)));
        let text = columns(&format!("{name} (result in `trial {command}`)"), &all);
        let has_name = all.iter().any(|(result, _)| *result == name);
        has_name.then(|| format!("{}  See docs/{command}.md.\n", without_links(&text)))
    })
}

/// The failures and weakenings of this name.
pub fn case(name: &str) -> impl Iterator<Item = String> {
    CASES.into_iter().filter_map(move |(table @ ((command, _), _), noun)| {
        let (names, meaning) = rows(table).find(|(names, _)| names.contains(&name))?;
        let (title, meaning) = (names.join(", "), without_links(meaning));
        Some(format!(
            "{title} ({noun} in `trial {command}`)\n  {meaning}.\n  See docs/{command}.md.\n"
        ))
    })
}

/// The names in the first cell of each row, and the second cell.
fn rows(((_, page), heading): Table) -> impl Iterator<Item = (Vec<&'static str>, &'static str)> {
    let head = format!("| {heading} |");
    let table = page.lines().skip_while(move |line| !line.starts_with(&head)).skip(2);
    table.map_while(|line| {
        let mut cells = line.strip_prefix('|')?.split('|');
        let names = cells.next()?.split('`').skip(1).step_by(2);
        Some((names.collect(), cells.next()?.trim()))
    })
}

fn without_links(markdown: &str) -> String {
    let link = markdown.split_once("](").and_then(|(before, rest)| {
        let (before, title) = before.rsplit_once('[')?;
        Some([before, title, &without_links(rest.split_once(')')?.1)].concat())
    });
    link.unwrap_or_else(|| markdown.to_owned())
}
