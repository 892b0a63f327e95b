//! Tests that no verdict changes when the checks save memory by forgetting records whose fate is settled.

use std::collections::BTreeSet;

use broker_core::trace::Event;
use broker_core::types::NodeId;
use sim_check::{Checks, Contract, Judged};
use sim_events::checks::{Check, Ruling};
use sim_events::history::{At, Entry, Observer, Uid, What};
use sim_scenario::scenario::Scenario;
use sim_scenario::scenario::parse::parse;
use sim_world::world;

use super::altered::{judge, run};

const SCENARIO: &str = r#"
duration = "80s"
deployable = false

[cluster.config]
"log.initial.task.delay.ms" = 500
"log.retention.check.interval.ms" = 1000
"offsets.topic.num.partitions" = 1

[[topics]]
name = "orders"
partitions = 2
config = { "retention.ms" = 6000, "segment.ms" = 1000, "unclean.leader.election.enable" = UNCLEAN }

[[producers]]
name = "checkout"
topic = "orders"
rate = 30
keys = { distribution = "uniform", count = 20 }
config = { "linger.ms" = 100, PRODUCER }

[[workers]]
name = "billing"
count = 2
topics = ["orders"]
processing = "50ms"
commit = "COMMIT"
consumer = { "group.protocol" = "classic", "session.timeout.ms" = 6000 }
"#;
const IDEMPOTENT: &str = "acks = 'all'";
const LOOSE: &str = "acks = '1', 'enable.idempotence' = false, 'request.timeout.ms' = 1000";

fn scenario(producer: &str, commit: &str, is_unclean: bool, more: &str) -> Scenario {
    let text = SCENARIO
        .replace("PRODUCER", producer)
        .replace("COMMIT", commit)
        .replace("UNCLEAN", &is_unclean.to_string());
    parse("s", "s.toml", &format!("{more}\n{text}"))
        .unwrap_or_else(|error| panic!("{error}"))
        .scenario
}

fn checks(scenario: &Scenario, forget_every: Option<usize>) -> Checks {
    let mut contract = Contract::of(scenario, &world::names(scenario, &[]));
    contract.forget_every = forget_every;
    Checks::of(&contract)
}

/// Runs a trial with and without forgetting, and compares the results. Returns the result with forgetting, and the
/// number of records forgotten.
fn compare(scenario: &Scenario, seed: u64) -> (Judged, usize) {
    let (report, full) = run(scenario, seed, checks(scenario, None));
    let (_, thinned) = run(scenario, seed, checks(scenario, Some(1)));
    let (forgotten, _) = thinned.forgotten();
    // With forgetting, a record that was deleted before its log was lost counts as stored, so only the violations must
    // agree.
    let has_lost_deleted = thinned.has_lost_deleted_records();
    let summary = |judged: &Judged| {
        let findings = judged
            .findings
            .kept()
            .iter()
            .filter(|finding| !has_lost_deleted || finding.ruling == Ruling::Violation);
        let findings = findings.map(|finding| {
            let is_counted_otherwise =
                has_lost_deleted || matches!(finding.check, Check::DeletedUnread | Check::PollSkip);
            if is_counted_otherwise {
                format!("{:?} {}", finding.check, finding.ruling == Ruling::Violation)
            } else {
                format!("{finding:?}")
            }
        });
        (
            BTreeSet::from_iter(findings),
            (!has_lost_deleted).then(|| {
                (
                    judged.totals,
                    judged.counts.topics.clone(),
                    judged.counts.groups.clone(),
                )
            }),
            judged.undecided.clone(),
        )
    };
    let thinned = judge(thinned, &report);
    assert_eq!(summary(&thinned), summary(&judge(full, &report)), "seed {seed}");
    (thinned, forgotten)
}

fn has(judged: &Judged, check: Check) -> bool {
    judged.findings.kept().iter().any(|finding| finding.check == check)
}

#[test]
fn a_broker_that_stays_down_does_not_hold_records() {
    let (judged, forgotten) = compare(
        &scenario(
            IDEMPOTENT,
            "after",
            false,
            "faults = [{ at = '20s', for = '60s', kill = 'broker 2' }]",
        ),
        0,
    );
    assert!(judged.findings.is_clean());
    assert!(forgotten as u64 > judged.totals.sent * 8 / 10, "{forgotten}");
}

#[test]
fn findings_about_records_that_were_deleted_long_ago_are_unchanged() {
    for (producer, commit, more, check) in [
        (
            LOOSE,
            "after",
            "faults = [{ at = '30s', for = '4s', pause = 'leader of orders/0' }]",
            Check::Duplicate,
        ),
        (
            LOOSE,
            "after",
            "faults = [{ at = '30s', for = '15s', partition = [['leader of orders/0']] }]",
            Check::LostWrite,
        ),
        (
            IDEMPOTENT,
            "auto",
            "nemesis = { interval = '8s', duration = '1s', weights = { kill_client = 1 } }",
            Check::Reprocessed,
        ),
        (
            IDEMPOTENT,
            "after",
            "consumers = [{ name = 'late', topic = 'orders', start = '50s', config = { 'auto.offset.reset' = 'earliest' } }]",
            Check::DeletedUnread,
        ),
    ] {
        let trials = [0, 1, 2].map(|seed| compare(&scenario(producer, commit, false, more), seed));
        assert!(trials.iter().any(|(judged, _)| has(judged, check)), "{check:?}");
        assert!(trials.iter().all(|(_, forgotten)| *forgotten > 1_000), "{check:?}");
    }
}

fn compare_under_random_faults(seeds: core::ops::Range<u64>) {
    let nemesis = "nemesis = { interval = '8s', duration = { from = '1s', to = '20s' }, max_concurrent = 2, weights = \
                   { kill = 2, power_loss = 2, partition = 3, pause = 2, wipe = 1, kill_client = 1, pause_client = 1, \
                   delete_records = 1, reassign = 1 } }";
    let mut forgotten = 0;
    for seed in seeds.clone() {
        for (producer, commit, is_unclean) in [
            (IDEMPOTENT, "after", false),
            (LOOSE, "auto", true),
            (IDEMPOTENT, "before", true),
        ] {
            forgotten += compare(&scenario(producer, commit, is_unclean, nemesis), seed).1;
        }
    }
    // No records are forgotten for the workers that commit before processing.
    assert!(forgotten > seeds.count() * 2 * 600, "{forgotten}");
}

#[test]
fn findings_under_random_faults_are_unchanged() {
    compare_under_random_faults(0..3);
}

#[test]
#[ignore = "long"]
fn findings_under_many_random_faults_are_unchanged() {
    compare_under_random_faults(3..60);
}

/// Changes entries on their way to the checks.
struct Changed<F>(Checks, F);

impl<F: FnMut(&mut Entry)> Observer for Changed<F> {
    fn event(&mut self, at: At, node: NodeId, event: &Event) {
        self.0.event(at, node, event);
    }

    fn entry(&mut self, entry: &Entry) {
        let mut entry = entry.clone();
        self.1(&mut entry);
        self.0.entry(&entry);
    }

    fn tick(&mut self, at: At, awaited: &[NodeId], hindered: &[NodeId]) {
        self.0.tick(at, awaited, hindered);
    }
}

/// The record that the following tests change. It is sent in the first half of the trial.
const CHANGED: Uid = Uid(600);

fn judge_changed(change: impl FnMut(&mut Entry)) -> Judged {
    let scenario = scenario(IDEMPOTENT, "after", false, "");
    let checks = checks(&scenario, Some(1)).with_rules(|rule| rule.name == "content");
    let (report, Changed(checks, _)) = run(&scenario, 0, Changed(checks, change));
    assert!(checks.has_forgotten(CHANGED));
    judge(checks, &report)
}

#[test]
fn a_record_is_judged_before_it_is_forgotten() {
    let judged = judge_changed(|entry| {
        if let What::SendInvoked(record) = &mut entry.what
            && record.uid == CHANGED
        {
            record.fingerprint ^= 1;
        }
    });
    assert!(has(&judged, Check::Corruption));
    assert_eq!(judged.undecided, None);
}

#[test]
fn a_forgotten_record_that_is_delivered_again_prevents_a_pass() {
    let mut first = None;
    let judged = judge_changed(|entry| {
        if let What::Polled(records) = &mut entry.what {
            first = first.or(records.iter().copied().find(|record| record.uid == Some(CHANGED)));
            if entry.at.time.seconds() > 75.0 {
                *records = first.into_iter().collect();
            }
        }
    });
    assert!(judged.undecided.unwrap().starts_with("a deleted record came back"));
}
