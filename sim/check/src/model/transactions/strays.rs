//! Stray offsets: transactional offsets that Kafka commits although they belong to another transaction or come from a
//! zombie producer.

use broker_core::trace::TxnOffsetApplied;
use sim_events::history::{At, Decision};

use super::OffsetWrite;
use super::calls::{SentOffset, Transaction};
use crate::model::{Context, Harm, Model};
use crate::verdict::Clause;

impl Model {
    /// Computes [`OffsetWrite::stray`]. If the request carries a member id (`has_member`), the group coordinator fences
    /// zombies (KIP-447).
    pub(super) fn stray(&self, ctx: &Context<'_>, write: &OffsetWrite, has_member: bool) -> Option<(Clause, At)> {
        let is_about = |sent: &SentOffset| (sent.group, sent.partition) == (write.group, write.partition);
        let has_sent = |transaction: &Transaction| {
            transaction
                .offsets
                .iter()
                .any(|sent| is_about(sent) && sent.offset == write.offset)
        };
        let mut transactions = self.transactions.begun.values().rev();
        let current = transactions.find(|transaction| transaction.producer == write.producer)?;
        if has_sent(current) && current.ended.is_none() {
            let group = &self.groups.list()[write.group];
            let is_owner = || {
                group
                    .owners
                    .undisputed(ctx.nodes, write.partition)
                    .is_some_and(|owner| {
                        self.groups.workers.is_one_program(owner.node, current.node)
                            && !group.members.was_removed(&owner.member)
                    })
            };
            return (!has_member && !is_owner()).then_some((Clause::UnfencedZombie, current.begun));
        }
        // TxnOffsetCommit identifies topics by name, so a delayed request can reach a recreated topic.
        let is_for_predecessor = |sent: &SentOffset| {
            (sent.group, sent.offset) == (write.group, write.offset)
                && self.namesakes(write.partition).skip(1).any(|old| old == sent.partition)
        };
        if current.offsets.iter().any(is_for_predecessor) {
            return Some((Clause::RecreatedTopic, current.begun));
        }
        let mut of_node = [current]
            .into_iter()
            .chain(transactions)
            .filter(|transaction| transaction.node == current.node);
        let origin = of_node.find(|transaction| has_sent(transaction))?;
        if origin.ended?.1 == Decision::Abort && !current.offsets.iter().any(is_about) {
            return Some((Clause::CarriedOffset, origin.begun));
        }
        let is_delayed = origin.producer == write.producer && self.has_old_protocol(write.producer);
        is_delayed.then_some((Clause::DelayedProduce, origin.begun))
    }

    /// Handles a pending offset that takes effect. If it is stray, records that the group may skip or repeat the inputs
    /// between it and the correct offset.
    pub(super) fn apply_offset(&mut self, ctx: &Context<'_>, event: &TxnOffsetApplied) {
        let group = self.groups.index(&event.group);
        let is_about = |write: &&OffsetWrite| (write.group, write.partition) == (group, event.partition);
        let mut writes = self.transactions.offset_writes.iter().filter(is_about);
        let write = writes.rfind(|write| (write.producer.0, write.offset) == (event.producer_id, event.offset));
        let Some((clause, begun)) = write.and_then(|write| write.stray) else {
            return;
        };
        let position = self.groups.list()[group].position(event.partition).unwrap_or_default();
        // The stray offset may also have overwritten a pending one.
        let later = self.transactions.offset_writes_since(begun).iter().filter(is_about);
        let highest = later.map(|write| write.offset).fold(position, Ord::max);
        // A zombie did write the outputs for the offsets that it commits, so none are skipped.
        let lowest = if clause == Clause::UnfencedZombie {
            event.offset
        } else {
            position.min(event.offset)
        };
        let extent = Harm::Displaced
            .during(begun.time, ctx.at.time)
            .group(group)
            .over(lowest..highest);
        self.partition(event.partition).record_damage(clause, extent);
    }
}
