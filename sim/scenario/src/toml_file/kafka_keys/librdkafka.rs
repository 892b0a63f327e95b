//! Maps librdkafka's settings to the Java client's, which are the ones that the core uses.

use broker_core::config::{Setting, SettingType};
use toml::Value;

use super::Kind;
use super::definitions::{Definition, KAFKA, LIBRDKAFKA};

/// Settings whose names differ, as (librdkafka name, Java name).
const RENAMED: &[(&str, &str)] = &[
    ("batch.num.messages", "trial.batch.records"),
    ("compression.codec", "compression.type"),
    ("enable.auto.offset.store", "trial.auto.offset.store"),
    ("fetch.message.max.bytes", "max.partition.fetch.bytes"),
    ("fetch.wait.max.ms", "fetch.max.wait.ms"),
    ("message.max.bytes", "max.request.size"),
    ("message.send.max.retries", "retries"),
    ("message.timeout.ms", "delivery.timeout.ms"),
    ("partitioner", "partitioner.class"),
    ("queue.buffering.max.kbytes", "buffer.memory"),
    ("queue.buffering.max.messages", "trial.queue.records"),
    ("queue.buffering.max.ms", "linger.ms"),
    ("request.required.acks", "acks"),
    // librdkafka only passes its `request.timeout.ms` to the broker. Unlike Java, it does not time requests out by it.
    ("request.timeout.ms", "trial.produce.timeout.ms"),
    ("socket.receive.buffer.bytes", "receive.buffer.bytes"),
    ("socket.send.buffer.bytes", "send.buffer.bytes"),
    ("socket.timeout.ms", "request.timeout.ms"),
    ("topic.metadata.refresh.interval.ms", "metadata.max.age.ms"),
];

/// The longest time that fits Kafka's INT, almost 25 days, stands in for "never".
pub(crate) const NEVER: &str = "2147483647";

/// The values of `partitioner` that Trial models.
pub(crate) const PARTITIONERS: &str = "`random`, or `consistent`, `murmur2` or `fnv1a`, each with or without `_random`";

/// Values that differ, as (Java setting, librdkafka's values, the equivalent Java value).
const RENAMED_VALUES: &[(&str, &[&str], &str)] = &[
    ("auto.commit.interval.ms", &["0"], NEVER),
    ("auto.offset.reset", &["smallest", "beginning"], "earliest"),
    ("auto.offset.reset", &["largest", "end"], "latest"),
    ("auto.offset.reset", &["error"], "none"),
    ("compression.type", &["inherit"], "none"),
    ("connections.max.idle.ms", &["0"], NEVER),
    ("delivery.timeout.ms", &["0"], NEVER),
    ("metadata.max.age.ms", &["-1", "0"], NEVER),
    ("partitioner.class", &["consistent", "consistent_random"], "crc32"),
    ("partitioner.class", &["fnv1a_random"], "fnv1a"),
    ("partitioner.class", &["murmur2_random"], "murmur2"),
    ("receive.buffer.bytes", &["0"], "-1"),
    ("send.buffer.bytes", &["0"], "-1"),
    ("trial.queue.records", &["0"], "-1"),
];

/// Whether librdkafka has this name and neither of Java's clients does.
pub(crate) fn is_librdkafka_only(kind: Kind, name: &str) -> bool {
    LIBRDKAFKA.get(kind, name).is_some() && !KAFKA.is_client_setting(name)
}

/// Whether Java's client has this name and librdkafka does not.
pub(crate) fn is_java_only(kind: Kind, name: &str) -> bool {
    KAFKA.get(kind, name).is_some() && LIBRDKAFKA.get(kind, name).is_none()
}

/// The definition of `name`, with aliases resolved.
pub fn definition(kind: Kind, name: &str) -> Option<&'static Definition> {
    match LIBRDKAFKA.get(kind, name)? {
        alias if alias.type_name == "alias" => LIBRDKAFKA.get(kind, alias.default),
        definition => Some(definition),
    }
}

/// Whether two names refer to the same setting, as `acks` and `request.required.acks` do.
pub fn are_synonyms(kind: Kind, one: &str, other: &str) -> bool {
    let resolve = |name| definition(kind, name).map_or(name, |definition| definition.name);
    resolve(one) == resolve(other)
}

/// The modelled Java setting that corresponds to a librdkafka name.
pub fn java_setting(kind: Kind, name: &str) -> Option<&'static Setting> {
    let name = definition(kind, name)?.name;
    let renamed = RENAMED.iter().find(|(native, _)| *native == name);
    kind.setting(renamed.map_or(name, |(_, java)| java))
}

/// The names that only librdkafka has for modelled settings, each with its setting.
pub fn native_names(kind: Kind) -> impl Iterator<Item = (&'static str, &'static Setting)> {
    let names = LIBRDKAFKA.of(kind).map(|definition| definition.name);
    let native = names.filter(move |name| is_librdkafka_only(kind, name));
    native.filter_map(move |name| Some((name, java_setting(kind, name)?)))
}

/// The name, the setting and the default of each modelled setting. The name is Java's if librdkafka takes that too.
pub(crate) fn modelled(kind: Kind) -> impl Iterator<Item = (&'static str, &'static Setting, &'static str)> {
    let definitions = LIBRDKAFKA.of(kind).filter(|native| native.type_name != "alias");
    definitions.filter_map(move |native| {
        let setting = java_setting(kind, native.name)?;
        let takes_java_name = definition(kind, setting.key).is_some_and(|other| other.name == native.name);
        let name = if takes_java_name { setting.key } else { native.name };
        Some((name, setting, native.default))
    })
}

/// librdkafka's special values for the Java setting `key`.
pub(crate) fn native_words(key: &str) -> impl Iterator<Item = &'static str> {
    let rows = RENAMED_VALUES.iter().filter(move |(java, ..)| *java == key);
    rows.flat_map(|(_, words, _)| words.iter().copied())
}

pub(crate) fn java_word(key: &str, text: &str) -> Option<&'static str> {
    let has_text = |words: &[&str]| words.iter().any(|word| word.eq_ignore_ascii_case(text));
    let row = RENAMED_VALUES
        .iter()
        .find(|(java, words, _)| *java == key && has_text(words));
    row.map(|(.., word)| *word)
}

/// Converts a librdkafka value to the Java client's form.
pub(crate) fn java_text(setting: &Setting, text: &str) -> String {
    let converted = match (setting.key, setting.takes) {
        ("buffer.memory", _) => text.parse::<i32>().ok().map(|kib| (i64::from(kib) << 10).to_string()),
        ("linger.ms", _) => text.parse::<f64>().ok().map(|millis| millis.ceil().to_string()),
        (_, SettingType::Boolean) if matches!(text, "1" | "t" | "T") => Some("true".to_owned()),
        (_, SettingType::Boolean) if matches!(text, "0" | "f" | "F") => Some("false".to_owned()),
        (key, _) => java_word(key, text).map(str::to_owned),
    };
    converted.unwrap_or_else(|| text.to_owned())
}

/// Converts a Java value to librdkafka's form. `None` if librdkafka cannot express it.
pub(crate) fn native_value(setting: &Setting, java: &Value) -> Option<Value> {
    let native = match (setting.key, java) {
        ("buffer.memory", Value::Integer(bytes)) if bytes % 1024 != 0 => return None,
        ("buffer.memory", Value::Integer(bytes)) => (bytes >> 10).into(),
        ("receive.buffer.bytes" | "send.buffer.bytes" | "trial.queue.records", Value::Integer(-1)) => 0.into(),
        ("auto.offset.reset", Value::String(word)) if word == "none" => "error".into(),
        ("partitioner.class", Value::String(hash)) if hash == "crc32" => "consistent_random".into(),
        ("partitioner.class", Value::String(hash)) => format!("{hash}_random").into(),
        ("partition.assignment.strategy", Value::Array(assignors)) => {
            let names: Vec<&str> = assignors.iter().filter_map(Value::as_str).collect();
            names.join(",").into()
        }
        (key, Value::Integer(number)) if java_word(key, "0").is_some_and(|never| never == number.to_string()) => {
            0.into()
        }
        _ => java.clone(),
    };
    Some(native)
}
