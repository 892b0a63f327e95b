//! Hands facts and entries to the model and the rules.
//!
//! Events that occur for every batch, record or committed offset only reach their own hooks, which keeps their code
//! path short. The rules see a group's event before the model applies it, so that they can compare it with the state
//! before.

use broker_core::trace::{Event, OffsetCommitted};
use broker_core::types::NodeId;
use sim_events::history::{At, Entry, Environment, NOWHERE, ShareStep, What};

use crate::Checks;
use crate::model::groups::group_of;
use crate::model::placement::PlacedBatch;
use crate::model::{Change, QuorumUpdate};

impl Checks {
    #[inline]
    pub(crate) fn route_fact(&mut self, at: At, node: NodeId, event: &Event) {
        let scene = &mut scene!(self, at, node);
        match event {
            Event::Appended(fact) if !self.model.shares.dead_letter_topics.is_empty() => {
                self.rules.route_dead_letters(scene, &mut self.model, fact);
                self.apply_fact(at, node, event);
            }
            Event::Appended(_) | Event::Flushed(_) | Event::HighWatermarkChanged(_) | Event::ProduceAnswered(_) => {
                self.apply_fact(at, node, event)
            }
            Event::FollowerFetched(fact) => {
                self.apply_fact(at, node, event);
                self.model
                    .note_throttled_fetch(&mut self.nodes.disturbances, at.time, fact);
            }
            Event::FetchServed(fact) => self.rules.fetch_served(scene, &self.model, fact),
            Event::BatchSent(fact) => self.rules.batch_sent(scene, &self.model, fact),
            Event::BatchCompleted(fact) => {
                self.rules.batch_completed(scene, &self.model, fact);
                self.model.note_completed_batch(scene, fact);
                if !fact.error.is_ok() {
                    self.counter.topics.failures.batch_failed(&self.model, node, fact);
                }
            }
            Event::OffsetCommitted(fact) if !self.model.contract.is_from_wire => self.route_commit(at, node, fact),
            _ => self.route_other_fact(at, node, event),
        }
    }

    /// One partition of an offset commit.
    #[inline(never)]
    fn route_commit(&mut self, at: At, node: NodeId, fact: &OffsetCommitted) {
        let commit = match &self.commit {
            Some(commit) if commit.includes(at, node, fact) => commit,
            _ => {
                let group = self.model.groups.index(&fact.group);
                self.settle_group(at, group, at.step);
                let commit = self.model.begin_commit(&scene!(self, at, node), group, fact);
                self.commit.insert(commit)
            }
        };
        let (scene, model) = (&mut scene!(self, at, node), &mut self.model);
        model.observe_commit(scene, commit, fact);
        let group = &model.groups.list()[commit.group];
        self.rules.offset_committed(scene, model, group, commit, fact);
        model.apply_commit(scene, commit, fact);
    }

    #[inline(never)]
    fn route_other_fact(&mut self, at: At, node: NodeId, event: &Event) {
        self.commit = None;
        self.model.note_throttling(&mut self.nodes.disturbances, at.time, event);
        let scene = &mut scene!(self, at, node);
        self.rules.before_fact(scene, &self.model, event);
        self.rules.route_share_fact(scene, &mut self.model, event);
        self.model.wire.apply(scene, event);
        self.model.limits.apply(scene, event);
        self.model.apply_transaction_fact(scene, event);
        if let Event::BecameLeader(fact) = event
            && self
                .model
                .find(fact.partition)
                .is_some_and(|partition| partition.moves.has_moved)
        {
            self.nodes.disturbances.moved(at, node);
        }
        self.apply_fact(at, node, event);
        self.model.track_position(&scene!(self, at, node), event);
        if self.model.contract.is_from_wire {
            self.model.external.claims.apply(&scene!(self, at, node), event);
            self.model.external.handling.apply(at, node, event);
        } else {
            self.route_client_fact(at, node, event);
        }
        self.rules.fact(&mut scene!(self, at, node), &self.model, event);
    }

    fn apply_fact(&mut self, at: At, node: NodeId, event: &Event) {
        loop {
            let change = self.model.apply(&scene!(self, at, node), event);
            if let Change::Quorum(QuorumUpdate::Role(role)) = &change
                && role.missing.is_some()
            {
                self.policy.has_lost_metadata |= self.model.quorum.wiped_voter(&self.nodes).is_some();
            }
            self.rules.dispatch(&mut scene!(self, at, node), &self.model, &change);
            if !change.is_implied() {
                break;
            }
        }
    }

    /// Facts of consumers and group coordinators.
    fn route_client_fact(&mut self, at: At, node: NodeId, event: &Event) {
        let (scene, model) = (&mut scene!(self, at, node), &mut self.model);
        let moved = match event {
            Event::PartitionsAssigned(fact) => &fact.partitions[..],
            Event::PartitionsRevoked(fact) => &fact.partitions,
            Event::PartitionsLost(fact) => &fact.partitions,
            Event::PositionReset(fact) => {
                self.rules.position_reset(scene, model, fact);
                self.counter.readers.position_reset(model, at, node, fact);
                model.stream(scene, fact.partition).reset(fact);
                model.clients.has_position(node, fact.partition);
                if let Some(group) = model.groups.of_member(node).map(|group| group.index) {
                    self.route_group_fact(at, node, group, event);
                }
                return;
            }
            Event::CoordinatorLoading(fact) => {
                return model
                    .groups
                    .coordinators
                    .load(scene, fact.partition.partition, fact.leader_epoch, false);
            }
            Event::CoordinatorLoaded(fact) => {
                model
                    .groups
                    .coordinators
                    .load(scene, fact.partition.partition, fact.leader_epoch, true);
                for group in model.groups.stored_in(fact.partition.partition) {
                    self.route_group_fact(at, node, group, event);
                }
                return;
            }
            Event::CoordinatorUnloaded(fact) => {
                return model.groups.coordinators.unload(node, fact.partition.partition);
            }
            _ => &[],
        };
        for partition in moved {
            model.stream(scene, *partition).restart();
        }
        if let Some(id) = group_of(event) {
            let group = model.groups.index(id);
            self.route_group_fact(at, node, group, event);
        }
    }

    fn route_group_fact(&mut self, at: At, node: NodeId, group: usize, event: &Event) {
        self.settle_group(at, group, at.step);
        let (scene, model) = (&mut scene!(self, at, node), &mut self.model);
        let term = model.observe_group_fact(scene, group, event);
        self.rules
            .group_fact(scene, model, &model.groups.list()[group], term, event);
        model.apply_group_fact(scene, group, term, event);
    }

    /// Shows the rules the groups that have become stable. Call it between two steps.
    pub(crate) fn settle_groups(&mut self, at: At) {
        for group in 0..self.model.groups.list().len() {
            self.settle_group(at, group, u64::MAX);
        }
    }

    fn settle_group(&mut self, at: At, group: usize, before_step: u64) {
        if let Some((stable_at, epoch)) = self.model.groups.take_settled(group, before_step) {
            let (scene, model) = (&mut scene!(self, at, NOWHERE), &self.model);
            self.rules
                .group_settled(scene, model, &model.groups.list()[group], stable_at, epoch);
        }
    }

    #[inline]
    pub(crate) fn route_entry(&mut self, entry: &Entry) {
        let (at, node) = (entry.at, entry.process);
        let (scene, model, rules) = (&mut scene!(self, at, node), &mut self.model, &mut self.rules);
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
                rules.process_begun(scene, model, &model.groups.list()[group], processing);
                model.groups.process_begun(scene, group, processing);
            }
            What::ProcessEnded(ended) => {
                let Some(id) = &ended.processing.group else { return };
                let group = model.groups.index(id);
                rules.process_ended(scene, model, &model.groups.list()[group], ended);
                model.process_ended(scene, group, ended);
                self.counter.readers.process_ended(model, (at, node), group, ended);
            }
            What::Exchange(exchange) => {
                model.external.dependencies.observe(exchange);
                model.external.handling.calls.exchanged(at, node, exchange);
            }
            What::Share(event) => {
                rules.share_step(scene, model, event);
                model.apply_share_step(scene, event);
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
        let scene = &mut scene!(self, at, node);
        self.rules.before_entry(scene, &self.model, entry);
        self.model.apply_entry(entry);
        self.model.wire.clients.apply_entry(scene, &entry.what);
        self.route_client_entry(entry);
        if let What::Environment(event) = &entry.what
            && *event != Environment::Healed
        {
            self.environment_changed(at, node, event);
        }
        self.rules.entry(&mut scene!(self, at, node), &self.model, entry);
    }

    fn route_client_entry(&mut self, entry: &Entry) {
        let (at, node) = (entry.at, entry.process);
        let (scene, model, rules) = (&mut scene!(self, at, node), &mut self.model, &mut self.rules);
        match &entry.what {
            What::ProducerOpened(config) => model.sends.opened(node, config),
            What::ConsumerOpened(config) => model.consumer_opened(node, config),
            What::Transaction(call) => model.transaction_step(scene, call),
            What::SendsOk(ok) => {
                let partition = model.place(ok.partition);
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
            // The wire's deliveries are already in the model, and do not show what a poll returned.
            What::Polled(_) if model.contract.is_from_wire => {}
            What::Polled(records) => {
                self.counter.readers.polled(model, at, node, records);
                for run in records.chunk_by(|one, next| one.partition == next.partition) {
                    let poll = model.poll(scene, entry, run);
                    rules.polled(scene, model, run, &poll);
                }
            }
            What::ServiceCalled(call) => self.counter.readers.service_called(model, at, node, call),
            What::Sought(sought) => {
                model.stream(scene, sought.partition).seek(sought.to);
                model.clients.has_position(node, sought.partition);
                model.member_sought(scene, sought);
            }
            What::SoughtTo(sought) => {
                model.stream(scene, sought.partition).cursor.lookup = Some((sought.spec, at));
                model.clients.has_position(node, sought.partition);
            }
            What::Paused(paused) => model.stream(scene, paused.partition).is_paused = paused.is_paused,
            What::ConsumerFailed(failure) => {
                let has_own_instance = model.wire.clients.has_own_instance(node);
                model
                    .clients
                    .fail(at, node, failure, has_own_instance, model.groups.reason_to_fence(node));
            }
            What::CommitInvoked(commit) => model.commit_invoked(at, node, &commit.group, &commit.offsets),
            What::CommitEnded(commit) => {
                let group = model.groups.index(&commit.group);
                rules.commit_ended(scene, model, &model.groups.list()[group], commit);
                model.commit_ended(scene, group, commit);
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

    /// Matches the committed logs with the sends, batch by batch, while both are in the processor's cache.
    pub(crate) fn place_sends(&mut self, is_drained: bool) {
        self.place_batches(
            &self.model.batches_by_commit(|partition| partition.ledger.batches.len()),
            false,
        );
        self.model.place_lost();
        self.rules
            .sends_placed(&mut scene!(self, self.now, NOWHERE), &self.model, is_drained);
    }

    /// Judges the batches that have settled, and frees their records.
    #[cold]
    pub(crate) fn forget_settled(&mut self) {
        let settled = self
            .model
            .batches_by_commit(|partition| self.model.settled_batches(partition, &self.nodes));
        if !settled.is_empty() {
            self.place_batches(&settled, true);
            self.model.forget_placed();
        }
    }

    fn place_batches(&mut self, batches: &[(u64, usize, usize)], will_forget: bool) {
        let scene = &mut scene!(self, self.now, NOWHERE);
        let mut placed = PlacedBatch::default();
        for &(_, partition, batch) in batches {
            (placed.partition, placed.batch) = (partition, batch);
            self.model.place_batch(&mut placed);
            self.rules.batch_placed(scene, &self.model, &placed);
            self.counter.topics.batch_placed(&self.model, &placed);
            if will_forget {
                self.counter
                    .readers
                    .before_forgetting(&self.model, scene.nodes, &placed);
            }
        }
    }
}
