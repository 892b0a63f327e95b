//! Earlier damage must not excuse a later defect: a quirk must still be a violation after an early data loss, offset
//! reset or topic recreation.
//!
//! Each quirk's scenario is delayed, and its clients keep running through the damage. Only a sample runs by default,
//! and the rest are long tests.

use std::time::Duration;

use libtest_mimic::{Failed, Trial};
use reports::units;
use sim::trial::{Wanted, run};
use sim_events::checks::{QUIRK_CHECKS, QuirkCheck};
use sim_scenario::scenario::parse::parse;
use toml::{Table, Value};

/// How long the quirk's scenario is delayed. By then the cluster has recovered from the damage.
const DELAY: Duration = Duration::from_secs(30);
const SEEDS: u64 = 12;
const SAMPLE: [&str; 2] = ["epoch-bump-mid-txn", "zombie-offset-commit"];

/// The quirks that may no longer take effect, because the damage has ended a client or moved a coordinator, or the
/// delay makes a fault miss its moment. Their trials must then be identical to those without the quirk.
const FRAGILE: [&str; 4] = [
    "group-load-partial-state",
    "late-produce-after-abort",
    "rebalance-waits-for-ever",
    "unstable-offset-ignored",
];

/// The name and the faults of each kind of damage. `TOPIC` stands for the scenario's first topic.
const DAMAGE: [(&str, &str); 5] = [
    ("a wipe", r#"{ at = "4s", for = "1s", wipe = "leader of TOPIC/0" }"#),
    (
        "a power loss",
        r#"{ at = "4s", for = "1s", power_loss = "leader of TOPIC/0" }"#,
    ),
    ("a blackout", r#"{ at = "4s", for = "1s", power_loss = "all" }"#),
    (
        "an offset reset",
        r#"{ at = "5s", for = "3s", hold = { from = "READERS", to = "all", api = "Fetch" } },
        { at = "7s", delete_records = { topic = "TOPIC" } }"#,
    ),
    ("a recreation", r#"{ at = "4s", for = "1s", delete_topic = "TOPIC" }"#),
];

pub fn trials() -> Vec<Trial> {
    let trials = QUIRK_CHECKS.into_iter().flat_map(|caught| {
        DAMAGE.into_iter().filter_map(move |(name, faults)| {
            let text = damaged(caught, faults)?;
            let name = format!("early_damage::{} after {name}", caught.quirk);
            let trial = Trial::test(name, move || stays_a_violation(caught, &text));
            Some(trial.with_ignored_flag(!SAMPLE.contains(&caught.quirk)))
        })
    });
    trials.collect()
}

/// Checks that some seed reports the quirk as a violation, and that no earlier seed excuses a finding that the quirk
/// causes after the damage.
fn stays_a_violation(caught: QuirkCheck, text: &str) -> Result<(), Failed> {
    let clean = parse(caught.quirk, "damaged.toml", text)?.scenario;
    let mut faulty = clean.clone();
    faulty.quirk_set.enable(caught.quirk)?;
    let mut has_effect = false;
    for seed in 0..SEEDS {
        let with = run(&faulty, seed, Wanted::default());
        if with.findings.violations(caught.by) > 0 {
            return Ok(());
        }
        let without = run(&clean, seed, Wanted::default());
        let late = with.findings.kept().iter().find(|finding| {
            finding.check == caught.by && finding.clause.is_some() && finding.at.time.seconds() > DELAY.as_secs_f64()
        });
        if let Some(late) = late.filter(|_| with.findings.allowed(caught.by) > without.findings.allowed(caught.by)) {
            return Err(format!("seed {seed} is excused: {late:?}\n{text}").into());
        }
        let is_found_by_another_check = !with.findings.is_clean() && without.findings.is_clean();
        has_effect |= with.digest != without.digest;
        if is_found_by_another_check || seed == 2 && !has_effect && FRAGILE.contains(&caught.quirk) {
            return Ok(());
        }
    }
    Err(format!("no violation in {SEEDS} seeds of\n{text}").into())
}

/// The quirk's scenario with `faults` inserted before its own faults, or `None` if they do not apply to it.
fn damaged(caught: QuirkCheck, faults: &str) -> Option<String> {
    let path = format!("{}/../scenarios/{}.toml", env!("CARGO_MANIFEST_DIR"), caught.scenario());
    let text = std::fs::read_to_string(path).expect("it is shipped");
    let mut scenario: Table = text.parse().expect("it is TOML");
    scenario.entry("duration").or_insert("60s".into());
    postpone(&mut scenario, &["duration"]);
    // Disable auto-creation, or a client would recreate the topic with other settings.
    let cluster = scenario
        .entry("cluster")
        .or_insert(Value::Table(Table::new()))
        .as_table_mut()?;
    let config = cluster.entry("config").or_insert(Value::Table(Table::new()));
    config
        .as_table_mut()?
        .insert("auto.create.topics.enable".to_owned(), false.into());
    let list = |key| scenario.get(key).and_then(Value::as_array).into_iter().flatten();
    let topic = list("topics").next()?["name"].as_str()?;
    let readers = list("consumers")
        .chain(list("workers"))
        .filter_map(|reader| reader["name"].as_str());
    let readers: Vec<String> = readers.map(|name| format!("client {name}/1")).collect();
    // The records of a compacted topic cannot be deleted.
    if faults.contains("delete_records") && (readers.is_empty() || text.contains(r#""compact""#)) {
        return None;
    }
    let faults = faults
        .replace("TOPIC", topic)
        .replace("READERS", &readers.join(" and "));
    let mut all: Value = format!("[{faults}]").parse().expect("they are TOML");
    all.as_array_mut()?.extend(list("faults").cloned());
    scenario.insert("faults".to_owned(), all);
    Some(scenario.to_string())
}

/// Adds `DELAY` to the keys `times` of a table, and to the times of its faults and clients.
fn postpone(table: &mut Table, times: &[&str]) {
    if table.contains_key("when") {
        table.entry("at").or_insert("0s".into());
    }
    if table.contains_key("stagger") {
        table.entry("start").or_insert("0s".into());
    }
    for (key, value) in table {
        match value {
            // `stop` is also a kind of fault, so its value may not be a time.
            Value::String(text) if times.contains(&key.as_str()) => {
                if let Ok(time) = units::duration(text) {
                    *text = format!("{}us", (time + DELAY).as_micros());
                }
            }
            Value::Array(items) => {
                for item in items.iter_mut().filter_map(Value::as_table_mut) {
                    postpone(item, &["at", "start", "stop", "until"]);
                }
            }
            _ => {}
        }
    }
}
