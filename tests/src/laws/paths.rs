//! Law 7: the same trials have the same results, whichever command runs or reads them.

use serde_json::{Value, json};

use super::counters::Checks;
use super::folder::{Folder, statuses};
use super::scenario::text;
use super::{Case, Law};

pub(super) const LAW: Law = Law::new("7 the path does not matter", 0.12, check);
pub(super) const DRILLS: Law = Law::new("7 the path does not matter: drills", 0.02, check_drills);

fn check(case: &Case<'_>, checks: &mut Checks) {
    let (folder, scenario) = (Folder::new(case.trial), case.limited());
    let full = folder.run(&scenario, 2, "whole", "");
    checks.assert("one last line", full.is_consistent(), &scenario, || format!("{full:?}"));

    let reported = folder.ending("report whole --no-plots --strict");
    checks.assert("report", reported == full, &scenario, || {
        format!("{reported:?} for {full:?}")
    });

    folder.run(&scenario, 2, "1", "--shard 1/2");
    folder.run(&scenario, 2, "2", "--shard 2/2");
    let merged = folder.ending("merge 2 1 --strict --out merged");
    let is_same = merged == full && folder.requirements("merged") == folder.requirements("whole");
    checks.assert("shards", is_same, &scenario, || format!("{merged:?} for {full:?}"));

    let of_run = case.trial.run(&scenario).json["requirements"].take();
    let of_replay = case.trial.run_with_records(&scenario).0.json["requirements"].take();
    checks.assert("replay", of_run == of_replay, &scenario, || {
        format!("{of_replay} for {of_run}")
    });

    // Wire evidence defines times differently, so only the counts must agree.
    let counts = scenario.with_measures(Vec::new()).with("evidence", json!("wire"));
    folder.run(&counts, 1, "wire", "");
    let seen = statuses(&of_run);
    for (name, status) in statuses(&folder.requirements("wire")) {
        checks.assert(
            "the wire",
            status == "not_checked" || status == seen[&name],
            &counts,
            || {
                format!(
                    "forbid {name} is {status} on the wire, and {} for the clients",
                    seen[&name]
                )
            },
        );
    }
}

fn check_drills(case: &Case<'_>, checks: &mut Checks) {
    let (folder, scenario) = (Folder::new(case.trial), case.limited());
    // Add a risk, so that the verdict line has more content to compare.
    let scenario = scenario.with("described", json!({ "risks": ["its logs are in /tmp"] }));
    let full = folder.drill(&scenario, "broker-crash", "whole", "");
    let drilled = folder.json("whole/drill.json");
    let Some(rows) = drilled["rows"].as_array() else { return };
    checks.assert("one last line", full.is_consistent(), &scenario, || format!("{full:?}"));

    let reported = folder.ending("report whole --no-plots --strict");
    checks.assert("report", reported == full, &scenario, || {
        format!("{reported:?} for {full:?}")
    });

    let row = rows.last().expect("a drill has a row");
    let file = format!("whole/{}/scenario.toml", text(&row["folder"]));
    let replay = folder
        .command(&format!("replay {file} --seed {} --json --no-plots", scenario.seed))
        .output();
    let replayed: Value = serde_json::from_slice(&replay.expect("the command starts").stdout).expect("a trial");
    for name in scenario.list("forbid") {
        let mut cells = row["cells"].as_array().expect("a row has cells").iter();
        let is_missed = cells.any(|cell| {
            cell["missed"]
                .as_array()
                .is_some_and(|all| all.iter().any(|one| one["name"] == *name))
        });
        let status = &statuses(&replayed["requirements"])[text(name)];
        checks.assert("a cell", is_missed == (status == "missed"), &scenario, || {
            format!("forbid {name} is {status} in the replay of {file}, unlike in its cells")
        });
    }
}
