//! The keys of a load's records.

use std::fmt::Write as _;

use broker_core::random::Random;
use bytes::Bytes;
use sim_scenario::scenario::{KeyStrategy, Keys};

/// Draws random keys from a precomputed set.
pub(crate) struct KeySource {
    names: Names,
    distribution: Distribution,
    strategy: KeyStrategy,
}

enum Distribution {
    None,
    Uniform,
    Weighted(Cumulative),
    /// The fraction of records that get the first key.
    Hot(f64),
}

impl KeySource {
    pub(crate) fn new(keys: &Keys, strategy: KeyStrategy) -> KeySource {
        let (count, distribution) = match *keys {
            Keys::None => (0, Distribution::None),
            Keys::Uniform { count } => (count, Distribution::Uniform),
            Keys::Zipf { count, exponent } => (count, Distribution::Weighted(Cumulative::new(zipf(count, exponent)))),
            Keys::Hot { count, share } => (count, Distribution::Hot(share)),
        };
        KeySource {
            names: Names::new(count),
            distribution,
            strategy,
        }
    }

    /// Draws a key. Unless `is_hot`, a hot-key distribution behaves like a uniform one.
    pub(super) fn draw(&self, is_hot: bool, random: &mut Random) -> Option<Bytes> {
        let count = self.names.ends.len() as u64 - 1;
        let index = match &self.distribution {
            Distribution::None => return None,
            Distribution::Uniform => random.below(count),
            Distribution::Hot(_) if !is_hot => random.below(count),
            Distribution::Weighted(sums) => sums.find(random.unit()) as u64,
            Distribution::Hot(share) if count == 1 || random.chance(*share) => 0,
            Distribution::Hot(_) => 1 + random.below(count - 1),
        };
        let key = self.names.at(index as usize);
        Some(match self.strategy {
            KeyStrategy::Plain => key,
            KeyStrategy::Salted(salts) => with_field(&key, '#', random.below(salts.into())),
            KeyStrategy::Compound(values) => with_field(&key, '/', 1 + random.below(values.into())),
        })
    }
}

/// The keys `key-1`, `key-2` and so on, concatenated in one buffer.
struct Names {
    text: Bytes,
    /// A leading 0, followed by the end offset of each key in `text`.
    ends: Vec<u32>,
}

impl Names {
    fn new(count: u64) -> Names {
        let mut text = String::new();
        let mut ends = vec![0];
        for number in 1..=count {
            write!(text, "key-{number}").expect("a string takes everything");
            ends.push(u32::try_from(text.len()).expect("keys take less than 4 GB"));
        }
        let text = Bytes::from(text);
        Names { text, ends }
    }

    fn at(&self, index: usize) -> Bytes {
        self.text
            .slice(self.ends[index] as usize..self.ends[index + 1] as usize)
    }
}

fn with_field(key: &Bytes, separator: char, field: u64) -> Bytes {
    let key = std::str::from_utf8(key).expect("keys are made of letters and digits");
    Bytes::from(format!("{key}{separator}{field}"))
}

/// Maps a random number in 0..1 to a key by cumulative probability. A guide table (Chen and Asau 1974) gives the search
/// its starting point, so that it takes one or two steps however many keys there are.
struct Cumulative {
    /// The cumulative probability up to and including each key.
    sums: Vec<f64>,
    /// The first key of each of `guide.len()` equal slices of 0..1.
    guide: Vec<u32>,
}

impl Cumulative {
    fn new(sums: Vec<f64>) -> Cumulative {
        // With a power of two, the slice boundaries and the slice of a point are exact in floating point.
        let parts = sums.len().next_power_of_two();
        let begins = (0..parts).map(|part| part as f64 / parts as f64);
        Cumulative {
            guide: begins
                .map(|begin| sums.partition_point(|sum| *sum <= begin) as u32)
                .collect(),
            sums,
        }
    }

    fn find(&self, point: f64) -> usize {
        let first = self.guide[(point * self.guide.len() as f64) as usize] as usize;
        let passed = self.sums[first..].iter().take_while(|sum| **sum <= point).count();
        // Rounding may leave the last sum a little below 1.
        (first + passed).min(self.sums.len() - 1)
    }
}

fn zipf(count: u64, exponent: f64) -> Vec<f64> {
    let weights = (1..=count).map(|number| libm::pow(number as f64, -exponent));
    let mut sums: Vec<f64> = weights
        .scan(0.0, |sum, weight| {
            *sum += weight;
            Some(*sum)
        })
        .collect();
    let total = sums.last().copied().unwrap_or(1.0);
    for sum in &mut sums {
        *sum /= total;
    }
    sums
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The relative frequencies of the first three keys over many draws.
    fn shares(keys: Keys) -> [f64; 3] {
        let source = KeySource::new(&keys, KeyStrategy::Plain);
        let mut random = Random::new(1, "keys");
        let mut counts = [0u32; 3];
        for _ in 0..20_000 {
            let key = source.draw(true, &mut random).expect("keys");
            let number: usize = std::str::from_utf8(&key[4..]).unwrap().parse().unwrap();
            if number <= 3 {
                counts[number - 1] += 1;
            }
        }
        counts.map(|count| f64::from(count) / 20_000.0)
    }

    #[test]
    fn keys_have_their_shares() {
        let h4 = 1.0 + 1.0 / 2.0 + 1.0 / 3.0 + 1.0 / 4.0;
        for (keys, expected) in [
            (Keys::Uniform { count: 4 }, [0.25, 0.25, 0.25]),
            (
                Keys::Zipf {
                    count: 4,
                    exponent: 1.0,
                },
                [1.0 / h4, 0.5 / h4, 1.0 / 3.0 / h4],
            ),
            (
                Keys::Zipf {
                    count: 4,
                    exponent: 0.0,
                },
                [0.25, 0.25, 0.25],
            ),
            (Keys::Hot { count: 11, share: 0.6 }, [0.6, 0.04, 0.04]),
            (Keys::Hot { count: 1, share: 0.5 }, [1.0, 0.0, 0.0]),
        ] {
            let got = shares(keys.clone());
            for (got, expected) in got.iter().zip(expected) {
                assert!((got - expected).abs() < 0.015, "{keys:?}: {got} is not {expected}");
            }
        }
        assert_eq!(
            KeySource::new(&Keys::None, KeyStrategy::Plain).draw(true, &mut Random::new(1, "keys")),
            None
        );
    }

    #[test]
    fn the_guide_finds_what_a_search_finds() {
        let mut random = Random::new(1, "points");
        for count in [1, 2, 3, 1000, 1024] {
            let sums = zipf(count, 1.0);
            let guided = Cumulative::new(sums.clone());
            let edges: Vec<f64> = sums.iter().copied().filter(|edge| *edge < 1.0).collect();
            for point in edges.into_iter().chain((0..1000).map(|_| random.unit())) {
                let searched = sums.partition_point(|sum| *sum <= point).min(sums.len() - 1);
                assert_eq!(guided.find(point), searched, "{point} of {count}");
            }
        }
    }

    #[test]
    fn a_strategy_changes_the_key_and_not_which_one_is_drawn() {
        let keys = Keys::Hot { count: 3, share: 0.9 };
        let draw = |strategy, count: usize| -> broker_core::sorted::SortedSet<String> {
            let source = KeySource::new(&keys, strategy);
            let mut random = Random::new(1, "keys");
            let draws = (0..count).map(|_| source.draw(true, &mut random).expect("a key"));
            draws.map(|key| String::from_utf8(key.to_vec()).unwrap()).collect()
        };
        let plain = draw(KeyStrategy::Plain, 1000);
        assert_eq!(plain.iter().collect::<Vec<_>>(), ["key-1", "key-2", "key-3"]);
        for (strategy, separator, fields) in [
            (KeyStrategy::Salted(4), '#', ["0", "1", "2", "3"]),
            (KeyStrategy::Compound(4), '/', ["1", "2", "3", "4"]),
        ] {
            let drawn = draw(strategy, 2000);
            let all = plain
                .iter()
                .flat_map(|key| fields.map(|field| format!("{key}{separator}{field}")));
            assert_eq!(drawn, all.collect(), "{strategy:?}");
        }
    }
}
