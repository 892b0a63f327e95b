//! Law 17, for baselines: adding a test or improving the design never makes a passing baseline comparison fail.

use serde_json::{Value, json};

use super::counters::Checks;
use super::folder::Folder;
use super::scenario::{text, time};
use super::{Case, Law};

pub(super) const BASELINES: Law = Law::new("17 a further test is never red: baselines", 0.1, check);

fn check(case: &Case<'_>, checks: &mut Checks) {
    let reader = case.scenario.readers()[0];
    let bound = |below: u64| vec![json!({ "that": format!("lag({reader})"), "below": below })];
    let scenario = case.scenario.with_measures(bound(1_000_000));
    let producers = &scenario.list("producers")[0];
    let client = format!("client {}/1", text(&producers["name"]));
    let pause = json!({ "at": time(scenario.start() - 3), "for": "8s", "pause": client });
    let archive = json!({ "name": "archive", "topics": [producers["topic"]], "processing": "10ms" });
    let faster = scenario.editing("workers", |workers| {
        if workers.get("processing").is_some() {
            workers["processing"] = json!("100us");
        }
    });
    let variants = [
        Some(("a new scenario", scenario.clone())),
        Some(("a new group", scenario.adding("workers", archive))),
        Some(("a new fault", scenario.adding("faults", pause))),
        Some(("a tighter bound", scenario.with_measures(bound(900_000)))),
        Some(("a new limit", scenario.with("at_most", json!({ "failed": 1_000_000 })))),
        faster.map(|faster| ("a faster worker", faster)),
    ];
    let (change, variant) = case.choose(BASELINES.name, variants).expect("some apply");
    let folder = Folder::new(case.trial);
    if folder.run(&scenario, 3, "before", "").exit != 0 {
        return;
    }
    if change == "a new scenario" {
        folder.write("suite/other.toml", &scenario);
    }
    let ending = folder.run(&variant, 3, "after", "--baseline before");
    // Look only at the baseline requirements. The variant may fail for other reasons, as when its new fault affects no
    // work.
    let summary = folder.json("after/summary.json");
    let rows = summary["scenarios"].as_array().into_iter().flatten();
    let requirements = rows.filter_map(|scenario| scenario["row"]["requirements"].as_array());
    let is_failed = |one: &&Value| one["kind"] == "baseline" && one["status"] != "met";
    let failed = Vec::from_iter(requirements.flatten().filter(is_failed));
    if ending.exit == 64 {
        return;
    }
    checks.held(change, 1);
    if failed.is_empty() {
        return;
    }
    let (what, files) = (format!("{failed:?}"), [scenario.clone(), variant.clone()]);
    // Exception to the law: these two edits change the timing, and with it each seed's random outcomes. Three seeds
    // cannot always tell that from harm, so the violation counts only if more seeds repeat it.
    let is_luck = matches!(change, "a new group" | "a faster worker") && {
        folder.run(&scenario, 10, "before", "");
        folder.run(&variant, 10, "after", "--baseline before");
        let requirements = folder.requirements("after");
        !requirements.as_array().into_iter().flatten().any(|one| is_failed(&one))
    };
    if is_luck {
        checks.unconfirmed(change, what, &files);
    } else {
        checks.broke(change, what, &files);
    }
}
