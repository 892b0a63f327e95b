//! The programs of a scenario, each with its nodes, its client libraries and its code.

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

use super::client::{Admin, ClientMachine, NewClient, config_of_run};
use super::clock::Clock;
use super::driver::{KeySource, LagBrake, Load, Probe, Reader, Step};
use super::env::Env;
use super::guard::Guarded;
use super::own::{Main, OwnProgram};
use super::partition::TopicPartition;
use super::station::{RESTART_PAUSE, Shared, Station, Unread};
use super::workers;

/// How many clients (producers and consumers together) a program of a user may have.
pub const MOST_CLIENTS: usize = 4;

/// Everybody.
pub(crate) struct Cast {
    /// The programs.
    pub(crate) members: Vec<Member>,
    /// The nodes of their libraries, those of one program behind each other.
    pub(crate) endpoints: Vec<Endpoint>,
    first_client: NodeId,
}

/// One program.
pub(crate) struct Member {
    /// `<group>/<index from 1>`, `probe` or `admin`.
    pub(crate) name: String,
    /// Its endpoints, by their places in the cast.
    pub(crate) endpoints: Range<usize>,
    /// What it does.
    pub(crate) role: Role,
}

/// Where one library of a program has its connections. All endpoints of a program live, pause and die together.
pub(crate) struct Endpoint {
    /// Its node.
    pub(crate) id: NodeId,
    /// The program's name, with a word more for all but its first library.
    pub(crate) name: String,
    /// Whose it is, by the place in the cast.
    pub(crate) member: usize,
}

/// What a program does.
pub(crate) enum Role {
    /// Sends records at a rate.
    Load {
        group: Arc<ProducerGroup>,
        number: u32,
        keys: Arc<KeySource>,
        /// The topics that it probes after the heal, and how many partitions each has.
        topics: Vec<(TopicName, u32)>,
        /// The end of the safety phase.
        until: SimTime,
    },
    /// Reads some partitions.
    Reader {
        group: Arc<ConsumerGroup>,
        partitions: Vec<TopicPartition>,
        needs_acls: bool,
    },
    /// Sends one record to every partition, after the heal.
    Probe {
        topics: Vec<(TopicName, u32)>,
        config: Box<ProducerConfig>,
    },
    /// Sets the quotas and group configs, and creates the topics. It is all machine and has no program.
    Admin {
        topics: Vec<NewTopic>,
        quotas: Vec<ClientQuota>,
        groups: Vec<GroupSettings>,
        acls: Vec<Acl>,
    },
    /// Works on records as a member of a group.
    Worker { group: Arc<WorkerGroup>, number: u32 },
    /// Runs code of a user.
    Own { main: Main, start: Duration },
    /// Stands for a real process.
    Real,
}

/// Who plays in `scenario`: its producers, consumers and workers, probe, admin, and `own` programs, in this order.
pub(crate) fn cast(scenario: &Scenario, own: &[OwnProgram]) -> Cast {
    let mut cast = Cast {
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
                topics: probed(scenario, group.topics.iter()),
                until: SimTime::after(scenario.duration),
            };
            cast.push(format!("{}/{number}", group.name), role);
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
            cast.push(format!("{}/{number}", group.name), role);
        }
    }
    for group in &scenario.workers {
        let group = Arc::new(group.clone());
        for number in 1..=scenario.most_workers(&group) {
            let role = Role::Worker {
                group: Arc::clone(&group),
                number,
            };
            cast.push(format!("{}/{number}", group.name), role);
        }
    }
    cast.push("probe".to_owned(), Role::probe(scenario));
    cast.push("admin".to_owned(), Role::admin(scenario));
    for program in own {
        for number in 1..=program.instances.count {
            let role = Role::Own {
                main: Arc::clone(&program.main),
                start: program.instances.start_of(number),
            };
            cast.push(format!("{}/{number}", program.name), role);
        }
    }
    cast
}

/// These topics with their partition counts, for a probe. Real programs could not parse a probe, and the wire does not
/// tell it from a record, so a trial that is judged from the wire has none.
fn probed<'a>(scenario: &Scenario, topics: impl Iterator<Item = &'a String>) -> Vec<(TopicName, u32)> {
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

impl Cast {
    /// The readers that begin at the start of the log despite their reset policy.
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

    /// The same, followed by `external` and the instances of the scenario's programs.
    pub(crate) fn with_real_clients(mut self, scenario: &Scenario) -> Cast {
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
        for library in role.libraries() {
            self.endpoints.push(Endpoint {
                id: NodeId(self.first_client.0 + self.endpoints.len() as u32),
                name: format!("{name}{library}"),
                member: self.members.len(),
            });
        }
        self.members.push(Member {
            endpoints: first..self.endpoints.len(),
            name,
            role,
        });
    }

    /// The program of this name.
    pub(crate) fn member(&self, name: &str) -> Option<&Member> {
        self.members.iter().find(|member| member.name == name)
    }

    /// The program that has an endpoint.
    pub(crate) fn member_of(&self, endpoint: usize) -> &Member {
        &self.members[self.endpoints[endpoint].member]
    }

    /// The first endpoint of the program that has this one.
    pub(crate) fn head_of(&self, endpoint: usize) -> &Endpoint {
        &self.endpoints[self.member_of(endpoint).endpoints.start]
    }

    /// The program whose first endpoint this is.
    pub(crate) fn headed_by(&self, endpoint: usize) -> Option<usize> {
        let member = self.endpoints[endpoint].member;
        (self.members[member].endpoints.start == endpoint).then_some(member)
    }
}

impl Role {
    fn probe(scenario: &Scenario) -> Role {
        let settle = scenario.settle.as_millis() as u64;
        Role::Probe {
            topics: probed(scenario, scenario.topics.iter().map(|topic| &topic.name)),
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

    /// What distinguishes the names of its libraries.
    fn libraries(&self) -> &'static [&'static str] {
        match self {
            Role::Load { group, .. } if group.backpressure.is_some() => &["", " lag"],
            Role::Load { .. } | Role::Reader { .. } | Role::Probe { .. } | Role::Admin { .. } => &[""],
            Role::Worker { group, .. } if workers::has_producer(group) => &["", " producer"],
            Role::Worker { .. } | Role::Real => &[""],
            Role::Own { .. } => &["", " client 2", " client 3", " client 4"],
        }
    }

    /// The library that a new process has from the beginning, and the promise of its sends if it is a producer.
    pub(crate) fn machine(&self, mut new: NewClient) -> Option<(ClientMachine, Option<What>)> {
        let opened = match self {
            Role::Load { group, number, .. } => {
                let config = config_of_run(group.config_of(*number), group.transactions.as_ref(), &mut new.random);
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
            Role::Worker { .. } | Role::Own { .. } => return None,
        };
        Some(opened)
    }

    /// The code of one of Trial's own clients, whose first endpoint is `client`. The others are programs, or all machine.
    pub(crate) fn driver(&self, station: &mut Station, client: usize, mut random: Random) -> Option<Box<dyn Step>> {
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
                    LagBrake::new(station, client + 1, &group.topics[0], spec, random)
                });
                Box::new(Load::new(client, group, keys, topics, *until, brake, random))
            }
            Role::Reader {
                group,
                partitions,
                needs_acls,
            } => Box::new(Reader::new(client, group, partitions, *needs_acls)),
            Role::Probe { topics, config } => Box::new(Probe::new(client, topics, config)),
            Role::Admin { .. } | Role::Worker { .. } | Role::Own { .. } | Role::Real => return None,
        })
    }

    /// Whether the client starts with the trial; the others start with the heal.
    pub(crate) fn starts_at_once(&self) -> bool {
        !matches!(self, Role::Probe { .. })
    }
}

impl Member {
    /// The stream of a run of its code.
    pub(crate) fn random(&self, seed: u64, incarnation: u32) -> Random {
        Random::new(seed, &format!("program {} run {incarnation}", self.name))
    }
}

/// Runs the program `program` of `cast`.
pub(crate) async fn play(shared: Shared, cast: Arc<Cast>, program: usize, seed: u64) {
    let member = &cast.members[program];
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
        Role::Own { main, start } => {
            clock.sleep_until(SimTime::after(*start)).await;
            let env = env(random);
            let of = (program, Arc::clone(&env.name));
            Guarded::new(shared.clone(), of, main(env)).await;
        }
        // They have a driver, or are all machine.
        Role::Load { .. } | Role::Reader { .. } | Role::Probe { .. } | Role::Admin { .. } | Role::Real => return,
    }
    shared.lock().ended.push(program);
}
