//! Checks a property on a fixed pseudo-random set of seeds.

use proptest::test_runner::{Config, RngSeed, TestRunner};

/// Runs `property` on `cases` seeds. A failure reports its seed without shrinking it, since a lower seed gives no
/// simpler case.
pub fn for_seeds(cases: u32, property: impl Fn(u64)) {
    let mut runner = TestRunner::new(Config {
        cases,
        rng_seed: RngSeed::Fixed(0),
        max_shrink_iters: 0,
        failure_persistence: None,
        ..Config::default()
    });
    let result = runner.run(&(0..1_000_000_000_u64), |seed| {
        property(seed);
        Ok(())
    });
    if let Err(failure) = result {
        panic!("{failure}");
    }
}
