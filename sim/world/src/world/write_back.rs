//! Page cache write-back, which runs in the background as long as the disk is not too far behind.

use std::collections::BTreeMap;

use broker_core::disk::FileName;

/// A disk's backlog of dirty data.
pub(super) struct WriteBack {
    /// When the disk will have written all dirty data.
    clean_at: u64,
    /// The backlog above which writers block, in nanoseconds of disk time.
    limit: u64,
    /// When the latest operation on each file ends.
    ends: BTreeMap<FileName, u64>,
}

impl WriteBack {
    pub(super) fn new(limit: u64) -> WriteBack {
        WriteBack {
            clean_at: 0,
            limit,
            ends: BTreeMap::new(),
        }
    }

    /// Delays `end` as needed so that the operations on one file complete in order. Different files do not wait for
    /// each other.
    pub(super) fn in_order(&mut self, file: FileName, end: u64) -> u64 {
        let last = self.ends.entry(file).or_default();
        *last = end.max(*last);
        *last
    }

    /// Maps the completion times of all outstanding work through `new_time`.
    pub(super) fn reschedule(&mut self, new_time: impl Fn(u64) -> u64) {
        for end in self.ends.values_mut().chain([&mut self.clean_at]) {
            *end = new_time(*end);
        }
    }

    /// Delays the write-back while the disk does other work for `time`, starting at `begin`.
    pub(super) fn interrupt(&mut self, begin: u64, time: u64) {
        self.clean_at = self.clean_at.max(begin) + time;
    }

    /// Adds a write that takes the disk `time`. Returns how long the writer is blocked (Linux `balance_dirty_pages`).
    pub(super) fn write(&mut self, now: u64, time: u64) -> u64 {
        self.clean_at = self.clean_at.max(now) + time;
        (self.clean_at - now).saturating_sub(self.limit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writers_wait_once_the_disk_is_too_far_behind() {
        let mut cache = WriteBack::new(100);
        // When something is written, the disk's time for it, and how long the writer waits.
        for (now, time, waits) in [
            (0, 60, 0),
            (10, 60, 10),
            (20, 1, 1),
            (121, 100, 0),
            (121, 1, 1),
            (1_000, 250, 150),
        ] {
            assert_eq!(cache.write(now, time), waits, "{time} at {now}");
        }
    }
}
