//! Transactional offsets that Kafka commits although they do not belong to the transaction, or its producer is a
//! zombie.

use broker_core::trace::TxnOffsetApplied;
use sim_events::history::{At, Decision};

use super::OffsetWrite;
use super::calls::{SentOffset, Transaction};
use crate::model::{Harm, Model, Scene};
use crate::verdict::Clause;

impl Model {
    /// See [`OffsetWrite::stray`]. A request that `has_member` is fenced by the group (KIP-447).
    pub(super) fn stray(&self, scene: &Scene<'_>, write: &OffsetWrite, has_member: bool) -> Option<(Clause, At)> {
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
                    .undisputed(scene.nodes, write.partition)
                    .is_some_and(|owner| {
                        self.groups.workers.is_one_program(owner.node, current.node)
                            && !group.members.was_removed(&owner.member)
                    })
            };
            return (!has_member && !is_owner()).then_some((Clause::UnfencedZombie, current.begun));
        }
        // TxnOffsetCommit names its topic, so a slow request reaches the topic that has the name by then.
        let is_for_predecessor = |sent: &SentOffset| {
            (sent.group, sent.offset) == (write.group, write.offset)
                && self.namesakes(write.partition).skip(1).any(|old| old == sent.partition)
        };
        if current.offsets.iter().any(is_for_predecessor) {
            return Some((Clause::RecreatedTopic, current.begun));
        }
        let mut own = [current]
            .into_iter()
            .chain(transactions)
            .filter(|transaction| transaction.node == current.node);
        let origin = own.find(|transaction| has_sent(transaction))?;
        if origin.ended?.1 == Decision::Abort && !current.offsets.iter().any(is_about) {
            return Some((Clause::CarriedOffset, origin.begun));
        }
        let is_delayed = origin.producer == write.producer && self.has_old_protocol(write.producer);
        is_delayed.then_some((Clause::DelayedProduce, origin.begun))
    }

    /// A pending offset takes effect. A stray one makes the group skip or repeat the inputs between it and the right
    /// one.
    pub(super) fn apply_offset(&mut self, scene: &Scene<'_>, fact: &TxnOffsetApplied) {
        let group = self.groups.index(&fact.group);
        let is_about = |write: &&OffsetWrite| (write.group, write.partition) == (group, fact.partition);
        let mut writes = self.transactions.offset_writes.iter().filter(is_about);
        let write = writes.rfind(|write| (write.producer.0, write.offset) == (fact.producer_id, fact.offset));
        let Some((clause, begun)) = write.and_then(|write| write.stray) else {
            return;
        };
        let position = self.groups.list()[group].position(fact.partition).unwrap_or_default();
        // It may also have replaced a pending offset.
        let later = self.transactions.offset_writes_since(begun).iter().filter(is_about);
        let highest = later.map(|write| write.offset).fold(position, Ord::max);
        // A zombie has made the outputs of what it commits.
        let lowest = if clause == Clause::UnfencedZombie {
            fact.offset
        } else {
            position.min(fact.offset)
        };
        let extent = Harm::Displaced
            .during(begun.time, scene.at.time)
            .group(group)
            .over(lowest..highest);
        self.partition(fact.partition).record_damage(clause, extent);
    }
}
