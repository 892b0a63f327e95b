//! The ids that a source or a sink prints: JSON Lines, a JSON array, CSV with a header, or one id a line.

use serde_json::Value;

use super::ids::{Id, field_id};
use crate::scenario::Match;
use crate::scenario::samples::lines;

/// How much of an unreadable line is shown.
const SHOWN: usize = 80;

/// The id of each row, in order. `matches` names its field or column.
///
/// # Errors
/// What cannot be read, as the end of a sentence about the command.
pub(super) fn ids(output: &str, matches: &Match) -> Result<Vec<Id>, String> {
    let path = match matches {
        Match::Json(path) => path.clone(),
        Match::Header(name) => vec![name.clone()],
        Match::Key | Match::Value => vec![matches.to_string()],
    };
    let output = output.trim_start_matches('\u{feff}');
    match output.trim_start().chars().next() {
        None => Ok(Vec::new()),
        Some('{' | '[') => json_ids(output, &path),
        Some(_) => table_ids(output, &path),
    }
}

fn unreadable(number: usize, line: &str, why: &str) -> String {
    let shown: String = line.chars().take(SHOWN).collect();
    format!("printed `{shown}` in line {number}, {why}")
}

fn json_ids(output: &str, path: &[String]) -> Result<Vec<Id>, String> {
    let at_line =
        |number: usize, why: &str| unreadable(number, output.lines().nth(number - 1).unwrap_or_default(), why);
    let (mut values, mut ids) = (
        serde_json::Deserializer::from_str(output).into_iter::<Value>(),
        Vec::new(),
    );
    while let Some(value) = values.next() {
        let rows = match value.map_err(|error| at_line(error.line().max(1), "which is not JSON"))? {
            Value::Array(rows) => rows,
            row => vec![row],
        };
        for row in rows {
            let id = field_id(&row, if row.is_object() || row.is_array() { path } else { &[] });
            ids.push(id.ok_or_else(|| {
                let why = format!("which has no `{}`; name the field in `output_match`", path.join("."));
                unreadable(output[..values.byte_offset()].lines().count(), &row.to_string(), &why)
            })?);
        }
    }
    Ok(ids)
}

fn table_ids(output: &str, path: &[String]) -> Result<Vec<Id>, String> {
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
    let names = [path.join("."), path.last().cloned().unwrap_or_default()];
    let column = header
        .iter()
        .position(|name| names.iter().any(|wanted| wanted.eq_ignore_ascii_case(name)));
    if column.is_none() && header.len() > 1 {
        let why = format!(
            "which is no header with a column `{}`; print one, or only the ids",
            names[1]
        );
        return Err(unreadable(first_number, first, &why));
    }
    let id = |record: &csv::StringRecord| {
        let id = record
            .get(column.unwrap_or(0))
            .filter(|id| !id.is_empty() && record.len() == header.len());
        id.map(|id| id.as_bytes().into()).ok_or_else(|| {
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
    records.skip(usize::from(column.is_some())).map(id).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(output: &str) -> Result<String, String> {
        let ids = ids(output, &Match::Json(vec!["order".to_owned()]))?;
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
