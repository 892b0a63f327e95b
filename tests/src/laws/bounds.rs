//! The common form of laws 3 to 5: a variant that is no better meets no bound that the original misses by far.

use serde_json::{Value, json};

use super::command::{Outcome, Trial};
use super::measures::{self, below, metric, subject, with};
use super::scenario::{Scenario, seconds, time};
use super::tally::Checks;

/// Any change shifts a trial's random draws, as another seed does. Failover then takes between 9 and 15 s, so a bound
/// is half of the original's figure.
const MARGIN: f64 = 0.5;

/// Shorter delays come and go with the phase of a heartbeat, a commit interval or a backoff.
const LEAST_MS: f64 = 4_000.0;

/// Likewise for lag, and for the per cent of records that are late.
const LEAST_AMOUNT: f64 = 40.0;

/// No margin covers draws that decide whether a fault harms at all, such as whether the killed leader is also the
/// group's coordinator. So a break counts only if this many further seeds repeat it, and is otherwise reported as
/// unconfirmed. Chance breaks a law in at most one seed of four, and so passes this at most once in 256 times.
const CONFIRMATIONS: u64 = 4;

/// A scenario that should fare no better than its original.
pub(super) struct Variant {
    pub change: &'static str,
    pub scenario: Scenario,
    /// By how many seconds its incident is later.
    pub shift: u64,
}

impl Variant {
    pub fn new(change: &'static str, scenario: Option<Scenario>) -> Option<Variant> {
        scenario.map(|scenario| Variant {
            change,
            scenario,
            shift: 0,
        })
    }

    fn shifted(&self, measure: &Value) -> Value {
        let mut measure = measure.clone();
        for key in ["from", "until"] {
            measure[key] = time(seconds(&measure[key]) + self.shift);
        }
        measure
    }
}

/// The bounds on delay and recovery that the trial misses by far. A time above `longest_ms` counts as that.
pub(super) fn missed(outcome: &Outcome, longest_ms: f64) -> Vec<Value> {
    let bound = |measure: &Value| {
        let (value, unit) = (outcome.value(measure)?, &outcome.result(measure)["unit"]);
        if metric(measure) == "on_time" {
            let late = 100.0 - value;
            (late >= LEAST_AMOUNT).then(|| with(measure, "above", json!((100.0 - late * MARGIN).round())))
        } else if unit == "ms" {
            let value = value.min(longest_ms);
            (value >= LEAST_MS).then(|| below(measure, unit, (value * MARGIN).round()))
        } else {
            (value >= LEAST_AMOUNT).then(|| below(measure, unit, value * MARGIN))
        }
    };
    measures::delays(&outcome.scenario).iter().filter_map(bound).collect()
}

/// Checks that the variant meets none of the bounds for which `premise` holds, given the variant's outcome.
pub(super) fn check(
    trial: &Trial,
    original: &Scenario,
    variant: &Variant,
    bounds: &[Value],
    premise: impl Fn(&Value, &Outcome) -> bool,
    checks: &mut Checks,
) {
    if bounds.is_empty() {
        return;
    }
    let run = |bounds: &[Value], seed| {
        let shifted = bounds.iter().map(|bound| variant.shifted(bound));
        let usual = bounds
            .iter()
            .filter_map(|bound| usual_delay(bound).map(|usual| variant.shifted(&usual)));
        let scenario = variant.scenario.with_measures(shifted.chain(usual).collect());
        trial.run(&Scenario { seed, ..scenario })
    };
    let applies = |bound: &Value, outcome: &Outcome| {
        let usual = usual_delay(bound).and_then(|usual| outcome.value(&variant.shifted(&usual)));
        premise(bound, outcome) && usual.is_none_or(|ms| 1.5 * ms + 1_000.0 < micros(&bound["below"]) / 1e3)
    };
    let outcome = run(bounds, original.seed);
    let bounds: Vec<&Value> = bounds.iter().filter(|bound| applies(bound, &outcome)).collect();
    checks.held(variant.change, bounds.len());

    let mut met: Vec<Value> = bounds.into_iter().cloned().collect();
    met.retain(|bound| outcome.passes(&variant.shifted(bound)));
    let mut confirmed = met.clone();
    for seed in (original.seed..).skip(1).take(CONFIRMATIONS as usize) {
        if !confirmed.is_empty() {
            let outcome = run(&confirmed, seed);
            confirmed.retain(|bound| applies(bound, &outcome) && outcome.passes(&variant.shifted(bound)));
        }
        if !confirmed.is_empty() {
            let scenario = original.with_measures(confirmed.clone());
            let outcome = trial.run(&Scenario { seed, ..scenario });
            confirmed.retain(|bound| !outcome.passes(bound));
        }
    }
    for bound in met {
        let shifted = variant.shifted(&bound);
        let evidence = outcome.result(&shifted)["evidence"].as_str().unwrap_or_default();
        let files = [
            original.with_measures(vec![bound.clone()]),
            variant.scenario.with_measures(vec![shifted]),
        ];
        let what = format!("the first file misses its bound, and the second meets it: {evidence}");
        if confirmed.contains(&bound) {
            checks.broke(variant.change, what, &files);
        } else {
            checks.unconfirmed(variant.change, what, &files);
        }
    }
}

/// For a bound on recovery, the measure of the group's delay just before the incident.
///
/// This is an exception to the laws. Recovery is a return to the usual delay, so it says nothing about a bound that the
/// usual delay itself nearly reaches. If slower workers are 20 s behind at all times, an outage of 5 s may have none.
fn usual_delay(bound: &Value) -> Option<Value> {
    let start = seconds(&bound["from"]);
    (metric(bound) == "recovery").then(|| {
        let that = format!("end_to_end_latency({})", subject(bound));
        json!({ "that": that, "from": time(start - 10), "until": time(start) })
    })
}

fn micros(bound: &Value) -> f64 {
    let number = bound.as_str().and_then(|text| text.strip_suffix("us")?.parse().ok());
    number.expect("a bound on a time is in microseconds")
}
