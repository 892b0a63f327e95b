//! Law 3: losing, skipping or dead-lettering late records never turns a missed bound on delay or recovery into a met
//! one.

use serde_json::{Value, json};

use super::bounds::{self, Variant};
use super::command::{Outcome, amount};
use super::counters::Checks;
use super::measures::{self, metric, subject};
use super::scenario::Scenario;
use super::{Case, Law, oracle};

pub(super) const LAW: Law = Law::new("3 giving up never helps", 1.0, check);

/// The minimum number of extra records that a variant must give up. Smaller differences between trials happen by
/// chance.
const MIN_GIVEN_UP: u64 = 5;

fn check(case: &Case<'_>, checks: &mut Checks) {
    let scenario = &case.scenario;
    let fault = &scenario.list("faults")[0];
    let hits_reader = (scenario.readers().iter()).any(|name| fault.to_string().contains(&format!("client {name}/")));
    // Choose only variants that can give up the records that this fault delays.
    let variants = if fault.get("service_down").is_some() {
        vec![one_attempt(scenario), short_retention(scenario)]
    } else if hits_reader {
        vec![short_retention(scenario)]
    } else if fault["drop"]["response"] == true {
        // A send that fails because its response was lost is stored anyway, so failing it sooner gives nothing up.
        vec![acks_one(scenario)]
    } else if fault.get("delete_topic").is_some() && has_transactions(scenario) {
        // Exception to the law: the topic may be recreated with fewer partitions. A batch for a missing partition then
        // blocks its transaction, and all later records, until the delivery timeout, so a short timeout really helps.
        vec![acks_one(scenario), no_retries(scenario)]
    } else {
        vec![acks_one(scenario), no_retries(scenario), short_timeout(scenario)]
    };
    let Some(variant) = case.choose(LAW.name, variants) else {
        return;
    };
    // A backlog drains sooner without the records that were given up, which really does help later records. So only
    // delays up to the duration of the fault count against the variant.
    let longest_ms = scenario.length().unwrap_or(0) as f64 * 1e3;
    if bounds::missed(&case.outcome, longest_ms).is_empty() {
        return;
    }
    // A short delivery timeout needs a short request timeout, which also makes a producer leave a dead broker sooner.
    // That is a real gain, so the original scenario gets the short request timeout too.
    let impatient = short_request_timeout(scenario).filter(|_| variant.change == SHORT_TIMEOUT);
    let impatient = impatient.map(|scenario| case.trial.run(&scenario.with_measures(measures::delays(&scenario))));
    let original = impatient.as_ref().unwrap_or(&case.outcome);

    let gave_up_more = |bound: &Value, outcome: &Outcome| {
        // A bound on lag counts records. The given-up records would have exceeded it by themselves only if there are at
        // least as many as the bound, so require that many.
        let min_lag = bound["below"].as_f64().map_or(0, |lag| lag.ceil() as u64);
        let earlier = if min_lag > 0 {
            queued_before(case, subject(bound))
        } else {
            0
        };
        given_up(bound, outcome) >= given_up(bound, original) + min_lag.max(MIN_GIVEN_UP) + earlier
    };
    let missed = bounds::missed(original, longest_ms);
    bounds::check(case.trial, &original.scenario, &variant, &missed, gave_up_more, checks);
}

/// The number of records that were already waiting for `group` before the fault. A variant may give them up before a
/// measure's period starts.
fn queued_before(case: &Case<'_>, group: &str) -> u64 {
    let start = case.scenario.start() as f64;
    let earlier = case
        .records
        .iter()
        .filter(|record| record.group == group && record.due < start);
    earlier.filter_map(oracle::wait).filter(|wait| *wait > 2.0).count() as u64
}

/// The number of records that were given up before the point at which the bound's measure stops timing them.
///
/// Other records that were given up are exceptions to the law. With `acks=1`, an isolated leader really does
/// acknowledge at once. A record that a worker rejects was still polled in time. A failed send is not in the log, so it
/// adds no lag: after an outage of 15 s, lag is 7 instead of 104 if the producers have dropped their backlog.
fn given_up(bound: &Value, outcome: &Outcome) -> u64 {
    let sum = |row: &Value, counts: &[&str]| counts.iter().filter_map(|count| amount(&row[count])).sum::<u64>();
    let name = subject(bound);
    let of_topics = |counts: &[&str]| -> u64 {
        let topics = outcome.scenario.topics_of(name).into_iter();
        topics.map(|topic| sum(outcome.topic(topic), counts)).sum()
    };
    let deleted = || {
        sum(
            &outcome.group(name)["causes"]["skipped"],
            &["retention", "reset_to_latest"],
        )
    };
    match metric(bound) {
        "publish_latency" => sum(outcome.topic(name), &["failed"]),
        "gap" => sum(outcome.topic(name), &["failed", "lost"]),
        "lag" | "time_lag" | "pause" => of_topics(&["lost"]) + deleted(),
        "end_to_end_latency" => of_topics(&["failed", "lost"]) + deleted(),
        _ => of_topics(&["failed", "lost"]) + sum(outcome.group(name), &["skipped", "dead_lettered"]),
    }
}

fn has_transactions(scenario: &Scenario) -> bool {
    let mut producers = scenario.list("producers").iter();
    producers.any(|producers| producers.get("transactions").is_some())
}

fn acks_one(scenario: &Scenario) -> Option<Variant> {
    let scenario = with_producers(scenario, |config| {
        if config.get("transactional.id").is_none() && config["acks"] != "0" {
            config["acks"] = json!("1");
            config["enable.idempotence"] = json!(false);
        }
    });
    Variant::new("acks=1", scenario)
}

fn no_retries(scenario: &Scenario) -> Option<Variant> {
    let scenario = with_producers(scenario, |config| {
        if config.get("transactional.id").is_none() {
            config["retries"] = json!(0);
            config["enable.idempotence"] = json!(false);
        }
    });
    Variant::new("no retries", scenario)
}

const SHORT_TIMEOUT: &str = "a short delivery timeout";

fn short_timeout(scenario: &Scenario) -> Option<Variant> {
    let scenario = with_producers(&short_request_timeout(scenario)?, |config| {
        config["delivery.timeout.ms"] = json!(1_000);
    });
    Variant::new(SHORT_TIMEOUT, scenario)
}

fn short_request_timeout(scenario: &Scenario) -> Option<Scenario> {
    with_producers(scenario, |config| config["request.timeout.ms"] = json!(800))
}

/// Edits the settings of the producers that model the Java client. Other libraries have different names for these
/// settings.
fn with_producers(scenario: &Scenario, edit: impl Fn(&mut Value)) -> Option<Scenario> {
    scenario.editing("producers", |producers| {
        let config = &mut producers["config"];
        if config.get("trial.client").is_none_or(|library| library == "java") {
            edit(config);
        }
    })
}

fn one_attempt(scenario: &Scenario) -> Option<Variant> {
    let scenario = scenario.editing("workers", |workers| {
        if workers["program"] == "blocking-retry" || workers["program"] == "retry-topic" {
            workers["attempts"] = json!(1);
        } else if workers.get("share").is_some() && workers["commit"] != "before" {
            workers["share"]["on_failure"] = json!("reject");
        }
    });
    Variant::new("one attempt", scenario)
}

fn short_retention(scenario: &Scenario) -> Option<Variant> {
    let mut scenario = scenario.editing("topics", |topic| {
        topic["config"]["retention.ms"] = json!(2_000);
        topic["config"]["segment.ms"] = json!(1_000);
    })?;
    scenario.file["cluster"]["config"]["log.retention.check.interval.ms"] = json!(1_000);
    Variant::new("short retention", Some(scenario))
}
