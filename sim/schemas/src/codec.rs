//! The interface that each schema format implements for the registry.

use std::sync::Arc;

use serde_json::Value;

/// Appends the payload of a value, or says why it does not fit. Equal values give equal bytes.
pub(crate) type Encode = Arc<dyn Fn(&Value, &mut Vec<u8>) -> Result<(), String> + Send + Sync>;

/// The name and text of each schema that a schema references, directly or indirectly, with dependencies first.
pub(crate) type Imports<'a> = [(&'a str, &'a str)];

/// A parsed schema.
pub(crate) trait Codec: Send + Sync {
    /// The schema in a form that ignores formatting. For Protobuf this is the registry's `serialized` format.
    fn canonical(&self) -> &str;

    /// Checks the defaults of Avro fields, which the registry does only when it is asked to normalize a schema.
    #[cfg(feature = "formats")]
    fn check_defaults(&self) -> Result<(), String> {
        Ok(())
    }

    /// For Protobuf, `message` selects one of the file's messages.
    fn encoder(self: Arc<Self>, message: Option<&str>) -> Result<Encode, String>;

    fn decode(&self, payload: &[u8]) -> Option<Value>;

    /// About `size` bytes that deserializers skip after a payload.
    fn padding(&self, size: usize) -> Vec<u8> {
        vec![b' '; size]
    }
}
