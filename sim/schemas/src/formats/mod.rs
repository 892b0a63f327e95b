//! The Avro, Protobuf and JSON Schema formats.

mod avro;
mod json;
mod protobuf;
pub(crate) mod source;

use std::sync::Arc;

use crate::codec::{Codec, Imports};
use crate::schema::Format;

/// The parsers recurse, so a deeper schema could overflow the stack.
const MAX_NESTING: usize = 64;

pub(crate) fn compile(format: Format, text: &str, imports: &Imports<'_>) -> Result<Arc<dyn Codec>, String> {
    if source::nesting(text) > MAX_NESTING {
        return Err(format!("its brackets nest more than {MAX_NESTING} deep"));
    }
    Ok(match format {
        Format::Avro => Arc::new(avro::Avro::parse(text, imports)?),
        Format::Protobuf => Arc::new(protobuf::Protobuf::parse(text, imports)?),
        Format::Json => Arc::new(json::Json::parse(text, imports)?),
    })
}
