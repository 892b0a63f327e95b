//! Sample records in a JSON file, as the templates of a producer.

use serde_json::{Deserializer, Value};

use super::Template;

/// The largest file. Kept scenarios contain its records, and have a limit themselves.
pub const MOST_BYTES: usize = 256 << 10;

/// Stands for the id while a record is JSON. Serialising escapes every NUL, so this is not found by chance.
const MARKER: &str = "\0id\0";

/// A template for each of the [`records`]. The `id_field` of each becomes `${id}`, in quotes if it was a string.
///
/// # Errors
/// What is wrong, with the line.
pub fn templates(text: &str, id_field: Option<&str>) -> Result<Vec<Template>, String> {
    shaped_templates(text, id_field, None)
}

/// Like [`templates`], but an id that is a string becomes `id_template`.
///
/// # Errors
/// What is wrong, with the line.
pub fn shaped_templates(
    text: &str,
    id_field: Option<&str>,
    id_template: Option<&Template>,
) -> Result<Vec<Template>, String> {
    let quoted_id = Value::from(id_template.map_or("${id}".to_owned(), Template::to_string)).to_string();
    if text.len() > MOST_BYTES {
        return Err(format!("it is larger than {} KiB", MOST_BYTES >> 10));
    }
    let template = |Sample {
                        line: number,
                        text,
                        mut json,
                    }| {
        let text = match id_field {
            None => String::from_iter(text.split(['\r', '\n']).map(str::trim)).replace('$', "$$"),
            Some(path) => {
                let field = path.split('.').try_fold(&mut json, |value, step| value.get_mut(step));
                let field = field.ok_or_else(|| format!("line {number} has no field `{path}`"))?;
                let id = if field.is_string() { &quoted_id } else { "${id}" };
                *field = MARKER.into();
                json.to_string()
                    .replace('$', "$$")
                    .replace(&Value::from(MARKER).to_string(), id)
            }
        };
        Ok(text.parse().expect("its dollar signs are escaped"))
    };
    let templates: Vec<Template> = records(text)?
        .into_iter()
        .map(template)
        .collect::<Result<_, String>>()?;
    if templates.is_empty() {
        return Err("it has no records".to_owned());
    }
    Ok(templates)
}

/// A record of a file.
#[derive(Debug)]
#[non_exhaustive]
pub struct Sample<'a> {
    /// The line on which it starts, from 1.
    pub line: usize,
    /// The record as it is written, which keeps the order of its fields and the digits of its numbers.
    pub text: &'a str,
    /// The parsed record.
    pub json: Value,
}

/// The JSON values of a file, in any layout. An array gives a record for each item, unless it is one of several
/// JSON Lines.
///
/// # Errors
/// Where the text is not JSON.
pub fn records(text: &str) -> Result<Vec<Sample<'_>>, String> {
    let text = text.trim_start_matches('\u{feff}');
    if let Some(error) = Deserializer::from_str(text).into_iter::<Value>().find_map(Result::err) {
        return Err(format!(
            "line {} is not JSON, at column {}",
            error.line(),
            error.column()
        ));
    }
    let outer = values(text, 1);
    let is_json_lines = outer.len() > 1 && outer.len() == lines(text).count();
    let mut records = Vec::new();
    for value in outer {
        match value.text.strip_prefix('[') {
            Some(items) if !is_json_lines => records.extend(values(items, value.line)),
            _ => records.push(value),
        }
    }
    Ok(records)
}

/// The values in valid JSON, up to the end of the text or of their array. The text starts on `line`.
fn values(mut text: &str, mut line: usize) -> Vec<Sample<'_>> {
    let mut values = Vec::new();
    loop {
        let rest = text.trim_start_matches(|c: char| c == ',' || c.is_whitespace());
        line += text[..text.len() - rest.len()].matches('\n').count();
        let mut stream = Deserializer::from_str(rest).into_iter();
        let Some(Ok(json)) = stream.next() else { return values };
        let (value, after) = rest.split_at(stream.byte_offset());
        values.push(Sample {
            line,
            text: value,
            json,
        });
        line += value.matches('\n').count();
        text = after;
    }
}

/// The lines that are not blank, each with its number.
pub fn lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim);
    (1..).zip(lines).filter(|(_, line)| !line.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_become_templates() {
        for (text, id_field, expected) in [
            ("\u{feff}{\"a\": \"5 $\"}\r\n\r\n[1]", None, Ok(r#"{"a": "5 $"} [1]"#)),
            (r#"{"a": "${id}"}"#, None, Ok(r#"{"a": "${id}"}"#)),
            (
                "{\"a\": {\"b\": 1}}\n{\"a\": {\"b\": \"x\"}}",
                Some("a.b"),
                Ok(r#"{"a":{"b":7}} {"a":{"b":"7"}}"#),
            ),
            ("{\"a\": 1}\n\n{\"b\": 1}", Some("a"), Err("line 3 has no field `a`")),
            ("{}\n{a}", None, Err("line 2 is not JSON, at column 2")),
            (
                r#"[{"b": 1.50, "a": "],"}, [2], 3]"#,
                None,
                Ok(r#"{"b": 1.50, "a": "],"} [2] 3"#),
            ),
            ("{\r\n  \"a\": 1\r\n}{\"a\": 2}", None, Ok(r#"{"a": 1} {"a": 2}"#)),
            ("[\n1\n]\n[\n2\n]", None, Ok("1 2")),
            ("[\n{\n\"a\": 1\n},\n{}\n]", Some("a"), Err("line 5 has no field `a`")),
            ("[{},\n{}", None, Err("line 2 is not JSON, at column 2")),
            ("[]", None, Err("it has no records")),
            (" \n", None, Err("it has no records")),
        ] {
            let render = |template: &Template| String::from_utf8(template.render(7, b"", 0, 0)).unwrap();
            let rendered = templates(text, id_field).map(|all| Vec::from_iter(all.iter().map(render)).join(" "));
            assert_eq!(rendered.as_deref().map_err(String::as_str), expected, "{text}");
        }
    }
}
