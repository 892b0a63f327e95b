//! Topic configs that change during a trial, directly or through the brokers' dynamic defaults.
//!
//! Brokers apply a change one by one, so until all have, a partition guarantees only what both configs guarantee. This
//! also applies for as long as brokers have different defaults.

use broker_core::config::{BrokerConfig, Properties, TopicConfig};
use broker_core::sorted::SortedMap;
use broker_core::trace::{BrokerConfigured, TopicConfigured, TopicCreated};
use broker_core::types::{NodeId, TopicId, TopicName};

use super::{Change, Context, Model, ReplicaSet, TopicGuarantee};
use crate::kafka;
use crate::kafka::topic_key;

/// The configs in the committed metadata.
#[derive(Default)]
pub(crate) struct Configs {
    /// The dynamic configs of each broker, and under `None` the cluster default.
    brokers: SortedMap<Option<NodeId>, Properties>,
    topics: SortedMap<TopicId, Configured>,
    /// The new guarantees of topics whose config change some broker has yet to apply.
    changing: SortedMap<TopicId, TopicGuarantee>,
}

struct Configured {
    name: TopicName,
    config: TopicConfig,
    overrides: Properties,
    min_isr_override: Option<Box<str>>,
}

impl Configured {
    /// Whether the topic overrides `key`. Scenarios and coordinators create topics without a list of overrides, so any
    /// value that differs from the brokers' static config counts as one.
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
    /// A topic's effective config on the controller, followed by any different ones on brokers.
    fn in_effect(&self, id: TopicId, file: &BrokerConfig) -> Vec<TopicConfig> {
        let topic = &self.topics[&id];
        let mut configs = Vec::new();
        for broker in [&None].into_iter().chain(self.brokers.keys()) {
            let mut config = topic.config.clone();
            // A per-broker value overrides the cluster default (KIP-226).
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
    /// Applies the brokers' dynamic defaults to a new topic.
    pub(super) fn configure_new_topic(&mut self, event: &TopicCreated) {
        let topic = Configured {
            name: event.name.clone(),
            config: (*event.config).clone(),
            overrides: Vec::new(),
            min_isr_override: None,
        };
        self.configs.topics.insert(event.topic, topic);
        if self.configs.brokers.values().any(|configs| !configs.is_empty()) {
            self.change_guarantee(event.topic);
        }
    }

    pub(super) fn configure(&mut self, event: &TopicConfigured) -> Change<'static> {
        let before = self
            .configs
            .topics
            .get(&event.topic)
            .map(|_| self.configs.in_effect(event.topic, &self.config));
        let Some(topic) = self.configs.topics.get_mut(&event.topic) else {
            return Change::None;
        };
        let clears_elr = topic.min_isr_override != event.min_isr_override
            || topic.config.min_insync_replicas != event.config.min_insync_replicas;
        topic.config.clone_from(&event.config);
        topic.overrides.clone_from(&event.overrides);
        topic.min_isr_override.clone_from(&event.min_isr_override);
        if clears_elr {
            self.clear_elr(|id| id == event.topic);
        }
        if before != Some(self.configs.in_effect(event.topic, &self.config)) {
            self.change_guarantee(event.topic);
        }
        Change::None
    }

    pub(super) fn configure_broker(&mut self, event: &BrokerConfigured) -> Change<'static> {
        let ids = self.configs.topics.keys();
        let before: Vec<_> = ids.map(|id| (*id, self.configs.in_effect(*id, &self.config))).collect();
        self.configs.brokers.insert(event.broker, event.configs.clone());
        if event.clears_elr {
            self.clear_elr(|_| true);
        }
        for (id, before) in before {
            if before != self.configs.in_effect(id, &self.config) {
                self.change_guarantee(id);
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

    fn change_guarantee(&mut self, id: TopicId) {
        let configs = self.configs.in_effect(id, &self.config);
        let guarantee_of = |config| match self.offsets_topic == Some(id) {
            true => TopicGuarantee::weakest_under(config, &self.config),
            false => TopicGuarantee::of(config, &self.config),
        };
        let others = configs[1..].iter().map(guarantee_of);
        let mut new = others.fold(guarantee_of(&configs[0]), |all, other| all.during_change_to(&other));
        new.may_elect_unclean = configs[0].unclean_leader_election_enable;
        for partition in self.partitions.iter_mut().filter(|partition| partition.id.topic == id) {
            partition.guarantee = partition.guarantee.during_change_to(&new);
            // The controller uses the new config for elections immediately.
            if !partition.unclean_pending {
                partition.guarantee.may_elect_unclean = new.may_elect_unclean;
            }
            if kafka::compacts(new.cleanup_policy) {
                partition.committed_log.keys.get_or_insert_default();
            }
        }
        if let Some(index) = self.ids.get(&id) {
            self.topics[*index].guarantee = new.clone();
        }
        self.configs.changing.insert(id, new);
    }

    /// Switches partitions to their new guarantees once every running broker has applied the configs.
    pub fn adopt_configs(&mut self, ctx: &Context<'_>) {
        let lags = |broker| ctx.nodes.is_up(broker) && !self.wire.applied.is_current(ctx, broker);
        if self.configs.changing.is_empty() || self.brokers.keys().copied().any(lags) {
            return;
        }
        for partition in self.partitions.iter_mut() {
            if let Some(new) = self.configs.changing.get(&partition.id.topic) {
                partition.guarantee = partition.guarantee.after_change_to(new, ctx.at.time);
                partition.guarantee.may_elect_unclean &= new.may_elect_unclean || partition.unclean_pending;
            }
        }
        self.configs.changing.clear();
    }
}
