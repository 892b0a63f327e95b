//! Subjects, their versions, and schemas by id.

use core::fmt;
use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value;

use crate::codec::{Codec, Encode};
#[cfg(feature = "formats")]
use crate::formats::compile;
use crate::schema::{Format, Reference, Registration};

const MAGIC: u8 = 0;
/// The limits on the total number of versions across all subjects, and on their total size in bytes.
const MAX_VERSIONS: usize = 10_000;
const MAX_BYTES: usize = 32 << 20;
/// The limit on the schemas that one schema references, directly or indirectly.
const MAX_IMPORTS: usize = 100;

#[cfg(not(feature = "formats"))]
fn compile(_: Format, _: &str, _: &crate::codec::Imports<'_>) -> Result<Arc<dyn Codec>, String> {
    Err("schemas need the `trial` command, or the `command` feature of `sim`".to_owned())
}

/// A schema registry that checks no compatibility rules, and deletes nothing.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Registry {
    /// A schema's id is its index plus one.
    schemas: Vec<Arc<Schema>>,
    /// The ids of each subject's versions.
    pub(crate) subjects: BTreeMap<String, Vec<u32>>,
    bytes: usize,
}

pub(crate) struct Schema {
    pub format: Format,
    pub text: String,
    pub references: Vec<Reference>,
    /// The names and ids of all schemas that this one references, with dependencies first.
    imports: Vec<(String, u32)>,
    pub codec: Arc<dyn Codec>,
}

impl Registry {
    /// Adds a schema to its subject unless it is already registered there, and returns its id and version.
    pub fn register(&mut self, registration: &Registration) -> Result<(u32, i32), String> {
        let (schema, subject) = (self.parse(registration)?, &registration.subject);
        if let Some(found) = self.find(subject, &schema) {
            return Ok(found);
        }
        let bytes = self.bytes + subject.len() + schema.text.len();
        if bytes > MAX_BYTES || self.subjects.values().map(Vec::len).sum::<usize>() >= MAX_VERSIONS {
            return Err(format!(
                "the registry holds at most {MAX_VERSIONS} versions and {} MiB",
                MAX_BYTES >> 20
            ));
        }
        self.bytes = bytes;
        let id = self.id_of(&schema).unwrap_or_else(|| {
            self.schemas.push(Arc::new(schema));
            self.schemas.len() as u32
        });
        let versions = self.subjects.entry(subject.clone()).or_default();
        versions.push(id);
        Ok((id, versions.len() as i32))
    }

    pub fn is_empty(&self) -> bool {
        self.schemas.is_empty()
    }

    /// Decodes a framed key or value to JSON. `None` if its schema is not registered or the payload does not match it.
    pub fn decode(&self, bytes: &[u8]) -> Option<Value> {
        let (id, payload) = bytes.strip_prefix(&[MAGIC])?.split_first_chunk()?;
        self.schema(u32::from_be_bytes(*id))?.codec.decode(payload)
    }

    /// The serializer for a schema. For Protobuf, `message` selects a message other than the file's first.
    pub fn serializer(&self, id: u32, message: Option<&str>) -> Result<Serializer, String> {
        let schema = Arc::clone(self.schema(id).ok_or("the schema is not registered")?);
        if message.is_some() && schema.format != Format::Protobuf {
            return Err("only a Protobuf schema has messages".to_owned());
        }
        let encode = Arc::clone(&schema.codec).encoder(message)?;
        Ok(Serializer {
            id,
            schema,
            message: message.map(str::to_owned),
            encode,
        })
    }

    pub(crate) fn schema(&self, id: u32) -> Option<&Arc<Schema>> {
        self.schemas.get((id as usize).checked_sub(1)?)
    }

    /// Looks up a version of a subject, where -1 means the latest. Returns the schema id and the version number.
    pub(crate) fn version(&self, subject: &str, version: i32) -> Option<(u32, i32)> {
        let mut versions = self.subjects.get(subject)?.iter().copied().zip(1..);
        match version {
            -1 => versions.last(),
            _ => versions.find(|(_, number)| *number == version),
        }
    }

    /// The id and version of a schema in a subject.
    pub(crate) fn find(&self, subject: &str, schema: &Schema) -> Option<(u32, i32)> {
        let id = self.id_of(schema)?;
        self.subjects
            .get(subject)?
            .iter()
            .copied()
            .zip(1..)
            .find(|(other, _)| *other == id)
    }

    fn id_of(&self, schema: &Schema) -> Option<u32> {
        Some(self.schemas.iter().position(|other| **other == *schema)? as u32 + 1)
    }

    pub(crate) fn parse(&self, registration: &Registration) -> Result<Schema, String> {
        let (mut references, mut imports) = (registration.references.clone(), Vec::new());
        let registered = |id: u32| &self.schemas[id as usize - 1];
        for Reference { name, subject, version } in &mut references {
            let found = self.version(subject, *version);
            let (id, number) = found.ok_or_else(|| format!("version {version} of `{subject}` is not registered"))?;
            *version = number;
            for import in registered(id).imports.iter().cloned().chain([(name.clone(), id)]) {
                if imports.iter().all(|(name, _)| *name != import.0) {
                    imports.push(import);
                }
            }
            if imports.len() > MAX_IMPORTS {
                return Err(format!("it uses more than {MAX_IMPORTS} other schemas"));
            }
        }
        let texts = Vec::from_iter(
            imports
                .iter()
                .map(|(name, id)| (name.as_str(), registered(*id).text.as_str())),
        );
        let (format, text) = (registration.format, registration.text.clone());
        let codec = compile(format, &text, &texts)?;
        Ok(Schema {
            format,
            text,
            references,
            imports,
            codec,
        })
    }
}

impl PartialEq for Schema {
    fn eq(&self, other: &Schema) -> bool {
        self.format == other.format
            && self.references == other.references
            && self.codec.canonical() == other.codec.canonical()
    }
}

impl fmt::Debug for Schema {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}({:?})", self.format, self.text)
    }
}

/// Writes keys or values with one schema.
#[derive(Clone)]
pub struct Serializer {
    id: u32,
    schema: Arc<Schema>,
    message: Option<String>,
    encode: Encode,
}

impl Serializer {
    /// Turns JSON text into a framed key or value.
    pub fn serialize(&self, json: &[u8]) -> Result<Vec<u8>, String> {
        let value = serde_json::from_slice(json).map_err(|error| format!("it is not JSON: {error}"))?;
        let mut bytes = [&[MAGIC][..], &self.id.to_be_bytes()].concat();
        (self.encode)(&value, &mut bytes).map(|()| bytes)
    }

    /// Pads a framed value to about `size` bytes without changing what it decodes to.
    pub fn padded(&self, value: &[u8], size: usize) -> Vec<u8> {
        [value, &self.schema.codec.padding(size.saturating_sub(value.len()))].concat()
    }
}

impl PartialEq for Serializer {
    fn eq(&self, other: &Serializer) -> bool {
        (self.id, &self.schema, &self.message) == (other.id, &other.schema, &other.message)
    }
}

impl fmt::Debug for Serializer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Serializer({})", self.id)
    }
}
