//! The fault budget: a partition keeps its committed records as long as fewer than `min.insync.replicas` of its
//! replicas lose records at the same time (KIP-966). A trial that exceeds the budget says less about durability.

use crate::model::nodes::{DiskLoss, Nodes};
use crate::model::{Model, Partition};

/// Describes the first partition whose budget is currently exceeded.
pub(crate) fn exceeded(model: &Model, nodes: &Nodes) -> Option<String> {
    let written = model
        .partitions
        .iter()
        .filter(|partition| partition.deleted.is_none() && !partition.committed_log.batches.is_empty());
    let (partition, count) = written
        .map(|partition| (partition, lossy_replicas(partition, nodes)))
        .find(|(partition, count)| *count >= partition.effective_min_isr())?;
    Some(format!(
        "{count} of the replicas of {} may have lost records, and min.insync.replicas covers {}",
        partition.label,
        partition.effective_min_isr().saturating_sub(1)
    ))
}

/// The number of replicas that lost records and have not recovered them, or that may have lost some and are still down.
fn lossy_replicas(partition: &Partition, nodes: &Nodes) -> u32 {
    let lossy_replicas = partition
        .replicas
        .iter()
        .filter(|replica| replica.unassigned.is_none())
        .filter(|replica| {
            let log = &replica.replica_log;
            let loses_records = |loss: &DiskLoss| match loss {
                DiskLoss::Nothing => false,
                DiskLoss::Unflushed(bytes) => *bytes > 0 && log.flushed < partition.committed_log.end().min(log.end()),
                DiskLoss::Damaged | DiskLoss::Everything => true,
            };
            log.lost
                .as_ref()
                .is_some_and(|lost| lost.start < partition.committed_log.end())
                || nodes
                    .crashes_since(replica.node, log.incarnation)
                    .iter()
                    .any(loses_records)
        });
    lossy_replicas.count() as u32
}
