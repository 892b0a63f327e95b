//! Leader, partition and broker epochs.

use broker_core::trace::{BrokerChanged, ReplicaRole};
use broker_core::types::{LeaderEpoch, PartitionEpoch};

use crate::model::{
    Append, Context, Model, PerReplica, Registration, ReplicaRef, ReplicaSet, Restart, RoleChange, StateChange, span,
};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::verdict::Check;

/// R9: epochs only increase, and a leader epoch has one leader.
#[derive(Default)]
pub(crate) struct Epochs;

impl Rule for Epochs {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn broker_changed(
        &mut self,
        ctx: &mut Context<'_>,
        _: &Model,
        event: &BrokerChanged,
        before: Option<Registration>,
    ) {
        let (broker, epoch) = (event.broker, event.broker_epoch);
        if let Some(before) = before.filter(|before| before.epoch > epoch) {
            ctx.bare_violation(Check::R9, "a broker epoch decreased", || {
                format!("broker {broker} was given broker epoch {epoch} after {}", before.epoch)
            });
        }
    }

    fn partition_changed(&mut self, ctx: &mut Context<'_>, _: &Model, change: &StateChange<'_>) {
        let &StateChange { partition, state, .. } = change;
        let (offset, epoch, partition_epoch) = (change.event.offset, state.leader_epoch, state.partition_epoch);
        let leader = state.leader.map(|leader| partition.replica(leader));
        if let Some(leader) = leader {
            check_only_leader(ctx, leader, epoch);
        }
        let Some(before) = change.before else { return };
        let (is_election, has_same_leader) = (epoch != before.leader_epoch, state.leader == before.leader);
        if partition_epoch <= before.partition_epoch || epoch < before.leader_epoch || !is_election && !has_same_leader
        {
            violation!(ctx, partition, Check::R9 => "a committed epoch did not increase",
                "metadata offset {offset} set leader epoch {epoch} and partition epoch {partition_epoch}, after {} \
                 and {}", before.leader_epoch, before.partition_epoch);
        }
        if let Some(leader) = leader.filter(|_| is_election && has_same_leader)
            && before.replicas.without(state.replicas).len() == 0
            && leader.leading.is_some()
            && leader.is_live(ctx)
        {
            violation!(ctx, leader, Check::R9 => "the leader epoch was bumped without a leader change",
                "stayed the leader, but metadata offset {offset} bumped the leader epoch to {epoch}");
        }
    }

    fn role_changed(&mut self, ctx: &mut Context<'_>, replica: ReplicaRef<'_>, change: &RoleChange<'_>) {
        let (epoch, before) = (replica.epoch, change.epoch_before);
        if replica.leading.is_some() {
            check_only_leader(ctx, replica, epoch);
        }
        if epoch < before {
            violation!(ctx, replica, Check::R9 => "a replica's leader epoch decreased",
                "became {} in leader epoch {epoch} after epoch {before}", replica.role());
        }
    }

    #[inline]
    fn appended(&mut self, ctx: &mut Context<'_>, replica: ReplicaRef<'_>, append: &Append<'_>) {
        if append.role == ReplicaRole::Follower {
            return;
        }
        let epoch = append.batch.leader_epoch();
        if replica.leading.is_some() && replica.epoch != epoch {
            violation!(ctx, replica, Check::R9 => "a leader appended a batch with another leader epoch",
                "appended {} as the leader of epoch {}", span(append.batch), replica.epoch);
        }
        check_only_leader(ctx, replica, epoch);
    }
}

fn check_only_leader(ctx: &mut Context<'_>, replica: ReplicaRef<'_>, epoch: LeaderEpoch) {
    let first = replica.partition.leaders[&epoch];
    if first != replica.slot {
        let first = replica.peer(first).name(ctx);
        violation!(ctx, replica, Check::R9 => "two leaders in one epoch",
            "and {first} were both leader in epoch {epoch}");
    }
}

/// R5, R9: a leader acts on an ISR that the controller committed, and never goes back to an older one.
#[derive(Default)]
pub(crate) struct AdoptedIsr(PerReplica<Option<PartitionEpoch>>);

impl Rule for AdoptedIsr {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn restarted(&mut self, _: &mut Context<'_>, replica: ReplicaRef<'_>, _: &Restart<'_>) {
        *self.0.of(replica) = None;
    }

    fn role_changed(&mut self, ctx: &mut Context<'_>, replica: ReplicaRef<'_>, change: &RoleChange<'_>) {
        self.isr_settled(ctx, replica, change.state);
    }

    fn isr_settled(&mut self, ctx: &mut Context<'_>, leader: ReplicaRef<'_>, to: Option<(PartitionEpoch, ReplicaSet)>) {
        let (Some((epoch, isr)), partition) = (to, leader.partition) else {
            return;
        };
        if let Some(before) = self.0.of(leader).replace(epoch).filter(|before| epoch < *before) {
            violation!(ctx, leader, Check::R9 => "a leader adopted an older partition epoch",
                "adopted partition epoch {epoch} after {before}");
        }
        let committed = partition.isrs.get(&epoch).copied();
        if committed != Some(isr) {
            let (isr, committed) = (partition.names(isr), partition.names(committed.unwrap_or_default()));
            violation!(ctx, leader, Check::R5 => "a leader acts on an ISR that was not committed",
                "adopted ISR [{isr}] for partition epoch {epoch}, but the controller committed [{committed}]");
        }
    }
}
