//! Resolves a fault's targets to nodes when the fault begins, and builds its display name.

use std::cell::{Cell, RefCell};

use broker_core::broker::Roles;
use broker_core::group::partition_for;
use broker_core::random::Random;
use broker_core::types::{NodeId, TopicName};
use sim_scenario::faults::{Fault, Target};

use super::engine::World;
use super::node::Membership;

impl World<'_> {
    /// The nodes that `target` currently refers to. Empty if they are unknown.
    pub(super) fn resolve(&self, target: &Target) -> Vec<usize> {
        let mut nodes = self.nodes_named(target);
        nodes.retain(|node| self.nodes[*node].membership == Membership::Member);
        nodes
    }

    fn nodes_named(&self, target: &Target) -> Vec<usize> {
        let node = |id| vec![self.slot(id)];
        let config = &self.scenario.cluster.config;
        // Group ids and transactional ids use the same hash.
        let coordinator = |key: &str, topic, partitions| {
            let partition = partition_for(&key.into(), partitions);
            self.cluster.leader(topic, partition.0).map_or(Vec::new(), node)
        };
        match target {
            Target::Broker(number) => node(NodeId(*number)),
            Target::ControllerNode(number) => {
                node(NodeId(self.scenario.cluster.controller_ids()[*number as usize - 1]))
            }
            Target::LeaderOf(topic, partition) => self.cluster.leader(topic, *partition).map_or(Vec::new(), node),
            Target::FollowerOf(topic, partition) => self.running_followers(topic, *partition).take(1).collect(),
            Target::AnotherFollowerOf(topic, partition) => {
                let is_one_down = self
                    .followers(topic, *partition)
                    .any(|index| !self.nodes[index].is_alive());
                let skipped = usize::from(!is_one_down);
                let others = self.running_followers(topic, *partition).skip(skipped);
                others.take(1).collect()
            }
            Target::Controller => self.cluster.controller().map_or(Vec::new(), node),
            Target::StandbyController => {
                let active = self.cluster.controller().map(|id| self.slot(id));
                let voters = (0..self.roles.len()).filter(|index| self.roles[*index] != Roles::Broker);
                let stands_by = |index: &usize| Some(*index) != active && self.nodes[*index].is_alive();
                voters.filter(stands_by).take(1).collect()
            }
            Target::CoordinatorOf(group) => {
                coordinator(group, TopicName::CONSUMER_OFFSETS, config.offsets_topic_num_partitions)
            }
            Target::TransactionCoordinatorOf(id) => coordinator(
                id,
                TopicName::TRANSACTION_STATE,
                config.transaction_state_log_num_partitions,
            ),
            Target::All => (0..self.roles.len()).collect(),
            Target::Zone(zone) => {
                let is_in_zone = |index: &usize| self.scenario.zone_of(&self.nodes[*index].name) == Some(zone);
                (0..self.roles.len()).filter(is_in_zone).collect()
            }
            // Seeded by the time, so that all lookups at one instant pick the same brokers.
            Target::AnyBroker(number) => {
                let mut random = Random::new(self.seed, &format!("any broker at {}", self.now));
                let mut left: Vec<NodeId> = self.members().iter().map(|member| NodeId(member.id)).collect();
                let draw = || (!left.is_empty()).then(|| left.remove(random.below(left.len() as u64) as usize));
                std::iter::from_fn(draw).nth(*number as usize).map_or(Vec::new(), node)
            }
            Target::Several(targets) => {
                let mut nodes: Vec<usize> = targets.iter().flat_map(|target| self.resolve(target)).collect();
                nodes.sort_unstable();
                nodes.dedup();
                nodes
            }
            Target::Client(_) => {
                let named = self
                    .programs
                    .members
                    .iter()
                    .filter(|member| target.names_program(&member.name));
                let indexes = named.flat_map(|member| member.endpoints.clone());
                indexes.map(|endpoint| self.roles.len() + endpoint).collect()
            }
        }
    }

    fn followers(&self, topic: &str, partition: i32) -> impl Iterator<Item = usize> {
        let followers = self.cluster.followers(topic, partition).into_iter();
        followers.map(|id| self.slot(id))
    }

    fn running_followers(&self, topic: &str, partition: i32) -> impl Iterator<Item = usize> {
        self.followers(topic, partition)
            .filter(|index| self.nodes[*index].is_alive())
    }

    /// Describes a fault with its targets resolved. `None` if a target matches no node, or if two different follower
    /// targets resolve to the same node.
    pub(super) fn name(&self, fault: &Fault) -> Option<String> {
        let missing = Cell::new(false);
        let followers: RefCell<Option<(Target, Option<usize>)>> = RefCell::new(None);
        let name = fault.text(&|target: &Target| {
            let indexes = self.resolve(target);
            missing.set(missing.get() || indexes.is_empty());
            if matches!(target, Target::FollowerOf(..) | Target::AnotherFollowerOf(..)) {
                let this = (target.clone(), indexes.first().copied());
                let before = followers.replace(Some(this.clone()));
                let is_same = before.is_some_and(|before| before.0 != this.0 && before.1 == this.1);
                missing.set(missing.get() || is_same);
            }
            match (target, indexes.first()) {
                (Target::Several(_), Some(_)) => {
                    let names = indexes.iter().map(|index| &*self.nodes[*index].name);
                    names.collect::<Vec<_>>().join(" and ")
                }
                (
                    Target::Broker(_) | Target::ControllerNode(_) | Target::All | Target::Client(_) | Target::Zone(_),
                    _,
                )
                | (_, None) => target.to_string(),
                (_, Some(index)) => {
                    let plain = target.to_string();
                    let role = plain.trim_start_matches("a ").trim_start_matches("the ");
                    format!("{} ({role})", self.nodes[*index].name)
                }
            }
        });
        (!missing.get()).then_some(name)
    }
}
