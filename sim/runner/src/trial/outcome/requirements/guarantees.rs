//! Finds settings under which a forbidden count was 0 only by luck, because a single failure could have raised it.

use broker_core::config::{AcksSetting, ProducerConfig};
use reports::record_counts::Count;
use reports::requirements::Kind;
use sim_events::checks::Check;
use sim_scenario::faults::delete_topic::DeleteTopic;
use sim_scenario::scenario::{CommitMode, KeyStrategy, WorkerGroup, WorkerProgram};
use sim_scenario::toml_file::libraries;

use super::Trial;
use crate::trial::outcome::unenforced::ExtraClients;
use crate::trial::outcome::{Limit, Limited};

/// The faults that let a worker finish its records and commit them.
const GRACEFUL: [&str; 4] = ["stop", "restart", "rolling_restart", "slow_program"];

/// A setting that gives up a guarantee, and the edit that restores it.
type Weakness = (String, &'static str);

impl Trial<'_> {
    /// Why the settings do not guarantee a limit of 0, or `None` if they do.
    pub(super) fn why_not_guaranteed(&self, limit: &Limit) -> Option<String> {
        if limit.kind == Kind::AtLeast || limit.amount > 0 {
            return None;
        }
        let count = match limit.on {
            Limited::Count(count) => count,
            Limited::Check(Check::LostWrite) => Count::Lost,
            Limited::Check(Check::Duplicate) => Count::Duplicated,
            Limited::Check(Check::NonmonotonicSend) => Count::Reordered,
            Limited::Check(Check::SkippedProcessing) => Count::Skipped,
            Limited::Check(Check::Reprocessed) => Count::Repeated,
            Limited::Check(_) | Limited::Measure(_) => return None,
        };
        let mut workers = self.scenario.workers.iter();
        let (setting, edit) = match count {
            Count::Lost => self.early_acks().or_else(|| {
                let mut written = self.outcome.details.account.topics.keys();
                written.find_map(|topic| self.fragile_topic(topic))
            }),
            Count::Duplicated => self.without_idempotence(1),
            Count::Reordered => self.without_idempotence(2),
            Count::OutOfOrder => (self.without_idempotence(2))
                .or_else(|| self.salted_keys())
                .or_else(|| self.moved_keys())
                .or_else(|| workers.find_map(|workers| self.unordered_work(workers))),
            Count::Skipped => {
                workers.find_map(|workers| self.unfinished_work(workers).or_else(|| self.lost_retries(workers)))
            }
            Count::Repeated => workers.find_map(|workers| self.repeated_work(workers)),
            _ => None,
        }?;
        Some(format!("{setting} does not promise that; {edit}"))
    }

    /// Names the setting `key` of the first simulated producer for which `is_weak` holds, as in `acks=1 in shop`.
    fn weak_producer(&self, key: &str, is_weak: impl Fn(&ProducerConfig) -> bool) -> Option<String> {
        let producers = self.scenario.producers.iter().map(|one| (&one.name, &one.config));
        let workers = self
            .scenario
            .workers
            .iter()
            .filter(|one| one.outputs().next().is_some());
        let mut writers = producers.chain(workers.map(|one| (&one.name, &one.producer)));
        let (owner, config) = writers.find(|(_, config)| is_weak(config))?;
        Some(match libraries::to_native(config, key) {
            Some((name, value)) => format!("{name}={} in {owner}", value.to_string().trim_matches('"')),
            None => format!("the library of {owner}"),
        })
    }

    /// Names a weak setting of a user's program if `was_seen`. The scenario lacks these settings, but the program's
    /// requests reveal them.
    fn user_producer(&self, was_seen: bool, setting: &str) -> Option<String> {
        (self.extra_clients != ExtraClients::None && was_seen).then(|| format!("a producer {setting}"))
    }

    fn early_acks(&self) -> Option<Weakness> {
        let setting = self.weak_producer("acks", |config| config.acks != AcksSetting::All);
        let setting = setting.or_else(|| self.user_producer(self.activity.has_early_acks, "with acks=0 or acks=1"))?;
        Some((setting, "set `acks` to `all`"))
    }

    /// Finds a topic setting that allows data loss, including changes that faults made to its replicas or config.
    fn fragile_topic(&self, name: &str) -> Option<Weakness> {
        let topic = self.scenario.topics.iter().find(|topic| topic.name == name);
        let mut unreplicated = self.activity.unreplicated_topics.iter();
        let is_declared_so = topic.is_some_and(|topic| topic.replication_factor == 1);
        if is_declared_so || unreplicated.any(|other| *other.0 == *name) {
            let mut faults = self.pending.plan.iter();
            let is_deleted = faults.any(|one| one.fault.of_kind::<DeleteTopic>().is_some_and(|one| one.topic == name));
            let edit = if !is_declared_so && (is_deleted || topic.is_none()) {
                "raise `default.replication.factor`, with which a broker creates it"
            } else {
                "raise its `replication_factor`"
            };
            return Some((format!("a single replica of {name}"), edit));
        }
        let topic = topic?;
        let configs = [&topic.config, &self.pending.final_config(topic)];
        let setting = format!("unclean.leader.election.enable=true in {name}");
        let is_unclean = configs.iter().any(|config| config.unclean_leader_election_enable);
        is_unclean.then_some((setting, "set it to false"))
    }

    /// Finds a producer that retries without idempotence and allows at least `in_flight` requests in flight.
    fn without_idempotence(&self, in_flight: u32) -> Option<Weakness> {
        let setting = self.weak_producer("enable.idempotence", |config| {
            let retries = config.retries > 0 && config.acks != AcksSetting::None;
            retries && !config.enable_idempotence && config.max_in_flight_requests_per_connection >= in_flight
        });
        let was_seen = in_flight == 1 && self.activity.has_batches_without_producer_id;
        let setting = setting.or_else(|| self.user_producer(was_seen, "without idempotence"))?;
        Some((setting, "enable idempotence, which needs `acks` = `all`"))
    }

    fn salted_keys(&self) -> Option<Weakness> {
        let mut producers = self.scenario.producers.iter();
        let salted = producers.find(|one| matches!(one.keys.strategy, KeyStrategy::Salted(2..)))?;
        Some((format!("salting in {}", salted.name), "remove `salted`"))
    }

    fn moved_keys(&self) -> Option<Weakness> {
        let setting = "sending a key to several partitions".to_owned();
        let edit = "give all producers one partitioner, and add no partitions";
        (self.outcome.findings.found(Check::KeyMoved) > 0).then_some((setting, edit))
    }

    /// Whether an attempt to process a record can fail without any fault.
    fn can_fail(&self, workers: &WorkerGroup) -> bool {
        let mut services = self.scenario.services.iter();
        let has_failing_service = services.any(|one| Some(&one.name) == workers.service.as_ref() && one.failure > 0.0);
        workers.failure > 0.0 || workers.poison > 0.0 || has_failing_service
    }

    fn unordered_work(&self, workers: &WorkerGroup) -> Option<Weakness> {
        let (setting, edit) = match (workers.commit, &workers.program) {
            _ if workers.is_share() => ("the share group of", "use a consumer group"),
            (CommitMode::AsyncPool { tasks: 2.. }, _) => ("commit=async-pool in", "set `commit` to `after`"),
            (_, WorkerProgram::RetryTopic { .. }) if self.can_fail(workers) || workers.service.is_some() => {
                ("the retry topic of", "set `program` to `blocking-retry`")
            }
            _ => return None,
        };
        Some((format!("{setting} {}", workers.name), edit))
    }

    fn unfinished_work(&self, workers: &WorkerGroup) -> Option<Weakness> {
        let gives_up = matches!(
            workers.program,
            WorkerProgram::Plain
                | WorkerProgram::BlockingRetry {
                    attempts: 1..,
                    dead_letter_topic: None,
                    ..
                }
        );
        let (setting, edit) = match workers.commit {
            CommitMode::Before => ("commit=before in", "set `commit` to `after`"),
            CommitMode::AsyncPool { .. } => ("commit=async-pool in", "set `commit` to `after`"),
            _ if workers.is_share() => return None,
            _ if workers.consumer_of(1).commits_record_in_progress() => {
                ("the background commit of", "set `commit` to `after`")
            }
            _ if gives_up && self.can_fail(workers) => (
                "giving up on failed records in",
                "use `blocking-retry` with a `dead_letter_topic`",
            ),
            _ => return None,
        };
        Some((format!("{setting} {}", workers.name), edit))
    }

    /// Finds a setting that can lose a record's copy in the retry topic, or skip writing it. Such a record is never
    /// retried.
    fn lost_retries(&self, workers: &WorkerGroup) -> Option<Weakness> {
        let WorkerProgram::RetryTopic {
            retry_topic,
            copy_first,
            ..
        } = &workers.program
        else {
            return None;
        };
        if !copy_first {
            return Some((format!("copy_first=false in {}", workers.name), "set it to true"));
        }
        let setting = format!("the `acks` of the producer of {}", workers.name);
        let early_acks = (workers.producer.acks != AcksSetting::All).then_some((setting, "set it to `all`"));
        early_acks.or_else(|| self.fragile_topic(retry_topic))
    }

    /// Finds a commit mode that allows reprocessing. Whether a fault actually hits between processing and commit is
    /// only a matter of timing.
    fn repeated_work(&self, workers: &WorkerGroup) -> Option<Weakness> {
        if workers.commit == CommitMode::None {
            return Some((format!("commit=none in {}", workers.name), "set `commit` to `after`"));
        }
        let mut abrupt = self.faults.iter().filter(|fault| !GRACEFUL.contains(&fault.kind));
        let is_interrupted = abrupt.any(|fault| fault.programs.contains(&workers.name.as_str()));
        let commits_afterwards = !matches!(workers.commit, CommitMode::Before | CommitMode::Transaction);
        let setting = format!("committing after processing in {}", workers.name);
        (is_interrupted && commits_afterwards).then_some((setting, "allow some with `at_most`"))
    }
}
