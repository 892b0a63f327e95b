//! What a scenario allows, forbids and expects, and the passes that would say nothing.

use crate::Test;
use crate::place::Place;

pub const TESTS: &[(&str, Test)] = tests![
    an_allowed_check_is_reported_and_fails_no_verb,
    allow_takes_only_checks_that_are_not_forbidden,
    a_forbid_that_cannot_be_checked_says_so,
    a_fault_that_matched_no_message_is_named_whichever_broker_led,
    an_empty_file_is_a_scenario_only_for_real_clients,
    a_run_keeps_and_opens_a_trial_that_shows_what_is_expected,
];

/// With the quirk, every acknowledgement comes too early: a violation of R13.
const PLANTED: &str = "scenarios/a.toml --seed 0 --quirk ack-before-isr";

fn an_allowed_check_is_reported_and_fails_no_verb(place: &Place) {
    // A drawn value, so that each seed reads the file again.
    place.scenario("a", "", "duration = ['4s', '5s']");
    for verb in [
        "run --verify-every 1",
        "replay",
        "shrink",
        "why",
        "hunt --trials 1 --no-strict",
    ] {
        let said = place
            .real(&format!("{verb} {PLANTED} --allow premature-ack --json"))
            .ended(0);
        let line = &said.json()[0];
        assert!(
            line["verdict"] == "allowed" && line["findings"][0]["check"] == "R13",
            "{line}"
        );
    }
    let said = place.real(&format!("run {PLANTED} --allow duplicate")).ended(1);
    assert_eq!(said.last_command(), format!("trial replay {PLANTED} --allow duplicate"));
    place.scenario("a", "", "duration = '4s'\nallow = ['R13']");
    place.real(&format!("replay {PLANTED}")).ended(0);
    place.scenario("a", "", "duration = '4s'\nallow = ['R13']\nat_most = { R13 = 1 }");
    place
        .real(&format!("replay {PLANTED}"))
        .ended(1)
        .prints("at most 1 wanted");
}

fn allow_takes_only_checks_that_are_not_forbidden(place: &Place) {
    for (key, flag, message) in [
        ("", "--allow lost-wite", "did you mean `lost-write`?"),
        ("allow = ['lost-wite']", "", "did you mean `lost-write`?"),
        ("", "--allow premature-ack", "forbidden by scenarios/a.toml"),
        ("allow = ['premature-ack']", "", "is allowed and forbidden"),
    ] {
        place.scenario("a", "", &format!("forbid = ['R13']\n{key}"));
        place.real(&format!("run scenarios {flag}")).ended(64).prints(message);
    }
}

fn a_forbid_that_cannot_be_checked_says_so(place: &Place) {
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
        place.scenario("a", "", &format!("duration = '4s'\n{keys}"));
        let said = place
            .real("run scenarios --seeds 0..1 --quiet")
            .ended(if why.is_some() { 2 } else { 0 });
        match why {
            Some(why) => _ = said.prints(&format!(": {why}")).prints("not checked: a: "),
            None => assert!(!said.out.contains("not checked"), "{}", said.out),
        }
    }
}

fn a_fault_that_matched_no_message_is_named_whichever_broker_led(place: &Place) {
    let faults = "faults = [{ at = '3s', for = '10ms', pause = 'broker 1' }, \
        { at = '3s', drop = { from = 'client app/1', to = 'leader of orders/0', api = 'JoinGroup' } }]";
    place.scenario("a", "", &format!("duration = '4s'\n{faults}"));
    place
        .real("run scenarios --seeds 0..6")
        .ended(2)
        .prints("not checked: a: fault 2 (drop): it never took effect")
        .prints("faults: 6 of 12 took effect");
}

fn an_empty_file_is_a_scenario_only_for_real_clients(place: &Place) {
    place.write("base.toml", "");
    for text in [
        "",
        "# a comment\n\n",
        "\u{feff}",
        "\u{feff}# both\r\n",
        "include = 'base.toml'",
    ] {
        place.write("a.toml", text);
        for verb in ["run", "replay --seed 0", "hunt --trials 1"] {
            place
                .real(&format!("{verb} a.toml"))
                .ended(64)
                .prints("a.toml is empty");
        }
        place.real("run a.toml --exec --real-time -- true").ended(0);
    }
}

fn a_run_keeps_and_opens_a_trial_that_shows_what_is_expected(place: &Place) {
    place.scenario("a", "loses/3 <b>", "seeds = '1..8'\nexpect = ['lost-write']");
    let said = place.trial("run scenarios --out out").ended(0);
    assert_eq!(said.last_line(), "report to open: out/a/3/report.html");
    assert!(!place.0.join("out/a/6").exists());
    let index = place.text("out/index.html");
    assert!(
        index.contains("<td><a href=\"a/3/report.html\">seed 3 (shows lost-write)"),
        "{index}"
    );
    assert!(index.contains("loses/3 &lt;b&gt;"), "{index}");
}
