//! Tests of hunts on real programs that resume earlier hunts, run in shards, or are interrupted.

use std::collections::BTreeSet;
use std::fs;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixDatagram;
use std::process::{Child, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tests::text::AssertText as _;

use super::services::edited;
use super::{eventually, line, real};
use crate::Test;
use crate::test_dir::{CommandOutput, TestDir};

pub const TESTS: &[(&str, Test)] = tests![
    #[ignore = "long"]
    hunts_on_one_corpus_repeat_no_fault_despite_a_kill,
    #[ignore = "long"]
    four_shards_try_what_one_hunt_does_despite_a_kill,
    #[ignore = "long"]
    a_hunt_runs_earlier_findings_first_until_they_are_fixed,
    a_hunt_runs_no_trial_without_a_reason,
    #[ignore = "long"]
    a_trial_that_outlasts_the_budget_does_not_count,
    #[ignore = "long"]
    a_violation_counts_although_its_trial_outlasts_the_budget,
    a_hunt_reports_a_finding_that_does_not_repeat,
    a_failure_that_no_cold_trial_has_is_unconfirmed,
    a_failure_whose_confirmation_is_interrupted_is_unconfirmed,
    #[ignore = "long"]
    an_interrupted_hunt_reports_what_it_has_tried,
    #[ignore = "long"]
    a_hunt_prints_its_finding_before_shrinking_and_keeps_the_best_file,
];

/// `--no-strict` is needed because the scripts send no records, so the scenario's faults happen without load.
const HUNT: &str = "hunt billing.toml --exec --jobs 1 --no-strict";

fn service(dir: &TestDir, mode: &str) {
    edited(
        dir,
        mode,
        &[("exactly-once", "at-least-once"), ("rate = 20", "rate = 3")],
    );
}

/// Writes a scenario whose command is a shell script. The scenario has its own faults, so the hunt derives none.
fn job(dir: &TestDir, script: &str) {
    dir.write("job.sh", script);
    let scenario = "duration = '20s'\ncluster = { brokers = 1 }\ncommand = { run = 'sh job.sh' }\n\
         faults = [{ at = '3s', for = '1s', pause = 'broker 1' }, { at = '9s', for = '1s', pause = 'broker 1' }]";
    dir.write("billing.toml", scenario);
}

fn spawn(dir: &TestDir, flags: &str) -> Child {
    let mut command = real(dir, &format!("{HUNT} {flags}"));
    command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
}

fn signal(child: Child, signal: Signal) -> CommandOutput {
    kill_process(Pid::from_child(&child), signal).unwrap();
    CommandOutput::of(child.wait_with_output().unwrap())
}

fn hunt(dir: &TestDir, flags: &str) -> Vec<Value> {
    dir.real(&format!("{HUNT} --json {flags}")).ended(0).json()
}

/// A stdout that accepts one write and blocks on the next, and its reading end. The socket is prefilled with empty
/// datagrams.
fn output_for_one_line() -> (Stdio, UnixDatagram) {
    let (writer, reader) = UnixDatagram::pair().unwrap();
    writer.set_nonblocking(true).unwrap();
    while writer.send(&[]).is_ok() {}
    writer.set_nonblocking(false).unwrap();
    reader.set_nonblocking(true).unwrap();
    reader.recv(&mut [0]).unwrap();
    (Stdio::from(OwnedFd::from(writer)), reader)
}

/// Kills a hunt after its first trial, and resumes it up to `trials` trials. Returns the JSON lines of the trials that
/// counted.
fn killed_and_resumed(dir: &TestDir, flags: &str, out: &str, trials: usize) -> Vec<Value> {
    let flags = format!("{flags} --out {out}");
    let saved = || sim_hunt::Corpus::load(&dir.0.join(out)).map_or(0, |corpus| corpus.trials() as usize);
    // A hunt prints a trial before saving it, so with this stdout it cannot save a second trial, however late the kill
    // comes.
    let (output, reader) = output_for_one_line();
    let mut command = real(dir, &format!("{HUNT} {flags} --json --trials {trials}"));
    let child = command.stdout(output).stderr(Stdio::piped()).spawn().unwrap();
    eventually("a trial was saved", || (saved() > 0).then_some(()));
    signal(child, Signal::KILL).ended(-1);
    assert_eq!(saved(), 1);
    let mut buffer = vec![0; 64 << 10];
    let mut length = 0;
    while length == 0 {
        length = reader.recv(&mut buffer).unwrap();
    }
    let mut lines: Vec<Value> = vec![serde_json::from_slice(&buffer[..length]).unwrap()];
    lines.extend(hunt(dir, &format!("{flags} --trials {}", trials - 1)));
    lines
}

fn table(dir: &TestDir, folder: &str) -> Value {
    dir.first_row(folder)["derived"].clone()
}

fn faults(lines: &[Value]) -> Vec<&str> {
    let names = lines.iter().flat_map(|line| line["derived"].as_array().unwrap());
    names.map(|name| name.as_str().unwrap()).collect()
}

fn replay(dir: &TestDir, output: &CommandOutput) -> CommandOutput {
    dir.real(output.last_line().strip_prefix("trial ").unwrap())
}

fn hunts_on_one_corpus_repeat_no_fault_despite_a_kill(dir: &TestDir) {
    service(dir, "finds-partitions");
    let mut lines = hunt(dir, "--trials 2 --seed 1 --out first");
    lines.extend(killed_and_resumed(dir, "--seed 2 --corpus first", "second", 3));
    lines.extend(hunt(dir, "--trials 2 --seed 3 --corpus second --profile ci"));
    let tried = faults(&lines);
    assert_eq!(BTreeSet::from_iter(&tried).len(), tried.len(), "{tried:?}");

    let total = table(dir, "trial-runs/ci")["faults"].as_object().unwrap().len();
    let headline = format!(
        "tried {} of {total} faults ({} in this hunt)",
        tried.len(),
        faults(&lines[5..]).len()
    );
    for page in ["summary.md", "index.html"] {
        let text = dir.text(&format!("trial-runs/ci/{page}"));
        assert!(
            text.contains(&headline) && text.contains("Produce request"),
            "{headline}\n{text}"
        );
    }
    dir.text("trial-runs/ci/junit.xml").assert_contains("billing");
}

fn four_shards_try_what_one_hunt_does_despite_a_kill(dir: &TestDir) {
    service(dir, "finds-partitions");
    hunt(dir, "--trials 1 --out corpus");
    let unsharded = hunt(dir, "--trials 8 --corpus corpus --out whole");
    let mut parts = killed_and_resumed(dir, "--corpus corpus --shard 4/4", "s4", 2);
    for shard in 1..=3 {
        parts.extend(hunt(
            dir,
            &format!("--trials 2 --corpus corpus --shard {shard}/4 --out s{shard}"),
        ));
    }
    let digests = |lines: &[Value]| BTreeSet::from_iter(lines.iter().map(|line| line["digest"].to_string()));
    assert_eq!(digests(&parts), digests(&unsharded));
    let merged = dir.real("merge s1 s2 s3 s4 --shards 4 --out merged").ended(0);
    merged.prints("took effect/tried").prints("nothing found in 8 trials");
    assert_eq!(table(dir, "merged"), table(dir, "whole"));
    let next = hunt(dir, "--trials 1 --corpus merged --out next");
    assert!(faults(&next).iter().all(|fault| !faults(&unsharded).contains(fault)));
}

fn a_hunt_runs_earlier_findings_first_until_they_are_fixed(dir: &TestDir) {
    job(dir, "sleep 5; exit 1");
    let hunt = |flags: &str| dir.real(&format!("{HUNT} --trials 1 --fail-fast {flags}"));
    hunt("--out first").ended(1);
    let merged = dir.real("merge first --out merged").ended(1);
    fs::remove_dir_all(dir.0.join("first")).unwrap();
    merged.prints("trial replay merged/findings/");
    replay(dir, &merged).ended(1);

    let again = hunt("--corpus merged --out second --json").ended(1).json();
    assert_eq!((again.len(), &again[0]["earlier"]), (1, &Value::Bool(true)));
    job(dir, "sleep 5");
    hunt("--out second").ended(0).prints("its seed no longer reproduces it");
    job(dir, "sleep 6; exit 1");
    assert_eq!(
        hunt("--corpus second --out third --json").ended(1).json()[0]["earlier"],
        true
    );
}

fn a_hunt_runs_no_trial_without_a_reason(dir: &TestDir) {
    // A failing trial is run once more, to check that it repeats.
    for (code, flags, runs) in [(0, "--jobs 2", 3), (1, "--jobs 2", 4), (1, "--jobs 1 --fail-fast", 2)] {
        job(dir, &format!("echo run >>runs; exit {code}"));
        dir.write("runs", "");
        dir.real(&format!(
            "hunt billing.toml --exec --no-snapshots --no-shrink --no-strict --trials 3 {flags}"
        ))
        .ended(code);
        assert_eq!(dir.text("runs").lines().count(), runs, "{flags}");
    }
}

fn a_hunt_reports_a_finding_that_does_not_repeat(dir: &TestDir) {
    job(dir, "echo run >>runs; sleep $(wc -l <runs); exit 1");
    let output = dir.real(&format!("{HUNT} --trials 1 --out out")).ended(3);
    output.prints("is not deterministic");
    assert!(!output.last_line().contains("--exec"), "{}", output.out);
    replay(dir, &output).ended(1);
}

fn a_failure_that_no_cold_trial_has_is_unconfirmed(dir: &TestDir) {
    job(dir, "sleep 5; ! mkdir first");
    // The second hunt resumes the first, and all its own trials pass.
    for _ in 0..2 {
        let output = dir.real(&format!("{HUNT} --trials 1 --out out")).ended(2);
        output.prints("unconfirmed failure (command-failed");
        dir.real(output.last_line().strip_prefix("trial ").unwrap()).ended(1);
        dir.real("report out").ended(2);
    }
    dir.real(&format!("{HUNT} --trials 1 --out other")).ended(0);
    assert!(!dir.0.join("other/unconfirmed").exists());
}

fn a_failure_whose_confirmation_is_interrupted_is_unconfirmed(dir: &TestDir) {
    job(
        dir,
        "sleep 5; mkdir first && exit 1; while true; do touch waiting; sleep 0.001; done",
    );
    let child = spawn(dir, "--trials 1 --out out");
    eventually("the second run began", || dir.0.join("waiting").exists().then_some(()));
    let output = signal(child, Signal::INT).ended(2);
    output.prints("unconfirmed failure (command-failed");
    output.out.assert_lacks("nothing found");
    dir.real(output.last_line().strip_prefix("trial ").unwrap()).ended(1);
}

fn an_interrupted_hunt_reports_what_it_has_tried(dir: &TestDir) {
    service(dir, "correct");
    for (flags, out, has_summary) in [("", "whole", true), ("--shard 1/2", "shard", false)] {
        let mut child = spawn(dir, &format!("--for 1h --json --out {out} {flags}"));
        line(child.stdout.as_mut().unwrap());
        let output = signal(child, Signal::INT).ended(2);
        output
            .prints("took effect/tried")
            .prints("nothing found in")
            .prints("the hunt was interrupted");
        assert_eq!(dir.0.join(out).join("summary.json").exists(), has_summary);
    }
}

fn a_hunt_prints_its_finding_before_shrinking_and_keeps_the_best_file(dir: &TestDir) {
    // The first four runs are the finding, its repeat, its control and the first shrunk trial. The fifth run waits for
    // the signal.
    job(
        dir,
        "echo run >>runs; while [ $(wc -l <runs) = 5 ]; do touch waiting; sleep 0.001; done; sleep 5; exit 1",
    );
    let mut child = spawn(dir, "--trials 1 --no-snapshots --out out");
    eventually("the fifth run began", || dir.0.join("waiting").exists().then_some(()));
    let printed = [(); 3].map(|()| line(child.stdout.as_mut().unwrap())).join("\n");
    printed.assert_contains("found command-failed");
    printed.assert_contains("exited with code 1");
    let output = signal(child, Signal::INT).ended(1);
    output.prints("may not be minimal").prints("1 new finding in 1 trial");
    let file = output.last_line().split(' ').nth(2).unwrap();
    assert_eq!(dir.text(file).matches("[[faults]]").count(), 1);
    replay(dir, &output).ended(1).prints("the same signature and digest");
}

fn a_trial_that_outlasts_the_budget_does_not_count(dir: &TestDir) {
    // Only the first trial ends by itself.
    job(dir, "mkdir ran || sleep 10000000");
    let trials = hunt(dir, "--for 2s --no-snapshots");
    assert_eq!(trials.len(), 1, "{trials:?}");
}

fn a_violation_counts_although_its_trial_outlasts_the_budget(dir: &TestDir) {
    // The program fails from the second run on, and the second run does not end by itself.
    job(dir, "sleep 1; mkdir first || ! mkdir second || sleep 10000000");
    let program = "\nprograms = [{ name = 'job', command = 'mkdir started && sleep 1000' }]";
    dir.write("billing.toml", &(dir.text("billing.toml") + program));
    let output = dir.real(&format!("{HUNT} --for 3s --no-snapshots --no-shrink"));
    // A busy machine may spend the whole budget on the first trial.
    output.ended(dir.0.join("second").exists().into());
}
