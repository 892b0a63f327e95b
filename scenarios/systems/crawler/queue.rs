//! The dead-site example with a queue instead of retry topics. The queue redelivers a page unless the crawler deletes
//! it in time.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use reports::plot::Unit;
use sim::history::SimTime;
use sim::program::{ConsumerRecord, Env, GroupProtocol, Instances, ProducerConfig, ProducerRecord};
use sim::trial::{History, Trial};

use super::dead_site::{
    ATTEMPTS, CRASH, STAGE, Web, all_fetched, figures, of_first_dead_page, only_dead_letters_of_the_dead_site,
    with_retry_topics,
};
use super::links;
use crate::{SECOND, draw, keep, measured, member_of, seeds};

/// How long a delivered message stays hidden from other consumers.
const VISIBILITY_TIMEOUT: Duration = Duration::from_secs(30);

/// A queue like Amazon SQS. Messages are ordered by the time at which they become visible, and a message's key is the
/// receipt for its latest delivery.
#[derive(Default)]
struct Queue {
    messages: BTreeMap<Receipt, Message>,
    /// Messages that were delivered five times and never deleted.
    dead: Vec<ConsumerRecord>,
    sent: u64,
}

/// The time at which the message becomes visible, and its sequence number.
type Receipt = (SimTime, u64);

struct Message {
    address: ConsumerRecord,
    deliveries: u32,
}

thread_local! {
    /// The queue is a service outside the cluster, so it outlives the crawlers. Each trial runs on its own thread, and
    /// so has its own queue.
    static QUEUE: RefCell<Queue> = RefCell::default();
}

impl Queue {
    fn send(&mut self, address: ConsumerRecord, now: SimTime) {
        self.sent += 1;
        let message = Message { address, deliveries: 0 };
        self.messages.insert((now, self.sent), message);
    }

    fn receive(&mut self, now: SimTime) -> Option<(Receipt, ConsumerRecord)> {
        while let Some(first) = self.messages.first_entry()
            && first.key().0 <= now
        {
            let ((_, number), mut message) = first.remove_entry();
            if message.deliveries == ATTEMPTS {
                self.dead.push(message.address);
                continue;
            }
            message.deliveries += 1;
            let (receipt, address) = ((now + VISIBILITY_TIMEOUT, number), message.address.clone());
            self.messages.insert(receipt, message);
            return Some((receipt, address));
        }
        None
    }

    /// Does nothing if the message has been redelivered since `receipt` was issued.
    fn delete(&mut self, receipt: Receipt) {
        self.messages.remove(&receipt);
    }
}

/// Copies URLs from Kafka into the queue, and the queue's dead letters back to Kafka.
async fn bridge(env: Env) {
    let producer = env.producer(ProducerConfig::default());
    let mut consumer = env.consumer(member_of("bridge"));
    consumer.subscribe(&["addresses"]);
    while !env.is_stopping() {
        let addresses = consumer.poll(SECOND).await.expect("a place in the group");
        let now = env.clock.now();
        let dead = QUEUE.with_borrow_mut(|queue| {
            addresses.into_iter().for_each(|address| queue.send(address, now));
            std::mem::take(&mut queue.dead)
        });
        for address in dead {
            let letter = ProducerRecord::to("dead-letters").payload(address.payload());
            producer.send(letter).await.expect("a cluster that takes it in time");
        }
        let _ = consumer.commit().await;
    }
    consumer.close().await;
}

/// Fetches one page at a time. If the fetch fails or the crawler dies, the queue redelivers the page.
async fn crawler(env: Env) {
    let mut web = Web::of(&env);
    while !env.is_stopping() {
        // The latency of a call to the queue.
        env.clock.sleep(Duration::from_millis(5)).await;
        let received = QUEUE.with_borrow_mut(|queue| queue.receive(env.clock.now()));
        let Some((receipt, address)) = received else {
            env.clock.sleep(Duration::from_millis(500)).await;
            continue;
        };
        if web.fetch(&address).await.is_ok() {
            QUEUE.with_borrow_mut(|queue| queue.delete(receipt));
        }
    }
}

fn with_queue() -> Trial {
    Trial::from_toml(&format!("{STAGE}{CRASH}"))
        .keep(keep())
        .program("links", links)
        .program("bridge", bridge)
        .programs("crawler", Instances::of(4), crawler)
        .check("every living page is fetched", all_fetched)
        .check(
            "the dead letters are those of the dead site",
            only_dead_letters_of_the_dead_site,
        )
}

/// Checks that attempts are one visibility timeout apart. The bounds are loose because the timeout starts at delivery,
/// while an attempt is recorded only when it fails.
fn waits_equally_long(history: &History) -> Result<(), String> {
    let times = of_first_dead_page(history);
    let timeout = VISIBILITY_TIMEOUT.as_secs_f64();
    let mut pauses = times.windows(2).map(|pair| pair[1] - pair[0]);
    match times.len() == ATTEMPTS as usize && pauses.all(|pause| (timeout - 3.0..timeout + 5.0).contains(&pause)) {
        true => Ok(()),
        false => Err(format!("tried at {times:?}")),
    }
}

#[test]
#[ignore = "long"]
fn a_queue_tries_pages_of_a_dead_site_again_by_itself() {
    with_queue()
        .check("a page is tried again after the same time", waits_equally_long)
        .sweep(seeds())
        .assert_pass();
}

#[test]
#[ignore = "long"]
fn a_dead_crawler_delays_its_own_page_in_a_queue_and_all_pages_in_a_group() {
    let of = |trial| {
        let (run, figures) = measured(trial, figures);
        run.assert_pass();
        figures
    };
    let classic = of(with_retry_topics(GroupProtocol::Classic, CRASH));
    let newer = of(with_retry_topics(GroupProtocol::Consumer, CRASH));
    let queue = of(with_queue());
    assert!(
        classic[2] > 2.0 * newer[2] && newer[2] > 10.0 && queue[2] <= 1.0 && queue[3] < classic[3],
        "{classic:?} {newer:?} {queue:?}"
    );
    draw(
        "crawler",
        "A dead site and a dead crawler",
        "A site with 37 pages never answers, and one of four crawlers dies.",
        &[
            ("the five attempts at a dead page take", Unit::Time),
            ("the slowest living page waits for", Unit::Time),
            ("living pages that wait for over 10 s", Unit::Count("pages")),
            ("records written for a dead page", Unit::Count("records")),
        ],
        vec![
            ("group, retry topics".to_owned(), classic),
            ("group.protocol=consumer".to_owned(), newer),
            ("queue, visibility timeout".to_owned(), queue),
        ],
    );
}
