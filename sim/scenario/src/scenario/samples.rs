//! Sample records in a JSON Lines file, as the templates of a producer.

use serde_json::Value;

use super::Template;

/// The largest file. Kept scenarios contain its lines, and have a limit themselves.
pub const MOST_BYTES: usize = 256 << 10;

/// Stands for the id while a line is JSON. A NUL is escaped in every serialised string, so this is not found by chance.
const MARKER: &str = "\0id\0";

/// A template for each line that is not blank. The `id_field` of each becomes `${id}`, in quotes if it was a string.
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
    let template = |(number, line): (usize, &str)| {
        let mut json: Value = serde_json::from_str(line)
            .map_err(|error| format!("line {number} is not JSON, at column {}", error.column()))?;
        let text = match id_field {
            None => line.replace('$', "$$"),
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
    let templates: Vec<Template> = lines(text).map(template).collect::<Result<_, String>>()?;
    if templates.is_empty() {
        return Err("it has no records".to_owned());
    }
    Ok(templates)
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
    fn lines_become_templates() {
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
            (" \n", None, Err("it has no records")),
        ] {
            let render = |template: &Template| String::from_utf8(template.render(7, b"", 0, 0)).unwrap();
            let rendered = templates(text, id_field).map(|all| Vec::from_iter(all.iter().map(render)).join(" "));
            assert_eq!(rendered.as_deref().map_err(String::as_str), expected, "{text}");
        }
    }
}
