//! The timing of a node's disks: each has its own queue, and all files of a partition are on one disk.

use broker_core::disk::FileName;
use broker_core::sorted::SortedMap;
use broker_core::types::TopicPartition;

use super::disk::partition_of;
use super::write_back::WriteBack;

/// All disks of a node. What is on them is in [`super::disk::Disk`]. Times in nanoseconds.
pub(super) struct Drives {
    drives: Vec<Drive>,
    /// On which one the files of a partition lie.
    places: SortedMap<TopicPartition, usize>,
}

#[derive(Default)]
struct Drive {
    /// When it has done everything so far.
    free: u64,
    /// Until when reads keep it from writing.
    reading_until: u64,
    /// What the page cache has for it, if writes do not wait for it.
    write_back: Option<WriteBack>,
}

/// The time of an operation.
#[derive(Clone, Copy, Default)]
pub(super) struct DiskTime {
    /// One operation after the other.
    pub(super) in_turn: u64,
    /// While others go on.
    pub(super) beside: u64,
}

impl DiskTime {
    pub(super) fn in_turn(in_turn: u64) -> DiskTime {
        DiskTime { in_turn, beside: 0 }
    }
}

impl Drives {
    /// `count` disks. With a `dirty_limit` the page cache takes what is written until they are together so far behind, in
    /// nanoseconds of one disk's work.
    pub(super) fn new(count: u32, dirty_limit: Option<u64>) -> Drives {
        let drive = |_| Drive {
            free: 0,
            reading_until: 0,
            write_back: dirty_limit.map(|limit| WriteBack::new(limit / u64::from(count))),
        };
        Drives {
            drives: (0..count).map(drive).collect(),
            places: SortedMap::new(),
        }
    }

    pub(super) fn count(&self) -> u64 {
        self.drives.len() as u64
    }

    /// Whether a page cache takes what is written.
    #[inline]
    pub(super) fn has_cache(&self) -> bool {
        self.drives[0].write_back.is_some()
    }

    /// They have nothing to do at `now`.
    pub(super) fn clear(&mut self, now: u64) {
        for drive in &mut self.drives {
            drive.free = now;
            drive.reading_until = now;
        }
    }

    /// Moves the ends of all outstanding work.
    pub(super) fn reschedule(&mut self, new_time: impl Fn(u64) -> u64) {
        for drive in &mut self.drives {
            drive.free = new_time(drive.free);
            drive.reading_until = new_time(drive.reading_until);
            if let Some(write_back) = &mut drive.write_back {
                write_back.reschedule(&new_time);
            }
        }
    }

    /// Something is written to `file` at `now` that takes its disk `time`. Returns how long the writer waits.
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

    /// A read of `file` at `now` takes its disk `time`, in which the disk writes nothing.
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

    /// Lets the disk of `file` work for `time` from `begin` on, after all that it has to do. Returns when it has done so.
    pub(super) fn work(&mut self, file: Option<FileName>, begin: u64, time: DiskTime) -> u64 {
        let drive = self.drive(file);
        drive.free = drive.free.max(begin) + time.in_turn;
        match (&mut drive.write_back, file) {
            (Some(write_back), Some(file)) => write_back.in_order(file, drive.free + time.beside),
            _ => drive.free,
        }
    }

    /// The disk that a file lies on. A new partition goes to the one that has got the fewest (Kafka
    /// `LogManager.nextLogDirs`); what is not of a partition lies on the first.
    #[inline]
    fn drive(&mut self, file: Option<FileName>) -> &mut Drive {
        let partition = file.and_then(partition_of).filter(|_| self.drives.len() > 1);
        let Some(partition) = partition else {
            return &mut self.drives[0];
        };
        let place = match self.places.get(&partition) {
            Some(place) => *place,
            None => {
                let load = |place: &usize| self.places.values().filter(|other| *other == place).count();
                let place = (0..self.drives.len()).min_by_key(load).unwrap_or(0);
                self.places.insert(partition, place);
                place
            }
        };
        &mut self.drives[place]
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
        let mut work = |partition| drives.work(Some(file(partition)), 0, DiskTime::in_turn(10));
        let ends: Vec<u64> = [0, 1, 2, 3, 0, 1].map(&mut work).to_vec();
        assert_eq!(ends, [10, 10, 20, 20, 30, 30]);
        assert_eq!(work(0), 40, "it stays where it is");
    }
}
