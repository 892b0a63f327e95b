//! The timing of a node's disks: each has its own queue, and all files of a partition are on one disk.

use broker_core::disk::FileName;
use broker_core::sorted::SortedMap;
use broker_core::types::TopicPartition;

use super::disk::partition_of;
use super::write_back::WriteBack;

/// The timing of all disks of a node, in nanoseconds. Their contents are in [`super::disk::Disk`].
pub(super) struct Drives {
    drives: Vec<Drive>,
    /// The index of the disk that holds each partition's files.
    placement: SortedMap<TopicPartition, usize>,
}

#[derive(Default)]
struct Drive {
    /// When the disk finishes all the work queued so far.
    free_at: u64,
    /// Until when reads block the disk's writes.
    reading_until: u64,
    /// The page cache's dirty data for this disk. `None` if writes go straight to the disk.
    write_back: Option<WriteBack>,
}

/// The duration of a disk operation.
#[derive(Clone, Copy, Default)]
pub(super) struct DiskTime {
    /// The part during which the disk does nothing else.
    pub(super) serial: u64,
    /// The part that overlaps with other operations.
    pub(super) parallel: u64,
}

impl DiskTime {
    pub(super) fn serial(serial: u64) -> DiskTime {
        DiskTime { serial, parallel: 0 }
    }
}

impl Drives {
    /// Creates `count` disks. With a `dirty_limit`, the page cache absorbs writes until the disks' combined backlog
    /// reaches that many nanoseconds of one disk's work.
    pub(super) fn new(count: u32, dirty_limit: Option<u64>) -> Drives {
        let drive = |_| Drive {
            free_at: 0,
            reading_until: 0,
            write_back: dirty_limit.map(|limit| WriteBack::new(limit / u64::from(count))),
        };
        Drives {
            drives: (0..count).map(drive).collect(),
            placement: SortedMap::new(),
        }
    }

    pub(super) fn count(&self) -> u64 {
        self.drives.len() as u64
    }

    /// Whether a page cache absorbs writes.
    #[inline]
    pub(super) fn has_cache(&self) -> bool {
        self.drives[0].write_back.is_some()
    }

    /// Makes all disks idle as of `now`.
    pub(super) fn clear(&mut self, now: u64) {
        for drive in &mut self.drives {
            drive.free_at = now;
            drive.reading_until = now;
        }
    }

    /// Maps the completion times of all outstanding work through `new_time`.
    pub(super) fn reschedule(&mut self, new_time: impl Fn(u64) -> u64) {
        for drive in &mut self.drives {
            drive.free_at = new_time(drive.free_at);
            drive.reading_until = new_time(drive.reading_until);
            if let Some(write_back) = &mut drive.write_back {
                write_back.reschedule(&new_time);
            }
        }
    }

    /// Accounts for a write to `file` that takes its disk `time`. Returns how long the writer is blocked.
    #[inline]
    pub(super) fn write(&mut self, file: FileName, now: u64, time: u64) -> u64 {
        let drive = self.drive(Some(file));
        let reading = drive.reading_until.saturating_sub(now);
        match &mut drive.write_back {
            Some(write_back) => match write_back.write(now + reading, time) {
                0 => 0,
                excess => reading + excess,
            },
            None => reading + time,
        }
    }

    /// Accounts for a read of `file` that takes its disk `time`, during which the disk writes nothing.
    pub(super) fn delay_writes(&mut self, file: FileName, now: u64, time: u64) {
        if time == 0 {
            return;
        }
        let drive = self.drive(Some(file));
        let begin = drive.reading_until.max(now);
        drive.reading_until = begin + time;
        if let Some(write_back) = &mut drive.write_back {
            write_back.interrupt(begin, time);
        }
    }

    /// Queues an operation on the disk of `file`, starting no earlier than `begin`. Returns its completion time.
    pub(super) fn work(&mut self, file: Option<FileName>, begin: u64, time: DiskTime) -> u64 {
        let drive = self.drive(file);
        drive.free_at = drive.free_at.max(begin) + time.serial;
        match (&mut drive.write_back, file) {
            (Some(write_back), Some(file)) => write_back.in_order(file, drive.free_at + time.parallel),
            _ => drive.free_at,
        }
    }

    /// The disk that holds `file`. A new partition goes to the disk with the fewest partitions (Kafka
    /// `LogManager.nextLogDirs`). Files that belong to no partition are on the first disk.
    #[inline]
    fn drive(&mut self, file: Option<FileName>) -> &mut Drive {
        let partition = file.and_then(partition_of).filter(|_| self.drives.len() > 1);
        let Some(partition) = partition else {
            return &mut self.drives[0];
        };
        let index = match self.placement.get(&partition) {
            Some(index) => *index,
            None => {
                let load = |index: &usize| self.placement.values().filter(|other| *other == index).count();
                let index = (0..self.drives.len()).min_by_key(load).unwrap_or(0);
                self.placement.insert(partition, index);
                index
            }
        };
        &mut self.drives[index]
    }
}

#[cfg(test)]
mod tests {
    use broker_core::types::{Offset, TopicId};

    use super::*;

    #[test]
    fn a_read_delays_the_writes_that_the_page_cache_cannot_take() {
        let file = FileName::QuorumState;
        // The waits of two writes during the read, and of one long after it.
        for (dirty_limit, read, expected) in [
            (None, 0, [40, 40, 40]),
            (None, 500, [440, 340, 40]),
            (Some(100), 0, [0, 0, 0]),
            (Some(100), 500, [0, 320, 0]),
        ] {
            let mut drives = Drives::new(1, dirty_limit);
            drives.write(file, 0, 40);
            drives.delay_writes(file, 0, read);
            let waits = [100, 200, 1_000].map(|now| drives.write(file, now, 40));
            assert_eq!(waits, expected, "{dirty_limit:?}, {read}");
        }
    }

    #[test]
    fn partitions_are_spread_over_disks_that_work_at_the_same_time() {
        let file = |partition| FileName::Segment {
            partition: TopicPartition::new(TopicId(100), partition),
            base_offset: Offset(0),
        };
        let mut drives = Drives::new(2, None);
        let mut work = |partition| drives.work(Some(file(partition)), 0, DiskTime::serial(10));
        let ends: Vec<u64> = [0, 1, 2, 3, 0, 1].map(&mut work).to_vec();
        assert_eq!(ends, [10, 10, 20, 20, 30, 30]);
        assert_eq!(work(0), 40, "it stays where it is");
    }
}
