//! Who owns each partition of a group, as the consumers themselves trace it.

use broker_core::sorted::{IndexedMap, SortedMap, sort_by_key};
use broker_core::trace::PartitionsAssigned;
use broker_core::types::{MemberId, NodeId, TopicPartition};
use sim_events::history::{At, SimTime};
use smallvec::SmallVec;

use crate::model::Scene;
use crate::model::nodes::Nodes;

#[derive(Default)]
pub(crate) struct Owners {
    /// Each commit reads the owners of all its partitions, so the usual single one is kept inline.
    owners: IndexedMap<TopicPartition, SmallVec<Owner, 1>>,
    /// The node behind each member id, and the run of its process unless it has given up the id.
    nodes: SortedMap<MemberId, (NodeId, Option<usize>)>,
    /// The node that last took each partition.
    newest: SortedMap<TopicPartition, NodeId>,
    /// When each node last gave up each partition.
    released: SortedMap<(NodeId, TopicPartition), At>,
    /// The owners that are no longer in `owners`, each with its partition and when it was removed from there.
    former: Vec<(TopicPartition, Owner, SimTime)>,
    /// When the first partition was assigned.
    pub began: Option<At>,
}

pub(crate) struct Owner {
    pub node: NodeId,
    pub member: MemberId,
    pub since: At,
    life: usize,
}

/// A time in which a node owned a partition.
pub struct Tenure {
    /// The partition.
    pub partition: TopicPartition,
    /// Its owner.
    pub node: NodeId,
    /// When it was assigned.
    pub from: SimTime,
    /// When it was revoked or lost, or the process or the trial ended.
    pub to: SimTime,
}

impl Owners {
    /// Every node that has received an assignment, even an empty one.
    pub fn members(&self) -> impl Iterator<Item = NodeId> {
        self.nodes.values().map(|(node, _)| *node)
    }

    /// Every tenure of a trial that ended at `end`.
    pub fn tenures(&self, nodes: &Nodes, end: SimTime) -> Vec<Tenure> {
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
        let mut tenures: Vec<Tenure> = Vec::new();
        for (partition, owner, removed) in owners {
            let node = owner.node;
            let from = owner.since.time;
            let to = nodes
                .end_of_run(node, owner.life)
                .map_or(removed, |ended| ended.min(removed));
            match tenures.last_mut() {
                // A member may be assigned what it already owns.
                Some(last) if (last.partition, last.node, last.to) == (partition, node, from) => last.to = to,
                _ => tenures.push(Tenure {
                    partition,
                    node,
                    from,
                    to,
                }),
            }
        }
        tenures
    }

    /// The owners of a partition whose processes are running, oldest first.
    pub fn live<'a>(&'a self, nodes: &'a Nodes, partition: TopicPartition) -> impl Iterator<Item = &'a Owner> {
        let owners = self.owners.get(&partition).into_iter().flatten();
        owners.filter(|owner| nodes.is_in_run(owner.node, owner.life))
    }

    /// The node of the newest of them.
    pub fn owner(&self, nodes: &Nodes, partition: TopicPartition) -> Option<NodeId> {
        self.live(nodes, partition).last().map(|owner| owner.node)
    }

    /// The owner of a partition, unless another node has taken it since.
    pub fn undisputed<'a>(&'a self, nodes: &'a Nodes, partition: TopicPartition) -> Option<&'a Owner> {
        self.live(nodes, partition)
            .find(|owner| self.newest.get(&partition) == Some(&owner.node))
    }

    /// Whether a node owns a partition, or has at some time since then.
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
        run.is_some_and(|(node, life)| nodes.is_awake(*node) && Some(nodes.life(*node)) == *life)
    }

    /// A member's display name, such as `billing/1`, or the start of its id if its node is unknown.
    pub fn name(&self, nodes: &Nodes, member: &MemberId) -> String {
        match self.node_of(member) {
            Some(node) => nodes.named(node).to_string(),
            None => format!("member {:.24}", &*member.0),
        }
    }

    pub(in crate::model) fn assigned(&mut self, scene: &Scene<'_>, fact: &PartitionsAssigned) {
        let (node, life) = (scene.node, scene.nodes.life(scene.node));
        self.nodes.insert(fact.member.clone(), (node, Some(life)));
        self.began.get_or_insert(scene.at);
        for partition in &fact.partitions {
            self.newest.insert(*partition, node);
            let owners = self.owners.entry(*partition).or_default();
            let is_gone = |owner: &mut Owner| owner.node == node || !scene.nodes.is_in_run(owner.node, owner.life);
            for owner in owners.extract_if(.., is_gone) {
                self.former.push((*partition, owner, scene.at.time));
            }
            let (member, since) = (fact.member.clone(), scene.at);
            owners.push(Owner {
                node,
                member,
                since,
                life,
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

    /// A consumer joins without a member id, so it is none of the members that it was.
    pub(super) fn forget_member_ids(&mut self, node: NodeId) {
        for (_, life) in self.nodes.values_mut().filter(|(of, _)| *of == node) {
            *life = None;
        }
    }
}
