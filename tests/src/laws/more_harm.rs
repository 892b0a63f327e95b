//! Law 4: a longer fault, a slower worker or a tighter bound never turns a missed bound into a pass.

use serde_json::{Map, Value, json};

use super::bounds::{self, Variant};
use super::counters::Checks;
use super::measures::{self, COUNTS, below, metric, subject, with};
use super::scenario::{Scenario, text, time};
use super::{Case, Law};

pub(super) const LAW: Law = Law::new("4 more harm never helps", 0.25, check);

fn check(case: &Case<'_>, checks: &mut Checks) {
    // Tighter bounds need no harmful fault and apply to any scenario, so a quarter of the seeds is enough.
    if case.scenario.seed.is_multiple_of(4) {
        return tighter_bounds(case, checks);
    }
    let variants = [longer_fault(&case.scenario), slower_workers(&case.scenario)];
    if let Some(variant) = case.choose(LAW.name, variants) {
        let mut missed = bounds::missed(&case.outcome, f64::INFINITY);
        // Exception to the law: a slower worker passes on its backlog more evenly, so the downstream group really does
        // lag less, for example by 35 records instead of 92 after the first group scales up from zero members.
        missed.retain(|bound| variant.change != SLOWER_WORKERS || !is_lag_behind_workers(&case.scenario, bound));
        bounds::check(case.trial, &case.scenario, &variant, &missed, |_, _| true, checks);
    }
}

/// Makes the fault last longer, if there is only one. With several faults that can help: a follower that stays down
/// longer cannot be elected uncleanly.
fn longer_fault(scenario: &Scenario) -> Option<Variant> {
    let length = scenario.length().filter(|_| scenario.list("faults").len() == 1)?;
    // A producer's backlog becomes lag only after the fault, which must therefore end within the measures' period.
    let longest = scenario.duration() - scenario.start() - 15;
    let longer = scenario.editing("faults", |fault| {
        fault["for"] = time((2 * length + 10).min(longest).max(length))
    });
    Variant::new("a longer fault", longer)
}

const SLOWER_WORKERS: &str = "slower workers";

/// Whether a bound is on the lag of a group that reads what workers write.
fn is_lag_behind_workers(scenario: &Scenario, bound: &Value) -> bool {
    let is_of_workers = |topic: &&str| {
        scenario
            .list("producers")
            .iter()
            .all(|producers| producers["topic"] != *topic)
    };
    matches!(metric(bound), "lag" | "time_lag") && scenario.topics_of(subject(bound)).iter().any(is_of_workers)
}

fn slower_workers(scenario: &Scenario) -> Option<Variant> {
    let slower = scenario.editing("workers", |workers| {
        let processing = workers.get("processing").map_or("0ms", text).trim_end_matches("ms");
        let ms: u64 = processing.parse().expect("processing is in milliseconds");
        workers["processing"] = json!(format!("{}ms", 2 * ms + 20));
    });
    Variant::new(SLOWER_WORKERS, slower)
}

/// Checks that every measure and count misses a bound that is slightly stricter than its value, and one that is much
/// stricter. Bounds do not change the trial, so the margin only needs to cover rounding.
fn tighter_bounds(case: &Case<'_>, checks: &mut Checks) {
    const CHANGE: &str = "a tighter bound";
    let mut bounds = Vec::new();
    for measure in [measures::all(&case.scenario), measures::delays(&case.scenario)].concat() {
        let (value, unit) = (case.outcome.value(&measure), &case.outcome.result(&measure)["unit"]);
        for share in [0.9, 0.1] {
            bounds.extend(match value {
                Some(value) if metric(&measure) == "on_time" => {
                    (value < 99.9).then(|| with(&measure, "above", json!(100.0 - (100.0 - value) * share)))
                }
                Some(value) => (value >= 0.01).then(|| below(&measure, unit, value * share)),
                None => None,
            });
        }
    }
    let totals = COUNTS.iter().map(|count| (count, case.outcome.total(count)));
    let limits: Map<String, Value> = totals
        .filter_map(|(count, total)| Some((count.to_string(), json!(total.checked_sub(1)?))))
        .collect();
    let limited = case.scenario.with("at_most", limits.clone().into());
    let outcome = case.trial.run(&limited.with_measures(bounds.clone()));

    checks.held(CHANGE, bounds.len() + limits.len());
    for bound in bounds.iter().filter(|bound| outcome.meets(bound)) {
        let what = format!("a bound inside the value is met: {}", outcome.result(bound)["evidence"]);
        checks.broke(CHANGE, what, &[case.scenario.with_measures(vec![bound.clone()])]);
    }
    let requirements = outcome.json["requirements"].as_array().map_or(&[][..], Vec::as_slice);
    let missed = (requirements.iter()).filter(|entry| entry["kind"] == "at_most" && entry["status"] == "missed");
    let missed = missed.count();
    if missed != limits.len() {
        let what = format!("each limit is 1 below its count, but only {missed} are missed");
        checks.broke(CHANGE, what, &[limited]);
    }
}
