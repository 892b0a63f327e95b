//! Access to the model's internals for the tests in `tests/checks`.

use broker_core::protocol::{Record, RecordBatch};
use broker_core::trace::LogState;
use broker_core::types::{LeaderEpoch, NodeId, Offset, TopicPartition};
use sim_events::history::{At, Uid};

use crate::Checks;
pub use crate::kafka::topic_key;
use crate::log::producers::{begin_at, replay};
use crate::model::Batch;
use crate::model::records::Stage;
use crate::model::transactions::Status;

/// A committed record of a user's topic.
pub struct StoredRecord {
    pub uid: Uid,
    pub offset: Offset,
    pub is_transactional: bool,
    /// Whether the record is visible to a `read_committed` consumer.
    pub is_effective: bool,
    partition: usize,
}

/// Derives the leader epochs and producer state from a log's batches.
pub fn log_state(log: &[RecordBatch], leads: Option<LeaderEpoch>, start: Option<Offset>) -> LogState {
    let batches = Vec::from_iter(log.iter().map(|batch| Batch::after(0, batch)));
    let mut state = replay(&batches, leads);
    if let Some(start) = start {
        begin_at(start, &mut state.epochs);
    }
    state
}

impl Checks {
    pub fn now(&self) -> At {
        self.now
    }

    /// How many partitions the periodic checks visit.
    pub fn active_partitions(&self) -> usize {
        self.model.partitions.active().count()
    }

    /// The leader that appended a record at an offset.
    pub fn appender_of(&self, partition: TopicPartition, uid: Uid, offset: Offset) -> Option<NodeId> {
        let partition = self.model.find(partition)?;
        let append = partition.append_of_record(uid, offset, None)?;
        Some(partition.replicas[append.slot as usize].node)
    }

    /// Whether data loss in any partition included records that had already been deleted.
    pub fn has_lost_deleted_records(&self) -> bool {
        let mut versions = self
            .model
            .partitions
            .iter()
            .flat_map(|partition| &partition.committed_log.lost_versions);
        versions.any(|lost| {
            let mut records = lost.records.between(lost.base, lost.records.end());
            records.any(|record| record.stage != Stage::Committed)
        })
    }

    pub fn stored_records(&self) -> Vec<StoredRecord> {
        let mut records = Vec::new();
        for partition in self.model.partitions.iter().filter(|partition| !partition.is_internal) {
            for (offset, stored) in partition.committed_log.records.kept() {
                let Some(uid) = stored.uid else { continue };
                records.push(StoredRecord {
                    uid,
                    offset,
                    is_transactional: stored.status != Status::Plain,
                    is_effective: stored.status.is_effective(),
                    partition: partition.index,
                });
            }
        }
        records
    }

    /// Treats `retry` as a producer's resend of `original`, as if the wire had shown it.
    pub fn assume_retry(&mut self, retry: Uid, original: Uid) {
        self.model.external.sends.repeats.insert(retry, original);
    }

    /// Feeds a stored record to the pipelines, as if it had arrived in a Produce request for `topic`.
    pub fn show_to_pipelines(&mut self, stored: &StoredRecord, topic: &str, record: &Record) {
        let external = &mut self.model.external;
        for pipeline in &mut external.pipelines {
            if pipeline.spec.input != topic {
                pipeline.output_sent(&external.matcher, topic, stored.uid, record);
            }
            let location = (stored.partition, None);
            pipeline.appended(
                &mut external.matcher,
                At::default(),
                topic,
                location,
                stored.uid,
                record,
            );
        }
    }
}
