//! G6, G7: a share group keeps exactly its live members, and spreads the subscribed partitions over them.

use broker_core::protocol::{ErrorCode, Request, Response};
use broker_core::sorted::SortedMap;
use broker_core::trace::{Event, RemovalCause};
use broker_core::types::{GroupId, MemberId, NodeId, TopicName, TopicPartition};
use sim_events::history::SimTime;
use sim_events::words::error_name;

use super::{RETRIES, was_calm};
use crate::deadline::{Deadline, Excuses, Who, slack};
use crate::model::share::{Member, ShareExchange, ShareGroup};
use crate::model::{Model, Scene};
use crate::rule::{Rule, Tier, violation};
use crate::settings;
use crate::verdict::Check;

#[derive(Default)]
pub(crate) struct ShareMembers {
    /// The last successful heartbeat of each member that has not been removed.
    heard: SortedMap<(GroupId, MemberId), Heard>,
}

struct Heard {
    coordinator: NodeId,
    sent: SimTime,
}

impl Rule for ShareMembers {
    const EVIDENCE: Tier = Tier::Brokers;

    fn share_response_sent(&mut self, scene: &mut Scene<'_>, model: &Model, exchange: ShareExchange<'_>) {
        let (Request::ShareGroupHeartbeat(request), Response::ShareGroupHeartbeat(response)) =
            (exchange.request, exchange.response)
        else {
            return;
        };
        let ShareExchange { link, sent, .. } = exchange;
        let [client, coordinator] = [link.client, link.server].map(|node| scene.nodes.named(node));
        let group = &request.group;
        let key = (group.clone(), request.member.clone());
        let is_known = self
            .heard
            .get(&key)
            .is_some_and(|heard| was_calm(scene, Who::ServersAnd(link.client), heard.sent, slack::PROGRESS));
        match response.error {
            ErrorCode::None if request.member_epoch.0 >= 0 => {
                self.heard.insert(
                    key,
                    Heard {
                        coordinator: link.server,
                        sent,
                    },
                );
                if let Some(settings) = model.share_settings_since(group, link.server, sent) {
                    let interval = response.heartbeat_interval.as_millis();
                    scene.observe(
                        settings::SHARE_HEARTBEAT,
                        interval,
                        settings.heartbeat_interval.as_millis(),
                        link,
                    );
                }
                if response.member_epoch < request.member_epoch {
                    violation!(scene, coordinator, Check::G2 => "a share member's epoch decreased",
                        "gave {client} epoch {} after {} in share group {group}",
                        response.member_epoch, request.member_epoch);
                }
            }
            ErrorCode::None if is_known => {
                violation!(scene, coordinator, Check::G6 => "a member that left stays in its share group",
                    "did not remove {client} from share group {group}");
            }
            error @ (ErrorCode::UnknownMemberId | ErrorCode::FencedMemberEpoch)
                if is_known && !model.contract.is_from_wire =>
            {
                violation!(scene, coordinator, Check::G3 => "the heartbeat of a share member was rejected",
                    "answered {client} in share group {group} with {}", error_name(error));
            }
            _ => {}
        }
    }

    fn fact(&mut self, scene: &mut Scene<'_>, model: &Model, event: &Event) {
        match event {
            Event::ShareMemberChanged(fact) => {
                if let Some(stray) = fact
                    .assigned
                    .iter()
                    .find(|id| !is_subscribed(model, &fact.topics, **id))
                {
                    let shape = "a share member was assigned a topic that it does not subscribe to";
                    violation!(scene, scene.name(), Check::G7 => shape,
                        "assigned {} to member {} of share group {}", model.label(*stray), fact.member, fact.group);
                }
            }
            Event::ShareMemberRemoved(fact) => {
                let heard = self.heard.remove(&(fact.group.clone(), fact.member.clone()));
                if let Some(heard) = heard.filter(|heard| heard.coordinator == scene.node)
                    && fact.cause == RemovalCause::SessionTimeout
                    && let Some(settings) = model.share_settings_since(&fact.group, scene.node, heard.sent)
                    && let Some(client) = model.shares.node_of(&fact.group, &fact.member)
                    && (scene.is_early(scene.node, heard.sent, settings.session_timeout)
                        || !model.contract.is_from_wire
                            && was_calm(scene, Who::ServersAnd(client), heard.sent, slack::RECOVERY))
                {
                    let client = scene.nodes.named(client);
                    violation!(scene, scene.name(), Check::G6 => "a live member was removed from its share group",
                        "removed {client} from share group {}, after its heartbeat at {}", fact.group, heard.sent);
                }
            }
            _ => {}
        }
    }

    fn tick(&mut self, scene: &mut Scene<'_>, model: &Model, _: &[NodeId], _: &[NodeId]) {
        for (id, group) in model.shares.groups.iter().filter(|_| !model.contract.is_from_wire) {
            check_assignment(scene, model, id, group);
        }
    }
}

fn is_subscribed(model: &Model, topics: &[TopicName], partition: TopicPartition) -> bool {
    let name = model.topic_name(partition.topic);
    topics.iter().any(|topic| Some(&*topic.0) == name)
}

/// Once a group and its topics have not changed for a while, every member has work, and every partition a member.
fn check_assignment(scene: &mut Scene<'_>, model: &Model, id: &GroupId, group: &ShareGroup) {
    let nodes = scene.nodes;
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
        || !scene
            .is_overdue(Deadline::new(Who::Everyone, Excuses::AnyFault, since, budget).backing_off(slack::RECOVERY))
        || !was_calm(scene, Who::Servers, SimTime(0), RETRIES)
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
            return violation!(scene, nodes.named(idle.node), Check::G7 => "a share member has no partition",
                "has no assignment in share group {id}, unchanged since {since}");
        }
        if readers().next().is_some() && !readers().any(|member| member.assigned.contains(&log.id)) {
            return scene.finds(Check::G7, "no share member has a subscribed partition", || {
                format!(
                    "{} is not assigned in share group {id}, unchanged since {since}",
                    log.label
                )
            });
        }
    }
}
