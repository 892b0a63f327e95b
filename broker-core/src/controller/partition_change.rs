//! The next state of one partition: ISR, eligible leader replicas and leader (Kafka's `PartitionChangeBuilder`, KIP-966).

use alloc::vec;
use alloc::vec::Vec;

use super::image::PartitionImage;
use crate::config::{Difference, KafkaVersion, Quirks};
use crate::types::{LeaderEpoch, NodeId, PartitionEpoch, Reassignment};

/// A requested change to a partition, with the topic configs that govern it.
pub(super) struct PartitionChange<'a> {
    pub target_isr: &'a [NodeId],
    /// The new replica list and its reassignment, if an administrator is changing the replicas.
    pub target: Option<(&'a [NodeId], &'a Reassignment)>,
    /// A replica that did not shut down cleanly, and may have lost records.
    pub unclean_shutdown: Option<NodeId>,
    /// `min.insync.replicas`, but at most the replication factor; `None` in a cluster without eligible leader replicas.
    pub min_isr: Option<u32>,
    /// Whether any replica may lead if none is eligible.
    pub allow_unclean: bool,
    pub quirks: Quirks,
    pub version: KafkaVersion,
}

impl PartitionChange<'_> {
    /// The state after the change; `None` if it is the current one.
    ///
    /// The leader is the first acceptable replica of the first of these groups that has one, in replica order:
    /// 1. the current leader or another member of the ISR;
    /// 2. if the ISR is empty, an eligible leader replica;
    /// 3. if the ELR is empty too, the last known leader, even if it has lost records;
    /// 4. in an unclean election, any replica.
    ///
    /// With ELR disabled the ISR never becomes empty: the partition waits for its last member. The leader epoch is
    /// bumped when the leader changes or a replica is removed, and the partition epoch on every change.
    ///
    /// Before the election, a reassignment completes if all its target replicas are in the ISR.
    pub fn apply(&self, current: &PartitionImage, is_acceptable: impl Fn(NodeId) -> bool) -> Option<PartitionImage> {
        let (replicas, reassignment) = self.target.unwrap_or((&current.replicas, &current.reassignment));
        let (mut replicas, mut reassignment) = (replicas.to_vec(), reassignment.clone());
        let mut isr = self.target_isr.to_vec();
        if self.completes(&replicas, &reassignment) {
            let removed = core::mem::take(&mut reassignment).removing;
            replicas.retain(|replica| !removed.contains(replica));
            isr.retain(|replica| !removed.contains(replica));
        }
        let mut elr = self.elr(current, &isr);
        if isr.is_empty() && self.min_isr.is_none() {
            isr.clone_from(&current.isr);
        }
        let eligible = match (&isr[..], &elr[..]) {
            ([], []) => current.last_known_leader.as_slice(),
            ([], elr) => elr,
            (isr, _) => isr,
        };
        let mut any = replicas.iter().copied();
        let mut candidates = current.leader.into_iter().chain(any.clone());
        let clean = candidates.find(|replica| eligible.contains(replica) && is_acceptable(*replica));
        let leader = clean.or_else(|| any.find(|replica| self.allow_unclean && is_acceptable(*replica)));
        if let Some(leader) = leader.filter(|leader| !isr.contains(leader)) {
            isr = vec![leader];
            elr.retain(|replica| clean.is_some() && *replica != leader);
        }
        if (leader, &isr, &elr) == (current.leader, &current.isr, &current.elr)
            && (&replicas, &reassignment) == (&current.replicas, &current.reassignment)
        {
            return None;
        }
        // The new epoch fences the fetches of a removed replica.
        let is_new_epoch = leader != current.leader || current.replicas.iter().any(|old| !replicas.contains(old));
        let last_known_leader = current.leader.or(current.last_known_leader);
        Some(PartitionImage {
            replicas,
            reassignment,
            isr,
            left_isr: current.left_isr.clone(),
            leader,
            leader_epoch: LeaderEpoch(current.leader_epoch.0 + i32::from(is_new_epoch)),
            partition_epoch: PartitionEpoch(current.partition_epoch.0 + 1),
            elr,
            last_known_leader: last_known_leader.filter(|_| leader.is_none() && self.min_isr.is_some()),
        })
    }

    /// Whether a reassignment is in progress, and the replicas that it waits for are in sync (`maybeCompleteReassignment`).
    fn completes(&self, replicas: &[NodeId], reassignment: &Reassignment) -> bool {
        let stays = |replica: &&NodeId| !reassignment.removing.contains(replica);
        let is_in_sync = |replica: &NodeId| stays(&replica) && self.target_isr.contains(replica);
        let has_target = replicas.iter().filter(stays).all(is_in_sync);
        let is_ready = if self.quirks.reassignment_shrinks_isr {
            reassignment.adding.iter().filter(stays).all(is_in_sync)
        } else if self.version.has(Difference::AddedReplicasCompleteMove) {
            // Replacing a reassignment can leave a replica in both `adding` and `removing`. The reassignment then never
            // completes.
            let is_shrinking = reassignment.adding.len() < reassignment.removing.len();
            reassignment.adding.iter().all(is_in_sync) && (has_target || !is_shrinking)
        } else {
            has_target
        };
        reassignment.is_in_progress() && self.target_isr.iter().any(|member| stays(&member)) && is_ready
    }

    /// The new ELR. Below `min.insync.replicas` the high watermark cannot advance, so replicas that leave the ISR still
    /// have every committed record. As in Kafka, that includes replicas dropped by a reassignment, although they delete
    /// their logs.
    fn elr(&self, current: &PartitionImage, isr: &[NodeId]) -> Vec<NodeId> {
        if isr.len() >= self.min_isr.unwrap_or(0) as usize {
            return Vec::new();
        }
        let mut elr = [&current.elr[..], &current.isr].concat();
        elr.retain(|replica| !isr.contains(replica) && Some(*replica) != self.unclean_shutdown);
        elr.sort_unstable();
        elr
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(digits: &str) -> Vec<NodeId> {
        digits
            .chars()
            .filter_map(|digit| digit.to_digit(10))
            .map(NodeId)
            .collect()
    }

    /// Parses the leader, ISR, ELR and last known leader of a partition with the replicas 2, 1 and 3.
    fn partition(state: &str) -> PartitionImage {
        let fields: Vec<Vec<NodeId>> = state.split_whitespace().map(nodes).collect();
        PartitionImage {
            replicas: nodes("213"),
            leader: fields[0].first().copied(),
            isr: fields[1].clone(),
            elr: fields[2].clone(),
            last_known_leader: fields[3].first().copied(),
            left_isr: Vec::new(),
            reassignment: Reassignment::default(),
            leader_epoch: LeaderEpoch(100),
            partition_epoch: PartitionEpoch(200),
        }
    }

    /// State | min ISR, target ISR, acceptable brokers, unclean shutdown, election | next state | what the row shows.
    const CHANGES: &str = "
        1 213 - - | - 213 12  - clean   | 1 213 - - | nothing changes
        1 213 - - | - 213 12  - unclean | 1 213 - - | a leader stays although unclean elections are on
        1 213 - - | - 13  12  - clean   | 1 13  - - | a shrink keeps the leader
        1 213 - - | - 3   12  - clean   | - 3   - - | no member is acceptable
        1 213 - - | - 3   12  - unclean | 2 2   - - | the same with an unclean election
        1 213 - - | - 3   123 - unclean | 3 3   - - | a member goes before an unclean election
        3 13  - - | - 13  123 - clean   | 3 13  - - | the preferred replica is not in the ISR
        3 13  - - | - 1   12  - clean   | 1 1   - - | the leader leaves
        3 13  - - | - 13  12  - clean   | 1 13  - - | the leader is no longer acceptable
        3 13  - - | - 132 123 - clean   | 3 132 - - | an expansion keeps the leader
        3 13  - - | - -   -   - clean   | - 13  - - | without ELR the ISR is never emptied
        - 3   - - | - 3   1   - clean   | - 3   - - | its last member is waited for
        - 3   - - | - 3   13  - clean   | 3 3   - - | and elected
        - 3   - - | - 3   1   - unclean | 1 1   - - | unless unclean elections are on
        - 31  - - | - 31  13  - clean   | 1 31  - - | the order of the replicas decides
        1 213 - - | 2 21  123 - clean   | 1 21  - - | at the minimum nobody becomes eligible
        1 21  - - | 2 1   123 - clean   | 1 1   2 - | below it, who leaves is eligible
        1 213 - - | 2 1   123 - clean   | 1 1  23 - | also several at once
        1 213 - - | 3 21  123 - clean   | 1 21  3 - | the minimum may be the replication factor
        1 21  3 - | 3 213 123 - clean   | 1 213 - - | and can be reached
        1 1   2 - | 2 13  123 - clean   | 1 13  - - | reaching the minimum clears the ELR
        1 1   2 - | 2 -   23  - clean   | 2 2   1 - | an eligible replica takes over
        1 1   2 - | 2 -   3   - clean   | - -  12 1 | or is waited for
        - -  12 1 | 2 -   23  - clean   | 2 2   1 - | and elected when it returns
        - -  12 1 | 2 -   3   - unclean | 3 3   - - | an unclean election clears the ELR
        - -  12 1 | 2 -   3   1 clean   | - -   2 1 | an unclean shutdown ends eligibility
        1 1   2 - | 2 -   3   1 clean   | - -   2 1 | also of a leader that was not fenced
        - -   2 1 | 2 -   13  - clean   | - -   2 1 | the last known leader waits while a replica is eligible
        - -   2 1 | 2 -   13  2 clean   | 1 1   - - | and is elected when none is left
        - -   - 1 | 2 -   23  - clean   | - -   - 1 | no other replica is
        - -   - 1 | 2 -   123 - unclean | 1 1   - - | it goes before an unclean election
    ";

    #[test]
    fn changes_follow_the_table() {
        for row in CHANGES.trim().lines() {
            let cells: Vec<&str> = row.split('|').collect();
            let input: Vec<&str> = cells[1].split_whitespace().collect();
            let change = PartitionChange {
                min_isr: input[0].parse().ok(),
                target: None,
                quirks: Quirks::NONE,
                version: KafkaVersion::default(),
                target_isr: &nodes(input[1]),
                unclean_shutdown: nodes(input[3]).pop(),
                allow_unclean: input[4] == "unclean",
            };
            let (before, after) = (partition(cells[0]), partition(cells[2]));
            let expected = (after != before).then(|| PartitionImage {
                leader_epoch: LeaderEpoch(100 + i32::from(after.leader != before.leader)),
                partition_epoch: PartitionEpoch(201),
                ..after
            });
            let changed = change.apply(&before, |node| nodes(input[2]).contains(&node));
            assert_eq!(changed, expected, "{row}");
        }
    }
}
