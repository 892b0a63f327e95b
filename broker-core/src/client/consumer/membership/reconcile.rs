//! Reconciles a member's assignment with its target: first revokes partitions, then takes the new ones.

use alloc::vec::Vec;
use core::mem;

use super::super::assignment::{Assigned, Ownership, Stage};
use super::super::assignor::NamedPartition;
use super::super::commits::{CommitReason, Commits};
use super::super::step::{Action, Step};
use super::super::{ConsumerNotice, Rebalance};
use super::{Membership, Protocol, Status, Target};
use crate::protocol::ErrorCode;
use crate::trace::{self, Event};
use crate::types::{PartitionIndex, TopicName, TopicPartition};

/// The progress of an assignment change. Partitions to be revoked are [`Ownership::Revoking`] from the start.
pub(super) enum Handover {
    None,
    /// Waiting for an auto-commit to finish.
    Committing(AfterRevoke),
    /// Waiting for the application to handle the revocation.
    Revoking(AfterRevoke),
    /// Waiting for the application to handle the new assignment.
    Assigning,
}

/// The step that follows the revocation.
pub(super) enum AfterRevoke {
    /// Assign these partitions.
    Assign(Vec<NamedPartition>),
    /// An eager member rejoins. Its application is notified of the revocation even if it owns nothing.
    JoinEagerly,
    /// No further step, as when a cooperative member rejoins or the consumer closes.
    Nothing,
}

impl Membership {
    /// Starts a handover if the owned partitions differ from the target, as far as the metadata resolves it. Returns
    /// true while a handover is due or in progress.
    pub fn reconcile(&mut self, step: &mut Step<'_>, commits: &mut Commits) -> bool {
        if !self.is_idle() || !self.is_dirty {
            return !self.is_idle();
        }
        let target = self.target();
        let surplus = step.assigned.iter().filter(|partition| !target.has(partition));
        let surplus: Vec<_> = surplus.filter_map(Assigned::id).collect();
        let (missing, is_resolved) = self.missing(step);
        // Topic names and ids can be matched only after the first Metadata response.
        let awaits_metadata = !is_resolved && !self.topics.iter().all(|topic| step.metadata.is_resolved(topic));
        if surplus.is_empty() && missing.is_empty() && (!self.has_new_target || awaits_metadata) {
            self.is_dirty = false;
            return false;
        }
        // A classic member auto-commits only before it joins, not here, so the next owner rereads what was read since.
        let is_classic = matches!(self.protocol, Protocol::Classic(_));
        if (is_classic || step.config.enable_auto_commit) && !step.claim_poll() {
            return true;
        }
        if is_classic && self.has_new_target {
            self.former_member = self.member().or(self.former_member.take());
        }
        (self.is_dirty, self.has_new_target) = (false, false);
        match &mut self.protocol {
            // Rejoin, so that the revoked partitions can be assigned to others (KIP-429).
            Protocol::Classic(classic) if !surplus.is_empty() => classic.rejoin(),
            Protocol::Classic(_) | Protocol::Consumer(_) => {}
        }
        let commit = (!is_classic).then_some(CommitReason::Rebalance);
        self.begin_handover(step, commits, &surplus, commit, AfterRevoke::Assign(missing));
        true
    }

    /// The target partitions not owned yet whose topics the metadata has, and whether it has all of the target's
    /// topics.
    fn missing(&self, step: &mut Step<'_>) -> (Vec<NamedPartition>, bool) {
        let (mut missing, mut is_resolved) = (Vec::new(), true);
        let mut resolve = |name: Option<&TopicName>, index: PartitionIndex| match name
            .and_then(|name| Some((name, id_of(step, name, index)?)))
        {
            Some((_, id)) if step.assigned.index(id).is_some() => {}
            Some((name, _)) => missing.push((name.clone(), index)),
            None => is_resolved = false,
        };
        match self.target() {
            Target::Named(target) => target.iter().for_each(|(name, index)| resolve(Some(name), *index)),
            Target::Ids(target) => {
                for id in target {
                    resolve(step.metadata.name(id.topic), id.partition);
                }
            }
        }
        if !is_resolved {
            step.push(Action::UpdateMetadata);
        }
        (missing, is_resolved)
    }

    /// Starts revoking all partitions on close. Returns false if none is owned. During a rebalance they are lost
    /// instead of revoked.
    pub fn release_all(&mut self, step: &mut Step<'_>, commits: &mut Commits) -> bool {
        let owned: Vec<_> = step.assigned.owned().collect();
        match self.committer() {
            _ if owned.is_empty() => return false,
            Ok(_) => self.begin_handover(step, commits, &owned, Some(CommitReason::Sync), AfterRevoke::Nothing),
            Err(_) => self.lose(step, true),
        }
        true
    }

    /// Stops fetching and delivering the partitions in `revoking`. With `commit`, all positions are auto-committed
    /// before the revocation.
    pub(super) fn begin_handover(
        &mut self,
        step: &mut Step<'_>,
        commits: &mut Commits,
        revoking: &[TopicPartition],
        commit: Option<CommitReason>,
        then: AfterRevoke,
    ) {
        step.assigned.begin_release(revoking);
        if let Some(reason) = commit.filter(|_| step.config.enable_auto_commit) {
            commits.commit_before_revoke(step, reason);
        }
        self.handover = Handover::Committing(then);
        self.follow_commits(step, commits);
    }

    /// Continues a handover once its commit has succeeded or failed.
    pub fn follow_commits(&mut self, step: &mut Step<'_>, commits: &Commits) {
        self.handover = match mem::replace(&mut self.handover, Handover::None) {
            Handover::Committing(then) if !commits.has_blocking_commit() => {
                let revoking = step.assigned.ids_with(Ownership::Revoking);
                if revoking.is_empty() && !matches!(then, AfterRevoke::JoinEagerly) {
                    self.after_revocation(step, then)
                } else {
                    self.notices.push_back(Rebalance::Revoked(revoking));
                    Handover::Revoking(then)
                }
            }
            unchanged => unchanged,
        };
    }

    /// Continues after the application has handled the oldest notification. Notifications from before a membership loss
    /// have no effect.
    pub fn rebalance_done(&mut self, step: &mut Step<'_>, commits: &mut Commits) {
        if self.notices.pop_front().is_none() {
            return;
        }
        self.handover = match mem::replace(&mut self.handover, Handover::None) {
            Handover::Revoking(then) => {
                let gone = step.assigned.remove(&step.assigned.ids_with(Ownership::Revoking));
                self.trace_revoked(step, gone);
                self.after_revocation(step, then)
            }
            Handover::Assigning => {
                let taken = step.assigned.accept_pending();
                self.trace_assigned(step, taken);
                commits.restart_interval(step);
                if let Protocol::Consumer(member) = &mut self.protocol {
                    member.acknowledge(step.assigned.ids().collect());
                }
                Handover::None
            }
            unchanged => unchanged,
        };
    }

    fn after_revocation(&mut self, step: &mut Step<'_>, then: AfterRevoke) -> Handover {
        let AfterRevoke::Assign(partitions) = then else {
            return Handover::None;
        };
        for (topic, index) in partitions {
            if let Some(id) = id_of(step, &topic, index) {
                let partition = step.assigned.new_partition(topic, index, Stage::Committed);
                step.assigned.add_pending(partition, id, step.metadata.leader(id));
            }
        }
        let coming = step.assigned.ids_with(Ownership::Pending);
        self.notices.push_back(Rebalance::Assigned(coming));
        Handover::Assigning
    }

    pub fn trace_revoked(&self, step: &mut Step<'_>, partitions: Vec<TopicPartition>) {
        if let (Some((member, epoch)), false) = (self.member(), partitions.is_empty()) {
            step.push(Action::Trace(Event::PartitionsRevoked(trace::PartitionsRevoked {
                group: self.group.clone(),
                member,
                epoch,
                partitions,
            })));
        }
    }

    pub fn trace_assigned(&self, step: &mut Step<'_>, partitions: Vec<TopicPartition>) {
        if let (Some((member, epoch)), false) = (self.member(), partitions.is_empty()) {
            step.push(Action::Trace(Event::PartitionsAssigned(trace::PartitionsAssigned {
                group: self.group.clone(),
                member,
                epoch,
                partitions,
            })));
        }
    }

    /// Ends the membership. All owned partitions are lost.
    pub fn lose(&mut self, step: &mut Step<'_>, keeps_id: bool) {
        self.former_member = self.last_member();
        let lost: Vec<_> = step.assigned.owned().collect();
        if let (Some((member, _)), false) = (self.member(), lost.is_empty()) {
            step.push(Action::Trace(Event::PartitionsLost(trace::PartitionsLost {
                group: self.group.clone(),
                member,
                partitions: lost,
            })));
        }
        // Do not report partitions as lost that are already being reported as revoked.
        let is_revoking = matches!(self.handover, Handover::Revoking(_));
        let lost = step.assigned.iter();
        let lost = lost.filter(|partition| !is_revoking || partition.ownership() != Ownership::Revoking);
        let lost: Vec<_> = lost.filter_map(Assigned::id).collect();
        if !lost.is_empty() {
            self.notices.push_back(Rebalance::Lost(lost));
        }
        (self.handover, self.has_new_target) = (Handover::None, false);
        match &mut self.protocol {
            Protocol::Classic(classic) => classic.reset(keeps_id),
            Protocol::Consumer(heartbeating) => heartbeating.reset(),
        }
        step.assigned.take_all();
    }

    /// Ends the membership on a fatal error. A classic member still sends LeaveGroup when it closes, unless it was
    /// fenced.
    pub(super) fn fail(&mut self, step: &mut Step<'_>, error: ErrorCode) {
        self.lose(step, error != ErrorCode::FencedInstanceId);
        self.status = Status::Failed;
        step.push(Action::Notify(ConsumerNotice::GroupFailed(error)));
    }
}

fn id_of(step: &Step<'_>, topic: &TopicName, index: PartitionIndex) -> Option<TopicPartition> {
    Some(TopicPartition::new(step.metadata.topic(topic)?.id, index.0))
}
