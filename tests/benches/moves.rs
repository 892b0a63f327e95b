//! What a reassignment costs as the number of partitions grows, on one core.
//!
//! `cargo bench -p tests --bench moves` prints a table. In each trial three brokers become six, and a topic is spread
//! over them. The cost of the move is the difference to the same trial without it; each is the fastest of three runs.
#![expect(clippy::disallowed_types, reason = "a bench measures wall time")]

use std::time::{Duration, Instant};

use sim::scenario::parse::parse;
use sim::trial::{Wanted, run};

/// The allocator of the `trial` command, so that the figures are its own.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() {
    // `cargo test` runs benches too, to see that they start.
    if !std::env::args().any(|argument| argument == "--bench") {
        return;
    }
    println!("{:>10}{:>12}{:>12}{:>8}", "partitions", "trial", "the move", "ratio");
    let mut previous = None;
    for partitions in [60, 600, 6_000] {
        let trial = measure(partitions, "{ at = '6s', reassign = { topic = 'orders' } }");
        let cost = trial.saturating_sub(measure(partitions, ""));
        let ratio = cost.div_duration_f64(previous.replace(cost).unwrap_or(cost));
        println!(
            "{partitions:>10}{:>9} ms{:>9} ms{ratio:>8.1}",
            trial.as_millis(),
            cost.as_millis()
        );
    }
}

/// Each partition gets about five records before the move.
fn measure(partitions: u32, fault: &str) -> Duration {
    let text = format!(
        "duration = '12s'
        cluster = {{ brokers = 3, spare_brokers = 3 }}
        topics = [{{ name = 'orders', partitions = {partitions} }}]
        producers = [{{ name = 'load', topic = 'orders', rate = {partitions}, stop = '5s', keys = {{ distribution = 'uniform', count = 1000000 }} }}]
        faults = [{{ at = '5s', add_brokers = 3 }}, {fault}]"
    );
    let scenario = parse("moves", "moves.toml", &text).expect("it is a scenario").scenario;
    let time = |_| {
        let start = Instant::now();
        let outcome = run(&scenario, 0, Wanted::default());
        assert!(outcome.fired.iter().all(|fired| *fired), "{:?}", outcome.verdict);
        start.elapsed()
    };
    (0..3).map(time).min().expect("there are three runs")
}
