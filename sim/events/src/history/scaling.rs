//! The decisions of autoscalers.

use core::fmt;

/// An autoscaler changed its desired number of workers. The workers that should run are always the lowest-numbered
/// ones.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct Scaling {
    /// The workers' name in the scenario.
    pub workers: String,
    /// The previous desired number of workers.
    pub from: u32,
    /// The new desired number of workers.
    pub to: u32,
    /// The number of pods: the desired workers plus those that are still stopping.
    pub pods: u32,
    /// The lag that the autoscaler has just read.
    pub lag: u64,
}

impl Scaling {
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
