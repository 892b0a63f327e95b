//! The faults that make up a failure.

use core::cmp::Reverse;
use core::time::Duration;
use std::collections::BTreeSet;

use broker_core::protocol::ApiKey;
use sim_scenario::faults::drop::Drop;
use sim_scenario::faults::kill::Kill;
use sim_scenario::faults::partition::Partition;
use sim_scenario::faults::pause::Pause;
use sim_scenario::faults::power_loss::PowerLoss;
use sim_scenario::faults::rolling_restart::{RestartScope, RollingRestart};
use sim_scenario::faults::slow_program::SlowProgram;
use sim_scenario::faults::stall_appends::StallAppends;
use sim_scenario::faults::stop::Stop;
use sim_scenario::faults::stop_in_sync::StopInSync;
use sim_scenario::faults::stuck_poll::StuckPoll;
use sim_scenario::faults::trigger::TriggerCounter;
use sim_scenario::faults::wipe::Wipe;
use sim_scenario::faults::{Ends, Fault, Messages, PlannedFault, Target, Trigger};
use sim_scenario::scenario::{CommitMode, Scenario, WorkerGroup};

use crate::clients::{commits_record_in_progress, never_leaves};
use crate::failure::Failure;
use crate::kind::Kind;
use crate::layout::{Domain, has_quorum, is_ephemeral};
use crate::load::busy_readers;
use crate::timing::{OUTLAST, Timeouts};

/// How long before a crash the broker stops replicating. In a real crash this window is about a millisecond, too short
/// for one crash to catch unreplicated records in every partition.
pub(crate) const UNREPLICATED: Duration = Duration::from_millis(200);
/// How long a short interruption lasts.
const BRIEF: Duration = Duration::from_secs(5);
/// How long the surviving brokers carry the whole load. By then, an overload of 7 % delays records by 5 s.
const SURVIVING: Duration = Duration::from_secs(75);
/// The maximum time that a record is kept in progress while waiting for a background commit.
const SLOWEST_RECORD: Duration = Duration::from_secs(10);
/// The minimum `processing` time that `slow_program` can stretch to `SLOWEST_RECORD`.
pub(crate) const MIN_PROCESSING: Duration = Duration::from_micros(10);

/// The faults of a failure, and the time at which it ends.
pub(crate) struct Script {
    pub faults: Vec<PlannedFault>,
    pub end: Duration,
}

impl Script {
    /// The faults for a failure. `owners` lists the workers that own a partition at `start`.
    pub fn of(failure: &Failure, scenario: &Scenario, start: Duration, owners: &BTreeSet<String>) -> Script {
        Script::aimed(failure, failure.nodes(), scenario, start, owners)
    }

    /// Like `of`, but hits `nodes`, such as a partition's leader, instead of the failure's domain.
    pub fn aimed(
        failure: &Failure,
        nodes: Target,
        scenario: &Scenario,
        start: Duration,
        owners: &BTreeSet<String>,
    ) -> Script {
        let timeouts = Timeouts::of(scenario);
        let length = timeouts.failover(failure.kind) + OUTLAST;
        let isolated = Partition(vec![vec![nodes.clone()]]);
        let has_peers = scenario.cluster.brokers + scenario.cluster.dedicated_controllers > 1;
        let mut script = Script {
            faults: Vec::new(),
            end: start,
        };
        let down = |nodes| -> Fault {
            match failure.kind {
                Kind::DiskLoss | Kind::LagAndDiskLoss => Wipe(nodes).into(),
                // Wipe the disk only if the quorum can spare it, or no cluster would be left to judge.
                Kind::ControllerDiskLoss if has_quorum(&scenario.cluster, 1) => Wipe(nodes).into(),
                Kind::LagAndCrash
                    if failure
                        .domain
                        .brokers
                        .iter()
                        .any(|broker| loses_disk(scenario, *broker)) =>
                {
                    Wipe(nodes).into()
                }
                _ => Kill(nodes).into(),
            }
        };
        match failure.kind {
            Kind::NoFailure | Kind::HotKey | Kind::DoubleLoad => script.end += observation_time(scenario),
            Kind::BrokerCrash | Kind::ZoneCrash | Kind::ControllerCrash | Kind::ControllerDiskLoss | Kind::DiskLoss => {
                if has_peers {
                    script.add(start, UNREPLICATED * 2, isolated);
                }
                script.add(start + UNREPLICATED, length, down(nodes));
                for workers in &scenario.workers {
                    if failure.domain.has(workers) {
                        let members = instances(&workers.name, scenario.max_workers(workers)).collect();
                        script.add(start + UNREPLICATED, length, Kill(Target::Several(members)));
                    }
                }
            }
            Kind::PresentState | Kind::DiskFills => {}
            Kind::EphemeralStorage => {
                for (round, broker) in (0..).zip(&failure.domain.brokers) {
                    let at = start + length * round;
                    let down = BRIEF * 3;
                    script.add(at, down, StopInSync(Target::Broker(*broker)));
                    if loses_disk(scenario, *broker) {
                        script.add(at + BRIEF, down - BRIEF, Wipe(Target::Broker(*broker)));
                    }
                }
            }
            // Stop the brokers gracefully, which leaves no backlog that could be mistaken for an overload.
            Kind::SurvivorLoad => {
                let domain = match &failure.domain.zone {
                    Some(zone) => Domain::zone(&scenario.cluster, zone),
                    None => failure.domain.clone(),
                };
                for broker in domain.brokers {
                    script.add(scenario.warm_up, SURVIVING, Stop(Target::Broker(broker)));
                }
            }
            Kind::SlowBroker => script.add(start, length, StallAppends::new(nodes)),
            Kind::BrokerFreeze => script.add(start, length, Pause(nodes)),
            Kind::BrokerCut | Kind::ZoneCut => {
                if has_peers {
                    script.add(start, length, isolated);
                }
                // Cut the clients off a little later, so that the broker acknowledges records that it cannot replicate.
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
                for (round, broker) in (0..).zip(&failure.domain.brokers) {
                    if failure.has_slow_metadata {
                        script.delay_metadata(start + length * round, scenario, *broker);
                    }
                    script.add(
                        start + length * round,
                        length - BRIEF * 2,
                        StopInSync(Target::Broker(*broker)),
                    );
                }
            }
            Kind::DegradedRestart => {
                let (absent, others) = failure.domain.brokers.split_first().expect("it has brokers");
                for (round, broker) in (0..).zip(others) {
                    script.add(
                        start + OUTLAST + length * round,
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
                for (workers, member) in victims(scenario, failure.kind, owners) {
                    script.kill_at_commit(start, length, workers, member);
                }
            }
            Kind::ConsumerHang => {
                for (_, member) in victims(scenario, failure.kind, owners) {
                    script.add(start, length, StuckPoll(Target::Client(member)));
                }
            }
            Kind::Redeploy => {
                for workers in &scenario.workers {
                    let restart = RollingRestart {
                        of: RestartScope::Workers(workers.name.clone()),
                        every: BRIEF * 2,
                        down: BRIEF,
                    };
                    script.end = script.end.max(start + restart.every * scenario.max_workers(workers));
                    script.faults.push(PlannedFault::once(start, None, restart.into()));
                }
            }
        }
        script
    }

    pub fn add(&mut self, at: Duration, length: Duration, fault: impl Into<Fault>) {
        self.faults
            .push(PlannedFault::once(at, Some(at + length), fault.into()));
        self.end = self.end.max(at + length);
    }

    /// Delays the news that the other brokers have taken over from `stopping`, by less than their session timeout.
    fn delay_metadata(&mut self, at: Duration, scenario: &Scenario, stopping: u32) {
        let others = scenario.cluster.initial_ids().into_iter().filter(|id| *id != stopping);
        let controllers = (1..=scenario.cluster.dedicated_controllers).map(Target::ControllerNode);
        let sides = vec![Vec::from_iter(others.map(Target::Broker)), controllers.collect()];
        if sides.iter().all(|side| !side.is_empty()) {
            let length = (Timeouts::of(scenario).broker_session / 2).min(BRIEF) + UNREPLICATED;
            self.add(at - UNREPLICATED, length, Partition(sides));
        }
    }

    /// Kills a worker at the moment when its committed offset and its work are furthest apart.
    fn kill_at_commit(&mut self, start: Duration, length: Duration, workers: &WorkerGroup, member: String) {
        let client = Target::Client(member.clone());
        let api = if workers.is_share() {
            ApiKey::ShareAcknowledge
        } else {
            ApiKey::OffsetCommit
        };
        let acknowledges_late = workers.is_share() && workers.commit != CommitMode::Before;
        if acknowledges_late || matches!(workers.commit, CommitMode::None | CommitMode::Transaction) {
            return self.add(start, length, Kill(client));
        }
        if commits_record_in_progress(workers) {
            return self.kill_in_progress(start, length, workers, member);
        }
        if matches!(workers.commit, CommitMode::AsyncPool { .. }) {
            // A pool commits in every interval, however slow its tasks are. Wait for a commit that happens while a slow
            // task is running.
            let committed = BRIEF / 2 + Duration::from_millis(workers.consumer.auto_commit_interval_ms);
            let wait = committed.min(length / 2);
            self.add(start, wait + UNREPLICATED, SlowProgram(client.clone(), 10_000.0));
            return self.add(start + wait, length, Kill(client));
        }
        if workers.commit == CommitMode::Before {
            self.add(start, length, lose(Target::All, client.clone(), api, true));
        } else {
            self.add(start, length, lose(client.clone(), Target::All, api, false));
        }
        let mut kill = PlannedFault::once(start, Some(start + length), Kill(client).into());
        kill.timing.delay = UNREPLICATED;
        kill.timing.when = Some(Trigger {
            counter: TriggerCounter::RequestsOf(api, member),
            bound: 1,
        });
        self.faults.push(kill);
    }

    /// Keeps a worker busy with slow records, and kills it as soon as a background commit has succeeded.
    fn kill_in_progress(&mut self, start: Duration, length: Duration, workers: &WorkerGroup, member: String) {
        let client = Target::Client(member.clone());
        // Make each record slow enough to be in progress at a commit, yet fast enough that each commit interval has a
        // new offset and the member polls within `max.poll.interval.ms`.
        let config = &workers.consumer;
        let slow = Duration::from_millis((config.auto_commit_interval_ms / 3 * 2).min(config.max_poll_interval_ms / 2));
        let factor = slow.min(SLOWEST_RECORD).div_duration_f64(workers.processing).floor();
        if factor > 1.0 {
            self.add(start, length, SlowProgram(client.clone(), factor));
        }
        // By this time, the burst of a probing load has arrived, under any library's default linger time.
        let busy = start + BRIEF / 2;
        let mut kill = PlannedFault::once(busy, Some(start + length), Kill(client).into());
        kill.timing.when = Some(Trigger {
            counter: TriggerCounter::ResponsesTo(ApiKey::OffsetCommit, member),
            bound: 1,
        });
        self.faults.push(kill);
        self.end = self.end.max(start + length);
    }
}

/// Whether a broker restarts with an empty disk. A voter that the quorum cannot spare keeps its disk, or the trial
/// could not continue.
fn loses_disk(scenario: &Scenario, broker: u32) -> bool {
    is_ephemeral(scenario, broker) && has_quorum(&scenario.cluster, Domain::of(&[broker]).voters(scenario))
}

fn lose(from: Target, to: Target, api: ApiKey, response: bool) -> Drop {
    Drop(Messages {
        ends: Ends { from, to },
        api,
        response,
    })
}

/// Every client instance that writes, plus those that only read if `with_readers`.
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
    groups
        .into_iter()
        .flat_map(|(name, count)| instances(name, count))
        .collect()
}

fn instances(name: &str, count: u32) -> impl Iterator<Item = Target> {
    (1..=count).map(move |number| Target::Client(format!("{name}/{number}")))
}

/// Picks one member of each group to fail. Groups are independent, so they can share a trial.
fn victims<'a>(scenario: &'a Scenario, kind: Kind, owners: &BTreeSet<String>) -> Vec<(&'a WorkerGroup, String)> {
    let mut members = Vec::new();
    for workers in &scenario.workers {
        members.extend((1..=workers.count).map(|number| (workers, format!("{}/{number}", workers.name))));
    }
    // Prefer a member that owns partitions and has the riskiest settings in its group.
    members.sort_by_key(|(workers, member)| {
        let can_skip = matches!(
            workers.commit,
            CommitMode::Before | CommitMode::AsyncPool { .. } | CommitMode::None
        );
        let has_library_risk = match kind {
            Kind::ConsumerHang => never_leaves(&workers.consumer),
            _ => commits_record_in_progress(workers),
        };
        let timeouts = workers
            .consumer
            .session_timeout_ms
            .saturating_add(workers.consumer.max_poll_interval_ms);
        (
            &workers.group,
            Reverse((owners.contains(member), has_library_risk, can_skip, timeouts)),
        )
    });
    members.dedup_by_key(|(workers, _)| &workers.group);
    members
}

/// How long to observe a load. A slight overload only shows over many records.
fn observation_time(scenario: &Scenario) -> Duration {
    let slowest = busy_readers(scenario).into_values().fold(f64::INFINITY, f64::min);
    Duration::from_secs(((1_000.0 / slowest) as u64).clamp(40, 600))
}
