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

/// A consumer notices added partitions this much later than a producer.
pub(super) const STALE_METADATA: Duration = Duration::from_secs(30);

/// It covers the minute for which a segment is open, a retention of one minute, and a check of the broker.
const DOWNTIME: Duration = Duration::from_secs(150);

/// What can expose a weakening.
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

    /// Whether it strikes one member of each group.
    pub fn hits_a_member(self) -> bool {
        matches!(self, Event::Failure(kind) if kind.hits_consumers())
    }

    /// Whether it strikes particular brokers.
    pub fn is_aimed(self) -> bool {
        matches!(self, Event::StaleReplicaLeft | Event::TwoStopped)
            || matches!(self, Event::Failure(kind) if !matches!(kind, Kind::LostResponses | Kind::PowerLoss) && !kind.hits_consumers())
    }

    /// Its faults, and a clause that describes them.
    pub fn script(self, scenario: &Scenario, aim: &Target, start: Duration) -> (Script, String) {
        let kind = match self {
            Event::Failure(kind) => kind,
            Event::AddedPartitions => return (add_partitions(scenario, start), "partitions are added".to_owned()),
            Event::ReadersDown => return (stop_readers(scenario, start), "consumers are down".to_owned()),
            Event::TwoStopped => {
                let title = format!("the {aim} is stopped while a follower is down");
                return (stop_two_replicas(aim, start), title);
            }
            Event::StaleReplicaLeft => {
                let title = format!("the {aim} crashes, and only a stale replica is left");
                return (leave_stale_replica(scenario, aim, start), title);
            }
        };
        let mut failure = Failure::of(kind);
        if let Target::Zone(zone) = aim {
            failure.domain = Domain::zone(&scenario.cluster, zone);
        }
        let who = match aim {
            _ if !self.is_aimed() => failure.target(),
            Target::LeaderOf(..) if kind.has_lagging_followers() => format!("followers lag, and the {aim}"),
            Target::LeaderOf(..) => format!("the {aim}"),
            _ => aim.to_string(),
        };
        let script = Script::aimed(&failure, aim.clone(), scenario, start, &BTreeSet::new());
        (script, format!("{who} {}", kind.verb()))
    }
}

/// A graceful stop hands the partitions over while the metadata quorum still has its majority.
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
    // Three brokers that are also the controllers can elect nobody while two of them are down.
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

/// A stage of a pipeline is down in its own turn, so that the stages before it go on writing.
fn stop_readers(scenario: &Scenario, start: Duration) -> Script {
    let (stages, last): (Vec<_>, Vec<_>) = scenario.workers.iter().partition(|one| one.outputs().next().is_some());
    // The fault must still stop a whole group after the included file has given it more members.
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
    // A consumer without a group keeps its position only in memory.
    if !consumers.is_empty() {
        script.add(start, DOWNTIME, Pause(Target::Several(consumers)));
    }
    for stage in stages {
        script.add(script.end, DOWNTIME, Stop(all(&stage.name)));
    }
    script
}
