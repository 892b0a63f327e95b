//! Spontaneous process pauses: garbage collection, or a noisy neighbour.

use std::time::Duration;

use broker_core::random::Random;
use sim_scenario::scaled::{exponential, log_normal};
use sim_scenario::scenario::Hardware;

/// The ratio of the 99th percentile of stall lengths to the median. Garbage collection pauses have such a tail.
const TAIL: f64 = 10.0;

/// When the processes of a trial are paused, and for how long. Times in nanoseconds.
pub(super) struct Stalls {
    mean_gap: f64,
    median: Duration,
    /// One random stream per node.
    random: Vec<Random>,
}

impl Stalls {
    /// `None` if the hardware has no stalls.
    pub(super) fn new(hardware: &Hardware, nodes: impl Iterator<Item = Random>) -> Option<Stalls> {
        Some(Stalls {
            mean_gap: hardware.stall_every?.as_nanos() as f64,
            median: hardware.stall,
            random: nodes.collect(),
        })
    }

    /// Draws the time until a node's next stall.
    pub(super) fn gap(&mut self, node: usize) -> u64 {
        exponential(self.mean_gap, &mut self.random[node])
    }

    /// Draws how long a node is paused.
    pub(super) fn length(&mut self, node: usize) -> u64 {
        log_normal(self.median, TAIL, &mut self.random[node])
    }
}
