//! A pipeline's `aggregate` in a topic, judged from the wire in simulated time.

use std::collections::BTreeMap;
use std::time::Duration;

use sim::program::{AutoOffsetReset, ConsumerConfig, Env, ProducerConfig, ProducerRecord};
use sim::trial::{Keep, Trial};
use sim_events::checks::{Check, Word};

const CLUSTER: &str = r#"
duration = "5s"
settle = "20s"
cluster = { config = { "offsets.topic.num.partitions" = 1, "group.initial.rebalance.delay.ms" = 0 } }
topics = [{ name = "orders" }, { name = "totals" }, { name = "dead" }]

[[producers]]
name = "shop"
topic = "orders"
rate = 10
header_values = { amount = "${id}" }
keys = { distribution = "uniform", count = 3 }

[[pipelines]]
input = "orders"
outputs = ["totals"]
dead_letters = ["dead"]
match = "key"
"#;
const COUNT: &str = "function = 'count', result = 'header:count'";
const SUM: &str = "function = 'sum', of = 'header:amount', result = 'header:sum'";
const LAST: &str = "function = 'last', of = 'header:amount', result = 'header:last'";

/// What the service does at offset 10.
#[derive(Clone, Copy, PartialEq, Debug)]
enum Step {
    Applies,
    Drops,
    Repeats,
    DeadLetters,
    Forgets,
    StopsPublishing,
    Hangs,
    /// It loses the partition, publishes its update late, and ends.
    Oversleeps,
}

async fn totals(env: Env, step: Step, commits: bool) {
    let producer = env.producer(ProducerConfig::default());
    let mut consumer = env.consumer(ConsumerConfig {
        group_id: Some("totals".to_owned()),
        auto_offset_reset: AutoOffsetReset::Earliest,
        enable_auto_commit: false,
        max_poll_records: 1,
        max_poll_interval_ms: 3000,
        ..ConsumerConfig::default()
    });
    consumer.subscribe(&["orders"]);
    let mut state: BTreeMap<Vec<u8>, Vec<u64>> = BTreeMap::new();
    loop {
        for record in consumer.poll(Duration::from_secs(1)).await.unwrap() {
            let key = record.key().unwrap();
            let text = record.header("amount").unwrap();
            let amount: u64 = str::from_utf8(text).unwrap().parse().unwrap();
            let amounts = state.entry(key.to_vec()).or_default();
            match (step, record.offset().0) {
                (Step::Drops, 10) => {}
                (Step::Repeats, 10) => amounts.extend([amount; 2]),
                (Step::DeadLetters, 10) => {
                    producer
                        .send(ProducerRecord::to("dead").key(key).header("amount", text))
                        .await
                        .unwrap();
                }
                (Step::Forgets, 10) => amounts.clear(),
                (Step::Hangs, 10..) => continue,
                (Step::Oversleeps, 10) => env.clock.sleep(Duration::from_secs(12)).await,
                _ => amounts.push(amount),
            }
            if step != Step::StopsPublishing || record.offset().0 < 10 {
                let update = ProducerRecord::to("totals")
                    .key(key)
                    .header("count", amounts.len().to_string().as_bytes())
                    .header("sum", amounts.iter().sum::<u64>().to_string().as_bytes())
                    .header("last", text);
                producer.send(update).await.unwrap();
            }
            if (step, record.offset().0) == (Step::Oversleeps, 10) {
                return;
            }
            if commits {
                consumer.commit().await.unwrap();
            }
        }
    }
}

/// Returns what a user reads.
#[track_caller]
fn ends(aggregate: &str, guarantee: &str, step: Step, commits: bool, word: Word) -> String {
    let text = format!("{CLUSTER}aggregate = {{ {aggregate} }}\nguarantee = '{guarantee}'");
    let trial = Trial::from_toml(&text).keep(Keep::Nothing);
    let run = trial.program("totals", move |env| totals(env, step, commits)).run(0);
    let story = run.story() + &run.judgement.evidence;
    assert_eq!(run.judgement.word, word, "{aggregate}, {guarantee}, {step:?}:\n{story}");
    assert_eq!(
        run.findings.found(Check::WrongAggregate) > 0,
        matches!(word, Word::Violation | Word::Allowed),
        "{story}"
    );
    story
}

#[test]
fn counts_and_sums_are_held_to_the_guarantee() {
    for aggregate in [COUNT, SUM] {
        for (guarantee, step, word) in [
            ("exactly-once", Step::Applies, Word::Pass),
            ("exactly-once", Step::DeadLetters, Word::Pass),
            ("exactly-once", Step::Drops, Word::Violation),
            ("exactly-once", Step::Repeats, Word::Violation),
            ("at-least-once", Step::Drops, Word::Violation),
            ("at-least-once", Step::Repeats, Word::Allowed),
            ("at-most-once", Step::Drops, Word::Allowed),
            ("at-most-once", Step::Repeats, Word::Violation),
        ] {
            ends(aggregate, guarantee, step, true, word);
        }
    }
}

#[test]
fn a_finding_shows_where_a_total_fell() {
    let story = ends(COUNT, "at-least-once", Step::Forgets, true, Word::Violation);
    assert!(
        story.contains("It first fell") && story.contains("wrote 0 at offset 10 of totals/0"),
        "{story}"
    );
}

#[test]
fn a_last_value_may_be_stale_only_at_most_once() {
    ends(LAST, "exactly-once", Step::Applies, true, Word::Pass);
    ends(LAST, "at-least-once", Step::StopsPublishing, true, Word::Violation);
    ends(LAST, "at-most-once", Step::StopsPublishing, true, Word::Allowed);
}

#[test]
fn a_service_that_never_commits_is_judged_by_its_other_keys() {
    ends(COUNT, "exactly-once", Step::Applies, false, Word::Pass);
    ends(SUM, "exactly-once", Step::Forgets, false, Word::Violation);
    ends(COUNT, "exactly-once", Step::Hangs, false, Word::Inconclusive);
}

#[test]
fn a_field_that_no_record_has_is_inconclusive() {
    for field in ["header:amount", "header:sum"] {
        let story = ends(
            &SUM.replace(field, "header:typo"),
            "at-most-once",
            Step::Applies,
            true,
            Word::Inconclusive,
        );
        assert!(story.contains("header:typo"), "{story}");
    }
}

#[test]
fn a_former_owner_may_overwrite_a_correct_result_only_at_least_once() {
    for (guarantee, successor, word) in [
        ("at-least-once", Step::Applies, Word::Allowed),
        ("at-least-once", Step::StopsPublishing, Word::Violation),
        ("exactly-once", Step::Applies, Word::Violation),
    ] {
        let cluster = CLUSTER
            .replace("5s", "18s")
            .replace("rate = 10", "rate = 10\nstop = '5s'");
        let text = format!("{cluster}aggregate = {{ {LAST} }}\nguarantee = '{guarantee}'");
        let run = Trial::from_toml(&text)
            .keep(Keep::Nothing)
            .program("former", |env| totals(env, Step::Oversleeps, true))
            .program("successor", move |env| async move {
                env.clock.sleep(Duration::from_secs(7)).await;
                totals(env, successor, true).await;
            })
            .run(0);
        assert!(
            run.judgement.word == word && run.findings.found(Check::WrongAggregate) > 0,
            "{}",
            run.story()
        );
    }
}
