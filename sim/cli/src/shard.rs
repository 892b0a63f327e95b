//! `--shard m/n`: one of n parts of a run.
//!
//! The seeds of each scenario are split into n ranges of nearly equal length. Each successive scenario gives its first
//! range to the next shard, so that scenarios with few seeds do not all land in one shard. A scenario that expects an
//! anomaly is not split, because only a shard with all of its seeds can tell that the anomaly was never found.

use core::ops::Range;
use core::str::FromStr;

/// One part of a run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Shard {
    /// The zero-based index of this shard.
    index: u64,
    count: u64,
}

/// The text is not a valid `m/n`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("a shard is `m/n`, with m from 1 to n and n up to 10,000: `3/20`")]
pub struct ShardError;

impl FromStr for Shard {
    type Err = ShardError;

    fn from_str(text: &str) -> Result<Shard, ShardError> {
        let (index, count) = text.split_once('/').ok_or(ShardError)?;
        let (index, count): (u64, u64) = (
            index.parse().map_err(|_| ShardError)?,
            count.parse().map_err(|_| ShardError)?,
        );
        match (1..=count).contains(&index) && count <= 10_000 {
            true => Ok(Shard {
                index: index - 1,
                count,
            }),
            false => Err(ShardError),
        }
    }
}

impl core::fmt::Display for Shard {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "{}/{}", self.index + 1, self.count)
    }
}

impl Shard {
    /// `(m, n)`, as a summary records it.
    pub fn numbers(self) -> (u16, u16) {
        let number = |number: u64| u16::try_from(number).expect("there are at most 10,000 shards");
        (number(self.index + 1), number(self.count))
    }

    /// This shard's seeds of the scenario at `position` in the run. May be empty.
    pub fn part(self, position: usize, seeds: Range<u64>, is_cut: bool) -> Range<u64> {
        // Rotate the ranges, so that the first range of the scenario at `position` goes to the shard with that index.
        let stretch = (self.index + self.count - position as u64 % self.count) % self.count;
        if !is_cut {
            return match stretch {
                0 => seeds,
                _ => seeds.start..seeds.start,
            };
        }
        let length = u128::from(seeds.end - seeds.start);
        let cut = |stretch: u64| seeds.start + (length * u128::from(stretch) / u128::from(self.count)) as u64;
        cut(stretch)..cut(stretch + 1)
    }

    /// This shard's part of an open-ended range of seeds. Each shard begins a million seeds after the previous one.
    pub fn unending(self, start: u64) -> Range<u64> {
        let begin = start.saturating_add(self.index * Shard::UNENDING);
        begin..begin.saturating_add(Shard::UNENDING)
    }

    /// The seeds per shard in an open-ended run: more than any run will finish.
    pub const UNENDING: u64 = 1_000_000;

    /// The single shard of an unsharded run.
    pub const UNSHARDED: Shard = Shard { index: 0, count: 1 };
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_shard_is_one_of_so_many() {
        assert_eq!(
            "3/20".parse::<Shard>().map(|shard| shard.to_string()),
            Ok("3/20".to_owned())
        );
        for wrong in ["0/3", "4/3", "1", "1/", "/3", "a/b", "-1/3", "1/0", "1/10001", "1/2/3"] {
            assert_eq!(wrong.parse::<Shard>(), Err(ShardError), "{wrong}");
        }
    }

    proptest! {
        #[test]
        fn the_union_of_all_shards_is_the_whole(
            lengths in proptest::collection::vec(0_u64..200, 1..20),
            count in 1_u64..40,
            start in 0_u64..1_000_000,
            is_cut in any::<bool>(),
        ) {
            let shards = || (0..count).map(|index| Shard { index, count });
            let mut max = 0;
            for (position, length) in lengths.iter().enumerate() {
                let all_seeds: Vec<u64> = (start..start + length).collect();
                let mut parts: Vec<u64> = shards().flat_map(|shard| shard.part(position, start..start + length, is_cut)).collect();
                parts.sort_unstable();
                prop_assert_eq!(parts, all_seeds);
            }
            for shard in shards() {
                let parts = lengths.iter().enumerate().map(|(position, length)| shard.part(position, 0..*length, true));
                max = max.max(parts.map(|part| part.end - part.start).sum::<u64>());
            }
            let total: u64 = lengths.iter().sum();
            prop_assert!(max <= total / count + lengths.len() as u64, "{} of {} in one of {}", max, total, count);
        }
    }
}
