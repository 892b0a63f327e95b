//! An offset commit that a coordinator has accepted.
//!
//! The coordinator traces one event per partition, even where the offset is unchanged. The data that these events share
//! is looked up only once.

use broker_core::trace::OffsetCommitted;
use broker_core::types::{GroupEpoch, GroupId, MemberId, NodeId};
use sim_events::history::At;

use super::coordinators::Term;
use super::offsets::OffsetCommit;
use crate::model::{Context, Model};

/// The data shared by the events of one commit. Discarded by any other event that can change a group.
pub(crate) struct Commit {
    step: u64,
    coordinator: NodeId,
    committer: (GroupId, Option<MemberId>, GroupEpoch),
    /// The index of the group.
    pub group: usize,
    /// `None` unless the node coordinates the group.
    pub term: Option<Term>,
    /// The node of the member that commits.
    pub node: Option<NodeId>,
    /// Whether the commit comes from a member of the group and carries that member's epoch.
    pub is_from_current_member: bool,
    /// The index of the group's partition of the offsets topic.
    log: usize,
}

impl Commit {
    /// Whether an event traced by `node` belongs to this commit.
    #[inline]
    pub fn includes(&self, at: At, node: NodeId, event: &OffsetCommitted) -> bool {
        let (group, member, epoch) = &self.committer;
        (self.step, self.coordinator) == (at.step, node)
            && (group, member, *epoch) == (&event.group, &event.member, event.epoch)
    }

    pub fn is_by_newest_coordinator(&self) -> bool {
        self.term.is_some_and(|term| term.is_newest)
    }
}

impl Model {
    /// Starts a commit by group `index` from its first event, traced by `context.node`.
    pub(crate) fn begin_commit(&mut self, ctx: &Context<'_>, index: usize, event: &OffsetCommitted) -> Commit {
        let (log, term) = (self.partition_index(event.at.0), self.enter_term(ctx, index));
        let group = &mut self.groups.list[index];
        group.changed = ctx.at.time;
        let member = event.member.as_ref().and_then(|id| group.members.get(id));
        Commit {
            step: ctx.at.step,
            coordinator: ctx.node,
            committer: (event.group.clone(), event.member.clone(), event.epoch),
            group: index,
            term,
            node: event.member.as_ref().and_then(|id| group.owners.node_of(id)),
            is_from_current_member: member.and_then(|member| group.members.epoch_of(member)) == Some(event.epoch),
            log,
        }
    }

    /// Notes the offset of one partition, before the rules see it.
    #[inline]
    pub(crate) fn observe_commit(&mut self, ctx: &Context<'_>, commit: &Commit, event: &OffsetCommitted) {
        let stored_at = (commit.log, event.at.1);
        self.commit_appended(ctx, &event.group, (event.partition, event.offset), stored_at, true);
        if self.groups.is_reset(event) {
            self.start_before_reset(commit.group, event.partition);
        }
    }

    /// Stores one partition's offset as the group's committed offset.
    #[inline]
    pub(crate) fn apply_commit(&mut self, ctx: &Context<'_>, commit: &Commit, event: &OffsetCommitted) {
        if self.groups.is_reset(event) {
            self.offset_reset(ctx, event, self.groups.list[commit.group].position(event.partition));
        }
        let stored = OffsetCommit {
            stored_at: Some((commit.log as u32, event.at.1)),
            inherited: self.groups.list[commit.group].inherited(self, event),
            ..OffsetCommit::new(ctx.at, commit.term, Some(event.offset))
        };
        self.store_offset(commit.group, event.partition, stored);
    }
}
