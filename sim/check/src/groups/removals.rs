//! G6: a coordinator removes a member when it leaves or its time is up, and not before.

use broker_core::protocol::{Request, Response};
use broker_core::trace::{Event, GroupState, MemberRemoved, RemovalCause};
use broker_core::types::GroupEpoch;
use reports::units::show_seconds;
use sim_events::words;

use crate::client_libraries::rebalance_timeout;
use crate::deadline::slack;
use crate::model::groups::Group;
use crate::model::groups::coordinators::Term;
use crate::model::groups::sessions::GroupExchange;
use crate::model::{Model, Scene};
use crate::rule::{Rule, Tier};
use crate::verdict::Check;

const TIME_LEFT: &str = "a member was removed before its rebalance timeout";

/// No member is removed early.
#[derive(Default)]
pub(crate) struct EarlyRemovals;

impl Rule for EarlyRemovals {
    const EVIDENCE: Tier = Tier::Brokers;

    fn group_fact(&mut self, scene: &mut Scene<'_>, model: &Model, group: &Group, term: Option<Term>, event: &Event) {
        let Event::MemberRemoved(fact) = event else { return };
        let is_newest = term.is_some_and(|term| term.is_newest);
        let by_coordinator = || during_join(scene, model, group, fact).or_else(|| despite_request(scene, group, fact));
        let early = is_newest.then(by_coordinator).flatten();
        let Some((shape, why)) = early else {
            return;
        };
        let (coordinator, name) = (scene.name(), group.owners.name(scene.nodes, &fact.member));
        scene.violation(Check::G6, shape, &group.notes, || {
            format!(
                "{coordinator} removed {name} from group {} ({}) although {why}",
                group.id,
                words::removal(fact.cause)
            )
        });
    }
}

/// The join phase lasts for the longest rebalance timeout of the members. A static member that misses it stays until
/// its session expires (KIP-345).
fn during_join(
    scene: &Scene<'_>,
    model: &Model,
    group: &Group,
    fact: &MemberRemoved,
) -> Option<(&'static str, String)> {
    let joining = group.members.in_state(GroupState::PreparingRebalance);
    let since = joining
        .filter(|_| fact.cause == RemovalCause::RebalanceTimeout)?
        .state_since;
    if group.members.is_static(&fact.member) {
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
    let waited = scene.nodes.clocks.elapsed(scene.node, since, scene.at.time);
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

/// The last request that the coordinator accepted from the member shows that it had time left, or nothing left to do.
fn despite_request(scene: &Scene<'_>, group: &Group, fact: &MemberRemoved) -> Option<(&'static str, String)> {
    let (session, member) = (group.sessions.get(&fact.member)?, group.members.get(&fact.member));
    let (_, renewed) = session.renewed.filter(|(coordinator, _)| *coordinator == scene.node)?;
    let is_synced = session.is_synced
        && session.joined == group.sessions.values().filter_map(|other| other.joined).max()
        && session.last_request == renewed
        && !group.members.is_joining();
    let has_revoked = session.topics.is_some() && member.is_some_and(|member| member.revoking.is_empty());
    let revoking_since = member.and_then(|member| member.revoking_since);
    let is_early = |since, timeout| scene.is_early(scene.node, since, timeout);
    let shortest = group.session_timeouts.iter().copied().fold(session.timeout, Ord::min);
    let shape = match fact.cause {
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
    Some((shape, format!("it had accepted the member's request sent at {renewed}")))
}

/// A member that leaves is removed.
#[derive(Default)]
pub(crate) struct MissedRemovals;

impl Rule for MissedRemovals {
    const EVIDENCE: Tier = Tier::Brokers;

    fn group_response_sent(
        &mut self,
        scene: &mut Scene<'_>,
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
            let name = scene.name();
            scene.violation(
                Check::G6,
                "a member that has left stays in its group",
                &group.notes,
                || format!("{name} was told that it had left group {id}, but was not removed"),
            );
        }
    }
}
