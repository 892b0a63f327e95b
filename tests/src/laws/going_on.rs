//! Law 14: a limit that is met does not become a clear miss if the load and any unhealed faults last ten minutes
//! longer, or if the faults come later.

use serde_json::{Value, json};

use super::command::Outcome;
use super::counters::Checks;
use super::folder::statuses;
use super::scenario::{Scenario, seconds, time};
use super::{Case, Law};

pub(super) const LAW: Law = Law::new("14 going on changes nothing", 0.06, check);

const COUNTS: [&str; 5] = ["lost", "failed", "skipped", "duplicated", "repeated"];

/// The smallest count that is a clear miss. A longer trial loses a few records by chance, such as a rare poison pill or
/// the batch that a crash hits.
const CLEAR_MISS: u64 = 30;

/// The number of further seeds that must repeat a violation, because a later fault also gets different random draws.
const CONFIRMATIONS: u64 = 2;

fn check(case: &Case<'_>, checks: &mut Checks) {
    let mut forbidden = Vec::from(COUNTS);
    forbidden.push("key-moved");
    let scenario = case.scenario.with("forbid", json!(forbidden));
    let extending = |change, first: Scenario| (change, first.with("duration", time(first.duration() + 600)), first);
    let delaying = |change, first: Scenario| (change, later(&first, 150 + 30 * (first.seed % 6)), first);
    let variants = [
        left_open(&scenario).map(|first| extending("an open fault", first)),
        Some(extending("new partitions", with_new_partitions(&scenario))),
        with_expiring_records(&scenario).map(|first| delaying("a short retention", first)),
        Some(delaying("later faults", scenario.clone())),
    ];
    let Some((change, second, first)) = case.choose(LAW.name, variants) else {
        return;
    };
    let run = |scenario: &Scenario, seed| {
        case.trial.run(&Scenario {
            seed,
            ..scenario.clone()
        })
    };
    let met = |seed| {
        let statuses = statuses(&run(&first, seed).json["requirements"]);
        let is_met = |name: &&str| {
            statuses
                .iter()
                .any(|(limit, status)| limit.contains(name) && status == "met")
        };
        Vec::from_iter(forbidden.iter().copied().filter(is_met))
    };
    let breaks = |seed, mut met: Vec<&'static str>| {
        let outcome = run(&second, seed);
        met.retain(|name| is_clear_miss(&outcome, name));
        met
    };
    let first_met = met(first.seed);
    checks.held(change, first_met.len());
    for name in breaks(first.seed, first_met) {
        let what = format!("the first file meets `forbid {name}`, and the second clearly misses it");
        let files = [first.clone(), second.clone()];
        if (first.seed + 1..=first.seed + CONFIRMATIONS).all(|seed| breaks(seed, met(seed)).contains(&name)) {
            checks.broke(change, what, &files);
        } else {
            checks.unconfirmed(change, what, &files);
        }
    }
}

fn is_clear_miss(outcome: &Outcome, name: &str) -> bool {
    if COUNTS.contains(&name) {
        return outcome.total(name) >= CLEAR_MISS;
    }
    let statuses = statuses(&outcome.json["requirements"]);
    statuses
        .iter()
        .any(|(limit, status)| limit.contains(name) && status == "missed")
}

/// The scenario with only its first fault, which now lasts until the load ends. The load ends before most timeouts
/// expire.
fn left_open(scenario: &Scenario) -> Option<Scenario> {
    scenario.length()?;
    let mut fault = scenario.list("faults")[0].clone();
    fault.as_object_mut().expect("a fault is a table").remove("for");
    let open = scenario.with("faults", json!([fault]));
    Some(open.with("duration", time(scenario.start() + 25)))
}

/// The scenario with its faults replaced by adding partitions to `orders`.
pub(super) fn with_new_partitions(scenario: &Scenario) -> Scenario {
    let more = json!({ "topic": "orders", "partitions": 16 });
    scenario.with(
        "faults",
        json!([{ "at": time(scenario.start()), "create_partitions": more }]),
    )
}

/// The scenario with a single worker that is stopped for longer than its topic's retention.
fn with_expiring_records(scenario: &Scenario) -> Option<Scenario> {
    let name = *scenario.names("workers").first()?;
    let mut workers = scenario.reader(name).clone();
    workers["count"] = json!(1);
    workers
        .as_object_mut()
        .expect("workers are a table")
        .remove("autoscale");
    let stop = json!({ "at": time(scenario.start()), "for": "60s", "stop": format!("client {name}/1") });
    let others = scenario.list("workers")[1..].iter().cloned();
    let scenario = scenario.with("workers", Value::from_iter([workers].into_iter().chain(others)));
    scenario.with("faults", json!([stop])).editing("topics", |topic| {
        topic["config"]["retention.ms"] = json!(10_000);
        topic["config"]["segment.ms"] = json!(5_000);
    })
}

fn later(scenario: &Scenario, delay: u64) -> Scenario {
    let delayed = scenario.editing("faults", |fault| fault["at"] = time(seconds(&fault["at"]) + delay));
    delayed
        .expect("it has a fault")
        .with("duration", time(scenario.duration() + delay))
}
