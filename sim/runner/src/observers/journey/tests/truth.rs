//! Over seeded trials with faults, every sentence about a record agrees with the [oracle](super::oracle).

use std::collections::{BTreeMap, BTreeSet};

use sim_events::describe;

use super::oracle::{Action, Claim, Recording, Truth};
use super::shipped;
use crate::observers::journey::{JourneyStep, RecordSelector};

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

/// The prefix of each kind of journey sentence.
const SENTENCES: &[(&str, Action)] = &[
    ("sent ", Action::Sent),
    ("received the ack ", Action::Acked),
    ("completed the send ", Action::Acked),
    ("failed to send ", Action::SendFailed),
    ("does not know whether ", Action::SendUnknown),
    ("appended ", Action::Appended),
    ("wrote another record ", Action::Displaced),
    ("learned that ", Action::Replicated),
    ("committed ", Action::Committed),
    ("advanced its high watermark ", Action::PassedByFollower),
    ("acknowledged ", Action::Acknowledged),
    ("returned ", Action::Refused),
    ("served ", Action::Served),
    ("polled ", Action::Polled),
    ("started processing ", Action::ProcessBegun),
    ("processed ", Action::Processed),
    ("failed to process ", Action::ProcessFailed),
    ("called service ", Action::ServiceCalled),
    ("accepted offset ", Action::Covered),
    ("expired offset ", Action::Expired),
    ("moved its position ", Action::PositionMoved),
    ("recovered its log with ", Action::Recovered),
    ("recovered its log without ", Action::NotRecovered),
    ("became leader with ", Action::LeaderWith),
    ("became leader of ", Action::LeaderWithout),
    ("truncated ", Action::Truncated),
    ("reset its log ", Action::Reset),
    ("no longer has ", Action::Vanished),
    ("lost ", Action::Wiped),
    ("deleted ", Action::Deleted),
    ("removed ", Action::Compacted),
    ("applied the deletion ", Action::TopicDeleted),
];

/// The actions that a journey reports only when they are new information. All others must be reported every time.
const OPTIONAL: [Action; 3] = [Action::Replicated, Action::Displaced, Action::LeaderWithout];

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
                let journey_steps = recording.follow(selector.clone()).expect(&context);
                let said: BTreeSet<Claim> = journey_steps.iter().map(parse).collect();
                let uids = selected(&truth, &selector);
                let happened: BTreeSet<&Claim> = uids.iter().flat_map(|uid| truth.about(*uid)).collect();
                for journey_step in &journey_steps {
                    let claim = parse(journey_step);
                    let is_true = match claim.action {
                        Action::Replicated => {
                            uids.contains(&claim.uid) && is_replicated(&truth, &claim, &journey_step.text)
                        }
                        _ => happened.contains(&claim),
                    };
                    assert!(is_true, "{context}: false: {journey_step:?}");
                    seen.insert(claim.action);
                }
                for claim in happened.into_iter().filter(|claim| !OPTIONAL.contains(&claim.action)) {
                    assert!(said.contains(claim), "{context}: left out: {claim:?}");
                }
            }
        }
    }
    let untested: Vec<_> = SENTENCES.iter().filter(|(_, action)| !seen.contains(action)).collect();
    assert!(untested.is_empty(), "no trial led to these sentences: {untested:?}");
}

/// Selectors for one example record per kind of action, in turn by uid, key and offset.
fn selectors(truth: &Truth) -> Vec<RecordSelector> {
    let examples: BTreeMap<Action, &Claim> = truth.all().map(|claim| (claim.action, claim)).collect();
    let mut selectors = Vec::new();
    for (action, claim) in examples {
        let by_uid = RecordSelector::Uid(claim.uid);
        let by_key = truth
            .keys
            .get(&claim.uid)
            .map(|key| RecordSelector::Key(describe::key(key)));
        let by_offset = claim.location.as_ref().map(|(label, offset)| {
            let (topic, partition) = label.rsplit_once('/').expect("a partition's name");
            RecordSelector::Offset {
                topic: topic.to_owned(),
                partition: partition.parse().expect("a partition's number"),
                offset: *offset,
            }
        });
        let all = [Some(by_uid), by_offset, by_key].into_iter().flatten();
        // Try all three selectors when a record leaves a log, where records are most easily confused.
        let count = if action.removes() || action == Action::Displaced {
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

/// The uids that a selector matches, with their copies.
fn selected(truth: &Truth, selector: &RecordSelector) -> BTreeSet<u64> {
    let mut uids: BTreeSet<u64> = match selector {
        RecordSelector::Uid(uid) => [*uid].into(),
        RecordSelector::Key(requested) => {
            let keys = truth.keys.iter().filter(|(_, key)| describe::key(key) == *requested);
            keys.map(|(uid, _)| *uid).collect()
        }
        RecordSelector::Offset {
            topic,
            partition,
            offset,
        } => {
            let location = Some((format!("{topic}/{partition}"), *offset));
            let appends = truth
                .all()
                .filter(|claim| claim.action == Action::Appended && claim.location == location);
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

fn parse(journey_step: &JourneyStep) -> Claim {
    let text = &journey_step.text;
    let sentence = SENTENCES.iter().find(|(start, _)| text.starts_with(start));
    let (_, action) = sentence.unwrap_or_else(|| panic!("unknown sentence: {text}"));
    let (_, record) = text.split_once("uid ").unwrap_or_else(|| panic!("no record: {text}"));
    let words: Vec<&str> = record.split([' ', ':', ',']).collect();
    Claim {
        uid: words[0].parse().expect("a uid"),
        step: journey_step.at.step,
        node: journey_step.node.clone(),
        action: *action,
        location: match words[1..] {
            ["at", "offset", offset, "of", label, ..] => Some((label.to_owned(), offset.parse().expect("an offset"))),
            _ => None,
        },
    }
}

/// Whether the follower fetched past the record in this step, and both replicas hold it.
fn is_replicated(truth: &Truth, claim: &Claim, text: &str) -> bool {
    let location = claim.location.as_ref().expect("it names the offset");
    let mut fetches = truth
        .fetches
        .get(&(claim.step, claim.node.clone()))
        .into_iter()
        .flatten();
    fetches.any(|(follower, label, end)| {
        text.contains(&format!("that {follower} replicated"))
            && (*label == location.0 && location.1 < *end)
            && truth.holds(follower, claim.uid, location, claim.step)
            && truth.holds(&claim.node, claim.uid, location, claim.step)
    })
}
