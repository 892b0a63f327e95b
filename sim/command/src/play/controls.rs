//! The settings and faults that the page offers, as edits of a scenario.

use core::time::Duration;

use broker_core::config::{AcksSetting, ConsumerConfig, Library, Limit, ProducerConfig};
use reports::account::Count;
use serde::{Deserialize, Serialize};
use sim_history::units::show_duration;
use sim_scenario::faults::kill::Kill;
use sim_scenario::faults::partition::Partition;
use sim_scenario::faults::pause::Pause;
use sim_scenario::faults::{Fault, PlannedFault, Target, target};
use sim_scenario::scenario::{CommitMode, KeyStrategy, Keys, RecordKeys, Scenario};
use sim_scenario::toml_file::libraries::{self, title, with_defaults};

/// Further topics and clients are changed in the text.
const MOST_OF_A_KIND: usize = 12;

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case", tag = "kind")]
pub(super) enum Change {
    Set {
        owner: String,
        label: String,
        value: String,
    },
    /// `targets` has one node, or the two ends of a link. Times are in seconds.
    AddFault {
        action: Action,
        targets: Vec<String>,
        at: f64,
        seconds: Option<f64>,
    },
    RemoveFault {
        index: usize,
    },
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Action {
    Crash,
    Freeze,
    Cut,
}

/// It is given the index of one of the `values`.
type Edit = Box<dyn Fn(&mut Scenario, usize) -> Result<(), String>>;
type Setter<T> = fn(&mut ProducerConfig, T);

#[derive(Serialize)]
pub(super) struct Control {
    owner: String,
    label: String,
    value: String,
    values: Vec<String>,
    #[serde(skip)]
    edit: Edit,
}

pub(super) fn changed(scenario: &Scenario, change: &Change) -> Result<Scenario, String> {
    let mut changed = Scenario {
        failure: None,
        ..scenario.clone()
    };
    match change {
        Change::Set { owner, label, value } => {
            let controls = of(scenario);
            let control = controls
                .iter()
                .find(|control| control.owner == *owner && control.label == *label);
            let index = control.and_then(|control| control.values.iter().position(|known| known == value));
            let (control, index) = control.zip(index).ok_or("the scenario no longer has this setting")?;
            (control.edit)(&mut changed, index)?;
        }
        Change::AddFault {
            action,
            targets,
            at,
            seconds,
        } => {
            let time = |seconds: f64| Duration::from_millis((seconds * 1e3).round() as u64);
            if time(*at) >= scenario.duration {
                let end = show_duration(scenario.duration);
                return Err(format!(
                    "faults begin before {end}, when the load ends; move the cursor back"
                ));
            }
            let until = seconds
                .map(|seconds| time(at + seconds))
                .filter(|end| *end < scenario.duration);
            changed
                .faults
                .push(PlannedFault::once(time(*at), until, fault(*action, targets)?));
        }
        Change::RemoveFault { index } if *index < scenario.faults.len() => drop(changed.faults.remove(*index)),
        Change::RemoveFault { .. } => return Err("the scenario no longer has this fault".to_owned()),
    }
    Ok(changed)
}

fn fault(action: Action, targets: &[String]) -> Result<Fault, String> {
    let targets: Option<Vec<Target>> = targets.iter().map(|text| target::parse(text)).collect();
    Ok(match (action, &targets.unwrap_or_default()[..]) {
        (Action::Crash, [node]) => Kill(node.clone()).into(),
        (Action::Freeze, [node]) => Pause(node.clone()).into(),
        (Action::Cut, [node]) => Partition(vec![vec![node.clone()]]).into(),
        (Action::Cut, [one, other]) => Partition(vec![vec![one.clone()], vec![other.clone()]]).into(),
        _ => return Err("a fault needs a node, or the two ends of a link".to_owned()),
    })
}

/// The controls so far, and the owner of those that are added next.
#[derive(Default)]
struct Panel {
    owner: String,
    controls: Vec<Control>,
}

impl Panel {
    /// `current` is offered too, if `values` lacks it.
    fn try_add<T: Clone + PartialEq + 'static>(
        &mut self,
        label: &str,
        (current, mut values): (T, Vec<T>),
        show: impl Fn(&T) -> String,
        edit: impl Fn(&mut Scenario, T) -> Result<(), String> + 'static,
    ) {
        let value = show(&current);
        match values.iter_mut().find(|other| show(other) == value) {
            Some(alike) => *alike = current,
            None => values.insert(0, current),
        }
        self.controls.push(Control {
            owner: self.owner.clone(),
            label: label.to_owned(),
            value,
            values: values.iter().map(show).collect(),
            edit: Box::new(move |scenario, index| edit(scenario, values[index].clone())),
        });
    }

    fn add<T: Clone + PartialEq + 'static>(
        &mut self,
        label: &str,
        values: (T, Vec<T>),
        show: impl Fn(&T) -> String,
        edit: impl Fn(&mut Scenario, T) + 'static,
    ) {
        self.try_add(label, values, show, move |scenario, value| {
            edit(scenario, value);
            Ok(())
        });
    }

    fn number(
        &mut self,
        label: &str,
        current: u32,
        usual: impl IntoIterator<Item = u32>,
        edit: impl Fn(&mut Scenario, u32) + 'static,
    ) {
        let mut values = Vec::from_iter(usual.into_iter().chain([current]));
        values.sort_unstable();
        values.dedup();
        self.add(label, (current, values), u32::to_string, edit);
    }

    fn processing(&mut self, current: Duration, edit: impl Fn(&mut Scenario, Duration) + 'static) {
        let mut times = Vec::from([0, 1, 2, 5, 10, 20, 50, 100, 500].map(Duration::from_millis));
        times.push(current);
        times.sort_unstable();
        times.dedup();
        self.add("time per record", (current, times), |time| show_duration(*time), edit);
    }

    /// Another library brings its own defaults, and the page lists the settings that this drops.
    fn library(&mut self, current: Library, edit: impl Fn(&mut Scenario, Library) + 'static) {
        let show = |library: &Library| title(*library).to_owned();
        self.add("library", (current, Library::ALL.to_vec()), show, edit);
    }
}

pub(super) fn of(scenario: &Scenario) -> Vec<Control> {
    let mut panel = Panel::default();
    type Fill = fn(&mut Panel, &Scenario, usize);
    let kinds: [(&str, Vec<&String>, Fill); 4] = [
        (
            "producer",
            scenario.producers.iter().map(|one| &one.name).collect(),
            producers,
        ),
        ("topic", scenario.topics.iter().map(|one| &one.name).collect(), topic),
        (
            "workers",
            scenario.workers.iter().map(|one| &one.name).collect(),
            workers,
        ),
        (
            "consumer",
            scenario.consumers.iter().map(|one| &one.name).collect(),
            consumers,
        ),
    ];
    for (kind, names, fill) in kinds {
        for (index, name) in names.into_iter().enumerate().take(MOST_OF_A_KIND) {
            panel.owner = format!("{kind} {name}");
            fill(&mut panel, scenario, index);
        }
    }
    "cluster".clone_into(&mut panel.owner);
    panel.number(
        "brokers",
        scenario.cluster.brokers,
        [1, 2, 3, 4, 5, 6, 9, 12, 20],
        |scenario, brokers| {
            let cluster = &mut scenario.cluster;
            // By default, the first three brokers are controllers, or all of fewer.
            if cluster.combined_controllers == cluster.brokers.min(3) {
                cluster.combined_controllers = 3;
            }
            cluster.brokers = brokers;
            cluster.combined_controllers = cluster.combined_controllers.min(brokers);
        },
    );
    "forbid".clone_into(&mut panel.owner);
    for count in [
        Count::Lost,
        Count::Duplicated,
        Count::Skipped,
        Count::Repeated,
        Count::Failed,
    ] {
        let is_forbidden = scenario.forbid.iter().any(|name| name == count.key());
        panel.add(
            count.name(),
            (is_forbidden, vec![false, true]),
            bool::to_string,
            move |scenario, is_forbidden| {
                scenario.counts_at_most.remove(&count);
                scenario.forbid.retain(|name| name != count.key());
                scenario.forbid.extend(is_forbidden.then(|| count.key().to_owned()));
            },
        );
    }
    panel.controls
}

fn topic(panel: &mut Panel, scenario: &Scenario, index: usize) {
    let topic = &scenario.topics[index];
    panel.number(
        "partitions",
        topic.partitions,
        [1, 2, 3, 4, 6, 12, 24],
        move |scenario, partitions| {
            scenario.topics[index].partitions = partitions;
            scenario.topics[index].replicas.truncate(partitions as usize);
        },
    );
    let factor = u32::from(topic.replication_factor);
    panel.number(
        "replicas",
        factor,
        1..=scenario.cluster.brokers.min(5),
        move |scenario, factor| {
            scenario.topics[index].replication_factor = factor as u16;
            for brokers in &mut scenario.topics[index].replicas {
                brokers.truncate(factor as usize);
            }
        },
    );
    panel.number(
        "min.insync.replicas",
        topic.config.min_insync_replicas,
        1..=factor,
        move |scenario, minimum| {
            scenario.topics[index].config.min_insync_replicas = minimum;
        },
    );
    let retentions = [10, 20, 60, 3_600, 7 * 86_400].map(|seconds| Some(seconds * 1_000));
    let show = |retention: &Option<u64>| match retention {
        Some(milliseconds) => show_duration(Duration::from_millis(*milliseconds)),
        None => "unlimited".to_owned(),
    };
    panel.add(
        "retention",
        (topic.config.retention_ms.get(), retentions.into()),
        show,
        move |scenario, retention| {
            let config = &mut scenario.topics[index].config;
            config.retention_ms = retention.map_or(Limit::NONE, Limit::at);
            // By default, Kafka would delete nothing within a trial: it checks every five minutes, and only whole segments.
            if let Some(milliseconds) = retention.filter(|time| u128::from(*time) < scenario.duration.as_millis()) {
                config.segment_ms = config.segment_ms.min(milliseconds / 5);
                let cluster = &mut scenario.cluster.config;
                cluster.log_retention_check_interval_ms = cluster.log_retention_check_interval_ms.min(2_000);
                cluster.log_initial_task_delay_ms = cluster.log_initial_task_delay_ms.min(2_000);
            }
        },
    );
}

fn producers(panel: &mut Panel, scenario: &Scenario, index: usize) {
    let group = &scenario.producers[index];
    let config = &group.config;
    panel.library(config.trial_client, move |scenario, library| {
        let of_java = ProducerConfig::of(scenario.cluster.config.version);
        let config = &mut scenario.producers[index].config;
        let (usual, mut defaults) = (
            with_defaults(&of_java, config.trial_client),
            with_defaults(&of_java, library),
        );
        // What the user chose stays, if the other library allows it.
        if config.acks != usual.acks {
            let _ = reconfigure(&mut defaults, "acks", set_acks, config.acks);
        }
        if config.enable_idempotence != usual.enable_idempotence {
            let _ = reconfigure(&mut defaults, "idempotence", set_idempotence, config.enable_idempotence);
        }
        if config.retries != usual.retries {
            let _ = reconfigure(&mut defaults, "retries", set_retries, config.retries);
        }
        if let Some(id) = config.transactional_id.take() {
            make_idempotent(&mut defaults);
            defaults.transactional_id = Some(id);
            // librdkafka refuses a send that could outlast its transaction.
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
        (group.keys.distribution.clone(), keys),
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
    if group.keys.distribution != Keys::None {
        let strategies = vec![
            KeyStrategy::Plain,
            KeyStrategy::Salted(10),
            KeyStrategy::Salted(30),
            KeyStrategy::Compound(200),
        ];
        let show = |strategy: &KeyStrategy| match strategy {
            KeyStrategy::Plain => "none".to_owned(),
            KeyStrategy::Salted(salts) => format!("{salts} salts"),
            KeyStrategy::Compound(values) => format!("a field with {values} values"),
        };
        panel.add(
            "salting",
            (group.keys.strategy, strategies),
            show,
            move |scenario, strategy| {
                scenario.producers[index].keys.strategy = strategy;
            },
        );
    }
}

fn set_acks(config: &mut ProducerConfig, acks: AcksSetting) {
    config.acks = acks;
    config.enable_idempotence &= acks == AcksSetting::All;
}

fn set_retries(config: &mut ProducerConfig, retries: u32) {
    config.retries = retries;
    config.enable_idempotence &= retries > 0;
}

fn set_idempotence(config: &mut ProducerConfig, is_on: bool) {
    config.enable_idempotence = false;
    if is_on {
        make_idempotent(config);
    }
}

fn make_idempotent(config: &mut ProducerConfig) {
    // sarama allows an idempotent producer only one request in flight.
    let most = if config.trial_client == Library::Sarama { 1 } else { 5 };
    config.enable_idempotence = true;
    config.acks = AcksSetting::All;
    config.max_in_flight_requests_per_connection = config.max_in_flight_requests_per_connection.min(most);
    if config.retries == 0 {
        config.retries = ProducerConfig::default().retries;
    }
}

/// Changes a producer only as its library's settings can.
fn reconfigure<T>(config: &mut ProducerConfig, what: &str, set: Setter<T>, value: T) -> Result<(), String> {
    let mut wanted = config.clone();
    set(&mut wanted, value);
    let Some(change) = libraries::change(config, &wanted) else {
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
    move |scenario, value| reconfigure(&mut scenario.producers[index].config, what, set, value)
}

/// Another library's consumer, which starts where this one does.
fn with_library(config: &ConsumerConfig, library: Library) -> ConsumerConfig {
    let mut defaults = with_defaults(&ConsumerConfig::default(), library);
    defaults.auto_offset_reset = config.auto_offset_reset;
    defaults
}

fn workers(panel: &mut Panel, scenario: &Scenario, index: usize) {
    let group = &scenario.workers[index];
    panel.number(
        "count",
        group.count,
        [1, 2, 3, 4, 6, 8, 12, 24],
        move |scenario, count| {
            scenario.workers[index].count = count;
        },
    );
    panel.processing(group.processing, move |scenario, time| {
        scenario.workers[index].processing = time
    });
    if group.is_share() || group.commit == CommitMode::Transaction {
        return;
    }
    let modes = vec![
        CommitMode::Before,
        CommitMode::After,
        CommitMode::Async,
        CommitMode::Auto,
    ];
    let show = |mode: &CommitMode| {
        match mode {
            CommitMode::Before => "before processing",
            CommitMode::After => "after processing",
            CommitMode::Async => "after, without waiting",
            CommitMode::Auto => "automatically",
            CommitMode::AsyncPool { .. } => "while a pool processes",
            CommitMode::None => "never",
            CommitMode::Transaction => "in a transaction",
        }
        .to_owned()
    };
    panel.add("commit", (group.commit, modes), show, move |scenario, mode| {
        scenario.workers[index].commit = mode;
    });
    panel.library(group.consumer.trial_client, move |scenario, library| {
        let workers = &mut scenario.workers[index];
        workers.consumer = with_library(&workers.consumer, library);
        workers.producer = with_defaults(&ProducerConfig::of(scenario.cluster.config.version), library);
    });
}

fn consumers(panel: &mut Panel, scenario: &Scenario, index: usize) {
    let current = scenario.consumers[index].processing;
    panel.processing(current, move |scenario, time| {
        scenario.consumers[index].processing = time
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::play::text::read;

    const SHOP: &str = "duration = '30s'
        topics = [{ name = 'orders', partitions = 3 }]
        producers = [{ name = 'shop', topic = 'orders', rate = 20, keys = { distribution = 'uniform', count = 50 } }]
        consumers = [{ name = 'audit', topic = 'orders' }]
        workers = [{ name = 'billing', topics = ['orders'] }]";

    fn set(scenario: &Scenario, owner: &str, label: &str, value: &str) -> Result<Scenario, String> {
        let [owner, label, value] = [owner, label, value].map(String::from);
        let text = changed(scenario, &Change::Set { owner, label, value })?
            .write()
            .concise();
        read("shop", &text).map_err(|refusal| format!("{refusal:?}"))
    }

    fn value_of(scenario: &Scenario, owner: &str, label: &str) -> String {
        let mut controls = of(scenario).into_iter();
        controls
            .find(|control| control.owner == owner && control.label == label)
            .unwrap()
            .value
    }

    #[test]
    fn each_value_reads_back_from_the_text() {
        let shop = read("shop", SHOP).unwrap();
        let mut refused = Vec::new();
        for Control {
            owner, label, values, ..
        } in of(&shop)
        {
            for value in values {
                match set(&shop, &owner, &label, &value) {
                    Ok(changed) => assert_eq!(value_of(&changed, &owner, &label), value, "{owner} {label}"),
                    Err(error) => refused.push((format!("{owner} {label} {value}"), error)),
                }
            }
        }
        let names = Vec::from_iter(refused.iter().map(|(name, _)| name));
        assert_eq!(names, ["cluster brokers 1", "cluster brokers 2"], "{refused:#?}");
    }

    #[test]
    fn a_library_takes_a_setting_in_its_own_names_or_refuses_it() {
        let shop = read("shop", SHOP).unwrap();
        let sarama = set(&shop, "producer shop", "library", "sarama").unwrap();
        assert_eq!(value_of(&sarama, "producer shop", "acks"), "1");
        let safe = set(&sarama, "producer shop", "idempotence", "true").unwrap();
        assert!(safe.write().concise().contains("Producer.Idempotent"));
        let kafka_go = set(&shop, "producer shop", "library", "kafka-go").unwrap();
        let refusal = set(&kafka_go, "producer shop", "idempotence", "true").unwrap_err();
        assert!(refusal.starts_with("kafka-go does not allow"), "{refusal}");
    }

    #[test]
    fn a_change_keeps_the_users_other_choices() {
        let placed = read("shop", &SHOP.replace("partitions = 3", "replicas = [[1, 2]]")).unwrap();
        for (label, value, replicas) in [
            ("partitions", "2", &[1, 2][..]),
            ("replicas", "1", &[1]),
            ("replicas", "3", &[1, 2]),
        ] {
            assert_eq!(
                set(&placed, "topic orders", label, value).unwrap().topics[0].replicas[0],
                replicas
            );
        }
        let single = read("shop", "cluster.brokers = 1").unwrap();
        assert_eq!(
            set(&single, "cluster", "brokers", "5")
                .unwrap()
                .cluster
                .combined_controllers,
            3
        );
        let transactional = SHOP.replace(
            "rate = 20",
            "rate = 20, transactions = {}, config = { 'transactional.id' = 't' }",
        );
        let switched = set(
            &read("shop", &transactional).unwrap(),
            "producer shop",
            "library",
            "librdkafka",
        );
        assert!(switched.unwrap().producers[0].config.transactional_id.is_some());
        let hasty = set(&placed, "producer shop", "acks", "1").unwrap();
        let librdkafka = set(&hasty, "producer shop", "library", "librdkafka").unwrap();
        assert_eq!(value_of(&librdkafka, "producer shop", "acks"), "1");
    }
}
