//! Causes related to replicas, the controller quorum and broker settings.

use broker_core::config::BrokerConfig;
use reports::numbers::counted;
use sim_scenario::scenario::Cluster;

use super::{CauseSearch, timeout_cause};
use crate::cure::{Cure, Step};
use crate::kind::Kind;
use crate::layout::{Domain, Replicated, has_quorum};
use crate::operation::{Operation, Setting};
use crate::present;
use crate::results::Harm;

const ZONE_TRAFFIC: &str = "traffic between zones";

impl CauseSearch<'_> {
    /// Why the cluster did not fail over for a client of these partitions, or did so slowly.
    pub(super) fn failover_causes(self, needed: &[Replicated<'_>]) -> Vec<Cure> {
        let brokers = self.scenario.cluster.brokers;
        if let Some(Replicated { topic, factor, .. }) = needed.iter().find(|partitions| partitions.factor > brokers) {
            let text = format!("{topic} is never created, since it needs {factor} brokers");
            return vec![
                Cure::cause("brokers", text).with(brokers_text(*factor.max(&3)), [add_brokers(*factor.max(&3))]),
            ];
        }
        if !self.failure.kind.hits_servers() {
            return Vec::new();
        }
        let mut cures = Vec::new();
        if self.cell.has(Harm::Outage) || self.cell.has(Harm::FailedSends) || self.cell.has(Harm::MissedBound) {
            cures.extend(self.quorum_cause());
            cures.extend(needed.iter().flat_map(|partitions| self.replica_causes(partitions)));
        }
        if self.cell.harm() >= Some(Harm::FailedSends) {
            let brokers = match self.failure.kind {
                kind if kind.hits_controller() && self.scenario.cluster.dedicated_controllers == 0 => {
                    self.scenario.cluster.voter_ids()
                }
                _ => self.domain().brokers,
            };
            for partitions in needed {
                cures.extend(present::shrunken_cause(self.scenario, partitions.topic, &brokers));
            }
        }
        if cures.is_empty() {
            cures.extend(self.broker_cause());
        }
        cures
    }

    /// The failed nodes. A zone's nodes are looked up again, because a cure may have moved brokers to other zones.
    fn domain(self) -> Domain {
        match &self.failure.domain.zone {
            Some(zone) => Domain::zone(&self.scenario.cluster, zone),
            None => self.failure.domain.clone(),
        }
    }

    pub(super) fn quorum_cause(self) -> Option<Cure> {
        let cluster = &self.scenario.cluster;
        let in_domain = self.domain().voters(self.scenario);
        let down = match self.failure.kind {
            Kind::ControllerCrash | Kind::ControllerDiskLoss | Kind::ControllerAndBroker => 1,
            Kind::RollingRestart => in_domain.min(1),
            Kind::DegradedRestart => in_domain.min(2),
            _ => in_domain,
        };
        if has_quorum(cluster, down) {
            return None;
        }
        if !has_quorum(cluster, 1) {
            let voters = u64::from(cluster.dedicated_controllers + cluster.combined_controllers);
            let text = format!("the metadata quorum has only {}", counted(voters, "voter"));
            let cause = Cure::cause("controllers", text).graded_inversely(voters);
            return Some(cause.by_provisioning("three controllers", |scenario| {
                if scenario.cluster.dedicated_controllers > 0 {
                    scenario.cluster.dedicated_controllers = 3;
                } else {
                    grow(&mut scenario.cluster, 3);
                    scenario.cluster.combined_controllers = 3;
                }
            }));
        }
        Some(match self.failure.domain.zone {
            None => Cure::cause("quorum", "the metadata quorum has no majority without two voters"),
            Some(_) if cluster.distinct_zones().len() < 3 => self.third_zone(None),
            Some(_) => Cure::cause("controllers", "one zone has half of the controllers or more").by_provisioning(
                "a dedicated controller in each of three zones",
                |scenario| {
                    scenario.cluster.combined_controllers = 0;
                    scenario.cluster.dedicated_controllers = 3;
                },
            ),
        })
    }

    fn replica_causes(self, partitions: &Replicated<'_>) -> Vec<Cure> {
        let in_domain = partitions.max_on(&self.domain().brokers);
        let down = match self.failure.kind {
            kind if kind.hits_controller() => u32::from(self.scenario.cluster.dedicated_controllers == 0),
            Kind::RollingRestart => in_domain.min(1),
            Kind::DegradedRestart => in_domain.min(2),
            kind if kind.has_lagging_followers() => (partitions.factor - 1).max(1),
            _ => in_domain,
        };
        if partitions.tolerates(down) {
            Vec::new()
        } else if !partitions.tolerates(1) {
            self.too_few_replicas(partitions)
        } else if self.failure.domain.zone.is_none() {
            vec![Cure::cause("isr", "too few replicas are in sync to take writes")]
        } else if self.scenario.cluster.distinct_zones().len() < 3 {
            vec![self.third_zone(Some(partitions))]
        } else {
            vec![self.spread(partitions)]
        }
    }

    /// The cures for partitions that have no replica to spare.
    pub(super) fn too_few_replicas(self, partitions: &Replicated<'_>) -> Vec<Cure> {
        let Replicated {
            topic, factor, min_isr, ..
        } = *partitions;
        let owner = if topic.starts_with("__") {
            format!("{topic} has ")
        } else {
            String::new()
        };
        let (setting, text) = match factor {
            1 => ("replication.factor", format!("{owner}one replica")),
            _ => (
                "min.insync.replicas",
                format!("{owner}min.insync.replicas={min_isr} with {factor} replicas"),
            ),
        };
        let cause = Cure::cause(&format!("{topic}: {setting}"), text).graded((u32::MAX - factor).into());
        let minimum = |replicas: u32| Step::alter_topic(topic, &[("min.insync.replicas", replicas)]);
        if factor >= 3 {
            let majority = factor / 2 + 1;
            return vec![cause.with(format!("min.insync.replicas={majority}"), [minimum(majority)])];
        }
        let name = if owner.is_empty() { "it" } else { topic };
        let change = format!("reassign {name} to 3 replicas, and only then set min.insync.replicas=2");
        let cure = cause.with(change, [Step::reassign(topic, 3, false), minimum(2)]);
        let mut cures = vec![cure.price(format!("{} times the disk space", 3.0 / f64::from(factor)))];
        let brokers = self.scenario.cluster.brokers;
        if brokers < 3 {
            let cause = Cure::cause("brokers", format!("only {}", counted(brokers.into(), "broker")));
            let graded = cause.graded_inversely(brokers.into());
            cures.push(graded.with(brokers_text(3), [add_brokers(3)]));
        }
        cures
    }

    /// Grows the cluster to `count` brokers, and spreads all topics over them.
    pub(super) fn more_brokers(self, cause: Cure, count: u32) -> Cure {
        let topics = self.scenario.topics.iter();
        let moves = topics.map(|topic| Step::reassign(&topic.name, topic.replication_factor.into(), true));
        let change = format!("{}, with the partitions spread over all of them", brokers_text(count));
        cause.with(change, moves.chain([add_brokers(count)]))
    }

    fn spread(self, partitions: &Replicated<'_>) -> Cure {
        let topic = partitions.topic;
        let owner = if topic.starts_with("__") { topic } else { "a partition" };
        let mut steps = vec![Step::reassign(topic, partitions.factor, false)];
        let mut change = "reassign its replicas across the racks".to_owned();
        if !self.scenario.cluster.is_rack_aware {
            change += ", and set broker.rack";
            steps.push(set_racks(&self.scenario.cluster));
        }
        let cause = Cure::cause("broker.rack", format!("{owner} has several replicas in one zone"));
        cause.with(change, steps).price(ZONE_TRAFFIC)
    }

    fn third_zone(self, partitions: Option<&Replicated<'_>>) -> Cure {
        let mut cluster = self.scenario.cluster.clone();
        add_zone(&mut cluster);
        let placements = racks(&cluster)
            .into_iter()
            .map(|(broker, zone)| format!("broker {broker} in {zone}"));
        let change = format!(
            "nodes in three zones, each with its broker.rack: {}",
            Vec::from_iter(placements).join(", ")
        );
        let mut steps = vec![Step::provision(&change, |scenario| add_zone(&mut scenario.cluster))];
        steps.extend(partitions.map(|partitions| Step::reassign(partitions.topic, partitions.factor, false)));
        let cause = Cure::cause(
            "zones",
            "one of only two zones has a majority of the replicas or voters",
        );
        cause
            .with("spread the nodes and replicas over three zones", steps)
            .price(ZONE_TRAFFIC)
    }

    fn broker_cause(self) -> Option<Cure> {
        let config = &self.scenario.cluster.config;
        if self.failure.kind == Kind::PartialCut && self.cell.has(Harm::Outage) {
            return Some(Cure::cause(
                "stale-leader",
                "clients stay with a deposed leader that still answers them",
            ));
        }
        if self.failure.kind == Kind::RollingRestart && !config.controlled_shutdown_enable {
            let cause = Cure::cause(
                "controlled.shutdown.enable",
                "brokers stop without handing over their partitions",
            );
            let settings = vec![Setting::new("controlled.shutdown.enable", false, true)];
            let step = Step::new(Operation::ConfigureNodes { settings }, |scenario| {
                scenario.cluster.config.controlled_shutdown_enable = true;
            });
            return Some(cause.with("controlled.shutdown.enable=true", [step]));
        }
        // For a ZooKeeper cluster, the import stored the ZooKeeper session timeout in the KRaft setting, so name the
        // setting that the real cluster uses.
        let has_zookeeper = self.scenario.described.zookeeper;
        let (setting, default) = if has_zookeeper {
            ("zookeeper.session.timeout.ms", 18_000)
        } else {
            (
                "broker.session.timeout.ms",
                BrokerConfig::default().broker_session_timeout_ms,
            )
        };
        let value = config.broker_session_timeout_ms;
        let timeout = self.shorter(value, default, 6_000)?;
        let mut settings = vec![Setting::new(setting, value, timeout)];
        let interval = config.broker_heartbeat_interval_ms.min(timeout / 3);
        if interval < config.broker_heartbeat_interval_ms && !has_zookeeper {
            settings.push(Setting::new(
                "broker.heartbeat.interval.ms",
                config.broker_heartbeat_interval_ms,
                interval,
            ));
        }
        let change = Vec::from_iter(
            settings
                .iter()
                .map(|setting| format!("{}={}", setting.name, setting.to)),
        );
        let step = Step::new(Operation::ConfigureNodes { settings }, move |scenario| {
            scenario.cluster.config.broker_session_timeout_ms = timeout;
            scenario.cluster.config.broker_heartbeat_interval_ms = interval;
        });
        let cause = timeout_cause(setting, &format!("{setting}={value}")).graded(value);
        Some(cause.with(change.join(", "), [step]))
    }
}

fn brokers_text(count: u32) -> String {
    match count {
        3 => "three brokers".to_owned(),
        _ => format!("{count} brokers"),
    }
}

fn add_brokers(count: u32) -> Step {
    Step::provision(&brokers_text(count), move |scenario| grow(&mut scenario.cluster, count))
}

/// Adds brokers until there are `count`.
fn grow(cluster: &mut Cluster, count: u32) {
    cluster.brokers = cluster.brokers.max(count);
}

fn add_zone(cluster: &mut Cluster) {
    grow(cluster, 3);
    let mut zones = Vec::from_iter(cluster.distinct_zones().into_iter().cloned());
    zones.resize(3, "third-zone".to_owned());
    cluster.zones = zones;
    cluster.is_rack_aware = true;
}

fn racks(cluster: &Cluster) -> Vec<(u32, String)> {
    let ids = cluster.initial_ids().into_iter();
    ids.filter_map(|id| Some((id, cluster.zone_of(id)?.to_owned())))
        .collect()
}

fn set_racks(cluster: &Cluster) -> Step {
    let racks = racks(cluster);
    Step::new(Operation::SetRacks { racks }, |scenario| {
        scenario.cluster.is_rack_aware = true
    })
}
