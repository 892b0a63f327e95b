//! Help, aliases, and the forms that users expect from other commands.

use serde_json::json;
use tests::text::AssertText as _;

use crate::Test;
use crate::test_dir::TestDir;

pub const TESTS: &[(&str, Test)] = tests![
    help_has_each_verb_in_one_group,
    help_groups_the_flags_of_run,
    tips_fit_mistakes_on_the_command_line,
    trials_counts_seeds_from_zero,
    one_list_is_printed_unless_a_folder_has_its_name,
    lint_prints_each_problem_as_json,
    simulated_services_are_services,
    an_import_reads_the_active_profile,
];

fn help_has_each_verb_in_one_group(dir: &TestDir) {
    let help = dir.trial("help").ended(0).out;
    assert_eq!(help, dir.trial("--help").ended(0).out);
    let (groups, _) = help.split_once("\nOptions:").expect("options follow the verbs");
    assert!(groups.contains("\nRun trials:\n  run "), "{help}");
    let mut listed = Vec::from_iter(
        groups
            .lines()
            .filter_map(|line| line.strip_prefix("  ")?.split(' ').next()),
    );
    listed.sort_unstable();

    let completions = dir.trial("completions fish").ended(0).out;
    let subcommands = completions
        .lines()
        .filter_map(|line| line.split_once("needs_command\" -f -a \"")?.1.split('"').next());
    let mut subcommands = Vec::from_iter(subcommands.filter(|subcommand| *subcommand != "help"));
    subcommands.sort_unstable();
    assert_eq!(listed, subcommands);

    assert_eq!(dir.trial("help run").ended(0).out, dir.trial("run --help").ended(0).out);
    dir.trial("help walk").ended(64);
}

fn help_groups_the_flags_of_run(dir: &TestDir) {
    let help = dir.trial("run --help").ended(0).out;
    let headings = help.lines().filter(|line| !line.starts_with(' '));
    assert_eq!(
        Vec::from_iter(headings.filter_map(|line| line.strip_suffix(':'))).join(", "),
        "Arguments, Options, What to run, Seeds and limits, Changing the scenario, Real programs, Addresses, \
         Passing and failing, Shrinking, Terminal output, Files, CI"
    );
}

fn tips_fit_mistakes_on_the_command_line(dir: &TestDir) {
    for (line, tip) in [
        ("run tour", "`shipped:tour`"),
        ("run", "`trial run shipped:tour`"),
        ("a.toml", "trial run a.toml"),
        ("run a.toml --brokers 5", "`--set cluster.brokers=VALUE`"),
        ("run a.toml --duration 60s", "`--set duration=VALUE`"),
        ("drill a.toml --partitions=6", "`--set topics.NAME.partitions=VALUE`"),
        ("run a.toml --seeds 10", "`--seeds 0..10`"),
    ] {
        dir.trial(line).ended(64).prints(tip);
    }
    let without_set = dir.trial("lint a.toml --brokers 5").ended(64);
    without_set.err.assert_lacks("--set");
    dir.trial("explain consumer group").ended(0).prints("(Kafka term)");
}

fn trials_counts_seeds_from_zero(dir: &TestDir) {
    dir.scenario("a", "nothing", "seeds = \"7..9\"");
    let trials = dir.trial("run scenarios --trials 4 --json").ended(0).json();
    assert_eq!(
        Vec::from_iter(trials.iter().map(|trial| trial["seed"].clone())),
        [0, 1, 2, 3]
    );
    for flags in ["0", "2 --seed 1", "2 --seeds 0..2", "2 --for 1s"] {
        dir.trial(&format!("run scenarios --trials {flags}")).ended(64);
    }
}

fn one_list_is_printed_unless_a_folder_has_its_name(dir: &TestDir) {
    let lists = ["checks", "quirks", "faults"].map(|title| dir.trial(&format!("list {title}")).ended(0).out);
    lists[0].assert_contains("\n  lost-write ");
    assert_eq!(lists.join("\n"), dir.trial("list").ended(0).out);
    dir.write("faults/mine.toml", "teaches = \"My own.\"");
    dir.trial("list faults").ended(0).prints("mine My own.");
}

fn lint_prints_each_problem_as_json(dir: &TestDir) {
    dir.scenario("clean", "", "");
    assert_eq!(dir.trial("lint scenarios --json").ended(0).out, "");

    dir.write("base.toml", "[cluster]\n  brokres = 3\n");
    dir.write("wrong.toml", "include = \"base.toml\"\n");
    let problems = dir.trial("lint missing.toml wrong.toml --json").ended(64).json();
    let expected = [
        json!({ "schema_version": 1, "severity": "error", "message": "missing.toml does not exist",
                "hint": null, "file": null, "line": null, "column": null }),
        json!({ "schema_version": 1, "severity": "error", "message": "unknown key `brokres` in `cluster`",
                "hint": "did you mean `brokers`?", "file": "base.toml", "line": 2, "column": 3 }),
    ];
    assert_eq!(problems, expected);

    dir.write("idle.toml", "topics = [{ name = \"orders\" }]");
    assert_eq!(
        dir.trial("lint idle.toml --json").ended(0).json()[0]["severity"],
        "warning"
    );
}

fn simulated_services_are_services(dir: &TestDir) {
    dir.scenario("base", "nothing", "services = [{ name = \"bank\", latency = \"7ms\" }]");
    let alias = "simulated_services = [{ name = \"bank\", failure = 0.25 }]";
    dir.write("variant.toml", &format!("include = \"scenarios/base.toml\"\n{alias}"));
    dir.trial("run variant.toml --seed 0 --out out").ended(0);
    let kept = dir.text("out/variant/0/scenario.toml");
    kept.assert_contains("name = \"bank\"\nlatency = \"7ms\"\nfailure = 0.25");

    dir.write("both.toml", &format!("services = []\n{alias}"));
    dir.trial("lint both.toml").ended(64).prints("are the same key");
    dir.trial("explain simulated_services").ended(0).prints("ambiguous");
}

fn an_import_reads_the_active_profile(dir: &TestDir) {
    dir.write("application.properties", "spring.kafka.producer.acks=all");
    dir.write("application-fast.properties", "spring.kafka.producer.batch-size=4321");
    dir.trial("init a.toml --from application.properties --active-profile fast")
        .ended(0);
    dir.text("a.toml").assert_contains("4321");
}
