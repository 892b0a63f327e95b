//! The `main` of the build with mutants: `runner MUTANT TRIAL...`, where a trial is `FILE:SEED`, or a file for its own seeds.
//!
//! Prints a line for each trial, with tabs between its name, its digest, its events, the mutants that it reached, and what was
//! not as expected. Under a mutant (`-` is none) it ends at the first such trial.

pub mod switch;

use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use sim::scenario::{Expectation, Scenario, files};
use sim::sweep::{Came, judge};
use sim::trial::{Wanted, run};
use sim::verdict::readable;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// A trial that takes longer hangs.
const WALL_LIMIT: Duration = Duration::from_secs(10);

fn main() {
    let mut arguments = std::env::args().skip(1);
    let mutant = arguments.next().and_then(|number| number.parse().ok());
    let (alive, watchdog) = mpsc::channel();
    std::thread::Builder::new()
        .spawn(move || {
            loop {
                match watchdog.recv_timeout(WALL_LIMIT) {
                    Ok(()) => {}
                    Err(RecvTimeoutError::Timeout) => std::process::exit(1),
                    Err(RecvTimeoutError::Disconnected) => return,
                }
            }
        })
        .expect("the system has threads");
    mutant.into_iter().for_each(switch::turn_on);
    let mut scenarios = std::collections::BTreeMap::new();
    for trial in arguments {
        let (file, seed) = trial.split_once(':').unwrap_or((&trial, ""));
        let load = || files::load_one(Path::new(file)).expect("it is shipped").scenario;
        let scenario = scenarios.entry(file.to_owned()).or_insert_with(load);
        for seed in seed.parse().map_or(scenario.seeds.clone(), |seed| seed..seed + 1) {
            alive.send(()).expect("the watchdog runs");
            let ran = sim::panics::catch(|| run(scenario, seed, Wanted::default()));
            let ruled = judge(seed, &ran, Duration::ZERO);
            let failure = match ruled.came {
                Came::AsExpected if mutant.is_some() && misses_expected(scenario, &ruled.found) => {
                    "a scenario that no longer shows what it expects".to_owned()
                }
                Came::AsExpected => String::new(),
                Came::Broke => "a panic".to_owned(),
                Came::Violated | Came::Inconclusive => readable(&ruled.signature.unwrap_or_default()),
            };
            let reached: Vec<String> = switch::take_reached().iter().map(usize::to_string).collect();
            let (digest, events, reached) = (ruled.digest, ruled.events, reached.join(" "));
            println!("{file}:{seed}\t{digest}\t{events}\t{reached}\t{failure}");
            if mutant.is_some() && !failure.is_empty() {
                return;
            }
        }
    }
}

/// Whether something that a scenario expects is neither among these nor in a trial of its own seeds, as `trial run` would say.
fn misses_expected(scenario: &Scenario, found: &[&str]) -> bool {
    let Expectation::Finds(names) = &scenario.expect else {
        return false;
    };
    let shows = |seed, name: &str| run(scenario, seed, Wanted::default()).judgement.found.contains(&name);
    names
        .iter()
        .any(|name| !found.contains(&name.as_str()) && !scenario.seeds.clone().any(|seed| shows(seed, name)))
}
