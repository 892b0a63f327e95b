//! The contents of the nodes' disks when they start or lose power, parsed from the raw bytes without trusting any node
//! or index. This is an independent source for what a restart must find (D2), and for which replicas lost a record
//! ([`crate::model::blame`]).

use broker_core::sorted::SortedMap;
use broker_core::types::{NodeId, Offset, TopicPartition};
use bytes::Bytes;

use crate::model::format::Intact;

/// The segments of each log on each node, in order.
#[derive(Default)]
pub(crate) struct Disks(SortedMap<NodeId, SortedMap<TopicPartition, Vec<Segment>>>);

struct Segment {
    base: Offset,
    /// The first batch of the segment's intact, contiguous prefix. `last` is the prefix's last batch.
    first: Option<Intact>,
    last: Option<Intact>,
    /// Whether the intact prefix is the entire segment.
    is_intact: bool,
}

impl Segment {
    fn read(base: Offset, mut bytes: &[u8]) -> Segment {
        let mut first = None;
        let mut last: Option<Intact> = None;
        while let Some((batch, size)) = Intact::read(bytes)
            && last.map_or(batch.base == base, |last| {
                batch.base == last.next && batch.epoch >= last.epoch
            })
        {
            first.get_or_insert(batch);
            last = Some(batch);
            bytes = &bytes[size..];
        }
        Segment {
            base,
            first,
            last,
            is_intact: bytes.is_empty(),
        }
    }

    fn end(&self) -> Offset {
        self.last.map_or(self.base, |last| last.next)
    }
}

impl Disks {
    /// Replaces the known contents of a node's disk with these segments.
    pub fn read(&mut self, node: NodeId, segments: impl IntoIterator<Item = (TopicPartition, Offset, Bytes)>) {
        let logs = self.0.entry(node).or_default();
        logs.clear();
        for (partition, base, bytes) in segments {
            logs.entry(partition).or_default().push(Segment::read(base, &bytes));
        }
    }

    /// The offset up to which a log is intact, starting from its segment at `first`. `None` if the disk has not been
    /// read.
    pub fn intact_end(&self, node: NodeId, partition: TopicPartition, first: Offset) -> Option<Offset> {
        let segments = self.0.get(&node)?.get(&partition).into_iter().flatten();
        let (mut end, mut epoch) = (first, None);
        for segment in segments.filter(|segment| segment.base >= first) {
            if segment.base < end && segment.is_intact && segment.end() <= end {
                // The cleaner has already merged this segment's records into the previous one.
                continue;
            }
            if segment.base != end || segment.first.is_some_and(|batch| Some(batch.epoch) < epoch) {
                break;
            }
            (end, epoch) = (segment.end(), segment.last.map(|batch| batch.epoch).or(epoch));
            if !segment.is_intact {
                break;
            }
        }
        Some(end)
    }
}

#[cfg(test)]
mod tests {
    use broker_core::protocol::BatchBuilder;
    use broker_core::types::{LeaderEpoch, Timestamp};

    use super::*;

    #[test]
    fn a_log_is_intact_up_to_its_first_gap() {
        let log = TopicPartition::CLUSTER_METADATA;
        let file = |base: i64, batches: i64, epoch: i32, torn: usize| {
            let mut batch = BatchBuilder::new();
            batch.push(Timestamp(1), None, None, &[]);
            let batch = batch.build();
            let bytes: Bytes = (base..base + batches)
                .flat_map(|offset| batch.stamped(Offset(offset), LeaderEpoch(epoch)).bytes().to_vec())
                .collect();
            (log, Offset(base), bytes.slice(..bytes.len() - torn))
        };
        for (what, files, end) in [
            ("whole", vec![file(0, 2, 0, 0), file(2, 2, 1, 0)], 4),
            ("torn", vec![file(0, 2, 0, 1), file(1, 2, 1, 0)], 1),
            ("a gap", vec![file(0, 2, 0, 0), file(3, 2, 1, 0)], 2),
            ("an older epoch", vec![file(0, 2, 1, 0), file(2, 2, 0, 0)], 2),
            ("merged", vec![file(0, 3, 0, 0), file(1, 2, 0, 0), file(3, 1, 0, 0)], 4),
            ("without its first", vec![file(2, 2, 0, 0)], 0),
        ] {
            let mut disks = Disks::default();
            disks.read(NodeId(1), files);
            assert_eq!(disks.intact_end(NodeId(1), log, Offset(0)), Some(Offset(end)), "{what}");
        }
    }
}
