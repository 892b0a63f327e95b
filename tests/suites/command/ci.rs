//! Tests of the features for CI: shards, time budgets, summaries, and the example workflow.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;
use serde_norway::Value as Yaml;
use tests::text::AssertText as _;

use crate::Test;
use crate::test_dir::{CommandOutput, TestDir};

pub const TESTS: &[(&str, Test)] = tests![
    #[ignore = "long"]
    the_shards_of_a_run_are_the_whole,
    a_merge_names_missing_shards,
    #[ignore = "long"]
    a_merge_refuses_shards_of_different_selections,
    a_merge_gathers_the_files_of_failures,
    a_run_for_a_time_takes_further_seeds,
    a_run_leaves_summaries,
    few_files_are_kept_of_many_failures,
    the_profile_for_ci_speaks_to_github,
    completions_and_the_manual_are_there,
    the_workflow_does_what_it_says,
];

/// The scenarios of a run's JSON lines, each with its seed.
pub fn trials(output: &CommandOutput) -> Vec<(String, u64)> {
    let of = |line: &Value| {
        let scenario = line["scenario"].as_str().expect("a name").to_owned();
        (scenario, line["seed"].as_u64().expect("a seed"))
    };
    output.json().iter().map(of).collect()
}

fn the_shards_of_a_run_are_the_whole(dir: &TestDir) {
    dir.scenario("a", "nothing", "");
    dir.scenario("b", "loses/3", "");
    dir.scenario("c", "may-lose/4", "expect = [\"lost-write\"]");
    for seeds in ["", "--seeds 10..33", "--seed 5"] {
        let ran = |shard: &str| {
            trials(&dir.trial(&format!(
                "run scenarios --json {seeds} {shard} --keep-at-most 0 --out s"
            )))
        };
        let mut unsharded = ran("");
        let mut parts: Vec<(String, u64)> = (1..=5).flat_map(|part| ran(&format!("--shard {part}/5"))).collect();
        unsharded.sort();
        parts.sort();
        assert_eq!(parts, unsharded, "{seeds}");
    }
    let output = dir
        .trial("run scenarios --seeds 0..40 --keep-at-most 0 --out whole")
        .ended(1);
    for part in 1..=3 {
        dir.trial(&format!(
            "run scenarios --seeds 0..40 --shard {part}/3 --keep-at-most 0 --out part-{part}"
        ));
    }
    let merged = dir
        .trial("merge part-3 part-1 part-2 --out merged --junit merged/j.xml --markdown merged/page.md")
        .ended(1);
    let row = |output: &CommandOutput, name: &str| {
        let line = output.out.lines().find(|line| line.starts_with(name)).expect("a row");
        line.split_whitespace().take(4).map(str::to_owned).collect::<Vec<_>>()
    };
    for name in ["a ", "b ", "c "] {
        assert_eq!(row(&merged, name), row(&output, name));
    }
    merged.prints_out("14 of 40 trials of b (35.0 %), first with seed 0\n");
    assert_eq!(merged.last_command(), "trial replay scenarios/b.toml --seed 0");
    for file in ["summary.json", "summary.md", "j.xml", "page.md"] {
        assert!(dir.0.join("merged").join(file).is_file(), "{file}");
    }
    let output = dir.trial("merge part-1 part-1").ended(64);
    output.prints_err("has seed 0 of a, which another summary has too");
    let output = dir.trial("merge scenarios").ended(64);
    output.prints_err("error: scenarios/summary.json cannot be read: ");
    for wrong in ["0/3", "4/3", "a/b"] {
        let output = dir.trial(&format!("run scenarios --shard {wrong}")).ended(64);
        output.prints_err("a shard is `m/n`");
    }
}

fn a_merge_names_missing_shards(dir: &TestDir) {
    dir.scenario("a", "nothing", "");
    let shard = |m: u16| dir.trial(&format!("run scenarios --seeds 0..4 --shard {m}/6 --out s{m}"));
    // With more shards than seeds, the first shard has no trial.
    shard(1).ended(0);
    shard(3).ended(0);
    fs::create_dir(dir.0.join("s2")).expect("is made");
    let missing = "shards 2,4-6 of 6 are missing";
    let output = dir.trial("merge s1 s3").ended(2);
    output.prints_out(missing);
    let output = dir.trial("merge s1 s2 s3").ended(64);
    output.prints_err("`--shards N` skips");
    let output = dir
        .trial("merge s1 s2 s3 s4 --shards 6 --out some --junit some/junit.xml --annotations")
        .ended(2);
    output.prints_out(&format!("incomplete run::{missing}"));
    for file in ["summary.md", "index.html", "junit.xml"] {
        let text = fs::read_to_string(dir.0.join("some").join(file)).expect("is there");
        assert!(text.contains(missing), "{file}: {text}");
    }

    for m in [2, 4, 5, 6] {
        shard(m).ended(0);
    }
    let output = dir.trial("merge some s2 s4 s5 --shards 6").ended(2);
    output.prints_out("shard 6 of 6 is missing");
    let output = dir.trial("merge some s2 s4 s5 s6 --shards 6").ended(0);
    output.out.assert_lacks("missing");

    dir.trial("run scenarios --seeds 9..10 --out unsharded").ended(0);
    for (folders, error) in [
        ("s1 s2 --shards 7", "s1 was not written with `--shard m/7`"),
        (
            "s1 unsharded --shards 6",
            "unsharded was not written with `--shard m/6`",
        ),
        ("s1 s1 --shards 6", "s1 has shard 1, which another folder has too"),
        ("s7 --shards 6", "all shards are missing"),
    ] {
        let output = dir.trial(&format!("merge {folders}")).ended(64);
        output.prints_err(error);
    }
}

fn a_merge_refuses_shards_of_different_selections(dir: &TestDir) {
    dir.scenario("a", "nothing", "");
    dir.trial("run scenarios --seeds 0..4 --shard 1/2 --out s1").ended(0);
    for (flags, exit) in [("0..4", 0), ("100..104", 64), ("0..4 --set duration=7s", 64)] {
        dir.trial(&format!("run scenarios --shard 2/2 --out s2 --seeds {flags}"))
            .ended(0);
        dir.trial("merge s1 s2 --shards 2").ended(exit);
    }
    dir.scenario("b", "nothing", "");
    dir.trial("run scenarios --seeds 0..4 --shard 2/2 --out s2").ended(0);
    dir.trial("merge s1 s2").ended(64).prints("a shard of other scenarios");
}

fn a_merge_gathers_the_files_of_failures(dir: &TestDir) {
    let run = "run shipped:durability/two-elections --quirk truncate-to-high-watermark --seeds 0..2";
    for m in 1..=2 {
        dir.real(&format!("{run} --shard {m}/2 --out s{m}"));
    }
    let trial = "durability/two-elections/0";
    let output = dir.trial("merge s2 s1").ended(1);
    output.prints_out(&format!("\n  s1/{trial}\n"));
    // The merged run can also be written into the folder of a shard.
    for out in ["all", "s1"] {
        let output = dir.trial(&format!("merge s2 s1 --out {out}")).ended(1);
        output.prints_out(&format!("\n  {out}/{trial}\n"));
        let index = fs::read_to_string(dir.0.join(out).join("index.html")).expect("is there");
        index.assert_contains(&format!("href=\"{trial}/report.html\""));
    }
}

fn a_run_for_a_time_takes_further_seeds(dir: &TestDir) {
    dir.scenario("a", "slow", "seeds = \"7..9\"");
    dir.scenario("b", "slow loses/41", "seeds = \"40..41\"");
    let output = dir
        .trial("run scenarios --for 1s --json --jobs 2 --keep-at-most 0")
        .ended(1);
    let ran = trials(&output);
    let of = |name: &str| {
        ran.iter()
            .filter(|(of, _)| of == name)
            .map(|(_, seed)| *seed)
            .collect::<Vec<_>>()
    };
    let (a, b) = (of("a"), of("b"));
    assert!(
        a.len() > 10 && a.len().abs_diff(b.len()) <= 1,
        "{} and {}",
        a.len(),
        b.len()
    );
    assert!(
        a.iter().copied().eq(7..7 + a.len() as u64) && b[0] == 40,
        "from the first seed on, none left out"
    );
    output.prints_err(" seeds per scenario");
    output.prints_err("trial replay scenarios/b.toml --seed 41");
    for wrong in ["--for 0s", "--for 10", "--for 1s --seed 3", "--for 1s --seeds 0..3"] {
        dir.trial(&format!("run scenarios {wrong}")).ended(64);
    }
}

fn a_run_leaves_summaries(dir: &TestDir) {
    dir.scenario("durability/good", "nothing", "");
    dir.trial("run scenarios --seeds 0..20 --out passed").ended(0);
    let page = dir.text("passed/summary.md");
    page.assert_starts_with("## trial: 1 scenario as expected\n\n20 trials, build `");
    let json = dir.json("passed/summary.json");
    assert_eq!(json["scenarios"][0]["row"]["verdict"], "pass");
    assert_eq!(json["scenarios"][0]["seeds"], serde_json::json!([[0, 20]]));
    dir.scenario("durability/bad", "loses/2", "");
    dir.trial("run scenarios --junit out/j.xml --markdown out/page.md --annotations")
        .ended(1);
    let page = dir.text("out/page.md");
    page.assert_contains("- **lost-write: the only copy died**: ");
    page.assert_contains("`trial replay scenarios/durability/bad.toml --seed 0 --digest 0000000000005bd1`");
    let xml = dir.text("out/j.xml");
    xml.assert_contains("<testsuite name=\"durability\" tests=\"2\" skipped=\"0\" errors=\"0\" failures=\"1\">");
    // A second run appends to the Markdown page, because the page summarizes a whole CI job.
    dir.trial("run scenarios --markdown out/page.md --keep-at-most 0")
        .ended(1);
    let twice = dir.text("out/page.md");
    assert!(twice.len() > page.len() && twice.starts_with(&page));
}

fn few_files_are_kept_of_many_failures(dir: &TestDir) {
    dir.scenario("bad", "loses/2 doubles/3", "");
    let output = dir
        .trial("run scenarios --seeds 0..100 --keep-at-most 2 --out few")
        .ended(1);
    let records = dir.files().into_iter().filter(|file| file.ends_with("record.json"));
    assert_eq!(records.count(), 2);
    // Of 100 seeds, the 67 multiples of 2 or 3 fail, and two of them are kept.
    let expected = "files of 65 more failing trials are not kept (at most 10 per signature, --keep-at-most 2)";
    output.prints_out(expected);
    // Whichever limit applies, the trials with files and those reported as not kept add up to all the failures.
    dir.scenario("bad", "loses/2 doubles/3", "seeds = \"0..100\"");
    for (out, flags, kept) in [("a", "--seeds 0..100", 20), ("b", "", 20), ("c", "--keep-at-most 3", 4)] {
        let output = dir.trial(&format!("run scenarios --out {out} {flags}")).ended(1);
        let files = dir.files().into_iter();
        let records = files.filter(|file| file.starts_with(out) && file.ends_with("record.json"));
        assert_eq!(records.count(), kept, "{flags}");
        let expected = format!("files of {} more failing trials", 67 - kept);
        assert!(output.out.contains(&expected), "{}", output.out);
    }
}

fn the_profile_for_ci_speaks_to_github(dir: &TestDir) {
    dir.scenario("bad", "loses", "");
    let mut command = dir.command("run scenarios --profile ci");
    command
        .env("GITHUB_ACTIONS", "true")
        .env("GITHUB_STEP_SUMMARY", dir.0.join("page.md"));
    let output = CommandOutput::by(&mut command).ended(1);
    let annotation = "::error file=scenarios/bad.toml,line=1,title=bad::violation: lost-write: the only copy died";
    output.prints_out(annotation);
    for file in [
        "page.md",
        "trial-runs/ci/junit.xml",
        "trial-runs/ci/summary.json",
        "trial-runs/ci/bad/0/record.json",
    ] {
        assert!(dir.0.join(file).is_file(), "{file}");
    }
    // Outside GitHub Actions, no annotations are printed.
    let mut command = dir.command("run scenarios --profile ci");
    command.env_remove("GITHUB_ACTIONS").env_remove("GITHUB_STEP_SUMMARY");
    let output = CommandOutput::by(&mut command).ended(1);
    output.out.assert_lacks("::error");
}

fn completions_and_the_manual_are_there(dir: &TestDir) {
    for shell in ["bash", "zsh", "fish"] {
        let output = dir.trial(&format!("completions {shell}")).ended(0);
        assert!(output.out.contains("shard") && output.out.contains("trial"), "{shell}");
    }
    let output = dir.trial("man").ended(0);
    output.prints_out(".TH trial 1");
    output.prints_out("verify\\-every");
}

/// Runs each step of the example workflow that calls `trial`, with a shorter time and fewer seeds.
fn the_workflow_does_what_it_says(dir: &TestDir) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../reports/examples/github-workflow.yml");
    let workflow: Yaml = serde_norway::from_str(&fs::read_to_string(path).expect("is there")).expect("is YAML");
    let jobs = workflow["jobs"].as_mapping().expect("jobs");
    dir.scenario("durability/good", "nothing", "");
    let mut ran = Vec::new();
    for (name, job) in jobs {
        assert!(
            job["runs-on"].is_string() && job["timeout-minutes"].is_number(),
            "{name:?}"
        );
        let mut is_installed = false;
        for step in job["steps"].as_sequence().expect("steps") {
            if let Some(action) = step["uses"].as_str() {
                let (_, version) = action.split_once('@').expect("a version");
                assert!(version.starts_with('v'), "{action}");
                continue;
            }
            let line = step["run"].as_str().expect("a step uses or runs something");
            is_installed |= line.contains("pip install");
            let Some(arguments) = line.strip_prefix("trial ") else {
                continue;
            };
            assert!(is_installed, "{name:?} runs trial before installing it");
            let arguments = arguments
                .replace("45s", "50ms")
                .replace("\"$SEEDS\"", "0..8")
                .replace("${{ matrix.shard }}", "1")
                .replace("trial-*", "trial-runs/ci")
                .replace("\"$GITHUB_STEP_SUMMARY\"", "page.md");
            let mut command: Command = dir.command(&arguments);
            // `merge` is inconclusive because only the first of eight shards has run. `mutate` is inconclusive because
            // the scenario forbids nothing, and so cannot catch a weakening.
            let is_inconclusive = arguments.starts_with("merge") || arguments.starts_with("mutate");
            CommandOutput::by(&mut command).ended(if is_inconclusive { 2 } else { 0 });
            ran.push(arguments);
        }
    }
    assert_eq!(ran.len(), 5, "{ran:?}");
}
