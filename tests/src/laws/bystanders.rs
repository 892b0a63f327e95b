//! Law 5: adding something unrelated (a bystander) to a scenario never turns a missed bound into a pass.

use serde_json::json;

use super::bounds::{self, Variant};
use super::counters::Checks;
use super::folder::Folder;
use super::measures::metric;
use super::scenario::{Scenario, seconds, time};
use super::{Case, Law};

pub(super) const LAW: Law = Law::new("5 bystanders hide nothing", 0.35, check);
pub(super) const BASELINES: Law = Law::new("5 bystanders hide nothing: baselines", 0.06, check_baselines);
pub(super) const DRILLS: Law = Law::new("5 bystanders hide nothing: drills", 0.02, check_drills);

/// A change that fails the baseline comparison must still fail it if both runs also have a larger fault and a slower
/// group.
fn check_baselines(case: &Case<'_>, checks: &mut Checks) {
    let fault_free = case.scenario.with("faults", json!([]));
    // Each change has a far larger effect than different timing could have.
    let member = format!("client {}/1", fault_free.readers()[0]);
    let killed = fault_free.adding("faults", json!({ "at": "20s", "for": "35s", "kill": member }));
    let session = |timeout_ms: u32| {
        killed.editing("workers", |workers| {
            workers["consumer"]["session.timeout.ms"] = json!(timeout_ms)
        })
    };
    let lingering = fault_free.editing("producers", |producers| producers["config"]["linger.ms"] = json!(900));
    let changes = [
        session(6_000)
            .zip(session(30_000))
            .map(|pair| ("a longer session", pair.into())),
        lingering.map(|lingering| ("a longer linger", [fault_free.clone(), lingering])),
    ];
    let Some((change, pair)) = case.choose(BASELINES.name, changes) else {
        return;
    };
    let verdict = |[before, after]: &[Scenario; 2]| {
        let folder = Folder::new(case.trial);
        folder.run(before, 3, "before", "");
        folder.run(after, 3, "after", "--baseline before");
        folder.json("after/summary.json")["scenarios"][0]["row"]["baseline"].clone()
    };
    if !verdict(&pair)["worse"][0].is_string() {
        return;
    }
    let beside = pair.map(|scenario| {
        let end = scenario.duration();
        let outage = json!({ "at": time(end + 1), "for": "40s", "stop": "all" });
        let scenario = scenario.adding("faults", outage).with("duration", time(end + 70));
        busy_group(&scenario).expect("it always applies").scenario
    });
    checks.held(change, 1);
    let verdict = verdict(&beside);
    // If neither run recovered, both figures are only lower bounds and cannot be compared, so the baseline is not
    // checked.
    let is_unknown = verdict["is_partial"] == true && verdict["notes"].to_string().contains("did not recover");
    if !verdict["worse"][0].is_string() && !is_unknown {
        checks.broke(change, "the second file is no worse than the first".to_owned(), &beside);
    }
}

/// A producer that changes to `acks=1` must fail a drill's baseline comparison, even if the baseline already has
/// another such producer.
fn check_drills(case: &Case<'_>, checks: &mut Checks) {
    let topic = &case.scenario.list("producers")[0]["topic"];
    let producers =
        |name: &str, acks: &str| json!({ "name": name, "topic": topic, "rate": 5, "config": { "acks": acks } });
    let fails = |scenario: &Scenario| {
        let folder = Folder::new(case.trial);
        let [before, after] = ["all", "1"].map(|acks| scenario.adding("producers", producers("kiosk", acks)));
        folder.drill(&before, "broker-crash", "before", "");
        folder.drill(&after, "broker-crash", "after", "--baseline before").exit == 1
    };
    if fails(&case.scenario) {
        let beside = case.scenario.adding("producers", producers("tracker", "1"));
        checks.assert("a known weakness", fails(&beside), &beside, || {
            "it hides that the producer kiosk goes from acks=all to acks=1".to_owned()
        });
    }
}

fn check(case: &Case<'_>, checks: &mut Checks) {
    let variants = [earlier_burst, earlier_fault, later_fault, busy_group].map(|variant| variant(&case.scenario));
    if let Some(variant) = case.choose(LAW.name, variants) {
        let mut missed = bounds::missed(&case.outcome, f64::INFINITY);
        // Exception to the law: a worker that still has an earlier backlog or earlier retries really does pause less.
        missed.retain(|bound| variant.shift == 0 || metric(bound) != "pause");
        bounds::check(case.trial, &case.scenario, &variant, &missed, |_, _| true, checks);
    }
}

/// Adds a minute's worth of records as one burst before the fault, so that even fast workers lag.
fn earlier_burst(scenario: &Scenario) -> Option<Variant> {
    let scenario = scenario.editing("producers", |producers| {
        let rate = producers["rate"].as_u64().expect("a whole rate");
        if producers.get("schedule").is_none() {
            producers["schedule"] = json!([{ "at": "25s", "for": "10ms", "rate": 6_000 * rate }]);
        }
    })?;
    postponed("an earlier burst", &scenario, 20)
}

fn earlier_fault(scenario: &Scenario) -> Option<Variant> {
    let mut variant = postponed("an earlier fault", scenario, 60)?;
    variant.scenario = with_pause(&variant.scenario, 20);
    Some(variant)
}

/// Delays the scenario's faults by `shift` seconds, so that the bystander's backlog has 30 s to drain.
fn postponed(change: &'static str, scenario: &Scenario, shift: u64) -> Option<Variant> {
    let later = scenario.editing("faults", |fault| fault["at"] = time(seconds(&fault["at"]) + shift))?;
    Some(Variant {
        change,
        scenario: later.with("duration", time(scenario.duration() + shift)),
        shift,
    })
}

fn later_fault(scenario: &Scenario) -> Option<Variant> {
    let end = scenario.duration();
    Variant::new(
        "a later fault",
        Some(with_pause(scenario, end + 1).with("duration", time(end + 45))),
    )
}

/// Pauses a client for 40 s. A broker fault would move leaders, and so change what the original fault hits.
fn with_pause(scenario: &Scenario, at: u64) -> Scenario {
    let client = format!("client {}/1", scenario.readers()[0]);
    scenario.adding("faults", json!({ "at": time(at), "for": "40s", "pause": client }))
}

/// Adds another topic, with a slow group that always has a large lag.
fn busy_group(scenario: &Scenario) -> Option<Variant> {
    let bursts = json!([{ "at": "12s", "for": "1s", "every": "20s", "rate": 300 }]);
    let producers =
        json!({ "name": "agent", "topic": "logs", "rate": 1, "schedule": bursts, "config": { "linger.ms": 200 } });
    let scenario = scenario
        .adding("topics", json!({ "name": "logs" }))
        .adding("producers", producers)
        .adding(
            "workers",
            json!({ "name": "archive", "topics": ["logs"], "processing": "50ms" }),
        );
    Variant::new("a busy group", Some(scenario))
}
