//! Topic configs that change during a trial.
//!
//! Brokers apply a change one by one, so until all have, a partition only promises what both configs do.

use broker_core::trace::TopicConfigured;
use broker_core::types::TopicName;

use super::{Change, Model, Promise, ReplicaSet, Scene};

impl Model {
    pub(super) fn configure(&mut self, fact: &TopicConfigured) -> Change<'static> {
        let new = Promise::of(&fact.config, &self.config);
        let old_override = self.min_isr_overrides.insert(fact.topic, fact.min_isr_override.clone());
        let is_override_changed = old_override.flatten() != fact.min_isr_override;
        let mut is_changing = false;
        let partitions = self.partitions.iter_mut();
        for partition in partitions.filter(|partition| partition.id.topic == fact.topic && !partition.is_internal) {
            let min = self
                .changing
                .get(&fact.topic)
                .unwrap_or(&partition.promise)
                .min_insync_replicas;
            let clears_elr = is_override_changed || min != new.min_insync_replicas;
            if let Some(state) = partition.state.as_mut().filter(|_| clears_elr) {
                (state.elr, state.last_known_leader) = (ReplicaSet::default(), None);
            }
            partition.promise = partition.promise.during_change_to(&new);
            // The controller elects by the new config at once. A real administrator may have asked for an unclean
            // election.
            if !partition.unclean_pending && !self.contract.is_from_wire {
                partition.promise.may_elect_unclean = new.may_elect_unclean;
            }
            if new.cleanup_policy.compacts() {
                partition.ledger.keys.get_or_insert_default();
            }
            is_changing = true;
        }
        if is_changing {
            self.changing.insert(fact.topic, (*fact.config).clone());
        }
        if let Some(index) = self
            .ids
            .get(&fact.topic)
            .filter(|index| !TopicName::from(self.topics[**index].name.as_str()).is_internal())
        {
            self.topics[*index].promise = new;
        }
        Change::None
    }

    /// Holds partitions to their new configs once every running broker has them.
    pub fn adopt_configs(&mut self, scene: &Scene<'_>) {
        let lags = |broker| scene.nodes.is_up(broker) && !self.wire.applied.is_current(scene, broker);
        if self.changing.is_empty() || self.brokers.keys().copied().any(lags) {
            return;
        }
        for partition in self.partitions.iter_mut() {
            if let Some(config) = self.changing.get(&partition.id.topic) {
                let new = Promise::of(config, &self.config);
                partition.promise = partition.promise.after_change_to(&new, scene.at.time);
                partition.promise.may_elect_unclean &= new.may_elect_unclean || partition.unclean_pending;
            }
        }
        self.changing.clear();
    }
}
