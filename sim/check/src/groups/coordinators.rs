//! G1: each leader epoch of the offsets topic has one coordinator, which replays its log before it responds.

use broker_core::protocol::Compacted;
use broker_core::sorted::SortedMap;
use broker_core::trace::{CoordinatorLoaded, Event, ReplicaRole};
use broker_core::types::{LeaderEpoch, NodeId, Offset, PartitionIndex, TopicPartition};

use super::written::WrittenBatches;
use crate::model::groups::Group;
use crate::model::groups::coordinators::Term;
use crate::model::replica_log::count_below;
use crate::model::{Append, Context, Model, ReplicaRef};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::Check;

#[derive(Default)]
pub(crate) struct Coordinators {
    of_epoch: SortedMap<(TopicPartition, LeaderEpoch), NodeId>,
    /// The batches that leaders wrote to each partition of the offsets topic.
    written: SortedMap<PartitionIndex, WrittenBatches>,
}

impl Rule for Coordinators {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    #[inline]
    fn appended(&mut self, _: &mut Context<'_>, replica: ReplicaRef<'_>, append: &Append<'_>) {
        if replica.partition.is_offsets_log() && append.role == ReplicaRole::Leader {
            self.written
                .entry(replica.partition.id.partition)
                .or_default()
                .insert(append.batch);
        }
    }

    fn event(&mut self, ctx: &mut Context<'_>, model: &Model, event: &Event) {
        match event {
            Event::CoordinatorLoading(event) => self.check_unique(ctx, model, event.partition, event.leader_epoch),
            Event::CoordinatorLoaded(event) => {
                self.check_unique(ctx, model, event.partition, event.leader_epoch);
                self.check_state(ctx, model, event);
            }
            _ => {}
        }
    }

    fn group_event(&mut self, ctx: &mut Context<'_>, model: &Model, group: &Group, term: Option<Term>, event: &Event) {
        let did = match (event, term) {
            (Event::OffsetsFetched(_), None) => "returned the offsets",
            (Event::TxnOffsetCommitted(_), None) => "accepted a transaction's offsets",
            _ => return,
        };
        let (node, coordinators) = (ctx.name(), &model.groups.coordinators);
        let (category, why) = match coordinators.is_loading(ctx, coordinators.partition_of(&group.id)) {
            true => ("a coordinator responded while it was loading", "was still loading it"),
            false => (
                "a broker responded that is not the coordinator",
                "is not its coordinator",
            ),
        };
        ctx.bare_violation(Check::G1, category, || {
            format!("{node} {did} of group {} although it {why}", group.id)
        });
    }
}

impl Coordinators {
    fn check_unique(&mut self, ctx: &mut Context<'_>, model: &Model, partition: TopicPartition, epoch: LeaderEpoch) {
        if let Some(other) = self
            .of_epoch
            .insert((partition, epoch), ctx.node)
            .filter(|other| *other != ctx.node)
        {
            let (other, node, label) = (ctx.nodes.named(other), ctx.name(), model.label(partition));
            ctx.bare_violation(Check::G1, "two coordinators in one epoch", || {
                format!("{other} and {node} both coordinate {label} in epoch {epoch}")
            });
        }
    }

    fn check_state(&self, ctx: &mut Context<'_>, model: &Model, event: &CoordinatorLoaded) {
        if let Some(expected) = self
            .replay(model, ctx.node, event)
            .filter(|expected| *expected != event.digest)
        {
            let (node, label, end, digest) = (ctx.name(), model.label(event.partition), event.end, event.digest);
            ctx.bare_violation(Check::G1, "a coordinator loaded a state that differs from its log", || {
                format!("{node} loaded {label} up to offset {end} with digest {digest:016x}, but the log has {expected:016x}")
            });
        }
    }

    /// The digest of the state that `node` should have loaded. `None` unless its entire log is known.
    fn replay(&self, model: &Model, node: NodeId, event: &CoordinatorLoaded) -> Option<u64> {
        let replica = model.find(event.partition).and_then(|log| log.replica_on(node));
        let batches = replica
            .as_ref()
            .map_or(&[][..], |replica| replica.replica_log.batches());
        let batches = &batches[..count_below(batches, event.end)];
        let mut state = Compacted::default();
        let mut written = self.written.get(&event.partition.partition).map(WrittenBatches::reader);
        for batch in batches {
            state.apply(&written.as_mut()?.get(batch.base, batch.crc)?).ok()?;
        }
        (batches.last().map_or(Offset::ZERO, |last| last.next) == event.end).then(|| state.digest())
    }
}
