//! How a leader handles Fetch and Produce requests.

use broker_core::protocol::{Acks, ErrorCode};
use broker_core::trace::{ProduceAnswered, ReplicaRole};
use broker_core::types::Offset;
use sim_events::words;

use crate::model::{FollowerFetch, ReplicaRef, Scene, Watermark};
use crate::rule::{Rule, Tier, violation};
use crate::verdict::Check;

/// R12: a leader rejects fetches from another leader epoch or an older broker epoch.
#[derive(Default)]
pub(crate) struct FetchFencing;

impl Rule for FetchFencing {
    const EVIDENCE: Tier = Tier::Brokers;

    #[inline]
    fn follower_fetched(&mut self, scene: &mut Scene<'_>, leader: ReplicaRef<'_>, fetch: &FollowerFetch<'_>) {
        let (fact, epoch, nodes) = (fetch.fact, fetch.fact.leader_epoch, scene.nodes);
        if let Some(other) = fact.fetched_in.filter(|other| *other != epoch) {
            let follower = nodes.named(fact.follower);
            violation!(scene, leader, Check::R12 => "a leader accepted a fetch of another epoch",
                "accepted a fetch of {follower} for leader epoch {other} as the leader of epoch {epoch}");
        }
        if fetch
            .before
            .is_some_and(|before| fact.broker_epoch < before.broker_epoch)
        {
            violation!(scene, leader, Check::R12 => "a leader accepted a fetch with a stale broker epoch",
                "accepted a fetch that {} had sent before it restarted", nodes.named(fact.follower));
        }
    }
}

/// R13: `acks=all` succeeds if and only if the records are committed, and needs `min.insync.replicas`.
#[derive(Default)]
pub(crate) struct AcksAll;

impl Rule for AcksAll {
    const EVIDENCE: Tier = Tier::Brokers;

    fn produce_answered(&mut self, scene: &mut Scene<'_>, replica: ReplicaRef<'_>, answer: &ProduceAnswered) {
        let (Some((first, last)), Acks::All) = (answer.offsets, answer.acks) else {
            return;
        };
        let (partition, isr) = (replica.partition, answer.isr_at_append);
        let committed = replica
            .high_watermark
            .min(answer.high_watermark)
            .min(partition.ledger.ever_end);
        let min = partition.promise.min_insync_replicas;
        // The setting and the replicas may have changed since the append, and this may be a later retry of its batch.
        let was_too_small = || match partition.append_of(first, scene.at) {
            Some(append) => append.at.time >= partition.promise.since && isr < replica.fewest_known_replicas(append.at),
            None => isr < replica.known_replicas(scene.at),
        };
        let leads = replica.leading.is_some() || partition.deleted.is_some();
        let shape = match answer.error {
            ErrorCode::None if !leads => "acks=all was answered by a replica that does not lead",
            ErrorCode::None if last >= committed => "acks=all was answered before the record was committed",
            ErrorCode::RequestTimedOut if last < committed && leads => "a committed record was answered as timed out",
            ErrorCode::NotEnoughReplicas => "a refused record was appended",
            _ if isr < min && was_too_small() => "acks=all was accepted under min.insync.replicas",
            _ => return,
        };
        let (error, offsets) = (words::error_name(answer.error), words::offsets(first, last));
        violation!(scene, replica, Check::R13 => shape,
            "answered acks=all for {offsets} with error code {error}; the high watermark was {committed}, the ISR \
             size at the append {isr} and min.insync.replicas={min}");
    }
}

/// D5: with `flush.messages=1`, nothing is acknowledged before it is flushed.
#[derive(Default)]
pub(crate) struct FlushBeforeAck;

impl Rule for FlushBeforeAck {
    const EVIDENCE: Tier = Tier::Brokers;

    #[inline]
    fn high_watermark_changed(&mut self, scene: &mut Scene<'_>, leader: ReplicaRef<'_>, change: &Watermark<'_>) {
        let fact = change.fact;
        if fact.role == ReplicaRole::Leader
            && fact.to >= change.before
            && leader.leading_in(fact.leader_epoch).is_some()
        {
            check_flushed(scene, leader, fact.to, "a leader committed what it had not flushed");
        }
    }

    #[inline]
    fn follower_fetched(&mut self, scene: &mut Scene<'_>, leader: ReplicaRef<'_>, fetch: &FollowerFetch<'_>) {
        let follower = leader.peer(fetch.follower);
        if leader.partition.promise.flushes_each && follower.epoch == fetch.fact.leader_epoch && follower.is_live(scene)
        {
            let shape = "a follower fetched again before its log was flushed";
            check_flushed(scene, follower, fetch.fact.fetch_offset, shape);
        }
    }

    fn produce_answered(&mut self, scene: &mut Scene<'_>, leader: ReplicaRef<'_>, answer: &ProduceAnswered) {
        if let (Some((_, last)), Acks::Leader, ErrorCode::None) = (answer.offsets, answer.acks, answer.error) {
            check_flushed(scene, leader, last.next(), "acks=1 was answered before a flush");
        }
    }
}

#[inline]
fn check_flushed(scene: &mut Scene<'_>, replica: ReplicaRef<'_>, acknowledged: Offset, shape: &str) {
    // A log that a power loss has left empty has nothing to flush.
    let flushed = replica.mirror.flushed.max(replica.mirror.start);
    if replica.partition.promise.flushes_each && acknowledged > flushed {
        violation!(scene, replica, Check::D5 => shape,
            "acknowledged the offsets below {acknowledged}, but had flushed only those below {flushed}");
    }
}
