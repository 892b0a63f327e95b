//! Estimates the memory that counts against `limits.memory`.

use broker_core::disk::FileName;
use broker_core::sorted::SortedMap;

use super::engine::World;

impl World<'_> {
    /// Replaces the memory estimate, a running total of all writes, with the bytes that are still held. This scans
    /// every disk, so it only runs once the estimate exceeds the limit.
    #[cold]
    pub(super) fn recount_memory(&mut self) -> u64 {
        if let Some(history) = self.observer.memory() {
            self.memory = history + self.log_bytes();
        }
        self.memory
    }

    /// The memory that all files take. Replicas share their batches, so only each partition's largest replica counts.
    fn log_bytes(&self) -> u64 {
        let mut largest = SortedMap::new();
        let mut other_files = 0;
        for node in &self.nodes {
            let mut logs = SortedMap::new();
            for (name, bytes) in node.disk.list() {
                match name {
                    FileName::Segment { partition, .. } => *logs.entry(partition).or_insert(0) += bytes,
                    _ => other_files += bytes,
                }
            }
            for (partition, bytes) in logs {
                let max = largest.entry(partition).or_insert(0);
                *max = bytes.max(*max);
            }
        }
        other_files + largest.values().sum::<u64>()
    }
}
