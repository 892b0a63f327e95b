//! Derives the standard failures from a scenario.

use broker_core::config::AcksSetting;
use sim_scenario::faults::Target;
use sim_scenario::scenario::{Hardware, Keys, Scenario};

use crate::disk_model::DiskModel;
use crate::kind::Kind;
use crate::layout::{Domain, busiest, closest_pair, cover, has_quorum, is_ephemeral};
use crate::load::FEW_RETRIES;

/// The minimum number of brokers in a rolling restart. Further brokers are added only if they have other roles.
pub(crate) const RESTARTED: usize = 3;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Failure {
    pub kind: Kind,
    /// The brokers that fail, at once or in turn.
    pub domain: Domain,
    /// Whether a new leader learns late that it has taken over. This stays set in reruns, even if a cure has raised the
    /// retries.
    pub has_slow_metadata: bool,
}

impl Failure {
    pub fn of(kind: Kind) -> Failure {
        Failure::on(kind, Domain::default())
    }

    pub fn on(kind: Kind, domain: Domain) -> Failure {
        Failure {
            kind,
            domain,
            has_slow_metadata: false,
        }
    }

    pub fn nodes(&self) -> Target {
        match (&self.domain.zone, &self.domain.brokers[..]) {
            _ if self.kind.hits_controller() => Target::Controller,
            (Some(zone), _) => Target::Zone(zone.clone()),
            (None, [broker]) => Target::Broker(*broker),
            (None, brokers) => Target::Several(brokers.iter().copied().map(Target::Broker).collect()),
        }
    }

    /// The part that fails, as the grammatical subject for `Kind::verb`.
    pub fn target(&self) -> String {
        let brokers = &self.domain.brokers;
        match self.kind {
            Kind::PresentState => "the cluster".into(),
            Kind::DiskFills => "logs".into(),
            Kind::EphemeralStorage => "pods".into(),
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

/// The failures to try on a scenario whose replicas are pinned. Kinds that apply but cannot be tried are added to
/// `untried`, with the reason.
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
    let mut loaded = Vec::new();
    if ids.len() > 1 && has_load_and_hardware(scenario) {
        loaded.extend(busiest(scenario, &brokers).cloned());
        loaded.extend(busiest(scenario, &zones).filter(|zone| zone.brokers.len() > 1).cloned());
    }
    let slow = Vec::from_iter(busiest(scenario, &brokers).cloned());
    let mut ephemeral = brokers.clone();
    ephemeral.retain(|broker| is_ephemeral(scenario, broker.brokers[0]));
    if !every_broker {
        if ephemeral.len() > RESTARTED {
            ephemeral = cover(scenario, &ephemeral);
        }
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
        let reason = "no voter lost its disk: with fewer than three, that can destroy the cluster's metadata; \
                      use three controllers, or pass `--skip disk-loss`";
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
    // `disk-loss` already covers voters that are also brokers, if the quorum can spare one.
    let has_other_voters = cluster.dedicated_controllers > 0 || !has_quorum(cluster, 1) && ids.len() > 1;
    if has_other_voters && !scenario.described.zookeeper {
        failures.push(Failure::of(Kind::ControllerDiskLoss));
    }
    failures.push(Failure {
        has_slow_metadata: has_few_retries(scenario),
        ..Failure::on(Kind::RollingRestart, Domain::of(&restarted))
    });
    failures.extend(client_failures(scenario).into_iter().map(Failure::of));
    if let Some(model) = DiskModel::of(scenario) {
        failures.push(Failure::of(Kind::DiskFills));
        untried.extend(model.doubt().map(|reason| (Kind::DiskFills, reason)));
    }
    let mut add = |kind, domains: &[Domain]| {
        failures.extend(domains.iter().cloned().map(|domain| Failure::on(kind, domain)));
    };
    add(Kind::BrokerCrash, &brokers);
    add(Kind::BrokerFreeze, &brokers);
    add(Kind::BrokerCut, &brokers);
    add(Kind::DiskLoss, &wiped);
    add(Kind::ZoneCrash, &zones);
    add(Kind::ZoneCut, &zones);
    add(Kind::SurvivorLoad, &loaded);
    add(Kind::SlowBroker, &slow);
    if !ephemeral.is_empty() {
        let replaced = Vec::from_iter(ephemeral.iter().map(|broker| broker.brokers[0]));
        add(Kind::EphemeralStorage, &[Domain::of(&replaced)]);
    }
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

/// Whether some producer has few retries. A leader handover normally takes milliseconds, so only slow metadata can
/// exhaust them.
fn has_few_retries(scenario: &Scenario) -> bool {
    let writers = scenario
        .workers
        .iter()
        .filter(|workers| workers.outputs().next().is_some());
    let configs = scenario.producers.iter().map(|producers| &producers.config);
    let mut configs = configs.chain(writers.map(|workers| &workers.producer));
    configs.any(|config| (1..=FEW_RETRIES).contains(&config.retries))
}

/// Whether the scenario gives both real producer rates and the brokers' hardware speeds.
fn has_load_and_hardware(scenario: &Scenario) -> bool {
    let mut speeds = scenario.cluster.hardware.clone();
    speeds.disk_size = None;
    speeds.disk_price = None;
    speeds != Hardware::default() && scenario.producers.iter().any(|producers| !producers.assumed_rate)
}

fn client_failures(scenario: &Scenario) -> Vec<Kind> {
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
    kinds
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::scenario;

    /// Whether a kind is tried, and whether it is reported as not checked.
    fn status(kind: Kind, producer: &str, rest: &str) -> (bool, bool) {
        let scenario = scenario(&format!(
            "topics = [{{ name = 'orders', replicas = [[1, 2, 3]] }}]
             producers = [{{ name = 'app', topic = 'orders', rate = 1, {producer} }}]
             {rest}"
        ));
        let mut untried = Vec::new();
        let failures = derive(&scenario, false, &mut Vec::new(), &mut untried);
        (
            failures.iter().any(|failure| failure.kind == kind),
            untried.iter().any(|(other, _)| *other == kind),
        )
    }

    #[test]
    fn a_failure_is_tried_only_if_the_file_gives_what_it_needs() {
        let (given, assumed) = ("count = 1", "assumed_rate = true");
        let (nic, disk) = ("cluster.hardware.nic = '10MB/s'", "cluster.hardware.disk_size = '1TB'");
        let ephemeral = "described.disks = [{ broker = 1, ephemeral = true }]";
        for (kind, producer, rest, expected) in [
            (Kind::SurvivorLoad, given, nic, (true, false)),
            (Kind::SurvivorLoad, assumed, nic, (false, false)),
            (Kind::SurvivorLoad, given, disk, (false, false)),
            (Kind::DiskFills, given, disk, (true, false)),
            (Kind::DiskFills, assumed, disk, (true, true)),
            (Kind::DiskFills, given, nic, (false, false)),
            (Kind::EphemeralStorage, given, ephemeral, (true, false)),
            (Kind::EphemeralStorage, given, disk, (false, false)),
            (Kind::SlowBroker, assumed, "", (true, false)),
            (Kind::PresentState, given, "", (false, false)),
        ] {
            assert_eq!(status(kind, producer, rest), expected, "{kind:?}, {producer}, {rest}");
        }
    }
}
