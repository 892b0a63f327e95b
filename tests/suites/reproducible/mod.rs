//! A seed must reproduce its trial whatever a user's program does: with every common source of randomness, in any order
//! of seeds, on several threads, and in another process.
//!
//! The test executable also serves as the second process: with [`CHILD`] set, it prints digests instead of running
//! tests.

#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "programs of users may do all this"
)]

mod randomness;

use std::process::Command;
use std::thread;

use libtest_mimic::{Failed, Trial};

use randomness::{SOURCES, Source, digest};

/// The environment variable that is set in the second process.
const CHILD: &str = "TRIAL_REPRODUCIBLE_CHILD";
/// The seed under test, and sequences of seeds in which it runs after other trials.
const SEED: u64 = 2;
const ORDERS: [&[u64]; 3] = [&[0, 1, 2], &[5, 2], &[2, 2]];

/// Prints the digests if this is the second process, and returns whether it is.
pub fn run_if_child() -> bool {
    let is_child = std::env::var_os(CHILD).is_some();
    if is_child {
        // Go in reverse order, so that any state kept by the process differs from the parent's.
        for (name, source) in SOURCES.iter().rev() {
            println!("{name}: {:016x}", digest(*source, SEED));
        }
    }
    is_child
}

pub fn trials() -> Vec<Trial> {
    let in_order = |(name, source): (&'static str, Source)| {
        Trial::test(format!("reproducible::any order of seeds: {name}"), move || {
            any_order_of_seeds(source)
        })
    };
    let mut trials: Vec<Trial> = SOURCES.into_iter().map(in_order).collect();
    trials.push(Trial::test("reproducible::another process", another_process));
    trials.push(Trial::test(
        "reproducible::what a program draws decides the trial",
        what_is_drawn_matters,
    ));
    trials
}

fn any_order_of_seeds(source: Source) -> Result<(), Failed> {
    let alone = digest(source, SEED);
    for order in ORDERS {
        let last = thread::spawn(move || order.iter().fold(0, |_, seed| digest(source, *seed)));
        let last = last.join().expect("no trial panics");
        assert_eq!(last, alone, "seed {SEED} alone, and at the end of {order:?}");
    }
    Ok(())
}

fn another_process() -> Result<(), Failed> {
    let output = Command::new(std::env::current_exe()?).env(CHILD, "1").output()?;
    let there = String::from_utf8(output.stdout)?;
    for (name, source) in SOURCES {
        let here = format!("{name}: {:016x}", digest(source, SEED));
        assert!(there.lines().any(|line| line == here), "{here} here, there\n{there}");
    }
    Ok(())
}

/// The drawn values must affect the digest, or the tests above would compare nothing.
fn what_is_drawn_matters() -> Result<(), Failed> {
    let constants: [Source; 2] = [|| vec![1, 2], || vec![2, 1]];
    assert_ne!(digest(constants[0], SEED), digest(constants[1], SEED));
    for (name, source) in SOURCES {
        assert_ne!(digest(source, SEED), digest(source, SEED + 1), "{name}");
    }
    Ok(())
}
