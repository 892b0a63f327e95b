//! Each swarm file must reach the situations that it was written for, within the few trials that a short hunt gives it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use sim::trial::{Wanted, run};
use sim_events::checks::Clause;
use sim_runner::load::files;
use sim_scenario::scenario::Scenario;

/// Each of `situations` is a coverage mark, or `FIRST, then SECOND` for two consecutive marks on one node.
fn assert_reaches(name: &str, situations: &[&str]) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../scenarios/swarm/short-{name}.toml"));
    let scenario = files::load_one(&path).unwrap().scenario;
    let mut missing = BTreeSet::from_iter(situations.iter().copied());
    for seed in 0..60 {
        let options = Wanted {
            reached: true,
            ..Wanted::default()
        };
        for ((first, second), ..) in run(&scenario, seed, options).reached.orders() {
            missing.remove(&*second.to_string());
            if let Some(first) = first {
                missing.remove(&*format!("{first}, then {second}"));
            }
        }
        if missing.is_empty() {
            return;
        }
    }
    panic!("{name} does not reach {missing:#?}");
}

#[test]
fn logs_are_recovered_with_open_transactions() {
    let situations = [
        "a log was recovered with its indexes, then a new follower had an open transaction",
        "a new leader had an open transaction",
    ];
    assert_reaches("transaction-recovery", &situations);
}

#[test]
fn logs_are_truncated_with_open_transactions() {
    assert_reaches("transaction-truncations", &["a truncated log had an open transaction"]);
}

#[test]
fn markers_time_out_and_lack_replicas() {
    let situations = [
        "WriteTxnMarkers was answered RequestTimedOut",
        "WriteTxnMarkers was answered NotEnoughReplicas",
    ];
    assert_reaches("transaction-markers", &situations);
}

#[test]
fn transactions_time_out_and_their_ids_expire() {
    let situations = ["a transaction timed out", "a transactional id expired"];
    assert_reaches("transaction-timeouts", &situations);
}

#[test]
fn changed_settings_take_effect() {
    let situations = ["a topic's configs were set", "Produce was answered MessageTooLarge"];
    assert_reaches("storage-settings", &situations);
    let situations = ["a topic's configs were set, then a leader refused records"];
    assert_reaches("replication-settings", &situations);
}

#[test]
fn topics_are_deleted_with_committed_offsets() {
    for name in ["deleted-topics", "transaction-deleted-topics"] {
        assert_reaches(name, &["a committed position went with its topic"]);
    }
}

#[test]
fn partitions_move_and_brokers_leave() {
    let situations = [
        "a replica was removed",
        "a broker was unregistered",
        "AlterPartition was answered NewLeaderElected",
    ];
    assert_reaches("moves", &situations);
}

/// The scenarios in a folder of `scenarios`.
fn scenarios_in(folder: &str) -> Vec<Scenario> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios").join(folder);
    let paths: BTreeSet<_> = folder.read_dir().unwrap().map(|entry| entry.unwrap().path()).collect();
    let files = paths
        .iter()
        .filter(|path| path.extension().is_some_and(|ending| ending == "toml"));
    files.map(|path| files::load_one(path).unwrap().scenario).collect()
}

/// A producer's backlog fills its batches. If a full batch is larger than a segment, no record ever gets through.
#[test]
#[ignore = "long"]
fn no_swarm_draws_a_batch_that_exceeds_a_segment() {
    let mut doomed = BTreeSet::new();
    for swarm in scenarios_in("swarm") {
        for case in (0..12).map(|seed| swarm.case(seed)) {
            for producers in &case.producers {
                let mut topics = case
                    .topics
                    .iter()
                    .filter(|topic| producers.topics.contains(&topic.name));
                if topics.any(|topic| u64::from(producers.config.batch_size) > topic.config.segment_bytes) {
                    doomed.insert(format!("{}: {}", swarm.name, producers.name));
                }
            }
        }
    }
    assert_eq!(doomed, BTreeSet::new());
}

#[test]
#[ignore = "long"]
fn swarms_draw_their_features_independently() {
    // Skip these swarms, which replace the scripted faults of the files that they include.
    let without_faults = ["calm", "load"];
    for swarm in scenarios_in("swarm") {
        if without_faults.iter().any(|ending| swarm.name.ends_with(ending)) {
            continue;
        }
        let mut missing = BTreeSet::from_iter((0..4).flat_map(|one| (0..one).map(move |other| (one, other))));
        for seed in 0..2000 {
            let case = swarm.case(seed);
            let plan = sim_scenario::nemesis::plan(&case, seed);
            let has = |kind| plan.iter().any(|planned| planned.fault.entry().key.name == kind);
            let features = [
                !case.cluster.zones.is_empty(),
                has("quota"),
                has("throttle_replication"),
                has("reassign"),
            ];
            missing.retain(|&(one, other)| !(features[one] && features[other]));
            if missing.is_empty() {
                break;
            }
        }
        assert!(missing.is_empty(), "{} never combines {missing:?}", swarm.name);
    }
}

/// Prints the number of trials in which each clause excused each check. Setting `TRIAL_CLAUSE_SEEDS` sets the number of
/// seeds per swarm, and also runs the first seed of the other scenarios.
#[test]
#[ignore = "long"]
fn clauses_excuse_only_the_checks_that_they_list() {
    let mut folders = vec![("swarm", 1)];
    if let Ok(seeds) = std::env::var("TRIAL_CLAUSE_SEEDS") {
        folders[0].1 = seeds.parse().unwrap();
        folders.extend(
            [
                "durability",
                "groups",
                "ordering",
                "regressions",
                "retention",
                "retries",
                "storage",
                "transactions",
            ]
            .map(|folder| (folder, 1)),
        );
    }
    let mut counts = BTreeMap::new();
    for clause in Clause::ALL {
        counts.extend(clause.excuses().iter().map(|check| ((*clause, *check), 0)));
    }
    for (folder, seeds) in folders {
        for scenario in scenarios_in(folder) {
            for seed in (scenario.seeds.start..).take(seeds) {
                let findings = run(&scenario, seed, Wanted::default()).findings;
                let pairs = findings
                    .kept()
                    .iter()
                    .filter_map(|finding| Some((finding.clause?, finding.check)));
                for pair in BTreeSet::from_iter(pairs) {
                    *counts
                        .get_mut(&pair)
                        .unwrap_or_else(|| panic!("{pair:?} is not listed")) += 1;
                }
            }
        }
    }
    for ((clause, check), trials) in counts {
        println!("{trials:>6} {} {}", clause.name(), check.name());
    }
}
