//! Causes in the replicas, the quorum and the brokers' settings.

use broker_core::config::BrokerConfig;
use reports::numbers::counted;
use sim_scenario::scenario::Scenario;

use super::Inquiry;
use crate::cure::Cure;
use crate::kind::Kind;
use crate::layout::{Domain, OFFSETS, Replicated, SHARE_STATE, TRANSACTIONS, has_quorum, internal_topic};
use crate::results::Harm;

impl Inquiry<'_> {
    /// Why the cluster did not fail over for a client of these partitions, or did so slowly.
    pub(super) fn failover_causes(self, needed: &[Replicated<'_>]) -> Vec<Cure> {
        let brokers = self.scenario.cluster.brokers;
        if let Some(Replicated { topic, factor, .. }) = needed.iter().find(|partitions| partitions.factor > brokers) {
            let text = format!("{topic} is never created, since it needs {factor} brokers");
            return vec![Cure::cause("brokers", text).by("three brokers", grow)];
        }
        if !self.failure.kind.hits_servers() {
            return Vec::new();
        }
        let mut cures = Vec::new();
        if self.cell.has(Harm::Outage) || self.cell.has(Harm::FailedSends) || self.cell.has(Harm::MissedBound) {
            cures.extend(self.quorum_cause());
            cures.extend(needed.iter().flat_map(|partitions| self.replica_causes(partitions)));
        }
        if cures.is_empty() {
            cures.extend(self.broker_cause());
        }
        cures
    }

    /// A cure may have moved brokers to other zones.
    fn domain(self) -> Domain {
        match &self.failure.domain.zone {
            Some(zone) => Domain::zone(&self.scenario.cluster, zone),
            None => self.failure.domain.clone(),
        }
    }

    fn quorum_cause(self) -> Option<Cure> {
        let cluster = &self.scenario.cluster;
        let in_domain = self.domain().voters(self.scenario);
        let down = match self.failure.kind {
            Kind::ControllerCrash | Kind::ControllerAndBroker => 1,
            Kind::RollingRestart => in_domain.min(1),
            Kind::DegradedRestart => in_domain.min(2),
            _ => in_domain,
        };
        if has_quorum(cluster, down) {
            return None;
        }
        if !has_quorum(cluster, 1) {
            let voters = counted(
                u64::from(cluster.dedicated_controllers + cluster.combined_controllers),
                "voter",
            );
            let cause = Cure::cause("controllers", format!("the metadata quorum has only {voters}"));
            return Some(cause.by("three controllers", |scenario| {
                if scenario.cluster.dedicated_controllers > 0 {
                    scenario.cluster.dedicated_controllers = 3;
                } else {
                    grow(scenario);
                    scenario.cluster.combined_controllers = 3;
                }
            }));
        }
        Some(match self.failure.domain.zone {
            None => Cure::cause("quorum", "the metadata quorum has no majority without two voters"),
            Some(_) if cluster.distinct_zones().len() < 3 => third_zone(),
            Some(_) => Cure::cause("controllers", "one zone has half of the controllers or more").by(
                "a dedicated controller in each of three zones",
                |scenario| {
                    scenario.cluster.combined_controllers = 0;
                    scenario.cluster.dedicated_controllers = 3;
                },
            ),
        })
    }

    fn replica_causes(self, partitions: &Replicated<'_>) -> Vec<Cure> {
        let in_domain = partitions.most_on(&self.domain().brokers);
        let down = match self.failure.kind {
            Kind::ControllerCrash => u32::from(self.scenario.cluster.dedicated_controllers == 0),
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
            vec![third_zone()]
        } else {
            vec![self.spread(partitions.topic)]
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
        let cause = Cure::cause(&format!("{topic}: {setting}"), text);
        let name = topic.to_owned();
        let cured = factor.max(3);
        let edit = move |scenario: &mut Scenario| replicate(scenario, &name, cured as u16, cured / 2 + 1);
        if factor >= 3 {
            return vec![cause.by(format!("min.insync.replicas={}", cured / 2 + 1), edit)];
        }
        let setting = match topic {
            OFFSETS => "offsets.topic.replication.factor",
            TRANSACTIONS => "transaction.state.log.replication.factor",
            SHARE_STATE => "share.coordinator.state.topic.replication.factor",
            _ => "replication.factor",
        };
        let cure = cause.by(format!("{setting}=3, min.insync.replicas=2"), edit);
        let mut cures = vec![cure.price(format!("{} times the disk space", 3.0 / f64::from(factor)))];
        let brokers = self.scenario.cluster.brokers;
        if brokers < 3 {
            let cause = Cure::cause("brokers", format!("only {}", counted(brokers.into(), "broker")));
            cures.push(cause.by("three brokers", grow));
        }
        cures
    }

    fn spread(self, topic: &str) -> Cure {
        let owner = if topic.starts_with("__") { topic } else { "a partition" };
        let racks = if self.scenario.cluster.is_rack_aware {
            ""
        } else {
            "set broker.rack, and "
        };
        let name = topic.to_owned();
        Cure::cause("broker.rack", format!("{owner} has several replicas in one zone"))
            .by(
                format!("{racks}reassign its replicas across the racks"),
                move |scenario| {
                    place_afresh(scenario, |topic| topic == name);
                },
            )
            .price("traffic between zones")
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
            return Some(cause.by("controlled.shutdown.enable=true", |scenario| {
                scenario.cluster.config.controlled_shutdown_enable = true;
            }));
        }
        let default = BrokerConfig::default().broker_session_timeout_ms;
        let (cause, change, timeout) = self.shorter(
            "broker.session.timeout.ms",
            config.broker_session_timeout_ms,
            default,
            6_000,
        )?;
        Some(cause.by(change, move |scenario| {
            let config = &mut scenario.cluster.config;
            config.broker_session_timeout_ms = timeout;
            config.broker_heartbeat_interval_ms = config.broker_heartbeat_interval_ms.min(timeout / 3);
        }))
    }
}

fn replicate(scenario: &mut Scenario, name: &str, factor: u16, min_isr: u32) {
    let config = &mut scenario.cluster.config;
    match name {
        OFFSETS => config.offsets_topic_replication_factor = factor,
        TRANSACTIONS => config.transaction_state_log_replication_factor = factor,
        SHARE_STATE => config.share_coordinator_state_topic_replication_factor = factor,
        _ => {
            for topic in scenario.topics.iter_mut().filter(|topic| topic.name == name) {
                topic.replication_factor = factor;
                topic.config.min_insync_replicas = min_isr;
            }
            return;
        }
    }
    internal_topic(scenario, name).config.min_insync_replicas = min_isr;
}

/// Adds brokers until there are three.
fn grow(scenario: &mut Scenario) {
    let cluster = &mut scenario.cluster;
    while cluster.brokers < 3 {
        cluster.brokers += 1;
        let next = cluster.node_ids.iter().max().map(|highest| highest + 1);
        cluster.node_ids.extend(next);
    }
}

fn third_zone() -> Cure {
    Cure::cause(
        "zones",
        "one of only two zones has a majority of the replicas or voters",
    )
    .by("spread the nodes and replicas over three zones", |scenario| {
        grow(scenario);
        let mut zones = Vec::from_iter(scenario.cluster.distinct_zones().into_iter().cloned());
        zones.resize(3, "third-zone".to_owned());
        scenario.cluster.zones = zones;
        place_afresh(scenario, |_| true);
    })
    .price("traffic between zones")
}

/// Lets the controller spread some topics over the racks.
fn place_afresh(scenario: &mut Scenario, is_meant: impl Fn(&str) -> bool) {
    scenario.cluster.is_rack_aware = true;
    for topic in scenario.topics.iter_mut().filter(|topic| is_meant(&topic.name)) {
        topic.replicas.clear();
    }
    for topic in scenario
        .internal_topics
        .iter_mut()
        .filter(|topic| is_meant(&topic.name))
    {
        topic.replicas.clear();
    }
}
