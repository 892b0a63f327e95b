//! A leader's view of its followers, and the ISR and high watermark that follow from it. Has no side effects.
//!
//! There are three ISRs (KIP-497): the *committed* ISR, the *proposed* ISR while an AlterPartition request is pending,
//! and the *maximal* ISR, their union. The high watermark waits for the maximal ISR, so every member has all committed
//! records whether or not the controller accepts the proposal.

use alloc::vec::Vec;
use core::time::Duration;

use crate::config::Quirks;
use crate::machine::Instant;
use crate::protocol::{ErrorCode, FetchPartition, FetchingReplica};
use crate::replica::state::{PartitionState, View};
use crate::types::{BrokerEpoch, LeaderEpoch, NodeId, Offset};

/// The leader's state of one partition, for one leader epoch.
pub(super) struct Leader {
    /// The first offset of the epoch. A follower must have everything below it to join the ISR (KAFKA-7128).
    epoch_start_offset: Offset,
    isr: Vec<NodeId>,
    proposal: Option<Proposal>,
    followers: Vec<Follower>,
    quirks: Quirks,
}

struct Proposal {
    isr: Vec<NodeId>,
    /// The broker epoch of each member's last fetch when the proposal was made; `None` for the leader. A member that
    /// restarts after the proposal may have lost records, and must catch up again.
    broker_epochs: Vec<Option<BrokerEpoch>>,
    sent: bool,
}

struct Follower {
    id: NodeId,
    /// The broker epoch in the follower's last fetch.
    broker_epoch: Option<BrokerEpoch>,
    /// The follower's log end offset; `None` until its first fetch from this leader.
    end: Option<Offset>,
    /// When the follower last had all of the leader's records.
    caught_up_at: Option<Instant>,
    last_fetch: Option<(Instant, Offset)>,
    /// The follower's log start offset; `None` until its first fetch from this leader.
    start: Option<Offset>,
}

/// The parts of a follower's fetch that the leader tracks.
#[derive(Clone, Copy, Debug)]
pub(super) struct FollowerFetch {
    pub follower: NodeId,
    pub broker_epoch: Option<BrokerEpoch>,
    /// The leader epoch in the request.
    pub leader_epoch: Option<LeaderEpoch>,
    pub fetch_offset: Offset,
    pub log_start_offset: Offset,
}

impl FollowerFetch {
    #[inline]
    pub fn new(replica: FetchingReplica, fetch: &FetchPartition) -> FollowerFetch {
        FollowerFetch {
            follower: replica.id,
            broker_epoch: replica.broker_epoch,
            leader_epoch: fetch.current_leader_epoch,
            fetch_offset: fetch.fetch_offset,
            log_start_offset: fetch.log_start_offset,
        }
    }
}

impl Follower {
    fn new(id: NodeId, caught_up_at: Option<Instant>) -> Follower {
        Follower {
            id,
            broker_epoch: None,
            end: None,
            caught_up_at,
            last_fetch: None,
            start: None,
        }
    }

    /// Whether the follower has the whole log, or had it within `lag_time_max` (Kafka's `Replica.isCaughtUp`).
    fn is_caught_up(&self, now: Instant, lag_time_max: Duration, leader_end: Offset) -> bool {
        self.end == Some(leader_end) || self.caught_up_at.is_some_and(|at| now.since(at) <= lag_time_max)
    }
}

impl Leader {
    /// ISR members start out as caught up. No follower's log end offset is known yet.
    pub fn new(id: NodeId, state: &PartitionState, epoch_start_offset: Offset, now: Instant, quirks: Quirks) -> Leader {
        let others = state.replicas.iter().filter(|replica| **replica != id);
        Leader {
            epoch_start_offset,
            isr: state.isr.clone(),
            proposal: None,
            followers: others
                .map(|replica| Follower::new(*replica, state.isr.contains(replica).then_some(now)))
                .collect(),
            quirks,
        }
    }

    /// Keeps the followers' offsets from the epoch that this broker led just before (`Replica.resetReplicaState`).
    pub fn continue_from(&mut self, previous: &Leader) {
        for follower in &mut self.followers {
            if let Some(known) = previous.followers.iter().find(|known| known.id == follower.id) {
                follower.broker_epoch = known.broker_epoch;
                follower.start = known.start;
                follower.end = known.end;
            }
        }
    }

    /// Adds the replicas that a reassignment has added within this epoch. Removing a replica starts a new epoch
    /// instead.
    pub fn add_followers(&mut self, id: NodeId, state: &PartitionState) {
        for replica in state.replicas.iter().filter(|replica| **replica != id) {
            if !self.has_follower(*replica) {
                self.followers.push(Follower::new(*replica, None));
            }
        }
    }

    /// Whether this leader knows `broker` as a follower.
    #[inline]
    pub fn has_follower(&self, broker: NodeId) -> bool {
        self.followers.iter().any(|follower| follower.id == broker)
    }

    pub fn epoch_start_offset(&self) -> Offset {
        self.epoch_start_offset
    }

    /// The proposed ISR, while a proposal is pending.
    pub fn proposal(&self) -> Option<&[NodeId]> {
        self.proposal.as_ref().map(|proposal| &*proposal.isr)
    }

    #[inline]
    pub fn has_unsent_proposal(&self) -> bool {
        self.proposal.as_ref().is_some_and(|proposal| !proposal.sent)
    }

    /// Marks the proposal as sent, or as needing to be sent again.
    pub fn set_proposal_sent(&mut self, sent: bool) {
        if let Some(proposal) = &mut self.proposal {
            proposal.sent = sent;
        }
    }

    /// The members of the proposed ISR, each with the broker epoch in which it fetched (KIP-903).
    pub fn proposed_members(&self, local_epoch: BrokerEpoch) -> Vec<(NodeId, BrokerEpoch)> {
        let Some(proposal) = &self.proposal else {
            return Vec::new();
        };
        let members = proposal.isr.iter().zip(&proposal.broker_epochs);
        members
            .map(|(member, registration)| (*member, registration.unwrap_or(local_epoch)))
            .collect()
    }

    /// The union of the committed and the proposed ISR.
    pub fn maximal_isr(&self) -> impl Iterator<Item = NodeId> {
        let proposed = self.proposal().unwrap_or_default().iter();
        let added = proposed.filter(|member| !self.isr.contains(member));
        self.isr.iter().chain(added).copied()
    }

    fn is_in_maximal_isr(&self, replica: NodeId) -> bool {
        self.isr.contains(&replica) || self.proposal().is_some_and(|isr| isr.contains(&replica))
    }

    /// Records a follower's fetch. Returns true if its log end offset or broker epoch changed.
    #[inline]
    pub fn note_fetch(&mut self, now: Instant, fetch: FollowerFetch, leader_end: Offset) -> Result<bool, ErrorCode> {
        let follower = self.followers.iter_mut().find(|follower| follower.id == fetch.follower);
        let follower = follower.ok_or(ErrorCode::UnknownTopicOrPartition)?;
        if follower.broker_epoch > fetch.broker_epoch {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        if fetch.fetch_offset >= leader_end {
            follower.caught_up_at = Some(now);
        } else if let Some((at, end_then)) = follower.last_fetch
            && fetch.fetch_offset >= end_then
        {
            // The follower now has everything that the leader had at the time of the follower's previous fetch, so it
            // counts as caught up at that time.
            follower.caught_up_at = follower.caught_up_at.max(Some(at));
        }
        follower.last_fetch = Some((now, leader_end));
        let changed = follower.end != Some(fetch.fetch_offset) || follower.broker_epoch != fetch.broker_epoch;
        follower.end = Some(fetch.fetch_offset);
        follower.broker_epoch = fetch.broker_epoch;
        Ok(changed)
    }

    /// Records a follower's log start offset. Returns true if it changed.
    #[inline]
    pub fn note_start(&mut self, fetch: FollowerFetch) -> bool {
        let follower = self.followers.iter_mut().find(|follower| follower.id == fetch.follower);
        let before = follower.map(|follower| follower.start.replace(fetch.log_start_offset));
        before.is_some_and(|before| before != Some(fetch.log_start_offset))
    }

    /// The lowest log start offset among the unfenced followers; `None` if one of them has not reported it yet.
    pub fn followers_start(&self, view: View<'_>) -> Option<Offset> {
        let alive = self
            .followers
            .iter()
            .filter(|follower| view.unfenced.contains_key(&follower.id));
        alive
            .map(|follower| follower.start)
            .try_fold(Offset(i64::MAX), |lowest, start| Some(lowest.min(start?)))
    }

    /// The followers whose log range, including its end, contains `offset`. Each comes with a sort key that is greatest
    /// for the most caught-up follower (Kafka's `ReplicaView.comparator`).
    pub fn followers_with(&self, offset: Offset) -> impl Iterator<Item = (NodeId, impl Ord)> {
        let covers = move |follower: &&Follower| follower.start <= Some(offset) && Some(offset) <= follower.end;
        let ranked = |follower: &Follower| (follower.id, (follower.end, follower.caught_up_at, follower.id));
        self.followers.iter().filter(covers).map(ranked)
    }

    /// Records that a follower at the log end was still caught up at time `at`, when its latest incremental fetch
    /// omitted this unchanged partition.
    pub fn follower_had_all(&mut self, at: Instant, fetch: FollowerFetch) {
        let follower = self.followers.iter_mut().find(|follower| follower.id == fetch.follower);
        let known = follower.filter(|follower| follower.end == Some(fetch.fetch_offset));
        if let Some(follower) = known {
            follower.caught_up_at = follower.caught_up_at.max(Some(at));
            follower.last_fetch = Some((at, fetch.fetch_offset));
        }
    }

    /// The ISR with `follower` added, if it qualifies: it has all committed records and everything below the epoch's
    /// start, and it is unfenced and registered with the broker epoch of its fetch (KIP-841, KIP-903). `None` while
    /// another proposal is pending.
    #[inline]
    pub fn expanded_isr(&self, follower: NodeId, high_watermark: Offset, view: View<'_>) -> Option<Vec<NodeId>> {
        if self.proposal.is_some() || self.isr.contains(&follower) {
            return None;
        }
        let state = self.followers.iter().find(|state| state.id == follower)?;
        let end = state.end?;
        let is_eligible = self.quirks.fenced_replica_joins_isr
            || (state.broker_epoch.is_some() && view.unfenced.get(&follower).copied() == state.broker_epoch);
        let has_epoch_start = end >= self.epoch_start_offset || self.quirks.isr_join_at_stale_hw;
        if end < high_watermark || !has_epoch_start || !is_eligible {
            return None;
        }
        let mut isr = self.isr.clone();
        isr.push(follower);
        isr.sort_unstable();
        Some(isr)
    }

    /// The ISR without the followers that have lagged for too long. `None` if there are none, or while another proposal
    /// is pending.
    pub fn shrunk_isr(&self, now: Instant, lag_time_max: Duration, leader_end: Offset) -> Option<Vec<NodeId>> {
        if self.proposal.is_some() {
            return None;
        }
        let stays = |member: &NodeId| {
            let follower = self.followers.iter().find(|follower| follower.id == *member);
            follower.is_none_or(|follower| {
                let is_far_behind = || follower.end.is_some_and(|end| end.plus(100) < leader_end);
                follower.is_caught_up(now, lag_time_max, leader_end)
                    && !(self.quirks.hot_partition_isr_flap && is_far_behind())
            })
        };
        let kept: Vec<NodeId> = self.isr.iter().copied().filter(stays).collect();
        (kept.len() < self.isr.len()).then_some(kept)
    }

    /// Records a proposal, which counts towards the maximal ISR immediately.
    pub fn propose(&mut self, isr: Vec<NodeId>) {
        let registration = |member: &NodeId| {
            let follower = self.followers.iter().find(|follower| follower.id == *member)?;
            Some(follower.broker_epoch.unwrap_or(BrokerEpoch(-1)))
        };
        self.proposal = Some(Proposal {
            broker_epochs: isr.iter().map(registration).collect(),
            isr,
            sent: false,
        });
    }

    pub fn withdraw_proposal(&mut self) {
        self.proposal = None;
    }

    /// Adopts the controller's committed ISR, which settles any pending proposal.
    pub fn commit_isr(&mut self, state: &PartitionState) {
        self.isr.clone_from(&state.isr);
        self.proposal = None;
    }

    /// The offset below which every member of the maximal ISR has all records. Also waits for replicas that are about
    /// to join (Kafka's `shouldWaitForReplicaToJoinIsr`), which could otherwise never catch up under steady load.
    #[inline]
    pub fn replicated_to_all(&self, now: Instant, view: View<'_>, ackable_end: Offset, leader_end: Offset) -> Offset {
        let mut reached = ackable_end;
        for follower in &self.followers {
            let end = follower.end.unwrap_or(Offset(-1));
            let about_to_join = || {
                view.unfenced.get(&follower.id).copied() == follower.broker_epoch
                    && follower.end.is_some()
                    && follower.is_caught_up(now, view.lag_time_max, leader_end)
            };
            let is_waited_for = match self.quirks.hw_ignores_maximal_isr {
                false => self.is_in_maximal_isr(follower.id) || about_to_join(),
                true => self.isr.contains(&follower.id),
            };
            if end < reached && is_waited_for {
                reached = end;
            }
        }
        reached
    }
}

#[cfg(test)]
mod tests {
    use crate::sorted::SortedMap;
    use alloc::vec;

    use super::*;
    use crate::fixtures;
    use crate::protocol::Codecs;
    use crate::types::PartitionEpoch;

    const LEADER: NodeId = NodeId(1);
    const FOLLOWER: NodeId = NodeId(2);
    const LAG: Duration = Duration::from_millis(30_000);

    fn at(millis: u64) -> Instant {
        Instant(millis * 1_000_000)
    }

    fn leader(isr: &[u32], epoch_start: i64) -> Leader {
        let state = PartitionState {
            leader_epoch: LeaderEpoch(1),
            partition_epoch: PartitionEpoch(1),
            ..fixtures::partition_state(
                Some(LEADER),
                vec![LEADER, FOLLOWER],
                isr.iter().map(|id| NodeId(*id)).collect(),
            )
        };
        Leader::new(LEADER, &state, Offset(epoch_start), at(0), Quirks::NONE)
    }

    fn fetch(offset: i64, broker_epoch: i64) -> FollowerFetch {
        FollowerFetch {
            follower: FOLLOWER,
            broker_epoch: Some(BrokerEpoch(broker_epoch)),
            leader_epoch: Some(LeaderEpoch(1)),
            fetch_offset: Offset(offset),
            log_start_offset: Offset::ZERO,
        }
    }

    fn view(unfenced: &SortedMap<NodeId, BrokerEpoch>) -> View<'_> {
        View {
            id: LEADER,
            lag_time_max: LAG,
            unfenced,
            codecs: Codecs::NONE,
        }
    }

    fn unfenced(epoch: i64) -> SortedMap<NodeId, BrokerEpoch> {
        [(FOLLOWER, BrokerEpoch(epoch))].into()
    }

    /// The ISR expansion cases of Kafka's `PartitionTest`. Columns: name, fetch offset, epoch start, high watermark,
    /// broker epoch in the fetch, registered broker epoch, whether the follower joins.
    #[test]
    fn a_follower_joins_only_once_it_has_earned_it() {
        for (row, offset, epoch_start, high_watermark, fetched_as, registered, joins) in [
            ("behind the high watermark", 3, 0, 10, 5, Some(5), false),
            ("caught up", 10, 0, 10, 5, Some(5), true),
            (
                "at a stale high watermark, below the epoch's start",
                90,
                100,
                90,
                5,
                Some(5),
                false,
            ),
            ("at the epoch's start", 100, 100, 90, 5, Some(5), true),
            ("fenced", 10, 0, 10, 5, None, false),
            ("fetched under an older registration", 10, 0, 10, 5, Some(6), false),
        ] {
            let mut leader = leader(&[1], epoch_start);
            leader
                .note_fetch(at(1), fetch(offset, fetched_as), Offset(200))
                .unwrap();
            let brokers = registered.map(unfenced).unwrap_or_default();
            let expanded = leader.expanded_isr(FOLLOWER, Offset(high_watermark), view(&brokers));
            assert_eq!(expanded.is_some(), joins, "{row}");
        }
    }

    #[test]
    fn a_proposal_speaks_of_the_runs_in_which_its_members_had_fetched() {
        let brokers = unfenced(5);
        let mut leader = leader(&[1], 0);
        leader.note_fetch(at(1), fetch(10, 5), Offset(10)).unwrap();
        let isr = leader.expanded_isr(FOLLOWER, Offset(10), view(&brokers)).unwrap();
        leader.propose(isr);
        // The request is lost, and the follower restarts without its newest records.
        leader.note_fetch(at(2), fetch(3, 6), Offset(10)).unwrap();
        let members = leader.proposed_members(BrokerEpoch(1));
        assert_eq!(members, [(LEADER, BrokerEpoch(1)), (FOLLOWER, BrokerEpoch(5))]);
    }

    #[test]
    fn one_proposal_at_a_time_and_the_high_watermark_waits_for_it() {
        let brokers = unfenced(5);
        let view = view(&brokers);
        let mut leader = leader(&[1], 0);
        leader.note_fetch(at(1), fetch(10, 5), Offset(10)).unwrap();
        let isr = leader.expanded_isr(FOLLOWER, Offset(10), view).unwrap();
        leader.propose(isr);
        assert_eq!(leader.isr, [LEADER]);
        assert_eq!(leader.maximal_isr().collect::<Vec<_>>(), [LEADER, FOLLOWER]);
        assert!(leader.expanded_isr(FOLLOWER, Offset(10), view).is_none());
        assert!(leader.shrunk_isr(at(100_000), LAG, Offset(20)).is_none());
        assert_eq!(
            leader.replicated_to_all(at(60_000), view, Offset(20), Offset(20)),
            Offset(10)
        );
        leader.withdraw_proposal();
        assert_eq!(
            leader.replicated_to_all(at(60_000), view, Offset(20), Offset(20)),
            Offset(20)
        );
    }

    /// The ISR shrink cases of Kafka's `PartitionTest`. Columns: name, fetches as (time, offset, leader's log end),
    /// time of the check, leader's log end, whether the follower is dropped.
    #[test]
    fn a_follower_leaves_after_it_has_lagged_for_too_long() {
        for (row, fetches, check_at, leader_end, drops) in [
            ("silent since the start", vec![], 30_001, 10, true),
            ("silent, but not for long", vec![], 30_000, 10, false),
            (
                "caught up to the end of the previous fetch",
                vec![(5_000, 5, 5), (10_001, 5, 10)],
                35_000,
                10,
                false,
            ),
            (
                "the same, later",
                vec![(5_000, 5, 5), (10_001, 5, 10)],
                40_002,
                10,
                true,
            ),
            ("silent at the leader's end", vec![(5_000, 10, 10)], 90_000, 10, false),
            (
                "fetches, but never reaches the previous end",
                vec![(1_000, 1, 5), (20_000, 2, 9)],
                30_001,
                12,
                true,
            ),
        ] {
            let mut leader = leader(&[1, 2], 0);
            for (millis, offset, end) in fetches {
                leader.note_fetch(at(millis), fetch(offset, 5), Offset(end)).unwrap();
            }
            let expanded = leader.shrunk_isr(at(check_at), LAG, Offset(leader_end));
            assert_eq!(expanded.is_some(), drops, "{row}");
        }
    }

    #[test]
    fn a_fetch_of_an_older_registration_is_refused() {
        let mut leader = leader(&[1, 2], 0);
        leader.note_fetch(at(1), fetch(10, 5), Offset(10)).unwrap();
        assert_eq!(
            leader.note_fetch(at(2), fetch(10, 4), Offset(10)),
            Err(ErrorCode::NotLeaderOrFollower)
        );
        let stranger = FollowerFetch {
            follower: NodeId(9),
            ..fetch(10, 5)
        };
        assert_eq!(
            leader.note_fetch(at(2), stranger, Offset(10)),
            Err(ErrorCode::UnknownTopicOrPartition)
        );
    }

    #[test]
    fn nobody_is_known_to_have_anything_before_the_first_fetch() {
        let leader = leader(&[1, 2], 7);
        let brokers = unfenced(5);
        assert_eq!(
            leader.replicated_to_all(at(0), view(&brokers), Offset(7), Offset(7)),
            Offset(-1)
        );
    }
}
