//! Tests the repeats that at-least-once does not excuse, and what a service must still process after an operator has
//! deleted its input. Each excuse is tested along with a similar case that it must not cover.

use std::time::Duration;

use broker_core::types::{Offset, PartitionIndex};
use sim::program::{AutoOffsetReset, ConsumerConfig, Env, ProducerConfig, ProducerRecord};
use sim::trial::{Keep, Trial};
use sim_events::checks::Word;

use crate::services::checked_report;

const SCENARIO: &str = r#"
settle = "20s"
forbid = ["needless-repeat", "overdue-commit", "scattered-key"]
cluster = { config = { "offsets.topic.num.partitions" = 1, "group.initial.rebalance.delay.ms" = 0 } }
topics = [{ name = "orders" }, { name = "invoices", partitions = 2 }, { name = "audit" }]
producers = [{ name = "shop", topic = "orders", rate = 4, config = { "enable.idempotence" = false }, headers = 1, keys = { distribution = "uniform", count = 1 } }]
pipelines = [{ input = "orders", outputs = ["invoices", "audit"], match = "header:header-1", order = "key" }]
"#;
const ONCE: &str = "needless-repeat: one delivery has several outputs";
const RESTART: &str = "needless-repeat: a clean restart repeats outputs";
const OVERDUE: &str = "overdue-commit";

/// A way in which a service differs from one that commits after each record. The numbers are offsets.
#[derive(Clone, Copy, PartialEq, Debug)]
enum Behaviour {
    CommitsEvery(i64),
    CommitsAtClose,
    ExitsAsMember,
    /// Closes its consumer and opens another.
    Rejoins(i64),
    Rewinds(i64),
    SendsTwice(i64),
    /// Sends a record that the broker rejects.
    Fails(i64),
    /// Writes a second, different output at every multiple of this offset.
    Itemizes(i64),
    Audits,
    /// Switches its output to the next partition from this offset on. Can be listed several times.
    Moves(i64),
    Drops(i64),
    ResetsToLatest,
    /// Commits an offset that is this much lower than the correct one.
    CommitsShort(i64),
    /// Commits its position before the behaviours that are listed after this one.
    CommitsFirst,
    StopsPolling(i64),
}
use Behaviour::*;

async fn billing(env: Env, behaviours: &[Behaviour]) {
    let has = |behaviour| behaviours.contains(&behaviour);
    let producer = env.producer(ProducerConfig {
        max_request_size: 4 << 20,
        metadata_max_age_ms: 1000,
        ..ProducerConfig::default()
    });
    let subscribe = || {
        let mut consumer = env.consumer(ConsumerConfig {
            group_id: Some("billing".to_owned()),
            auto_offset_reset: if has(ResetsToLatest) {
                AutoOffsetReset::Latest
            } else {
                AutoOffsetReset::Earliest
            },
            enable_auto_commit: false,
            max_poll_records: 1,
            session_timeout_ms: 10_000,
            ..ConsumerConfig::default()
        });
        consumer.subscribe(&["orders"]);
        consumer
    };
    let mut consumer = subscribe();
    let mut highest = -1;
    while !env.is_stopping() {
        let Some(record) = consumer.poll(Duration::from_millis(200)).await.unwrap().pop() else {
            if env.is_past_duration() && !matches!(behaviours, [CommitsShort(_)]) {
                _ = consumer.commit().await;
            }
            continue;
        };
        let offset = record.offset().0;
        let is_new = offset > highest;
        highest = highest.max(offset);
        let output = |topic| ProducerRecord::to(topic).header("header-1", record.header("header-1").unwrap());
        let moves = behaviours
            .iter()
            .filter(|behaviour| matches!(behaviour, Moves(from) if *from <= offset));
        let invoice = output("invoices").partition(PartitionIndex(moves.count() as i32));
        if !has(Drops(offset)) {
            producer.send(invoice.clone()).await.unwrap();
        }
        let mut commits = true;
        for behaviour in behaviours {
            match *behaviour {
                Fails(at) if at == offset => {
                    let refused = ProducerRecord::to("audit").payload(vec![0; 1100 << 10]);
                    producer.send(refused).await.unwrap_err();
                }
                SendsTwice(at) if at == offset => _ = producer.send(invoice.clone()).await.unwrap(),
                Itemizes(every) if offset % every == 0 => {
                    producer.send(invoice.clone().header("item", b"2")).await.unwrap();
                }
                Audits => _ = producer.send(output("audit")).await.unwrap(),
                CommitsEvery(every) => commits = (offset + 1) % every == 0,
                CommitsFirst => _ = consumer.commit().await,
                CommitsShort(by) => {
                    let short = Offset((offset + 1 - by).max(0));
                    _ = consumer.commit_offsets(&[(record.partition.clone(), short)]).await;
                    commits = false;
                }
                StopsPolling(at) if at == offset => {
                    while !env.is_stopping() {
                        env.clock.sleep(Duration::from_secs(1)).await;
                    }
                }
                Rewinds(at) if at == offset && is_new => consumer.seek(&record.partition, record.offset()),
                Rejoins(at) if at == offset && is_new => {
                    consumer.close().await;
                    consumer = subscribe();
                }
                _ => {}
            }
        }
        if commits {
            _ = consumer.commit().await;
        }
    }
    if has(CommitsAtClose) {
        consumer.commit().await.unwrap();
    }
    if has(ExitsAsMember) {
        std::mem::forget(consumer);
    } else {
        consumer.close().await;
    }
}

/// Runs the service for `seconds`, and asserts the verdict and a phrase of the trial's report.
#[track_caller]
fn check(seconds: u32, faults: &str, behaviours: &'static [Behaviour], verdict: Word, phrase: &str) -> String {
    let text = format!("duration = '{seconds}s'\nfaults = [{faults}]{SCENARIO}");
    let trial = Trial::from_toml(&text).keep(Keep::Nothing);
    let run = trial.program("billing", move |env| billing(env, behaviours)).run(0);
    checked_report(&run, verdict, phrase)
}

#[track_caller]
fn excused(faults: &str, behaviours: &'static [Behaviour]) {
    check(25, faults, behaviours, Word::Allowed, "duplicate-output");
}

#[track_caller]
fn fails(faults: &str, behaviours: &'static [Behaviour], phrase: &str) {
    check(25, faults, behaviours, Word::Violation, phrase);
}

#[test]
fn a_clean_restart_must_not_repeat_anything() {
    let stop = "{ at = '5s', for = '1s', stop = 'client billing/1' }";
    fails(stop, &[CommitsEvery(50)], RESTART);
    let phrase = "1 of 1 faults";
    check(25, stop, &[CommitsEvery(50), CommitsAtClose], Word::Pass, phrase);
    excused(stop, &[CommitsEvery(50), ExitsAsMember]);
}

#[test]
fn a_crash_excuses_only_the_records_that_were_in_progress() {
    let kill = "{ at = '5s', for = '1s', kill = 'client billing/1' }";
    excused(kill, &[CommitsEvery(50)]);
    fails(kill, &[SendsTwice(5)], ONCE);
    fails(kill, &[SendsTwice(40)], ONCE);
}

#[test]
fn the_crash_of_another_program_excuses_nothing() {
    let faults = "{ at = '4s', kill = 'client shop/1' }, { at = '5s', for = '1s', stop = 'client billing/1' }";
    fails(faults, &[CommitsEvery(50)], RESTART);
}

#[test]
fn a_failed_request_excuses_only_the_records_that_were_in_progress() {
    excused("", &[Fails(20), SendsTwice(20)]);
    fails("", &[Fails(10), SendsTwice(20)], ONCE);
    fails("", &[Fails(30), SendsTwice(20)], ONCE);
}

#[test]
fn a_fault_of_the_cluster_excuses_repeats_until_clients_have_recovered() {
    let pause = "{ at = '5s', for = '100ms', pause = 'broker 1' }";
    excused(pause, &[SendsTwice(30)]);
    check(40, pause, &[SendsTwice(90)], Word::Violation, ONCE);
}

#[test]
fn a_rebalance_excuses_a_redelivery_and_a_seek_does_not() {
    excused("", &[CommitsEvery(50), Rejoins(20)]);
    fails(
        "",
        &[CommitsEvery(50), Rejoins(20), Rewinds(60)],
        "processed again without a cause",
    );
}

#[test]
fn several_results_by_design_are_no_repeats() {
    excused("", &[Audits]);
    fails("", &[Audits, SendsTwice(20)], ONCE);
    excused("", &[Itemizes(2)]);
    fails("", &[Itemizes(50)], ONCE);
}

#[test]
fn a_group_may_commit_once_a_minute_but_not_only_when_idle() {
    check(90, "", &[CommitsEvery(240)], Word::Pass, "");
    check(90, "", &[CommitsEvery(1000)], Word::Violation, OVERDUE);
}

#[test]
fn a_fault_excuses_only_the_commits_that_were_due_then() {
    let pause = "{ at = '20s', for = '100ms', pause = 'broker 1' }";
    check(90, pause, &[CommitsEvery(1000)], Word::Pass, "");
    check(115, pause, &[CommitsEvery(1000)], Word::Violation, OVERDUE);
}

#[test]
fn a_key_may_move_once_after_its_topic_has_grown() {
    let grow = "{ at = '8s', create_partitions = { topic = 'invoices', partitions = 3 } }";
    check(25, grow, &[Moves(50)], Word::Pass, "");
    fails(grow, &[Moves(10)], "scattered-key");
    fails(grow, &[Moves(50), Moves(70)], "scattered-key");
}

#[test]
fn a_service_owes_the_records_that_retention_has_left() {
    let faults = "{ at = '4s', for = '15s', stop = 'client billing/1' }, { at = '16s', delete_records = { topic = 'orders', before = 20 } }";
    check(25, faults, &[], Word::Allowed, "an input was passed over");
    fails(faults, &[Drops(20)], "offset 20 of orders/0");
    fails(faults, &[Drops(2)], "offset 2 of orders/0");
    fails(faults, &[ResetsToLatest], "offset 20 of orders/0");
}

#[test]
fn a_restarted_service_owes_all_of_a_recreated_topic() {
    let faults =
        "{ at = '3s', for = '9s', stop = 'client billing/1' }, { at = '5s', for = '1ms', delete_topic = 'orders' }";
    check(25, faults, &[], Word::Pass, "2 of 2 faults");
    fails(faults, &[Drops(0)], "offset 0 of orders/0");
}

#[test]
fn a_running_consumer_owes_a_recreated_topic_from_its_old_position_on() {
    // The new topic grows beyond the consumer's old position while the consumer is paused.
    let faults =
        "{ at = '3s', for = '7s', pause = 'client billing/1' }, { at = '4s', for = '1ms', delete_topic = 'orders' }";
    check(25, faults, &[CommitsEvery(50)], Word::Allowed, "recreated topic");
    fails(faults, &[CommitsEvery(50), Drops(20)], "offset 20 of orders/0");
}

#[test]
fn a_commit_of_the_records_own_offset_is_named() {
    let hint = "one record short";
    check(10, "", &[CommitsShort(1)], Word::Inconclusive, hint);
    let report = check(10, "", &[CommitsShort(2)], Word::Inconclusive, "work to commit");
    assert!(!report.contains(hint), "{report}");
}

#[test]
fn a_stall_says_whether_the_member_failed_to_rejoin() {
    let hint = "has sent no JoinGroup since";
    let pause = "{ at = '8s', for = '12s', pause = 'client billing/1' }";
    check(90, pause, &[StopsPolling(5)], Word::Violation, hint);
    let report = check(90, "", &[StopsPolling(5)], Word::Violation, "stalled-consumer");
    assert!(!report.contains(hint), "{report}");
}

#[test]
fn a_repeat_names_a_commit_that_went_backwards() {
    let stop = "{ at = '5s', for = '1s', stop = 'client billing/1' }";
    fails(stop, &[CommitsFirst, CommitsShort(1)], "moved the group back");
    fails(stop, &[CommitsShort(1)], "without committing");
}
