//! overlapping-owners, stale-owner-commit and G2: in each group, a partition is owned only by the member that it was
//! assigned to, and only the owner consumes it and commits for it.

use broker_core::digest::digest_of;
use broker_core::protocol::{Request, Response};
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::{Event, OffsetCommitted, PartitionsAssigned, PartitionsLost, PartitionsRevoked};
use broker_core::types::{GroupEpoch, NodeId, TopicPartition};
use sim_events::history::{Entry, Environment, PolledRecord, SimTime, What};

use super::{after_state_loss, fencing};
use crate::model::groups::Group;
use crate::model::groups::commit::Commit;
use crate::model::groups::coordinators::Term;
use crate::model::groups::owners::Owner;
use crate::model::reads::Poll;
use crate::model::witness::{Evidence, Notes};
use crate::model::{Context, Extent, Harm, Model};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::{Check, Classification, Clause, Count, Unit, Weakness};

#[derive(Default)]
pub(crate) struct Ownership {
    /// The generation that each static member last joined.
    static_joins: SortedMap<NodeId, GroupEpoch>,
    /// Consumer protocol: the last assignment that each member received.
    offered: SortedMap<NodeId, Vec<TopicPartition>>,
    /// The `offered` partitions that a member omitted from a heartbeat, until it has revoked or lost them.
    unreported: SortedSet<(NodeId, TopicPartition)>,
    /// The partitions that were offered to a member, but withdrawn before it took ownership.
    withdrawn: SortedSet<(NodeId, TopicPartition)>,
    /// The partitions that classic members still owned when the group reassigned them.
    stale: SortedMap<(NodeId, TopicPartition), StaleOwnership>,
}

/// An ownership that outlasted its assignment. A coordinator checks a commit's member and generation, but not its
/// partitions. So it accepts a commit that the member sent while it still owned the partition, however late that
/// arrives. The consumer must send no commit for the partition afterwards.
struct StaleOwnership {
    clause: Clause,
    /// When the member gave up the partition, or its process was replaced.
    until: Option<SimTime>,
}

impl StaleOwnership {
    fn new(clause: Clause) -> StaleOwnership {
        StaleOwnership { clause, until: None }
    }

    /// Whether the member, or its transactional producer, requested this commit before it gave up the partition.
    fn covers(&self, model: &Model, group: &Group, member: NodeId, event: &OffsetCommitted) -> bool {
        let mut requests = group.offsets.requesters(event.partition, event.offset);
        requests.any(|(node, at)| {
            model.groups.workers.is_one_program(node, member) && self.until.is_none_or(|until| at.time <= until)
        })
    }
}

impl Rule for Ownership {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Clients;

    #[inline]
    fn entry(&mut self, ctx: &mut Context<'_>, _: &Model, entry: &Entry) {
        if matches!(entry.what, What::Environment(Environment::Started)) {
            for ((node, _), stale) in self.stale.iter_mut() {
                if *node == ctx.node {
                    stale.until.get_or_insert(ctx.at.time);
                }
            }
        }
    }

    fn group_response_received(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        request: &Request,
        response: &Response,
    ) {
        if let (Response::JoinGroup(body), Request::JoinGroup(join)) = (response, request)
            && join.instance.is_some()
            && body.error.is_ok()
        {
            self.static_joins.insert(ctx.node, body.generation);
        }
        if let Response::ConsumerGroupHeartbeat(body) = response
            && let Some(assignment) = &body.assignment
        {
            let (node, group) = (ctx.node, model.groups.of_member(ctx.node));
            let before = self.offered.insert(node, assignment.clone()).into_iter().flatten();
            let withdrawn = before.filter(|partition| !assignment.contains(partition));
            let untaken = withdrawn.filter(|of| !group.is_some_and(|group| group.owns(ctx.nodes, node, *of)));
            self.withdrawn.extend(untaken.map(|partition| (node, partition)));
        }
    }

    fn group_request_sent(&mut self, ctx: &mut Context<'_>, _: &Model, request: &Request) {
        if let Request::ConsumerGroupHeartbeat(heartbeat) = request
            && let Some(owned) = heartbeat
                .owned
                .as_ref()
                .filter(|_| heartbeat.member_epoch > GroupEpoch::ZERO)
        {
            let withdrawn = self.withdrawn.iter().filter(|(node, _)| *node == ctx.node);
            let offered = self.offered.get(&ctx.node).into_iter().flatten();
            let offered = offered.chain(withdrawn.map(|(_, partition)| partition));
            let left_out = offered.filter(|partition| !owned.contains(partition));
            self.unreported.extend(left_out.map(|partition| (ctx.node, *partition)));
        }
    }

    fn group_event(&mut self, ctx: &mut Context<'_>, model: &Model, group: &Group, term: Option<Term>, event: &Event) {
        match event {
            Event::PartitionsAssigned(payload) => {
                for partition in &payload.partitions {
                    self.assigned(ctx, model, group, payload, *partition);
                }
            }
            Event::PartitionsRevoked(PartitionsRevoked { partitions, .. })
            | Event::PartitionsLost(PartitionsLost { partitions, .. }) => {
                for partition in partitions {
                    self.unreported.remove(&(ctx.node, *partition));
                    self.withdrawn.remove(&(ctx.node, *partition));
                    if matches!(event, Event::PartitionsRevoked(_)) {
                        self.revoked(ctx, group, *partition);
                    }
                    if let Some(stale) = self.stale.get_mut(&(ctx.node, *partition)) {
                        stale.until.get_or_insert(ctx.at.time);
                    }
                }
            }
            Event::TxnOffsetCommitted(payload) if term.is_some_and(|term| term.is_newest) => {
                let committer = payload.commit.member.as_ref().and_then(|id| group.owners.node_of(id));
                self.commit_accepted(ctx, model, group, committer, &payload.commit);
            }
            _ => {}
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
        if commit.is_by_newest_coordinator() {
            self.commit_accepted(ctx, model, group, commit.node, event);
        }
    }

    fn polled(&mut self, ctx: &mut Context<'_>, model: &Model, records: &[PolledRecord], _: &Poll) {
        // Programs other than Trial's workers may leave their group and keep reading.
        let Some(workers) = model.groups.workers.of(ctx.node) else {
            return;
        };
        let (group, partition) = (model.groups.of_member(ctx.node), records[0].partition);
        if !group.is_some_and(|group| group.owns(ctx.nodes, ctx.node, partition)) {
            let node = ctx.name();
            let none = Notes::default();
            let category = "a member consumed a partition that it does not own";
            let notes = group.map_or(&none, |group| &group.notes);
            let count = Count::id(digest_of(&partition));
            ctx.counted_finding(
                Check::OverlappingOwners,
                Classification::Violation,
                category,
                notes,
                count,
                || {
                    let (records, label) = (Unit::Records.show(records.len() as u64), model.label(partition));
                    let text = format!(
                        "{node} of group {} received {records} from {label}, which it does not own",
                        workers.group
                    );
                    Evidence::from(text).on(partition)
                },
            );
        }
    }
}

impl Ownership {
    fn assigned(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        group: &Group,
        event: &PartitionsAssigned,
        partition: TopicPartition,
    ) {
        let (id, members, node, nodes) = (&group.id, &group.members, ctx.node, ctx.nodes);
        let evidence = |rest: String| {
            let (node, label) = (nodes.named(node), model.label(partition));
            Evidence::from(format!("{node} took ownership of {label} in group {id}{rest}")).on(partition)
        };
        // When a topic is recreated, a member keeps its partitions, because it tracks them by topic name.
        let is_by_name = |node| is_kept_by_name(model, partition, Harm::KeptByName.ongoing().node(node));
        // A member still takes ownership of a partition that it was offered and had not yet reported as owned, even if
        // a later epoch has withdrawn it. The topic may have been recreated meanwhile, possibly without this partition.
        let mut is_late = self.unreported.contains(&(node, partition));
        for first in model.namesakes(TopicPartition::new(partition.topic, 0)).skip(1) {
            let offered = TopicPartition {
                topic: first.topic,
                ..partition
            };
            // The member will revoke the partition under its current topic id, so the offer under the old id ends here.
            is_late |= self.unreported.remove(&(node, offered));
            self.withdrawn.remove(&(node, offered));
        }
        // A classic assignment uses topic names, so around a topic's recreation the traced assignment may lack this id.
        let assigned = members
            .traced(&event.member)
            .map_or(ctx.at.time, |member| member.changed);
        let is_untraced = members.is_classic && model.may_be_confused(partition, assigned);
        if !is_untraced && !members.was_assigned(&event.member, event.epoch, partition) && !is_by_name(node) && !is_late
        {
            ctx.violation(
                Check::G2,
                "a member owns a partition that it was not assigned",
                &group.notes,
                || {
                    evidence(format!(
                        ", but no coordinator assigned it that in epoch {}",
                        event.epoch
                    ))
                },
            );
        }
        self.stale.remove(&(node, partition));
        for other in group.owners.live(nodes, partition).filter(|other| other.node != node) {
            let (class, category) = if members.was_removed(&other.member) || members.was_removed(&event.member) {
                (
                    Clause::RemovedMember.into(),
                    "a removed member has not learned of its removal yet",
                )
            } else if self
                .static_joins
                .get(&other.node)
                .is_some_and(|joined| *joined < event.epoch)
            {
                self.stale.insert(
                    (other.node, partition),
                    StaleOwnership::new(Clause::StaticMemberMissedRebalance),
                );
                (
                    Clause::StaticMemberMissedRebalance.into(),
                    "a static member has not learned of a rebalance yet",
                )
            } else if is_forgotten_in_upgrade(group, other, partition) {
                self.stale.insert(
                    (other.node, partition),
                    StaleOwnership::new(Clause::UpgradedWhileRevoking),
                );
                let class = if members.upgraded_early_at > Some(other.since) {
                    Weakness::UpgradeAfterDowngrade.into()
                } else {
                    Clause::UpgradedWhileRevoking.into()
                };
                (
                    class,
                    "a classic member has not revoked a partition since its group was upgraded",
                )
            } else if [node, other.node]
                .iter()
                .any(|node| self.unreported.contains(&(*node, partition)))
            {
                (
                    Clause::UnreportedPartition.into(),
                    "a member took a partition that it had not reported",
                )
            } else if !members.is_classic && (is_by_name(node) || is_by_name(other.node)) {
                (
                    Clause::RecreatedTopic.into(),
                    "a member has kept a partition of a recreated topic",
                )
            } else {
                (
                    after_state_loss(model, group, other.since, ctx.at),
                    "two live members own one partition",
                )
            };
            let count = Count::id(digest_of(&partition));
            ctx.counted_finding(Check::OverlappingOwners, class, category, &group.notes, count, || {
                evidence(format!(
                    ", which {} has owned since {}",
                    nodes.named(other.node),
                    other.since.time
                ))
            });
        }
    }

    /// Handles a revocation. A coordinator does not wait for a revocation that it does not know about, so the next
    /// owner may start before the member's last commit arrives.
    fn revoked(&mut self, ctx: &Context<'_>, group: &Group, partition: TopicPartition) {
        for owner in group.owners.live(ctx.nodes, partition) {
            if owner.node == ctx.node
                && group.members.get(&owner.member).is_some()
                && is_forgotten_in_upgrade(group, owner, partition)
            {
                self.stale.insert(
                    (owner.node, partition),
                    StaleOwnership::new(Clause::UpgradedWhileRevoking),
                );
            }
        }
    }

    /// Checks that the committer has not already handed the partition over to another member.
    fn commit_accepted(
        &self,
        ctx: &mut Context<'_>,
        model: &Model,
        group: &Group,
        committer: Option<NodeId>,
        event: &OffsetCommitted,
    ) {
        let (nodes, partition) = (ctx.nodes, event.partition);
        if let Some(committer) = committer
            && !group.owns(nodes, committer, partition)
            && let owners = group.owners.live(nodes, partition)
            && let Some(owner) = owners.filter(|owner| !group.members.was_removed(&owner.member)).last()
        {
            // A member commits the partitions that it revokes, and that commit may arrive after the next owner has
            // started.
            let by_committer = |named| group.offsets.requested_by(committer, named, event.offset);
            let requested = model.namesakes(partition).filter_map(by_committer).max();
            // In a transaction, the commit is requested by the member's producer, which is a separate client.
            let by_anyone = |named| group.offsets.requested_at(named, event.offset);
            let since = requested
                .or_else(|| model.namesakes(partition).filter_map(by_anyone).max())
                .map_or(owner.since, |requested| requested.min(owner.since));
            let has_kept = |node| is_kept_by_name(model, partition, Harm::KeptByName.since(since.time).node(node));
            let mut namesakes = model.namesakes(partition).skip(1);
            let is_by_name = has_kept(committer)
                || has_kept(owner.node)
                || namesakes.any(|other| group.owners.has_owned(nodes, committer, other, since));
            let is_carried = model.transactions.offset_writes_since(ctx.at).iter().any(|write| {
                (write.partition, write.offset) == (partition, event.offset)
                    && matches!(write.stray, Some((Clause::CarriedOffset, _)))
            });
            let class = match self.stale.get(&(committer, partition)) {
                _ if is_by_name => Clause::RecreatedTopic.into(),
                _ if is_carried => Clause::CarriedOffset.into(),
                Some(stale) if stale.covers(model, group, committer, event) => stale.clause.into(),
                _ => after_state_loss(model, group, owner.since, ctx.at),
            };
            let request = Count::id(ctx.at.step);
            let category = "a commit was accepted from a former owner";
            ctx.counted_finding(Check::StaleOwnerCommit, class, category, &group.notes, request, || {
                let (committer, since, owner) = (nodes.named(committer), owner.since.time, nodes.named(owner.node));
                let text = format!(
                    "{} from {committer}, but {owner} has owned it since {since}",
                    fencing::accepted(model, event)
                );
                Evidence::from(text).on(partition)
            });
        }
    }
}

/// Whether this ownership predates the group's upgrade to the consumer protocol, and the coordinator has no record of
/// it.
fn is_forgotten_in_upgrade(group: &Group, owner: &Owner, partition: TopicPartition) -> bool {
    let member = group.members.get(&owner.member);
    group.members.upgraded_at > Some(owner.since)
        && member.is_none_or(|member| !member.assigned.contains(&partition) && !member.revoking.contains(&partition))
}

/// Whether the coordinator is unaware of this ownership, because it tracks topics by id while members track them by
/// name.
fn is_kept_by_name(model: &Model, partition: TopicPartition, extent: Extent) -> bool {
    model
        .find(partition)
        .is_some_and(|partition| partition.deleted.is_some() || partition.is_damaged(extent))
}
