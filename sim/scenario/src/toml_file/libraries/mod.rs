//! Client libraries in a scenario file: their setting names, their defaults, and the configs that they reject.
//!
//! `translation` turns a table of a library's settings into a config, and `native` turns a config back into such a
//! table.

mod changes;
pub mod edits;
mod native;
mod pairs;
mod refusals;
#[cfg(test)]
mod tests;

pub use broker_core::config::Library;
pub use changes::{Change, change};
pub(crate) use native::differences;
pub use native::to_native;
pub(crate) use pairs::refusals_of_table;
pub use refusals::{Refusal, sample_refusals};

use super::kafka_keys::definitions::{KAFKA, LIBRDKAFKA};
pub use super::kafka_keys::libraries::{OtherOption, other_options};
use super::kafka_keys::{Kind, librdkafka};
use super::settings::{Client, KafkaSettings};
pub use super::translation::names::{self, name_of};
pub use super::translation::resolve::with_defaults;
pub(crate) use super::translation::resolve::{Given, resolve};
pub use super::translation::{CLIENT_KEY, runs_java_client};

/// The library's name for use in messages.
pub fn title(library: Library) -> &'static str {
    match library {
        Library::Java => "Java",
        Library::Java2 => "Java 2.x",
        Library::KafkaJs => "KafkaJS",
        Library::KafkaPython2 => "kafka-python 2",
        Library::Spring => "Spring Kafka",
        other => other.name(),
    }
}

/// Describes the library, including the version that its model follows.
pub const fn description(library: Library) -> &'static str {
    match library {
        Library::Java => "Apache Kafka's client for Java, in the cluster's version",
        Library::Java2 => "Apache Kafka's client for Java before 3.0, as of 2.8.2",
        Library::Librdkafka => "librdkafka 2.16, and Confluent's clients for Python, Go and .NET that wrap it",
        Library::Sarama => "IBM's client for Go, as of 1.62",
        Library::FranzGo => "franz-go 1.22, a client for Go",
        Library::KafkaGo => "Segment's client for Go, as of 0.4.51, with a `Writer` literal and a `Reader`",
        Library::KafkaJs => {
            "KafkaJS 2.2.4, a client for Node.js, with one record a `send`, `eachMessage`, and `retry` in `new Kafka`"
        }
        Library::KafkaPython => "kafka-python 3",
        Library::KafkaPython2 => "kafka-python 2, as of 2.2.15",
        Library::Aiokafka => "aiokafka 0.15, a client for Python's asyncio",
        Library::Spring => "Spring for Apache Kafka 3.3: Java's client in a listener container",
        other => other.name(),
    }
}

/// The reasons why the library would refuse to create a client with this config.
pub fn refusals<T: KafkaSettings>(config: &T) -> Vec<Refusal> {
    match config.as_client() {
        Some(Client::Producer(config)) => refusals::of_producer(config),
        Some(Client::Consumer(config)) => refusals::of_consumer(config),
        None => Vec::new(),
    }
}

/// Guesses the library from setting names and values. `None` if they could be Java's, or fit several other libraries.
pub fn detect<'a>(settings: impl Iterator<Item = (&'a str, &'a str)>) -> Option<Library> {
    let is_option = |name: &str| {
        let options = [Kind::Producer, Kind::Consumer].map(|kind| other_options(kind, Library::Librdkafka));
        options.into_iter().flatten().any(|option| option.name == name)
    };
    let mut votes_for_librdkafka = 0;
    let mut candidates: Option<Vec<Library>> = None;
    for (name, text) in settings {
        let (in_librdkafka, in_java) = (
            LIBRDKAFKA.is_client_setting(name) || is_option(name),
            KAFKA.is_client_setting(name),
        );
        let has_native_value = name == "auto.offset.reset" && librdkafka::java_word(name, text.trim()).is_some();
        votes_for_librdkafka += i32::from(in_librdkafka) - i32::from(in_java) + i32::from(has_native_value);
        if in_librdkafka || in_java || name.starts_with("trial.") {
            continue;
        }
        let mut owners = names::owners(Kind::Producer, name);
        owners.extend(names::owners(Kind::Consumer, name));
        if !owners.is_empty() {
            let remaining = candidates.get_or_insert_with(|| Library::ALL.to_vec());
            remaining.retain(|library| owners.contains(library));
        }
    }
    match candidates.as_deref() {
        Some([library]) => Some(*library),
        _ => (votes_for_librdkafka > 0).then_some(Library::Librdkafka),
    }
}

/// The library that uses `id` as its default `client.id`.
pub fn of_client_id(id: &str) -> Option<Library> {
    let starts_with_version = |rest: &str| rest.starts_with(|first: char| first.is_ascii_digit());
    if let Some(version) = id
        .strip_prefix("kafka-python-")
        .filter(|rest| starts_with_version(rest))
    {
        let is_old = version.starts_with("1.") || version.starts_with("2.");
        return Some(if is_old {
            Library::KafkaPython2
        } else {
            Library::KafkaPython
        });
    }
    if let Some(rest) = id.strip_prefix("aiokafka-") {
        return (starts_with_version(rest) || rest.starts_with("producer-")).then_some(Library::Aiokafka);
    }
    match id {
        "rdkafka" => Some(Library::Librdkafka),
        "sarama" => Some(Library::Sarama),
        "kgo" => Some(Library::FranzGo),
        "kafkajs" => Some(Library::KafkaJs),
        _ => id
            .ends_with("(github.com/segmentio/kafka-go)")
            .then_some(Library::KafkaGo),
    }
}
