//! Law 2: if a fault delays or loses records for some time, the reported recovery time is about that long.

use serde_json::json;

use super::counters::Checks;
use super::measures;
use super::oracle::{Harm, Oracle};
use super::{Case, Law};

pub(super) const LAW: Law = Law::new("2 harm shows", 1.0, check);

fn check(case: &Case<'_>, checks: &mut Checks) {
    let (scenario, outcome) = (&case.scenario, &case.outcome);
    let recoveries = outcome.figures()["recoveries"]
        .as_array()
        .map_or(&[][..], Vec::as_slice);
    let of_group = |group| outcome.group(group)["recovery"].as_f64().unwrap_or(0.0);
    for group in scenario.readers() {
        let measure = measures::of("recovery", group);
        if let Some(ms) = outcome.value(&measure[0]) {
            let (table, file) = (of_group(group), scenario.with_measures(measure));
            checks.assert("one figure", (ms / 1e3 - table).abs() < 0.002, &file, || {
                format!("recovery({group}) is {ms} ms, and the table of groups has {table} s")
            });
        }
    }

    let (faulty, fault_free) = (&case.records, &case.trial.records(&scenario.with("faults", json!([]))));
    let oracle = Oracle {
        scenario,
        faulty,
        fault_free,
    };
    // The oracle cannot tell several faults apart, so all recovery times count from the start of the first fault.
    let start = scenario.start() as f64;
    // Skip a fault without effect (and so without a recovery) that came before the load. It still ends the wait of
    // `warm_start`, so the two trials can have different loads.
    if recoveries.is_empty() && fault_free.iter().all(|record| record.due > start) {
        return;
    }
    let ends = recoveries.iter().filter_map(|recovery| {
        let seconds = recovery["seconds"].as_f64().filter(|seconds| *seconds > 0.0)?;
        Some(recovery["at"].as_f64()? + seconds - start)
    });
    let recovery = ends.fold(0.0, f64::max);
    // A backlog drains faster once the load has ended, so a recovery that outlasts the load is only a lower bound.
    let load = scenario.duration() as f64 - start;

    // Exception to the law: if a group is scaled to zero at 10 s and returns at 45 s, one trial cannot tell how much
    // delay a fault at 40 s added, or whether that fault caused an outage at 100 s. The figures of that group and of
    // the trial are then reported as lower bounds, with one of the two reasons below, and meet no bound.
    let has_doubt = recoveries
        .iter()
        .any(|recovery| matches!(recovery["unfinished"].as_str(), Some("scaled_in" | "late_afterwards")));
    let mut assert_shows = |name: &str, recovery: f64, harm: Harm, is_in_doubt: bool| {
        if harm.outage_end > 0.0 && !is_in_doubt {
            checks.assert(
                "an outage",
                recovery >= harm.outage_end.min(load) / 2.0,
                scenario,
                || {
                    format!(
                        "{name} recovers in {recovery:.1} s, but its records were harmed for {:.1} s",
                        harm.outage_end
                    )
                },
            );
        }
    };
    let harm = oracle.of_trial();
    assert_shows("the trial", recovery, harm, has_doubt);
    if recoveries.len() == 1 && scenario.list("faults").len() == 1 {
        for group in scenario.readers() {
            let is_in_doubt = has_doubt && outcome.figures()["groups"][group]["is_recovered"] == false;
            assert_shows(group, of_group(group), oracle.of_group(group), is_in_doubt);
        }
    }
    // Exception to the law: a group that cannot keep up never returns to a usual delay, with or without a fault. For
    // example, two workers that take 300 ms per record, at 10 records a second, are further behind after every fault
    // than before it.
    if oracle.is_overloaded() {
        return checks.leave_out();
    }
    let expected = harm.end.min(load);
    let is_off = (recovery.min(load) - expected).abs() > (0.15 * expected).max(1.5);
    let error = is_off.then(|| format!("recovery is {recovery:.1} s, and the oracle has {:.1} s", harm.end));
    checks.estimate(expected, scenario, error);
}
