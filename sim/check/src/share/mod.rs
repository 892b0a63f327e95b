//! The rules of share groups (KIP-932).
//!
//! A leader's events are checked against Kafka's state machine ([`records`], [`locks`], [`start`]), against the state
//! log ([`stored`], [`pruning`]) and against the network traffic ([`responses`], [`sessions`]). The traffic is checked
//! against what programs saw and did ([`consumers`], [`lifecycle`], [`processing`]). [`redelivery`] and [`outcomes`]
//! need no leader events, so they also run on real brokers.

pub(crate) mod consumers;
pub(crate) mod lifecycle;
pub(crate) mod locks;
pub(crate) mod membership;
pub(crate) mod outcomes;
pub(crate) mod processing;
pub(crate) mod pruning;
pub(crate) mod records;
pub(crate) mod redelivery;
pub(crate) mod responses;
pub(crate) mod sessions;
pub(crate) mod start;
pub(crate) mod stored;

use core::time::Duration;

use sim_events::history::SimTime;

use crate::deadline::{Deadline, Excuses, Scope};
use crate::model::Context;

/// How long after a fault a leader may still be retrying a write: it backs off four times, doubling from one second.
const RETRIES: Duration = Duration::from_secs(20);

/// Whether the nodes in `who` have been free of faults from the time `since - before` until now. If so, no fault
/// excuses a failure in that period.
fn was_calm(ctx: &Context<'_>, who: Scope, since: SimTime, before: Duration) -> bool {
    let period = (ctx.at.time.since(since) + before).min(ctx.at.time.since(SimTime(0)));
    ctx.is_overdue(Deadline::recovery(who, Excuses::AnyFault, period))
        && !ctx.is_excused(who, Excuses::Downtime, ctx.ago(period), ctx.at.time)
}
