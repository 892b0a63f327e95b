//! G6, G7: a share group keeps exactly its live members, and spreads the subscribed partitions over them.

use broker_core::protocol::{ErrorCode, Request, Response};
use broker_core::sorted::SortedMap;
use broker_core::trace::{Event, RemovalCause};
use broker_core::types::{GroupId, MemberId, NodeId, TopicName, TopicPartition};
use sim_events::describe::error_name;
use sim_events::history::SimTime;

use super::{RETRIES, was_calm};
use crate::deadline::{Deadline, Excuses, Scope, slack};
use crate::model::share::{Member, ShareExchange, ShareGroup};
use crate::model::{Context, Model};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::settings;
use crate::verdict::Check;

#[derive(Default)]
pub(crate) struct ShareMembers {
    /// The last successful heartbeat of each member that has not been removed.
    heartbeats: SortedMap<(GroupId, MemberId), LastHeartbeat>,
}

struct LastHeartbeat {
    coordinator: NodeId,
    sent: SimTime,
}

impl Rule for ShareMembers {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn share_response_sent(&mut self, ctx: &mut Context<'_>, model: &Model, exchange: ShareExchange<'_>) {
        let (Request::ShareGroupHeartbeat(request), Response::ShareGroupHeartbeat(response)) =
            (exchange.request, exchange.response)
        else {
            return;
        };
        let ShareExchange { link, sent, .. } = exchange;
        let [client, coordinator] = [link.client, link.server].map(|node| ctx.nodes.named(node));
        let group = &request.group;
        let key = (group.clone(), request.member.clone());
        let is_known = self
            .heartbeats
            .get(&key)
            .is_some_and(|heartbeats| was_calm(ctx, Scope::ServersAnd(link.client), heartbeats.sent, slack::PROGRESS));
        match response.error {
            ErrorCode::None if request.member_epoch.0 >= 0 => {
                self.heartbeats.insert(
                    key,
                    LastHeartbeat {
                        coordinator: link.server,
                        sent,
                    },
                );
                if let Some(settings) = model.share_settings_since(group, link.server, sent) {
                    let interval = response.heartbeat_interval.as_millis();
                    ctx.observe(
                        settings::SHARE_HEARTBEAT,
                        interval,
                        settings.heartbeat_interval.as_millis(),
                        link,
                    );
                }
                if response.member_epoch < request.member_epoch {
                    violation!(ctx, coordinator, Check::G2 => "a share member's epoch decreased",
                        "gave {client} epoch {} after {} in share group {group}",
                        response.member_epoch, request.member_epoch);
                }
            }
            ErrorCode::None if is_known => {
                violation!(ctx, coordinator, Check::G6 => "a member that left stays in its share group",
                    "did not remove {client} from share group {group}");
            }
            error @ (ErrorCode::UnknownMemberId | ErrorCode::FencedMemberEpoch)
                if is_known && !model.contract.is_from_wire =>
            {
                violation!(ctx, coordinator, Check::G3 => "the heartbeat of a share member was rejected",
                    "answered {client} in share group {group} with {}", error_name(error));
            }
            _ => {}
        }
    }

    fn event(&mut self, ctx: &mut Context<'_>, model: &Model, event: &Event) {
        match event {
            Event::ShareMemberChanged(event) => {
                if let Some(stray) = event
                    .assigned
                    .iter()
                    .find(|id| !is_subscribed(model, &event.topics, **id))
                {
                    let category = "a share member was assigned a topic that it does not subscribe to";
                    violation!(ctx, ctx.name(), Check::G7 => category,
                        "assigned {} to member {} of share group {}", model.label(*stray), event.member, event.group);
                }
            }
            Event::ShareMemberRemoved(event) => {
                let heartbeats = self.heartbeats.remove(&(event.group.clone(), event.member.clone()));
                if let Some(heartbeats) = heartbeats.filter(|heartbeats| heartbeats.coordinator == ctx.node)
                    && event.cause == RemovalCause::SessionTimeout
                    && let Some(settings) = model.share_settings_since(&event.group, ctx.node, heartbeats.sent)
                    && let Some(client) = model.shares.node_of(&event.group, &event.member)
                    && (ctx.is_early(ctx.node, heartbeats.sent, settings.session_timeout)
                        || !model.contract.is_from_wire
                            && was_calm(ctx, Scope::ServersAnd(client), heartbeats.sent, slack::RECOVERY))
                {
                    let client = ctx.nodes.named(client);
                    violation!(ctx, ctx.name(), Check::G6 => "a live member was removed from its share group",
                        "removed {client} from share group {}, after its heartbeat at {}", event.group, heartbeats.sent);
                }
            }
            _ => {}
        }
    }

    fn tick(&mut self, ctx: &mut Context<'_>, model: &Model, _: &[NodeId], _: &[NodeId]) {
        for (id, group) in model.shares.groups.iter().filter(|_| !model.contract.is_from_wire) {
            check_assignment(ctx, model, id, group);
        }
    }
}

fn is_subscribed(model: &Model, topics: &[TopicName], partition: TopicPartition) -> bool {
    let name = model.topic_name(partition.topic);
    topics.iter().any(|topic| Some(&*topic.0) == name)
}

/// Checks that every member has a partition and every partition has a member, once the group and its topics have been
/// stable for a while.
fn check_assignment(ctx: &mut Context<'_>, model: &Model, id: &GroupId, group: &ShareGroup) {
    let nodes = ctx.nodes;
    let settings = model.share_settings(id);
    let mut shares = Vec::new();
    let mut since = group
        .members
        .values()
        .map(|member| member.changed)
        .max()
        .unwrap_or_default();
    for log in group.topics().into_iter().flat_map(|topic| model.partitions_of(topic)) {
        let stored = model.shares.find(id, log.id).and_then(|share| share.stored.as_ref());
        match (log.deleted, stored) {
            (Some(at), _) => since = since.max(at.time),
            (None, Some(stored)) => {
                since = since.max(stored.initialized);
                shares.push(log);
            }
            (None, None) => return,
        }
    }
    let budget = settings.assignment_interval + settings.heartbeat_interval * 2;
    if group
        .members
        .values()
        .any(|member| member.is_joined && !member.is_live(nodes))
        || !ctx
            .is_overdue(Deadline::new(Scope::Everyone, Excuses::AnyFault, since, budget).backing_off(slack::RECOVERY))
        || !was_calm(ctx, Scope::Servers, SimTime(0), RETRIES)
    {
        return;
    }
    let members: Vec<&Member> = group.live_members(nodes).collect();
    for log in shares {
        let readers = || {
            members
                .iter()
                .filter(|member| is_subscribed(model, &member.topics, log.id))
        };
        if let Some(idle) = readers().find(|member| member.assigned.is_empty()) {
            return violation!(ctx, nodes.named(idle.node), Check::G7 => "a share member has no partition",
                "has no assignment in share group {id}, unchanged since {since}");
        }
        if readers().next().is_some() && !readers().any(|member| member.assigned.contains(&log.id)) {
            return ctx.bare_violation(Check::G7, "no share member has a subscribed partition", || {
                format!(
                    "{} is not assigned in share group {id}, unchanged since {since}",
                    log.label
                )
            });
        }
    }
}
