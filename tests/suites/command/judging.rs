//! Tests of a scenario's `allow`, `forbid` and `expect`, and of passes that would prove nothing.

use tests::text::AssertText as _;

use crate::Test;
use crate::test_dir::TestDir;

pub const TESTS: &[(&str, Test)] = tests![
    an_allowed_check_is_reported_and_fails_no_verb,
    allow_takes_only_checks_that_are_not_forbidden,
    a_forbid_that_cannot_be_checked_says_so,
    a_fault_that_matched_no_message_is_named_whichever_broker_led,
    an_empty_file_is_a_scenario_only_for_real_clients,
    a_run_keeps_and_opens_a_trial_that_shows_what_is_expected,
];

/// Arguments that plant a quirk with which every acknowledgement comes too early, a violation of rule R13.
const PLANTED: &str = "scenarios/a.toml --seed 0 --quirk ack-before-isr";

fn an_allowed_check_is_reported_and_fails_no_verb(dir: &TestDir) {
    // Use a randomly drawn value, so that the file is parsed again for each seed.
    dir.scenario("a", "", "duration = ['4s', '5s']");
    for subcommand in [
        "run --verify-every 1",
        "replay",
        "shrink",
        "why",
        "hunt --trials 1 --no-strict",
    ] {
        let output = dir
            .real(&format!("{subcommand} {PLANTED} --allow premature-ack --json"))
            .ended(0);
        let line = &output.json()[0];
        assert!(
            line["verdict"] == "allowed" && line["findings"][0]["check"] == "R13",
            "{line}"
        );
    }
    let output = dir.real(&format!("run {PLANTED} --allow duplicate")).ended(1);
    assert_eq!(
        output.last_command(),
        format!("trial replay {PLANTED} --allow duplicate")
    );
    dir.scenario("a", "", "duration = '4s'\nallow = ['R13']");
    dir.real(&format!("replay {PLANTED}")).ended(0);
    dir.scenario("a", "", "duration = '4s'\nallow = ['R13']\nat_most = { R13 = 1 }");
    dir.real(&format!("replay {PLANTED}"))
        .ended(1)
        .prints("at most 1 wanted");
}

fn allow_takes_only_checks_that_are_not_forbidden(dir: &TestDir) {
    for (key, flag, message) in [
        ("", "--allow lost-wite", "did you mean `lost-write`?"),
        ("allow = ['lost-wite']", "", "did you mean `lost-write`?"),
        ("", "--allow premature-ack", "forbidden by scenarios/a.toml"),
        ("allow = ['premature-ack']", "", "is allowed and forbidden"),
    ] {
        dir.scenario("a", "", &format!("forbid = ['R13']\n{key}"));
        dir.real(&format!("run scenarios {flag}")).ended(64).prints(message);
    }
}

fn a_forbid_that_cannot_be_checked_says_so(dir: &TestDir) {
    let worker = "workers = [{ name = 'billing', topics = ['orders'] }]";
    for (keys, why) in [
        (format!("forbid = ['reprocessed']\n{worker}"), None),
        (
            "forbid = ['reprocessed']".to_owned(),
            Some("the scenario has no worker"),
        ),
        (format!("forbid = ['missing-output']\n{worker}"), Some("no pipeline")),
        (
            "at_most = { key-moved = 1 }\nevidence = 'wire'".to_owned(),
            Some("it needs what clients report"),
        ),
    ] {
        dir.scenario("a", "", &format!("duration = '4s'\n{keys}"));
        let output = dir
            .real("run scenarios --seeds 0..1 --quiet")
            .ended(if why.is_some() { 2 } else { 0 });
        match why {
            Some(why) => _ = output.prints(&format!(": {why}")).prints("not checked: a: "),
            None => assert!(!output.out.contains("not checked"), "{}", output.out),
        }
    }
}

fn a_fault_that_matched_no_message_is_named_whichever_broker_led(dir: &TestDir) {
    let faults = "faults = [{ at = '3s', for = '10ms', pause = 'broker 1' }, \
        { at = '3s', drop = { from = 'client app/1', to = 'leader of orders/0', api = 'JoinGroup' } }]";
    dir.scenario("a", "", &format!("duration = '4s'\n{faults}"));
    dir.real("run scenarios --seeds 0..6")
        .ended(2)
        .prints("not checked: a: fault 2 (drop): it never took effect")
        .prints("faults: 6 of 12 took effect");
}

fn an_empty_file_is_a_scenario_only_for_real_clients(dir: &TestDir) {
    dir.write("base.toml", "");
    for text in [
        "",
        "# a comment\n\n",
        "\u{feff}",
        "\u{feff}# both\r\n",
        "include = 'base.toml'",
    ] {
        dir.write("a.toml", text);
        for subcommand in ["run", "replay --seed 0", "hunt --trials 1"] {
            dir.real(&format!("{subcommand} a.toml"))
                .ended(64)
                .prints("a.toml is empty");
        }
        dir.real("run a.toml --exec --real-time -- true").ended(0);
    }
}

fn a_run_keeps_and_opens_a_trial_that_shows_what_is_expected(dir: &TestDir) {
    dir.scenario("a", "loses/3 <b>", "seeds = '1..8'\nexpect = ['lost-write']");
    let output = dir.trial("run scenarios --out out").ended(0);
    assert_eq!(output.last_line(), "report to open: out/a/3/report.html");
    assert!(!dir.0.join("out/a/6").exists());
    let index = dir.text("out/index.html");
    index.assert_contains("<td><a href=\"a/3/report.html\">seed 3 (shows lost-write)");
    index.assert_contains("loses/3 &lt;b&gt;");
}
