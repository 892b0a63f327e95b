//! The faults that make up a failure.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use broker_core::protocol::ApiKey;
use sim_scenario::faults::drop::Drop;
use sim_scenario::faults::kill::Kill;
use sim_scenario::faults::partition::Partition;
use sim_scenario::faults::pause::Pause;
use sim_scenario::faults::power_loss::PowerLoss;
use sim_scenario::faults::rolling_restart::{Rolling, RollingRestart};
use sim_scenario::faults::slow_program::SlowProgram;
use sim_scenario::faults::stop::Stop;
use sim_scenario::faults::stop_in_sync::StopInSync;
use sim_scenario::faults::stuck_poll::StuckPoll;
use sim_scenario::faults::trigger::Counted;
use sim_scenario::faults::wipe::Wipe;
use sim_scenario::faults::{Ends, Fault, Messages, PlannedFault, Target, Trigger};
use sim_scenario::scenario::{CommitMode, Scenario, WorkerGroup};

use crate::failure::Failure;
use crate::kind::Kind;
use crate::timing::{OUTLAST, Timeouts};

/// For how long before a crash a broker's followers get nothing. A real crash has a window of about a millisecond,
/// which no single moment hits for all partitions.
pub(crate) const UNREPLICATED: Duration = Duration::from_millis(200);
/// How long a short interruption lasts.
const BRIEF: Duration = Duration::from_secs(5);
/// How long a load is watched.
const WATCHED: Duration = Duration::from_secs(40);

/// The faults of a failure, and when it is over.
pub(crate) struct Script {
    pub faults: Vec<PlannedFault>,
    pub end: Duration,
}

impl Script {
    /// `busy` has workers that own a partition at `start`.
    pub fn of(failure: &Failure, scenario: &Scenario, start: Duration, busy: &BTreeSet<String>) -> Script {
        let timeouts = Timeouts::of(scenario);
        let length = timeouts.failover(failure.kind) + OUTLAST;
        let nodes = failure.nodes();
        let isolated = Partition(vec![vec![nodes.clone()]]);
        let has_peers = scenario.cluster.brokers + scenario.cluster.dedicated_controllers > 1;
        let mut script = Script {
            faults: Vec::new(),
            end: start,
        };
        let down = |nodes| -> Fault {
            match failure.kind {
                Kind::DiskLoss | Kind::LagAndDiskLoss => Wipe(nodes).into(),
                _ => Kill(nodes).into(),
            }
        };
        match failure.kind {
            Kind::NoFailure | Kind::HotKey | Kind::DoubleLoad => script.end += WATCHED,
            Kind::BrokerCrash | Kind::ZoneCrash | Kind::ControllerCrash | Kind::DiskLoss => {
                if has_peers {
                    script.add(start, UNREPLICATED * 2, isolated);
                }
                script.add(start + UNREPLICATED, length, down(nodes));
            }
            Kind::BrokerFreeze => script.add(start, length, Pause(nodes)),
            Kind::BrokerCut | Kind::ZoneCut => {
                if has_peers {
                    script.add(start, length, isolated);
                }
                // Its clients are cut off a little later, so that it acknowledges what it cannot replicate.
                let clients = clients(scenario, true);
                script.add(
                    start + BRIEF / 2,
                    length - BRIEF / 2,
                    Partition(vec![vec![nodes], clients]),
                );
            }
            Kind::PartialCut => script.add(start, length, isolated),
            Kind::TwoBrokers => script.add(start, length, Kill(nodes)),
            Kind::ControllerAndBroker => {
                script.add(start, length, Kill(Target::Several(vec![Target::Controller, nodes])))
            }
            Kind::PowerLoss => script.add(start, BRIEF, PowerLoss(Target::All)),
            Kind::RollingRestart => {
                for (turn, broker) in (0..).zip(&failure.domain.brokers) {
                    script.add(
                        start + length * turn,
                        length - BRIEF * 2,
                        StopInSync(Target::Broker(*broker)),
                    );
                }
            }
            Kind::DegradedRestart => {
                let (absent, others) = failure.domain.brokers.split_first().expect("it has brokers");
                for (turn, broker) in (0..).zip(others) {
                    script.add(
                        start + OUTLAST + length * turn,
                        length - BRIEF * 2,
                        Stop(Target::Broker(*broker)),
                    );
                }
                script.add(start, script.end - start, Stop(Target::Broker(*absent)));
            }
            Kind::LagAndCrash | Kind::LagAndDiskLoss => {
                let lagging = timeouts.replica_lag + OUTLAST;
                script.add(
                    start,
                    lagging + UNREPLICATED,
                    lose(Target::All, nodes.clone(), ApiKey::Fetch, false),
                );
                script.add(
                    start + lagging,
                    timeouts.failover(Kind::BrokerCrash) + OUTLAST,
                    down(nodes),
                );
            }
            Kind::LostResponses => {
                let writers = Target::Several(clients(scenario, false));
                script.add(start, BRIEF, lose(Target::All, writers, ApiKey::Produce, true));
            }
            Kind::ConsumerCrash => {
                for (workers, member) in victims(scenario, busy) {
                    script.kill_at_commit(start, length, workers, member);
                }
            }
            Kind::ConsumerHang => {
                for (_, member) in victims(scenario, busy) {
                    script.add(start, length, StuckPoll(Target::Client(member)));
                }
            }
            Kind::Redeploy => {
                for workers in &scenario.workers {
                    let restart = RollingRestart {
                        of: Rolling::Workers(workers.name.clone()),
                        every: BRIEF * 2,
                        down: BRIEF,
                    };
                    script.end = script.end.max(start + restart.every * workers.count);
                    script.faults.push(PlannedFault::once(start, None, restart.into()));
                }
            }
        }
        script
    }

    fn add(&mut self, at: Duration, length: Duration, fault: impl Into<Fault>) {
        self.faults
            .push(PlannedFault::once(at, Some(at + length), fault.into()));
        self.end = self.end.max(at + length);
    }

    /// Kills a worker at the moment when its committed offset and its work are furthest apart.
    fn kill_at_commit(&mut self, start: Duration, length: Duration, workers: &WorkerGroup, member: String) {
        let client = Target::Client(member.clone());
        if workers.is_share() || matches!(workers.commit, CommitMode::None | CommitMode::Transaction) {
            return self.add(start, length, Kill(client));
        }
        match workers.commit {
            CommitMode::Before => self.add(
                start,
                length,
                lose(Target::All, client.clone(), ApiKey::OffsetCommit, true),
            ),
            CommitMode::AsyncPool { .. } => self.add(start, length, SlowProgram(client.clone(), 10_000.0)),
            _ => self.add(
                start,
                length,
                lose(client.clone(), Target::All, ApiKey::OffsetCommit, false),
            ),
        }
        let mut kill = PlannedFault::once(start, Some(start + length), Kill(client).into());
        kill.occasions.delay = UNREPLICATED;
        kill.occasions.when = Some(Trigger {
            counted: Counted::RequestsOf(ApiKey::OffsetCommit, member),
            // A pool's first commit may come before it has a slow task.
            bound: 1 + u64::from(matches!(workers.commit, CommitMode::AsyncPool { .. })),
        });
        self.faults.push(kill);
    }
}

fn lose(from: Target, to: Target, api: ApiKey, response: bool) -> Drop {
    Drop(Messages {
        ends: Ends { from, to },
        api,
        response,
    })
}

/// Every instance that writes, and those that only read if `with_readers`.
fn clients(scenario: &Scenario, with_readers: bool) -> Vec<Target> {
    let mut groups = Vec::from_iter(scenario.producers.iter().map(|group| (&group.name, group.count)));
    for workers in &scenario.workers {
        if with_readers || workers.outputs().next().is_some() {
            groups.push((&workers.name, workers.count));
        }
    }
    if with_readers {
        groups.extend(scenario.consumers.iter().map(|group| (&group.name, group.count)));
    }
    let mut clients = Vec::new();
    for (name, count) in groups {
        clients.extend((1..=count).map(|number| Target::Client(format!("{name}/{number}"))));
    }
    clients
}

/// One member of each group, with a partition if `busy` names one. Groups are independent, so they share a trial.
fn victims<'a>(scenario: &'a Scenario, busy: &BTreeSet<String>) -> Vec<(&'a WorkerGroup, String)> {
    let mut victims = BTreeMap::new();
    for workers in &scenario.workers {
        for number in 1..=workers.count {
            let member = format!("{}/{number}", workers.name);
            let chosen = victims.entry(&workers.group).or_insert((workers, member.clone()));
            if busy.contains(&member) && !busy.contains(&chosen.1) {
                *chosen = (workers, member);
            }
        }
    }
    victims.into_values().collect()
}
