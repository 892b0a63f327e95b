//! The file of high watermarks (Kafka's `replication-offset-checkpoint`), a hint for the next start.
//!
//! It becomes durable apart from the logs, so a power loss may pair it with other records than it was written for: those of a
//! cut that is undone. Unlike Kafka's it therefore has the leader epoch of the last committed record.

use alloc::string::{String, ToString};
use core::fmt::Write as _;

use bytes::Bytes;

use crate::log::Log;
use crate::sorted::SortedMap;
use crate::types::{LeaderEpoch, Offset, PartitionIndex, TopicPartition};

/// What the file says of one partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Checkpoint {
    pub high_watermark: Offset,
    /// That of the record before.
    epoch: LeaderEpoch,
}

impl Checkpoint {
    /// `None` if the log has no committed record.
    pub fn of(log: &Log, high_watermark: Offset) -> Option<Checkpoint> {
        let epoch = log.epoch_for_offset(Offset(high_watermark.0.saturating_sub(1)))?;
        Some(Checkpoint { high_watermark, epoch })
    }

    /// How far this proves a log to be committed. Logs that have a record of one epoch agree in all that comes before it.
    pub fn committed_in(self, log: &Log) -> Offset {
        Checkpoint::of(log, self.high_watermark.min(log.log_end_offset()))
            .filter(|found| found.epoch == self.epoch)
            .map_or(log.log_start_offset(), |found| found.high_watermark)
    }
}

/// The content of the file: a line for each partition.
pub(super) fn encode(checkpoints: impl Iterator<Item = (TopicPartition, Checkpoint)>) -> Bytes {
    let mut text = String::new();
    let mut topic = None;
    let mut topic_text = String::new();
    for (id, Checkpoint { high_watermark, epoch }) in checkpoints {
        if topic.replace(id.topic) != Some(id.topic) {
            topic_text = id.topic.to_string();
        }
        writeln!(text, "{topic_text} {} {high_watermark} {epoch}", id.partition).expect("a string takes everything");
    }
    text.into()
}

/// A line that cannot be read is left out.
pub(super) fn decode(bytes: &[u8]) -> SortedMap<TopicPartition, Checkpoint> {
    let text = core::str::from_utf8(bytes).unwrap_or_default();
    let line = |line: &str| {
        let mut words = line.split(' ');
        let topic = words.next()?.parse().ok()?;
        let partition = PartitionIndex(words.next()?.parse().ok()?);
        let high_watermark = Offset(words.next()?.parse().ok()?);
        let epoch = LeaderEpoch(words.next()?.parse().ok()?);
        Some((
            TopicPartition { topic, partition },
            Checkpoint { high_watermark, epoch },
        ))
    };
    text.lines().filter_map(line).collect()
}
