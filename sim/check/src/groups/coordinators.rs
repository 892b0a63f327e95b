//! G1: each leader epoch of the offsets topic has one coordinator, which replays its log before it responds.

use broker_core::protocol::Compacted;
use broker_core::sorted::SortedMap;
use broker_core::trace::{CoordinatorLoaded, Event, ReplicaRole};
use broker_core::types::{LeaderEpoch, NodeId, Offset, PartitionIndex, TopicPartition};

use super::written::Written;
use crate::model::groups::Group;
use crate::model::groups::coordinators::Term;
use crate::model::mirror::count_below;
use crate::model::{Append, Model, ReplicaRef, Scene};
use crate::rule::{Rule, Tier};
use crate::verdict::Check;

#[derive(Default)]
pub(crate) struct Coordinators {
    of_epoch: SortedMap<(TopicPartition, LeaderEpoch), NodeId>,
    /// What leaders wrote to the offsets topic.
    written: SortedMap<PartitionIndex, Written>,
}

impl Rule for Coordinators {
    const EVIDENCE: Tier = Tier::Brokers;

    #[inline]
    fn appended(&mut self, _: &mut Scene<'_>, replica: ReplicaRef<'_>, append: &Append<'_>) {
        if replica.partition.is_offsets_log() && append.role == ReplicaRole::Leader {
            self.written
                .entry(replica.partition.id.partition)
                .or_default()
                .insert(append.batch);
        }
    }

    fn fact(&mut self, scene: &mut Scene<'_>, model: &Model, event: &Event) {
        match event {
            Event::CoordinatorLoading(fact) => self.check_unique(scene, model, fact.partition, fact.leader_epoch),
            Event::CoordinatorLoaded(fact) => {
                self.check_unique(scene, model, fact.partition, fact.leader_epoch);
                self.check_state(scene, model, fact);
            }
            _ => {}
        }
    }

    fn group_fact(&mut self, scene: &mut Scene<'_>, model: &Model, group: &Group, term: Option<Term>, event: &Event) {
        let did = match (event, term) {
            (Event::OffsetsFetched(_), None) => "returned the offsets",
            (Event::TxnOffsetCommitted(_), None) => "accepted a transaction's offsets",
            _ => return,
        };
        let (node, coordinators) = (scene.name(), &model.groups.coordinators);
        let (shape, why) = match coordinators.is_loading(scene, coordinators.partition_of(&group.id)) {
            true => ("a coordinator responded while it was loading", "was still loading it"),
            false => (
                "a broker responded that is not the coordinator",
                "is not its coordinator",
            ),
        };
        scene.finds(Check::G1, shape, || {
            format!("{node} {did} of group {} although it {why}", group.id)
        });
    }
}

impl Coordinators {
    fn check_unique(&mut self, scene: &mut Scene<'_>, model: &Model, partition: TopicPartition, epoch: LeaderEpoch) {
        if let Some(other) = self
            .of_epoch
            .insert((partition, epoch), scene.node)
            .filter(|other| *other != scene.node)
        {
            let (other, node, label) = (scene.nodes.named(other), scene.name(), model.label(partition));
            scene.finds(Check::G1, "two coordinators in one epoch", || {
                format!("{other} and {node} both coordinate {label} in epoch {epoch}")
            });
        }
    }

    fn check_state(&self, scene: &mut Scene<'_>, model: &Model, fact: &CoordinatorLoaded) {
        if let Some(expected) = self
            .replay(model, scene.node, fact)
            .filter(|expected| *expected != fact.digest)
        {
            let (node, label, end, digest) = (scene.name(), model.label(fact.partition), fact.end, fact.digest);
            scene.finds(Check::G1, "a coordinator loaded a state that differs from its log", || {
                format!("{node} loaded {label} up to offset {end} with digest {digest:016x}, but the log has {expected:016x}")
            });
        }
    }

    /// The digest of what `node` should have loaded, if all of its log is known.
    fn replay(&self, model: &Model, node: NodeId, fact: &CoordinatorLoaded) -> Option<u64> {
        let replica = model.find(fact.partition).and_then(|log| log.replica_on(node));
        let batches = replica.as_ref().map_or(&[][..], |replica| replica.mirror.batches());
        let batches = &batches[..count_below(batches, fact.end)];
        let mut state = Compacted::default();
        let mut written = self.written.get(&fact.partition.partition).map(Written::reader);
        for batch in batches {
            state.take_in(&written.as_mut()?.get(batch.base, batch.crc)?).ok()?;
        }
        (batches.last().map_or(Offset::ZERO, |last| last.next) == fact.end).then(|| state.digest())
    }
}
