//! Latency in trials that are judged from the wire, compared with what the same clients report themselves.

use std::time::Duration;

use reports::latency::Span;
use sim::program::{AutoOffsetReset, ConsumerConfig, Env, ProducerConfig, ProducerRecord, Timestamp};
use sim::trial::{Keep, Run, Trial, Word};

const CLUSTER: &str = r#"
duration = "12s"
cluster.config = { "broker.session.timeout.ms" = 4000, "offsets.topic.num.partitions" = 1 }
topics = [{ name = "orders" }, { name = "invoices" }]
"#;
const WIRE: &str = "evidence = 'wire'";
const SHOP: &str = "producers = [{ name = 'shop', topic = 'orders', rate = 30 }]";
const OUTAGE: &str = "faults = [{ at = '4s', for = '6s', kill = 'leader of orders/0' }]";

fn trial(lines: &[&str]) -> Trial {
    Trial::from_toml(&format!("{CLUSTER}{}", lines.join("\n"))).keep(Keep::Nothing)
}

fn bound(topic: &str, below: &str) -> String {
    format!("measures = [{{ that = 'publish_latency({topic}).p95', below = '{below}' }}]")
}

/// Asserts that the latencies seen on the wire match those that the clients report. Returns the run with wire evidence.
#[track_caller]
fn agrees_with_clients(lines: &[&str]) -> Run {
    let reported = trial(lines).run(0);
    let seen = trial(&[lines, &[WIRE]].concat()).run(0);
    for share in [0.5, 0.95, 1.0] {
        let [reported, seen] = [&reported, &seen].map(|run| run.latencies[&Span::Publish].quantile(share));
        assert!(
            (seen - reported).abs() <= 1.0 + reported * 0.02,
            "{share}: {seen} ms for {reported} ms"
        );
    }
    seen
}

#[test]
fn an_outage_misses_a_bound_that_a_calm_trial_meets() {
    let bound = bound("orders", "1s");
    assert_eq!(agrees_with_clients(&[SHOP, &bound]).judgement.word, Word::Pass);
    assert_eq!(
        agrees_with_clients(&[SHOP, &bound, OUTAGE]).judgement.word,
        Word::Missed
    );
}

#[test]
fn a_wrong_clock_adds_no_latency() {
    for change in ["jump = '-90s'", "jump = '90s'", "drift = 200000"] {
        let fault = format!("faults = [{{ at = '4s', for = '3s', clock = {{ target = 'client shop/1', {change} }} }}]");
        agrees_with_clients(&[SHOP, "wall_clock = 1800000000000", &fault]);
    }
}

#[test]
fn event_times_can_miss_a_bound_but_not_meet_it() {
    for behind in ["500ms", "1h"] {
        let shop = SHOP.replace("30", &format!("30, timestamps = {{ behind = '{behind}' }}"));
        let run = trial(&[WIRE, &shop, OUTAGE, &bound("orders", "1s")]).run(0);
        assert_eq!(run.judgement.word, Word::Inconclusive, "{}", run.story());
        assert_eq!(run.measures[0].is_met, None);
        assert_eq!(Vec::from_iter(run.latencies.keys()), [&Span::RequestToAck]);
        let run = trial(&[WIRE, &shop, &bound("orders", "10us")]).run(0);
        assert_eq!(run.judgement.word, Word::Missed);
    }
}

/// Computes an invoice's timestamp from the order's timestamp and the time of `send`.
type Stamp = fn(i64, i64) -> i64;

async fn billing(env: Env, stamp: Stamp) {
    let producer = env.producer(ProducerConfig::default());
    let mut consumer = env.consumer(ConsumerConfig {
        group_id: Some("billing".to_owned()),
        auto_offset_reset: AutoOffsetReset::Earliest,
        ..ConsumerConfig::default()
    });
    consumer.subscribe(&["orders"]);
    loop {
        for order in consumer.poll(Duration::from_secs(1)).await.unwrap() {
            let timestamp = Timestamp(stamp(order.timestamp().0, env.timestamp().0));
            producer
                .send(ProducerRecord::to("invoices").timestamp(timestamp))
                .await
                .unwrap();
        }
    }
}

#[test]
fn only_the_topic_with_other_timestamps_is_timed_from_its_requests() {
    let run = |stamp: Stamp| {
        let trial = trial(&[WIRE, SHOP, &bound("invoices", "1s")]);
        trial.program("billing", move |env| billing(env, stamp)).run(0)
    };
    assert_eq!(run(|_, now| now).measures[0].is_met, Some(true));
    for (run, reason) in [
        (run(|order, _| order), "of billing are those of its inputs"),
        (run(|_, now| now - 2_000), "of billing are not the times"),
        (run(|_, now| now + 2_000), "of billing are not the times"),
        (run(|_, _| 0), "of billing are not the times"),
    ] {
        assert_eq!(run.measures[0].is_met, None);
        assert!(run.story().contains(reason), "{}", run.story());
        assert_eq!(
            Vec::from_iter(run.latencies.keys()),
            [&Span::Publish, &Span::EndToEnd, &Span::RequestToAck]
        );
    }
}

#[test]
fn a_bound_on_dead_letters_is_not_met_from_the_wire() {
    let workers = "workers = [{ name = 'billing', topics = ['orders'] }]";
    let bound = "measures = [{ that = 'dead_lettered(billing)', below = 1 }]";
    assert_eq!(trial(&[SHOP, workers, bound]).run(0).judgement.word, Word::Pass);
    assert_eq!(
        trial(&[SHOP, workers, bound, WIRE]).run(0).judgement.word,
        Word::Inconclusive
    );
}
