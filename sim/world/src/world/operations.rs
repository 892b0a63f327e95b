//! Planned work on a running cluster: brokers join and leave, and partitions move.

use broker_core::types::NodeId;
use sim_events::history::Environment;
use sim_scenario::faults::{Assignment, Member, Procedure};

use super::engine::World;
use super::node::Membership;
use crate::program::client::Move;

impl World<'_> {
    /// The brokers that have joined and have not been removed.
    pub(super) fn members(&self) -> Vec<Member> {
        let brokers = &self.nodes[..self.scenario.cluster.all_brokers() as usize];
        let members = brokers.iter().filter(|node| node.membership == Membership::Member);
        let member = |id: NodeId| Member {
            id: id.0,
            rack: self.scenario.cluster.rack_of(id.0).map(str::to_owned),
            is_registered: self.cluster.is_registered(id),
        };
        members.map(|node| member(node.id)).collect()
    }

    /// Starts the first spare broker. Returns false if there is none.
    pub(super) fn add_broker(&mut self) -> bool {
        let Some(index) = self.nodes.iter().position(|node| node.membership == Membership::Spare) else {
            return false;
        };
        self.nodes[index].membership = Membership::Member;
        self.start(index);
        let broker = self.nodes[index].id;
        self.with_admin(|admin, _| admin.add_broker(broker));
        true
    }

    /// Whether a broker has no replica, is not about to get one, and the other brokers suffice for every declared
    /// topic.
    pub(super) fn is_drained(&self, broker: NodeId) -> bool {
        let others = self.members().iter().filter(|member| member.id != broker.0).count();
        let mut topics = self.scenario.topics.iter();
        topics.all(|topic| usize::from(topic.replication_factor) <= others)
            && !self.cluster.has_replica_on(broker)
            && !self.shared.is_placing_replicas()
    }

    /// Shuts a broker down permanently. Returns false if it is not a member of the cluster.
    pub(super) fn remove_broker(&mut self, broker: NodeId) -> bool {
        let index = self.slot(broker);
        let node = &mut self.nodes[index];
        if node.membership != Membership::Member {
            return false;
        }
        node.membership = Membership::Removed;
        node.kept_down += 1;
        match node.is_alive() {
            true => self.begin_shutdown(index),
            false => self.unregister(index),
        }
        true
    }

    /// Unregisters a removed broker, once its process has ended.
    pub(super) fn unregister(&mut self, index: usize) {
        self.note(index, Environment::Left);
        let broker = self.nodes[index].id;
        self.with_admin(|admin, now| admin.unregister(now, broker));
    }

    /// Makes the admin client reassign partitions. Returns false if none of them exists.
    pub(super) fn reassign(&mut self, targets: Vec<Assignment>, procedure: Procedure) -> bool {
        let moves = targets.into_iter().filter_map(|target| {
            let partition = self.cluster.partition_id(&target.topic, target.partition as i32)?;
            Some(Move {
                partition,
                from: self.cluster.replicas(partition)?,
                to: target.replicas.into_iter().map(NodeId).collect(),
                topic: target.topic.as_str().into(),
            })
        });
        let moves: Vec<Move> = moves.collect();
        let has_moves = !moves.is_empty();
        if has_moves {
            self.with_admin(|admin, now| admin.reassign(now, &moves, procedure));
        }
        has_moves
    }

    /// Makes the admin client cancel the reassignments of one topic, or of all. Returns false if there are none.
    pub(super) fn cancel_reassignments(&mut self, topic: Option<&str>) -> bool {
        let mut moving = self.cluster.moving();
        moving.retain(|partition| topic.is_none_or(|name| self.cluster.topic(name) == Some(partition.topic)));
        let has_moves = !moving.is_empty();
        if has_moves {
            self.with_admin(|admin, now| admin.cancel_reassignments(now, moving));
        }
        has_moves
    }
}
