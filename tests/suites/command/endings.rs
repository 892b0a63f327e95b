//! Tests of the command's exit codes and final messages, especially after errors.

use std::fs;
use std::io::Read;
use std::process::Stdio;

use tests::text::AssertText as _;

use crate::Test;
use crate::test_dir::{CommandOutput, TestDir};

pub const TESTS: &[(&str, Test)] = tests![
    #[ignore = "long"]
    commits_that_fill_the_memory_are_named,
    too_many_listed_partitions_are_refused,
    exit_codes,
    a_run_warns_of_a_limit_that_it_will_hit,
    a_panic_is_an_internal_error_with_its_seed,
    a_place_that_takes_no_files_is_reported_before_the_first_trial,
    #[ignore = "long"]
    a_reader_that_is_gone_is_no_error_but_a_full_disk_is,
];

fn exit_codes(dir: &TestDir) {
    dir.scenario("pass", "nothing", "");
    dir.scenario("endless", "endless", "");
    dir.scenario("worse", "endless/2 loses/3", "");
    dir.write("scenarios-none/notes.txt", "nothing");
    dir.write("wrong.toml", "topics = 3");
    for (arguments, exit) in [
        ("run scenarios/pass.toml", 0),
        ("run scenarios/endless.toml", 2),
        ("run scenarios/worse.toml", 1),
        ("run scenarios-none", 4),
        ("run scenarios/pass.toml --seeds 3..3", 4),
        ("run scenarios/pass.toml --seeds 4..3", 64),
        ("run scenarios/pass.toml --seeds 4", 64),
        ("run scenarios/pass.toml --seed x", 64),
        ("run scenarios/pass.toml --seed 1 --seeds 1..2", 64),
        ("run scenarios/pass.toml --jobs 0", 64),
        ("run scenarios/pass.toml --colour", 64),
        ("run wrong.toml", 64),
        ("run missing.toml", 64),
        ("run", 64),
        ("", 64),
        ("walk", 64),
        ("--help", 0),
        ("run --help", 0),
        ("--version", 0),
        ("replay scenarios/pass.toml", 64),
        ("replay scenarios --seed 1", 64),
        ("replay scenarios/pass.toml --seed 1", 0),
        ("replay scenarios/endless.toml --seed 1", 2),
        ("lint scenarios-none", 4),
        ("lint wrong.toml", 64),
        ("list scenarios-none", 4),
        ("explain nothing-of-that-name", 64),
    ] {
        let output = dir.trial(arguments);
        assert_eq!(output.exit, exit, "trial {arguments}\n{}\n{}", output.out, output.err);
        if (exit == 64 || exit == 4) && arguments != "lint wrong.toml" {
            assert!(
                output.out.is_empty() && !output.err.is_empty(),
                "trial {arguments}\n{}",
                output.out
            );
        }
    }
}

fn a_panic_is_an_internal_error_with_its_seed(dir: &TestDir) {
    dir.scenario("broken", "panics/3", "seeds = \"1..8\"");
    let output = dir.trial("run scenarios").ended(70);
    output.prints_out("internal error at tests/suites/command/stand_in.rs:");
    output.prints_out("seed 3 broke it");
    assert!(
        output.out.contains("2 of 7 trials"),
        "the other seeds are run: {}",
        output.out
    );
    assert_eq!(output.last_command(), "trial replay scenarios/broken.toml --seed 3");
    assert!(
        !output.err.contains("panicked"),
        "a panic inside a trial is reported once: {}",
        output.err
    );
    dir.trial("replay scenarios/broken.toml --seed 3").ended(70);
    dir.trial("replay scenarios/broken.toml --seed 4").ended(0);
    let output = dir.trial("run scenarios --json").ended(70);
    assert_eq!(output.json()[2]["verdict"], "error");
}

fn a_place_that_takes_no_files_is_reported_before_the_first_trial(dir: &TestDir) {
    dir.scenario("a", "panics", "");
    dir.write("taken", "a file");
    for arguments in [
        "run scenarios",
        "run scenarios --seed 1",
        "run scenarios --seeds 0..9",
        "replay scenarios/a.toml --seed 1",
    ] {
        for out in ["taken", "taken/below"] {
            let output = dir.trial(&format!("{arguments} --out {out}")).ended(64);
            assert_eq!(output.out, "", "{arguments}");
            assert!(
                output.err.starts_with(&format!("error: failed to write to {out}: "))
                    && output.err.contains("choose another place with `--out DIR`"),
                "{arguments}: {}",
                output.err
            );
        }
    }
    dir.write("trial-runs", "a file");
    let output = dir.trial("run scenarios").ended(64);
    output.err.assert_starts_with("error: failed to write to trial-runs: ");
}

fn a_reader_that_is_gone_is_no_error_but_a_full_disk_is(dir: &TestDir) {
    dir.scenario("a", "nothing", "seeds = \"0..2000\"");
    let mut child = dir
        .command("run scenarios --json --quiet")
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("starts");
    let mut first = [0; 10];
    child
        .stdout
        .take()
        .expect("a pipe")
        .read_exact(&mut first)
        .expect("some bytes");
    let output = CommandOutput::of(child.wait_with_output().expect("ends")).ended(0);
    output.err.assert_lacks("panicked");
    if let Ok(full) = fs::OpenOptions::new().write(true).open("/dev/full") {
        let output = CommandOutput::by(dir.command("list").stdout(full)).ended(70);
        output.prints_err("standard output cannot be written");
    }
    // If the results cannot be written, both that error and the verdict are reported.
    dir.write("taken/a", "a file");
    let output = dir.trial("run scenarios --seed 1 --out taken").ended(70);
    output.prints_err("error: failed to write to taken/a");
    output.prints_out("1 pass");
}

fn a_run_warns_of_a_limit_that_it_will_hit(dir: &TestDir) {
    let scenario = "duration = '10s'
topics = [{ name = 'orders' }]
producers = [{ name = 'shop', topic = 'orders', rate = 20, record_size = 20000 }]";
    dir.write("large.toml", scenario);
    let output = dir.real("run large.toml --seed 0 --set limits.memory=1MiB").ended(2);
    output
        .err
        .assert_starts_with("warning: large: logs and history grow to");
    output.prints_out("more than 1 MiB of logs");
    // The 4 MB of records count once, although three replicas have them.
    let output = dir
        .real("run large.toml --seed 0 --no-keep --set limits.memory=6MB")
        .ended(0);
    output.err.assert_lacks("warning");
}

fn commits_that_fill_the_memory_are_named(dir: &TestDir) {
    let wide = r#"
        duration = "60s"
        limits = { memory = "8MiB" }
        topics = [{ name = "orders", partitions = 600 }]
        producers = [{ name = "shop", topic = "orders", rate = 50, keys = { distribution = "uniform", count = 1000 } }]
        workers = [{ name = "billing", count = 3, topics = ["orders"] }]
    "#;
    dir.write("wide.toml", wide);
    let output = dir.real("run wide.toml --seed 0 --no-keep").ended(2);
    output.prints("of logs and history (workers commit all their partitions");
    output.prints_err("set `commit = \"auto\"`");
    let cured = dir
        .real("run wide.toml --seed 0 --no-keep --set workers.billing.commit=auto")
        .ended(0);
    cured.err.assert_lacks("limits.memory");
}

fn too_many_listed_partitions_are_refused(dir: &TestDir) {
    let replicas = "[1],".repeat(10_001);
    let scenario = format!("topics = [{{ name = \"t\", replicas = [{replicas}] }}]\n");
    dir.write("s.toml", &scenario);
    let output = dir.real("run s.toml").ended(64);
    output.prints_err("more than 10,000 partitions");
    for (partitions, code) in [(10_000, 0), (10_001, 64)] {
        let cluster = format!("cluster.config = {{ \"offsets.topic.num.partitions\" = {partitions} }}");
        dir.write("s.toml", &format!("{cluster}\ntopics = [{{ name = \"t\" }}]\n"));
        dir.real("lint s.toml").ended(code);
    }
}
