//! The pods of workers that have an autoscaler.

use core::ops::Range;

use sim_events::history::SimTime;
use sim_scenario::scenario::{Autoscale, WorkerGroup};

use super::scaler::Scaler;

pub(super) struct Deployment<'a> {
    pub workers: &'a WorkerGroup,
    pub spec: &'a Autoscale,
    pub scaler: Scaler,
    /// One for each worker, in the order of their numbers.
    pub slots: Vec<Slot>,
}

/// A worker's old pod may still be stopping while its next one starts. The new process then waits for the old one.
#[derive(Clone)]
pub(super) struct Slot {
    pub program: usize,
    pub nodes: Range<usize>,
    pub starts_at: Option<SimTime>,
    pub killed_at: Option<SimTime>,
}

impl Deployment<'_> {
    /// Those that are wanted, and those that are still stopping.
    pub fn pods(&self) -> u32 {
        let stopping = self.slots.iter().filter(|slot| slot.killed_at.is_some());
        self.scaler.replicas() + stopping.count() as u32
    }
}
