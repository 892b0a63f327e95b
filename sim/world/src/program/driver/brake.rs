//! Backpressure for a load, based on consumer lag.

use broker_core::random::Random;
use sim_scenario::scenario::Backpressure;

use crate::program::client::{ClientMachine, LagProbe};
use crate::program::shared_state::SharedState;

/// Slows a producer while its consumer group lags.
pub(crate) struct LagBrake {
    client: usize,
    /// The tolerated lag of a partition, in records.
    max_lag: u64,
}

impl LagBrake {
    /// Starts a [`LagProbe`] on the endpoint `client`.
    pub(crate) fn new(
        shared: &mut SharedState,
        client: usize,
        topic: &str,
        spec: &Backpressure,
        random: Random,
    ) -> LagBrake {
        let brokers = shared.bootstrap();
        let now = shared.local_time(client).monotonic;
        let probe = LagProbe::new(now, topic.into(), spec.group.as_str().into(), brokers, random);
        shared.open(client, ClientMachine::Lag(Box::new(probe)), None);
        LagBrake {
            client,
            max_lag: spec.lag,
        }
    }

    /// The factor by which to stretch the gap between records. It is 1 while no partition exceeds the tolerated lag.
    pub(super) fn factor(&self, shared: &SharedState) -> f64 {
        let lag = match &shared.clients[self.client].machine {
            Some(ClientMachine::Lag(probe)) => probe.lag(),
            _ => 0,
        };
        (lag as f64 / self.max_lag as f64).max(1.0)
    }
}
