//! The record processing that all kinds of worker share.

use std::sync::Arc;

use broker_core::random::Random;
use sim_events::history::SimTime;
use sim_scenario::scenario::WorkerGroup;

use crate::program::consumer::ConsumerClient;
use crate::program::env::Env;
use crate::program::hop;
use crate::program::received::ConsumerRecord;
use crate::program::service::ServiceClient;

/// A worker's environment, settings and service client.
pub(super) struct WorkerContext {
    pub(super) env: Env,
    pub(super) group: Arc<WorkerGroup>,
    service: Option<ServiceClient>,
}

impl WorkerContext {
    pub(super) fn new(group: Arc<WorkerGroup>, env: Env) -> WorkerContext {
        WorkerContext {
            service: group.service.as_deref().map(|name| env.service(name)),
            group,
            env,
        }
    }

    /// The context for one of the worker's tasks, with its own random number stream.
    pub(super) fn for_task(&self, number: u32) -> WorkerContext {
        WorkerContext::new(Arc::clone(&self.group), self.env.for_task(number))
    }

    /// Whether the worker must stop: it was asked to, its stop time has passed, or its consumer has failed fatally.
    pub(super) fn is_done(&self, consumer: &ConsumerClient) -> bool {
        self.should_stop() || consumer.failure().is_some()
    }

    /// Whether the worker was asked to stop, or its stop time has passed.
    pub(super) fn should_stop(&self) -> bool {
        let is_over = |stop| self.env.clock.now() >= SimTime::after(stop);
        self.env.is_stopping() || self.group.stop.is_some_and(is_over)
    }

    /// Processes a record. Returns false if that fails.
    pub(super) async fn work_on(&mut self, record: &ConsumerRecord) -> bool {
        self.env.work(self.group.processing).await;
        if self.is_poison(record) || self.env.random.chance(self.group.failure) {
            return false;
        }
        match &mut self.service {
            Some(service) => service.call(record).await.is_ok(),
            None => true,
        }
    }

    /// Whether the record fails on every attempt, including those on its copies in retry topics.
    fn is_poison(&self, record: &ConsumerRecord) -> bool {
        if self.group.poison == 0.0 {
            return false;
        }
        let origin = hop::read(record.headers()).map(|hop| hop.origin).or(record.uid());
        let label = format!("poison {}", origin.map_or(0, |uid| uid.0));
        Random::new(self.env.seed(), &label).chance(self.group.poison)
    }
}
