//! Law 13: a passing run reports no doubts. Law 17: every doubt names a way to resolve it.

use serde_json::{Value, json};

use super::counters::Checks;
use super::folder::Folder;
use super::scenario::{Scenario, text};
use super::{Case, Law};

pub(super) const PASSES: Law = Law::new("13 a pass has no doubts", 1.0, check_passes);
pub(super) const RESOLUTIONS: Law = Law::new("17 a doubt has a way out", 0.5, check_resolutions);

const QUIET: &str = "--no-keep --keep-at-most 0 --no-plots --jobs 1";

/// Phrases in the output that cast doubt on a result.
const DOUBTS: [&str; 6] = [
    "warning:",
    "not checked",
    "untested:",
    "does not promise",
    "could have broken",
    "differ from Kafka's",
];

/// The scenario with two limits that its trial easily meets, so that only a doubt can prevent a pass.
fn with_generous_limits(case: &Case<'_>) -> Scenario {
    let counts = ["lost", "skipped", "duplicated", "out-of-order"].into_iter();
    let count = case.choose(
        "count",
        counts.map(|count| (case.outcome.total(count) == 0).then_some(count)),
    );
    let reader = case.scenario.readers()[0];
    let bounds = [
        json!({ "that": format!("lag({reader})"), "below": 1_000_000 }),
        json!({ "that": format!("time_lag({reader})"), "below": "1h" }),
    ];
    let bound = case.choose("bound", bounds.map(Some));
    let scenario = case.scenario.with_measures(Vec::from_iter(bound));
    scenario.with("forbid", json!(Vec::from_iter(count)))
}

/// Runs a command, and returns its exit code with its stderr and stdout.
fn printed(folder: &Folder<'_>, arguments: &str) -> (Option<i32>, String) {
    let output = folder.command(arguments).output().expect("the command starts");
    let text = [output.stderr, output.stdout].concat();
    (output.status.code(), String::from_utf8_lossy(&text).into_owned())
}

fn run(folder: &Folder<'_>, scenario: &Scenario, flags: &str) -> (Option<i32>, String) {
    folder.write("law.toml", scenario);
    let arguments = format!("run law.toml {QUIET} --out out {flags}");
    printed(folder, arguments.trim_end())
}

fn check_passes(case: &Case<'_>, checks: &mut Checks) {
    let (folder, seed) = (Folder::new(case.trial), case.scenario.seed);
    let scenario = with_generous_limits(case);
    let seeds = format!("--seeds {seed}..{}", seed + 1);
    let (part, (exit, output)) = match seed % 8 {
        0 => {
            run(&folder, &scenario, &format!("--seeds {seed}..{} --shard 1/2", seed + 2));
            let (exit, output) = printed(&folder, "merge out --out merged");
            return checks.assert("a missing shard is no pass", exit != Some(0), &scenario, || output);
        }
        1 => {
            let fault_free = scenario.with("faults", json!([]));
            folder.write("law.toml", &fault_free);
            let (exit, output) = printed(
                &folder,
                "hunt law.toml --trials 1 --no-shrink --no-plots --jobs 1 --out out",
            );
            return checks.assert("a hunt without faults is no pass", exit != Some(0), &fault_free, || {
                output
            });
        }
        2..5 => (
            "the output of one trial",
            run(&folder, &scenario, &format!("--seed {seed}")),
        ),
        _ => ("the table of a sweep", run(&folder, &scenario, &seeds)),
    };
    if exit != Some(0) {
        return;
    }
    let overload = format!("{} cannot keep up", scenario.readers()[0]);
    let mut doubts = DOUBTS.into_iter().chain([overload.as_str()]);
    checks.assert(part, !doubts.any(|doubt| output.contains(doubt)), &scenario, || {
        output.clone()
    });

    let last_line = output.lines().last().unwrap_or_default();
    for count in ["lost", "skipped", "duplicated"] {
        if case.outcome.total(count) > 0 {
            let part = "the last line names the harm";
            checks.assert(part, last_line.contains(count), &scenario, || output.clone());
        }
    }
}

fn check_resolutions(case: &Case<'_>, checks: &mut Checks) {
    let (folder, flags) = (Folder::new(case.trial), format!("--seed {}", case.scenario.seed));
    let scenario = with_generous_limits(case);
    let (exit, output) = run(&folder, &scenario, &flags);
    let doubts = not_checked(&folder);
    if exit == Some(0) && doubts.is_empty() {
        let faster = scenario.editing("workers", |workers| workers["processing"] = json!("1ms"));
        // Skip faults that target a member by number: with different timing, that member may be idle.
        let hits_client = scenario.to_string().contains("\"client ");
        if let Some(faster) = faster.filter(|_| !hits_client) {
            let (_, output) = run(&folder, &faster, &flags);
            checks.assert(
                "a faster worker raises no doubt",
                not_checked(&folder).is_empty(),
                &faster,
                || output,
            );
        }
        return;
    }
    let Some(first) = doubts.first().filter(|_| exit != Some(1)) else {
        return;
    };
    for (_, reason) in &doubts {
        let names_edit = reason.contains("; ") || reason.contains(", so ");
        checks.assert("a doubt names an edit", names_edit, &scenario, || output.clone());
    }
    if let Some(edited) = edited(&scenario, &first.1) {
        let (exit, output) = run(&folder, &edited, &flags);
        let is_settled = exit != Some(64) && !not_checked(&folder).contains(first);
        return checks.assert("the edit settles it", is_settled, &edited, || output);
    }
    // Skip an inconclusive trial, because accepting its doubts cannot turn it into a pass.
    if folder.json("out/summary.json")["scenarios"][0]["row"]["verdict"] != "inconclusive" {
        let entry = |(title, _): &(String, String)| json!({ "requirement": title, "reason": "known" });
        let accepting = scenario.with("allow", doubts.iter().map(entry).collect());
        let (exit, output) = run(&folder, &accepting, &flags);
        checks.assert("accepting it gives a pass", exit == Some(0), &accepting, || output);
    }
}

/// The title and the reason of each requirement that the stored run has not checked.
fn not_checked(folder: &Folder<'_>) -> Vec<(String, String)> {
    let requirements = folder.requirements("out");
    let all = requirements.as_array().into_iter().flatten();
    let doubt = |one: &Value| {
        let title = format!("{} {}", text(&one["kind"]), text(&one["name"]));
        (title, text(&one["reason"]).to_owned())
    };
    all.filter(|one| one["status"] == "not_checked").map(doubt).collect()
}

/// Applies the edit that a doubt's `reason` suggests at its end. `None` if the edit cannot be applied mechanically.
fn edited(scenario: &Scenario, reason: &str) -> Option<Scenario> {
    let set = |scenario: &Scenario, list: &str, pointer: &[&str], value: Value| {
        let is_named = |table: &Value| reason.contains(&format!(" {} ", text(&table["name"])));
        scenario.editing(list, |table| {
            if is_named(table) {
                *pointer.iter().fold(table, |inner, key| &mut inner[key]) = value.clone();
            }
        })
    };
    let set_on_producers = |key: &str, value: Value| {
        // Other libraries have other names for these settings.
        let is_java = !scenario.to_string().contains("trial.client");
        let edited = set(scenario, "producers", &["config", key], value.clone());
        (edited.or_else(|| set(scenario, "workers", &["producer", key], value))).filter(|_| is_java)
    };
    match reason.rsplit("; ").next()? {
        "set `acks` to `all`" => set_on_producers("acks", json!("all")),
        "set `commit` to `after`" => set(scenario, "workers", &["commit"], json!("after")),
        "set it to false" => set(
            scenario,
            "topics",
            &["config", "unclean.leader.election.enable"],
            json!(false),
        ),
        "raise its `replication_factor`" if scenario.file["cluster"]["brokers"] != 1 => {
            set(scenario, "topics", &["replication_factor"], json!(2))
        }
        "raise `default.replication.factor`, with which a broker creates it" => {
            let mut cluster = scenario.file["cluster"].clone();
            cluster["config"]["default.replication.factor"] = json!(2);
            (cluster["brokers"] != 1).then(|| scenario.with("cluster", cluster))
        }
        "add members, or lower the load" => scenario.editing("producers", |producers| {
            producers["rate"] = json!(0.5);
            producers.as_object_mut().expect("a table").remove("schedule");
        }),
        _ => None,
    }
}
