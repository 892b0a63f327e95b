//! The programs that faults are derived for, and what they rely on.
//!
//! A hunt aims no faults at a database that the service does not use. If the scenario has a `[command]` that reads from
//! Kafka, the hunt leaves out faults that would outlast that command.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use broker_core::config::{ShareGroupConfig, millis};
use broker_core::protocol::ApiKey;
use sim_events::history::SimTime;
use sim_runner::observers::observation::{Client, Observation, Step};
use sim_scenario::faults::Target;
use sim_scenario::faults::target::EXTERNAL;
use sim_scenario::scenario::{
    DatabaseKind, ProducerGroup, ProgramGroup, Ready, Request, RowSource, Scenario, Time, VolumeSource,
};

use super::attempt::Importance;
use super::prices::Prices;
use super::seconds;

/// How long the programs work before the first fault.
const WARM_UP: Duration = seconds(2);
/// If the load is too brief for a warm-up, faults begin this long before the programs start working.
const HEAD_START: Duration = Duration::from_millis(100);
/// Programs count as keeping up if their last commit comes within this time after the load ends.
const LAST_COMMIT: Duration = seconds(8);

pub(super) struct Subjects {
    pub all: Vec<Subject>,
    /// When faults begin, on the scenario's timeline.
    pub begin: Duration,
    pub command: Option<CommandRun>,
    /// How many records and requests the scenario's loads sent.
    pub inputs: f64,
    pub prices: Prices,
    /// The seconds that the programs need for one second of the usual load, if they fell behind it.
    pub slowness: Option<f64>,
}

/// What the scenario's command did without faults.
#[derive(Clone, Copy)]
pub(super) struct CommandRun {
    /// When the command exited, on the scenario's timeline, capped at the scenario's duration.
    pub end: Duration,
    /// When the command exited, without that cap.
    pub exit: Duration,
    /// Whether the command only feeds the programs, so that a trial can continue without it.
    pub is_load: bool,
    /// Whether the command exited before the programs had warmed up.
    pub is_brief: bool,
}

/// A target for derived faults: one `[[programs]]` entry, or the scenario's command.
pub(super) struct Subject {
    pub name: String,
    pub instances: Vec<String>,
    /// The instance that faults are injected into.
    pub instance: String,
    pub client: Client,
    /// The partitions that any instance reads or writes.
    pub partitions: BTreeSet<(String, i32)>,
    /// The subject's session timeout in its group, or zero if it is in none.
    pub session: Duration,
    /// How long the subject may hold the lock on a share group's record, or zero.
    pub lock: Duration,
    /// The time from the subject's first request to its first fetch or produce.
    pub startup: Duration,
    /// Whether another program calls this one.
    pub is_server: bool,
    /// Whether the scenario's `[[requests]]` are sent to this program.
    pub takes_requests: bool,
    /// The kind of database, if this is a built-in one that Trial started.
    pub database: Option<DatabaseKind>,
    /// The reason why the subject must not be killed or stopped, if any.
    pub spared: Option<String>,
    /// The time of the subject's first fetch or produce.
    working: SimTime,
    /// The midpoint between `working` and the end of the load.
    middle: SimTime,
}

impl Subjects {
    /// Returns `None` if no real client talked to the cluster.
    pub fn of(scenario: &Scenario, observation: &Observation) -> Option<Subjects> {
        let healed = observation.healed?;
        let unused = unused_databases(scenario, observation);
        let groups = scenario
            .programs
            .iter()
            .filter(|group| !group.is_load && !unused.contains(&group.name))
            // Skip one-off jobs: they end before the first fault, and a restart would run them again.
            .filter(|group| group.ready != Some(Ready::Exit))
            .map(Some)
            .chain([None]);
        let all = Vec::from_iter(groups.filter_map(|group| Subject::of(group, scenario, observation)));
        let clients = || all.iter().filter(|subject| subject.uses_kafka());
        let working = clients().map(|subject| subject.working).max()?;
        // The scenario's times count from when the programs are ready.
        let origin = if scenario.programs.iter().all(|group| group.ready.is_none()) {
            SimTime(0)
        } else if scenario.command.is_some() {
            working
        } else {
            SimTime::after(healed.since(SimTime::after(scenario.duration)))
        };
        let working = Duration::from_millis(working.since(origin).as_millis() as u64);
        let starts = scenario.producers.iter().map(|group| group.start);
        let load_start = starts.chain(scenario.requests.iter().map(|load| load.start)).max();
        let warm = seconds(working.as_secs()).max(load_start.unwrap_or_default()) + WARM_UP;
        let end = seconds(healed.since(origin).as_secs()).min(scenario.duration);
        let command = scenario.command.as_ref().map(|_| CommandRun {
            end,
            exit: seconds(healed.since(origin).as_secs()),
            is_load: clients().any(|subject| !subject.is_command())
                && !clients().any(|subject| subject.is_command() && !subject.client.reads.is_empty()),
            is_brief: end < warm + WARM_UP,
        });
        let has_time_to_warm_up = has_load(scenario) || command.is_none_or(|command| !command.is_brief);
        let records = scenario
            .producers
            .iter()
            .map(|group| group.records(Duration::ZERO, end));
        let inputs = records
            .chain(scenario.requests.iter().map(|load| load.count(end)))
            .sum();
        let load_time = healed.since(origin).max(seconds(1));
        let last_work = clients().filter_map(|subject| subject.client.last_commit.max(subject.client.last_write));
        let overtime = last_work.fold(healed, SimTime::max).since(healed);
        Some(Subjects {
            begin: if has_time_to_warm_up {
                warm
            } else {
                working.saturating_sub(HEAD_START)
            },
            command,
            inputs,
            prices: Prices::of(scenario, observation, inputs, load_time),
            slowness: (overtime > LAST_COMMIT).then(|| (load_time + overtime).div_duration_f64(load_time)),
            all,
        })
    }

    pub fn with_instance(&self, instance: &str) -> Option<&Subject> {
        self.all
            .iter()
            .find(|subject| subject.instances.iter().any(|name| name == instance))
    }

    /// The longest time that the cluster waits for any dead program before reassigning its work.
    pub fn max_takeover(&self) -> Duration {
        self.all.iter().map(Subject::takeover).max().unwrap_or_default()
    }

    /// The interval between a step's requests, or `None` if the step occurs only at start-up or shutdown.
    pub fn period(&self, subject: &Subject, step: &Step) -> Option<Duration> {
        if self.command.is_some_and(|command| command.is_brief) {
            return (step.first >= subject.working).then(|| step.first.since(subject.working));
        }
        (step.count > 1 && step.last >= subject.middle).then(|| step.last.since(step.first) / (step.count - 1))
    }
}

impl Subject {
    pub fn is_fed_by(&self, group: &ProducerGroup) -> bool {
        self.client.reads.iter().any(|(topic, _)| group.topics.contains(topic))
    }

    /// The importance of faults that target state restoration. A program counts as stateful if it keeps files, or reads
    /// what it writes, as with a changelog.
    pub fn importance_of_state(&self) -> Importance {
        if self.client.state.is_some() || !self.client.reads.is_disjoint(&self.client.writes) {
            Importance::Essential
        } else {
            Importance::Secondary
        }
    }

    /// Builds the subject for `group`, or for the command if `group` is `None`. Returns `None` for a job that ended by
    /// itself, such as a migration.
    fn of(group: Option<&ProgramGroup>, scenario: &Scenario, observation: &Observation) -> Option<Subject> {
        let instances = group.map_or_else(|| vec![EXTERNAL.to_owned()], instances);
        let clients = || {
            instances
                .iter()
                .filter_map(|name| observation.clients.get_key_value(name))
        };
        let (instance, client) = clients()
            .rev()
            .max_by_key(|(_, client)| client.steps.len() + client.calls.len())?;
        if client.steps.is_empty() && (group.is_none() || client.early_exit == Some(None)) {
            return None;
        }
        let healed = observation.healed?;
        let first = client.steps.values().map(|step| step.first).min().unwrap_or_default();
        let data_steps = [ApiKey::Fetch, ApiKey::ShareFetch, ApiKey::Produce]
            .into_iter()
            .filter_map(|api| client.steps.get(&api));
        let working = data_steps.map(|step| step.first).min().unwrap_or(first);
        let has_brokers_session = client.steps.contains_key(&ApiKey::ConsumerGroupHeartbeat);
        let brokers_session = millis(scenario.cluster.config.group_consumer_session_timeout_ms);
        let share_groups = || client.share_groups.iter().map(|name| share_config(scenario, name));
        let lock = share_groups()
            .map(|config| millis(config.record_lock_duration_ms))
            .max();
        let session = client
            .session_timeout
            .max(has_brokers_session.then_some(brokers_session))
            .max(share_groups().map(|config| millis(config.session_timeout_ms)).max());
        let mut calls = observation.clients.values().flat_map(|client| client.calls.keys());
        let load = observation.clients.get(&format!("{}/1", Request::HOST));
        let mut subject = Subject {
            name: group.map_or(EXTERNAL, |group| &group.name).to_owned(),
            instance: instance.clone(),
            client: client.clone(),
            partitions: clients()
                .flat_map(|(_, client)| client.reads.iter().chain(&client.writes))
                .cloned()
                .collect(),
            session: session.unwrap_or_default(),
            lock: lock.unwrap_or_default(),
            startup: seconds(working.since(first).as_secs()),
            is_server: calls.any(|call| instances.contains(&call.server)),
            takes_requests: load.is_some_and(|load| load.calls.keys().any(|call| instances.contains(&call.server))),
            database: group.and_then(|group| Some(group.database.as_ref()?.kind)),
            spared: None,
            working,
            middle: working + healed.since(working) / 2,
            instances,
        };
        subject.spared = subject.reason_to_spare(group, healed);
        Some(subject)
    }

    /// Why the subject must not be restarted. A store that forgets its data, or a load that starts over, would make a
    /// correct service fail.
    fn reason_to_spare(&self, group: Option<&ProgramGroup>, healed: SimTime) -> Option<String> {
        let Some(group) = group else {
            return Some("the command cannot be restarted; one of the `[[programs]]` can".to_owned());
        };
        let name = &self.name;
        if let Some(is_killable) = group.killable {
            return (!is_killable).then(|| format!("{name} has `killable = false`"));
        }
        let is_caller = !self.client.calls.is_empty();
        // Count only writes in the second half of the load, since even a store without persistence may write files at
        // start-up and shutdown.
        let writes_files = self
            .client
            .file_writes
            .iter()
            .any(|time| (self.middle..healed).contains(&(*time + seconds(1))));
        // Redis is not assumed to be durable, since its arguments can turn persistence off.
        let is_durable = group.stub.is_some() || self.database.is_some_and(|kind| kind != DatabaseKind::Redis);
        if self.uses_kafka() || is_durable || self.is_server && (is_caller || writes_files) {
            return None;
        }
        let reason = if is_caller {
            "only sends requests, and may start over"
        } else {
            "was not seen to keep its data on disk"
        };
        Some(format!("{name} {reason}; `killable = true` restarts it anyway"))
    }

    /// How long the subject had been working at `time`, or `None` if it was still warming up.
    pub fn time_until(&self, time: SimTime) -> Option<Duration> {
        Some(time.since(self.working)).filter(|elapsed| *elapsed > WARM_UP)
    }

    pub fn is_command(&self) -> bool {
        self.name == EXTERNAL
    }

    pub fn uses_kafka(&self) -> bool {
        !self.client.steps.is_empty()
    }

    /// Whether the subject's instances share their work as a consumer group or a share group.
    pub fn is_member(&self) -> bool {
        !self.session.is_zero() && !self.is_command()
    }

    pub fn target(&self) -> Target {
        Target::Client(self.instance.clone())
    }

    pub fn targets(&self) -> impl Iterator<Item = Target> {
        self.instances.iter().cloned().map(Target::Client)
    }

    /// An instance other than the one that faults are injected into. The trial may have to add it.
    pub fn sibling(&self) -> Target {
        let other = self.instances.iter().rfind(|name| **name != self.instance);
        Target::Client(other.cloned().unwrap_or_else(|| format!("{}/2", self.name)))
    }

    /// How long the subject may be unresponsive before its work goes to other instances.
    pub fn takeover(&self) -> Duration {
        self.session.max(self.lock)
    }

    /// Enough time for the subject's group to rebalance, and for the new owners to do some work.
    pub fn handover(&self) -> Duration {
        self.startup + seconds(7)
    }
}

/// Whether Trial itself feeds the programs.
pub(super) fn has_load(scenario: &Scenario) -> bool {
    !scenario.producers.is_empty() || scenario.requests.iter().any(|request| request.rate.is_some())
}

fn share_config(scenario: &Scenario, name: &str) -> ShareGroupConfig {
    let group = scenario.groups.iter().find(|group| group.name == name);
    ShareGroupConfig::of(&scenario.cluster.config, group.map_or(&[], |group| &group.config))
}

pub(super) fn instances(group: &ProgramGroup) -> Vec<String> {
    (1..=group.count)
        .map(|number| format!("{}/{number}", group.name))
        .collect()
}

/// Adds a second instance to each single-instance program that `is_selected` accepts.
pub fn with_second_instances(mut scenario: Scenario, is_selected: impl Fn(&str) -> bool) -> Scenario {
    for group in &mut scenario.programs {
        if group.count == 1 && is_selected(&group.name) {
            group.count = 2;
        }
    }
    scenario
}

/// The built-in databases that no program called in a run in virtual time, and that no query reads.
pub fn unused_databases(scenario: &Scenario, observation: &Observation) -> BTreeSet<String> {
    let is_used = |group: &ProgramGroup| {
        let mut calls = observation.clients.values().flat_map(|client| client.calls.keys());
        let mut listings = scenario.queries().filter_map(|(query, _)| scenario.listed_by(query));
        calls.any(|call| instances(group).contains(&call.server))
            || listings.any(|listed| match listed {
                RowSource::Database(query) => query.program == group.name,
                RowSource::InProgram { program, .. } => *program == group.name,
                _ => false,
            })
    };
    let databases = scenario.programs.iter().filter(|group| group.database.is_some());
    databases
        .filter(|group| scenario.time == Some(Time::Virtual) && !is_used(group))
        .map(|group| group.name.clone())
        .collect()
}

/// The programs that cannot have two instances, each with the reason, judging from a run of `doubled` without faults.
pub fn single_instance_reasons(doubled: &Scenario, observation: &Observation) -> BTreeMap<String, String> {
    let reason = |group: &ProgramGroup| {
        let instances = instances(group);
        let clients = || {
            instances
                .iter()
                .filter_map(|name| observation.clients.get_key_value(name))
        };
        let mut seen = BTreeSet::new();
        let mut ids = clients().flat_map(|(_, client)| &client.transactional_ids);
        if let Some(id) = ids.find(|id| !seen.insert(*id)) {
            return Some(format!("both have the transactional id {id}"));
        }
        clients().find_map(|(name, client)| {
            let (time, failure) = client.last_failure.as_ref()?;
            let has_recovered = client.steps.values().any(|step| step.last > *time);
            let mut lines = failure.lines();
            let exit = lines.next().unwrap_or_default();
            let error = sim_check::error_line(lines)
                .map(sim_check::log_message)
                .map(|line| format!(" after printing `{line}`"));
            (!has_recovered).then(|| format!("{name} {exit}{}", error.unwrap_or_default()))
        })
    };
    let groups = doubled.programs.iter().filter(|group| group.count > 1);
    let hint = "`TRIAL_PROGRAM` tells the instances apart";
    let mut reasons = BTreeMap::new();
    for group in groups {
        if let Some(reason) = reason(group) {
            reasons.insert(group.name.clone(), format!("{reason}; {hint}"));
        } else if has_queried_private_store(doubled, group, observation) {
            let reason = "a query sees only the first instance's files; let its command read a named volume by path";
            reasons.insert(group.name.clone(), reason.to_owned());
        }
    }
    reasons
}

/// Whether a query runs in the first instance's container, where it would miss what other instances have stored.
fn has_queried_private_store(scenario: &Scenario, group: &ProgramGroup, observation: &Observation) -> bool {
    let mut listings = scenario.queries().filter_map(|(query, _)| scenario.listed_by(query));
    let may_read_private_files = listings.any(|listed| match listed {
        RowSource::InProgram { program, command } => {
            *program == group.name && !reads_shared_volume(group, &command.argv())
        }
        _ => false,
    });
    let stores_remotely = instances(group)
        .iter()
        .filter_map(|name| observation.clients.get(name))
        .any(|client| !client.calls.is_empty() && client.state.is_none());
    may_read_private_files && group.image.is_some() && !stores_remotely
}

/// Whether the command refers to at least one writable volume, and all such volumes are shared by all instances.
fn reads_shared_volume(group: &ProgramGroup, argv: &[String]) -> bool {
    let mut is_shared = false;
    for volume in &group.volumes {
        if volume.is_read_only || !argv.iter().any(|argument| has_path_within(argument, &volume.target)) {
            continue;
        }
        if !matches!(volume.source, VolumeSource::Named(_)) {
            return false;
        }
        is_shared = true;
    }
    is_shared
}

/// Whether an argument, which may be a script or a URL, contains the absolute path `folder` or a path below it.
fn has_path_within(argument: &str, folder: &str) -> bool {
    let is_in_name = |character: char| character.is_alphanumeric() || "._-".contains(character);
    argument
        .match_indices(folder.trim_end_matches('/'))
        .any(|(start, path)| {
            !argument[..start].ends_with(is_in_name) && !argument[start + path.len()..].starts_with(is_in_name)
        })
}
