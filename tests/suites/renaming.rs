//! Names decide no verdict and no count, and every name survives a written file.

use broker_core::random::Random;
use reports::account::Count;
use sim::trial::{Wanted, Word, run};
use sim_scenario::scenario::parse::parse;
use sim_scenario::scenario::write::to_toml;
use sim_scenario::toml_file::writer::quoted;

use crate::seeded::for_seeds;

/// The load ends at 8 s, so each of these stories affects all records, however many a seed sends.
const STORIES: [(&str, Count, Word); 3] = [
    (
        "faults = [
            { at = '2s', for = '1s', when = TRIGGER, pause = COORDINATOR },
            { at = '20s', for = '6s', stop = CLIENT },
            { at = '24s', reset_offsets = { group = GROUP, to = 'earliest' } },
        ]",
        Count::Repeated,
        Word::Allowed,
    ),
    (
        "faults = [
            { at = '20s', for = '6s', stop = CLIENT },
            { at = '24s', reset_offsets = { group = GROUP, to = 'earliest' } },
        ]
        forbid = ['reprocessed']",
        Count::Repeated,
        Word::Violation,
    ),
    (
        "measures = [{ that = MEASURE, below = 1 }]",
        Count::Processed,
        Word::Missed,
    ),
];

const SCENARIO: &str = "
    duration = '32s'
    cluster = { config = { 'offsets.topic.num.partitions' = 1 } }
    topics = [{ name = TOPIC, partitions = 2 }]
    producers = [{ name = PRODUCER, topic = TOPIC, rate = 5, stop = '8s' }]
    workers = [{ name = WORKER, group = GROUP, topics = [TOPIC] }]
";

/// Words that Trial gives a meaning elsewhere.
const WORDS: [&str; 10] = [
    "a", "the", "and", "all", "broker", "dlq", "retry", "total", "drill-1", "0",
];
const PUNCTUATION: [&str; 9] = ["\\", "\"", "'", "(", ")", ",", ">=", "é", "#"];

#[derive(Clone, Debug)]
struct Names {
    topic: String,
    group: String,
    producer: String,
    worker: String,
}

/// One to three pieces.
fn draw(random: &mut Random, pieces: &[&[&str]]) -> String {
    let pieces = pieces.concat();
    let length = 1 + random.below(3);
    (0..length)
        .map(|_| pieces[random.below(pieces.len() as u64) as usize])
        .collect()
}

/// The verdict, and the counts of the topic and the group.
fn judge(story: &str, names: &Names, seed: u64) -> (Word, Vec<(Count, u64)>) {
    let Names {
        topic,
        group,
        producer,
        worker,
    } = names;
    // Quotes are for the ids that a phrase cannot hold as they are.
    let in_call = if group.trim() == group {
        group.clone()
    } else {
        quoted(group)
    };
    let coordinator = sim_scenario::faults::Target::CoordinatorOf(group.clone());
    let mut text = format!("{SCENARIO}{story}");
    for (placeholder, value) in [
        ("TOPIC", topic.clone()),
        ("GROUP", group.clone()),
        ("PRODUCER", producer.clone()),
        ("WORKER", worker.clone()),
        ("CLIENT", format!("client {worker}/1")),
        ("COORDINATOR", coordinator.to_string()),
        ("TRIGGER", format!("lag({in_call}) >= 1")),
        ("MEASURE", format!("lag({in_call})")),
    ] {
        text = text.replace(placeholder, &quoted(&value));
    }
    let load = |text: &str| match parse("names", "names.toml", text) {
        Ok(parsed) => parsed.scenario,
        Err(error) => panic!("{}\n{text}", error.render(false)),
    };
    let scenario = load(&text);
    assert_eq!(load(&to_toml(&scenario)), scenario);

    let outcome = run(&scenario, seed, Wanted::default());
    let mut counts = Vec::new();
    for &count in [Count::Acknowledged, Count::Processed].iter().chain(Count::ANOMALIES) {
        for (name, amount) in outcome.details.account.amounts(count) {
            assert!(name == topic || name == group, "{name}");
            counts.push((count, amount.records));
        }
    }
    (outcome.judgement.word, counts)
}

#[test]
fn renaming_changes_no_verdict_and_no_count() {
    let plain = Names {
        topic: "orders".to_owned(),
        group: "billing".to_owned(),
        producer: "shop".to_owned(),
        worker: "biller".to_owned(),
    };
    for_seeds(18, |seed| {
        let mut random = Random::new(seed, "names");
        let (story, affected, verdict) = STORIES[random.below(STORIES.len() as u64) as usize];
        let before = judge(story, &plain, seed);
        let (_, sent) = before.1[0];
        assert!(
            before.0 == verdict && sent > 0 && before.1.contains(&(affected, sent)),
            "{before:?}"
        );

        let mut names = plain.clone();
        names.topic = draw(&mut random, &[&WORDS]);
        names.group = draw(&mut random, &[&WORDS, &PUNCTUATION, &[" ", " ", " and ", "/"]]);
        names.worker = draw(&mut random, &[&WORDS, &PUNCTUATION]);
        assert_eq!(judge(story, &names, seed), before, "{names:?}");

        // A producer's name seeds its arrivals, so the counts stay the same shares of another number of records.
        names.producer = draw(&mut random, &[&WORDS, &PUNCTUATION]) + ".";
        let (word, counts) = judge(story, &names, seed);
        let (_, now_sent) = counts[0];
        let scaled = before
            .1
            .iter()
            .map(|(count, records)| (*count, records * now_sent / sent));
        assert_eq!((word, counts), (before.0, scaled.collect()), "{names:?}");
    });
}
