//! The settings that can limit a design, and how to relax each. A setting is the bottleneck if relaxing it raises the
//! capacity.

use std::collections::BTreeSet;

use broker_core::config::{ConsumerConfig, Limit, ProducerConfig};
use sim_scenario::scenario::Scenario;
use sim_scenario::toml_file::kafka_keys::Kind;
use sim_scenario::toml_file::libraries;
use sim_scenario::toml_file::settings::KafkaSettings;

/// The largest batch that brokers accept by default, with some room for its header.
const LARGEST_BATCH: u32 = 1_000_000;

/// The data path that a setting limits.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Path {
    Write,
    Read,
    Both,
}

/// One way to relax a design.
#[derive(Clone, Copy)]
pub(super) struct Remedy {
    /// The scenario key or Kafka setting.
    pub(super) setting: &'static str,
    /// A description of the change, such as `doubled`.
    pub(super) change: &'static str,
    pub(super) path: Path,
    apply: fn(&mut Scenario),
}

impl Remedy {
    /// The relaxed scenario, and the setting's name in each client library affected. `None` if nothing changes.
    pub(super) fn relaxed(&self, scenario: &Scenario) -> Option<(Scenario, Vec<&'static str>)> {
        let mut relaxed = scenario.clone();
        (self.apply)(&mut relaxed);
        let mut before = scenario.clone();
        let mut names = BTreeSet::new();
        for (old, requested) in producers(&mut before).zip(producers(&mut relaxed)) {
            if accept(old, requested) {
                names.extend(libraries::name_of(Kind::Producer, old.trial_client, self.setting));
            }
        }
        for (old, requested) in consumers(&mut before).zip(consumers(&mut relaxed)) {
            if accept(old, requested) {
                names.extend(libraries::name_of(Kind::Consumer, old.trial_client, self.setting));
            }
        }
        if names.is_empty() {
            names.insert(self.setting);
        }
        (relaxed != *scenario).then(|| (relaxed, Vec::from_iter(names)))
    }
}

/// Reverts a change unless the client's library accepts it. Returns whether the client's config has changed.
fn accept<T: KafkaSettings + Default + PartialEq>(old: &T, requested: &mut T) -> bool {
    if requested != old {
        *requested = libraries::change(old, requested).map_or_else(|| old.clone(), |change| change.config);
    }
    requested != old
}

const fn remedy(setting: &'static str, change: &'static str, path: Path, apply: fn(&mut Scenario)) -> Remedy {
    Remedy {
        setting,
        change,
        path,
        apply,
    }
}

pub(super) const DISK: Remedy = remedy("cluster.hardware.disk", "doubled", Path::Both, |scenario| {
    let disk = &mut scenario.cluster.hardware.disk_bytes_per_sec;
    *disk = disk.saturating_mul(2);
});
pub(super) const NIC: Remedy = remedy("cluster.hardware.nic", "doubled", Path::Both, |scenario| {
    let nic = &mut scenario.cluster.hardware.nic_bytes_per_sec;
    *nic = nic.saturating_mul(2);
});
pub(super) const CORES: Remedy = remedy("cluster.hardware.cores", "doubled", Path::Both, |scenario| {
    let cores = &mut scenario.cluster.hardware.cores;
    *cores = Some(cores.unwrap_or(1) * 2);
});
pub(super) const NETWORK_THREADS: Remedy = remedy("num.network.threads", "doubled", Path::Both, |scenario| {
    double_threads(
        &mut scenario.cluster.config.num_network_threads,
        scenario.cluster.hardware.cores,
    );
});
pub(super) const IO_THREADS: Remedy = remedy("num.io.threads", "doubled", Path::Both, |scenario| {
    double_threads(
        &mut scenario.cluster.config.num_io_threads,
        scenario.cluster.hardware.cores,
    );
});
pub(super) const PROCESSING: Remedy = remedy("processing", "halved", Path::Read, |scenario| {
    scenario.consumers.iter_mut().for_each(|group| group.processing /= 2);
    scenario.workers.iter_mut().for_each(|group| group.processing /= 2);
});
pub(super) const BATCH_SIZE: Remedy = remedy("batch.size", "four times as large", Path::Write, |scenario| {
    for config in producers(scenario) {
        let larger = config.batch_size.saturating_mul(4).min(LARGEST_BATCH);
        config.batch_size = config
            .batch_size
            .max(larger.min(config.buffer_memory.try_into().unwrap_or(u32::MAX)));
    }
});

/// All remedies, most common first.
pub(super) const ALL: &[Remedy] = &[
    PROCESSING,
    BATCH_SIZE,
    remedy("trial.batch.records", "four times as large", Path::Write, |scenario| {
        producers(scenario).for_each(|config| config.trial_batch_records = config.trial_batch_records.times(4));
    }),
    remedy("trial.queue.records", "doubled", Path::Write, |scenario| {
        producers(scenario).for_each(|config| config.trial_queue_records = config.trial_queue_records.times(2));
    }),
    remedy(
        "receive.buffer.bytes",
        "at -1, like `socket.send.buffer.bytes`",
        Path::Read,
        |scenario| {
            scenario.cluster.config.socket_send_buffer_bytes = Limit::NONE;
            consumers(scenario).for_each(|config| config.receive_buffer_bytes = Limit::NONE);
        },
    ),
    remedy(
        "socket.receive.buffer.bytes",
        "at -1, like the producers' `send.buffer.bytes`",
        Path::Write,
        |scenario| {
            scenario.cluster.config.socket_receive_buffer_bytes = Limit::NONE;
            producers(scenario).for_each(|config| config.send_buffer_bytes = Limit::NONE);
        },
    ),
    remedy(
        "replica.socket.receive.buffer.bytes",
        "at -1, like `socket.send.buffer.bytes`",
        Path::Write,
        |scenario| {
            let config = &mut scenario.cluster.config;
            config.socket_send_buffer_bytes = Limit::NONE;
            config.replica_socket_receive_buffer_bytes = Limit::NONE;
        },
    ),
    remedy("num.replica.fetchers", "doubled", Path::Write, |scenario| {
        let fetchers = &mut scenario.cluster.config.num_replica_fetchers;
        *fetchers = fetchers.saturating_mul(2);
    }),
    remedy(
        "cluster.hardware.cpu_per_sent_record",
        "halved",
        Path::Write,
        |scenario| {
            scenario.cluster.hardware.cpu_per_sent_record /= 2;
        },
    ),
    remedy(
        "cluster.hardware.cpu_per_read_record",
        "halved",
        Path::Read,
        |scenario| {
            scenario.cluster.hardware.cpu_per_read_record /= 2;
        },
    ),
    remedy(
        "max.in.flight.requests.per.connection",
        "at 5",
        Path::Write,
        |scenario| {
            for config in producers(scenario) {
                config.max_in_flight_requests_per_connection = config.max_in_flight_requests_per_connection.max(5);
            }
        },
    ),
    remedy("buffer.memory", "doubled", Path::Write, |scenario| {
        producers(scenario).for_each(|config| config.buffer_memory = config.buffer_memory.saturating_mul(2));
    }),
    remedy("max.partition.fetch.bytes", "doubled", Path::Read, |scenario| {
        for config in consumers(scenario) {
            config.max_partition_fetch_bytes = config.max_partition_fetch_bytes.saturating_mul(2);
        }
    }),
    remedy("replica.fetch.max.bytes", "doubled", Path::Write, |scenario| {
        let bytes = &mut scenario.cluster.config.replica_fetch_max_bytes;
        *bytes = bytes.saturating_mul(2);
    }),
    DISK,
    NIC,
    NETWORK_THREADS,
    IO_THREADS,
    CORES,
];

/// Doubles a thread count. Threads have an effect only if `cores` is set.
fn double_threads(threads: &mut u32, cores: Option<u32>) {
    if cores.is_some() {
        *threads = threads.saturating_mul(2);
    }
}

fn producers(scenario: &mut Scenario) -> impl Iterator<Item = &mut ProducerConfig> {
    scenario.producers.iter_mut().map(|group| &mut group.config)
}

fn consumers(scenario: &mut Scenario) -> impl Iterator<Item = &mut ConsumerConfig> {
    let consumers = scenario.consumers.iter_mut().map(|group| &mut group.config);
    consumers.chain(scenario.workers.iter_mut().map(|group| &mut group.consumer))
}

#[cfg(test)]
mod tests {
    use sim_scenario::scenario::parse::parse;

    use super::*;

    #[test]
    fn a_remedy_has_the_name_of_each_library_and_skips_those_without_it() {
        let in_flight = "max.in.flight.requests.per.connection";
        for (config, setting, expected) in [
            ("{}", "batch.size", Some("batch.size")),
            (
                "{ 'trial.client' = 'kafka-go' }",
                "trial.batch.records",
                Some("BatchSize"),
            ),
            ("{ 'trial.client' = 'kafka-go' }", in_flight, None),
            (
                "{ 'trial.client' = 'librdkafka' }",
                "buffer.memory",
                Some("queue.buffering.max.kbytes"),
            ),
            (
                "{ 'trial.client' = 'sarama', 'Net.MaxOpenRequests' = 1 }",
                in_flight,
                Some("Net.MaxOpenRequests"),
            ),
            (
                "{ 'trial.client' = 'sarama', 'Net.MaxOpenRequests' = 1, 'Producer.Idempotent' = true, acks = 'all' }",
                in_flight,
                None,
            ),
        ] {
            let text = format!(
                "topics = [{{ name = 'a' }}]\nproducers = [{{ name = 'p', topic = 'a', rate = 1, config = {config} }}]"
            );
            let scenario = parse("test", "test.toml", &text).unwrap().scenario;
            let remedy = ALL.iter().find(|remedy| remedy.setting == setting).unwrap();
            let names = remedy.relaxed(&scenario).map(|(_, names)| names.join(" "));
            assert_eq!(names.as_deref(), expected, "{config}");
        }
    }
}
