//! Replication throttles (KIP-73).

use broker_core::config::ThrottleSide;
use broker_core::protocol::Response;
use broker_core::sorted::SortedMap;
use broker_core::trace::{Event, ReplicaThrottled};
use broker_core::types::{NodeId, TopicPartition};
use sim_events::history::SimTime;

use crate::model::wire::{Asked, Exchange};
use crate::model::{Harm, Model, ReplicaRef, RoleChange, Scene, format};
use crate::rule::{Rule, Tier, violation};
use crate::verdict::Check;

/// A throttle holds back only the listed replicas that are out of sync.
#[derive(Default)]
pub(crate) struct ReplicationThrottles {
    /// Since when the records that each follower got have taken it to the leader's high watermark.
    caught_up: SortedMap<(NodeId, TopicPartition), SimTime>,
    /// When a replica of each broker last got another leader epoch.
    role_changed: SortedMap<NodeId, SimTime>,
}

impl Rule for ReplicationThrottles {
    const EVIDENCE: Tier = Tier::Brokers;

    #[inline]
    fn fact(&mut self, scene: &mut Scene<'_>, model: &Model, event: &Event) {
        if let Event::ReplicaThrottled(fact) = event {
            self.held_back(scene, model, fact);
        }
    }

    fn role_changed(&mut self, scene: &mut Scene<'_>, replica: ReplicaRef<'_>, _: &RoleChange<'_>) {
        self.caught_up.remove(&(scene.node, replica.partition.id));
        self.role_changed.insert(scene.node, scene.at.time);
    }

    #[inline]
    fn response_received(&mut self, scene: &mut Scene<'_>, model: &Model, exchange: &Exchange, response: &Response) {
        let (Asked::Fetch(fetch), Response::Fetch(body)) = (&exchange.asked, response) else {
            return;
        };
        if !model.limits.has_throttles || fetch.is_of_consumer || fetch.is_of_metadata || !body.error.is_ok() {
            return;
        }
        // A follower discards the response to a fetch of an earlier leader epoch, however late it arrives.
        let may_be_discarded = self.role_changed.get(&scene.node) > Some(&exchange.sent);
        for answer in &body.partitions {
            let Some(last) = answer.records.last() else { continue };
            let is_intact = answer
                .records
                .iter()
                .all(|batch| batch.crc() == format::content(batch.bytes()));
            let replica = (scene.node, answer.partition);
            // With stale epochs, its log can end within one of the leader's batches, which it then cannot append.
            let stale = Harm::StaleEpochs.ongoing().node(scene.node);
            let may_be_refused = model.find(answer.partition).is_some_and(|log| log.is_damaged(stale));
            if !may_be_discarded && !may_be_refused && is_intact && last.next_offset() >= answer.high_watermark {
                self.caught_up.entry(replica).or_insert(scene.at.time);
            } else {
                self.caught_up.remove(&replica);
            }
        }
    }
}

impl ReplicationThrottles {
    #[cold]
    fn held_back(&mut self, scene: &mut Scene<'_>, model: &Model, fact: &ReplicaThrottled) {
        let (partition, follower, side) = (fact.partition, fact.follower, fact.side);
        let broker = scene.node;
        let why_not = if !model.limits.lists(scene, broker, side, partition) {
            format!("{} does not list its replica", side.replicas_key())
        } else if model.limits.rate(scene, broker, side).is_none() {
            format!("it has no {}", side.rate_key())
        } else if side == ThrottleSide::Leader && is_in_isr(model, partition, broker, follower) == Some(true) {
            "the follower is in the ISR".to_owned()
        } else if side == ThrottleSide::Follower
            && self
                .caught_up
                .get(&(broker, partition))
                .is_some_and(|since| *since < scene.at.time)
        {
            "the follower has caught up".to_owned()
        } else {
            return;
        };
        let (label, follower) = (model.label(partition), scene.nodes.named(follower));
        violation!(scene, scene.name(), Check::UnjustifiedThrottle => "a replica without a throttle was held back",
            "throttled the replication of {label} to {follower}, although {why_not}");
    }
}

/// Whether `leader` has `follower` in its ISR.
fn is_in_isr(model: &Model, id: TopicPartition, leader: NodeId, follower: NodeId) -> Option<bool> {
    let partition = model.find(id)?;
    let leading = partition.replicas[partition.slot_of(leader)?].leading.as_ref()?;
    Some(leading.isr.contains(partition.slot_of(follower)?))
}
