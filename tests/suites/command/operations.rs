//! Tests of reassignments and of joining brokers, as specified in a scenario file.

use tests::text::AssertText as _;

use crate::Test;
use crate::test_dir::{TestDir, unwrapped};

pub const TESTS: &[(&str, Test)] = tests![
    operations_follow_a_plan_of_kafkas_tool,
    operations_use_the_ids_and_replicas_of_the_file,
    operations_that_are_impossible_are_refused_with_their_place,
    operations_report_a_shutdown_that_waits_for_a_controller,
];

fn write_scenario(dir: &TestDir, fault: &str) {
    let text = format!(
        "duration = '8s'
cluster = {{ brokers = 3, spare_brokers = 1 }}
topics = [{{ name = 'orders', partitions = 2 }}]
producers = [{{ name = 'shop', topic = 'orders', rate = 10 }}]
consumers = [{{ name = 'billing', topic = 'orders' }}]
faults = [
    {{ at = '3s', add_brokers = 1 }},
    {{ at = '4s', {fault} }},
]"
    );
    dir.write("move.toml", &text);
}

fn plan(partition: u32, replicas: &str) -> String {
    let entry =
        format!(r#"{{"topic":"orders","partition":{partition},"replicas":{replicas},"log_dirs":["any","any"]}}"#);
    format!("\u{feff}{{\"version\":1,\r\n\"partitions\":[{entry}]}}\r\n")
}

fn operations_use_the_ids_and_replicas_of_the_file(dir: &TestDir) {
    let scenario = "duration = '8s'
assumed = ['producers use acks=all']
cluster = { node_ids = [1001, 0, 101], dedicated_controllers = 1 }
topics = [{ name = 'orders', replicas = [[0, 1001]] }]
internal_topics = [{ name = '__consumer_offsets', replicas = [[101, 0, 1001]] }]
producers = [{ name = 'shop', topic = 'orders', rate = 10 }]
faults = [{ at = '4s', for = '2s', stop = 'broker 0' }]";
    dir.write("ids.toml", scenario);
    for (partition, leader) in [("orders/0", 1001), ("__consumer_offsets/7", 101)] {
        let output = dir
            .real(&format!("replay ids.toml --seed 0 --follow {partition}"))
            .ended(0);
        let text = output.out + &output.err;
        text.assert_contains(&format!("broker {leader}: became leader of {partition}"));
        text.assert_contains("assumed: producers use acks=all");
    }
}

fn operations_follow_a_plan_of_kafkas_tool(dir: &TestDir) {
    write_scenario(dir, "reassign = { file = 'plan.json' }");
    dir.write("plan.json", &plan(1, "[4,2]"));
    let output = dir
        .real("replay move.toml --seed 0 --follow orders/1 --out out")
        .ended(0);
    for expected in [
        "broker 4: became leader of orders/1",
        "broker 1: deleted its replica of orders/1",
        "broker 3: deleted its replica of orders/1",
    ] {
        assert!(format!("{}{}", output.out, output.err).contains(expected), "{expected}");
    }
    let kept = dir.files().into_iter().find(|file| file.ends_with("/scenario.toml"));
    dir.text(&kept.expect("the trial is kept"))
        .assert_contains("replicas = [4, 2]");
}

fn operations_that_are_impossible_are_refused_with_their_place(dir: &TestDir) {
    let from_file = "reassign = { file = 'plan.json' }";
    for (fault, file, expected) in [
        ("reassign = { drain = 5 }", String::new(), "there is no broker 5"),
        (
            "reassign = { topic = 'order' }",
            String::new(),
            "did you mean `orders`?",
        ),
        (
            "reassign = { topic = 'orders', brokers = [1, 4] }",
            String::new(),
            "needs 3 brokers",
        ),
        (
            "reassign = { topic = 'orders', replication_factor = 5 }",
            String::new(),
            "needs 5 brokers",
        ),
        (
            "reassign = { drain = 1, file = 'plan.json' }",
            String::new(),
            "exclude each other",
        ),
        (
            "reassign = { throttle = '1MB/s' }",
            String::new(),
            "does not say what moves",
        ),
        ("add_brokers = 2", String::new(), "set `spare_brokers = 2`"),
        ("remove_broker = 1", String::new(), "is a voter of the metadata quorum"),
        (from_file, plan(0, "[1,9]"), "there is no broker 9"),
        (from_file, plan(0, "[1,1]"), "listed twice"),
        (from_file, plan(0, "[10,20]"), "`broker_ids`"),
        (from_file, plan(2, "[1,2]"), "has no partition 2"),
        (
            from_file,
            format!("Proposed partition reassignment\n{}", plan(0, "[1]")),
            "line 1 column 1",
        ),
    ] {
        write_scenario(dir, fault);
        dir.write("plan.json", &file);
        let error = unwrapped(&dir.trial("run move.toml").ended(64).err);
        error.assert_contains(expected);
        error.assert_contains("move.toml:8:");
    }
}

fn operations_report_a_shutdown_that_waits_for_a_controller(dir: &TestDir) {
    let run = |faults: &str| {
        let scenario = format!(
            "duration = '320s'
cluster = {{ brokers = 1, dedicated_controllers = 1 }}
topics = [{{ name = 'orders', replication_factor = 1 }}]
faults = [{{ at = '10s', stop = 'broker 1' }}, {faults}]"
        );
        dir.write("stop.toml", &scenario);
        dir.real("run stop.toml --seed 0 --no-keep --no-strict").ended(0).out
    };
    let no_controller = "{ at = '8s', stop = 'controller 1' }";
    let out = run(no_controller);
    out.assert_contains("the controlled shutdown of broker 1 took 300 s");
    let out = run(&format!("{no_controller}, {{ at = '40s', kill = 'broker 1' }}"));
    out.assert_contains("shutdown of broker 1 was unfinished after 30 s");
    let out = run("");
    out.assert_lacks("shutdown");
}
