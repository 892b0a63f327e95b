//! Causes related to the settings of a topic's producers.

use broker_core::config::{AcksSetting, Behaviour, Library, Limit, Partitioner, ProducerConfig};
use reports::record_counts::{Cause, Count};
use sim_scenario::toml_file::libraries::edits::set_idempotence;
use sim_scenario::toml_file::libraries::title;

use super::CauseSearch;
use crate::clients::{self, Reconfiguration, has_idempotence, stated};
use crate::cure::Cure;
use crate::kind::Kind;
use crate::results::Harm;
use crate::timing::Timeouts;

const IN_FLIGHT: &str = "max.in.flight.requests.per.connection";
const LATER_ERRORS: &str = "sends report errors later";

/// The producers of a `[[producers]]` or `[[workers]]` entry.
#[derive(Clone, Copy)]
pub(super) struct Writer<'a> {
    pub name: &'a str,
    pub config: &'a ProducerConfig,
}

impl CauseSearch<'_> {
    /// Why the records of one key reach several partitions.
    pub(super) fn key_causes(self, topic: &str) -> Vec<Cure> {
        if self.failure.kind != Kind::NoFailure || !self.cell.has(Harm::Disorder) {
            return Vec::new();
        }
        let mut cures = Vec::new();
        let mut hashing = Vec::new();
        for producers in clients::keyed_producers(self.scenario, topic) {
            let writer = Writer {
                name: &producers.name,
                config: &producers.config,
            };
            if writer.config.partitioner_ignore_keys {
                cures.extend(writer.ignored_keys_cause());
            } else {
                hashing.push(writer);
            }
        }
        let hashes = || hashing.iter().map(|writer| writer.config.partitioner_class);
        let java = hashes().find(|hash| *hash == Partitioner::Murmur2);
        if let Some(common) = java.or(hashes().next()) {
            cures.extend(hashing.iter().filter_map(|writer| writer.other_hash_cause(common)));
        }
        cures
    }

    pub(super) fn delivery_cause(self, writer: Writer<'_>) -> Option<Cure> {
        let Writer { name, config } = writer;
        // Without a failure nothing is retried.
        let has_disorder = self.cell.has(Harm::Disorder) && self.failure.kind != Kind::NoFailure;
        let is_lost_by_acks =
            self.cell.has(Harm::Loss) && self.cell.may_blame(Count::Lost, &[Cause::AcksZero, Cause::AcksOne]);
        if config.acks != AcksSetting::All && (is_lost_by_acks || has_disorder) {
            let (setting, text) = stated(config, "acks")?;
            let acks_alone = || Reconfiguration::of(config, |config| config.acks = AcksSetting::All);
            let mut change = idempotence(config).or_else(acks_alone)?;
            // In some libraries idempotence implies `acks=all`, but they reject a config that still sets the old value,
            // so list the `acks` change too.
            let acks = acks_alone()?;
            if !change.text.contains(&acks.text) {
                change.text = format!("{}, {}", acks.text, change.text);
                change.settings.splice(..0, acks.settings);
            }
            let grade = if config.acks == AcksSetting::None { 2 } else { 1 };
            return Some(Cure::cause(setting, text).graded(grade).by_producers(name, change));
        }
        let library = config.trial_client;
        if config.enable_idempotence {
            let is_harmed = self.cell.has(Harm::Loss) || has_disorder;
            return writer.reused_sequences_cause().filter(|_| is_harmed);
        }
        if !has_disorder {
            return None;
        }
        if !has_idempotence(library) {
            let text = match stated(config, "enable.idempotence") {
                Some(_) => format!(
                    "{}'s retries repeat and reorder records, and its idempotence is unsafe",
                    title(library)
                ),
                None => format!("{} has no idempotence, so its retries repeat records", title(library)),
            };
            return Some(Cure::cause("idempotence", text).incurable(Harm::Disorder, "consumers must tolerate it"));
        }
        let (setting, _) = stated(config, "enable.idempotence")?;
        Some(Cure::cause(setting, "retries without idempotence").by_producers(name, idempotence(config)?))
    }

    pub(super) fn timeout_causes(self, writer: Writer<'_>) -> Vec<Cure> {
        let mut cures = Vec::new();
        if self.failure.kind.is_silent() {
            cures.extend(self.request_timeout_cause(writer));
            if self.has_waited() || self.cell.has(Harm::FailedSends) {
                cures.extend(writer.stale_metadata_cause());
            }
        }
        if self.cell.has(Harm::FailedSends) {
            // Propose one limit at a time, so that a limit is blamed only if raising the earlier ones was not enough.
            let cure = self.full_queue_cause(writer).or_else(|| self.leaderless_cause(writer));
            let cure = cure.or_else(|| writer.retries_cause());
            cures.extend(cure.or_else(|| writer.limit_cause()));
        }
        cures
    }

    fn request_timeout_cause(self, Writer { name, config }: Writer<'_>) -> Option<Cure> {
        let (cause, timeout) =
            self.shorter_of_client(config, "request.timeout.ms", |config| config.request_timeout_ms, 5_000)?;
        let change = Reconfiguration::of(config, move |config| config.request_timeout_ms = timeout);
        // franz-go's request timeout is the produce timeout sent to the broker plus an overhead, so both must be
        // lowered.
        let with_brokers = || {
            Reconfiguration::of(config, move |config| {
                config.request_timeout_ms = timeout;
                config.trial_produce_timeout_ms = Some(timeout / 2);
            })
        };
        Some(cause.by_producers(name, change.or_else(with_brokers)?))
    }

    /// Why sends fail although their retries outlast the failover.
    fn leaderless_cause(self, Writer { config, .. }: Writer<'_>) -> Option<Cure> {
        let failover = Timeouts::of(self.scenario).failover(self.failure.kind);
        let longest = ProducerConfig::default().delivery_timeout_ms;
        let needed = retries_within(config, longest.min(failover.as_millis() as u64));
        if !config.trial_client.has(Behaviour::GivesUpWithoutLeader) || config.retries < needed {
            return None;
        }
        let library = title(config.trial_client);
        let text = format!("{library} fails a send while its partition has no leader, however many retries are left");
        Some(
            Cure::cause("no-leader", text).incurable(Harm::FailedSends, "the application must send such records again"),
        )
    }

    /// Blames a send queue too small for the records sent during a failover, if the client does not block long enough
    /// for space.
    fn full_queue_cause(self, Writer { name, config }: Writer<'_>) -> Option<Cure> {
        let failover = Timeouts::of(self.scenario).failover(self.failure.kind);
        if u128::from(config.max_block_ms) >= failover.as_millis()
            || !self.cell.may_blame(Count::Failed, &[Cause::QueueFull])
        {
            return None;
        }
        let producers = self.scenario.producers.iter().find(|producers| producers.name == name);
        let needed = (producers.map_or(0.0, |producers| producers.rate) * failover.as_secs_f64()) as u64;
        let default = clients::defaults(config).trial_queue_records.get().unwrap_or(0);
        let records = default.max(needed.next_multiple_of(1_000));
        if config.trial_queue_records.get()? >= records {
            return None;
        }
        let (setting, text) = stated(config, "trial.queue.records")?;
        let change = Reconfiguration::of(config, move |config| config.trial_queue_records = Limit::at(records))?;
        let cause = Cure::cause(setting, format!("sends fail once the queue is full, at {text}"));
        Some(
            cause
                .graded_inversely(config.trial_queue_records.get()?)
                .by_producers(name, change)
                .price("memory, and more records that a crash of the producer loses"),
        )
    }
}

impl Writer<'_> {
    fn ignored_keys_cause(self) -> Option<Cure> {
        let (setting, text) = stated(self.config, "partitioner.ignore.keys")?;
        let change = Reconfiguration::of(self.config, |config| config.partitioner_ignore_keys = false)?;
        let cause = Cure::cause(
            setting,
            format!("{text} ignores keys, so a key's records reach several partitions"),
        );
        Some(
            cause
                .by_producers(self.name, change)
                .price("a hot key loads one partition"),
        )
    }

    fn other_hash_cause(self, common: Partitioner) -> Option<Cure> {
        let (setting, text) = stated(self.config, "partitioner.class")?;
        let change = Reconfiguration::of(self.config, move |config| config.partitioner_class = common)?;
        let cause = Cure::cause(
            setting,
            format!("{text} hashes keys unlike the topic's other producers"),
        );
        Some(
            cause
                .by_producers(self.name, change)
                .price("its keys move to other partitions once"),
        )
    }

    fn reused_sequences_cause(self) -> Option<Cure> {
        if !self.config.trial_client.has(Behaviour::ReusesSequences) || self.config.transactional_id.is_some() {
            return None;
        }
        let (setting, text) = stated(self.config, "enable.idempotence")?;
        let change = Reconfiguration::of(self.config, |config| config.enable_idempotence = false)?;
        let cause = Cure::cause(
            setting,
            format!("with {text}, concurrent sends reuse the sequence numbers of a failed one"),
        );
        Some(cause.by_producers(self.name, change))
    }

    fn stale_metadata_cause(self) -> Option<Cure> {
        const SHORT_MS: u64 = 10_000;
        let library = self.config.trial_client;
        if !library.has(Behaviour::KeepsMetadataAfterTimeout) || self.config.metadata_max_age_ms <= SHORT_MS {
            return None;
        }
        let (setting, text) = stated(self.config, "metadata.max.age.ms")?;
        let change = Reconfiguration::of(self.config, |config| config.metadata_max_age_ms = SHORT_MS)?;
        let cause = Cure::cause(
            setting,
            format!("a timeout refreshes no metadata, so sends stay with a silent leader for {text}"),
        );
        let cause = cause.graded(self.config.metadata_max_age_ms);
        Some(cause.by_producers(self.name, change).price("more Metadata requests"))
    }

    /// Some libraries use up their retries while a partition has no leader. The cure adds enough retries to cover the
    /// Java client's default delivery timeout.
    fn retries_cause(self) -> Option<Cure> {
        let config = self.config;
        if !config.trial_client.has(Behaviour::CountsFailedConnections) {
            return None;
        }
        let retries = retries_within(config, ProducerConfig::default().delivery_timeout_ms);
        if config.retries >= retries {
            return None;
        }
        let (setting, text) = stated(config, "retries")?;
        let change = Reconfiguration::of(config, move |config| config.retries = config.retries.max(retries))?;
        let cause = Cure::cause(setting, format!("{text} is used up before the failover ends"))
            .graded_inversely(config.retries.into());
        Some(cause.by_producers(self.name, change).price(LATER_ERRORS))
    }

    /// Blames the first timeout or retry limit that is below its library's default, or failing that, below the Java
    /// client's.
    fn limit_cause(self) -> Option<Cure> {
        type Access = (&'static str, fn(&ProducerConfig) -> u64, fn(&mut ProducerConfig, u64));
        let library = self.config.trial_client;
        let common: [Access; 3] = [
            (
                "delivery.timeout.ms",
                |config| config.delivery_timeout_ms,
                |config, value| config.delivery_timeout_ms = value,
            ),
            (
                "max.block.ms",
                |config| config.max_block_ms,
                |config, value| config.max_block_ms = value,
            ),
            (
                "transaction.timeout.ms",
                |config| config.transaction_timeout_ms,
                |config, value| config.transaction_timeout_ms = value,
            ),
        ];
        let mut limits = Vec::from(common);
        if !library.has(Behaviour::CountsFailedConnections) {
            limits.insert(
                0,
                (
                    "retries",
                    |config| config.retries.into(),
                    |config, value| config.retries = value as u32,
                ),
            );
        }
        if library.has(Behaviour::ExpiresAfterAttempt) {
            limits.push((
                "request.timeout.ms",
                |config| config.request_timeout_ms,
                |config, value| config.request_timeout_ms = value,
            ));
        }
        let mut library_defaults = clients::defaults(self.config);
        if library == Library::Librdkafka && self.config.transactional_id.is_some() {
            // librdkafka limits the delivery timeout to the transaction timeout.
            library_defaults.delivery_timeout_ms = self.config.transaction_timeout_ms;
        }
        for defaults in [library_defaults, ProducerConfig::default()] {
            for &(key, get, set) in &limits {
                let default = get(&defaults);
                if get(self.config) < default
                    && let Some((setting, text)) = stated(self.config, key)
                    && let Some(change) = Reconfiguration::of(self.config, move |config| set(config, default))
                {
                    let cause = Cure::cause(setting, format!("{text} gives up before the failover"))
                        .graded_inversely(get(self.config));
                    return Some(cause.by_producers(self.name, change).price(LATER_ERRORS));
                }
            }
        }
        None
    }

    pub(super) fn first_batch_cause(self) -> Option<Cure> {
        if !self.config.enable_idempotence {
            return None;
        }
        let (setting, _) = stated(self.config, IN_FLIGHT)?;
        let change = Reconfiguration::of(self.config, |config| config.max_in_flight_requests_per_connection = 1)?;
        let cause = Cure::cause(
            setting,
            "a producer's first batch for a partition is overtaken (KAFKA-19880)",
        );
        Some(cause.by_producers(self.name, change).price("less throughput"))
    }
}

/// The change that enables idempotence, with what the library requires for it: `acks=all`, retries, and a limit on
/// in-flight requests.
fn idempotence(config: &ProducerConfig) -> Option<Reconfiguration<ProducerConfig>> {
    if !has_idempotence(config.trial_client) {
        return None;
    }
    let default_retries = clients::defaults(config).retries;
    Reconfiguration::of(config, move |config| {
        if config.retries == 0 {
            config.retries = default_retries;
        }
        set_idempotence(config, true);
    })
}

/// How many retries it takes until their backoffs add up to `total_ms`.
fn retries_within(config: &ProducerConfig, total_ms: u64) -> u32 {
    let mut backoff = config.retry_backoff_ms.max(1);
    let longest = config.retry_backoff_max_ms.max(backoff);
    let (mut retries, mut waited) = (0, 0);
    while waited < total_ms {
        retries += 1;
        waited += backoff;
        backoff = backoff.saturating_mul(2).min(longest);
    }
    retries
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retries_cover_the_time_with_their_backoffs() {
        for (first, longest, expected) in [(100, 100, 1_200), (100, 1_000, 123), (300, 30_000, 10), (0, 0, 120_000)] {
            let config = ProducerConfig {
                retry_backoff_ms: first,
                retry_backoff_max_ms: longest,
                ..ProducerConfig::default()
            };
            assert_eq!(retries_within(&config, 120_000), expected, "{first} to {longest} ms");
        }
    }
}
