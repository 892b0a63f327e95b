//! Tests the output of `trial run` for passing trials: its length, and the causes that it reports.

use std::fs;

use serde_json::Value;
use tests::text::AssertText as _;

use crate::Test;
use crate::test_dir::{TestDir, unwrapped};

pub const TESTS: &[(&str, Test)] = tests![
    a_passing_scenario_gets_the_short_form_unless_more_is_asked_for,
    #[ignore = "long"]
    a_run_ends_with_the_page_to_open,
    #[ignore = "long"]
    the_tour_is_short_and_small,
    failed_sends_state_their_cause,
    failed_commits_state_their_cause,
    a_consumer_that_received_nothing_is_reported,
    notes_on_the_scenario_are_reported,
    compression_is_reported,
    the_headline_is_the_earliest_finding,
    the_manual_follows_a_lost_record,
    a_merge_keeps_warnings_and_nondeterminism,
];

/// The four outputs for seed 0 of a scenario: the table, the JSON line, the stored record and the replay.
struct Results {
    table: String,
    line: Value,
    record: Value,
    replay: String,
}

fn run(dir: &TestDir, scenario: &str) -> Results {
    dir.write("case.toml", scenario);
    let output = dir
        .real("run case.toml --seed 0 --json --verify-every 1 --out out --no-strict")
        .ended(0);
    Results {
        line: output.first_json(),
        table: output.err,
        record: dir.json("out/case/0/record.json"),
        replay: dir.real("replay case.toml --seed 0").ended(0).out,
    }
}

impl Results {
    /// Returns a field, after asserting that the JSON line and the record agree on it.
    #[track_caller]
    fn field(&self, name: &str) -> &Value {
        assert_eq!(self.line[name], self.record[name]);
        &self.line[name]
    }

    #[track_caller]
    fn prints(&self, text: &str) {
        assert!(unwrapped(&self.table).contains(text), "no `{text}` in\n{}", self.table);
        assert!(self.replay.contains(text), "no `{text}` in\n{}", self.replay);
    }
}

fn a_passing_scenario_gets_the_short_form_unless_more_is_asked_for(dir: &TestDir) {
    dir.scenario("a", "may-lose", "measures = [{ that = \"failed()\", below = 1 }]");
    dir.scenario("b", "nothing", "");
    let rows = |arguments: &str| -> Vec<String> {
        let out = dir.trial(arguments).ended(0).out;
        out.lines()
            .skip(2)
            .take_while(|line| !line.is_empty())
            .map(str::to_owned)
            .collect()
    };
    let brief = rows("run scenarios");
    // Each scenario has lines for its figures, its `teaches` text and its failed sends. The first also has a line for
    // an anomaly.
    assert_eq!(brief.len(), 7, "{brief:#?}");
    assert_eq!(brief[1], "    may-lose");
    assert!(
        brief[2].contains("lost-write: 3 records (acks=1 promises"),
        "{brief:#?}"
    );
    for arguments in ["run scenarios --verbose", "run scenarios -v", "run scenarios/a.toml"] {
        let rows = rows(arguments).join("\n");
        rows.assert_contains("first in seed 0: uid 0 is gone");
        rows.assert_contains("failed() below 1");
    }
}

fn a_run_ends_with_the_page_to_open(dir: &TestDir) {
    dir.draw_plots();
    dir.scenario("alone", "nothing", "");
    let output = dir.trial("run scenarios --out out").ended(0);
    assert_eq!(output.last_line(), "report to open: out/alone/0/report.html");
    for (name, compare) in [("a", "few"), ("b", "few"), ("c", "many"), ("d", "many"), ("e", "many")] {
        dir.scenario(name, "nothing", &format!("compare = \"{compare}\""));
    }
    let output = dir.trial("run scenarios --out out").ended(0);
    assert_eq!(output.last_line(), "all results: out/index.html");
    let index = dir.text("out/index.html");
    for shown in [
        "alt=\"Comparison: few\"",
        "alt=\"Comparison: many\"",
        "href=\"e/0/report.html\"",
    ] {
        assert!(index.contains(shown), "{shown}");
    }
    assert!(dir.0.join("out/compare-many.svg").is_file());
    // A sweep that passes keeps no trial, and names no report.
    let output = dir.trial("run scenarios --seeds 0..2 --out out").ended(0);
    output.out.assert_lacks("report.html");
}

/// Runs the first command of the README.
fn the_tour_is_short_and_small(dir: &TestDir) {
    dir.draw_plots();
    let output = dir.real("run --shipped tour --out out").ended(0);
    // Ignore progress lines. One is printed every ten seconds, so their number depends on the machine's speed.
    let errors = output.err.lines().filter(|line| !line.contains(" trials, "));
    assert_eq!(errors.count(), 0, "{}", output.err);
    let figures = output.out.matches("\n    throughput ").count();
    assert_eq!(figures, 16, "one line of figures per scenario: {}", output.out);
    for price in ["records by sessions (salting)", "records in clicks (backpressure)"] {
        output.prints_out(price);
    }
    let size = |file: &String| fs::metadata(dir.0.join(file)).expect("a file").len();
    let bytes: u64 = dir.files().iter().map(size).sum();
    assert!(bytes < 30_000_000, "{bytes} bytes");
    let ending =
        "all results: out/index.html\npassed; 39 requirements met; 54 records lost, 5,059 skipped, 30 duplicated\n";
    output.out.assert_ends_with(ending);
    let index = dir.text("out/index.html");
    index.assert_contains("<h2>Comparisons</h2>");
    index.assert_contains("With acks=1, the same crash loses");
    index.assert_contains("(shows lost-write)");
    assert!(
        output.out.lines().all(|line| line.chars().count() <= 120),
        "{}",
        output.out
    );
    output.prints_out("\n    With acks=1, the same crash loses");
    output.prints_out("sessions cannot keep up");
    output.out.assert_lacks("search cannot keep up");
    let (_, exactly_once) = output.out.split_once("13-exactly-once").expect("its row");
    let (exactly_once, _) = exactly_once.split_once("14-scale-out").expect("the next row");
    assert!(!unwrapped(exactly_once).contains("at least once"), "{exactly_once}");
}

fn failed_sends_state_their_cause(dir: &TestDir) {
    let scenario = r#"duration = "10s"
        topics = [{ name = "events" }]
        producers = [{ name = "app", topic = "events", rate = 20 }]
        faults = [{ at = "3s", for = "3s", clock = { target = "client app/1", jump = "2h" } }]"#;
    let results = run(dir, scenario);
    let failed = results.line["records_failed"].as_u64().expect("a count");
    assert!(failed > 10, "{failed}");
    assert_eq!(results.field("failed_sends")["INVALID_TIMESTAMP"]["count"], failed);
    results.prints(&format!("{failed} sends failed: INVALID_TIMESTAMP ("));
    results.prints("message.timestamp.after.max.ms");
}

fn failed_commits_state_their_cause(dir: &TestDir) {
    let scenario = r#"duration = "100s"
        cluster = { config = { "offsets.topic.replication.factor" = 1, "offsets.topic.num.partitions" = 1 } }
        topics = [{ name = "orders" }]
        producers = [{ name = "shop", topic = "orders", rate = 5 }]
        workers = [{ name = "billing", topics = ["orders"] }]
        faults = [{ at = "10s", for = "80s", kill = "the coordinator of billing" }]"#;
    let results = run(dir, scenario);
    let errors = results.field("failed_commits").as_object().expect("commits failed");
    for (name, error) in errors {
        results.prints(&format!(
            "failed: {name} ({})",
            error["cause"].as_str().expect("a cause")
        ));
    }
}

fn a_consumer_that_received_nothing_is_reported(dir: &TestDir) {
    let scenario = r#"duration = "10s"
        topics = [{ name = "events" }, { name = "unused" }]
        producers = [{ name = "app", topic = "events", rate = 10, stop = "3s" }]
        consumers = [
            { name = "early", topic = "events" },
            { name = "idle", topic = "unused" },
            { name = "late", topic = "events", start = "6s", config = { "auto.offset.reset" = "latest" } },
        ]"#;
    let results = run(dir, scenario);
    let sentence = "nothing was consumed by late, although records were sent";
    assert_eq!(*results.field("untested"), serde_json::json!([sentence]));
    results.replay.assert_contains(sentence);
    dir.real("run case.toml --seeds 0..2 --verbose")
        .ended(0)
        .prints(sentence);
}

fn notes_on_the_scenario_are_reported(dir: &TestDir) {
    let scenario = r#"duration = "5s"
        topics = [{ name = "a", config = { "segment.bytes" = 50000 } }, { name = "b" }]
        producers = [{ name = "app", topics = ["a", "b"], rate = 10 }]
        consumers = [{ name = "reader", topic = ["a", "b"] }]
        workers = [{ name = "billing", topics = ["a"] }]"#;
    let results = run(dir, scenario);
    let notes = results.field("notes").as_array().expect("notes");
    dir.write("other.toml", "duration = \"1s\"\ntopics = [{ name = \"a\" }]");
    let brief = dir.trial("run case.toml other.toml").ended(2).out;
    for subject in ["is a choice", "Kafka refuses `segment.bytes`"] {
        let note = notes
            .iter()
            .filter_map(Value::as_str)
            .find(|note| note.contains(subject));
        let note = note.unwrap_or_else(|| panic!("no `{subject}` in {notes:#?}"));
        results.prints(note);
        brief.assert_contains(note);
    }
}

fn compression_is_reported(dir: &TestDir) {
    let batches = |config: &str| {
        let scenario = format!(
            r#"duration = "5s"
                topics = [{{ name = "logs", partitions = 1 }}]
                producers = [{{ name = "app", topic = "logs", rate = 100, record_size = 100, config = {{ {config} }} }}]"#
        );
        let results = run(dir, &scenario);
        let logs = &results.field("compression")["logs"];
        let figure = |name: &str| logs[name].as_f64();
        let (records, batches) = figure("records").zip(figure("batches"))?;
        results.prints(&format!(
            "compression of logs (gzip): {:.1} records and ",
            records / batches
        ));
        Some((records / batches, figure("stored_bytes")? / figure("sent_bytes")?))
    };
    assert_eq!(batches(""), None);
    let (records, ratio) = batches(r#""compression.type" = "gzip", "linger.ms" = 0"#).expect("compressed");
    assert!(
        records < 3.0 && ratio > 1.0,
        "{records} records per batch, ratio {ratio}"
    );
    let (records, ratio) = batches(r#""compression.type" = "gzip", "linger.ms" = 1000"#).expect("compressed");
    assert!(
        records > 30.0 && ratio < 1.0,
        "{records} records per batch, ratio {ratio}"
    );
}

/// The quirk's wrong truncation is a finding of its own, which comes long before the loss shows.
fn the_headline_is_the_earliest_finding(dir: &TestDir) {
    let arguments = "run shipped:durability/two-elections --seed 0 --quirk truncate-to-high-watermark --json";
    let output = dir.real(arguments).ended(1);
    let line = output.first_json();
    let findings = line["findings"].as_array().expect("findings");
    let violations = findings.iter().filter(|finding| finding["ruling"] == "violation");
    let time = |finding: &&Value| finding["time_ns"].as_u64();
    let earliest = violations.clone().min_by_key(time).expect("a violation");
    assert!(violations.max_by_key(time).as_ref().map(time) > Some(time(&earliest)));
    let signature = line["signature"].as_str().expect("a signature");
    assert_eq!(signature.split(':').next(), earliest["check"].as_str());
    assert!(
        output.err.contains("lost-write"),
        "what it cost is shown too: {}",
        output.err
    );
}

/// Checks the manual's example, whose record number and times change whenever the simulation does.
fn the_manual_follows_a_lost_record(dir: &TestDir) {
    let manual = include_str!("../../../docs/hunting.md");
    let (_, section) = manual.split_once("## Replaying a failure").expect("the section");
    let (section, _) = section.split_once("\n## ").expect("the next section");
    let examples: Vec<&str> = section.split("$ trial ").skip(1).collect();
    assert_eq!(examples.len(), 2);
    for example in examples {
        let mut lines = example.lines().take_while(|line| *line != "```");
        let output = dir.real(lines.next().expect("a command")).ended(1);
        for line in lines.filter(|line| *line != "…") {
            assert!(output.out.contains(line), "no `{line}` in\n{}", output.out);
        }
    }
}

fn a_merge_keeps_warnings_and_nondeterminism(dir: &TestDir) {
    dir.scenario("a", "silent differs-by-process", "");
    dir.trial("run scenarios --seeds 0..2 --out one").ended(0);
    dir.trial("run scenarios --seeds 2..4 --out two --verify-every 2")
        .ended(3);
    let output = dir.trial("merge one two --verbose").ended(3);
    output.prints_err("a, seed 2 is not deterministic");
    output.prints_out("warning: a: no send was promised");
}
