//! Tests of the filters that select scenarios and trials.

use crate::Test;
use crate::test_dir::TestDir;

pub const TESTS: &[(&str, Test)] = tests![filters_select_by_name_and_check, filters_that_mean_nothing_say_so,];

fn write_four_scenarios(dir: &TestDir) {
    dir.scenario("durability/kill", "nothing", "");
    dir.scenario("durability/losses", "loses/1", "expect = [\"lost-write\"]");
    dir.scenario("groups/kill", "nothing", "forbid = [\"lost-write\"]");
    dir.scenario("groups/nemesis", "nothing", "at_most = { duplicate = 3 }");
}

fn filters_select_by_name_and_check(dir: &TestDir) {
    write_four_scenarios(dir);
    for (filters, expected) in [
        ("-E kill", &["durability/kill", "groups/kill"][..]),
        ("-E groups/", &["groups/kill", "groups/nemesis"]),
        ("-E *kill", &["durability/kill", "groups/kill"]),
        ("-E groups/*i*", &["groups/kill", "groups/nemesis"]),
        ("-E durability/kil?", &["durability/kill"]),
        ("-E losses -E nemesis", &["durability/losses", "groups/nemesis"]),
        ("-E !kill", &["durability/losses", "groups/nemesis"]),
        ("--filter kill --filter !groups", &["durability/kill"]),
        ("-E check:lost-write", &["durability/losses", "groups/kill"]),
        ("-E losses -E !absent", &["durability/losses"]),
        ("-E check:duplicate", &["groups/nemesis"]),
        ("-E !check:lost-write", &["durability/kill", "groups/nemesis"]),
    ] {
        let lines = dir
            .trial(&format!("run scenarios --seeds 1..2 --json {filters}"))
            .ended(0)
            .json();
        let names: Vec<&str> = lines.iter().filter_map(|line| line["scenario"].as_str()).collect();
        assert_eq!(names, expected, "{filters}");
        let list = dir.trial(&format!("list {filters}")).ended(0).out;
        let listed = list
            .lines()
            .skip(1)
            .map(|line| line.split_whitespace().next().expect("a name"));
        assert_eq!(listed.collect::<Vec<_>>(), expected, "{list}");
    }
}

fn filters_that_mean_nothing_say_so(dir: &TestDir) {
    write_four_scenarios(dir);
    for (filter, exit, expected) in [
        (
            "-E nemisis",
            4,
            "error: no scenario is selected by `-E nemisis`, among 4 scenarios\n  hint: did you mean `nemesis`?\n",
        ),
        ("-E kill -E nemisis", 4, "selected by `-E nemisis`, among"),
        ("-E kill -E check:panic", 4, "selected by `-E check:panic`, among"),
        ("-E losses -E nemesis -E !groups", 4, "selected by `-E nemesis`, among"),
        ("-E !i", 4, "selected by `-E '!i'`, among"),
        (
            "-E kill -E !kill",
            4,
            "error: no scenario is selected by `-E kill`, among 4 scenarios\n  hint: `trial list` lists the \
             scenarios; a filter that begins with `!` leaves out what another takes\n",
        ),
        (
            "-E check:lost-wirte",
            64,
            "no check is called `lost-wirte`; did you mean `lost-write`?",
        ),
        ("-E !", 64, "a filter is a part of a scenario's name"),
    ] {
        for subcommand in ["run scenarios", "list", "hunt scenarios --trials 1", "mutate scenarios"] {
            let output = dir.trial(&format!("{subcommand} {filter}")).ended(exit);
            assert!(output.err.contains(expected), "{filter}: {}", output.err);
        }
    }
}
