//! JSON Schema. The payload is the JSON text.

mod keywords;

use std::error::Error;
use std::sync::Arc;

use jsonschema::{Draft, Retrieve, Uri};
use serde_json::Value;

use crate::codec::{Codec, Encode, Imports};

pub(super) struct Json {
    schema: Value,
    imports: Referenced,
    canonical: String,
}

/// The schemas that a `$ref` can refer to, by name. Nothing is fetched from the network.
#[derive(Clone)]
struct Referenced(Vec<(String, Value)>);

impl Json {
    pub fn parse(text: &str, imports: &Imports<'_>) -> Result<Json, String> {
        let parse = |text: &str| match serde_json::from_str(text) {
            Ok(schema @ (Value::Object(_) | Value::Bool(_))) => Ok(schema),
            Ok(_) => Err("a JSON Schema is an object".to_owned()),
            Err(error) => Err(format!("it is not JSON: {error}")),
        };
        let imports = imports
            .iter()
            .map(|(name, text)| Ok(((*name).to_owned(), keywords::checked(&parse(text)?)?)));
        let schema = parse(text)?;
        Ok(Json {
            canonical: schema.to_string(),
            schema: keywords::checked(&schema)?,
            imports: Referenced(imports.collect::<Result<_, String>>()?),
        })
    }
}

impl Codec for Json {
    fn canonical(&self) -> &str {
        &self.canonical
    }

    fn encoder(self: Arc<Self>, _: Option<&str>) -> Result<Encode, String> {
        let mut options = jsonschema::options().with_retriever(self.imports.clone());
        if self.schema.get("$schema").is_none() {
            // Draft 7 is the registry's default.
            options = options.with_draft(Draft::Draft7);
        }
        let validator = options
            .with_base_uri("registry://trial/")
            .build(&self.schema)
            .map_err(|error| error.to_string())?;
        Ok(Arc::new(move |value, out| {
            validator
                .validate(value)
                .map_err(|error| match error.instance_path().to_string().strip_prefix('/') {
                    Some(path) => format!("`{path}`: {error}"),
                    None => error.to_string(),
                })?;
            out.extend(value.to_string().as_bytes());
            Ok(())
        }))
    }

    fn decode(&self, payload: &[u8]) -> Option<Value> {
        serde_json::from_slice(payload).ok()
    }
}

impl Retrieve for Referenced {
    fn retrieve(&self, uri: &Uri<String>) -> Result<Value, Box<dyn Error + Send + Sync>> {
        let is_named = |name: &str| {
            let base = uri.as_str().strip_suffix(name.trim_start_matches(['.', '/']));
            base.is_some_and(|base| base.is_empty() || base.ends_with('/'))
        };
        let found = self
            .0
            .iter()
            .filter(|(name, _)| is_named(name))
            .max_by_key(|(name, _)| name.len());
        Ok(found.ok_or("it is not among the references")?.1.clone())
    }
}
