//! Tests a drill's HTML page, rendered from stored results.

use serde_json::{Value, json};

use crate::Test;
use crate::test_dir::TestDir;

pub const TESTS: &[(&str, Test)] = tests![
    a_large_drill_has_a_small_page_with_its_worst_first,
    a_drills_page_sets_apart_what_did_not_run_or_has_no_cure,
];

fn cell(topic: &str, harm: Option<&str>) -> Value {
    json!({
        "subject": { "topic": topic },
        "lost": u64::from(harm == Some("loss")), "duplicated": 0, "reordered": 0, "failed": 0,
        "unrecovered": false, "known": false, "harms": Vec::from_iter(harm),
    })
}

fn row(number: usize, kind: &str, target: &str, cells: Vec<Value>) -> Value {
    json!({
        "number": number, "kind": kind, "target": target, "load": "probe",
        "folder": format!("{kind}-{number}/0"), "cells": cells,
    })
}

/// Renders the page for these rows, and returns the HTML after the style sheet.
fn page(dir: &TestDir, rows: Vec<Value>, edit: impl FnOnce(&mut Value)) -> String {
    let mut results: Value = serde_json::from_str(include_str!("drills/drill.v1.json")).unwrap();
    results["planned_rows"] = rows.len().into();
    results["rows"] = rows.into();
    edit(&mut results);
    dir.write("stored/drill.json", &results.to_string());
    dir.real("merge stored --out out").ended(1);
    dir.text("out/index.html").split_once("<body>").unwrap().1.to_owned()
}

fn lines(page: &str) -> Vec<&str> {
    Vec::from_iter(page.lines().filter(|line| line.starts_with("<tr><th scope=\"row\">")))
}

fn a_large_drill_has_a_small_page_with_its_worst_first(dir: &TestDir) {
    // Every fifth topic is down with one of two brokers, and the last one loses records.
    let crash = |broker: usize| {
        let cells = (0..5_000).map(|index| {
            let harm = match index {
                4_999 => Some("loss"),
                _ => (index % 10 == broker * 5).then_some("outage"),
            };
            let mut cell = cell(&format!("t{index:04}"), harm);
            if (10..4_999).contains(&index) {
                cell["inferred_from"] = format!("t{:04}", index % 10).into();
            }
            cell
        });
        row(broker, "broker-crash", &format!("broker {broker}"), cells.collect())
    };
    let page = page(dir, vec![crash(0), crash(1)], |_| {});
    let [lossy, down, sound] = lines(&page)[..] else {
        panic!("{} lines", lines(&page).len());
    };
    assert!(lossy.contains("<b>t4999</b>") && lossy.contains("1 lost"), "{lossy}");
    assert!(down.contains("<b>1,000 topics</b>") && down.contains("500 of 1,000"));
    assert!(down.contains("<b>Run</b><br>t0000<br>t0005</p>") && down.contains("t4995"));
    assert!(sound.contains("<b>3,999 topics</b>") && !sound.contains("t4995"));
    assert!(page.len() < 70_000, "{} bytes", page.len());
    assert!(page.find("id=\"survives\"") < page.find("the same roles were tried once"));
    assert!(!page.contains("runbook.md") && !page.contains("restarted now"));
}

fn a_drills_page_sets_apart_what_did_not_run_or_has_no_cure(dir: &TestDir) {
    let mut offline = cell("audit", Some("outage"));
    offline["inferred_from"] = "its described state".into();
    let mut present = row(0, "present-state", "the cluster", vec![offline]);
    present["folder"] = "".into();
    let rows = vec![
        present,
        row(1, "power-loss", "all nodes", vec![cell("audit", Some("loss"))]),
        row(2, "slow-broker", "broker 1", vec![cell("audit", Some("outage"))]),
    ];
    let page = page(dir, rows, |results| {
        results["present"] = json!({
            "brokers": [1, 2], "version": "4.4", "placed": true, "degraded": true,
            "restartable": [2], "blocked": [[1, "<audit> has no other replica"]],
        });
    });
    let (header, main) = page.split_once("</header>").unwrap();
    assert!(header.contains("Only <b>broker 2</b> can be restarted now"), "{header}");
    assert!(header.contains("&lt;audit&gt; has no other replica"), "{header}");
    assert!(main.contains("<span class=\"tile red inferred\""), "{main}");
    assert!(
        !main.contains("href=\"/") && main.matches("trial replay").count() == 2,
        "{main}"
    );
    assert!(main.contains("colspan=\"1\">Double failures and worse</th><th class=\"part\" colspan=\"1\">No cure"));
}
