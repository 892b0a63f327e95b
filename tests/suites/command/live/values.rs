//! Checks of values: aggregates in a sink, and invariants.

use super::services::{OUTPUTS, edited, exec};
use crate::Test;
use crate::test_dir::TestDir;

pub const TESTS: &[(&str, Test)] = tests![
    #[ignore = "long"]
    a_sink_shows_a_wrong_sum,
    #[ignore = "long"]
    an_invariant_judges_records_in_either_time_and_in_a_replay,
    an_invariant_reads_its_topics_and_the_state,
    #[ignore = "long"]
    an_invariant_that_cannot_run_is_no_pass,
    #[ignore = "long"]
    a_hunt_shrinks_the_violation_of_an_invariant,
    mistakes_in_aggregates_and_invariants_are_refused,
];

const ALL_BILLED: &str = r#"awk '/"topic":"orders"/ { n++ } /"topic":"invoices"/ { n-- } END { if (n > 0) { print n " unbilled"; exit 1 } }'"#;

/// Writes the billing scenario with an invariant in place of its pipeline.
fn with_invariant(dir: &TestDir, mode: &str, command: &str, keys: &str) {
    let command = serde_json::to_string(command).unwrap();
    let invariants = format!("invariants = [{{ {keys} name = 'all billed', command = {command} }}]\n# ");
    edited(dir, mode, &[("pipelines", &invariants)]);
}

fn a_sink_shows_a_wrong_sum(dir: &TestDir) {
    let run = |script: &str| {
        let sink = format!(r#"sink = """awk -F'[:}}]' '{script}' $TRIAL_STATE/rows""""#);
        let keys = format!("{sink}, aggregate = {{ function = 'sum', of = 'json:order.id' }}");
        exec(
            dir,
            "stores",
            &[
                ("json:order.id", "json:shop"),
                ("${id}}", r#"${id}}, "shop": 7"#),
                (OUTPUTS, &keys),
            ],
        )
    };
    run(r#"{ sum += $3 } END { print "7|" sum }"#).ended(0);
    run(r#"NR != 4 { sum += $3 } END { print "7|" sum }"#)
        .ended(1)
        .prints("wrong-aggregate")
        .prints("in the sink");
    run(r#"{ print "7|" $3 }"#).ended(2).prints("several rows for `7`");
}

fn an_invariant_judges_records_in_either_time_and_in_a_replay(dir: &TestDir) {
    with_invariant(dir, "correct", ALL_BILLED, "");
    dir.real("run billing.toml --exec --out out").ended(0);
    with_invariant(dir, "drops", ALL_BILLED, "");
    for time in ["", "--real-time"] {
        for line in [
            &*format!("run billing.toml --exec {time} --out out"),
            "replay out/billing/0",
        ] {
            dir.real(line)
                .ended(1)
                .prints("own: all billed")
                .prints("is violated: 1 unbilled");
        }
    }
}

fn an_invariant_reads_its_topics_and_the_state(dir: &TestDir) {
    for (keys, exit) in [("topics = ['orders'],", 0), ("", 1), ("topics = ['typo'],", 2)] {
        with_invariant(dir, "accepts", "test $(wc -l) = $(wc -l < $TRIAL_STATE/rows)", keys);
        dir.real("run billing.toml --exec --out out").ended(exit);
    }
}

fn an_invariant_that_cannot_run_is_no_pass(dir: &TestDir) {
    let raise = |error| format!(r#"printf '  File "check.py", line 1\n{error}\n' >&2; exit 1"#);
    for (command, exit, phrase) in [
        ("./missing", 2, "exited with code 127"),
        ("sleep 100", 2, "did not end within 60 s"),
        (&raise("ImportError: redis"), 2, "after printing `ImportError: redis`"),
        (
            &raise("AssertionError: 3 unbilled"),
            1,
            "is violated: AssertionError: 3 unbilled",
        ),
    ] {
        with_invariant(dir, "correct", command, "");
        dir.real("run billing.toml --exec --out out").ended(exit).prints(phrase);
    }
}

fn a_hunt_shrinks_the_violation_of_an_invariant(dir: &TestDir) {
    with_invariant(dir, "commits-early", ALL_BILLED, "");
    dir.real("hunt billing.toml --exec --trials 20 --fail-fast --shrink-for 1h --out out")
        .ended(1)
        .prints("unbilled");
    let shrunk = dir.finding("out");
    let line = format!("replay out/findings/{} --exec", shrunk.file_name().unwrap().display());
    dir.real(&line).ended(1).prints("own: all billed");
}

fn mistakes_in_aggregates_and_invariants_are_refused(dir: &TestDir) {
    let pipeline = |keys| format!("pipelines = [{{ sink = 'cat', match = 'key', {keys} }}]");
    let invariants =
        |name| format!("invariants = [{{ name = 'a', command = 'true' }}, {{ name = '{name}', command = 'true' }}]");
    for (text, phrase) in [
        (
            pipeline("input = 'a', aggregate = { function = 'sum' }"),
            "`of` is missing",
        ),
        (
            pipeline("input = 'a', aggregate = { function = 'count', of = 'value' }"),
            "`of` belongs to",
        ),
        (
            pipeline("input = 'a', order = 'key', aggregate = { function = 'count' }"),
            "exclude each other",
        ),
        (
            pipeline("source = 'cat', aggregate = { function = 'count' }"),
            "exclude each other",
        ),
        (invariants("a"), "two invariants are named `a`"),
        (invariants(""), "the name is empty"),
    ] {
        dir.write("wrong.toml", &text);
        dir.real("run wrong.toml --exec --real-time -- true")
            .ended(64)
            .prints(phrase);
    }
}
