//! Tests of `trial run` with the seeds that the scenarios declare.

use std::fs;

use serde_json::Value;

use crate::Test;
use crate::test_dir::{CommandOutput, TestDir, without_wall};

pub const TESTS: &[(&str, Test)] = tests![
    a_passing_run_keeps_each_scenarios_first_trial,
    no_keep_keeps_only_failing_trials,
    a_failing_run_ends_with_the_command_that_replays_it,
    failures_are_grouped_by_signature,
    a_quirk_from_the_command_line_is_planted_and_replayed,
    expected_anomalies_must_be_found_and_others_not,
    bounds_hold_in_each_trial,
    measures_are_judged_and_reported,
    json_is_one_object_a_trial,
    jobs_change_nothing,
    fail_fast_ends_at_the_first_failure_whatever_the_jobs,
    quiet_says_the_summary_alone,
    no_plots_keeps_everything_else,
    faults_that_never_fired_are_reported,
    trials_that_promised_nothing_are_reported,
];

fn no_keep_keeps_only_failing_trials(dir: &TestDir) {
    dir.scenario("good", "nothing", "");
    dir.scenario("bad", "loses/1", "seeds = \"0..1\"");
    dir.trial("run scenarios --no-keep --out out").ended(1);
    assert!(dir.0.join("out/bad/0/record.json").exists() && !dir.0.join("out/good").exists());
}

fn a_passing_run_keeps_each_scenarios_first_trial(dir: &TestDir) {
    dir.draw_plots();
    dir.scenario("a/one", "nothing", "");
    dir.scenario("two", "nothing", "seeds = \"5..9\"");
    let output = dir.trial("run scenarios").ended(0);
    output.prints_out("2 scenarios, 7 trials · 2 pass");
    let mut expected = Vec::new();
    for trial in ["a/one/0", "two/5"] {
        for file in [
            "lag.png",
            "lag.svg",
            "record.json",
            "report.html",
            "scenario.toml",
            "throughput.png",
            "throughput.svg",
        ] {
            expected.push(format!("trial-runs/*/{trial}/{file}"));
        }
    }
    expected.extend(["index.html", "summary.json", "summary.md"].map(|file| format!("trial-runs/*/{file}")));
    expected.push("trial-runs/latest ->".to_owned());
    expected.sort();
    assert_eq!(dir.files(), expected);
    let record = dir.record("trial-runs/latest/two/5/record.json");
    assert_eq!((record.scenario.as_str(), record.seed), ("two", 5));
    // The next run gets a folder of its own, and `latest` moves to it.
    dir.trial("run scenarios/two.toml --seed 7").ended(0);
    assert!(dir.0.join("trial-runs/latest/two/7/record.json").is_file());
    assert!(!dir.0.join("trial-runs/latest/a").exists());
}

fn a_failing_run_ends_with_the_command_that_replays_it(dir: &TestDir) {
    dir.draw_plots();
    dir.scenario("bad", "loses/2", "seeds = \"1..8\"");
    let output = dir.trial("run scenarios").ended(1);
    assert_eq!(output.last_command(), "trial replay scenarios/bad.toml --seed 2");
    let arguments = output
        .last_line()
        .strip_prefix("trial ")
        .expect("the command")
        .to_owned();
    let again = dir.trial(&arguments).ended(1);
    again.prints_out("violation reproduced: lost-write: the only copy died");
    assert!(
        again.out.contains("broker 1 died"),
        "the witness is printed: {}",
        again.out
    );
    // The first trial and every failing one are kept.
    for seed in [1, 2, 4, 6] {
        assert!(
            dir.0
                .join(format!("trial-runs/latest/bad/{seed}/throughput.svg"))
                .is_file(),
            "{seed}"
        );
    }
    for seed in [3, 5, 7] {
        assert!(!dir.0.join(format!("trial-runs/latest/bad/{seed}")).exists(), "{seed}");
    }
    // A path that a shell would split is quoted.
    let scenario = dir.text("scenarios/bad.toml");
    dir.write("scenarios/two words.toml", &scenario);
    let output = CommandOutput::by(dir.command("run --seed 2").arg("scenarios/two words.toml")).ended(1);
    assert_eq!(
        output.last_command(),
        "trial replay 'scenarios/two words.toml' --seed 2"
    );
    // A path that looks like a flag gets a `./` prefix.
    fs::copy(dir.0.join("scenarios/bad.toml"), dir.0.join("-dash.toml")).expect("a file");
    let output = dir.trial("run --seed 2 -- -dash.toml").ended(1);
    assert_eq!(output.last_command(), "trial replay ./-dash.toml --seed 2");
    dir.trial(&output.last_line()["trial ".len()..]).ended(1);
}

fn failures_are_grouped_by_signature(dir: &TestDir) {
    dir.scenario("a", "loses/3", "seeds = \"1..11\"");
    dir.scenario("b", "loses/4 doubles/5", "seeds = \"1..11\"");
    dir.scenario("c", "endless/10 may-lose/2", "seeds = \"1..11\"");
    let output = dir.trial("run scenarios --jobs 2").ended(1);
    insta::assert_snapshot!("failures", output.normalized());
}

fn a_quirk_from_the_command_line_is_planted_and_replayed(dir: &TestDir) {
    dir.scenario("clean", "buggy", "");
    dir.trial("run scenarios").ended(0);
    let output = dir
        .trial("run scenarios --quirk ack-before-isr --quirk truncate-to-high-watermark")
        .ended(1);
    let replay = "trial replay scenarios/clean.toml --seed 0 --quirk ack-before-isr --quirk truncate-to-high-watermark";
    assert_eq!(output.last_command(), replay);
    dir.trial(&replay["trial ".len()..]).ended(1);
    dir.trial(&format!("{} --verify", &replay["trial ".len()..])).ended(1);
    let twice = dir
        .trial("run scenarios --quirk ack-before-isr --quirk ack-before-isr")
        .ended(1);
    assert_eq!(
        twice.last_command(),
        "trial replay scenarios/clean.toml --seed 0 --quirk ack-before-isr"
    );
    // The kept scenario file needs no flags, because it includes the quirk.
    dir.trial("replay trial-runs/latest/clean/0/scenario.toml --seed 0")
        .ended(1);
    let output = dir.trial("run scenarios --quirk ack-before-irs").ended(64);
    assert_eq!(
        output.err,
        "error: unknown quirk `ack-before-irs`\n  hint: did you mean `ack-before-isr`?\n"
    );
    // A scenario can also enable the quirk itself.
    dir.scenario(
        "dirty",
        "buggy",
        "quirks = [\"ack-before-isr\"]\nexpect = [\"lost-write\"]",
    );
    dir.trial("run scenarios/dirty.toml").ended(0);
}

fn expected_anomalies_must_be_found_and_others_not(dir: &TestDir) {
    let expect = |names: &str| format!("seeds = \"1..5\"\nexpect = [{names}]");
    for (name, teaches, names, exit, expected) in [
        ("found", "loses/3", "\"lost-write\"", 0, "lost-write in 1 of 4"),
        ("allowed", "may-lose/3", "\"lost-write\"", 0, "lost-write in 1 of 4"),
        (
            "missing",
            "nothing",
            "\"lost-write\"",
            1,
            "missing: expected lost-write, which no trial showed",
        ),
        (
            "half",
            "loses/3",
            "\"lost-write\", \"duplicate\"",
            1,
            "half: expected duplicate, which no trial showed",
        ),
        (
            "other",
            "doubles/2",
            "\"lost-write\"",
            1,
            "duplicate\n  2 of 4 trials (50.0 %), first in other, seed 2",
        ),
        (
            "both",
            "doubles/2 loses/2",
            "\"lost-write\"",
            1,
            "duplicate\n  2 of 4 trials (50.0 %), first in both, seed 2",
        ),
    ] {
        dir.scenario(name, teaches, &expect(names));
        let output = dir.trial(&format!("run scenarios/{name}.toml")).ended(exit);
        assert!(output.out.contains(expected), "{name}: {}", output.out);
        let sweep = dir
            .trial(&format!("run scenarios/{name}.toml --seeds 1..5"))
            .ended(exit);
        assert!(sweep.out.contains(expected), "{name}: {}", sweep.out);
    }
    // A scenario may forbid an anomaly that Kafka's contract allows.
    dir.scenario("strict", "may-lose/3", "seeds = \"1..5\"\nforbid = [\"lost-write\"]");
    let output = dir.trial("run scenarios/strict.toml").ended(1);
    output.prints_out("uid 3 is gone; the contract allows it, and the scenario forbids it");
    assert_eq!(output.last_command(), "trial replay scenarios/strict.toml --seed 3");
    assert_eq!(
        dir.trial("run scenarios/missing.toml").last_line(),
        "trial run scenarios/missing.toml"
    );
    // `expect` applies to the scenario's seeds together, so a single seed need not show the anomaly.
    dir.trial("run scenarios/missing.toml --seed 1").ended(0);
    dir.trial("run scenarios/found.toml --seed 1").ended(0);
}

fn bounds_hold_in_each_trial(dir: &TestDir) {
    // Even seeds find one anomaly that the contract allows.
    dir.scenario("few", "may-lose/2", "seeds = \"0..4\"\nat_most = { lost-write = 1 }");
    dir.trial("run scenarios/few.toml").ended(0);
    dir.scenario("some", "may-lose/2", "seeds = \"0..4\"\nat_least = { lost-write = 1 }");
    let output = dir.trial("run scenarios/some.toml --json").ended(1);
    let lines = output.json();
    let verdicts: Vec<&str> = lines.iter().filter_map(|line| line["verdict"].as_str()).collect();
    assert_eq!(verdicts, ["allowed", "missed", "allowed", "missed"]);
    assert_eq!(lines[1]["signature"], "at_least: lost-write");
    assert_eq!(lines[1]["evidence"], "lost-write: 0 records, at least 1 wanted");
    dir.scenario(
        "none",
        "doubles may-lose",
        "expect = [\"duplicate\"]\nat_least = { lost-write = 2 }",
    );
    insta::assert_snapshot!(
        "bounds",
        dir.trial("run scenarios/some.toml scenarios/none.toml")
            .ended(1)
            .normalized()
    );
    let record = dir.record("trial-runs/latest/some/1/record.json");
    assert_eq!(record.verdict.as_str(), "missed");
}

fn measures_are_judged_and_reported(dir: &TestDir) {
    // The lag is ten times the seed.
    let measures =
        "seeds = \"1..5\"\nmeasures = [{ that = \"lag(reader)\", below = 30 }, { that = \"failed()\", below = 1 }]";
    dir.scenario("lags", "nothing", measures);
    let output = dir.trial("run scenarios/lags.toml").ended(1);
    insta::assert_snapshot!("measures", output.normalized());
    let record = |seed| dir.record(&format!("trial-runs/latest/lags/{seed}/record.json"));
    assert_eq!(record(1).measures[0].value, Some(10.0));
    assert_eq!(
        (record(3).measures[0].is_met, record(3).verdict.as_str()),
        (Some(false), "missed")
    );
    let lines = dir.trial("run scenarios/lags.toml --json").ended(1).json();
    let verdicts: Vec<&str> = lines.iter().filter_map(|line| line["verdict"].as_str()).collect();
    assert_eq!(verdicts, ["pass", "pass", "missed", "missed"]);
    assert_eq!(
        (&lines[3]["measures"][0]["value"], &lines[3]["measures"][0]["met"]),
        (&40.0.into(), &false.into())
    );
    let replay = dir.trial("replay scenarios/lags.toml --seed 4").ended(1);
    for expected in [
        "measure missed: lag(reader) was 40 at 2 s, below 30 wanted",
        "measure met: failed() was 0, below 1 wanted",
        "missed: measure: lag(reader)",
    ] {
        replay.prints_out(expected);
    }
}

fn json_is_one_object_a_trial(dir: &TestDir) {
    dir.scenario("a", "loses/2", "seeds = \"1..4\"");
    dir.scenario("b", "may-lose", "seeds = \"8..9\"");
    let output = dir.trial("run scenarios --json").ended(1);
    let lines = output.json();
    assert_eq!(lines.len(), 4);
    let expected = [("a", 1), ("a", 2), ("a", 3), ("b", 8)].map(|(name, seed)| (name.to_owned(), seed));
    assert_eq!(crate::ci::trials(&output), expected);
    let second = &lines[1];
    assert_eq!(second["verdict"], "violation");
    assert_eq!(second["as_expected"], false);
    assert_eq!(second["signature"], "lost-write: the only copy died");
    assert_eq!(
        second["digest"],
        format!("{:016x}", 2_u64.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ 0x5bd1)
    );
    assert_eq!(second["sim_seconds"], 60.5);
    assert_eq!(
        (&second["records_acked"], &second["records_consumed"], &second["events"]),
        (&100.into(), &99.into(), &1_002.into())
    );
    assert_eq!(
        (&second["records_failed"], &second["records_unknown"]),
        (&2.into(), &1.into())
    );
    assert!(
        second["wall_seconds"]
            .as_f64()
            .is_some_and(|wall| (0.0..60.0).contains(&wall))
    );
    assert_eq!(
        (&lines[0]["signature"], &lines[0]["verdict"], &lines[3]["verdict"]),
        (&Value::Null, &"pass".into(), &"allowed".into())
    );
    assert!(
        output.err.contains("1 signature in 4 trials"),
        "the rest goes to standard error: {}",
        output.err
    );
    assert_eq!(
        output.err.lines().last().map(crate::test_dir::without_digest),
        Some("trial replay scenarios/a.toml --seed 2")
    );
    let output = dir.trial("replay scenarios/a.toml --seed 2 --json --verify").ended(1);
    assert_eq!(without_wall(&output.json()), without_wall(&lines[1..2]));
}

fn jobs_change_nothing(dir: &TestDir) {
    dir.scenario("a", "loses/20 slow/5", "seeds = \"1..41\"");
    dir.scenario("b", "may-lose/3 endless/25 slow/2", "seeds = \"1..41\"");
    let one = dir.trial("run scenarios --json --jobs 1").ended(1);
    let two = dir.trial("run scenarios --json --jobs 7").ended(1);
    assert_eq!(without_wall(&one.json()), without_wall(&two.json()));
    let one = dir.trial("run scenarios --jobs 1").ended(1);
    let two = dir.trial("run scenarios --jobs 7").ended(1);
    assert_eq!(one.normalized(), two.normalized());
}

fn fail_fast_ends_at_the_first_failure_whatever_the_jobs(dir: &TestDir) {
    // Seed 12 fails at once, while the slow seeds before it are still running.
    dir.scenario("a", "loses/12 slow/3", "seeds = \"1..100\"");
    dir.scenario("b", "nothing", "seeds = \"1..100\"");
    let one = dir.trial("run scenarios --fail-fast --jobs 1").ended(1);
    let many = dir.trial("run scenarios --fail-fast --jobs 8").ended(1);
    assert_eq!(one.normalized(), many.normalized());
    one.prints_out("1 of 12 trials");
    one.prints_out("186 trials not run: the first failure ended the run");
    let all = dir.trial("run scenarios --fail-fast --no-fail-fast").ended(1);
    all.prints_out("8 of 99 trials of a");
}

fn quiet_says_the_summary_alone(dir: &TestDir) {
    dir.scenario("a", "loses/2", "");
    let loud = dir.trial("run scenarios").ended(1);
    let quiet = dir.trial("run scenarios --quiet").ended(1);
    assert_eq!(quiet.err, "");
    let after_the_first_line = loud.normalized().split_once('\n').map(|(_, rest)| rest.to_owned());
    assert_eq!(Some(quiet.normalized()), after_the_first_line);
}

fn faults_that_never_fired_are_reported(dir: &TestDir) {
    let fault = "\n[[faults]]\nat = \"1s\"\nkill = \"broker 1\"\n[[faults]]\nat = \"2s\"\nkill = \"broker 2\"\n";
    for (name, teaches) in [
        ("lazy", "idle"),
        ("half", "idle/2"),
        ("tired", "idle-one"),
        ("busy", "nothing"),
    ] {
        dir.scenario(name, teaches, "");
        let path = format!("scenarios/{name}.toml");
        let text = dir.text(&path);
        dir.write(&path, &format!("{text}{fault}"));
    }
    let output = dir.trial("run scenarios --verbose").ended(2);
    let warnings: Vec<&str> = output
        .out
        .lines()
        .filter(|line| line.starts_with("warning:") || line.starts_with("not checked:"))
        .collect();
    assert_eq!(
        warnings,
        [
            "warning: half: no fault took effect in 2 of 3 trials",
            "not checked: lazy: fault plan: none of 6 planned faults ever took effect; change its target, or cause the \
             traffic that it needs",
            "not checked: tired: fault plan: took effect in no trial: fault 1; change its target, or cause the traffic \
             that it needs"
        ]
    );
}

fn trials_that_promised_nothing_are_reported(dir: &TestDir) {
    dir.scenario("silent", "silent", "");
    dir.scenario("spoken", "silent/2", "");
    let output = dir.trial("run scenarios --verbose").ended(0);
    let warnings: Vec<&str> = output.out.lines().filter(|line| line.starts_with("warning:")).collect();
    let untested = "no send was promised anything, and nobody got a record";
    assert_eq!(
        warnings,
        [format!(
            "warning: silent: {untested}: no check of what clients rely on could fail"
        )]
    );
    let lines = dir.trial("run scenarios/spoken.toml --json").ended(0).json();
    let of_each: Vec<&serde_json::Value> = lines.iter().map(|line| &line["untested"]).collect();
    assert_eq!(
        of_each,
        [
            &serde_json::json!([untested]),
            &Value::Null,
            &serde_json::json!([untested])
        ]
    );
}

fn no_plots_keeps_everything_else(dir: &TestDir) {
    dir.draw_plots();
    dir.scenario("a", "nothing", "");
    dir.trial("run scenarios --out out --no-plots").ended(0);
    let files = dir.files();
    let kept: Vec<&str> = files.iter().filter_map(|file| file.strip_prefix("out/a/0/")).collect();
    assert_eq!(kept, ["record.json", "report.html", "scenario.toml"]);
}
