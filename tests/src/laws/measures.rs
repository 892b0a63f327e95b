//! The measures that the laws use, as tables of a scenario file.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::scenario::{Scenario, text, time};

pub(super) const COUNTS: [&str; 13] = [
    "acknowledged",
    "failed",
    "not-sent",
    "aborted",
    "lost",
    "duplicated",
    "reordered",
    "processed",
    "dead-lettered",
    "skipped",
    "remaining",
    "repeated",
    "out-of-order",
];

/// The names of the metrics that the laws measure in this scenario, and of the counts that they limit.
pub fn metrics_of(scenario: &Scenario) -> BTreeSet<String> {
    let measures = all(scenario);
    let metrics = measures.iter().map(|measure| format!("{}()", metric(measure)));
    metrics.chain(COUNTS.map(str::to_owned)).collect()
}

/// Every metric that applies, over the whole trial.
pub(super) fn all(scenario: &Scenario) -> Vec<Value> {
    let of_all = "sent acked consumed committed failed unknown stored bytes_in bytes_out throttle_time \
                  produce_errors produce_retries reassigning left_to_copy under_replicated offline";
    let mut measures = of(of_all, "");
    if scenario.file["cluster"].get("zones").is_some() {
        measures.extend(of("cross_zone", ""));
    }
    for topic in scenario.names("topics") {
        measures.extend(of("publish_latency gap", topic));
    }
    for reader in scenario.readers() {
        measures.extend(of(
            "recovery on_time lag time_lag offset_lag end_to_end_latency",
            reader,
        ));
    }
    for workers in scenario.list("workers") {
        let group = text(&workers["name"]);
        measures.extend(of(
            "processed processed_latency pause dead_lettered members member_seconds",
            group,
        ));
        measures.extend(match workers.get("share") {
            Some(_) => of("in_flight redelivered", group),
            None => of("retried rebalances unowned", group),
        });
    }
    measures
}

/// The measures of delay and recovery, from the start of the first fault.
pub(super) fn delays(scenario: &Scenario) -> Vec<Value> {
    let mut measures = Vec::new();
    for producers in scenario.list("producers") {
        measures.extend(of("publish_latency gap", text(&producers["topic"])));
    }
    for reader in scenario.readers() {
        measures.extend(of("recovery on_time lag time_lag end_to_end_latency", reader));
    }
    for group in scenario.names("workers") {
        measures.extend(of("processed_latency pause", group));
        measures.push(json!({ "that": format!("processed_latency({group})"), "aggregate": "p95" }));
    }
    for measure in &mut measures {
        measure["from"] = time(scenario.start());
        measure["until"] = time(match metric(measure) {
            // A longer period would dilute the records that the fault affected.
            "on_time" => scenario.start() + scenario.length().unwrap_or(0).max(10),
            _ => scenario.duration(),
        });
    }
    measures
}

/// A measure of `subject` for each of the space-separated `metrics`.
pub(super) fn of(metrics: &str, subject: &str) -> Vec<Value> {
    let measure = |metric| match metric {
        "on_time" => json!({ "that": format!("on_time({subject})"), "within": "2s" }),
        _ => json!({ "that": format!("{metric}({subject})") }),
    };
    metrics.split_whitespace().map(measure).collect()
}

pub(super) fn metric(measure: &Value) -> &str {
    parts(measure).0
}

pub(super) fn subject(measure: &Value) -> &str {
    parts(measure).1
}

fn parts(measure: &Value) -> (&str, &str) {
    let mut parts = text(&measure["that"]).split(['(', ')']);
    parts.next().zip(parts.next()).expect("a metric and its subject")
}

pub(super) fn with(measure: &Value, key: &str, value: Value) -> Value {
    let mut measure = measure.clone();
    measure[key] = value;
    measure
}

/// The measure with an upper bound, in the unit of its results.
pub(super) fn below(measure: &Value, unit: &Value, bound: f64) -> Value {
    let bound = if unit == "ms" {
        json!(format!("{}us", (bound * 1e3).ceil()))
    } else {
        json!(bound)
    };
    with(measure, "below", bound)
}
