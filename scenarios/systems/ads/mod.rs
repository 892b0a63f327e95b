//! Ad clicks are counted for billing in ten-second windows, while the counting consumers crash.

mod exactly_once;
mod hot_ad;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use sim::program::{
    ConsumerConfig, Env, Instances, IsolationLevel, Offset, ProducerConfig, ProducerRecord, TopicPartition,
};
use sim::trial::{History, Trial};

use crate::{SECOND, first_that_breaks, keep, member_of, seeds};
use hot_ad::Spread;

const STAGE: &str = r#"
duration = "60s"
cluster = { brokers = 3, config = { "offsets.topic.num.partitions" = 4, "transaction.state.log.num.partitions" = 4 } }
topics = [
  { name = "clicks", partitions = 6, replication_factor = 3, config = { "min.insync.replicas" = 2 } },
  { name = "counts", partitions = 1, replication_factor = 3, config = { "min.insync.replicas" = 2 } },
]
faults = [
  { at = "10s", every = "13s", times = 3, for = "1s", kill = "client counter/1 and client counter/2 and client counter/3" },
]
"#;

/// Offsets per block. A block is a range of a partition that is counted as one unit.
const BLOCK: i64 = 100;

const CLICKS_A_SECOND: u32 = 200;
/// The ad that receives half of all clicks.
const HOT: u32 = 0;

/// Produces the clicks. A payload is `window/ad`, such as `3/17`.
async fn readers(env: Env, seconds: u32, spread: Spread) {
    let producer = env.producer(spread.producer());
    let mut pressure = spread.pressure(&env);
    let mut random = env.random;
    let start = env.clock.now();
    for click in 0..seconds * CLICKS_A_SECOND {
        let time = SECOND * click / CLICKS_A_SECOND;
        if click % 10 == 0 {
            env.clock.sleep_until(start + time).await;
        }
        if let Some(pressure) = &mut pressure {
            pressure.relieved(click).await;
        }
        let ad = if click % 2 == 0 { HOT } else { click % 50 };
        let record = ProducerRecord::to("clicks").payload(format!("{}/{ad}", time.as_secs() / 10));
        drop(producer.send(match spread.key(ad, &mut random) {
            Some(key) => record.key(key),
            None => record,
        }));
    }
    producer.flush().await;
}

/// Consumes clicks and produces counts. With `in_blocks`, each count covers a fixed block of offsets, so recounting is
/// idempotent, and offsets are committed at block boundaries. Otherwise each count covers one poll, and the consumer
/// auto-commits.
async fn counter(env: Env, in_blocks: bool, effort: Duration) {
    let producer = env.producer(ProducerConfig::default());
    let mut consumer = env.consumer(ConsumerConfig {
        session_timeout_ms: 10_000,
        enable_auto_commit: !in_blocks,
        max_poll_records: 50,
        ..member_of("counters")
    });
    consumer.subscribe(&["clicks"]);
    let mut blocks: BTreeMap<(TopicPartition, String), BTreeMap<Offset, String>> = BTreeMap::new();
    for poll in 0.. {
        if env.is_stopping() {
            break;
        }
        let clicks = consumer.poll(SECOND).await.expect("a place in the group");
        let mut changed = BTreeSet::new();
        let mut positions = BTreeMap::new();
        for click in clicks {
            env.work(effort).await;
            let offset = click.offset();
            let (block, position) = match in_blocks {
                true => (format!("{}", offset.0 / BLOCK), Offset((offset.0 + 1) / BLOCK * BLOCK)),
                false => (format!("{} {poll} {}", env.name, env.clock.now()), Offset(offset.0 + 1)),
            };
            let ad = String::from_utf8_lossy(click.payload()).into_owned();
            let name = (click.partition.clone(), block);
            blocks.entry(name.clone()).or_default().insert(offset, ad);
            changed.insert(name);
            positions.insert(click.partition, position);
        }
        for name in changed {
            let counts = counts(blocks[&name].values().cloned());
            let (partition, block) = &name;
            let count = ProducerRecord::to("counts").key(format!("{partition} {block}"));
            producer
                .send(count.payload(counts))
                .await
                .expect("a cluster that takes it in time");
        }
        if in_blocks {
            let positions: Vec<_> = positions.into_iter().collect();
            let _ = consumer.commit_offsets(&positions).await;
        }
        // Forget full blocks, whose counts are final.
        blocks.retain(|_, clicks| in_blocks && clicks.len() < BLOCK as usize);
    }
    consumer.close().await;
}

/// Formats the number of clicks per window and ad: `3/0=12 3/17=1`.
fn counts(ads: impl Iterator<Item = String>) -> String {
    let mut counts: BTreeMap<String, u32> = BTreeMap::new();
    ads.for_each(|ad| *counts.entry(ad).or_default() += 1);
    let counts: Vec<String> = counts.iter().map(|(ad, count)| format!("{ad}={count}")).collect();
    counts.join(" ")
}

/// The click counts, keyed by block. A newer count for a block replaces the older one.
#[derive(Default)]
struct Bill(BTreeMap<Vec<u8>, Vec<(String, u32)>>);

impl Bill {
    fn add(&mut self, block: Option<&[u8]>, counts: &[u8]) {
        let counts = std::str::from_utf8(counts).expect("text").split(' ');
        let counts = counts.map(|count| {
            let (ad, count) = count.split_once('=').expect("an ad and its count");
            (ad.to_owned(), count.parse().expect("a count"))
        });
        self.0
            .insert(block.expect("counts have one").to_vec(), counts.collect());
    }

    /// The total clicks, keyed by `window/ad`.
    fn clicks(&self) -> BTreeMap<&str, u32> {
        let mut clicks = BTreeMap::new();
        for (ad, count) in self.0.values().flatten() {
            *clicks.entry(&**ad).or_default() += count;
        }
        clicks
    }
}

/// Consumes the counts and adds them to the bill.
async fn billing(env: Env) {
    let mut consumer = env.consumer(ConsumerConfig {
        group_id: None,
        isolation_level: IsolationLevel::ReadCommitted,
        ..member_of("")
    });
    consumer.assign([("counts", 0)]);
    let mut bill = Bill::default();
    while !env.is_stopping() {
        for count in consumer.poll(SECOND).await.expect("it begins at the first one") {
            bill.add(count.key(), count.payload());
        }
    }
}

/// The bill built from the counts that billing had polled by `until` (in seconds).
fn billed(history: &History, until: f64) -> Bill {
    let mut bill = Bill::default();
    for (event, sent) in history.polled() {
        if &*event.who == "billing/1" && event.at.time.seconds() <= until {
            bill.add(sent.key.as_deref(), &sent.payload);
        }
    }
    bill
}

const RIGHT: &str = "every click is billed once";

fn is_right(history: &History) -> Result<(), String> {
    let bill = billed(history, f64::INFINITY);
    let billed = bill.clicks();
    let mut clicked: BTreeMap<&str, u32> = BTreeMap::new();
    for click in history.acked().filter(|sent| &*sent.topic == "clicks") {
        let ad = std::str::from_utf8(&click.payload).expect("text");
        *clicked.entry(ad).or_default() += 1;
    }
    match clicked.iter().find(|(ad, clicks)| billed.get(*ad) != Some(clicks)) {
        Some((ad, clicks)) => {
            let billed = billed.get(ad).copied().unwrap_or_default();
            let (window, ad) = ad.split_once('/').expect("a window and an ad");
            Err(format!(
                "in window {window} ad {ad} was clicked {clicks} times, and billed {billed} times"
            ))
        }
        None => Ok(()),
    }
}

/// The trial without the counter programs.
fn without_counters() -> Trial {
    Trial::from_toml(STAGE)
        .keep(keep())
        .program("readers", |env| readers(env, 40, Spread::Keyless { batch: 500 }))
        .program("billing", billing)
        .check(RIGHT, is_right)
}

fn agency(in_blocks: bool) -> Trial {
    without_counters().programs("counter", Instances::of(3), move |env| {
        counter(env, in_blocks, Duration::ZERO)
    })
}

#[test]
#[ignore = "long"]
fn a_count_for_each_poll_bills_clicks_twice_after_a_crash() {
    first_that_breaks(&agency(false), RIGHT);
}

#[test]
#[ignore = "long"]
fn a_count_for_each_block_of_offsets_bills_them_once() {
    agency(true).sweep(seeds()).assert_pass();
}
