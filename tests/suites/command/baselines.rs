//! `--baseline`, and the plots over seeds.

use serde_json::{Value, json};
use tests::text::AssertText as _;

use crate::Test;
use crate::test_dir::{CommandOutput, TestDir};

pub const TESTS: &[(&str, Test)] = tests![
    a_longer_session_timeout_is_worse_than_the_baseline,
    latencies_and_measures_are_compared_with_the_baseline,
    a_large_loss_in_one_of_three_seeds_is_worse,
    seeds_and_comments_are_no_edit_of_a_scenario,
    a_known_outage_hides_none_in_another_topic,
    new_dead_letters_are_worse,
    a_renamed_topic_keeps_its_known_loss,
    a_baseline_of_0_10_fails_nothing_that_it_lacks,
    what_a_baseline_cannot_judge_is_stated,
    a_faster_worker_meets_a_baseline_that_did_not_recover,
    #[ignore = "long"]
    a_further_test_meets_the_baseline_and_hides_no_regression,
    a_weaker_test_is_not_checked_until_it_is_accepted,
    a_slow_producer_hides_no_other,
    a_comparison_that_judged_nothing_is_inconclusive,
    a_damaged_baseline_is_refused_before_any_trial,
    bands_of_merged_shards_equal_those_of_one_run,
];

/// Writes a scenario in which a worker dies, and its partitions wait until its session has timed out.
fn dead_worker(dir: &TestDir, name: &str, session_timeout_ms: u32) {
    let text = format!(
        r#"duration = "40s"
compare = "timeouts"
allow = ["reprocessed"]
cluster = {{ brokers = 1, config = {{ "offsets.topic.num.partitions" = 1, "offsets.topic.replication.factor" = 1 }} }}
topics = [{{ name = "orders", partitions = 2 }}]
producers = [{{ name = "shop", topic = "orders", rate = 10, keys = {{ distribution = "uniform", count = 100 }} }}]
faults = [{{ at = "14s", kill = "client billing/2" }}]
[[workers]]
name = "billing"
count = 2
topics = ["orders"]
consumer = {{ "session.timeout.ms" = {session_timeout_ms}, "heartbeat.interval.ms" = 1000 }}
"#
    );
    dir.write(&format!("scenarios/{name}.toml"), &text);
}

fn edit_summary(dir: &TestDir, folder: &str, edit: impl FnOnce(&mut Value)) {
    let path = format!("{folder}/summary.json");
    let mut summary = serde_json::from_str(&dir.text(&path)).unwrap();
    edit(&mut summary);
    dir.forge(&path, &summary.to_string());
}

/// The figures of each seed of the first scenario.
fn figures(summary: &mut Value) -> &mut Vec<Value> {
    summary["scenarios"][0]["row"]["figures"].as_array_mut().unwrap()
}

fn a_longer_session_timeout_is_worse_than_the_baseline(dir: &TestDir) {
    dir.draw_plots();
    dead_worker(dir, "a", 6_000);
    dir.real("run scenarios --seeds 0..6 --out main").ended(0);
    let unchanged = dir.real("run scenarios --seeds 6..12 --baseline main --out same --no-plots");
    unchanged.ended(0).prints("0 of 8 figures worse");

    dead_worker(dir, "a", 12_000);
    let worse = dir
        .real("run scenarios --seeds 6..12 --baseline main --out new --markdown page.md --annotations --junit j.xml");
    worse.ended(1).prints("::error title=a::recovery is");
    let markdown = dir.text("new/baseline.md");
    markdown.assert_contains("| **a** | **recovery** |");
    markdown.assert_contains("| a | throughput |");
    assert!(dir.text("page.md").starts_with(&markdown));
    dir.text("new/a/baseline.svg").assert_contains("baseline: 6 seeds");
    dir.text("new/index.html").assert_contains("Against the baseline");
    let headline = "1 of 1 scenario worse than the baseline";
    for (file, verdict) in [
        ("j.xml", "<failure"),
        ("new/summary.json", "\"worse\""),
        ("new/summary.md", headline),
        ("new/index.html", headline),
    ] {
        let text = dir.text(file);
        assert!(text.contains(verdict) && text.contains("recovery is"), "{file}");
    }

    dir.real("report new --baseline main").ended(1);
    dir.real("report new --baseline main --tolerance 300%")
        .ended(0)
        .prints("within tolerance");
    dir.text("new/summary.md").assert_lacks(headline);
    dir.real("report same --baseline new").ended(0).prints("better");

    // Keep the same recovery times, but mark them as lower bounds.
    edit_summary(dir, "same", |summary| {
        for trial in figures(summary) {
            trial["recoveries"][0]["recovered"] = json!(false);
        }
    });
    dir.real("report same --baseline main")
        .ended(1)
        .prints("not recovered 0 % 100 %");
}

const PAUSE: &str = r#"duration = "30s"
warm_start = true
forbid = ["lost"]
expect = ["processed"]
cluster = { brokers = 2, config = { "offsets.topic.num.partitions" = 1, "offsets.topic.replication.factor" = 1 } }
topics = [{ name = "orders", replication_factor = 2 }]
producers = [{ name = "shop", topic = "orders", rate = 10 }]
workers = [{ name = "billing", topics = ["orders"], processing = "10ms" }]
measures = [{ that = "lag(billing)", below = 900 }]
faults = [{ at = "12s", for = "4s", pause = "client billing/1" }]
"#;

/// Compares `PAUSE`, after some replacements, with the baseline in `main`.
fn compare_edited(dir: &TestDir, edits: &[(&str, &str)]) -> CommandOutput {
    let edit = |text: String, (old, new): &(&str, &str)| {
        assert!(text.contains(old), "{old}");
        text.replace(old, new)
    };
    dir.write("suite/a.toml", &edits.iter().fold(PAUSE.to_owned(), edit));
    dir.real("run suite --baseline main --out new")
}

fn a_faster_worker_meets_a_baseline_that_did_not_recover(dir: &TestDir) {
    let endless = (r#"for = "4s", "#, "");
    let unbounded = (", below = 900", "");
    dir.write("suite/a.toml", &PAUSE.replace(endless.0, "").replace(unbounded.0, ""));
    dir.real("run suite --out main").ended(0).prints("at least");
    compare_edited(dir, &[endless, unbounded, ("10ms", "5ms")]).ended(0);
    compare_edited(dir, &[endless, unbounded, ("10ms", "95ms")]).ended(1);
}

fn a_further_test_meets_the_baseline_and_hides_no_regression(dir: &TestDir) {
    dir.write("suite/a.toml", PAUSE);
    dir.real("run suite --out main").ended(0);
    let slower = ("rate = 10", "rate = 10, config = { 'linger.ms' = 500 }");
    let group = r#"workers = [{ name = "archive", topics = ["orders"], processing = "60ms" }, "#;
    let fault = r#"faults = [{ at = "18s", for = "6s", pause = "client shop/1" }, "#;
    for edit in [
        ("workers = [", group),
        ("faults = [", fault),
        (r#"for = "4s""#, r#"for = "9s""#),
        ("below = 900", "below = 800"),
    ] {
        let output = compare_edited(dir, &[edit]).ended(0);
        output.out.assert_lacks("\nnote:");
        compare_edited(dir, &[edit, slower]).ended(1);
    }
    dir.write("suite/b.toml", PAUSE);
    compare_edited(dir, &[]).ended(0).prints("b: added");
    compare_edited(dir, &[slower]).ended(1);
}

fn a_weaker_test_is_not_checked_until_it_is_accepted(dir: &TestDir) {
    dir.write("suite/a.toml", PAUSE);
    dir.real("run suite --out main").ended(0);
    let shorter = (r#"for = "4s""#, r#"for = "2s""#);
    for (edit, named) in [
        (shorter, "went from 4 s to 2 s"),
        ((r#"["processed"]"#, "'pass'"), "only the baseline has expect processed"),
        (("rate = 10", "rate = 9.9"), "the load on orders"),
    ] {
        compare_edited(dir, &[edit]).ended(2).prints(named);
    }
    let accepted = (
        "forbid",
        "allow = [{ requirement = 'baseline', reason = 'pauses are shorter now' }]\nforbid",
    );
    compare_edited(dir, &[shorter, accepted]).ended(0).prints("1 accepted");
    // The `allow` entry was written for the earlier change, and does not cover a later one.
    dir.real("run suite --out main").ended(0);
    compare_edited(dir, &[(r#"for = "4s""#, r#"for = "1s""#), accepted]).ended(2);
}

fn a_slow_producer_hides_no_other(dir: &TestDir) {
    let batch = "producers = [{ name = 'batch', topic = 'orders', rate = 40, config = { 'linger.ms' = 500 } }, ";
    dir.write("suite/a.toml", &PAUSE.replace("producers = [", batch));
    dir.real("run suite --out main").ended(0);
    dir.real("run suite --baseline main --set producers.shop.config.linger.ms=100 --annotations")
        .ended(1)
        .prints("::error title=a::publish p50 of shop is");
}

fn latencies_and_measures_are_compared_with_the_baseline(dir: &TestDir) {
    let scenario = r#"
        duration = "10s"
        topics = [{ name = "orders" }]
        producers = [{ name = "shop", topic = "orders", rate = 20 }]
        measures = [
          { that = "publish_latency(orders).p50" },
          { that = "acked(shop)" },
          { that = "sent(shop).mean", above = 1, below = 1000 },
        ]"#;
    dir.write("a.toml", scenario);
    dir.real("run a.toml --seeds 0..5 --out main").ended(0);
    let settings = "--set producers.shop.rate=60 --set producers.shop.config.linger.ms=2000";
    dir.real(&format!("run a.toml --seeds 0..5 {settings} --baseline main --out new"))
        .ended(1);
    let table = dir.text("new/baseline.md");
    for (figure, verdict) in [("publish p99", "worse"), ("p50 of", "worse"), ("acked", "better")] {
        assert!(
            table
                .lines()
                .any(|line| line.contains(figure) && line.contains(verdict)),
            "{figure}: {table}"
        );
    }

    assert!(!table.contains("sent"), "neither direction is better: {table}");

    dir.draw_plots();
    dir.real("run a.toml --seeds 0..2 --set measures=[]")
        .ended(0)
        .prints("add `--out DIR`");
    dir.real("run a.toml --seeds 0..2").ended(0);
    dir.text("trial-runs/latest/a/seeds.svg")
        .assert_contains("over 2 seeds");
}

/// A scenario in which every seed loses a few records.
const SMALL_LOSS: &str = r#"duration = "30s"
warm_start = true
cluster = { config = { "offsets.topic.num.partitions" = 1 } }
topics = [{ name = "orders" }]
producers = [{ name = "shop", topic = "orders", rate = 30, config = { acks = "1" } }]
faults = [
  { at = "3s", for = "300ms", partition = [["leader of orders/0"]] },
  { at = "3280ms", for = "5s", kill = "leader of orders/0" },
]
"#;

/// A scenario in which `clicks` has only one replica, and therefore an outage.
const TWO_TOPICS: &str = r#"duration = "20s"
warm_start = true
cluster = { config = { "offsets.topic.num.partitions" = 1 } }
topics = [{ name = "clicks", replicas = [[1]] }, { name = "payments", replicas = [[1, 2, 3]] }]
producers = [{ name = "web", topic = "clicks", rate = 20 }, { name = "shop", topic = "payments", rate = 5 }]
workers = [{ name = "stats", topics = ["clicks"] }, { name = "billing", topics = ["payments"] }]
faults = [{ at = "3s", for = "12s", stop = "broker 1" }]
"#;

const RETRIES: &str = r#"duration = "15s"
warm_start = true
cluster = { brokers = 1, config = { "offsets.topic.num.partitions" = 1, "offsets.topic.replication.factor" = 1 } }
topics = [{ name = "orders" }, { name = "retry" }, { name = "dlq" }]
producers = [{ name = "shop", topic = "orders", rate = 20 }]
measures = [{ that = "lag(billing)" }]
[[workers]]
name = "billing"
topics = ["orders"]
program = "retry-topic"
retry_topic = "retry"
dead_letter_topic = "dlq"
poison = 0.1
"#;

/// The result of the `--baseline` comparison for the scenario with this index.
fn verdict(dir: &TestDir, folder: &str, index: usize) -> Value {
    let mut summary = dir.json(&format!("{folder}/summary.json"));
    summary["scenarios"][index]["row"]["baseline"].take()
}

fn a_large_loss_in_one_of_three_seeds_is_worse(dir: &TestDir) {
    // The cut-off broker 2 leads the partition in only one seed. In the baseline, it has no replica at all.
    let cut = r#"{ at = "16s", for = "12s", partition = [["broker 2"]] },"#;
    dir.write("a.toml", &SMALL_LOSS.replace("\n]", &format!("{cut}]")));
    dir.real("run a.toml --out main --set topics.orders.replicas=[[1,3]]")
        .ended(0);
    let output = dir.real("run a.toml --baseline main --out new --json").ended(1);
    let lost = |trial: &Value| trial["record_counts"]["topics"]["orders"]["lost"].as_u64().unwrap();
    let trials = output.json();
    let large = Vec::from_iter(trials.iter().filter(|trial| lost(trial) > 100));
    assert_eq!(large.len(), 1, "one seed must cut off the leader");
    let worse = verdict(dir, "new", 0)["worse"].take();
    let mut sentences = worse.as_array().unwrap().iter().filter_map(Value::as_str);
    let sentence = sentences.find(|one| one.starts_with("lost in orders is")).unwrap();
    sentence.assert_ends_with(&format!("in seed {})", large[0]["seed"]));
}

fn seeds_and_comments_are_no_edit_of_a_scenario(dir: &TestDir) {
    let fingerprint = |seeds: &str, text: &str| {
        dir.write("a.toml", &format!("seeds = '{seeds}'\n{text}"));
        dir.real("run a.toml --out out").ended(0);
        dir.first_row("out")["fingerprint"].clone()
    };
    let original = fingerprint("0..1", SMALL_LOSS);
    assert_eq!(fingerprint("1..2", &format!("{SMALL_LOSS}# A comment.")), original);
    assert_ne!(fingerprint("0..1", &SMALL_LOSS.replace("5s", "6s")), original);
}

fn a_known_outage_hides_none_in_another_topic(dir: &TestDir) {
    dir.write("a.toml", TWO_TOPICS);
    dir.real("run a.toml --out main").ended(0);
    dir.real("run a.toml --baseline main --set cluster.network.latency_mean=510us")
        .ended(0);
    dir.real("run a.toml --baseline main --set topics.payments.config.min.insync.replicas=3 --out new")
        .ended(1);
    let worse = verdict(dir, "new", 0)["worse"].to_string();
    worse.assert_contains("longest outage in payments is");
    worse.assert_contains("peak lag in billing is");
    worse.assert_lacks("clicks");
    worse.assert_lacks("stats");
}

fn new_dead_letters_are_worse(dir: &TestDir) {
    dir.write("a.toml", RETRIES);
    let run = "run a.toml --set workers.billing.poison=0 --set workers.billing.failure=0.1";
    dir.real(&format!("{run} --set workers.billing.attempts=9 --out main"))
        .ended(0);
    dir.real(&format!(
        "{run} --set workers.billing.attempts=1 --baseline main --annotations"
    ))
    .ended(1)
    .prints("::error title=a::dead-lettered in billing is");
}

fn a_renamed_topic_keeps_its_known_loss(dir: &TestDir) {
    dir.write("a.toml", SMALL_LOSS);
    dir.real("run a.toml --out main").ended(0);
    dir.write("a.toml", &SMALL_LOSS.replace("orders", "purchases"));
    dir.real("run a.toml --baseline main")
        .ended(0)
        .prints("lost in purchases (was orders)");
    dir.real("run a.toml --baseline main --set producers.shop.rate=300")
        .ended(1);
}

fn a_baseline_of_0_10_fails_nothing_that_it_lacks(dir: &TestDir) {
    dir.write("a.toml", RETRIES);
    dir.real("run a.toml --out new").ended(0);
    dir.write("old/summary.json", &dir.text("new/summary.json"));
    edit_summary(dir, "old", |summary| {
        summary["scenarios"][0]["row"]
            .as_object_mut()
            .unwrap()
            .remove("demands");
        for trial in figures(summary) {
            trial["peak_lag"] = json!(0);
            trial["p99_ms"]["processed"] = json!(0.1);
            for measure in trial["measures"].as_object_mut().unwrap().values_mut() {
                *measure = json!({ "value": 0, "is_higher_better": false });
            }
            for field in ["topics", "groups", "other_counts"] {
                trial.as_object_mut().unwrap().remove(field).unwrap();
            }
        }
    });
    let output = dir.real("report new --baseline old").ended(2);
    for note in [
        "peak lag is not compared",
        "processed p99 is not compared",
        "lag(billing) is not compared",
        "dead-lettered in billing is not compared",
        "not compared for each topic and group",
        "store it again",
    ] {
        output.prints(note);
    }
    dir.real("run a.toml --baseline old --set producers.shop.config.linger.ms=500 --annotations")
        .ended(1)
        .prints("::error title=a::publish p99 is");
}

fn a_comparison_that_judged_nothing_is_inconclusive(dir: &TestDir) {
    dir.write("a.toml", RETRIES);
    dir.write("b.toml", RETRIES);
    dir.real("run a.toml --seeds 0..1 --out main").ended(0);
    dir.real("run b.toml --seeds 0..1 --baseline main")
        .ended(2)
        .prints("no figure could be judged")
        .prints("b: added: the baseline has no scenario of this name");

    dir.write("idle.toml", "duration = '2s'");
    dir.real("run idle.toml --seeds 0..1 --out idle");
    dir.real("report idle --baseline idle")
        .ended(2)
        .prints("neither run has a figure");
}

fn what_a_baseline_cannot_judge_is_stated(dir: &TestDir) {
    for name in ["both", "gone", "fresh"] {
        dead_worker(dir, name, 6_000);
    }
    dir.real("run scenarios -E !fresh --seeds 0..2 --out main").ended(0);
    let output = dir
        .real("run scenarios -E !gone --seeds 0..2 --baseline main --out new")
        .ended(2);
    for note in ["fresh: added", "gone: removed"] {
        output.prints(note);
        assert!(dir.text("new/baseline.md").contains(note), "{note}");
    }
    let (both, fresh) = (verdict(dir, "new", 0), verdict(dir, "new", 1));
    assert!(both["judged"].as_u64() > Some(0) && fresh["judged"] == 0);
    both["notes"].to_string().assert_contains("gone: removed");
    assert!(fresh["is_added"] == true);

    edit_summary(dir, "main", |summary| figures(summary).clear());
    dir.real("report new --baseline main")
        .ended(2)
        .prints("the baseline has no figures");
}

fn a_damaged_baseline_is_refused_before_any_trial(dir: &TestDir) {
    let refused = |flags: &str, why: &str| {
        let output = dir.real(&format!("run scenarios --out new {flags}")).ended(64);
        output.prints(why);
        assert!(output.out.is_empty() && !dir.0.join("new").exists());
    };
    dead_worker(dir, "a", 6_000);
    refused("--baseline main", "summary.json cannot be read");
    dir.real("run scenarios --seeds 0..1 --out main").ended(0);
    refused("--baseline main --tolerance 0.1", "such as `10%`");
    refused("--tolerance 5%", "--baseline");
    dir.write("main/curves.json", "{");
    refused("--baseline main", "curves.json");
    edit_summary(dir, "main", |summary| figures(summary)[0]["throughput"] = json!(-1));
    refused("--baseline main", "damaged figures for a");
    dir.write("main/summary.json", &dir.text("main/summary.json")[..40]);
    refused("--baseline main", "is no summary of a run");
}

fn bands_of_merged_shards_equal_those_of_one_run(dir: &TestDir) {
    dir.draw_plots();
    dead_worker(dir, "a", 6_000);
    dead_worker(dir, "b", 12_000);
    let trials = dir
        .real("run scenarios --seeds 0..4 --out whole --json")
        .ended(0)
        .json();
    dir.real("run scenarios --seeds 0..4 --shard 1/2 --out one").ended(0);
    dir.real("run scenarios --seeds 0..4 --shard 2/2 --out two").ended(0);
    dir.real("merge two one --out merged").ended(0);
    let peak_lag = |trial: &&Value| trial["figures"][0]["peak_lag"].as_u64().unwrap();
    let worst = trials[..4].iter().rev().max_by_key(peak_lag).unwrap();
    let replay = format!("trial replay scenarios/a.toml --seed {}", worst["seed"]);
    for file in ["a/seeds.svg", "compare-timeouts-seeds.svg"] {
        let plot = dir.text(&format!("merged/{file}"));
        assert!(plot.contains(&replay), "{file} lacks `{replay}`");
        assert!(plot == dir.text(&format!("whole/{file}")), "{file} differs");
    }
    dir.real("run scenarios --seeds 4..5 --out whole --no-plots").ended(0);
    assert!(!dir.0.join("whole/a/seeds.svg").exists() && !dir.0.join("whole/curves.json").exists());
}
