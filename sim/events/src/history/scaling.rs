//! The decisions of autoscalers.

use core::fmt;

/// An autoscaler has changed the number of workers that it wants. They are those with the lowest numbers.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct Scaling {
    /// The workers' name in the scenario.
    pub workers: String,
    /// How many it wanted before.
    pub from: u32,
    /// How many it wants now.
    pub to: u32,
    /// Those, and the ones that are still stopping.
    pub pods: u32,
    /// The lag that it has just read.
    pub lag: u64,
}

impl Scaling {
    /// A change from the first number of workers to the second.
    pub fn new(workers: String, (from, to): (u32, u32), pods: u32, lag: u64) -> Scaling {
        Scaling {
            workers,
            from,
            to,
            pods,
            lag,
        }
    }
}

impl fmt::Display for Scaling {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Scaling {
            workers, from, to, lag, ..
        } = self;
        write!(f, "scaled {workers} from {from} to {to} at a lag of {lag}")
    }
}
