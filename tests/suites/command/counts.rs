//! The counts of records in each output, in baselines and in grids.

use serde_json::Value;
use tests::text::AssertText as _;

use crate::Test;
use crate::test_dir::TestDir;

pub const TESTS: &[(&str, Test)] = tests![
    every_output_shows_the_same_loss,
    a_loss_that_appears_or_grows_fails_the_baseline,
    a_rare_loss_in_other_seeds_of_the_same_scenario_is_noise,
    fewer_retries_are_not_worse_than_the_baseline,
    a_higher_abort_rate_is_worse_than_the_baseline,
    a_grid_without_bounds_keeps_none_and_marks_an_overloaded_group,
    a_long_trial_has_a_close_up_of_its_fault,
];

const CUT_OFF: &str = r#"duration = "30s"
topics = [{ name = "audit", replication_factor = 3 }, { name = "orders", config = { "min.insync.replicas" = 2 } }]
producers = [{ name = "shop", topic = "orders", rate = 5 }, { name = "log", topic = "audit", rate = 1 }]
consumers = [{ name = "billing", topic = "orders" }]
faults = [{ at = "5s", for = "15s", partition = [["leader of orders/0"]] }]
"#;
const ACKS_1: &str = "--set producers.shop.config.acks=1";

const WORKER: &str = r#"duration = "40s"
cluster = { brokers = 1, config = { "offsets.topic.num.partitions" = 1, "offsets.topic.replication.factor" = 1 } }
topics = [{ name = "orders" }, { name = "retry" }, { name = "dlq" }]
producers = [{ name = "shop", topic = "orders", rate = 10 }]
[[workers]]
name = "billing"
topics = ["orders"]
"#;

fn lost(result: &Value) -> u64 {
    result["record_counts"]["topics"]["orders"]["lost"].as_u64().unwrap()
}

fn every_output_shows_the_same_loss(dir: &TestDir) {
    dir.write("a.toml", CUT_OFF);
    dir.draw_plots();
    let output = dir
        .real(&format!("run a.toml --seed 0 {ACKS_1} --out out --json"))
        .ended(0);
    let trial = &output.json()[0];
    let acknowledged = &trial["record_counts"]["topics"]["orders"]["acknowledged"];
    assert!(lost(trial) > 0);
    let sentence = format!("lost: {} of {acknowledged} records in orders", lost(trial));
    output.prints(&format!("{sentence} (acks=1)"));
    assert!(!output.err.contains("false-ack-offset"), "one loss is one line");
    assert!(
        output.err.find("\n    orders ").unwrap() < output.err.find("\n    audit ").unwrap(),
        "worst first"
    );
    for file in ["summary.md", "index.html", "a/0/report.html"] {
        assert!(dir.text(&format!("out/{file}")).contains(&sentence), "{file}");
    }
    assert_eq!(dir.first_row("out")["record_counts"], trial["record_counts"]);
    assert_eq!(lost(&dir.json("out/a/0/record.json")), lost(trial));
    dir.real(&format!("run a.toml --seed 0 {ACKS_1} --verbose --no-keep"))
        .prints("false-ack-offset");
    let grid = dir.real("run a.toml --seed 0 --vary producers.shop.config.acks=all,1 --no-plots");
    grid.prints("outcome lost")
        .prints(&format!("1 {0} lost {0} ", lost(trial)));
}

fn a_loss_that_appears_or_grows_fails_the_baseline(dir: &TestDir) {
    dir.write("a.toml", CUT_OFF);
    dir.real("run a.toml --seeds 0..1 --out safe").ended(0);
    let lossy = dir
        .real(&format!(
            "run a.toml --seeds 1..7 {ACKS_1} --baseline safe --out lossy --json"
        ))
        .ended(1);
    let total: u64 = lossy.json().iter().map(lost).sum();
    dir.text("lossy/baseline.md")
        .assert_contains(&format!("| **lost in orders** | **0** | **{total}** |"));
    dir.text("lossy/index.html")
        .assert_contains("<strong>lost in orders</strong>");

    let again = format!("run a.toml --seeds 7..13 {ACKS_1} --baseline lossy");
    dir.real(&again).ended(0).prints("lost in orders");
    let longer = format!("{again} --set faults.0.for=24s");
    dir.real(&longer).ended(0).prints("harder test");
    let longer = format!("{longer} --set producers.shop.config.linger.ms=6 --tolerance 1000% --annotations");
    dir.real(&longer).ended(1).prints("::error title=a::lost in orders is");

    // Imitate a summary from release 0.9.0, which has no record counts.
    for (folder, exit, text) in [("safe", 1, "lost in orders 0"), ("lossy", 2, "before 0.10.0")] {
        let summary = dir.text(&format!("{folder}/summary.json"));
        dir.write("old/summary.json", &summary.replace("record_counts", "absent"));
        dir.real("report lossy --baseline old")
            .ended(exit)
            .prints(text)
            .prints("throughput (all writes)");
    }
}

fn a_rare_loss_in_other_seeds_of_the_same_scenario_is_noise(dir: &TestDir) {
    dir.write("a.toml", WORKER);
    dir.real("run a.toml --seeds 0..5 --out main").ended(0);
    for (seeds, exit) in [("5..10", 0), ("4..9", 1)] {
        dir.real(&format!("run a.toml --seeds {seeds} --out new")).ended(0);
        let mut summary = dir.json("new/summary.json");
        let row = &mut summary["scenarios"][0]["row"];
        row["record_counts"]["topics"]["orders"]["lost"] = 1.into();
        row["figures"][0]["anomalies"]["lost"]["orders"] = 1.into();
        dir.forge("new/summary.json", &summary.to_string());
        dir.real("report new --baseline main")
            .ended(exit)
            .prints("lost in orders 0 1");
    }
}

fn fewer_retries_are_not_worse_than_the_baseline(dir: &TestDir) {
    let retries = "program = 'retry-topic'\nretry_topic = 'retry'\ndead_letter_topic = 'dlq'\nfailure = 0.3";
    dir.write("a.toml", &format!("{WORKER}{retries}"));
    dir.real("run a.toml --seeds 0..5 --out main").ended(0);
    dir.real("run a.toml --seeds 0..5 --baseline main --set workers.billing.failure=0.01")
        .ended(0)
        .prints("a throughput");
}

fn a_higher_abort_rate_is_worse_than_the_baseline(dir: &TestDir) {
    let aborting = "rate = 10, config.transactional.id = 'shop', transactions = { duration = '1s', abort_rate = 0.1 }";
    let scenario = WORKER
        .replace("rate = 10", aborting)
        .replace("brokers = 1", "brokers = 3");
    dir.write("a.toml", &scenario);
    dir.real("run a.toml --seeds 0..5 --out main").ended(0);
    let output = dir.real("run a.toml --seeds 0..5 --baseline main --set producers.shop.transactions.abort_rate=0.4");
    let is_worse = |line: &str| line.contains("aborted in orders") && line.ends_with(" worse");
    assert!(output.out.lines().any(is_worse), "{}", output.out);
    output.ended(1);
}

fn a_grid_without_bounds_keeps_none_and_marks_an_overloaded_group(dir: &TestDir) {
    dir.write("a.toml", WORKER);
    let grid = "run a.toml --seeds 0..2 --vary workers.billing.processing=20ms,150ms --out out";
    let output = dir.real(grid).ended(0);
    output.prints("2 settings, with no bounds to keep");
    let markdown = dir.text("out/summary.md");
    markdown.assert_lacks("kept");
    markdown.assert_contains("| 20ms | nothing lost |");
    markdown.assert_contains("| 150ms | nothing lost; billing cannot keep up |");
    dir.write("a.toml", &format!("forbid = ['duplicate']\n{WORKER}"));
    dir.real(grid).ended(0).prints("2 of 2 settings kept all bounds");
}

fn a_long_trial_has_a_close_up_of_its_fault(dir: &TestDir) {
    let scenario = r#"
        duration = "15m"
        topics = [{ name = "orders" }]
        producers = [{ name = "shop", topic = "orders", rate = 1 }]
        consumers = [{ name = "billing", topic = "orders" }]
        faults = [{ at = "10m", for = "30s", pause = "client billing/1" }]
    "#;
    dir.write("long.toml", scenario);
    let output = dir.real("run long.toml --seed 0 --keep --out out").ended(0);
    output.prints("nothing lost; recovered in 30");
    let record = dir.json("out/long/0/record.json");
    let close_up = &record["close_ups"][0];
    let number = |value: &Value| value.as_f64().expect("a number");
    let (from, width) = (number(&close_up["from"]), number(&close_up["bucket_seconds"]));
    assert!(width <= 1.0 && number(&record["bucket_seconds"]) >= 4.0, "{close_up}");
    let paused = ((601.0 - from) / width) as usize..((629.0 - from) / width) as usize;
    let records = |series: &str| {
        paused
            .clone()
            .map(|bucket| number(&close_up[series][bucket]) * width)
            .sum::<f64>()
    };
    assert!(
        records("useful_throughput") == 0.0 && records("produced") > 10.0,
        "{close_up}"
    );
    assert!(
        number(&close_up["lag"][paused.end]) >= records("produced"),
        "{close_up}"
    );
}
