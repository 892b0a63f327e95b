//! Routes share group events to the rules, and then to the model.

use broker_core::protocol::Request;
use broker_core::trace::{Appended, Event, ReplicaRole};
use broker_core::types::TopicPartition;

use crate::model::share::ShareExchange;
use crate::model::{Context, Model};
use crate::rules::Rules;

impl Rules {
    pub fn route_share_event(&mut self, context: &mut Context<'_>, model: &mut Model, event: &Event) {
        match event {
            Event::GroupOverridesChanged(event) => model.configure_share_group(context, event),
            Event::ShareMemberChanged(event) => {
                self.route_share_commits(context, model);
                model.assign_share_member(event);
            }
            Event::ShareMemberRemoved(event) => model.remove_share_member(context.at, event),
            Event::ShareStateWritten(write) => model.shares.logs.entry(write.at.0).or_default().written(write),
            Event::LogStartRaised(_) => self.route_share_commits(context, model),
            Event::SharePartitionChanged(event) => {
                self.route_share_commits(context, model);
                model.share_partition(&event.group, event.partition);
                let share = model
                    .shares
                    .find(&event.group, event.partition)
                    .expect("it was just added");
                self.share_changed(context, model, share, &event.change);
                model.apply_share_change(context, event);
            }
            _ => {}
        }
    }

    /// Processes newly committed records of the share state topic. Doing this lazily keeps it off the path of every
    /// other commit.
    pub fn route_share_commits(&mut self, context: &mut Context<'_>, model: &mut Model) {
        while let Some(write) = model.next_share_state(context.at) {
            model.share_partition(&write.group, write.partition);
            let share = model
                .shares
                .find(&write.group, write.partition)
                .expect("it was just added");
            self.share_stored(context, model, share, &write);
            model.store_share_state(context.at, write);
        }
    }

    #[cold]
    pub fn route_dead_letters(&mut self, context: &mut Context<'_>, model: &mut Model, event: &Appended) {
        if event.role == ReplicaRole::Leader && event.partition != TopicPartition::CLUSTER_METADATA {
            for letter in model.apply_dead_letters(context, event) {
                self.dead_letter_appended(context, model, event.partition, &letter);
            }
        }
    }

    pub fn route_share_request(&mut self, context: &mut Context<'_>, model: &mut Model, request: &Request) {
        self.share_request_sent(context, model, request);
        model.share_request_sent(context, request);
    }

    pub fn route_share_response(&mut self, context: &mut Context<'_>, model: &mut Model, exchange: ShareExchange<'_>) {
        self.route_share_commits(context, model);
        self.share_response_sent(context, model, exchange);
        model.share_response_sent(context, exchange);
    }

    pub fn route_share_receipt(&mut self, context: &mut Context<'_>, model: &mut Model, exchange: ShareExchange<'_>) {
        self.share_response_received(context, model, exchange);
        model.share_response_received(context, exchange);
    }
}
