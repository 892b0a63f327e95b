//! `rate-above-limit` and `unjustified-throttle`: brokers hold clients and followers to their limits, and no further.
//!
//! The rules do not repeat Kafka's samples. They use what follows from them: a measurement has all bytes of the last N
//! windows and none older than N + 1, and spans at most N + 1 windows, and at least the age of its oldest bytes.

pub(crate) mod clients;
pub(crate) mod replicas;

use core::time::Duration;
use std::collections::VecDeque;

use broker_core::types::NodeId;
use sim_events::history::SimTime;

use crate::model::Scene;

/// Kafka's clock counts whole milliseconds, at both ends of a span.
const ROUNDING: Duration = Duration::from_millis(2);

/// The windows over which a broker measures a rate.
#[derive(Clone, Copy)]
struct Windows {
    count: u32,
    length: Duration,
}

impl Windows {
    fn new(count: u32, seconds: u32) -> Windows {
        Windows {
            count: count.max(1),
            length: Duration::from_secs(seconds.max(1).into()),
        }
    }

    /// Bytes of this age or less are part of every measurement.
    fn remembered(self) -> Duration {
        self.length.saturating_mul(self.count) - ROUNDING
    }

    /// No measurement spans more, or has older bytes.
    fn longest(self) -> Duration {
        self.length.saturating_mul(self.count.saturating_add(1)) + ROUNDING
    }

    /// The measurement of a client spans at least this.
    fn shortest(self) -> Duration {
        self.length.saturating_mul(self.count - 1)
    }
}

/// Bytes that a broker counted at some moment of an interval.
#[derive(Clone, Copy)]
struct Counted {
    from: SimTime,
    until: SimTime,
    bytes: u64,
}

/// The two terms of a measured rate.
#[derive(Default)]
struct Measured {
    bytes: u64,
    span: Duration,
}

/// What counts against one limit of one broker, in the order of `until`.
#[derive(Default)]
struct Usage(VecDeque<Counted>);

impl Usage {
    /// What a measurement at some moment of `decision` certainly had.
    fn at_least(
        &self,
        scene: &Scene<'_>,
        broker: NodeId,
        windows: Windows,
        since: SimTime,
        decision: Counted,
    ) -> Measured {
        let elapsed = |from, until| scene.nodes.clocks.elapsed(broker, from, until);
        let mut least = Measured::default();
        for counted in &self.0 {
            if counted.from > since
                && counted.until < decision.from
                && elapsed(counted.from, decision.until) <= windows.remembered()
            {
                least.bytes += counted.bytes;
                least.span = least
                    .span
                    .max(elapsed(counted.until, decision.from).saturating_sub(ROUNDING));
            }
        }
        least
    }

    /// The bytes that may have been part of a measurement at `time`.
    fn at_most(&self, scene: &Scene<'_>, broker: NodeId, windows: Windows, time: SimTime) -> u64 {
        let age = |counted: &Counted| scene.nodes.clocks.elapsed(broker, counted.until.min(time), time);
        let recent = self
            .0
            .iter()
            .filter(|counted| counted.from <= time && age(counted) <= windows.longest());
        recent.map(|counted| counted.bytes).sum()
    }

    /// Drops what no measurement since the last tick can have had.
    fn forget_old(&mut self, scene: &Scene<'_>, broker: NodeId, windows: Windows) {
        let kept = windows.longest().saturating_add(crate::deadline::slack::RECOVERY);
        let is_old = |counted: &Counted| scene.nodes.clocks.elapsed(broker, counted.until, scene.at.time) > kept;
        while self.0.front().is_some_and(is_old) {
            self.0.pop_front();
        }
    }
}

/// How long `bytes` take at `rate` bytes per second.
fn time_for(bytes: u64, rate: u64) -> Duration {
    let millis = (u128::from(bytes) * 1_000).checked_div(rate.into());
    Duration::from_millis(millis.map_or(bytes.min(1) * u64::MAX, |millis| millis.min(u64::MAX.into()) as u64))
}
