//! Reports, the index of a run, and `trial report`.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};
use tests::report::{Report, assert_in_order, list};

use crate::Test;
use crate::test_dir::TestDir;

pub const TESTS: &[(&str, Test)] = tests![
    the_report_of_a_safety_failure_shows_its_cause,
    the_report_of_a_liveness_failure_shows_where_progress_stopped,
    reports_have_the_same_bytes_wherever_and_whenever_they_are_drawn,
    a_report_shows_its_diagnosis_and_links_to_the_shrunk_trial,
    a_missed_measure_is_drawn_with_the_values_that_were_judged,
    users_text_stays_text_in_reports,
    the_index_of_a_report_lists_signatures_also_after_a_merge,
    report_draws_the_files_of_earlier_releases,
    report_exports_series_and_a_trace,
    report_names_what_it_cannot_read_and_draws_the_rest,
];

const SMALL: &str = r#"
duration = "4s"
topics = [{ name = "orders", partitions = 2 }]
producers = [{ name = "app", topic = "orders", rate = 10 }]
consumers = [{ name = "reader", topic = "orders" }]
faults = [{ at = "2s", for = "1s", kill = "broker 2" }]
"#;

/// Copies a file below `tests/suites` into the test's folder.
fn restore(dir: &TestDir, fixture: &str, to: &str) {
    let fixture = Path::new(env!("CARGO_MANIFEST_DIR")).join("suites").join(fixture);
    dir.write(to, &fs::read_to_string(fixture).expect("a fixture"));
}

/// The value of one of a replica's offset series at `time`.
fn at(replica: &Value, column: &str, time: f64) -> i64 {
    let earlier = list(&replica["ends"]["time"]).partition_point(|since| since.as_f64() <= Some(time));
    replica["ends"][column][earlier - 1].as_i64().expect("an offset")
}

fn the_report_of_a_safety_failure_shows_its_cause(dir: &TestDir) {
    let trial = "replay shipped:durability/two-elections --seed 0 --quirk truncate-to-high-watermark --json";
    let plain = dir.real(trial).ended(1).json();
    let kept = dir.real(&format!("{trial} --out out")).ended(1).json();
    assert_eq!(plain[0]["digest"], kept[0]["digest"]);
    let folder = dir.0.join("out/durability/two-elections/0");
    assert!(fs::metadata(folder.join("report.html")).expect("a report").len() < 2_000_000);

    let report = Report::read(&folder);
    let (finding, timeline) = (&report.0["findings"][0], &report.0["timeline"]);
    let (offset, time) = (finding["offset"].as_i64().expect("an offset"), finding["time"].as_f64());
    let time = time.expect("a time");
    let truncation = format!("truncated orders/0 to offset {offset} because that was its high watermark");
    assert_in_order(&report.witness(), &["was killed", "orders/0 has leader", &truncation]);
    assert_in_order(
        &report.causes(),
        &["Produce request", "Fetch response", "Produce response"],
    );
    assert!(report.causes().len() < 40);

    // The follower that the finding names held the record until the time of the finding, and the old leader had
    // committed it.
    let replicas = list(&timeline["logs"][0]["replicas"]);
    let of = |node: &Value| replicas.iter().find(|replica| replica["node"] == *node).expect("a log");
    let (follower, killed) = (of(&finding["nodes"][0]), of(&timeline["outages"][0]["node"]));
    assert!(at(follower, "end", time - 0.001) > offset && at(killed, "high_watermark", time) > offset);
    assert_eq!(at(follower, "end", time), offset);
    let is_lost = |batch: &Value| batch["first"] == offset && batch["removed"] == time && batch["cause"] == "truncated";
    assert!(
        list(&follower["batches"]).iter().any(is_lost),
        "{}",
        follower["batches"]
    );

    let epochs = list(&timeline["leaders"]).iter().map(|state| state["epoch"].as_i64());
    assert_eq!(epochs.max(), Some(Some(2)));
    assert_eq!(report.0["quirks"], json!(["truncate-to-high-watermark"]));
    assert_eq!(report.each("commands", "purpose"), ["replay", "shrink", "why"]);
    assert!(report.0["missing"][0].to_string().contains("routine events"));
}

fn the_report_of_a_liveness_failure_shows_where_progress_stopped(dir: &TestDir) {
    let trial = "replay shipped:history/no-check-quorum --seed 0 --quirk no-check-quorum --out out";
    dir.real(trial).ended(1);
    let report = Report::read(&dir.0.join("out/history/no-check-quorum/0"));
    let leader = report.node(&report.0["findings"][0]["nodes"][0]);
    assert_in_order(&report.witness(), &["fault started: isolate", leader]);
    let lost_fetch = format!("to {leader}, which never arrived: __cluster_metadata/0 from offset");
    let ignored = format!("{leader}: sent BeginQuorumEpoch request");
    assert_in_order(&report.causes(), &[&lost_fetch, &ignored]);
}

fn a_missed_measure_is_drawn_with_the_values_that_were_judged(dir: &TestDir) {
    dir.draw_plots();
    dir.write("missed.toml", include_str!("../../browser/missed.toml"));
    dir.real("run missed.toml --seed 0 --out out").ended(1);
    let record = dir.record("out/missed/0/record.json");
    let misses: Vec<_> = record.misses().collect();
    let [lag, latency, rate, count] = misses[..] else {
        panic!("{misses:?}")
    };
    for (measured, miss) in [lag, rate] {
        assert_eq!(Some(miss.at), measured.at);
        assert!(miss.points.contains(&(miss.at, measured.value.expect("it has one"))));
    }
    assert!((16.0..17.0).contains(&latency.1.at), "the pause ends at 16 s");
    assert_eq!(count.1.points.last().map(|(_, total)| *total), count.0.value);
    assert!(dir.text("out/missed/0/measure-1.svg").contains("bound: below 50"));
    assert!(!dir.0.join("out/missed/0/measure-2.svg").exists(), "it was met");
    assert!(dir.text("out/index.html").contains("lag over time"));
}

fn reports_have_the_same_bytes_wherever_and_whenever_they_are_drawn(dir: &TestDir) {
    dir.write("scenarios/small.toml", SMALL);
    let pages = |out: &str| ["index.html", "small/0/report.html"].map(|page| dir.text(&format!("{out}/{page}")));
    dir.real("run scenarios --seed 0 --out one").ended(0);
    dir.real("run scenarios --seed 0 --out deeper/two").ended(0);
    let first = pages("one");
    assert!(first == pages("deeper/two"));
    for page in &first {
        assert!(!page.contains(&*dir.0.to_string_lossy()) && !page.contains(concat!(env!("CARGO_PKG_VERSION"), "+")));
    }
    for page in ["one/index.html", "one/small/0/report.html"] {
        fs::remove_file(dir.0.join(page)).expect("it exists");
    }
    let output = dir.trial("report one").ended(0);
    assert_eq!(
        output.out,
        "drew 1 report\nall results: one/index.html\npassed; 1 requirement met\n"
    );
    assert!(first == pages("one"));
    let report = Report::read(&dir.0.join("one/small/0"));
    assert_eq!(report.each("links", "href")[0], "../../index.html");
    let digest = dir.record("one/small/0/record.json").digest;
    assert_eq!(
        report.each("commands", "command"),
        [format!("trial replay scenario.toml --seed 0 --digest {digest}")]
    );
}

fn a_report_shows_its_diagnosis_and_links_to_the_shrunk_trial(dir: &TestDir) {
    let size = json!({ "faults": 1, "records": 2, "events": 3, "sim_seconds": 4.0 });
    let shrunk = json!({
        "scenario": "", "seed": 0, "before": size, "after": size, "parts": [], "trials": 17, "is_minimal": true,
    });
    dir.scenario("bad", "loses/1", "");
    dir.trial("run scenarios --seed 0 --out out").ended(1);
    dir.write("out/bad/0/shrunk/record.json", &dir.text("out/bad/0/record.json"));
    for (folder, is_shrunk) in [("out/bad/0", false), ("out/bad/0/shrunk", true)] {
        let diagnosis = json!({ "format": 1, "signature": "", "shrunk": shrunk, "is_shrunk": is_shrunk });
        dir.write(&format!("{folder}/diagnosis.json"), &diagnosis.to_string());
    }
    dir.trial("report out").ended(1);
    let original = Report::read(&dir.0.join("out/bad/0"));
    assert_eq!(original.0["diagnosis"]["shrunk"], shrunk);
    assert_eq!(original.each("commands", "purpose"), ["replay", "why"]);
    assert_eq!(original.each("links", "href")[1], "shrunk/report.html");
    let small = Report::read(&dir.0.join("out/bad/0/shrunk"));
    assert_eq!(
        small.each("links", "href")[..2],
        ["../../../index.html", "../report.html"]
    );
    assert!(dir.text("out/index.html").contains("href=\"bad/0/shrunk/report.html\""));
}

fn users_text_stays_text_in_reports(dir: &TestDir) {
    let (name, text) = ("<b>#?'%", "</script><!-- <b>");
    dir.scenario(name, "loses/1", &format!("compare = \"{text}\""));
    dir.scenario("other", "loses/1", "");
    dir.trial("run scenarios --seed 0 --out out").ended(1);
    let index = dir.text("out/index.html");
    let folder = reports::escape::file_name(name);
    assert!(index.contains("&lt;b&gt;#?") && index.contains("href=\"%253Cb%253E%23%253F%27%25/0/report.html\""));
    let page = dir.text(&format!("out/{folder}/0/report.html"));
    assert!(!index.contains("<b>") && !page.contains("<b>") && !page.contains("<!--"));
    let report = Report::read(&dir.0.join("out").join(folder).join("0"));
    assert_eq!(report.0["scenario"], name);
    assert!(
        report.0["scenario_text"]
            .as_str()
            .is_some_and(|file| file.contains(text))
    );
}

fn the_index_of_a_report_lists_signatures_also_after_a_merge(dir: &TestDir) {
    dir.scenario("bad", "loses/2", "");
    dir.scenario("good", "nothing", "");
    dir.trial("run scenarios --seeds 0..4 --out a").ended(1);
    dir.trial("run scenarios --seeds 4..10 --out b").ended(1);
    let output = dir.trial("merge a b --out both").ended(1);
    output.prints_out("all results: both/index.html\n");
    assert!(
        dir.text("b/index.html")
            .contains("<a href=\"bad/4/report.html\">bad, seed 4</a>")
    );
    let index = dir.text("both/index.html");
    for shown in [
        "<h1>1 of 2 scenarios failed</h1>",
        "<strong>lost-write: the only copy died</strong>",
        "<pre>trial replay scenarios/bad.toml --seed 0 --digest 0000000000005bd1</pre></td><td class=\"number\">5</td>",
        "title=\"verdict: pass\">passed</span></td><td><strong>good</strong>",
    ] {
        assert!(index.contains(shown), "{shown}");
    }
}

fn report_draws_the_files_of_earlier_releases(dir: &TestDir) {
    // These fixtures have no summary, because the earlier release wrote none without `--out`.
    restore(dir, "stored/data/record-lossy.json", "run/lossy/0/record.json");
    restore(dir, "stored/data/record-calm.json", "run/calm/0/record.json");
    let output = dir.trial("report run --csv --perfetto --no-strict").ended(0);
    output.prints_out("2 trials stored without events");
    let report = Report::read(&dir.0.join("run/lossy/0"));
    assert!(report.0["timeline"].is_null() && report.0["missing"][0].to_string().contains("no timeline.json"));
    assert!(!list(&report.0["findings"]).is_empty() && !list(&report.0["series"]).is_empty());
    assert!(
        dir.text("run/index.html")
            .contains("<a href=\"lossy/0/report.html\">lossy, seed 0</a>")
    );

    restore(dir, "stored/data/merged/summary.json", "merged/summary.json");
    dir.trial("report merged").ended(1);
    assert!(dir.text("merged/index.html").contains("<h2>Failures</h2>"));

    restore(dir, "command/data/timeline-1.json", "run/calm/0/timeline.json");
    let output = dir.trial("report run/calm/0 --no-strict").ended(0);
    assert_eq!(output.last_line(), "report to open: run/calm/0/report.html");
    assert_in_order(&Report::read(&dir.0.join("run/calm/0")).events(), &["was killed"]);

    restore(dir, "command/data/timeline-1-picture.json", "run/calm/0/timeline.json");
    dir.trial("report run/calm/0 --no-strict").ended(0);
    let stored = dir.json("run/calm/0/timeline.json");
    let drawn = &Report::read(&dir.0.join("run/calm/0")).0["timeline"]["picture"];
    assert!(
        !list(&drawn["values"]).is_empty() && !list(&drawn["cuts"]).is_empty() && !list(&drawn["marks"]).is_empty()
    );
    assert_eq!(*drawn, stored["picture"]);

    restore(dir, "command/data/diagnosis-1.json", "run/calm/0/diagnosis.json");
    dir.trial("report run/calm/0 --no-strict").ended(0);
    let stored = dir.json("run/calm/0/diagnosis.json");
    assert_eq!(Report::read(&dir.0.join("run/calm/0")).0["diagnosis"], stored);
}

fn report_exports_series_and_a_trace(dir: &TestDir) {
    dir.write("scenarios/small.toml", SMALL);
    dir.real("replay scenarios/small.toml --seed 0 --out out").ended(0);
    dir.trial("report out/small/0 --csv --perfetto").ended(0);
    let record = dir.record("out/small/0/record.json");

    let csv = dir.text("out/small/0/series.csv");
    let rows: Vec<Vec<&str>> = csv.lines().map(|line| line.split(',').collect()).collect();
    assert_eq!(rows[0][..2], ["seconds", "\"throughput: produced (records/s)\""]);
    assert!(
        rows[0].contains(&"\"lag: reader in orders/1 (records)\""),
        "{:?}",
        rows[0]
    );
    assert!(rows.iter().all(|row| row.len() == rows[0].len()));
    let rates = rows[1..].iter().map(|row| row[1].parse::<f64>().expect("a rate"));
    assert_eq!(rates.collect::<Vec<_>>(), record.throughput.produced);

    let trace = dir.json("out/small/0/trace.json");
    let events = list(&trace["traceEvents"]);
    let of = |phase: &'static str| events.iter().filter(move |event| event["ph"] == phase);
    let broker = of("M")
        .find(|event| event["args"]["name"] == "broker 2")
        .expect("a process");
    let killed = of("i").find(|event| event["name"] == "was killed").expect("an instant");
    assert_eq!((&killed["pid"], &killed["ts"]), (&broker["pid"], &json!(2_000_000)));
    assert!(of("b").any(|event| event["name"] == "Produce request") && of("C").count() > 0);
    assert!(
        of("b")
            .map(|event| &event["id2"])
            .eq(of("e").map(|event| &event["id2"]))
    );
}

fn report_names_what_it_cannot_read_and_draws_the_rest(dir: &TestDir) {
    dir.trial("report")
        .ended(64)
        .prints_err("trial-runs/latest is not a folder");
    dir.trial("report scenarios").ended(4).prints_err("no stored run");
    restore(dir, "command/data/timeline-1.json", "timeline.json");
    let mut short = dir.json("timeline.json");
    short["strings"] = json!([]);
    for (file, text, error) in [
        ("record.json", "{", "it is not JSON"),
        ("timeline.json", "{\"format\": 2}", "it has format 2"),
        ("timeline.json", &short.to_string(), "`events.text` has the index"),
        ("diagnosis.json", "{\"format\": 1}", "missing field"),
    ] {
        let _ = fs::remove_dir_all(dir.0.join("run"));
        restore(dir, "stored/data/record-calm.json", "run/calm/0/record.json");
        restore(dir, "stored/data/record-lossy.json", "run/lossy/0/record.json");
        dir.write(&format!("run/calm/0/{file}"), text);
        let output = dir.trial("report run --perfetto").ended(64);
        output.prints_err(&format!("run/calm/0/{file}: "));
        output.prints_err(error);
        output.prints_err("hint: ");
        assert!(dir.0.join("run/lossy/0/report.html").is_file());
    }
}
