//! Checks the [laws](tests::laws) on generated scenarios, and prints how often each held and broke:
//! `cargo run -p tests --example laws -- TRIAL FIRST_SEED COUNT [--laws 5,6] [--jobs N]`.

use std::error::Error;
use std::process::{Command, ExitCode};
use std::{env, fs, process};

use tests::laws::{self, Trial};

const USAGE: &str = "usage: laws TRIAL FIRST_SEED COUNT [--laws 5,6] [--jobs N]";

fn main() -> Result<ExitCode, Box<dyn Error>> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let [path, first_seed, count, options @ ..] = &arguments[..] else {
        return Err(USAGE.into());
    };
    let folder = env::temp_dir().join(format!("trial-laws-{}", process::id()));
    // Each run has its own working directory, so the path must be absolute.
    let path = fs::canonicalize(path)?;
    let trial = Trial::new(move || Command::new(&path), &folder);
    let (mut numbers, mut jobs) = (Vec::new(), 0);
    for option in options.chunks(2) {
        match option {
            [name, list] if name == "--laws" => numbers = list.split(',').collect(),
            [name, number] if name == "--jobs" => jobs = number.parse()?,
            _ => return Err(USAGE.into()),
        }
    }
    let first_seed: u64 = first_seed.parse()?;
    let seeds = first_seed..first_seed + count.parse::<u64>()?;

    fs::create_dir_all(&folder)?;
    let counters = laws::check(&trial, seeds, &numbers, jobs);
    fs::remove_dir_all(&folder)?;
    let failures = counters.failures();
    for entry in counters.doubts().iter().chain(&failures) {
        println!("{entry}");
    }
    println!(
        "reached: {}\n{counters}",
        Vec::from_iter(counters.reached.clone()).join(" ")
    );
    Ok(ExitCode::from(u8::from(!failures.is_empty())))
}
