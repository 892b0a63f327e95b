//! Seeded choices.

use std::cell::Cell;

use xxhash_rust::xxh3::xxh3_64;

/// A random generator that makes the same choices for the same seed on any machine.
pub(crate) struct Dice {
    seed: u64,
    rolls: Cell<u64>,
}

impl Dice {
    pub fn new(seed: u64) -> Dice {
        let rolls = Cell::new(0);
        Dice { seed, rolls }
    }

    pub fn roll(&self) -> u64 {
        let roll = self.rolls.replace(self.rolls.get() + 1);
        xxh3_64([self.seed, roll].map(u64::to_le_bytes).as_flattened())
    }

    pub fn below(&self, bound: usize) -> usize {
        (self.roll() % bound as u64) as usize
    }

    pub fn percent(&self, chance: usize) -> bool {
        self.below(100) < chance
    }

    pub fn pick<T: Clone>(&self, choices: &[T]) -> T {
        choices[self.below(choices.len())].clone()
    }

    /// Returns one of `others` with a probability of `chance` percent, and otherwise `usual`.
    pub fn mostly<T: Clone>(&self, usual: T, chance: usize, others: &[T]) -> T {
        if self.percent(chance) { self.pick(others) } else { usual }
    }

    /// Generates one to three items, most often one.
    pub fn few<T>(&self, item: impl FnMut() -> T) -> Vec<T> {
        let count = self.pick(&[1, 1, 1, 2, 2, 3]);
        std::iter::repeat_with(item).take(count).collect()
    }
}
