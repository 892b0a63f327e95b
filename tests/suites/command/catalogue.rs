//! `trial list`, `explain` and `lint`.

use std::fs;

use tests::text::AssertText as _;

use crate::Test;
use crate::test_dir::{CommandOutput, TestDir};

pub const TESTS: &[(&str, Test)] = tests![
    #[ignore = "long"]
    list_explain_and_lint,
    #[ignore = "long"]
    all_that_is_listed_is_explained,
    without_scenarios_all_else_is_listed,
    lint_judges_all_that_is_there,
    shipped_scenarios_need_no_files,
    the_schema_of_scenario_files_is_printed,
    #[ignore = "long"]
    init_writes_a_scenario_that_passes,
    #[ignore = "long"]
    init_replaces_no_file,
    #[ignore = "long"]
    init_takes_real_settings,
];

fn shipped_scenarios_need_no_files(dir: &TestDir) {
    let list = dir.trial("list --shipped durability").ended(0).out;
    list.assert_contains("\n  durability/nemesis ");
    list.assert_lacks("groups/nemesis");
    let run = dir.trial("run --shipped durability/nemesis hot-partitions/even-keys --seed 3 --json");
    let lines = run.ended(0).json();
    let names: Vec<&str> = lines.iter().filter_map(|line| line["scenario"].as_str()).collect();
    assert_eq!(names, ["durability/nemesis", "hot-partitions/even-keys"]);

    // The stand-in simulator loses nothing, so the loss that this scenario expects does not occur.
    let run = dir.trial("run --shipped durability/isolated-leader-acks-1").ended(1);
    assert_eq!(run.last_line(), "trial run shipped:durability/isolated-leader-acks-1");
    let run = dir
        .real("run --shipped durability/two-elections --seed 0 --quirk truncate-to-high-watermark")
        .ended(1);
    let line = run.last_line().strip_prefix("trial ").expect("a command");
    assert_eq!(
        line.split_once(" --digest ").expect("a digest").0,
        "replay shipped:durability/two-elections --seed 0 --quirk truncate-to-high-watermark"
    );
    dir.real(line).ended(1);
    dir.trial("replay shipped:durability/nemesis --seed 3").ended(0);
    dir.trial("lint shipped:durability/nemesis").ended(0);

    let wrong = dir.trial("run --shipped durabilty").ended(64);
    assert_eq!(
        wrong.err,
        "error: no shipped scenario or folder of them is called `durabilty`\n  hint: did you mean `durability`? `trial list \
         --shipped` shows all\n"
    );
}

fn the_schema_of_scenario_files_is_printed(dir: &TestDir) {
    let output = dir.trial("schema").ended(0);
    let printed: serde_json::Value = serde_json::from_str(&output.out).expect("JSON");
    assert_eq!(printed, sim_scenario::scenario::schema::schema());
    assert_eq!(output.err, "");
    dir.trial("schema of").ended(64);
}

fn list_explain_and_lint(dir: &TestDir) {
    dir.scenario("suite/one", "the first thing", "");
    dir.scenario("two", "another", "");
    let list = dir.trial("list").ended(0);
    list.out
        .assert_starts_with("scenarios\n  suite/one  the first thing\n  two        another\n\nchecks\n  panic ");
    for what in ["ack-before-isr", "power_loss", "L8 "] {
        assert!(list.out.contains(&format!("\n  {what}")), "{what}");
    }
    let names = [
        "lost-write",
        "failed-sends",
        "thrown-out",
        "dead-worker",
        "slow-poll",
        "idle-group",
        "overload",
        "ack-before-isr",
        "kill",
        "brokers",
        "producers.rate",
        "cluster.network",
        "min.insync.replicas",
        "scenario",
        "verdict",
        "measures",
        "schema",
        "acks",
        "retry-topic",
        "R3",
        "link",
        "expect",
        "forbid",
        "at_most",
        "targets",
        "units",
    ];
    let pages: Vec<String> = names
        .iter()
        .map(|name| dir.trial(&format!("explain {name}")).ended(0).out)
        .collect();
    insta::assert_snapshot!("explain", pages.join("\n"));
    let page = |name: &str| dir.trial(&format!("explain {name}")).ended(0).out;
    assert_eq!(page("measure"), page("measures"));
    assert_eq!(page("inconclusive"), page("verdicts"));
    assert!(page("missed").starts_with(&page("verdicts")) && page("missed").contains("`trial mutate`"));
    let unknown = dir.trial("explain lost-wriet").ended(64);
    assert_eq!(
        unknown.err,
        "error: nothing is called `lost-wriet`\n  hint: did you mean `lost-write`?\n"
    );
    let nameless = CommandOutput::by(dir.command("explain").arg("")).ended(64);
    nameless.err.assert_starts_with("error: nothing is called ``\n  hint: ");
    let lint = dir.trial("lint scenarios").ended(0);
    assert_eq!(
        (lint.out.as_str(), lint.err.as_str()),
        ("2 scenarios: 0 wrong, 0 doubtful\n", "")
    );
    let text = "[[topics]]\nname = \"orders\"\n[cluster]\nbrokres = 3\n";
    dir.write("scenarios/three.toml", text);
    dir.write("scenarios/four.toml", "[[topics]]\nname = \"orders\"\n");
    let lint = dir.trial("lint scenarios").ended(64);
    assert_eq!(lint.out, "4 scenarios: 1 wrong, 1 doubtful\n");
    lint.prints_err("[scenarios/three.toml:4:1]");
    lint.prints_err("hint: did you mean `brokers`?");
    lint.prints_err("warning: no record is ever sent");
    lint.err.assert_lacks("teaches");
}

fn all_that_is_listed_is_explained(dir: &TestDir) {
    let list = dir.trial("list --shipped").ended(0).out;
    let mut names = Vec::new();
    for line in list.lines().filter_map(|line| line.strip_prefix("  ")) {
        // A check is listed with both its id and its name.
        let title = line.split("  ").next().unwrap_or_default();
        names.extend(title.split_whitespace());
    }
    for part in [
        "durability/nemesis",
        "L11",
        "livelock",
        "lost-write",
        "ack-before-isr",
        "stop_in_sync",
    ] {
        assert!(names.contains(&part), "{names:?}");
    }
    for name in names {
        let output = dir.trial(&format!("explain {name}")).ended(0).out;
        assert!(output.contains(name), "{name}: {output}");
        assert!(
            output
                .lines()
                .any(|line| line.trim_start().to_lowercase().starts_with("allowed")),
            "{name}: {output}"
        );
    }
}

fn without_scenarios_all_else_is_listed(dir: &TestDir) {
    fs::remove_dir(dir.0.join("scenarios")).expect("it is empty");
    let list = dir.trial("list").ended(0);
    assert_eq!(list.err, "note: no scenarios are listed: scenarios does not exist\n");
    list.out.assert_starts_with("checks\n  panic ");
    for what in ["ack-before-isr", "power_loss"] {
        assert!(list.out.contains(&format!("\n  {what}")), "{what}");
    }
    let named = dir.trial("list scenarios").ended(64);
    assert_eq!(named.out, "");
}

fn lint_judges_all_that_is_there(dir: &TestDir) {
    dir.scenario("one", "the first thing", "");
    dir.write("broken.toml", "topics = 3");
    let lint = dir.trial("lint missing.toml broken.toml scenarios").ended(64);
    assert_eq!(lint.out, "2 scenarios: 1 wrong, 0 doubtful; 1 path cannot be used\n");
    lint.err.assert_starts_with("error: missing.toml does not exist\n");
    lint.prints_err("[broken.toml:1:");
    #[cfg(unix)]
    {
        std::os::unix::fs::symlink("nowhere", dir.0.join("scenarios/link.toml")).expect("a link");
        let error = "error: scenarios/link.toml cannot be read: it is a link to what does not exist\n";
        let lint = dir.trial("lint scenarios").ended(64);
        assert_eq!(
            (lint.out.as_str(), lint.err.as_str()),
            ("2 scenarios: 1 wrong, 0 doubtful\n", error)
        );
        let list = dir.trial("list").ended(64);
        list.out
            .assert_starts_with("scenarios\n  one  the first thing\n\nchecks");
        assert_eq!(list.err, error);
        assert_eq!(dir.trial("run scenarios").ended(64).err, error);
    }
}

fn init_writes_a_scenario_that_passes(dir: &TestDir) {
    let output = dir.trial("init").ended(0);
    assert_eq!(output.last_line(), "run it with: trial run scenario.toml");
    let schema = dir.text("trial.schema.json");
    assert_eq!(schema, dir.trial("schema").ended(0).out);
    assert!(dir.trial("lint scenario.toml").ended(0).err.is_empty());

    let trials = dir.real("run scenario.toml --seed 0 --json").ended(0).json();
    assert_eq!(trials[0]["faults_fired"], 2);
    assert!(trials[0]["records_consumed"].as_u64() > Some(5_000));
}

fn init_takes_real_settings(dir: &TestDir) {
    let node = "process.roles=broker,controller\ncontroller.quorum.voters=1@localhost:9093\n";
    dir.write("server.properties", node);
    dir.write("app.conf", "acks=1\nqueuing.strategy=lifo\nsasl.password=hunter2\n");
    let from = "--from server.properties --from producer=app.conf";
    let output = dir.trial(&format!("init {from}")).ended(0);
    output.prints_out("app.conf: a librdkafka producer");
    output.prints_err("warning: app.conf:2: left out `queuing.strategy`");
    let scenario = dir.text("scenario.toml");
    [output.out, output.err, scenario].concat().assert_lacks("hunter2");

    // One broker cannot hold the three replicas of the offsets topic.
    let output = dir.real("run scenario.toml --seed 0").ended(1);
    output.prints_out("no group gets a coordinator");
    let text = format!("{node}offsets.topic.replication.factor=1");
    dir.write("server.properties", &text);
    dir.trial(&format!("init {from}")).ended(64);
    dir.trial(&format!("init fixed.toml {from}")).ended(0);
    let output = dir.real("run fixed.toml --seed 0 --json").ended(2);
    output.prints_err("the import left out `queuing.strategy`");
    assert!(output.json()[0]["records_consumed"].as_u64() > Some(4_000));

    let output = dir.trial("init none.toml --from missing.properties").ended(64);
    assert!(output.err.contains("missing.properties") && !dir.0.join("none.toml").exists());
}

fn init_replaces_no_file(dir: &TestDir) {
    dir.write("mine/trial.schema.json", "{}");
    dir.trial("init mine")
        .ended(0)
        .prints_out("kept mine/trial.schema.json");
    dir.write("mine/scenario.toml", "# edited");
    dir.trial("init mine").ended(64).prints_err("already exists");
    for (file, text) in [("trial.schema.json", "{}"), ("scenario.toml", "# edited")] {
        assert_eq!(
            fs::read_to_string(dir.0.join("mine").join(file)).expect("it is there"),
            text
        );
    }
    dir.trial("init new/folder/other.toml").ended(0);
    dir.trial("lint new").ended(0);
}
