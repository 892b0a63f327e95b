//! Failures of brokers and planned work on the cluster, which a service should not notice.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use broker_core::config::QuotaKind;
use broker_core::types::TopicName;
use sim_scenario::faults::add_brokers::AddBrokers;
use sim_scenario::faults::alter_config::AlterConfig;
use sim_scenario::faults::cancel_reassignment::CancelReassignment;
use sim_scenario::faults::create_partitions::CreatePartitions;
use sim_scenario::faults::kill::Kill;
use sim_scenario::faults::pause::Pause;
use sim_scenario::faults::quota::SetQuota;
use sim_scenario::faults::reassign::{Plan, Reassign};
use sim_scenario::faults::restart::Restart;
use sim_scenario::faults::stop::Stop;
use sim_scenario::faults::stop_in_sync::StopInSync;
use sim_scenario::faults::{PlannedFault, Procedure, Target};
use sim_scenario::scenario::Topic;

use super::{
    BEYOND_DELIVERY, BEYOND_MINUTE, BEYOND_REQUEST, BEYOND_RETRIES, BRIEF, Catalog, LONGEST, NOW, SECOND, lasting, once,
};
use crate::derived::attempt::{Attempt, Importance};
use crate::derived::kinds::Kind;
use crate::derived::seconds;

/// Time for a broker to return to the ISRs.
const REJOIN: Duration = seconds(3);
/// Time for a broker to join, and for a small topic to be copied to it.
const MOVE: Duration = seconds(6);
/// Sarama refreshes its metadata every ten minutes, and may take another ten to act on a new partition.
const SLOWEST_DISCOVERY: Duration = seconds(20 * 60);
/// A quota low enough to throttle clients, in bytes per second.
const TIGHT_QUOTA: u64 = 500;

fn attempt(kind: Kind, target: &str, faults: Vec<PlannedFault>) -> Attempt {
    Attempt::new(kind, target, faults).recovering(REJOIN)
}

impl Catalog<'_> {
    pub(super) fn add_cluster(&mut self) {
        let subjects = &self.subjects.all;
        let mut topics: BTreeMap<&String, BTreeSet<i32>> = BTreeMap::new();
        for (topic, partition) in subjects.iter().flat_map(|subject| &subject.partitions) {
            topics.entry(topic).or_default().insert(*partition);
        }
        for (name, partitions) in topics.into_iter().filter(|(name, _)| !name.starts_with("__")) {
            for &partition in &partitions {
                let leader = Target::LeaderOf(name.clone(), partition);
                self.add_failovers(&leader, &format!("the leaders of {name}"), Kind::LeaderCrashes);
            }
            match self.scenario.topics.iter().find(|topic| topic.name == *name) {
                Some(topic) => {
                    self.add_write_faults(topic, &partitions);
                    self.add_new_partition(topic);
                }
                None => self.omit(&format!("changes to {name}"), "it is not one of the `[[topics]]`"),
            }
        }
        let groups: BTreeSet<_> = subjects.iter().flat_map(|subject| &subject.client.groups).collect();
        let ids: BTreeSet<_> = subjects
            .iter()
            .filter_map(|subject| subject.client.transactional_ids.first())
            .collect();
        let coordinators = groups.into_iter().cloned().map(Target::CoordinatorOf);
        for coordinator in coordinators.chain(ids.into_iter().cloned().map(Target::TransactionCoordinatorOf)) {
            self.add_failovers(&coordinator, &coordinator.to_string(), Kind::CoordinatorCrashes);
        }
        if subjects.iter().any(|subject| !subject.client.share_groups.is_empty()) {
            self.add_share_coordinators();
        }
        self.add_total_outages();
        self.add_operations();
    }

    /// Adds attempts in which all brokers are down. Killed processes keep their page cache, so no record is lost.
    fn add_total_outages(&mut self) {
        let recovery = self.failover() + REJOIN;
        for (length, importance) in [
            (BEYOND_REQUEST, Importance::Primary),
            (BEYOND_RETRIES, Importance::Secondary),
        ] {
            let outage = |kind, target: &str, faults| {
                attempt(kind, target, faults)
                    .of_length(length)
                    .at_most(importance)
                    .waiting(recovery)
            };
            self.add(outage(
                Kind::ClusterRestarts,
                "the cluster",
                vec![lasting(NOW, length, Kill(Target::All))],
            ));
            for subject in &self.subjects.all {
                if subject.uses_kafka() && !subject.is_command() {
                    let faults = vec![
                        lasting(NOW, BRIEF * 2, Stop(subject.target())),
                        lasting(BRIEF + SECOND, length, Kill(Target::All)),
                    ];
                    let target = format!("{}: its connections", subject.name);
                    self.add(outage(Kind::StartWithoutBrokers, &target, faults).recovering(subject.handover()));
                }
            }
        }
    }

    /// Fails over each share coordinator. The partition that stores a group's state depends on the topic id, which
    /// varies by seed. Consecutive partitions have different leaders, so the first few cover every coordinator.
    fn add_share_coordinators(&mut self) {
        let cluster = &self.scenario.cluster;
        for partition in 0..cluster
            .config
            .share_coordinator_state_topic_num_partitions
            .min(cluster.brokers)
        {
            let leader = Target::LeaderOf(TopicName::SHARE_GROUP_STATE.to_owned(), partition.cast_signed());
            self.add_failovers(&leader, "the share coordinators", Kind::CoordinatorCrashes);
        }
    }

    /// Adds attempts in which a leader or a coordinator moves to another broker.
    fn add_failovers(&mut self, broker: &Target, target: &str, crash: Kind) {
        let failover = self.failover();
        let kill = |length| vec![lasting(NOW, length, Kill(broker.clone()))];
        let stop = |at| lasting(at, SECOND, Stop(broker.clone()));
        let pause = lasting(NOW, failover, Pause(broker.clone()));
        for (kind, how, importance, faults) in [
            (crash, "once", Importance::Primary, kill(failover)),
            (Kind::BrokerStops, "once", Importance::Secondary, vec![stop(NOW)]),
            (
                Kind::BrokerStops,
                "twice",
                Importance::Primary,
                vec![stop(NOW), stop(BRIEF)],
            ),
            (Kind::BrokerFrozen, "once", Importance::Primary, vec![pause]),
            (
                Kind::BrokerStaysDown,
                "for a minute",
                Importance::Primary,
                kill(failover + BEYOND_MINUTE),
            ),
            (Kind::BrokerStaysDown, "for minutes", Importance::Minor, kill(LONGEST)),
        ] {
            self.add(
                attempt(kind, target, faults)
                    .variant(format!("{broker}, {how}"))
                    .at_most(importance),
            );
        }
    }

    fn add_write_faults(&mut self, topic: &Topic, partitions: &BTreeSet<i32>) {
        let name = &topic.name;
        let mut writes = self.subjects.all.iter().flat_map(|subject| &subject.client.writes);
        if !writes.any(|(written, _)| written == name) {
            return;
        }
        let target = format!("{name} is below min.insync.replicas");
        if topic.replication_factor == 1 {
            return self.omit(&target, "it has one replica");
        }
        for &partition in partitions {
            if topic.replication_factor > 2 {
                self.add_failover_in_replication(name, partition);
            }
            for length in [seconds(5), BEYOND_REQUEST, BEYOND_DELIVERY, LONGEST] {
                // Raise `min.insync.replicas` instead of stopping a second broker. That would cost a small cluster its
                // controller quorum, without which the ISR cannot shrink.
                let faults = vec![
                    once(NOW, AlterConfig::min_insync_replicas(name, topic.replication_factor)),
                    lasting(NOW, length, Stop(Target::FollowerOf(name.clone(), partition))),
                    once(
                        length,
                        AlterConfig::min_insync_replicas(name, topic.config.min_insync_replicas as u16),
                    ),
                ];
                let importance = if length == BEYOND_REQUEST {
                    Importance::Primary
                } else {
                    Importance::Secondary
                };
                let variant = format!("partition {partition}, {} s", length.as_secs());
                self.add(
                    attempt(Kind::BelowMinIsr, &target, faults)
                        .variant(variant)
                        .at_most(importance),
                );
            }
        }
    }

    fn add_new_partition(&mut self, topic: &Topic) {
        let name = &topic.name;
        let grow = CreatePartitions {
            topic: name.clone(),
            partitions: topic.partitions + 1,
        };
        // Restart the producers, so that they use the new partition at once.
        let producers = self
            .scenario
            .producers
            .iter()
            .filter(|group| group.topics.contains(name));
        let restarts = producers.map(|group| once(SECOND, Restart(Target::Client(format!("{}/1", group.name)))));
        let faults = [once(NOW, grow)].into_iter().chain(restarts).collect();
        let mut reads = self.subjects.all.iter().flat_map(|subject| &subject.client.reads);
        let importance = if reads.any(|(read, _)| read == name) {
            Importance::Primary
        } else {
            Importance::Minor
        };
        let attempt = attempt(Kind::NewPartition, &format!("{name} gets a partition"), faults);
        self.add(Attempt {
            settle: SLOWEST_DISCOVERY,
            ..attempt.waiting(LONGEST).at_most(importance)
        });
    }

    fn add_operations(&mut self) {
        let cluster = &self.scenario.cluster;
        let operation = |kind, faults| attempt(kind, "the cluster", faults).waiting(MOVE);
        let brokers = cluster.initial_ids();
        let stops = (0..)
            .zip(&brokers)
            .map(|(index, id)| lasting(seconds(4) * index, SECOND, StopInSync(Target::Broker(*id))));
        // A restarted broker can register only after its old session has expired, and the next restart waits for that.
        let restart = Duration::from_millis(cluster.config.broker_session_timeout_ms) + REJOIN;
        let wait = MOVE.max(restart * (cluster.brokers - 1));
        self.add(attempt(Kind::RollingRestart, "the cluster", stops.collect()).waiting(wait));

        let replace = |broker, throttle| {
            let plan = Plan::Drain {
                broker,
                topic: None,
                brokers: Vec::new(),
            };
            let procedure = Procedure {
                throttle,
                elect_leaders: true,
            };
            vec![once(NOW, AddBrokers(1)), once(NOW, Reassign { plan, procedure })]
        };
        for &broker in &brokers {
            self.add(operation(Kind::BrokerReplaced, replace(broker, None)).variant(format!("broker {broker}")));
        }
        let mut cancelled = replace(brokers[0], Some(1));
        cancelled.push(once(seconds(3), CancelReassignment { topic: None }));
        self.add(operation(Kind::MoveCancelled, cancelled));

        for quota in QuotaKind::ALL {
            let limit = lasting(NOW, seconds(15), SetQuota::for_each_client(quota, TIGHT_QUOTA));
            self.add(operation(Kind::QuotaExceeded, vec![limit]).variant(quota.key()));
        }
        let zones = cluster.distinct_zones();
        if zones.len() > 2 {
            for zone in zones {
                let outage = lasting(NOW, seconds(20), Kill(Target::Zone(zone.clone())));
                self.add(operation(Kind::ZoneFails, vec![outage]).variant(zone));
            }
        } else if !cluster.zones.is_empty() {
            self.omit("the failure of a zone", "a cluster needs three to survive it");
        }
    }
}
