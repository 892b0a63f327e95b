//! G3 and stale-owner-commit: a coordinator accepts requests from current members in their current epoch, and only those.

use broker_core::protocol::{ErrorCode, Request, Response};
use broker_core::sorted::SortedSet;
use broker_core::trace::{CommitRefused, Event, GroupState, HeartbeatRefused, HeartbeatTaken, OffsetCommitted};
use broker_core::types::{NodeId, TopicId};
use sim_events::describe;

use super::after_state_loss;
use crate::kafka::Change;
use crate::model::groups::Group;
use crate::model::groups::commit::Commit;
use crate::model::groups::coordinators::Term;
use crate::model::groups::sessions::GroupExchange;
use crate::model::{Context, Model};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::verdict::{Check, Classification, Count};

#[derive(Default)]
pub(crate) struct GroupFencing {
    /// The deleted topics that each node has learned of, as (node, incarnation, topic).
    deleted: SortedSet<(NodeId, usize, TopicId)>,
}

impl GroupFencing {
    #[inline]
    fn check_topic(&self, ctx: &mut Context<'_>, model: &Model, group: &Group, event: &OffsetCommitted) {
        if self.deleted.is_empty() {
            return;
        }
        let incarnation = ctx.nodes.incarnation(ctx.node);
        if self.deleted.contains(&(ctx.node, incarnation, event.partition.topic)) {
            let category = "a commit was accepted for a deleted topic";
            ctx.violation(Check::G3, category, &group.notes, || {
                format!("{}, whose topic is deleted", accepted(model, event))
            });
        }
    }
}

impl Rule for GroupFencing {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    #[inline]
    fn event(&mut self, ctx: &mut Context<'_>, _: &Model, event: &Event) {
        if let Event::TopicDeleted(payload) = event {
            self.deleted
                .insert((ctx.node, ctx.nodes.incarnation(ctx.node), payload.topic));
        }
    }

    #[inline]
    fn offset_committed(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        group: &Group,
        commit: &Commit,
        event: &OffsetCommitted,
    ) {
        self.check_topic(ctx, model, group, event);
        if commit.is_by_newest_coordinator() && !commit.is_from_current_member {
            commit_accepted(ctx, model, group, event);
        }
    }

    fn group_event(&mut self, ctx: &mut Context<'_>, model: &Model, group: &Group, term: Option<Term>, event: &Event) {
        if let Event::TxnOffsetCommitted(payload) = event {
            self.check_topic(ctx, model, group, &payload.commit);
        }
        // Ignore a deposed coordinator, since nothing that it accepts can be committed to the offsets topic.
        if !term.is_some_and(|term| term.is_newest) {
            return;
        }
        let may_be_downgraded = group.members.may_be_downgraded;
        match event {
            Event::HeartbeatTaken(payload) => heartbeat_accepted(ctx, group, payload),
            Event::HeartbeatRefused(payload) if !may_be_downgraded => heartbeat_rejected(ctx, group, payload),
            // Producers from before KIP-447 send no member id.
            Event::TxnOffsetCommitted(payload) if payload.commit.member.is_some() => {
                commit_accepted(ctx, model, group, &payload.commit)
            }
            Event::CommitRefused(payload) if !may_be_downgraded => commit_rejected(ctx, group, payload),
            _ => {}
        }
    }

    fn group_response_sent(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        exchange: GroupExchange<'_>,
        response: &Response,
    ) {
        let member = ctx.name();
        let (id, generation) = match (exchange.request, response) {
            (Request::JoinGroup(join), Response::JoinGroup(body)) if body.error.is_ok() => {
                // A leader rejoins because the topics or partitions have changed since it assigned them, so its rejoin
                // must cause a rebalance.
                if join.member.is_some() && body.leader == join.member && body.members.is_empty() {
                    let category = "a group's leader rejoined without causing a rebalance";
                    return violation!(ctx, member, Check::G2 => category,
                        "stayed in generation {} of group {}", body.generation, join.group);
                }
                (&join.group, body.generation)
            }
            (Request::SyncGroup(sync), Response::SyncGroup(body)) if body.error.is_ok() => {
                (&sync.group, sync.generation)
            }
            _ => return,
        };
        if let Some(group) = model.groups.named(&id.0)
            && let Some(current) = group.members.generation_since(exchange.server, exchange.ready_at)
            && current != generation
        {
            violation!(ctx, group, Check::G3 => "a join or sync was accepted in another generation",
                "accepted {member} in generation {generation} although it is in generation {current}");
        }
    }
}

/// Describes a commit that a coordinator accepted.
pub(super) fn accepted(model: &Model, event: &OffsetCommitted) -> String {
    format!(
        "group {} accepted a commit of offset {} of {}",
        event.group,
        event.offset,
        model.label(event.partition)
    )
}

/// Checks an accepted heartbeat. A consumer-protocol member may still send its previous epoch, if the response with the
/// new one was lost.
fn heartbeat_accepted(ctx: &mut Context<'_>, group: &Group, event: &HeartbeatTaken) {
    let Some(member) = group.members.traced(&event.member) else {
        return;
    };
    let is_previous = member
        .previous
        .map_or(event.epoch < member.epoch, |previous| event.epoch == previous);
    let why = match (member.removed, group.members.epoch_of(member)) {
        (Some(cause), _) => format!("which was removed: {}", describe::removal(cause)),
        (None, Some(epoch)) if epoch != event.epoch && (group.members.is_classic || !is_previous) => {
            format!("whose epoch is {epoch}")
        }
        _ => return,
    };
    let name = group.owners.name(ctx.nodes, &event.member);
    violation!(ctx, group, Check::G3 => "a heartbeat was accepted from a stale member",
        "accepted a heartbeat in epoch {} from {name}, {why}", event.epoch);
}

fn heartbeat_rejected(ctx: &mut Context<'_>, group: &Group, event: &HeartbeatRefused) {
    use ErrorCode::{FencedMemberEpoch, IllegalGeneration, UnknownMemberId};
    let Some(member) = group.members.get(&event.member) else {
        return;
    };
    let is_current = match !group.members.is_classic && Some(event.epoch) == member.previous {
        // The previous epoch is valid as long as the member claims only partitions that it still has.
        true => (event.owned.as_ref()).is_some_and(|owned| owned.iter().all(|of| member.assigned.contains(of))),
        false => group.members.epoch_of(member) == Some(event.epoch),
    };
    if is_current && matches!(event.error, UnknownMemberId | IllegalGeneration | FencedMemberEpoch) {
        let name = group.owners.name(ctx.nodes, &event.member);
        let error = describe::error_name(event.error);
        violation!(ctx, group, Check::G3 => "a current member's heartbeat was rejected",
            "rejected a heartbeat from {name} in epoch {} with {error}", event.epoch);
    }
}

fn commit_rejected(ctx: &mut Context<'_>, group: &Group, event: &CommitRefused) {
    use ErrorCode::{IllegalGeneration, RebalanceInProgress, StaleMemberEpoch, UnknownMemberId};
    let members = &group.members;
    let (Some(status), Some(id)) = (members.status, &event.member) else {
        return;
    };
    let is_current = members.get(id).and_then(|member| members.epoch_of(member)) == Some(event.epoch);
    let category = match event.error {
        RebalanceInProgress if members.is_classic && status.state != GroupState::CompletingRebalance => {
            "a commit was rejected before the members had rejoined"
        }
        UnknownMemberId | IllegalGeneration | StaleMemberEpoch if is_current => {
            "a current member's commit was rejected"
        }
        _ => return,
    };
    let (name, error) = (group.owners.name(ctx.nodes, id), describe::error_name(event.error));
    violation!(ctx, group, Check::G3 => category,
        "({}, epoch {}) rejected a commit from {name} in epoch {} with {error}",
        describe::group_state(status.state), status.epoch, event.epoch);
}

fn commit_accepted(ctx: &mut Context<'_>, model: &Model, group: &Group, event: &OffsetCommitted) {
    let (members, nodes, epoch) = (&group.members, ctx.nodes, event.epoch);
    let Some(id) = &event.member else {
        if members.certain().next().is_some() && group.inherited(model, event).is_none() {
            let category = "a commit without a member id was accepted for a group with members";
            ctx.violation(Check::G3, category, &group.notes, || {
                format!("{} without a member id although it has members", accepted(model, event))
            });
        }
        return;
    };
    let from = || {
        format!(
            "{} in epoch {epoch} from {}",
            accepted(model, event),
            group.owners.name(nodes, id)
        )
    };
    let has_held_since = || {
        Change::OlderEpochCommits.applies(&model.config)
            && !members.is_classic
            && members
                .get(id)
                .is_some_and(|member| member.has_held_since(event.partition, epoch))
    };
    let (received, received_at) = members.received;
    let (class, why) = match members
        .traced(id)
        .map(|member| (member.removed, members.epoch_of(member)))
    {
        None if !members.has_ever_had(id) => {
            let category = "a commit was accepted from a non-member";
            return ctx.violation(Check::G3, category, &group.notes, || {
                format!("{}, which never was a member", from())
            });
        }
        // The member is unknown in this term. Compare with the newest generation that any member received, which unlike
        // an earlier coordinator's traced state must have been committed. This applies only to classic groups: in the
        // consumer protocol, which stays in effect if a downgrade is lost, each member has its own epoch.
        None if members.is_classic && members.downgraded_in < Some(received) && epoch < received => (
            after_state_loss(model, group, received_at, ctx.at),
            format!("although a member had received generation {received}"),
        ),
        Some((Some(cause), _)) => (
            Classification::Violation,
            format!("which was removed: {}", describe::removal(cause)),
        ),
        Some((None, Some(current))) if current != epoch && !has_held_since() => {
            (Classification::Violation, format!("whose epoch is {current}"))
        }
        _ => return,
    };
    // All partitions of one request are traced in the same step, so the step identifies the request.
    let (category, request) = ("a commit was accepted from a stale member", Count::id(ctx.at.step));
    ctx.counted_finding(Check::StaleOwnerCommit, class, category, &group.notes, request, || {
        format!("{}, {why}", from())
    });
}
