//! Why an acknowledged record is not in the log.
//!
//! A finding's classification says whether Kafka is allowed to lose the record. The cause says what would have saved
//! it, so `acks` is the cause only if the send would not have succeeded with `acks=all`.

use broker_core::protocol::Acks;
use broker_core::types::Offset;
use reports::record_counts::Cause;

use crate::model::sends::{Ack, Send};
use crate::model::{CommittedLog, Model, Nodes};
use crate::verdict::{Classification, Clause};

pub(super) fn cause_of_loss(model: &Model, nodes: &Nodes, send: Send, ack: Ack) -> Cause {
    if let Some((index, offset)) = send.location() {
        return cause_of_abort(&model.partitions[index].committed_log, send, offset);
    }
    let weak_acks = match ack.acks {
        Acks::None => Some(Cause::AcksZero),
        Acks::Leader => Some(Cause::AcksOne),
        Acks::All => None,
    };
    let Some(&(index, version, offset)) = model.sends.lost.get(&send.uid) else {
        return weak_acks.unwrap_or_else(|| cause_of_false_ack(model, nodes, send, ack));
    };
    let partition = &model.partitions[index];
    let version = &partition.committed_log.lost_versions[version];
    let cause = version.cause(offset);
    // If the topic's config changed after the commit, its current `min.insync.replicas` cannot be blamed for the loss.
    let commit = version.commit(offset);
    let Some(commit) = commit.filter(|commit| partition.guarantee.since <= commit.at.time) else {
        return cause;
    };
    let (in_sync, min_in_sync) = (commit.isr.len(), partition.effective_min_isr());
    if let Some(weak_acks) = weak_acks {
        return if in_sync < min_in_sync { weak_acks } else { cause };
    }
    let is_replicated = partition.state.as_ref().is_some_and(|state| state.replicas.len() > 1);
    let had_one_copy = is_replicated && in_sync == 1 && min_in_sync == 1;
    if had_one_copy && matches!(cause, Cause::PowerLoss | Cause::LostDisk) {
        return Cause::MinInsyncReplicas;
    }
    cause
}

/// Why a record is in the log but aborted, although its transaction counts as committed. This happens when the log
/// loses the commit marker, and the producer's next marker is an abort.
fn cause_of_abort(committed_log: &CommittedLog, send: Send, offset: Offset) -> Cause {
    let producer = committed_log.producer_at(offset);
    for version in &committed_log.lost_versions {
        if version.at >= send.invoked
            && version.base > offset
            && let Some(batch) = version.batches.iter().find(|batch| batch.producer() == producer)
        {
            return version.cause(batch.base);
        }
    }
    Cause::TornTransaction
}

/// Why a record was acknowledged with `acks=all`, but never committed.
fn cause_of_false_ack(model: &Model, nodes: &Nodes, send: Send, ack: Ack) -> Cause {
    match model.classify_false_duplicate(send) {
        Some(Classification::Allowed(Clause::ReusedSequence | Clause::ReturnedSequence, _)) => Cause::ReusedSequence,
        Some(Classification::Allowed(..)) => Cause::LostTransactionState,
        Some(Classification::Weakness(_)) => Cause::KafkaWeakness,
        _ if model.reused_sequence(nodes, send, ack).is_some() => Cause::ReusedSequence,
        _ => Cause::Unexplained,
    }
}
