//! librdkafka's settings in terms of the Java client's, which are those that the core takes.

use broker_core::config::{Setting, SettingType};
use toml::Value;

use super::Kind;
use super::definitions::{Definition, KAFKA, LIBRDKAFKA};

/// librdkafka's names of the settings that Java calls otherwise.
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
    // librdkafka only sends this one to the broker.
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

/// A Java setting, librdkafka's words for a value of it, and Java's word.
const WORDS: &[(&str, &[&str], &str)] = &[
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
pub(crate) fn is_own(kind: Kind, name: &str) -> bool {
    LIBRDKAFKA.get(kind, name).is_some() && !KAFKA.is_of_clients(name)
}

/// Whether Java's client has this name and librdkafka does not.
pub(crate) fn is_java_only(kind: Kind, name: &str) -> bool {
    KAFKA.get(kind, name).is_some() && LIBRDKAFKA.get(kind, name).is_none()
}

/// The definition of a name, or of what it is an alias for.
pub fn definition(kind: Kind, name: &str) -> Option<&'static Definition> {
    match LIBRDKAFKA.get(kind, name)? {
        alias if alias.type_name == "alias" => LIBRDKAFKA.get(kind, alias.default),
        definition => Some(definition),
    }
}

/// Whether two names are those of one setting, as `acks` and `request.required.acks` are.
pub fn are_synonyms(kind: Kind, one: &str, other: &str) -> bool {
    let resolve = |name| definition(kind, name).map_or(name, |definition| definition.name);
    resolve(one) == resolve(other)
}

/// The modelled setting that a name of librdkafka sets.
pub fn java_setting(kind: Kind, name: &str) -> Option<&'static Setting> {
    let name = definition(kind, name)?.name;
    let renamed = RENAMED.iter().find(|(own, _)| *own == name);
    kind.setting(renamed.map_or(name, |(_, java)| java))
}

/// The names that only librdkafka has for modelled settings, each with its setting.
pub fn own_names(kind: Kind) -> impl Iterator<Item = (&'static str, &'static Setting)> {
    let names = LIBRDKAFKA.of(kind).map(|definition| definition.name);
    let own = names.filter(move |name| is_own(kind, name));
    own.filter_map(move |name| Some((name, java_setting(kind, name)?)))
}

/// The name, the setting and the default of each modelled setting. The name is Java's if librdkafka takes that too.
pub(crate) fn modelled(kind: Kind) -> impl Iterator<Item = (&'static str, &'static Setting, &'static str)> {
    let definitions = LIBRDKAFKA.of(kind).filter(|own| own.type_name != "alias");
    definitions.filter_map(move |own| {
        let setting = java_setting(kind, own.name)?;
        let takes_java_name = definition(kind, setting.key).is_some_and(|other| other.name == own.name);
        let name = if takes_java_name { setting.key } else { own.name };
        Some((name, setting, own.default))
    })
}

/// The words that librdkafka has for values of a Java setting.
pub(crate) fn own_words(key: &str) -> impl Iterator<Item = &'static str> {
    let rows = WORDS.iter().filter(move |(java, ..)| *java == key);
    rows.flat_map(|(_, words, _)| words.iter().copied())
}

pub(crate) fn java_word(key: &str, text: &str) -> Option<&'static str> {
    let is_it = |words: &[&str]| words.iter().any(|word| word.eq_ignore_ascii_case(text));
    let row = WORDS.iter().find(|(java, words, _)| *java == key && is_it(words));
    row.map(|(.., word)| *word)
}

/// One of librdkafka's values as Java would write it.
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

/// One of Java's values as librdkafka's users write it, if they can.
pub(crate) fn own_value(setting: &Setting, java: &Value) -> Option<Value> {
    let own = match (setting.key, java) {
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
    Some(own)
}
