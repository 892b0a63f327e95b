//! Law 8: if the full trial misses a bound, a trial that stops during the breach or stall must not meet it.
//!
//! The two trials are nearly identical until the shorter one stops, so a violation needs no confirmation with further
//! seeds.

use serde_json::{Value, json};

use super::counters::Checks;
use super::folder::Folder;
use super::measures::{self, below, metric, subject};
use super::scenario::{Scenario, seconds, time};
use super::{Case, Law, bounds, oracle};

pub(super) const LAW: Law = Law::new("8 stopping early never helps", 0.25, check);

fn check(case: &Case<'_>, checks: &mut Checks) {
    check_ending(case, checks);
    // Trial rejects a scenario whose rolling restart outlasts the load.
    if case.scenario.fault_kinds().contains("rolling_restart") {
        return;
    }
    let stop = stop(&case.scenario);
    let shorter = cut(&case.scenario, stop);
    let is_abrupt = case.choose(LAW.name, [Some(false), Some(true)]) == Some(true);
    let (change, shorter) = if is_abrupt {
        ("no time to settle", shorter.with("settle", json!("1ms")))
    } else {
        ("a shorter load", shorter)
    };
    let mut bounds = [open_breaches(case), open_stalls(case, is_abrupt)].concat();
    if bounds.is_empty() {
        return;
    }
    let at_stop = Vec::from_iter(levels(&case.scenario).into_iter().map(|[_, at_stop]| at_stop));
    let outcome = case.trial.run(&shorter.with_measures([&bounds[..], &at_stop].concat()));
    // The last transactions before the load stops end differently, so keep only the breaches that are also ongoing in
    // the shorter trial.
    bounds.retain(|bound| {
        let level = at_stop.iter().find(|level| level["that"] == bound["that"]);
        level.is_none_or(|level| outcome.value(level) >= case.outcome.value(level))
    });
    checks.held(change, bounds.len());
    for bound in bounds.iter().filter(|bound| outcome.meets(bound)) {
        let evidence = outcome.result(bound)["evidence"].as_str().unwrap_or_default();
        let what = format!("the first file misses its bound, and the second stops early and meets it: {evidence}");
        let files = [&case.scenario, &shorter].map(|scenario| scenario.with_measures(vec![bound.clone()]));
        checks.broke(change, what, &files);
    }
}

/// Checks that a trial does not pass if it ended while a group that can keep up still had records to read.
fn check_ending(case: &Case<'_>, checks: &mut Checks) {
    // Recreate the topic. The group's offsets are then beyond the end of the new log, so records may remain unread.
    let reader = case.scenario.readers()[0];
    let recreation = json!({ "at": time(case.scenario.duration() - 15), "for": "2s", "delete_topic": case.scenario.topics_of(reader)[0] });
    let scenario = case.scenario.adding("faults", recreation);
    let folder = Folder::new(case.trial);
    if folder.run(&scenario, 1, "out", "").exit > 2 {
        return;
    }
    let row = &folder.json("out/summary.json")["scenarios"][0]["row"];
    let group = &row["record_counts"]["groups"][reader];
    if group["remaining"].as_u64() > Some(0) {
        let is_explained = row["verdict"] != "pass";
        checks.assert("records that remain", is_explained, &scenario, || {
            format!("it passes with {group}")
        });
    }
}

/// The second at which the shorter trial's load ends: before a failover, or about when the failover completes.
fn stop(scenario: &Scenario) -> u64 {
    scenario.start() + [4, 7, 12][(scenario.seed % 3) as usize]
}

fn cut(scenario: &Scenario, stop: u64) -> Scenario {
    let mut faults = scenario.list("faults").to_vec();
    faults.retain(|fault| seconds(&fault["at"]) < stop);
    scenario.with("duration", time(stop)).with("faults", faults.into())
}

/// The measures that this law needs from the full trial.
pub(super) fn measures(scenario: &Scenario) -> Vec<Value> {
    levels(scenario).concat()
}

/// Two measures for each gauge, such as lag: the worst value that persists for longer than the shorter trial could
/// show, and the minimum in the second before that trial stops.
fn levels(scenario: &Scenario) -> Vec<[Value; 2]> {
    let (start, stop) = (scenario.start(), stop(scenario));
    let mut levels = measures::of("under_replicated offline", "");
    for reader in scenario.readers() {
        levels.extend(measures::of("lag time_lag offset_lag", reader));
    }
    let pair = |level: &Value| {
        let that = &level["that"];
        // `for` needs a bound, so give it one that is never reached.
        let never = if metric(level) == "time_lag" {
            json!("1h")
        } else {
            json!(1_000_000)
        };
        [
            json!({ "that": that, "from": time(start - 5), "for": time(stop - start + 2), "below": never }),
            json!({ "that": that, "from": time(stop - 1), "until": time(stop), "aggregate": "min" }),
        ]
    };
    levels.iter().map(pair).collect()
}

/// Bounds with `for` that the full trial misses, and that are being breached when the shorter trial stops.
fn open_breaches(case: &Case<'_>) -> Vec<Value> {
    let bound = |[sustained, at_stop]: &[Value; 2]| {
        let level = case.outcome.value(sustained)?.min(case.outcome.value(at_stop)?);
        (level >= 1.0).then(|| below(sustained, &case.outcome.result(sustained)["unit"], 0.9 * level))
    };
    levels(&case.scenario).iter().filter_map(bound).collect()
}

/// Bounds on recovery and delay that the full trial misses, for groups that are stalled when the shorter trial stops.
///
/// The end of the load also ends the faults. If the trial then has time to settle, its records really do finish sooner:
/// when a pause is cut from 30 s to 4 s, the longest delay is 4 s. In that case the law applies only to recovery.
fn open_stalls(case: &Case<'_>, is_abrupt: bool) -> Vec<Value> {
    let records = &case.records;
    let (start, stop) = (case.scenario.start() as f64, stop(&case.scenario) as f64);
    let is_stalled = |group: &str| {
        let records = || {
            records
                .iter()
                .filter(|record| record.group == group && record.input.is_none())
        };
        let before = records().filter(|record| record.due < start);
        let usual = before.filter_map(oracle::wait).fold(0.0, f64::max);
        // Look for a record that has waited far longer than any before the fault, and keeps waiting for another second.
        records().any(|record| {
            record.sent.is_some_and(|sent| sent < stop)
                && record.due >= start
                && stop - record.due > 2.0 * usual + 2.0
                && record.attempted.is_some_and(|attempted| attempted > stop + 1.0)
        })
    };
    let mut bounds = bounds::missed(&case.outcome, f64::INFINITY);
    bounds.retain(|bound| match metric(bound) {
        "recovery" => is_stalled(subject(bound)),
        "processed_latency" => is_abrupt && bound.get("aggregate").is_none() && is_stalled(subject(bound)),
        _ => false,
    });
    for bound in &mut bounds {
        bound.as_object_mut().expect("a measure is a table").remove("until");
    }
    bounds
}
