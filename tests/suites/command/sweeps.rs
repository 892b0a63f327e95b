//! Tests of `trial run --seeds`: which files a sweep keeps, and how it resumes after being killed.

use std::fs;
use std::path::Path;
use std::process::{Child, Stdio};
use std::thread;
use std::time::Duration;

use serde_json::Value;

use crate::Test;
use crate::test_dir::{CommandOutput, TestDir};

pub const TESTS: &[(&str, Test)] = tests![
    a_sweep_leaves_files_of_failures_alone,
    #[ignore = "long"]
    a_killed_sweep_resumes,
    #[ignore = "long"]
    a_killed_sweep_has_printed_every_trial_that_it_does_not_run_again,
    a_folder_in_use_is_refused_unless_trial_chose_it,
    #[ignore = "long"]
    another_scenario_or_quirk_does_not_resume,
    a_sweep_compares_a_sample_with_a_second_process,
    #[ignore = "long"]
    a_trial_over_the_wall_limit_is_not_finished,
    #[ignore = "long"]
    a_trial_that_nobody_can_end_ends_the_command,
    the_first_failure_has_files_while_others_run,
    #[ignore = "long"]
    a_sweeps_memory_does_not_grow_with_its_seeds,
];

fn a_sweep_leaves_files_of_failures_alone(dir: &TestDir) {
    dir.scenario("good", "nothing", "");
    dir.scenario("bad", "loses/2 endless/9", "");
    dir.trial("run scenarios/good.toml --seeds 0..50").ended(0);
    let names = Vec::from_iter(
        dir.files()
            .iter()
            .map(|file| file.rsplit('/').next().unwrap().to_owned()),
    );
    assert_eq!(names, ["latest ->", "index.html", "summary.json", "summary.md"]);
    fs::remove_dir_all(dir.0.join("trial-runs")).expect("it was written");
    let output = dir.trial("run scenarios --seeds 0..50 --out found").ended(1);
    let kept: Vec<_> = dir
        .files()
        .into_iter()
        .filter(|file| file.ends_with("record.json"))
        .collect();
    // The ten lowest seeds of each signature are kept. Seeds 0, 18 and 36 both lose records and never end, and count as
    // losses.
    let mut expected: Vec<String> = [0, 2, 4, 6, 8, 9, 10, 12, 14, 16, 18, 27, 45]
        .map(|seed| format!("found/bad/{seed}/record.json"))
        .into();
    expected.sort();
    assert_eq!(kept, expected);
    output.prints_out("25 of 50 trials of bad (50.0 %), first with seed 0");
    assert!(!dir.0.join("trial-runs").exists());
    let output = dir.trial("run scenarios/bad.toml --seeds 0..4").ended(1);
    assert!(
        dir.0.join("trial-runs/latest/bad/2/record.json").is_file(),
        "{}",
        output.out
    );
    dir.draw_plots();
    dir.trial("run scenarios/good.toml --seeds 0..3 --keep --out kept")
        .ended(0);
    for seed in 0..3 {
        assert!(dir.0.join(format!("kept/good/{seed}/lag.svg")).is_file());
    }
    // A completed sweep is not resumed, but run again in full.
    let output = dir.trial("run scenarios/bad.toml --seeds 0..4").ended(1);
    assert!(!output.out.contains("skipped"), "{}", output.out);
}

fn a_killed_sweep_resumes(dir: &TestDir) {
    dir.scenario("slow", "slow loses/100 may-lose/7", "");
    let sweep = "run scenarios --seeds 0..1500 --out sweep --jobs 2";
    let uninterrupted = dir.trial("run scenarios --seeds 0..1500 --out whole --jobs 2").ended(1);
    let mut skipped = 0;
    for _ in 0..2 {
        kill_midway(dir, sweep, Stdio::null());
    }
    let output = dir.trial(sweep).ended(1);
    for line in output
        .out
        .lines()
        .filter(|line| line.contains("skipped: an interrupted sweep had finished them"))
    {
        skipped = line
            .split(' ')
            .next()
            .expect("a count")
            .replace(',', "")
            .parse()
            .expect("a number");
    }
    assert!((1..1_500).contains(&skipped), "{skipped} skipped\n{}", output.out);
    // The summary is the same as if it had never been interrupted.
    let printed = |output: &CommandOutput| {
        let text = output.normalized().replace("whole/", "sweep/");
        text.lines()
            // The resumed sweep also does not verify again the trials that the first part verified.
            .filter(|line| !line.contains("skipped") && !line.contains("in a second process"))
            .map(str::to_owned)
            .collect::<Vec<_>>()
    };
    assert_eq!(printed(&output), printed(&uninterrupted));
    assert!(
        !dir.0.join("sweep/sweep.jsonl").exists(),
        "a complete sweep leaves no progress"
    );
    assert!(dir.0.join("sweep/slow/0/record.json").is_file());
}

/// Together, the JSON lines of the killed sweeps and of the final one cover every trial.
fn a_killed_sweep_has_printed_every_trial_that_it_does_not_run_again(dir: &TestDir) {
    dir.scenario("slow", "slow", "");
    let sweep = "run scenarios --seeds 0..1500 --out sweep --jobs 2 --json";
    let mut seeds = Vec::new();
    let mut collect = |lines: &str| {
        // The last line may be incomplete.
        let lines = lines
            .lines()
            .filter_map(|line| serde_json::from_str::<Value>(line).ok());
        seeds.extend(lines.map(|line| line["seed"].as_u64().expect("a seed")));
    };
    for round in 0..3 {
        let path = dir.0.join(format!("lines-{round}"));
        kill_midway(dir, sweep, fs::File::create(&path).expect("a file").into());
        collect(&fs::read_to_string(&path).expect("lines"));
    }
    let output = dir.trial(sweep).ended(0);
    output.prints_err("skipped");
    collect(&output.out);
    seeds.sort_unstable();
    seeds.dedup();
    let missing: Vec<u64> = (0..1_500).filter(|seed| seeds.binary_search(seed).is_err()).collect();
    assert_eq!(missing, [0; 0]);
}

fn a_folder_in_use_is_refused_unless_trial_chose_it(dir: &TestDir) {
    dir.scenario("slow", "slow loses/100", "");
    for (out, exit) in [(" --out sweep", 64), ("", 1)] {
        let mut command = dir.command(&format!("run scenarios --seeds 0..1000000 --jobs 1 --json{out}"));
        let mut first = command
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .expect("starts");
        crate::live::line(first.stdout.as_mut().expect("it is piped"));
        let second = format!("run scenarios --seeds 0..3{out}");
        let output = dir.trial(&second);
        first.kill().and_then(|()| first.wait()).expect("is killed");
        let output = output.ended(exit);
        assert_eq!(
            output.err.contains("another trial command is using"),
            exit == 64,
            "{}",
            output.err
        );
        assert!(!output.out.contains("trial-runs/sweeps"), "{}", output.out);
        dir.trial(&second).ended(1);
    }
}

fn another_scenario_or_quirk_does_not_resume(dir: &TestDir) {
    dir.scenario("slow", "slow", "");
    let sweep = "run scenarios --seeds 0..3000 --out sweep --jobs 1";
    kill_midway(dir, sweep, Stdio::null());
    let progress = fs::read(dir.0.join("sweep/sweep.jsonl")).expect("progress");
    let skips = |arguments: &str| {
        fs::create_dir_all(dir.0.join("sweep")).expect("a folder");
        fs::write(dir.0.join("sweep/sweep.jsonl"), &progress).expect("progress");
        dir.trial(&format!(
            "run scenarios --seeds 0..300 --out sweep --jobs 1 {arguments}"
        ))
        .ended(0)
        .out
        .contains("skipped")
    };
    assert!(skips(""));
    assert!(!skips("--quirk ack-before-isr"));
    dir.scenario("slow", "slow", "duration = \"61s\"");
    assert!(!skips(""));
}

fn a_trial_over_the_wall_limit_is_not_finished(dir: &TestDir) {
    dir.scenario("long", "lasts/4", "");
    for skipped in ["", "7 trials skipped"] {
        let output = dir.trial("run scenarios --seeds 1..10 --wall-limit 400ms --out sweep");
        let output = output.ended(2);
        let expected = "inconclusive: more than 400ms of wall time";
        output.prints_out(expected);
        output.prints_out(skipped);
        let files = ["index.html", "summary.json", "summary.md", "sweep.jsonl"].map(|file| format!("sweep/{file}"));
        assert_eq!(dir.files(), files);
    }
    for until in ["", " --until 70s"] {
        let again = format!("replay scenarios/long.toml --seed 4 --wall-limit 400ms{until}");
        let output = dir.trial(&again).ended(2);
        output.prints_out("more than 400ms of wall time");
    }
    let output = dir.trial("run scenarios --seed 1 --wall-limit 0s").ended(64);
    output.prints_err("give a time above zero");
    let output = dir.trial("run scenarios --seed 1 --wall-limit 5").ended(64);
    output.prints_err("`5` has no unit; units: w, d, h");
}

fn a_trial_that_nobody_can_end_ends_the_command(dir: &TestDir) {
    dir.scenario("endless", "hangs", "");
    let output = dir.trial("run scenarios --seed 7 --wall-limit 100ms").ended(2);
    output.prints_err("endless, seed 7, does not end");
}

fn the_first_failure_has_files_while_others_run(dir: &TestDir) {
    dir.scenario("bad", "loses/100000 slow", "");
    let mut child = dir.command("run scenarios --seeds 0..100000 --jobs 1 --verify-every 0 --out sweep");
    let mut child = child.stdout(Stdio::null()).spawn().expect("the process starts");
    let record = dir.0.join("sweep/bad/0/record.json");
    let is_there = (0..1_000).any(|_| {
        thread::sleep(Duration::from_millis(50));
        record.is_file()
    });
    let is_running = child.try_wait().expect("it can be asked").is_none();
    child.kill().expect("it can be killed");
    child.wait().expect("it ends");
    assert!(
        is_there && is_running,
        "the files: {is_there}, still running: {is_running}"
    );
}

/// Plots are left out, because their memory use depends on how many happen to be drawn at once.
fn a_sweeps_memory_does_not_grow_with_its_seeds(dir: &TestDir) {
    dir.scenario("many", "loses/3 may-lose/2", "");
    let peak = |seeds: u64| {
        let mut child = dir
            .command(&format!(
                "run scenarios --quiet --verify-every 0 --keep-at-most 0 --seeds 0..{seeds} --out sweep-{seeds}"
            ))
            .stdout(Stdio::null())
            .spawn()
            .expect("starts");
        let path = format!("/proc/{}/status", child.id());
        let mut peak = 0;
        while child.try_wait().expect("a child").is_none() {
            let status = fs::read_to_string(&path).unwrap_or_default();
            let line = status
                .lines()
                .find_map(|line| line.strip_prefix("VmHWM:"))
                .unwrap_or_default();
            peak = peak.max(line.trim().trim_end_matches(" kB").parse::<u64>().unwrap_or(0));
            thread::sleep(Duration::from_millis(2));
        }
        peak
    };
    if !Path::new("/proc/self/status").exists() {
        return;
    }
    let (few, many) = (peak(2_000), peak(100_000));
    assert!(many < few + 8_192, "{few} kB for 2,000 seeds, {many} kB for 100,000");
}

/// One trial in fifty is verified, starting with the first. A passing trial that differs ends the run with exit code 3.
fn a_sweep_compares_a_sample_with_a_second_process(dir: &TestDir) {
    dir.scenario("steady", "nothing", "");
    dir.scenario("by-process", "differs-by-process", "");
    let output = dir.trial("run scenarios/steady.toml --seeds 0..101").ended(0);
    let expected = "3 trials compared with the same in a second process";
    output.prints_out(expected);
    let output = dir.trial("run scenarios/by-process.toml --seeds 7..108").ended(3);
    let differ: Vec<&str> = output
        .err
        .lines()
        .filter(|line| line.contains("is not deterministic: digest"))
        .map(|line| line.split(" is not").next().expect("a beginning"))
        .collect();
    let expected = [7, 57, 107].map(|seed| format!("error: by-process, seed {seed}"));
    assert_eq!(differ, expected, "{}", output.err);
    for (arguments, exit) in [("--verify-every 0", 0), ("--verify-every 1000", 3)] {
        dir.trial(&format!("run scenarios/by-process.toml --seeds 7..108 {arguments}"))
            .ended(exit);
    }
}

/// Starts a sweep into the folder `sweep`, and kills it once it has saved some progress.
fn kill_midway(dir: &TestDir, sweep: &str, stdout: Stdio) {
    let mut child = dir
        .command(sweep)
        .stdout(stdout)
        .stderr(Stdio::null())
        .spawn()
        .expect("starts");
    wait_for_growth(&dir.0.join("sweep/sweep.jsonl"), &mut child);
    child.kill().expect("is killed");
    child.wait().expect("ends");
}

fn wait_for_growth(path: &Path, child: &mut Child) {
    let size = || fs::metadata(path).map_or(0, |file| file.len());
    let before = size();
    while size() <= before {
        assert!(
            child.try_wait().expect("a child").is_none(),
            "the sweep ended before it was killed"
        );
        thread::sleep(Duration::from_millis(5));
    }
}
