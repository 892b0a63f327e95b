//! A group's state and members, as its coordinators trace them.
//!
//! After a failover the new coordinator traces only what changes. A member that it has not mentioned yet is not
//! *certain*, and rules report only where both sides of a comparison are.

use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::{GroupChanged, GroupState, MemberChanged, MemberRemoved, RemovalCause};
use broker_core::types::{GroupEpoch, GroupInstanceId, MemberId, NodeId, TopicPartition};
use sim_events::history::{At, SimTime};

use super::coordinators::Term;

#[derive(Default)]
pub(crate) struct Members {
    /// The number of the newest coordinator's term.
    pub term: u32,
    pub coordinator: NodeId,
    /// What the newest coordinator has traced, if anything.
    pub status: Option<Status>,
    /// The last state, also if an earlier coordinator traced it.
    pub last_state: Option<GroupState>,
    /// The last epoch that any coordinator traced.
    pub epoch: Option<GroupEpoch>,
    pub is_classic: bool,
    /// A member was removed and no state traced since, so the group may have gone back to the classic protocol.
    pub may_be_downgraded: bool,
    /// The epoch in which it was last downgraded to the classic protocol. The downgrade is known to be committed only once
    /// a member has received a later generation.
    pub downgraded_in: Option<GroupEpoch>,
    /// When it was last upgraded to the consumer protocol with members in it.
    pub upgraded_at: Option<At>,
    /// The epoch in which it was, whose assignment is that of the classic protocol.
    pub upgraded_in: Option<GroupEpoch>,
    /// The group has not been stable since its last downgrade, so members may own more than their stored assignments.
    is_downgrading: bool,
    /// When it was last upgraded in that state.
    pub upgraded_early_at: Option<At>,
    /// A static member of the classic protocol has returned since the last change of state, so without a rebalance.
    pub has_static_returned: bool,
    pub empty_since: Option<At>,
    /// The highest epoch that a member has received, which is therefore committed, and when.
    pub received: (GroupEpoch, At),
    /// How often the epoch changed.
    pub rebalances: u64,
    all: SortedMap<MemberId, Member>,
    /// The members that a deposed coordinator removed, with the newest term then. A later term may load the removal.
    deposed_removals: SortedMap<MemberId, u32>,
    /// What any coordinator ever assigned to each member in each epoch.
    pub(super) assigned: SortedMap<(MemberId, GroupEpoch), SortedSet<TopicPartition>>,
    /// When it became stable, until [`Members::take_settled`].
    stable_at: Option<At>,
}

#[derive(Clone, Copy)]
pub(crate) struct Status {
    pub state: GroupState,
    pub epoch: GroupEpoch,
    pub members: u32,
    pub state_since: SimTime,
    epoch_since: SimTime,
}

pub(crate) struct Member {
    /// The term in which it was last traced.
    term: u32,
    pub epoch: GroupEpoch,
    /// Its epoch before its last change, unless only an earlier coordinator knew that.
    pub previous: Option<GroupEpoch>,
    pub instance: Option<GroupInstanceId>,
    pub assigned: Vec<TopicPartition>,
    pub revoking: Vec<TopicPartition>,
    pub changed: SimTime,
    /// Since when it has had partitions to revoke, if this coordinator was the first to ask for that.
    pub revoking_since: Option<SimTime>,
    pub removed: Option<RemovalCause>,
    /// The epoch in which it last gained each partition. Those of its first fact in a term may be of any age.
    gained: SortedMap<TopicPartition, GroupEpoch>,
}

impl Member {
    /// Whether it may have held a partition without a break from an earlier epoch until now.
    pub fn has_held_since(&self, partition: TopicPartition, epoch: GroupEpoch) -> bool {
        epoch < self.epoch
            && (self.assigned.contains(&partition) || self.revoking.contains(&partition))
            && self.gained.get(&partition).is_none_or(|gained| *gained <= epoch)
    }
}

impl Members {
    /// Whether any coordinator has traced this member. What a deposed one wrote counts if it is elected again.
    pub fn has_ever_had(&self, member: &MemberId) -> bool {
        self.all.contains_key(member) || self.assigned.keys().any(|(assignee, _)| assignee == member)
    }

    /// A member, or a removed one, that the newest coordinator has traced.
    pub fn traced(&self, member: &MemberId) -> Option<&Member> {
        self.all.get(member).filter(|member| member.term == self.term)
    }

    /// The same, unless it was removed.
    pub fn get(&self, member: &MemberId) -> Option<&Member> {
        self.traced(member).filter(|member| member.removed.is_none())
    }

    /// The members that the newest coordinator has traced and not removed.
    pub fn certain(&self) -> impl Iterator<Item = (&MemberId, &Member)> {
        let all = self.all.iter();
        all.filter(|(_, member)| member.term == self.term && member.removed.is_none())
    }

    pub fn is_static(&self, member: &MemberId) -> bool {
        self.all.get(member).is_some_and(|member| member.instance.is_some())
    }

    /// Whether any coordinator removed the member.
    pub fn was_removed(&self, member: &MemberId) -> bool {
        self.all.get(member).is_some_and(|member| member.removed.is_some()) || self.may_have_loaded_removal(member)
    }

    fn may_have_loaded_removal(&self, member: &MemberId) -> bool {
        self.deposed_removals.get(member).is_some_and(|term| *term < self.term)
    }

    /// The generation or member epoch that a member's requests must carry, if it is known.
    pub fn epoch_of(&self, member: &Member) -> Option<GroupEpoch> {
        match self.is_classic {
            true => self.status.map(|status| status.epoch),
            false => Some(member.epoch),
        }
    }

    /// What any coordinator assigned to a member in an epoch.
    pub fn was_assigned(&self, member: &MemberId, epoch: GroupEpoch, partition: TopicPartition) -> bool {
        let assigned = self.assigned.get(&(member.clone(), epoch));
        assigned.is_some_and(|assigned| assigned.contains(&partition))
    }

    /// Whether a partition was assigned in an earlier epoch, and to nobody in the last one.
    pub fn is_withheld(&self, partition: TopicPartition) -> bool {
        let assigned = self
            .assigned
            .iter()
            .filter(|(_, assigned)| assigned.contains(&partition));
        assigned
            .map(|((_, epoch), _)| *epoch)
            .max()
            .is_some_and(|epoch| Some(epoch) < self.epoch)
    }

    /// The status, if the newest coordinator has traced this state.
    pub fn in_state(&self, state: GroupState) -> Option<Status> {
        self.status.filter(|status| status.state == state)
    }

    pub fn may_be_stable(&self) -> bool {
        use GroupState::{Dead, Empty, Stable};
        self.status
            .is_none_or(|status| matches!(status.state, Stable | Empty | Dead))
    }

    /// Whether classic members may be silent because they wait for a JoinGroup or SyncGroup response.
    pub fn is_joining(&self) -> bool {
        use GroupState::{CompletingRebalance, PreparingRebalance};
        matches!(self.last_state, Some(PreparingRebalance | CompletingRebalance))
    }

    /// The generation of a classic group, if `node` is its coordinator and has had that generation since before `since`.
    pub fn generation_since(&self, node: NodeId, since: SimTime) -> Option<GroupEpoch> {
        let status = self.status?;
        (self.is_classic && self.coordinator == node && status.epoch_since < since).then_some(status.epoch)
    }

    /// The lowest epoch that the group can have next.
    pub fn epoch_floor(&self) -> GroupEpoch {
        self.status
            .map_or(GroupEpoch::NONE, |status| status.epoch)
            .max(self.received.0)
    }

    /// Believes this term from now on. Returns false if it has been replaced.
    pub(super) fn enter(&mut self, term: Term) -> bool {
        if term.is_newest && term.number > self.term {
            (self.term, self.coordinator) = (term.number, term.node);
            (self.status, self.stable_at) = (None, None);
        }
        term.is_newest && term.number == self.term
    }

    pub(super) fn group_changed(&mut self, at: At, fact: &GroupChanged) {
        use GroupState as S;
        let (state, epoch) = (fact.state, fact.epoch);
        self.received.0 = match state {
            // The next member may use the other protocol and start a new group.
            S::Empty | S::Dead => GroupEpoch::NONE,
            _ if epoch < self.epoch_floor() => epoch,
            _ => self.received.0,
        };
        let same_state = self.in_state(state);
        let same_epoch = self.status.filter(|status| self.is_classic && status.epoch == epoch);
        self.status = Some(Status {
            state,
            epoch,
            members: fact.members,
            state_since: same_state.map_or(at.time, |status| status.state_since),
            epoch_since: same_epoch.map_or(at.time, |status| status.epoch_since),
        });
        match (self.last_state, state) {
            (_, S::Empty | S::Dead) => {
                self.downgraded_in = None;
                self.is_downgrading = false;
            }
            (None | Some(S::Empty | S::Dead), _) => {}
            (_, S::PreparingRebalance) if !self.is_classic => {
                self.downgraded_in = Some(epoch);
                self.is_downgrading = true;
            }
            (_, S::Assigning) if self.is_classic => {
                self.upgraded_at = Some(at);
                self.upgraded_in = Some(epoch);
                if self.is_downgrading {
                    self.upgraded_early_at = Some(at);
                }
            }
            (_, S::Stable) => self.is_downgrading = false,
            _ => {}
        }
        self.is_classic = match (self.last_state, state) {
            (_, S::PreparingRebalance | S::CompletingRebalance) => true,
            // A classic group never becomes stable without a join phase.
            (_, S::Assigning | S::Reconciling) | (Some(S::Empty | S::Dead), S::Stable) => false,
            _ => self.is_classic,
        };
        self.empty_since = (state == S::Empty).then(|| self.empty_since.unwrap_or(at));
        self.stable_at = (state == S::Stable).then_some(at);
        self.last_state = Some(state);
        self.may_be_downgraded = false;
        self.has_static_returned = false;
    }

    pub(super) fn member_changed(&mut self, now: SimTime, fact: &MemberChanged) {
        self.member_confirmed(&fact.member);
        let before = self.get(&fact.member);
        let previous = match before {
            Some(before) => Some(before.epoch),
            None if self.has_ever_had(&fact.member) && self.traced(&fact.member).is_none() => None,
            None => Some(GroupEpoch::NONE),
        };
        let revoking_since = match before {
            Some(before) if before.revoking.is_empty() => Some(now),
            _ => before.and_then(|before| before.revoking_since),
        };
        let mut gained = SortedMap::new();
        if let Some(before) = before {
            let added = fact
                .assigned
                .iter()
                .filter(|partition| !before.assigned.contains(partition));
            gained.clone_from(&before.gained);
            gained.extend(added.map(|partition| (*partition, fact.epoch)));
        }
        let member = Member {
            gained,
            term: self.term,
            epoch: fact.epoch,
            previous,
            instance: fact.instance.clone(),
            assigned: fact.assigned.clone(),
            revoking: fact.revoking.clone(),
            changed: now,
            revoking_since: revoking_since.filter(|_| !fact.revoking.is_empty()),
            removed: None,
        };
        self.all.insert(fact.member.clone(), member);
    }

    /// The newest coordinator has the member.
    pub(super) fn member_confirmed(&mut self, member: &MemberId) {
        if self.may_have_loaded_removal(member) {
            self.deposed_removals.remove(member);
        }
    }

    pub(super) fn member_removed_by_deposed(&mut self, member: &MemberId, newest_term: u32) {
        self.deposed_removals.insert(member.clone(), newest_term);
    }

    pub(super) fn member_removed(&mut self, fact: &MemberRemoved) {
        self.may_be_downgraded = !self.is_classic;
        self.has_static_returned |= self.is_classic && fact.cause == RemovalCause::Replaced;
        if let Some(member) = self.all.get_mut(&fact.member) {
            (member.term, member.removed) = (self.term, Some(fact.cause));
        }
    }

    /// When the group became stable, if that was before `step` and all of its members are certain. Returns it only once.
    pub(super) fn take_settled(&mut self, step: u64) -> Option<(At, GroupEpoch)> {
        let at = self.stable_at.take_if(|at| at.step < step)?;
        let status = self.in_state(GroupState::Stable)?;
        let is_complete = self.certain().count() == status.members as usize
            && self.certain().all(|(_, member)| member.epoch == status.epoch);
        is_complete.then_some((at, status.epoch))
    }
}
