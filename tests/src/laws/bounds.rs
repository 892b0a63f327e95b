//! The check that laws 3 to 5 share: if a scenario misses a bound by far, a variant that is no better must not meet
//! that bound.

use serde_json::{Value, json};

use super::command::{Outcome, Trial};
use super::counters::Checks;
use super::measures::{self, below, metric, subject, with};
use super::scenario::{Scenario, seconds, time};

/// The bound, as a fraction of the original's figure. The margin is wide because any change shifts a trial's random
/// draws, as a new seed does, and a failover then takes anywhere from 9 to 15 s.
const MARGIN: f64 = 0.5;

/// The shortest delay that gets a bound. Shorter delays depend on the phase of a heartbeat, a commit interval or a
/// backoff.
const MIN_MS: f64 = 4_000.0;

/// The smallest lag, or percentage of late records, that gets a bound. Smaller values depend on timing.
const MIN_AMOUNT: f64 = 40.0;

/// The number of further seeds that must repeat a violation, which is otherwise reported as unconfirmed. No margin
/// covers the random draws that decide whether a fault does harm at all, such as whether the killed leader is also the
/// group coordinator. Chance breaks a law in at most one seed in four, so it does in all four at most once in 256
/// times.
const CONFIRMATIONS: u64 = 4;

/// A modified scenario that should do no better than the original.
pub(super) struct Variant {
    pub change: &'static str,
    pub scenario: Scenario,
    /// How many seconds later than in the original the fault starts.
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

/// Bounds on delay and recovery that the trial misses by far. Measured times are capped at `longest_ms`.
pub(super) fn missed(outcome: &Outcome, longest_ms: f64) -> Vec<Value> {
    let bound = |measure: &Value| {
        let (value, unit) = (outcome.value(measure)?, &outcome.result(measure)["unit"]);
        if metric(measure) == "on_time" {
            let late = 100.0 - value;
            (late >= MIN_AMOUNT).then(|| with(measure, "above", json!((100.0 - late * MARGIN).round())))
        } else if unit == "ms" {
            let value = value.min(longest_ms);
            (value >= MIN_MS).then(|| below(measure, unit, (value * MARGIN).round()))
        } else {
            (value >= MIN_AMOUNT).then(|| below(measure, unit, value * MARGIN))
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

/// For a bound on recovery, the measure of the group's delay just before the fault.
///
/// The laws make an exception here. Recovery means a return to the usual delay, so it says nothing about a bound that
/// the usual delay nearly reaches by itself. If slower workers are always 20 s behind, an outage of 5 s may show no
/// recovery time.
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
