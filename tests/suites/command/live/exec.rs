//! `trial run --exec --real-time`: commands, programs and pipelines.

use std::fs;
use std::process::Stdio;

use rustix::process::{Pid, test_kill_process};
use tests::text::AssertText as _;

use super::{eventually, real};
use crate::Test;
use crate::test_dir::{CommandOutput, TestDir};

pub const TESTS: &[(&str, Test)] = tests![
    the_run_ends_with_its_command_and_keeps_its_output,
    #[ignore = "long"]
    a_correct_pipeline_passes_across_a_kill_and_a_pause,
    #[ignore = "long"]
    a_pipeline_is_held_to_its_guarantee,
    #[ignore = "long"]
    a_program_that_hangs_is_a_stall,
    #[ignore = "long"]
    a_crash_shows_the_last_lines_and_the_record,
    a_pipeline_that_nobody_runs_does_not_pass,
    #[ignore = "long"]
    only_exec_runs_the_commands_of_a_file,
    #[ignore = "long"]
    no_child_outlives_a_kill_9,
    seeds_run_at_once_on_ports_of_their_own,
];

/// Writes `billing.toml`, whose program is [`super::billing`].
pub(super) fn billing(dir: &TestDir, mode: &str, guarantee: &str, more: &str) {
    let executable = serde_json::to_string(&std::env::current_exe().unwrap()).unwrap();
    let text = format!(
        r#"duration = "5s"
settle = "12s"
cluster = {{ brokers = 1, config = {{ "offsets.topic.num.partitions" = 1, "offsets.topic.replication.factor" = 1 }} }}
topics = [{{ name = "orders", partitions = 1, replication_factor = 1 }}, {{ name = "invoices", partitions = 1, replication_factor = 1 }}]
producers = [{{ name = "shop", topic = "orders", rate = 20, value = '{{"order": {{"id": ${{id}}}}}}' }}]
programs = [{{ name = "billing", command = [{executable}, "--billing", "{mode}"] }}]
pipelines = [{{ input = "orders", outputs = ["invoices"], match = "json:order.id", guarantee = "{guarantee}" }}]
{more}"#
    );
    dir.write("billing.toml", &text);
}

fn signature(output: &CommandOutput) -> String {
    output.json()[0]["signature"].as_str().unwrap_or_default().to_owned()
}

fn the_run_ends_with_its_command_and_keeps_its_output(dir: &TestDir) {
    dir.write("long.toml", "duration = \"1h\"");
    let exec = |script: &str| {
        CommandOutput::by(real(dir, "run long.toml --exec --real-time --out out --verbose -- sh -c").arg(script))
    };
    let output = exec("echo to $KAFKA_BOOTSTRAP_SERVERS; echo oops >&2").ended(0);
    output.out.assert_starts_with("to 127.0.0.1:");
    output.prints_out("not checked");
    let log = dir.text("out/long/0/command.log");
    log.assert_contains("to 127.0.0.1:");
    log.assert_contains("oops");

    let output = exec("echo no such order >&2; exit 3").ended(1);
    output.prints_out("the command printed: no such order");
    output.prints_out("the command exited with code 3");
    let output = dir
        .real("run long.toml --exec --real-time --out out -- ./missing")
        .ended(1);
    output.prints_out("could not start");
    dir.real("run long.toml --exec --real-time --out out").ended(64);
}

fn a_correct_pipeline_passes_across_a_kill_and_a_pause(dir: &TestDir) {
    dir.draw_plots();
    let faults = r#"faults = [{ at = "3s", pause = "client billing/1", for = "300ms" }, { at = "4s", kill = "client billing/1", for = "300ms" }]"#;
    billing(dir, "correct", "at-least-once", faults);
    let output = dir
        .real("run billing.toml --exec --real-time --out out --json")
        .ended(0);
    output.prints_err("2 of 2 faults took effect");
    let log = dir.text("out/billing/0/billing-1.log");
    assert!(
        log.lines()
            .any(|line| line.starts_with("billing/1 starts at") && !line.ends_with(" 0")),
        "{log}"
    );
    assert!(dir.0.join("out/billing/0/lag.svg").is_file());

    let replayed = dir.real("replay out/billing/0 --json").ended(0);
    assert_eq!(replayed.json()[0]["digest"], output.json()[0]["digest"]);
}

fn a_pipeline_is_held_to_its_guarantee(dir: &TestDir) {
    for (mode, guarantee, exit, check) in [
        ("drops", "at-least-once", 1, "missing-output"),
        ("drops", "at-most-once", 0, "missing-output"),
        ("repeats", "exactly-once", 1, "duplicate-output"),
        ("repeats", "at-least-once", 0, "duplicate-output"),
    ] {
        billing(dir, mode, guarantee, "");
        let output = dir
            .real("run billing.toml --exec --real-time --out out --json")
            .ended(exit);
        assert!(
            output.err.contains(check) && output.err.contains("offset 3 of orders/0"),
            "{mode}, {guarantee}: {}",
            output.err
        );
        assert_eq!(
            signature(&dir.real("replay out/billing/0 --json").ended(exit)),
            signature(&output)
        );
    }
}

fn a_program_that_hangs_is_a_stall(dir: &TestDir) {
    billing(dir, "hangs", "at-least-once", "");
    let output = dir
        .real("run billing.toml --exec --real-time --out out --json")
        .ended(1);
    assert!(signature(&output).starts_with("stalled-consumer"), "{}", output.err);
    // Allowing the stall does not make the pipeline pass, because its inputs were never checked.
    let output = dir.real("replay out/billing/0 --allow stalled-consumer").ended(2);
    output.prints("inconclusive: the pipeline from orders had work left");
}

fn a_crash_shows_the_last_lines_and_the_record(dir: &TestDir) {
    billing(dir, "crashes", "at-least-once", "");
    for line in [
        "run billing.toml --exec --real-time --out out --json",
        "replay out/billing/0 --json",
    ] {
        let output = dir.real(line).ended(1);
        for cause in ["after printing `cannot parse it`", "the record at offset 3 of orders/0"] {
            output.prints_out(cause);
        }
    }
}

fn a_pipeline_that_nobody_runs_does_not_pass(dir: &TestDir) {
    let scenario = r#"pipelines = [{ input = "orders", outputs = ["invoices"], match = "key" }]"#;
    dir.write("idle.toml", scenario);
    let output = dir.real("run idle.toml --exec --real-time --out out -- true").ended(2);
    output.prints_out("was not tested");
}

fn only_exec_runs_the_commands_of_a_file(dir: &TestDir) {
    let scenario = "duration = \"3s\"\nprograms = [{ name = \"job\", command = \"touch ran\" }]";
    dir.write("job.toml", scenario);
    let output = dir.real("run job.toml --out out").ended(4);
    output.prints_err("trial run FILE --exec");
    dir.real("lint job.toml").ended(0);
    let mut server = real(dir, "serve job.toml --port 0 --out out");
    let mut server = server.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    super::line(server.stdout.as_mut().unwrap()).assert_starts_with("bootstrap.servers=");
    rustix::process::kill_process(Pid::from_child(&server), rustix::process::Signal::INT).unwrap();
    assert!(server.wait_with_output().unwrap().status.success());
    assert!(!dir.0.join("ran").exists());

    dir.real("run job.toml --exec --real-time --out out").ended(0);
    assert!(dir.0.join("ran").exists());
}

fn no_child_outlives_a_kill_9(dir: &TestDir) {
    // Three processes write their pids: a paused program, its child, and a daemon (if `setsid` exists).
    let script = "sleep 600 & echo $! >>pids; $(command -v setsid) sleep 600 & echo $! >>pids; echo $$ >>pids; wait";
    let faults = r#"faults = [{ at = "4s", pause = "client job/1" }]"#;
    let scenario = format!("duration = \"10m\"\nprograms = [{{ name = \"job\", command = '{script}' }}]\n{faults}");
    dir.write("job.toml", &scenario);
    let mut trial = real(dir, "run job.toml --exec --real-time --out out")
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    let pids: Vec<i32> = eventually("all have started", || {
        let pids = fs::read_to_string(dir.0.join("pids")).ok()?;
        Some(pids.lines().map(|pid| pid.parse().unwrap()).collect()).filter(|pids: &Vec<i32>| pids.len() == 3)
    });
    let state = |pid: &i32| {
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
        stat.rsplit_once(") ")?.1.chars().next()
    };
    eventually("the program is paused", || {
        state(&pids[2]).is_none_or(|state| state == 'T').then_some(())
    });
    trial.kill().unwrap();
    trial.wait().unwrap();
    let is_gone = |pid: &i32| test_kill_process(Pid::from_raw(*pid).unwrap()).is_err() || state(pid) == Some('Z');
    eventually("all are gone", || pids.iter().all(is_gone).then_some(()));
}

fn seeds_run_at_once_on_ports_of_their_own(dir: &TestDir) {
    dir.write("empty.toml", "");
    // Each command waits for the other two.
    let script = "echo $KAFKA_BOOTSTRAP_SERVERS >seen.$TRIAL_SEED; for _ in $(seq 600); do [ $(ls seen.* | wc -l) = 3 ] && exit; sleep 0.1; done; exit 1";
    let output = CommandOutput::by(
        real(
            dir,
            "run empty.toml --exec --real-time --seeds 4..7 --jobs 3 --out out --json -- sh -c",
        )
        .arg(script),
    )
    .ended(0);
    assert_eq!(output.json().len(), 3);
    let seen: std::collections::BTreeSet<String> = (4..7)
        .map(|seed| fs::read_to_string(dir.0.join(format!("seen.{seed}"))).unwrap())
        .collect();
    assert_eq!(seen.len(), 3, "{seen:?}");
}
