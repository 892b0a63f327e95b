//! Which checks take which fact, and in which order.

use broker_core::protocol::ErrorCode;
use broker_core::trace::{self, Event};
use broker_core::types::{NodeId, TopicPartition};

use crate::Checks;
use crate::client::reads;
use crate::history::At;
use crate::log::retention;

const METADATA: TopicPartition = TopicPartition::CLUSTER_METADATA;

impl Checks {
    /// Hands a fact to the check that owns it. One that concerns several checks has a method below.
    #[inline]
    pub(crate) fn route(&mut self, at: At, node: NodeId, event: &Event) {
        let (model, groups) = (&mut self.model, &mut self.groups);
        let scene = &mut scene!(self, at, node);
        match event {
            Event::LogRecovered(fact) if fact.partition == METADATA => model.quorum.recovered(scene, fact),
            Event::LogRecovered(fact) => model.partition(fact.partition).recovered(scene, fact),
            Event::Appended(fact) if fact.partition == METADATA => model.quorum.appended(scene, fact),
            Event::Appended(fact) => self.appended(at, node, fact),
            Event::RecordsDeleted(fact) => model.partition(fact.partition).records_deleted(scene, fact),
            Event::LogStartRaised(fact) => model.partition(fact.partition).start_raised(scene, fact),
            Event::Truncated(fact) if fact.partition == METADATA => model.quorum.truncated(scene, fact),
            Event::Truncated(fact) => model.partition(fact.partition).truncated(scene, fact),
            Event::LogStateRebuilt(fact) if fact.partition == METADATA => {}
            Event::LogStateRebuilt(fact) => model.partition(fact.partition).state_rebuilt(scene, &fact.log),
            Event::Flushed(fact) if fact.partition == METADATA => model.quorum.flushed(scene, fact),
            Event::Flushed(fact) => model.partition(fact.partition).flushed(scene, fact),
            Event::SegmentBegun(fact) if fact.partition == METADATA => {}
            Event::SegmentBegun(fact) => model.partition(fact.partition).segment_begun(scene, fact),
            Event::SegmentCleaned(fact) => model.partition(fact.partition).segment_cleaned(scene, fact),
            Event::LogCleaned(fact) => model.partition(fact.partition).log_cleaned(scene, fact),
            Event::LogWentOffline(fact) => model.partition(fact.partition).went_offline(scene),

            Event::BecameLeader(fact) => model.partition(fact.partition).became_leader(scene, fact),
            Event::BecameFollower(fact) => model.partition(fact.partition).became_follower(scene, fact),
            Event::HighWatermarkChanged(fact) if fact.partition == METADATA => self.metadata_committed(at, node, fact),
            Event::HighWatermarkChanged(fact) => model.partition(fact.partition).high_watermark_changed(scene, fact),
            Event::FollowerFetched(fact) if fact.partition == METADATA => {}
            Event::FollowerFetched(fact) => model.partition(fact.partition).follower_fetched(scene, fact),
            Event::IsrProposed(fact) => model.partition(fact.partition).isr_proposed(scene, fact),
            Event::IsrChanged(fact) => model.partition(fact.partition).isr_changed(scene, fact),
            Event::IsrProposalRejected(fact) => model.partition(fact.partition).isr_settled(scene, None),
            Event::ProduceAnswered(fact) => self.produce_answered(at, node, fact),
            Event::FetchServed(fact) => reads::served(scene, model.partition(fact.partition), fact),
            Event::OffsetListed(fact) => reads::listed(scene, model.partition(fact.partition), fact),

            Event::QuorumRoleChanged(fact) => model.quorum.role_changed(scene, fact),
            Event::VoteRecovered(fact) => model.quorum.vote_recovered(scene, fact),
            Event::VoteStored(fact) => model.quorum.vote_stored(scene, fact),
            Event::VoteGranted(fact) => model.quorum.vote_granted(scene, fact),
            Event::MetadataApplied(fact) => self.metadata_applied(at, node, fact),

            // Every node states these; they count once.
            Event::TopicCreated(fact) if model.quorum.is_stated(scene, fact.offset, fact) => {}
            Event::TopicCreated(fact) => model.topic_created(fact),
            Event::TopicDeleted(fact) => self.topic_deleted(at, node, fact),
            Event::PartitionChanged(fact) if model.quorum.is_stated(scene, fact.offset, fact) => {}
            Event::PartitionChanged(fact) => model.partition_changed(scene, fact),
            Event::BrokerChanged(fact) if model.quorum.is_stated(scene, fact.offset, fact) => {}
            Event::BrokerChanged(fact) => self.broker_changed(at, node, fact),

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
            Event::ProducerIdAssigned(_) | Event::Branch(_) => {}
        }
    }

    fn appended(&mut self, at: At, node: NodeId, fact: &trace::Appended) {
        let scene = &mut scene!(self, at, node);
        let partition = self.model.partition(fact.partition);
        partition.appended(scene, fact);
        if partition.is_internal {
            self.groups.appended(fact);
        }
    }

    fn metadata_committed(&mut self, at: At, node: NodeId, fact: &trace::HighWatermarkChanged) {
        let scene = &mut scene!(self, at, node);
        let model = &mut self.model;
        model.quorum.high_watermark_changed(scene, fact);
        model
            .quorum
            .look_at_others(scene, &model.brokers, &self.wire.heartbeats.heard);
        model.look_at_leaders(scene);
    }

    fn produce_answered(&mut self, at: At, node: NodeId, fact: &trace::ProduceAnswered) {
        let scene = &mut scene!(self, at, node);
        self.answers.given(fact);
        let partition = self.model.partition(fact.partition);
        partition.has_refused_large |= fact.error == ErrorCode::MessageTooLarge;
        partition.produce_answered(scene, fact);
    }

    fn metadata_applied(&mut self, at: At, node: NodeId, fact: &trace::MetadataApplied) {
        let scene = &mut scene!(self, at, node);
        self.model.quorum.applied(scene, fact);
        self.model.metadata_applied(scene);
    }

    fn topic_deleted(&mut self, at: At, node: NodeId, fact: &trace::TopicDeleted) {
        let scene = &mut scene!(self, at, node);
        self.groups.topic_deleted(scene, fact.topic);
        if !self.model.quorum.is_stated(scene, fact.offset, fact) {
            self.model.topic_deleted(at, fact);
        }
    }

    fn broker_changed(&mut self, at: At, node: NodeId, fact: &trace::BrokerChanged) {
        let scene = &mut scene!(self, at, node);
        let model = &mut self.model;
        self.wire.heartbeats.broker_changed(scene, model, fact);
        model.broker_changed(scene, fact);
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
        retention::position_gone(scene, model, fact);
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
