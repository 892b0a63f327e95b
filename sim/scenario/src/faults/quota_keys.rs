//! Parses and validates the user and client id that a client quota applies to.

use broker_core::config::{EntityName, QuotaEntity};

use super::ValidationError;

/// Stands for every user or client id that has no quota of its own, as in the output of Kafka's tools.
pub(crate) const DEFAULT: &str = "<default>";

pub(crate) fn entity(user: Option<&str>, client_id: Option<&str>) -> QuotaEntity {
    let name = |name| match name {
        DEFAULT => EntityName::Default,
        name => EntityName::Named(name.to_owned()),
    };
    QuotaEntity {
        user: user.map(name),
        client_id: client_id.map(name),
    }
}

/// Validates the quota table at `path` as Kafka would.
pub(crate) fn validation_errors(path: &str, entity: &QuotaEntity, has_rate: bool) -> Vec<ValidationError> {
    let mut found = Vec::new();
    if *entity == QuotaEntity::default() {
        let hint = format!("add `client_id` or `user`; `\"{DEFAULT}\"` stands for each one");
        found.push(ValidationError::new(path, "this quota is for nobody", hint));
    }
    for (key, name) in [("user", &entity.user), ("client_id", &entity.client_id)] {
        if *name == Some(EntityName::Named(String::new())) {
            let hint = format!("give a name, or `\"{DEFAULT}\"`");
            found.push(ValidationError::new(
                format!("{path}.{key}"),
                format!("`{key}` is empty"),
                hint,
            ));
        }
    }
    if !has_rate {
        let hint = "add `producer_byte_rate = \"1MB/s\"` or `consumer_byte_rate`";
        found.push(ValidationError::new(path, "this quota limits nothing", hint));
    }
    found
}
