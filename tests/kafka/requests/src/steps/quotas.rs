//! AlterClientQuotas, DescribeClientQuotas and DescribeUserScramCredentials.

use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::describe_client_quotas_request::ComponentData;
use kafka_protocol::messages::describe_user_scram_credentials_request::UserName;
use kafka_protocol::messages::{self as kafka, ApiKey};
use serde_json::Value;

use super::any_broker;
use crate::cluster::text;
use crate::dice::Dice;
use crate::run::Run;

/// A quota entity, as pairs of entity type and name. `None` means the default entity of that type.
type Entity = &'static [(&'static str, Option<&'static str>)];

/// Each entity includes a name that gets the sequence's prefix, so its quota throttles no real client.
const ENTITIES: &[Entity] = &[
    &[("client-id", Some("app"))],
    &[("client-id", Some("an app/*"))],
    &[("user", Some("ann"))],
    &[("user", Some("ann")), ("client-id", Some("app"))],
    &[("client-id", Some("app")), ("user", Some("ann"))],
    &[("user", Some("ann")), ("client-id", None)],
    &[("user", None), ("client-id", Some("app"))],
];

const WRONG_ENTITIES: &[Entity] = &[
    &[],
    &[("group", Some("app"))],
    &[("", Some("app"))],
    &[("user", Some(""))],
    &[("user", Some("ann")), ("client-id", Some(""))],
    &[("user", Some("ann")), ("user", Some("bob"))],
    &[("user", Some("ann")), ("ip", None)],
];

const KEYS: [&str; 2] = ["producer_byte_rate", "consumer_byte_rate"];
const UNMODELLED: [&str; 2] = ["request_percentage", "controller_mutation_rate"];
const OTHER_KEYS: [&str; 5] = [
    UNMODELLED[0],
    UNMODELLED[1],
    "connection_creation_rate",
    "no_such_rate",
    "",
];

/// The match types of a filter's component.
const EXACT: i8 = 0;
const DEFAULT: i8 = 1;
const SPECIFIED: i8 = 2;

fn entity(dice: &Dice) -> Entity {
    dice.mostly(dice.pick(ENTITIES), 15, WRONG_ENTITIES)
}

pub(super) fn alter(run: &mut Run<'_>, dice: &Dice) {
    let entries = dice.few(|| {
        let parts = entity(dice).iter().map(|(kind, name)| {
            EntityData::default()
                .with_entity_type(text(kind))
                .with_entity_name(name.map(|name| run.name(name)))
        });
        let operations = dice.few(|| {
            OpData::default()
                .with_key(text(dice.mostly(dice.pick(&KEYS), 15, &OTHER_KEYS)))
                .with_value(dice.mostly(dice.pick(&[1.0, 1024.0, 5e9]), 15, &[0.0, -1.0, 0.5, 1024.5, 1e19]))
                .with_remove(dice.percent(20))
        });
        EntryData::default()
            .with_entity(parts.collect())
            .with_ops(dice.mostly(operations, 4, &[Vec::new()]))
    });
    let request = kafka::AlterClientQuotasRequest::default()
        .with_entries(entries)
        .with_validate_only(dice.percent(15));
    run.call(any_broker(dice), run.version(dice, ApiKey::AlterClientQuotas), &request);
    let mut operations = request.entries.iter().flat_map(|entry| &entry.ops);
    if operations.any(|operation| !operation.remove && UNMODELLED.contains(&operation.key.as_str())) {
        return run.diverge("other-quotas");
    }
    run.cluster.await_metadata();
    send_filter(run, dice, &kafka::DescribeClientQuotasRequest::default());
}

pub(super) fn describe(run: &mut Run<'_>, dice: &Dice) {
    let components = entity(dice).iter().map(|(kind, name)| {
        let fitting = dice.mostly(
            (if name.is_some() { EXACT } else { DEFAULT }, *name),
            30,
            &[(SPECIFIED, None)],
        );
        let wrong = [
            (EXACT, None),
            (DEFAULT, Some("app")),
            (SPECIFIED, Some("app")),
            (3, None),
        ];
        let (match_type, name) = dice.mostly(fitting, 8, &wrong);
        ComponentData::default()
            .with_entity_type(text(kind))
            .with_match_type(match_type)
            .with_match(name.map(|name| run.name(name)))
    });
    let request = kafka::DescribeClientQuotasRequest::default()
        .with_components(components.collect())
        .with_strict(dice.percent(50));
    send_filter(run, dice, &request);
}

/// Sends DescribeUserScramCredentials, which `kafka-configs` sends when it describes user quotas.
pub(super) fn describe_credentials(run: &mut Run<'_>, dice: &Dice) {
    let users = dice.few(|| UserName::default().with_name(run.name(dice.pick(&["ann", "bob"]))));
    let users = dice.mostly(Some(users), 40, &[None, Some(Vec::new())]);
    let request = kafka::DescribeUserScramCredentialsRequest::default().with_users(users);
    run.call(any_broker(dice), 0, &request);
}

fn send_filter(run: &mut Run<'_>, dice: &Dice, request: &kafka::DescribeClientQuotasRequest) {
    let version = run.version(dice, ApiKey::DescribeClientQuotas);
    run.call(any_broker(dice), version, request);
    let prefix = run.symbols.prefix.clone();
    if let Some(Value::Array(entries)) = run.last().response.get_mut("entries") {
        entries.retain(|entry| entry["entity"].to_string().contains(&prefix));
    }
}
