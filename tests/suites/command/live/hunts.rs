//! Hunts of real programs that continue each other, run in shards, or are interrupted.

use std::collections::BTreeSet;
use std::fs;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixDatagram;
use std::process::{Child, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use super::services::edited;
use super::{eventually, line, real};
use crate::Test;
use crate::place::{Place, Said};

pub const TESTS: &[(&str, Test)] = tests![
    #[ignore = "long"]
    hunts_on_one_corpus_repeat_no_fault_despite_a_kill,
    #[ignore = "long"]
    four_shards_try_what_one_hunt_does_despite_a_kill,
    a_hunt_runs_earlier_findings_first_until_they_are_fixed,
    a_hunt_runs_no_trial_without_a_reason,
    a_trial_that_outlasts_the_budget_does_not_count,
    a_violation_counts_although_its_trial_outlasts_the_budget,
    a_hunt_reports_a_finding_that_does_not_repeat,
    a_failure_that_no_cold_trial_has_is_unconfirmed,
    a_failure_whose_confirmation_is_interrupted_is_unconfirmed,
    #[ignore = "long"]
    an_interrupted_hunt_reports_what_it_has_tried,
    a_hunt_prints_its_finding_before_shrinking_and_keeps_the_best_file,
];

/// The scripts send no records, so the faults of their scenario meet no load.
const HUNT: &str = "hunt billing.toml --exec --jobs 1 --no-strict";

fn service(place: &Place, mode: &str) {
    edited(
        place,
        mode,
        &[("exactly-once", "at-least-once"), ("rate = 20", "rate = 3")],
    );
}

/// A scenario whose command is a shell script. It has faults of its own, so none are derived.
fn job(place: &Place, script: &str) {
    place.write("job.sh", script);
    place.write(
        "billing.toml",
        "duration = '20s'\ncluster = { brokers = 1 }\ncommand = { run = 'sh job.sh' }\n\
         faults = [{ at = '3s', for = '1s', pause = 'broker 1' }, { at = '9s', for = '1s', pause = 'broker 1' }]",
    );
}

fn spawn(place: &Place, flags: &str) -> Child {
    let mut command = real(place, &format!("{HUNT} {flags}"));
    command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
}

fn signal(child: Child, signal: Signal) -> Said {
    kill_process(Pid::from_child(&child), signal).unwrap();
    Said::of(child.wait_with_output().unwrap())
}

fn hunt(place: &Place, flags: &str) -> Vec<Value> {
    place.real(&format!("{HUNT} --json {flags}")).ended(0).json()
}

/// A standard output that takes one write and blocks at the next, and its other end. It is padded with empty messages.
fn output_for_one_line() -> (Stdio, UnixDatagram) {
    let (writer, reader) = UnixDatagram::pair().unwrap();
    writer.set_nonblocking(true).unwrap();
    while writer.send(&[]).is_ok() {}
    writer.set_nonblocking(false).unwrap();
    reader.set_nonblocking(true).unwrap();
    reader.recv(&mut [0]).unwrap();
    (Stdio::from(OwnedFd::from(writer)), reader)
}

/// Kills a hunt after its first trial, and resumes it. Returns the `trials` that counted.
fn killed_and_resumed(place: &Place, flags: &str, out: &str, trials: usize) -> Vec<Value> {
    let flags = format!("{flags} --out {out}");
    let saved = || sim_hunt::Corpus::load(&place.0.join(out)).map_or(0, |corpus| corpus.trials() as usize);
    // A hunt prints a trial before it saves it, so it cannot save a second one, however late the kill comes.
    let (output, reader) = output_for_one_line();
    let mut command = real(place, &format!("{HUNT} {flags} --json --trials {trials}"));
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
    lines.extend(hunt(place, &format!("{flags} --trials {}", trials - 1)));
    lines
}

fn table(place: &Place, folder: &str) -> Value {
    let summary: Value = serde_json::from_str(&place.text(&format!("{folder}/summary.json"))).unwrap();
    summary["scenarios"][0]["row"]["derived"].clone()
}

fn faults(lines: &[Value]) -> Vec<&str> {
    let names = lines.iter().flat_map(|line| line["derived"].as_array().unwrap());
    names.map(|name| name.as_str().unwrap()).collect()
}

fn replay(place: &Place, said: &Said) -> Said {
    place.real(said.last_line().strip_prefix("trial ").unwrap())
}

fn hunts_on_one_corpus_repeat_no_fault_despite_a_kill(place: &Place) {
    service(place, "finds-partitions");
    let mut lines = hunt(place, "--trials 2 --seed 1 --out first");
    lines.extend(killed_and_resumed(place, "--seed 2 --corpus first", "second", 3));
    lines.extend(hunt(place, "--trials 2 --seed 3 --corpus second --profile ci"));
    let tried = faults(&lines);
    assert_eq!(BTreeSet::from_iter(&tried).len(), tried.len(), "{tried:?}");

    let total = table(place, "trial-runs/ci")["faults"].as_object().unwrap().len();
    let headline = format!(
        "tried {} of {total} faults ({} in this hunt)",
        tried.len(),
        faults(&lines[5..]).len()
    );
    for page in ["summary.md", "index.html"] {
        let text = place.text(&format!("trial-runs/ci/{page}"));
        assert!(
            text.contains(&headline) && text.contains("Produce request"),
            "{headline}\n{text}"
        );
    }
    assert!(place.text("trial-runs/ci/junit.xml").contains("billing"));
}

fn four_shards_try_what_one_hunt_does_despite_a_kill(place: &Place) {
    service(place, "finds-partitions");
    hunt(place, "--trials 1 --out corpus");
    let whole = hunt(place, "--trials 8 --corpus corpus --out whole");
    let mut parts = killed_and_resumed(place, "--corpus corpus --shard 4/4", "s4", 2);
    for shard in 1..=3 {
        parts.extend(hunt(
            place,
            &format!("--trials 2 --corpus corpus --shard {shard}/4 --out s{shard}"),
        ));
    }
    let digests = |lines: &[Value]| BTreeSet::from_iter(lines.iter().map(|line| line["digest"].to_string()));
    assert_eq!(digests(&parts), digests(&whole));
    let merged = place.real("merge s1 s2 s3 s4 --shards 4 --out merged").ended(0);
    merged.prints("took effect/tried").prints("nothing found in 8 trials");
    assert_eq!(table(place, "merged"), table(place, "whole"));
    let next = hunt(place, "--trials 1 --corpus merged --out next");
    assert!(faults(&next).iter().all(|fault| !faults(&whole).contains(fault)));
}

fn a_hunt_runs_earlier_findings_first_until_they_are_fixed(place: &Place) {
    job(place, "sleep 5; exit 1");
    let hunt = |flags: &str| place.real(&format!("{HUNT} --trials 1 --fail-fast {flags}"));
    hunt("--out first").ended(1);
    let merged = place.real("merge first --out merged").ended(1);
    fs::remove_dir_all(place.0.join("first")).unwrap();
    merged.prints("trial replay merged/findings/");
    replay(place, &merged).ended(1);

    let again = hunt("--corpus merged --out second --json").ended(1).json();
    assert_eq!((again.len(), &again[0]["earlier"]), (1, &Value::Bool(true)));
    job(place, "sleep 5");
    hunt("--out second").ended(0).prints("its seed no longer reproduces it");
    job(place, "sleep 6; exit 1");
    assert_eq!(
        hunt("--corpus second --out third --json").ended(1).json()[0]["earlier"],
        true
    );
}

fn a_hunt_runs_no_trial_without_a_reason(place: &Place) {
    // A finding runs once more, to see that it repeats.
    for (code, flags, runs) in [(0, "--jobs 2", 3), (1, "--jobs 2", 4), (1, "--jobs 1 --fail-fast", 2)] {
        job(place, &format!("echo run >>runs; exit {code}"));
        place.write("runs", "");
        place
            .real(&format!(
                "hunt billing.toml --exec --no-snapshots --no-shrink --no-strict --trials 3 {flags}"
            ))
            .ended(code);
        assert_eq!(place.text("runs").lines().count(), runs, "{flags}");
    }
}

fn a_hunt_reports_a_finding_that_does_not_repeat(place: &Place) {
    job(place, "echo run >>runs; sleep $(wc -l <runs); exit 1");
    let said = place.real(&format!("{HUNT} --trials 1 --out out")).ended(3);
    said.prints("is not deterministic");
    assert!(!said.last_line().contains("--exec"), "{}", said.out);
    replay(place, &said).ended(1);
}

fn a_failure_that_no_cold_trial_has_is_unconfirmed(place: &Place) {
    job(place, "sleep 5; ! mkdir first");
    // The second hunt resumes the first, and all its own trials pass.
    for _ in 0..2 {
        let said = place.real(&format!("{HUNT} --trials 1 --out out")).ended(2);
        said.prints("unconfirmed failure (command-failed");
        place.real(said.last_line().strip_prefix("trial ").unwrap()).ended(1);
        place.real("report out").ended(2);
    }
    place.real(&format!("{HUNT} --trials 1 --out other")).ended(0);
    assert!(!place.0.join("other/unconfirmed").exists());
}

fn a_failure_whose_confirmation_is_interrupted_is_unconfirmed(place: &Place) {
    job(
        place,
        "sleep 5; mkdir first && exit 1; while true; do touch waiting; sleep 0.001; done",
    );
    let child = spawn(place, "--trials 1 --out out");
    eventually("the second run began", || {
        place.0.join("waiting").exists().then_some(())
    });
    let said = signal(child, Signal::INT).ended(2);
    said.prints("unconfirmed failure (command-failed");
    assert!(!said.out.contains("nothing found"), "{}", said.out);
    place.real(said.last_line().strip_prefix("trial ").unwrap()).ended(1);
}

fn an_interrupted_hunt_reports_what_it_has_tried(place: &Place) {
    service(place, "correct");
    for (flags, out, has_summary) in [("", "whole", true), ("--shard 1/2", "shard", false)] {
        let mut child = spawn(place, &format!("--for 1h --json --out {out} {flags}"));
        line(child.stdout.as_mut().unwrap());
        let said = signal(child, Signal::INT).ended(2);
        said.prints("took effect/tried")
            .prints("nothing found in")
            .prints("the hunt was interrupted");
        assert_eq!(place.0.join(out).join("summary.json").exists(), has_summary);
    }
}

fn a_hunt_prints_its_finding_before_shrinking_and_keeps_the_best_file(place: &Place) {
    // The fifth run follows the finding, its repeat, its control and the first smaller trial. It waits for the signal.
    job(
        place,
        "echo run >>runs; while [ $(wc -l <runs) = 5 ]; do touch waiting; sleep 0.001; done; sleep 5; exit 1",
    );
    let mut child = spawn(place, "--trials 1 --no-snapshots --out out");
    eventually("the fifth run began", || place.0.join("waiting").exists().then_some(()));
    let printed = [(); 3].map(|()| line(child.stdout.as_mut().unwrap())).join("\n");
    assert!(
        printed.contains("found command-failed") && printed.contains("exited with code 1"),
        "{printed}"
    );
    let said = signal(child, Signal::INT).ended(1);
    said.prints("may not be minimal").prints("1 new finding in 1 trial");
    let file = said.last_line().split(' ').nth(2).unwrap();
    assert_eq!(place.text(file).matches("[[faults]]").count(), 1);
    replay(place, &said).ended(1).prints("the same signature and digest");
}

fn a_trial_that_outlasts_the_budget_does_not_count(place: &Place) {
    // Only the first trial ends by itself.
    job(place, "mkdir ran || sleep 10000000");
    let trials = hunt(place, "--for 2s --no-snapshots");
    assert_eq!(trials.len(), 1, "{trials:?}");
}

fn a_violation_counts_although_its_trial_outlasts_the_budget(place: &Place) {
    // The program fails from the second run on, and the second run does not end by itself.
    job(place, "sleep 1; mkdir first || ! mkdir second || sleep 10000000");
    let program = "\nprograms = [{ name = 'job', command = 'mkdir started && sleep 1000' }]";
    place.write("billing.toml", &(place.text("billing.toml") + program));
    let said = place.real(&format!("{HUNT} --for 3s --no-snapshots --no-shrink"));
    // A busy machine may spend the whole budget on the first trial.
    said.ended(place.0.join("second").exists().into());
}
