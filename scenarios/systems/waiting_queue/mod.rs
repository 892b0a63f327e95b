//! Ticket buyers wait in one queue per event, and every five minutes the next hundred are admitted.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use reports::plot::Unit;
use sim::history::SimTime;
use sim::program::{
    AutoOffsetReset, ConsumerClient, ConsumerConfig, ConsumerRecord, Env, Instances, Offset, PartitionIndex,
    ProducerConfig, ProducerRecord, RebalanceListener, TopicPartition,
};
use sim::trial::{History, Sent, Trial};

use crate::{SECOND, cases, draw, first_that_breaks, keep, measured, member_of, seeds};

const EVERY: Duration = Duration::from_secs(300);
const AT_ONCE: usize = 100;
const EVENTS: i32 = 2;

/// The scenario. A doorman is a consumer that admits visitors. One is killed `dies_after` seconds into the first round
/// of admissions, and the other equally long into the second.
fn stage(dies_after: f64) -> String {
    let (first, second) = (300.0 + dies_after, 600.0 + dies_after);
    format!(
        r#"
duration = "21m"
cluster = {{ brokers = 3, config = {{ "offsets.topic.num.partitions" = 4 }} }}
topics = [
  {{ name = "waiting", partitions = {EVENTS}, replication_factor = 3, config = {{ "min.insync.replicas" = 2 }} }},
  {{ name = "admitted", partitions = 1, replication_factor = 3, config = {{ "min.insync.replicas" = 2 }} }},
]
faults = [
  {{ at = "{first}s", for = "2m", kill = "client doorman/1" }},
  {{ at = "{second}s", for = "2m", kill = "client doorman/2" }},
]
"#
    )
}

/// Each event has a partition of its own, so that its visitors stand in one queue.
async fn visitors(env: Env) {
    let producer = env.producer(ProducerConfig::default());
    for visitor in 0..350 {
        for event in 0..EVENTS {
            let name = format!("event {event} visitor {visitor}");
            let visitor = ProducerRecord::to("waiting")
                .partition(PartitionIndex(event))
                .payload(name);
            drop(producer.send(visitor));
        }
        env.clock.sleep(Duration::from_millis(200)).await;
    }
    producer.flush().await;
}

/// The visitors that a doorman has polled but not yet admitted.
#[derive(Default)]
struct Queues(BTreeMap<TopicPartition, VecDeque<ConsumerRecord>>);

/// Drops the queues of revoked or lost partitions. If a partition comes back, it resumes from the other doorman's
/// committed offset.
impl RebalanceListener for Queues {
    async fn revoked(&mut self, _: &mut ConsumerClient, events: &[TopicPartition]) {
        self.0.retain(|event, _| !events.contains(event));
    }

    async fn lost(&mut self, _: &mut ConsumerClient, events: &[TopicPartition]) {
        self.0.retain(|event, _| !events.contains(event));
    }
}

/// Every five minutes, admits the next hundred visitors of each event, one every 50 ms, and then commits its position.
async fn doorman(env: Env, looks_who_is_in: bool) {
    let producer = env.producer(ProducerConfig::default());
    let mut inside = Inside::new(&env);
    let mut consumer = env.consumer(member_of("doormen"));
    consumer.subscribe(&["waiting"]);
    let mut queues = Queues::default();
    let mut next = next_call(&env);
    while !env.is_stopping() {
        // Keep polling to stay in the group, but admit nobody until the next round.
        let came = consumer.poll_with(&mut queues, SECOND).await;
        for visitor in came.expect("a place in the group") {
            queues
                .0
                .entry(visitor.partition.clone())
                .or_default()
                .push_back(visitor);
        }
        if env.clock.now() < next {
            continue;
        }
        next = next_call(&env);
        if looks_who_is_in {
            inside.look().await;
        }
        for (event, queue) in &mut queues.0 {
            let mut called = 0;
            while called < AT_ONCE
                && let Some(visitor) = queue.pop_front()
            {
                if inside.visitors.contains(visitor.payload()) {
                    continue;
                }
                called += 1;
                env.work(Duration::from_millis(50)).await;
                let admitted = ProducerRecord::to("admitted").payload(visitor.payload());
                producer.send(admitted).await.expect("a cluster that takes it in time");
            }
            let position = queue.front().map(ConsumerRecord::offset);
            let position = position.or_else(|| consumer.position(event)).unwrap_or(Offset(0));
            let _ = consumer.commit_offsets(&[(event.clone(), position)]).await;
        }
    }
    consumer.close().await;
}

/// The next multiple of five minutes.
fn next_call(env: &Env) -> SimTime {
    let calls = (env.clock.now().seconds() / EVERY.as_secs_f64()).floor() as u32;
    SimTime::after(EVERY * (calls + 1))
}

/// The admitted visitors, read from the `admitted` topic. A doorman that takes over needs this, because its predecessor
/// may have admitted visitors beyond the committed offset.
struct Inside {
    visitors: BTreeSet<Vec<u8>>,
    admissions: ConsumerClient,
    door: TopicPartition,
}

impl Inside {
    fn new(env: &Env) -> Inside {
        let door = TopicPartition::from(("admitted", 0));
        let mut admissions = env.consumer(ConsumerConfig {
            auto_offset_reset: AutoOffsetReset::Earliest,
            ..ConsumerConfig::default()
        });
        admissions.assign([door.clone()]);
        Inside {
            visitors: BTreeSet::new(),
            admissions,
            door,
        }
    }

    /// Reads the `admitted` topic to its end.
    async fn look(&mut self) {
        loop {
            let admitted = self.admissions.poll(SECOND).await.expect("it begins at the first one");
            let is_all = admitted.is_empty() && self.admissions.lag(&self.door) == Some(0);
            self.visitors
                .extend(admitted.iter().map(|record| record.payload().to_vec()));
            if is_all {
                return;
            }
        }
    }
}

/// The door, which opens for every visitor that a doorman has admitted.
async fn door(env: Env) {
    let mut inside = Inside::new(&env);
    while !env.is_stopping() {
        inside.look().await;
    }
}

fn queue(looks_who_is_in: bool, dies_after: f64) -> Trial {
    Trial::from_toml(&stage(dies_after))
        .keep(keep())
        .program("visitors", visitors)
        .programs("doorman", Instances::of(2), move |env| doorman(env, looks_who_is_in))
        .program("door", door)
        .check(ONCE, once)
        .check("everybody is let in in turn", in_turn)
        .check("a hundred are let in every five minutes", in_time)
}

/// The admissions that the door consumed, including any whose doorman died before the acknowledgement arrived.
fn admitted(history: &History) -> impl Iterator<Item = &Sent> {
    let seen = history.polled().filter(|(event, _)| &*event.who == "door/1");
    seen.map(|(_, sent)| sent)
}

/// The event of a visitor: `event 1`.
fn event_of(visitor: &Sent) -> &[u8] {
    &visitor.payload[..b"event 0".len()]
}

const ONCE: &str = "nobody is let in twice";

fn twice(history: &History) -> Vec<&Sent> {
    let mut inside = BTreeSet::new();
    admitted(history)
        .filter(|visitor| !inside.insert(&visitor.payload))
        .collect()
}

fn once(history: &History) -> Result<(), String> {
    match twice(history).first() {
        Some(visitor) => Err(format!(
            "{} was let in twice",
            String::from_utf8_lossy(&visitor.payload)
        )),
        None => Ok(()),
    }
}

/// Checks that each event's visitors are first admitted in the order in which they arrived.
fn in_turn(history: &History) -> Result<(), String> {
    let mut queues: BTreeMap<&[u8], VecDeque<&[u8]>> = BTreeMap::new();
    for visitor in history.acked().filter(|sent| &*sent.topic == "waiting") {
        queues.entry(event_of(visitor)).or_default().push_back(&visitor.payload);
    }
    let mut inside = BTreeSet::new();
    for visitor in admitted(history) {
        if inside.insert(&visitor.payload) {
            let queue = queues.get_mut(event_of(visitor)).expect("an event with visitors");
            let next = queue.pop_front().unwrap_or_default();
            if *next != *visitor.payload {
                let names = [next, &visitor.payload].map(String::from_utf8_lossy);
                return Err(format!("it was {}'s turn, and {} was let in", names[0], names[1]));
            }
        }
    }
    Ok(())
}

/// Checks the admission rate. 21 minutes hold four rounds. Visitors who miss a round because a doorman died are
/// admitted in the next.
fn in_time(history: &History) -> Result<(), String> {
    let mut called: BTreeMap<(&[u8], u32), usize> = BTreeMap::new();
    for visitor in admitted(history) {
        let call = (visitor.at.time.seconds() / EVERY.as_secs_f64()).floor() as u32;
        *called.entry((event_of(visitor), call)).or_default() += 1;
    }
    let is_wrong = |((_, call), count): &(&(&[u8], u32), &usize)| *call == 0 || **count > AT_ONCE;
    if let Some(((event, call), count)) = called.iter().find(is_wrong) {
        let event = String::from_utf8_lossy(event);
        return Err(format!("{count} were let in to {event} at call {call}"));
    }
    match called.values().sum::<usize>() {
        500.. => Ok(()),
        few => Err(format!("{few} were let in in 21 minutes")),
    }
}

#[test]
#[ignore = "long"]
fn a_doorman_that_trusts_its_position_lets_people_in_twice() {
    first_that_breaks(&queue(false, 3.0), ONCE);
}

#[test]
#[ignore = "long"]
fn a_doorman_that_looks_who_is_in_lets_everybody_in_once() {
    queue(true, 3.0).sweep(seeds()).assert_pass();
}

/// The number of visitors who are admitted twice.
fn let_in_twice(looks_who_is_in: bool, dies_after: f64) -> f64 {
    let (_, people) = measured(queue(looks_who_is_in, dies_after), |history| twice(history).len());
    people as f64
}

#[test]
#[ignore = "long"]
fn the_later_a_doorman_dies_the_more_come_in_twice() {
    let times = cases(&[1.0, 4.0][..], &[0.5, 1.0, 2.0, 3.0, 4.0, 5.0]);
    let both = |after: &f64| vec![let_in_twice(false, *after), let_in_twice(true, *after)];
    let twice: Vec<Vec<f64>> = times.iter().map(both).collect();
    assert!(
        twice[1][0] > twice[0][0] && twice.iter().all(|twice| twice[1] == 0.0),
        "{twice:?}"
    );
    draw(
        "waiting_queue",
        "Visitors who are let in twice",
        "A hundred visitors take five seconds to go in. Each doorman dies once while they do.",
        &[
            ("if the next one trusts the committed position", Unit::Count("visitors")),
            ("if the next one looks who is in", Unit::Count("visitors")),
        ],
        times
            .iter()
            .map(|time| format!("dies after {time} s"))
            .zip(twice)
            .collect(),
    );
}
