//! Mutates the histories of full trials, which have every kind of event. One event or entry is dropped, duplicated, or
//! has one field changed. Each mutation is tried at several positions: some check must notice it at least once, or
//! `as_good.txt` must say why none does.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use broker_core::trace::Event;
use broker_core::types::{NodeId, Offset, TopicPartition};
use bytes::Bytes;
use sim_check::Checks;
use sim_events::history::{At, Entry, Link, Observer, Traffic};
use sim_scenario::scenario::Scenario;
use sim_scenario::scenario::parse::parse_sources;
use sim_scenario::toml_file::sources::Sources;
use sim_world::world;

use super::transactions::is_of_transactions;
use super::{mutants, of_event_in_trial};
use crate::altered::{finish, run};
use crate::script::Step;

/// The number of trials in which a mutation is tried.
const TRIES: usize = 70;

const SWARMS: [&str; 13] = [
    "expiry",
    "replication",
    "truncations",
    "upkeep",
    "disks",
    "cuts",
    "power",
    "quorum",
    "elections",
    "clients",
    "groups",
    "coordinators",
    "consumer-protocol",
];

/// Shows the checks a trial in which the step at `index` is replaced by `others`.
struct Replacing<'a> {
    checks: Checks,
    steps: Vec<Step>,
    index: usize,
    others: &'a [Step],
}

impl Replacing<'_> {
    fn show(&mut self, at: At, incarnation: u32, step: Step) {
        let shown = if self.steps.len() == self.index {
            self.others
        } else {
            std::slice::from_ref(&step)
        };
        for step in shown {
            match step {
                Step::Event(node, event) => self.checks.event(at, *node, event),
                Step::Line(process, what) => self.checks.entry(&Entry {
                    at,
                    process: *process,
                    incarnation,
                    what: what.clone(),
                }),
                _ => unreachable!("only facts and lines are kept"),
            }
        }
        self.steps.push(step);
    }
}

impl Observer for Replacing<'_> {
    fn event(&mut self, at: At, node: NodeId, event: &Event) {
        self.show(at, 0, Step::Event(node, event.clone()));
    }

    fn entry(&mut self, entry: &Entry) {
        self.show(
            entry.at,
            entry.incarnation,
            Step::Line(entry.process, entry.what.clone()),
        );
    }

    fn traffic(&mut self, at: At, link: Link, traffic: Traffic<'_>) {
        self.checks.traffic(at, link, traffic);
    }

    fn tick(&mut self, at: At, awaited: &[NodeId], hindered: &[NodeId]) {
        self.checks.tick(at, awaited, hindered);
    }

    fn segments(&mut self, node: NodeId, segments: &[(TopicPartition, Offset, Bytes)]) {
        self.checks.segments(node, segments);
    }

    fn node_congested(&mut self, at: At, node: NodeId, until: sim_events::history::SimTime) {
        self.checks.node_congested(at, node, until);
    }

    fn settled(&self, _now: At) -> Result<(), Vec<String>> {
        if self.checks.findings().is_clean() {
            self.checks.settled()
        } else {
            Ok(())
        }
    }
}

/// Returns whether the mutated history is clean, and the original history.
fn judge(scenario: &Scenario, seed: u64, index: usize, others: &[Step]) -> (bool, Vec<Step>) {
    let checks = Checks::of(&sim_check::Contract::of(scenario, &world::names(scenario, &[])).with_self_test());
    let (report, seen) = run(
        scenario,
        seed,
        Replacing {
            checks,
            steps: Vec::new(),
            index,
            others,
        },
    );
    (finish(seen.checks, &report).is_clean(), seen.steps)
}

/// Whether a later cleaner pass over the same replica would hide a mutation of this pass.
fn is_superseded(step: &Step, later: &[Step]) -> bool {
    let cleaned = |step: &Step| match step {
        Step::Event(node, Event::LogCleaned(pass)) => Some((*node, pass.partition)),
        _ => None,
    };
    cleaned(step).is_some_and(|replica| later.iter().any(|step| cleaned(step) == Some(replica)))
}

/// The index of one step of each kind, with the kind's name.
fn one_of_each(steps: &[Step]) -> impl Iterator<Item = (String, usize)> {
    let mut indices: BTreeMap<String, Vec<usize>> = BTreeMap::new();
    for (index, step) in steps.iter().enumerate() {
        let text = match step {
            _ if is_superseded(step, &steps[index + 1..]) => continue,
            Step::Event(_, event) => format!("{event:?}"),
            Step::Line(_, what) => format!("{what:?}"),
            _ => continue,
        };
        indices
            .entry(text.chars().take_while(char::is_ascii_alphabetic).collect())
            .or_default()
            .push(index);
    }
    indices
        .into_iter()
        .map(|(kind, indices)| (kind, indices[indices.len() * 2 / 3]))
}

/// The possible replacements for a step, by mutation name.
fn changes(kind: &str, step: &Step) -> BTreeMap<String, Vec<Step>> {
    let mut changed = mutants(step);
    if let Step::Event(node, event) = step {
        changed.extend(
            of_event_in_trial(event)
                .into_iter()
                .map(|(name, event)| (name, Step::Event(*node, event))),
        );
    }
    let structural = [
        (format!("{kind}.missing"), Vec::new()),
        (format!("{kind}.twice"), vec![step.clone(); 2]),
    ];
    changed
        .into_iter()
        .map(|(name, step)| (name, vec![step]))
        .chain(structural)
        .collect()
}

/// The shipped scenario `swarm/short-NAME`, with the files that it includes.
fn swarm(name: &str) -> Scenario {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scenarios/swarm");
    let read = |file: &str| std::fs::read_to_string(folder.join(file)).expect("it is shipped");
    let included = |text: &str| Some(text.strip_prefix("include = \"")?.split_once('"')?.0.to_owned());
    let file = format!("short-{name}.toml");
    let mut sources = Sources::one(&file, &read(&file));
    while let Some(file) = included(sources.last()) {
        sources.include(&file, &read(&file));
    }
    let parsed = parse_sources(&format!("swarm/short-{name}"), sources, &[]);
    parsed.expect("it is valid").scenario
}

#[test]
fn changes_of_a_poll_are_caught() {
    hunt(&["replication"], 8, |kind| kind == "Polled");
}

#[test]
fn changes_of_a_share_partition_are_caught() {
    hunt(&["share-calm"], 4, |kind| kind == "SharePartitionChanged");
}

#[test]
#[ignore = "long"]
fn every_change_of_one_event_is_caught_somewhere_or_as_good() {
    hunt(&SWARMS, 450, |kind| {
        !is_of_transactions(kind) && !is_of_operations(kind) && !is_of_settings(kind) && !is_of_share_groups(kind)
    });
}

#[test]
#[ignore = "long"]
fn the_same_holds_for_transactions() {
    hunt(&["exactly-once", "transaction-coordinators"], 120, is_of_transactions);
}

#[test]
#[ignore = "long"]
fn the_same_holds_for_operations() {
    hunt(&["moves", "moves-zones", "moves-drain"], 45, is_of_operations);
}

#[test]
#[ignore = "long"]
fn the_same_holds_for_share_groups() {
    hunt(&["share-calm", "share", "share-state"], 45, is_of_share_groups);
}

fn is_of_share_groups(kind: &str) -> bool {
    kind.starts_with("Share") || kind == "GroupOverridesChanged"
}

fn is_of_operations(kind: &str) -> bool {
    [
        "PartitionReassigning",
        "ReplicaRemoved",
        "BrokerUnregistered",
        "RackRegistered",
        "FetchRedirected",
    ]
    .contains(&kind)
}

/// Whether a kind of event concerns settings. Such events matter in too few trials of a swarm, so `throttling`,
/// `authorization` and `omissions` alter them instead. Only real admin clients configure groups.
fn is_of_settings(kind: &str) -> bool {
    kind.ends_with("Configured")
        || kind.ends_with("Throttled")
        || ["QuotaChanged", "AclChanged", "AccessDecided"].contains(&kind)
}

/// Tries the mutations of the selected kinds of steps, in this many trials of these swarms.
fn hunt(swarms: &[&str], trials: u64, is_selected: fn(&str) -> bool) {
    let swarms: Vec<Scenario> = swarms.iter().copied().map(swarm).collect();
    let as_good: Vec<&str> = include_str!("as_good.txt")
        .lines()
        .filter_map(|line| line.split_once(':'))
        .flat_map(|(names, _)| names.split(' '))
        .collect();
    let (mut kinds, mut caught, mut missed) = (BTreeSet::new(), BTreeSet::new(), BTreeMap::<String, usize>::new());
    for (seed, swarm) in (0..trials).zip(swarms.iter().cycle()) {
        let scenario = &*swarm.case(seed);
        let (is_clean, steps) = judge(scenario, seed, usize::MAX, &[]);
        assert!(is_clean, "{} with seed {seed}", scenario.name);
        for (kind, index) in one_of_each(&steps).filter(|(kind, _)| is_selected(kind)) {
            for (name, others) in changes(&kind, &steps[index]) {
                if caught.contains(&name)
                    || missed.get(&name) == Some(&TRIES)
                    || as_good.iter().any(|listed| name.starts_with(listed))
                {
                    continue;
                }
                if judge(scenario, seed, index, &others).0 {
                    *missed.entry(name).or_default() += 1;
                } else {
                    missed.remove(&name);
                    caught.insert(name);
                }
            }
            kinds.insert(kind);
        }
    }
    let variants = include_str!("../../../../../broker-core/src/trace/mod.rs")
        .lines()
        .filter_map(|line| line.trim().strip_suffix("),")?.split_once('('));
    let absent: Vec<&str> = variants
        .map(|(kind, _)| kind)
        .filter(|kind| is_selected(kind) && !kinds.contains(*kind))
        .collect();
    assert!(
        missed.is_empty() && absent.is_empty(),
        "{} caught; missed: {missed:?}; in no trial: {absent:?}",
        caught.len()
    );
}
