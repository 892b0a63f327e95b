//! The programs of a scenario, each with its role and its client endpoints.

use core::ops::Range;
use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;

use broker_core::config::{AcksSetting, ProducerConfig};
use broker_core::protocol::NewTopic;
use broker_core::random::Random;
use broker_core::types::acl::Acl;
use broker_core::types::{GroupId, NodeId, PartitionIndex, TopicName};
use sim_events::history::{SimTime, What};
use sim_scenario::scenario::{
    ClientQuota, CommitMode, ConsumerGroup, GroupSettings, ProducerGroup, Scenario, WorkerGroup,
};

use super::client::{Admin, ClientMachine, NewClient, config_for_run};
use super::clock::Clock;
use super::driver::{Driver, KeySource, LagBrake, Load, Probe, Reader};
use super::env::Env;
use super::guard::Guarded;
use super::partition::TopicPartition;
use super::shared_state::{RESTART_PAUSE, Shared, SharedState, Unread};
use super::user::{Main, OwnProgram};
use super::workers;

/// The maximum number of clients (producers and consumers together) that a user's program may open.
pub const MOST_CLIENTS: usize = 4;

/// All the programs of a trial, and their client endpoints.
pub(crate) struct Programs {
    pub(crate) members: Vec<Member>,
    /// The endpoints of all programs. Each program's endpoints are contiguous.
    pub(crate) endpoints: Vec<Endpoint>,
    first_client: NodeId,
}

/// One program of the trial.
pub(crate) struct Member {
    /// `<group>/<index from 1>`, `probe` or `admin`.
    pub(crate) name: String,
    /// The program's endpoints, as indexes into [`Programs::endpoints`].
    pub(crate) endpoints: Range<usize>,
    pub(crate) role: Role,
}

/// The simulated node on which one of a program's clients runs. A program's endpoints start, pause and die together.
pub(crate) struct Endpoint {
    pub(crate) id: NodeId,
    /// The program's name, with a suffix such as ` producer` for all but its first client.
    pub(crate) name: String,
    /// The owning program, as an index into [`Programs::members`].
    pub(crate) member: usize,
}

/// What a program does.
pub(crate) enum Role {
    /// Produces records at a configured rate.
    Load {
        group: Arc<ProducerGroup>,
        number: u32,
        keys: Arc<KeySource>,
        /// The topics that this producer probes after the faults have healed, with their partition counts.
        topics: Vec<(TopicName, u32)>,
        /// The end of the scenario's `duration`, when the faults and the load stop.
        until: SimTime,
    },
    /// Consumes the given partitions.
    Reader {
        group: Arc<ConsumerGroup>,
        partitions: Vec<TopicPartition>,
        needs_acls: bool,
    },
    /// Sends one record to every partition after the faults have healed.
    Probe {
        topics: Vec<(TopicName, u32)>,
        config: Box<ProducerConfig>,
    },
    /// Sets the quotas and group configs, and creates the topics. This is only a state machine, with no application
    /// code.
    Admin {
        topics: Vec<NewTopic>,
        quotas: Vec<ClientQuota>,
        groups: Vec<GroupSettings>,
        acls: Vec<Acl>,
    },
    /// Processes records as a member of a group.
    Worker { group: Arc<WorkerGroup>, number: u32 },
    /// Runs a user's code.
    User { main: Main, start: Duration },
    /// Represents a real process.
    Real,
}

/// Lists the programs of `scenario` in this order: producers, consumers, workers, the probe, the admin, and users'
/// programs.
pub(crate) fn programs(scenario: &Scenario, user_programs: &[OwnProgram]) -> Programs {
    let mut programs = Programs {
        members: Vec::new(),
        endpoints: Vec::new(),
        first_client: scenario.cluster.first_client(),
    };
    for group in &scenario.producers {
        let keys = Arc::new(KeySource::new(&group.keys.distribution, group.keys.strategy));
        let group = Arc::new(group.clone());
        for number in 1..=group.count {
            let role = Role::Load {
                group: Arc::clone(&group),
                number,
                keys: Arc::clone(&keys),
                topics: topics_to_probe(scenario, group.topics.iter()),
                until: SimTime::after(scenario.duration),
            };
            programs.push(format!("{}/{number}", group.name), role);
        }
    }
    for group in &scenario.consumers {
        let partitions = partitions_of(scenario, &group.topic);
        let group = Arc::new(group.clone());
        for number in 1..=group.count {
            let mine = (0..partitions).filter(|partition| partition % group.count == number - 1);
            let name = TopicName::from(group.topic.as_str());
            let role = Role::Reader {
                needs_acls: scenario.authorizer.is_some(),
                partitions: mine
                    .map(|p| TopicPartition {
                        topic: name.clone(),
                        partition: PartitionIndex(p as i32),
                    })
                    .collect(),
                group: Arc::clone(&group),
            };
            programs.push(format!("{}/{number}", group.name), role);
        }
    }
    for group in &scenario.workers {
        let group = Arc::new(group.clone());
        for number in 1..=scenario.max_workers(&group) {
            let role = Role::Worker {
                group: Arc::clone(&group),
                number,
            };
            programs.push(format!("{}/{number}", group.name), role);
        }
    }
    programs.push("probe".to_owned(), Role::probe(scenario));
    programs.push("admin".to_owned(), Role::admin(scenario));
    for program in user_programs {
        for number in 1..=program.instances.count {
            let role = Role::User {
                main: Arc::clone(&program.main),
                start: program.instances.start_of(number),
            };
            programs.push(format!("{}/{number}", program.name), role);
        }
    }
    programs
}

/// The topics to probe, with their partition counts. Empty for a trial that is judged from wire traffic, because real
/// programs could not parse a probe record, and on the wire it looks like any other record.
fn topics_to_probe<'a>(scenario: &Scenario, topics: impl Iterator<Item = &'a String>) -> Vec<(TopicName, u32)> {
    let topics = topics.filter(|_| !scenario.is_judged_from_wire());
    topics
        .map(|topic| (topic.as_str().into(), partitions_of(scenario, topic)))
        .collect()
}

/// How many partitions the scenario creates `topic` with.
fn partitions_of(scenario: &Scenario, topic: &str) -> u32 {
    let topic = scenario.topics.iter().find(|known| known.name == topic);
    topic.map_or(0, |topic| topic.partitions)
}

impl Programs {
    /// The consumers and workers that begin at the start of the log even though their reset policy is `latest`.
    pub(crate) fn unread(&self, scenario: &Scenario) -> Vec<Unread> {
        let starts = scenario.starts().filter(|start| start.overrides_policy());
        Vec::from_iter(starts.map(|start| {
            let workers = scenario.workers.iter().find(|workers| workers.name == start.name);
            let mut members = Vec::from_iter(&self.members);
            members.retain(|member| member.name.split_once('/').is_some_and(|(name, _)| name == start.name));
            let mut partitions = BTreeSet::new();
            for topic in scenario
                .topics
                .iter()
                .filter(|topic| start.topics.contains(&&*topic.name))
            {
                let name = TopicName::from(&*topic.name);
                partitions.extend((0..topic.partitions as i32).map(|index| (name.clone(), PartitionIndex(index))));
            }
            let group = start.group.or(start.config.group_id.as_deref());
            let commits = workers.map_or(start.config.enable_auto_commit, |workers| {
                workers.commit != CommitMode::None
            });
            Unread {
                group: group.map(GroupId::from),
                commits: commits && group.is_some(),
                clients: members.iter().map(|member| member.endpoints.start).collect(),
                partitions,
            }
        }))
    }

    /// Appends the real clients: `external` (the command, or all clients of `trial serve`), and then the instances of
    /// the scenario's real programs.
    pub(crate) fn with_real_clients(mut self, scenario: &Scenario) -> Programs {
        self.push("external".to_owned(), Role::Real);
        for group in &scenario.programs {
            for number in 1..=group.count {
                self.push(format!("{}/{number}", group.name), Role::Real);
            }
        }
        self
    }

    fn push(&mut self, name: String, role: Role) {
        let first = self.endpoints.len();
        for suffix in role.client_suffixes() {
            self.endpoints.push(Endpoint {
                id: NodeId(self.first_client.0 + self.endpoints.len() as u32),
                name: format!("{name}{suffix}"),
                member: self.members.len(),
            });
        }
        self.members.push(Member {
            endpoints: first..self.endpoints.len(),
            name,
            role,
        });
    }

    pub(crate) fn member(&self, name: &str) -> Option<&Member> {
        self.members.iter().find(|member| member.name == name)
    }

    /// The program that owns `endpoint`.
    pub(crate) fn member_of(&self, endpoint: usize) -> &Member {
        &self.members[self.endpoints[endpoint].member]
    }

    /// The first endpoint of the program that owns `endpoint`.
    pub(crate) fn head_of(&self, endpoint: usize) -> &Endpoint {
        &self.endpoints[self.member_of(endpoint).endpoints.start]
    }

    /// The index of the program that owns `endpoint`, if that is the program's first endpoint.
    pub(crate) fn headed_by(&self, endpoint: usize) -> Option<usize> {
        let member = self.endpoints[endpoint].member;
        (self.members[member].endpoints.start == endpoint).then_some(member)
    }
}

impl Role {
    fn probe(scenario: &Scenario) -> Role {
        let settle = scenario.settle.as_millis() as u64;
        Role::Probe {
            topics: topics_to_probe(scenario, scenario.topics.iter().map(|topic| &topic.name)),
            config: Box::new(ProducerConfig {
                acks: AcksSetting::All,
                linger_ms: 0,
                request_timeout_ms: settle.clamp(1, 5_000),
                delivery_timeout_ms: settle.max(5_000),
                max_block_ms: settle,
                ..ProducerConfig::default()
            }),
        }
    }

    fn admin(scenario: &Scenario) -> Role {
        let cluster = &scenario.cluster;
        let topics = scenario.topics.iter().map(|topic| topic.to_create(cluster));
        let internal = scenario.internal_topics.iter().map(|topic| topic.to_create(cluster));
        Role::Admin {
            topics: topics.chain(internal).collect(),
            quotas: scenario.quotas.clone(),
            groups: scenario.group_configs(),
            acls: scenario.acls(),
        }
    }

    /// The name suffix of each of the role's clients.
    fn client_suffixes(&self) -> &'static [&'static str] {
        match self {
            Role::Load { group, .. } if group.backpressure.is_some() => &["", " lag"],
            Role::Load { .. } | Role::Reader { .. } | Role::Probe { .. } | Role::Admin { .. } => &[""],
            Role::Worker { group, .. } if workers::has_producer(group) => &["", " producer"],
            Role::Worker { .. } | Role::Real => &[""],
            Role::User { .. } => &["", " client 2", " client 3", " client 4"],
        }
    }

    /// The client that a new process starts with, and the history event that records its config. `None` for roles whose
    /// code opens its own clients.
    pub(crate) fn machine(&self, mut new: NewClient) -> Option<(ClientMachine, Option<What>)> {
        let opened = match self {
            Role::Load { group, number, .. } => {
                let config = config_for_run(group.config_of(*number), group.transactions.as_ref(), &mut new.random);
                new.producer(&config)
            }
            Role::Probe { config, .. } => new.producer(config),
            Role::Reader { group, .. } => new.consumer(group.config.clone()),
            Role::Admin {
                topics,
                quotas,
                groups,
                acls,
            } => {
                let machine = Admin::new(topics.clone(), new.bootstrap, new.random).with_acls(acls);
                (
                    ClientMachine::Admin(Box::new(machine.with_quotas(quotas).with_groups(groups))),
                    None,
                )
            }
            Role::Real => (ClientMachine::Real(Box::default()), None),
            Role::Worker { .. } | Role::User { .. } => return None,
        };
        Some(opened)
    }

    /// The driver of a built-in client whose first endpoint is `client`. `None` for roles that run as async programs or
    /// have no application code.
    pub(crate) fn driver(
        &self,
        shared: &mut SharedState,
        client: usize,
        mut random: Random,
    ) -> Option<Box<dyn Driver>> {
        Some(match self {
            Role::Load {
                group,
                keys,
                topics,
                until,
                ..
            } => {
                let spec = group.backpressure.as_ref();
                let brake = spec.map(|spec| {
                    let random = Random::new(random.next_u64(), "lag probe");
                    LagBrake::new(shared, client + 1, &group.topics[0], spec, random)
                });
                Box::new(Load::new(client, group, keys, topics, *until, brake, random))
            }
            Role::Reader {
                group,
                partitions,
                needs_acls,
            } => Box::new(Reader::new(client, group, partitions, *needs_acls)),
            Role::Probe { topics, config } => Box::new(Probe::new(client, topics, config)),
            Role::Admin { .. } | Role::Worker { .. } | Role::User { .. } | Role::Real => return None,
        })
    }

    /// Whether the client starts with the trial, rather than after the faults have healed.
    pub(crate) fn starts_immediately(&self) -> bool {
        !matches!(self, Role::Probe { .. })
    }
}

impl Member {
    /// The random number stream for one incarnation of the program.
    pub(crate) fn random(&self, seed: u64, incarnation: u32) -> Random {
        Random::new(seed, &format!("program {} run {incarnation}", self.name))
    }
}

/// Runs the program with the index `program`.
pub(crate) async fn run_program(shared: Shared, programs: Arc<Programs>, program: usize, seed: u64) {
    let member = &programs.members[program];
    let clock = Clock::new(shared.clone());
    let incarnation = shared.lock().clients[member.endpoints.start].incarnation;
    let random = member.random(seed, incarnation);
    let env = |random| Env::new(shared.clone(), &member.name, program, seed, random);
    match &member.role {
        Role::Worker { group, number } => {
            clock.topics_exist().await;
            clock.sleep_until(SimTime::after(group.start_of(*number))).await;
            if workers::run(Arc::clone(group), *number, env(random)).await == workers::Exit::Restart {
                clock.sleep(RESTART_PAUSE).await;
                shared.lock().programs[program].is_restarting = true;
            }
        }
        Role::User { main, start } => {
            clock.sleep_until(SimTime::after(*start)).await;
            let env = env(random);
            let of = (program, Arc::clone(&env.name));
            Guarded::new(shared.clone(), of, main(env)).await;
        }
        // These roles are run by a driver, or have no application code.
        Role::Load { .. } | Role::Reader { .. } | Role::Probe { .. } | Role::Admin { .. } | Role::Real => return,
    }
    shared.lock().ended.push(program);
}
