//! Routes share group events to the rules, and then to the model.

use broker_core::protocol::Request;
use broker_core::trace::{Appended, Event, ReplicaRole};
use broker_core::types::TopicPartition;

use crate::model::share::ShareExchange;
use crate::model::{Context, Model};
use crate::rules::Rules;

impl Rules {
    pub fn route_share_event(&mut self, ctx: &mut Context<'_>, model: &mut Model, event: &Event) {
        match event {
            Event::GroupOverridesChanged(event) => model.configure_share_group(ctx, event),
            Event::ShareMemberChanged(event) => {
                self.route_share_commits(ctx, model);
                model.assign_share_member(event);
            }
            Event::ShareMemberRemoved(event) => model.remove_share_member(ctx.at, event),
            Event::ShareStateWritten(write) => model.shares.logs.entry(write.at.0).or_default().written(write),
            Event::LogStartRaised(_) => self.route_share_commits(ctx, model),
            Event::SharePartitionChanged(event) => {
                self.route_share_commits(ctx, model);
                model.share_partition(&event.group, event.partition);
                let share = model
                    .shares
                    .find(&event.group, event.partition)
                    .expect("it was just added");
                self.share_changed(ctx, model, share, &event.change);
                model.apply_share_change(ctx, event);
            }
            _ => {}
        }
    }

    /// Processes newly committed records of the share state topic. Doing this lazily keeps it off the path of every
    /// other commit.
    pub fn route_share_commits(&mut self, ctx: &mut Context<'_>, model: &mut Model) {
        while let Some(write) = model.next_share_state(ctx.at) {
            model.share_partition(&write.group, write.partition);
            let share = model
                .shares
                .find(&write.group, write.partition)
                .expect("it was just added");
            self.share_stored(ctx, model, share, &write);
            model.store_share_state(ctx.at, write);
        }
    }

    #[cold]
    pub fn route_dead_letters(&mut self, ctx: &mut Context<'_>, model: &mut Model, event: &Appended) {
        if event.role == ReplicaRole::Leader && event.partition != TopicPartition::CLUSTER_METADATA {
            for letter in model.apply_dead_letters(ctx, event) {
                self.dead_letter_appended(ctx, model, event.partition, &letter);
            }
        }
    }

    pub fn route_share_request(&mut self, ctx: &mut Context<'_>, model: &mut Model, request: &Request) {
        self.share_request_sent(ctx, model, request);
        model.share_request_sent(ctx, request);
    }

    pub fn route_share_response(&mut self, ctx: &mut Context<'_>, model: &mut Model, exchange: ShareExchange<'_>) {
        self.route_share_commits(ctx, model);
        self.share_response_sent(ctx, model, exchange);
        model.share_response_sent(ctx, exchange);
    }

    pub fn route_share_receipt(&mut self, ctx: &mut Context<'_>, model: &mut Model, exchange: ShareExchange<'_>) {
        self.share_response_received(ctx, model, exchange);
        model.share_response_received(ctx, exchange);
    }
}
