//! The progress of reassignments.

use broker_core::sorted::SortedMap;
use broker_core::trace::{PartitionChanged, PartitionReassigning};
use broker_core::types::{NodeId, Offset, TopicId, TopicPartition};
use sim_events::history::SimTime;

use super::steps::Steps;

#[derive(Default)]
pub(super) struct Moves {
    /// The partitions that have ever been reassigned.
    partitions: SortedMap<TopicPartition, Move>,
    /// For each topic with a reassignment: the number of partitions moving, and the number of records left to copy.
    pub topics: SortedMap<TopicId, [Steps; 2]>,
    /// The log start offset of each partition. Records below it were deleted, and need not be copied.
    starts: SortedMap<TopicPartition, i64>,
}

#[derive(Default)]
struct Move {
    /// The offset of the latest metadata record that reassigns the partition, with the replicas that it adds.
    announced: Option<(Offset, Vec<NodeId>)>,
    /// The offset of the latest metadata record that changed the partition. Used to skip repeats, since every node
    /// reports each record.
    changed: Option<Offset>,
    is_in_progress: bool,
    /// The log end offset of each new replica that is not in sync.
    copies: SortedMap<NodeId, i64>,
    /// The ISR.
    synced: Vec<NodeId>,
    high_watermark: i64,
    /// This partition's current contribution to its topic's two totals.
    counted: [i64; 2],
}

impl Moves {
    pub fn announced(&mut self, event: &PartitionReassigning) {
        let known = self.partitions.entry(event.partition).or_default();
        if known.changed < Some(event.offset) {
            known.announced = Some((event.offset, event.reassignment.adding.clone()));
        }
    }

    pub fn changed(&mut self, time: SimTime, event: &PartitionChanged, high_watermark: i64) {
        self.update(time, event.partition, |known| {
            if known.changed >= Some(event.offset) {
                return;
            }
            let adding = known.announced.take().filter(|(offset, _)| *offset == event.offset);
            (known.changed, known.is_in_progress) = (Some(event.offset), adding.is_some());
            let behind = adding.into_iter().flat_map(|(_, adding)| adding);
            let behind = behind.filter(|node| !event.isr.contains(node));
            // A replica that drops out of the ISR had everything up to the high watermark.
            let was_in_sync = |node: &NodeId| known.synced.contains(node).then_some(high_watermark);
            let end = |node: NodeId| known.copies.get(&node).copied().or(was_in_sync(&node)).unwrap_or(0);
            known.copies = behind.map(|node| (node, end(node))).collect();
            known.synced.clone_from(&event.isr);
            known.high_watermark = known.high_watermark.max(high_watermark);
        });
    }

    pub fn copied(&mut self, time: SimTime, partition: TopicPartition, node: NodeId, end: Offset) {
        self.update(time, partition, |known| {
            if let Some(copied) = known.copies.get_mut(&node) {
                *copied = end.0;
            }
        });
    }

    pub fn committed(&mut self, time: SimTime, partition: TopicPartition, to: Offset) {
        self.update(time, partition, |known| {
            known.high_watermark = known.high_watermark.max(to.0)
        });
    }

    pub fn start_raised(&mut self, time: SimTime, partition: TopicPartition, to: Offset) {
        let start = self.starts.entry(partition).or_default();
        *start = to.0.max(*start);
        self.update(time, partition, |_| ());
    }

    pub fn topic_deleted(&mut self, time: SimTime, topic: TopicId) {
        let partitions = self.partitions.keys().filter(|partition| partition.topic == topic);
        for partition in partitions.copied().collect::<Vec<_>>() {
            self.update(time, partition, |known| {
                known.is_in_progress = false;
                known.copies.clear();
            });
        }
    }

    /// Whether no partition has ever been reassigned.
    pub fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    fn update(&mut self, time: SimTime, partition: TopicPartition, change: impl FnOnce(&mut Move)) {
        let Some(known) = self.partitions.get_mut(&partition) else {
            return;
        };
        change(known);
        let start = self.starts.get(&partition).copied().unwrap_or(0);
        let left = |end: &i64| (known.high_watermark - start.max(*end)).max(0);
        let now = [i64::from(known.is_in_progress), known.copies.values().map(left).sum()];
        let before = core::mem::replace(&mut known.counted, now);
        for (index, total) in self.topics.entry(partition.topic).or_default().iter_mut().enumerate() {
            total.set(time, total.last() + now[index] - before[index]);
        }
    }
}
