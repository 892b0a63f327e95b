//! Avro's schemas and binary encoding.
//!
//! The `apache-avro` crate is not used because it accepts different schemas than Java does, writes maps in random
//! order, and drops fields that a schema lacks. The tests compare this module with Java's parser and with fastavro's
//! bytes.

mod parser;
mod reader;
#[cfg(test)]
mod tests;
mod types;
mod writer;

use std::sync::Arc;

use serde_json::Value;

use self::parser::Parser;
use self::types::{Names, Type};
use crate::codec::{Codec, Encode, Imports};

pub(super) struct Avro {
    parser: Parser,
    root: Type,
    names: Names,
    canonical: String,
}

impl Avro {
    pub fn parse(text: &str, imports: &Imports<'_>) -> Result<Avro, String> {
        let mut parser = Parser::default();
        for (_, import) in imports {
            parser.parse(import)?;
        }
        let root = parser.parse(text)?;
        Ok(Avro {
            root: Type::new(&root, &parser.definitions)?,
            names: types::names(&parser.definitions)?,
            // Avro's own canonical form drops defaults, but the registry treats schemas with different defaults as
            // different.
            canonical: serde_json::json!([root, parser.definitions]).to_string(),
            parser,
        })
    }
}

impl Codec for Avro {
    fn canonical(&self) -> &str {
        &self.canonical
    }

    fn check_defaults(&self) -> Result<(), String> {
        self.parser.check_defaults()
    }

    fn encoder(self: Arc<Self>, _: Option<&str>) -> Result<Encode, String> {
        Ok(Arc::new(move |value, out| {
            writer::write(&self.root, &self.names, value, out)
        }))
    }

    fn decode(&self, payload: &[u8]) -> Option<Value> {
        reader::read(&self.root, &self.names, payload)
    }
}
