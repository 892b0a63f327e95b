//! Videos are uploaded to an object store, and transcoders make four renditions of each, which takes minutes.

mod in_records;

use std::collections::{BTreeSet, VecDeque};
use std::pin::pin;
use std::time::Duration;

use sim::program::{
    Clock, ConsumerConfig, ConsumerRecord, Env, Instances, Offset, ProducerClient, ProducerConfig, ProducerRecord,
    ServiceClient,
};
use sim::trial::{History, Trial};
use sim::verdict::Check;

use crate::{SECOND, first_that_breaks, keep, member_of, seeds};

/// A transcoder crashes in the middle of a job, and calls to the store sometimes fail.
const STAGE: &str = r#"
duration = "20m"
settle = "60m"
cluster = { brokers = 3, config = { "offsets.topic.num.partitions" = 4 } }
topics = [
  { name = "uploads", partitions = 6, replication_factor = 3, config = { "min.insync.replicas" = 2 } },
  { name = "renditions", partitions = 6, replication_factor = 3, config = { "min.insync.replicas" = 2 } },
]
services = [{ name = "object store", latency = "2s", failure = 0.05 }]
faults = [{ at = "10m", for = "1m", kill = "client transcoder/1" }]
"#;

const RESOLUTIONS: [&str; 4] = ["360p", "720p", "1080p", "2160p"];

/// Announces uploads. The video itself is in the object store, and the record holds only its number and a link.
async fn uploads(env: Env) {
    let producer = env.producer(ProducerConfig::default());
    for video in 0..10 {
        env.clock.sleep(Duration::from_secs(60)).await;
        let record = ProducerRecord::to("uploads").key(format!("{video}"));
        let sent = producer.send(record.payload(format!("{video} store/videos/{video}.mp4")));
        sent.await.expect("a cluster that takes it in time");
    }
}

/// Fetches a video and makes its renditions, which take 100 s each. Each rendition is stored and then announced on a
/// topic.
async fn transcode(clock: Clock, mut store: ServiceClient, producer: ProducerClient, upload: ConsumerRecord) {
    let text = String::from_utf8_lossy(upload.payload()).into_owned();
    let (video, _link) = text.split_once(' ').expect("a number and a link");
    while store.call(&upload).await.is_err() {}
    for resolution in RESOLUTIONS {
        clock.sleep(Duration::from_secs(100)).await;
        while store.call(&upload).await.is_err() {}
        let rendition = ProducerRecord::to("renditions").payload(format!("{video} {resolution}"));
        producer.send(rendition).await.expect("a cluster that takes it in time");
    }
}

/// Transcodes one video at a time. With `polls`, the consumer keeps polling during a job, with its partitions paused.
/// Otherwise it exceeds `max.poll.interval.ms` (five minutes) and is removed from the group.
async fn transcoder(env: Env, polls: bool) {
    let producer = env.producer(ProducerConfig::default());
    let mut consumer = env.consumer(ConsumerConfig {
        max_poll_records: 1,
        ..member_of("transcoders")
    });
    consumer.subscribe(&["uploads"]);
    let mut waiting: VecDeque<ConsumerRecord> = VecDeque::new();
    while !env.is_stopping() {
        waiting.extend(consumer.poll(SECOND).await.expect("a place in the group"));
        while let Some(upload) = waiting.pop_front() {
            let work = env.process(&upload);
            let job = transcode(
                env.clock.clone(),
                env.service("object store"),
                producer.clone(),
                upload.clone(),
            );
            let mut job = pin!(env.spawn(job));
            while polls && futures::poll!(&mut job).is_pending() {
                let assigned = consumer.assignment();
                consumer.pause(&assigned);
                // A newly assigned partition is not paused yet, so it can return records. A partition that is assigned
                // again redelivers its record, so drop any copy that is already waiting.
                for upload in consumer.poll(SECOND).await.expect("a place in the group") {
                    waiting.retain(|other| other.partition != upload.partition);
                    waiting.push_back(upload);
                }
            }
            if !polls {
                job.await;
            }
            work.done();
            let next = Offset(upload.offset().0 + 1);
            // Commit only if this member still owns the partition, because the coordinator does not check that.
            if consumer.assignment().contains(&upload.partition) {
                let _ = consumer.commit_offsets(&[(upload.partition.clone(), next)]).await;
            }
        }
        let assigned = consumer.assignment();
        consumer.resume(&assigned);
    }
    consumer.close().await;
}

/// The announced renditions in order, such as `3 720p`.
fn renditions(history: &History) -> Vec<String> {
    let announced = history.acked().filter(|sent| &*sent.topic == "renditions");
    announced
        .map(|sent| String::from_utf8_lossy(&sent.payload).into_owned())
        .collect()
}

fn all_renditions(history: &History) -> Result<(), String> {
    let made: BTreeSet<String> = renditions(history).into_iter().collect();
    for upload in history.acked().filter(|sent| &*sent.topic == "uploads") {
        let upload = String::from_utf8_lossy(&upload.payload);
        let video = upload.split(' ').next().unwrap_or_default();
        let missing = RESOLUTIONS
            .iter()
            .find(|resolution| !made.contains(&format!("{video} {resolution}")));
        if let Some(resolution) = missing {
            return Err(format!("video {video} has no rendition in {resolution}"));
        }
    }
    Ok(())
}

const ONCE: &str = "no rendition is made twice";

fn once(history: &History) -> Result<(), String> {
    let mut made = BTreeSet::new();
    match renditions(history)
        .into_iter()
        .find(|rendition| !made.insert(rendition.clone()))
    {
        Some(twice) => Err(format!("rendition {twice} was made twice")),
        None => Ok(()),
    }
}

fn studio(polls: bool) -> Trial {
    Trial::from_toml(STAGE)
        .keep(keep())
        .program("uploads", uploads)
        .programs("transcoder", Instances::of(4), move |env| transcoder(env, polls))
        .drains("transcoders", &["uploads"])
        .check("every video has four renditions", all_renditions)
}

#[test]
#[ignore = "long"]
fn a_crash_loses_no_resolution() {
    studio(true).sweep(seeds()).assert_pass();
}

#[test]
#[ignore = "long"]
fn a_crash_repeats_work() {
    first_that_breaks(&studio(true).check(ONCE, once), ONCE);
}

#[test]
#[ignore = "long"]
fn who_does_not_poll_while_it_works_loses_its_place() {
    let run = studio(false).run(0);
    assert!(run.findings.violations(Check::SlowPoll) > 0, "{}", run.story());
}
