//! Over seeded trials with faults, what the witness of a finding says about a record agrees with the
//! [oracle](super::oracle).

use std::collections::BTreeSet;

use sim_events::checks::{Check, Finding};

use super::oracle::{Action, Recording, Truth};
use super::shipped;

/// Scenarios, a quirk to plant, and how many seeds to run.
const TRIALS: &[(&str, Option<&str>, u64)] = &[
    ("swarm/short-truncations", None, 12),
    ("swarm/short-power", None, 12),
    ("swarm/short-power", Some("ack-before-isr"), 6),
    ("swarm/short-retries", None, 12),
    ("swarm/short-groups", None, 6),
    ("tour/04-consumer-dies", None, 1),
];

/// The phrases in a witness line that say what happened to a record.
const PHRASES: &[(&str, Action)] = &[
    (" sent uid ", Action::Sent),
    (" appended ", Action::Appended),
    ("was committed", Action::Committed),
    (" the ack", Action::Acked),
    (" without uid ", Action::LeaderWithout),
    (" polled ", Action::Polled),
    (" started to process ", Action::ProcessBegun),
    (" processed ", Action::Processed),
    (" finished uid ", Action::Processed),
];

/// The phrases in the witness of a lost write that say what removed the record from a log.
const LOSSES: [&str; 2] = [" truncated ", " recovered "];

#[test]
fn witnesses_say_what_happened_to_the_records_of_their_findings() {
    let (mut seen, mut wrong) = (BTreeSet::new(), Vec::new());
    for (name, quirk, seeds) in TRIALS {
        let scenario = shipped(name, *quirk);
        for seed in 0..*seeds {
            let recording = Recording::of(&scenario, seed);
            let truth = recording.truth();
            for finding in recording.outcome.findings.kept() {
                for line in &finding.witness {
                    match judge(&truth, finding, line) {
                        Some((action, true)) => drop(seen.insert(action)),
                        Some((_, false)) => {
                            let Finding { check, evidence, .. } = finding;
                            wrong.push(format!(
                                "{name} {quirk:?} seed {seed}: {}: {evidence}\n  {line}",
                                check.id()
                            ));
                        }
                        None => {}
                    }
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{} false lines:\n{}", wrong.len(), wrong.join("\n"));
    for action in [
        Action::Sent,
        Action::Appended,
        Action::Committed,
        Action::Acked,
        Action::Truncated,
        Action::ProcessBegun,
    ] {
        assert!(seen.contains(&action), "no witness has a known phrase for {action:?}");
    }
}

/// Returns the action that a line reports, if any, and whether it really happened in the line's step. A line without a
/// uid refers to the first uid in the finding's evidence.
fn judge(truth: &Truth, finding: &Finding, line: &str) -> Option<(Action, bool)> {
    let step = number_after("step ", line).expect("a line has a step");
    let (_, text) = line.split_once(": ").expect("a line has a text");
    let uid = number_after("uid ", text).or(number_after("uid ", &finding.evidence))?;
    let mut happened = truth.about(uid).filter(|claim| claim.step == step);
    if finding.check == Check::LostWrite && LOSSES.iter().any(|phrase| text.contains(phrase)) {
        // Accept the line if compaction or a log reset had already removed the record. A later truncation or power loss
        // at its offset then removes nothing that the oracle attributes to this record.
        let is_gone = truth
            .about(uid)
            .any(|claim| [Action::Compacted, Action::Reset].contains(&claim.action) && claim.step < step);
        return Some((
            Action::Truncated,
            is_gone || happened.any(|claim| claim.action.removes()),
        ));
    }
    let words: Vec<&str> = text.split([' ', ':', ',']).collect();
    let is_about_record = ["uid", "it", "record"].iter().any(|word| words.contains(word));
    let (_, action) = PHRASES
        .iter()
        .find(|(phrase, _)| is_about_record && text.contains(phrase))?;
    let offset = number_after("at offset ", text).filter(|_| *action != Action::LeaderWithout);
    let is_true = happened.any(|claim| {
        let at = claim.location.as_ref().map(|(_, offset)| *offset as u64);
        // "Finished" also covers a record that the program forwarded or skipped.
        let is_finished = text.contains(" finished ") && claim.action == Action::ProcessFailed;
        (claim.action == *action || is_finished) && offset.is_none_or(|offset| at == Some(offset))
    });
    Some((*action, is_true))
}

fn number_after(prefix: &str, text: &str) -> Option<u64> {
    let (_, rest) = text.split_once(prefix)?;
    rest.split(|letter: char| !letter.is_ascii_digit()).next()?.parse().ok()
}
