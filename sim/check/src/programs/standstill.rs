//! Classifies what a stalled program is doing. This distinguishes its bugs better than the fault that preceded the
//! stall.

use core::time::Duration;

use broker_core::protocol::{ApiKey, ErrorCode};
use broker_core::types::NodeId;
use sim_events::describe::{Names, error_name};
use sim_events::history::SimTime;

use crate::programs::{Call, Cause, FailedStep, Observed, RequestPeriod};

/// The number of consecutive requests that counts as a loop.
const LOOP_REQUESTS: u32 = 20;
/// A failed request counts as the cause of a stall only if the program's last request followed within this time.
const RELATED_WINDOW: Duration = Duration::from_secs(10);
/// How long after a failure records that were in flight may still arrive. A later delivery shows that the consumer has
/// recovered.
const IN_FLIGHT: Duration = Duration::from_secs(2);
/// The requests that an idle client also sends.
const BACKGROUND: [ApiKey; 8] = [
    ApiKey::Fetch,
    ApiKey::ShareFetch,
    ApiKey::Heartbeat,
    ApiKey::ConsumerGroupHeartbeat,
    ApiKey::ShareGroupHeartbeat,
    ApiKey::OffsetCommit,
    ApiKey::Metadata,
    ApiKey::ApiVersions,
];

pub(crate) enum Standstill<'a> {
    /// The last request of the program's producer failed.
    FailedSend(&'a Call),
    Repeats(ApiKey),
    /// The program no longer fetches. Holds its last period of fetches.
    StoppedFetching(RequestPeriod),
    OnlyFetches,
}

impl<'a> Standstill<'a> {
    /// The state of `node` at `time`. `None` for a program that has no consumer and no failed requests.
    pub fn of(model: &Observed<'a>, node: NodeId, time: SimTime) -> Option<Standstill<'a>> {
        if let Some(call) = last_send(model, node, time).filter(|call| call.has_failed()) {
            return Some(Standstill::FailedSend(call));
        }
        let periods = Vec::from_iter(model.handling.request_periods.before(node, time));
        let is_loop = |(api, period): &&(ApiKey, RequestPeriod)| {
            period.count >= LOOP_REQUESTS && period.is_active_at(time) && !BACKGROUND.contains(api)
        };
        if let Some(&(api, _)) = periods.iter().filter(is_loop).max_by_key(|(_, period)| period.count) {
            return Some(Standstill::Repeats(api));
        }
        let (_, fetches) = periods
            .iter()
            .find(|(api, _)| matches!(api, ApiKey::Fetch | ApiKey::ShareFetch))?;
        Some(if fetches.is_active_at(time) {
            Standstill::OnlyFetches
        } else {
            Standstill::StoppedFetching(*fetches)
        })
    }

    pub fn step(&self) -> FailedStep {
        match self {
            Standstill::FailedSend(_) => FailedStep::Produce,
            Standstill::Repeats(api) => FailedStep::Repeats(format!("{api:?}")),
            Standstill::StoppedFetching(_) => FailedStep::StoppedFetching,
            Standstill::OnlyFetches => FailedStep::OnlyFetches,
        }
    }

    /// Describes the stall in a clause that begins with the instance's name.
    pub fn describe(&self, model: &Observed<'_>, node: NodeId, time: SimTime) -> String {
        let wording = model.wording();
        let name = wording.node(node);
        let last = last_send(model, node, time);
        if let Some(broker) = lone_broker_down(model, time) {
            let mut text = format!(
                "{name} waited for {}, which was down, although others had taken over",
                wording.node(broker)
            );
            let mut calls = model.handling.calls.between(SimTime::default(), time).iter();
            if let Some(call) =
                calls.rfind(|call| (call.client, call.server) == (node, broker) && call.is_producer_call())
            {
                text += &format!("; its last request there was {}", wording.operation(call));
            }
            return text;
        }
        match self {
            Standstill::FailedSend(call) => format!(
                "{name}'s producer sent nothing more after {} failed ({})",
                wording.operation(call),
                wording.result(call)
            ),
            Standstill::Repeats(api) => format!("{name} sends {api:?} over and over, and gets no further"),
            Standstill::StoppedFetching(fetches) => {
                let periods = model.handling.request_periods.before(node, time);
                let lost = periods.filter_map(|(api, period)| Some((period.lost?, api)));
                let deliveries = model.handling.deliveries.values().flatten();
                let received = deliveries.filter(|one| one.node == node && one.at.time <= time);
                let last_received = received.map(|one| one.at.time).max().unwrap_or_default();
                let related = lost.filter(|(lost, _)| {
                    *lost <= time && fetches.last <= *lost + RELATED_WINDOW && last_received <= *lost + IN_FLIGHT
                });
                match related.min() {
                    Some((lost, api)) => format!(
                        "{name} never fetched again after a connection was lost at {lost} with its {api:?} request in flight"
                    ),
                    None => format!("{name} stopped fetching at {}", fetches.last),
                }
            }
            Standstill::OnlyFetches => match (
                refused_heartbeat(model, node, time),
                last.and_then(|last| retry_before(model, last)),
            ) {
                (Some(error), _) => format!(
                    "{name}'s heartbeats fail ({}), and it never joins its group again",
                    error_name(error)
                ),
                (None, Some(failed)) => format!(
                    "{name} goes on fetching, but its producer sent nothing more once it had retried a failed {} ({})",
                    wording.operation(failed),
                    wording.result(failed)
                ),
                (None, None) => {
                    format!("{name} goes on fetching, but neither processes nor commits the remaining records")
                }
            },
        }
    }
}

/// The last producer request of the process that was running on `node` at `time`.
fn last_send<'a>(model: &Observed<'a>, node: NodeId, time: SimTime) -> Option<&'a Call> {
    let start = model.exits_of(node).take_while(|exit| *exit < time).last();
    let calls = model.handling.calls.between(start.unwrap_or_default(), time);
    calls
        .iter()
        .rfind(|call| call.client == node && call.is_producer_call())
}

/// The failed request that `last` retries, if it failed shortly before.
fn retry_before<'a>(model: &Observed<'a>, last: &Call) -> Option<&'a Call> {
    let earlier = model.handling.calls.between(SimTime::default(), last.sent.time);
    let previous = earlier
        .iter()
        .rfind(|call| call.is_like(last) && call.sent < last.sent && call.ended <= last.sent)?;
    (previous.has_failed() && last.sent.time <= previous.ended.time + RELATED_WINDOW).then_some(previous)
}

/// The error with which a member's heartbeats have long been failing, if it has not tried to join since.
fn refused_heartbeat(model: &Observed<'_>, node: NodeId, time: SimTime) -> Option<ErrorCode> {
    let period = |api| {
        Some(
            model
                .handling
                .request_periods
                .before(node, time)
                .find(|(other, _)| *other == api)?
                .1,
        )
    };
    let (error, since) = period(ApiKey::Heartbeat)
        .filter(|period| period.is_active_at(time))?
        .refused?;
    let has_joined = period(ApiKey::JoinGroup).is_some_and(|joins| joins.last > since);
    (since + RELATED_WINDOW < time && !has_joined).then_some(error)
}

/// The broker that is down at `time`, if no other is.
fn lone_broker_down(model: &Observed<'_>, time: SimTime) -> Option<NodeId> {
    let mut down = Vec::new();
    for (disturbance, _) in model.disturbances(time, time) {
        if matches!(disturbance.cause, Cause::Down | Cause::Stopped) {
            down.extend(
                disturbance
                    .nodes
                    .iter()
                    .flatten()
                    .filter(|node| model.is_broker(**node)),
            );
        }
    }
    match down[..] {
        [broker] => Some(broker),
        _ => None,
    }
}
