//! Tests of a pipeline's `aggregate` that is published to a topic, checked from wire evidence in simulated time.

use std::collections::BTreeMap;
use std::time::Duration;

use sim::program::{AutoOffsetReset, ConsumerConfig, Env, ProducerConfig, ProducerRecord};
use sim::trial::{Keep, Trial};
use sim_events::checks::{Check, Word};
use tests::text::AssertText as _;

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

/// How the service under test behaves at offset 10.
#[derive(Clone, Copy, PartialEq, Debug)]
enum Behaviour {
    Applies,
    Drops,
    Repeats,
    DeadLetters,
    Forgets,
    StopsPublishing,
    Hangs,
    /// Sleeps until it has lost the partition, then publishes its update late and exits.
    Oversleeps,
}

async fn totals(env: Env, behaviour: Behaviour, commits: bool) {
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
            match (behaviour, record.offset().0) {
                (Behaviour::Drops, 10) => {}
                (Behaviour::Repeats, 10) => amounts.extend([amount; 2]),
                (Behaviour::DeadLetters, 10) => {
                    producer
                        .send(ProducerRecord::to("dead").key(key).header("amount", text))
                        .await
                        .unwrap();
                }
                (Behaviour::Forgets, 10) => amounts.clear(),
                (Behaviour::Hangs, 10..) => continue,
                (Behaviour::Oversleeps, 10) => env.clock.sleep(Duration::from_secs(12)).await,
                _ => amounts.push(amount),
            }
            if behaviour != Behaviour::StopsPublishing || record.offset().0 < 10 {
                let update = ProducerRecord::to("totals")
                    .key(key)
                    .header("count", amounts.len().to_string().as_bytes())
                    .header("sum", amounts.iter().sum::<u64>().to_string().as_bytes())
                    .header("last", text);
                producer.send(update).await.unwrap();
            }
            if (behaviour, record.offset().0) == (Behaviour::Oversleeps, 10) {
                return;
            }
            if commits {
                consumer.commit().await.unwrap();
            }
        }
    }
}

/// Runs the service, asserts the verdict, and returns the report text that a user sees.
#[track_caller]
fn assert_verdict(aggregate: &str, guarantee: &str, behaviour: Behaviour, commits: bool, verdict: Word) -> String {
    let text = format!("{CLUSTER}aggregate = {{ {aggregate} }}\nguarantee = '{guarantee}'");
    let trial = Trial::from_toml(&text).keep(Keep::Nothing);
    let run = trial
        .program("totals", move |env| totals(env, behaviour, commits))
        .run(0);
    let report = run.story() + &run.judgement.evidence;
    assert_eq!(
        run.judgement.word, verdict,
        "{aggregate}, {guarantee}, {behaviour:?}:\n{report}"
    );
    assert_eq!(
        run.findings.found(Check::WrongAggregate) > 0,
        matches!(verdict, Word::Violation | Word::Allowed),
        "{report}"
    );
    report
}

#[test]
fn counts_and_sums_are_held_to_the_guarantee() {
    for aggregate in [COUNT, SUM] {
        for (guarantee, behaviour, verdict) in [
            ("exactly-once", Behaviour::Applies, Word::Pass),
            ("exactly-once", Behaviour::DeadLetters, Word::Pass),
            ("exactly-once", Behaviour::Drops, Word::Violation),
            ("exactly-once", Behaviour::Repeats, Word::Violation),
            ("at-least-once", Behaviour::Drops, Word::Violation),
            ("at-least-once", Behaviour::Repeats, Word::Allowed),
            ("at-most-once", Behaviour::Drops, Word::Allowed),
            ("at-most-once", Behaviour::Repeats, Word::Violation),
        ] {
            assert_verdict(aggregate, guarantee, behaviour, true, verdict);
        }
    }
}

#[test]
fn a_finding_shows_where_a_total_fell() {
    let report = assert_verdict(COUNT, "at-least-once", Behaviour::Forgets, true, Word::Violation);
    report.assert_contains("It first fell");
    report.assert_contains("wrote 0 at offset 10 of totals/0");
}

#[test]
fn a_last_value_may_be_stale_only_at_most_once() {
    assert_verdict(LAST, "exactly-once", Behaviour::Applies, true, Word::Pass);
    assert_verdict(LAST, "at-least-once", Behaviour::StopsPublishing, true, Word::Violation);
    assert_verdict(LAST, "at-most-once", Behaviour::StopsPublishing, true, Word::Allowed);
}

#[test]
fn a_service_that_never_commits_is_judged_by_its_other_keys() {
    assert_verdict(COUNT, "exactly-once", Behaviour::Applies, false, Word::Pass);
    assert_verdict(SUM, "exactly-once", Behaviour::Forgets, false, Word::Violation);
    assert_verdict(COUNT, "exactly-once", Behaviour::Hangs, false, Word::Inconclusive);
}

#[test]
fn a_field_that_no_record_has_is_inconclusive() {
    for field in ["header:amount", "header:sum"] {
        let report = assert_verdict(
            &SUM.replace(field, "header:typo"),
            "at-most-once",
            Behaviour::Applies,
            true,
            Word::Inconclusive,
        );
        report.assert_contains("header:typo");
    }
}

#[test]
fn a_former_owner_may_overwrite_a_correct_result_only_at_least_once() {
    for (guarantee, successor, verdict) in [
        ("at-least-once", Behaviour::Applies, Word::Allowed),
        ("at-least-once", Behaviour::StopsPublishing, Word::Violation),
        ("exactly-once", Behaviour::Applies, Word::Violation),
    ] {
        let cluster = CLUSTER
            .replace("5s", "18s")
            .replace("rate = 10", "rate = 10\nstop = '5s'");
        let text = format!("{cluster}aggregate = {{ {LAST} }}\nguarantee = '{guarantee}'");
        let run = Trial::from_toml(&text)
            .keep(Keep::Nothing)
            .program("former", |env| totals(env, Behaviour::Oversleeps, true))
            .program("successor", move |env| async move {
                env.clock.sleep(Duration::from_secs(7)).await;
                totals(env, successor, true).await;
            })
            .run(0);
        assert!(
            run.judgement.word == verdict && run.findings.found(Check::WrongAggregate) > 0,
            "{}",
            run.story()
        );
    }
}
