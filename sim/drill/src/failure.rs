//! Derives the standard failures from a scenario.

use broker_core::config::AcksSetting;
use sim_scenario::faults::Target;
use sim_scenario::scenario::{Keys, Scenario};

use crate::kind::Kind;
use crate::layout::{Domain, closest_pair, cover, has_quorum};

/// A restart of more brokers shows nothing new, unless they have other roles.
const RESTARTED: usize = 3;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Failure {
    pub kind: Kind,
    /// The brokers that fail, at once or in turn.
    pub domain: Domain,
}

impl Failure {
    pub fn of(kind: Kind) -> Failure {
        Failure {
            kind,
            domain: Domain::default(),
        }
    }

    pub fn nodes(&self) -> Target {
        match (&self.domain.zone, &self.domain.brokers[..]) {
            _ if self.kind == Kind::ControllerCrash => Target::Controller,
            (Some(zone), _) => Target::Zone(zone.clone()),
            (None, [broker]) => Target::Broker(*broker),
            (None, brokers) => Target::Several(brokers.iter().copied().map(Target::Broker).collect()),
        }
    }

    /// What fails, as the subject of its kind's verb.
    pub fn target(&self) -> String {
        let brokers = &self.domain.brokers;
        match self.kind {
            Kind::NoFailure => "nothing".into(),
            Kind::RollingRestart => "brokers".into(),
            Kind::LostResponses => "responses".into(),
            Kind::ConsumerCrash | Kind::ConsumerHang => "a consumer".into(),
            Kind::Redeploy => "consumers".into(),
            Kind::HotKey => "a key".into(),
            Kind::DoubleLoad => "the load".into(),
            Kind::PowerLoss => "all nodes".into(),
            Kind::TwoBrokers => format!("brokers {} and {}", brokers[0], brokers[1]),
            Kind::ControllerAndBroker => format!("the controller and broker {}", brokers[0]),
            Kind::DegradedRestart => format!("broker {}", brokers[0]),
            Kind::LagAndCrash | Kind::LagAndDiskLoss => format!("followers lag, broker {}", brokers[0]),
            _ => self.nodes().to_string(),
        }
    }
}

/// The failures of a scenario whose replicas are pinned. `untried` gets the kinds that it needs and that cannot be
/// tried, each with the reason.
pub(crate) fn derive(
    scenario: &Scenario,
    every_broker: bool,
    notes: &mut Vec<String>,
    untried: &mut Vec<(Kind, &str)>,
) -> Vec<Failure> {
    let cluster = &scenario.cluster;
    let ids = cluster.initial_ids();
    let mut brokers = Vec::from_iter(ids.iter().map(|id| Domain::of(&[*id])));
    let mut zones = Vec::from_iter(cluster.distinct_zones().iter().map(|zone| Domain::zone(cluster, zone)));
    if zones.len() < 2 {
        zones.clear();
    }
    if !every_broker {
        let all = brokers.len() + zones.len();
        brokers = cover(scenario, &brokers);
        zones = cover(scenario, &zones);
        if brokers.len() + zones.len() < all {
            notes.push("brokers and zones with the same roles were tried once; `--every-broker` tries each".into());
        }
    }
    let mut wiped = brokers.clone();
    wiped.retain(|broker| has_quorum(cluster, broker.voters(scenario)));
    if wiped.len() < brokers.len() {
        let reason = "no voter lost its disk: with fewer than three, that can destroy the cluster's metadata";
        untried.push((Kind::DiskLoss, reason));
    }
    let mut restarted = Vec::from_iter(brokers.iter().map(|broker| broker.brokers[0]));
    for id in &ids {
        if restarted.len() < RESTARTED && !restarted.contains(id) {
            restarted.push(*id);
        }
    }

    let mut failures = vec![
        Failure::of(Kind::NoFailure),
        Failure::of(Kind::ControllerCrash),
        Failure::of(Kind::PowerLoss),
    ];
    failures.extend(client_failures(scenario, untried).into_iter().map(Failure::of));
    let mut add = |kind, domains: &[Domain]| {
        failures.extend(domains.iter().cloned().map(|domain| Failure { kind, domain }));
    };
    add(Kind::BrokerCrash, &brokers);
    add(Kind::BrokerFreeze, &brokers);
    add(Kind::BrokerCut, &brokers);
    add(Kind::DiskLoss, &wiped);
    add(Kind::ZoneCrash, &zones);
    add(Kind::ZoneCut, &zones);
    add(Kind::RollingRestart, &[Domain::of(&restarted)]);
    if let Some(pair) = closest_pair(scenario) {
        add(Kind::PartialCut, &brokers[..1]);
        add(Kind::TwoBrokers, &[pair]);
        add(Kind::DegradedRestart, &[Domain::of(&restarted)]);
        add(Kind::LagAndDiskLoss, &wiped);
        if scenario
            .topics
            .iter()
            .any(|topic| topic.config.unclean_leader_election_enable)
        {
            add(Kind::LagAndCrash, &brokers);
        }
        if cluster.dedicated_controllers > 0 {
            add(Kind::ControllerAndBroker, &brokers[..1]);
        }
    }
    failures.sort_by_key(|failure| failure.kind);
    failures
}

fn client_failures(scenario: &Scenario, untried: &mut Vec<(Kind, &str)>) -> Vec<Kind> {
    let mut kinds = vec![Kind::DoubleLoad];
    let producers = || scenario.producers.iter();
    if producers().any(|group| group.config.acks != AcksSetting::None) {
        kinds.push(Kind::LostResponses);
    }
    if producers().any(|group| matches!(group.keys.distribution, Keys::Uniform { .. } | Keys::Zipf { .. })) {
        kinds.push(Kind::HotKey);
    }
    if !scenario.workers.is_empty() {
        kinds.extend([Kind::ConsumerCrash, Kind::ConsumerHang, Kind::Redeploy]);
    }
    if !scenario.consumers.is_empty() {
        let reason = "`[[consumers]]` did not fail, since they have no group to take over; `[[workers]]` do";
        untried.push((Kind::ConsumerCrash, reason));
    }
    kinds
}
