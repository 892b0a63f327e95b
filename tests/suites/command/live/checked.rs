//! Along with a verdict on real programs, every output format must say what was compared.

use super::services::{OUTPUTS, edited, exec};
use crate::Test;
use crate::test_dir::TestDir;

pub const TESTS: &[(&str, Test)] = tests![
    every_format_says_what_was_compared,
    #[ignore = "long"]
    every_format_says_that_no_output_was_checked,
    a_merge_adds_up_what_was_compared,
    #[ignore = "long"]
    only_results_count_as_reached,
    outputs_lack_an_input_only_if_the_source_was_read,
    aggregates_and_invariants_say_what_they_compared,
];

fn orders(dir: &TestDir, trial: &str) -> u64 {
    let record = reports::record::load(&dir.0.join(trial).join("record.json")).unwrap();
    assert!(record.totals.consumed > 20);
    record.totals.consumed
}

fn reached(count: u64, total: u64) -> String {
    format!("checked: {count} of {total} records of orders reached invoices.order.id")
}

fn assert_in_summaries(dir: &TestDir, folder: &str, sentence: &str) {
    for file in ["summary.json", "summary.md", "junit.xml", "index.html"] {
        let text = dir.text(&format!("{folder}/{file}")).replace('\\', "");
        assert!(text.contains(sentence), "{file} lacks `{sentence}`");
    }
}

/// Runs the billing scenario, and asserts that every output has the sentence that `sentence` builds from the number of
/// orders.
fn assert_everywhere(dir: &TestDir, sentence: fn(u64) -> String) {
    let output = dir
        .real("run billing.toml --exec --profile ci --out out --json")
        .ended(0);
    let sentence = sentence(orders(dir, "out/billing/0"));
    output.prints_err(&format!("pass\n{sentence}\n"));
    assert_eq!(output.json()[0]["checked"]["text"], sentence);
    assert_in_summaries(dir, "out", &sentence);
    dir.real("report out").ended(0);
    assert!(dir.text("out/billing/0/report.html").contains(&sentence));
    dir.real("replay out/billing/0 --quiet").ended(0).prints(&sentence);
}

fn every_format_says_what_was_compared(dir: &TestDir) {
    edited(dir, "correct", &[]);
    assert_everywhere(dir, |orders| reached(orders, orders));
}

fn every_format_says_that_no_output_was_checked(dir: &TestDir) {
    const NOTHING: &str = "no output was checked: the scenario has no pipeline or invariant";
    edited(dir, "drops", &[("pipelines", "# ")]);
    assert_everywhere(dir, |_| NOTHING.to_owned());
    dir.real("hunt billing.toml --exec --trials 1 --profile ci --out hunt")
        .ended(0)
        .prints(NOTHING);
    assert_in_summaries(dir, "hunt", NOTHING);
}

fn a_merge_adds_up_what_was_compared(dir: &TestDir) {
    edited(dir, "correct", &[]);
    for seed in 0..2 {
        dir.real(&format!("run billing.toml --exec --seed {seed} --out part{seed}"))
            .ended(0);
    }
    let total = orders(dir, "part0/billing/0") + orders(dir, "part1/billing/1");
    let sentence = reached(total, total);
    dir.real("merge part0 part1 --out whole --junit whole/junit.xml")
        .ended(0)
        .prints(&sentence);
    assert_in_summaries(dir, "whole", &sentence);
}

fn only_results_count_as_reached(dir: &TestDir) {
    let total = || orders(dir, "out/billing/0");
    exec(dir, "drops", &[]).ended(1).prints(&reached(total() - 1, total()));
    exec(dir, "repeats", &[]).ended(1).prints(&reached(total(), total()));
    exec(
        dir,
        "correct",
        &[(OUTPUTS, "sink = 'true', dead_letters = ['invoices']")],
    )
    .ended(2)
    .prints(&format!(
        "0 of {0} records of orders reached the sink, {0} went to a dead-letter topic",
        total()
    ));
    exec(dir, "stores", &[(OUTPUTS, "sink = 'false'")])
        .ended(2)
        .prints("no output was checked: no records of orders were compared with the sink");
    exec(dir, "correct", &[("json:order.id", "json:typo")])
        .ended(2)
        .prints("no output was checked")
        .prints(&format!("{} inputs had no id", total()));
}

fn outputs_lack_an_input_only_if_the_source_was_read(dir: &TestDir) {
    let run = |source| exec(dir, "accepts", &[(r#"input = "orders""#, source)]);
    run("source = 'false'")
        .ended(2)
        .prints("outputs that could not be compared: its source exited");
    run("source = 'sed 4d $TRIAL_STATE/rows'");
    dir.real("replay out/billing/0")
        .prints("1 output without a matching input");
}

fn aggregates_and_invariants_say_what_they_compared(dir: &TestDir) {
    let aggregate = r#"sink = """awk -F'[:}]' '{ print $3 + 0 "|" 1 + (NR == 4) }' $TRIAL_STATE/rows""""#;
    let aggregate = format!("{aggregate}, aggregate = {{ function = 'count' }}");
    let invariants = "invariants = [{ name = 'a', command = 'true' }, { name = 'b', command = 'false' }, \
                      { name = 'c', command = './missing' }]\npipelines";
    let output = exec(dir, "stores", &[(OUTPUTS, &aggregate), ("pipelines", invariants)]).ended(1);
    let total = orders(dir, "out/billing/0");
    output
        .prints(&format!(
            "{} of {total} keys of orders had the right result in the sink",
            total - 1
        ))
        .prints("`a` held in 1 of 1 trial")
        .prints("`b` held in 0 of 1 trial")
        .prints("`c` gave no result");
}
