//! Detects harm that a trial did not show because it depends on a slow timer or on an offset reset to `latest`.
//!
//! Each reason returned here names the timer or setting, and the change to the scenario that would give a definite
//! result.

use core::time::Duration;

use broker_core::config::{AutoOffsetReset, GroupProtocol, ProducerConfig, TopicConfig, millis};
use reports::latency::Span;
use reports::record_counts::{Cause, Count, RecordCounts};
use reports::requirements::Kind;
use reports::units::show_duration;
use sim_events::checks::Check;
use sim_events::history::SimTime;
use sim_scenario::faults::alter_config::AlterConfig;
use sim_scenario::faults::create_partitions::CreatePartitions;
use sim_scenario::faults::delete_topic::DeleteTopic;
use sim_scenario::faults::service_down::ServiceDown;
use sim_scenario::faults::{FaultPlan, PlannedFault, Target};
use sim_scenario::scenario::measures::{Quantity, SubjectKind};
use sim_scenario::scenario::{Keys, Measure, Scenario, Start, Topic, WorkerGroup, WorkerProgram};
use sim_scenario::toml_file::libraries::to_native;
use sim_world::world::FiredFault;

use super::limits::skipped_at_late_start;
use super::{Limit, Limited};
use crate::observers::metrics::{Longest, Waits};

/// A fault that is still active when the load ends is assumed to last at most this much longer.
const HORIZON: Duration = Duration::from_mins(10);
/// A timer with at most this period fires often enough that a trial cannot miss its effects.
const SHORT_PERIOD: Duration = Duration::from_secs(10);

/// The state of a trial when its load ends, used to find harm that had yet to happen.
pub(in crate::trial) struct PendingHarm<'a> {
    pub scenario: &'a Scenario,
    pub plan: &'a FaultPlan,
    /// The result of each fault, in plan order.
    pub results: &'a [FiredFault],
    pub waits: &'a Waits,
    pub counts: &'a RecordCounts,
}

/// A fault that was healed early because the load ended.
struct UnfinishedFault<'a> {
    planned: &'a PlannedFault,
    name: &'a str,
    lasted: Duration,
    /// How much longer the fault would have lasted.
    rest: Duration,
}

impl UnfinishedFault<'_> {
    /// Returns a reason if `timeout` would have expired before the fault ended. `elapsed` is the part of the timeout
    /// that had passed when the load ended.
    fn outlasts(&self, setting: &str, timeout: Duration, elapsed: Duration) -> Option<String> {
        let left = timeout.checked_sub(elapsed).filter(|left| *left <= self.rest)?;
        Some(format!(
            "the load ends during `{}`, before `{setting}` has passed; end the fault with `for`, or add {} to `duration`",
            self.name,
            show_duration(Duration::from_secs(left.as_secs()) + 2 * SHORT_PERIOD)
        ))
    }
}

impl PendingHarm<'_> {
    /// Why a limit that the trial stayed within must still count as not checked, if there is a reason.
    pub fn why_unchecked(&self, limit: &Limit) -> Option<String> {
        if limit.kind == Kind::AtLeast {
            return None;
        }
        let of_readers = |start: Start<'_>| {
            self.late_start(limit, &start)
                .or_else(|| self.reset(limit, &start))
                .or_else(|| self.undiscovered_partitions(limit, &start))
                .or_else(|| self.offset_expiry(limit, &start))
        };
        let of_topic = |topic| {
            self.moving_keys(limit, topic)
                .or_else(|| self.retention(limit, topic))
                .or_else(|| self.send_timeouts(limit, topic))
                .or_else(|| self.unclean_election(limit, topic))
        };
        let scenario = self.scenario;
        let of_workers = |workers| self.worker_timeouts(limit, workers);
        (scenario.starts().find_map(of_readers))
            .or_else(|| scenario.topics.iter().find_map(of_topic))
            .or_else(|| scenario.workers.iter().find_map(of_workers))
    }

    fn late_start(&self, limit: &Limit, start: &Start<'_>) -> Option<String> {
        let depends = match self.measure(limit) {
            Some(measure) => is_of_reading(measure, start.name, start.group),
            None => is_on(
                limit,
                &[Count::Skipped, Count::Repeated, Count::Remaining, Count::DeadLettered],
            ),
        };
        let prefix = if start.is_share { "share." } else { "" };
        (depends && skipped_at_late_start(start, self.counts) > 0).then(|| {
            format!(
                "{} starts late, and skips the earlier records by Kafka's default; state its `{prefix}auto.offset.reset`",
                start.name
            )
        })
    }

    fn reset(&self, limit: &Limit, start: &Start<'_>) -> Option<String> {
        if !start.resets_to_latest || limit.amount > 0 || !is_on(limit, &[Count::Skipped]) {
            return None;
        }
        let reads = |topic: &String| start.topics.contains(&&**topic);
        let has_one_copy = self.scenario.cluster.config.offsets_topic_replication_factor == 1;
        let (_, fired) = self.fired().find(|(PlannedFault { fault, .. }, _)| {
            let leaves_no_offset = fault.of_kind::<CreatePartitions>().is_some_and(|one| reads(&one.topic))
                || has_one_copy && fault.entry().key.name == "wipe";
            start.group.is_some() && leaves_no_offset
                || fault.of_kind::<DeleteTopic>().is_some_and(|one| reads(&one.topic))
        })?;
        let mut earliest = start.config.clone();
        earliest.auto_offset_reset = AutoOffsetReset::Earliest;
        let edit = match to_native(&earliest, "auto.offset.reset").filter(|_| !start.is_share) {
            Some((name, value)) => format!("`\"{name}\" = {value}`"),
            None => "`\"share.auto.offset.reset\" = \"earliest\"` in `[[groups]]`".to_owned(),
        };
        Some(format!(
            "`{}` can leave {} without an offset, and it then skips to `latest`; set {edit}",
            fired.name, start.name
        ))
    }

    /// Returns a reason if a classic group may not have seen new partitions yet, since its leader's metadata is too
    /// old.
    fn undiscovered_partitions(&self, limit: &Limit, start: &Start<'_>) -> Option<String> {
        let config = start.config;
        let age = millis(config.metadata_max_age_ms);
        let is_classic = start.group.is_some() && !start.is_share && config.group_protocol == GroupProtocol::Classic;
        let depends = self.bounds_delay(limit, start.name, start.group, age)
            || start.resets_to_latest && is_on(limit, &[Count::Skipped]);
        if !is_classic || !depends || age <= SHORT_PERIOD {
            return None;
        }
        start.topics.iter().find_map(|topic| {
            let ages = self.writers(topic).map(|config| millis(config.metadata_max_age_ms));
            let age = ages.max()?.max(age);
            self.refresh(topic, start.name, age)
        })
    }

    fn moving_keys(&self, limit: &Limit, topic: &Topic) -> Option<String> {
        let mut producers = self.scenario.producers.iter();
        let has_keys = producers.any(|producers| producers.keys.distribution != Keys::None);
        if !has_keys || limit.on != Limited::Check(Check::KeyMoved) && !is_on(limit, &[Count::OutOfOrder]) {
            return None;
        }
        let ages = self
            .writers(&topic.name)
            .map(|config| millis(config.metadata_max_age_ms));
        self.refresh(&topic.name, "its producers", ages.max()?)
    }

    /// Returns a reason if a topic gains partitions less than `age` before the load ends.
    fn refresh(&self, topic: &str, clients: &str, age: Duration) -> Option<String> {
        let is_grown = |planned: &PlannedFault| {
            let more = planned.fault.of_kind::<CreatePartitions>();
            more.is_some_and(|more| more.topic == topic)
        };
        let (_, fired) = self.fired().filter(|(planned, _)| is_grown(planned)).last()?;
        let refreshed = fired.from.since(SimTime(0)) + age;
        (refreshed > self.scenario.duration).then(|| {
            format!(
                "`metadata.max.age.ms` can hide the new partitions of {topic} from {clients} until the load has ended; \
                 raise `duration` to {}",
                show_duration(Duration::from_secs(refreshed.as_secs()) + 2 * SHORT_PERIOD)
            )
        })
    }

    fn retention(&self, limit: &Limit, topic: &Topic) -> Option<String> {
        let scenario = self.scenario;
        if !is_on(limit, &[Count::Skipped]) {
            return None;
        }
        let writers = scenario.producers.iter().filter(|one| one.topics.contains(&topic.name));
        let rates = writers.map(|one| one.highest_rate() * f64::from(one.record_size) / one.topics.len() as f64);
        let rate = rates.sum::<f64>() / f64::from(topic.partitions);
        let time_for = |bytes: u64| Duration::try_from_secs_f64(bytes as f64 / rate).unwrap_or(Duration::MAX);
        let config = self.final_config(topic);
        let by_size = config.retention_bytes.get().map(time_for);
        let kept = config.retention_ms.get().map(millis).into_iter().chain(by_size).min()?;
        // While records keep arriving, retention cannot delete a segment until it has been rolled.
        let rolls_after = millis(config.segment_ms).min(time_for(config.segment_bytes));
        if !config.cleanup_policy.deletes() {
            return None;
        }
        if rolls_after > scenario.duration {
            if self.longest_unread(&topic.name) > kept {
                return Some(format!(
                    "records of {} stayed unread for longer than `retention.ms`, and only `segment.ms` spared them; set that \
                     to 5000",
                    topic.name
                ));
            }
            if rolls_after > scenario.duration + HORIZON {
                return None;
            }
        }
        let interval = scenario.cluster.config.log_retention_check_interval_ms;
        self.expiry(
            &topic.name,
            ("retention.ms", kept),
            ("log.retention.check.interval.ms", interval),
        )
    }

    fn offset_expiry(&self, limit: &Limit, start: &Start<'_>) -> Option<String> {
        if start.group.is_none() || start.is_share || !is_on(limit, &[Count::Skipped, Count::Repeated]) {
            return None;
        }
        let config = &self.scenario.cluster.config;
        let kept = Duration::from_secs(config.offsets_retention_minutes.saturating_mul(60));
        let check = (
            "offsets.retention.check.interval.ms",
            config.offsets_retention_check_interval_ms,
        );
        let mut topics = start.topics.iter();
        topics.find_map(|topic| self.expiry(topic, ("offsets.retention.minutes", kept), check))
    }

    /// Returns a reason if a topic's records stayed unread beyond the retention period `kept` and only a slow periodic
    /// check prevented expiry, or if an unfinished fault would have kept them unread that long.
    fn expiry(&self, topic: &str, (setting, kept): (&str, Duration), check: (&str, u64)) -> Option<String> {
        let (sending, reading) = (self.longest(Span::Publish, topic), self.longest(Span::EndToEnd, topic));
        let (check, interval) = check;
        if self.longest_unread(topic) > kept && millis(interval) > SHORT_PERIOD {
            return Some(format!(
                "records of {topic} stayed unread for longer than `{setting}`, and only `{check}` spared them; set that \
                 to 1000 in `[cluster.config]`"
            ));
        }
        let unread = reading.at_end.saturating_sub(sending.at_end);
        let mut open = self.unfinished_faults().filter(|_| unread >= Longest::MIN);
        open.find_map(|fault| fault.outlasts(setting, kept, unread))
    }

    /// Returns a reason if sends that were still waiting when the load ended would have timed out, along with their
    /// transactions.
    fn send_timeouts(&self, limit: &Limit, topic: &Topic) -> Option<String> {
        let is_of_failures = |measure: &Measure| matches!(measure.quantity, Quantity::Failed | Quantity::Unknown);
        let depends = is_on(limit, &[Count::Failed, Count::Aborted]) || self.measure(limit).is_some_and(is_of_failures);
        let waited = self.longest(Span::Publish, &topic.name).at_end;
        let mut writers = self.writers(&topic.name).filter(|_| depends);
        writers.find_map(|config| {
            let transaction = config.transactional_id.as_ref().map(|_| config.transaction_timeout_ms);
            let (setting, timeout) = match transaction {
                Some(timeout) => ("transaction.timeout.ms", timeout),
                None if is_on(limit, &[Count::Aborted]) => return None,
                None => ("delivery.timeout.ms", config.delivery_timeout_ms),
            };
            self.unfinished_faults().find_map(|fault| {
                let elapsed = if waited >= millis(config.linger_ms) + Longest::MIN {
                    waited
                } else {
                    (transaction.is_some() && self.waits_for_coordinator(topic)).then_some(fault.lasted)?
                };
                fault.outlasts(setting, millis(timeout), elapsed)
            })
        })
    }

    /// Whether a producer was blocked on its transaction coordinator. A producer stuck in a commit has an open
    /// transaction but no waiting send.
    fn waits_for_coordinator(&self, topic: &Topic) -> bool {
        self.counts.topics.get(&topic.name).is_some_and(|counts| {
            let mut causes = counts.causes.of(Count::NotSent);
            causes.any(|(cause, _)| cause == Cause::TransactionWait)
        })
    }

    /// Returns a reason if an unclean election may still be due, since the controller looks for those only
    /// periodically.
    fn unclean_election(&self, limit: &Limit, topic: &Topic) -> Option<String> {
        let interval = millis(self.scenario.cluster.config.unclean_leader_election_interval_ms);
        let is_enabled = |config: &TopicConfig| config.unclean_leader_election_enable;
        let depends =
            is_on(limit, &[Count::Lost]) && !is_enabled(&topic.config) && is_enabled(&self.final_config(topic));
        (depends && interval > SHORT_PERIOD && self.longest(Span::Publish, &topic.name).ever > SHORT_PERIOD).then(|| {
            format!(
                "{} allows unclean elections, which wait for `unclean.leader.election.interval.ms`; set that to 1000 in \
                 `[cluster.config]`",
                topic.name
            )
        })
    }

    /// Returns a reason if a fault that was cut short would have evicted a worker from its group or exhausted its
    /// retries.
    fn worker_timeouts(&self, limit: &Limit, workers: &WorkerGroup) -> Option<String> {
        let (brokers, config) = (&self.scenario.cluster.config, &workers.consumer);
        let session = match config.group_protocol {
            _ if workers.is_share() => ("group.share.session.timeout.ms", brokers.group_share_session_timeout_ms),
            GroupProtocol::Classic => ("session.timeout.ms", config.session_timeout_ms),
            GroupProtocol::Consumer => (
                "group.consumer.session.timeout.ms",
                brokers.group_consumer_session_timeout_ms,
            ),
        };
        let is_worker = |target: &Target| match target {
            Target::Client(name) => name.split('/').next() == Some(&workers.name),
            _ => false,
        };
        self.unfinished_faults().find_map(|open| {
            let fault = &open.planned.fault;
            if let Some(ServiceDown(service)) = fault.of_kind()
                && let WorkerProgram::RetryTopic { attempts, backoff, .. }
                | WorkerProgram::BlockingRetry { attempts, backoff, .. } = &workers.program
                && workers.service.as_ref() == Some(service)
                && is_on(limit, &[Count::DeadLettered, Count::Skipped])
            {
                return open.outlasts("backoff", *backoff * attempts.checked_sub(1)?, open.lasted);
            }
            let targets = fault.targets();
            targets
                .iter()
                .flat_map(|(_, target)| target.each())
                .find(|one| is_worker(one))?;
            // Eviction adds no repeats for a killed worker: its records are repeated whether it restarts or is
            // replaced.
            let ((setting, timeout), can_repeat) = match fault.entry().key.name {
                "kill" | "power_loss" => (session, false),
                "pause" | "partition" | "one_way" => (session, true),
                "stuck_poll" => (("max.poll.interval.ms", config.max_poll_interval_ms), true),
                _ => return None,
            };
            let timeout = millis(timeout);
            let depends = can_repeat && is_on(limit, &[Count::Repeated, Count::OutOfOrder, Count::Aborted])
                || self.bounds_delay(limit, &workers.name, Some(&workers.group), timeout);
            open.outlasts(setting, timeout, open.lasted).filter(|_| depends)
        })
    }

    /// Whether `limit` is a bound that these consumers could miss by stalling for `stall`.
    fn bounds_delay(&self, limit: &Limit, name: &str, group: Option<&str>, stall: Duration) -> bool {
        self.measure(limit).is_some_and(|measure| {
            let is_within_reach = match measure.quantity {
                Quantity::OnTime => measure.sustained.is_none_or(|within| within < stall),
                Quantity::Lag | Quantity::OffsetLag => measure.below.is_some(),
                quantity if quantity.is_duration() => {
                    measure.below.is_some_and(|millis| millis < stall.as_secs_f64() * 1e3)
                }
                _ => false,
            };
            let has_ended = measure.until.is_some_and(|until| until < self.scenario.duration);
            is_within_reach && !has_ended && is_of_reading(measure, name, group)
        })
    }

    fn measure(&self, limit: &Limit) -> Option<&Measure> {
        match limit.on {
            Limited::Measure(index) => self.scenario.measures.get(index),
            _ => None,
        }
    }

    /// The longest time for which a record of a topic was in the log and unread.
    fn longest_unread(&self, topic: &str) -> Duration {
        let (sending, reading) = (self.longest(Span::Publish, topic), self.longest(Span::EndToEnd, topic));
        reading.ever.saturating_sub(sending.ever)
    }

    fn longest(&self, span: Span, topic: &str) -> Longest {
        self.waits.get(&(span, topic.to_owned())).copied().unwrap_or_default()
    }

    /// The settings of the producers and workers that send to a topic.
    fn writers(&self, topic: &str) -> impl Iterator<Item = &ProducerConfig> {
        let (producers, workers) = (self.scenario.producers.iter(), self.scenario.workers.iter());
        let producers = producers.filter(move |producers| producers.topics.iter().any(|own| own == topic));
        let workers = workers.filter(move |workers| workers.outputs().any(|own| own == topic));
        let producers = producers.map(|producers| &producers.config);
        producers.chain(workers.map(|workers| &workers.producer))
    }

    /// A topic's config after all `alter_config` faults that fired.
    pub fn final_config(&self, topic: &Topic) -> TopicConfig {
        let mut config = topic.config.clone();
        let changes = self
            .fired()
            .filter_map(|(planned, _)| planned.fault.of_kind::<AlterConfig>());
        for change in changes.filter(|change| change.topic == topic.name) {
            change.apply_to(&mut config);
        }
        config
    }

    fn fired(&self) -> impl Iterator<Item = (&PlannedFault, &FiredFault)> {
        self.plan.iter().zip(self.results).filter(|(_, result)| result.fired)
    }

    fn unfinished_faults(&self) -> impl Iterator<Item = UnfinishedFault<'_>> {
        let duration = self.scenario.duration;
        self.fired().filter_map(move |(planned, fired)| {
            let rest = planned.until.map_or(HORIZON, |until| until.saturating_sub(duration));
            let is_open = !planned.fault.is_transient() && !rest.is_zero() && fired.to >= SimTime::after(duration);
            is_open.then(|| UnfinishedFault {
                planned,
                name: &fired.name,
                lasted: fired.to.since(fired.from),
                rest: rest.min(HORIZON),
            })
        })
    }
}

/// Whether a limit is on one of these counts, or on a check that explains one.
pub(super) fn is_on(limit: &Limit, counts: &[Count]) -> bool {
    match limit.on {
        Limited::Count(count) => counts.contains(&count),
        Limited::Check(check) => counts.iter().any(|count| count.checks().contains(&check.id())),
        Limited::Measure(_) => false,
    }
}

/// Whether a measure concerns consumption by these consumers or workers.
fn is_of_reading(measure: &Measure, name: &str, group: Option<&str>) -> bool {
    let is_of_readers = matches!(
        measure.quantity.subject_kind(),
        SubjectKind::Readers | SubjectKind::Group
    ) || matches!(
        measure.quantity,
        Quantity::EndToEndLatency | Quantity::ProcessedLatency | Quantity::Pause
    );
    is_of_readers
        && measure
            .of
            .as_deref()
            .is_none_or(|subject| subject == name || Some(subject) == group)
}
