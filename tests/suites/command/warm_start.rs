//! Tests of `warm_start`: when the load begins, and what a run reports if it could not wait.

use reports::record::{self, RunRecord};

use crate::Test;
use crate::test_dir::TestDir;

pub const TESTS: &[(&str, Test)] = tests![
    a_warm_start_leaves_no_backlog_in_any_kind_of_group,
    a_warm_start_moves_no_fault_and_awaits_no_late_group,
    a_warm_start_that_cannot_wait_says_why,
];

/// Runs a trial, and returns its printed output and its record. `workers` holds extra keys for the workers' table.
fn run(dir: &TestDir, workers: &str, flags: &str) -> (String, RunRecord) {
    let scenario = format!(
        "duration = '40s'
warm_start = true
cluster.version = '4.4'
cluster.config = {{ 'offsets.topic.num.partitions' = 1, 'share.coordinator.state.topic.num.partitions' = 1 }}
topics = [{{ name = 'orders', partitions = 3 }}]
producers = [{{ name = 'shop', topic = 'orders', rate = 10, keys = {{ distribution = 'uniform', count = 100 }} }}]
faults = [{{ at = '38s', for = '10ms', pause = 'client shop/1' }}]
[[workers]]
name = 'billing'
count = 3
topics = ['orders']
{workers}"
    );
    dir.write("shop.toml", &scenario);
    let output = dir.real(format!("run shop.toml --seed 0 --verify-every 0 --out out {flags}").trim());
    let record = record::load(&dir.0.join("out/shop/0/record.json"));
    (output.out, record.expect(&output.err))
}

fn load_start(record: &RunRecord) -> f64 {
    let first = record.throughput.produced.iter().position(|rate| *rate > 0.0);
    first.expect("records were sent") as f64 * record.bucket_seconds
}

fn highest_lag(record: &RunRecord) -> u64 {
    record.lag_totals().into_values().flatten().max().expect("a group")
}

fn a_warm_start_leaves_no_backlog_in_any_kind_of_group(dir: &TestDir) {
    let (_, cold) = run(dir, "", "--set warm_start=false");
    assert!(highest_lag(&cold) > 20);
    for workers in [
        "",
        "stagger = '2s'",
        "consumer = { 'auto.offset.reset' = 'latest' }",
        "consumer = { 'group.protocol' = 'consumer' }",
        "share = {}",
    ] {
        let (out, record) = run(dir, workers, "");
        assert!(!out.contains("warning"), "{workers}: {out}");
        assert!(highest_lag(&record) < 10, "{workers}: {}", highest_lag(&record));
        assert_eq!(record.totals.consumed, record.totals.acked, "{workers}");
        let owners = &record.groups[0].owners;
        assert!(owners.iter().all(|band| band.from <= load_start(&record)), "{workers}");
    }
}

fn a_warm_start_moves_no_fault_and_awaits_no_late_group(dir: &TestDir) {
    let (_, record) = run(dir, "", "");
    assert_eq!((record.faults[0].from, record.healed_at), (38.0, Some(40.0)));
    let (out, late) = run(
        dir,
        "start = '10s'\nconsumer = { 'auto.offset.reset' = 'earliest' }",
        "",
    );
    assert!(!out.contains("warning"), "{out}");
    assert!(load_start(&late) < 4.0 && highest_lag(&late) > 50);
}

fn a_warm_start_that_cannot_wait_says_why(dir: &TestDir) {
    let never_forms = "--set cluster.config.group.max.size=2";
    for (flags, cause, start) in [
        ("--set faults.0.at=4s", "a fault began", 4.0),
        ("--set producers.shop.stop=8s", "half of a producer's time", 4.0),
        (never_forms, "half of a producer's time", 20.0),
    ] {
        let (out, record) = run(dir, "", &format!("--verbose {flags}"));
        let warning = format!("`warm_start` stopped waiting for group billing because {cause}");
        assert!(out.contains(&warning), "{flags}: {out}");
        assert!((start..start + 1.0).contains(&load_start(&record)), "{flags}");
    }
}
