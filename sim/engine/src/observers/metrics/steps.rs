//! Levels over time.

/// A level that changes now and then: its last value in each bucket in which it was set, oldest first.
#[derive(Default)]
pub(super) struct Steps(Vec<(usize, i64)>);

impl Steps {
    pub fn last(&self) -> i64 {
        self.0.last().map_or(0, |(_, value)| *value)
    }

    /// Each bucket in which it was set, with its last value there.
    pub fn changes(&self) -> &[(usize, i64)] {
        &self.0
    }

    /// The level is this in `bucket`.
    pub fn set(&mut self, bucket: usize, value: i64) {
        match self.0.last_mut() {
            Some((last, old)) if *last == bucket => *old = value,
            _ => self.0.push((bucket, value)),
        }
    }

    /// Two buckets become one.
    pub fn halve(&mut self) {
        let old = core::mem::take(&mut self.0);
        old.into_iter().for_each(|(bucket, value)| self.set(bucket / 2, value));
    }

    /// The level at the end of each bucket, which was 0 in the beginning.
    pub fn in_buckets(&self, buckets: usize) -> Vec<u64> {
        let mut levels = self.levels(0);
        (0..buckets).map(|bucket| levels.at(bucket) as u64).collect()
    }

    pub fn levels(&self, begin: i64) -> Levels<'_> {
        Levels {
            steps: &self.0,
            value: begin,
        }
    }
}

/// Walks the steps bucket by bucket.
pub(super) struct Levels<'a> {
    steps: &'a [(usize, i64)],
    value: i64,
}

impl Levels<'_> {
    /// The level at the end of `bucket`; ask for buckets in order.
    pub fn at(&mut self, bucket: usize) -> i64 {
        while let [(changed, value), rest @ ..] = self.steps
            && *changed <= bucket
        {
            self.value = *value;
            self.steps = rest;
        }
        self.value
    }
}
