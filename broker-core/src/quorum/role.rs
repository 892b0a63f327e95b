//! A node's roles in the quorum, and the valid transitions.

use core::cmp::Ordering;

use super::leader::LeaderState;
use super::majority::majority;
use crate::machine::Instant;
use crate::sorted::SortedSet;
use crate::trace::QuorumRole;
use crate::types::{NodeId, Offset};

/// A node's role, with the state that only this role needs. The epoch and vote outlive a role, so they are stored
/// separately.
#[expect(clippy::large_enum_variant, reason = "a node has one")]
pub(super) enum Role {
    /// No leader is known. A voter runs for election at `election_timeout`; an observer never does.
    Unattached {
        election_timeout: Instant,
    },
    /// Fetches from a known leader.
    Follower(Follower),
    /// Collects pre-votes, to learn whether it could win before it disrupts the quorum with a new epoch (KIP-996).
    Prospective {
        /// The leader that stopped responding, if any. The node follows it again if the pre-vote fails.
        leader: Option<NodeId>,
        ballot: Ballot,
    },
    /// Runs for election in an epoch that it started.
    Candidate {
        ballot: Ballot,
    },
    Leader(LeaderState),
    /// Led this epoch and resigned. Waits for the next epoch, and runs for election in it if no other voter does.
    Resigned {
        election_timeout: Instant,
        /// The voters that have not responded to EndQuorumEpoch yet.
        unnotified: SortedSet<NodeId>,
        /// The other voters, longest log first.
        successors: alloc::vec::Vec<NodeId>,
    },
}

/// The state of a node that follows a leader.
pub(super) struct Follower {
    pub leader: NodeId,
    /// Extended by every successful fetch. A voter runs for election when it expires.
    pub fetch_timeout: Instant,
    /// Whether a fetch has succeeded in this epoch. If so, the leader is considered alive and pre-votes are denied.
    pub has_fetched: bool,
    /// The leader's high watermark, from the last fetch response that showed this log to be a prefix of the leader's.
    pub leader_high_watermark: Offset,
}

/// The votes of one election or pre-vote round.
pub(super) struct Ballot {
    /// The election is lost if it is not won by this time.
    pub timeout: Instant,
    /// Without pre-votes: how many elections in a row the candidate has lost before this one.
    pub retries: u32,
    /// Without pre-votes: when a candidate that has lost this election starts the next.
    pub backoff_end: Option<Instant>,
    granted: SortedSet<NodeId>,
    rejected: SortedSet<NodeId>,
}

impl Ballot {
    pub fn new(timeout: Instant) -> Ballot {
        Ballot {
            timeout,
            retries: 0,
            backoff_end: None,
            granted: SortedSet::new(),
            rejected: SortedSet::new(),
        }
    }

    /// Records a voter's response. Only its first response counts.
    pub fn record(&mut self, voter: NodeId, granted: bool) {
        if self.has_response_from(voter) {
            return;
        }
        match granted {
            true => self.granted.insert(voter),
            false => self.rejected.insert(voter),
        };
    }

    pub fn has_response_from(&self, voter: NodeId) -> bool {
        self.granted.contains(&voter) || self.rejected.contains(&voter)
    }

    pub fn is_won(&self, voters: usize) -> bool {
        self.granted.len() >= majority(voters)
    }

    /// Whether so many voters have rejected the candidate that a majority is impossible.
    pub fn is_lost(&self, voters: usize) -> bool {
        voters - self.rejected.len() < majority(voters)
    }
}

impl Role {
    pub fn kind(&self) -> QuorumRole {
        match self {
            Role::Unattached { .. } => QuorumRole::Unattached,
            Role::Follower(_) => QuorumRole::Follower,
            Role::Prospective { .. } => QuorumRole::Prospective,
            Role::Candidate { .. } => QuorumRole::Candidate,
            Role::Leader(_) => QuorumRole::Leader,
            Role::Resigned { .. } => QuorumRole::Resigned,
        }
    }

    /// When the role times out.
    pub fn timeout(&self) -> Instant {
        match self {
            Role::Unattached { election_timeout } | Role::Resigned { election_timeout, .. } => *election_timeout,
            Role::Follower(follower) => follower.fetch_timeout,
            Role::Prospective { ballot, .. } | Role::Candidate { ballot } => {
                ballot.backoff_end.unwrap_or(ballot.timeout)
            }
            Role::Leader(leader) => leader.check_quorum_timeout(),
        }
    }
}

/// Whether a node may change from role `from` to role `to`, where `epoch` compares the new epoch to the current one
/// (Kafka's `QuorumState`). An observer only switches between unattached and follower.
pub(super) fn is_allowed(is_voter: bool, from: QuorumRole, to: QuorumRole, epoch: Ordering) -> bool {
    use Ordering::{Equal, Greater, Less};
    use QuorumRole::{Candidate, Follower, Leader, Prospective, Resigned, Unattached};
    if !is_voter {
        return epoch != Less && matches!(from, Unattached | Follower) && matches!(to, Unattached | Follower);
    }
    match (from, to, epoch) {
        (_, _, Less) => false,
        // A node in any role adopts another node's higher epoch.
        (_, Unattached | Follower, Greater) => true,
        // Within the current epoch: a leader became known, or a vote was granted or denied.
        (Unattached | Prospective, Unattached | Follower, Equal) => true,
        (Candidate | Resigned, Follower, Equal) => true,
        // The path to leadership: pre-vote, run in a new epoch, then win or pre-vote again.
        (Unattached | Follower | Candidate, Prospective, Equal) => true,
        (Prospective, Candidate, Greater) => true,
        (Candidate, Leader, Equal) => true,
        (Leader, Resigned, Equal) => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::String;

    use QuorumRole::{Candidate, Follower, Leader, Prospective, Resigned, Unattached};

    use super::*;

    /// Every pair of roles: `=` allowed in the same epoch, `>` in a higher one, `*` in both, `.` never.
    const TRANSITIONS: &str = "
                    Unattached Follower Prospective Candidate Leader Resigned
        Unattached  *          *        =           .         .      .
        Follower    >          >        =           .         .      .
        Prospective *          *        .           >         .      .
        Candidate   >          *        =           .         =      .
        Leader      >          >        .           .         .      =
        Resigned    >          *        .           .         .      .
    ";

    #[test]
    fn transitions_are_those_of_the_table() {
        let roles = [Unattached, Follower, Prospective, Candidate, Leader, Resigned];
        let mut rows = TRANSITIONS.lines().filter(|line| !line.trim().is_empty()).skip(1);
        for from in roles {
            let row = rows.next().expect("a row for each role");
            let cells: alloc::vec::Vec<&str> = row.split_whitespace().collect();
            assert_eq!(cells[0], alloc::format!("{from:?}"));
            for (to, cell) in roles.into_iter().zip(&cells[1..]) {
                let same = is_allowed(true, from, to, Ordering::Equal);
                let higher = is_allowed(true, from, to, Ordering::Greater);
                let actual = match (same, higher) {
                    (true, true) => "*",
                    (true, false) => "=",
                    (false, true) => ">",
                    (false, false) => ".",
                };
                assert_eq!(actual, *cell, "{from:?} to {to:?}");
                assert!(!is_allowed(true, from, to, Ordering::Less), "{from:?} to {to:?}");
            }
        }
    }

    #[test]
    fn observers_never_stand() {
        let roles = [Unattached, Follower, Prospective, Candidate, Leader, Resigned];
        for from in [Unattached, Follower] {
            for to in roles {
                for epoch in [Ordering::Equal, Ordering::Greater] {
                    let expected = matches!(to, Unattached | Follower);
                    assert_eq!(is_allowed(false, from, to, epoch), expected, "{from:?} to {to:?}");
                }
            }
        }
    }

    #[test]
    fn ballots_are_won_and_lost_by_majorities() {
        for (voters, granted, rejected, expected) in [
            (1, 0, 0, "open"),
            (1, 1, 0, "won"),
            (2, 1, 0, "open"),
            (2, 1, 1, "lost"),
            (2, 2, 0, "won"),
            (3, 1, 1, "open"),
            (3, 2, 1, "won"),
            (3, 1, 2, "lost"),
            (5, 2, 2, "open"),
            (5, 3, 0, "won"),
            (5, 2, 3, "lost"),
        ] {
            let mut ballot = Ballot::new(Instant(0));
            for voter in 0..granted {
                ballot.record(NodeId(voter), true);
                // A second response from the same voter is ignored.
                ballot.record(NodeId(voter), false);
            }
            for voter in 0..rejected {
                ballot.record(NodeId(100 + voter), false);
            }
            let actual: String = match (ballot.is_won(voters), ballot.is_lost(voters)) {
                (true, false) => "won".into(),
                (false, true) => "lost".into(),
                (false, false) => "open".into(),
                (true, true) => "both".into(),
            };
            assert_eq!(actual, expected, "{voters} voters, {granted} for, {rejected} against");
        }
    }
}
