//! Reconciliation: moves a member one step towards its target assignment (Kafka's `CurrentAssignmentBuilder`).
//!
//! ```text
//! Stable ─target drops partitions─▶ UnrevokedPartitions ─member has released them─▶ Stable
//!   │                                                                              ▲  │
//!   └─target adds partitions that others still own─▶ UnreleasedPartitions ─free────┘◀─┘
//! ```
//! A member gives before it gets: it stays in its epoch until it has released what it is to lose. What it is to get it
//! gets as it becomes free, in the epoch of the target.

use alloc::vec::Vec;

use crate::config::{Difference, KafkaVersion};
use crate::group::records::{MemberState, StoredCurrentAssignment};
use crate::sorted::SortedSet;
use crate::types::{GroupEpoch, TopicPartition};

/// The inputs for reconciling one member.
pub(super) struct Reconciliation<'a> {
    pub(super) version: KafkaVersion,
    /// Whether the member's subscription, which may be newer than the target, covers a partition.
    pub(super) is_subscribed: &'a dyn Fn(TopicPartition) -> bool,
    /// The epoch of the target assignment.
    pub(super) target_epoch: GroupEpoch,
    /// The member's target assignment.
    pub(super) target: &'a [TopicPartition],
    /// The partitions that the member reports owning. `None` if the heartbeat omits them.
    pub(super) owned: Option<&'a [TopicPartition]>,
    /// Whether another member owns a partition, or has yet to revoke it.
    pub(super) taken: &'a dyn Fn(TopicPartition) -> bool,
}

impl Reconciliation<'_> {
    /// The member's next assignment, which equals `current` if it cannot make progress.
    pub(super) fn next(&self, current: &StoredCurrentAssignment) -> StoredCurrentAssignment {
        match current.state {
            MemberState::Stable if current.epoch == self.target_epoch => current.clone(),
            MemberState::Stable | MemberState::UnreleasedPartitions => self.advance(current, current.epoch),
            MemberState::UnrevokedPartitions if self.still_owns(&current.revoking) => current.clone(),
            MemberState::UnrevokedPartitions if self.version.has(Difference::EpochKeptWhileRevoking) => {
                self.advance(current, current.epoch)
            }
            // The member has revoked everything, so it moves to the next epoch, even if the target has changed since.
            MemberState::UnrevokedPartitions => self.advance(current, current.epoch.next()),
        }
    }

    /// Revokes the partitions of topics that the member no longer subscribes to, without changing its epoch.
    pub(super) fn without_unsubscribed(&self, current: StoredCurrentAssignment) -> StoredCurrentAssignment {
        let (assigned, mut revoking): (Vec<_>, Vec<_>) = current
            .assigned
            .iter()
            .copied()
            .partition(|partition| (self.is_subscribed)(*partition));
        if revoking.is_empty() {
            return current;
        }
        revoking.extend(&current.revoking);
        revoking.sort();
        if self.still_owns(&revoking) {
            step(
                &current,
                current.epoch,
                MemberState::UnrevokedPartitions,
                assigned,
                revoking,
            )
        } else {
            step(
                &current,
                current.epoch,
                current.state,
                assigned,
                current.revoking.clone(),
            )
        }
    }

    fn still_owns(&self, revoking: &[TopicPartition]) -> bool {
        self.owned
            .is_none_or(|owned| owned.iter().any(|partition| revoking.contains(partition)))
    }

    fn advance(&self, current: &StoredCurrentAssignment, epoch: GroupEpoch) -> StoredCurrentAssignment {
        let target = self.target.iter().copied();
        let target: SortedSet<TopicPartition> = target.filter(|partition| (self.is_subscribed)(*partition)).collect();
        let (mut assigned, revoking): (Vec<_>, Vec<_>) = current
            .assigned
            .iter()
            .copied()
            .partition(|partition| target.contains(partition));
        if !revoking.is_empty() && self.still_owns(&revoking) {
            return step(current, epoch, MemberState::UnrevokedPartitions, assigned, revoking);
        }
        let missing = target.iter().copied().filter(|partition| !assigned.contains(partition));
        let (taken, free): (Vec<_>, Vec<_>) = missing.partition(|partition| (self.taken)(*partition));
        assigned.extend(free);
        assigned.sort();
        let state = if taken.is_empty() {
            MemberState::Stable
        } else {
            MemberState::UnreleasedPartitions
        };
        step(current, self.target_epoch, state, assigned, Vec::new())
    }
}

fn step(
    current: &StoredCurrentAssignment,
    epoch: GroupEpoch,
    state: MemberState,
    assigned: Vec<TopicPartition>,
    revoking: Vec<TopicPartition>,
) -> StoredCurrentAssignment {
    StoredCurrentAssignment {
        epoch,
        // Updated even if the epoch stays the same. From then on, a heartbeat with the older epoch is fenced.
        previous_epoch: current.epoch,
        state,
        assigned,
        revoking,
    }
}

#[cfg(test)]
mod tests {
    use MemberState::{Stable, UnreleasedPartitions as Unreleased, UnrevokedPartitions as Unrevoked};

    use super::*;
    use crate::types::TopicId;

    /// Partitions of the topics 1 and 2.
    fn partitions(first: &[i32], second: &[i32]) -> Vec<TopicPartition> {
        let of = |topic: u128, all: &[i32]| -> Vec<TopicPartition> {
            all.iter()
                .map(|&index| TopicPartition::new(TopicId(topic), index))
                .collect()
        };
        [of(1, first), of(2, second)].concat()
    }

    /// A member's state, epoch, assigned partitions and revoking partitions. Partitions are pairs of lists, one per
    /// topic.
    type Snapshot<'a> = (MemberState, i32, (&'a [i32], &'a [i32]), (&'a [i32], &'a [i32]));

    fn current((state, epoch, assigned, revoking): Snapshot<'_>) -> StoredCurrentAssignment {
        StoredCurrentAssignment {
            epoch: GroupEpoch(epoch),
            previous_epoch: GroupEpoch(epoch - 1),
            state,
            assigned: partitions(assigned.0, assigned.1),
            revoking: partitions(revoking.0, revoking.1),
        }
    }

    /// The cases of Kafka's `CurrentAssignmentBuilderTest`, except case 14: an unknown state from a later version,
    /// which cannot be decoded here.
    #[test]
    fn steps() {
        const NONE: (&[i32], &[i32]) = (&[], &[]);
        const ALL: (&[i32], &[i32]) = (&[1, 2, 3], &[4, 5, 6]);
        const LESS: (&[i32], &[i32]) = (&[2, 3], &[5, 6]);
        const GONE: (&[i32], &[i32]) = (&[1], &[4]);
        const MORE: (&[i32], &[i32]) = (&[1, 2, 3, 4], &[4, 5, 6, 7]);
        const OTHER: (&[i32], &[i32]) = (&[2, 3, 4], &[5, 6, 7]);
        const NEW: (&[i32], &[i32]) = (&[4], &[7]);
        const FEW: (&[i32], &[i32]) = (&[3], &[6]);
        let stable: Snapshot<'_> = (Stable, 10, ALL, NONE);
        let unrevoked: Snapshot<'_> = (Unrevoked, 10, LESS, GONE);
        let unreleased: Snapshot<'_> = (Unreleased, 11, LESS, NONE);
        for (row, from, (epoch, target), taken, owned, expected) in [
            ("1", stable, (11, ALL), NONE, None, (Stable, 11, ALL, NONE)),
            ("2", stable, (11, MORE), NONE, None, (Stable, 11, MORE, NONE)),
            ("3", stable, (11, OTHER), NONE, None, (Unrevoked, 10, LESS, GONE)),
            ("4", stable, (11, MORE), NEW, None, (Unreleased, 11, ALL, NONE)),
            (
                "5",
                stable,
                (11, (&[1, 2, 3], &[4, 5, 7])),
                (&[], &[7]),
                Some(NONE),
                (Unreleased, 11, (&[1, 2, 3], &[4, 5]), NONE),
            ),
            ("6", unrevoked, (11, LESS), NONE, Some(LESS), (Stable, 11, LESS, NONE)),
            ("7, no owned list", unrevoked, (12, FEW), NONE, None, unrevoked),
            (
                "7, one is still owned",
                unrevoked,
                (12, FEW),
                NONE,
                Some((&[1, 2, 3], &[5, 6])),
                unrevoked,
            ),
            (
                "8",
                unrevoked,
                (12, FEW),
                NONE,
                Some(LESS),
                (Unrevoked, 11, FEW, (&[2], &[5])),
            ),
            (
                "9",
                (Unrevoked, 11, LESS, NONE),
                (11, OTHER),
                NEW,
                Some(LESS),
                (Unreleased, 11, LESS, NONE),
            ),
            ("10", unreleased, (12, LESS), NONE, None, (Stable, 12, LESS, NONE)),
            ("11", unreleased, (11, OTHER), NONE, None, (Stable, 11, OTHER, NONE)),
            ("12", unreleased, (11, OTHER), NEW, None, unreleased),
            (
                "12, half of it free",
                unreleased,
                (11, OTHER),
                (&[4], &[]),
                None,
                (Unreleased, 11, (&[2, 3], &[5, 6, 7]), NONE),
            ),
            (
                "13",
                unreleased,
                (12, FEW),
                NONE,
                None,
                (Unrevoked, 11, FEW, (&[2], &[5])),
            ),
        ] {
            let taken = partitions(taken.0, taken.1);
            let owned = owned.map(|(first, second): (&[i32], &[i32])| partitions(first, second));
            let reconciliation = Reconciliation {
                version: KafkaVersion::default(),
                is_subscribed: &|_| true,
                target_epoch: GroupEpoch(epoch),
                target: &partitions(target.0, target.1),
                owned: owned.as_deref(),
                taken: &|partition| taken.contains(&partition),
            };
            let before = current(from);
            let after = reconciliation.next(&before);
            let previous = if row.starts_with("7,") {
                before.previous_epoch
            } else {
                before.epoch
            };
            let expected = StoredCurrentAssignment {
                previous_epoch: previous,
                ..current(expected)
            };
            assert_eq!(after, expected, "row {row}");
        }
    }
}
