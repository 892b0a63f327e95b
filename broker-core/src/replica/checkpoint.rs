//! The high watermark checkpoint file (Kafka's `replication-offset-checkpoint`), a hint for the next startup.
//!
//! The file is synced independently of the logs. A power loss can undo a truncation, and leave the checkpoint paired
//! with different records than it was written for. So, unlike Kafka's, it also stores the leader epoch of the last
//! committed record.

use alloc::string::{String, ToString};
use core::fmt::Write as _;

use bytes::Bytes;

use crate::log::Log;
use crate::sorted::SortedMap;
use crate::types::{LeaderEpoch, Offset, PartitionIndex, TopicPartition};

/// The checkpoint entry of one partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Checkpoint {
    pub high_watermark: Offset,
    /// The leader epoch of the last record below `high_watermark`.
    epoch: LeaderEpoch,
}

impl Checkpoint {
    /// `None` if the log has no committed record.
    pub fn of(log: &Log, high_watermark: Offset) -> Option<Checkpoint> {
        let epoch = log.epoch_for_offset(Offset(high_watermark.0.saturating_sub(1)))?;
        Some(Checkpoint { high_watermark, epoch })
    }

    /// The offset up to which this checkpoint proves `log` committed. Two logs that have the same epoch at an offset
    /// are identical up to that offset.
    pub fn committed_in(self, log: &Log) -> Offset {
        Checkpoint::of(log, self.high_watermark.min(log.log_end_offset()))
            .filter(|found| found.epoch == self.epoch)
            .map_or(log.log_start_offset(), |found| found.high_watermark)
    }
}

/// Encodes the file, with one line per partition.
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

/// Skips malformed lines.
pub(super) fn decode(bytes: &[u8]) -> SortedMap<TopicPartition, Checkpoint> {
    let text = core::str::from_utf8(bytes).unwrap_or_default();
    let line = |line: &str| {
        let mut fields = line.split(' ');
        let topic = fields.next()?.parse().ok()?;
        let partition = PartitionIndex(fields.next()?.parse().ok()?);
        let high_watermark = Offset(fields.next()?.parse().ok()?);
        let epoch = LeaderEpoch(fields.next()?.parse().ok()?);
        Some((
            TopicPartition { topic, partition },
            Checkpoint { high_watermark, epoch },
        ))
    };
    text.lines().filter_map(line).collect()
}
