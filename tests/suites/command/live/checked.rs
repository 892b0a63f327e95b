//! Beside a verdict on real programs, every format says what was compared.

use super::services::{OUTPUTS, edited, exec};
use crate::Test;
use crate::place::Place;

pub const TESTS: &[(&str, Test)] = tests![
    every_format_says_what_was_compared,
    every_format_says_that_no_output_was_checked,
    a_merge_adds_up_what_was_compared,
    only_results_count_as_reached,
    outputs_lack_an_input_only_if_the_source_was_read,
    aggregates_and_invariants_say_what_they_compared,
];

fn orders(place: &Place, trial: &str) -> u64 {
    let record = reports::record::load(&place.0.join(trial).join("record.json")).unwrap();
    assert!(record.totals.consumed > 20);
    record.totals.consumed
}

fn reached(count: u64, total: u64) -> String {
    format!("checked: {count} of {total} records of orders reached invoices.order.id")
}

fn assert_in_summaries(place: &Place, folder: &str, sentence: &str) {
    for file in ["summary.json", "summary.md", "junit.xml", "index.html"] {
        let text = place.text(&format!("{folder}/{file}")).replace('\\', "");
        assert!(text.contains(sentence), "{file} lacks `{sentence}`");
    }
}

/// Runs the billing scenario. `sentence` gets the number of its orders.
fn assert_everywhere(place: &Place, sentence: fn(u64) -> String) {
    let said = place
        .real("run billing.toml --exec --profile ci --out out --json")
        .ended(0);
    let sentence = sentence(orders(place, "out/billing/0"));
    assert!(said.err.contains(&format!("pass\n{sentence}\n")), "{}", said.err);
    assert_eq!(said.json()[0]["checked"]["text"], sentence);
    assert_in_summaries(place, "out", &sentence);
    place.real("report out").ended(0);
    assert!(place.text("out/billing/0/report.html").contains(&sentence));
    place.real("replay out/billing/0 --quiet").ended(0).prints(&sentence);
}

fn every_format_says_what_was_compared(place: &Place) {
    edited(place, "correct", &[]);
    assert_everywhere(place, |orders| reached(orders, orders));
}

fn every_format_says_that_no_output_was_checked(place: &Place) {
    const NOTHING: &str = "no output was checked: the scenario has no pipeline or invariant";
    edited(place, "drops", &[("pipelines", "# ")]);
    assert_everywhere(place, |_| NOTHING.to_owned());
    place
        .real("hunt billing.toml --exec --trials 1 --profile ci --out hunt")
        .ended(0)
        .prints(NOTHING);
    assert_in_summaries(place, "hunt", NOTHING);
}

fn a_merge_adds_up_what_was_compared(place: &Place) {
    edited(place, "correct", &[]);
    for seed in 0..2 {
        place
            .real(&format!("run billing.toml --exec --seed {seed} --out part{seed}"))
            .ended(0);
    }
    let total = orders(place, "part0/billing/0") + orders(place, "part1/billing/1");
    let sentence = reached(total, total);
    place
        .real("merge part0 part1 --out whole --junit whole/junit.xml")
        .ended(0)
        .prints(&sentence);
    assert_in_summaries(place, "whole", &sentence);
}

fn only_results_count_as_reached(place: &Place) {
    let total = || orders(place, "out/billing/0");
    exec(place, "drops", &[])
        .ended(1)
        .prints(&reached(total() - 1, total()));
    exec(place, "repeats", &[]).ended(1).prints(&reached(total(), total()));
    exec(
        place,
        "correct",
        &[(OUTPUTS, "sink = 'true', dead_letters = ['invoices']")],
    )
    .ended(2)
    .prints(&format!(
        "0 of {0} records of orders reached the sink, {0} went to a dead-letter topic",
        total()
    ));
    exec(place, "stores", &[(OUTPUTS, "sink = 'false'")])
        .ended(2)
        .prints("no output was checked: no records of orders were compared with the sink");
    exec(place, "correct", &[("json:order.id", "json:typo")])
        .ended(2)
        .prints("no output was checked")
        .prints(&format!("{} inputs had no id", total()));
}

fn outputs_lack_an_input_only_if_the_source_was_read(place: &Place) {
    let run = |source| exec(place, "accepts", &[(r#"input = "orders""#, source)]);
    run("source = 'false'")
        .ended(2)
        .prints("outputs that could not be compared: its source exited");
    run("source = 'sed 4d $TRIAL_STATE/rows'");
    place
        .real("replay out/billing/0")
        .prints("1 output without a matching input");
}

fn aggregates_and_invariants_say_what_they_compared(place: &Place) {
    let aggregate = r#"sink = """awk -F'[:}]' '{ print $3 + 0 "|" 1 + (NR == 4) }' $TRIAL_STATE/rows""""#;
    let aggregate = format!("{aggregate}, aggregate = {{ function = 'count' }}");
    let invariants = "invariants = [{ name = 'a', command = 'true' }, { name = 'b', command = 'false' }, \
                      { name = 'c', command = './missing' }]\npipelines";
    let said = exec(place, "stores", &[(OUTPUTS, &aggregate), ("pipelines", invariants)]).ended(1);
    let total = orders(place, "out/billing/0");
    said.prints(&format!(
        "{} of {total} keys of orders had the right result in the sink",
        total - 1
    ))
    .prints("`a` held in 1 of 1 trial")
    .prints("`b` held in 0 of 1 trial")
    .prints("`c` gave no result");
}
