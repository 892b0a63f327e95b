//! Tests of the features that expose races in real programs: stalls, cores, exact triggers, and the reports of race
//! detectors.

use std::process::Command;

use tests::text::AssertText as _;

use crate::Test;
use crate::test_dir::{CommandOutput, TestDir};

pub const TESTS: &[(&str, Test)] = tests![
    stalls_lose_an_update_unless_a_lock_is_held,
    only_files_of_the_state_are_stalled,
    a_stall_needs_a_real_program_in_virtual_time,
    a_program_sees_its_cores,
    a_pause_at_a_reply_begins_before_the_program_reads_it,
    a_drop_on_one_connection_spares_the_others,
    a_race_report_fails_the_trial_and_a_mention_does_not,
];

const JOB: &str = r#"
duration = "8s"
time = "virtual"
cluster = { brokers = 1 }

[[programs]]
name = "job"
command = ["bash", "job.sh"]
"#;
const ECHO: &str = "[[programs]]\nname = 'echo'\ncommand = ['./races', 'echo']\n";
const STALL: &str = "[[faults]]\nat = '0s'\nstall = { target = 'client job/1' }";

fn compile(dir: &TestDir) {
    dir.write("races.c", include_str!("races.c"));
    let arguments = ["-pthread", "-o", "races", "races.c"];
    CommandOutput::by(Command::new("cc").args(arguments).current_dir(&dir.0)).ended(0);
}

/// Runs `script` as a program. `rest` is TOML that is appended to the program's table.
fn run(dir: &TestDir, script: &str, rest: &str) -> CommandOutput {
    dir.write("job.sh", script);
    dir.write("job.toml", &format!("{JOB}{rest}"));
    // `--no-strict` is needed because these jobs send no records, so their faults happen without load.
    dir.real("run job.toml --exec --seed 0 --out out --no-strict")
}

fn last_line(dir: &TestDir, script: &str, rest: &str) -> String {
    run(dir, script, rest).ended(0);
    dir.text("out/job/0/job-1.log").lines().last().unwrap().to_owned()
}

fn lost(dir: &TestDir, arguments: &str, faults: &str) -> u32 {
    let line = last_line(dir, &format!("exec ./races {arguments}"), faults);
    line.strip_prefix("lost ").unwrap().parse().unwrap()
}

fn stalls_lose_an_update_unless_a_lock_is_held(dir: &TestDir) {
    compile(dir);
    assert_eq!(lost(dir, "-", ""), 0);
    assert_eq!(lost(dir, "- locked", STALL), 0);
    assert!(lost(dir, "-", STALL) > 0);
    dir.text("out/job/0/timeline.json")
        .assert_contains("before `write` on its output");
    let digest = |line: &str| dir.real(line).ended(0).json()[0]["digest"].clone();
    assert_eq!(
        digest("replay out/job/0 --json"),
        digest("replay out/job/0 --exec --json")
    );

    let over = format!("{STALL}\nfor = '2s'");
    assert_eq!(last_line(dir, "sleep 3; exec ./races -", &over), "lost 0");
}

fn only_files_of_the_state_are_stalled(dir: &TestDir) {
    compile(dir);
    assert!(lost(dir, "$TRIAL_STATE/counts", STALL) > 0);
    assert_eq!(lost(dir, "$TMPDIR/counts", STALL), 0);
}

fn a_stall_needs_a_real_program_in_virtual_time(dir: &TestDir) {
    let on_broker = STALL.replace("client job/1", "broker 1");
    run(dir, "", &on_broker).ended(64).prints("has no threads to stall");
    dir.write("job.toml", &(JOB.replace("virtual", "real") + STALL));
    dir.real("run job.toml --exec --real-time")
        .ended(64)
        .prints("does not schedule a program's threads");
}

fn a_program_sees_its_cores(dir: &TestDir) {
    let script = "unset OMP_NUM_THREADS OMP_THREAD_LIMIT
        echo $(nproc) $(getconf _NPROCESSORS_ONLN) $(grep -c ^processor /proc/cpuinfo) $(grep -c '^cpu[0-9]' /proc/stat)";
    assert_eq!(last_line(dir, script, ""), "1 1 1 1");
    assert_eq!(last_line(dir, script, "cores = 4"), "4 4 4 4");
    assert_eq!(last_line(dir, script, "cores = 64"), "64 64 64 64");
}

fn a_pause_at_a_reply_begins_before_the_program_reads_it(dir: &TestDir) {
    compile(dir);
    let script = "sleep 1; exec 3<>/dev/tcp/echo/7000; SECONDS=0; echo >&3; read <&3; echo read after $SECONDS s";
    let pause = "[[faults]]\nwhen = 'replies(job/1, echo) >= 1'\nfor = '3s'\npause = 'client job/1'";
    assert_eq!(last_line(dir, script, &format!("{ECHO}{pause}")), "read after 3 s");
    assert_eq!(
        last_line(dir, script, &format!("{ECHO}{pause}\ndelay = '5ms'")),
        "read after 0 s"
    );
}

fn a_drop_on_one_connection_spares_the_others(dir: &TestDir) {
    compile(dir);
    let script = "sleep 1; exec 3<>/dev/tcp/echo/7000 4<>/dev/tcp/echo/7000
        for fd in 3 4 3; do echo >&$fd; read -t 1 <&$fd && printf 'ok,' || printf 'lost,'; done";
    for (one_connection, expected) in [(true, "lost,ok,lost,"), (false, "lost,lost,lost,")] {
        let keys =
            format!("from = 'client job/1', to = 'client echo/1', exchange = '*', one_connection = {one_connection}");
        let rest = format!("{ECHO}[[faults]]\nat = '0s'\ndrop = {{ {keys} }}");
        assert_eq!(last_line(dir, script, &rest), expected);
    }
}

fn a_race_report_fails_the_trial_and_a_mention_does_not(dir: &TestDir) {
    let report = "cat >&2 <<END
WARNING: DATA RACE
Read at 0x10 by goroutine 7:
  main.take()
      main.go:57 +0x1
  main.flush()
      main.go:20 +0x1
Previous write at 0x10 by main goroutine:
  main.add()
      main.go:68 +0x1
END";
    run(dir, report, "")
        .ended(1)
        .prints("data-race")
        .prints("main.flush main.go:20")
        .prints("main.add main.go:68");
    run(dir, "echo 'found no WARNING: DATA RACE today'", "").ended(0);
}
