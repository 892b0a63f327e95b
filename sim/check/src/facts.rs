//! Which checks take which fact, and in which order.

use broker_core::trace::{self, Event};
use broker_core::types::{NodeId, TopicPartition};

use crate::Checks;
use crate::client::reads;
use crate::history::At;

const METADATA: TopicPartition = TopicPartition::CLUSTER_METADATA;

impl Checks {
    /// Hands a fact to the check that owns it. One that concerns several checks has a method below.
    #[inline]
    pub(crate) fn route(&mut self, at: At, node: NodeId, event: &Event) {
        let (model, groups) = (&mut self.model, &mut self.groups);
        let scene = &mut scene!(self, at, node);
        match event {
            Event::Appended(fact) if fact.partition != METADATA && model.partition(fact.partition).is_internal => {
                groups.appended(fact)
            }
            Event::ProduceAnswered(fact) => self.answers.given(fact),
            Event::FetchServed(fact) => reads::served(scene, model.partition(fact.partition), fact),
            Event::OffsetListed(fact) => reads::listed(scene, model.partition(fact.partition), fact),

            Event::TopicDeleted(fact) => groups.topic_deleted(scene, fact.topic),
            Event::CoordinatorLoading(fact) => groups.coordinator_loading(scene, fact),
            Event::CoordinatorLoaded(fact) => groups.coordinator_loaded(scene, model, fact),
            Event::CoordinatorUnloaded(fact) => groups.coordinator_unloaded(scene, fact),
            Event::GroupChanged(fact) => groups.group_changed(scene, model, fact),
            Event::MemberChanged(fact) => groups.member_changed(scene, model, fact),
            Event::MemberRemoved(fact) => groups.member_removed(scene, model, fact),
            Event::OffsetCommitted(fact) => groups.offset_committed(scene, model, fact),
            Event::OffsetsFetched(fact) => groups.offsets_fetched(scene, model, fact),
            Event::HeartbeatTaken(fact) => groups.heartbeat_taken(scene, model, fact),
            Event::HeartbeatRefused(fact) => groups.heartbeat_refused(scene, fact),
            Event::CommitRefused(fact) => groups.commit_refused(scene, fact),
            Event::OffsetExpired(fact) => groups.offset_expired(scene, model, fact),
            Event::OffsetDeleted(fact) => groups.offset_deleted(scene, model, fact),

            Event::PartitionsAssigned(fact) => self.partitions_assigned(at, node, fact),
            Event::PartitionsRevoked(fact) => self.partitions_revoked(at, node, fact),
            Event::PartitionsLost(fact) => self.partitions_lost(at, node, fact),
            Event::PositionReset(fact) => self.position_reset(at, node, fact),
            Event::BatchSent(fact) => self.batch_sent(at, node, fact),
            Event::BatchCompleted(fact) => self.batch_completed(at, node, fact),
            _ => {}
        }
    }

    fn partitions_assigned(&mut self, at: At, node: NodeId, fact: &trace::PartitionsAssigned) {
        let scene = &mut scene!(self, at, node);
        let model = &mut self.model;
        self.reads.owner_changed(scene, model, &fact.partitions);
        self.groups.partitions_assigned(scene, model, fact);
    }

    fn partitions_revoked(&mut self, at: At, node: NodeId, fact: &trace::PartitionsRevoked) {
        let scene = &mut scene!(self, at, node);
        let model = &mut self.model;
        self.reads.owner_changed(scene, model, &fact.partitions);
        self.groups.partitions_revoked(scene, model, fact);
    }

    fn partitions_lost(&mut self, at: At, node: NodeId, fact: &trace::PartitionsLost) {
        let scene = &mut scene!(self, at, node);
        let model = &mut self.model;
        self.reads.owner_changed(scene, model, &fact.partitions);
        self.groups.partitions_lost(scene, model, fact);
    }

    fn position_reset(&mut self, at: At, node: NodeId, fact: &trace::PositionReset) {
        let scene = &mut scene!(self, at, node);
        let model = &mut self.model;
        self.reads.reset(scene, model, fact);
        self.clients.has_position(node, fact.partition);
        self.groups.position_reset(scene, model, fact);
    }

    fn batch_sent(&mut self, at: At, node: NodeId, fact: &trace::BatchSent) {
        let scene = &mut scene!(self, at, node);
        self.sends.batch_sent(at, node, fact);
        let promise = self.sends.promise_of(node);
        self.resends.sent(scene, fact, promise);
    }

    fn batch_completed(&mut self, at: At, node: NodeId, fact: &trace::BatchCompleted) {
        let scene = &mut scene!(self, at, node);
        let model = &mut self.model;
        let promise = self.sends.promise_of(node);
        let within = promise.map(|promise| promise.within);
        self.resends
            .completed(scene, model, fact, within, model.quorum.led_since());
        if let Some(promise) = promise {
            self.answers.taken(scene, model, fact, promise);
        }
    }
}
