//! Parses the Kafka API names by which faults select messages.

use broker_core::protocol::ApiKey;

use crate::nearest::did_you_mean;
use crate::toml_file::reader::Value;

/// Every API that a message can belong to.
pub const APIS: &[ApiKey] = ApiKey::ALL;

/// Looks up an API by its Kafka name.
pub(super) fn named(name: &str) -> Option<ApiKey> {
    APIS.iter().copied().find(|api| format!("{api:?}") == name)
}

/// Reads the name of an API.
pub(crate) fn read(value: &Value<'_>) -> Option<ApiKey> {
    let name = value.text()?;
    let found = named(name);
    if found.is_none() {
        let names: Vec<String> = APIS.iter().map(|api| format!("{api:?}")).collect();
        let otherwise = format!("known APIs: {}", names.join(", "));
        let hint = did_you_mean(name, names.iter().map(String::as_str), &otherwise);
        value.problem(format!("unknown API `{name}`"), hint);
    }
    found
}
