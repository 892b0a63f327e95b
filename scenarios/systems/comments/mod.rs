//! Comments on live videos are fanned out to every server, and each server shows them to its viewers.

use std::collections::BTreeMap;
use std::time::Duration;

use reports::latency::Span;
use reports::numbers::counted;
use reports::plot::Unit;
use sim::program::{ConsumerConfig, Env, Instances, ProducerConfig, ProducerRecord};
use sim::trial::{History, Keep, Trial};

use crate::{SECOND, cases, draw, first_that_breaks, keep, member_of, seeds};

const SERVERS: u32 = 12;
const VIDEOS: u32 = 7;
/// The server that is too slow to keep up with the comments.
const SLOW: &str = "server/1";

const STAGE: &str = r#"
duration = "30s"
cluster = { brokers = 3, config = { "offsets.topic.num.partitions" = 4 } }
topics = [{ name = "comments", partitions = 4, replication_factor = 3, config = { "min.insync.replicas" = 2 } }]
"#;

async fn viewers(env: Env, comments: u32, pause: Duration) {
    let producer = env.producer(ProducerConfig::default());
    for number in 0..comments {
        let comment = ProducerRecord::to("comments").key(format!("video {}", number % VIDEOS));
        drop(producer.send(comment.payload(format!("{number}"))));
        env.clock.sleep(pause).await;
    }
    producer.flush().await;
}

/// Each server uses its own consumer group, so that it receives all comments.
async fn server(env: Env, effort: Duration) {
    let group = env.name.clone();
    show_comments(env, &group, effort).await;
}

async fn show_comments(env: Env, group: &str, effort: Duration) {
    let mut consumer = env.consumer(ConsumerConfig {
        enable_auto_commit: true,
        ..member_of(group)
    });
    consumer.subscribe(&["comments"]);
    while !env.is_stopping() {
        for comment in consumer.poll(SECOND).await.expect("a place in the group") {
            let work = env.process(&comment);
            env.work(effort).await;
            work.done();
        }
    }
    consumer.close().await;
}

/// The numbers of the comments that were shown, keyed by server and video.
fn shown(history: &History) -> BTreeMap<(&str, &[u8]), Vec<u32>> {
    let mut shown: BTreeMap<_, Vec<u32>> = BTreeMap::new();
    for (event, sent) in history.processed() {
        let number = std::str::from_utf8(&sent.payload)
            .expect("text")
            .parse()
            .expect("a number");
        let video = sent.key.as_deref().unwrap_or_default();
        shown.entry((&*event.who, video)).or_default().push(number);
    }
    shown
}

fn everywhere_in_order(history: &History) -> Result<(), String> {
    let shown = shown(history);
    for ((server, video), numbers) in &shown {
        let video = String::from_utf8_lossy(video);
        if !numbers.is_sorted() {
            return Err(format!("{server} showed the comments on {video} in another order"));
        }
        // The slow server is still catching up when the others have finished.
        if *server != SLOW && !(285..=286).contains(&numbers.len()) {
            return Err(format!("{server} showed {} comments on {video}", numbers.len()));
        }
    }
    for server in (1..=SERVERS).map(|number| format!("server/{number}")) {
        let videos = shown.keys().filter(|(name, _)| *name == server).count();
        if videos < VIDEOS as usize {
            return Err(format!("{server} showed comments on {videos} of {VIDEOS} videos"));
        }
    }
    Ok(())
}

/// Checks that, once the groups have formed, every server but the slow one shows each comment within a second.
fn at_once(history: &History) -> Result<(), String> {
    let late = history.processed().filter(|(event, sent)| {
        let took = event.at.time.seconds() - sent.at.time.seconds();
        &*event.who != SLOW && sent.at.time.seconds() > 10.0 && took > 1.0
    });
    match late.count() {
        0 => Ok(()),
        late => Err(format!("{late} comments were late")),
    }
}

#[test]
#[ignore = "long"]
fn every_server_shows_all_comments_and_a_slow_one_delays_nobody() {
    Trial::from_toml(STAGE)
        .keep(keep())
        .program("viewers", |env| viewers(env, 2_000, Duration::from_millis(10)))
        .programs("server", Instances::of(SERVERS), |env| {
            let millis = if *env.name == *SLOW { 20 } else { 1 };
            server(env, Duration::from_millis(millis))
        })
        .check("every server shows all comments in order", everywhere_in_order)
        .check("comments are shown at once", at_once)
        .sweep(seeds())
        .assert_pass();
}

#[test]
#[ignore = "long"]
fn servers_that_share_a_group_miss_comments() {
    let trial = Trial::from_toml(STAGE)
        .keep(keep())
        .program("viewers", |env| viewers(env, 2_000, Duration::from_millis(10)))
        .programs("server", Instances::of(SERVERS), |env| {
            show_comments(env, "servers", Duration::from_millis(1))
        })
        .check("every server shows all comments in order", everywhere_in_order);
    first_that_breaks(&trial, "every server shows all comments in order");
}

/// Brokers with known costs, and twenty comments a second.
const MEASURED: &str = r#"
duration = "15s"
warm_up = "5s"
cluster = { brokers = 3, hardware = "m5.xlarge" }
topics = [{ name = "comments", partitions = 4, replication_factor = 3, config = { "min.insync.replicas" = 2 } }]
"#;

/// The cost of `servers` consumer groups: the busiest broker's CPU time and bytes sent per second, and the p99
/// end-to-end latency.
fn cost(servers: u32) -> Vec<f64> {
    let run = Trial::from_toml(MEASURED)
        .keep(Keep::Everything)
        .named(&format!("comments/{servers}-servers"))
        .program("viewers", |env| viewers(env, 280, Duration::from_millis(50)))
        .programs("server", Instances::of(servers), |env| {
            server(env, Duration::from_millis(1))
        })
        .run(0);
    let record = run.assert_pass().record.as_ref().expect("everything is kept");
    let brokers = record.usage.iter().filter(|usage| usage.node.starts_with("broker"));
    let (mut cpu, mut sent) = (0.0_f64, 0.0_f64);
    for broker in brokers {
        cpu = cpu.max(broker.cpu);
        sent = sent.max(broker.sent_bytes as f64 / 15.0);
    }
    vec![cpu, sent, run.latencies[&Span::EndToEnd].quantile(0.99)]
}

#[test]
#[ignore = "long"]
fn what_groups_cost_grows_with_their_number() {
    let groups = cases(&[2, 20][..], &[1, 10, 100, 1_000]);
    let costs: Vec<Vec<f64>> = groups.iter().map(|groups| cost(*groups)).collect();
    let (few, many) = (&costs[costs.len() - 2], &costs[costs.len() - 1]);
    assert!((3.0..12.0).contains(&(many[1] / few[1])), "{costs:?}");
    draw(
        "comments",
        "What groups cost the brokers",
        "Twenty comments a second go to every group. The brokers have 4 cores and 1.25 Gbit/s.",
        &[
            ("the busiest broker's CPU is busy", Unit::Share),
            ("it sends each second", Unit::Bytes),
            ("99 % of the comments arrive within", Unit::Time),
        ],
        groups
            .iter()
            .map(|groups| counted(u64::from(*groups), "group"))
            .zip(costs)
            .collect(),
    );
}
