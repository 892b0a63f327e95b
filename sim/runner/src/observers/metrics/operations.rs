//! Gathers disk usage and throttle times.

use core::time::Duration;

use sim_events::history::SimTime;

use super::steps::Steps;

/// The maximum number of deletion times kept per node.
const KEPT_DELETIONS: usize = 2_000;

/// The disk usage of a node.
#[derive(Default)]
pub(super) struct Stored {
    pub bytes: Steps,
    pub segments: Steps,
    /// When retention deleted records.
    pub deletions: Vec<SimTime>,
}

impl Stored {
    pub fn deleted(&mut self, time: SimTime) {
        if self.deletions.len() < KEPT_DELETIONS && self.deletions.last() != Some(&time) {
            self.deletions.push(time);
        }
    }
}

/// The longest throttle time that is in effect for a client, in milliseconds.
#[derive(Default)]
pub(super) struct Throttle {
    /// The end time and length of each active throttle, with the earliest end last.
    active: Vec<(SimTime, i64)>,
    longest: Steps,
}

impl Throttle {
    pub fn add(&mut self, time: SimTime, delay: Duration) {
        self.expire(time);
        let millis = delay.as_millis() as i64;
        let index = self.active.partition_point(|(end, _)| *end > time + delay);
        self.active.insert(index, (time + delay, millis));
        self.longest.set(time, self.longest.last().max(millis));
    }

    pub fn finish(mut self) -> Steps {
        self.expire(SimTime(u64::MAX));
        self.longest
    }

    fn expire(&mut self, now: SimTime) {
        while let Some((end, _)) = self.active.pop_if(|(end, _)| *end <= now) {
            let longest = self.active.iter().map(|(_, millis)| *millis).max();
            self.longest.set(end, longest.unwrap_or(0));
        }
    }
}
