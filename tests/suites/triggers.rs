//! Tests the timing of faults: a fault with a `when` condition starts once the condition holds, and a fault with
//! `every` repeats.

use std::collections::BTreeSet;

use sim::trial::{Verdict, Wanted, run};
use sim_scenario::scenario::Scenario;
use sim_scenario::scenario::parse::parse;

/// A leader is killed at 10 s, and another is elected when its 3 s session expires. One of the group's two workers,
/// which share 6 partitions, is killed at 20 s.
const SCENARIO: &str = r#"
duration = "30s"

[cluster]
brokers = 3
dedicated_controllers = 3
config = { "broker.session.timeout.ms" = 3000, "broker.heartbeat.interval.ms" = 500, "offsets.topic.num.partitions" = 4 }

[[topics]]
name = "orders"
partitions = 6
replication_factor = 3
config = { "min.insync.replicas" = 2, "segment.bytes" = 20000 }

[[producers]]
name = "checkout"
topic = "orders"
rate = 100
record_size = 100

[[workers]]
name = "billing"
count = 2
topics = ["orders"]
consumer = { "session.timeout.ms" = 6000, "heartbeat.interval.ms" = 2000 }

[[faults]]
at = "10s"
for = "5s"
kill = "leader of orders/0"

[[faults]]
at = "20s"
kill = "client billing/1"
"#;

/// Adds a slow-disk fault with the timing keys in `fault`, and returns the seconds at which it started.
fn start_times(fault: &str) -> Vec<f64> {
    let text = format!(
        "{SCENARIO}\n[[faults]]\n{fault}\nfor = \"100ms\"\nslow_disk = {{ target = \"broker 1\", factor = 2 }}\n"
    );
    let scenario: Scenario = parse("triggers", "triggers.toml", &text)
        .unwrap_or_else(|error| panic!("{error}"))
        .scenario;
    let options = Wanted {
        record: true,
        ..Wanted::default()
    };
    let outcome = run(&scenario, 1, options);
    assert_eq!(outcome.verdict, Verdict::Pass, "{fault}");
    let record = outcome.record.expect("it was wanted");
    let disks = record.faults.iter().filter(|band| band.name.starts_with("slow disk"));
    disks.map(|band| band.from).collect()
}

#[test]
#[ignore = "long"]
fn a_fault_begins_when_what_it_waits_for_has_happened() {
    // (the condition, and the earliest and latest second at which it comes true)
    for (when, from, to) in [
        ("elections(orders/0) >= 1", 11.0, 14.0),
        ("isr_changes(orders/0) >= 1", 11.0, 16.0),
        ("rebalances(billing) >= 1", 24.0, 28.0),
        ("high_watermark(orders/0) >= 200", 12.0, 18.0),
        ("segments(orders/0) >= 1", 8.0, 25.0),
        ("lag(billing) >= 100", 10.0, 28.0),
        ("requests(BrokerRegistration) >= 1", 14.9, 18.0),
        ("requests(Produce) >= 50", 8.2, 10.0),
    ] {
        let begun = start_times(&format!("at = \"8s\"\nwhen = \"{when}\""));
        assert!(matches!(begun[..], [at] if from < at && at < to), "{when}: {begun:?}");
        let later = start_times(&format!("at = \"8s\"\nwhen = \"{when}\"\ndelay = \"500ms\""));
        assert!((later[0] - begun[0] - 0.5).abs() < 1e-6, "{when}: {begun:?}, {later:?}");
    }
}

#[test]
fn what_never_happens_brings_no_fault() {
    // No quorum votes happen after the cluster has started.
    for when in ["elections(orders/0) >= 50", "votes() >= 1"] {
        let begun = start_times(&format!("at = \"8s\"\nwhen = \"{when}\""));
        assert!(begun.is_empty(), "{when}: {begun:?}");
    }
}

#[test]
fn a_fault_comes_again() {
    assert_eq!(start_times("at = \"8s\"\nevery = \"6s\""), [8.0, 14.0, 20.0, 26.0]);
    assert_eq!(start_times("at = \"8s\"\nevery = \"6s\"\ntimes = 2"), [8.0, 14.0]);
    assert_eq!(start_times("every = \"9s\""), [9.0, 18.0, 27.0]);
    let begun = start_times("when = \"high_watermark(orders/0) >= 100\"\ntimes = 3");
    assert!(
        matches!(begun[..], [one, two, three] if one + 1.0 < two && two + 1.0 < three),
        "{begun:?}"
    );
}

#[test]
fn a_standby_controller_runs_and_is_not_the_active_one() {
    let votes = |times: u32| {
        let kill = format!("at = \"2s\"\nevery = \"100ms\"\ntimes = {times}\nfor = \"6s\"");
        let vote = "at = \"2s\"\nwhen = \"votes() >= 1\"";
        start_times(&format!("{kill}\nkill = \"a standby controller\"\n[[faults]]\n{vote}"))
    };
    assert!(votes(1).is_empty(), "the active one keeps its majority");
    assert!(matches!(votes(2)[..], [at] if at >= 8.0), "without both it resigns");
}

#[test]
fn random_brokers_of_one_fault_are_different_ones() {
    let text = r#"
        duration = "5s"
        topics = [{ name = "orders" }]
        faults = [
            { at = "3s", for = "1ms", stuck_disk = ["random", "random"] },
            { at = "4s", for = "1ms", one_way = { from = "any broker", to = "another broker" } },
        ]"#;
    let scenario = parse("random", "random.toml", text).expect("it is a scenario").scenario;
    let options = Wanted {
        record: true,
        ..Wanted::default()
    };
    let mut pairs = BTreeSet::new();
    for seed in 0..20 {
        let faults = run(&scenario, seed, options).record.expect("it was wanted").faults;
        assert_eq!(faults.len(), 2);
        for fault in faults {
            let brokers: BTreeSet<char> = fault.name.chars().filter(char::is_ascii_digit).collect();
            assert_eq!(brokers.len(), 2, "{}", fault.name);
            pairs.insert(brokers);
        }
    }
    assert_eq!(pairs.len(), 3, "every two of three brokers");
}
