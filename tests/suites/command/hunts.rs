//! `trial hunt`, with the real simulator.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::Value;
use sim::trial::{Wanted, run};
use sim_hunt::{Corpus, Hunt, Options};
use sim_scenario::scenario::parse::parse;
use sim_scenario::scenario::write::to_toml;

use crate::Test;
use crate::test_dir::{CommandOutput, TestDir, without_wall};

pub const TESTS: &[(&str, Test)] = tests![
    a_finding_is_a_shrunk_file_that_replays,
    #[ignore = "long"]
    a_budget_of_trials_gives_one_hunt_on_any_number_of_threads,
    mutated_cases_are_ordinary_files_within_the_limits_of_their_nemesis,
    a_hunt_resumes_without_repeating_trials,
    a_users_hunt_prints_no_coverage_and_needs_faults,
    a_defect_of_the_model_does_not_end_a_hunt,
    shards_run_different_trials_and_merge,
    a_corpus_of_format_1_is_mutated,
    a_corpus_that_cannot_be_read_is_refused_and_left_alone,
];

const SCENARIO: &str = include_str!("hunt.toml");

fn hunt(dir: &TestDir, flags: &str) -> CommandOutput {
    dir.write("scenarios/small.toml", SCENARIO);
    dir.real(&format!("hunt scenarios --guided {flags}"))
}

/// The digests of the trials that were drawn rather than mutated. A mutated trial may repeat a digest, since two
/// targets such as `leader of orders/0` and `broker 2` may be the same node.
fn digests(output: &CommandOutput) -> BTreeSet<String> {
    let drawn = output.json().into_iter().filter(|line| line["mutated"] == false);
    let digests: BTreeSet<String> = drawn.map(|line| line["digest"].to_string()).collect();
    assert!(!digests.is_empty(), "no trial was drawn");
    digests
}

fn trials_in(dir: &TestDir, folder: &str) -> Value {
    dir.first_row(folder)["trials"].clone()
}

fn a_finding_is_a_shrunk_file_that_replays(dir: &TestDir) {
    let flags = "--trials 50 --fail-fast --quirk ack-before-isr --out h";
    let output = hunt(dir, &format!("{flags} --no-shrink --json")).ended(1);
    assert!(!output.err.contains("never reached"), "{}", output.err);
    let found = output.json().pop().expect("a trial");
    let replay = output.err.lines().last().and_then(|line| line.strip_prefix("trial "));
    let replay = replay.expect("the last line is a command");
    let replayed = || dir.real(&format!("{replay} --json")).ended(1).first_json();
    assert_eq!(replayed()["digest"], found["digest"]);

    // Resuming the hunt shrinks the findings that are not shrunk yet.
    hunt(dir, flags).ended(1);
    let shrunk = replayed();
    assert_eq!(shrunk["signature"], found["signature"]);
    assert!(shrunk["events"].as_u64() < found["events"].as_u64(), "{shrunk}");
}

fn a_budget_of_trials_gives_one_hunt_on_any_number_of_threads(dir: &TestDir) {
    let lines = |flags: &str| without_wall(&hunt(dir, &format!("--trials 24 --json {flags}")).ended(0).json());
    let one = lines("--jobs 1");
    assert_eq!(one.len(), 24);
    assert_eq!(one, lines("--jobs 3"));
    assert_ne!(one, lines("--seed 1"));
    let unguided = dir.real("hunt scenarios --trials 24 --json").ended(0).json();
    assert!(unguided.iter().all(|line| line["mutated"] == false));
    // Replaying the seed alone reproduces a drawn trial, but not a mutated one.
    for is_mutated in [false, true] {
        let line = one.iter().find(|line| line["mutated"] == is_mutated).expect("both");
        let plain = dir.real(&format!("replay scenarios/small.toml --seed {} --json", line["seed"]));
        assert_eq!(plain.json()[0]["digest"] != line["digest"], is_mutated);
    }
}

fn mutated_cases_are_ordinary_files_within_the_limits_of_their_nemesis(_: &TestDir) {
    let read = |text: &str| parse("small", "small.toml", text).expect("a scenario").scenario;
    let scenario = read(SCENARIO);
    let options = Options {
        seed: 0,
        shard: 0,
        is_guided: true,
    };
    let mut hunt = Hunt::new(vec![&scenario], Corpus::default(), options);
    let mut mutated = Vec::new();
    for _ in 0..10 {
        for planned in hunt.plan() {
            let case = planned.case().unwrap_or(&scenario);
            let outcome = run(
                case,
                planned.seed,
                Wanted {
                    reached: true,
                    ..Wanted::default()
                },
            );
            hunt.absorb(&planned, case, &outcome, Duration::ZERO);
            mutated.extend(planned.case().map(|case| (to_toml(case), outcome)));
        }
    }
    assert!(mutated.len() >= 20, "only {} of 80 were mutated", mutated.len());
    for (text, outcome) in mutated {
        let again = run(&read(&text), outcome.seed, Wanted::default());
        assert_eq!(again.digest, outcome.digest, "{text}");
        let mut free_from = Duration::from_secs(2);
        for fault in &outcome.plan {
            assert!(["kill", "pause"].contains(&fault.fault.entry().key.name), "{text}");
            assert!(fault.at >= free_from, "two at once, or too early: {text}");
            free_from = fault.until.expect("drawn faults end");
        }
        assert!(free_from <= Duration::from_secs(7), "{text}");
    }
}

fn a_hunt_resumes_without_repeating_trials(dir: &TestDir) {
    let first = hunt(dir, "--trials 10 --json --out h --set self_test=true").ended(0);
    first.prints_err("never reached:\n");
    first.prints_err("  a member left\n");
    assert!(!first.err.contains("  a process was killed\n"), "{}", first.err);
    let second = hunt(dir, "--trials 8 --json --out h --set self_test=true").ended(0);
    assert!(digests(&first).is_disjoint(&digests(&second)));
    // A mutated trial shows that the hunt was resumed, since the first round of a new hunt has nothing to mutate.
    assert!(second.json().iter().any(|line| line["mutated"] == true));
    assert_eq!(trials_in(dir, "h"), 18);

    dir.write("scenarios/small.toml", &SCENARIO.replace("8s", "9s"));
    let changed = dir.real("hunt scenarios --guided --trials 8 --json --out h").ended(0);
    assert!(changed.json().iter().all(|line| line["mutated"] == false));
    assert_eq!(trials_in(dir, "h"), 8);
}

fn a_users_hunt_prints_no_coverage_and_needs_faults(dir: &TestDir) {
    let output = hunt(dir, "--trials 2 --out h").ended(0);
    assert!(!output.out.contains("reached"), "{}", output.out);
    assert!(dir.json("h/hunt.json")["coverage"]["marks"][0].is_string());

    dir.write("calm.toml", &SCENARIO.replace("nemesis", "# nemesis"));
    let output = dir.real("hunt calm.toml --trials 2").ended(2);
    output.prints("not checked: calm: fault nemesis: the hunt had no fault to try");
}

fn shards_run_different_trials_and_merge(dir: &TestDir) {
    let [one, two] = [1, 2].map(|m| {
        hunt(
            dir,
            &format!("--trials 8 --json --shard {m}/2 --out s{m} --set self_test=true"),
        )
        .ended(0)
    });
    assert!(digests(&one).is_disjoint(&digests(&two)));
    let merged = dir.real("merge s1 s2 --out whole").ended(0);
    merged.prints_out("never reached:\n");
    assert_eq!(trials_in(dir, "whole"), 16);
    let orders = |folder: &str| -> BTreeSet<String> {
        let corpus = dir.json(&format!("{folder}/hunt.json"));
        corpus["coverage"]["orders"]
            .as_object()
            .expect("a map")
            .keys()
            .cloned()
            .collect()
    };
    assert_ne!(orders("s1"), orders("s2"));
    assert_eq!(orders("whole"), &orders("s1") | &orders("s2"));

    let next = hunt(dir, "--trials 8 --json --corpus whole --out next --set self_test=true").ended(0);
    assert!(next.json().iter().any(|line| line["mutated"] == true));
    assert_eq!(trials_in(dir, "next"), 8);
}

fn a_corpus_of_format_1_is_mutated(dir: &TestDir) {
    dir.write("old/hunt.json", include_str!("hunt.v1.json"));
    let output = hunt(dir, "--trials 8 --json --out old").ended(0);
    assert!(
        output.json().iter().any(|line| line["mutated"] == true),
        "{}",
        output.err
    );
}

fn a_corpus_that_cannot_be_read_is_refused_and_left_alone(dir: &TestDir) {
    for (text, message) in [
        ("{\"format\": 1", "is not the corpus of a hunt"),
        ("{\"format\": 2}", "has format 2"),
    ] {
        dir.write("h/hunt.json", text);
        let output = hunt(dir, "--trials 1 --out h").ended(64);
        output.prints_err(message);
        assert_eq!(dir.text("h/hunt.json"), text);
    }
    hunt(dir, "--trials 1 --corpus nowhere").ended(64);
    hunt(dir, "--out no-budget").ended(64);
}

fn a_defect_of_the_model_does_not_end_a_hunt(dir: &TestDir) {
    for (outcome, trials) in [("defective", 5), ("endless", 1)] {
        dir.scenario("one", outcome, "");
        let output = dir.trial(&format!(
            "hunt scenarios --trials 5 --fail-fast --no-shrink --json --out {outcome}"
        ));
        assert_eq!(output.ended(2).json().len(), trials, "{outcome}");
    }
}
