//! Generates clients of libraries other than the Java client. The generator chooses settings by their Java names, and
//! each library gets those that it supports, translated to its own names.

use broker_core::config::{ConsumerConfig, Library, ProducerConfig};
use sim_scenario::toml_file::kafka_keys::Kind;
use sim_scenario::toml_file::libraries::{CLIENT_KEY, change, name_of, with_defaults};

use super::table::{Table, table};
use super::{Generator, pick};

/// The share of clients that keep their library's defaults.
const DEFAULTS_SHARE: f64 = 0.4;

const TRANSACTIONAL_ID: &str = "transactional.id";

/// Settings that some libraries require before a producer may be idempotent or transactional.
const PREREQUISITES: [(&str, &str); 3] = [
    ("enable.idempotence", "true"),
    ("acks", "all"),
    ("max.in.flight.requests.per.connection", "1"),
];

/// Translates a table of Java settings into a library's own names, and drops the settings that the library rejects.
macro_rules! in_own_names {
    ($config:ty, $library:expr, $java:expr) => {{
        let mut config = with_defaults(&<$config>::default(), $library);
        let mut own = table().with(CLIENT_KEY, $library.name());
        for setting in $java.settings() {
            let needs_more = setting.0 == TRANSACTIONAL_ID || setting == PREREQUISITES[0];
            let prerequisites = if needs_more { &PREREQUISITES[..] } else { &[] };
            let mut wanted = config.clone();
            for (key, text) in [setting].into_iter().chain(prerequisites.iter().copied()) {
                if wanted.parse_setting(key, text).is_none() {
                    // `parse_setting` does not handle optional settings, so set them through serde.
                    let mut json = serde_json::to_value(&wanted).expect("a config is plain data");
                    json[key] = text.parse::<u64>().map_or_else(|_| text.into(), Into::into);
                    wanted = serde_json::from_value(json).expect("it is a setting of Java's client");
                }
                if let Some(change) = change(&config, &wanted) {
                    config = change.config;
                    for (name, value) in change.settings {
                        own.set(name, value);
                    }
                    break;
                }
            }
        }
        own
    }};
}

impl Generator {
    /// Picks the library for a group of clients: the Java client, unless the file mixes libraries.
    pub(super) fn library(&mut self, needs_transactions: bool) -> Library {
        let Some(random) = &mut self.libraries else {
            return Library::Java;
        };
        let mut libraries = Library::ALL.to_vec();
        libraries
            .retain(|library| !needs_transactions || name_of(Kind::Producer, *library, TRANSACTIONAL_ID).is_some());
        pick(random, &libraries)
    }

    /// True with this probability if the file mixes libraries, and otherwise always false.
    pub(super) fn mixed_chance(&mut self, probability: f64) -> bool {
        self.libraries.as_mut().is_some_and(|random| random.chance(probability))
    }

    pub(super) fn producer_of(&mut self, library: Library, mut java: Table) -> Table {
        if library == Library::Java {
            return java;
        }
        if self.file.mishap.is_none() && self.mixed_chance(DEFAULTS_SHARE) {
            java.retain(&[TRANSACTIONAL_ID]);
        } else if self.file.mishap.is_none() {
            java = self.with_some_of(
                java,
                &[
                    ("acks", "all"),
                    ("enable.idempotence", "true"),
                    ("retries", "100"),
                    ("partitioner.ignore.keys", "false"),
                    ("partitioner.class", "murmur2"),
                ],
            );
        }
        in_own_names!(ProducerConfig, library, java)
    }

    /// The producer config for transactional workers, if their library needs one.
    pub(super) fn transactional_producer(library: Library) -> Option<Table> {
        let java = table().with("enable.idempotence", true);
        (library == Library::Sarama).then(|| in_own_names!(ProducerConfig, library, java))
    }

    pub(super) fn consumer_of(&mut self, library: Library, mut java: Table) -> Table {
        if library == Library::Java {
            return java;
        }
        if self.mixed_chance(DEFAULTS_SHARE) {
            java.retain(&[]);
        } else {
            java = self.with_some_of(
                java,
                &[
                    ("auto.offset.reset", "earliest"),
                    ("auto.commit.interval.ms", "500"),
                    ("trial.auto.offset.store", "false"),
                    ("trial.rebalance.timeout.ms", "15000"),
                ],
            );
        }
        in_own_names!(ConsumerConfig, library, java)
    }

    /// Adds a random subset of `settings`, which users commonly set to harden these libraries.
    fn with_some_of(&mut self, mut java: Table, settings: &[(&str, &str)]) -> Table {
        for (key, text) in settings {
            if self.mixed_chance(0.2) && java.settings().all(|(other, _)| other != *key) {
                java = java.with(key, text);
            }
        }
        java
    }
}
