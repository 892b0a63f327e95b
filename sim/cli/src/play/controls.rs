//! The settings and faults that the page offers, as edits of a scenario.

use core::time::Duration;

use broker_core::config::{ConsumerConfig, Library, Limit, ProducerConfig};
use reports::record_counts::Count;
use reports::units::show_duration;
use serde::{Deserialize, Serialize};
use sim_scenario::faults::kill::Kill;
use sim_scenario::faults::partition::Partition;
use sim_scenario::faults::pause::Pause;
use sim_scenario::faults::{Fault, PlannedFault, Target, target};
use sim_scenario::scenario::{Autoscale, CommitMode, Scenario};
use sim_scenario::toml_file::libraries::with_defaults;

use super::panel::{Control, Panel, in_order};
use super::producers::{self, ExplicitSettings};

/// The maximum number of topics, or of clients of one kind, that get controls. The rest can only be edited in the text.
const MAX_PER_KIND: usize = 12;

#[derive(Clone, Serialize, Deserialize)]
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

impl Change {
    pub fn sets(&self, control: &Control) -> bool {
        matches!(self, Change::Set { owner, label, .. } if *owner == control.owner && *label == control.label)
    }

    /// Whether both changes set the same control.
    pub fn has_control_of(&self, other: &Change) -> bool {
        fn control(change: &Change) -> Option<(&str, &str)> {
            match change {
                Change::Set { owner, label, .. } => Some((owner, label)),
                _ => None,
            }
        }
        control(self).is_some() && control(self) == control(other)
    }
}

#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Action {
    Crash,
    Freeze,
    Cut,
}

pub(super) const NO_SUCH_SETTING: &str = "the scenario no longer has this setting";

/// Applies a change, and returns the affected control in its previous state. Does nothing if the control is missing or
/// already has the value.
pub(super) fn apply(
    scenario: &mut Scenario,
    change: &Change,
    stated: &ExplicitSettings,
) -> Result<Option<Control>, String> {
    match change {
        Change::Set { value, .. } => {
            let control = of(scenario, stated).into_iter().find(|control| change.sets(control));
            if let Some(control) = control.as_ref().filter(|control| control.value != *value) {
                let index = control.values.iter().position(|known| known == value);
                (control.edit)(scenario, index.ok_or(NO_SUCH_SETTING)?)?;
            }
            return Ok(control);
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
            scenario
                .faults
                .push(PlannedFault::once(time(*at), until, fault(*action, targets)?));
        }
        Change::RemoveFault { index } if *index < scenario.faults.len() => drop(scenario.faults.remove(*index)),
        Change::RemoveFault { .. } => return Err("the scenario no longer has this fault".to_owned()),
    }
    Ok(None)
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

pub(super) fn of(scenario: &Scenario, stated: &ExplicitSettings) -> Vec<Control> {
    let mut panel = Panel::default();
    type Fill<'a> = &'a dyn Fn(&mut Panel, &Scenario, usize);
    let kinds: [(&str, Vec<&String>, Fill<'_>); 4] = [
        (
            "producer",
            scenario.producers.iter().map(|one| &one.name).collect(),
            &|panel, scenario, index| producers::add(panel, scenario, index, stated),
        ),
        ("topic", scenario.topics.iter().map(|one| &one.name).collect(), &topic),
        (
            "workers",
            scenario.workers.iter().map(|one| &one.name).collect(),
            &workers,
        ),
        (
            "consumer",
            scenario.consumers.iter().map(|one| &one.name).collect(),
            &consumers,
        ),
    ];
    for (kind, names, fill) in kinds {
        for (index, name) in names.into_iter().enumerate().take(MAX_PER_KIND) {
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
            // Keep the default, in which the first three brokers (or all, if there are fewer) are controllers.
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
            // With Kafka's defaults, a trial would see no deletion: retention is checked every five minutes, and
            // removes only whole segments.
            if let Some(milliseconds) = retention.filter(|time| u128::from(*time) < scenario.duration.as_millis()) {
                config.segment_ms = config.segment_ms.min(milliseconds / 5);
                let cluster = &mut scenario.cluster.config;
                cluster.log_retention_check_interval_ms = cluster.log_retention_check_interval_ms.min(2_000);
                cluster.log_initial_task_delay_ms = cluster.log_initial_task_delay_ms.min(2_000);
            }
        },
    );
}

/// The default consumer config of `library`, with the `auto.offset.reset` of `config`.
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
    if !group.is_share() {
        autoscaler(panel, scenario, index);
    }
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

fn autoscaler(panel: &mut Panel, scenario: &Scenario, index: usize) {
    let current = scenario.workers[index].autoscale.as_ref();
    let thresholds = in_order(
        current.map(|autoscale| autoscale.lag_threshold),
        [None, Some(10), Some(100), Some(1_000)],
    );
    let show = |threshold: &Option<u64>| threshold.map_or("off".to_owned(), |lag| format!("one per lag of {lag}"));
    panel.add("autoscale", thresholds, show, move |scenario, threshold| {
        let workers = &mut scenario.workers[index];
        let Some(threshold) = threshold else {
            return workers.autoscale = None;
        };
        workers.autoscale.get_or_insert_with(Autoscale::blank).lag_threshold = threshold;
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
        let mut changed = scenario.clone();
        apply(
            &mut changed,
            &Change::Set { owner, label, value },
            &ExplicitSettings::default(),
        )?;
        let text = changed.write().concise();
        read("shop", &text).map_err(|refusal| format!("{refusal:?}"))
    }

    fn value_of(scenario: &Scenario, owner: &str, label: &str) -> String {
        let mut controls = of(scenario, &ExplicitSettings::default()).into_iter();
        controls
            .find(|control| control.owner == owner && control.label == label)
            .unwrap()
            .value
    }

    #[test]
    fn each_value_reads_back_from_the_text() {
        let shop = read("shop", SHOP).unwrap();
        let mut refused = Vec::new();
        for control in of(&shop, &ExplicitSettings::default()) {
            let (owner, label) = (&control.owner, &control.label);
            for value in control.values {
                match set(&shop, owner, label, &value) {
                    Ok(changed) => assert_eq!(value_of(&changed, owner, label), value, "{owner} {label}"),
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
            let changed = set(&placed, "topic orders", label, value).unwrap();
            assert_eq!(changed.topics[0].replicas[0], replicas);
        }
        let single = read("shop", "cluster.brokers = 1").unwrap();
        let grown = set(&single, "cluster", "brokers", "5").unwrap();
        assert_eq!(grown.cluster.combined_controllers, 3);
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
