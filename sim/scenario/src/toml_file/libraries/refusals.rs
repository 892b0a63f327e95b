//! The combinations of settings that a library rejects when it creates a client.

use broker_core::config::{AcksSetting, ConsumerConfig, GroupProtocol, Library, ProducerConfig};
use reports::units::show_count;

use super::{name_of, runs_java_client, title, to_native, with_defaults};
use crate::toml_file::kafka_keys::Kind;
use crate::toml_file::settings::idempotence_conflict;

const IDEMPOTENCE: &str = "enable.idempotence";
const IN_FLIGHT: &str = "max.in.flight.requests.per.connection";
const SESSION_TIMEOUT: &str = "session.timeout.ms";
const REQUEST_TIMEOUT: &str = "request.timeout.ms";

/// Why a library refuses a config.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Refusal {
    /// The Java name of the setting that the error points to.
    pub key: &'static str,
    pub message: String,
    /// How to fix the config, using the library's setting names.
    pub hint: String,
}

struct Refusals {
    kind: Kind,
    library: Library,
    found: Vec<Refusal>,
}

impl Refusals {
    fn new(kind: Kind, library: Library) -> Refusals {
        let found = Vec::new();
        Refusals { kind, library, found }
    }

    fn name(&self, key: &'static str) -> &'static str {
        name_of(self.kind, self.library, key).unwrap_or(key)
    }

    fn add(&mut self, key: &'static str, message: String, hint: String) {
        self.found.push(Refusal { key, message, hint });
    }

    /// Adds the error "LIBRARY refuses `what`".
    fn refuse(&mut self, key: &'static str, what: &str, hint: String) {
        let library = if runs_java_client(self.library) {
            "Kafka"
        } else {
            title(self.library)
        };
        self.add(key, format!("{library} refuses {what}"), hint);
    }

    fn check_reconnect_backoff(&mut self, initial: u64, max: u64) {
        if initial > max {
            self.refuse_value(
                "reconnect.backoff.ms",
                format!("at most `reconnect.backoff.max.ms`, which is {max}"),
            );
        }
    }

    fn refuse_value(&mut self, key: &'static str, hint: String) {
        self.refuse(key, &format!("this `{}`", self.name(key)), hint);
    }
}

/// Example errors for `trial explain`, from configs that break each of the library's rules.
pub fn sample_refusals(library: Library) -> Vec<Refusal> {
    let producer = with_defaults(&ProducerConfig::default(), library);
    let mut refusals = of_producer(&ProducerConfig {
        enable_idempotence: true,
        acks: AcksSetting::Leader,
        retries: 0,
        max_in_flight_requests_per_connection: 6,
        ..producer.clone()
    });
    refusals.extend(of_producer(&ProducerConfig {
        enable_idempotence: false,
        transactional_id: Some("sample".to_owned()),
        delivery_timeout_ms: 0,
        ..producer
    }));
    let consumer = with_defaults(&ConsumerConfig::default(), library);
    refusals.extend(of_consumer(&ConsumerConfig {
        heartbeat_interval_ms: consumer.session_timeout_ms,
        max_poll_interval_ms: 1,
        request_timeout_ms: 1,
        ..consumer
    }));
    refusals
}

pub(crate) fn of_producer(config: &ProducerConfig) -> Vec<Refusal> {
    let library = config.trial_client;
    let mut refusals = Refusals::new(Kind::Producer, library);
    if config.enable_idempotence
        && let Some(hint) = idempotence_hint(config)
    {
        refusals.refuse(IDEMPOTENCE, "this idempotent producer", hint);
    }
    if config.transactional_id.is_some() && !config.enable_idempotence {
        if library == Library::KafkaGo {
            let hint = "use another library for this producer, or do without transactions".to_owned();
            refusals.add(
                "transactional.id",
                "kafka-go's writer has no transactions".to_owned(),
                hint,
            );
        } else {
            let hint = transaction_hint(config);
            let what = format!("a `{}` without idempotence", refusals.name("transactional.id"));
            refusals.refuse("transactional.id", &what, hint);
        }
    }
    if library == Library::FranzGo && config.max_request_size < config.batch_size {
        let hint = format!("at least `ProducerBatchMaxBytes`, which is {}", config.batch_size);
        refusals.refuse_value("max.request.size", hint);
    }
    if let (Library::Sarama, Some(min), Some(max)) = (
        library,
        config.trial_linger_records.get(),
        config.trial_batch_records.get(),
    ) && max < min
    {
        let hint = format!("at least `Producer.Flush.Messages`, which is {min}");
        refusals.refuse_value("trial.batch.records", hint);
    }
    if config.buffer_memory < u64::from(config.batch_size) {
        refusals.add(
            "buffer.memory",
            "this `buffer.memory` has no room for a batch".to_owned(),
            format!("a batch takes `batch.size` of it: at least {}", config.batch_size),
        );
    }
    if config.trial_queue_records.get() == Some(0) {
        let message = "this `trial.queue.records` has no room for a record".to_owned();
        refusals.add(
            "trial.queue.records",
            message,
            "at least 1, or -1 for no limit".to_owned(),
        );
    }
    let (delivery, linger) = (config.delivery_timeout_ms, config.linger_ms);
    let min = linger.saturating_add(config.request_timeout_ms);
    let is_python = matches!(library, Library::KafkaPython | Library::KafkaPython2);
    if (runs_java_client(library) || is_python) && delivery < min {
        let (linger, request) = (refusals.name("linger.ms"), refusals.name(REQUEST_TIMEOUT));
        refusals.refuse_value(
            "delivery.timeout.ms",
            format!("at least `{linger}` + `{request}` = {min}"),
        );
    } else if library == Library::Librdkafka && delivery <= linger {
        refusals.refuse_value(
            "delivery.timeout.ms",
            format!("more than `linger.ms`, which is {linger}"),
        );
    }
    if library == Library::Librdkafka {
        let is_limited = config.transactional_id.is_some() && delivery < i32::MAX as u64;
        if is_limited && delivery > config.transaction_timeout_ms {
            let hint = format!(
                "at most `transaction.timeout.ms`, which is {}",
                config.transaction_timeout_ms
            );
            refusals.refuse_value("delivery.timeout.ms", hint);
        }
        refusals.check_reconnect_backoff(config.reconnect_backoff_ms, config.reconnect_backoff_max_ms);
    }
    if let Some(min) = config
        .trial_metadata_backoff_ms
        .filter(|min| *min > config.metadata_max_age_ms)
    {
        let name = refusals.name("trial.metadata.backoff.ms");
        refusals.refuse_value("metadata.max.age.ms", format!("at least `{name}`, which is {min} ms"));
    }
    refusals.found
}

/// A hint on what this producer must change to be idempotent, if anything.
fn idempotence_hint(config: &ProducerConfig) -> Option<String> {
    let library = config.trial_client;
    if runs_java_client(library) {
        let (key, reason) = idempotence_conflict(config)?;
        return Some(format!(
            "{reason}; set `\"enable.idempotence\" = false` or change `{key}`"
        ));
    }
    let needs = idempotence_needs(config);
    let without = ProducerConfig {
        enable_idempotence: false,
        ..config.clone()
    };
    let disable = assignment(&without, IDEMPOTENCE)?;
    (!needs.is_empty()).then(|| format!("it needs {}; or set {disable}", needs.join(" and ")))
}

fn transaction_hint(config: &ProducerConfig) -> String {
    if runs_java_client(config.trial_client) {
        let conflict = idempotence_conflict(config);
        return conflict
            .map_or("remove `enable.idempotence`", |(_, reason)| reason)
            .to_owned();
    }
    let idempotent = ProducerConfig {
        enable_idempotence: true,
        ..config.clone()
    };
    let mut needs = Vec::from_iter(assignment(&idempotent, IDEMPOTENCE));
    needs.extend(idempotence_needs(config));
    format!("it needs {}", needs.join(" and "))
}

/// The settings that this producer must change to be idempotent.
fn idempotence_needs(config: &ProducerConfig) -> Vec<String> {
    let in_flight = config.max_in_flight_requests_per_connection;
    let mut compatible = ProducerConfig {
        acks: AcksSetting::All,
        max_in_flight_requests_per_connection: in_flight.min(5),
        ..config.clone()
    };
    let is_in_flight_refused = match config.trial_client {
        Library::Sarama | Library::KafkaPython2 => in_flight > 1,
        Library::FranzGo => !matches!(in_flight, 1 | 5),
        Library::KafkaJs => false,
        _ => in_flight > 5,
    };
    if matches!(
        config.trial_client,
        Library::Sarama | Library::KafkaPython2 | Library::FranzGo
    ) {
        compatible.max_in_flight_requests_per_connection = 1;
    }
    let conflicts = [
        ("acks", config.acks != AcksSetting::All),
        (IN_FLIGHT, is_in_flight_refused),
    ];
    let conflicting = conflicts.into_iter().filter(|(_, is_conflict)| *is_conflict);
    let mut needs: Vec<String> = conflicting
        .filter_map(|(key, _)| assignment(&compatible, key))
        .collect();
    if config.retries == 0 {
        let name = name_of(Kind::Producer, config.trial_client, "retries");
        needs.extend(name.map(|name| format!("`{name}` above 0")));
    }
    needs
}

/// Formats the setting `key` of `config` as `name = value`, in the library's terms.
fn assignment(config: &ProducerConfig, key: &str) -> Option<String> {
    to_native(config, key).map(|(name, value)| format!("`{name} = {value}`"))
}

/// The reasons why the library would reject this config of a consumer group member.
pub(crate) fn of_consumer(config: &ConsumerConfig) -> Vec<Refusal> {
    let library = config.trial_client;
    let mut refusals = Refusals::new(Kind::Consumer, library);
    let session = refusals.name(SESSION_TIMEOUT);
    if config.group_protocol == GroupProtocol::Consumer {
        if library == Library::Java2 {
            let message = "Java's client before 3.0 has no `group.protocol`".to_owned();
            refusals.add("group.protocol", message, "remove it, or use `java`".to_owned());
        }
        return refusals.found;
    }
    let is_heartbeat_refused = match library {
        Library::Librdkafka | Library::KafkaGo | Library::Aiokafka => false,
        Library::FranzGo => config.heartbeat_interval_ms > config.session_timeout_ms,
        _ => config.heartbeat_interval_ms >= config.session_timeout_ms,
    };
    if is_heartbeat_refused {
        let hint = format!("`{}` must be below `{session}`", refusals.name("heartbeat.interval.ms"));
        let message = "a member would be dropped before its next heartbeat".to_owned();
        refusals.add("heartbeat.interval.ms", message, hint);
    }
    if library == Library::Librdkafka && config.max_poll_interval_ms < config.session_timeout_ms {
        let hint = format!(
            "it must be at least `{session}`, which is {}; raise it, or lower that too",
            show_count(config.session_timeout_ms)
        );
        refusals.refuse_value("max.poll.interval.ms", hint);
    }
    if library == Library::Librdkafka {
        refusals.check_reconnect_backoff(config.reconnect_backoff_ms, config.reconnect_backoff_max_ms);
        let assignors = &config.partition_assignment_strategy;
        let has = |name: &str| assignors.iter().any(|assignor| assignor == name);
        if has("sticky") || has("cooperative-sticky") && assignors.len() > 1 {
            let hint = "it takes `range` and `roundrobin`, or `cooperative-sticky` alone";
            refusals.refuse_value("partition.assignment.strategy", hint.to_owned());
        }
    }
    if library == Library::KafkaGo && config.retry_backoff_ms > config.retry_backoff_max_ms {
        let hint = format!("at most `ReadBackoffMax`, which is {} ms", config.retry_backoff_max_ms);
        refusals.refuse_value("retry.backoff.ms", hint);
    }
    if library == Library::KafkaGo && config.fetch_min_bytes > config.max_partition_fetch_bytes {
        let hint = format!("at most `MaxBytes`, which is {}", config.max_partition_fetch_bytes);
        refusals.refuse_value("fetch.min.bytes", hint);
    }
    if matches!(library, Library::KafkaPython | Library::KafkaPython2) {
        let request = config.request_timeout_ms;
        if request <= config.fetch_max_wait_ms || request >= config.connections_max_idle_ms {
            let hint = "it must be above `fetch_max_wait_ms`, and below `connections_max_idle_ms`";
            refusals.refuse_value(REQUEST_TIMEOUT, hint.to_owned());
        } else if library == Library::KafkaPython2 && request <= config.session_timeout_ms {
            refusals.refuse_value(REQUEST_TIMEOUT, format!("it must be above `{session}`"));
        }
    }
    refusals.found
}
