//! The broker as a transaction participant: writes transaction markers, and has the coordinator verify transactional
//! writes.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::BrokerRole;
use crate::config::BrokerConfig;
use crate::controller::image::ClusterImage;
use crate::coordinator::{PartialResponses, ResponseId, Topics as _};
use crate::group::CompletionId;
use crate::machine::{Context, Instant, ReplyTo, earliest};
use crate::protocol::{
    EndTxnMarker, ErrorCode, TxnOffsetCommitRequest, WritableTxnMarker, WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};
use crate::replica::{MarkerId, VerificationId};
use crate::sorted::SortedMap;
use crate::transaction::Verifier;
use crate::types::{NodeId, TopicName, TransactionResult, TransactionVersion, TransactionalId};

/// The transactional requests that wait for a coordinator or for replicas.
pub(super) struct Participant {
    pub verifier: Verifier,
    commits: SortedMap<VerificationId, (ReplyTo, Box<TxnOffsetCommitRequest>)>,
    responses: PartialResponses<WriteTxnMarkersResponse>,
    /// For each marker being written: its pending response, and the indexes of its producer and partition in that
    /// response.
    markers: SortedMap<Write, (ResponseId, usize, usize)>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Write {
    Replica(MarkerId),
    GroupCoordinator(CompletionId),
}

impl Participant {
    pub fn new(config: &BrokerConfig) -> Participant {
        Participant {
            verifier: Verifier::new(config),
            commits: SortedMap::new(),
            responses: PartialResponses::new(),
            markers: SortedMap::new(),
        }
    }

    fn marker_written(&mut self, ctx: &mut Context<'_>, write: Write, error: ErrorCode) {
        if let Some((response, marker, partition)) = self.markers.remove(&write) {
            let fill = |response: &mut WriteTxnMarkersResponse| response.markers[marker].1[partition].1 = error;
            self.responses.fill(ctx, response, fill);
        }
    }
}

impl BrokerRole {
    pub(super) fn on_write_txn_markers(
        &mut self,
        ctx: &mut Context<'_>,
        image: &ClusterImage,
        reply_to: ReplyTo,
        request: &WriteTxnMarkersRequest,
        versions: &[TransactionVersion],
    ) {
        self.has_transactions = true;
        let unanswered = |marker: &WritableTxnMarker| {
            let results = marker.partitions.iter().map(|partition| (*partition, ErrorCode::None));
            (marker.producer_id, results.collect())
        };
        let markers: Vec<_> = request.markers.iter().map(unanswered).collect();
        let parts = request.markers.iter().map(|marker| marker.partitions.len()).sum();
        let responses = &mut self.participant.responses;
        let response = responses.begin(ctx, reply_to, WriteTxnMarkersResponse { markers }, parts);
        let offsets = image.topic(&TopicName::CONSUMER_OFFSETS.into()).map(|(id, _)| id);
        for (marker_index, marker) in request.markers.iter().enumerate() {
            let control = EndTxnMarker {
                committed: marker.result == TransactionResult::Commit,
                coordinator_epoch: marker.coordinator_epoch,
            };
            let batch = control.batch(marker.producer_id, marker.producer_epoch, ctx.wall);
            let must_bump_epoch = versions.get(marker_index) == Some(&TransactionVersion::V2);
            for (index, partition) in marker.partitions.iter().copied().enumerate() {
                let write = if must_bump_epoch && self.replicas.has_transaction_in_epoch(partition, &batch) {
                    Write::Replica(self.replicas.refuse_marker(ErrorCode::InvalidProducerEpoch))
                } else if Some(partition.topic) == offsets {
                    let (groups, replicas) = (&mut self.groups, &mut self.replicas);
                    Write::GroupCoordinator(groups.complete_transaction(ctx, replicas, image, partition, &batch))
                } else {
                    Write::Replica(self.replicas.append_marker(ctx, partition, &batch))
                };
                self.participant.markers.insert(write, (response, marker_index, index));
            }
        }
    }

    pub(super) fn on_txn_offset_commit(
        &mut self,
        ctx: &mut Context<'_>,
        image: &ClusterImage,
        reply_to: ReplyTo,
        request: Box<TxnOffsetCommitRequest>,
    ) {
        self.has_transactions = true;
        let Some(partition) = self.groups.route_transactional(ctx, image, reply_to, &request) else {
            return;
        };
        let verification = self.replicas.verify_for_coordinator(
            ctx,
            partition,
            request.transactional_id.clone(),
            request.producer_id,
            request.producer_epoch,
            request.transaction_version,
        );
        self.participant.commits.insert(verification, (reply_to, request));
    }

    /// Passes messages between the replicas and the coordinators, and sends the requests that are due. Any of these
    /// steps may append to a log.
    #[inline(never)]
    pub(super) fn drive_transactions(&mut self, ctx: &mut Context<'_>, image: &ClusterImage) {
        while let Some(verification) = self.replicas.next_verification() {
            let coordinator = self.transaction_coordinator(image, &verification.transactional_id);
            let verifier = &mut self.participant.verifier;
            verifier.add(ctx, &mut self.replicas, coordinator, verification);
        }
        self.participant.verifier.drive(ctx);
        while let Some((verification, verified)) = self.replicas.next_verified() {
            if let Some((reply_to, request)) = self.participant.commits.remove(&verification) {
                let (groups, replicas) = (&mut self.groups, &mut self.replicas);
                groups.commit_transactional(ctx, replicas, image, reply_to, &request, verified);
            }
        }
        self.transactions.drive(ctx, &mut self.replicas, image);
        while let Some((id, error)) = self.replicas.next_marker_result() {
            self.participant.marker_written(ctx, Write::Replica(id), error);
        }
        while let Some((id, error)) = self.groups.next_completion() {
            self.participant.marker_written(ctx, Write::GroupCoordinator(id), error);
        }
    }

    #[inline(never)]
    pub(super) fn transactions_deadline(&self) -> Option<Instant> {
        earliest([self.transactions.deadline(), self.participant.verifier.deadline()])
    }

    fn transaction_coordinator(&self, image: &ClusterImage, id: &TransactionalId) -> Option<NodeId> {
        image.partition(self.transactions.partition_of(id)?)?.leader
    }
}
