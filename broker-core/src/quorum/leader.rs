//! The leader's view of its voters: how far each has replicated, and whether it still fetches.

use alloc::vec::Vec;
use core::time::Duration;

use super::majority::majority;
use super::progress::Progress;
use crate::config::Quirks;
use crate::machine::{Instant, ReplyTo};
use crate::protocol::BatchBuilder;
use crate::sorted::{SortedMap, SortedSet, sort_by_key};
use crate::types::{NodeId, Offset};

/// The leader's state for one epoch. Only bookkeeping: `Quorum` updates it and performs the resulting actions.
pub(super) struct LeaderState {
    /// The offset of the epoch's first entry, the leader change record.
    epoch_start_offset: Offset,
    /// When the leader resigns. Extended whenever a majority has fetched since the last extension.
    check_quorum_timeout: Instant,
    check_quorum_interval: Duration,
    fetched_since: SortedSet<NodeId>,
    /// The other voters.
    voters: SortedMap<NodeId, VoterState>,
    /// Fetches that wait for new entries or a new high watermark; at most one per replica.
    parked: Vec<ParkedFetch>,
    /// The high watermark last sent to each replica.
    sent: SortedMap<NodeId, Offset>,
    /// Values that were appended but not yet written to the log. They are dropped if the leadership is lost.
    pub lingering: Option<Lingering>,
    pub progress: Progress,
    quirks: Quirks,
}

/// A batch that still accepts values (Kafka's `BatchAccumulator`).
pub(super) struct Lingering {
    pub builder: BatchBuilder,
    pub len: i64,
    pub until: Instant,
}

/// What the leader knows about another voter from its fetches.
struct VoterState {
    /// The end of the voter's durable log; `None` before its first fetch in this epoch.
    end: Option<Offset>,
    /// When to send the voter another BeginQuorumEpoch, unless it fetches before then.
    begin_due: Instant,
}

/// A fetch that the leader holds until it has something to return.
#[derive(Clone, Debug)]
pub(super) struct ParkedFetch {
    pub reply_to: ReplyTo,
    pub replica: NodeId,
    pub fetch_offset: Offset,
    pub max_bytes: u64,
    /// When to respond even without entries.
    pub until: Instant,
}

impl LeaderState {
    /// `others` lists the voters other than this node.
    pub fn new(
        now: Instant,
        epoch_start_offset: Offset,
        others: &[NodeId],
        fetch_timeout: Duration,
        quirks: Quirks,
    ) -> LeaderState {
        let check_quorum_interval = fetch_timeout * 3 / 2;
        let voters = others.iter().map(|voter| {
            let state = VoterState {
                end: None,
                begin_due: now,
            };
            (*voter, state)
        });
        // A sole voter always has a majority.
        let resigns = !others.is_empty() && !quirks.no_check_quorum;
        LeaderState {
            epoch_start_offset,
            check_quorum_timeout: if resigns {
                now + check_quorum_interval
            } else {
                Instant::NEVER
            },
            check_quorum_interval,
            fetched_since: SortedSet::new(),
            voters: voters.collect(),
            parked: Vec::new(),
            sent: SortedMap::new(),
            lingering: None,
            progress: Progress::default(),
            quirks,
        }
    }

    pub fn epoch_start_offset(&self) -> Offset {
        self.epoch_start_offset
    }

    /// When the leader resigns, unless a majority fetches before then.
    pub fn check_quorum_timeout(&self) -> Instant {
        self.check_quorum_timeout
    }

    /// Records a fetch, which shows that the voter is alive and knows the leader. The voter gets another
    /// BeginQuorumEpoch if it stays silent for `silent_after`.
    pub fn voter_fetched(&mut self, now: Instant, voter: NodeId, silent_after: Duration) {
        let others = self.voters.len();
        let Some(state) = self.voters.get_mut(&voter) else {
            return;
        };
        state.begin_due = now + silent_after;
        self.fetched_since.insert(voter);
        if self.fetched_since.len() >= majority(others + 1) - 1 && self.check_quorum_timeout != Instant::NEVER {
            self.fetched_since.clear();
            self.check_quorum_timeout = now + self.check_quorum_interval;
        }
    }

    /// Records that the voter's log is durable and matches the leader's up to `end`.
    pub fn voter_holds(&mut self, voter: NodeId, end: Offset) {
        if let Some(state) = self.voters.get_mut(&voter) {
            state.end = Some(end);
        }
    }

    /// When the next BeginQuorumEpoch to `voter` is due.
    pub fn begin_due(&self, voter: NodeId) -> Option<Instant> {
        self.voters.get(&voter).map(|state| state.begin_due)
    }

    /// Postpones the next BeginQuorumEpoch to `voter`, after notifying it.
    pub fn defer_begin(&mut self, voter: NodeId, until: Instant) {
        if let Some(state) = self.voters.get_mut(&voter) {
            state.begin_due = state.begin_due.max(until);
        }
    }

    /// The highest offset that a majority has replicated, where `local_end` is the end of this node's durable log.
    /// `None` until the majority has an entry of the current epoch (Raft, section 5.4.2).
    pub fn high_watermark(&self, local_end: Offset) -> Option<Offset> {
        let ends = || self.voters.values().filter_map(|state| state.end).chain([local_end]);
        let majority = majority(self.voters.len() + 1);
        let is_held_by_majority = |end: &Offset| ends().filter(|other| other >= end).count() >= majority;
        // The leader never commits entries that are not yet on its own disk.
        let held = ends().filter(is_held_by_majority).max()?.min(local_end);
        (held > self.epoch_start_offset || self.quirks.commit_prior_epoch_entry).then_some(held)
    }

    /// The other voters, longest log first: the preferred candidates when this leader resigns.
    pub fn successors(&self) -> Vec<NodeId> {
        let mut voters: Vec<NodeId> = self.voters.keys().copied().collect();
        sort_by_key(&mut voters, |voter| core::cmp::Reverse(self.voters[voter].end));
        voters
    }

    /// Parks a fetch, and returns the same replica's previously parked fetch, if any.
    pub fn park(&mut self, fetch: ParkedFetch) -> Option<ParkedFetch> {
        let earlier = self.parked.iter().position(|parked| parked.replica == fetch.replica);
        let earlier = earlier.map(|index| self.parked.remove(index));
        self.parked.push(fetch);
        earlier
    }

    /// The earliest deadline of the parked fetches and the lingering batch.
    pub fn deadline(&self) -> Option<Instant> {
        let lingering = self.lingering.as_ref().map(|batch| batch.until);
        self.parked.iter().map(|fetch| fetch.until).chain(lingering).min()
    }

    /// Removes and returns the parked fetches that are ready: entries below `end` are available, the replica has not
    /// been sent `high_watermark` yet, or the wait has expired.
    pub fn take_ready(&mut self, now: Instant, end: Offset, high_watermark: Offset) -> Vec<ParkedFetch> {
        let is_ready = |fetch: &mut ParkedFetch| {
            let has_new_watermark = self.sent.get(&fetch.replica).is_none_or(|sent| *sent < high_watermark);
            fetch.fetch_offset < end || has_new_watermark || fetch.until <= now
        };
        self.parked.extract_if(.., is_ready).collect()
    }

    /// The fetches that are still parked when the leadership ends.
    pub fn into_parked(self) -> Vec<ParkedFetch> {
        self.parked
    }

    /// Records that `high_watermark` was sent to `replica`.
    pub fn note_sent(&mut self, replica: NodeId, high_watermark: Offset) {
        self.sent.insert(replica, high_watermark);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    fn leader_of(voters: u32, epoch_start: i64) -> LeaderState {
        let others: Vec<NodeId> = (1..voters).map(NodeId).collect();
        LeaderState::new(
            Instant(0),
            Offset(epoch_start),
            &others,
            Duration::from_secs(2),
            Quirks::NONE,
        )
    }

    #[test]
    fn high_watermark_is_a_majority_past_the_epoch_start() {
        // A case is (name, voters, epoch start, leader's end, initial high watermark, steps). A step is a fetch:
        // (voter, its end, expected high watermark).
        type Step = (u32, i64, Option<i64>);
        type Case<'a> = (&'a str, u32, i64, i64, Option<i64>, &'a [Step]);
        let cases: &[Case<'_>] = &[
            ("alone, at the start", 1, 15, 15, None, &[]),
            ("alone, past the start", 1, 15, 16, Some(16), &[]),
            (
                "three voters must pass the start of the epoch",
                3,
                10,
                15,
                None,
                &[(1, 10, None), (2, 10, None), (2, 15, Some(15))],
            ),
            (
                "the second largest of three",
                3,
                10,
                20,
                None,
                &[(1, 12, Some(12)), (2, 18, Some(18)), (1, 19, Some(19))],
            ),
            (
                "never past the own disk",
                3,
                10,
                12,
                None,
                &[(1, 15, Some(12)), (2, 15, Some(12))],
            ),
            (
                "two voters need both",
                2,
                0,
                9,
                None,
                &[(1, 0, None), (1, 1, Some(1)), (1, 9, Some(9))],
            ),
            (
                "five voters need three",
                5,
                0,
                9,
                None,
                &[(1, 9, None), (2, 5, Some(5)), (3, 7, Some(7)), (4, 9, Some(9))],
            ),
            (
                "nobody of another epoch's length",
                3,
                10,
                11,
                None,
                &[(1, 9, None), (2, 3, None)],
            ),
        ];
        for (name, voters, epoch_start, local_end, alone, steps) in cases {
            let mut leader = leader_of(*voters, *epoch_start);
            assert_eq!(leader.high_watermark(Offset(*local_end)), alone.map(Offset), "{name}");
            for (voter, end, expected) in *steps {
                leader.voter_holds(NodeId(*voter), Offset(*end));
                let actual = leader.high_watermark(Offset(*local_end));
                assert_eq!(actual, expected.map(Offset), "{name}: voter {voter} at {end}");
            }
        }
    }

    #[test]
    fn check_quorum_wants_a_majority_in_every_interval() {
        // Each case has fetches as (second, voter) among five voters, and the second at which the leader resigns: 3 s
        // after a majority last fetched.
        for (fetches, resigns_at) in [
            (&[][..], 3),
            (&[(1, 1)][..], 3),
            (&[(1, 1), (1, 1), (2, 1)][..], 3),
            (&[(1, 1), (2, 2)][..], 5),
            (&[(1, 1), (2, 2), (4, 3)][..], 5),
            (&[(1, 1), (2, 2), (4, 3), (4, 4)][..], 7),
        ] {
            let mut leader = leader_of(5, 0);
            for (second, voter) in fetches {
                leader.voter_fetched(Instant(second * SECOND), NodeId(*voter), Duration::from_secs(1));
            }
            assert_eq!(leader.check_quorum_timeout, Instant(resigns_at * SECOND), "{fetches:?}");
        }
        let mut alone = leader_of(1, 0);
        assert_eq!(alone.check_quorum_timeout, Instant::NEVER);
        alone.voter_fetched(Instant(SECOND), NodeId(9), Duration::from_secs(1));
        assert_eq!(alone.check_quorum_timeout, Instant::NEVER);
    }

    #[test]
    fn observers_do_not_count() {
        let mut leader = leader_of(3, 0);
        leader.voter_holds(NodeId(7), Offset(5));
        leader.voter_fetched(Instant(SECOND), NodeId(7), Duration::from_secs(1));
        assert_eq!(leader.high_watermark(Offset(5)), None);
        assert_eq!(leader.check_quorum_timeout, Instant(3 * SECOND));
    }

    #[test]
    fn the_longest_log_succeeds() {
        let mut leader = leader_of(4, 0);
        leader.voter_holds(NodeId(2), Offset(9));
        leader.voter_holds(NodeId(3), Offset(5));
        assert_eq!(leader.successors(), [NodeId(2), NodeId(3), NodeId(1)]);
    }
}
