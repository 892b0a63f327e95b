//! What one setting means, given as text: in a scenario file and in a properties file alike.

use broker_core::config::{AutoOffsetReset, Setting, SettingType};
use toml::{Table, Value};

use super::kafka_keys::definitions::{ADDED, LIBRDKAFKA};
use super::kafka_keys::groups::Effect;
use super::kafka_keys::librdkafka::{self, Client, NEVER};
use super::kafka_keys::{Kind, classify};
use super::remark::Remark;
use super::settings::{takes_list, type_in_words};

/// What a setting does in a trial.
#[derive(Clone, PartialEq, Debug)]
pub enum Meaning {
    /// It gives a modelled setting a value. The remark says why the real client or broker would refuse it.
    Sets(&'static Setting, Value, Option<Remark>),
    /// It is modelled, but does not take this value. The text says what it takes.
    Invalid(&'static Setting, String),
    /// It is not modelled, for this reason.
    Unmodelled(Effect, &'static str),
    /// It is librdkafka's, and the client is Java's.
    Foreign,
    /// No client or broker has it.
    Unknown,
}

/// What `name` with the value `text` means.
#[must_use]
pub fn interpret(kind: Kind, client: Client, name: &str, text: &str) -> Meaning {
    let text = text.trim();
    let is_librdkafka = client == Client::Librdkafka;
    if !is_librdkafka && librdkafka::is_own(kind, name) {
        return Meaning::Foreign;
    }
    let read = |setting: &'static Setting, text: &str, remark: Option<Remark>| match value(setting, text) {
        Some(value) => Meaning::Sets(setting, value, remark),
        None => Meaning::Invalid(setting, type_in_words(setting)),
    };
    if let Some(setting) = librdkafka::java_setting(kind, name).filter(|_| is_librdkafka) {
        let range = librdkafka::definition(kind, name).and_then(|definition| definition.range.as_ref());
        let is_outside = range.is_some_and(|range| text.parse().is_ok_and(|number| !range.contains(&number)));
        let remark = is_outside.then_some(Remark::OutOfRange);
        return read(setting, &librdkafka::java_text(setting, text), remark);
    }
    if let Some(setting) = kind.setting(name) {
        let remark = match is_librdkafka {
            true => librdkafka::is_java_only(kind, name).then_some(Remark::JavaOnly),
            false => has_wrong_case(setting, text).then_some(Remark::WrongCase),
        };
        return read(setting, text, remark);
    }
    match classify(kind, name) {
        Some((definition, group)) if group.effect != Effect::None && definition.is_default(text) => {
            Meaning::Unmodelled(Effect::None, "it has its default value")
        }
        Some((_, group)) => Meaning::Unmodelled(group.effect, group.reason),
        None => Meaning::Unknown,
    }
}

/// Whether a cluster of Kafka 4.1 lacks a modelled setting, or this value of it. Clients may be newer than the cluster.
pub(crate) fn is_newer(kind: Kind, key: &str, text: &str) -> bool {
    !kind.is_client() && (ADDED.get(kind, key).is_some() || is_adaptive_linger(key, text.trim()))
}

/// Such a coordinator waits only for the requests in its queue, and Trial's coordinators have none.
fn is_adaptive_linger(key: &str, text: &str) -> bool {
    text == "-1" && key.ends_with("coordinator.append.linger.ms")
}

/// The value as the setting's field deserializes it.
fn value(setting: &Setting, text: &str) -> Option<Value> {
    let whole = |least: i64, most: u64| {
        let number = text.parse::<i64>().ok();
        let number = number.filter(|number| *number >= least && i128::from(*number) <= i128::from(most));
        number.map(Value::Integer)
    };
    match setting.takes {
        SettingType::Whole(_) if setting.key == "connections.max.idle.ms" && text == "-1" => value(setting, NEVER),
        SettingType::Whole(_) if is_adaptive_linger(setting.key, text) => Some(0.into()),
        SettingType::Whole(most) => whole(0, most),
        SettingType::Limit => whole(-1, u64::MAX),
        SettingType::Ratio => {
            let ratio = text.parse::<f64>().ok().filter(|ratio| (0.0..=1.0).contains(ratio));
            ratio.map(Value::Float)
        }
        SettingType::Boolean => text.to_ascii_lowercase().parse().ok().map(Value::Boolean),
        SettingType::String => Some(text.into()),
        SettingType::Word(_) if text.is_empty() && takes_list(setting) => Some(text.into()),
        SettingType::Word(words) => word(words, text).map(Value::from),
        SettingType::WordOr(words, prefix) => word(words, text).map(Value::from).or_else(|| {
            // Java reads the letters of a duration in either case.
            let reset = format!("{prefix}{}", text.strip_prefix(prefix)?.to_ascii_uppercase());
            reset.parse::<AutoOffsetReset>().is_ok().then(|| reset.into())
        }),
        SettingType::List => Some(items(text).map(assignor).collect::<Vec<_>>().into()),
    }
}

fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|item| !item.is_empty())
}

/// The word that `text` is, apart from letter case and spaces around commas.
fn word(words: &[&'static str], text: &str) -> Option<&'static str> {
    let text = items(text).collect::<Vec<_>>().join(",");
    words.iter().copied().find(|word| word.eq_ignore_ascii_case(&text))
}

/// Trial's name of an assignor, which is also the name in the protocol, for the name of its Java class.
fn assignor(name: &str) -> &str {
    match name.strip_prefix("org.apache.kafka.clients.consumer.").unwrap_or(name) {
        "RangeAssignor" => "range",
        "RoundRobinAssignor" => "roundrobin",
        "StickyAssignor" => "sticky",
        "CooperativeStickyAssignor" => "cooperative-sticky",
        _ => name,
    }
}

/// Whether Kafka refuses a word for its letter case, which it ignores only in a few settings.
fn has_wrong_case(setting: &Setting, text: &str) -> bool {
    let (SettingType::Word(words) | SettingType::WordOr(words, _)) = setting.takes else {
        return false;
    };
    let ignores_case = matches!(
        setting.key,
        "group.protocol" | "group.consumer.migration.policy" | "share.acquire.mode"
    );
    !ignores_case && word(words, text).is_some_and(|word| word != text.replace(' ', ""))
}

/// A modelled setting that a table gives, under the name that it has there.
pub(crate) struct Given<'a> {
    pub name: &'a str,
    pub key: &'static str,
    pub value: Value,
}

/// The Java settings that come closest to a librdkafka client with the `given` settings and its defaults for the rest.
pub(crate) fn as_librdkafka(kind: Kind, given: &[Given<'_>]) -> Table {
    let mut table = Table::new();
    for definition in LIBRDKAFKA.of(kind).filter(|it| it.type_name != "alias") {
        let is_it = |given: &&Given<'_>| {
            librdkafka::definition(kind, given.name).is_some_and(|other| other.name == definition.name)
        };
        let (key, value) = match given.iter().find(is_it) {
            Some(given) => (given.key, given.value.clone()),
            None if definition.default.is_empty() => continue,
            None => match interpret(kind, Client::Librdkafka, definition.name, definition.default) {
                Meaning::Sets(setting, value, _) => (setting.key, value),
                _ => continue,
            },
        };
        match value.as_integer() {
            Some(number) => lower(&mut table, key, number),
            None => drop(table.insert(key.to_owned(), value)),
        }
    }
    let is_given = |key: &str| given.iter().any(|given| given.key == key);
    let setup = table["socket.connection.setup.timeout.ms"].clone();
    table.insert("socket.connection.setup.timeout.max.ms".to_owned(), setup);
    match kind {
        Kind::Producer => fit_producer(&mut table, is_given),
        _ => fit_consumer(&mut table, is_given),
    }
    let java_only = given.iter().filter(|given| LIBRDKAFKA.get(kind, given.name).is_none());
    table.extend(java_only.map(|given| (given.key.to_owned(), given.value.clone())));
    table
}

fn fit_producer(table: &mut Table, is_given: impl Fn(&str) -> bool) {
    /// Java's producer reserves `batch.size` for every batch, so a small queue needs smaller batches to hold several.
    const BATCHES: i64 = 32;
    const IN_FLIGHT: &str = "max.in.flight.requests.per.connection";
    if is_given("transactional.id") {
        // librdkafka derives these, so that no record or request outlives its transaction.
        let timeout = number(table, "transaction.timeout.ms");
        let derived = [
            ("enable.idempotence", true.into()),
            ("delivery.timeout.ms", timeout.into()),
        ];
        let unset = derived.into_iter().filter(|(key, _)| !is_given(key));
        table.extend(unset.map(|(key, value)| (key.to_owned(), value)));
    }
    let batch = number(table, "max.request.size").min(number(table, "buffer.memory") / BATCHES);
    lower(table, "batch.size", batch);
    // librdkafka gives a request no more time than its records have left.
    let left = number(table, "delivery.timeout.ms") - number(table, "linger.ms");
    lower(table, "request.timeout.ms", left.max(1));
    if table["enable.idempotence"] == Value::Boolean(true) && !is_given(IN_FLIGHT) {
        lower(table, IN_FLIGHT, 5);
    }
    table.insert("partitioner.adaptive.partitioning.enable".to_owned(), false.into());
    // librdkafka does not implement KIP-890.
    table.insert("trial.transaction.version".to_owned(), 1.into());
}

fn fit_consumer(table: &mut Table, is_given: impl Fn(&str) -> bool) {
    const ASSIGNORS: &str = "partition.assignment.strategy";
    // librdkafka's timeout starts after the time that the broker may hold a fetch.
    let timeout = number(table, "request.timeout.ms").saturating_add(number(table, "fetch.max.wait.ms"));
    table.insert("request.timeout.ms".to_owned(), timeout.into());
    // Its poll returns one record.
    if !is_given("max.poll.records") {
        lower(table, "max.poll.records", 1);
    }
    if table["group.protocol"].as_str() == Some("consumer") && !is_given(ASSIGNORS) {
        table.remove(ASSIGNORS);
    }
}

fn number(table: &Table, key: &str) -> i64 {
    table[key].as_integer().expect("librdkafka has a default for it")
}

/// Sets `key` to `most`, unless it has a smaller value.
fn lower(table: &mut Table, key: &str, most: i64) {
    let old = table.get(key).and_then(Value::as_integer);
    table.insert(key.to_owned(), old.map_or(most, |old| old.min(most)).into());
}
