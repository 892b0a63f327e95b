//! How a leader handles Fetch and Produce requests.

use broker_core::protocol::{Acks, ErrorCode};
use broker_core::trace::{ProduceAnswered, ReplicaRole};
use broker_core::types::Offset;
use sim_events::describe;

use crate::model::{Context, FollowerFetch, ReplicaRef, Watermark};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::verdict::Check;

/// R12: a leader rejects fetches from another leader epoch or an older broker epoch.
#[derive(Default)]
pub(crate) struct FetchFencing;

impl Rule for FetchFencing {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    #[inline]
    fn follower_fetched(&mut self, ctx: &mut Context<'_>, leader: ReplicaRef<'_>, fetch: &FollowerFetch<'_>) {
        let (event, epoch, nodes) = (fetch.event, fetch.event.leader_epoch, ctx.nodes);
        if let Some(other) = event.fetched_in.filter(|other| *other != epoch) {
            let follower = nodes.named(event.follower);
            violation!(ctx, leader, Check::R12 => "a leader accepted a fetch of another epoch",
                "accepted a fetch of {follower} for leader epoch {other} as the leader of epoch {epoch}");
        }
        if fetch
            .before
            .is_some_and(|before| event.broker_epoch < before.broker_epoch)
        {
            violation!(ctx, leader, Check::R12 => "a leader accepted a fetch with a stale broker epoch",
                "accepted a fetch that {} had sent before it restarted", nodes.named(event.follower));
        }
    }
}

/// R13: `acks=all` succeeds if and only if the records are committed, and needs `min.insync.replicas`.
#[derive(Default)]
pub(crate) struct AcksAll;

impl Rule for AcksAll {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn produce_responded(&mut self, ctx: &mut Context<'_>, replica: ReplicaRef<'_>, response: &ProduceAnswered) {
        let (Some((first, last)), Acks::All) = (response.offsets, response.acks) else {
            return;
        };
        let (partition, isr) = (replica.partition, response.isr_at_append);
        let committed = replica
            .high_watermark
            .min(response.high_watermark)
            .min(partition.committed_log.ever_end);
        let min = partition.guarantee.min_insync_replicas;
        // The setting and the replicas may have changed since the append, and this response may be for a later retry of
        // the batch.
        let was_too_small = || match partition.append_of(first, ctx.at) {
            Some(append) => {
                append.at.time >= partition.guarantee.since && isr < replica.fewest_known_replicas(append.at)
            }
            None => isr < replica.known_replicas(ctx.at),
        };
        let leads = replica.leading.is_some() || partition.deleted.is_some();
        let category = match response.error {
            ErrorCode::None if !leads => "acks=all was answered by a replica that does not lead",
            ErrorCode::None if last >= committed => "acks=all was answered before the record was committed",
            ErrorCode::RequestTimedOut if last < committed && leads => "a committed record was answered as timed out",
            ErrorCode::NotEnoughReplicas => "a refused record was appended",
            _ if isr < min && was_too_small() => "acks=all was accepted under min.insync.replicas",
            _ => return,
        };
        let (error, offsets) = (describe::error_name(response.error), describe::offsets(first, last));
        violation!(ctx, replica, Check::R13 => category,
            "answered acks=all for {offsets} with error code {error}; the high watermark was {committed}, the ISR \
             size at the append {isr} and min.insync.replicas={min}");
    }
}

/// D5: with `flush.messages=1`, nothing is acknowledged before it is flushed.
#[derive(Default)]
pub(crate) struct FlushBeforeAck;

impl Rule for FlushBeforeAck {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    #[inline]
    fn high_watermark_changed(&mut self, ctx: &mut Context<'_>, leader: ReplicaRef<'_>, change: &Watermark<'_>) {
        let event = change.event;
        if event.role == ReplicaRole::Leader
            && event.to >= change.before
            && leader.leading_in(event.leader_epoch).is_some()
        {
            check_flushed(ctx, leader, event.to, "a leader committed what it had not flushed");
        }
    }

    #[inline]
    fn follower_fetched(&mut self, ctx: &mut Context<'_>, leader: ReplicaRef<'_>, fetch: &FollowerFetch<'_>) {
        let follower = leader.peer(fetch.follower);
        if leader.partition.guarantee.flushes_each
            && follower.epoch == fetch.event.leader_epoch
            && follower.is_live(ctx)
        {
            let category = "a follower fetched again before its log was flushed";
            check_flushed(ctx, follower, fetch.event.fetch_offset, category);
        }
    }

    fn produce_responded(&mut self, ctx: &mut Context<'_>, leader: ReplicaRef<'_>, response: &ProduceAnswered) {
        if let (Some((_, last)), Acks::Leader, ErrorCode::None) = (response.offsets, response.acks, response.error) {
            check_flushed(ctx, leader, last.next(), "acks=1 was answered before a flush");
        }
    }
}

#[inline]
fn check_flushed(ctx: &mut Context<'_>, replica: ReplicaRef<'_>, acknowledged: Offset, category: &str) {
    // A log that a power loss has left empty has nothing to flush.
    let flushed = replica.replica_log.flushed.max(replica.replica_log.start);
    if replica.partition.guarantee.flushes_each && acknowledged > flushed {
        violation!(ctx, replica, Check::D5 => category,
            "acknowledged the offsets below {acknowledged}, but had flushed only those below {flushed}");
    }
}
