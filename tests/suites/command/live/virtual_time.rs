//! Real programs in virtual time: `--exec` of `trial run` and of the other commands.

use std::fs;
use std::io::ErrorKind;
use std::net::TcpListener;
use std::process::Stdio;

use tests::text::AssertText as _;

use super::exec::billing;
use super::{eventually, real};
use crate::Test;
use crate::test_dir::{CommandOutput, TestDir};

pub const TESTS: &[(&str, Test)] = tests![
    a_seed_repeats_a_trial_with_its_output,
    a_command_waits_in_virtual_time_and_injects_faults,
    a_clock_fault_reaches_a_program,
    wall_clock_dates_every_command_but_not_real_time,
    #[ignore = "long"]
    a_service_under_a_shell_gets_the_time_to_stop,
    a_command_that_expands_beyond_the_limit_is_refused,
    #[ignore = "long"]
    a_hunt_finds_shrinks_and_explains_a_programs_bug,
    without_exec_no_command_of_a_file_runs,
    a_changed_program_is_reported_as_changed,
    a_failure_that_differs_in_a_second_run_claims_no_seed,
    a_busy_loop_is_inconclusive,
    an_exit_names_the_last_refusal,
    a_refusal_is_named_after_other_work_only_if_its_error_was_printed,
    programs_do_not_see_the_folders_that_trial_has_created,
    a_connection_to_the_outside_is_refused_and_named,
    no_supervised_process_outlives_a_kill_9,
];

const ONE_BROKER: &str = "cluster = { brokers = 1 }\n";

/// Runs a shell script as the command of `scenario.toml`.
fn exec(dir: &TestDir, scenario: &str, script: &str) -> CommandOutput {
    dir.write("scenario.toml", scenario);
    CommandOutput::by(real(dir, "run scenario.toml --exec --out out -- bash -c").arg(script))
}

fn a_seed_repeats_a_trial_with_its_output(dir: &TestDir) {
    let faults = r#"faults = [{ at = "3s", pause = "client billing/1", for = "300ms" }, { at = "4s", kill = "client billing/1", for = "300ms" }]"#;
    billing(dir, "correct", "at-least-once", faults);
    let sweep = |out: &str, jobs: u32| {
        let line = format!("run billing.toml --exec --seeds 0..2 --jobs {jobs} --out {out} --json");
        let trials = dir.real(&line).ended(0).json();
        assert!(trials.iter().all(|trial| trial["faults_fired"] == 2), "{trials:?}");
        let log = |seed| dir.text(&format!("{out}/billing/{seed}/billing-1.log"));
        [0, 1].map(|seed| (trials[seed]["digest"].clone(), log(seed)))
    };
    let first = sweep("first", 1);
    assert_eq!(first, sweep("second", 2));
    assert_ne!(first[0].0, first[1].0);
    assert_eq!(first[0].1.matches("starts at offset").count(), 2, "{}", first[0].1);
    for line in ["replay first/billing/1 --json", "replay first/billing/1 --exec --json"] {
        assert_eq!(dir.real(line).ended(0).json()[0]["digest"], first[1].0, "{line}");
    }
    dir.text("first/billing/0/timeline.json")
        .assert_contains("billing/1 starts at offset 0");
}

fn a_command_waits_in_virtual_time_and_injects_faults(dir: &TestDir) {
    let trial = std::env::current_exe().unwrap();
    let script = format!(
        "'{}' fault 'kill broker 2' && start=$(date +%s) && sleep 300 && echo slept $(($(date +%s) - start)) s",
        trial.display()
    );
    let output = exec(dir, "duration = \"1h\"", &script).ended(0);
    output.prints("slept 300 s").prints("1 of 1 faults took effect");
}

fn wall_clock_dates_every_command_but_not_real_time(dir: &TestDir) {
    let scenario = format!(
        "{ONE_BROKER}time = 'virtual'\nwall_clock = 1000000000000\n\
         programs = [{{ name = 'job', command = 'sleep 999', ready = 'date +%Y' }}]"
    );
    let output = exec(
        dir,
        &scenario,
        "echo certificate is not yet valid in $(date +%Y); false",
    )
    .ended(1);
    output.prints("in 2001").prints("`wall_clock`");
    assert_eq!(dir.text("out/scenario/0/job-1.ready.log"), "2001\n");
    dir.real("run scenario.toml --exec --real-time --out real -- true")
        .ended(0);
    dir.text("real/scenario/0/scenario.toml").assert_lacks("1000000000000");
}

fn a_service_under_a_shell_gets_the_time_to_stop(dir: &TestDir) {
    let text = "trap 'sleep $1; echo flushed; exit' TERM; echo started; while :; do sleep 0.1; done";
    dir.write("service.sh", text);
    for (time, seconds, is_flushed) in [("", 14, true), ("", 16, false), ("--real-time", 1, true)] {
        let program = format!("name = 'job'\ncommand = 'sh service.sh {seconds}; true'\nready.output = 'started'");
        dir.write("stop.toml", &format!("{ONE_BROKER}[[programs]]\n{program}"));
        dir.real(&format!("run stop.toml --exec {time} --out out -- true"))
            .ended(0);
        let log = dir.text("out/stop/0/job-1.log");
        assert_eq!(log.contains("flushed"), is_flushed, "{seconds} s in {time} time: {log}");
    }
}

fn a_command_that_expands_beyond_the_limit_is_refused(dir: &TestDir) {
    let value = "x".repeat(100_000);
    for (name, reference) in [("A", "${A}"), ("TOKEN", "${secret:TOKEN}")] {
        let argument = reference.repeat(1_000);
        let scenario = format!("[[programs]]\nname = 'job'\ncommand = ['echo', '{argument}']\nenv.{name} = '{value}'");
        exec(dir, &scenario, "true")
            .ended(64)
            .prints("pass large values in a file");
    }
}

fn a_clock_fault_reaches_a_program(dir: &TestDir) {
    let programs =
        r#"programs = [{ name = "job", command = "start=$(date +%s); sleep 10; echo $(($(date +%s) - start))" }]"#;
    let fault = r#"faults = [{ at = "5s", clock = { target = "client job/1", jump = "1h" } }]"#;
    let scenario = format!("duration = \"20s\"\n{ONE_BROKER}{programs}\n{fault}");
    dir.write("job.toml", &scenario);
    dir.real("run job.toml --exec --out out --no-strict").ended(0);
    assert_eq!(dir.text("out/job/0/job-1.log"), "3610\n");
    dir.real("run job.toml --exec --real-time --out out")
        .ended(64)
        .prints("time = \"virtual\"");
}

fn a_hunt_finds_shrinks_and_explains_a_programs_bug(dir: &TestDir) {
    let nemesis =
        r#"nemesis = { start = "2s", interval = "500ms", duration = "200ms", weights = { kill_worker = 1 } }"#;
    billing(dir, "commits-early", "at-least-once", nemesis);
    let output = dir
        .real("hunt billing.toml --exec --trials 20 --fail-fast --shrink-for 1h --out out")
        .ended(1);
    output.prints("missing-output");
    let finding = dir.finding("out");
    let small = fs::read_to_string(&finding).unwrap();
    assert_eq!(small.matches("[[faults]]").count(), 1, "{small}");
    let finding = finding.display();
    let replayed = dir.real(&format!("replay {finding} --exec")).ended(1);
    replayed.prints("reproduced: the same signature and digest");
    let explained = dir.real(&format!("why {finding} --exec --out why")).ended(1);
    explained.prints("kill client billing/1");
}

fn without_exec_no_command_of_a_file_runs(dir: &TestDir) {
    let programs = r#"programs = [{ name = "job", command = "touch ran" }]"#;
    let scenario = format!("duration = \"3s\"\ntime = \"virtual\"\n{programs}");
    dir.write("job.toml", &scenario);
    for (command, exit) in [
        ("hunt --trials 1", 4),
        ("shrink --seed 0", 64),
        ("why --seed 0", 64),
        ("replay --seed 0", 4),
    ] {
        dir.real(&format!("{command} job.toml")).ended(exit).prints("--exec");
    }
    assert!(!dir.0.join("ran").exists());
    dir.real("replay job.toml --seed 0 --exec").ended(0);
    assert!(dir.0.join("ran").exists());
}

fn a_changed_program_is_reported_as_changed(dir: &TestDir) {
    dir.write("job.sh", "sleep 1; exit 1");
    dir.write("job.toml", &format!("{ONE_BROKER}command = {{ run = \"sh job.sh\" }}"));
    dir.real("shrink job.toml --seed 0 --exec --to small/job.toml --out out")
        .ended(1);
    dir.text("small/job.toml").assert_contains("origin = \"job.toml\"");
    let replay = || dir.real("replay small/job.toml --exec");
    replay().ended(1).prints("reproduced: the same signature and digest");
    dir.write("job.sh", "sleep 1; exit 0");
    replay()
        .ended(0)
        .prints("probably fixed: the programs have changed")
        .prints("0 of 8 nearby seeds")
        .prints("job.sh");
}

fn a_failure_that_differs_in_a_second_run_claims_no_seed(dir: &TestDir) {
    let script = |file: &str| format!("echo run >>{file}; sleep $(wc -l <{file}); exit 1");
    let output = exec(dir, ONE_BROKER, &script("runs")).ended(3);
    output
        .prints("is not deterministic")
        .prints("the first difference")
        .prints("changed between the runs: runs")
        .prints("command-failed");
    output.out.assert_lacks("--seed");
    dir.real("replay out/scenario/0").ended(1);

    // Each run has a state folder of its own.
    exec(dir, ONE_BROKER, &script("$TRIAL_STATE/runs"))
        .ended(1)
        .prints("--seed 0 --exec");
}

fn a_busy_loop_is_inconclusive(dir: &TestDir) {
    let scenario = format!("{ONE_BROKER}limits = {{ busy = \"500ms\" }}");
    let output = exec(dir, &scenario, "while :; do :; done").ended(2);
    output.prints("thread 1 of external (bash) is in a busy loop");
}

fn an_exit_names_the_last_refusal(dir: &TestDir) {
    exec(dir, ONE_BROKER, "cat /proc/net/netlink")
        .ended(1)
        .prints("exited with code 1 (Trial had refused it the host's /proc/net/netlink)");
}

fn a_refusal_is_named_after_other_work_only_if_its_error_was_printed(dir: &TestDir) {
    let failing = |command: &str| exec(dir, ONE_BROKER, &format!("{command}; sleep 0.1; exit 1")).ended(1);
    failing(": >/dev/udp/127.0.0.1/8125").prints("(Trial had refused it UDP to 127.0.0.1:8125)");
    let coped = failing("{ : >/dev/udp/127.0.0.1/8125; } 2>/dev/null");
    coped.out.assert_lacks("had refused");
}

fn a_connection_to_the_outside_is_refused_and_named(dir: &TestDir) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let port = listener.local_addr().unwrap().port();
    let output = exec(dir, ONE_BROKER, &format!("exec 3<>/dev/tcp/127.0.0.1/{port}")).ended(1);
    output
        .prints(&format!("127.0.0.1:{port}"))
        .prints("as one of the programs");
    assert_eq!(listener.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
}

fn no_supervised_process_outlives_a_kill_9(dir: &TestDir) {
    // A pid means nothing outside the trial's namespace, so find the processes by their working directory.
    let folder = dir.0.join("programs");
    let count = || {
        let processes = fs::read_dir("/proc").unwrap().flatten();
        processes
            .filter(|process| fs::read_link(process.path().join("cwd")).is_ok_and(|cwd| cwd == folder))
            .count()
    };
    let programs = r#"programs = [{ name = "job", command = "sleep 99999 & setsid sleep 99999 & sleep 1; while :; do i=$((i+1)); done" }]"#;
    let scenario = format!("{ONE_BROKER}limits = {{ busy = \"10m\" }}\n{programs}");
    dir.write("programs/job.toml", &scenario);
    let mut command = real(dir, "run programs/job.toml --exec --out out");
    let mut trial = command.env("TMPDIR", &dir.0).stdout(Stdio::null()).spawn().unwrap();
    eventually("all have started", || (count() >= 3).then_some(()));
    trial.kill().unwrap();
    trial.wait().unwrap();
    eventually("all are gone", || (count() == 0).then_some(()));
}

fn programs_do_not_see_the_folders_that_trial_has_created(dir: &TestDir) {
    dir.write("scenario.toml", ONE_BROKER);
    fs::create_dir(dir.0.join("mine")).unwrap();
    for flags in ["--out first", "--out second", "--seed 1", "--out mine"] {
        let line = format!("run scenario.toml --exec {flags} -- bash -c");
        CommandOutput::by(real(dir, &line).arg("echo folders: */ end"))
            .ended(0)
            .prints("folders: mine/ scenarios/ end");
    }
}
