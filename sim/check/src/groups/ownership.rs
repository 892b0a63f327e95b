//! A partition has one owner in a group, the one that it was assigned to, and only that consumes it and commits for it:
//! overlapping-owners, stale-owner-commit and G2.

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
use crate::model::{Extent, Harm, Model, Scene};
use crate::rule::{Rule, Tier};
use crate::verdict::{Check, Clause, Count, Ruling, Unit, Weakness};

#[derive(Default)]
pub(crate) struct Ownership {
    /// The generation that each static member last joined.
    static_joins: SortedMap<NodeId, GroupEpoch>,
    /// Consumer protocol: the last assignment that each member received.
    offered: SortedMap<NodeId, Vec<TopicPartition>>,
    /// The partitions of that which it left out of a heartbeat, until it has revoked or lost them.
    unreported: SortedSet<(NodeId, TopicPartition)>,
    /// What was offered to a member and withdrawn before it owned it.
    withdrawn: SortedSet<(NodeId, TopicPartition)>,
    /// What classic members still owned when the group gave it to others.
    outlived: SortedMap<(NodeId, TopicPartition), Outlived>,
}

/// A coordinator checks a commit's member and generation, but not its partitions. So it accepts what the member requested
/// while it still owned the partition, however late that arrives. A consumer requests no commit of it after that.
struct Outlived {
    clause: Clause,
    /// When the member gave up the partition, or its process was replaced.
    until: Option<SimTime>,
}

impl Outlived {
    fn new(clause: Clause) -> Outlived {
        Outlived { clause, until: None }
    }

    /// Whether the member, or its transactional producer, requested this commit before it gave up the partition.
    fn covers(&self, model: &Model, group: &Group, member: NodeId, fact: &OffsetCommitted) -> bool {
        let mut requests = group.offsets.requesters(fact.partition, fact.offset);
        requests.any(|(node, at)| {
            model.groups.workers.is_one_program(node, member) && self.until.is_none_or(|until| at.time <= until)
        })
    }
}

impl Rule for Ownership {
    const EVIDENCE: Tier = Tier::Clients;

    #[inline]
    fn entry(&mut self, scene: &mut Scene<'_>, _: &Model, entry: &Entry) {
        if matches!(entry.what, What::Environment(Environment::Started)) {
            for ((node, _), outlived) in self.outlived.iter_mut() {
                if *node == scene.node {
                    outlived.until.get_or_insert(scene.at.time);
                }
            }
        }
    }

    fn group_response_received(
        &mut self,
        scene: &mut Scene<'_>,
        model: &Model,
        request: &Request,
        response: &Response,
    ) {
        if let (Response::JoinGroup(body), Request::JoinGroup(join)) = (response, request)
            && join.instance.is_some()
            && body.error.is_ok()
        {
            self.static_joins.insert(scene.node, body.generation);
        }
        if let Response::ConsumerGroupHeartbeat(body) = response
            && let Some(assignment) = &body.assignment
        {
            let (node, group) = (scene.node, model.groups.of_member(scene.node));
            let before = self.offered.insert(node, assignment.clone()).into_iter().flatten();
            let withdrawn = before.filter(|partition| !assignment.contains(partition));
            let untaken = withdrawn.filter(|of| !group.is_some_and(|group| group.owns(scene.nodes, node, *of)));
            self.withdrawn.extend(untaken.map(|partition| (node, partition)));
        }
    }

    fn group_request_sent(&mut self, scene: &mut Scene<'_>, _: &Model, request: &Request) {
        if let Request::ConsumerGroupHeartbeat(heartbeat) = request
            && let Some(owned) = heartbeat
                .owned
                .as_ref()
                .filter(|_| heartbeat.member_epoch > GroupEpoch::ZERO)
        {
            let withdrawn = self.withdrawn.iter().filter(|(node, _)| *node == scene.node);
            let offered = self.offered.get(&scene.node).into_iter().flatten();
            let offered = offered.chain(withdrawn.map(|(_, partition)| partition));
            let left_out = offered.filter(|partition| !owned.contains(partition));
            self.unreported
                .extend(left_out.map(|partition| (scene.node, *partition)));
        }
    }

    fn group_fact(&mut self, scene: &mut Scene<'_>, model: &Model, group: &Group, term: Option<Term>, event: &Event) {
        match event {
            Event::PartitionsAssigned(fact) => {
                for partition in &fact.partitions {
                    self.assigned(scene, model, group, fact, *partition);
                }
            }
            Event::PartitionsRevoked(PartitionsRevoked { partitions, .. })
            | Event::PartitionsLost(PartitionsLost { partitions, .. }) => {
                for partition in partitions {
                    self.unreported.remove(&(scene.node, *partition));
                    self.withdrawn.remove(&(scene.node, *partition));
                    if matches!(event, Event::PartitionsRevoked(_)) {
                        self.revoked(scene, group, *partition);
                    }
                    if let Some(outlived) = self.outlived.get_mut(&(scene.node, *partition)) {
                        outlived.until.get_or_insert(scene.at.time);
                    }
                }
            }
            Event::TxnOffsetCommitted(fact) if term.is_some_and(|term| term.is_newest) => {
                let committer = fact.commit.member.as_ref().and_then(|id| group.owners.node_of(id));
                self.commit_accepted(scene, model, group, committer, &fact.commit);
            }
            _ => {}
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
        if commit.is_by_newest_coordinator() {
            self.commit_accepted(scene, model, group, commit.node, fact);
        }
    }

    fn polled(&mut self, scene: &mut Scene<'_>, model: &Model, records: &[PolledRecord], _: &Poll) {
        // Programs other than Trial's workers may leave their group and keep reading.
        let Some(workers) = model.groups.workers.of(scene.node) else {
            return;
        };
        let (group, partition) = (model.groups.of_member(scene.node), records[0].partition);
        if !group.is_some_and(|group| group.owns(scene.nodes, scene.node, partition)) {
            let node = scene.name();
            let none = Notes::default();
            let shape = "a member consumed a partition that it does not own";
            let notes = group.map_or(&none, |group| &group.notes);
            let count = Count::id(digest_of(&partition));
            scene.rule_counting(Check::OverlappingOwners, Ruling::Violation, shape, notes, count, || {
                let (records, label) = (Unit::Records.show(records.len() as u64), model.label(partition));
                let text = format!(
                    "{node} of group {} received {records} from {label}, which it does not own",
                    workers.group
                );
                Evidence::from(text).on(partition)
            });
        }
    }
}

impl Ownership {
    fn assigned(
        &mut self,
        scene: &mut Scene<'_>,
        model: &Model,
        group: &Group,
        fact: &PartitionsAssigned,
        partition: TopicPartition,
    ) {
        let (id, members, node, nodes) = (&group.id, &group.members, scene.node, scene.nodes);
        let evidence = |rest: String| {
            let (node, label) = (nodes.named(node), model.label(partition));
            Evidence::from(format!("{node} took ownership of {label} in group {id}{rest}")).on(partition)
        };
        // A member keeps a partition by name when its topic is recreated.
        let is_by_name = |node| is_kept_by_name(model, partition, Harm::KeptByName.ongoing().node(node));
        // It finishes taking an assignment even if a later epoch has withdrawn a partition that it had not reported.
        // The topic may have been recreated meanwhile, even with too few partitions to have this one.
        let mut is_late = self.unreported.contains(&(node, partition));
        for first in model.namesakes(TopicPartition::new(partition.topic, 0)).skip(1) {
            let offered = TopicPartition {
                topic: first.topic,
                ..partition
            };
            // The member will revoke the partition under the id that it has now, so the other offer ends here.
            is_late |= self.unreported.remove(&(node, offered));
            self.withdrawn.remove(&(node, offered));
        }
        // A classic assignment names topics, and its coordinator traces only the partitions that exist at that time.
        let assigned = members
            .traced(&fact.member)
            .map_or(scene.at.time, |member| member.changed);
        let is_untraced = members.is_classic && model.may_be_confused(partition, assigned);
        if !is_untraced && !members.was_assigned(&fact.member, fact.epoch, partition) && !is_by_name(node) && !is_late {
            scene.violation(
                Check::G2,
                "a member owns a partition that it was not assigned",
                &group.notes,
                || evidence(format!(", but no coordinator assigned it that in epoch {}", fact.epoch)),
            );
        }
        self.outlived.remove(&(node, partition));
        for other in group.owners.live(nodes, partition).filter(|other| other.node != node) {
            let (ruling, shape) = if members.was_removed(&other.member) || members.was_removed(&fact.member) {
                (
                    Clause::RemovedMember.into(),
                    "a removed member has not learned of its removal yet",
                )
            } else if self
                .static_joins
                .get(&other.node)
                .is_some_and(|joined| *joined < fact.epoch)
            {
                self.outlived.insert(
                    (other.node, partition),
                    Outlived::new(Clause::StaticMemberMissedRebalance),
                );
                (
                    Clause::StaticMemberMissedRebalance.into(),
                    "a static member has not learned of a rebalance yet",
                )
            } else if is_forgotten_in_upgrade(group, other, partition) {
                self.outlived
                    .insert((other.node, partition), Outlived::new(Clause::UpgradedWhileRevoking));
                let ruling = if members.upgraded_early_at > Some(other.since) {
                    Weakness::UpgradeAfterDowngrade.into()
                } else {
                    Clause::UpgradedWhileRevoking.into()
                };
                (
                    ruling,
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
                    after_state_loss(model, group, other.since, scene.at),
                    "two live members own one partition",
                )
            };
            let count = Count::id(digest_of(&partition));
            scene.rule_counting(Check::OverlappingOwners, ruling, shape, &group.notes, count, || {
                evidence(format!(
                    ", which {} has owned since {}",
                    nodes.named(other.node),
                    other.since.time
                ))
            });
        }
    }

    /// A coordinator does not wait for a revocation that it does not know of, so the next owner may start before the
    /// member's last commit arrives.
    fn revoked(&mut self, scene: &Scene<'_>, group: &Group, partition: TopicPartition) {
        for owner in group.owners.live(scene.nodes, partition) {
            if owner.node == scene.node
                && group.members.get(&owner.member).is_some()
                && is_forgotten_in_upgrade(group, owner, partition)
            {
                self.outlived
                    .insert((owner.node, partition), Outlived::new(Clause::UpgradedWhileRevoking));
            }
        }
    }

    /// The committer has not given up the partition to another member.
    fn commit_accepted(
        &self,
        scene: &mut Scene<'_>,
        model: &Model,
        group: &Group,
        committer: Option<NodeId>,
        fact: &OffsetCommitted,
    ) {
        let (nodes, partition) = (scene.nodes, fact.partition);
        if let Some(committer) = committer
            && !group.owns(nodes, committer, partition)
            && let owners = group.owners.live(nodes, partition)
            && let Some(owner) = owners.filter(|owner| !group.members.was_removed(&owner.member)).last()
        {
            // A member commits what it revokes, and that may arrive after the next owner has started.
            let by_committer = |named| group.offsets.requested_by(committer, named, fact.offset);
            let requested = model.namesakes(partition).filter_map(by_committer).max();
            // In a transaction, the member's producer asks for the commit, and that is another client.
            let by_anyone = |named| group.offsets.requested_at(named, fact.offset);
            let since = requested
                .or_else(|| model.namesakes(partition).filter_map(by_anyone).max())
                .map_or(owner.since, |requested| requested.min(owner.since));
            let has_kept = |node| is_kept_by_name(model, partition, Harm::KeptByName.since(since.time).node(node));
            let mut namesakes = model.namesakes(partition).skip(1);
            let is_by_name = has_kept(committer)
                || has_kept(owner.node)
                || namesakes.any(|other| group.owners.has_owned(nodes, committer, other, since));
            let is_carried = model.transactions.offset_writes_since(scene.at).iter().any(|write| {
                (write.partition, write.offset) == (partition, fact.offset)
                    && matches!(write.stray, Some((Clause::CarriedOffset, _)))
            });
            let ruling = match self.outlived.get(&(committer, partition)) {
                _ if is_by_name => Clause::RecreatedTopic.into(),
                _ if is_carried => Clause::CarriedOffset.into(),
                Some(outlived) if outlived.covers(model, group, committer, fact) => outlived.clause.into(),
                _ => after_state_loss(model, group, owner.since, scene.at),
            };
            let request = Count::id(scene.at.step);
            let shape = "a commit was accepted from a former owner";
            scene.rule_counting(Check::StaleOwnerCommit, ruling, shape, &group.notes, request, || {
                let (committer, since, owner) = (nodes.named(committer), owner.since.time, nodes.named(owner.node));
                let text = format!(
                    "{} from {committer}, but {owner} has owned it since {since}",
                    fencing::accepted(model, fact)
                );
                Evidence::from(text).on(partition)
            });
        }
    }
}

/// Whether this ownership predates the group's upgrade to the consumer protocol, and the coordinator lacks it.
fn is_forgotten_in_upgrade(group: &Group, owner: &Owner, partition: TopicPartition) -> bool {
    let member = group.members.get(&owner.member);
    group.members.upgraded_at > Some(owner.since)
        && member.is_none_or(|member| !member.assigned.contains(&partition) && !member.revoking.contains(&partition))
}

/// Whether the coordinator does not know of this ownership, since it goes by topic ids and members by names.
fn is_kept_by_name(model: &Model, partition: TopicPartition, extent: Extent) -> bool {
    model
        .find(partition)
        .is_some_and(|partition| partition.deleted.is_some() || partition.is_damaged(extent))
}
