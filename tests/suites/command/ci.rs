//! What CI systems need: shards, a time, summaries, and a workflow that can be copied.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;
use serde_norway::Value as Yaml;

use crate::Test;
use crate::place::{Place, Said};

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
fn trials(said: &Said) -> Vec<(String, u64)> {
    let of = |line: &Value| {
        let scenario = line["scenario"].as_str().expect("a name").to_owned();
        (scenario, line["seed"].as_u64().expect("a seed"))
    };
    said.json().iter().map(of).collect()
}

fn the_shards_of_a_run_are_the_whole(place: &Place) {
    place.scenario("a", "nothing", "");
    place.scenario("b", "loses/3", "");
    place.scenario("c", "may-lose/4", "expect = [\"lost-write\"]");
    for seeds in ["", "--seeds 10..33", "--seed 5"] {
        let ran = |shard: &str| {
            trials(&place.trial(&format!(
                "run scenarios --json {seeds} {shard} --keep-at-most 0 --out s"
            )))
        };
        let mut whole = ran("");
        let mut parts: Vec<(String, u64)> = (1..=5).flat_map(|part| ran(&format!("--shard {part}/5"))).collect();
        whole.sort();
        parts.sort();
        assert_eq!(parts, whole, "{seeds}");
    }
    let said = place
        .trial("run scenarios --seeds 0..40 --keep-at-most 0 --out whole")
        .ended(1);
    for part in 1..=3 {
        place.trial(&format!(
            "run scenarios --seeds 0..40 --shard {part}/3 --keep-at-most 0 --out part-{part}"
        ));
    }
    let merged = place
        .trial("merge part-3 part-1 part-2 --out merged --junit merged/j.xml --markdown merged/page.md")
        .ended(1);
    let row = |said: &Said, name: &str| {
        let line = said.out.lines().find(|line| line.starts_with(name)).expect("a row");
        line.split_whitespace().take(4).map(str::to_owned).collect::<Vec<_>>()
    };
    for name in ["a ", "b ", "c "] {
        assert_eq!(row(&merged, name), row(&said, name));
    }
    assert!(
        merged
            .out
            .contains("14 of 40 trials of b (35.0 %), first with seed 0\n"),
        "{}",
        merged.out
    );
    assert_eq!(merged.last_command(), "trial replay scenarios/b.toml --seed 0");
    for file in ["summary.json", "summary.md", "j.xml", "page.md"] {
        assert!(place.0.join("merged").join(file).is_file(), "{file}");
    }
    let said = place.trial("merge part-1 part-1").ended(64);
    assert!(
        said.err.contains("has seed 0 of a, which another summary has too"),
        "{}",
        said.err
    );
    let said = place.trial("merge scenarios").ended(64);
    assert!(
        said.err.contains("error: scenarios/summary.json cannot be read: "),
        "{}",
        said.err
    );
    for wrong in ["0/3", "4/3", "a/b"] {
        let said = place.trial(&format!("run scenarios --shard {wrong}")).ended(64);
        assert!(said.err.contains("a shard is `m/n`"), "{}", said.err);
    }
}

fn a_merge_names_missing_shards(place: &Place) {
    place.scenario("a", "nothing", "");
    let shard = |m: u16| place.trial(&format!("run scenarios --seeds 0..4 --shard {m}/6 --out s{m}"));
    // With more shards than seeds, the first has no trial.
    shard(1).ended(0);
    shard(3).ended(0);
    fs::create_dir(place.0.join("s2")).expect("is made");
    let missing = "shards 2,4-6 of 6 are missing";
    let said = place.trial("merge s1 s3").ended(2);
    assert!(said.out.contains(missing), "{}", said.out);
    let said = place.trial("merge s1 s2 s3").ended(64);
    assert!(said.err.contains("`--shards N` skips"), "{}", said.err);
    let said = place
        .trial("merge s1 s2 s3 s4 --shards 6 --out some --junit some/junit.xml --annotations")
        .ended(2);
    assert!(said.out.contains(&format!("incomplete run::{missing}")), "{}", said.out);
    for file in ["summary.md", "index.html", "junit.xml"] {
        let text = fs::read_to_string(place.0.join("some").join(file)).expect("is there");
        assert!(text.contains(missing), "{file}: {text}");
    }

    for m in [2, 4, 5, 6] {
        shard(m).ended(0);
    }
    let said = place.trial("merge some s2 s4 s5 --shards 6").ended(2);
    assert!(said.out.contains("shard 6 of 6 is missing"), "{}", said.out);
    let said = place.trial("merge some s2 s4 s5 s6 --shards 6").ended(0);
    assert!(!said.out.contains("missing"), "{}", said.out);

    place.trial("run scenarios --seeds 9..10 --out unsharded").ended(0);
    for (folders, error) in [
        ("s1 s2 --shards 7", "s1 was not written with `--shard m/7`"),
        (
            "s1 unsharded --shards 6",
            "unsharded was not written with `--shard m/6`",
        ),
        ("s1 s1 --shards 6", "s1 has shard 1, which another folder has too"),
        ("s7 --shards 6", "all shards are missing"),
    ] {
        let said = place.trial(&format!("merge {folders}")).ended(64);
        assert!(said.err.contains(error), "{}", said.err);
    }
}

fn a_merge_refuses_shards_of_different_selections(place: &Place) {
    place.scenario("a", "nothing", "");
    place.trial("run scenarios --seeds 0..4 --shard 1/2 --out s1").ended(0);
    for (flags, exit) in [("0..4", 0), ("100..104", 64), ("0..4 --set duration=7s", 64)] {
        place
            .trial(&format!("run scenarios --shard 2/2 --out s2 --seeds {flags}"))
            .ended(0);
        place.trial("merge s1 s2 --shards 2").ended(exit);
    }
    place.scenario("b", "nothing", "");
    place.trial("run scenarios --seeds 0..4 --shard 2/2 --out s2").ended(0);
    place
        .trial("merge s1 s2")
        .ended(64)
        .prints("a shard of other scenarios");
}

fn a_merge_gathers_the_files_of_failures(place: &Place) {
    let run = "run shipped:durability/two-elections --quirk truncate-to-high-watermark --seeds 0..2";
    for m in 1..=2 {
        place.real(&format!("{run} --shard {m}/2 --out s{m}"));
    }
    let trial = "durability/two-elections/0";
    let said = place.trial("merge s2 s1").ended(1);
    assert!(said.out.contains(&format!("\n  s1/{trial}\n")), "{}", said.out);
    // The folder of a shard can take the merged run, too.
    for out in ["all", "s1"] {
        let said = place.trial(&format!("merge s2 s1 --out {out}")).ended(1);
        assert!(said.out.contains(&format!("\n  {out}/{trial}\n")), "{}", said.out);
        let index = fs::read_to_string(place.0.join(out).join("index.html")).expect("is there");
        assert!(index.contains(&format!("href=\"{trial}/report.html\"")), "{index}");
    }
}

fn a_run_for_a_time_takes_further_seeds(place: &Place) {
    place.scenario("a", "slow", "seeds = \"7..9\"");
    place.scenario("b", "slow loses/41", "seeds = \"40..41\"");
    let said = place
        .trial("run scenarios --for 1s --json --jobs 2 --keep-at-most 0")
        .ended(1);
    let ran = trials(&said);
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
    assert!(said.err.contains(" seeds per scenario"), "{}", said.err);
    assert!(
        said.err.contains("trial replay scenarios/b.toml --seed 41"),
        "{}",
        said.err
    );
    for wrong in ["--for 0s", "--for 10", "--for 1s --seed 3", "--for 1s --seeds 0..3"] {
        place.trial(&format!("run scenarios {wrong}")).ended(64);
    }
}

fn a_run_leaves_summaries(place: &Place) {
    place.scenario("durability/good", "nothing", "");
    place.trial("run scenarios --seeds 0..20 --out passed").ended(0);
    let page = fs::read_to_string(place.0.join("passed/summary.md")).expect("is there");
    assert!(
        page.starts_with("## trial: 1 scenario as expected\n\n20 trials, build `"),
        "{page}"
    );
    let json = fs::read_to_string(place.0.join("passed/summary.json")).expect("is there");
    let json: Value = serde_json::from_str(&json).expect("is JSON");
    assert_eq!(json["scenarios"][0]["row"]["verdict"], "pass");
    assert_eq!(json["scenarios"][0]["seeds"], serde_json::json!([[0, 20]]));
    place.scenario("durability/bad", "loses/2", "");
    place
        .trial("run scenarios --junit out/j.xml --markdown out/page.md --annotations")
        .ended(1);
    let page = fs::read_to_string(place.0.join("out/page.md")).expect("is there");
    assert!(page.contains("- **lost-write: the only copy died**: "), "{page}");
    assert!(
        page.contains("`trial replay scenarios/durability/bad.toml --seed 0 --digest 0000000000005bd1`"),
        "{page}"
    );
    let xml = fs::read_to_string(place.0.join("out/j.xml")).expect("is there");
    assert!(
        xml.contains("<testsuite name=\"durability\" tests=\"2\" skipped=\"0\" errors=\"0\" failures=\"1\">"),
        "{xml}"
    );
    // The page is added to; it is the page of a whole job.
    place
        .trial("run scenarios --markdown out/page.md --keep-at-most 0")
        .ended(1);
    let twice = fs::read_to_string(place.0.join("out/page.md")).expect("is there");
    assert!(twice.len() > page.len() && twice.starts_with(&page));
}

fn few_files_are_kept_of_many_failures(place: &Place) {
    place.scenario("bad", "loses/2 doubles/3", "");
    let said = place
        .trial("run scenarios --seeds 0..100 --keep-at-most 2 --out few")
        .ended(1);
    let records = place.files().into_iter().filter(|file| file.ends_with("record.json"));
    assert_eq!(records.count(), 2);
    // Of 100 seeds, 67 are multiples of 2 or 3.
    let expected = "files of 65 more failing trials are not kept (at most 10 per signature, --keep-at-most 2)";
    assert!(said.out.contains(expected), "{}", said.out);
    // Whatever limits them, the trials with files and those said to have none are all that failed.
    place.scenario("bad", "loses/2 doubles/3", "seeds = \"0..100\"");
    for (out, flags, kept) in [("a", "--seeds 0..100", 20), ("b", "", 20), ("c", "--keep-at-most 3", 4)] {
        let said = place.trial(&format!("run scenarios --out {out} {flags}")).ended(1);
        let files = place.files().into_iter();
        let records = files.filter(|file| file.starts_with(out) && file.ends_with("record.json"));
        assert_eq!(records.count(), kept, "{flags}");
        let expected = format!("files of {} more failing trials", 67 - kept);
        assert!(said.out.contains(&expected), "{}", said.out);
    }
}

fn the_profile_for_ci_speaks_to_github(place: &Place) {
    place.scenario("bad", "loses", "");
    let mut command = place.command("run scenarios --profile ci");
    command
        .env("GITHUB_ACTIONS", "true")
        .env("GITHUB_STEP_SUMMARY", place.0.join("page.md"));
    let said = Said::by(&mut command).ended(1);
    let annotation = "::error file=scenarios/bad.toml,line=1,title=bad::violation: lost-write: the only copy died";
    assert!(said.out.contains(annotation), "{}", said.out);
    for file in [
        "page.md",
        "trial-runs/ci/junit.xml",
        "trial-runs/ci/summary.json",
        "trial-runs/ci/bad/0/record.json",
    ] {
        assert!(place.0.join(file).is_file(), "{file}");
    }
    // Elsewhere nobody reads such lines.
    let mut command = place.command("run scenarios --profile ci");
    command.env_remove("GITHUB_ACTIONS").env_remove("GITHUB_STEP_SUMMARY");
    let said = Said::by(&mut command).ended(1);
    assert!(!said.out.contains("::error"), "{}", said.out);
}

fn completions_and_the_manual_are_there(place: &Place) {
    for shell in ["bash", "zsh", "fish"] {
        let said = place.trial(&format!("completions {shell}")).ended(0);
        assert!(said.out.contains("shard") && said.out.contains("trial"), "{shell}");
    }
    let said = place.trial("man").ended(0);
    assert!(
        said.out.contains(".TH trial 1") && said.out.contains("verify\\-every"),
        "{}",
        said.out
    );
}

/// Each step that runs `trial` is run, with a shorter time and fewer seeds.
fn the_workflow_does_what_it_says(place: &Place) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../reports/examples/github-workflow.yml");
    let workflow: Yaml = serde_norway::from_str(&fs::read_to_string(path).expect("is there")).expect("is YAML");
    let jobs = workflow["jobs"].as_mapping().expect("jobs");
    place.scenario("durability/good", "nothing", "");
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
            let mut command: Command = place.command(&arguments);
            // Only the first of the eight shards has run, which must fail the summary.
            // The scenario forbids nothing, so it can catch no weakening.
            let is_inconclusive = arguments.starts_with("merge") || arguments.starts_with("mutate");
            Said::by(&mut command).ended(if is_inconclusive { 2 } else { 0 });
            ran.push(arguments);
        }
    }
    assert_eq!(ran.len(), 5, "{ran:?}");
}
