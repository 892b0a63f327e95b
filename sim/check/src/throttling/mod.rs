//! `rate-above-limit` and `unjustified-throttle`: brokers enforce the rate limits of clients and followers, and
//! throttle no more than needed.
//!
//! The rules do not reimplement Kafka's sampled rates. They rely on bounds that follow from them. With N windows, a
//! measurement includes all bytes of the last N windows and none older than N + 1 windows. Its time span is at most N +
//! 1 windows, and at least the age of its oldest bytes.

pub(crate) mod clients;
pub(crate) mod replicas;

use core::time::Duration;
use std::collections::VecDeque;

use broker_core::types::NodeId;
use sim_events::history::SimTime;

use crate::model::Context;

/// The tolerance for Kafka's clock, which rounds both ends of a span to whole milliseconds.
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

    /// The upper bound on a measurement's span, and on the age of its bytes.
    fn longest(self) -> Duration {
        self.length.saturating_mul(self.count.saturating_add(1)) + ROUNDING
    }

    /// The lower bound on the span of a client quota measurement.
    fn shortest(self) -> Duration {
        self.length.saturating_mul(self.count - 1)
    }
}

/// Bytes that a broker counted at an unknown time between `from` and `until`.
#[derive(Clone, Copy)]
struct Counted {
    from: SimTime,
    until: SimTime,
    bytes: u64,
}

/// A measured rate, as a byte count and a time span.
#[derive(Default)]
struct Measured {
    bytes: u64,
    span: Duration,
}

/// The bytes that count against one limit on one broker, sorted by `until`.
#[derive(Default)]
struct Usage(VecDeque<Counted>);

impl Usage {
    /// The bytes and span that a measurement must have included, whenever during `decision` it was taken.
    fn at_least(
        &self,
        ctx: &Context<'_>,
        broker: NodeId,
        windows: Windows,
        since: SimTime,
        decision: Counted,
    ) -> Measured {
        let elapsed = |from, until| ctx.nodes.clocks.elapsed(broker, from, until);
        let mut min = Measured::default();
        for counted in &self.0 {
            if counted.from > since
                && counted.until < decision.from
                && elapsed(counted.from, decision.until) <= windows.remembered()
            {
                min.bytes += counted.bytes;
                min.span = min
                    .span
                    .max(elapsed(counted.until, decision.from).saturating_sub(ROUNDING));
            }
        }
        min
    }

    /// The bytes that may have been part of a measurement at `time`.
    fn at_most(&self, ctx: &Context<'_>, broker: NodeId, windows: Windows, time: SimTime) -> u64 {
        let age = |counted: &Counted| ctx.nodes.clocks.elapsed(broker, counted.until.min(time), time);
        let recent = self
            .0
            .iter()
            .filter(|counted| counted.from <= time && age(counted) <= windows.longest());
        recent.map(|counted| counted.bytes).sum()
    }

    /// Drops the entries that are too old for any measurement since the last tick.
    fn forget_old(&mut self, ctx: &Context<'_>, broker: NodeId, windows: Windows) {
        let kept = windows.longest().saturating_add(crate::deadline::slack::RECOVERY);
        let is_old = |counted: &Counted| ctx.nodes.clocks.elapsed(broker, counted.until, ctx.at.time) > kept;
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
