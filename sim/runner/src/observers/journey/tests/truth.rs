//! Over seeded trials with faults, every sentence about a record agrees with the [oracle](super::oracle).

use std::collections::{BTreeMap, BTreeSet};

use sim_events::words;

use super::oracle::{Claim, Recording, Truth, Verb};
use super::shipped;
use crate::observers::journey::{RecordSelector, Station};

/// Scenarios, a quirk to plant, and how many seeds to run.
const TRIALS: &[(&str, Option<&str>, u64)] = &[
    ("swarm/short-power", Some("truncate-to-high-watermark"), 2),
    ("durability/topic-made-anew-after-elections", None, 1),
    ("retries/service-down", None, 1),
    ("swarm/short-truncations", None, 4),
    ("swarm/short-power", None, 8),
    ("swarm/short-disks", None, 4),
    ("swarm/short-clients", None, 2),
    ("swarm/short-retries", None, 2),
    ("swarm/short-expiry", None, 4),
];

/// How each sentence of a journey starts.
const SENTENCES: &[(&str, Verb)] = &[
    ("sent ", Verb::Sent),
    ("received the ack ", Verb::Acked),
    ("completed the send ", Verb::Acked),
    ("failed to send ", Verb::SendFailed),
    ("does not know whether ", Verb::SendUnknown),
    ("appended ", Verb::Appended),
    ("wrote another record ", Verb::Displaced),
    ("learned that ", Verb::Replicated),
    ("committed ", Verb::Committed),
    ("advanced its high watermark ", Verb::PassedByFollower),
    ("acknowledged ", Verb::Acknowledged),
    ("returned ", Verb::Refused),
    ("served ", Verb::Served),
    ("polled ", Verb::Polled),
    ("started processing ", Verb::ProcessBegun),
    ("processed ", Verb::Processed),
    ("failed to process ", Verb::ProcessFailed),
    ("called service ", Verb::ServiceCalled),
    ("accepted offset ", Verb::Covered),
    ("expired offset ", Verb::Expired),
    ("moved its position ", Verb::PositionMoved),
    ("recovered its log with ", Verb::Recovered),
    ("recovered its log without ", Verb::NotRecovered),
    ("became leader with ", Verb::LeaderWith),
    ("became leader of ", Verb::LeaderWithout),
    ("truncated ", Verb::Truncated),
    ("reset its log ", Verb::Reset),
    ("no longer has ", Verb::Vanished),
    ("lost ", Verb::Wiped),
    ("deleted ", Verb::Deleted),
    ("removed ", Verb::Compacted),
    ("applied the deletion ", Verb::TopicDeleted),
];

/// A journey says these only while they are news; everything else it must say every time.
const OPTIONAL: [Verb; 3] = [Verb::Replicated, Verb::Displaced, Verb::LeaderWithout];

#[test]
#[ignore = "long"]
fn journeys_say_what_happened_to_their_records_and_nothing_else() {
    let mut seen = BTreeSet::new();
    for (name, quirk, seeds) in TRIALS {
        let scenario = shipped(name, *quirk);
        for seed in 0..*seeds {
            let recording = Recording::of(&scenario, seed);
            let truth = recording.truth();
            for selector in selectors(&truth) {
                let context = format!("{name}, seed {seed}, {selector:?}");
                let stations = recording.follow(selector.clone()).expect(&context);
                let said: BTreeSet<Claim> = stations.iter().map(parse).collect();
                let uids = selected(&truth, &selector);
                let happened: BTreeSet<&Claim> = uids.iter().flat_map(|uid| truth.about(*uid)).collect();
                for station in &stations {
                    let claim = parse(station);
                    let is_true = match claim.verb {
                        Verb::Replicated => uids.contains(&claim.uid) && is_replicated(&truth, &claim, &station.text),
                        _ => happened.contains(&claim),
                    };
                    assert!(is_true, "{context}: false: {station:?}");
                    seen.insert(claim.verb);
                }
                for claim in happened.into_iter().filter(|claim| !OPTIONAL.contains(&claim.verb)) {
                    assert!(said.contains(claim), "{context}: left out: {claim:?}");
                }
            }
        }
    }
    let untested: Vec<_> = SENTENCES.iter().filter(|(_, verb)| !seen.contains(verb)).collect();
    assert!(untested.is_empty(), "no trial led to these sentences: {untested:?}");
}

/// For each kind of event, one record that it happened to; selected in turn by uid, key and offset.
fn selectors(truth: &Truth) -> Vec<RecordSelector> {
    let examples: BTreeMap<Verb, &Claim> = truth.all().map(|claim| (claim.verb, claim)).collect();
    let mut selectors = Vec::new();
    for (verb, claim) in examples {
        let by_uid = RecordSelector::Uid(claim.uid);
        let by_key = truth
            .keys
            .get(&claim.uid)
            .map(|key| RecordSelector::Key(words::key(key)));
        let by_offset = claim.place.as_ref().map(|(label, offset)| {
            let (topic, partition) = label.rsplit_once('/').expect("a partition's name");
            RecordSelector::Offset {
                topic: topic.to_owned(),
                partition: partition.parse().expect("a partition's number"),
                offset: *offset,
            }
        });
        let all = [Some(by_uid), by_offset, by_key].into_iter().flatten();
        // Identity is at stake where a record leaves a log.
        let count = if verb.removes() || verb == Verb::Displaced {
            3
        } else {
            1
        };
        for selector in all.take(count) {
            if !selectors.contains(&selector) {
                selectors.push(selector);
            }
        }
    }
    selectors
}

/// The records that a selector means, with their copies.
fn selected(truth: &Truth, selector: &RecordSelector) -> BTreeSet<u64> {
    let mut uids: BTreeSet<u64> = match selector {
        RecordSelector::Uid(uid) => [*uid].into(),
        RecordSelector::Key(wanted) => {
            let keys = truth.keys.iter().filter(|(_, key)| words::key(key) == *wanted);
            keys.map(|(uid, _)| *uid).collect()
        }
        RecordSelector::Offset {
            topic,
            partition,
            offset,
        } => {
            let place = Some((format!("{topic}/{partition}"), *offset));
            let appends = truth
                .all()
                .filter(|claim| claim.verb == Verb::Appended && claim.place == place);
            appends.map(|claim| claim.uid).collect()
        }
    };
    for (copy, origin) in &truth.origins {
        if uids.contains(origin) {
            uids.insert(*copy);
        }
    }
    uids
}

fn parse(station: &Station) -> Claim {
    let text = &station.text;
    let sentence = SENTENCES.iter().find(|(start, _)| text.starts_with(start));
    let (_, verb) = sentence.unwrap_or_else(|| panic!("unknown sentence: {text}"));
    let (_, record) = text.split_once("uid ").unwrap_or_else(|| panic!("no record: {text}"));
    let words: Vec<&str> = record.split([' ', ':', ',']).collect();
    Claim {
        uid: words[0].parse().expect("a uid"),
        step: station.at.step,
        node: station.node.clone(),
        verb: *verb,
        place: match words[1..] {
            ["at", "offset", offset, "of", label, ..] => Some((label.to_owned(), offset.parse().expect("an offset"))),
            _ => None,
        },
    }
}

/// The follower fetched past the record in this step, and both replicas hold it.
fn is_replicated(truth: &Truth, claim: &Claim, text: &str) -> bool {
    let place = claim.place.as_ref().expect("it names the offset");
    let mut fetches = truth
        .fetches
        .get(&(claim.step, claim.node.clone()))
        .into_iter()
        .flatten();
    fetches.any(|(follower, label, end)| {
        text.contains(&format!("that {follower} replicated"))
            && (*label == place.0 && place.1 < *end)
            && truth.holds(follower, claim.uid, place, claim.step)
            && truth.holds(&claim.node, claim.uid, place, claim.step)
    })
}
