//! The shared state of each program as a whole, and of the services that programs call.

use core::ops::Range;
use core::time::Duration;
use std::sync::Arc;
use std::task::Waker;

use sim_events::history::SimTime;
use sim_scenario::scenario::{Scenario, Service};

use super::SharedState;

/// The delay before a failed built-in program is restarted.
pub(crate) const RESTART_PAUSE: Duration = Duration::from_secs(1);
/// The delay before a built-in program retries a call that timed out.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The runtime state of one program.
#[derive(Default)]
pub(crate) struct ProgramState {
    /// The program's endpoints, as indexes into the shared state's `clients`.
    pub(crate) endpoints: Range<usize>,
    /// How many endpoints the current incarnation has opened.
    pub(crate) opened: usize,
    /// Whether the program was asked to shut down gracefully.
    pub(crate) is_stopping: bool,
    /// Whether the program restarts when it ends.
    pub(crate) is_restarting: bool,
    /// Whether any incarnation has opened a producer.
    pub(crate) has_produced: bool,
    /// Whether any incarnation has opened a consumer.
    pub(crate) has_consumed: bool,
    /// The slowdown factor of each active fault that slows the program.
    pub(crate) slowness: Vec<f64>,
    awaiting_stop: Vec<Waker>,
}

/// A simulated external service that programs call.
pub(crate) struct ServiceState {
    pub(crate) name: Arc<str>,
    pub(crate) spec: Service,
    /// The number of active faults that keep the service down.
    pub(crate) down: u32,
    /// The number of calls that failed because the service was down.
    pub(crate) refused: u64,
    /// The earliest time at which the service has capacity for the next call.
    free_at: SimTime,
}

impl ServiceState {
    /// Queues a call, and returns its queueing delay. A service that is down queues nothing.
    pub(crate) fn enqueue(&mut self, now: SimTime) -> Duration {
        let Some(capacity) = self.spec.capacity.filter(|_| self.down == 0) else {
            return Duration::ZERO;
        };
        let start = self.free_at.max(now);
        self.free_at = start + Duration::from_nanos((1e9 / capacity) as u64);
        start.since(now)
    }
}

impl ProgramState {
    /// A program that has not started.
    pub(crate) fn new(endpoints: Range<usize>) -> ProgramState {
        ProgramState {
            endpoints,
            ..ProgramState::default()
        }
    }

    /// Resets the state for a new incarnation.
    pub(crate) fn start(&mut self) {
        self.opened = 0;
        self.is_stopping = false;
        self.is_restarting = false;
        self.awaiting_stop.clear();
    }

    /// The current slowdown factor of the program's work.
    pub(crate) fn slowdown(&self) -> f64 {
        self.slowness.iter().copied().reduce(f64::max).unwrap_or(1.0)
    }
}

impl SharedState {
    /// Asks a program to shut down gracefully.
    pub(crate) fn request_stop(&mut self, program: usize) {
        let running = &mut self.programs[program];
        running.is_stopping = true;
        for waker in std::mem::take(&mut running.awaiting_stop) {
            self.wake(waker);
        }
    }

    /// Ends the program that owns client `index`, and its process.
    pub(crate) fn end_program_of(&mut self, index: usize, is_restarting: bool) {
        let program = self.programs.partition_point(|running| running.endpoints.end <= index);
        self.programs[program].is_restarting |= is_restarting;
        self.ended.push(program);
    }

    /// Whether a fault has asked the program to stop, or it only produces and `producers_stop_at` has passed.
    pub(crate) fn should_stop(&self, program: usize) -> bool {
        let running = &self.programs[program];
        let only_produces = running.has_produced && !running.has_consumed;
        running.is_stopping || (only_produces && self.at.time >= self.producers_stop_at)
    }

    /// Whether a program should stop; if not, `waker` is woken when a fault asks it to.
    pub(crate) fn is_stopping(&mut self, program: usize, waker: &Waker) -> bool {
        let should_stop = self.should_stop(program);
        if !should_stop {
            self.programs[program].awaiting_stop.push(waker.clone());
        }
        should_stop
    }

    pub(crate) fn service(&mut self, name: &str) -> Option<&mut ServiceState> {
        self.services.iter_mut().find(|service| &*service.name == name)
    }
}

pub(super) fn services(scenario: &Scenario) -> Vec<ServiceState> {
    let state = |spec: &Service| ServiceState {
        name: spec.name.as_str().into(),
        spec: spec.clone(),
        down: 0,
        refused: 0,
        free_at: SimTime::default(),
    };
    scenario.services.iter().map(state).collect()
}
