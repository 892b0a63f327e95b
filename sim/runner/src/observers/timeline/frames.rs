//! Frames: snapshots of many values at shared times, in bounded memory. Times are in microseconds, as in the timeline.

use std::collections::BTreeMap;

/// The initial time between regular frames. It doubles whenever there are too many.
const INTERVAL: u64 = 250_000;
/// The approximate total number of samples in regular frames. `FRAMES` has the minimum and maximum number of frames
/// regardless.
const SAMPLES: usize = 10_000;
const FRAMES: (usize, usize) = (32, 480);
/// The maximum number of pinned frames, which are requested for a specific time.
const PINNED: usize = 128;

pub(super) struct Frames<K> {
    /// The time of each frame, and whether it is pinned.
    taken: Vec<(u64, bool)>,
    /// The current value of each key, and its value in each frame.
    values: BTreeMap<K, (i64, Vec<i64>)>,
    interval: u64,
    next_regular: u64,
    next_pinned: Option<u64>,
}

impl<K: Ord> Frames<K> {
    pub fn new() -> Frames<K> {
        Frames {
            taken: Vec::new(),
            values: BTreeMap::new(),
            interval: INTERVAL,
            next_regular: 0,
            next_pinned: None,
        }
    }

    /// The time of the next frame.
    pub fn next(&self) -> u64 {
        self.next_pinned
            .map_or(self.next_regular, |time| time.min(self.next_regular))
    }

    /// Requests a frame at the end of the current microsecond. All earlier frames must have been taken.
    pub fn pin(&mut self, now: u64) {
        self.next_pinned = Some(now);
    }

    pub fn value(&mut self, key: K) -> &mut i64 {
        let frames = self.taken.len();
        &mut self.values.entry(key).or_insert_with(|| (0, vec![0; frames])).0
    }

    /// Takes the next frame.
    pub fn take(&mut self) {
        let time = self.next();
        let is_pinned = self.next_pinned.take_if(|pinned| *pinned == time).is_some();
        self.taken.push((time, is_pinned));
        for (value, samples) in self.values.values_mut() {
            samples.push(*value);
        }
        let pinned = self.taken.iter().filter(|(_, is_pinned)| *is_pinned).count();
        if pinned > PINNED {
            // Unpin every second pinned frame, but not the newest, since that may be the end of the trial.
            let pinned = self.taken.iter_mut().rev().filter(|(_, is_pinned)| *is_pinned);
            for (_, is_pinned) in pinned.skip(1).step_by(2) {
                *is_pinned = false;
            }
            self.thin();
        } else if self.taken.len() - pinned > (SAMPLES / self.values.len().max(1)).clamp(FRAMES.0, FRAMES.1) {
            self.interval *= 2;
            self.thin();
        }
        self.next_regular = (time / self.interval + 1) * self.interval;
    }

    /// Drops the frames that are neither regular nor pinned.
    fn thin(&mut self) {
        let interval = self.interval;
        let is_kept = |&(time, is_pinned): &(u64, bool)| is_pinned || time % interval == 0;
        for (_, samples) in self.values.values_mut() {
            let mut frames = self.taken.iter();
            samples.retain(|_| frames.next().is_some_and(is_kept));
        }
        self.taken.retain(is_kept);
    }

    pub fn times(&self) -> impl Iterator<Item = u64> {
        self.taken.iter().map(|(time, _)| *time)
    }

    pub fn samples(&self) -> impl Iterator<Item = (&K, &[i64])> {
        self.values.iter().map(|(key, (_, samples))| (key, &samples[..]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_trial_keeps_few_frames_and_each_is_exact() {
        const STEP: u64 = 7_000_003;
        let mut frames = Frames::new();
        for step in 1..=100_000 {
            while frames.next() < step * STEP {
                frames.take();
            }
            *frames.value("steps") += 1;
            if step % 300 == 0 {
                frames.pin(step * STEP);
            }
        }
        let times = Vec::from_iter(frames.times());
        assert!((FRAMES.1 / 2..=FRAMES.1 + PINNED).contains(&times.len()));
        assert!(times.contains(&(99_900 * STEP)) && times.is_sorted());
        let (_, samples) = frames.samples().next().unwrap();
        assert_eq!(samples, Vec::from_iter(times.iter().map(|time| (time / STEP) as i64)));
    }
}
