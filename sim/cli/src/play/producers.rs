//! The controls of a producer. They only make changes that its client library's settings allow.

use std::collections::BTreeSet;

use broker_core::config::{AcksSetting, Library, ProducerConfig};
use broker_core::types::Compression;
use serde::{Deserialize, Serialize};
use sim_scenario::scenario::{Backpressure, KeyStrategy, Keys, RecordKeys, Scenario};
use sim_scenario::toml_file::interpret::{Meaning, interpret};
use sim_scenario::toml_file::kafka_keys::Kind;
use sim_scenario::toml_file::libraries::edits::{set_acks, set_idempotence, set_retries};
use sim_scenario::toml_file::libraries::{self, title, with_defaults};

use super::panel::{Panel, in_order};

type Setter<T> = fn(&mut ProducerConfig, T);
type Copier = fn(&mut ProducerConfig, &ProducerConfig);

/// The settings that survive a change of library if the user chose them, by their Java key.
const KEPT: [(&str, Copier); 6] = [
    ("acks", |to, from| set_acks(to, from.acks)),
    ("enable.idempotence", |to, from| {
        set_idempotence(to, from.enable_idempotence)
    }),
    ("retries", |to, from| set_retries(to, from.retries)),
    ("linger.ms", |to, from| to.linger_ms = from.linger_ms),
    ("batch.size", |to, from| to.batch_size = from.batch_size),
    ("compression.type", |to, from| {
        to.compression_type = from.compression_type
    }),
];

/// The settings that the files set explicitly, as (producer, Java key). A parsed scenario cannot tell them from
/// defaults.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct ExplicitSettings(BTreeSet<(String, String)>);

impl ExplicitSettings {
    /// `texts` are the contents of the files that `scenario` was parsed from.
    pub fn of<'a>(scenario: &Scenario, texts: impl Iterator<Item = &'a str>) -> ExplicitSettings {
        let mut stated = BTreeSet::new();
        for file in texts.filter_map(|text| text.parse::<toml::Table>().ok()) {
            let tables = file.get("producers").and_then(toml::Value::as_array);
            for table in tables.into_iter().flatten() {
                let name = table.get("name").and_then(toml::Value::as_str);
                let group = scenario.producers.iter().find(|group| Some(&*group.name) == name);
                let Some((group, config)) = group.zip(table.get("config")) else {
                    continue;
                };
                for (name, value) in settings("", config) {
                    let meaning = interpret(Kind::Producer, group.config.trial_client, &name, &value);
                    if let Meaning::Sets(setting, ..) = meaning {
                        stated.insert((group.name.clone(), setting.key.to_owned()));
                    }
                }
            }
        }
        ExplicitSettings(stated)
    }

    fn keys_of(&self, producer: &str) -> Vec<String> {
        let entries = self.0.iter().filter(|(name, _)| name == producer);
        entries.map(|(_, key)| key.clone()).collect()
    }
}

/// Flattens the settings below `name` into (name, value) pairs. TOML turns an unquoted dotted name into nested tables.
fn settings(name: &str, value: &toml::Value) -> Vec<(String, String)> {
    match value {
        toml::Value::Table(table) => {
            let below = |(key, value): (&String, _)| settings(format!("{name}.{key}").trim_start_matches('.'), value);
            table.iter().flat_map(below).collect()
        }
        toml::Value::String(text) => vec![(name.to_owned(), text.clone())],
        other => vec![(name.to_owned(), other.to_string())],
    }
}

pub(super) fn add(panel: &mut Panel, scenario: &Scenario, index: usize, stated: &ExplicitSettings) {
    let group = &scenario.producers[index];
    let config = &group.config;
    let stated = stated.keys_of(&group.name);
    panel.library(config.trial_client, move |scenario, library| {
        let of_java = ProducerConfig::of(scenario.cluster.config.version);
        let config = &mut scenario.producers[index].config;
        let (usual, mut defaults) = (
            with_defaults(&of_java, config.trial_client),
            with_defaults(&of_java, library),
        );
        // Keep the settings that the user chose, if the new library allows them.
        for (key, copy) in KEPT {
            let differs = libraries::to_native(config, key) != libraries::to_native(&usual, key);
            if differs || stated.iter().any(|stated| stated == key) {
                let _ = reconfigure(&mut defaults, key, |requested| copy(requested, config));
            }
        }
        if let Some(id) = config.transactional_id.take() {
            set_idempotence(&mut defaults, true);
            defaults.transactional_id = Some(id);
            // librdkafka rejects a delivery timeout that exceeds the transaction timeout.
            if library == Library::Librdkafka {
                defaults.delivery_timeout_ms = defaults.delivery_timeout_ms.min(defaults.transaction_timeout_ms);
            }
        }
        *config = defaults;
    });
    let show = |acks: &AcksSetting| match acks {
        AcksSetting::None => "0".to_owned(),
        AcksSetting::Leader => "1".to_owned(),
        AcksSetting::All => "all".to_owned(),
    };
    let all_acks = vec![AcksSetting::None, AcksSetting::Leader, AcksSetting::All];
    let edit = producer_edit(index, "acks", set_acks);
    panel.try_add("acks", (config.acks, all_acks), show, edit);
    let edit = producer_edit(index, "idempotence", set_idempotence);
    panel.try_add(
        "idempotence",
        (config.enable_idempotence, vec![false, true]),
        bool::to_string,
        edit,
    );
    const UNLIMITED: u32 = i32::MAX as u32;
    let show = |retries: &u32| {
        if *retries >= UNLIMITED {
            "unlimited".to_owned()
        } else {
            retries.to_string()
        }
    };
    let edit = producer_edit(index, "retries", set_retries);
    panel.try_add("retries", (config.retries, vec![0, 1, 3, 10, UNLIMITED]), show, edit);
    batches(panel, config, index);
    load(panel, scenario, index);
    keys(panel, &group.keys, index);
}

fn batches(panel: &mut Panel, config: &ProducerConfig, index: usize) {
    let edit = producer_edit(index, "linger.ms", |config, linger| config.linger_ms = linger);
    panel.try_add(
        "linger.ms",
        in_order(config.linger_ms, [0, 5, 20, 100, 500]),
        u64::to_string,
        edit,
    );
    let edit = producer_edit(index, "batch.size", |config, size| config.batch_size = size);
    panel.try_add(
        "batch.size",
        in_order(config.batch_size, [1_024, 16_384, 262_144]),
        u32::to_string,
        edit,
    );
    let codecs = (0..).map_while(Compression::of_number).collect();
    let show = |codec: &Compression| {
        match codec {
            Compression::None => "none",
            Compression::Gzip => "gzip",
            Compression::Snappy => "snappy",
            Compression::Lz4 => "lz4",
            Compression::Zstd => "zstd",
        }
        .to_owned()
    };
    let edit = producer_edit(index, "compression", |config, codec| config.compression_type = codec);
    panel.try_add("compression", (config.compression_type, codecs), show, edit);
}

fn load(panel: &mut Panel, scenario: &Scenario, index: usize) {
    let group = &scenario.producers[index];
    let mut rates = vec![1.0, 10.0, 20.0, 50.0, 100.0, 200.0, 500.0, 1_000.0, group.rate];
    rates.sort_by(f64::total_cmp);
    rates.dedup();
    panel.add(
        "records/s, each",
        (group.rate, rates),
        f64::to_string,
        move |scenario, rate| {
            scenario.producers[index].rate = rate;
        },
    );
    // Backpressure follows committed offsets, which a share group lacks.
    let mut readers = scenario.workers.iter().filter(|workers| !workers.is_share());
    let reader = readers.find(|workers| workers.topics.iter().any(|topic| group.topics.contains(topic)));
    let current = group.backpressure.as_ref();
    let Some(watched) = current.map(|one| &one.group).or(reader.map(|workers| &workers.group)) else {
        return;
    };
    let lags = in_order(current.map(|one| one.lag), [None, Some(100), Some(300), Some(1_000)]);
    let show = |lag: &Option<u64>| lag.map_or("none".to_owned(), |lag| format!("above a lag of {lag}"));
    let watched = watched.clone();
    panel.add("backpressure", lags, show, move |scenario, lag| {
        let group = watched.clone();
        scenario.producers[index].backpressure = lag.map(|lag| Backpressure { group, lag });
    });
}

fn keys(panel: &mut Panel, current: &RecordKeys, index: usize) {
    let count = 1_000;
    let keys = vec![
        Keys::None,
        Keys::Uniform { count },
        Keys::Zipf { count, exponent: 1.0 },
        Keys::Hot { count, share: 0.5 },
    ];
    let show = |keys: &Keys| match keys {
        Keys::None => "none".to_owned(),
        Keys::Uniform { .. } => "uniform".to_owned(),
        Keys::Zipf { .. } => "zipf".to_owned(),
        Keys::Hot { .. } => "one is hot".to_owned(),
    };
    panel.add(
        "keys",
        (current.distribution.clone(), keys),
        show,
        move |scenario, distribution| {
            let keys = &mut scenario.producers[index].keys;
            let strategy = if distribution == Keys::None {
                KeyStrategy::Plain
            } else {
                keys.strategy
            };
            *keys = RecordKeys {
                strategy,
                ..distribution.into()
            };
        },
    );
    if current.distribution == Keys::None {
        return;
    }
    let (salts, values) = match current.strategy {
        KeyStrategy::Plain => (None, None),
        KeyStrategy::Salted(salts) => (Some(salts), None),
        KeyStrategy::Compound(values) => (None, Some(values)),
    };
    let mut strategy = |label, counts, unit: &str, of: fn(u32) -> KeyStrategy| {
        let show = |count: &Option<u32>| count.map_or("none".to_owned(), |count| format!("{count} {unit}"));
        panel.add(label, counts, show, move |scenario, count| {
            scenario.producers[index].keys.strategy = count.map_or(KeyStrategy::Plain, of);
        });
    };
    strategy(
        "salting",
        in_order(salts, [None, Some(10), Some(30)]),
        "salts",
        KeyStrategy::Salted,
    );
    strategy(
        "compound key",
        in_order(values, [None, Some(20), Some(200)]),
        "values",
        KeyStrategy::Compound,
    );
}

/// Applies `set` to a producer's config. Fails if the library's own settings cannot express the result.
fn reconfigure(config: &mut ProducerConfig, what: &str, set: impl FnOnce(&mut ProducerConfig)) -> Result<(), String> {
    let mut requested = config.clone();
    set(&mut requested);
    let Some(change) = libraries::change(config, &requested) else {
        let library = config.trial_client;
        let (title, name) = (title(library), library.name());
        return Err(format!(
            "{title} does not allow this {what} here; `trial explain {name}` lists its settings"
        ));
    };
    *config = change.config;
    Ok(())
}

fn producer_edit<T>(index: usize, what: &str, set: Setter<T>) -> impl Fn(&mut Scenario, T) -> Result<(), String> {
    move |scenario, value| {
        reconfigure(&mut scenario.producers[index].config, what, |requested| {
            set(requested, value)
        })
    }
}
