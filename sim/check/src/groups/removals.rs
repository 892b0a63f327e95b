//! G6: a coordinator removes a member when it leaves or times out, and not before.

use broker_core::protocol::{Request, Response};
use broker_core::trace::{Event, GroupState, MemberRemoved, RemovalCause};
use broker_core::types::GroupEpoch;
use reports::units::show_seconds;
use sim_events::describe;

use crate::client_libraries::rebalance_timeout;
use crate::deadline::slack;
use crate::model::groups::Group;
use crate::model::groups::coordinators::Term;
use crate::model::groups::sessions::GroupExchange;
use crate::model::{Context, Model};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::Check;

const TIME_LEFT: &str = "a member was removed before its rebalance timeout";

/// No member is removed early.
#[derive(Default)]
pub(crate) struct EarlyRemovals;

impl Rule for EarlyRemovals {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn group_event(&mut self, ctx: &mut Context<'_>, model: &Model, group: &Group, term: Option<Term>, event: &Event) {
        let Event::MemberRemoved(payload) = event else { return };
        let is_newest = term.is_some_and(|term| term.is_newest);
        let by_coordinator =
            || during_join(ctx, model, group, payload).or_else(|| despite_request(ctx, group, payload));
        let early = is_newest.then(by_coordinator).flatten();
        let Some((category, why)) = early else {
            return;
        };
        let (coordinator, name) = (ctx.name(), group.owners.name(ctx.nodes, &payload.member));
        ctx.violation(Check::G6, category, &group.notes, || {
            format!(
                "{coordinator} removed {name} from group {} ({}) although {why}",
                group.id,
                describe::removal(payload.cause)
            )
        });
    }
}

/// Checks a removal during the join phase, which lasts for the members' longest rebalance timeout. A static member that
/// misses the phase stays until its session expires (KIP-345).
fn during_join(
    ctx: &Context<'_>,
    model: &Model,
    group: &Group,
    event: &MemberRemoved,
) -> Option<(&'static str, String)> {
    let joining = group.members.in_state(GroupState::PreparingRebalance);
    let since = joining
        .filter(|_| event.cause == RemovalCause::RebalanceTimeout)?
        .state_since;
    if group.members.is_static(&event.member) {
        return Some((
            "a static member was removed for missing a rebalance",
            "it is a static member".to_owned(),
        ));
    }
    let timeout = |(id, _)| {
        let workers = model.groups.workers.of(group.owners.node_of(id)?)?;
        Some(rebalance_timeout(&workers.consumer))
    };
    let timeout = group.members.certain().filter_map(timeout).max()?;
    let waited = ctx.nodes.clocks.elapsed(ctx.node, since, ctx.at.time);
    (waited + slack::PROGRESS < timeout).then(|| {
        (
            TIME_LEFT,
            format!(
                "the join phase had lasted {} of {}",
                show_seconds(waited),
                show_seconds(timeout)
            ),
        )
    })
}

/// Checks whether the member's last accepted request shows that it still had time, or had nothing left to do.
fn despite_request(ctx: &Context<'_>, group: &Group, event: &MemberRemoved) -> Option<(&'static str, String)> {
    let (session, member) = (group.sessions.get(&event.member)?, group.members.get(&event.member));
    let (_, renewed) = session.renewed.filter(|(coordinator, _)| *coordinator == ctx.node)?;
    let is_synced = session.is_synced
        && session.joined == group.sessions.values().filter_map(|other| other.joined).max()
        && session.last_request == renewed
        && !group.members.is_joining();
    let has_revoked = session.topics.is_some() && member.is_some_and(|member| member.revoking.is_empty());
    let revoking_since = member.and_then(|member| member.revoking_since);
    let is_early = |since, timeout| ctx.is_early(ctx.node, since, timeout);
    let shortest = group.session_timeouts.iter().copied().fold(session.timeout, Ord::min);
    let category = match event.cause {
        RemovalCause::SessionTimeout if is_early(renewed, shortest) => {
            "a member was removed before its session expired"
        }
        RemovalCause::RebalanceTimeout
            if revoking_since.is_some_and(|since| is_early(since, session.rebalance_timeout)) =>
        {
            TIME_LEFT
        }
        RemovalCause::RebalanceTimeout if (is_synced || has_revoked) && group.members.status.is_some() => {
            "a member was removed as late although it had completed the rebalance"
        }
        RemovalCause::Replaced if session.has_left == Some(false) => {
            "a static member was replaced although it had not left"
        }
        _ => return None,
    };
    Some((
        category,
        format!("it had accepted the member's request sent at {renewed}"),
    ))
}

/// A member that leaves is removed.
#[derive(Default)]
pub(crate) struct MissedRemovals;

impl Rule for MissedRemovals {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn group_response_sent(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        exchange: GroupExchange<'_>,
        response: &Response,
    ) {
        let (id, member) = match (exchange.request, response) {
            (Request::LeaveGroup(leave), Response::LeaveGroup(body)) if body.error.is_ok() => {
                (&leave.group, leave.member.as_ref())
            }
            (Request::ConsumerGroupHeartbeat(leave), Response::ConsumerGroupHeartbeat(body))
                if leave.member_epoch == GroupEpoch::NONE && body.error.is_ok() =>
            {
                (&leave.group, Some(&leave.member))
            }
            _ => return,
        };
        if let Some((group, member)) = model.groups.named(&id.0).zip(member)
            && group
                .members
                .get(member)
                .is_some_and(|member| member.changed < exchange.sent)
        {
            let name = ctx.name();
            ctx.violation(
                Check::G6,
                "a member that has left stays in its group",
                &group.notes,
                || format!("{name} was told that it had left group {id}, but was not removed"),
            );
        }
    }
}
