//! Builds the view of a scenario that faults use.

use super::{Scenario, TransactionalIds, transactions};
use crate::faults::{FaultContext, InstanceGroup, TopicSummary};

impl Scenario {
    /// The parts of the scenario that faults depend on. `user_programs` has the name and instance count of each of the
    /// user's Rust programs.
    pub fn surroundings(&self, user_programs: &[(String, u32)]) -> FaultContext {
        let programs = |name: &str, count: u32| InstanceGroup {
            name: name.to_owned(),
            count,
        };
        let topics = self.topics.iter().map(|topic| TopicSummary {
            name: topic.name.clone(),
            partitions: topic.partitions,
            replication_factor: topic.replication_factor,
            deletes: topic.config.cleanup_policy.deletes(),
        });
        let producers = self.producers.iter().map(|group| programs(&group.name, group.count));
        let consumers = self.consumers.iter().map(|group| programs(&group.name, group.count));
        let groups = self.workers.iter().map(|group| group.group.clone());
        let groups = groups.chain(self.pipelines.iter().filter_map(|pipeline| pipeline.group.clone()));
        let share_workers = self.workers.iter().filter(|workers| workers.is_share());
        let transactional = self.transactional_groups();
        let stable = self
            .transactional_groups()
            .filter(|group| group.transactions.id == TransactionalIds::Stable);
        let ids = stable.flat_map(|group| {
            (1..=group.count).filter_map(move |number| transactions::numbered(group.config, number).transactional_id)
        });
        let users = self.security.iter().flat_map(|security| &security.users);
        FaultContext {
            duration: self.duration,
            brokers: self.cluster.all_brokers(),
            broker_ids: self.cluster.ids(),
            spare_brokers: self.cluster.spare_brokers,
            controllers: self.cluster.dedicated_controllers,
            voters: match self.cluster.dedicated_controllers {
                0 => self.cluster.combined_controllers.min(self.cluster.brokers),
                dedicated => dedicated,
            },
            zones: self.cluster.zones.clone(),
            topics: topics.collect(),
            offsets_partitions: self.cluster.config.offsets_topic_num_partitions,
            producers: producers.collect(),
            consumers: consumers.collect(),
            workers: self
                .workers
                .iter()
                .map(|group| programs(&group.name, self.max_workers(group)))
                .collect(),
            user_programs: user_programs
                .iter()
                .map(|(name, count)| programs(name, *count))
                .collect(),
            programs: self
                .programs
                .iter()
                .map(|group| programs(&group.name, group.count))
                .collect(),
            has_real_clients: self.admits_real_clients(),
            has_virtual_time: self.time == Some(super::Time::Virtual),
            groups: groups.collect(),
            share_groups: share_workers.map(|workers| workers.group.clone()).collect(),
            services: self.services.iter().map(|service| service.name.clone()).collect(),
            transaction_partitions: self.cluster.config.transaction_state_log_num_partitions,
            share_state_partitions: self.cluster.config.share_coordinator_state_topic_num_partitions,
            transactional: transactional.map(|group| programs(group.name, group.count)).collect(),
            transactional_ids: ids.collect(),
            users: users.map(|user| user.name.clone()).collect(),
            version: self.cluster.config.version,
            acls: self
                .authorizer
                .iter()
                .flat_map(|authorizer| authorizer.acls.clone())
                .collect(),
            has_elr: self.cluster.config.eligible_leader_replicas_version > 0,
        }
    }
}
