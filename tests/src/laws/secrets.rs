//! Law 21: a fake secret, placed in any setting that Trial treats as secret, never appears in the output.

use std::fs;
use std::path::Path;

use serde_json::json;

use super::counters::Checks;
use super::folder::Folder;
use super::{Case, Law};

pub(super) const LAW: Law = Law::new("21 a secret stays in", 0.3, check);

/// A substring of every fake secret, which no output format escapes.
const MARKER: &str = "Zq7MadeUp";

fn check(case: &Case<'_>, checks: &mut Checks) {
    let secret = ["", "'<&>*_", "\"é\\"].map(|special| Some(format!("{MARKER}{special}{}", case.scenario.seed)));
    let secret = case.choose("secret", secret).expect("all apply");
    let jaas = format!("PlainLoginModule required username=\"me\" password={};", json!(secret));
    let settings = [
        ("ssl.key.password", secret.clone()),
        ("ssl.keystore.key", secret.clone()),
        ("ssl.key.pem", secret.clone()),
        ("basic.auth.user.info", format!("me:{secret}")),
        ("sasl.jaas.config", jaas),
    ];
    let (key, value) = case.choose("setting", settings.map(Some)).expect("all apply");
    // Make the trial miss a bound, so that Trial prints commands and keeps files.
    let bound = json!({ "that": format!("lag({})", case.scenario.readers()[0]), "below": 0.5 });
    let plain = case.scenario.with("faults", json!([])).with_measures(vec![bound]);
    let scenario = plain.editing("producers", |producer| producer["config"][key] = json!(value));
    let scenario = scenario.expect("every scenario has a producer");
    let (text, seed) = (scenario.to_string(), scenario.seed);

    let folder = Folder::new(case.trial);
    let mut assert_hides = |part, text: String, command: &str, set: Option<String>, exits: &[i32]| {
        fs::write(folder.path.join("law.toml"), text).expect("a scenario file");
        let mut process = folder.command(command);
        process.args(set.iter().flat_map(|set| ["--set", set]));
        let output = process.output().expect("the command starts");
        let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        let mut leaks = Vec::from_iter(printed.lines().filter(|line| line.contains(MARKER)).map(str::to_owned));
        find_leaks(&folder.path.join("out"), &mut leaks);
        if output.status.code().is_some_and(|exit| exits.contains(&exit)) {
            checks.assert(part, leaks.is_empty(), &scenario, || {
                format!("`trial {command}` with {set:?} shows {secret} in {leaks:#?}")
            });
        }
    };
    let set = |producer: &str| Some(format!("producers.{producer}.config.{key}={value}"));
    let unknown_key = text.replace("rate = ", "rat = ");
    assert_hides("a wrong key", unknown_key, "lint law.toml --json", None, &[64]);
    let unclosed = text.replace("rate = ", "rate = \"");
    assert_hides("wrong syntax", unclosed, "drill law.toml --out out", None, &[64]);
    assert_hides(
        "a wrong --set",
        text.clone(),
        "run law.toml --out out",
        set("absent"),
        &[64],
    );
    assert_hides(
        "a wrong flag",
        text.clone(),
        "run law.toml --out out",
        set("a b"),
        &[64],
    );
    let run = format!(
        "run law.toml --seed {seed} --no-plots --json --annotations --out out --junit out/j.xml --markdown out/m.md"
    );
    assert_hides("a failed run", text, &run, set("0"), &[1]);
}

/// Adds the paths of the files below `folder` that contain the secret to `leaks`.
fn find_leaks(folder: &Path, leaks: &mut Vec<String>) {
    for entry in fs::read_dir(folder).into_iter().flatten() {
        let path = entry.expect("the folder can be listed").path();
        if path.is_dir() {
            find_leaks(&path, leaks);
        } else if fs::read(&path).is_ok_and(|bytes| String::from_utf8_lossy(&bytes).contains(MARKER)) {
            leaks.push(path.display().to_string());
        }
    }
}
