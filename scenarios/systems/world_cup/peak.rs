//! The last round of a group stage, in which all matches are played at once: three brokers are too few.

use std::time::Duration;

use reports::latency::Span;
use reports::plot::Unit;
use sim::program::{ConsumerConfig, Env, ProducerConfig, ProducerRecord};
use sim::trial::{Run, Trial};

use super::{IN_ORDER, ONCE, board, in_order, once};
use crate::{SECOND, draw, keep, member_of};

/// Four broadcasters read every event, and so does the board. Rates, network cards and fetches are scaled down.
const CLUSTER: &str = r#"
duration = "70s"
topics = [{ name = "football", partitions = 18, replication_factor = 2 }]
consumers = [
  { name = "tv", topic = "football", config = { "fetch.max.bytes" = 200000 } },
  { name = "radio", topic = "football", config = { "fetch.max.bytes" = 200000 } },
  { name = "press", topic = "football", config = { "fetch.max.bytes" = 200000 } },
  { name = "betting", topic = "football", config = { "fetch.max.bytes" = 200000 } },
]

[cluster]
brokers = 3
spare_brokers = 3
hardware = { nic = "500kB/s", shared_nic = true }
config = { "num.replica.fetchers" = 7, "offsets.topic.num.partitions" = 1 }
"#;

/// Partitions are reassigned early in the peak: the later the move, the more data must be copied through busy network
/// cards.
const SCALE_OUT: &str = r#"
[[faults]]
at = "17s"
add_brokers = 3

[[faults]]
at = "20s"
reassign = { topic = "football" }
"#;

const PEAK: Duration = Duration::from_secs(10);
const MATCHES_PER_REGION: u32 = 100;

/// The stadiums of a region send events of 5 kB: five a second at first, and nineteen during the peak.
async fn stadiums(env: Env, region: u32) {
    let producer = env.producer(ProducerConfig {
        linger_ms: 500,
        batch_size: 200_000,
        ..ProducerConfig::default()
    });
    let mut elapsed = Duration::ZERO;
    for event in (0..).take_while(|_| !env.is_stopping()) {
        let game = region * MATCHES_PER_REGION + event % MATCHES_PER_REGION;
        let payload = format!("{:5000}", format!("{game} {}", event / MATCHES_PER_REGION));
        drop(
            producer.send(
                ProducerRecord::to("football")
                    .key(format!("match {game}"))
                    .payload(payload),
            ),
        );
        let pause = SECOND / if elapsed < PEAK { 5 } else { 19 };
        env.clock.sleep(pause).await;
        elapsed += pause;
    }
    producer.flush().await;
}

fn last_round(operations: &str) -> Run {
    let config = ConsumerConfig {
        fetch_max_bytes: 200_000,
        ..member_of("boards")
    };
    Trial::from_toml(&format!("{CLUSTER}{operations}"))
        .keep(keep())
        .program("north", |env| stadiums(env, 0))
        .program("centre", |env| stadiums(env, 1))
        .program("south", |env| stadiums(env, 2))
        .program("board", move |env| board(env, config.clone(), "football"))
        .drains("boards", &["football"])
        .check(IN_ORDER, in_order)
        .check(ONCE, once)
        .run(0)
}

#[test]
#[ignore = "long"]
fn three_more_brokers_carry_the_peak_and_each_match_stays_in_order() {
    let until_shown = |operations| {
        let run = last_round(operations);
        let shown = &run.assert_pass().latencies[&Span::Processed];
        vec![shown.quantile(0.5), shown.quantile(0.95)]
    };
    let (three, six) = (until_shown(""), until_shown(SCALE_OUT));
    assert!(
        three[0] > 4_000.0 && six[0] < 2_000.0,
        "{three:?} ms with three brokers, {six:?} ms with six"
    );

    draw(
        "world_cup/peak",
        "Until an event is shown in the last round",
        "Three brokers cannot send the peak to five applications. Three more join, and the partitions move.",
        &[("median", Unit::Time), ("95th percentile", Unit::Time)],
        vec![("3 brokers".to_owned(), three), ("3 brokers, then 6".to_owned(), six)],
    );
}
