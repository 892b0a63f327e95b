mod oracle;
mod truth;
mod witnesses;

use std::path::Path;

use sim_scenario::scenario::Scenario;
use sim_scenario::scenario::parse::parse;

use super::{JourneyStep, NoSuchRecord, RecordSelector};
use crate::load::files::load_one;
use crate::trial;

fn healthy() -> Scenario {
    let text = r#"
duration = "8s"

[cluster]
brokers = 3
config = { "offsets.topic.num.partitions" = 1, "group.initial.rebalance.delay.ms" = 0 }

[[topics]]
name = "orders"
partitions = 1
replication_factor = 3
config = { "min.insync.replicas" = 2 }

[[producers]]
name = "checkout"
topic = "orders"
rate = 10
keys = { distribution = "uniform", count = 5 }
config = { acks = "all" }

[[workers]]
name = "billing"
count = 1
topics = ["orders"]
processing = "1ms"
consumer = { "auto.offset.reset" = "earliest" }
"#;
    parse("test", "test.toml", text)
        .expect("the scenario is valid")
        .scenario
}

/// A scenario of the repository, perhaps with a planted defect.
fn shipped(name: &str, quirk: Option<&str>) -> Scenario {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../../scenarios/{name}.toml"));
    let mut scenario = load_one(&path).expect("the scenario is valid").scenario;
    if let Some(quirk) = quirk {
        scenario.quirk_set.enable(quirk).expect("the quirk exists");
        scenario.quirks.push(quirk.to_owned());
    }
    scenario
}

fn offset(offset: i64) -> RecordSelector {
    RecordSelector::Offset {
        topic: "orders".to_owned(),
        partition: 0,
        offset,
    }
}

fn follow(scenario: &Scenario, seed: u64, selector: RecordSelector) -> Result<Vec<JourneyStep>, NoSuchRecord> {
    trial::follow(scenario, &[], seed, selector, None)
}

/// The steps as text, without their times.
fn lines(journey_steps: &[JourneyStep]) -> Vec<String> {
    let line = |journey_step: &JourneyStep| format!("{}: {}", journey_step.node, journey_step.text);
    journey_steps.iter().map(line).collect()
}

#[test]
fn a_record_is_sent_replicated_committed_processed_and_covered() {
    let journey_steps = follow(&healthy(), 1, offset(10)).expect("it has an offset 10");
    assert!(journey_steps.is_sorted_by_key(|journey_step| journey_step.at));
    insta::assert_snapshot!("healthy", lines(&journey_steps).join("\n"));
}

#[test]
fn a_lost_record_is_not_committed_when_another_takes_its_offset() {
    let scenario = shipped("durability/two-elections", Some("truncate-to-high-watermark"));
    let journey_steps = follow(&scenario, 0, RecordSelector::Uid(3047)).expect("it was sent");
    insta::assert_snapshot!("lost", lines(&journey_steps).join("\n"));
}

#[test]
fn records_of_internal_topics_are_followed_by_offset() {
    for topic in ["__consumer_offsets", "__cluster_metadata"] {
        let selector = RecordSelector::Offset {
            topic: topic.to_owned(),
            partition: 0,
            offset: 1,
        };
        let lines = lines(&follow(&healthy(), 1, selector).expect("it has an offset 1"));
        let count = |action: &str| lines.iter().filter(|line| line.contains(action)).count();
        assert_eq!(count(&format!(" at offset 1 of {topic}/0")), lines.len(), "{lines:#?}");
        assert_eq!((count(": appended "), count(": committed ")), (3, 1), "{lines:#?}");
    }
}

#[test]
fn an_offset_a_uid_and_a_key_lead_to_the_same_record() {
    let scenario = healthy();
    let by_offset = follow(&scenario, 1, offset(10)).expect("it has an offset 10");
    let sent = &by_offset[0].text;
    let uid = sent
        .split_whitespace()
        .nth(2)
        .expect("sent uid 11 (key key-3) to topic orders");
    let by_uid = follow(&scenario, 1, RecordSelector::Uid(uid.parse().expect("a number"))).expect("it was sent");
    assert_eq!(lines(&by_uid), lines(&by_offset));
    let key = sent
        .split("(key ")
        .nth(1)
        .and_then(|rest| rest.split(')').next())
        .expect("a key");
    let by_key = lines(&follow(&scenario, 1, RecordSelector::Key(key.to_owned())).expect("it was sent"));
    for line in lines(&by_offset) {
        assert!(by_key.contains(&line), "{line}");
    }
}

#[test]
fn an_unknown_record_gets_a_hint() {
    let hint = |selector| -> String {
        let NoSuchRecord { what, hint } = follow(&healthy(), 1, selector).expect_err("there is none");
        format!("{what}; {}", hint.unwrap_or_default())
    };
    assert_eq!(
        hint(RecordSelector::Key("kye-1".to_owned())),
        "has the key `kye-1`; did you mean `key:key-1`?"
    );
    assert!(hint(RecordSelector::Uid(1 << 40)).contains("uids go from 1 to "));
    assert!(hint(offset(1 << 40)).contains("the highest offset written to orders/0 is "));
}
