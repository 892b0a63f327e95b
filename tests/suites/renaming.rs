//! Renaming topics, groups and clients changes no verdict and no count, and every name survives being written to a file
//! and read back.

use broker_core::random::Random;
use reports::record_counts::Count;
use sim::trial::{Wanted, Word, run};
use sim_scenario::scenario::parse::parse;
use sim_scenario::scenario::write::to_toml;
use sim_scenario::toml_file::writer::quoted;

use crate::seeded::for_seeds;

/// Faults, each with the count that they raise and the expected verdict. The load ends at 8 s, so each case affects all
/// records, however many a seed sends.
const CASES: [(&str, Count, Word); 3] = [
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

/// Words that have a special meaning elsewhere in Trial.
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

/// A random name made of one to three of `parts`.
fn draw(random: &mut Random, parts: &[&[&str]]) -> String {
    let parts = parts.concat();
    let length = 1 + random.below(3);
    (0..length)
        .map(|_| parts[random.below(parts.len() as u64) as usize])
        .collect()
}

/// Runs a case with these names, and returns the verdict and the counts of the topic and the group.
fn judge(case: &str, names: &Names, seed: u64) -> (Word, Vec<(Count, u64)>) {
    let Names {
        topic,
        group,
        producer,
        worker,
    } = names;
    // An id with leading or trailing spaces must be quoted inside an expression.
    let in_call = if group.trim() == group {
        group.clone()
    } else {
        quoted(group)
    };
    let coordinator = sim_scenario::faults::Target::CoordinatorOf(group.clone());
    let mut text = format!("{SCENARIO}{case}");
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
        let (case, affected, verdict) = CASES[random.below(CASES.len() as u64) as usize];
        let before = judge(case, &plain, seed);
        let (_, sent) = before.1[0];
        assert!(
            before.0 == verdict && sent > 0 && before.1.contains(&(affected, sent)),
            "{before:?}"
        );

        let mut names = plain.clone();
        names.topic = draw(&mut random, &[&WORDS]);
        names.group = draw(&mut random, &[&WORDS, &PUNCTUATION, &[" ", " ", " and ", "/"]]);
        names.worker = draw(&mut random, &[&WORDS, &PUNCTUATION]);
        assert_eq!(judge(case, &names, seed), before, "{names:?}");

        // A producer's name seeds its arrival times, so the number of records changes, and the counts must scale with
        // it.
        names.producer = draw(&mut random, &[&WORDS, &PUNCTUATION]) + ".";
        let (verdict, counts) = judge(case, &names, seed);
        let (_, now_sent) = counts[0];
        let scaled = before
            .1
            .iter()
            .map(|(count, records)| (*count, records * now_sent / sent));
        assert_eq!((verdict, counts), (before.0, scaled.collect()), "{names:?}");
    });
}
