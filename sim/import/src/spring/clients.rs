//! Translates `spring.kafka` to producer and consumer settings, as Spring Boot does.

use std::collections::BTreeMap;

use broker_core::config::Library;
use sim_scenario::toml_file::kafka_keys::Kind::{self, Consumer, Producer};

use super::environment::{Environment, after, relaxed};
use crate::message::Message;
use crate::placeholders::is_unresolved;
use crate::properties::Property;
use crate::source::{Found, Home, Settings, Size, count};

/// Converts a value from Spring's format to Kafka's. `None` leaves the value unchanged.
type Convert = fn(&str) -> Option<String>;

/// Spring's dedicated keys, as (key, Kafka setting, conversion).
const KEYS: [(&str, &str, Convert); 22] = [
    ("client-id", "client.id", same),
    ("security.protocol", "security.protocol", same),
    ("producer.acks", "acks", same),
    ("producer.batch-size", "batch.size", bytes),
    ("producer.buffer-memory", "buffer.memory", bytes),
    ("producer.client-id", "client.id", same),
    ("producer.compression-type", "compression.type", same),
    ("producer.retries", "retries", same),
    ("producer.security.protocol", "security.protocol", same),
    ("producer.transaction-id-prefix", "transactional.id", same),
    ("consumer.auto-commit-interval", "auto.commit.interval.ms", millis),
    ("consumer.auto-offset-reset", "auto.offset.reset", same),
    ("consumer.client-id", "client.id", same),
    ("consumer.enable-auto-commit", "enable.auto.commit", boolean),
    ("consumer.fetch-max-wait", "fetch.max.wait.ms", millis),
    ("consumer.fetch-min-size", "fetch.min.bytes", bytes),
    ("consumer.group-id", "group.id", same),
    ("consumer.heartbeat-interval", "heartbeat.interval.ms", millis),
    ("consumer.isolation-level", "isolation.level", isolation),
    ("consumer.max-poll-interval", "max.poll.interval.ms", millis),
    ("consumer.max-poll-records", "max.poll.records", same),
    ("consumer.security.protocol", "security.protocol", same),
];

/// The setting that got a dedicated key only in Spring Boot 3.5. Earlier versions silently ignore that key.
const WITH_NEW_KEY: &str = "max.poll.interval.ms";

/// The prefixes of the relaxed names that have no effect on a trial.
const WITHOUT_EFFECT: &str = "bootstrapservers ssl jaas admin template keyserializer valueserializer \
                              keydeserializer valuedeserializer propertiesspring listenerobservation listenermissingtopics";

const NOT_READ: [(&str, &str); 4] = [
    (
        "spring.kafka.streams",
        "`trial run --exec` runs a Kafka Streams application itself",
    ),
    (
        "spring.cloud.stream",
        "only `spring.kafka` is read; `trial run --exec` runs the application itself",
    ),
    (
        "spring.config.import",
        "imports are not followed; copy their Kafka settings into this file",
    ),
    (
        "spring.application.json",
        "JSON is not read; write its Kafka settings as variables",
    ),
];

/// A Kafka setting, with the kind of client that it applies to. `kind` is `None` if it applies to both.
struct BoundSetting {
    kind: Option<Kind>,
    /// Whether the setting is under `properties`, which overrides Spring's dedicated keys.
    is_raw: bool,
    property: Property,
}

pub(super) fn read(
    environment: &Environment,
    (title, name): (&str, &str),
    home: Option<Home>,
    requested: Option<Kind>,
    found: &mut Found,
) -> Result<(), Message> {
    for (prefix, why) in NOT_READ {
        if let Some((_, first)) = environment.below(prefix).first() {
            found.leave_out(&first.location(), &format!("`{prefix}`"), why);
        }
    }
    let all = environment.below("spring.kafka");
    if all.is_empty() {
        found.notes.push(format!("{title}: has nothing below `spring.kafka`"));
        return Ok(());
    }
    let configures = |part: &str| all.iter().any(|(key, _)| after(key, part).is_some());
    if requested.is_none() && configures("producer") && !configures("consumer") && !configures("listener") {
        let sentence = format!("{title} has a listener, although it configures only a producer");
        found.assumed.push(sentence);
    }
    let mut bound = Vec::new();
    let mut concurrency = 1;
    for (key, property) in all.into_iter().filter(|(_, it)| !it.value.is_empty()) {
        match relaxed(&key).as_str() {
            "listenerconcurrency" if !is_unresolved(&property.value) => {
                concurrency = count(&property.location(), "concurrency", &property.value)?;
            }
            "jaasoptionsusername" => found.users.push(property.value),
            // Both of these modes commit after processing.
            "listenerackmode" if matches!(relaxed(&property.value).as_str(), "batch" | "record") => {}
            "templatetransactionidprefix"
                if environment.get("spring.kafka.producer.transaction-id-prefix").is_none() =>
            {
                found.leave_out_harmless(
                    &property.location(),
                    "the template's prefix",
                    "only `producer.transaction-id-prefix` turns transactions on",
                );
            }
            "propertiesisolationlevel" => {
                let why =
                    "Spring Boot overrides it with `consumer.isolation-level`, whose default is `read_uncommitted`";
                found.leave_out_harmless(&property.location(), "`isolation.level`", why);
            }
            other if other.starts_with("streams") => {}
            _ => bound.extend(bind(&key, property, found)),
        }
    }
    bound.sort_by_key(|it| (it.kind.is_some(), it.is_raw));
    let is_for_consumer = |it: &&BoundSetting| it.kind != Some(Producer) && it.property.name == WITH_NEW_KEY;
    if let Some(BoundSetting { property, .. }) = bound.iter().rfind(is_for_consumer).filter(|it| !it.is_raw)
        && requested != Some(Producer)
    {
        let text = "Spring Boot before 3.5 ignores `max-poll-interval`, which the scenario has";
        let hint = format!("write `{WITH_NEW_KEY}` below `consumer.properties`, which every version reads");
        found.left_out.push(Message::new(property.location(), text, hint));
    }
    let named = environment
        .get("spring.application.name")
        .filter(|it| !is_unresolved(&it.value) && !it.is_continued);
    let name = named.as_ref().map_or(name, |it| &it.value);
    for (kind, other) in [(Producer, Consumer), (Consumer, Producer)] {
        let applies = |it: &&BoundSetting| {
            it.kind
                .map_or(kind.has(&it.property.name) || !other.has(&it.property.name), |own| {
                    own == kind
                })
        };
        let default = (kind == Consumer).then(|| {
            Property::implied(
                "the default of Spring's listeners".to_owned(),
                "enable.auto.commit",
                "false",
            )
        });
        let all = default
            .iter()
            .chain(bound.iter().filter(applies).map(|it| &it.property));
        let settings = Settings {
            title: title.to_owned(),
            name: format!("{name}-{}", kind.name()),
            kinds: vec![kind],
            client: Some(Library::Spring),
            home: home.clone(),
            properties: BTreeMap::from_iter(all.map(|it| (&it.name, it.clone())))
                .into_values()
                .collect(),
            size: Size {
                instances: Some(if kind == Consumer { concurrency } else { 1 }),
                ..Size::default()
            },
            ..Settings::default()
        };
        found.add(requested, settings);
    }
    Ok(())
}

/// Whether a setting is stated with a key that only some versions of Spring Boot read.
pub(crate) fn has_new_key(property: &Property) -> bool {
    property.name == WITH_NEW_KEY && relaxed(&property.written).ends_with("maxpollinterval")
}

/// The key path for a Kafka setting: Spring's dedicated key if every version has one, or else the setting's name under
/// `properties`.
pub(crate) fn keys_of(kind: Kind, setting: &str) -> Vec<&str> {
    let mut own = KEYS
        .iter()
        .filter(|(_, name, _)| *name == setting && setting != WITH_NEW_KEY);
    let own = own.find_map(|(key, ..)| key.strip_prefix(kind.name())?.strip_prefix('.'));
    let mut keys = vec!["spring", "kafka", kind.name()];
    keys.extend(own.map_or_else(|| vec!["properties", setting], |key| vec![key]));
    keys
}

/// The setting that a key below `spring.kafka` stands for.
fn bind(key: &str, property: Property, found: &mut Found) -> Option<BoundSetting> {
    let of_client = [Producer, Consumer]
        .into_iter()
        .find_map(|kind| Some((Some(kind), after(key, kind.name())?)));
    let (kind, rest) = of_client.unwrap_or((None, key.to_owned()));
    let (relaxed_key, relaxed_rest) = (relaxed(key), relaxed(&rest));
    if WITHOUT_EFFECT.split(' ').any(|start| relaxed_rest.starts_with(start)) {
        return None;
    }
    if let Some(name) = after(&rest, "properties") {
        return Some(BoundSetting {
            kind,
            is_raw: true,
            property: Property { name, ..property },
        });
    }
    if let Some((_, name, convert)) = KEYS.iter().find(|(own, ..)| relaxed(own) == relaxed_key) {
        let (name, value) = ((*name).to_owned(), convert(&property.value).unwrap_or(property.value));
        return Some(BoundSetting {
            kind,
            is_raw: false,
            property: Property {
                name,
                value,
                ..property
            },
        });
    }
    let is_name = key
        .chars()
        .all(|c| c.is_ascii_alphabetic() || matches!(c, '.' | '-' | '_'));
    let what = if is_name {
        format!("`spring.kafka.{key}`")
    } else {
        "this line".to_owned()
    };
    if matches!(key.split('.').next(), Some("listener" | "retry")) {
        let why = "the scenario's workers stand in for the listener; adjust them, or use `trial run --exec`";
        found.leave_out(&property.location(), &what, why);
    } else {
        let why = "Spring Boot does not pass it to the client; Kafka's own names go below `properties`";
        found.leave_out_harmless(&property.location(), &what, why);
    }
    None
}

fn same(_: &str) -> Option<String> {
    None
}

fn boolean(text: &str) -> Option<String> {
    match text.to_lowercase().as_str() {
        "on" | "yes" | "1" => Some("true".to_owned()),
        "off" | "no" | "0" => Some("false".to_owned()),
        _ => None,
    }
}

fn isolation(text: &str) -> Option<String> {
    ["read_committed", "read_uncommitted"]
        .into_iter()
        .find(|level| relaxed(level) == relaxed(text))
        .map(str::to_owned)
}

fn bytes(text: &str) -> Option<String> {
    scaled(
        &text.replace(' ', ""),
        &[("KB", 1024.0), ("MB", 1_048_576.0), ("GB", 1_073_741_824.0), ("B", 1.0)],
    )
    .map(|size| size.to_string())
}

/// Converts a duration such as `90s` or `PT1M30S` to milliseconds.
fn millis(text: &str) -> Option<String> {
    const UNITS: [(&str, f64); 7] = [
        ("NS", 1e-6),
        ("US", 1e-3),
        ("MS", 1.0),
        ("S", 1e3),
        ("M", 6e4),
        ("H", 3.6e6),
        ("D", 8.64e7),
    ];
    let millis = match text.to_uppercase().strip_prefix('P') {
        Some(iso) => iso
            .replacen('T', "", 1)
            .split_inclusive(char::is_alphabetic)
            .map(|part| scaled(part, &UNITS))
            .sum(),
        None => scaled(text, &UNITS),
    };
    millis.map(|millis: f64| millis.to_string())
}

fn scaled(text: &str, units: &[(&str, f64)]) -> Option<f64> {
    let text = text.to_uppercase();
    units
        .iter()
        .find_map(|(unit, factor)| Some((text.strip_suffix(unit)?.parse::<f64>().ok()? * factor).round()))
}
