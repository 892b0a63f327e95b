//! The view of a scenario against which faults are validated and drawn.

use core::time::Duration;

use broker_core::config::{Difference, KafkaVersion};
use broker_core::types::TopicName;

use super::Target;
use super::acl_keys::AclEntry;
use super::target::EXTERNAL;
use crate::nearest::did_you_mean;

/// The parts of a scenario that faults depend on.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FaultContext {
    /// How long load and faults last.
    pub duration: Duration,
    /// The release of Kafka that the cluster follows.
    pub version: KafkaVersion,
    /// The number of brokers, including spare ones.
    pub brokers: u32,
    pub broker_ids: Vec<u32>,
    /// How many brokers, at the end of `broker_ids`, start only when a fault adds them.
    pub spare_brokers: u32,
    /// The number of dedicated controllers, which are numbered from 1.
    pub controllers: u32,
    /// The number of voters in the metadata quorum: the dedicated controllers or, without any, the first brokers.
    pub voters: u32,
    /// The zones, to which brokers and dedicated controllers are assigned round-robin.
    pub zones: Vec<String>,
    pub topics: Vec<TopicSummary>,
    /// How many partitions the offsets topic has.
    pub offsets_partitions: u32,
    pub producers: Vec<InstanceGroup>,
    pub consumers: Vec<InstanceGroup>,
    pub workers: Vec<InstanceGroup>,
    /// The user's Rust programs.
    pub user_programs: Vec<InstanceGroup>,
    /// The real processes of `[[programs]]`.
    pub programs: Vec<InstanceGroup>,
    /// Whether real clients may create topics and groups that the scenario does not declare.
    pub has_real_clients: bool,
    /// Whether real processes read the trial's clocks.
    pub has_virtual_time: bool,
    /// The consumer groups of the workers and the pipelines.
    pub groups: Vec<String>,
    /// The subset of `groups` that are share groups.
    pub share_groups: Vec<String>,
    /// The services that workers call.
    pub services: Vec<String>,
    /// How many partitions `__transaction_state` has.
    pub transaction_partitions: u32,
    /// How many partitions `__share_group_state` has.
    pub share_state_partitions: u32,
    /// The producers and workers that are transactional.
    pub transactional: Vec<InstanceGroup>,
    /// The transactional ids of those producers and workers, except for randomly generated ones.
    pub transactional_ids: Vec<String>,
    /// The users that real clients log in as.
    pub users: Vec<String>,
    /// The entries of `[authorizer]`.
    pub acls: Vec<AclEntry>,
    /// Whether partitions have eligible leader replicas (KIP-966).
    pub has_elr: bool,
}

/// The properties of a topic that faults depend on.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TopicSummary {
    pub name: String,
    pub partitions: u32,
    pub replication_factor: u16,
    /// Whether `cleanup.policy` includes `delete`.
    pub deletes: bool,
}

/// A named group of identical program instances.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct InstanceGroup {
    pub name: String,
    /// The number of instances, which are numbered from 1.
    pub count: u32,
}

/// A reason why a fault is invalid in its scenario.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ValidationError {
    /// The path of the offending key, relative to the fault.
    pub path: String,
    pub message: String,
    /// How to fix the error.
    pub hint: String,
}

/// An error message, and a hint on how to fix the error.
pub type HintedError = (String, String);

impl ValidationError {
    pub fn new(path: impl Into<String>, message: impl Into<String>, hint: impl Into<String>) -> ValidationError {
        ValidationError {
            path: path.into(),
            message: message.into(),
            hint: hint.into(),
        }
    }

    /// Converts a failed check of the key at `path` into a list of one error. The list is empty for `Ok`.
    pub fn of(path: impl Into<String>, result: Result<(), HintedError>) -> Vec<ValidationError> {
        let error = result
            .err()
            .map(|(message, hint)| ValidationError::new(path, message, hint));
        error.into_iter().collect()
    }
}

impl FaultContext {
    /// How many brokers and controllers there are.
    pub fn servers(&self) -> u32 {
        self.brokers + self.controllers
    }

    /// Whether a broker is also a voter of the metadata quorum.
    pub(super) fn is_voter(&self, broker: u32) -> bool {
        self.controllers == 0
            && self
                .broker_ids
                .iter()
                .take(self.voters as usize)
                .any(|id| *id == broker)
    }

    pub fn topic(&self, name: &str) -> Option<&TopicSummary> {
        self.topics.iter().find(|topic| topic.name == name)
    }

    /// Producers and consumers.
    pub(super) fn clients(&self) -> impl Iterator<Item = &InstanceGroup> {
        self.producers.iter().chain(&self.consumers)
    }

    /// The programs that can be stopped: workers, the user's Rust programs and real processes.
    fn stoppable(&self) -> impl Iterator<Item = &InstanceGroup> {
        self.workers.iter().chain(&self.user_programs).chain(&self.programs)
    }

    // ---- existence checks

    /// Checks that the topic is declared, or that a real client could create it.
    pub fn topic_exists(&self, name: &str) -> Result<(), HintedError> {
        match self.has_real_clients && !name.starts_with("__") {
            true => valid_topic_name(name),
            false => self.topic_is_declared(name),
        }
    }

    /// Checks that the scenario declares the topic.
    pub fn topic_is_declared(&self, name: &str) -> Result<(), HintedError> {
        if self.topic(name).is_some() {
            return Ok(());
        }
        if [
            TopicName::CONSUMER_OFFSETS,
            TopicName::TRANSACTION_STATE,
            TopicName::SHARE_GROUP_STATE,
            "__cluster_metadata",
        ]
        .contains(&name)
        {
            let hint = "name a topic of `[[topics]]`; faults reach internal topics by targets such as `leader of __consumer_offsets/0`";
            return Err((
                format!("the internal topic `{name}` cannot be used here"),
                hint.to_owned(),
            ));
        }
        let hint = did_you_mean(
            name,
            self.topics.iter().map(|topic| &*topic.name),
            "declare it under `[[topics]]`",
        );
        Err((format!("there is no topic `{name}`"), hint))
    }

    pub fn service_exists(&self, name: &str) -> Result<(), HintedError> {
        if self.services.iter().any(|service| service == name) {
            return Ok(());
        }
        let services = self.services.iter().map(String::as_str);
        let hint = did_you_mean(name, services, "declare it under `[[services]]`");
        Err((format!("there is no service `{name}`"), hint))
    }

    pub(super) fn user_exists(&self, name: &str) -> Result<(), HintedError> {
        if self.users.iter().any(|user| user == name) {
            return Ok(());
        }
        let users = self.users.iter().map(String::as_str);
        let hint = did_you_mean(name, users, "declare it under `[[security.users]]`");
        Err((format!("there is no user `{name}`"), hint))
    }

    /// Checks that the consumer group exists. The user's Rust programs and real clients may join any group.
    pub fn group_exists(&self, name: &str) -> Result<(), HintedError> {
        if self.has_real_clients || !self.user_programs.is_empty() || self.groups.iter().any(|group| group == name) {
            return Ok(());
        }
        let groups = self.groups.iter().map(String::as_str);
        let hint = did_you_mean(name, groups, "groups are those of `[[workers]]`");
        Err((format!("there is no consumer group `{name}`"), hint))
    }

    /// Checks that the transactional id exists. The user's Rust programs and real clients may use any id.
    fn transactional_id_exists(&self, id: &str) -> Result<(), HintedError> {
        if self.has_real_clients
            || !self.user_programs.is_empty()
            || self.transactional_ids.iter().any(|known| known == id)
        {
            return Ok(());
        }
        let hint = match self.transactional_ids.first() {
            Some(first) => format!("programs have their number appended to their id: `{first}`"),
            None => "no program has a stable `transactional.id`; try `leader of __transaction_state/0`".to_owned(),
        };
        Err((format!("there is no transactional id `{id}`"), hint))
    }

    /// Checks that some client can begin a transaction.
    pub(super) fn transactions_exist(&self) -> Result<(), HintedError> {
        if self.has_real_clients || !self.user_programs.is_empty() || !self.transactional.is_empty() {
            return Ok(());
        }
        let hint = "give producers a `transactional.id`, or workers `commit = \"transaction\"`";
        Err(("the scenario has no transactions".to_owned(), hint.to_owned()))
    }

    /// Checks that a group of workers or user programs has this name.
    pub fn workers_exist(&self, name: &str) -> Result<(), HintedError> {
        if self.stoppable().any(|programs| programs.name == name) {
            return Ok(());
        }
        let names = self.stoppable().map(|programs| &*programs.name);
        let hint = did_you_mean(name, names, "workers are the groups of `[[workers]]`");
        Err((format!("there are no workers called `{name}`"), hint))
    }

    /// Checks that the target is a worker or a user's program.
    pub fn is_worker(&self, target: &Target) -> Result<(), HintedError> {
        let is_one = target.each().iter().all(|target| match target {
            Target::Client(name) => {
                let group = name.rsplit_once('/').map_or(name.as_str(), |(group, _)| group);
                self.stoppable().any(|programs| programs.name == group)
            }
            _ => false,
        });
        match is_one {
            true => Ok(()),
            false => Err((
                format!("`{target}` is no worker"),
                "this fault is for the programs of `[[workers]]`: `client billing/1`".to_owned(),
            )),
        }
    }

    /// Checks that Trial simulates the target's process. For the error, `why` explains why a real process does not
    /// work, and `instead` is the hint.
    pub fn is_simulated(&self, target: &Target, why: &str, instead: &str) -> Result<(), HintedError> {
        let is_real = |target: &&Target| match target {
            Target::Client(name) => {
                let group = name.rsplit_once('/').map(|(group, _)| group);
                self.programs.iter().any(|programs| Some(&*programs.name) == group)
            }
            _ => false,
        };
        match target.each().iter().find(is_real) {
            Some(real) => Err((format!("`{real}` is a real process: {why}"), instead.to_owned())),
            None => Ok(()),
        }
    }

    /// Checks that the target has a disk with Kafka logs.
    pub fn has_disk(&self, target: &Target) -> Result<(), HintedError> {
        let mut each = target.each().iter();
        match each.find(|target| target.is_client()) {
            Some(client) if self.is_real_program(client) => Err((
                "this fault applies only to the disks of brokers and controllers".to_owned(),
                "for a program, use `power_loss`, `disk_full`, `disk_error`, `slow_disk` or `stuck_disk`".to_owned(),
            )),
            Some(_) => Err((
                "a client has no disk in the simulation".to_owned(),
                "aim at a broker, or use `kill` or `pause`".to_owned(),
            )),
            None => Ok(()),
        }
    }

    /// Checks that the target has a disk that can lose power, fail or be slow. Real programs have one only in virtual
    /// time.
    pub(super) fn has_disk_or_state(&self, target: &Target) -> Result<(), HintedError> {
        target.each().iter().try_for_each(|target| {
            if !self.is_real_program(target) {
                self.has_disk(target)
            } else if self.has_virtual_time {
                Ok(())
            } else {
                Err((
                    "in real time, Trial does not control a program's disk".to_owned(),
                    "set `time = \"virtual\"`, or `pause` or `kill` the program instead".to_owned(),
                ))
            }
        })
    }

    fn is_real_program(&self, target: &Target) -> bool {
        self.programs.iter().any(|group| target.is_instance_of(&group.name))
    }

    /// Checks that the metadata quorum keeps a majority without the target's votes. Targets that are resolved only when
    /// the fault begins are not counted.
    pub fn quorum_survives_without(&self, target: &Target) -> Result<(), HintedError> {
        let votes = |target: &Target| match target {
            Target::Broker(id) => u32::from(self.is_voter(*id)),
            Target::ControllerNode(_) | Target::Controller | Target::StandbyController => 1,
            Target::All => self.voters,
            _ => 0,
        };
        let (lost, voters) = (
            self.without_zones(target.each()).iter().map(votes).sum::<u32>(),
            self.voters,
        );
        if lost == 0 || voters.saturating_sub(lost) > voters / 2 {
            return Ok(());
        }
        let message = match voters {
            1 => "the metadata quorum has only this voter".to_owned(),
            _ => format!("of {voters} voters of the metadata quorum no majority would be left"),
        };
        let hint = "the metadata log must survive on a majority: take fewer at once, or one that does not vote";
        Err((message, hint.to_owned()))
    }

    /// Checks that the target can exist in this scenario.
    pub fn target_exists(&self, target: &Target) -> Result<(), HintedError> {
        match target {
            Target::Broker(id) if !self.broker_ids.contains(id) => {
                let hint = if self.broker_ids.iter().copied().eq(1..=self.brokers) {
                    format!("the brokers are 1 to {}", self.brokers)
                } else {
                    format!("the brokers are {:?}", self.broker_ids)
                };
                Err((format!("there is no broker {id}"), hint))
            }
            Target::ControllerNode(number) if *number > self.controllers => {
                let hint = match self.controllers {
                    0 => "this cluster has no dedicated controllers; `the controller` is the active one".to_owned(),
                    count => format!("the dedicated controllers are 1 to {count}"),
                };
                Err((format!("there is no controller {number}"), hint))
            }
            Target::LeaderOf(name, partition)
            | Target::FollowerOf(name, partition)
            | Target::AnotherFollowerOf(name, partition) => self.partition_exists(name, *partition),
            // A wildcard is valid if the group has a first instance.
            Target::Client(program) => self.client_exists(&program.replace("/*", "/1")),
            Target::Zone(zone) => self.zone_exists(zone),
            Target::CoordinatorOf(group) => self.group_exists(group),
            Target::TransactionCoordinatorOf(id) => self.transactional_id_exists(id),
            Target::Several(targets) => targets.iter().try_for_each(|target| self.target_exists(target)),
            Target::Broker(_)
            | Target::ControllerNode(_)
            | Target::Controller
            | Target::StandbyController
            | Target::All
            | Target::AnyBroker(_) => Ok(()),
        }
    }

    pub(super) fn partition_exists(&self, name: &str, partition: i32) -> Result<(), HintedError> {
        let partitions = match self.topic(name) {
            _ if name == TopicName::CONSUMER_OFFSETS => self.offsets_partitions,
            _ if name == TopicName::TRANSACTION_STATE => self.transaction_partitions,
            _ if name == TopicName::SHARE_GROUP_STATE && self.version.has(Difference::ShareGroups) => {
                self.share_state_partitions
            }
            Some(topic) => topic.partitions,
            None => return self.topic_exists(name),
        };
        if partition.unsigned_abs() < partitions {
            return Ok(());
        }
        let hint = match partitions {
            1 => "it has one, number 0".to_owned(),
            count => format!("the partitions are 0 to {}", count - 1),
        };
        Err((format!("`{name}` has no partition {partition}"), hint))
    }

    pub(super) fn client_exists(&self, program: &str) -> Result<(), HintedError> {
        if program == EXTERNAL {
            return Ok(());
        }
        let (name, number) = program.rsplit_once('/').unwrap_or((program, "0"));
        let mut all = self.clients().chain(self.stoppable());
        let Some(InstanceGroup { count, .. }) = all.find(|programs| programs.name == name) else {
            let names = self.clients().chain(self.stoppable()).map(|programs| &*programs.name);
            let otherwise = match name {
                EXTERNAL => "write `client external`, without a number",
                _ => "clients are the groups of `[[producers]]`, `[[consumers]]`, `[[workers]]` and `[[programs]]`",
            };
            return Err((
                format!("there are no clients called `{name}`"),
                did_you_mean(name, names, otherwise),
            ));
        };
        match number.parse::<u32>() {
            Ok(number) if (1..=*count).contains(&number) => Ok(()),
            _ => Err((
                format!("there is no client `{program}`"),
                match count {
                    1 => format!("there is one: `{name}/1`"),
                    count => format!("the clients are `{name}/1` to `{name}/{count}`"),
                },
            )),
        }
    }

    // ---- faults that cannot have an effect

    /// Why a follower, standby controller or zone target can never resolve to a node, if that is the case.
    pub fn too_few_replicas(&self, target: &Target) -> Option<String> {
        let (name, followers) = match target {
            Target::FollowerOf(name, _) => (name, 1),
            Target::AnotherFollowerOf(name, _) => (name, 2),
            Target::StandbyController if self.voters == 1 => {
                return Some(format!("the metadata quorum has one voter, too few for {target}"));
            }
            Target::Zone(zone) if self.servers_in(zone).is_empty() => {
                return Some(format!("no broker or controller is in {target}"));
            }
            Target::Several(targets) => return targets.iter().find_map(|target| self.too_few_replicas(target)),
            _ => return None,
        };
        let count = self.topic(name)?.replication_factor;
        (count <= followers).then(|| format!("`{name}` has {count} replicas, too few for {target}"))
    }
}

/// Checks that a client may create a topic with this name.
pub fn valid_topic_name(name: &str) -> Result<(), HintedError> {
    let legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    let message = if name.is_empty() || name.len() > 249 || name == "." || name == ".." || !name.chars().all(legal) {
        format!("`{name}` is not a valid topic name")
    } else if name.starts_with("__") {
        format!("`{name}` is the name of an internal topic")
    } else {
        return Ok(());
    };
    let hint = "Kafka's topic names have 1 to 249 of the characters a-z, A-Z, 0-9, `.`, `_` and `-`";
    Err((message, hint.to_owned()))
}
