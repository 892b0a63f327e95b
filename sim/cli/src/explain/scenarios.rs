//! Explains scenarios: the user's under `scenarios/`, and the built-in ones.

use core::fmt::Write as _;
use std::path::PathBuf;
use std::sync::LazyLock;

use sim_events::checks::Check;
use sim_runner::load::files::{Found, Loaded, load, scan};
use sim_runner::load::shipped;
use sim_scenario::scenario::Expectation;

use crate::catalogue::SCENARIOS;
use crate::columns::columns;

/// Explains every scenario whose full name or last component is `name`, and lists the folder of that name.
pub fn named(name: &str) -> Vec<String> {
    let requested = name
        .trim_start_matches("shipped:")
        .trim_end_matches(".toml")
        .trim_matches('/');
    if requested.is_empty() {
        return Vec::new();
    }
    let mut names: Vec<String> = Vec::new();
    let mut texts = Vec::new();
    let mut folder: Vec<(String, String)> = Vec::new();
    static BUILT_IN: LazyLock<Vec<Found>> = LazyLock::new(|| scan(&shipped::everything()).found);
    // A user's file takes precedence over a shipped one of the same name.
    for found in scan(&[PathBuf::from(SCENARIOS)]).found.iter().chain(&*BUILT_IN) {
        let is_in = found
            .name
            .strip_prefix(requested)
            .is_some_and(|rest| rest.starts_with('/'));
        let is_match = found.name == requested || last_part(&found.name) == requested;
        if !is_in && !is_match || names.contains(&found.name) {
            continue;
        }
        let Ok(loaded) = load(found) else { continue };
        names.push(found.name.clone());
        match is_match {
            true => texts.push(text(&loaded)),
            false => folder.push((found.name.clone(), loaded.scenario.teaches)),
        }
    }
    if !folder.is_empty() {
        let rows: Vec<(&str, &str)> = folder.iter().map(|(name, teaches)| (&**name, &**teaches)).collect();
        texts.push(columns(&format!("{requested}: scenarios of this folder"), &rows));
    }
    texts
}

/// The name without its folders.
pub fn last_part(name: &str) -> &str {
    name.rsplit('/').next().unwrap_or(name)
}

fn text(loaded: &Loaded) -> String {
    let scenario = &loaded.scenario;
    let path = loaded.path.display();
    let mut text = format!("{} (scenario)\n  {}\n", scenario.name, scenario.teaches);
    let title = |id: &str| Check::from_name(id).map_or_else(|| id.to_owned(), Check::title);
    let titles = |ids: &[String]| ids.iter().map(|id| title(id)).collect::<Vec<_>>().join(", ");
    let expected = match &scenario.expect {
        Expectation::Pass => "no violation in any trial".to_owned(),
        Expectation::Finds(ids) => format!("some trial finds {}; nothing else is violated", titles(ids)),
    };
    let _ = writeln!(text, "  expected: {expected}");
    if !scenario.forbid.is_empty() {
        let _ = writeln!(
            text,
            "  forbidden, also where the contract allows it: {}",
            titles(&scenario.forbid)
        );
    }
    if !scenario.allow.is_empty() {
        let _ = writeln!(text, "  reported without failing a trial: {}", titles(&scenario.allow));
    }
    for (what, bounds) in [("at most", &scenario.at_most), ("at least", &scenario.at_least)] {
        for (check, count) in bounds {
            let _ = writeln!(text, "  in each trial {what}: {count} {}", check.title());
        }
    }
    for (what, bounds) in [
        ("at most", &scenario.counts_at_most),
        ("at least", &scenario.counts_at_least),
    ] {
        for (count, records) in bounds {
            let _ = writeln!(text, "  in each trial {what}: {records} {}", count.key());
        }
    }
    let _ = writeln!(
        text,
        "  allowed: anomalies that Kafka permits under these settings and faults; see `trial explain CHECK`"
    );
    let seeds = &scenario.seeds;
    let _ = writeln!(
        text,
        "  run it: trial run {path}  (seeds {}..{}, {:?} simulated)",
        seeds.start, seeds.end, scenario.duration
    );
    text += "  the file:\n";
    for line in loaded.sources.text().lines() {
        let _ = writeln!(text, "{}", format!("    {line}").trim_end());
    }
    text
}
