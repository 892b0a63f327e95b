//! When a backlog that a fault has raised is back to normal.

use core::ops::Range;

/// Something that piles up while clients are in trouble: lag, or sends without a result.
pub(super) struct Backlog {
    /// At the end of each bucket.
    levels: Vec<u64>,
    /// The highest level that is normal.
    limit: u64,
}

/// A level with room for chance: a tenth, and three standard deviations of random arrivals.
pub(super) fn with_margin(level: u64) -> u64 {
    level + level / 10 + 3 * level.isqrt()
}

impl Backlog {
    /// Its normal level is the highest in the `calm` buckets, and at least `floor`.
    pub fn new(levels: Vec<u64>, calm: Range<usize>, floor: u64) -> Backlog {
        let calm = levels.iter().take(calm.end).skip(calm.start);
        let limit = with_margin(calm.copied().fold(floor, u64::max));
        Backlog { levels, limit }
    }

    /// The first bucket that is normal again after the rises that show in `window`; none if there is no rise.
    pub fn drained(&self, window: Range<usize>) -> Option<usize> {
        let excess = |bucket: usize| {
            self.levels
                .get(bucket)
                .map_or(0, |level| level.saturating_sub(self.limit))
        };
        let peak = window.clone().map(excess).max().filter(|peak| *peak > 0)?;
        // A ripple long after the outage would otherwise multiply the figure in some seeds.
        let last = window.rev().find(|bucket| excess(*bucket) >= peak.div_ceil(4))?;
        (last..=self.levels.len()).find(|bucket| excess(*bucket) == 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backlog_has_drained_after_its_last_large_rise() {
        let cases = [
            ("within the margin", [4, 2, 10, 3, 9, 2, 1, 0], None),
            ("one rise", [4, 2, 50, 90, 11, 10, 1, 0], Some(5)),
            ("a ripple follows", [4, 2, 90, 3, 3, 20, 1, 0], Some(3)),
            ("a second outage follows", [4, 2, 90, 3, 3, 40, 12, 0], Some(7)),
            ("after the window", [4, 2, 1, 3, 3, 2, 90, 0], None),
            ("never", [4, 2, 20, 30, 40, 50, 60, 70], Some(8)),
        ];
        for (name, levels, expected) in cases {
            assert_eq!(Backlog::new(levels.to_vec(), 0..2, 1).drained(2..6), expected, "{name}");
        }
    }
}
