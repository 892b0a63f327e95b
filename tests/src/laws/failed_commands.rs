//! Law 10: after a command fails, is killed or is rejected, the stored results never read as a pass.

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Stdio};

use serde_json::json;

use super::counters::Checks;
use super::folder::Folder;
use super::{Case, Law};

pub(super) const LAW: Law = Law::new("10 a failed command leaves no pass", 0.08, check);

fn check(case: &Case<'_>, checks: &mut Checks) {
    let (folder, scenario) = (Folder::new(case.trial), case.scenario.with("faults", json!([])));
    folder.write("law.toml", &scenario);
    let out = case.choose("out", [Some(""), Some(" --out out")]).expect("both apply");
    let report = if out.is_empty() { "report" } else { "report out" };
    let passes = || folder.ending(&format!("{report} --no-plots --strict")).exit == 0;
    let run = format!("run law.toml --no-plots --jobs 1{out}");
    if folder.ending(&format!("{run} --seed {}", scenario.seed)).exit != 0 || !passes() {
        return;
    }
    let failures = [
        ("a wrong setting", format!("{run} --set nonsense=1")),
        ("a wrong setting", format!("drill law.toml --set nonsense=1{out}")),
        ("a missing file", format!("hunt missing.toml{out}")),
        ("a missing baseline", format!("{run} --baseline missing")),
        ("a signal", String::new()),
        ("a second command", String::new()),
    ];
    let failures = failures.map(|failure| (failure.0 != "a second command" || !out.is_empty()).then_some(failure));
    let (change, command) = case.choose(LAW.name, failures).expect("some apply");
    if command.is_empty() {
        let mut first = started(&folder, &format!("{run} --seeds 0..100000 --no-keep --json"));
        let second = (change == "a second command").then(|| folder.ending(&format!("{run} --seed {}", scenario.seed)));
        first.kill().and_then(|()| first.wait()).expect("it can be killed");
        if let Some(second) = second {
            checks.assert(change, second.exit == 64, &scenario, || {
                format!("it was not refused: {second:?}")
            });
        }
    } else {
        assert_ne!(folder.ending(&command).exit, 0, "{command}");
    }
    checks.assert(change, !passes(), &scenario, || {
        format!("`trial {report} --strict` passes")
    });
    if command.is_empty() {
        let next = folder.ending(&format!("{run} --seed {}", scenario.seed));
        checks.assert("a dead command", next.exit == 0 && passes(), &scenario, || {
            format!("the next one gives {next:?}")
        });
    }
}

/// Spawns a command, and waits until it has finished its first trial.
fn started(folder: &Folder<'_>, arguments: &str) -> Child {
    let mut command = folder.command(arguments);
    let mut child = command
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .expect("the command starts");
    let out = child.stdout.as_mut().expect("it is piped");
    BufReader::new(out)
        .read_line(&mut String::new())
        .expect("a line for the first trial");
    child
}
