//! Replication throttles (KIP-73).

use broker_core::config::ThrottleSide;
use broker_core::protocol::Response;
use broker_core::sorted::SortedMap;
use broker_core::trace::{Event, ReplicaThrottled};
use broker_core::types::{NodeId, TopicPartition};
use sim_events::history::SimTime;

use crate::model::wire::{Exchange, RequestSummary};
use crate::model::{Context, Harm, Model, ReplicaRef, RoleChange, format};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::verdict::Check;

/// A throttle holds back only the listed replicas that are out of sync.
#[derive(Default)]
pub(crate) struct ReplicationThrottles {
    /// For each follower and partition, the time since which its fetches have reached the leader's high watermark.
    caught_up: SortedMap<(NodeId, TopicPartition), SimTime>,
    /// When each broker last had a replica move to a new leader epoch.
    role_changed: SortedMap<NodeId, SimTime>,
}

impl Rule for ReplicationThrottles {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    #[inline]
    fn event(&mut self, ctx: &mut Context<'_>, model: &Model, event: &Event) {
        if let Event::ReplicaThrottled(payload) = event {
            self.held_back(ctx, model, payload);
        }
    }

    fn role_changed(&mut self, ctx: &mut Context<'_>, replica: ReplicaRef<'_>, _: &RoleChange<'_>) {
        self.caught_up.remove(&(ctx.node, replica.partition.id));
        self.role_changed.insert(ctx.node, ctx.at.time);
    }

    #[inline]
    fn response_received(&mut self, ctx: &mut Context<'_>, model: &Model, exchange: &Exchange, response: &Response) {
        let (RequestSummary::Fetch(fetch), Response::Fetch(body)) = (&exchange.requested, response) else {
            return;
        };
        if !model.limits.has_throttles || fetch.is_from_consumer || fetch.is_metadata_fetch || !body.error.is_ok() {
            return;
        }
        // A follower discards the response to a fetch of an earlier leader epoch, however late it arrives.
        let may_be_discarded = self.role_changed.get(&ctx.node) > Some(&exchange.sent);
        for data in &body.partitions {
            let Some(last) = data.records.last() else { continue };
            let is_intact = data
                .records
                .iter()
                .all(|batch| batch.crc() == format::content_crc(batch.bytes()));
            let replica = (ctx.node, data.partition);
            // With stale leader epochs, the follower's log can end in the middle of one of the leader's batches, which
            // it then cannot append.
            let stale = Harm::StaleEpochs.ongoing().node(ctx.node);
            let may_be_refused = model.find(data.partition).is_some_and(|log| log.is_damaged(stale));
            if !may_be_discarded && !may_be_refused && is_intact && last.next_offset() >= data.high_watermark {
                self.caught_up.entry(replica).or_insert(ctx.at.time);
            } else {
                self.caught_up.remove(&replica);
            }
        }
    }
}

impl ReplicationThrottles {
    #[cold]
    fn held_back(&mut self, ctx: &mut Context<'_>, model: &Model, event: &ReplicaThrottled) {
        let (partition, follower, side) = (event.partition, event.follower, event.side);
        let broker = ctx.node;
        let why_not = if !model.limits.is_throttled(ctx, broker, side, partition) {
            format!("{} does not list its replica", side.replicas_key())
        } else if model.limits.rate(ctx, broker, side).is_none() {
            format!("it has no {}", side.rate_key())
        } else if side == ThrottleSide::Leader && is_in_isr(model, partition, broker, follower) == Some(true) {
            "the follower is in the ISR".to_owned()
        } else if side == ThrottleSide::Follower
            && self
                .caught_up
                .get(&(broker, partition))
                .is_some_and(|since| *since < ctx.at.time)
        {
            "the follower has caught up".to_owned()
        } else {
            return;
        };
        let (label, follower) = (model.label(partition), ctx.nodes.named(follower));
        violation!(ctx, ctx.name(), Check::UnjustifiedThrottle => "a replica without a throttle was held back",
            "throttled the replication of {label} to {follower}, although {why_not}");
    }
}

/// Whether `leader` has `follower` in its ISR.
fn is_in_isr(model: &Model, id: TopicPartition, leader: NodeId, follower: NodeId) -> Option<bool> {
    let partition = model.find(id)?;
    let leading = partition.replicas[partition.slot_of(leader)?].leading.as_ref()?;
    Some(leading.isr.contains(partition.slot_of(follower)?))
}
