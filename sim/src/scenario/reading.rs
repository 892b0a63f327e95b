//! What the text of a file says for one seed, as a [`Scenario`]: syntax, keys, types, defaults. What the names mean together
//! is judged in [`super::validate`].

use core::ops::Range;
use core::time::Duration;

use broker_core::config::{BrokerConfig, ConsumerConfig, ProducerConfig, Quirks, TopicConfig};
use toml::de::DeTable;

use super::keys;
use super::schedule;
use super::{
    Cluster, ConsumerGroup, Hardware, KeyStrategy, Keys, Limits, Network, ProducerGroup, Profile, Scenario, Topic,
    expectation, faults, nemesis, validate, workers,
};
use crate::nearest::nearest;
use crate::toml_file::draws::{Draws, Numbers, draw};
use crate::toml_file::error::Problem;
use crate::toml_file::overlay::overlay;
use crate::toml_file::reader::{Marks, Notes, Table, Value};
use crate::toml_file::settings::{self, consumer_defaults};
use crate::toml_file::sources::Sources;

/// A scenario and where its file says what.
#[derive(Clone, Debug)]
pub struct Parsed {
    /// The scenario.
    pub scenario: Scenario,
    /// Where each key stands.
    pub marks: Marks,
}

/// What a file says once a seed has drawn its values.
pub(super) struct Case {
    pub parsed: Parsed,
    pub draws: Draws,
    /// What is possible by itself, and not together: with any of this it is no scenario.
    pub conflicts: Vec<Problem>,
}

/// Reads the case of `seed`. `own` are the programs of a user, by name and number of instances.
///
/// # Errors
/// What is wrong for every seed that draws it.
pub(super) fn read_case(name: &str, sources: &Sources, own: &[(String, u32)], seed: u64) -> Result<Case, Vec<Problem>> {
    let mut document = document(sources)?;
    if document.is_empty() {
        let problem = Problem::new(0..0, "the file says nothing");
        return Err(vec![
            problem.hint("a scenario needs at least `[[topics]]` with a `name`"),
        ]);
    }
    let shared = keys::OF_ALL_SEEDS.map(|key| (key, document.get(key).map(|value| value.span()).unwrap_or_default()));
    let numbers = Numbers::of(&document, &keys::TOP, seed);
    let (draws, mut problems) = draw(&mut document, &keys::TOP, seed, &numbers);
    for (key, span) in shared {
        if draws.places.iter().any(|place| span.contains(&place.start)) {
            let problem = Problem::new(span, format!("`{key}` is the same for all seeds, and cannot be drawn"));
            problems.push(problem.hint("write one value; for another, write a file that includes this one"));
        }
    }
    if !problems.is_empty() {
        return Err(problems);
    }
    let notes = Notes::default();
    let scenario = read(name, &Table::top(&notes, &document, &keys::TOP));
    let (problems, marks) = notes.finish();
    if !problems.is_empty() {
        return Err(problems);
    }
    Ok(Case {
        conflicts: validate::problems(&scenario, &marks, own),
        parsed: Parsed { scenario, marks },
        draws,
    })
}

/// A file laid over those that it includes.
fn document(sources: &Sources) -> Result<DeTable<'_>, Vec<Problem>> {
    let (mut whole, mut problems) = (DeTable::new(), Vec::new());
    for (depth, text) in sources.texts().enumerate().rev() {
        // A date or a number that no table of TOML holds is found by the parser as well as wrong brackets.
        let (document, errors) = DeTable::parse_recoverable(text);
        problems.extend(
            errors
                .into_iter()
                .map(|error| Problem::new(error.span().unwrap_or(0..0), error.message().trim().replace('\n', ", "))),
        );
        let mut document = document.into_inner();
        let include = document.remove(keys::INCLUDE);
        if let Some(include) = include.filter(|_| depth + 1 == sources.texts().len()) {
            let problem = Problem::new(include.span(), "no file can be included here");
            problems.push(
                problem.hint("in a scenario file, write `include = \"other.toml\"`; elsewhere, say all in one text"),
            );
        }
        whole = overlay(whole, document, Some(&keys::TOP));
    }
    problems.dedup();
    if problems.is_empty() { Ok(whole) } else { Err(problems) }
}

/// Reads all sections. After a mistake a default stands in: the result is used only when there was none.
fn read(name: &str, top: &Table<'_>) -> Scenario {
    let duration = top.or_default("duration", |value| value.duration());
    let settle = top.or_default("settle", |value| value.duration());
    let quirks = top.get("quirks").and_then(|value| value.list()).unwrap_or_default();
    let quirks: Vec<String> = quirks.iter().filter_map(quirk).collect();
    let quirk_set = quirk_set(&quirks);
    let wanted = expectation::expectation(top);
    let tables = |key: &str| top.get(key).map(|value| value.tables()).unwrap_or_default();
    let topics = if top.required("topics").is_some() {
        tables("topics")
    } else {
        Vec::new()
    };
    let cluster = top.or_default("cluster", |value| Some(cluster(&value.table()?)));
    let topics: Vec<Topic> = topics.iter().filter_map(|table| topic(table, &cluster)).collect();
    Scenario {
        name: name.to_owned(),
        teaches: top
            .get("teaches")
            .and_then(|value| value.text())
            .unwrap_or_default()
            .to_owned(),
        compare: top.get("compare").and_then(|value| value.text().map(str::to_owned)),
        duration,
        settle,
        seeds: top.or_default("seeds", |value| seeds(&value)),
        producers: tables("producers")
            .iter()
            .filter_map(|table| producer(table, &topics))
            .collect(),
        consumers: tables("consumers").iter().filter_map(consumer).collect(),
        workers: tables("workers")
            .iter()
            .filter_map(|table| workers::worker(table, &topics))
            .collect(),
        topics,
        services: tables("services").iter().filter_map(workers::service).collect(),
        faults: tables("faults").iter().filter_map(faults::fault).collect(),
        nemesis: top
            .get("nemesis")
            .and_then(|value| value.table())
            .map(|table| nemesis::read(&table, duration)),
        quirks,
        quirk_set,
        expect: wanted.expect,
        forbid: wanted.forbid,
        at_most: wanted.at_most,
        at_least: wanted.at_least,
        warm_up: top.or_default("warm_up", |value| value.duration()),
        measures: wanted.measures,
        limits: top.or_default("limits", |value| Some(limits(&value.table()?, duration + settle))),
        cluster,
        cases: None,
    }
}

/// The core's switches for these quirks; unknown names were refused before.
#[must_use]
pub fn quirk_set(names: &[String]) -> Quirks {
    let mut set = Quirks::default();
    for name in names {
        // An unknown name is a problem of its own that was kept where it stands.
        let _ = set.enable(name);
    }
    set
}

fn quirk(value: &Value<'_>) -> Option<String> {
    let name = value.text()?;
    if let Err(error) = Quirks::default().enable(name) {
        value.problem(error.to_string(), quirk_hint(name));
        return None;
    }
    Some(name.to_owned())
}

/// The hint for an unknown quirk.
#[must_use]
pub fn quirk_hint(name: &str) -> String {
    match nearest(name, Quirks::ALL.iter().map(|(name, _)| *name)) {
        Some(near) => format!("did you mean `{near}`?"),
        None => "`trial list` lists the quirks".to_owned(),
    }
}

fn seeds(value: &Value<'_>) -> Option<Range<u64>> {
    let text = value.text_such_as("first and one past the last seed, in quotes: `\"0..3\"`")?;
    let parsed = text
        .split_once("..")
        .and_then(|(from, to)| Some(from.trim().parse().ok()?..to.trim().parse().ok()?));
    match parsed {
        Some(range) if !Range::is_empty(&range) => Some(range),
        Some(_) => {
            value.problem(
                format!("`seeds` names no seed: {text}"),
                "the range ends before its second number: `\"0..3\"` is 0, 1, 2",
            );
            None
        }
        None => {
            value.problem(
                format!("`seeds` cannot be `{text}`"),
                "write first and one past the last seed: `\"0..3\"`",
            );
            None
        }
    }
}

fn cluster(table: &Table<'_>) -> Cluster {
    let brokers: u32 = table.or_default("brokers", |value| value.count());
    let dedicated = table.or_default("dedicated_controllers", |value| value.count());
    let combined = table.get("controllers").and_then(|value| value.count());
    if combined.is_some() && dedicated > 0 {
        table.problem(
            "`controllers` and `dedicated_controllers` exclude each other",
            "`controllers` makes brokers voters of the quorum too, `dedicated_controllers` adds nodes for it",
        );
    }
    // Even numbers of voters tolerate no more failures than one less.
    let default = if brokers >= 3 { 3 } else { 1 };
    // As with a topic's replicas: three, or what there is.
    let config_default = BrokerConfig {
        offsets_topic_replication_factor: brokers.min(3) as u16,
        ..BrokerConfig::default()
    };
    let config = table
        .get("config")
        .and_then(|value| value.settings(BrokerConfig::KEYS, &config_default));
    let machine = table
        .get("hardware")
        .map_or_else(Profile::default, |value| machine(&value));
    Cluster {
        brokers,
        dedicated_controllers: dedicated,
        combined_controllers: if dedicated > 0 { 0 } else { combined.unwrap_or(default) },
        config: config.map_or(config_default, |(config, _)| config),
        network: match table.get("network").and_then(|value| value.table()) {
            Some(table) => network(&table, &machine.network),
            None => machine.network,
        },
        hardware: machine.hardware,
    }
}

/// A profile by its name, or a table of costs with what a profile says of the others.
fn machine(value: &Value<'_>) -> Profile {
    if !value.is_table() {
        return value.word().and_then(Profile::named).unwrap_or_default();
    }
    let Some(table) = value.table() else {
        return Profile::default();
    };
    let profile = table.get("profile").and_then(|value| value.word());
    let profile = profile.and_then(Profile::named).unwrap_or_default();
    Profile {
        hardware: hardware(&table, profile.hardware),
        ..profile
    }
}

fn hardware(table: &Table<'_>, default: Hardware) -> Hardware {
    let get = |name: &str| table.get(name);
    let duration = |name: &str| get(name).and_then(|value| value.duration());
    let bytes = |name: &str| get(name).and_then(|value| value.bytes());
    Hardware {
        cpu_per_request: duration("cpu_per_request").unwrap_or(default.cpu_per_request),
        cpu_per_byte_ns: get("cpu_per_byte")
            .and_then(|value| value.nanoseconds())
            .unwrap_or(default.cpu_per_byte_ns),
        cores: get("cores").and_then(|value| value.count()).or(default.cores),
        cpu_per_sent_record: duration("cpu_per_sent_record").unwrap_or(default.cpu_per_sent_record),
        cpu_per_read_record: duration("cpu_per_read_record").unwrap_or(default.cpu_per_read_record),
        nic_bytes_per_sec: bytes("nic").unwrap_or(default.nic_bytes_per_sec),
        nic_is_shared: get("shared_nic")
            .and_then(|value| value.boolean())
            .unwrap_or(default.nic_is_shared),
        disks: get("disks").and_then(|value| value.count()).unwrap_or(default.disks),
        disk_bytes_per_sec: bytes("disk").unwrap_or(default.disk_bytes_per_sec),
        disk_size: bytes("disk_size").or(default.disk_size),
        disk_price: get("disk_price")
            .and_then(|value| value.number())
            .or(default.disk_price),
        dirty_limit: bytes("dirty_limit").or(default.dirty_limit),
        fsync: duration("fsync").unwrap_or(default.fsync),
        fsync_p99: duration("fsync_p99").or(default.fsync_p99),
        stall_every: duration("stall_every").or(default.stall_every),
        stall: duration("stall").unwrap_or(default.stall),
    }
}

impl Default for Hardware {
    /// A small server with one flash disk and a 1 Gbit/s network card.
    fn default() -> Hardware {
        let duration = |name| keys::HARDWARE.default_of(name, |value| value.duration());
        Hardware {
            cpu_per_request: duration("cpu_per_request"),
            cpu_per_byte_ns: keys::HARDWARE.default_of("cpu_per_byte", |value| value.nanoseconds()),
            cores: None,
            cpu_per_sent_record: duration("cpu_per_sent_record"),
            cpu_per_read_record: duration("cpu_per_read_record"),
            nic_bytes_per_sec: keys::HARDWARE.default_of("nic", |value| value.bytes()),
            nic_is_shared: keys::HARDWARE.default_of("shared_nic", |value| value.boolean()),
            disks: keys::HARDWARE.default_of("disks", |value| value.count()),
            disk_bytes_per_sec: keys::HARDWARE.default_of("disk", |value| value.bytes()),
            disk_size: None,
            disk_price: None,
            dirty_limit: None,
            fsync: duration("fsync"),
            fsync_p99: None,
            stall_every: None,
            stall: duration("stall"),
        }
    }
}

fn network(table: &Table<'_>, default: &Network) -> Network {
    let get = |name: &str| table.get(name).and_then(|value| value.duration());
    let latency_min = get("latency_min").unwrap_or(default.latency_min);
    // A scenario that raises the minimum alone asks for a slower network, not for an impossible one.
    let latency_mean = get("latency_mean").unwrap_or(default.latency_mean.max(latency_min));
    Network {
        latency_min,
        latency_mean,
    }
}

impl Default for Network {
    /// One data centre.
    fn default() -> Network {
        Network {
            latency_min: keys::NETWORK.default_of("latency_min", |value| value.duration()),
            latency_mean: keys::NETWORK.default_of("latency_mean", |value| value.duration()),
        }
    }
}

fn topic(table: &Table<'_>, cluster: &Cluster) -> Option<Topic> {
    let name = table.required("name").and_then(|value| value.text());
    let defaults = cluster.config.topic_defaults();
    let config = table
        .get("config")
        .and_then(|value| value.settings(TopicConfig::KEYS, &defaults));
    let topic = Topic {
        name: name?.to_owned(),
        partitions: table.or_default("partitions", |value| value.count()),
        replication_factor: table
            .get("replication_factor")
            .and_then(|value| value.count())
            .unwrap_or(cluster.brokers.min(3) as u16),
        config: config.map_or(defaults, |(config, _)| config),
    };
    Some(topic)
}

fn producer(table: &Table<'_>, all: &[Topic]) -> Option<ProducerGroup> {
    let name = table.required("name").and_then(|value| value.text());
    let topics = producer_topics(table);
    let mut written = all
        .iter()
        .filter(|topic| topics.iter().flatten().any(|name| *name == topic.name));
    // A compacted topic takes no record without a key.
    let default_keys = match written.any(|topic| topic.config.cleanup_policy.compacts()) {
        true => Keys::Uniform { count: 1_000 },
        false => Keys::None,
    };
    let rate = table.required("rate").and_then(|value| value.number());
    let config = table.get("config").and_then(|value| {
        let (mut config, given) = value.settings(ProducerConfig::KEYS, &ProducerConfig::default())?;
        settings::complete_producer(&mut config, &given);
        Some(config)
    });
    let (keys, key_strategy) = table
        .get("keys")
        .and_then(|value| record_keys(&value))
        .unwrap_or((default_keys, KeyStrategy::Plain));
    let group = ProducerGroup {
        count: table.or_default("count", |value| value.count()),
        record_size: table.or_default("record_size", |value| value.bytes()) as u32,
        keys,
        key_strategy,
        headers: table.or_default("headers", |value| value.count()),
        behind: table
            .get("timestamps")
            .and_then(|value| value.table())
            .and_then(|timestamps| timestamps.required("behind")?.duration())
            .unwrap_or_default(),
        tombstones: table.or_default("tombstones", |value| value.number()),
        backpressure: table
            .get("backpressure")
            .and_then(|value| workers::backpressure(&value)),
        start: table.or_default("start", |value| value.duration()),
        stop: table.get("stop").and_then(|value| value.duration()),
        config: config.unwrap_or_default(),
        name: name?.to_owned(),
        topics: topics?,
        rate: rate?,
    };
    Some(group)
}

/// `topic`, or `topics`.
fn producer_topics(table: &Table<'_>) -> Option<Vec<String>> {
    let Some(several) = table.get("topics") else {
        let topic = table.required("topic")?.text()?;
        return Some(vec![topic.to_owned()]);
    };
    if table.get("topic").is_some() {
        several.problem(
            "`topic` and `topics` exclude each other",
            "name all of them in `topics`",
        );
        return None;
    }
    let listed = several.list()?;
    if listed.is_empty() {
        several.problem("`topics` names no topic", "write at least one: `topics = [\"orders\"]`");
        return None;
    }
    listed.iter().map(|value| Some(value.text()?.to_owned())).collect()
}

fn record_keys(value: &Value<'_>) -> Option<(Keys, KeyStrategy)> {
    if !value.is_table() {
        return match value.text()? {
            "none" => Some((Keys::None, KeyStrategy::Plain)),
            other => {
                value.problem(
                    format!("`keys` cannot be `{other}`"),
                    "write `\"none\"` or `{ distribution = \"zipf\", count = 1000, exponent = 1.0 }`",
                );
                None
            }
        };
    }
    let table = value.table()?;
    let count = table.required("count").and_then(|value| value.count());
    let distribution = table.required("distribution")?.word()?;
    let strategy = workers::key_strategy(&table);
    table.refuse_keys_of_others("distribution", distribution);
    let number = |name: &str| table.read(name, |value| value.number());
    let keys = match distribution {
        "uniform" => Keys::Uniform { count: count? },
        "zipf" => Keys::Zipf {
            count: count?,
            exponent: number("exponent")?,
        },
        _ => Keys::Hot {
            count: count?,
            share: number("share")?,
        },
    };
    Some((keys, strategy))
}

fn consumer(table: &Table<'_>) -> Option<ConsumerGroup> {
    let name = table.required("name").and_then(|value| value.text());
    let topic = table.required("topic").and_then(|value| value.text());
    let default = consumer_defaults();
    let config = table
        .get("config")
        .and_then(|value| value.settings(ConsumerConfig::KEYS, &default));
    let group = ConsumerGroup {
        count: table.or_default("count", |value| value.count()),
        processing: table.or_default("processing", |value| value.duration()),
        start: table.or_default("start", |value| value.duration()),
        schedule: schedule::schedule(table, topic.unwrap_or_default()),
        config: config.map_or(default, |(config, _)| config),
        name: name?.to_owned(),
        topic: topic?.to_owned(),
    };
    Some(group)
}

/// The limits of trials that are planned to last this long: by default generous, but a stalled run ends.
fn limits(table: &Table<'_>, planned: Duration) -> Limits {
    Limits {
        events: table.or_default("events", |value| value.count()),
        records: table.or_default("records", |value| value.count()),
        sim_time: table
            .get("sim_time")
            .and_then(|value| value.duration())
            .unwrap_or(planned.saturating_mul(2)),
        memory: table.or_default("memory", |value| value.bytes()),
    }
}
