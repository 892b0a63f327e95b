//! `rate-above-limit` and `unjustified-throttle`: brokers hold clients and followers to their limits, and no further.
//!
//! The rules do not repeat Kafka's samples. They use what follows from them: a measurement has all bytes of the last N
//! windows and none older than N + 1, and spans at most N + 1 windows.

pub(crate) mod clients;
pub(crate) mod replicas;

use core::time::Duration;
use std::collections::VecDeque;

use broker_core::types::NodeId;

use crate::history::SimTime;
use crate::model::Scene;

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

    /// Bytes of this age or less are part of every measurement. Kafka's clock counts whole milliseconds.
    fn remembered(self) -> Duration {
        self.length.saturating_mul(self.count) - Duration::from_millis(2)
    }

    /// No measurement spans more, or has older bytes.
    fn longest(self) -> Duration {
        self.length.saturating_mul(self.count.saturating_add(1)) + Duration::from_millis(2)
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

/// What counts against one limit of one broker, in the order of `until`.
#[derive(Default)]
struct Usage(VecDeque<Counted>);

impl Usage {
    /// The bytes that were certainly part of a measurement at some moment of `decision`.
    fn at_least(&self, scene: &Scene<'_>, broker: NodeId, windows: Windows, since: SimTime, decision: Counted) -> u64 {
        let age = |counted: &Counted| scene.nodes.clocks.elapsed(broker, counted.from, decision.until);
        let earlier = self
            .0
            .iter()
            .filter(|counted| counted.from > since && counted.until < decision.from);
        earlier
            .filter(|counted| age(counted) <= windows.remembered())
            .map(|counted| counted.bytes)
            .sum()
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
