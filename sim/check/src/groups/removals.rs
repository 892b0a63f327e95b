//! G6: a coordinator removes a member when it leaves or its time is up, and not before.

use core::time::Duration;

use broker_core::config::{GroupProtocol, millis};
use broker_core::protocol::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, Request, Response};
use broker_core::sorted::SortedMap;
use broker_core::trace::{Event, GroupState, HeartbeatTaken, MemberRemoved, RemovalCause};
use broker_core::types::{GroupEpoch, MemberId};

use crate::deadline::{Deadline, Excuses, Who, slack};
use crate::history::SimTime;
use crate::model::groups::Group;
use crate::model::groups::coordinators::Term;
use crate::model::groups::sessions::GroupExchange;
use crate::model::{Model, Scene};
use crate::rule::{Rule, Tier};
use crate::units::show_seconds;
use crate::verdict::Check;
use crate::words;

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
        let Some((shape, why)) = early.or_else(|| despite_running(scene, model, group, fact)) else {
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

/// The join phase lasts for the longest `max.poll.interval.ms` of the members. A static member that misses it stays until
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
        Some(
            model
                .groups
                .workers
                .of(group.owners.node_of(id)?)?
                .consumer
                .max_poll_interval_ms,
        )
    };
    let timeout = millis(group.members.certain().filter_map(timeout).max()?);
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

/// A classic member whose process runs either sends heartbeats or waits for a response from its coordinator.
fn despite_running(
    scene: &Scene<'_>,
    model: &Model,
    group: &Group,
    fact: &MemberRemoved,
) -> Option<(&'static str, String)> {
    let node = group
        .owners
        .node_of(&fact.member)
        .filter(|_| fact.cause == RemovalCause::SessionTimeout)?;
    let config = &model.groups.workers.of(node)?.consumer;
    // A static member whose application stops polling gives up its partitions and falls silent.
    let has_left = config.group_instance_id.is_some() && group.owners.all(scene.nodes).all(|(_, of)| of.node != node);
    let needed = millis(config.session_timeout_ms) + slack::PROGRESS;
    let heartbeat = Deadline::recovery(Who::ServersAnd(node), Excuses::Impairment, needed);
    let log = group.log(model).filter(|log| log.state.is_some());
    let heartbeat = log.map_or(heartbeat, |log| heartbeat.needing(scene, log));
    let is_unexplained = config.group_protocol == GroupProtocol::Classic
        && group.owners.is_running(scene.nodes, &fact.member)
        && !has_left
        // It reads the response to its JoinGroup only when its application polls.
        && group.sessions.get(&fact.member).is_none_or(|session| session.is_synced)
        && scene.is_overdue(heartbeat.needing_peers_of(model, node));
    let why = "it is running and can reach its coordinator";
    is_unexplained.then(|| ("a member's session expired without a cause", why.to_owned()))
}

/// A member that leaves, or that does not revoke its partitions in time (KIP-848), is removed.
#[derive(Default)]
pub(crate) struct MissedRemovals {
    /// For each member that is overdue: when it was told to revoke, and how many heartbeats were accepted since.
    overdue: SortedMap<(usize, MemberId), (SimTime, u32)>,
    /// For each member whose revocation a new coordinator has loaded: that term, and when a response first showed it.
    loaded: SortedMap<(usize, MemberId), (u32, SimTime)>,
}

impl Rule for MissedRemovals {
    const EVIDENCE: Tier = Tier::Brokers;

    fn group_fact(&mut self, scene: &mut Scene<'_>, model: &Model, group: &Group, term: Option<Term>, event: &Event) {
        if let (Event::HeartbeatTaken(fact), Some(_)) = (event, term) {
            self.heartbeat_accepted(scene, model, group, fact);
        }
    }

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
            (Request::ConsumerGroupHeartbeat(heartbeat), Response::ConsumerGroupHeartbeat(body)) => {
                if let Some(group) = model.groups.named(&heartbeat.group.0)
                    && group.members.coordinator == exchange.server
                {
                    self.note_loaded_revocation(scene.at.time, group, heartbeat, body);
                }
                return;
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

impl MissedRemovals {
    /// A coordinator does not trace the members that it loads, so only its responses show whether it has a revocation.
    fn note_loaded_revocation(
        &mut self,
        now: SimTime,
        group: &Group,
        request: &ConsumerGroupHeartbeatRequest,
        response: &ConsumerGroupHeartbeatResponse,
    ) {
        let (Some(owned), Some(assigned)) = (&request.owned, &response.assignment) else {
            return;
        };
        let members = &group.members;
        let is_unrevoked = |partition| owned.contains(partition) && !assigned.contains(partition);
        if members.traced(&request.member).is_none() && members.last_revoking(&request.member).iter().any(is_unrevoked)
        {
            let loaded = self.loaded.entry((group.index, request.member.clone())).or_default();
            if loaded.0 != members.term {
                *loaded = (members.term, now);
            }
        }
    }

    /// A time by which the newest coordinator had started a member's rebalance timeout, if that is still running.
    fn revoking_since(&self, group: &Group, id: &MemberId) -> Option<SimTime> {
        if let Some(member) = group.members.traced(id) {
            return (!member.revoking.is_empty()).then_some(member.changed);
        }
        let (term, since) = self.loaded.get(&(group.index, id.clone()))?;
        (*term == group.members.term).then_some(*since)
    }

    fn heartbeat_accepted(&mut self, scene: &mut Scene<'_>, model: &Model, group: &Group, fact: &HeartbeatTaken) {
        /// The coordinator's timer may fire just after a heartbeat that was held up for as long as it was.
        const HEARTBEATS: u32 = 3;
        let Some(told) = self
            .revoking_since(group, &fact.member)
            .filter(|_| !group.members.is_classic)
        else {
            return;
        };
        let workers = model.groups.workers.of_group(&group.id);
        let timeout = workers
            .map(|of| millis(of.consumer.max_poll_interval_ms))
            .max()
            .unwrap_or(Duration::MAX);
        let waited = scene.nodes.clocks.elapsed(scene.node, told, scene.at.time);
        // A removal that cannot be written gets the whole timeout again.
        let could_write = group.log(model).is_none_or(|log| {
            let (state, min_isr) = (log.state.as_ref(), log.effective_min_isr());
            min_isr == 1
                || state.is_some_and(|of| of.isr.len() >= min_isr && scene.at.time.since(of.since.time) > timeout)
        });
        if waited <= timeout || !could_write {
            return;
        }
        let (since, count) = self.overdue.entry((group.index, fact.member.clone())).or_default();
        *count = if *since == told { *count + 1 } else { 1 };
        *since = told;
        if *count == HEARTBEATS {
            let name = group.owners.name(scene.nodes, &fact.member);
            scene.violation(Check::G6, "a member that does not revoke its partitions was not removed", &group.notes, || {
                let (id, waited, timeout) = (&group.id, show_seconds(waited), show_seconds(timeout));
                format!("{name} of group {id} was told to revoke partitions {waited} ago; its rebalance timeout is {timeout}")
            });
        }
    }
}
