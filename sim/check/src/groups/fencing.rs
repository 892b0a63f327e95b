//! G3 and stale-owner-commit: a coordinator accepts requests from current members in their current epoch, and only those.

use broker_core::protocol::{ErrorCode, Request, Response};
use broker_core::sorted::SortedSet;
use broker_core::trace::{CommitRefused, Event, GroupState, HeartbeatRefused, HeartbeatTaken, OffsetCommitted};
use broker_core::types::{NodeId, TopicId};
use sim_events::words;

use super::after_state_loss;
use crate::kafka::Change;
use crate::model::groups::Group;
use crate::model::groups::commit::Commit;
use crate::model::groups::coordinators::Term;
use crate::model::groups::sessions::GroupExchange;
use crate::model::{Model, Scene};
use crate::rule::{Rule, Tier, violation};
use crate::verdict::{Check, Count, Ruling};

#[derive(Default)]
pub(crate) struct GroupFencing {
    /// The deleted topics that each run of a node has learned of.
    deleted: SortedSet<(NodeId, usize, TopicId)>,
}

impl GroupFencing {
    #[inline]
    fn check_topic(&self, scene: &mut Scene<'_>, model: &Model, group: &Group, fact: &OffsetCommitted) {
        if self.deleted.is_empty() {
            return;
        }
        let life = scene.nodes.life(scene.node);
        if self.deleted.contains(&(scene.node, life, fact.partition.topic)) {
            let shape = "a commit was accepted for a deleted topic";
            scene.violation(Check::G3, shape, &group.notes, || {
                format!("{}, whose topic is deleted", accepted(model, fact))
            });
        }
    }
}

impl Rule for GroupFencing {
    const EVIDENCE: Tier = Tier::Brokers;

    #[inline]
    fn fact(&mut self, scene: &mut Scene<'_>, _: &Model, event: &Event) {
        if let Event::TopicDeleted(fact) = event {
            self.deleted
                .insert((scene.node, scene.nodes.life(scene.node), fact.topic));
        }
    }

    #[inline]
    fn offset_committed(
        &mut self,
        scene: &mut Scene<'_>,
        model: &Model,
        group: &Group,
        commit: &Commit,
        fact: &OffsetCommitted,
    ) {
        self.check_topic(scene, model, group, fact);
        if commit.is_by_newest_coordinator() && !commit.is_from_current_member {
            commit_accepted(scene, model, group, fact);
        }
    }

    fn group_fact(&mut self, scene: &mut Scene<'_>, model: &Model, group: &Group, term: Option<Term>, event: &Event) {
        if let Event::TxnOffsetCommitted(fact) = event {
            self.check_topic(scene, model, group, &fact.commit);
        }
        // A deposed coordinator cannot get anything committed.
        if !term.is_some_and(|term| term.is_newest) {
            return;
        }
        let may_be_downgraded = group.members.may_be_downgraded;
        match event {
            Event::HeartbeatTaken(fact) => heartbeat_accepted(scene, group, fact),
            Event::HeartbeatRefused(fact) if !may_be_downgraded => heartbeat_rejected(scene, group, fact),
            // Producers from before KIP-447 name no member.
            Event::TxnOffsetCommitted(fact) if fact.commit.member.is_some() => {
                commit_accepted(scene, model, group, &fact.commit)
            }
            Event::CommitRefused(fact) if !may_be_downgraded => commit_rejected(scene, group, fact),
            _ => {}
        }
    }

    fn group_response_sent(
        &mut self,
        scene: &mut Scene<'_>,
        model: &Model,
        exchange: GroupExchange<'_>,
        response: &Response,
    ) {
        let member = scene.name();
        let (id, generation) = match (exchange.request, response) {
            (Request::JoinGroup(join), Response::JoinGroup(body)) if body.error.is_ok() => {
                // The leader rejoins because it has found other topics or partitions than it had assigned.
                if join.member.is_some() && body.leader == join.member && body.members.is_empty() {
                    let shape = "a group's leader rejoined without causing a rebalance";
                    return violation!(scene, member, Check::G2 => shape,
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
            && let Some(current) = group.members.generation_since(exchange.server, exchange.turn)
            && current != generation
        {
            violation!(scene, group, Check::G3 => "a join or sync was accepted in another generation",
                "accepted {member} in generation {generation} although it is in generation {current}");
        }
    }
}

/// A commit that a coordinator accepted, in words.
pub(super) fn accepted(model: &Model, fact: &OffsetCommitted) -> String {
    format!(
        "group {} accepted a commit of offset {} of {}",
        fact.group,
        fact.offset,
        model.label(fact.partition)
    )
}

/// A member of the consumer protocol may still send its previous epoch, if the response with the new one was lost.
fn heartbeat_accepted(scene: &mut Scene<'_>, group: &Group, fact: &HeartbeatTaken) {
    let Some(member) = group.members.traced(&fact.member) else {
        return;
    };
    let is_previous = member
        .previous
        .map_or(fact.epoch < member.epoch, |previous| fact.epoch == previous);
    let why = match (member.removed, group.members.epoch_of(member)) {
        (Some(cause), _) => format!("which was removed: {}", words::removal(cause)),
        (None, Some(epoch)) if epoch != fact.epoch && (group.members.is_classic || !is_previous) => {
            format!("whose epoch is {epoch}")
        }
        _ => return,
    };
    let name = group.owners.name(scene.nodes, &fact.member);
    violation!(scene, group, Check::G3 => "a heartbeat was accepted from a stale member",
        "accepted a heartbeat in epoch {} from {name}, {why}", fact.epoch);
}

fn heartbeat_rejected(scene: &mut Scene<'_>, group: &Group, fact: &HeartbeatRefused) {
    use ErrorCode::{FencedMemberEpoch, IllegalGeneration, UnknownMemberId};
    let Some(member) = group.members.get(&fact.member) else {
        return;
    };
    let is_current = match !group.members.is_classic && Some(fact.epoch) == member.previous {
        // The previous epoch is valid as long as the member claims only partitions that it still has.
        true => (fact.owned.as_ref()).is_some_and(|owned| owned.iter().all(|of| member.assigned.contains(of))),
        false => group.members.epoch_of(member) == Some(fact.epoch),
    };
    if is_current && matches!(fact.error, UnknownMemberId | IllegalGeneration | FencedMemberEpoch) {
        let name = group.owners.name(scene.nodes, &fact.member);
        let error = words::error_name(fact.error);
        violation!(scene, group, Check::G3 => "a current member's heartbeat was rejected",
            "rejected a heartbeat from {name} in epoch {} with {error}", fact.epoch);
    }
}

fn commit_rejected(scene: &mut Scene<'_>, group: &Group, fact: &CommitRefused) {
    use ErrorCode::{IllegalGeneration, RebalanceInProgress, StaleMemberEpoch, UnknownMemberId};
    let members = &group.members;
    let (Some(status), Some(id)) = (members.status, &fact.member) else {
        return;
    };
    let is_current = members.get(id).and_then(|member| members.epoch_of(member)) == Some(fact.epoch);
    let shape = match fact.error {
        RebalanceInProgress if members.is_classic && status.state != GroupState::CompletingRebalance => {
            "a commit was rejected before the members had rejoined"
        }
        UnknownMemberId | IllegalGeneration | StaleMemberEpoch if is_current => {
            "a current member's commit was rejected"
        }
        _ => return,
    };
    let (name, error) = (group.owners.name(scene.nodes, id), words::error_name(fact.error));
    violation!(scene, group, Check::G3 => shape,
        "({}, epoch {}) rejected a commit from {name} in epoch {} with {error}",
        words::group_state(status.state), status.epoch, fact.epoch);
}

fn commit_accepted(scene: &mut Scene<'_>, model: &Model, group: &Group, fact: &OffsetCommitted) {
    let (members, nodes, epoch) = (&group.members, scene.nodes, fact.epoch);
    let Some(id) = &fact.member else {
        if members.certain().next().is_some() && group.inherited(model, fact).is_none() {
            let shape = "a commit without a member id was accepted for a group with members";
            scene.violation(Check::G3, shape, &group.notes, || {
                format!("{} without a member id although it has members", accepted(model, fact))
            });
        }
        return;
    };
    let from = || {
        format!(
            "{} in epoch {epoch} from {}",
            accepted(model, fact),
            group.owners.name(nodes, id)
        )
    };
    let has_held_since = || {
        Change::OlderEpochCommits.applies(&model.config)
            && !members.is_classic
            && members
                .get(id)
                .is_some_and(|member| member.has_held_since(fact.partition, epoch))
    };
    let (received, received_at) = members.received;
    let (ruling, why) = match members
        .traced(id)
        .map(|member| (member.removed, members.epoch_of(member)))
    {
        None if !members.has_ever_had(id) => {
            let shape = "a commit was accepted from a non-member";
            return scene.violation(Check::G3, shape, &group.notes, || {
                format!("{}, which never was a member", from())
            });
        }
        // What an earlier coordinator traced may not have been committed, but a generation that a member received was.
        // In the consumer protocol, which a lost downgrade leaves in place, each member has its own epoch.
        None if members.is_classic && members.downgraded_in < Some(received) && epoch < received => (
            after_state_loss(model, group, received_at, scene.at),
            format!("although a member had received generation {received}"),
        ),
        Some((Some(cause), _)) => (
            Ruling::Violation,
            format!("which was removed: {}", words::removal(cause)),
        ),
        Some((None, Some(current))) if current != epoch && !has_held_since() => {
            (Ruling::Violation, format!("whose epoch is {current}"))
        }
        _ => return,
    };
    // The partitions of one request are traced in one step.
    let (shape, request) = ("a commit was accepted from a stale member", Count::id(scene.at.step));
    scene.rule_counting(Check::StaleOwnerCommit, ruling, shape, &group.notes, request, || {
        format!("{}, {why}", from())
    });
}
