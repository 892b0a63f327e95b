//! Splits a scenario into its demands (faults, load and requirements) and its design, for comparison with a baseline.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use reports::demands::{Demand, Demands, Dimension, Kind};
use reports::requirements;
use sim_scenario::faults::link::Link;
use sim_scenario::faults::slow_disk::SlowDisk;
use sim_scenario::faults::slow_program::SlowProgram;
use sim_scenario::faults::{PlannedFault, Target};
use sim_scenario::scenario::measures::{Aggregate, MetricKind};
use sim_scenario::scenario::pipeline_names::input_name;
use sim_scenario::scenario::{Guarantee, Keys, Measure, RateCurve, Scenario};

use super::identity::hash;
use crate::trial::outcome::{Limit, Limited};

/// If a scenario leaves some amounts to the seed, they are averaged over this many seeds.
const DRAWS: u64 = 32;

/// A scenario's demands, and the hashes of its design.
pub fn of(scenario: &Scenario) -> Demands {
    let draws = if scenario.cases.is_some() { DRAWS } else { 1 };
    let mut drawn: BTreeMap<(String, usize), Vec<Demand>> = BTreeMap::new();
    let mut parts = BTreeSet::new();
    for seed in 0..draws {
        let case = scenario.case(seed);
        let mut name_counts: BTreeMap<String, usize> = BTreeMap::new();
        for demand in [faults(&case), load(&case), required(&case)].concat() {
            let number = name_counts.entry(demand.name.clone()).or_default();
            *number += 1;
            drawn.entry((demand.name.clone(), *number)).or_default().push(demand);
        }
        parts.extend(design(&case));
    }
    let mean = |all: Vec<Demand>| {
        let mut mean = all[0].clone();
        for (dimension, amount) in &mut mean.amounts {
            *amount = all.iter().filter_map(|one| one.amounts.get(dimension)).sum::<f64>() / all.len() as f64;
        }
        if mean.kind == Kind::Fault {
            let share = all.len() as f64 / draws as f64;
            mean.amounts.insert(Dimension::ShareOfSeeds, share);
        }
        mean
    };
    Demands {
        items: drawn.into_values().map(mean).collect(),
        allowed: scenario.allow.iter().cloned().collect(),
        accepted: scenario.accepted.clone(),
        design: parts,
    }
}

fn demand<const N: usize>(kind: Kind, name: impl Into<String>, amounts: [(Dimension, f64); N]) -> Demand {
    Demand {
        kind,
        name: name.into(),
        amounts: amounts.into(),
    }
}

fn ms(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

fn faults(scenario: &Scenario) -> Vec<Demand> {
    let mut all = Vec::from_iter(scenario.faults.iter().flat_map(|one| fault(one, scenario.duration)));
    if let Some(nemesis) = &scenario.nemesis {
        let amounts = [
            (Dimension::Period, ms(nemesis.stop.saturating_sub(nemesis.start))),
            (Dimension::Interval, ms(nemesis.interval)),
            (Dimension::Duration, ms(nemesis.duration)),
            (Dimension::Targets, nemesis.max_concurrent.into()),
        ];
        all.push(demand(Kind::Fault, "the nemesis", amounts));
        if !nemesis.recoverable {
            all.push(demand(Kind::Fault, "a nemesis without `recoverable`", []));
        }
        for (drawn, weight) in nemesis.weights.iter().filter(|(_, weight)| *weight > 0) {
            let name = format!("the nemesis's `{}`", drawn.weight.name);
            all.push(demand(Kind::Fault, name, [(Dimension::Weight, weight.into())]));
        }
    }
    let mut chances = Vec::new();
    for workers in &scenario.workers {
        chances.push(("poison", &workers.group, workers.poison));
    }
    for service in &scenario.services {
        chances.push(("failure", &service.name, service.failure));
        chances.push(("ambiguous", &service.name, service.ambiguous));
    }
    for (key, owner, chance) in chances.into_iter().filter(|(.., chance)| *chance > 0.0) {
        let name = format!("`{key}` in {owner}");
        all.push(demand(Kind::Fault, name, [(Dimension::Probability, chance)]));
    }
    all
}

/// The demands of a fault: one per target, so that adding a target does not look like a weakening. The fault's start
/// time is ignored.
fn fault(planned: &PlannedFault, end: Duration) -> Vec<Demand> {
    let PlannedFault {
        fault,
        timing: schedule,
        ..
    } = planned;
    let key = fault.entry().key.name;
    let times = [(Dimension::Times, planned.occurrences(end).len() as f64)];
    let mut full = demand(Kind::Fault, format!("{key} = {}", fault.write()), times);
    if fault.why_no_duration().is_none() {
        let length = planned.until.unwrap_or(end).min(end).saturating_sub(planned.at);
        full.amounts.insert(Dimension::Duration, ms(length));
    }
    let slow_disk = fault.of_kind::<SlowDisk>().map(|slow| (&slow.0, slow.1));
    if let Some((target, factor)) = slow_disk.or(fault.of_kind::<SlowProgram>().map(|slow| (&slow.0, slow.1))) {
        full.name = format!("{key} = \"{target}\"");
        full.amounts.insert(Dimension::Factor, factor);
    } else if let Some(link) = fault.of_kind::<Link>() {
        full.name = fault.text(&Target::to_string);
        let amounts = [(Dimension::Probability, link.drop), (Dimension::Delay, ms(link.delay))];
        full.amounts.extend(amounts);
    }
    if let Some(trigger) = &schedule.when {
        full.name += &format!(" when {trigger}");
    }
    if schedule.recoverable {
        full.name += " if recoverable";
    }
    let Some(targets) = fault.target() else {
        return vec![full];
    };
    full.amounts.insert(Dimension::Targets, targets.each().len() as f64);
    let part = |target: &Target| Demand {
        name: full.name.replace(&targets.to_string(), &target.to_string()),
        ..full.clone()
    };
    targets.each().iter().map(part).collect()
}

/// The load demands. A topic's load is summed over all its producers, so that they can be renamed, split and merged.
fn load(scenario: &Scenario) -> Vec<Demand> {
    let end = scenario.duration;
    let mut all = vec![demand(Kind::Load, "the scenario", [(Dimension::Duration, ms(end))])];
    let mut topics: BTreeMap<&String, Demand> = BTreeMap::new();
    for producers in scenario.producers.iter().filter(|one| !one.assumed_rate) {
        let share = 1.0 / producers.topics.len() as f64;
        let rate = producers.peak_rate(end) * f64::from(producers.count);
        for topic in &producers.topics {
            let load = topics.entry(topic);
            let load = load.or_insert_with(|| demand(Kind::Load, format!("the load on {topic}"), []));
            *load.amounts.entry(Dimension::Rate).or_default() += rate * share;
            *load.amounts.entry(Dimension::Records).or_default() += producers.records(Duration::ZERO, end) * share;
            let size = load.amounts.entry(Dimension::RecordSize).or_default();
            *size = size.max(producers.record_size.into());
            let (keys, skew) = match producers.keys.distribution {
                Keys::Zipf { exponent, .. } => ("the Zipf keys", exponent),
                Keys::Hot { share, .. } => ("the hot key", share),
                _ => continue,
            };
            let name = format!("{keys} of {topic}");
            all.push(demand(Kind::Fault, name, [(Dimension::Skew, skew)]));
        }
    }
    for request in &scenario.requests {
        let curve = RateCurve::new(request.rate.unwrap_or(0.0), &request.schedule);
        let [from, until] = [request.start, request.stop.unwrap_or(end).min(end)].map(|time| time.as_nanos() as u64);
        let amounts = [
            (Dimension::Rate, curve.peak(from, until)),
            (Dimension::Records, curve.records(from, until)),
        ];
        all.push(demand(Kind::Load, format!("the {} requests", request.name), amounts));
    }
    all.extend(topics.into_values());
    all
}

fn required(scenario: &Scenario) -> Vec<Demand> {
    let plain = |name: String| demand(Kind::Requirement, name, []);
    let seeds = [(Dimension::Seeds, (scenario.seeds.end - scenario.seeds.start) as f64)];
    let mut all = vec![
        demand(Kind::Requirement, "the file", seeds),
        demand(
            Kind::Requirement,
            "the time after `warm_up`",
            [(Dimension::From, ms(scenario.warm_up))],
        ),
    ];
    for limit in Limit::all(scenario) {
        let (name, amount) = (limit.open().name, limit.amount as f64);
        // `forbid` and `at_most` are two ways to write one limit.
        let (name, amount) = match (limit.on, limit.kind) {
            (Limited::Measure(_), _) => continue,
            (_, requirements::Kind::AtLeast) => (format!("at_least {name}"), (Dimension::Least, amount)),
            _ => (format!("the limit on {name}"), (Dimension::Most, amount)),
        };
        all.push(demand(Kind::Requirement, name, [amount]));
    }
    all.extend(scenario.measures.iter().map(|one| measure(one, scenario.warm_up)));
    all.extend(
        scenario
            .expect
            .names()
            .iter()
            .map(|name| plain(format!("expect {name}"))),
    );
    let invariants = scenario.invariants.iter();
    all.extend(invariants.map(|invariant| plain(format!("invariant {}", invariant.name))));
    for pipeline in &scenario.pipelines {
        let guarantees = [
            (pipeline.guarantee != Guarantee::AtMostOnce, "that loses nothing"),
            (pipeline.guarantee != Guarantee::AtLeastOnce, "that repeats nothing"),
            (pipeline.order.is_some(), "that keeps its order"),
        ];
        for (_, guarantee) in guarantees.into_iter().filter(|(is_made, _)| *is_made) {
            all.push(plain(format!("a pipeline from {} {guarantee}", input_name(pipeline))));
        }
    }
    all
}

fn measure(measure: &Measure, warm_up: Duration) -> Demand {
    let percentile = match measure.aggregate {
        _ if measure.above.is_some() || measure.within().is_some() => None,
        None | Some(Aggregate::Max) => Some(100.0),
        Some(Aggregate::P999) => Some(99.9),
        Some(Aggregate::P99) => Some(99.0),
        Some(Aggregate::P95) => Some(95.0),
        Some(Aggregate::P50) => Some(50.0),
        Some(_) => None,
    };
    // A longer period dilutes a mean or a share, so it is stricter only for a bound on the maximum.
    let covers_each = percentile == Some(100.0);
    let mut identity = measure.clone();
    identity.sustained = None;
    identity.aggregate = measure.aggregate.filter(|_| percentile.is_none());
    let window = if covers_each { String::new() } else { identity.window() };
    let mut demand = demand(Kind::Requirement, format!("measure {identity} {window}").trim_end(), []);
    let (max, min) = if measure.quantity.is_duration() {
        (Dimension::MostTime, Dimension::LeastTime)
    } else {
        (Dimension::Most, Dimension::Least)
    };
    let from = match measure.quantity.metric_kind() {
        MetricKind::Time => measure.from.max(warm_up),
        _ => measure.from,
    };
    let amounts = [
        (max, measure.below),
        (min, measure.above),
        (Dimension::Percentile, percentile),
        (Dimension::From, Some(ms(from))),
        (Dimension::Until, measure.until.map(ms)),
        (Dimension::Grace, Some(ms(measure.sustained.unwrap_or_default()))),
    ];
    let given = amounts.into_iter().filter_map(|(key, amount)| Some((key, amount?)));
    demand.amounts.extend(given);
    demand
}

/// Hashes the design: one hash per topic, client and service, and one for all other settings. Faults, load and
/// requirements are left out.
fn design(scenario: &Scenario) -> Vec<String> {
    let mut system = scenario.clone();
    for producers in &mut system.producers {
        (producers.rate, producers.count, producers.record_size) = (1.0, 1, 100);
        (producers.start, producers.stop) = (Duration::ZERO, None);
        (producers.keys.distribution, producers.keys.start, producers.keys.stop) = (Keys::None, None, None);
        producers.schedule.clear();
    }
    for workers in &mut system.workers {
        workers.poison = 0.0;
    }
    for service in &mut system.services {
        (service.failure, service.ambiguous) = (0.0, 0.0);
    }
    let mut file: toml::Table = system
        .write()
        .to_string()
        .parse()
        .expect("a scenario is written as TOML");
    let of_the_test = "teaches assumed compare plots duration settle wait_for_timers seeds expect forbid allow at_most \
                       at_least warm_up measures faults nemesis limits";
    file.retain(|key, _| !of_the_test.split_whitespace().any(|other| other == key));
    let mut parts: BTreeMap<String, String> = BTreeMap::new();
    for key in ["topics", "producers", "consumers", "workers", "services"] {
        let Some(toml::Value::Array(entries)) = file.remove(key) else {
            continue;
        };
        for entry in entries {
            // Additional workers change both the group that they join and the service that they call.
            let subject = (key, entry.get("group").or(entry.get("name")));
            for (kind, name) in [subject, ("services", entry.get("service"))] {
                if let Some(name) = name {
                    *parts.entry(format!("{kind} {name}")).or_default() += &entry.to_string();
                }
            }
        }
    }
    parts.insert(String::new(), file.to_string());
    Vec::from_iter(parts.values().map(|part| hash([part.as_str()])))
}

#[cfg(test)]
mod tests;
