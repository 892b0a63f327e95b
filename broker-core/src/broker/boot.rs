//! Node startup: lists the files on disk and reads the parts that are needed.
//!
//! If a segment has a valid index, only the part after the indexed batches is read.

use alloc::vec::Vec;

use bytes::Bytes;

use crate::disk::{DiskError, DiskOp, DiskReply, FileName, OpId};
use crate::log::{LogFiles, PackedSegment, PackedSegments, SegmentIndex};
use crate::machine::Context;
use crate::sorted::{SortedMap, SortedSet, sort_by_key};
use crate::types::{Offset, TopicPartition};

/// The progress of reading the disk at startup.
pub(super) struct Boot {
    listing: OpId,
    reading: SortedMap<OpId, FileName>,
    /// Segments whose indexes are being read, with their lengths.
    indexed: SortedMap<(TopicPartition, Offset), u64>,
    /// Indexes that have been read, while the remainder of their segment is being read.
    indexes: SortedMap<(TopicPartition, Offset), SegmentIndex>,
    disk: Disk,
}

/// The contents of a node's disk, as read at startup.
#[derive(Default)]
pub(super) struct Disk {
    pub quorum_state: Bytes,
    pub checkpoint: Bytes,
    pub clean_shutdown: Bytes,
    /// Segments of the metadata log, by base offset.
    pub metadata_segments: Vec<(Offset, Bytes)>,
    /// The files of all logs except the metadata log.
    pub logs: SortedMap<TopicPartition, LogFiles>,
    /// The packed content of the large segments of `logs`.
    pub packed: SortedMap<TopicPartition, PackedSegments>,
}

impl Boot {
    pub fn begin(ctx: &mut Context<'_>) -> Boot {
        Boot {
            listing: ctx.out.disk(DiskOp::List),
            reading: SortedMap::new(),
            indexed: SortedMap::new(),
            indexes: SortedMap::new(),
            disk: Disk::default(),
        }
    }

    /// Handles a disk reply. Returns the disk's contents once everything has been read.
    pub fn on_disk(
        &mut self,
        ctx: &mut Context<'_>,
        op: OpId,
        file: Option<FileName>,
        result: Result<DiskReply, DiskError>,
    ) -> Result<Option<Disk>, DiskError> {
        match (result?, file) {
            (DiskReply::Files(files), _) if op == self.listing => {
                let with_index = |file: &FileName| match *file {
                    FileName::SegmentIndex { partition, base_offset } => Some((partition, base_offset)),
                    _ => None,
                };
                let with_index: SortedSet<_> = files.iter().filter_map(|(file, _)| with_index(file)).collect();
                for (file, len) in files {
                    match file {
                        FileName::Segment { partition, base_offset }
                            if with_index.contains(&(partition, base_offset)) =>
                        {
                            self.indexed.insert((partition, base_offset), len);
                        }
                        FileName::Deleted { .. } => ctx.out.remove_file(file),
                        FileName::Stray { .. } => {}
                        _ => self.read(ctx, file, 0, len),
                    }
                }
            }
            (DiskReply::Data(bytes), _) => match self.reading.remove(&op) {
                Some(FileName::SegmentIndex { partition, base_offset }) => {
                    self.take_index(ctx, partition, base_offset, &bytes);
                }
                Some(file) => self.take(ctx, file, bytes),
                None => {}
            },
            _ => {}
        }
        let is_done = self.reading.is_empty();
        Ok(is_done.then(|| core::mem::take(&mut self.disk).sorted()))
    }

    fn read(&mut self, ctx: &mut Context<'_>, file: FileName, at: u64, len: u64) {
        let op = ctx.out.disk(DiskOp::Read { file, at, len });
        self.reading.insert(op, file);
    }

    fn take_index(&mut self, ctx: &mut Context<'_>, partition: TopicPartition, base_offset: Offset, bytes: &Bytes) {
        let segment = FileName::Segment { partition, base_offset };
        let length = self.indexed.remove(&(partition, base_offset));
        match length.and_then(|length| SegmentIndex::decode(bytes, length)) {
            Some(index) => {
                self.read(ctx, segment, index.read_from(), u64::MAX);
                self.indexes.insert((partition, base_offset), index);
            }
            None => self.read_all(ctx, partition, base_offset),
        }
    }

    /// Removes a segment's unusable index, and reads the whole segment.
    fn read_all(&mut self, ctx: &mut Context<'_>, partition: TopicPartition, base_offset: Offset) {
        ctx.out.remove_file(FileName::SegmentIndex { partition, base_offset });
        self.read(ctx, FileName::Segment { partition, base_offset }, 0, u64::MAX);
    }

    fn take(&mut self, ctx: &mut Context<'_>, file: FileName, bytes: Bytes) {
        if let FileName::Segment { partition, base_offset } = file
            && let Some(index) = self.indexes.remove(&(partition, base_offset))
        {
            return match index.rest(&bytes) {
                Some(rest) => {
                    let log = self.disk.logs.entry(partition).or_default();
                    log.indexes.insert(base_offset, index);
                    self.disk.put(file, rest);
                }
                None => self.read_all(ctx, partition, base_offset),
            };
        }
        self.disk.put(file, bytes);
    }
}

impl Disk {
    fn put(&mut self, file: FileName, mut bytes: Bytes) {
        match file {
            FileName::CleanShutdown => self.clean_shutdown = bytes,
            FileName::QuorumState => self.quorum_state = bytes,
            FileName::HighWatermarkCheckpoint => self.checkpoint = bytes,
            FileName::Segment {
                partition: TopicPartition::CLUSTER_METADATA,
                base_offset,
            } => self.metadata_segments.push((base_offset, bytes)),
            FileName::Segment { partition, base_offset } => {
                if let Some(segment) = PackedSegment::pack(&bytes) {
                    self.packed.entry(partition).or_default().insert(base_offset, segment);
                    bytes = Bytes::new();
                }
                let log = self.logs.entry(partition).or_default();
                log.segments.push((base_offset, bytes));
            }
            FileName::LogBeginning { partition } => self.logs.entry(partition).or_default().beginning = bytes,
            FileName::SegmentIndex { .. } | FileName::Deleted { .. } | FileName::Stray { .. } => {}
        }
    }

    /// Sorts the segments by base offset, since reads may complete in any order.
    fn sorted(mut self) -> Disk {
        sort_by_key(&mut self.metadata_segments, |(base, _)| *base);
        for log in self.logs.values_mut() {
            sort_by_key(&mut log.segments, |(base, _)| *base);
        }
        self
    }
}
