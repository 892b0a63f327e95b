//! The state that programs and the world share about a program as a whole, and about the services that it calls.

use core::ops::Range;
use core::time::Duration;
use std::sync::Arc;
use std::task::Waker;

use sim_events::history::SimTime;
use sim_scenario::scenario::{Scenario, Service};

use super::Station;

/// The pause before a shipped program is started again that has failed.
pub(crate) const RESTART_PAUSE: Duration = Duration::from_secs(1);
/// The pause before a shipped program repeats a call that has timed out.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// One program of the cast.
#[derive(Default)]
pub(crate) struct Running {
    /// The endpoints that it has, by their places in the cast.
    pub(crate) endpoints: Range<usize>,
    /// How many of them this run of it has opened.
    pub(crate) opened: usize,
    /// Whether it was asked to shut down gracefully.
    pub(crate) is_stopping: bool,
    /// Whether it is to be started again when it ends.
    pub(crate) is_restarting: bool,
    /// Whether any of its runs has opened a producer.
    pub(crate) has_produced: bool,
    /// Whether any of its runs has opened a consumer.
    pub(crate) has_consumed: bool,
    /// How many times as long its work takes, for each fault that slows it.
    pub(crate) slowness: Vec<f64>,
    awaiting_stop: Vec<Waker>,
}

/// Something outside the cluster that programs call.
pub(crate) struct ServiceState {
    pub(crate) name: Arc<str>,
    pub(crate) spec: Service,
    /// How many faults keep it down.
    pub(crate) down: u32,
    /// How many calls failed because of that.
    pub(crate) refused: u64,
    /// When its capacity allows the next call.
    free_at: SimTime,
}

impl ServiceState {
    /// Queues a call, and returns how long it waits for its turn. A service that is down queues nothing.
    pub(crate) fn enqueue(&mut self, now: SimTime) -> Duration {
        let Some(capacity) = self.spec.capacity.filter(|_| self.down == 0) else {
            return Duration::ZERO;
        };
        let turn = self.free_at.max(now);
        self.free_at = turn + Duration::from_nanos((1e9 / capacity) as u64);
        turn.since(now)
    }
}

impl Running {
    /// A program that has not started.
    pub(crate) fn new(endpoints: Range<usize>) -> Running {
        Running {
            endpoints,
            ..Running::default()
        }
    }

    /// A new run of it begins.
    pub(crate) fn start(&mut self) {
        self.opened = 0;
        self.is_stopping = false;
        self.is_restarting = false;
        self.awaiting_stop.clear();
    }

    /// How many times as long its work takes now.
    pub(crate) fn slowed(&self) -> f64 {
        self.slowness.iter().copied().reduce(f64::max).unwrap_or(1.0)
    }
}

impl Station {
    /// Asks a program to shut down gracefully.
    pub(crate) fn ask_to_stop(&mut self, program: usize) {
        let running = &mut self.programs[program];
        running.is_stopping = true;
        for waker in std::mem::take(&mut running.awaiting_stop) {
            self.wake(waker);
        }
    }

    /// The program that has client `index` ends, and its process with it.
    pub(crate) fn end_program_of(&mut self, index: usize, is_restarting: bool) {
        let program = self.programs.partition_point(|running| running.endpoints.end <= index);
        self.programs[program].is_restarting |= is_restarting;
        self.ended.push(program);
    }

    /// Whether a fault has asked a program to end, or it only produces and its time is up.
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

    /// The service of this name.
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
