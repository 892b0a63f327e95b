//! Registers a scenario's schemas, and gives its producers their serializers.

use std::collections::BTreeMap;

use sim_schemas::{Reference, Registration, Registry, Serializer};

use super::{Keys, ProducerGroup, RecordSchema, Scenario, Template};
use crate::toml_file::error::Problem;
use crate::toml_file::reader::Spans;

/// The maximum total size of all schemas. Saved scenarios inline them, and their size is limited.
const MAX_BYTES: usize = 256 << 10;
/// The value of `${time}` when a template is test-rendered.
const SAMPLE_TIME: i64 = 1_700_000_000_000;

/// Each schema with its id and version, by name.
type Registered<'a> = BTreeMap<&'a str, (&'a RecordSchema, u32, i32)>;
/// The offending key, an error message, and a hint.
type KeyError = (&'static str, String, &'static str);

impl Scenario {
    /// Fills `registry` and the producers' serializers. Does nothing while the file of a schema has yet to be read.
    pub fn register_schemas(&mut self, marks: &Spans) -> Result<(), Problem> {
        let problem = |table: String, (key, message, hint): KeyError| {
            let span = [key, "file"]
                .iter()
                .find_map(|key| marks.get(&format!("{table}.{key}")));
            Problem::new(span.cloned().unwrap_or_default(), message).hint(hint)
        };
        let (mut registry, mut registered, mut bytes) = (Registry::default(), Registered::new(), 0);
        for (index, schema) in self.schemas.iter().enumerate() {
            let Some(text) = &schema.text else { return Ok(()) };
            bytes += text.len();
            let result = match bytes {
                ..=MAX_BYTES => register(&mut registry, &registered, schema, text),
                _ => {
                    let message = format!("the schemas are larger than {} KiB together", MAX_BYTES >> 10);
                    Err(("text", message, "leave out those that the programs register themselves"))
                }
            };
            let (id, version) = result.map_err(|mistake| problem(format!("schemas.{index}"), mistake))?;
            registered.insert(&schema.name, (schema, id, version));
        }
        for (index, group) in self.producers.iter_mut().enumerate() {
            set_serializers(group, &registry, &registered)
                .map_err(|mistake| problem(format!("producers.{index}"), mistake))?;
        }
        self.registry = registry;
        Ok(())
    }
}

fn register(
    registry: &mut Registry,
    earlier: &Registered<'_>,
    schema: &RecordSchema,
    text: &str,
) -> Result<(u32, i32), KeyError> {
    let reference = |name: &String| match earlier.get(name.as_str()) {
        Some((other, _, version)) => Ok(Reference {
            name: name.clone(),
            subject: other.subject.clone(),
            version: *version,
        }),
        None => Err((
            "references",
            format!("no earlier schema is named `{name}`"),
            "add it to `[[schemas]]`, above this one",
        )),
    };
    let registration = Registration {
        subject: schema.subject.clone(),
        format: schema.format,
        text: text.to_owned(),
        references: schema.references.iter().map(reference).collect::<Result<_, _>>()?,
    };
    registry.register(&registration).map_err(|why| {
        let hint = "check the schema and its `format`, and list the schemas that it uses in `references`";
        ("text", format!("cannot register `{}`: {why}", schema.name), hint)
    })
}

fn set_serializers(
    group: &mut ProducerGroup,
    registry: &Registry,
    registered: &Registered<'_>,
) -> Result<(), KeyError> {
    let serializer = |key: &'static str, name: &str, templates: &[Template]| -> Result<Serializer, KeyError> {
        let Some((schema, id, _)) = registered.get(name) else {
            return Err((
                key,
                format!("no schema is named `{name}`"),
                "add `[[schemas]]` with this `subject`, and a `file`",
            ));
        };
        let serializer = registry.serializer(*id, schema.message.as_deref()).map_err(|why| {
            (
                key,
                format!("cannot write with `{name}`: {why}"),
                "check the schema, its `format`, `message` and `references`",
            )
        })?;
        for (template, number) in templates.iter().zip(1..) {
            for (id, random) in [(1, 0), (2, 9_999)] {
                serializer
                    .serialize(&template.render(id, b"key-1", SAMPLE_TIME, random))
                    .map_err(|why| {
                        let hint = "write it as JSON with the schema's fields; a placeholder for a string needs quotes, \
                                    and `${uuid}` gives a UUID";
                        (key, format!("template {number} does not fit `{name}`: {why}"), hint)
                    })?;
            }
        }
        Ok(serializer)
    };
    for (key, is_given) in [
        ("value_schema", group.value_schema.is_some()),
        ("key_schema", group.key_schema.is_some()),
    ] {
        if is_given && !group.has_templates() {
            return Err((
                key,
                format!("`{key}` needs a template for values"),
                "add `value = '{\"id\": ${id}}'`, or `values_file`",
            ));
        }
    }
    if let Some(name) = &group.value_schema {
        group.value_serializer = Some(serializer("value_schema", name, group.templates())?);
    }
    match &group.key_schema {
        Some(_) if group.keys.distribution == Keys::None => {
            let hint = "add `keys = { distribution = \"uniform\", count = 100 }`";
            return Err(("key_schema", "these producers have no keys".to_owned(), hint));
        }
        Some(name) => {
            let template = group
                .key_template
                .clone()
                .unwrap_or_else(|| "\"${key}\"".parse().expect("it is a template"));
            let serializer = serializer("key_schema", name, core::slice::from_ref(&template))?;
            group.key_serializer = Some((template, serializer));
        }
        None if group.key_template.is_some() => {
            return Err((
                "key_template",
                "`key_template` needs `key_schema`".to_owned(),
                "add that, or remove it",
            ));
        }
        None => {}
    }
    Ok(())
}
