//! Sends leaders' ISR proposals to the controller, one AlterPartition request at a time (KIP-497; Kafka's
//! `AlterPartitionManager`).

use alloc::vec::Vec;
use core::time::Duration;

use crate::config::millis;
use crate::machine::{Channel, Context, Instant, RequestId};
use crate::protocol::{AlterPartitionRequest, AlterPartitionResponse, AlterPartitionResult, ErrorCode};
use crate::replica::Replicas;
use crate::replica::partition::Moved;
use crate::sorted::SortedSet;
use crate::trace::Branch;
use crate::types::{LeaderEpoch, NodeId, TopicPartition};

/// The pause after a failed AlterPartition.
const RETRY: Duration = Duration::from_millis(50);

/// The ISR proposals that are queued or in flight.
#[derive(Default)]
pub(super) struct AlterPartitions {
    controller: Option<NodeId>,
    queued: SortedSet<TopicPartition>,
    in_flight: Option<InFlight>,
    retry_at: Option<Instant>,
}

struct InFlight {
    id: RequestId,
    give_up_at: Instant,
    sent: Vec<(TopicPartition, LeaderEpoch)>,
}

impl AlterPartitions {
    /// Queues the partition's proposal for sending.
    pub fn enqueue(&mut self, id: TopicPartition) {
        self.queued.insert(id);
    }

    /// Removes the partition's proposal from the queue.
    pub fn forget(&mut self, id: TopicPartition) {
        self.queued.remove(&id);
    }

    #[inline]
    pub fn deadline(&self) -> Option<Instant> {
        match &self.in_flight {
            Some(in_flight) => Some(in_flight.give_up_at),
            None => self.retry_at,
        }
    }
}

impl Replicas {
    /// Sets the controller that gets the proposals. A request in flight to the previous controller is sent again.
    #[inline]
    pub fn set_controller(&mut self, ctx: &mut Context<'_>, controller: Option<NodeId>) {
        if self.alter.controller != controller {
            // Close the connection. Otherwise nothing would time out the abandoned request, and later ones would queue
            // behind it.
            if let (Some(previous), Some(_)) = (self.alter.controller, &self.alter.in_flight) {
                ctx.out.disconnect(Channel::AlterPartition, previous);
            }
            self.alter.controller = controller;
            self.send_again(ctx, Duration::ZERO);
            self.settle(ctx);
        }
    }

    /// Proposes to remove lagging followers from the ISR of every partition that this broker leads.
    pub(super) fn shrink_isrs(&mut self, ctx: &mut Context<'_>) {
        for (id, partition) in self.partitions.iter_mut() {
            let moved = partition.shrink_isr(ctx, self.local.view());
            if moved != Moved::default() {
                self.moved.push((id, moved));
            }
        }
    }

    /// Sends all queued proposals, unless a request is in flight.
    #[inline]
    pub(super) fn send_alter_partition(&mut self, ctx: &mut Context<'_>) {
        if !self.alter.queued.is_empty() {
            self.send_proposals(ctx);
        }
    }

    #[cold]
    fn send_proposals(&mut self, ctx: &mut Context<'_>) {
        let (Some(controller), Some(broker_epoch)) = (self.alter.controller, self.local.broker_epoch) else {
            return;
        };
        if self.alter.in_flight.is_some() || self.alter.retry_at.is_some_and(|at| ctx.now < at) {
            return;
        }
        let mut sent = Vec::new();
        let mut partitions = Vec::new();
        for id in core::mem::take(&mut self.alter.queued) {
            let Some(partition) = self.partitions.get_mut(&id) else {
                continue;
            };
            if let Some(proposal) = partition.send_proposal(broker_epoch) {
                sent.push((id, proposal.leader_epoch));
                partitions.push(proposal);
            }
        }
        if partitions.is_empty() {
            return;
        }
        let request = AlterPartitionRequest {
            broker: self.local.id,
            broker_epoch,
            partitions,
        };
        self.alter.retry_at = None;
        self.alter.in_flight = Some(InFlight {
            id: ctx.request(Channel::AlterPartition, controller, request.into()),
            give_up_at: ctx.now + millis(self.config.controller_socket_timeout_ms),
            sent,
        });
    }

    /// Handles the controller's AlterPartition response. Returns false if it does not match the request in flight.
    #[inline(never)]
    pub(super) fn on_altered(
        &mut self,
        ctx: &mut Context<'_>,
        id: RequestId,
        response: AlterPartitionResponse,
    ) -> bool {
        let is_mine = self
            .alter
            .in_flight
            .as_ref()
            .is_some_and(|in_flight| in_flight.id == id);
        if !is_mine {
            return false;
        }
        if !response.error.is_ok() {
            self.send_again(ctx, RETRY);
            return true;
        }
        let in_flight = self.alter.in_flight.take().expect("it was just there");
        for result in response.partitions {
            let sent = in_flight.sent.iter().find(|(sent, _)| *sent == result.partition);
            if let Some((_, epoch)) = sent {
                self.apply_altered(ctx, *epoch, &result);
            }
        }
        true
    }

    /// Applies the controller's result for one proposal (Kafka's `Partition.handleAlterPartitionError`).
    fn apply_altered(&mut self, ctx: &mut Context<'_>, epoch: LeaderEpoch, result: &AlterPartitionResult) {
        use ErrorCode as E;
        let id = result.partition;
        let Some(partition) = self.partitions.get_mut(&id) else {
            return;
        };
        if partition.leader_epoch() != epoch {
            return;
        }
        let moved = match result.error {
            E::None if result.leader_epoch == epoch => {
                partition.isr_committed(ctx, self.local.view(), &result.isr, result.partition_epoch)
            }
            // A newer state will arrive through the metadata log. Until then the proposal stays in the maximal ISR,
            // since it may have been committed.
            E::None
            | E::FencedLeaderEpoch
            | E::InvalidUpdateVersion
            | E::InvalidRequest
            | E::UnknownTopicOrPartition
            | E::UnknownTopicId
            | E::NewLeaderElected => return,
            E::IneligibleReplica => partition.isr_rejected(ctx, self.local.view(), result.error),
            _ => {
                partition.send_proposal_again();
                self.alter.enqueue(id);
                self.alter.retry_at = Some(ctx.now + RETRY);
                return;
            }
        };
        self.moved.push((id, moved));
        // Make each follower's next fetch check again whether it may join the ISR.
        self.notify_readers(id, |session| session.replica.is_some());
    }

    /// Handles the loss of the AlterPartition connection to `controller`.
    pub fn on_alter_disconnected(&mut self, ctx: &mut Context<'_>, controller: NodeId) {
        if self.alter.controller == Some(controller) {
            self.send_again(ctx, RETRY);
        }
        self.settle(ctx);
    }

    pub(super) fn alter_on_wake(&mut self, ctx: &mut Context<'_>) {
        let is_late = self
            .alter
            .in_flight
            .as_ref()
            .is_some_and(|in_flight| in_flight.give_up_at <= ctx.now);
        if is_late {
            if let Some(controller) = self.alter.controller {
                ctx.out.disconnect(Channel::AlterPartition, controller);
            }
            self.send_again(ctx, Duration::ZERO);
        }
        self.alter.retry_at.take_if(|at| *at <= ctx.now);
    }

    /// Treats the request in flight as lost, and sends its proposals again after `pause`.
    fn send_again(&mut self, ctx: &mut Context<'_>, pause: Duration) {
        let Some(in_flight) = self.alter.in_flight.take() else {
            return;
        };
        ctx.out.reached(Branch::ProposalSentAgain);
        for (id, _) in in_flight.sent {
            if let Some(partition) = self.partitions.get_mut(&id)
                && partition.send_proposal_again()
            {
                self.alter.enqueue(id);
            }
        }
        self.alter.retry_at = Some(ctx.now + pause);
    }
}
