use std::path::Path;

use super::*;
use crate::record::tests::scratch;
use crate::summary::Expected;

fn scenario(name: &str, verdict: Word, seeds: (u64, u64), failures: Vec<FailureSummary>) -> ScenarioSummary {
    let trials = seeds.1 - seeds.0;
    let detail = failures.first().map(|failure| {
        format!(
            "{}: {} of {trials}, first seed {}",
            failure.signature, failure.count, failure.seed
        )
    });
    ScenarioSummary {
        key: format!("{name}-key"),
        file: format!("scenarios/{name}.toml"),
        seeds: vec![seeds],
        row: SummaryRow {
            trials,
            verdict,
            detail: detail.unwrap_or_default(),
            sim_seconds: 60.0 * trials as f64,
            wall_seconds: 0.5 * trials as f64,
            records: 1_000 * trials,
            ..SummaryRow::new(name)
        },
        failures,
    }
}

fn failure(count: u64, seed: u64) -> FailureSummary {
    FailureSummary {
        verdict: None,
        check: None,
        signature: "lost-write: the only copy died".to_owned(),
        title: None,
        count,
        seed,
        evidence: format!("uid {seed}, key a|b <c>: 100% lost,\nand gone"),
        replay: format!("trial replay scenarios/durability/bad.toml --seed {seed}"),
    }
}

fn run(scenarios: Vec<ScenarioSummary>) -> RunSummary {
    RunSummary {
        schema_version: SCHEMA_VERSION,
        build: "0.2.0+01234567".to_owned(),
        scenarios,
        not_deterministic: Vec::new(),
        shards: Vec::new(),
        missing_shards: Vec::new(),
        selection: None,
        not_run: Default::default(),
    }
}

fn sample() -> RunSummary {
    run(vec![
        scenario("durability/bad", Word::Violation, (0, 10), vec![failure(3, 7)]),
        scenario("durability/good", Word::Pass, (0, 3), Vec::new()),
        scenario("groups/endless", Word::Inconclusive, (0, 2), Vec::new()),
    ])
}

#[test]
fn a_page_for_people() {
    insta::assert_snapshot!(sample().markdown());
    let good = run(vec![scenario("good", Word::Pass, (0, 3), Vec::new())]);
    assert!(good.markdown().starts_with("## trial: 1 scenario as expected\n"));
}

#[test]
fn annotations_are_escaped() {
    insta::assert_snapshot!(sample().annotations());
}

#[cfg(feature = "junit")]
#[test]
fn junit_has_a_suite_for_each_folder() {
    let xml = junit(&sample()).expect("it is written");
    // Some JUnit variants give each report a timestamp or an id. This output has neither, so it can be a snapshot.
    insta::assert_snapshot!(xml);
}

#[cfg(feature = "junit")]
#[test]
fn junit_counts_skipped_cases_as_disabled_too() {
    use quick_junit::{TestCase, TestCaseStatus, TestSuite};

    let mut suite = TestSuite::new("groups");
    suite.add_test_case(TestCase::new("checked", TestCaseStatus::success()));
    suite.add_test_case(TestCase::new("not checked", TestCaseStatus::skipped()));
    let xml = junit_of_suites([suite]).expect("it is written");
    let expected = r#"<testsuite name="groups" tests="2" skipped="1" errors="0" failures="0">"#;
    assert!(xml.contains(expected), "{xml}");
}

#[test]
fn parts_make_a_whole() {
    let folder = Path::new("part");
    let mut combined = run(vec![scenario("durability/bad", Word::Pass, (10, 20), Vec::new())]);
    combined.merge(sample(), folder).expect("another part");
    assert_eq!(combined.verdict(), Word::Violation);
    let bad = &combined.scenarios[0];
    assert_eq!((bad.row.trials, bad.row.records), (20, 20_000));
    assert_eq!(bad.seeds, [(0, 10), (10, 20)]);
    assert_eq!(bad.row.detail, "lost-write: the only copy died: 3 of 20, first seed 7");
    let names: Vec<&str> = combined
        .scenarios
        .iter()
        .map(|scenario| &*scenario.row.scenario)
        .collect();
    assert_eq!(names, ["durability/bad", "durability/good", "groups/endless"]);
    let error = combined.merge(sample(), folder).expect_err("it is there already");
    assert_eq!(
        error.to_string(),
        "part/summary.json has seed 0 of durability/bad, which another summary has too"
    );
    let other = RunSummary {
        build: "0.2.0+other".to_owned(),
        ..run(Vec::new())
    };
    assert!(matches!(
        combined.merge(other, folder),
        Err(RunError::OtherBuild { .. })
    ));
}

#[test]
fn a_summary_is_stored_and_read_back() {
    let folder = scratch("summary");
    sample().save(&folder).expect("is written");
    assert_eq!(RunSummary::load(&folder).expect("is read"), sample());
    std::fs::write(folder.join(FILE), "{}").expect("is written");
    assert!(matches!(RunSummary::load(&folder), Err(RunError::Format { .. })));
    assert!(matches!(
        RunSummary::load(&folder.join("no")),
        Err(RunError::Read { .. })
    ));
    std::fs::remove_dir_all(folder).expect("is removed");
}

fn merged(one: ScenarioSummary, other: ScenarioSummary) -> (Word, String) {
    let mut combined = run(vec![one]);
    combined
        .merge(run(vec![other]), Path::new("part"))
        .expect("another part");
    let row = combined.scenarios.remove(0).row;
    (row.verdict, row.detail)
}

#[test]
fn an_expected_anomaly_is_counted_over_all_parts() {
    let part = |seeds, trials| {
        let mut part = scenario("a", Word::Pass, seeds, Vec::new());
        part.row.expected.push(Expected {
            first_seed: None,
            check: "lost-write".to_owned(),
            trials,
            required: true,
        });
        part.conclude();
        part
    };
    for (found, verdict, detail) in [
        ((2, 3), Word::Found, "lost-write in 5 of 8"),
        ((0, 1), Word::Found, "lost-write in 1 of 8"),
        ((0, 0), Word::Missed, "lost-write was never found"),
    ] {
        let combined = merged(part((0, 4), found.0), part((4, 8), found.1));
        assert_eq!(combined, (verdict, detail.to_owned()));
    }
}

#[test]
fn the_gravest_failure_of_all_parts_is_the_detail() {
    let endless = FailureSummary {
        signature: "inconclusive: a limit".to_owned(),
        ..failure(4, 0)
    };
    let endless = scenario("a", Word::Inconclusive, (0, 4), vec![endless]);
    let lost = scenario("a", Word::Violation, (4, 8), vec![failure(1, 5)]);
    let detail = "lost-write: the only copy died: 1 of 8, first seed 5, and 1 other signature";
    assert_eq!(merged(endless, lost), (Word::Violation, detail.to_owned()));
}
