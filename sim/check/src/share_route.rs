//! Hands the events of share groups to the rules, and then to the model.

use broker_core::protocol::Request;
use broker_core::trace::{Appended, Event, ReplicaRole};
use broker_core::types::TopicPartition;

use crate::model::share::ShareExchange;
use crate::model::{Model, Scene};
use crate::rules::Rules;

impl Rules {
    pub fn route_share_fact(&mut self, scene: &mut Scene<'_>, model: &mut Model, event: &Event) {
        match event {
            Event::GroupOverridesChanged(fact) => model.configure_share_group(scene, fact),
            Event::ShareMemberChanged(fact) => {
                self.route_share_commits(scene, model);
                model.assign_share_member(fact);
            }
            Event::ShareMemberRemoved(fact) => model.remove_share_member(scene.at, fact),
            Event::ShareStateWritten(write) => model.shares.logs.entry(write.at.0).or_default().written(write),
            Event::LogStartRaised(_) => self.route_share_commits(scene, model),
            Event::SharePartitionChanged(fact) => {
                self.route_share_commits(scene, model);
                model.share_partition(&fact.group, fact.partition);
                let share = model
                    .shares
                    .find(&fact.group, fact.partition)
                    .expect("it was just added");
                self.share_changed(scene, model, share, &fact.change);
                model.apply_share_change(scene, fact);
            }
            _ => {}
        }
    }

    /// Catches up with the state topic. Doing that on demand keeps it off the path of every other commit.
    pub fn route_share_commits(&mut self, scene: &mut Scene<'_>, model: &mut Model) {
        while let Some(write) = model.next_share_state(scene.at) {
            model.share_partition(&write.group, write.partition);
            let share = model
                .shares
                .find(&write.group, write.partition)
                .expect("it was just added");
            self.share_stored(scene, model, share, &write);
            model.store_share_state(scene.at, write);
        }
    }

    #[cold]
    pub fn route_dead_letters(&mut self, scene: &mut Scene<'_>, model: &mut Model, fact: &Appended) {
        if fact.role == ReplicaRole::Leader && fact.partition != TopicPartition::CLUSTER_METADATA {
            for letter in model.apply_dead_letters(scene, fact) {
                self.dead_letter_appended(scene, model, fact.partition, &letter);
            }
        }
    }

    pub fn route_share_request(&mut self, scene: &mut Scene<'_>, model: &mut Model, request: &Request) {
        self.share_request_sent(scene, model, request);
        model.share_request_sent(scene, request);
    }

    pub fn route_share_response(&mut self, scene: &mut Scene<'_>, model: &mut Model, exchange: ShareExchange<'_>) {
        self.route_share_commits(scene, model);
        self.share_response_sent(scene, model, exchange);
        model.share_response_sent(scene, exchange);
    }

    pub fn route_share_receipt(&mut self, scene: &mut Scene<'_>, model: &mut Model, exchange: ShareExchange<'_>) {
        self.share_response_received(scene, model, exchange);
        model.share_response_received(scene, exchange);
    }
}
