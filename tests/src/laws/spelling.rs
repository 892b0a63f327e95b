//! Law 6: two ways to write the same requirements give the same results.

use serde_json::{Map, Value, json};

use super::counters::Checks;
use super::folder::{Folder, statuses};
use super::scenario::{Scenario, text};
use super::{Case, Law};

pub(super) const LAW: Law = Law::new("6 spelling does not matter", 0.15, check);
pub(super) const DRILLS: Law = Law::new("6 spelling does not matter: drills", 0.02, check_drills);

fn check(case: &Case<'_>, checks: &mut Checks) {
    let (folder, first) = (Folder::new(case.trial), case.limited());
    let endings = [
        folder.run(&first, 1, "first", ""),
        folder.run(&respelt(&first), 1, "second", ""),
    ];
    let results = ["first", "second"].map(|out| statuses(&folder.requirements(out)));
    let is_same = endings[0] == endings[1] && results[0] == results[1];
    checks.assert("a run", is_same, &first, || {
        format!("`at_most` changes the result: {endings:?}, {results:?}")
    });

    folder.ending("report second --no-plots --baseline first");
    let verdict = &folder.json("second/summary.json")["scenarios"][0]["row"]["baseline"];
    let is_same = verdict["worse"] == json!([]) && verdict["is_partial"].is_null();
    checks.assert("a baseline", is_same, &first, || {
        format!("it differs from its other spelling: {verdict}")
    });
}

fn check_drills(case: &Case<'_>, checks: &mut Checks) {
    let (folder, first) = (Folder::new(case.trial), case.limited());
    let drill = |scenario: &Scenario, kind: &str, out: &str| {
        let exit = folder.drill(scenario, kind, out, "").exit;
        (exit, folder.json(&format!("{out}/drill.json")))
    };
    let [(exit, forbid), (other_exit, at_most)] =
        [(&first, "first"), (&respelt(&first), "second")].map(|(scenario, out)| drill(scenario, "broker-crash", out));
    if forbid.is_null() {
        return;
    }
    let results = [&forbid, &at_most].map(|drill| (statuses(&drill["requirements"]), drill["planned_rows"].clone()));
    checks.assert(
        "forbid and at_most",
        exit == other_exit && results[0] == results[1],
        &first,
        || format!("the drills exit with {exit} and {other_exit}: {results:?}"),
    );

    // Give a group its topic's name, and check that the drill still blames a missed bound on the group. The bound of 1
    // ms is missed by any wait for a new member.
    let Some(workers) = first
        .list("workers")
        .iter()
        .find(|workers| workers.get("share").is_none())
    else {
        return;
    };
    let (name, topic) = (text(&workers["name"]), text(&workers["topics"][0]));
    let renamed = first.without("forbid").with("faults", json!([]));
    let renamed = renamed.with_measures(vec![json!({ "that": format!("time_lag({name})"), "below": "1ms" })]);
    let renamed = renamed
        .to_string()
        .replace(&format!("\"{name}\""), &format!("\"{topic}\""));
    let renamed = Scenario::parse(
        &renamed.replace(&format!("({name})"), &format!("({topic})")),
        first.seed,
    );
    let (_, drilled) = drill(&renamed, "consumer-crash", "third");
    let rows = drilled["rows"].as_array().into_iter().flatten();
    for cell in rows.flat_map(|row| row["cells"].as_array().expect("a row has cells")) {
        if cell["missed"][0]["name"] == format!("time_lag({topic})") {
            checks.assert(
                "a topic's name for a group",
                cell["subject"] == json!({ "group": topic }),
                &renamed,
                || format!("a group's bound is missed by {}", cell["subject"]),
            );
        }
    }
}

/// An equivalent scenario: each `forbid` entry becomes an `at_most` of 0, and the measures are reversed.
fn respelt(scenario: &Scenario) -> Scenario {
    let limits = scenario
        .list("forbid")
        .iter()
        .rev()
        .map(|name| (text(name).to_owned(), json!(0)));
    let measures = scenario.list("measures").iter().rev().cloned();
    let scenario = scenario.without("forbid").with_measures(measures.collect());
    scenario.with("at_most", Value::Object(Map::from_iter(limits)))
}
