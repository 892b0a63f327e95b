//! Reconciles a member's assignment with its target: first revokes partitions, then takes the new ones.

use alloc::vec::Vec;

use super::super::assignment::{Assigned, Stage};
use super::super::commits::Commits;
use super::super::step::{Action, Step};
use super::super::{ConsumerNotice, Rebalance};
use super::{Membership, Protocol, Release, Standing, Target};
use crate::protocol::ErrorCode;
use crate::trace::{self, Event};
use crate::types::{PartitionIndex, TopicName, TopicPartition};

impl Membership {
    /// Begins the next step towards the target; false if there is none: the member owns what it should, as far as
    /// metadata says.
    pub(super) fn reconcile(&mut self, step: &mut Step<'_>) -> bool {
        if !self.is_idle() {
            return true;
        }
        if !core::mem::take(&mut self.is_dirty) {
            return false;
        }
        let target = self.target();
        let is_gone = |partition: &Assigned| {
            let id = partition.id();
            id.is_some_and(|id| step.metadata.is_gone(&partition.topic, id.topic))
        };
        let surplus = step.assigned.iter();
        let surplus = surplus.filter(|partition| !target.has(partition) || is_gone(partition));
        let surplus: Vec<_> = surplus.filter_map(Assigned::id).collect();
        if self.begin_release(step, surplus) {
            return true;
        }
        let missing = self.missing(step);
        if missing.is_empty() {
            return false;
        }
        let mut come = Vec::new();
        for (topic, partition, id) in missing {
            let partition = step.assigned.new_partition(topic, partition, Stage::Committed);
            step.assigned.add_coming(partition, id, step.metadata.leader(id));
            come.push(id);
        }
        self.notices.push_back(Rebalance::Assigned(come));
        true
    }

    /// What is in the target, is known by name and id, and is not owned.
    fn missing(&self, step: &mut Step<'_>) -> Vec<(TopicName, PartitionIndex, TopicPartition)> {
        let mut missing = Vec::new();
        let mut is_unknown = false;
        let mut resolved = |name: Option<&TopicName>, index: PartitionIndex| {
            let topic = name.and_then(|name| Some((name.clone(), step.metadata.topic(name)?)));
            let Some((name, topic)) = topic else {
                is_unknown = true;
                return;
            };
            let id = TopicPartition {
                topic: topic.id,
                partition: index,
            };
            if step.assigned.place(id).is_none() {
                missing.push((name, index, id));
            }
        };
        match self.target() {
            Target::Named(target) => target.iter().for_each(|(name, index)| resolved(Some(name), *index)),
            Target::Ids(target) => {
                for id in target {
                    resolved(step.metadata.name(id.topic), id.partition);
                }
            }
        }
        if is_unknown {
            step.want(Action::UpdateMetadata);
        }
        missing
    }

    /// Begins to release all that it owns; false if that is nothing.
    pub fn release_all(&mut self, step: &mut Step<'_>) -> bool {
        let owned = step.assigned.owned().collect();
        self.begin_release(step, owned)
    }

    /// These are to go: from now on they are neither fetched nor returned. False if there are none.
    fn begin_release(&mut self, step: &mut Step<'_>, partitions: Vec<TopicPartition>) -> bool {
        if partitions.is_empty() {
            return false;
        }
        step.assigned.begin_release(&partitions);
        self.release = Release::Waiting(partitions);
        true
    }

    pub fn advance_release(&mut self, step: &mut Step<'_>, commits: &mut Commits) {
        let Release::Waiting(partitions) = &self.release else {
            return;
        };
        let commits_first = step.config.enable_auto_commit && self.committer().is_ok();
        if commits_first && step.is_busy {
            return;
        }
        let partitions = partitions.clone();
        let going = |partition: &Assigned| partition.id().is_some_and(|id| partitions.contains(&id));
        if commits_first && let Some(id) = commits.parting(step, going) {
            self.release = Release::Committing(partitions, id);
        } else {
            self.announce_release(partitions);
        }
    }

    /// A release goes on once its positions are committed, or cannot be.
    pub fn follow_commits(&mut self, commits: &Commits) {
        if let Release::Committing(partitions, id) = &self.release
            && commits.has_ended(*id)
        {
            self.announce_release(partitions.clone());
        }
    }

    fn announce_release(&mut self, partitions: Vec<TopicPartition>) {
        self.notices.push_back(Rebalance::Revoked(partitions));
        self.release = Release::Announced;
    }

    /// The application has given these up.
    pub(super) fn released(&mut self, step: &mut Step<'_>, commits: &mut Commits, partitions: &[TopicPartition]) {
        let (Some((member, epoch)), Release::Announced | Release::None) = (self.member(), &self.release) else {
            return;
        };
        // Unless they were lost in the meantime.
        let gone = step.assigned.remove(partitions);
        if gone.is_empty() {
            return;
        }
        self.release = Release::None;
        if let Protocol::Classic(classic) = &mut self.protocol {
            classic.released();
        }
        commits.end_term();
        step.want(Action::Trace(Event::PartitionsRevoked(trace::PartitionsRevoked {
            group: self.group.clone(),
            member,
            epoch,
            partitions: gone,
        })));
    }

    /// The application has been notified that these have come.
    pub(super) fn taken_over(&self, step: &mut Step<'_>, partitions: &[TopicPartition]) {
        // Unless they were lost in the meantime.
        let taken = step.assigned.take_over(partitions);
        if let (Some((member, epoch)), false) = (self.member(), taken.is_empty()) {
            step.want(Action::Trace(Event::PartitionsAssigned(trace::PartitionsAssigned {
                group: self.group.clone(),
                member,
                epoch,
                partitions: taken,
            })));
        }
    }

    /// The member is none any more: all that it owned is lost.
    pub(super) fn lose(&mut self, step: &mut Step<'_>, commits: &mut Commits, keeps_id: bool) {
        commits.end_term();
        let lost: Vec<_> = step.assigned.owned().collect();
        if let (Some((member, _)), false) = (self.member(), lost.is_empty()) {
            step.want(Action::Trace(Event::PartitionsLost(trace::PartitionsLost {
                group: self.group.clone(),
                member,
                partitions: lost,
            })));
        }
        // What the application is notified of as revoked already it need not be notified of again.
        let is_announced = |id: &TopicPartition| {
            let mut notices = self.notices.iter();
            notices.any(|notice| matches!(notice, Rebalance::Revoked(revoked) if revoked.contains(id)))
        };
        let lost = step.assigned.ids();
        let lost: Vec<_> = lost.filter(|id| !is_announced(id)).collect();
        if !lost.is_empty() {
            self.notices.push_back(Rebalance::Lost(lost));
        }
        self.release = Release::None;
        match &mut self.protocol {
            Protocol::Classic(classic) => classic.reset(keeps_id),
            Protocol::Consumer(heartbeating) => heartbeating.reset(),
        }
        step.assigned.take_all();
    }

    /// The consumer cannot stay in its group.
    pub(super) fn fail(&mut self, step: &mut Step<'_>, commits: &mut Commits, error: ErrorCode) {
        self.lose(step, commits, false);
        self.standing = Standing::Failed;
        step.want(Action::Notify(ConsumerNotice::GroupFailed(error)));
    }
}
