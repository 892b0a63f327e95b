//! A schema as it is given to a registry.

use serde::{Deserialize, Serialize};

/// The language of a schema.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Hash, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Format {
    /// Apache Avro, which the registry assumes.
    #[default]
    Avro,
    /// Protocol Buffers: the text of a `.proto` file, or its descriptor in Base64.
    Protobuf,
    /// JSON Schema.
    Json,
}

/// A schema for a subject. Recordings store it.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub struct Registration {
    /// Usually `TOPIC-value` or `TOPIC-key`.
    pub subject: String,
    /// The language of `text`.
    pub format: Format,
    /// The schema.
    pub text: String,
    /// The registered schemas that it uses.
    pub references: Vec<Reference>,
}

/// A schema that another one uses.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub struct Reference {
    /// What the other calls it: an Avro type, a Protobuf import, or the URL of a `$ref`.
    pub name: String,
    /// Where it is registered.
    pub subject: String,
    /// Its version there, from 1. The latest is -1.
    pub version: i32,
}
