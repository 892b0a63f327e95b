//! Routes events and history entries to the model and the rules.
//!
//! Events that occur for every batch, record or committed offset reach only their dedicated hooks, which keeps the hot
//! path short. The rules see a group event before the model applies it, so that they can compare it with the previous
//! state.

use broker_core::trace::{Event, OffsetCommitted};
use broker_core::types::NodeId;
use sim_events::history::{At, Entry, Environment, NOWHERE, ShareStep, What};

use crate::Checks;
use crate::model::groups::group_of;
use crate::model::locate::LocatedBatch;
use crate::model::{Change, QuorumUpdate};

impl Checks {
    #[inline]
    pub(crate) fn route_event(&mut self, at: At, node: NodeId, event: &Event) {
        let ctx = &mut context!(self, at, node);
        match event {
            Event::Appended(payload) if !self.model.shares.dead_letter_topics.is_empty() => {
                self.rules.route_dead_letters(ctx, &mut self.model, payload);
                self.apply_event(at, node, event);
            }
            Event::Appended(_) | Event::Flushed(_) | Event::HighWatermarkChanged(_) | Event::ProduceAnswered(_) => {
                self.apply_event(at, node, event)
            }
            Event::FollowerFetched(payload) => {
                self.apply_event(at, node, event);
                self.model
                    .note_throttled_fetch(&mut self.nodes.disturbances, at.time, payload);
            }
            Event::FetchServed(payload) => self.rules.fetch_served(ctx, &self.model, payload),
            Event::BatchSent(payload) => self.rules.batch_sent(ctx, &self.model, payload),
            Event::BatchCompleted(payload) => {
                self.rules.batch_completed(ctx, &self.model, payload);
                self.model.note_completed_batch(ctx, payload);
                if !payload.error.is_ok() {
                    self.counter.topics.failures.batch_failed(&self.model, node, payload);
                }
            }
            Event::OffsetCommitted(payload) if !self.model.contract.is_from_wire => {
                self.route_commit(at, node, payload)
            }
            _ => self.route_other_event(at, node, event),
        }
    }

    /// Routes one partition's part of an offset commit.
    #[inline(never)]
    fn route_commit(&mut self, at: At, node: NodeId, event: &OffsetCommitted) {
        let commit = match &self.commit {
            Some(commit) if commit.includes(at, node, event) => commit,
            _ => {
                let group = self.model.groups.index(&event.group);
                self.settle_group(at, group, at.step);
                let commit = self.model.begin_commit(&context!(self, at, node), group, event);
                self.commit.insert(commit)
            }
        };
        let (ctx, model) = (&mut context!(self, at, node), &mut self.model);
        model.observe_commit(ctx, commit, event);
        let group = &model.groups.list()[commit.group];
        self.rules.offset_committed(ctx, model, group, commit, event);
        model.apply_commit(ctx, commit, event);
    }

    #[inline(never)]
    fn route_other_event(&mut self, at: At, node: NodeId, event: &Event) {
        self.commit = None;
        self.model.note_throttling(&mut self.nodes.disturbances, at.time, event);
        let ctx = &mut context!(self, at, node);
        self.rules.before_event(ctx, &self.model, event);
        self.rules.route_share_event(ctx, &mut self.model, event);
        self.model.wire.apply(ctx, event);
        self.model.limits.apply(ctx, event);
        self.model.apply_transaction_event(ctx, event);
        if let Event::BecameLeader(payload) = event
            && self
                .model
                .find(payload.partition)
                .is_some_and(|partition| partition.moves.has_moved)
        {
            self.nodes.disturbances.moved(at, node);
        }
        self.apply_event(at, node, event);
        self.model.track_position(&context!(self, at, node), event);
        if self.model.contract.is_from_wire {
            self.model.external.claims.apply(&context!(self, at, node), event);
            self.model.external.handling.apply(at, node, event);
        } else {
            self.route_client_event(at, node, event);
        }
        self.rules.event(&mut context!(self, at, node), &self.model, event);
    }

    fn apply_event(&mut self, at: At, node: NodeId, event: &Event) {
        loop {
            let change = self.model.apply(&context!(self, at, node), event);
            if let Change::Quorum(QuorumUpdate::Role(role)) = &change
                && role.missing.is_some()
            {
                self.policy.has_lost_metadata |= self.model.quorum.wiped_voter(&self.nodes).is_some();
            }
            self.rules.dispatch(&mut context!(self, at, node), &self.model, &change);
            if !change.is_implied() {
                break;
            }
        }
    }

    /// Routes the events of consumers and group coordinators.
    fn route_client_event(&mut self, at: At, node: NodeId, event: &Event) {
        let (ctx, model) = (&mut context!(self, at, node), &mut self.model);
        let moved = match event {
            Event::PartitionsAssigned(payload) => &payload.partitions[..],
            Event::PartitionsRevoked(payload) => &payload.partitions,
            Event::PartitionsLost(payload) => &payload.partitions,
            Event::PositionReset(payload) => {
                self.rules.position_reset(ctx, model, payload);
                self.counter.readers.position_reset(model, at, node, payload);
                model.stream(ctx, payload.partition).reset(payload);
                model.clients.has_position(node, payload.partition);
                if let Some(group) = model.groups.of_member(node).map(|group| group.index) {
                    self.route_group_event(at, node, group, event);
                }
                return;
            }
            Event::CoordinatorLoading(payload) => {
                return model
                    .groups
                    .coordinators
                    .load(ctx, payload.partition.partition, payload.leader_epoch, false);
            }
            Event::CoordinatorLoaded(payload) => {
                model
                    .groups
                    .coordinators
                    .load(ctx, payload.partition.partition, payload.leader_epoch, true);
                for group in model.groups.stored_in(payload.partition.partition) {
                    self.route_group_event(at, node, group, event);
                }
                return;
            }
            Event::CoordinatorUnloaded(payload) => {
                return model.groups.coordinators.unload(node, payload.partition.partition);
            }
            _ => &[],
        };
        for partition in moved {
            model.stream(ctx, *partition).restart();
        }
        if let Some(id) = group_of(event) {
            let group = model.groups.index(id);
            self.route_group_event(at, node, group, event);
        }
    }

    fn route_group_event(&mut self, at: At, node: NodeId, group: usize, event: &Event) {
        self.settle_group(at, group, at.step);
        let (ctx, model) = (&mut context!(self, at, node), &mut self.model);
        let term = model.observe_group_event(ctx, group, event);
        self.rules
            .group_event(ctx, model, &model.groups.list()[group], term, event);
        model.apply_group_event(ctx, group, term, event);
    }

    /// Notifies the rules of groups that have become stable. Call it only between simulation steps.
    pub(crate) fn settle_groups(&mut self, at: At) {
        for group in 0..self.model.groups.list().len() {
            self.settle_group(at, group, u64::MAX);
        }
    }

    fn settle_group(&mut self, at: At, group: usize, before_step: u64) {
        if let Some((stable_at, epoch)) = self.model.groups.take_settled(group, before_step) {
            let (ctx, model) = (&mut context!(self, at, NOWHERE), &self.model);
            self.rules
                .group_settled(ctx, model, &model.groups.list()[group], stable_at, epoch);
        }
    }

    #[inline]
    pub(crate) fn route_entry(&mut self, entry: &Entry) {
        let (at, node) = (entry.at, entry.process);
        let (ctx, model, rules) = (&mut context!(self, at, node), &mut self.model, &mut self.rules);
        match &entry.what {
            What::SendInvoked(record) => {
                model.sends.invoked(entry, record);
                if let Some(transaction) = record.transaction {
                    model.sent_in(transaction, record);
                }
                if let Some(hop) = &record.hop {
                    model.copy_sent(entry, record.uid, hop);
                }
            }
            What::ProcessBegun(processing) => {
                let Some(id) = &processing.group else { return };
                let group = model.groups.index(id);
                rules.process_begun(ctx, model, &model.groups.list()[group], processing);
                model.groups.process_begun(ctx, group, processing);
            }
            What::ProcessEnded(ended) => {
                let Some(id) = &ended.processing.group else { return };
                let group = model.groups.index(id);
                rules.process_ended(ctx, model, &model.groups.list()[group], ended);
                model.process_ended(ctx, group, ended);
                self.counter.readers.process_ended(model, (at, node), group, ended);
            }
            What::Exchange(exchange) => {
                model.external.dependencies.observe(exchange);
                model.external.handling.calls.exchanged(at, node, exchange);
            }
            What::Share(event) => {
                rules.share_step(ctx, model, event);
                model.apply_share_step(ctx, event);
                if let ShareStep::ProcessEnded(ended) = &event.step {
                    self.counter.readers.share_process_ended(model, at, &event.group, ended);
                }
            }
            What::Transformed(step) => model.transformed(at, step),
            _ => self.route_other_entry(entry),
        }
    }

    #[inline(never)]
    fn route_other_entry(&mut self, entry: &Entry) {
        let (at, node) = (entry.at, entry.process);
        let ctx = &mut context!(self, at, node);
        self.rules.before_entry(ctx, &self.model, entry);
        self.model.apply_entry(entry);
        self.model.wire.clients.apply_entry(ctx, &entry.what);
        self.route_client_entry(entry);
        if let What::Environment(event) = &entry.what
            && *event != Environment::Healed
        {
            self.environment_changed(at, node, event);
        }
        self.rules.entry(&mut context!(self, at, node), &self.model, entry);
    }

    fn route_client_entry(&mut self, entry: &Entry) {
        let (at, node) = (entry.at, entry.process);
        let (ctx, model, rules) = (&mut context!(self, at, node), &mut self.model, &mut self.rules);
        match &entry.what {
            What::ProducerOpened(config) => model.sends.opened(node, config),
            What::ConsumerOpened(config) => model.consumer_opened(node, config),
            What::Transaction(call) => model.transaction_step(ctx, call),
            What::SendsOk(ok) => {
                let partition = model.partition_index(ok.partition);
                model.sends.ok(at, partition, ok);
            }
            What::SendFailed(failed) => {
                let failures = &mut self.counter.topics.failures;
                failures.send_failed(model, (at, node), failed.uid, failed.partition, failed.error);
                self.counter.topics.writes.send_failed(model, failed.uid);
                model.sends.failed(at, failed);
            }
            What::SendUnknown(unknown) => {
                let failures = &mut self.counter.topics.failures;
                failures.send_failed(model, (at, node), unknown.uid, unknown.partition, unknown.error);
                self.counter.topics.writes.send_failed(model, unknown.uid);
                model.sends.unknown(at, unknown);
            }
            // With `is_from_wire`, the model already has these records from the fetch, and what a poll returned is
            // unknown.
            What::Polled(_) if model.contract.is_from_wire => {}
            What::Polled(records) => {
                self.counter.readers.polled(model, at, node, records);
                for run in records.chunk_by(|one, next| one.partition == next.partition) {
                    let poll = model.poll(ctx, entry, run);
                    rules.polled(ctx, model, run, &poll);
                }
            }
            What::ServiceCalled(call) => self.counter.readers.service_called(model, at, node, call),
            What::SeekInvoked(seek) => {
                model.stream(ctx, seek.partition).seek(seek.to);
                model.clients.has_position(node, seek.partition);
                model.member_seeked(ctx, seek);
            }
            What::SeekToInvoked(seek) => {
                model.stream(ctx, seek.partition).cursor.lookup = Some((seek.spec, at));
                model.clients.has_position(node, seek.partition);
            }
            What::Paused(paused) => model.stream(ctx, paused.partition).is_paused = paused.is_paused,
            What::ConsumerFailed(failure) => {
                let has_unique_instance = model.wire.clients.has_unique_instance_id(node);
                model.clients.fail(
                    at,
                    node,
                    failure,
                    has_unique_instance,
                    model.groups.reason_to_fence(node),
                );
            }
            What::CommitInvoked(commit) => model.commit_invoked(at, node, &commit.group, &commit.offsets),
            What::CommitEnded(commit) => {
                let group = model.groups.index(&commit.group);
                rules.commit_ended(ctx, model, &model.groups.list()[group], commit);
                model.commit_ended(ctx, group, commit);
            }
            What::Environment(Environment::Started) => drop(model.clients.failed.remove(&node)),
            What::Environment(Environment::Scaled(scaling)) => model.groups.workers.scale(at.time, scaling),
            What::Environment(Environment::ScaledAway { .. }) => model.groups.workers.remove_pod(at.time, node),
            What::Environment(Environment::Stopping) => model.programs_stopping(),
            What::Environment(Environment::Healed) => {
                model.sends.healed(at);
                model.external.healed = Some(at);
                model.groups.healed(at.time);
                model.clients.healed(at.time);
            }
            _ => {}
        }
    }

    /// Matches the committed logs against the sends, one batch at a time so that both stay in the CPU cache.
    pub(crate) fn locate_sends(&mut self, is_drained: bool) {
        self.locate_batches(
            &self
                .model
                .batches_by_commit(|partition| partition.committed_log.batches.len()),
            false,
        );
        self.model.locate_lost();
        self.rules
            .sends_located(&mut context!(self, self.now, NOWHERE), &self.model, is_drained);
    }

    /// Judges the batches that have settled, and frees their records.
    #[cold]
    pub(crate) fn forget_settled(&mut self) {
        let settled = self
            .model
            .batches_by_commit(|partition| self.model.settled_batches(partition, &self.nodes));
        if !settled.is_empty() {
            self.locate_batches(&settled, true);
            self.model.forget_located();
        }
    }

    fn locate_batches(&mut self, batches: &[(u64, usize, usize)], will_forget: bool) {
        let ctx = &mut context!(self, self.now, NOWHERE);
        let mut located = LocatedBatch::default();
        for &(_, partition, batch) in batches {
            (located.partition, located.batch) = (partition, batch);
            self.model.locate_batch(&mut located);
            self.rules.batch_located(ctx, &self.model, &located);
            self.counter.topics.batch_located(&self.model, &located);
            if will_forget {
                self.counter.readers.before_forgetting(&self.model, ctx.nodes, &located);
            }
        }
    }
}
