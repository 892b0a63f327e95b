//! Checks many damaged logs: `cargo run --release -p tests --example damage -- 10000000`. An optional second argument
//! is the number of the first input. The `damage` test suite checks only a few thousand.

use std::num::ParseIntError;
use std::panic::catch_unwind;
use std::process::ExitCode;

use broker_core::config::Quirks;
use rayon::prelude::*;
use tests::damage::check;

fn main() -> Result<ExitCode, ParseIntError> {
    let mut numbers = std::env::args().skip(1).map(|number| number.parse::<u64>());
    let count = numbers.next().unwrap_or(Ok(1_000_000))?;
    let first = numbers.next().unwrap_or(Ok(0))?;
    let failed = (first..first + count)
        .into_par_iter()
        .find_any(|number| catch_unwind(|| check(*number, Quirks::NONE)).is_err());
    Ok(match failed {
        Some(number) => {
            println!("input {number} fails: cargo run --release -p tests --example damage -- 1 {number}");
            ExitCode::FAILURE
        }
        None => {
            println!("{count} inputs are fine");
            ExitCode::SUCCESS
        }
    })
}
