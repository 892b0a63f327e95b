//! An anti-pattern: sending the video itself as the record's value.

use std::time::Duration;

use reports::plot::Unit;
use sim::program::{Env, Instances, ProducerConfig, ProducerRecord, SendError};
use sim::trial::Trial;
use sim::verdict::Check;

use crate::{cases, draw, keep, measured};

const VIDEO: usize = 20 << 20;

#[test]
#[ignore = "long"]
fn a_video_does_not_fit_into_a_record() {
    let run = Trial::from_toml("duration = \"10s\"\ntopics = [{ name = \"uploads\" }]")
        .keep(keep())
        .program("uploads", |env| async move {
            let producer = env.producer(ProducerConfig::default());
            let video = ProducerRecord::to("uploads").payload(vec![0; VIDEO]);
            let refused = producer.send(video).await.expect_err("it has 20 MiB");
            assert!(matches!(refused, SendError::Refused(_)), "{refused}");
        })
        .run(0);
    assert!(run.findings.violations(Check::FailedSends) > 0, "{}", run.story());
}

/// The size limits are raised so that a video fits. Other applications share the brokers.
const ALLOWED: &str = r#"
duration = "12s"
cluster = { brokers = 3, hardware = "m5.xlarge" }
topics = [
  { name = "uploads", partitions = 6, replication_factor = 3, config = { "min.insync.replicas" = 2, "max.message.bytes" = 33_554_432 } },
  { name = "likes", partitions = 6, replication_factor = 3, config = { "min.insync.replicas" = 2 } },
  { name = "views", partitions = 6, replication_factor = 3, config = { "min.insync.replicas" = 2 } },
]
measures = [
  { that = "publish_latency(views).p50", below = "1h" },
  { that = "publish_latency(views).p99", below = "1h" },
]
"#;

/// The initial delay of the programs. Every send is slow until the followers of new partitions start fetching.
const START: Duration = Duration::from_secs(2);
/// How long videos are uploaded.
const TIME: Duration = Duration::from_secs(6);

/// Sends a record of `size` bytes after every `pause`: either a video or a link to one.
async fn uploads(env: Env, size: usize, pause: Duration) {
    let producer = env.producer(ProducerConfig {
        max_request_size: 32 << 20,
        buffer_memory: 256 << 20,
        ..ProducerConfig::default()
    });
    env.clock.sleep(START).await;
    for video in 0..TIME.as_millis() / pause.as_millis() {
        let record = ProducerRecord::to("uploads").key(format!("{video}"));
        drop(producer.send(record.payload(vec![0; size])));
        env.clock.sleep(pause).await;
    }
    producer.flush().await;
}

/// Sends a view event every 5 ms, without waiting for acknowledgements.
async fn player(env: Env) {
    let producer = env.producer(ProducerConfig {
        linger_ms: 0,
        ..ProducerConfig::default()
    });
    env.clock.sleep(START).await;
    for _ in 0..TIME.as_millis() / 5 {
        drop(producer.send(ProducerRecord::to("views").payload("a view")));
        env.clock.sleep(Duration::from_millis(5)).await;
    }
    producer.flush().await;
}

/// Sends likes one at a time, waiting for each acknowledgement.
async fn viewer(env: Env) {
    let producer = env.producer(ProducerConfig {
        linger_ms: 0,
        ..ProducerConfig::default()
    });
    env.clock.sleep(START).await;
    let end = env.clock.now() + TIME;
    while env.clock.now() < end {
        let like = ProducerRecord::to("likes").payload("a like");
        producer.send(like).await.expect("a cluster that takes it in time");
    }
}

/// Returns the likes acknowledged per second, and the p50 and p99 publish latency of views in milliseconds.
fn likes(size: usize, pause: Duration) -> Vec<f64> {
    let trial = Trial::from_toml(ALLOWED)
        .keep(keep())
        .program("uploads", move |env| uploads(env, size, pause))
        .programs("player", Instances::of(2), player)
        .programs("viewer", Instances::of(2), viewer);
    let (run, likes) = measured(trial, |history| {
        history.acked().filter(|sent| &*sent.topic == "likes").count()
    });
    let latencies = run.assert_pass().measures.iter();
    let latencies = latencies.map(|measured| measured.value.expect("there were views"));
    [likes as f64 / TIME.as_secs_f64()]
        .into_iter()
        .chain(latencies)
        .collect()
}

#[test]
#[ignore = "long"]
fn videos_in_records_delay_everybody() {
    let link = ("links to the videos", 100, Duration::from_secs(1));
    let videos = |name, millis| (name, VIDEO, Duration::from_millis(millis));
    let rare = videos("a video every 2 seconds", 2_000);
    let often = videos("two videos a second", 500);
    let rows = cases(
        vec![link, often],
        vec![link, rare, videos("a video every second", 1_000), often],
    );
    let rows = rows
        .into_iter()
        .map(|(name, size, pause)| (name.to_owned(), likes(size, pause)));
    let rows: Vec<(String, Vec<f64>)> = rows.collect();
    let (with_links, with_videos) = (&rows[0].1, &rows[rows.len() - 1].1);
    assert!(
        with_videos[0] < 0.8 * with_links[0] && with_videos[2] > 10.0 * with_links[2],
        "{rows:?}"
    );
    draw(
        "transcoding",
        "What videos in records do to others",
        "Others use the same brokers: viewers send one like after the other, and players report views. A video has 20 MiB.",
        &[
            ("likes that get through in a second", Unit::Count("likes")),
            ("half of the views take at most", Unit::Time),
            ("99 % of the views take at most", Unit::Time),
        ],
        rows,
    );
}
