//! The shipped scenarios must end as their files expect, cost about what `lint` estimates, and together reach every
//! coverage mark.
//!
//! The scenarios run through the `trial` command, so that the variable `TRIAL` can select another build, such as a
//! faster one.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use libtest_mimic::{Failed, Trial};
use serde_json::Value;
use sim_runner::load::files;
use sim_runner::observers::reached::CoveragePoint;
use sim_scenario::scenario::cost::estimate;

/// The coverage marks that the scenarios must reach, so that their checks have something to judge.
const REQUIRED_MARKS: &str = include_str!("scenarios.reached");
/// The environment variable that makes this test executable act as the `trial` command.
pub const AS_COMMAND: &str = "TRIAL_AS_COMMAND";

pub fn trials() -> Vec<Trial> {
    let tour = Trial::test("scenarios::the tour runs, and alone misses marks", || {
        let missing = not_reached(&run("scenarios/tour")?);
        assert!(missing.contains("a disk was replaced"), "{missing:?}");
        assert!(!missing.contains("a process was killed"), "{missing:?}");
        Ok(())
    });
    let all = Trial::test("scenarios::all run, and reach every mark", || {
        let missing = not_reached(&run("scenarios")?);
        assert!(missing.is_empty(), "no shipped scenario reaches {missing:#?}");
        Ok(())
    });
    vec![tour, all.with_ignored_flag(true)]
}

fn not_reached(reached: &BTreeSet<String>) -> BTreeSet<String> {
    let (excused, responses): (Vec<&str>, Vec<&str>) = REQUIRED_MARKS
        .lines()
        .filter(|line| !line.starts_with('#'))
        .partition(|line| line.starts_with('-'));
    let events = CoveragePoint::events()
        .map(|mark| mark.to_string())
        .filter(|mark| !excused.iter().any(|line| line.starts_with(&format!("- {mark}:"))));
    events
        .chain(responses.into_iter().map(str::to_owned))
        .filter(|mark| !reached.contains(mark))
        .collect()
}

/// Runs the scenarios of a folder with the seeds that they declare, and returns the coverage marks that they reached.
fn run(folder: &str) -> Result<BTreeSet<String>, Failed> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let out = Path::new(env!("CARGO_TARGET_TMPDIR")).join(folder.replace('/', "-"));
    let _ = fs::remove_dir_all(&out);
    let binary = env::var_os("TRIAL").map_or_else(env::current_exe, |path| Ok(root.join(path)))?;
    let output = Command::new(binary)
        .args(["run", folder, "--json", "--reached", "--no-keep", "--no-plots", "--out"])
        .arg(&out)
        .args(["-E", "!programs/"].iter().filter(|_| folder == "scenarios"))
        .current_dir(&root)
        .env(AS_COMMAND, "1")
        .env_remove("TRIAL_SEED")
        .output()?;
    let summary = String::from_utf8(output.stderr)?;
    if !output.status.success() {
        return Err(summary.into());
    }
    let trials = serde_json::Deserializer::from_slice(&output.stdout).into_iter();
    check_costs_and_faults(root.join(folder), &trials.collect::<Result<Vec<Value>, _>>()?)?;
    fs::remove_dir_all(out)?;

    // `--reached` prints a count and a mark on each row.
    let rows = summary.lines().filter_map(|row| row.trim_start().split_once("  "));
    let marks = rows.filter(|(count, _)| count.parse::<u64>().is_ok());
    Ok(marks.map(|(_, mark)| mark.to_owned()).collect())
}

fn check_costs_and_faults(folder: PathBuf, trials: &[Value]) -> Result<(), Failed> {
    let mut errors = Vec::new();
    // Real programs need `trial run --exec`: tests/interop runs them.
    for found in files::find(&[folder])?
        .iter()
        .filter(|found| !found.name.starts_with("programs/"))
    {
        let (name, scenario) = (&found.name, files::load(found)?.scenario);
        let mut trials = trials.iter().filter(|trial| trial["scenario"] == **name);
        // Use the median trial, because a single random trial can be an outlier, for example with a retry storm.
        let cost = |trial: &Value| {
            let estimated = estimate(&scenario.case(trial["seed"].as_u64()?)).events;
            Some((estimated, trial["events"].as_u64()?))
        };
        let mut costs: Vec<(u64, u64)> = trials.clone().filter_map(cost).collect();
        costs.sort_by_key(|(estimated, events)| events * 1_000 / (estimated + 1));
        let &(estimated, events) = costs.get(costs.len() / 2).ok_or(format!("{name} did not run"))?;
        if estimated > 3 * events || events > 3 * estimated {
            errors.push(format!(
                "{name}: {estimated} events were estimated for the median trial, and there were {events}"
            ));
        }
        let has_faults = !scenario.faults.is_empty() || scenario.nemesis.is_some();
        if has_faults && trials.all(|trial| trial["faults_fired"] == 0) {
            errors.push(format!("{name}: no fault ever fired"));
        }
    }
    if errors.is_empty() {
        Ok(())
    } else {
        Err(errors.join("\n").into())
    }
}
