//! Templates for record values and headers that real programs can parse.

use core::fmt;
use core::str::FromStr;

use crate::toml_file::reader::Value;
use crate::toml_file::section::Field;
use crate::toml_file::{keys::Type, writer};

/// Text with placeholders: `${id}`, `${id:WIDTH}`, `${uuid}`, `${key}`, `${time}` and `${random}`.
/// `$$` is a dollar sign.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Template(Vec<Part>);

#[derive(Clone, PartialEq, Eq, Debug)]
enum Part {
    Text(String),
    Id,
    Key,
    Time,
    Random,
    PaddedId(u8),
    Uuid,
}

/// Why a text is not a template.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum TemplateError {
    /// The name between the braces is unknown.
    #[error("unknown placeholder `${{{0}}}`")]
    Unknown(String),
    /// A `${` has no `}`.
    #[error("a placeholder has no closing `}}`")]
    Unclosed,
    /// A `$` is followed by neither `{` nor `$`.
    #[error("a `$` does not start a placeholder")]
    LoneDollar,
}

impl Template {
    /// The text for one record. `${random}` is `random` modulo 10,000. In `${key}`, every byte that is not printable ASCII
    /// is percent-encoded, as are `"`, `\` and `%`: the result is safe in a JSON string, and distinct keys stay distinct.
    pub fn render(&self, id: u64, key: &[u8], time_ms: i64, random: u64) -> Vec<u8> {
        let mut out = Vec::new();
        for part in &self.0 {
            match part {
                Part::Text(text) => out.extend(text.as_bytes()),
                Part::Id => out.extend(id.to_string().as_bytes()),
                Part::PaddedId(width) => out.extend(format!("{id:0width$}", width = usize::from(*width)).as_bytes()),
                Part::Uuid => out.extend(uuid(id).as_bytes()),
                Part::Time => out.extend(time_ms.to_string().as_bytes()),
                Part::Random => out.extend((random % 10_000).to_string().as_bytes()),
                Part::Key => {
                    for &byte in key {
                        match matches!(byte, b' '..=b'~') && !b"\"\\%".contains(&byte) {
                            true => out.push(byte),
                            false => out.extend(format!("%{byte:02X}").as_bytes()),
                        }
                    }
                }
            }
        }
        out
    }

    /// Whether the template contains the record's number in some form, so that no two records have the same text.
    pub fn has_id(&self) -> bool {
        self.0
            .iter()
            .any(|part| matches!(part, Part::Id | Part::PaddedId(_) | Part::Uuid))
    }
}

/// A version 4 UUID that ends in the record's number, so that a reader can tell which record it is.
fn uuid(id: u64) -> String {
    const LAST_GROUP: u64 = 1_000_000_000_000;
    format!("{:08}-0000-4000-8000-{:012}", id / LAST_GROUP, id % LAST_GROUP)
}

impl FromStr for Template {
    type Err = TemplateError;

    fn from_str(mut rest: &str) -> Result<Template, TemplateError> {
        let (mut parts, mut text) = (Vec::new(), String::new());
        while let Some((before, after)) = rest.split_once('$') {
            text.push_str(before);
            if let Some(after) = after.strip_prefix('$') {
                text.push('$');
                rest = after;
                continue;
            }
            let opened = after.strip_prefix('{').ok_or(TemplateError::LoneDollar)?;
            let (name, after) = opened.split_once('}').ok_or(TemplateError::Unclosed)?;
            let placeholder = match name {
                "id" => Part::Id,
                "key" => Part::Key,
                "time" => Part::Time,
                "random" => Part::Random,
                "uuid" => Part::Uuid,
                _ => {
                    let width = name.strip_prefix("id:").and_then(|width| width.parse().ok());
                    Part::PaddedId(width.ok_or_else(|| TemplateError::Unknown(name.to_owned()))?)
                }
            };
            parts.extend([Part::Text(core::mem::take(&mut text)), placeholder]);
            rest = after;
        }
        parts.push(Part::Text(text + rest));
        parts.retain(|part| !matches!(part, Part::Text(text) if text.is_empty()));
        Ok(Template(parts))
    }
}

impl fmt::Display for Template {
    /// As in a scenario file, with its placeholders.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|part| match part {
            Part::Text(text) => f.write_str(&text.replace('$', "$$")),
            Part::Id => f.write_str("${id}"),
            Part::PaddedId(width) => write!(f, "${{id:{width}}}"),
            Part::Uuid => f.write_str("${uuid}"),
            Part::Key => f.write_str("${key}"),
            Part::Time => f.write_str("${time}"),
            Part::Random => f.write_str("${random}"),
        })
    }
}

impl Field for Template {
    fn read(value: &Value<'_>) -> Option<Template> {
        const HINT: &str = "write `${id}`, `${uuid}`, `${key}`, `${time}` or `${random}`, and `$$` for a dollar sign";
        let parsed = value.text()?.parse::<Template>();
        parsed.map_err(|error| value.problem(error.to_string(), HINT)).ok()
    }

    fn write(&self, _: Type) -> Option<String> {
        Some(writer::quoted(&self.to_string()))
    }
}

/// Reads a table of named templates, in file order.
pub(super) fn read_named(value: &Value<'_>) -> Option<Vec<(String, Template)>> {
    let mut entries = value.named("order-id = \"${id}\"")?;
    entries.sort_by_key(|entry| entry.value.span.start);
    let read = entries
        .iter()
        .filter_map(|entry| Some((entry.name.to_owned(), Template::read(&entry.value)?)));
    Some(read.collect())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn placeholders_are_replaced() {
        for (text, expected) in [
            ("", Ok("")),
            ("${id}${key}", Ok("7key-1#2")),
            (r#"{"at":${time},"cents":${random}}"#, Ok(r#"{"at":-5,"cents":3456}"#)),
            ("$$${id} $${id} $$", Ok("$7 ${id} $")),
            ("${id:3} ${uuid}", Ok("007 00000000-0000-4000-8000-000000000007")),
            ("${id:999}", Err(TemplateError::Unknown("id:999".to_owned()))),
            ("${ID}", Err(TemplateError::Unknown("ID".to_owned()))),
            ("${id", Err(TemplateError::Unclosed)),
            ("5 $", Err(TemplateError::LoneDollar)),
            ("$id", Err(TemplateError::LoneDollar)),
        ] {
            let template = text.parse::<Template>();
            let rendered = template.map(|template| template.render(7, b"key-1#2", -5, 123_456));
            assert_eq!(rendered, expected.map(|text| text.as_bytes().to_vec()), "{text}");
        }
    }

    proptest! {
        #[test]
        fn any_key_is_safe_in_a_json_string(key: Vec<u8>) {
            let rendered = "\"${key}\"".parse::<Template>().unwrap().render(0, &key, 0, 0);
            let decoded: String = serde_json::from_slice(&rendered).unwrap();
            prop_assert_eq!(decoded.as_bytes(), &rendered[1..rendered.len() - 1]);
        }

        #[test]
        fn a_template_is_displayed_as_it_was_written(text in r"(\$\$|\$\{(id|id:6|uuid|key|time|random)\}|[^$]){0,8}") {
            prop_assert_eq!(text.parse::<Template>().unwrap().to_string(), text);
        }
    }
}
