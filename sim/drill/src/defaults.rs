//! Cures a weakness that a topic inherits by changing the brokers' default, so that new topics do not have it either.

use broker_core::config::{BrokerConfig, Limit, ProducerConfig, TopicConfig};
use sim_import::patch::REPLICAS;
use sim_scenario::scenario::described::Provenance;
use sim_scenario::scenario::{Scenario, Topic};

use crate::cure::{Cure, Step};
use crate::layout::{OFFSETS, Replicated, TRANSACTIONS, internal_topic, replicated};
use crate::operation::{Operation, Setting};
use crate::origins::{self, MIN_ISR, Owner, default_key};
use crate::{live, load, placement};

/// The topic that a drill creates to test the brokers' defaults.
pub(crate) const NEW_TOPIC: &str = "drill-new-topic";

/// Whether a topic inherits a value from the brokers' default, and so changes with it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Inheritance {
    Certain,
    /// The value equals the default, but `kafka-topics` does not show whether it is inherited or set on the topic.
    Possible,
    None,
}

/// Extends a cure to change each default that its topic inherits. Changes that the topic itself still needs are kept.
pub(crate) fn extend(scenario: &Scenario, mut cure: Cure) -> Cure {
    let mut defaults = Vec::new();
    let mut has_made_up_topic = false;
    let is_moved = |step: &Step| matches!(step.operation, Operation::Reassign { .. });
    let moves = cure.steps.iter().any(is_moved);
    cure.steps.retain(|step| {
        let Some(partitions) = step.operation.topic().and_then(|topic| replicated(scenario, topic)) else {
            return true;
        };
        let topic = partitions.topic;
        let is_made_up = origins::is_made_up(scenario, topic);
        has_made_up_topic |= is_made_up;
        match &step.operation {
            Operation::Reassign { factor, .. } if *factor > partitions.factor => {
                let how = origins::how(scenario, Owner::Topic(topic), REPLICAS);
                let has_default = matches!(how, Some(Provenance::Inherited | Provenance::Assumed))
                    && origins::shows_brokers(scenario);
                if is_made_up || has_default && !topic.starts_with("__") {
                    defaults.extend(change(scenario, topic, REPLICAS, &factor.to_string()));
                }
                true
            }
            Operation::AlterTopic { settings, .. } => {
                // Before a reassignment, the runbook lowers a `min.insync.replicas` that exceeds the replica count.
                // That topic override would hide a new default, so the step that sets the topic's value is still
                // needed.
                let mut is_needed = moves && partitions.min_isr > partitions.factor;
                for Setting { name, to, .. } in settings {
                    let inheritance = inheritance(scenario, topic, name);
                    let is_safe = name != MIN_ISR || spares_others(scenario, topic, to);
                    if inheritance != Inheritance::None && is_safe {
                        defaults.extend(change(scenario, topic, name, to));
                    }
                    is_needed |= inheritance != Inheritance::Certain || !is_safe && !is_made_up;
                }
                is_needed || topic == TRANSACTIONS
            }
            _ => true,
        }
    });
    if defaults.is_empty() {
        return cure;
    }
    let assignments = defaults
        .iter()
        .map(|setting| format!("{}={}", setting.name, setting.to));
    let assignments = Vec::from_iter(assignments).join(" and ");
    cure.cause.cure = cure
        .cause
        .cure
        .map(|of_topic| match cure.steps.is_empty() || has_made_up_topic {
            true => format!("{assignments} on the brokers"),
            false => format!("{of_topic}; the brokers' default becomes {assignments}"),
        });
    cure.steps.extend(defaults.into_iter().map(step));
    cure
}

/// The change to the broker default behind a topic's setting, or `None` if the default needs none.
fn change(scenario: &Scenario, topic: &str, setting: &str, value: &str) -> Option<Setting> {
    let key = default_key(topic, setting)?;
    let config = &scenario.cluster.config;
    let present = match (topic, setting) {
        (TRANSACTIONS, REPLICAS) => config.transaction_state_log_replication_factor.to_string(),
        (TRANSACTIONS, _) => config.transaction_state_log_min_isr.to_string(),
        (_, REPLICAS) => config.default_replication_factor.to_string(),
        _ => value_of(&inherited(scenario), setting)?,
    };
    let is_sound = setting == REPLICAS && present.parse::<u32>().ok() >= value.parse().ok();
    (present != value && !is_sound).then(|| Setting::new(key, present, value))
}

fn inherited(scenario: &Scenario) -> TopicConfig {
    Topic::blank(&scenario.cluster).config
}

fn value_of(config: &TopicConfig, setting: &str) -> Option<String> {
    live::values(config).get(setting).map(toml::Value::to_string)
}

/// The name and config of each topic that inherits the brokers' defaults for the settings that it does not set.
fn configs(scenario: &Scenario) -> impl Iterator<Item = (&str, &TopicConfig)> {
    let offsets = scenario.internal_topics.iter().filter(|topic| topic.name == OFFSETS);
    let declared = scenario.topics.iter().map(|topic| (topic.name.as_str(), &topic.config));
    declared.chain(offsets.map(|topic| (topic.name.as_str(), &topic.config)))
}

fn inheritance(scenario: &Scenario, topic: &str, setting: &str) -> Inheritance {
    if origins::is_made_up(scenario, topic) && default_key(topic, setting).is_some() {
        return Inheritance::Certain;
    }
    let default = value_of(&inherited(scenario), setting);
    let has_default = configs(scenario).any(|(name, config)| name == topic && value_of(config, setting) == default);
    if !has_default || !origins::shows_brokers(scenario) || default_key(topic, setting).is_none() {
        return Inheritance::None;
    }
    match origins::how(scenario, Owner::Topic(topic), setting) {
        Some(Provenance::Inherited | Provenance::Assumed) => Inheritance::Certain,
        _ if default != value_of(&TopicConfig::default(), setting) => Inheritance::Possible,
        _ => Inheritance::None,
    }
}

/// Whether all other topics that may inherit `min.insync.replicas` can still lose a replica after the default is
/// raised. Topics that cannot lose one now are ignored.
fn spares_others(scenario: &Scenario, topic: &str, value: &str) -> bool {
    let (default, new_default) = (
        scenario.cluster.config.min_insync_replicas,
        value.parse().unwrap_or(u32::MAX),
    );
    let others = scenario
        .topics
        .iter()
        .map(Replicated::of)
        .chain([Replicated::internal(scenario, OFFSETS)]);
    let mut inheriting = others.filter(|other| other.topic != topic && other.min_isr == default);
    topic == TRANSACTIONS || inheriting.all(|other| other.factor > new_default || !other.tolerates(1))
}

fn step(setting: Setting) -> Step {
    let Setting { name, to, .. } = setting.clone();
    let settings = vec![setting];
    Step::new(Operation::ConfigureNodes { settings }, move |scenario| {
        let keys = [
            MIN_ISR,
            "unclean.leader.election.enable",
            "retention.ms",
            "retention.bytes",
            "segment.bytes",
        ];
        if let Some(key) = keys.into_iter().find(|key| default_key(NEW_TOPIC, key) == Some(&name)) {
            let heirs =
                configs(scenario).filter(|(topic, _)| inheritance(scenario, topic, key) == Inheritance::Certain);
            for alteration in Vec::from_iter(heirs.map(|(topic, _)| Step::alter_topic(topic, &[(key, &to)]))) {
                alteration.apply(scenario);
            }
        }
        set(&mut scenario.cluster.config, &name, &to);
    })
}

fn set(config: &mut BrokerConfig, name: &str, value: &str) {
    let number = value.parse::<u64>().ok();
    let (count, limit) = (number.unwrap_or(0), number.map_or(Limit::NONE, Limit::at));
    match name {
        "default.replication.factor" => config.default_replication_factor = count as u16,
        "transaction.state.log.replication.factor" => config.transaction_state_log_replication_factor = count as u16,
        "transaction.state.log.min.isr" => config.transaction_state_log_min_isr = count as u32,
        MIN_ISR => config.min_insync_replicas = count as u32,
        "unclean.leader.election.enable" => config.unclean_leader_election_enable = value == "true",
        "log.retention.ms" => config.log_retention_ms = Some(limit),
        "log.retention.bytes" => config.log_retention_bytes = limit,
        "log.segment.bytes" => config.log_segment_bytes = count,
        _ => unreachable!("{name} is no default of topics"),
    }
}

/// Whether a topic created with the brokers' defaults accepts writes while a broker is down.
pub(crate) fn are_sound(config: &BrokerConfig) -> bool {
    u32::from(config.default_replication_factor) > config.min_insync_replicas
}

/// Adds to `base` a topic with the brokers' defaults, led by `leader`. `None` unless those defaults were imported and
/// are weak. If the transaction log does not exist yet and would be weak, the topic is written transactionally.
pub(crate) fn with_new_topic(base: &Scenario, leader: u32) -> Option<Scenario> {
    let cluster = &base.cluster;
    let log = Replicated::internal(base, TRANSACTIONS);
    let has_weak_log = log.partitions.is_empty() && log.factor <= cluster.brokers && !log.tolerates(1);
    let factor = u32::from(cluster.config.default_replication_factor);
    let is_imported = !base.described.origins.is_empty() && origins::shows_brokers(base);
    if !is_imported || cluster.brokers < factor.max(3) || are_sound(&cluster.config) && !has_weak_log {
        return None;
    }
    let mut scenario = base.clone();
    // Cap the session timeout: a slow failover would be blamed instead of the defaults, and it has its own cure.
    let (config, usual) = (&mut scenario.cluster.config, BrokerConfig::default());
    if config.broker_session_timeout_ms > usual.broker_session_timeout_ms {
        config.broker_session_timeout_ms = usual.broker_session_timeout_ms;
        config.broker_heartbeat_interval_ms = usual.broker_heartbeat_interval_ms;
    }
    let assign = |topic, factor| placement::fit(base, topic, &[vec![leader]], factor);
    scenario.topics.push(Topic {
        name: NEW_TOPIC.to_owned(),
        partitions: 1,
        replication_factor: factor as u16,
        replicas: assign(NEW_TOPIC, factor),
        ..Topic::blank(cluster)
    });
    origins::set_made_up(&mut scenario, NEW_TOPIC);
    let mut config = ProducerConfig::of(cluster.config.version);
    if has_weak_log {
        scenario.cluster.config.transaction_state_log_num_partitions = 1;
        internal_topic(&mut scenario, TRANSACTIONS).replicas = assign(TRANSACTIONS, log.factor);
        origins::set_made_up(&mut scenario, TRANSACTIONS);
        config.transactional_id = Some(NEW_TOPIC.to_owned());
    }
    let producers = load::add_producer(&mut scenario, NEW_TOPIC.to_owned(), NEW_TOPIC, config);
    producers.transactions = has_weak_log.then(Default::default);
    Some(scenario)
}

/// Whether an operation changes the replication defaults of new topics.
pub(crate) fn is_change(operation: &Operation) -> bool {
    let topics = [NEW_TOPIC, TRANSACTIONS].into_iter();
    let keys = Vec::from_iter(topics.flat_map(|topic| [REPLICAS, MIN_ISR].map(|setting| default_key(topic, setting))));
    matches!(operation, Operation::ConfigureNodes { settings } if settings.iter().any(|setting| keys.contains(&Some(&setting.name))))
}
