//! Measures how a trial's run time on one core grows with the number of lost records.
//!
//! `cargo bench -p tests --bench losses` prints a table, and fails if ten times the lost records cost more than twelve
//! times as much. Each trial runs at two rates, and each figure is the fastest of three runs.
#![expect(clippy::disallowed_types, reason = "a bench measures wall time")]

use std::time::{Duration, Instant};

use sim::trial::{Wanted, run};
use sim_events::checks::Check;
use sim_scenario::scenario::parse::parse;

/// The `trial` command uses this allocator too, so the figures apply to it.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const MAX_RATIO: f64 = 12.0;

/// The name, `acks` and faults of each case. The first case loses uncommitted records, and the second loses committed
/// records.
const LOSSES: [(&str, &str, &str); 2] = [
    (
        "isolated leader",
        "1",
        "{ at = '8s', for = '12s', partition = [['leader of orders/0']] }",
    ),
    (
        "replaced disks",
        "all",
        "{ at = '15s', wipe = 'broker 1 and broker 2 and broker 3' }",
    ),
];

fn main() {
    // `cargo test` runs benches too, to see that they start.
    if !std::env::args().any(|argument| argument == "--bench") {
        return;
    }
    println!(
        "{:<18}{:>10}{:>12}{:>10}{:>12}{:>8}",
        "", "lost", "trial", "lost", "trial", "ratio"
    );
    for (name, acks, faults) in LOSSES {
        let (few, short) = measure(2_000, acks, faults);
        let (many, long) = measure(20_000, acks, faults);
        assert!(few > 0 && many >= 9 * few, "{name}: {few} and {many} records were lost");
        // The losses grow only roughly tenfold, so scale the ratio to exactly tenfold.
        let ratio = long.div_duration_f64(short) * (10 * few) as f64 / many as f64;
        let (short, long) = (short.as_millis(), long.as_millis());
        println!("{name:<18}{few:>10}{short:>9} ms{many:>10}{long:>9} ms{ratio:>8.1}");
        assert!(ratio <= MAX_RATIO, "{name}: the cost grows faster than the loss");
    }
}

/// The number of lost records and the trial's wall time. Batches grow with `rate`.
fn measure(rate: u32, acks: &str, faults: &str) -> (u64, Duration) {
    let text = format!(
        "duration = '25s'
        cluster.dedicated_controllers = 1
        topics = [{{ name = 'orders' }}]
        producers = [{{ name = 'shop', topic = 'orders', rate = {rate}, record_size = 20, config = {{ acks = '{acks}', 'linger.ms' = 50 }} }}]
        workers = [{{ name = 'billing', topics = ['orders'], commit = 'auto' }}]
        faults = [{faults}]"
    );
    let scenario = parse("losses", "losses.toml", &text)
        .expect("it is a scenario")
        .scenario;
    let time = |_| {
        let start = Instant::now();
        let outcome = run(&scenario, 0, Wanted::default());
        (outcome.findings.found(Check::LostWrite), start.elapsed())
    };
    (0..3).map(time).min().expect("there are three runs")
}
