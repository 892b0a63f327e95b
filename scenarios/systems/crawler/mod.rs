//! Crawlers consume URLs from a topic, fetch the pages and store them.

mod dead_site;
mod queue;

use std::collections::BTreeSet;
use std::time::Duration;

use sim::program::{ConsumerConfig, Env, Instances, ProducerConfig, ProducerRecord};
use sim::trial::{Happened, History, Trial};

use crate::{SECOND, first_that_breaks, keep, member_of, seeds};

/// The web is slow, the store sometimes fails, and crawlers die.
const STAGE: &str = r#"
duration = "60s"
cluster = { brokers = 3, config = { "offsets.topic.num.partitions" = 4 } }
topics = [{ name = "addresses", partitions = 8, replication_factor = 3, config = { "min.insync.replicas" = 2 } }]
services = [{ name = "web", latency = "40ms" }, { name = "store", latency = "5ms", failure = 0.05 }]
faults = [
  { at = "20s", for = "5s", kill = "client crawler/1" },
  { at = "30s", for = "5s", kill = "client crawler/2" },
  { at = "40s", for = "5s", kill = "client crawler/3" },
]
"#;

/// Produces the URLs of pages on forty sites.
async fn links(env: Env) {
    let producer = env.producer(ProducerConfig::default());
    for page in 0..1_500 {
        let address = format!("https://site-{}.example/{page}", page % 40);
        drop(
            producer.send(
                ProducerRecord::to("addresses")
                    .key(format!("site {}", page % 40))
                    .payload(address),
            ),
        );
        env.clock.sleep(Duration::from_millis(30)).await;
    }
    producer.flush().await;
}

async fn crawler(env: Env, commits_first: bool) {
    let (mut web, mut store) = (env.service("web"), env.service("store"));
    let mut consumer = env.consumer(ConsumerConfig {
        max_poll_records: 20,
        ..member_of("crawlers")
    });
    consumer.subscribe(&["addresses"]);
    while !env.is_stopping() {
        let addresses = consumer.poll(SECOND).await.expect("a place in the group");
        if commits_first {
            let _ = consumer.commit().await;
        }
        for address in &addresses {
            let work = env.process(address);
            // Retry until both the fetch and the store succeed.
            while web.call(address).await.is_err() || store.call(address).await.is_err() {}
            work.done();
        }
        if !commits_first {
            let _ = consumer.commit().await;
        }
    }
    consumer.close().await;
}

fn crawl(commits_first: bool) -> Trial {
    let trial = Trial::from_toml(STAGE).keep(keep()).program("links", links).programs(
        "crawler",
        Instances::of(4),
        move |env| crawler(env, commits_first),
    );
    trial.drains("crawlers", &["addresses"]).check(STORED, stored)
}

const STORED: &str = "every page is stored";

fn stored(history: &History) -> Result<(), String> {
    let calls = history.events().iter().filter_map(|event| match &event.what {
        Happened::Called {
            service,
            uid: Some(uid),
            effect: true,
            ..
        } if &**service == "store" => Some(*uid),
        _ => None,
    });
    let stored: BTreeSet<_> = calls.collect();
    let lost: Vec<_> = history.acked().filter(|sent| !stored.contains(&sent.uid)).collect();
    match lost.first() {
        Some(first) => {
            let address = String::from_utf8_lossy(&first.payload);
            Err(format!("{} pages are lost, {address} among them", lost.len()))
        }
        None => Ok(()),
    }
}

#[test]
#[ignore = "long"]
fn a_crawler_that_commits_before_it_stores_loses_pages() {
    first_that_breaks(&crawl(true), STORED);
}

#[test]
#[ignore = "long"]
fn a_crawler_that_stores_before_it_commits_loses_none() {
    crawl(false).sweep(seeds()).assert_pass();
}
