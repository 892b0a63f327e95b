//! The owners of a group's partitions, as traced by the consumers themselves.

use broker_core::sorted::{IndexedMap, SortedMap, sort_by_key};
use broker_core::trace::PartitionsAssigned;
use broker_core::types::{MemberId, NodeId, TopicPartition};
use sim_events::history::{At, SimTime};
use smallvec::SmallVec;

use crate::model::Context;
use crate::model::nodes::Nodes;

#[derive(Default)]
pub(crate) struct Owners {
    /// A partition usually has one owner, which is stored inline because every commit reads the owners of all its
    /// partitions.
    owners: IndexedMap<TopicPartition, SmallVec<Owner, 1>>,
    /// The node behind each member id, and the incarnation of its process. The incarnation is `None` once the consumer
    /// has given up the id.
    nodes: SortedMap<MemberId, (NodeId, Option<usize>)>,
    /// The node that last took each partition.
    newest: SortedMap<TopicPartition, NodeId>,
    /// When each node last gave up each partition.
    released: SortedMap<(NodeId, TopicPartition), At>,
    /// The entries removed from `owners`, each with its partition and the time of removal.
    former: Vec<(TopicPartition, Owner, SimTime)>,
    /// When the first partition was assigned.
    pub began: Option<At>,
}

pub(crate) struct Owner {
    pub node: NodeId,
    pub member: MemberId,
    pub since: At,
    incarnation: usize,
}

/// A period in which a node owned a partition.
pub struct OwnershipPeriod {
    pub partition: TopicPartition,
    pub node: NodeId,
    /// When the partition was assigned.
    pub from: SimTime,
    /// When the partition was revoked or lost, or the process or the trial ended.
    pub to: SimTime,
}

impl Owners {
    /// Every node that has received an assignment, even an empty one.
    pub fn members(&self) -> impl Iterator<Item = NodeId> {
        self.nodes.values().map(|(node, _)| *node)
    }

    /// All ownership periods of a trial that ended at `end`.
    pub fn periods(&self, nodes: &Nodes, end: SimTime) -> Vec<OwnershipPeriod> {
        let mut owners = Vec::from_iter(
            self.former
                .iter()
                .map(|(partition, owner, to)| (*partition, owner, *to)),
        );
        for (partition, current) in self.owners.iter() {
            owners.extend(current.iter().map(|owner| (*partition, owner, end)));
        }
        sort_by_key(&mut owners, |(partition, owner, _)| {
            (*partition, owner.node, owner.since)
        });
        let mut periods: Vec<OwnershipPeriod> = Vec::new();
        for (partition, owner, removed) in owners {
            let node = owner.node;
            let from = owner.since.time;
            let to = nodes
                .end_of_incarnation(node, owner.incarnation)
                .map_or(removed, |ended| ended.min(removed));
            match periods.last_mut() {
                // Merge adjacent periods: a member may be assigned a partition that it already owns.
                Some(last) if (last.partition, last.node, last.to) == (partition, node, from) => last.to = to,
                _ => periods.push(OwnershipPeriod {
                    partition,
                    node,
                    from,
                    to,
                }),
            }
        }
        periods
    }

    /// The owners of a partition whose processes are running, oldest first.
    pub fn live<'a>(&'a self, nodes: &'a Nodes, partition: TopicPartition) -> impl Iterator<Item = &'a Owner> {
        let owners = self.owners.get(&partition).into_iter().flatten();
        owners.filter(|owner| nodes.is_incarnation_up(owner.node, owner.incarnation))
    }

    /// The node of a partition's newest live owner.
    pub fn owner(&self, nodes: &Nodes, partition: TopicPartition) -> Option<NodeId> {
        self.live(nodes, partition).last().map(|owner| owner.node)
    }

    /// The owner of a partition, unless another node has taken it since.
    pub fn undisputed<'a>(&'a self, nodes: &'a Nodes, partition: TopicPartition) -> Option<&'a Owner> {
        self.live(nodes, partition)
            .find(|owner| self.newest.get(&partition) == Some(&owner.node))
    }

    /// Whether a node owns a partition, or has owned it at any time from `since` on.
    pub fn has_owned(&self, nodes: &Nodes, node: NodeId, partition: TopicPartition, since: At) -> bool {
        self.live(nodes, partition).any(|owner| owner.node == node)
            || self.released.get(&(node, partition)) >= Some(&since)
    }

    /// Each owned partition with its newest owner.
    pub fn all<'a>(&'a self, nodes: &'a Nodes) -> impl Iterator<Item = (TopicPartition, &'a Owner)> {
        let partitions = self.owners.keys().copied();
        partitions.filter_map(|partition| Some((partition, self.live(nodes, partition).last()?)))
    }

    /// The node of a member that was ever assigned partitions.
    pub fn node_of(&self, member: &MemberId) -> Option<NodeId> {
        self.nodes.get(member).map(|(node, _)| *node)
    }

    /// Whether the process that was this member is running and still uses the id.
    pub fn is_running(&self, nodes: &Nodes, member: &MemberId) -> bool {
        let run = self.nodes.get(member);
        run.is_some_and(|(node, incarnation)| nodes.is_awake(*node) && Some(nodes.incarnation(*node)) == *incarnation)
    }

    /// A member's display name, such as `billing/1`, or the start of its id if its node is unknown.
    pub fn name(&self, nodes: &Nodes, member: &MemberId) -> String {
        match self.node_of(member) {
            Some(node) => nodes.named(node).to_string(),
            None => format!("member {:.24}", &*member.0),
        }
    }

    pub(in crate::model) fn assigned(&mut self, ctx: &Context<'_>, event: &PartitionsAssigned) {
        let (node, incarnation) = (ctx.node, ctx.nodes.incarnation(ctx.node));
        self.nodes.insert(event.member.clone(), (node, Some(incarnation)));
        self.began.get_or_insert(ctx.at);
        for partition in &event.partitions {
            self.newest.insert(*partition, node);
            let owners = self.owners.entry(*partition).or_default();
            let is_gone =
                |owner: &mut Owner| owner.node == node || !ctx.nodes.is_incarnation_up(owner.node, owner.incarnation);
            for owner in owners.extract_if(.., is_gone) {
                self.former.push((*partition, owner, ctx.at.time));
            }
            let (member, since) = (event.member.clone(), ctx.at);
            owners.push(Owner {
                node,
                member,
                since,
                incarnation,
            });
        }
    }

    pub(in crate::model) fn released(&mut self, at: At, node: NodeId, partition: TopicPartition) {
        self.released.insert((node, partition), at);
        if let Some(owners) = self.owners.get_mut(&partition) {
            for owner in owners.extract_if(.., |owner| owner.node == node) {
                self.former.push((partition, owner, at.time));
            }
        }
    }

    /// Invalidates a node's earlier member ids, when its consumer joins without one.
    pub(super) fn forget_member_ids(&mut self, node: NodeId) {
        for (_, incarnation) in self.nodes.values_mut().filter(|(of, _)| *of == node) {
            *incarnation = None;
        }
    }
}
