//! The failures and operations that `trial mutate` adds to a scenario.

use core::time::Duration;
use std::collections::BTreeSet;

use sim_scenario::faults::create_partitions::CreatePartitions;
use sim_scenario::faults::kill::Kill;
use sim_scenario::faults::pause::Pause;
use sim_scenario::faults::stop::Stop;
use sim_scenario::faults::{PlannedFault, Target};
use sim_scenario::scenario::{Scenario, WorkerGroup};

use crate::failure::Failure;
use crate::faults::Script;
use crate::kind::Kind;
use crate::layout::Domain;
use crate::timing::{OUTLAST, Timeouts};

/// How much later than a producer a consumer notices added partitions.
pub(super) const STALE_METADATA: Duration = Duration::from_secs(30);

/// How long consumers stay down: enough for a segment to roll (1 min), expire (1 min) and be deleted by the broker's
/// next retention check.
const DOWNTIME: Duration = Duration::from_secs(150);

/// A failure or operation that can expose a weakening.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Event {
    Failure(Kind),
    /// Every topic that workers read gets more partitions, for which their groups have no committed offset.
    AddedPartitions,
    /// All workers and consumers are down for longer than a short retention.
    ReadersDown,
    /// A follower misses some records, and returns when the other replicas have crashed.
    StaleReplicaLeft,
    /// A leader is shut down while a follower is down, as in a careless rolling restart.
    TwoStopped,
}

impl Event {
    pub fn name(self) -> &'static str {
        match self {
            Event::Failure(kind) => kind.name(),
            Event::AddedPartitions => "added-partitions",
            Event::ReadersDown => "consumers-down",
            Event::StaleReplicaLeft => "stale-replica",
            Event::TwoStopped => "two-stopped",
        }
    }

    /// Whether the event hits one member of each group.
    pub fn hits_a_member(self) -> bool {
        matches!(self, Event::Failure(kind) if kind.hits_consumers())
    }

    /// Whether the event hits particular brokers.
    pub fn is_targeted(self) -> bool {
        matches!(self, Event::StaleReplicaLeft | Event::TwoStopped)
            || matches!(self, Event::Failure(kind) if !matches!(kind, Kind::LostResponses | Kind::PowerLoss) && !kind.hits_consumers())
    }

    /// The event's faults, and a phrase that describes them.
    pub fn script(self, scenario: &Scenario, target: &Target, start: Duration) -> (Script, String) {
        let kind = match self {
            Event::Failure(kind) => kind,
            Event::AddedPartitions => return (add_partitions(scenario, start), "partitions are added".to_owned()),
            Event::ReadersDown => return (stop_readers(scenario, start), "consumers are down".to_owned()),
            Event::TwoStopped => {
                let title = format!("the {target} is stopped while a follower is down");
                return (stop_two_replicas(target, start), title);
            }
            Event::StaleReplicaLeft => {
                let title = format!("the {target} crashes, and only a stale replica is left");
                return (leave_stale_replica(scenario, target, start), title);
            }
        };
        let mut failure = Failure::of(kind);
        if let Target::Zone(zone) = target {
            failure.domain = Domain::zone(&scenario.cluster, zone);
        }
        let who = match target {
            _ if !self.is_targeted() => failure.target(),
            Target::LeaderOf(..) if kind.has_lagging_followers() => format!("followers lag, and the {target}"),
            Target::LeaderOf(..) => format!("the {target}"),
            _ => target.to_string(),
        };
        let script = Script::aimed(&failure, target.clone(), scenario, start, &BTreeSet::new());
        (script, format!("{who} {}", kind.verb()))
    }
}

/// Stops a follower and then the leader. A graceful stop hands over the partitions while the metadata quorum still has
/// a majority.
fn stop_two_replicas(leader: &Target, start: Duration) -> Script {
    let mut script = Script {
        faults: Vec::new(),
        end: start,
    };
    if let Target::LeaderOf(topic, partition) = leader {
        script.add(start, OUTLAST * 3, Stop(Target::FollowerOf(topic.clone(), *partition)));
        script.add(start + OUTLAST / 2, OUTLAST * 2, Stop(leader.clone()));
    }
    script
}

fn leave_stale_replica(scenario: &Scenario, leader: &Target, start: Duration) -> Script {
    let mut script = Script {
        faults: Vec::new(),
        end: start,
    };
    // If the three brokers are also the controllers, no leader can be elected while two are down.
    let keeps_quorum = scenario.cluster.dedicated_controllers > 0 || scenario.cluster.brokers > 3;
    if let Target::LeaderOf(topic, partition) = leader
        && keeps_quorum
    {
        let length = Timeouts::of(scenario).failover(Kind::BrokerCrash) + OUTLAST;
        let follower = Target::FollowerOf(topic.clone(), *partition);
        script.add(start, length + Duration::from_secs(1), Kill(follower.clone()));
        script.add(
            start + length,
            length,
            Kill(Target::Several(vec![leader.clone(), follower])),
        );
    }
    script
}

fn add_partitions(scenario: &Scenario, start: Duration) -> Script {
    let inputs = Vec::from_iter(scenario.workers.iter().flat_map(WorkerGroup::subscription));
    let topics = scenario
        .topics
        .iter()
        .filter(|topic| inputs.contains(&topic.name.as_str()));
    let faults = topics.map(|topic| {
        let added = CreatePartitions {
            topic: topic.name.clone(),
            partitions: topic.partitions * 2 + 1,
        };
        PlannedFault::once(start, None, added.into())
    });
    Script {
        faults: faults.collect(),
        end: start + STALE_METADATA,
    }
}

/// Stops all consumers. Pipeline stages are stopped one at a time, so that the upstream stages keep writing.
fn stop_readers(scenario: &Scenario, start: Duration) -> Script {
    let (stages, last): (Vec<_>, Vec<_>) = scenario.workers.iter().partition(|one| one.outputs().next().is_some());
    // Use a wildcard, so that the fault still stops the whole group if the included file later adds members.
    let all = |name: &String| Target::Client(format!("{name}/*"));
    let workers = Vec::from_iter(last.iter().map(|one| all(&one.name)));
    let consumers = Vec::from_iter(scenario.consumers.iter().map(|one| all(&one.name)));
    let mut script = Script {
        faults: Vec::new(),
        end: start,
    };
    if !workers.is_empty() {
        script.add(start, DOWNTIME, Stop(Target::Several(workers)));
    }
    // Pause standalone consumers instead of stopping them, since they keep their position only in memory.
    if !consumers.is_empty() {
        script.add(start, DOWNTIME, Pause(Target::Several(consumers)));
    }
    for stage in stages {
        script.add(script.end, DOWNTIME, Stop(all(&stage.name)));
    }
    script
}
