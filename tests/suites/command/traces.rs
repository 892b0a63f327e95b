//! Tests the trace that `trial replay` prints with `--until` and `--follow`, using the real simulator.

use crate::Test;
use crate::test_dir::{CommandOutput, TestDir};

pub const TESTS: &[(&str, Test)] = tests![
    a_replay_that_stops_early_gives_no_verdict,
    a_replay_that_ends_before_until_gives_its_verdict,
    internal_topics_can_be_followed,
    a_client_shows_its_requests_and_their_responses,
    names_cannot_break_trace_lines,
];

/// A planted defect is found when the leader is killed at 3 s; another fault is due at 14 s.
const FAULTY: &str = r#"
duration = "16s"
quirks = ["ack-before-isr"]
cluster = { brokers = 3, config = { "offsets.topic.num.partitions" = 2, "group.initial.rebalance.delay.ms" = 0 } }
topics = [{ name = "orders", partitions = 1, replication_factor = 3 }]
producers = [{ name = "app", topic = "orders", rate = 10, config = { acks = "all" } }]
workers = [{ name = "billing", topics = ["orders"] }]
faults = [{ at = "3s", for = "1s", kill = "leader of orders/0" }, { at = "14s", for = "1s", pause = "broker 2" }]
"#;

fn replay(dir: &TestDir, scenario: &str, flags: &[&str]) -> CommandOutput {
    dir.write("scenarios/a.toml", scenario);
    let mut command = dir.command("replay scenarios/a.toml --seed 1");
    CommandOutput::by(command.args(flags).env("TRIAL_STAND_IN", "real"))
}

/// The step, the time in seconds and the rest of a trace line.
fn event(line: &str) -> Option<(u64, f64, &str)> {
    let (step, rest) = line.trim_start().split_once(' ')?;
    let (time, rest) = rest.trim_start().split_once("s ")?;
    Some((step.parse().ok()?, time.parse().ok()?, rest))
}

fn events(output: &CommandOutput) -> Vec<(u64, f64, &str)> {
    output.out.lines().filter_map(event).collect()
}

fn a_replay_that_stops_early_gives_no_verdict(dir: &TestDir) {
    for follow in ["broker 2", "uid:5"] {
        let full = replay(dir, FAULTY, &["--follow", follow]).ended(1);
        full.prints_out("\nviolation: ");
        let all = events(&full);
        let (step, ..) = all[all.len() / 2];
        for (until, shown, is_before) in [
            ("10s".to_owned(), "10s".to_owned(), (u64::MAX, 10.0)),
            (step.to_string(), "step ".to_owned(), (step, f64::MAX)),
        ] {
            let cut = replay(dir, FAULTY, &["--follow", follow, "--until", &until, "--out", "kept"]).ended(0);
            let mut expected = all.clone();
            expected.retain(|(step, time, _)| *step <= is_before.0 && *time <= is_before.1);
            assert_eq!(events(&cut), expected, "{follow} until {until}");
            let rest: Vec<&str> = cut.out.lines().skip(1).filter(|line| event(line).is_none()).collect();
            assert_eq!(rest.len(), 1, "{rest:#?}");
            assert!(rest[0].starts_with(&format!("ended at {shown}")), "{rest:?}");
            assert!(rest[0].ends_with(" without a verdict or files"), "{rest:?}");
        }
    }
    assert_eq!(dir.files(), Vec::<String>::new());
    let unsent = replay(dir, FAULTY, &["--follow", "uid:100", "--until", "2s"]).ended(64);
    unsent.prints_err("up to 2s, no record ");
}

fn a_replay_that_ends_before_until_gives_its_verdict(dir: &TestDir) {
    let output = replay(dir, FAULTY, &["--follow", "uid:5", "--until", "1h"]).ended(1);
    output.prints_out("\nviolation: ");
    // Hitting the scenario's own event limit is not the stop that `--until` requested.
    let limited = format!("{FAULTY}limits = {{ events = 100 }}");
    let output = replay(dir, &limited, &["--until", "1h"]).ended(2);
    output.prints_out("more than 100 events");
}

fn internal_topics_can_be_followed(dir: &TestDir) {
    for (name, expected) in [
        ("__consumer_offsets", "finished loading groups from __consumer_offsets/"),
        ("__consumer_offsets/1", "became leader of __consumer_offsets/1 "),
        ("__cluster_metadata", "transitioned to Leader"),
        ("__cluster_metadata/0", " to __cluster_metadata/0 as follower"),
    ] {
        let output = replay(dir, FAULTY, &["--follow", name, "--until", "3s"]).ended(0);
        assert!(output.out.contains(expected), "{name}: {}", output.out);
        assert!(events(&output).iter().all(|(.., text)| text.contains(name)), "{name}");
    }
}

fn a_client_shows_its_requests_and_their_responses(dir: &TestDir) {
    for (client, apis) in [
        ("app/1", &["Metadata", "InitProducerId", "Produce"][..]),
        ("billing/1", &["FindCoordinator", "OffsetFetch", "Fetch"]),
    ] {
        let output = replay(dir, FAULTY, &["--follow", client, "--until", "10s"]).ended(0);
        let lines: Vec<&str> = events(&output).into_iter().map(|(.., text)| text).collect();
        for api in apis {
            let received = format!("client {client}: received {api} response ");
            let response = lines
                .iter()
                .position(|line| line.starts_with(&received))
                .expect(&received);
            let id = lines[response][received.len()..].split(' ').next().expect("an id");
            let sent = format!("client {client}: sent {api} request {id} to broker ");
            assert!(lines[..response].iter().any(|line| line.starts_with(&sent)), "{sent}");
        }
    }
}

fn names_cannot_break_trace_lines(dir: &TestDir) {
    let hostile = FAULTY.replace(
        "name = \"billing\"",
        r#"name = "billing", group = "a\n::error::\u001b[2Jb""#,
    );
    let output = replay(dir, &hostile, &["--follow", "billing", "--until", "3s", "--quiet"]).ended(0);
    assert!(output.out.contains("::error::"), "the group is in the trace");
    assert!(!output.out.contains('\u{1b}'));
    assert_eq!(events(&output).len(), output.out.lines().count());
}
