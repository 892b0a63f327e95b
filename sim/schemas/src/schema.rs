//! A schema as it is given to a registry.

use serde::{Deserialize, Serialize};

/// The language of a schema.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Hash, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Format {
    /// Apache Avro, the registry's default.
    #[default]
    Avro,
    /// Protocol Buffers: the text of a `.proto` file, or its descriptor in Base64.
    Protobuf,
    /// JSON Schema.
    Json,
}

/// A request to register a schema under a subject. Stored in recordings.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub struct Registration {
    /// Usually `TOPIC-value` or `TOPIC-key`.
    pub subject: String,
    pub format: Format,
    pub text: String,
    /// The registered schemas that this schema references.
    pub references: Vec<Reference>,
}

/// A reference from one schema to another.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub struct Reference {
    /// The name that the referring schema uses: an Avro type, a Protobuf import, or the URL of a `$ref`.
    pub name: String,
    /// The subject of the referenced schema.
    pub subject: String,
    /// The version within that subject, starting at 1. -1 means the latest.
    pub version: i32,
}
