//! Law 9: a requirement that the trial never tested is not reported as met.

use std::fs;

use serde_json::{Value, json};

use super::counters::Checks;
use super::folder::Folder;
use super::scenario::{Scenario, seconds, time};
use super::{Case, Law};

pub(super) const LAW: Law = Law::new("9 nothing tested is not met", 0.4, check);
pub(super) const BASELINES: Law = Law::new("9 nothing tested is not met: baselines", 0.12, check_baselines);
pub(super) const DRILLS: Law = Law::new("9 nothing tested is not met: drills", 0.02, check_drills);

fn check(case: &Case<'_>, checks: &mut Checks) {
    let reader = case.scenario.readers()[0];
    let scenario = case
        .scenario
        .with_measures(vec![json!({ "that": format!("recovery({reader})"), "below": "1h" })]);
    let variants: [Variant; 7] = [
        after_the_load,
        never_drawn,
        at_the_end,
        before_the_load,
        on_an_idle_group,
        without_effect,
        on_a_stopped_group,
    ];
    let variant = case.choose(LAW.name, variants.map(Some)).expect("all of them apply");
    let Some((change, scenario)) = variant(case, &scenario) else {
        return;
    };
    let folder = Folder::new(case.trial);
    let ending = folder.run(&scenario, 1, "out", "");
    let requirements = folder.requirements("out");
    let Some(requirements) = requirements.as_array() else {
        return;
    };
    let is_met = |one: &&Value| (one["kind"] == "fault" || one["kind"] == "measure") && one["status"] == "met";
    let met = Vec::from_iter(requirements.iter().filter(is_met));
    checks.assert(change, ending.exit != 0 && met.is_empty(), &scenario, || {
        format!("{ending:?}, and {met:?}")
    });
}

type Variant = fn(&Case<'_>, &Scenario) -> Option<(&'static str, Scenario)>;

fn after_the_load(case: &Case<'_>, scenario: &Scenario) -> Option<(&'static str, Scenario)> {
    let start = scenario.start();
    let scenario = scenario.editing("producers", |producers| producers["stop"] = time(start - 15))?;
    // The backlog must be gone before the fault too, since it is also load.
    let records = case.trial.records(&scenario).into_iter();
    let mut times = records.flat_map(|record| [record.sent, record.attempted, record.done]);
    let is_over = times.all(|time| time.is_none_or(|time| time < start as f64 - 2.0));
    is_over.then_some(("a fault after the load", scenario))
}

fn never_drawn(_: &Case<'_>, scenario: &Scenario) -> Option<(&'static str, Scenario)> {
    let scenario = scenario.editing("faults", |fault| fault["sometimes"] = json!(0.000_001))?;
    Some(("a fault that is never drawn", scenario.with_measures(Vec::new())))
}

fn at_the_end(_: &Case<'_>, scenario: &Scenario) -> Option<(&'static str, Scenario)> {
    let at = format!("{}ms", scenario.duration() * 1_000 - 10);
    let fault = json!({ "at": at, "kill": "broker 1" });
    Some(("a fault as the load ends", scenario.with("faults", json!([fault]))))
}

fn before_the_load(_: &Case<'_>, scenario: &Scenario) -> Option<(&'static str, Scenario)> {
    let scenario = scenario.editing("producers", |producers| {
        producers["start"] = time(24);
        producers.as_object_mut().expect("a table").remove("schedule");
    })?;
    let client = format!("client {}/1", scenario.readers()[0]);
    let fault = json!({ "at": "10s", "for": "5s", "pause": client });
    Some(("a fault before the load", scenario.with("faults", json!([fault]))))
}

fn on_an_idle_group(_: &Case<'_>, scenario: &Scenario) -> Option<(&'static str, Scenario)> {
    let fault = json!({ "at": time(scenario.start()), "for": "5s", "kill": "client archive/1" });
    let scenario = scenario
        .adding("topics", json!({ "name": "logs" }))
        .adding("workers", json!({ "name": "archive", "topics": ["logs"] }));
    Some(("a fault of an idle group", scenario.with("faults", json!([fault]))))
}

fn without_effect(_: &Case<'_>, scenario: &Scenario) -> Option<(&'static str, Scenario)> {
    let quota = json!({ "client_id": "nobody", "producer_byte_rate": "1B/s" });
    let fault = json!({ "at": time(scenario.start()), "for": "5s", "quota": quota });
    Some(("a quota for nobody", scenario.with("faults", json!([fault]))))
}

fn on_a_stopped_group(_: &Case<'_>, scenario: &Scenario) -> Option<(&'static str, Scenario)> {
    let start = scenario.start();
    let scenario = scenario.editing("workers", |workers| {
        workers["stop"] = time(start - 5);
        // An autoscaler would not let the workers stop.
        workers.as_object_mut().expect("a table").remove("autoscale");
    })?;
    let client = format!("client {}/1", scenario.readers()[0]);
    let fault = json!({ "at": time(start), "for": "5s", "pause": client });
    Some(("a fault of a stopped group", scenario.with("faults", json!([fault]))))
}

fn check_baselines(case: &Case<'_>, checks: &mut Checks) {
    let folder = Folder::new(case.trial);
    let reader = case.scenario.readers()[0];
    let scenario = case
        .scenario
        .with_measures(vec![json!({ "that": format!("lag({reader})"), "below": 1_000_000 })]);
    let scenario = scenario.with("at_most", json!({ "failed": 1_000_000 }));
    let scenario = scenario.with("expect", json!(["acknowledged"]));
    let shorter = scenario.editing("faults", |fault| {
        if let Some(length) = fault.get("for").map(seconds) {
            fault["for"] = json!(format!("{}ms", length * 950));
        }
    });
    // A commit flushes the producer, so `linger.ms` has no effect in transactions of the short default duration.
    let lingers = |producers: &Value| {
        let transactions = &producers["transactions"];
        transactions.is_null() || transactions["duration"].is_string()
    };
    let slower = scenario
        .editing("producers", |producers| producers["config"]["linger.ms"] = json!(900))
        .filter(|slower| slower.list("producers").iter().any(lingers));
    let variants = [
        Some(("a removed scenario", scenario.clone())),
        Some(("a removed fault", scenario.with("faults", json!([])))),
        Some(("a removed measure", scenario.with_measures(Vec::new()))),
        Some(("a removed limit", scenario.without("at_most"))),
        Some((
            "a loosened limit",
            scenario.with("at_most", json!({ "failed": 2_000_000 })),
        )),
        slower.map(|slower| ("too few seeds", slower)),
        shorter.map(|shorter| ("a shorter fault", shorter)),
        lighter(&scenario).map(|lighter| ("a lower rate", lighter)),
        Some((
            "a shorter duration",
            scenario.with("duration", time(scenario.duration() - 1)),
        )),
        Some(("a longer warm-up", scenario.with("warm_up", time(scenario.start() - 1)))),
        Some(("a removed expect", scenario.without("expect"))),
        Some(("a new allow entry", allowing(&scenario))),
    ];
    let (change, variant) = case.choose(BASELINES.name, variants).expect("some apply");
    if change == "a removed scenario" {
        folder.write(
            "suite/other.toml",
            &scenario
                .with("faults", json!([]))
                .with("duration", time(20))
                .with_measures(Vec::new()),
        );
    }
    // These changes alter the timing. With one seed, that alone could raise a doubt, even if Trial failed to notice
    // that the test is weaker. So use three seeds.
    let is_retimed = matches!(change, "a shorter fault" | "a lower rate");
    let seeds = if is_retimed { 3 } else { 1 };
    // Only a run that passes by itself shows what the comparison adds.
    if folder.run(&scenario, seeds, "before", "").exit != 0 {
        return;
    }
    let _ = fs::remove_file(folder.path.join("suite/other.toml"));
    let ending = folder.run(&variant, seeds, "after", "--baseline before");
    if ending.exit != 64 {
        checks.assert(change, ending.exit != 0, &scenario, || format!("{ending:?}"));
    }
}

fn check_drills(case: &Case<'_>, checks: &mut Checks) {
    let folder = Folder::new(case.trial);
    let scenario = &case.scenario;
    let variants = [
        lighter(scenario).map(|lighter| ("a lower rate in a drill", lighter, "")),
        Some(("a new allow entry in a drill", allowing(scenario), "")),
        Some(("fewer brokers in a drill", scenario.clone(), "--every-broker")),
    ];
    let (change, variant, flags) = case.choose(DRILLS.name, variants).expect("some apply");
    if folder.drill(scenario, "broker-crash", "before", flags).exit <= 1 {
        let ending = folder.drill(&variant, "broker-crash", "after", "--baseline before");
        checks.assert(change, ending.exit != 0, scenario, || format!("{ending:?}"));
    }
}

/// Lowers the producers' rate by 3 %, which is too little to show in any figure.
fn lighter(scenario: &Scenario) -> Option<Scenario> {
    scenario.editing("producers", |producers| {
        producers["rate"] = json!(producers["rate"].as_f64().expect("a rate") * 0.97);
    })
}

fn allowing(scenario: &Scenario) -> Scenario {
    scenario.adding("allow", json!("lost-write"))
}
