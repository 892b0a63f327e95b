//! Tests of how seeds are selected, and of `trial replay`.

use std::fs;
use std::path::Path;

use tests::text::AssertText as _;

use crate::Test;
use crate::test_dir::{CommandOutput, TestDir};

pub const TESTS: &[(&str, Test)] = tests![
    seeds_come_from_flags_then_the_environment_then_the_file,
    replay_says_whether_the_failure_came_again,
    a_printed_command_says_reproduced_only_of_the_same_trial,
    a_replay_leads_with_the_forbidden_finding_and_its_fault,
    a_kept_trial_with_another_digest_gets_a_warning,
    replay_follows_a_node_or_a_partition,
    one_seed_with_two_runs_is_reported,
    a_trial_in_a_subfolder_is_the_same_in_a_second_process,
    the_real_trace_is_of_the_trial_alone,
    the_real_trial_is_the_same_in_two_processes,
];

fn seeds_come_from_flags_then_the_environment_then_the_file(dir: &TestDir) {
    dir.scenario("a", "nothing", "seeds = \"4..6\"");
    let seeds = |arguments: &str, variable: Option<&str>| -> Vec<u64> {
        let mut command = dir.command(&format!("run scenarios --json {arguments}"));
        if let Some(variable) = variable {
            command.env("TRIAL_SEED", variable);
        }
        CommandOutput::by(&mut command)
            .ended(0)
            .json()
            .iter()
            .map(|line| line["seed"].as_u64().expect("a seed"))
            .collect()
    };
    assert_eq!(seeds("", None), [4, 5]);
    assert_eq!(seeds("", Some("")), [4, 5]);
    assert_eq!(seeds("", Some("0x10")), [16]);
    assert_eq!(seeds("--seed 3", Some("0x10")), [3]);
    assert_eq!(seeds("--seeds 2..4", Some("0x10")), [2, 3]);
    assert_eq!(
        seeds("--seed a7af33650fde95ed1b3ef1b1f5bc73b63a0d7f2f", None),
        [0xa7af_3365_0fde_95ed]
    );
    let wrong = CommandOutput::by(dir.command("run scenarios").env("TRIAL_SEED", "today")).ended(64);
    wrong.prints_err("TRIAL_SEED is `today`, but a seed is");
    let replay = CommandOutput::by(dir.command("replay scenarios/a.toml --json").env("TRIAL_SEED", "9"));
    assert_eq!(replay.ended(0).json()[0]["seed"], 9);
}

fn replay_says_whether_the_failure_came_again(dir: &TestDir) {
    dir.scenario("bad", "loses/2", "");
    dir.scenario("known", "loses/2", "expect = [\"lost-write\"]");
    for (arguments, exit, expected) in [
        (
            "bad.toml --seed 2",
            1,
            "violation: lost-write: the only copy died\n  uid 2 is gone (at 1.500 s, step 17)",
        ),
        ("bad.toml --seed 3", 0, "\npass\n"),
        (
            "known.toml --seed 2",
            0,
            "found as expected: lost-write: the only copy died",
        ),
        (
            "known.toml --seed 3",
            0,
            "\nthis seed does not show the expected lost-write",
        ),
    ] {
        let output = dir.trial(&format!("replay scenarios/{arguments}")).ended(exit);
        assert!(output.out.contains(expected), "{arguments}: {}", output.out);
    }
    assert_eq!(
        dir.files(),
        Vec::<String>::new(),
        "a replay writes nothing unless `--out` says where"
    );
    dir.trial("replay scenarios/bad.toml --seed 2 --out here").ended(1);
    assert!(dir.0.join("here/bad/2/record.json").is_file());
}

/// A worker commits records that its thread pool has not processed yet, and is then killed.
const REFUNDS: &str = r#"
duration = "20s"
forbid = ["skipped"]
topics = [{ name = "refunds", partitions = 2 }]
producers = [{ name = "api", topic = "refunds", rate = 15, keys = { distribution = "uniform", count = 2 } }]
services = [{ name = "psp", latency = "400ms" }]
faults = [{ at = "15s", for = "1s", kill = "client refunder/1" }]

[[workers]]
name = "refunder"
topics = ["refunds"]
service = "psp"
commit = "async-pool"
tasks = 16
consumer = { "session.timeout.ms" = 6000, "auto.commit.interval.ms" = 50 }
"#;

fn a_printed_command_says_reproduced_only_of_the_same_trial(dir: &TestDir) {
    dir.write("refunds.toml", REFUNDS);
    let run = dir
        .real("run refunds.toml --seeds 0..2 --out out --junit out/junit.xml")
        .ended(1);
    let printed = run.last_line();
    let digest = dir.json("out/refunds/0/record.json")["digest"].take();
    let flag = format!("--seed 0 --digest {}", digest.as_str().unwrap());
    assert_eq!(printed, format!("trial replay refunds.toml {flag}"));
    for file in [
        "summary.json",
        "summary.md",
        "index.html",
        "junit.xml",
        "refunds/0/report.html",
    ] {
        assert!(dir.text(&format!("out/{file}")).contains(&flag), "{file}");
    }
    let replay = printed.strip_prefix("trial ").unwrap();
    dir.real(replay)
        .ended(1)
        .prints("violation reproduced: forbid: skipped");

    let kept = "replay out/refunds/0/scenario.toml --seed 0";
    dir.real(kept).ended(1).prints("violation reproduced: forbid: skipped");
    let other = dir.real(&format!("{kept} --set forbid=[] --set at_most.acknowledged=1"));
    let other = other.ended(1);
    let other = other.prints("at_most: acknowledged").prints(digest.as_str().unwrap());
    other.out.assert_lacks("reproduced");

    dir.write("refunds.toml", &REFUNDS.replace("rate = 15", "rate = 14"));
    let edited = dir.real(replay).ended(1);
    assert!(edited.last_line().starts_with("another trial: "), "{}", edited.out);
    assert_eq!(dir.real(&format!("{replay} --json")).json()[0]["stored_digest"], digest);
    for output in [edited, dir.real("replay refunds.toml --seed 0").ended(1)] {
        assert!(
            !output.prints("violation: forbid: skipped").out.contains("reproduced"),
            "{}",
            output.out
        );
    }
    dir.real(&replay[..replay.len() - 1]).ended(64).prints("16 hex digits");
}

fn a_replay_leads_with_the_forbidden_finding_and_its_fault(dir: &TestDir) {
    dir.write("refunds.toml", REFUNDS);
    let output = dir.real("replay refunds.toml --seed 0").ended(1);
    let (first, _) = output
        .out
        .split_once("\nretry-key-order: ")
        .expect("the earlier, allowed finding is listed");
    for words in [
        "\nskipped-processing: ",
        "(forbidden: worker pool",
        "refunder/1 was killed",
    ] {
        assert!(first.contains(words), "no `{words}` in\n{first}");
    }
    dir.write("refunds.toml", &REFUNDS.replace("forbid = [\"skipped\"]", ""));
    dir.real("replay refunds.toml --seed 0").out.assert_lacks("(forbidden");
}

fn a_kept_trial_with_another_digest_gets_a_warning(dir: &TestDir) {
    dir.write("a.toml", "duration = '2s'\ntopics = [{ name = 'orders' }]");
    dir.real("run a.toml --seed 0 --keep --out out").ended(0);
    let replay = |seed| {
        dir.real(&format!("replay out/a/0/scenario.toml --seed {seed} --json"))
            .ended(0)
    };
    replay(0).err.assert_lacks("kept trial");
    replay(1).err.assert_lacks("kept trial");

    let file = dir.0.join("out/a/0/record.json");
    let mut record = reports::record::load(&file).unwrap();
    record.build = "0.2.0".to_owned();
    record.digest = "0123456789abcdef".to_owned();
    reports::record::save(&record, &file).unwrap();
    let output = replay(0);
    output.prints("not the kept trial").prints("replay it with Trial 0.2.0");
    assert_eq!(output.json()[0]["stored_digest"], record.digest);

    dir.write("out/a/0/record.json", "{");
    replay(0).prints("unknown whether this is the kept trial");
}

fn replay_follows_a_node_or_a_partition(dir: &TestDir) {
    dir.scenario("a", "nothing", "");
    let trace = |arguments: &str| -> Vec<String> {
        let output = dir
            .trial(&format!("replay scenarios/a.toml --seed 1 --quiet {arguments}"))
            .ended(0);
        output
            .out
            .lines()
            .filter(|line| line.starts_with("  "))
            .map(|line| line.trim().to_owned())
            .collect()
    };
    let steps = |arguments: &str| -> Vec<String> {
        trace(arguments)
            .iter()
            .map(|line| line.split(' ').next().expect("a step").to_owned())
            .collect()
    };
    assert_eq!(steps(""), Vec::<String>::new());
    assert_eq!(steps("--trace"), ["1", "2", "3", "4", "5"]);
    assert_eq!(steps("--until 2"), ["1", "2"]);
    assert_eq!(steps("--follow orders/0"), ["2", "3"]);
    assert_eq!(steps("--follow orders/1"), ["4"]);
    assert_eq!(steps("--follow app/1"), ["5"]);
    let followed = CommandOutput::by(dir.command("replay scenarios/a.toml --seed 1 --follow").arg("broker 2")).ended(0);
    followed.prints_out("       2         0.1s broker 2: Appended { partition: orders/0 }\n");
    followed.out.assert_lacks("broker 1:");
    let mut client = dir.command("replay scenarios/a.toml --seed 1 --follow");
    let followed = CommandOutput::by(client.arg("client app/1")).ended(0);
    followed.prints_out("       5         0.1s client app/1: sends\n");
    let output = dir.trial("replay scenarios/a.toml --seed 1 --follow order/0").ended(64);
    output.prints_err("hint: did you mean `orders/0`?");
}

fn a_trial_in_a_subfolder_is_the_same_in_a_second_process(dir: &TestDir) {
    let scenario = "duration = '1s'\ntopics = [{ name = 'orders' }]";
    dir.write("suite/orders/idle.toml", scenario);
    let output = dir.real("run suite --seeds 0..60 --out out").ended(0);
    let printed = output.out + &output.err;
    printed.assert_contains("compared with the same in a second process");
}

fn one_seed_with_two_runs_is_reported(dir: &TestDir) {
    dir.scenario("steady", "loses", "");
    dir.scenario("by-process", "differs-by-process", "");
    dir.scenario("by-call", "differs-by-call loses", "");
    let output = dir.trial("replay scenarios/steady.toml --seed 3 --verify").ended(1);
    output.prints_out("verified: a second process gave the same 1,003 events");
    let output = dir.trial("replay scenarios/by-process.toml --seed 3 --verify").ended(3);
    output.prints_out("not deterministic: digest");
    // A failing trial is run a second time to write its record, which also exposes nondeterminism.
    dir.trial("run scenarios/steady.toml --seeds 1..2").ended(1);
    let output = dir.trial("run scenarios/by-call.toml --jobs 1").ended(3);
    output.prints_err("by-call, seed 1 is not deterministic: digest");
}

/// Every line of a trace is an event, and `--follow` finds a client's events as either `app/1` or `client app/1`.
fn the_real_trace_is_of_the_trial_alone(dir: &TestDir) {
    dir.scenario("short", "nothing", "duration = \"2s\"");
    let trace = |flag: &str, name: &str| -> Vec<String> {
        let mut command = dir.command("replay scenarios/short.toml --seed 1 --quiet --until 500");
        let with_flag = command.arg(flag).args(Some(name).filter(|name| !name.is_empty()));
        let output = CommandOutput::by(with_flag.env("TRIAL_STAND_IN", "real")).ended(0);
        output.out.lines().map(str::to_owned).collect()
    };
    let all = trace("--trace", "");
    for line in &all {
        let mut words = line.split_whitespace();
        let step = words.next().and_then(|step| step.parse::<u64>().ok());
        let time = words.next().is_some_and(|time| time.ends_with('s'));
        assert!(step.is_some() && time, "{line}");
    }
    let followed = trace("--follow", "app/1");
    assert_eq!(followed, trace("--follow", "client app/1"));
    let of_client = all.into_iter().filter(|line| line.contains("s client app/1: "));
    assert_eq!(followed, of_client.collect::<Vec<_>>());
    assert!(!followed.is_empty());
}

/// A second process must run an identical trial, so nothing may depend on a process's addresses, threads or clock.
fn the_real_trial_is_the_same_in_two_processes(dir: &TestDir) {
    let shipped = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios/durability/nemesis.toml");
    dir.write(
        "scenarios/real.toml",
        &fs::read_to_string(shipped).expect("a shipped scenario"),
    );
    let output = dir.real("replay scenarios/real.toml --seed 7 --verify");
    assert!(
        output.out.contains("verified: a second process gave the same"),
        "{}\n{}",
        output.out,
        output.err
    );
}
