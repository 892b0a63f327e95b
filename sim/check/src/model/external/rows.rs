//! The rows that a source or a sink prints: JSON Lines, a JSON array, CSV with a header, or one id a line.

use serde_json::Value;

use super::ids::{Id, field_id};
use crate::scenario::Match;
use crate::scenario::samples::lines;

/// How much of an unreadable line is shown.
const SHOWN: usize = 80;

/// The cells of each row in these fields or columns: its id, and then the value of an aggregate.
///
/// # Errors
/// What cannot be read, as the end of a sentence about the command.
pub(super) fn read(output: &str, columns: &[&Match]) -> Result<Vec<Vec<Id>>, String> {
    let paths = Vec::from_iter(columns.iter().map(|column| match column {
        Match::Json(path) => path.clone(),
        Match::Header(name) => vec![name.clone()],
        Match::Key | Match::Value => vec![column.to_string()],
    }));
    let output = output.trim_start_matches('\u{feff}');
    match output.trim_start().chars().next() {
        None => Ok(Vec::new()),
        Some('{' | '[') => json_rows(output, &paths),
        Some(_) => table_rows(output, &paths),
    }
}

fn unreadable(number: usize, line: &str, why: &str) -> String {
    let shown: String = line.chars().take(SHOWN).collect();
    format!("printed `{shown}` in line {number}, {why}")
}

fn json_rows(output: &str, paths: &[Vec<String>]) -> Result<Vec<Vec<Id>>, String> {
    let at_line =
        |number: usize, why: &str| unreadable(number, output.lines().nth(number - 1).unwrap_or_default(), why);
    let mut values = serde_json::Deserializer::from_str(output).into_iter::<Value>();
    let mut table = Vec::new();
    while let Some(value) = values.next() {
        let rows = match value.map_err(|error| at_line(error.line().max(1), "which is not JSON"))? {
            Value::Array(rows) => rows,
            row => vec![row],
        };
        for row in rows {
            let is_bare_id = paths.len() == 1 && !row.is_object() && !row.is_array();
            let cells = paths.iter().zip(["output_match", "result"]).map(|(path, key)| {
                field_id(&row, if is_bare_id { &[] } else { path }).ok_or_else(|| {
                    let why = format!("which has no `{}`; name the field in `{key}`", path.join("."));
                    unreadable(output[..values.byte_offset()].lines().count(), &row.to_string(), &why)
                })
            });
            table.push(cells.collect::<Result<_, _>>()?);
        }
    }
    Ok(table)
}

fn table_rows(output: &str, paths: &[Vec<String>]) -> Result<Vec<Vec<Id>>, String> {
    let is_rule = |line: &str| line.len() > 1 && line.chars().all(|letter| "-+|= ".contains(letter));
    if let Some((number, line)) = lines(output).find(|(_, line)| is_rule(line)) {
        return Err(unreadable(
            number,
            line,
            "which belongs to a table for people; print CSV, as `psql --csv` does",
        ));
    }
    let (first_number, first) = lines(output).next().expect("the output is not blank");
    let delimiter = [b',', b'\t', b';', b'|']
        .into_iter()
        .find(|byte| first.contains(char::from(*byte)));
    let mut reader = csv::ReaderBuilder::new()
        .delimiter(delimiter.unwrap_or(b','))
        .has_headers(false)
        .flexible(true)
        .trim(csv::Trim::All)
        .from_reader(output.as_bytes());
    let records: Vec<_> = reader
        .records()
        .collect::<Result<_, _>>()
        .map_err(|error| format!("printed invalid CSV: {error}"))?;
    let mut records = records.iter().filter(|record| record.iter().ne([""])).peekable();
    let Some(&header) = records.peek() else {
        return Ok(Vec::new());
    };
    let named = Vec::from_iter(paths.iter().map(|path| {
        let names = [path.join("."), path.last().cloned().unwrap_or_default()];
        header
            .iter()
            .position(|name| names.iter().any(|wanted| wanted.eq_ignore_ascii_case(name)))
    }));
    // Columns need no names if only the wanted ones are printed, in order.
    let columns = Vec::from_iter(named.iter().enumerate().map(|(index, column)| column.unwrap_or(index)));
    if let Some(unnamed) = named.iter().position(Option::is_none)
        && columns.iter().copied().ne(0..header.len())
    {
        let name = paths[unnamed].last().map_or("", String::as_str);
        let wanted = if paths.len() == 1 {
            "the ids"
        } else {
            "each key and its value"
        };
        let why = format!("which is no header with a column `{name}`; print one, or only {wanted}");
        return Err(unreadable(first_number, first, &why));
    }
    let cells = |record: &csv::StringRecord| {
        let is_whole = record.len() == header.len() && !record[columns[0]].is_empty();
        let cells = is_whole.then(|| Vec::from_iter(columns.iter().map(|column| Id::from(record[*column].as_bytes()))));
        cells.ok_or_else(|| {
            let start = record.position().map_or(0, |position| position.byte() as usize);
            let rest = output[start..].trim_start_matches(['\r', '\n']);
            let number = output[..output.len() - rest.len()].matches('\n').count() + 1;
            unreadable(
                number,
                rest.lines().next().unwrap_or_default(),
                "which has no id, or other columns than the first line",
            )
        })
    };
    let has_header = named.iter().any(Option::is_some);
    records.skip(usize::from(has_header)).map(cells).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(output: &str) -> Result<String, String> {
        let ids = super::read(output, &[&Match::Json(vec!["order".to_owned()])])?.concat();
        Ok(Vec::from_iter(ids.iter().map(|id| String::from_utf8_lossy(id))).join(" "))
    }

    #[test]
    fn every_format_gives_its_ids() {
        for output in [
            "7\n8\n",
            "\u{feff} 7 \r\n\r\n8",
            "order\n7\n8",
            "amount,ORDER\r\n\"1,5\",7\r\n\"two\nlines\",\"8\"\r\n",
            "order;amount\n7;1\n8;2",
            "order\tamount\n7\t1\n8\t2",
            "order|amount\n7|1\n8|2",
            "{\"order\": 7}\n\n{\"order\": \"8\"}\n",
            "[{\"order\": 7},\n {\"order\": 8}]",
            "[7, \"8\"]",
        ] {
            assert_eq!(read(output).as_deref(), Ok("7 8"), "{output}");
        }
        assert_eq!(read(" \n").as_deref(), Ok(""));
    }

    #[test]
    fn the_columns_of_an_aggregate_are_found_by_name_or_position() {
        let read = |output| super::read(output, &[&Match::Key, &Match::Json(vec!["total".to_owned()])]);
        for output in [
            "a|7",
            "customer,total\na,7",
            "total,other,key\n7,0,a",
            r#"{"key": "a", "total": 7}"#,
        ] {
            assert_eq!(
                read(output),
                Ok(vec![vec![Id::from(*b"a"), Id::from(*b"7")]]),
                "{output}"
            );
        }
        for output in ["a", "a|0|7", "total,customer\n7,a", r#"{"key": "a"}"#, "[7]"] {
            assert!(read(output).is_err(), "{output}");
        }
    }

    #[test]
    fn an_unreadable_line_is_named() {
        for (output, expected) in [
            ("7|100\n8|200", "printed `7|100` in line 1, which is no header"),
            ("order,amount\r\n7,1\r\n8", "printed `8` in line 3, which has no id"),
            ("order,amount\n,1", "printed `,1` in line 2, which has no id"),
            (
                " order\n-------\n 7\n(1 row)",
                "printed `-------` in line 2, which belongs to a table",
            ),
            (
                "{\"order\": 7}\nError: locked",
                "printed `Error: locked` in line 2, which is not JSON",
            ),
            (
                "{\"order\": 7}\n{\"id\": 8}",
                "printed `{\"id\":8}` in line 2, which has no `order`",
            ),
        ] {
            let error = read(output).unwrap_err();
            assert!(error.starts_with(expected), "{error}");
        }
    }
}
