//! The standard input of an invariant: one line of JSON for each committed record.

use broker_core::protocol::RecordBatch;
use codecs::CODECS;
use sim_scenario::scenario::Invariant;

use crate::model::{Model, Partition};
use crate::readers::json_line::line;

const MAX_SIZE: usize = 256 << 20;

impl Model {
    /// The batches visible to a `read_committed` consumer, in append order.
    pub fn committed_batches(&self) -> impl Iterator<Item = (&Partition, &RecordBatch)> {
        let appended = self
            .external
            .appended
            .iter()
            .map(|(index, batch)| (&self.partitions[*index], batch));
        appended.filter(|(partition, batch)| {
            let first = partition.committed_log.at(batch.base_offset());
            first.is_some_and(|first| first.epoch == batch.leader_epoch() && first.status.is_effective())
        })
    }

    /// Encodes the committed records of the invariant's topics as JSON lines.
    pub fn json_lines(&self, invariant: &Invariant) -> Result<Vec<u8>, String> {
        if let Some(topic) = invariant
            .topics
            .iter()
            .find(|topic| self.partitions_of(topic).next().is_none())
        {
            return Err(format!("reads the topic {topic}, which does not exist"));
        }
        let mut lines = Vec::new();
        for (partition, batch) in self.committed_batches() {
            let topic = partition.topic.map_or("", |topic| &self.topics[topic].name);
            if !invariant.reads(topic) {
                continue;
            }
            for record in batch
                .decompressed(CODECS)
                .iter()
                .flat_map(RecordBatch::records)
                .map_while(Result::ok)
            {
                let line = line(&self.external.matcher.registry, topic, partition.id.partition, &record);
                lines.extend_from_slice(format!("{line}\n").as_bytes());
                if lines.len() > MAX_SIZE {
                    return Err(format!(
                        "would get more than {} MiB of records; name fewer `topics`",
                        MAX_SIZE >> 20
                    ));
                }
            }
        }
        Ok(lines)
    }
}
