//! Resolves a library's settings and defaults into the values of the Java settings that model them.

use broker_core::config::Library;
use toml::{Table, Value};

use super::names::{Row, rows};
use super::{CLIENT_KEY, runs_java_client};
use crate::toml_file::kafka_keys::Kind;
use crate::toml_file::settings::{KafkaSettings, section};

const ACKS: &str = "acks";
const IDEMPOTENCE: &str = "enable.idempotence";
const IN_FLIGHT: &str = "max.in.flight.requests.per.connection";
const DELIVERY_TIMEOUT: &str = "delivery.timeout.ms";
const REQUEST_TIMEOUT: &str = "request.timeout.ms";
const METADATA_AGE: &str = "metadata.max.age.ms";

/// An explicitly set, modelled setting. `name` is as written in the table, and `key` is the Java name.
pub(crate) struct Given<'a> {
    pub name: &'a str,
    pub key: &'static str,
    pub value: Value,
}

/// The default config of `library`. `base` holds Java's defaults, plus the values that the scenario's other keys imply.
///
/// # Panics
/// When `base` is not a client's config.
pub fn with_defaults<T: KafkaSettings>(base: &T, library: Library) -> T {
    resolved(base, library, &[])
}

/// The library's defaults under Java's keys.
pub(crate) fn default_table(kind: Kind, library: Library) -> Table {
    resolve(kind, library, section(kind).defaults, &[]).0
}

/// The config of a `library` client with the `given` settings.
pub(crate) fn resolved<T: KafkaSettings>(base: &T, library: Library, given: &[Given<'_>]) -> T {
    let (kind, _) = base.client().expect("it is a client's config");
    let base = Table::try_from(base).expect("settings are numbers, texts and truth values");
    let (table, keys) = resolve(kind, library, base, given);
    let config: T = Value::Table(table)
        .try_into()
        .expect("each value is of its setting's type");
    config.completed(&keys)
}

/// Applies the library's defaults and then the `given` settings to `base`, and adds the values that the library derives
/// from them. Also returns the keys that count as explicitly set, so that Java's rules do not derive them again.
pub(crate) fn resolve(kind: Kind, library: Library, base: Table, given: &[Given<'_>]) -> (Table, Vec<String>) {
    let mut client = Client { table: base, given };
    let rows = rows(kind, library);
    for row in rows {
        client.apply_default(row, rows);
    }
    for setting in given {
        client.set(setting.key, setting.value.clone());
    }
    client.follow_other_settings(rows);
    if kind.is_client() {
        client.set(CLIENT_KEY, library.name());
    }
    if library == Library::Librdkafka {
        client.limit_metadata_age();
    }
    match kind {
        Kind::Producer if library != Library::Java && library != Library::Spring => client.derive_producer(library),
        Kind::Consumer if library == Library::Librdkafka => client.derive_assignors(),
        _ => {}
    }
    let keys = match runs_java_client(library) {
        true => given.iter().map(|setting| setting.key.to_owned()).collect(),
        false => client.table.keys().cloned().collect(),
    };
    (client.table, keys)
}

struct Client<'a> {
    table: Table,
    given: &'a [Given<'a>],
}

impl Client<'_> {
    fn is_given(&self, key: &str) -> bool {
        self.given.iter().any(|setting| setting.key == key)
    }

    fn text(&self, key: &str) -> Option<&str> {
        self.table.get(key)?.as_str()
    }

    fn number(&self, key: &str) -> i64 {
        self.table[key].as_integer().expect("the setting is a number")
    }

    fn set(&mut self, key: &str, value: impl Into<Value>) {
        self.table.insert(key.to_owned(), value.into());
    }

    fn set_unless_given(&mut self, key: &str, value: impl Into<Value>) {
        if !self.is_given(key) {
            self.set(key, value);
        }
    }

    fn cap(&mut self, key: &str, max: i64) {
        self.set(key, self.number(key).min(max));
    }

    fn apply_default(&mut self, row: &Row, rows: &[Row]) {
        let (Some(key), Some(default)) = (row.key(), row.default) else {
            return;
        };
        // One name may map to two Java settings. For example, a partitioner sets both the hash function and whether
        // keys are ignored.
        let mut same_name = rows.iter().filter(|other| row.name.is_some() && other.name == row.name);
        let is_replaced = same_name.any(|other| other.key().is_some_and(|key| self.is_given(key)));
        // Keep the `read_committed` that a transactional worker already has, whatever its library's default is.
        let is_implied = key == "isolation.level" && self.text(key) == Some("read_committed");
        if let Some(value) = row.read(default).filter(|_| !is_replaced && !is_implied) {
            self.set(key, value);
        }
    }

    fn follow_other_settings(&mut self, rows: &[Row]) {
        // Iterate in reverse, so that a library's own rows are resolved first. The rows that all libraries share are
        // earlier in the list, and may copy a setting that is itself a copy.
        for row in rows.iter().rev() {
            let Some(key) = row.key() else { continue };
            if let Some(followed) = row.follows {
                self.set_unless_given(key, self.number(followed));
            }
            let is_total = self.given.iter().any(|setting| setting.name == key);
            if let Some(added) = row.plus.filter(|_| !is_total) {
                self.set(key, self.number(key).saturating_add(self.number(added)));
            }
        }
    }

    /// librdkafka refreshes its metadata after the shorter of `metadata.max.age.ms` and
    /// `topic.metadata.refresh.interval.ms`. Both map to Java's `metadata.max.age.ms`.
    fn limit_metadata_age(&mut self) {
        const REFRESH_INTERVAL: i64 = 300_000;
        let ages = self.given.iter().filter(|setting| setting.key == METADATA_AGE);
        if ages.clone().all(|setting| setting.name == METADATA_AGE) {
            self.cap(METADATA_AGE, REFRESH_INTERVAL);
        }
        for age in ages.filter_map(|setting| setting.value.as_integer()) {
            self.cap(METADATA_AGE, age);
        }
    }

    /// librdkafka's default assignors only apply to the classic protocol, so use Java's with the consumer protocol.
    fn derive_assignors(&mut self) {
        if self.text("group.protocol") == Some("consumer") {
            self.set_unless_given("partition.assignment.strategy", vec!["range", "cooperative-sticky"]);
        }
    }

    fn derive_producer(&mut self, library: Library) {
        let is_transactional = self.table.contains_key("transactional.id");
        if is_transactional && !matches!(library, Library::Sarama | Library::KafkaGo) {
            self.set_unless_given(IDEMPOTENCE, true);
        }
        if is_transactional && matches!(library, Library::Aiokafka | Library::KafkaJs) {
            self.set(IDEMPOTENCE, true);
        }
        let waits_for_all = matches!(self.text(ACKS), Some("all" | "-1"));
        let has_conflict = !waits_for_all || self.number("retries") == 0 || self.number(IN_FLIGHT) > 5;
        if library == Library::KafkaPython && has_conflict && !is_transactional {
            self.set_unless_given(IDEMPOTENCE, false);
        }
        if self.table[IDEMPOTENCE] == Value::Boolean(true) {
            self.derive_idempotent(library);
        }
        if library == Library::Librdkafka {
            if is_transactional {
                self.set_unless_given(DELIVERY_TIMEOUT, self.number("transaction.timeout.ms"));
            }
            self.cap("batch.size", self.number("max.request.size"));
            if !self.is_given("linger.ms") {
                self.cap("linger.ms", (self.number(DELIVERY_TIMEOUT) - 1).max(0));
            }
            // A request's timeout is capped by the time left to deliver its records.
            let left = self.number(DELIVERY_TIMEOUT) - self.number("linger.ms");
            self.cap(REQUEST_TIMEOUT, left.max(1));
        }
        if library == Library::Sarama && self.number("trial.linger.records") > 1 && self.number("linger.ms") == 0 {
            // Without a flush frequency, Sarama only flushes when the number of records is reached.
            self.set("linger.ms", i32::MAX);
        }
        if library == Library::KafkaGo {
            // The leader gets half of the timeout, so that its response arrives before the client gives up.
            self.set_unless_given("trial.produce.timeout.ms", self.number(REQUEST_TIMEOUT) / 2);
        }
        if !runs_java_client(library) {
            self.cap("batch.size", self.number("buffer.memory"));
        }
    }

    fn derive_idempotent(&mut self, library: Library) {
        match library {
            Library::Librdkafka => self.set_unless_given(IN_FLIGHT, 5),
            // franz-go's limit on requests in flight only applies to non-idempotent producers.
            Library::FranzGo if self.number(IN_FLIGHT) == 1 => self.set(IN_FLIGHT, 5),
            // KafkaJS holds a per-broker lock during each request, so only one is in flight.
            Library::KafkaJs => self.set(IN_FLIGHT, 1),
            Library::Java2 => self.set_unless_given(ACKS, "all"),
            Library::KafkaPython2 => {
                self.set_unless_given(ACKS, "all");
                self.set_unless_given(IN_FLIGHT, 1);
            }
            Library::Aiokafka => {
                self.set_unless_given(ACKS, "all");
                self.set(DELIVERY_TIMEOUT, i32::MAX);
            }
            _ => {}
        }
    }
}
