//! A seed must always give the same digest: in another process, on any number of threads, in any order of seeds and in
//! any build profile.
//!
//! The test executable also serves as the second process: with [`CHILD`] set, it prints digests instead of running
//! tests. `determinism.digests` pins the digests for each version of Trial.

#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "the leaks that are planted here are the point"
)]

use std::collections::{BTreeSet, HashMap};
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};
use std::thread;
use std::time::SystemTime;

use libtest_mimic::{Failed, Trial};
use sim::program::{ProducerConfig, ProducerRecord};
use sim::trial::{Keep, Wanted, run};
use sim_runner::load::files;
use sim_runner::trial::run_with_leak;
use sim_scenario::faults::registry;
use sim_scenario::scenario::Scenario;

/// The environment variable that is set in the second process, to the name of the leak to plant, or `none`.
const CHILD: &str = "TRIAL_DETERMINISM_CHILD";
const VERSION: &str = env!("CARGO_PKG_VERSION");
const SEEDS: [u64; 4] = [0, 1, 2, 3];
const EVERY_FAULT: &str = "tests/suites/determinism";
const EVERY_OPERATION: &str = "tests/suites/determinism_operations";
const SCENARIOS: [&str; 8] = [
    "scenarios/durability/nemesis",
    "scenarios/ordering/retries-with-idempotence",
    "scenarios/durability/power-loss-lazy-flush",
    "scenarios/groups/nemesis-classic",
    "scenarios/groups/nemesis-consumer-protocol",
    EVERY_FAULT,
    "scenarios/transactions/exactly-once",
    EVERY_OPERATION,
];

/// The digests of all trials, run sequentially on one thread.
static DIGESTS: LazyLock<Vec<String>> = LazyLock::new(|| all_trials().into_iter().map(digest).collect());

type Test = fn() -> Result<(), Failed>;

/// A source of nondeterminism. It is called outside the trial, and returns a function that a program calls inside the
/// trial.
type Leak = fn() -> Box<dyn Fn() -> u64 + Send + Sync>;

/// Sources of state that come from outside the trial and do not depend on the seed. Maps and clocks used inside a trial
/// are simulated.
const LEAKS: [(&str, Leak); 4] = [
    ("the order of a randomly seeded map", || {
        let map: HashMap<u64, ()> = (0..64).map(|key| (key, ())).collect();
        Box::new(move || map.keys().fold(0, |hash, key| hash.wrapping_mul(67).wrapping_add(*key)))
    }),
    ("the wall clock", || {
        let start = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
        let start = start.expect("it is later than 1970");
        Box::new(move || start.as_nanos() as u64)
    }),
    ("a static", || {
        static CALLS: AtomicU64 = AtomicU64::new(0);
        Box::new(|| CALLS.fetch_add(1, Ordering::Relaxed))
    }),
    ("the process id", || Box::new(|| std::process::id().into())),
];

/// A hash map and the wall clock again, but used inside the trial, where they are deterministic.
const SIMULATED: Leak = || {
    Box::new(|| {
        let map: HashMap<u64, ()> = (0..64).map(|key| (key, ())).collect();
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
        map.keys().next().expect("it has keys") + now.expect("it is later than 1970").as_nanos() as u64
    })
};

/// Prints the digests if this is the second process, and returns whether it is.
pub fn run_if_child() -> bool {
    let Ok(leak_name) = std::env::var(CHILD) else {
        return false;
    };
    match LEAKS.iter().find(|(name, _)| *name == leak_name) {
        Some((_, leak)) => println!("{}", digest_with(*leak)),
        None => println!("{}", DIGESTS.join("\n")),
    }
    true
}

pub fn trials() -> Vec<Trial> {
    let tests: [(&str, Test); 7] = [
        ("every kind of fault takes effect", every_kind_of_fault_takes_effect),
        ("the same in another process", the_same_in_another_process),
        ("the same on two threads in reverse order", the_same_on_two_threads),
        ("another seed is another trial", another_seed_is_another_trial),
        ("the digests are those of this version", the_digests_are_pinned),
        ("caught: faults moved by a nanosecond", moved_faults_are_caught),
        ("simulated maps and clocks do not leak", simulated_sources_do_not_leak),
    ];
    // These tests are ignored by default, because the pinned digests already compare their trials with another run.
    let is_long = |name: &str| name.starts_with("the same ");
    let tests =
        tests.map(|(name, test)| Trial::test(format!("determinism::{name}"), test).with_ignored_flag(is_long(name)));
    let leaks =
        LEAKS.map(|(name, leak)| Trial::test(format!("determinism::caught: {name}"), move || is_caught(name, leak)));
    tests.into_iter().chain(leaks).collect()
}

fn load(name: &str) -> Scenario {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../{name}.toml"));
    files::load_one(&file).expect("it is valid").scenario
}

fn all_trials() -> Vec<(&'static str, u64)> {
    let of_scenario = |name| SEEDS.map(|seed| (name, seed));
    SCENARIOS.into_iter().flat_map(of_scenario).collect()
}

fn digest((name, seed): (&str, u64)) -> String {
    let outcome = run(&load(name), seed, Wanted::default());
    assert!(outcome.events > 10_000, "{name} has only {} events", outcome.events);
    if [EVERY_FAULT, EVERY_OPERATION].contains(&name) {
        assert_eq!(outcome.idle_faults, [""; 0], "faults without effect at seed {seed}");
    }
    format!("{:016x}", outcome.digest)
}

fn in_another_process(leak: &str) -> Result<Vec<String>, Failed> {
    let output = Command::new(std::env::current_exe()?).env(CHILD, leak).output()?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into_owned().into());
    }
    Ok(String::from_utf8(output.stdout)?.lines().map(str::to_owned).collect())
}

fn every_kind_of_fault_takes_effect() -> Result<(), Failed> {
    const OTHERS: [&str; 4] = [
        "scenarios/history/allow-everyone-despite-acls",
        "scenarios/operations/journal-stalls",
        "scenarios/operations/replicas-destroyed-election",
        "scenarios/operations/reset-by-duration",
    ];
    let names = [EVERY_FAULT, EVERY_OPERATION].into_iter().chain(OTHERS);
    let kinds = names
        .flat_map(|name| load(name).faults)
        .map(|planned| planned.fault.entry().key.name);
    // These faults affect only real clients, and their own tests check determinism in virtual time.
    let kinds = kinds.chain(["revoke", "stall", "http_error"]);
    assert_eq!(kinds.collect::<BTreeSet<_>>(), BTreeSet::from(registry::NAMES));
    // `digest` panics if a fault has no effect.
    digest((EVERY_FAULT, SEEDS[0]));
    digest((EVERY_OPERATION, SEEDS[0]));
    for name in OTHERS {
        let outcome = run(&load(name), SEEDS[0], Wanted::default());
        assert_eq!(outcome.faults_fired(), outcome.plan.len() as u64, "{name}");
    }
    Ok(())
}

fn the_same_in_another_process() -> Result<(), Failed> {
    assert_eq!(in_another_process("none")?, *DIGESTS);
    Ok(())
}

fn the_same_on_two_threads() -> Result<(), Failed> {
    let trials = all_trials();
    let (first, second) = trials.split_at(trials.len() / 2);
    let halves = thread::scope(|scope| {
        let reversed = |half: &[_]| half.iter().rev().copied().map(digest).collect::<Vec<_>>();
        let threads = [second, first].map(|half| scope.spawn(move || reversed(half)));
        threads.map(|thread| thread.join().expect("no trial panics"))
    });
    let mut digests = halves.concat();
    digests.reverse();
    assert_eq!(digests, *DIGESTS);
    Ok(())
}

fn another_seed_is_another_trial() -> Result<(), Failed> {
    assert_eq!(DIGESTS.iter().collect::<BTreeSet<_>>().len(), DIGESTS.len());
    Ok(())
}

/// A stored trial names the version that ran it, so each version must have one set of digests, whatever the build
/// profile.
fn the_digests_are_pinned() -> Result<(), Failed> {
    let lines = include_str!("determinism.digests").lines();
    let lines = lines.filter(|line| !line.starts_with('#'));
    let pinned: Vec<(&str, &str)> = lines.filter_map(|line| line.split_once(' ')).collect();
    let versions: BTreeSet<&str> = pinned.iter().map(|(version, _)| *version).collect();
    assert_eq!(versions.len(), pinned.len(), "a version is pinned twice");
    let digests = DIGESTS.join(" ");
    if pinned.last() == Some(&(VERSION, &digests)) {
        return Ok(());
    }
    let advice = match versions.contains(VERSION) {
        true => "the digests have changed. If that is intended, raise the version in Cargo.toml, and append it",
        false => "this version has no digests yet. Append it",
    };
    Err(format!("{advice} to determinism.digests with these:\n{digests}").into())
}

/// The digest of a trial whose program sends what `leak` returns as its key. Its timing does not depend on the leak.
fn digest_with(leak: Leak) -> String {
    let source = Arc::new(leak());
    let scenario = "duration = \"3s\"\ncluster = { brokers = 1 }\ntopics = [{ name = \"orders\" }]";
    let trial = sim::trial::Trial::from_toml(scenario).program("app", move |env| {
        let source = Arc::clone(&source);
        async move {
            let producer = env.producer(ProducerConfig::default());
            let record = ProducerRecord::to("orders").key(source().to_be_bytes());
            producer.send(record).await.expect("there are no faults");
        }
    });
    format!("{:016x}", trial.keep(Keep::Nothing).run(0).assert_pass().digest)
}

fn simulated_sources_do_not_leak() -> Result<(), Failed> {
    assert_eq!(digest_with(SIMULATED), digest_with(SIMULATED));
    Ok(())
}

fn moved_faults_are_caught() -> Result<(), Failed> {
    let scenario = load(SCENARIOS[0]);
    let [unmoved, moved] = [|| 0, || 1].map(|by| format!("{:016x}", run_with_leak(&scenario, SEEDS[0], by).digest));
    assert_eq!(unmoved, digest((SCENARIOS[0], SEEDS[0])));
    assert_ne!(moved, unmoved);
    Ok(())
}

/// Asserts that a leak changes the digest, either in a second run or in a second process.
fn is_caught(name: &str, leak: Leak) -> Result<(), Failed> {
    let first = digest_with(leak);
    let is_caught = digest_with(leak) != first || in_another_process(name)? != [first];
    assert!(is_caught, "{name} went unnoticed");
    Ok(())
}
