//! DescribeClientQuotas, AlterClientQuotas, and DescribeUserScramCredentials, which `kafka-configs.sh` also sends for
//! users.
//!
//! Only byte rates of users and client ids can be set. Other quotas are refused, since they would have no effect.

use std::collections::{BTreeMap, BTreeSet};

use broker_core::config::{EntityName, QuotaEntity, QuotaKind};
use broker_core::protocol::{self as core, ErrorCode};
use broker_core::types::acl::Operation;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::describe_client_quotas_request::ComponentData;
use kafka_protocol::messages::describe_user_scram_credentials_response::DescribeUserScramCredentialsResult;
use kafka_protocol::messages::{
    self as kafka, alter_client_quotas_request as asked, alter_client_quotas_response as altered,
    describe_client_quotas_response as described,
};
use kafka_protocol::protocol::StrBytes;

use super::convert::{dedup, error_text, text};
use crate::plan::{Call, Context, MAX_KEYS, Plan, Refusal, ping};

/// Kafka's entity types.
const USER: &str = "user";
const CLIENT_ID: &str = "client-id";
const IP: &str = "ip";

/// Kafka's match types.
const EXACT: i8 = 0;
const DEFAULT: i8 = 1;
const SPECIFIED: i8 = 2;

/// The components of a quota entity: each entity type with its name, or `None` for the default entity.
fn parts(entity: &QuotaEntity) -> Vec<(&'static str, Option<&str>)> {
    let parts = [(CLIENT_ID, &entity.client_id), (USER, &entity.user)].into_iter();
    let named = parts.filter_map(|(kind, name)| match name.as_ref()? {
        EntityName::Default => Some((kind, None)),
        EntityName::Named(name) => Some((kind, Some(name.as_str()))),
    });
    named.collect()
}

fn check_filter(components: &[ComponentData]) -> Result<(), (ErrorCode, &'static str)> {
    let invalid = |message| Err((ErrorCode::InvalidRequest, message));
    let mut types = BTreeSet::new();
    for component in components {
        let kind = component.entity_type.as_str();
        if kind.is_empty() || !types.insert(kind) {
            return invalid("An entity type is empty, or appears more than once.");
        }
        if ![USER, CLIENT_ID, IP].contains(&kind) {
            return Err((ErrorCode::UnsupportedVersion, "An entity type is unknown."));
        }
        if !matches!(
            (component.match_type, &component._match),
            (EXACT, Some(_)) | (DEFAULT | SPECIFIED, None)
        ) {
            return invalid("An exact match needs a name, and the other match types have none.");
        }
    }
    match types.contains(IP) && types.len() > 1 {
        true => invalid("An IP address cannot be combined with a user or client id."),
        false => Ok(()),
    }
}

pub(super) fn describe(
    _: Context<'_>,
    _: Call,
    filter: kafka::DescribeClientQuotasRequest,
) -> Plan<kafka::DescribeClientQuotasResponse> {
    let response = kafka::DescribeClientQuotasResponse::default().with_error_message(None);
    if let Err((error, message)) = check_filter(&filter.components) {
        let refused = response.with_error_code(error as i16).with_entries(None);
        return Plan::respond(refused.with_error_message(error_text(message)));
    }
    Plan::send(
        core::DescribeClientQuotasRequest,
        move |_, reply: core::DescribeClientQuotasResponse| {
            let entries = reply.quotas.iter().filter_map(|(entity, rates)| {
                let parts = parts(entity);
                let has = |requested: &ComponentData| {
                    let mut of_type = parts.iter().filter(|(kind, _)| *kind == requested.entity_type.as_str());
                    of_type.any(|(_, name)| requested.match_type == SPECIFIED || *name == requested._match.as_deref())
                };
                if !filter.components.iter().all(has) || filter.strict && parts.len() != filter.components.len() {
                    return None;
                }
                let entity = parts.iter().map(|(kind, name)| {
                    let typed = described::EntityData::default().with_entity_type(text(kind));
                    typed.with_entity_name(name.map(text))
                });
                let values = QuotaKind::ALL.into_iter().filter_map(|kind| {
                    let value = described::ValueData::default().with_key(text(kind.key()));
                    Some(value.with_value(rates.get(kind)? as f64))
                });
                let entry = described::EntryData::default().with_entity(entity.collect());
                Some(entry.with_values(values.collect()))
            });
            response
                .with_error_code(reply.error as i16)
                .with_entries(Some(entries.collect()))
        },
    )
}

/// A quota entity as a map from entity type to name. If a type is listed twice, its last name wins, as in Kafka.
type Names = BTreeMap<StrBytes, Option<StrBytes>>;

fn names(entry: &asked::EntryData) -> Names {
    let parts = entry.entity.iter();
    parts
        .map(|part| (part.entity_type.clone(), part.entity_name.clone()))
        .collect()
}

fn change(entry: &asked::EntryData, validate_only: bool) -> Result<core::AlterClientQuotasRequest, String> {
    let mut entity = QuotaEntity::default();
    for (kind, name) in names(entry) {
        let name = Some(name.map_or(EntityName::Default, |name| EntityName::Named(name.to_string())));
        match kind.as_str() {
            USER => entity.user = name,
            CLIENT_ID => entity.client_id = name,
            IP => return Err("Trial has no quotas for IP addresses.".into()),
            other => return Err(format!("Unknown entity type {other}")),
        }
    }
    let (mut changes, mut keys) = (Vec::new(), BTreeSet::new());
    for op in &entry.ops {
        let key = op.key.as_str();
        let is_integer = op.value <= i64::MAX as f64 && (op.value % 1.0).abs() <= 1e-6;
        match QuotaKind::ALL.into_iter().find(|kind| kind.key() == key) {
            _ if !keys.insert(key) => return Err(format!("Duplicate quota key {key}")),
            Some(kind) if op.remove => changes.push((kind, None)),
            Some(kind) if is_integer => changes.push((kind, Some(op.value as u64))),
            Some(_) => return Err(format!("{key} must be a whole number that fits a LONG.")),
            None if op.remove => {}
            None => {
                return Err(format!(
                    "Trial only has producer_byte_rate and consumer_byte_rate, not {key}"
                ));
            }
        }
    }
    Ok(core::AlterClientQuotasRequest {
        entity: Box::new(entity),
        changes,
        validate_only,
    })
}

pub(super) fn alter(
    _: Context<'_>,
    _: Call,
    mut incoming: kafka::AlterClientQuotasRequest,
) -> Plan<kafka::AlterClientQuotasResponse> {
    if incoming.entries.len() > MAX_KEYS {
        return Plan::Refuse(Refusal::TooManyKeys);
    }
    let repeated = dedup(&mut incoming.entries, names);
    let entries = incoming.entries.iter();
    let changes: Vec<_> = entries
        .map(|entry| (names(entry), change(entry, incoming.validate_only)))
        .collect();
    let valid: Vec<_> = changes.iter().filter_map(|(_, change)| change.clone().ok()).collect();
    Plan::send_all(valid, move |_, mut replies| {
        let results = changes.into_iter().map(|(names, change)| {
            let reply = change.map(|_| replies.next().expect("each valid one was asked for"));
            let (error, message) = match reply {
                // Kafka applies the first change to a duplicated entity, but still reports an error.
                _ if repeated.contains(&names) => (ErrorCode::InvalidRequest, error_text("Ignoring duplicate entity")),
                Ok(core::AlterClientQuotasResponse { error, message }) => (error, message.and_then(error_text)),
                Err(message) => (ErrorCode::InvalidRequest, error_text(&message)),
            };
            let entity = names.into_iter().map(|(kind, name)| {
                let typed = altered::EntityData::default().with_entity_type(kind);
                typed.with_entity_name(name)
            });
            altered::EntryData::default()
                .with_error_code(error as i16)
                .with_error_message(message)
                .with_entity(entity.collect())
        });
        kafka::AlterClientQuotasResponse::default().with_entries(results.collect())
    })
}

/// `kafka-configs.sh` sends this when it describes a user's quotas. No credentials are ever found, because passwords
/// are kept by the host and not in the cluster metadata.
pub(super) fn describe_scram_credentials(
    _: Context<'_>,
    _: Call,
    incoming: kafka::DescribeUserScramCredentialsRequest,
) -> Plan<kafka::DescribeUserScramCredentialsResponse> {
    let mut users = incoming.users.unwrap_or_default();
    if users.len() > MAX_KEYS {
        return Plan::Refuse(Refusal::TooManyKeys);
    }
    let repeated = dedup(&mut users, |user| user.name.clone());
    let results = users.into_iter().map(|user| {
        let error = match repeated.contains(&user.name) {
            true => ResponseError::DuplicateResource,
            false => ResponseError::ResourceNotFound,
        };
        let result = DescribeUserScramCredentialsResult::default().with_user(user.name);
        result.with_error_code(error.code())
    });
    let response = kafka::DescribeUserScramCredentialsResponse::default().with_results(results.collect());
    Plan::send(ping(), |cx, reply: core::ApiVersionsResponse| {
        response.with_error_code(cx.cluster_denial(Operation::Describe).unwrap_or(reply.error) as i16)
    })
}
