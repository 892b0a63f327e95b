//! `trial run --exec`.

use crate::Test;
use crate::test_dir::TestDir;

pub const TESTS: &[(&str, Test)] = tests![
    run_exec_is_one_trial_in_virtual_time,
    run_exec_takes_folders_and_filters,
    run_exec_uses_real_time_when_asked,
    #[ignore = "long"]
    run_exec_and_exec_shrink_a_failure,
];

const CLUSTER: &str = "duration = \"5s\"\ncluster = { brokers = 1 }\n";

fn job(dir: &TestDir, path: &str, script: &str, more: &str) {
    dir.write(path, &format!("{CLUSTER}command = {{ run = '{script}' }}\n{more}"));
}

fn run_exec_is_one_trial_in_virtual_time(dir: &TestDir) {
    dir.write("cluster.toml", CLUSTER);
    let run = dir.real("run cluster.toml --exec --json -- date +year-%Y").ended(0);
    let exec = dir.real("run cluster.toml --exec --json -- date +year-%Y").ended(0);
    assert_eq!(run.prints("year-2023").json().len(), 1);
    assert_eq!(run.json()[0]["digest"], exec.json()[0]["digest"]);
    dir.real("run cluster.toml --exec")
        .ended(64)
        .prints("there is nothing to run");
    dir.real("run cluster.toml --real-time").ended(64).prints("--exec");
}

fn run_exec_takes_folders_and_filters(dir: &TestDir) {
    job(dir, "suite/good/job.toml", "test -f job.toml", "seeds = \"4..6\"");
    job(dir, "suite/bad/job.toml", "exit 3", "");
    dir.write("suite/simulated.toml", CLUSTER);
    let output = dir.real("run suite --exec --json").ended(1);
    output
        .prints("it has no programs, and runs only without `--exec`")
        .prints("bad/job, seed 0: violation")
        .prints("good/job, seed 5: pass");
    assert_eq!(output.json().len(), 3);
    assert_eq!(dir.real("run suite --exec --seed 9 --json").ended(1).json().len(), 2);
    assert_eq!(
        dir.real("run suite --exec -E good --trials 3 --json")
            .ended(0)
            .json()
            .len(),
        3
    );
}

fn run_exec_uses_real_time_when_asked(dir: &TestDir) {
    for (key, flag) in [("time = \"virtual\"", "--real-time"), ("time = \"real\"", "")] {
        job(dir, "suite/job.toml", "test -f job.toml && exit 3", key);
        let output = dir
            .real(&format!("run suite --exec {flag} --shrink-for 1h --out out"))
            .ended(1);
        output.prints("code 3").prints("only its recording repeats it");
        assert!(dir.text("out/job/0/scenario.toml").contains("time = \"real\""));
    }
}

fn run_exec_and_exec_shrink_a_failure(dir: &TestDir) {
    let fault = r#"faults = [{ at = "3s", for = "100ms", pause = "broker 1" }]"#;
    job(dir, "job.toml", "sleep 4; exit 3", fault);
    for line in [
        "run job.toml --exec --trials 2 --fail-fast --profile ci",
        "run job.toml --exec --shrink-for 1h",
    ] {
        let output = dir.real(line).ended(1);
        output.prints("from 1 to 0 faults");
        let replay = output
            .out
            .lines()
            .find_map(|line| line.strip_prefix("  trial ").filter(|line| line.contains("shrunk")));
        dir.real(replay.expect("the command for the shrunk file"))
            .ended(1)
            .prints("reproduced");
    }
}
