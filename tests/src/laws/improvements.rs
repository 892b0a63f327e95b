//! Law 17, for baselines: a further test or a better design never turns green into red.

use serde_json::{Value, json};

use super::folder::Folder;
use super::scenario::{text, time};
use super::tally::Checks;
use super::{Case, Law};

pub(super) const BASELINES: Law = Law {
    name: "17 a further test is never red: baselines",
    share: 0.1,
    check,
};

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
    // The variant may be red by itself, as when its new fault touches no work.
    let summary = folder.json("after/summary.json");
    let rows = summary["scenarios"].as_array().into_iter().flatten();
    let requirements = rows.filter_map(|scenario| scenario["row"]["requirements"].as_array());
    let is_red = |one: &&Value| one["kind"] == "baseline" && one["status"] != "met";
    let red = Vec::from_iter(requirements.flatten().filter(is_red));
    if ending.exit == 64 {
        return;
    }
    checks.held(change, 1);
    if red.is_empty() {
        return;
    }
    let (what, files) = (format!("{red:?}"), [scenario.clone(), variant.clone()]);
    // This is an exception. These two edits change the timing, and so draw each seed's luck anew. Three seeds cannot
    // always tell that from harm, so the break counts only if more seeds repeat it.
    let is_luck = matches!(change, "a new group" | "a faster worker") && {
        folder.run(&scenario, 10, "before", "");
        folder.run(&variant, 10, "after", "--baseline before");
        let requirements = folder.requirements("after");
        !requirements.as_array().into_iter().flatten().any(|one| is_red(&one))
    };
    if is_luck {
        checks.unconfirmed(change, what, &files);
    } else {
        checks.broke(change, what, &files);
    }
}
