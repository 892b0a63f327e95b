//! The warning that a warm start did not wait for its consumers.

use core::fmt;

/// The load began before its consumers were ready, despite `warm_start`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ColdStart {
    /// The first group or client that was not ready.
    pub(super) awaited: String,
    pub(super) cause: Cause,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Cause {
    Fault,
    RateChange,
    ShortLoad,
    Timeout,
}

impl fmt::Display for ColdStart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cause = match self.cause {
            Cause::Fault => "a fault began; start the faults later",
            Cause::RateChange => "a producer's rate changed; start its schedule later",
            Cause::ShortLoad => "half of a producer's time had passed; raise `duration` or its `stop`",
            Cause::Timeout => "a minute had passed; check its settings",
        };
        write!(f, "`warm_start` stopped waiting for {} because {cause}", self.awaited)
    }
}
