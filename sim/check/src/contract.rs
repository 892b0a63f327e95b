//! The input of the checks: what the cluster and its clients are configured to guarantee.

use core::ops::Range;
use core::time::Duration;

use broker_core::config::{ANONYMOUS, BrokerConfig, TopicConfig};
use broker_core::sorted::SortedMap;
use broker_core::types::{NodeId, TopicName};
use sim_events::history::SimTime;
use sim_scenario::faults::slow_program::SlowProgram;
use sim_scenario::scenario::{
    Authorization, ConsumerGroup, Invariant, Pipeline, ProducerGroup, Scenario, Time, WorkerGroup,
};
use sim_schemas::Registry;

use crate::policy::Policy;
use crate::verdict::Check;

/// Everything that the checks know before a trial starts. Planned faults are left out, because only their effects
/// count.
#[derive(Clone, Default, Debug)]
pub struct Contract {
    pub config: BrokerConfig,
    /// The settings of `__consumer_offsets`, if the scenario declares it.
    pub(crate) offsets_config: Option<TopicConfig>,
    pub(crate) brokers: Vec<NodeId>,
    /// The `broker.rack` of each broker that has one.
    pub(crate) racks: SortedMap<NodeId, String>,
    /// The settings of the nodes' authorizer, if they have one.
    pub(crate) authorizer: Option<Authorization>,
    /// Whether real clients authenticate. Otherwise a client's user is the name of its program.
    pub(crate) has_logins: bool,
    /// How many voters the metadata quorum has.
    pub voters: usize,
    /// An upper bound for a few consecutive round trips and disk syncs.
    pub round_trips: Duration,
    /// How long load and faults last.
    pub duration: Duration,
    /// How long the cluster and its clients have to catch up after `duration`.
    pub settle: Duration,
    /// The declared topics. Others get the brokers' defaults.
    pub topics: Vec<TopicContract>,
    /// The simulated producers.
    pub producers: Vec<ProducerGroup>,
    /// The simulated consumers that are not in a group.
    pub consumers: Vec<ConsumerGroup>,
    /// The consumers that never seek, pause or spend time on a record, so that any gap in their fetches is a stall.
    pub(crate) steady_consumers: Vec<ConsumerGroup>,
    /// The names of the consumers and workers that initially read from the log start, despite
    /// `auto.offset.reset=latest`.
    pub(crate) established: Vec<String>,
    /// The simulated group members.
    pub workers: Vec<WorkerGroup>,
    /// The largest factor by which a fault slows a worker down. It is at most 1 if none does.
    pub(crate) program_slowdown: f64,
    /// The display name of each node.
    pub names: SortedMap<NodeId, String>,
    /// The node of the simulated admin client.
    pub operator: Option<NodeId>,
    /// Whether user-defined programs take part, which may use their clients in any way.
    pub has_user_programs: bool,
    /// Whether clients are judged only by their requests and responses. If so, `producers`, `consumers` and `workers`
    /// are empty.
    pub is_from_wire: bool,
    /// Whether the brokers are real Kafka nodes, whose events are derived from their files and responses.
    pub has_real_brokers: bool,
    /// The nodes of real processes: the scenario's programs, and the user's command or the clients of `trial serve`.
    pub real_clients: Vec<NodeId>,
    /// The real clients that are restarted when they fail.
    pub restarting: Vec<NodeId>,
    /// The real clients that are instances of the scenario's programs.
    pub(crate) instances: SortedMap<NodeId, Instance>,
    /// Whether the history includes connections between programs, which it does in virtual time.
    pub shows_exchanges: bool,
    /// The declared guarantees about what programs do with their inputs.
    pub pipelines: Vec<Pipeline>,
    /// The checks that fail the trial even if their findings are allowed. No rule reads this: it only selects which
    /// findings to explain.
    pub forbidden: Vec<Check>,
    /// Whether `allow` names `missing-output`.
    pub(crate) allows_missing_outputs: bool,
    pub(crate) policy: Policy,
    /// The number of sends between passes that drop already judged records to save memory. `None` keeps all records.
    pub forget_every: Option<usize>,
    /// The per-record data to collect.
    pub(crate) records: RecordOptions,
    /// The user's commands that check invariants of the trial.
    pub invariants: Vec<Invariant>,
    /// The schemas that are registered at the start.
    pub registry: Registry,
    /// The wall-clock time at the start of the trial, in epoch milliseconds. `None` means the default.
    pub wall_clock: Option<u64>,
}

/// The per-record data that the checks collect in addition to counts.
#[derive(Clone, Debug, Default)]
pub struct RecordOptions {
    /// Whether to collect record delays.
    pub delays: bool,
    pub objectives: Vec<Objective>,
    /// Whether to list every send.
    pub sends: bool,
    /// Whether to keep every send's key and what each reader did with it. Records are then never dropped to save
    /// memory.
    pub readings: bool,
}

/// A latency objective: records that are due in `period` should be done `within` this time.
#[derive(Clone, PartialEq, Debug)]
pub struct Objective {
    pub period: Range<SimTime>,
    pub within: Duration,
}

impl Objective {
    pub fn new(period: Range<SimTime>, within: Duration) -> Objective {
        Objective { period, within }
    }
}

/// An instance of a real program.
#[derive(Clone, Debug)]
pub(crate) struct Instance {
    /// The name of the instance's `[[programs]]` entry.
    pub program: String,
    /// The instances of the programs that its `depends_on` names.
    pub depends_on: Vec<NodeId>,
}

/// A declared topic.
#[derive(Clone, Debug)]
pub struct TopicContract {
    pub name: String,
    /// The initial partition count.
    pub partitions: u32,
    pub config: TopicConfig,
}

impl Contract {
    /// Builds the contract for `scenario`, given the nodes' display `names`.
    pub fn of(scenario: &Scenario, names: &SortedMap<NodeId, String>) -> Contract {
        let (cluster, is_from_wire) = (&scenario.cluster, scenario.is_judged_from_wire());
        let topics = scenario.topics.iter().map(|topic| TopicContract {
            name: topic.name.clone(),
            partitions: topic.partitions,
            config: topic.config.clone(),
        });
        let mut internal_topics = scenario.internal_topics.iter();
        let is_steady = |consumers: &&ConsumerGroup| consumers.schedule.is_empty() && consumers.processing.is_zero();
        Contract {
            config: cluster.config.clone(),
            offsets_config: internal_topics
                .find(|topic| topic.name == TopicName::CONSUMER_OFFSETS)
                .map(|topic| topic.config.clone()),
            operator: names.iter().find(|(_, name)| *name == "admin").map(|(node, _)| *node),
            brokers: cluster.broker_nodes(),
            racks: cluster
                .ids()
                .into_iter()
                .filter_map(|id| Some((NodeId(id), cluster.rack_of(id)?.to_owned())))
                .collect(),
            authorizer: scenario.authorizer.clone(),
            has_logins: scenario.security.is_some(),
            voters: match cluster.dedicated_controllers {
                0 => cluster.combined_controllers.min(cluster.brokers),
                dedicated => dedicated,
            } as usize,
            // A commit takes several round trips and syncs, and the slowest of many messages takes a multiple of the mean.
            round_trips: cluster.farthest_latency() * 40 + cluster.hardware.fsync * 10,
            duration: scenario.duration,
            settle: scenario.settle,
            topics: topics.collect(),
            producers: if is_from_wire {
                Vec::new()
            } else {
                scenario.producers.clone()
            },
            consumers: if is_from_wire {
                Vec::new()
            } else {
                scenario.consumers.clone()
            },
            established: (scenario.starts().filter(|start| start.overrides_policy()))
                .map(|start| start.name.to_owned())
                .collect(),
            steady_consumers: scenario.consumers.iter().filter(is_steady).cloned().collect(),
            workers: if is_from_wire {
                Vec::new()
            } else {
                scenario.workers.clone()
            },
            program_slowdown: program_slowdown(scenario),
            is_from_wire,
            has_real_brokers: false,
            pipelines: scenario.pipelines.clone(),
            allows_missing_outputs: scenario
                .allow
                .iter()
                .any(|name| Check::from_name(name) == Some(Check::MissingOutput)),
            forbidden: scenario
                .forbid
                .iter()
                .filter_map(|name| Check::from_name(name))
                .collect(),
            policy: Policy::of(scenario),
            // Allow 4 KiB of the memory limit per send, up to a cap. The sends then take about a twentieth of the
            // limit.
            forget_every: (!is_from_wire).then_some((scenario.limits.memory >> 12).min(1 << 18) as usize),
            records: RecordOptions::default(),
            invariants: scenario.invariants.clone(),
            registry: scenario.registry.clone(),
            real_clients: Vec::new(),
            restarting: Vec::new(),
            instances: SortedMap::new(),
            shows_exchanges: scenario.time == Some(Time::Virtual),
            wall_clock: scenario.wall_clock,
            names: names.clone(),
            has_user_programs: false,
        }
    }

    /// Enables every kind of rule, like a scenario's `self_test`. Meant for code that hosts or modifies the core.
    pub fn with_self_test(mut self) -> Contract {
        self.policy.is_self_test = true;
        self
    }

    /// Adds the real clients: the node of the `command`, and a node for each of [`Scenario::instances`].
    pub fn with_real_clients(mut self, scenario: &Scenario, command: NodeId, instances: &[NodeId]) -> Contract {
        let programs = || {
            scenario
                .instances()
                .map(|(program, _)| program)
                .zip(instances.iter().copied())
        };
        self.real_clients = [&[command], instances].concat();
        for (program, node) in programs() {
            let dependencies = programs().filter(|(other, _)| program.depends_on.contains(&other.name));
            let instance = Instance {
                program: program.name.clone(),
                depends_on: dependencies.map(|(_, node)| node).collect(),
            };
            self.instances.insert(node, instance);
            self.restarting.extend(program.restarts().then_some(node));
        }
        self
    }

    /// The user name of a client that does not authenticate.
    pub(crate) fn user_of(&self, node: NodeId) -> &str {
        let name = self.authorizer.as_ref().and_then(|_| self.names.get(&node));
        name.map_or(ANONYMOUS, |name| Authorization::user_of(name))
    }

    /// The name of the real program that a node is an instance of.
    pub fn program_of(&self, node: NodeId) -> Option<&str> {
        Some(&self.instances.get(&node)?.program)
    }

    /// Whether a client is under test: a real client, or any client if the trial has no real ones.
    pub fn is_under_test(&self, node: NodeId) -> bool {
        self.real_clients.is_empty() || self.real_clients.contains(&node)
    }

    /// Like `is_under_test`, but excludes the user's command, which unlike `[[programs]]` may stop consuming at any
    /// time.
    pub fn is_service(&self, node: NodeId) -> bool {
        self.real_clients.is_empty() || self.instances.contains_key(&node)
    }
}

fn program_slowdown(scenario: &Scenario) -> f64 {
    let faults = scenario.faults.iter();
    let slowdowns = faults.filter_map(|planned| planned.fault.of_kind::<SlowProgram>());
    slowdowns.map(|slowdown| slowdown.1).fold(1.0, f64::max)
}
