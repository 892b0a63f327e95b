//! The pods of workers that have an autoscaler.

use core::ops::Range;

use sim_events::history::SimTime;
use sim_scenario::scenario::{Autoscale, WorkerGroup};

use super::scaler::Scaler;

pub(super) struct Deployment<'a> {
    pub workers: &'a WorkerGroup,
    pub spec: &'a Autoscale,
    pub scaler: Scaler,
    /// The slot of each worker, in the order of their numbers.
    pub slots: Vec<Slot>,
}

/// The state of one worker. Its old pod may still be stopping while its next one starts, and the new process then
/// waits.
#[derive(Clone)]
pub(super) struct Slot {
    pub program: usize,
    pub nodes: Range<usize>,
    pub starts_at: Option<SimTime>,
    pub killed_at: Option<SimTime>,
}

impl Deployment<'_> {
    /// The number of pods: the desired replicas, plus those that are still stopping.
    pub fn pods(&self) -> u32 {
        let stopping = self.slots.iter().filter(|slot| slot.killed_at.is_some());
        self.scaler.replicas() + stopping.count() as u32
    }
}
