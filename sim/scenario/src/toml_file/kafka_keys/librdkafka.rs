//! librdkafka's settings in terms of the Java client's, which is the client that Trial models.

use broker_core::config::{Setting, SettingType};

use super::Kind;
use super::definitions::{Definition, KAFKA, LIBRDKAFKA};

/// The key, in a client's table of settings, that says whose names and defaults the table has.
pub const CLIENT_KEY: &str = "trial.client";

/// What [`CLIENT_KEY`] means.
pub const CLIENT_MEANS: &str = "Whose names and defaults the table has: `java` or `librdkafka`. By default it is \
                                `librdkafka` if the table uses names that only librdkafka has.";

/// A client library.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Client {
    /// Apache Kafka's.
    Java,
    /// librdkafka, and the clients for Python, Go, .NET and Rust that wrap it.
    Librdkafka,
}

impl Client {
    /// The values of [`CLIENT_KEY`].
    pub const NAMES: [&str; 2] = ["java", "librdkafka"];

    /// The client of this name, in any letter case.
    #[must_use]
    pub fn named(name: &str) -> Option<Client> {
        let mut all = Client::NAMES.into_iter().zip([Client::Java, Client::Librdkafka]);
        all.find_map(|(known, client)| known.eq_ignore_ascii_case(name.trim()).then_some(client))
    }

    /// The client that understands more of these names and values; Java's if they are level.
    pub fn of<'a>(settings: impl Iterator<Item = (&'a str, &'a str)>) -> Client {
        let vote = |(name, text): (&str, &str)| {
            let has_own_word = name == "auto.offset.reset" && java_word(name, text.trim()).is_some();
            i32::from(LIBRDKAFKA.is_of_clients(name)) - i32::from(KAFKA.is_of_clients(name)) + i32::from(has_own_word)
        };
        match settings.map(vote).sum::<i32>() > 0 {
            true => Client::Librdkafka,
            false => Client::Java,
        }
    }
}

/// librdkafka's names of the settings that Java calls otherwise. Where two become one, the lesser value holds.
const RENAMED: &[(&str, &str)] = &[
    ("compression.codec", "compression.type"),
    ("fetch.message.max.bytes", "max.partition.fetch.bytes"),
    ("fetch.wait.max.ms", "fetch.max.wait.ms"),
    ("message.max.bytes", "max.request.size"),
    ("message.send.max.retries", "retries"),
    ("message.timeout.ms", "delivery.timeout.ms"),
    ("partitioner", "partitioner.class"),
    ("queue.buffering.max.kbytes", "buffer.memory"),
    ("queue.buffering.max.ms", "linger.ms"),
    ("request.required.acks", "acks"),
    ("socket.receive.buffer.bytes", "receive.buffer.bytes"),
    ("socket.send.buffer.bytes", "send.buffer.bytes"),
    ("socket.timeout.ms", "request.timeout.ms"),
    ("topic.metadata.refresh.interval.ms", "metadata.max.age.ms"),
];

/// The longest time that fits Kafka's INT, almost 25 days, stands in for "never".
pub(crate) const NEVER: &str = "2147483647";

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
#[must_use]
pub fn definition(kind: Kind, name: &str) -> Option<&'static Definition> {
    match LIBRDKAFKA.get(kind, name)? {
        alias if alias.type_name == "alias" => LIBRDKAFKA.get(kind, alias.default),
        definition => Some(definition),
    }
}

/// The modelled setting that a name of librdkafka sets.
#[must_use]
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

/// The words that librdkafka has for values of a Java setting.
pub(crate) fn own_words(key: &str) -> impl Iterator<Item = &'static str> {
    let rows = WORDS.iter().filter(move |(java, ..)| *java == key);
    rows.flat_map(|(_, words, _)| words.iter().copied())
}

fn java_word(key: &str, text: &str) -> Option<&'static str> {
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
