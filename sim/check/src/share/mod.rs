//! The rules of share groups (KIP-932).
//!
//! A leader's facts are judged against Kafka's state machine ([`records`], [`locks`], [`start`]), and tied to the state
//! log ([`stored`], [`pruning`]) and to the traffic ([`responses`], [`sessions`]). The traffic is tied to what programs
//! saw and did ([`consumers`], [`lifecycle`], [`processing`]). [`redelivery`] and [`outcomes`] need no facts of
//! leaders, so they also judge real brokers.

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

use crate::deadline::{Deadline, Excuses, Who};
use crate::model::Scene;

/// How long after a fault a leader may still be retrying a write: its four back-offs double from one second.
const RETRIES: Duration = Duration::from_secs(20);

/// Whether these nodes have had no fault from `before` ahead of `since` until now. Something that failed meanwhile
/// has no excuse.
fn was_calm(scene: &Scene<'_>, who: Who, since: SimTime, before: Duration) -> bool {
    let period = (scene.at.time.since(since) + before).min(scene.at.time.since(SimTime(0)));
    scene.is_overdue(Deadline::recovery(who, Excuses::AnyFault, period))
        && !scene.is_excused(who, Excuses::Downtime, scene.ago(period), scene.at.time)
}
