//! The records that a correct service may leave unprocessed: those that arrive during its shutdown, and those in a
//! partition that it has not discovered yet.

use broker_core::config::IsolationLevel;
use broker_core::types::Offset;

use crate::model::{Model, Partition};

impl Model {
    /// Records each partition's last stable offset when the programs' final shutdown begins.
    pub fn programs_stopping(&mut self) {
        let stable_end = |partition: &Partition| (partition.id, partition.committed_log.stable_end(Offset::ZERO));
        self.external.final_offsets = Some(self.partitions.iter().map(stable_end).collect());
    }

    pub fn are_programs_stopping(&self) -> bool {
        self.external.final_offsets.is_some()
    }

    /// Whether a record became readable only after the programs had been asked to stop.
    pub fn is_after_stop(&self, partition: &Partition, offset: Offset) -> bool {
        let ends = self.external.final_offsets.as_ref();
        ends.is_some_and(|ends| ends.get(&partition.id).is_none_or(|end| offset >= *end))
    }

    /// Whether a program at `position` has received every record that it must process.
    pub fn is_caught_up(&self, partition: &Partition, position: Offset, isolation: IsolationLevel) -> bool {
        partition
            .next_due(position, isolation)
            .is_none_or(|offset| self.is_after_stop(partition, offset))
    }

    /// Whether a partition was added to a topic that the service subscribes to, and its group has not assigned it yet.
    /// A classic group does so only once its leader has refreshed its metadata.
    pub fn is_undiscovered(&self, partition: &Partition) -> bool {
        let claims = || {
            let claims = self.external.claims.all();
            claims
                .filter(|claim| claim.partition.topic == partition.id.topic && self.contract.is_under_test(claim.node))
        };
        claims().any(|sibling| {
            sibling.member.is_some()
                && self
                    .find(sibling.partition)
                    .is_some_and(|older| older.created < partition.created)
                && !claims().any(|claim| claim.group == sibling.group && claim.partition == partition.id)
        })
    }
}
