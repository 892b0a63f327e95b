//! A group's state and members, as its coordinators trace them.
//!
//! After a failover the new coordinator traces only changes. A member is *certain* once that coordinator has traced it,
//! and rules report a finding only if both sides of a comparison are certain.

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
    /// The status traced by the newest coordinator, if any.
    pub status: Option<Status>,
    /// The last state traced by any coordinator.
    pub last_state: Option<GroupState>,
    /// The last epoch that any coordinator traced.
    pub epoch: Option<GroupEpoch>,
    pub is_classic: bool,
    /// Set from a member's removal until the next traced state, since the group may have been downgraded to the classic
    /// protocol.
    pub may_be_downgraded: bool,
    /// The epoch of the group's last downgrade to the classic protocol. The downgrade is known to be committed only
    /// once a member has received a later generation.
    pub downgraded_in: Option<GroupEpoch>,
    /// When the group was last upgraded to the consumer protocol while it had members.
    pub upgraded_at: Option<At>,
    /// The epoch of that upgrade, in which the assignment still comes from the classic protocol.
    pub upgraded_in: Option<GroupEpoch>,
    /// The group has not been stable since its last downgrade, so members may own more than their stored assignments.
    is_downgrading: bool,
    /// When the group was last upgraded while `is_downgrading` was set.
    pub upgraded_early_at: Option<At>,
    /// Whether a classic static member has rejoined since the last state change, that is, without a rebalance.
    pub has_static_returned: bool,
    pub empty_since: Option<At>,
    /// The highest epoch that a member has received, and when. That epoch is known to be committed.
    pub received: (GroupEpoch, At),
    /// The number of epoch changes.
    pub rebalances: u64,
    all: SortedMap<MemberId, Member>,
    /// The members removed by a deposed coordinator, each with the newest term at the time. A later term may load the
    /// removal from the log.
    deposed_removals: SortedMap<MemberId, u32>,
    /// The partitions that any coordinator assigned to each member in each epoch.
    pub(super) assigned: SortedMap<(MemberId, GroupEpoch), SortedSet<TopicPartition>>,
    /// When the group became stable. Cleared by [`Members::take_settled`].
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
    /// The term in which the member was last traced.
    term: u32,
    pub epoch: GroupEpoch,
    /// The member's epoch before its last change. `None` if only an earlier coordinator knew it.
    pub previous: Option<GroupEpoch>,
    pub instance: Option<GroupInstanceId>,
    pub assigned: Vec<TopicPartition>,
    pub revoking: Vec<TopicPartition>,
    pub changed: SimTime,
    /// When the member was first asked to revoke partitions. `None` if it has none to revoke, or if an earlier
    /// coordinator asked.
    pub revoking_since: Option<SimTime>,
    pub removed: Option<RemovalCause>,
    /// The epoch in which the member last gained each partition. Omits the partitions in its first event of a term,
    /// whose age is unknown.
    gained: SortedMap<TopicPartition, GroupEpoch>,
}

impl Member {
    /// Whether the member may have held `partition` continuously since the earlier `epoch`.
    pub fn has_held_since(&self, partition: TopicPartition, epoch: GroupEpoch) -> bool {
        epoch < self.epoch
            && (self.assigned.contains(&partition) || self.revoking.contains(&partition))
            && self.gained.get(&partition).is_none_or(|gained| *gained <= epoch)
    }
}

impl Members {
    /// Whether any coordinator has traced this member. Deposed coordinators count, because their writes take effect if
    /// they are elected again.
    pub fn has_ever_had(&self, member: &MemberId) -> bool {
        self.all.contains_key(member) || self.assigned.keys().any(|(assignee, _)| assignee == member)
    }

    /// Looks up a member that the newest coordinator has traced, including a removed one.
    pub fn traced(&self, member: &MemberId) -> Option<&Member> {
        self.all.get(member).filter(|member| member.term == self.term)
    }

    /// Like `traced`, but excludes removed members.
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

    /// Whether any coordinator assigned `partition` to `member` in `epoch`.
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

    /// The generation of a classic group, if `node` is its coordinator and the generation began before `since`.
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

    /// Switches to `term` if it is newer than the current one. Returns false if `term` has been superseded.
    pub(super) fn enter(&mut self, term: Term) -> bool {
        if term.is_newest && term.number > self.term {
            (self.term, self.coordinator) = (term.number, term.node);
            (self.status, self.stable_at) = (None, None);
        }
        term.is_newest && term.number == self.term
    }

    pub(super) fn group_changed(&mut self, at: At, event: &GroupChanged) {
        use GroupState as S;
        let (state, epoch) = (event.state, event.epoch);
        self.received.0 = match state {
            // Reset the known epoch: the next member may use the other protocol and start a new group, whose epochs
            // start over.
            S::Empty | S::Dead => GroupEpoch::NONE,
            _ if epoch < self.epoch_floor() => epoch,
            _ => self.received.0,
        };
        let same_state = self.in_state(state);
        let same_epoch = self.status.filter(|status| self.is_classic && status.epoch == epoch);
        self.status = Some(Status {
            state,
            epoch,
            members: event.members,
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
            // Going straight from empty to stable means the consumer protocol, since a classic group needs a join
            // phase.
            (_, S::Assigning | S::Reconciling) | (Some(S::Empty | S::Dead), S::Stable) => false,
            _ => self.is_classic,
        };
        self.empty_since = (state == S::Empty).then(|| self.empty_since.unwrap_or(at));
        self.stable_at = (state == S::Stable).then_some(at);
        self.last_state = Some(state);
        self.may_be_downgraded = false;
        self.has_static_returned = false;
    }

    pub(super) fn member_changed(&mut self, now: SimTime, event: &MemberChanged) {
        self.member_confirmed(&event.member);
        let before = self.get(&event.member);
        let previous = match before {
            Some(before) => Some(before.epoch),
            None if self.has_ever_had(&event.member) && self.traced(&event.member).is_none() => None,
            None => Some(GroupEpoch::NONE),
        };
        let revoking_since = match before {
            Some(before) if before.revoking.is_empty() => Some(now),
            _ => before.and_then(|before| before.revoking_since),
        };
        let mut gained = SortedMap::new();
        if let Some(before) = before {
            let added = event
                .assigned
                .iter()
                .filter(|partition| !before.assigned.contains(partition));
            gained.clone_from(&before.gained);
            gained.extend(added.map(|partition| (*partition, event.epoch)));
        }
        let member = Member {
            gained,
            term: self.term,
            epoch: event.epoch,
            previous,
            instance: event.instance.clone(),
            assigned: event.assigned.clone(),
            revoking: event.revoking.clone(),
            changed: now,
            revoking_since: revoking_since.filter(|_| !event.revoking.is_empty()),
            removed: None,
        };
        self.all.insert(event.member.clone(), member);
    }

    /// Notes that the newest coordinator knows the member, so it did not load a deposed coordinator's removal.
    pub(super) fn member_confirmed(&mut self, member: &MemberId) {
        if self.may_have_loaded_removal(member) {
            self.deposed_removals.remove(member);
        }
    }

    pub(super) fn member_removed_by_deposed(&mut self, member: &MemberId, newest_term: u32) {
        self.deposed_removals.insert(member.clone(), newest_term);
    }

    pub(super) fn member_removed(&mut self, event: &MemberRemoved) {
        self.may_be_downgraded = !self.is_classic;
        self.has_static_returned |= self.is_classic && event.cause == RemovalCause::Replaced;
        if let Some(member) = self.all.get_mut(&event.member) {
            (member.term, member.removed) = (self.term, Some(event.cause));
        }
    }

    /// When and in which epoch the group became stable, if that was before `step` and all its members are certain.
    /// Returns each result only once.
    pub(super) fn take_settled(&mut self, step: u64) -> Option<(At, GroupEpoch)> {
        let at = self.stable_at.take_if(|at| at.step < step)?;
        let status = self.in_state(GroupState::Stable)?;
        let is_complete = self.certain().count() == status.members as usize
            && self.certain().all(|(_, member)| member.epoch == status.epoch);
        is_complete.then_some((at, status.epoch))
    }
}
