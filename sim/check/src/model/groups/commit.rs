//! An offset commit that a coordinator has accepted.
//!
//! The coordinator traces one fact for each partition, also for those whose offset is unchanged. What these facts have in
//! common is looked up once.

use broker_core::trace::OffsetCommitted;
use broker_core::types::{GroupEpoch, GroupId, MemberId, NodeId};
use sim_events::history::At;

use super::coordinators::Term;
use super::offsets::OffsetCommit;
use crate::model::{Model, Scene};

/// What the facts of one commit have in common. Any other fact that can change a group discards it.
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
    /// Whether it is from a member of the group, in that member's epoch.
    pub is_from_current_member: bool,
    /// The index of the group's partition of the offsets topic.
    log: usize,
}

impl Commit {
    /// Whether a fact that `node` traces is about another partition of this commit.
    #[inline]
    pub fn includes(&self, at: At, node: NodeId, fact: &OffsetCommitted) -> bool {
        let (group, member, epoch) = &self.committer;
        (self.step, self.coordinator) == (at.step, node)
            && (group, member, *epoch) == (&fact.group, &fact.member, fact.epoch)
    }

    /// Whether the group's newest coordinator has accepted it.
    pub fn is_by_newest_coordinator(&self) -> bool {
        self.term.is_some_and(|term| term.is_newest)
    }
}

impl Model {
    /// The scene's node traces the first fact of a commit by the group with this index.
    pub(crate) fn begin_commit(&mut self, scene: &Scene<'_>, index: usize, fact: &OffsetCommitted) -> Commit {
        let (log, term) = (self.place(fact.at.0), self.enter_term(scene, index));
        let group = &mut self.groups.list[index];
        group.changed = scene.at.time;
        let member = fact.member.as_ref().and_then(|id| group.members.get(id));
        Commit {
            step: scene.at.step,
            coordinator: scene.node,
            committer: (fact.group.clone(), fact.member.clone(), fact.epoch),
            group: index,
            term,
            node: fact.member.as_ref().and_then(|id| group.owners.node_of(id)),
            is_from_current_member: member.and_then(|member| group.members.epoch_of(member)) == Some(fact.epoch),
            log,
        }
    }

    /// Notes the offset of one partition, before the rules see it.
    #[inline]
    pub(crate) fn observe_commit(&mut self, scene: &Scene<'_>, commit: &Commit, fact: &OffsetCommitted) {
        let stored_at = (commit.log, fact.at.1);
        self.commit_appended(scene, &fact.group, (fact.partition, fact.offset), stored_at, true);
        if self.groups.is_reset(fact) {
            self.start_before_reset(commit.group, fact.partition);
        }
    }

    /// Makes that offset the committed one.
    #[inline]
    pub(crate) fn apply_commit(&mut self, scene: &Scene<'_>, commit: &Commit, fact: &OffsetCommitted) {
        if self.groups.is_reset(fact) {
            self.offset_reset(scene, fact, self.groups.list[commit.group].position(fact.partition));
        }
        let stored = OffsetCommit {
            stored_at: Some((commit.log as u32, fact.at.1)),
            inherited: self.groups.list[commit.group].inherited(self, fact),
            ..OffsetCommit::new(scene.at, commit.term, Some(fact.offset))
        };
        self.store_offset(commit.group, fact.partition, stored);
    }
}
