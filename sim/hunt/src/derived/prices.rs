//! Estimates the cost of each part of a trial from the request counts of a fault-free run.
//!
//! Only counts are used, since measured CPU time would give each hunt a different order. Prices are rounded to powers
//! of two, so that shards on different machines agree even if their runs differ slightly.

use core::time::Duration;

use sim_runner::observers::observation::Observation;
use sim_scenario::scenario::Scenario;

use super::load::thinned_rate;

/// The cost of starting and stopping a program, as a number of requests.
const REQUESTS_PER_START: f64 = 200.0;
/// The cost of one idle second of a program or of the cluster, as a number of requests.
const REQUESTS_PER_IDLE_SECOND: f64 = 2.0;
/// The relative cost of an input in a burst, which is lower because the inputs share fetches and batches.
const BURST_DISCOUNT: f64 = 0.5;

/// Estimated costs, all expressed as seconds of the usual load.
#[derive(Clone, Copy, Debug)]
pub(super) struct Prices {
    /// The fixed cost of a trial, however short its faults are.
    pub trial: f64,
    pub restart: f64,
    /// The cost of one more second of a trial.
    pub second: f64,
    pub thinned_second: f64,
    /// The cost of one more record or request in a burst.
    pub input: f64,
}

impl Prices {
    /// `inputs` is the number of records and requests that the scenario's loads sent in the observed run, which lasted
    /// `length`.
    pub fn of(scenario: &Scenario, observation: &Observation, inputs: f64, length: Duration) -> Prices {
        let clients = observation.clients.values();
        let steps = clients.flat_map(|client| client.steps.values().chain(client.calls.values()));
        let seconds = length.as_secs_f64().max(1.0);
        let busy = steps.map(|step| f64::from(step.count)).sum::<f64>() / seconds;
        let programs = (scenario.instances().count() + usize::from(scenario.command.is_some())) as f64;
        let idle = REQUESTS_PER_IDLE_SECOND * (programs + 1.0);
        let price = |requests: f64| rounded(requests / (idle + busy));

        let rate = inputs / seconds;
        let (fixed_load, load, thinned_load) = if rate > 0.0 {
            (0.0, busy, busy * thinned_rate(rate) / rate)
        } else if scenario.command.is_some() {
            // A command sends the same amount in every trial, so its load is a fixed cost.
            (busy * seconds, 0.0, 0.0)
        } else {
            (0.0, busy, busy)
        };
        Prices {
            trial: price(REQUESTS_PER_START * programs + fixed_load),
            restart: price(REQUESTS_PER_START),
            second: price(idle + load),
            thinned_second: price(idle + thinned_load),
            input: price(BURST_DISCOUNT * busy * seconds / inputs.max(1.0)),
        }
    }
}

/// The nearest power of two.
fn rounded(price: f64) -> f64 {
    const UNITS: f64 = 1_024.0;
    let units = (price * UNITS * core::f64::consts::FRAC_1_SQRT_2) as u32;
    u64::from(units).next_power_of_two() as f64 / UNITS
}
