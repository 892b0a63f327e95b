//! The level of a message that groups partitions by topic id.

use anyhow::Result;
use broker_core::types::{TopicId, TopicPartition};
use kafka_protocol::protocol::buf::ByteBuf;
use uuid::Uuid;

use super::encoding::{Field, NO_TAGGED_FIELDS, skip_tagged_fields};

#[derive(Clone, PartialEq, Debug)]
pub struct Topic<P> {
    pub topic_id: Uuid,
    pub partitions: Vec<P>,
}

impl<P> Topic<P> {
    /// Groups entries by the topics of their partitions, in order of first appearance.
    pub fn group(entries: impl IntoIterator<Item = (TopicPartition, P)>) -> Vec<Topic<P>> {
        let mut topics: Vec<Topic<P>> = Vec::new();
        for (partition, entry) in entries {
            let topic_id = Uuid::from_u128(partition.topic.0);
            match topics.iter_mut().rfind(|topic| topic.topic_id == topic_id) {
                Some(topic) => topic.partitions.push(entry),
                None => topics.push(Topic {
                    topic_id,
                    partitions: vec![entry],
                }),
            }
        }
        topics
    }

    /// Flattens topics into (partition, entry) pairs.
    pub fn entries(topics: Vec<Topic<P>>, index: fn(&P) -> i32) -> impl Iterator<Item = (TopicPartition, P)> {
        topics.into_iter().flat_map(move |topic| {
            let id = TopicId(topic.topic_id.as_u128());
            topic
                .partitions
                .into_iter()
                .map(move |entry| (TopicPartition::new(id, index(&entry)), entry))
        })
    }
}

impl<P: Field> Field for Topic<P> {
    fn read(buf: &mut impl ByteBuf, version: i16) -> Result<Self> {
        let topic_id = Field::read(buf, version)?;
        let partitions = Field::read(buf, version)?;
        skip_tagged_fields(buf)?;
        Ok(Topic { topic_id, partitions })
    }

    fn write(&self, put: &mut dyn FnMut(&[u8]), version: i16) {
        self.topic_id.write(put, version);
        self.partitions.write(put, version);
        put(NO_TAGGED_FIELDS);
    }
}
