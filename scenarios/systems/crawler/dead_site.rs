//! One site never responds. Its pages go to retry topics with growing delays, and to a dead-letter topic after the
//! fifth failure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use sim::program::{
    ConsumerConfig, ConsumerRecord, Env, GroupProtocol, Instances, ProducerConfig, ProducerRecord, ServiceClient,
    ServiceError,
};
use sim::trial::{Happened, History, Trial};

use super::links;
use crate::{SECOND, keep, member_of, seeds};

pub(super) const STAGE: &str = r#"
duration = "5m"
cluster = { brokers = 3, config = { "offsets.topic.num.partitions" = 4 } }
topics = [
  { name = "addresses", partitions = 8, replication_factor = 3 },
  { name = "retry-5s", partitions = 2, replication_factor = 3 },
  { name = "retry-30s", partitions = 2, replication_factor = 3 },
  { name = "dead-letters", replication_factor = 3 },
]
services = [{ name = "web", latency = "80ms" }, { name = "dead site", latency = "200ms", failure = 1.0 }]
"#;

/// An additional fault that kills one crawler.
pub(super) const CRASH: &str = r#"faults = [{ at = "25s", for = "1s", kill = "client crawler/1" }]"#;

pub(super) const ATTEMPTS: u32 = 5;

/// The URL prefix of the dead site.
const DEAD: &[u8] = b"https://site-7.";

/// Service clients for the working sites and for the dead one.
pub(super) struct Web {
    living: ServiceClient,
    dead: ServiceClient,
}

impl Web {
    pub(super) fn of(env: &Env) -> Web {
        Web {
            living: env.service("web"),
            dead: env.service("dead site"),
        }
    }

    pub(super) async fn fetch(&mut self, address: &ConsumerRecord) -> Result<(), ServiceError> {
        match address.payload().starts_with(DEAD) {
            true => self.dead.call(address).await,
            false => self.living.call(address).await,
        }
    }
}

/// Fetches pages. A page that fails is forwarded to a retry or dead-letter topic before its offset is committed.
async fn crawler(env: Env, protocol: GroupProtocol) {
    let mut web = Web::of(&env);
    let producer = env.producer(ProducerConfig::default());
    let mut consumer = env.consumer(ConsumerConfig {
        group_protocol: protocol,
        ..member_of("crawlers")
    });
    consumer.subscribe(&["addresses"]);
    while !env.is_stopping() {
        for address in consumer.poll(SECOND).await.expect("a place in the group") {
            let work = env.process(&address);
            if web.fetch(&address).await.is_err() {
                let failed = address.header("failed").map_or(1, |failed| u32::from(failed[0]) + 1);
                let waits_in = match failed {
                    1 | 2 => "retry-5s",
                    3 | 4 => "retry-30s",
                    _ => "dead-letters",
                };
                let copy = ProducerRecord::to(waits_in)
                    .payload(address.payload())
                    .header("failed", [failed as u8]);
                producer.send(copy).await.expect("a cluster that takes it in time");
            }
            work.done();
        }
        let _ = consumer.commit().await;
    }
    consumer.close().await;
}

/// Moves each record from a retry topic back to `addresses` once it has waited for `wait`. All records in a topic have
/// the same delay, so waiting for one never holds up a later record that is already due.
async fn waiting_room(env: Env, topic: &'static str, wait: Duration) {
    let producer = env.producer(ProducerConfig::default());
    let mut consumer = env.consumer(member_of(topic));
    consumer.subscribe(&[topic]);
    while !env.is_stopping() {
        for address in consumer.poll(SECOND).await.expect("a place in the group") {
            let waited = env.timestamp().0 - address.timestamp().0;
            env.clock
                .sleep(wait.saturating_sub(Duration::from_millis(waited.max(0) as u64)))
                .await;
            let failed = address.header("failed").expect("it has failed");
            let again = ProducerRecord::to("addresses")
                .payload(address.payload())
                .header("failed", failed);
            producer.send(again).await.expect("a cluster that takes it in time");
        }
        let _ = consumer.commit().await;
    }
    consumer.close().await;
}

pub(super) fn with_retry_topics(protocol: GroupProtocol, faults: &str) -> Trial {
    Trial::from_toml(&format!("{STAGE}{faults}"))
        .keep(keep())
        .program("links", links)
        .programs("crawler", Instances::of(4), move |env| crawler(env, protocol))
        .drains("crawlers", &["addresses"])
        .program("soon", |env| waiting_room(env, "retry-5s", Duration::from_secs(5)))
        .program("later", |env| waiting_room(env, "retry-30s", Duration::from_secs(30)))
        .check("every living page is fetched", all_fetched)
        .check(
            "the dead letters are those of the dead site",
            only_dead_letters_of_the_dead_site,
        )
}

/// The times of the attempts to fetch each page, in seconds, keyed by URL.
pub(super) fn attempts(history: &History) -> BTreeMap<&[u8], Vec<f64>> {
    let mut attempts: BTreeMap<&[u8], Vec<f64>> = BTreeMap::new();
    for event in history.events() {
        if let Happened::Called { uid: Some(uid), .. } = &event.what
            && let Some(sent) = history.record(*uid)
        {
            attempts.entry(&sent.payload).or_default().push(event.at.time.seconds());
        }
    }
    attempts
}

/// The times at which the first page of the dead site was tried.
pub(super) fn of_first_dead_page(history: &History) -> Vec<f64> {
    let attempts = attempts(history);
    attempts
        .get(&b"https://site-7.example/7"[..])
        .cloned()
        .unwrap_or_default()
}

/// Checks the delays between attempts. The bounds allow for clock skew between the crawler and the retry consumer.
fn waits_longer_each_time(history: &History) -> Result<(), String> {
    let times = of_first_dead_page(history);
    let pauses: Vec<f64> = times.windows(2).map(|pair| pair[1] - pair[0]).collect();
    match pauses[..] {
        [a, b, c, d] if a > 4.5 && b > 4.5 && c > 29.5 && d > 29.5 => Ok(()),
        _ => Err(format!("tried at {times:?}")),
    }
}

/// The addresses that were sent to this topic.
fn pages<'a>(history: &'a History, topic: &str) -> BTreeSet<&'a [u8]> {
    let sent = history.acked().filter(|sent| &*sent.topic == topic);
    sent.map(|sent| &*sent.payload).collect()
}

pub(super) fn all_fetched(history: &History) -> Result<(), String> {
    let attempts = attempts(history);
    let mut pages = pages(history, "addresses").into_iter();
    match pages.find(|page| !attempts.contains_key(page)) {
        Some(page) => Err(format!("{} was never fetched", String::from_utf8_lossy(page))),
        None => Ok(()),
    }
}

pub(super) fn only_dead_letters_of_the_dead_site(history: &History) -> Result<(), String> {
    let (dead, all) = (pages(history, "dead-letters"), pages(history, "addresses"));
    match dead.iter().eq(all.iter().filter(|page| page.starts_with(DEAD))) {
        true => Ok(()),
        false => Err(format!("{} dead letters", dead.len())),
    }
}

/// The cost of the dead site and the crawler crash: the time from the first to the last attempt at a dead page (ms),
/// the longest wait of a working page (ms), the number of working pages that waited over ten seconds, and the records
/// written per dead page.
pub(super) fn figures(history: &History) -> Vec<f64> {
    let times = of_first_dead_page(history);
    let attempts = attempts(history);
    let living = history
        .sent()
        .filter(|sent| &*sent.by == "links/1" && !sent.payload.starts_with(DEAD));
    let (mut slowest, mut late) = (0.0_f64, 0);
    for page in living {
        let waited = attempts[&*page.payload][0] - page.at.time.seconds();
        slowest = slowest.max(waited);
        late += u32::from(waited > 10.0);
    }
    let dead = history.acked().filter(|sent| sent.payload.starts_with(DEAD)).count();
    let dead_pages = pages(history, "dead-letters").len();
    vec![
        (times[times.len() - 1] - times[0]) * 1_000.0,
        slowest * 1_000.0,
        f64::from(late),
        dead as f64 / dead_pages as f64,
    ]
}

#[test]
#[ignore = "long"]
fn pages_of_a_dead_site_are_tried_five_times_and_delay_no_others() {
    with_retry_topics(GroupProtocol::Classic, "")
        .check("a page is tried again later each time", waits_longer_each_time)
        .sweep(seeds())
        .assert_pass();
}

/// A crawler that dies between forwarding a page and committing forwards it twice, which only causes extra attempts.
#[test]
#[ignore = "long"]
fn a_crawler_that_dies_loses_no_page() {
    with_retry_topics(GroupProtocol::Classic, CRASH)
        .sweep(seeds())
        .assert_pass();
}
