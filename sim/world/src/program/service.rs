//! Clients for simulated services outside the Kafka cluster.

use std::sync::Arc;
use std::time::Duration;

use broker_core::random::Random;
use sim_events::history::{ServiceCalled, SimTime, What};
use sim_scenario::scaled::exponential;

use super::clock::Clock;
use super::received::ConsumerRecord;
use super::shared_state::Shared;

/// A client of one of the scenario's simulated services.
pub struct ServiceClient {
    shared: Shared,
    /// The endpoint under which the calls are recorded in the history.
    client: usize,
    name: Arc<str>,
    random: Random,
}

/// The error of a failed service call. The call may still have taken effect.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the service {0} did not answer that it had succeeded")]
pub struct ServiceError(pub Arc<str>);

impl ServiceClient {
    pub(super) fn new(shared: Shared, client: usize, name: &str, random: Random) -> ServiceClient {
        let known = shared.lock().service(name).map(|service| Arc::clone(&service.name));
        let Some(name) = known else {
            panic!("the scenario has no service `{name}`");
        };
        ServiceClient {
            shared,
            client,
            name,
            random,
        }
    }

    /// Calls the service for `record`. The call waits for free capacity, and then takes the service's latency, which is
    /// exponentially distributed.
    ///
    /// # Errors
    /// If the service fails, or if its response is lost. In the second case, the call has taken effect.
    pub async fn call(&mut self, record: &ConsumerRecord) -> Result<(), ServiceError> {
        let spec = self.spec();
        let latency = exponential(spec.latency.as_nanos() as f64, &mut self.random);
        let (fails, takes_effect) = (self.random.chance(spec.failure), self.random.chance(spec.ambiguous));
        let clock = Clock::new(self.shared.clone());
        let queued = self.enqueue(clock.now());
        if !(queued + spec.latency).is_zero() {
            clock.sleep(queued + Duration::from_nanos(latency)).await;
        }
        let is_down = self.is_refused();
        let ok = !fails && !is_down;
        let what = What::ServiceCalled(ServiceCalled {
            service: Arc::clone(&self.name),
            uid: record.uid(),
            effect: ok || (takes_effect && !is_down),
            ok,
        });
        self.shared.lock().write(self.client, what);
        match ok {
            true => Ok(()),
            false => Err(ServiceError(Arc::clone(&self.name))),
        }
    }

    /// The service's settings in the scenario.
    fn spec(&self) -> sim_scenario::scenario::Service {
        let mut shared = self.shared.lock();
        let service = shared.service(&self.name).expect("it was there when this was made");
        service.spec.clone()
    }

    fn enqueue(&self, now: SimTime) -> Duration {
        let mut shared = self.shared.lock();
        let service = shared.service(&self.name).expect("it was there when this was made");
        service.enqueue(now)
    }

    /// Whether the service is down. If so, counts this call as refused.
    fn is_refused(&self) -> bool {
        let mut shared = self.shared.lock();
        let service = shared.service(&self.name).expect("it was there when this was made");
        let is_down = service.down > 0;
        service.refused += u64::from(is_down);
        is_down
    }
}
