//! The fault budget: a partition keeps what is committed as long as fewer of its replicas lose records at one time than
//! `min.insync.replicas` says (KIP-966). A trial that goes beyond that says less of durability.

use crate::model::nodes::{DiskLoss, Nodes};
use crate::model::{Model, Partition};

/// The first partition whose budget is exceeded now, in words.
pub(crate) fn exceeded(model: &Model, nodes: &Nodes) -> Option<String> {
    let written = model
        .partitions
        .iter()
        .filter(|partition| partition.deleted.is_none() && !partition.ledger.batches.is_empty());
    let (partition, count) = written
        .map(|partition| (partition, losers(partition, nodes)))
        .find(|(partition, count)| *count >= partition.effective_min_isr())?;
    Some(format!(
        "{count} of the replicas of {} may have lost records, and min.insync.replicas covers {}",
        partition.label,
        partition.effective_min_isr().saturating_sub(1)
    ))
}

/// How many replicas have lost records and not got them back, or may have and are still down.
fn losers(partition: &Partition, nodes: &Nodes) -> u32 {
    let losers = partition
        .replicas
        .iter()
        .filter(|replica| replica.unassigned.is_none())
        .filter(|replica| {
            let log = &replica.mirror;
            let takes_records = |loss: &DiskLoss| match loss {
                DiskLoss::Nothing => false,
                DiskLoss::Unflushed(bytes) => *bytes > 0 && log.flushed < partition.ledger.end().min(log.end()),
                DiskLoss::Damaged | DiskLoss::Everything => true,
            };
            log.lost
                .as_ref()
                .is_some_and(|lost| lost.start < partition.ledger.end())
                || nodes.crashes_since(replica.node, log.life).iter().any(takes_records)
        });
    losers.count() as u32
}
