//! The standard input of an invariant: one line of JSON for each committed record.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use broker_core::protocol::{Record, RecordBatch};
use broker_core::types::PartitionIndex;
use codecs::CODECS;
use serde_json::{Map, Value, json};
use sim_schemas::Registry;

use super::ids::json_of;
use crate::model::{Model, Partition};
use crate::scenario::Invariant;

const FORMAT: u32 = 1;
const MAX_SIZE: usize = 256 << 20;

impl Model {
    /// The batches that a `read_committed` consumer can have received, in the order of their appends.
    pub fn committed_batches(&self) -> impl Iterator<Item = (&Partition, &RecordBatch)> {
        let appended = self
            .external
            .appended
            .iter()
            .map(|(index, batch)| (&self.partitions[*index], batch));
        appended.filter(|(partition, batch)| {
            let first = partition.ledger.at(batch.base_offset());
            first.is_some_and(|first| first.epoch == batch.leader_epoch() && first.status.is_effective())
        })
    }

    /// Their records in the invariant's topics.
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

fn line(registry: &Registry, topic: &str, partition: PartitionIndex, record: &Record) -> Value {
    let headers = record.headers.iter();
    let headers = headers.map(|header| {
        (
            String::from_utf8_lossy(&header.key).into_owned(),
            text(header.value.as_deref()),
        )
    });
    let value = record.value.as_deref();
    json!({
        "format": FORMAT,
        "topic": topic,
        "partition": partition.0,
        "offset": record.offset.0,
        "timestamp": record.timestamp.0,
        "key": text(record.key.as_deref()),
        "value": text(value),
        "json": value.and_then(|value| registry.decode(value).or_else(|| json_of(value))),
        "headers": Map::from_iter(headers),
    })
}

fn text(bytes: Option<&[u8]>) -> Value {
    let Some(bytes) = bytes else { return Value::Null };
    str::from_utf8(bytes).map_or_else(|_| json!({ "base64": STANDARD.encode(bytes) }), Value::from)
}

#[cfg(test)]
mod tests {
    use broker_core::protocol::Header;
    use broker_core::types::{Offset, Timestamp};

    use super::*;

    #[test]
    fn format_1_stays_as_it_is() {
        let order = Record {
            offset: Offset(7),
            timestamp: Timestamp(1_700_000_000_000),
            key: Some("zoë".into()),
            value: Some("{\"id\":\n3}".into()),
            headers: vec![Header {
                key: "trace".into(),
                value: Some("a".into()),
            }],
        };
        let tombstone = Record {
            key: Some(vec![0xff, 0].into()),
            value: None,
            headers: Vec::new(),
            ..order.clone()
        };
        let fixture = include_str!("records-1.jsonl").lines();
        let fixture = Vec::from_iter(fixture.map(|line| serde_json::from_str::<Value>(line).unwrap()));
        assert_eq!(
            fixture,
            [order, tombstone].map(|record| line(&Registry::default(), "orders", PartitionIndex(2), &record))
        );
    }
}
