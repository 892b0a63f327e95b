//! Stadiums produce match events, and scoreboards display them.

mod peak;

use std::collections::BTreeMap;
use std::time::Duration;

use reports::latency::Span;
use reports::numbers::counted;
use reports::plot::Unit;
use sim::program::{ConsumerConfig, Env, Instances, ProducerConfig, ProducerRecord};
use sim::trial::{History, Trial};

use crate::{SECOND, cases, draw, first_that_breaks, keep, member_of, seeds};

const STAGE: &str = r#"
duration = "40s"
cluster = { brokers = 3, config = { "offsets.topic.num.partitions" = 4 } }
topics = [
  { name = "football", partitions = 6, replication_factor = 3, config = { "min.insync.replicas" = 2 } },
  { name = "tennis", partitions = 2, replication_factor = 3, config = { "min.insync.replicas" = 2 } },
]
"#;

/// Produces each match's numbered events, where 0 is the kick-off. All matches together produce 1,000 events per
/// second.
async fn stadiums(env: Env, topic: &str, matches: u32, by_match: bool) {
    let producer = env.producer(ProducerConfig::default());
    for number in 0..20 {
        for game in 0..matches {
            let event = ProducerRecord::to(topic).payload(format!("{game} {number}"));
            let event = if by_match {
                event.key(format!("match {game}"))
            } else {
                event
            };
            drop(producer.send(event));
        }
        env.clock.sleep(Duration::from_millis(u64::from(matches))).await;
    }
    producer.flush().await;
}

/// A scoreboard, which takes 2 ms to display each event.
async fn board(env: Env, config: ConsumerConfig, topic: &'static str) {
    let is_in_group = config.group_id.is_some();
    let mut consumer = env.consumer(config);
    match is_in_group {
        true => consumer.subscribe(&[topic]),
        false => consumer.assign((0..6).map(|partition| (topic, partition))),
    }
    while !env.is_stopping() {
        for event in consumer.poll(SECOND).await.expect("a place in the group") {
            let shown = env.process(&event);
            env.work(Duration::from_millis(2)).await;
            shown.done();
        }
        if is_in_group {
            let _ = consumer.commit().await;
        }
    }
    consumer.close().await;
}

fn football(matches: u32, by_match: bool, boards: u32) -> Trial {
    Trial::from_toml(STAGE)
        .keep(keep())
        .program("stadiums", move |env| stadiums(env, "football", matches, by_match))
        .programs("board", Instances::of(boards), |env| {
            board(env, member_of("boards"), "football")
        })
        .drains("boards", &["football"])
        .check(IN_ORDER, in_order)
        .check(ONCE, once)
}

const IN_ORDER: &str = "a match is shown in its order";

fn in_order(history: &History) -> Result<(), String> {
    let mut shown: BTreeMap<&str, u32> = BTreeMap::new();
    for (event, sent) in history.processed() {
        let said = std::str::from_utf8(&sent.payload).expect("text");
        let (game, number) = said.split_once(' ').expect("a match and a number");
        let number: u32 = number.trim_end().parse().expect("a number");
        let next = shown.entry(game).or_default();
        if number > *next {
            let who = &event.who;
            return Err(format!(
                "{who} showed event {number} of match {game} before event {next}"
            ));
        }
        *next = (*next).max(number + 1);
    }
    Ok(())
}

const ONCE: &str = "an event is shown once";

fn once(history: &History) -> Result<(), String> {
    let mut shown = BTreeMap::new();
    for (event, sent) in history.processed() {
        if let Some(before) = shown.insert(sent.uid, &event.who) {
            return Err(format!("{before} and {} both showed record {}", event.who, sent.uid.0));
        }
    }
    Ok(())
}

#[test]
#[ignore = "long"]
fn with_events_spread_at_random_a_goal_is_seen_before_the_kick_off() {
    first_that_breaks(&football(100, false, 3), IN_ORDER);
}

#[test]
#[ignore = "long"]
fn with_the_match_as_key_each_is_seen_in_its_order() {
    football(100, true, 3).sweep(seeds()).assert_pass();
}

/// A thousand matches produce 1,000 events a second, but one scoreboard can display only 500.
#[test]
#[ignore = "long"]
fn one_board_cannot_keep_up_with_a_thousand_matches() {
    let until_shown = |boards: &u32| {
        let run = football(1_000, true, *boards).run(0);
        let shown = &run.assert_pass().latencies[&Span::Processed];
        vec![shown.quantile(0.5), shown.quantile(1.0)]
    };
    let boards = cases(&[1, 6][..], &[1, 2, 3, 6]);
    let shown: Vec<Vec<f64>> = boards.iter().map(until_shown).collect();
    let (one, six) = (shown[0][0], shown[shown.len() - 1][0]);
    assert!(
        one > 5_000.0 && six < 2_000.0,
        "half of the events took {one} ms, {six} ms"
    );

    draw(
        "world_cup",
        "Until an event is shown",
        "A thousand matches have a thousand events a second, and a board shows 500.",
        &[
            ("half of the events, at most", Unit::Time),
            ("the slowest one", Unit::Time),
        ],
        boards
            .iter()
            .map(|boards| counted(u64::from(*boards), "board"))
            .zip(shown)
            .collect(),
    );
}

#[test]
#[ignore = "long"]
fn two_boards_without_a_group_count_a_goal_twice() {
    let alone = ConsumerConfig {
        group_id: None,
        ..member_of("")
    };
    let trial = Trial::from_toml(STAGE)
        .keep(keep())
        .program("stadiums", |env| stadiums(env, "football", 10, true))
        .programs("board", Instances::of(2), move |env| {
            board(env, alone.clone(), "football")
        })
        .check(ONCE, once);
    first_that_breaks(&trial, ONCE);
}

#[test]
#[ignore = "long"]
fn topics_keep_sports_apart() {
    let apart = |history: &History| {
        let mut others = history.processed().filter(|(_, sent)| &*sent.topic != "tennis");
        others.next().map_or(Ok(()), |(event, sent)| {
            Err(format!("{} showed {}", event.who, sent.topic))
        })
    };
    Trial::from_toml(STAGE)
        .keep(keep())
        .program("stadiums", |env| stadiums(env, "football", 50, true))
        .program("courts", |env| stadiums(env, "tennis", 20, true))
        .program("board", |env| board(env, member_of("tennis"), "tennis"))
        .drains("tennis", &["tennis"])
        .check("a tennis board shows tennis", apart)
        .check(IN_ORDER, in_order)
        .sweep(seeds())
        .assert_pass();
}
