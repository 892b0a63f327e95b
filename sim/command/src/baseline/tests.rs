//! Compares made-up runs, so no trial is needed.

use reports::figures::Figures;
use reports::requirements::{NEMESIS, Status, SubjectResult};
use reports::summary::SummaryRow;
use serde_json::{Value, json};

use super::*;

/// The figures of a trial in which a long outage and a slow group stand beside a short outage and a fast group.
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

fn run(seeds: u64, figures: &Value, limits: &[Kind]) -> RunSummary {
    let mut row = SummaryRow::new("shop");
    let trials = (0..seeds).map(|seed| {
        let mut trial = figures.clone();
        trial["seed"] = seed.into();
        trial
    });
    row.details.figures = serde_json::from_value(trials.collect()).unwrap();
    let lost = figures["anomalies"]["lost"]["orders"].as_u64().unwrap() * seeds;
    let counts = json!({ "topics": { "orders": { "lost": lost } }, "groups": { "billing": {}, "archive": {} } });
    row.details.account = serde_json::from_value(counts).unwrap();
    for kind in limits {
        row.details.requirements.set(Requirement::open(*kind, "skipped").met());
    }
    let key = format!("{figures}");
    let scenario = json!({ "key": key, "file": "", "seeds": [[0, seeds]], "row": row, "failures": [] });
    serde_json::from_value(json!({ "schema_version": 1, "build": "", "scenarios": [scenario] })).unwrap()
}

fn edited(pointer: &str, value: Value) -> Value {
    let mut figures = usual();
    *figures.pointer_mut(pointer).unwrap() = value;
    figures
}

/// The run, with its comparison.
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

fn result(run: &RunSummary) -> Requirement {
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
        let result = result(&judged(
            run(5, &usual(), &[]),
            run(5, &edited(pointer, value.into()), &[]),
        ));
        assert_eq!(result.status, Status::Missed, "{pointer}");
        assert!(result.reason.starts_with(figure), "{result}");
    }
}

#[test]
fn what_was_not_compared_is_not_checked() {
    let slower = edited("/topics/orders/publish/p50_ms", 900.0.into());
    let one_fault = edited("/recoveries", json!([usual()["recoveries"][0]]));
    for (change, seeds, figures, limits, expected) in [
        ("none", 5, usual(), &[Kind::Forbid][..], Status::Met),
        ("none, in one seed", 1, usual(), &[Kind::Forbid], Status::Met),
        ("another spelling", 5, usual(), &[Kind::AtMost], Status::Met),
        ("a bound has gone", 5, usual(), &[], Status::NotChecked),
        ("a fault has gone", 5, one_fault, &[Kind::Forbid], Status::NotChecked),
        ("too few seeds", 1, slower, &[Kind::Forbid], Status::NotChecked),
    ] {
        let result = result(&judged(
            run(seeds, &usual(), &[Kind::Forbid]),
            run(seeds, &figures, limits),
        ));
        assert_eq!(result.status, expected, "{change}: {result}");
    }
}

#[test]
fn a_requirement_that_was_loosened_is_not_checked() {
    let with = |kind: Kind, name: &str, limit: u64, fault_kinds: &[&str]| {
        let mut requirement = Requirement::open(kind, name).met();
        requirement.limit = limit;
        requirement.subjects.push(SubjectResult::default());
        requirement.fault_kinds = fault_kinds.iter().map(|kind| (*kind).to_owned()).collect();
        let mut run = run(5, &usual(), &[]);
        run.scenarios[0].row.details.requirements.set(requirement);
        run
    };
    let limit = |kind, limit| with(kind, "repeated", limit, &[]);
    let nemesis = |kinds| with(Kind::Fault, NEMESIS, 0, kinds);
    for (strict, loose) in [
        (limit(Kind::Forbid, 0), limit(Kind::AtMost, 1)),
        (limit(Kind::AtMost, 0), limit(Kind::AtMost, 900)),
        (limit(Kind::AtLeast, 500), limit(Kind::AtLeast, 1)),
        (nemesis(&["kill", "slow_disk"]), nemesis(&["slow_disk"])),
    ] {
        let loosened = result(&judged(strict.clone(), loose.clone()));
        assert_eq!(loosened.status, Status::NotChecked, "{loosened}");
        assert_eq!(result(&judged(loose, strict)).status, Status::Met, "{loosened}");
    }
}

#[test]
fn renamed_groups_are_paired_by_their_topics() {
    let with = |inputs: [&str; 2], p50_ms: f64, names: [&str; 2]| {
        let mut figures = edited("/groups/billing/delay/p50_ms", p50_ms.into());
        figures["inputs"] = json!({ "billing": [inputs[0]], "archive": [inputs[1]] });
        let mut summary = serde_json::to_value(run(5, &figures, &[])).unwrap().to_string();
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
        let result = result(&judged(baseline, with(after, p50_ms, ["invoices", "trail"])));
        assert_eq!(result.status, expected, "{after:?}, {p50_ms}: {result}");
    }
}

#[test]
fn a_scenario_that_has_gone_is_not_checked() {
    let mut baseline = run(5, &usual(), &[]);
    baseline.scenarios.push(baseline.scenarios[0].clone());
    baseline.scenarios[1].row.scenario = "crash".to_owned();
    let run = judged(baseline, run(5, &usual(), &[]));
    assert_eq!(
        run.requirements().not_checked_lines(),
        ["not checked: baseline crash: only the baseline has this scenario"]
    );
}

#[test]
fn the_fix_of_a_loss_is_named_beside_its_price() {
    let lossy = edited("/anomalies/lost/orders", 240.into());
    let slower = edited("/topics/orders/publish/p50_ms", 90.0.into());
    let result = result(&judged(run(5, &lossy, &[]), run(5, &slower, &[])));
    let (gained, cost) = result.reason.split_once("; cost: ").unwrap();
    assert!(
        gained.starts_with("gained: lost in orders is 0, against 1,200"),
        "{gained}"
    );
    assert!(cost.starts_with("publish p50 in orders is 90 ms"), "{cost}");
}
