//! Compares made-up runs, so no trial is needed.

use reports::demands::Demands;
use reports::figures::Figures;
use reports::requirements::Status;
use reports::summary::SummaryRow;
use serde_json::{Value, json};

use super::*;

/// The figures of a trial with a long and a short outage, and with a slow and a fast group.
fn usual() -> Value {
    let group = |recovery: f64, p50_ms: f64| json!({ "recovery": recovery, "is_recovered": true, "delay": { "p50_ms": p50_ms, "p99_ms": 60_000.0 } });
    let recovery = |entry: &str, billing: f64, archive: f64| {
        let groups = json!({ "billing": billing, "archive": archive });
        json!({ "fault": "", "at": 0.0, "seconds": archive, "recovered": true, "entry": entry, "groups": groups })
    };
    json!({
        "definitions": Figures::DEFINITIONS,
        "recoveries": [recovery("service_down db", 60.0, 61.0), recovery("kill client billing/1", 9.0, 30.0)],
        "groups": { "billing": group(60.0, 10.0), "archive": group(61.0, 2_000.0) },
        "topics": { "orders": { "publish": { "p50_ms": 7.0, "p99_ms": 9_000.0 } } },
        "anomalies": { "lost": { "orders": 0 } },
    })
}

fn run(seeds: u64, figures: &Value) -> RunSummary {
    let mut row = SummaryRow::new("shop");
    row.demands = Some(Demands::default());
    let trials = (0..seeds).map(|seed| {
        let mut trial = figures.clone();
        trial["seed"] = seed.into();
        trial
    });
    row.details.figures = serde_json::from_value(trials.collect()).unwrap();
    let lost = figures["anomalies"]["lost"]["orders"].as_u64().unwrap() * seeds;
    let counts = json!({ "topics": { "orders": { "lost": lost } }, "groups": { "billing": {}, "archive": {} } });
    row.details.account = serde_json::from_value(counts).unwrap();
    let key = format!("{figures}");
    let scenario = json!({ "key": key, "file": "", "seeds": [[0, seeds]], "row": row, "failures": [] });
    serde_json::from_value(json!({ "schema_version": 1, "build": "", "scenarios": [scenario] })).unwrap()
}

fn edited(pointer: &str, value: Value) -> Value {
    let mut figures = usual();
    *figures.pointer_mut(pointer).unwrap() = value;
    figures
}

/// Compares `run` with `baseline`, and returns it with the verdicts added.
fn judged(baseline: RunSummary, mut run: RunSummary) -> RunSummary {
    let bands = Bands::default();
    let baseline = Some(Box::new(Baseline {
        summary: baseline,
        bands,
    }));
    BaselineArgs {
        baseline,
        tolerance: 0.1,
    }
    .judge(&mut run);
    run
}

fn result(baseline: RunSummary, run: RunSummary) -> Requirement {
    let run = judged(baseline, run);
    let requirements = run.scenarios[0].row.requirements();
    requirements.get(Kind::Baseline, "").unwrap().clone()
}

#[test]
fn a_larger_fault_or_group_hides_nothing() {
    for (pointer, value, figure) in [
        ("/recoveries/1/seconds", 48.0, "recovery from kill client billing/1 is"),
        (
            "/recoveries/1/groups/billing",
            25.0,
            "recovery from kill client billing/1 in billing is",
        ),
        ("/groups/billing/delay/p50_ms", 400.0, "delay p50 in billing is"),
        ("/groups/billing/delay/p99_ms", 90_000.0, "delay p99 in billing is"),
        ("/topics/orders/publish/p50_ms", 900.0, "publish p50 in orders is"),
    ] {
        let result = result(run(5, &usual()), run(5, &edited(pointer, value.into())));
        assert_eq!(result.status, Status::Missed, "{pointer}");
        assert!(result.reason.starts_with(figure), "{result}");
    }
}

#[test]
fn one_more_aborted_transaction_is_worse_unless_the_application_aborts_at_random() {
    let aborting = |aborts_at_random: bool, in_first_seed: u64, p50_ms: f64| {
        let mut run = run(3, &edited("/topics/orders/publish/p50_ms", p50_ms.into()));
        let details = &mut run.scenarios[0].row.details;
        let mut trials = serde_json::to_value(&details.figures).unwrap();
        for (seed, aborted) in [in_first_seed, 14, 21].into_iter().enumerate() {
            trials[seed]["other_counts"] = json!({ "aborted": { "orders": aborted } });
            trials[seed]["aborts_at_random"] = aborts_at_random.into();
        }
        details.figures = serde_json::from_value(trials).unwrap();
        let mut counts = serde_json::to_value(&details.account).unwrap();
        counts["topics"]["orders"]["aborted"] = (in_first_seed + 35).into();
        details.account = serde_json::from_value(counts).unwrap();
        run
    };
    for (is_random, expected) in [(true, Status::Met), (false, Status::Missed)] {
        let result = result(aborting(is_random, 20, 7.0), aborting(is_random, 45, 7.1));
        assert_eq!(result.status, expected, "{result}");
    }
}

#[test]
fn too_few_seeds_leave_a_doubt_only_about_a_figure_that_rose() {
    for (p50_ms, expected) in [(7.0, Status::Met), (2.0, Status::Met), (900.0, Status::NotChecked)] {
        let figures = edited("/topics/orders/publish/p50_ms", p50_ms.into());
        let result = result(run(1, &usual()), run(1, &figures));
        assert_eq!(result.status, expected, "{result}");
    }
}

#[test]
fn a_lower_bound_of_recovery_is_a_doubt_only_in_a_seed_that_got_worse() {
    let unfinished = |p99_ms: f64| {
        let mut run = run(5, &edited("/recoveries/0/recovered", false.into()));
        let figures = &mut run.scenarios[0].row.details.figures;
        let mut trials = serde_json::to_value(&*figures).unwrap();
        trials[2]["groups"]["billing"]["delay"]["p99_ms"] = p99_ms.into();
        *figures = serde_json::from_value(trials).unwrap();
        run
    };
    for (p99_ms, expected) in [(50_000.0, Status::Met), (70_000.0, Status::NotChecked)] {
        let result = result(unfinished(60_000.0), unfinished(p99_ms));
        assert_eq!(result.status, expected, "{result}");
    }
}

#[test]
fn renamed_groups_are_paired_by_their_topics() {
    let with = |inputs: [&str; 2], p50_ms: f64, names: [&str; 2]| {
        let mut figures = edited("/groups/billing/delay/p50_ms", p50_ms.into());
        figures["inputs"] = json!({ "billing": [inputs[0]], "archive": [inputs[1]] });
        let mut summary = serde_json::to_value(run(5, &figures)).unwrap().to_string();
        summary = summary.replace("\"billing\"", &format!("{:?}", names[0]));
        summary = summary.replace("\"archive\"", &format!("{:?}", names[1]));
        serde_json::from_str::<RunSummary>(&summary).unwrap()
    };
    let (apart, together) = (["orders", "logs"], ["orders", "orders"]);
    for (before, after, p50_ms, expected) in [
        (apart, apart, 10.0, Status::Met),
        (apart, apart, 400.0, Status::Missed),
        (together, together, 400.0, Status::NotChecked),
        (apart, ["logs", "logs"], 10.0, Status::NotChecked),
    ] {
        let baseline = with(before, 10.0, ["billing", "archive"]);
        let result = result(baseline, with(after, p50_ms, ["invoices", "trail"]));
        assert_eq!(result.status, expected, "{after:?}, {p50_ms}: {result}");
    }
}

#[test]
fn a_scenario_that_has_gone_is_not_checked() {
    let mut baseline = run(5, &usual());
    baseline.scenarios.push(baseline.scenarios[0].clone());
    baseline.scenarios[1].row.scenario = "crash".to_owned();
    let run = judged(baseline, run(5, &usual()));
    assert_eq!(
        run.requirements().not_checked_lines(),
        [
            "not checked: baseline crash: only the baseline has this scenario; if that is intended, store the baseline again"
        ]
    );
}

#[test]
fn the_fix_of_a_loss_is_named_beside_its_price() {
    let lossy = edited("/anomalies/lost/orders", 240.into());
    let slower = edited("/topics/orders/publish/p50_ms", 90.0.into());
    let result = result(run(5, &lossy), run(5, &slower));
    let (gained, cost) = result.reason.split_once("; cost: ").unwrap();
    assert!(
        gained.starts_with("gained: lost in orders is 0, against 1,200"),
        "{gained}"
    );
    assert!(cost.starts_with("publish p50 in orders is 90 ms"), "{cost}");
}
