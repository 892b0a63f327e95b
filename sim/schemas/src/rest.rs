//! The calls of the Schema Registry's REST API that serializers make, without HTTP.

use std::collections::BTreeMap;

use percent_encoding::percent_decode_str;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::formats::source::without_comments;
use crate::registry::Registry;
use crate::schema::{Format, Reference, Registration};

const LEVELS: [&str; 7] = [
    "NONE",
    "BACKWARD",
    "BACKWARD_TRANSITIVE",
    "FORWARD",
    "FORWARD_TRANSITIVE",
    "FULL",
    "FULL_TRANSITIVE",
];

/// The registry's error code, whose first three digits are the HTTP status, and a message.
pub type ApiError = (u32, String);

/// The REST API on top of a [`Registry`].
pub struct Api {
    registry: Registry,
    /// Compatibility levels by subject. Some clients set one and expect to read it back; nothing enforces it.
    levels: BTreeMap<Option<String>, &'static str>,
    added: Vec<Registration>,
}

impl Api {
    pub fn new(registry: Registry) -> Api {
        Api {
            registry,
            levels: BTreeMap::from([(None, "NONE")]),
            added: Vec::new(),
        }
    }

    /// The registrations that have changed the registry since the last call.
    pub fn take_added(&mut self) -> Vec<Registration> {
        core::mem::take(&mut self.added)
    }

    /// Handles a request. `target` is its path and query.
    pub fn call(&mut self, method: &str, target: &str, body: &[u8]) -> Result<Value, ApiError> {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let is_serialized = query.split('&').any(|pair| pair == "format=serialized");
        let segments = path.split('/').filter(|segment| !segment.is_empty());
        let segments = Vec::from_iter(segments.map(|segment| percent_decode_str(segment).decode_utf8_lossy()));
        let segments = Vec::from_iter(segments.iter().map(|segment| &**segment));
        match (method, &segments[..]) {
            ("GET", []) => Ok(json!({})),
            ("GET", ["schemas", "types"]) => Ok(json!([Format::Json, Format::Protobuf, Format::Avro])),
            ("GET", ["schemas", "ids", id]) => self.schema(id.parse().unwrap_or(0), is_serialized),
            ("GET", ["schemas", "ids", id, listed @ ("versions" | "subjects")]) => {
                let id = id.parse().unwrap_or(0);
                self.schema(id, false)?;
                let uses = self.registry.subjects.iter().filter_map(|(subject, ids)| {
                    let version = ids.iter().position(|other| *other == id)? + 1;
                    Some(match *listed {
                        "subjects" => json!(subject),
                        _ => json!({ "subject": subject, "version": version }),
                    })
                });
                Ok(uses.collect())
            }
            ("GET", ["subjects"]) => Ok(self.registry.subjects.keys().cloned().collect()),
            ("GET", ["subjects", subject, "versions"]) => Ok((1..=self.versions(subject)?).collect()),
            ("GET", ["subjects", subject, "versions", version]) => {
                let number = match version.parse() {
                    Ok(number @ (-1 | 1..)) => number,
                    _ if *version == "latest" => -1,
                    _ => return Err((42202, "a version is a positive number or `latest`".to_owned())),
                };
                self.versions(subject)?;
                let found = self
                    .registry
                    .version(subject, number)
                    .ok_or((40402, format!("Version {version} not found.")))?;
                self.version(subject, found, is_serialized)
            }
            ("POST", ["subjects", subject, "versions"]) => {
                let (registration, before) = (registration(subject, body)?, self.versions(subject));
                if query.split('&').any(|pair| pair.eq_ignore_ascii_case("normalize=true")) {
                    let schema = self.registry.parse(&registration).map_err(invalid)?;
                    schema.codec.check_defaults().map_err(invalid)?;
                }
                let found = self.registry.register(&registration).map_err(invalid)?;
                if self.versions(subject) != before {
                    self.added.push(registration);
                }
                Ok(json!({ "id": found.0 }))
            }
            ("POST", ["subjects", subject]) => {
                self.versions(subject)?;
                let schema = self.registry.parse(&registration(subject, body)?).map_err(invalid)?;
                let found = self
                    .registry
                    .find(subject, &schema)
                    .ok_or((40403, "Schema not found".to_owned()))?;
                self.version(subject, found, is_serialized)
            }
            ("GET", ["config"] | ["config", _]) => {
                let level = self.levels.get(&segments.get(1).map(ToString::to_string));
                let level = level.or(self
                    .levels
                    .get(&None)
                    .filter(|_| query.contains("defaultToGlobal=true")));
                let level = level.ok_or((40408, "the subject has no compatibility level of its own".to_owned()))?;
                Ok(json!({ "compatibilityLevel": level }))
            }
            ("PUT", ["config"] | ["config", _]) => {
                let body: Value = serde_json::from_slice(body).unwrap_or_default();
                let level = LEVELS.into_iter().find(|level| body["compatibility"] == *level);
                let level = level.ok_or((42203, format!("`compatibility` is one of {}", LEVELS.join(", "))))?;
                self.levels.insert(segments.get(1).map(ToString::to_string), level);
                Ok(json!({ "compatibility": level }))
            }
            // Respond with 501, because clients would take a 404 to mean "compatible" or "already deleted".
            (_, ["compatibility", ..]) => Err((501, "Trial's registry does not check compatibility".to_owned())),
            ("DELETE", _) => Err((501, "Trial's registry deletes nothing".to_owned())),
            _ => Err((
                404,
                "Trial's registry has only the calls that serializers make".to_owned(),
            )),
        }
    }

    fn versions(&self, subject: &str) -> Result<usize, ApiError> {
        self.registry
            .subjects
            .get(subject)
            .map(Vec::len)
            .ok_or_else(|| (40401, format!("Subject '{subject}' not found.")))
    }

    fn version(&self, subject: &str, (id, version): (u32, i32), is_serialized: bool) -> Result<Value, ApiError> {
        let mut body = self.schema(id, is_serialized)?;
        (body["subject"], body["id"], body["version"]) = (subject.into(), id.into(), version.into());
        Ok(body)
    }

    fn schema(&self, id: u32, is_serialized: bool) -> Result<Value, ApiError> {
        let schema = self
            .registry
            .schema(id)
            .ok_or((40403, format!("Schema {id} not found")))?;
        let mut body = match schema.format {
            // Strip comments, since only Java's Avro parser allows them.
            Format::Avro => json!({ "schema": without_comments(&schema.text).trim_start() }),
            Format::Protobuf if is_serialized => {
                json!({ "schemaType": schema.format, "schema": schema.codec.canonical() })
            }
            format => json!({ "schemaType": format, "schema": schema.text }),
        };
        if !schema.references.is_empty() {
            body["references"] = json!(schema.references);
        }
        Ok(body)
    }
}

fn registration(subject: &str, body: &[u8]) -> Result<Registration, ApiError> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Body {
        schema: String,
        schema_type: Option<Format>,
        references: Option<Vec<Reference>>,
    }
    let body: Body = serde_json::from_slice(body).map_err(|error| invalid(error.to_string()))?;
    Ok(Registration {
        subject: subject.to_owned(),
        format: body.schema_type.unwrap_or_default(),
        text: body.schema,
        references: body.references.unwrap_or_default(),
    })
}

fn invalid(why: String) -> ApiError {
    (42201, format!("Invalid schema: {why}"))
}
