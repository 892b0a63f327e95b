//! The replication progress of each replica of the metadata log, for DescribeQuorum (Kafka's
//! `LeaderState.ReplicaState`).

use alloc::vec::Vec;

use crate::protocol::ReplicaProgress;
use crate::sorted::SortedMap;
use crate::types::{NodeId, Offset, Timestamp};

/// How long an observer is listed after its last fetch (`LeaderState.OBSERVER_SESSION_TIMEOUT_MS`).
const OBSERVER_TIMEOUT_MS: i64 = 300_000;

/// The last fetch of each replica in a leader's epoch.
#[derive(Default)]
pub(super) struct Progress {
    /// Keyed by node and by whether it fetched as a voter, because a voter that loses its disk comes back as an
    /// observer.
    fetches: SortedMap<(NodeId, bool), LastFetch>,
}

struct LastFetch {
    progress: ReplicaProgress,
    /// The leader's log end offset at the time of the fetch.
    leader_end: Offset,
}

impl Progress {
    /// Records a fetch at `offset` by a replica whose log matches the leader's.
    pub fn fetched(&mut self, now: Timestamp, replica: NodeId, is_voter: bool, offset: Offset, leader_end: Offset) {
        let last_caught_up = match self.fetches.get(&(replica, is_voter)) {
            _ if offset >= leader_end => Some(now),
            Some(last) if offset >= last.leader_end => Some(last.progress.last_fetch),
            last => last.and_then(|last| last.progress.last_caught_up),
        };
        let progress = ReplicaProgress {
            log_end_offset: offset,
            last_fetch: now,
            last_caught_up,
        };
        self.fetches
            .insert((replica, is_voter), LastFetch { progress, leader_end });
    }

    pub fn voter(&self, voter: NodeId) -> Option<ReplicaProgress> {
        Some(self.fetches.get(&(voter, true))?.progress)
    }

    pub fn observers(&self, now: Timestamp) -> Vec<(NodeId, ReplicaProgress)> {
        let is_recent = |last: &LastFetch| now.0.saturating_sub(last.progress.last_fetch.0) < OBSERVER_TIMEOUT_MS;
        let observers = self
            .fetches
            .iter()
            .filter(|((_, is_voter), last)| !is_voter && is_recent(last));
        observers.map(|((node, _), last)| (*node, last.progress)).collect()
    }
}
