//! Topic configs that change during a trial, by themselves or through the dynamic defaults of brokers.
//!
//! Brokers apply a change one by one, so until all have, a partition only promises what both configs do. The same holds
//! for as long as brokers have different defaults.

use broker_core::config::{BrokerConfig, Properties, TopicConfig};
use broker_core::sorted::SortedMap;
use broker_core::trace::{BrokerConfigured, TopicConfigured, TopicCreated};
use broker_core::types::{NodeId, TopicId, TopicName};

use super::{Change, Model, Promise, ReplicaSet, Scene};
use crate::kafka;
use crate::kafka::topic_key;

/// The configs in the committed metadata.
#[derive(Default)]
pub(crate) struct Configs {
    /// The dynamic configs of each broker, and under `None` the cluster default.
    brokers: SortedMap<Option<NodeId>, Properties>,
    topics: SortedMap<TopicId, Configured>,
    /// The new promises of topics whose configs some broker has yet to apply.
    changing: SortedMap<TopicId, Promise>,
}

struct Configured {
    name: TopicName,
    config: TopicConfig,
    overrides: Properties,
    min_isr_override: Option<Box<str>>,
}

impl Configured {
    /// Whether the topic has its own value for `key`. Scenarios and coordinators create topics without a list of
    /// overrides, so a value that differs from the brokers' file counts as one.
    fn overrides(&self, key: &str, file: &BrokerConfig) -> bool {
        let is_transaction_log = &*self.name.0 == TopicName::TRANSACTION_STATE;
        let is_share_log = &*self.name.0 == TopicName::SHARE_GROUP_STATE;
        let is_set_by_coordinator = match key {
            "cleanup.policy" | "compression.type" | "segment.bytes" => {
                is_transaction_log || is_share_log || &*self.name.0 == TopicName::CONSUMER_OFFSETS
            }
            "retention.ms" => is_share_log,
            "min.insync.replicas" => is_transaction_log || is_share_log,
            "unclean.leader.election.enable" => is_transaction_log,
            _ => false,
        };
        let mut inherited = self.config.clone();
        inherited.copy_setting(key, &file.topic_defaults());
        is_set_by_coordinator || inherited != self.config || self.overrides.iter().any(|(set, _)| set == key)
    }
}

impl Configs {
    /// The configs of a topic for the controller, followed by those of the brokers that have others.
    fn in_effect(&self, id: TopicId, file: &BrokerConfig) -> Vec<TopicConfig> {
        let topic = &self.topics[&id];
        let mut configs = Vec::new();
        for broker in [&None].into_iter().chain(self.brokers.keys()) {
            let mut config = topic.config.clone();
            // A broker's own value replaces the cluster default (KIP-226).
            let layers = [&None, broker].into_iter().filter_map(|owner| self.brokers.get(owner));
            for (key, value) in layers.flatten() {
                let key = topic_key(key);
                if !topic.overrides(key, file) {
                    let is_unlimited = key.starts_with("retention.") && value.starts_with('-');
                    config.parse_setting(key, if is_unlimited { "-1" } else { value });
                }
            }
            if !configs.contains(&config) {
                configs.push(config);
            }
        }
        configs
    }
}

impl Model {
    /// A new topic inherits the dynamic defaults.
    pub(super) fn configure_new_topic(&mut self, fact: &TopicCreated) {
        let topic = Configured {
            name: fact.name.clone(),
            config: (*fact.config).clone(),
            overrides: Vec::new(),
            min_isr_override: None,
        };
        self.configs.topics.insert(fact.topic, topic);
        if self.configs.brokers.values().any(|configs| !configs.is_empty()) {
            self.change_promise(fact.topic);
        }
    }

    pub(super) fn configure(&mut self, fact: &TopicConfigured) -> Change<'static> {
        let before = self
            .configs
            .topics
            .get(&fact.topic)
            .map(|_| self.configs.in_effect(fact.topic, &self.config));
        let Some(topic) = self.configs.topics.get_mut(&fact.topic) else {
            return Change::None;
        };
        let clears_elr = topic.min_isr_override != fact.min_isr_override
            || topic.config.min_insync_replicas != fact.config.min_insync_replicas;
        topic.config.clone_from(&fact.config);
        topic.overrides.clone_from(&fact.overrides);
        topic.min_isr_override.clone_from(&fact.min_isr_override);
        if clears_elr {
            self.clear_elr(|id| id == fact.topic);
        }
        if before != Some(self.configs.in_effect(fact.topic, &self.config)) {
            self.change_promise(fact.topic);
        }
        Change::None
    }

    pub(super) fn configure_broker(&mut self, fact: &BrokerConfigured) -> Change<'static> {
        let ids = self.configs.topics.keys();
        let before: Vec<_> = ids.map(|id| (*id, self.configs.in_effect(*id, &self.config))).collect();
        self.configs.brokers.insert(fact.broker, fact.configs.clone());
        if fact.clears_elr {
            self.clear_elr(|_| true);
        }
        for (id, before) in before {
            if before != self.configs.in_effect(id, &self.config) {
                self.change_promise(id);
            }
        }
        Change::None
    }

    fn clear_elr(&mut self, of: impl Fn(TopicId) -> bool) {
        let partitions = self.partitions.iter_mut().filter(|partition| of(partition.id.topic));
        for state in partitions.filter_map(|partition| partition.state.as_mut()) {
            (state.elr, state.last_known_leader) = (ReplicaSet::default(), None);
        }
    }

    fn change_promise(&mut self, id: TopicId) {
        let configs = self.configs.in_effect(id, &self.config);
        let promise_of = |config| match self.offsets_topic == Some(id) {
            true => Promise::least_under(config, &self.config),
            false => Promise::of(config, &self.config),
        };
        let others = configs[1..].iter().map(promise_of);
        let mut new = others.fold(promise_of(&configs[0]), |all, other| all.during_change_to(&other));
        new.may_elect_unclean = configs[0].unclean_leader_election_enable;
        for partition in self.partitions.iter_mut().filter(|partition| partition.id.topic == id) {
            partition.promise = partition.promise.during_change_to(&new);
            // The controller elects by the new config at once.
            if !partition.unclean_pending {
                partition.promise.may_elect_unclean = new.may_elect_unclean;
            }
            if kafka::compacts(new.cleanup_policy) {
                partition.ledger.keys.get_or_insert_default();
            }
        }
        if let Some(index) = self.ids.get(&id) {
            self.topics[*index].promise = new.clone();
        }
        self.configs.changing.insert(id, new);
    }

    /// Holds partitions to their new configs once every running broker has them.
    pub fn adopt_configs(&mut self, scene: &Scene<'_>) {
        let lags = |broker| scene.nodes.is_up(broker) && !self.wire.applied.is_current(scene, broker);
        if self.configs.changing.is_empty() || self.brokers.keys().copied().any(lags) {
            return;
        }
        for partition in self.partitions.iter_mut() {
            if let Some(new) = self.configs.changing.get(&partition.id.topic) {
                partition.promise = partition.promise.after_change_to(new, scene.at.time);
                partition.promise.may_elect_unclean &= new.may_elect_unclean || partition.unclean_pending;
            }
        }
        self.configs.changing.clear();
    }
}
