//! Turns the sample records in a JSON file into a producer's templates.

use std::collections::BTreeMap;

use serde_json::{Deserializer, Value};

use super::envelopes::Exported;
use super::{Envelope, Envelopes, ProducerGroup, Template};

/// The maximum file size. Saved scenarios inline the records, and their size is limited.
pub const MAX_BYTES: usize = 256 << 10;

/// The minimum length of an id that is replaced inside a key or a header. A shorter one could match by chance.
const MIN_DISTINCTIVE_LEN: usize = 6;

/// A template for each of the [`records`]. The `id_field` of each becomes `${id}`, in quotes if it was a string.
pub fn templates(text: &str, id_field: Option<&str>) -> Result<Vec<Template>, String> {
    templates_with_id(text, id_field, None)
}

/// Like [`templates`], but an id that is a string becomes `id_template`.
pub fn templates_with_id(
    text: &str,
    id_field: Option<&str>,
    id_template: Option<&Template>,
) -> Result<Vec<Template>, String> {
    let ids = Vec::from_iter(id_field.map(|path| (path, id_template)));
    Ok(read(text, &ids, false)?.0)
}

/// Replaces a group's `values_file` with `text`, the file's content.
pub fn load(group: &mut ProducerGroup, text: &str) -> Result<(), String> {
    let first = group.id_field.as_deref().map(|path| (path, group.id_template.as_ref()));
    let others = group
        .other_ids
        .iter()
        .map(|(path, template)| (path.as_str(), Some(template)));
    let has_envelopes = group.envelopes == Some(Envelopes::InFile);
    let (values, envelopes) = read(text, &Vec::from_iter(first.into_iter().chain(others)), has_envelopes)?;
    group.take_samples(values);
    if has_envelopes {
        group.envelopes = Some(Envelopes::Given(envelopes));
    }
    Ok(())
}

/// Whether a file appears to hold exported records, with keys and headers, and the value of each record. A value that
/// is not JSON is returned as a string.
pub fn contents(text: &str) -> Result<(bool, Vec<Value>), String> {
    let all = Vec::from_iter(records(text)?.into_iter().map(|sample| sample.json));
    if all.is_empty() || !all.iter().all(Exported::is_likely) {
        return Ok((false, all));
    }
    let values = all.iter().filter_map(Exported::read).map(|record| record.value);
    Ok((
        true,
        values
            .map(|value| serde_json::from_str(&value).unwrap_or(Value::String(value)))
            .collect(),
    ))
}

/// The path of a field to make unique, and the template to use if it is a string.
type IdField<'a> = (&'a str, Option<&'a Template>);
/// An id in a sample record, and the template text that replaces it.
type Replaced = (String, String);

fn read(text: &str, ids: &[IdField<'_>], has_envelopes: bool) -> Result<(Vec<Template>, Vec<Envelope>), String> {
    if text.len() > MAX_BYTES {
        return Err(format!("it is larger than {} KiB", MAX_BYTES >> 10));
    }
    let mut values = Vec::new();
    let mut envelopes = Vec::new();
    for Sample { line, text, json } in records(text)? {
        let record = if has_envelopes {
            Exported::read(&json).ok_or_else(|| format!("line {line} has no `payload` or `value`"))?
        } else {
            Exported {
                key: None,
                headers: BTreeMap::new(),
                value: text.split(['\r', '\n']).map(str::trim).collect(),
            }
        };
        let (value, replaced) =
            with_ids(&record.value, ids).map_err(|path| format!("line {line} has no field `{path}`"))?;
        values.push(value);
        let headers = record.headers.into_iter();
        envelopes.push(Envelope {
            key: record.key.map(|key| with_same_id(&key, &replaced)),
            headers: headers
                .map(|(name, value)| (name, with_same_id(&value, &replaced)))
                .collect(),
        });
    }
    if values.is_empty() {
        return Err("it has no records".to_owned());
    }
    Ok((values, envelopes))
}

/// Turns a value into a template by replacing its `ids`. The error is the path of a missing field.
fn with_ids<'a>(value: &str, ids: &[IdField<'a>]) -> Result<(Template, Vec<Replaced>), &'a str> {
    if ids.is_empty() {
        return Ok((parsed(&escaped(value)), Vec::new()));
    }
    let mut json: Value = serde_json::from_str(value).unwrap_or_default();
    let mut replaced = Vec::new();
    let mut markers = Vec::new();
    for (index, (path, template)) in ids.iter().enumerate() {
        let field = path.split('.').try_fold(&mut json, |value, step| match value {
            Value::Array(items) => items.get_mut(step.parse::<usize>().ok()?),
            other => other.get_mut(step),
        });
        // The marker contains NUL characters, so that it does not match other text by chance.
        let marker = Value::from(format!("\0id{index}\0"));
        match core::mem::replace(field.ok_or(*path)?, marker.clone()) {
            Value::String(old) => {
                let new = template.map_or("${id}".to_owned(), Template::to_string);
                markers.push((marker, Value::from(new.as_str()).to_string()));
                replaced.push((old, new));
            }
            old => {
                markers.push((marker, "${id}".to_owned()));
                replaced.push((old.to_string(), "${id}".to_owned()));
            }
        }
    }
    let mut text = escaped(&json.to_string());
    for (marker, id) in markers {
        text = text.replace(&marker.to_string(), &id);
    }
    Ok((parsed(&text), replaced))
}

/// Turns a key or a header into a template, replacing any id that it shares with the record's value.
fn with_same_id(text: &str, replaced: &[Replaced]) -> Template {
    let is_in_text = |old: &str| {
        !old.is_empty() && text.trim_matches('"') == old || old.len() >= MIN_DISTINCTIVE_LEN && text.contains(old)
    };
    let found = replaced.iter().filter(|(old, _)| is_in_text(old));
    parsed(&match found.min_by_key(|(old, _)| text.len() - old.len()) {
        Some((old, new)) => Vec::from_iter(text.split(old).map(escaped)).join(new),
        None => escaped(text),
    })
}

fn escaped(text: &str) -> String {
    text.replace('$', "$$")
}

fn parsed(text: &str) -> Template {
    text.parse().expect("its dollar signs are escaped")
}

/// One record of a sample file.
#[derive(Debug)]
pub struct Sample<'a> {
    /// The line on which the record starts, counted from 1.
    pub line: usize,
    /// The record's source text, which preserves the order of its fields and the digits of its numbers.
    pub text: &'a str,
    pub json: Value,
}

/// The JSON values of a file, in any layout. An array gives a record for each item, unless it is one of several
/// JSON Lines.
pub fn records(text: &str) -> Result<Vec<Sample<'_>>, String> {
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

/// Splits valid JSON into its values, up to the end of the text or of the enclosing array. `text` starts on `line`.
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
    let lines = text.lines().map(str::trim);
    (1..).zip(lines).filter(|(_, line)| !line.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_and_headers_follow_the_ids_of_their_value() {
        let event: Template = "e-${id}".parse().unwrap();
        let value = r#"{"event":"abcdef","order":12}"#;
        let quoted = Value::from(value);
        for text in [
            format!(
                r#"{{"partition":0,"offset":3,"ts":1,"key":"12","headers":["a","$/abcdef","b","120"],"payload":{quoted}}}"#
            ),
            format!(
                r#"{{"key":"12","headers":[{{"key":"a","value":"$/abcdef"}},{{"key":"b","value":"120"}}],"value":{quoted}}}"#
            ),
            format!(r#"{{"Key":12,"Headers":{{"a":"$/abcdef","b":120}},"Value":{value}}}"#),
        ] {
            assert_eq!(contents(&text), Ok((true, vec![value.parse().unwrap()])));
            let (values, envelopes) = read(&text, &[("order", None), ("event", Some(&event))], true).unwrap();
            assert_eq!(values[0].to_string(), r#"{"event":"e-${id}","order":${id}}"#);
            let expected = r#"{ key = "${id}", headers = { "a" = "$$/e-${id}", "b" = "120" } }"#;
            assert_eq!(envelopes[0].write().inline(), expected);
        }
        assert!(!contents(r#"{"type":"paid","key":"a","payload":{}}"#).unwrap().0);
    }

    #[test]
    fn records_become_templates() {
        for (text, id_field, expected) in [
            ("{\"a\": \"5 $\"}\r\n\r\n[1]", None, Ok(r#"{"a": "5 $"} [1]"#)),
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
