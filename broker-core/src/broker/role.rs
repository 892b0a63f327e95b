//! The broker role: serves clients, and passes committed metadata to the replicas and coordinators.

use super::{BrokerRole, coordinators, metadata};
use crate::controller::image::ClusterImage;
use crate::controller::records::MetadataRecord;
use crate::group::Topics as _;
use crate::machine::{Context, HaltReason, Instant, ReplyTo, earliest};
use crate::protocol::{CoordinatorType, DescribeAclsResponse, DescribeClientQuotasResponse, ErrorCode, Request, Route};
use crate::replica::PartitionState;
use crate::types::{ClientId, Listener, NodeId, PartitionEpoch, TopicId, TopicPartition};

impl BrokerRole {
    /// Handles a request other than Produce and Fetch. Not inlined, so that adding an API does not slow those two.
    #[inline(never)]
    pub(super) fn on_client_request(
        &mut self,
        ctx: &mut Context<'_>,
        (image, controller): (&ClusterImage, Option<NodeId>),
        (listener, client): (Listener, Option<&ClientId>),
        reply_to: ReplyTo,
        request: Request,
        denied: &[TopicId],
    ) {
        let route = request.route();
        match request {
            Request::ListOffsets(body) => self.replicas.on_list_offsets(ctx, reply_to, &body),
            Request::ShareFetch(body) => {
                let (leader, mut env) = self.share_leader(ctx, image);
                env.denied = denied;
                leader.on_fetch(&mut env, reply_to, &body);
            }
            Request::ShareAcknowledge(body) => {
                let (leader, mut env) = self.share_leader(ctx, image);
                env.denied = denied;
                leader.on_acknowledge(&mut env, reply_to, &body);
            }
            Request::DescribeProducers(body) => {
                let described = self
                    .replicas
                    .describe_producers(&body, |id| image.partition(id).is_some());
                ctx.out.respond(reply_to, described.into());
            }
            Request::DeleteRecords(body) => self.replicas.on_delete_records(ctx, reply_to, &body),
            Request::OffsetForLeaderEpoch(body) => self.replicas.on_offset_for_leader_epoch(ctx, reply_to, &body),
            Request::Metadata(body) => {
                if body.allow_auto_topic_creation {
                    let named = body.topics.iter().flatten();
                    let missing = named.filter(|name| image.topic(name).is_none() && name.is_legal());
                    self.auto_topics.enqueue(missing);
                }
                let mut response = metadata::describe(image, &body, listener);
                if self.replicas.quirks().reassignment_hides_epoch {
                    metadata::hide_reassignment_epochs(image, &mut response);
                }
                ctx.out.respond(reply_to, response.into());
            }
            Request::DescribeConfigs(body) => ctx.out.respond(reply_to, self.describe_configs(image, &body).into()),
            Request::DescribeClientQuotas(_) => {
                let (error, quotas) = (ErrorCode::None, image.client_quotas.clone());
                ctx.out
                    .respond(reply_to, DescribeClientQuotasResponse { error, quotas }.into());
            }
            Request::DescribeAcls(body) => {
                let acls = Ok(image.acls.selected_by(&body.filter));
                ctx.out.respond(reply_to, DescribeAclsResponse { acls }.into());
            }
            Request::DescribeLogDirs(_) => ctx.out.respond(reply_to, self.replicas.describe_log_dirs().into()),
            Request::ListGroups(_) => ctx.out.respond(reply_to, self.groups.list().into()),
            Request::InitProducerId(_) if route == Route::Broker => {
                self.producer_ids.on_request(ctx, reply_to);
                self.producer_ids.drive(ctx, controller, self.lifecycle.broker_epoch());
            }
            Request::FindCoordinator(ref body)
                if body.key_type == CoordinatorType::Share && !self.share_state.can_look_up(body) =>
            {
                ctx.out.refuse(reply_to, &request, ErrorCode::InvalidRequest);
            }
            Request::FindCoordinator(body) => {
                if image.topic(self.auto_topics.internal(body.key_type)).is_none() {
                    self.auto_topics.create_internal(ctx, controller, body.key_type);
                }
                let partition = match (body.transactional_id(), body.share_partition()) {
                    (Some(id), _) => self.transactions.partition_of(&id),
                    (_, Some((group, partition))) => self.share_state.partition_of(&group, partition),
                    (None, None) => self.groups.partition_of(&body.group),
                };
                let found = coordinators::find_coordinator(image, partition, listener);
                ctx.out.respond(reply_to, found.into());
            }
            _ if route == Route::TransactionCoordinator => {
                let new_id = &mut || self.producer_ids.take();
                self.transactions
                    .on_request(ctx, &mut self.replicas, image, new_id, reply_to, request);
            }
            Request::WriteTxnMarkers(body) => self.on_write_txn_markers(ctx, image, reply_to, &body, &[]),
            Request::VersionedTxnMarkers(body, versions) => {
                self.on_write_txn_markers(ctx, image, reply_to, &body, &versions);
            }
            Request::TxnOffsetCommit(body) => self.on_txn_offset_commit(ctx, image, reply_to, body),
            _ if route == Route::GroupCoordinator => {
                self.groups
                    .on_request(ctx, &mut self.replicas, image, reply_to, client, request);
                self.has_share_groups |= self.groups.has_share_jobs();
            }
            _ if route == Route::ShareCoordinator => {
                self.share_state
                    .on_request(ctx, &mut self.replicas, image, reply_to, request);
            }
            other => ctx.out.refuse(reply_to, &other, ErrorCode::InvalidRequest),
        }
    }

    /// Passes committed partition states to the replicas. Metadata committed before this run registered describes an
    /// earlier run. Leading on that basis, with a log that may have lost its tail, could put different records under
    /// one leader epoch. So partition states are ignored until the registration, and then all applied at once. Topic
    /// deletions are permanent, so they always apply.
    pub(super) fn apply_metadata(&mut self, ctx: &mut Context<'_>, image: &ClusterImage, changed: &[MetadataRecord]) {
        changed.iter().for_each(|record| self.apply_limit(image, record));
        for record in changed {
            if let MetadataRecord::RemoveTopic { id } = record {
                self.replicas.delete_topic(ctx, *id);
            }
        }
        let registration = image.brokers.get(&self.lifecycle.id());
        // A broker that is unregistered while it runs must still give up its leaderships.
        if !self.follows_metadata && !registration.is_some_and(|broker| self.lifecycle.is_of_this_run(broker)) {
            return;
        }
        if registration.is_some_and(|broker| !broker.fenced) && !core::mem::replace(&mut self.is_listening, true) {
            ctx.out.listen(true);
        }
        let unfenced = image.brokers.iter().filter(|(_, broker)| broker.is_active());
        let unfenced = unfenced.map(|(id, broker)| (*id, broker.broker_epoch)).collect();
        let racks = image
            .brokers
            .iter()
            .filter_map(|(id, broker)| Some((*id, broker.rack.clone()?)));
        self.replicas.set_racks(racks.collect());
        self.replicas.set_unfenced(ctx, unfenced);
        if let Some((topic, partitions)) = image.topic(self.auto_topics.internal(CoordinatorType::Group)) {
            self.replicas.watch(topic);
            self.groups.set_topic(topic, partitions);
        }
        if let Some((topic, partitions)) = image.topic(self.auto_topics.internal(CoordinatorType::Transaction)) {
            self.replicas.watch(topic);
            self.transactions.set_topic(topic, partitions);
            self.has_transactions = true;
        }
        if let Some((topic, partitions)) = image.topic(self.auto_topics.internal(CoordinatorType::Share)) {
            self.replicas.watch(topic);
            self.share_state.set_topic(topic, partitions);
            self.has_share_groups = true;
        }
        if core::mem::replace(&mut self.follows_metadata, true) {
            for record in changed {
                match record {
                    MetadataRecord::Partition { partition, .. } => self.apply_partition(ctx, image, *partition),
                    MetadataRecord::TopicSettings { id, settings } => self.configure_topic(ctx, image, *id, settings),
                    MetadataRecord::BrokerConfigs { .. } => self.configure_broker(ctx, image),
                    _ => {}
                }
            }
        } else {
            for (partition, _) in image.partitions() {
                self.apply_partition(ctx, image, partition);
            }
        }
        self.topics_changed |= changed.iter().any(changes_topics);
    }

    /// Notifies the coordinators of changes to their partitions, and only then of changes to topics, so that a
    /// coordinator that has lost leadership does not act on the topic changes.
    #[inline]
    pub(super) fn notify_coordinators(
        &mut self,
        ctx: &mut Context<'_>,
        image: &ClusterImage,
    ) -> Result<(), HaltReason> {
        match self.replicas.has_events() || self.topics_changed || self.has_transactions || self.has_share_groups {
            true => self.drive_coordinators(ctx, image),
            false => Ok(()),
        }
    }

    #[inline(never)]
    fn drive_coordinators(&mut self, ctx: &mut Context<'_>, image: &ClusterImage) -> Result<(), HaltReason> {
        loop {
            while let Some(event) = self.replicas.next_event() {
                if self.has_transactions && self.transactions.owns(event.partition()) {
                    self.transactions.on_replica(ctx, &mut self.replicas, image, event)?;
                } else if self.share_state.owns(event.partition()) {
                    self.share_state.on_replica(ctx, &mut self.replicas, image, event)?;
                } else {
                    self.groups.on_replica(ctx, &mut self.replicas, image, event)?;
                    self.has_share_groups |= self.groups.has_share_jobs();
                }
            }
            if core::mem::take(&mut self.topics_changed) {
                self.groups.topics_changed(ctx, &mut self.replicas, image);
                self.share_state.topics_changed(ctx, &mut self.replicas, image);
            }
            if self.has_transactions {
                self.drive_transactions(ctx, image);
            }
            if self.has_share_groups {
                self.drive_share_leader(ctx, image);
                self.drive_share_state(ctx, image);
            }
            if !self.replicas.has_events() {
                return Ok(());
            }
        }
    }

    /// Sends the pending requests of share leaders and group coordinators to the share coordinators.
    #[inline(never)]
    fn drive_share_state(&mut self, ctx: &mut Context<'_>, image: &ClusterImage) {
        self.groups
            .drive_share_jobs(ctx, &mut self.replicas, image, &mut self.persister);
        self.persister.drive(ctx, image);
    }

    #[inline(never)]
    pub(super) fn share_groups_deadline(&self) -> Option<Instant> {
        let leader = self.share_leader.as_ref().and_then(|leader| leader.deadline());
        earliest([self.share_state.deadline(), self.persister.deadline(), leader])
    }

    /// Passes a partition's state to its replica, or removes a replica that is no longer assigned to this broker.
    fn apply_partition(&mut self, ctx: &mut Context<'_>, image: &ClusterImage, partition: TopicPartition) {
        let topic = image.topics.get(&partition.topic);
        let Some((topic, state)) = topic.zip(image.partition(partition)) else {
            return;
        };
        if !state.replicas.contains(&self.lifecycle.id()) {
            return self.replicas.remove(ctx, partition);
        }
        let state = PartitionState {
            replicas: state.replicas.clone(),
            isr: state.isr.clone(),
            leader: state.leader,
            leader_epoch: state.leader_epoch,
            partition_epoch: state.partition_epoch,
        };
        let config = self.topic_config(image, topic.configured());
        self.replicas.apply(ctx, partition, &config, state);
    }
}

/// Whether a record creates a topic, adds a partition or deletes a topic.
fn changes_topics(record: &MetadataRecord) -> bool {
    match record {
        MetadataRecord::Topic { .. } | MetadataRecord::RemoveTopic { .. } => true,
        MetadataRecord::Partition { partition_epoch, .. } => *partition_epoch == PartitionEpoch(0),
        _ => false,
    }
}
