//! Shrinking and `why` on planted bugs.

use reports::diagnosis::PartKind;
use sim_scenario::scenario::parse::quirk_set;

use super::*;
use crate::load::files::load_one;
use crate::load::shipped;
use crate::trial::{Wanted, run};

const TRIALS: Trials<'static> = Trials {
    executor: &run,
    quick: None,
    programs: &[],
    threads: 2,
};

fn word(scenario: &Scenario, seed: u64) -> Word {
    run(scenario, seed, Wanted::default()).judgement.word
}

/// A shipped scenario with a quirk, and the first seed that fails.
fn failing(name: &str, quirk: &str) -> (Scenario, u64) {
    let mut scenario = load_one(&shipped::path(name)).expect("it is shipped").scenario;
    scenario.quirks = vec![quirk.to_owned()];
    scenario.quirk_set = quirk_set(&scenario.quirks);
    let fails = |seed: &u64| word(&scenario, *seed) == Word::Violation;
    let seed = (0..50).find(fails).expect("the scenario finds the quirk");
    (scenario, seed)
}

#[test]
#[ignore = "long"]
fn a_drawn_trial_keeps_its_digest_as_a_file_with_fixed_faults() {
    for name in [
        "clients",
        "conversations",
        "disks",
        "groups",
        "power",
        "quorum",
        "storage",
    ] {
        let scenario = load_one(&shipped::path(&format!("swarm/short-{name}")))
            .unwrap()
            .scenario;
        for seed in 0..3 {
            let mut document = document::Document::of(&explicit(&scenario, seed)).unwrap();
            document.remove_defaults(&[], |_| false);
            let read = document.read(name, &[]).unwrap();
            let [before, after] = [&scenario, &read].map(|of| run(of, seed, Wanted::default()).digest);
            assert!(read.nemesis.is_none() && before == after, "{name}, seed {seed}");
        }
    }
}

#[test]
fn a_shrunk_file_fails_by_itself_and_needs_each_fault_and_its_quirk() {
    let (scenario, seed) = failing("swarm/short-retries", "dedupe-window-missing");
    let Shrinking { signature, shrunk, .. } = shrink(TRIALS, &scenario, seed, &|_| true).unwrap();
    let read = document::read("shrunk", &shrunk.scenario, &[]).unwrap();
    let failure = read.failure.clone().expect("the file records its failure");
    let outcome = run(&read, failure.seed, Wanted::default());
    assert_eq!(outcome.judgement.signature.as_ref(), Some(&signature));
    assert_eq!(
        (failure.signature, failure.digest),
        (signature.clone(), format!("{:016x}", outcome.digest))
    );
    assert!(
        shrunk.is_minimal && shrunk.after.events * 4 < shrunk.before.events,
        "{shrunk:?}"
    );
    assert!((1..shrunk.before.faults).contains(&shrunk.after.faults), "{shrunk:?}");
    let kept = shrunk
        .parts
        .iter()
        .filter(|of| of.is_kept && of.part.kind == PartKind::Fault);
    assert_eq!(kept.count(), read.faults.len());
    for index in 0..read.faults.len() {
        let mut less = read.clone();
        less.faults.remove(index);
        let judgement = run(&less, failure.seed, Wanted::default()).judgement;
        assert_ne!(judgement.signature.as_ref(), Some(&signature), "without fault {index}");
    }
    let sound = Scenario {
        quirk_set: quirk_set(&[]),
        ..read
    };
    run(&sound, failure.seed, Wanted::default()).assert_pass();
}

#[test]
fn a_budget_ends_the_search_at_the_same_file_on_any_number_of_threads() {
    let (scenario, seed) = failing("swarm/short-retries", "dedupe-window-missing");
    let [one, three] = [1, 3].map(|threads| {
        let trials = Trials { threads, ..TRIALS };
        shrink(trials, &scenario, seed, &|count| count < 20).unwrap().shrunk
    });
    assert_eq!(one, three);
    assert!(!one.is_minimal && one.after.events < one.before.events, "{one:?}");
}

#[test]
fn a_trial_that_passes_is_not_diagnosed() {
    let scenario = document::read("calm", "duration = '1s'", &[]).unwrap();
    for error in [
        shrink(TRIALS, &scenario, 0, &|_| true).err(),
        why(TRIALS, &scenario, 0, 1).err(),
    ] {
        assert!(matches!(error, Some(DiagnoseError::NoFailure(Word::Pass))));
    }
}

/// A scenario in which a restarted broker can register only once its old session has expired, which takes longer than
/// `settle`.
const RESTART: &str = "duration = '16s'\nsettle = '3s'\n\
    cluster = { brokers = 2, controllers = 1, config = { 'broker.session.timeout.ms' = 6000 } }\n\
    topics = [{ name = 'orders', partitions = 1, replication_factor = 2 }]\n\
    faults = [{ at = '3s', for = '100ms', pause = 'broker 2' }, { at = '4s', for = '1s', kill = 'broker 2' }]";

#[test]
fn a_shrunk_failure_to_settle_passes_without_its_bug() {
    // Simulate a bug that is not a quirk: sessions never expire.
    let with_bug = |scenario: &Scenario, seed, options: Wanted<'_>| {
        let mut scenario = scenario.clone();
        scenario.cluster.config.broker_session_timeout_ms = 3_600_000;
        run(&scenario, seed, options)
    };
    let trials = Trials {
        executor: &with_bug,
        ..TRIALS
    };
    let original = document::read("restart", RESTART, &[]).unwrap();
    let Shrinking { shrunk, scenario, .. } = shrink(trials, &original, 0, &|count| count < 60).unwrap();
    assert!(
        shrunk.after.faults == 1 && scenario.duration < original.duration / 2,
        "{shrunk:?}"
    );
    run(&scenario, shrunk.seed, Wanted::default()).assert_as_expected();

    let hurried = Scenario {
        settle: original.settle,
        ..scenario
    };
    assert_eq!(word(&hurried, shrunk.seed), Word::Inconclusive);
}

#[test]
fn a_missed_measure_keeps_its_load_and_its_fault() {
    let text = format!(
        "{RESTART}\nproducers = [{{ name = 'shop', topic = 'orders', rate = 10 }}]\n\
         measures = [{{ that = 'acked(shop)', above = 4, from = '5s', until = '8s', aggregate = 'mean' }}]"
    );
    let original = document::read("measure", &text, &[]).unwrap();
    let Shrinking {
        shrunk, mut scenario, ..
    } = shrink(TRIALS, &original, 0, &|count| count < 20).unwrap();
    assert_eq!((scenario.faults.len(), &scenario.producers), (1, &original.producers));
    scenario.faults.clear();
    assert_eq!(word(&scenario, shrunk.seed), Word::Pass);
}
