//! Derives from the settings which clients write and read each topic, and at what rates.

use core::time::Duration;

use broker_core::config::{Behaviour, ConsumerConfig, ProducerConfig, TopicCompression};
use broker_core::types::Compression;

use super::groups::DEAD_LETTER_TOPIC;
use super::{CommitMode, KeyStrategy, Keys, ProducerGroup, Scenario, Topic, Transactions};
use crate::faults::create_partitions::CreatePartitions;

/// The minimum size of a record besides its value, in bytes.
const MIN_RECORD_OVERHEAD: u64 = 7;
/// The minimum size of a one-record batch besides the value, in bytes.
const MIN_BATCH_OVERHEAD: u64 = 61 + MIN_RECORD_OVERHEAD;

/// A `[[consumers]]` or a `[[workers]]` table.
pub(super) struct Reader<'a> {
    /// The path of the table: `workers.0`.
    pub path: String,
    /// The path of the table's consumer settings.
    pub config_path: String,
    pub name: &'a str,
    /// The consumer group, if any.
    pub group: Option<&'a str>,
    /// Whether the group is a share group, in which several members read one partition.
    pub is_share: bool,
    pub count: u32,
    pub topics: Vec<&'a Topic>,
    pub start: Duration,
    pub config: &'a ConsumerConfig,
    /// The mean processing time per record, in seconds.
    pub seconds_per_record: f64,
    /// How many records each instance processes at once.
    pub tasks: u32,
}

/// A `[[producers]]` or a `[[workers]]` table with transactions.
pub(super) struct TransactionalGroup<'a> {
    /// The path of the table: `workers.0`.
    pub path: String,
    /// The path of the table's producer settings.
    pub config_path: String,
    pub name: &'a str,
    pub count: u32,
    /// The topics that the producers write to.
    pub topics: Vec<&'a str>,
    pub config: &'a ProducerConfig,
    pub transactions: &'a Transactions,
}

impl Scenario {
    /// Whether any producer or worker is transactional.
    pub fn has_transactions(&self) -> bool {
        self.transactional_groups().next().is_some()
    }

    pub(super) fn transactional_groups(&self) -> impl Iterator<Item = TransactionalGroup<'_>> {
        let producers = self.producers.iter().enumerate().filter_map(|(index, group)| {
            Some(TransactionalGroup {
                transactions: group.transactions.as_ref()?,
                path: format!("producers.{index}"),
                config_path: format!("producers.{index}.config"),
                name: &group.name,
                count: group.count,
                topics: group.topics.iter().map(String::as_str).collect(),
                config: &group.config,
            })
        });
        let workers = self.workers.iter().enumerate().filter_map(|(index, group)| {
            Some(TransactionalGroup {
                transactions: group.transactions.as_ref()?,
                path: format!("workers.{index}"),
                config_path: format!("workers.{index}.producer"),
                name: &group.name,
                count: self.max_workers(group),
                topics: group.outputs().collect(),
                config: &group.producer,
            })
        });
        producers.chain(workers)
    }

    /// Whether a producer, a topic or the brokers are configured to compress records.
    pub fn compresses(&self) -> bool {
        let producers = self.producers.iter().map(|group| &group.config);
        let producers = producers.chain(self.workers.iter().map(|group| &group.producer));
        let topics = self.topics.iter().map(|topic| topic.config.compression_type);
        let topics = topics.chain([self.cluster.config.compression_type]);
        let mut codecs = producers
            .map(|config| config.compression_type)
            .chain(topics.filter_map(TopicCompression::codec));
        codecs.any(|codec| codec != Compression::None)
    }

    pub(super) fn readers(&self) -> impl Iterator<Item = Reader<'_>> {
        let consumers = self.consumers.iter().enumerate().map(|(index, group)| Reader {
            path: format!("consumers.{index}"),
            config_path: format!("consumers.{index}.config"),
            name: &group.name,
            group: None,
            is_share: false,
            count: group.count,
            topics: self.topic(&group.topic).into_iter().collect(),
            start: group.start,
            config: &group.config,
            seconds_per_record: group.processing.as_secs_f64(),
            tasks: 1,
        });
        let workers = self.workers.iter().enumerate().map(|(index, group)| {
            let service = self.services.iter().find(|it| group.service.as_ref() == Some(&it.name));
            // An attempt that fails because of `failure` or `poison` never calls the service.
            let calls = (1.0 - group.failure) * (1.0 - group.poison);
            let waiting = service.map_or(0.0, |service| calls * service.latency.as_secs_f64());
            Reader {
                path: format!("workers.{index}"),
                config_path: format!("workers.{index}.consumer"),
                name: &group.name,
                group: Some(&group.group),
                is_share: group.is_share(),
                count: self.max_workers(group),
                topics: group.subscription().filter_map(|name| self.topic(name)).collect(),
                start: group.start,
                config: &group.consumer,
                seconds_per_record: group.processing.as_secs_f64() + waiting,
                tasks: match group.commit {
                    CommitMode::AsyncPool { tasks } => tasks,
                    _ => 1,
                },
            }
        });
        consumers.chain(workers)
    }

    pub(super) fn topic(&self, name: &str) -> Option<&Topic> {
        self.topics.iter().find(|topic| topic.name == name)
    }

    /// Whether clients that the file does not describe may write and read any topic.
    pub(super) fn has_unknown_traffic(&self) -> bool {
        self.admits_real_clients() || !self.pipelines.is_empty()
    }

    /// Whether any client needs a group coordinator.
    pub(super) fn has_groups(&self) -> bool {
        !self.pipelines.is_empty()
            || !self.workers.is_empty()
            || self.consumers.iter().any(|group| group.config.group_id.is_some())
    }

    /// The producers that send records to a topic.
    pub(super) fn writers<'a>(&'a self, topic: &'a Topic) -> impl Iterator<Item = &'a ProducerGroup> + Clone {
        let producers = self.producers.iter();
        producers.filter(|group| group.highest_rate() > 0.0 && group.topics.contains(&topic.name))
    }

    /// The approximate number of consecutive records that a producer sends to one partition of a topic. `None` unless
    /// most of the topic's records use the sticky partitioner.
    pub fn sticky_run(&self, topic: &Topic) -> Option<u64> {
        let sticky = self.writers(topic).filter(|group| group.sticky_run().is_some());
        let sticky_rate: f64 = sticky.clone().map(ProducerGroup::rate_per_topic).sum();
        let rate: f64 = self.writers(topic).map(ProducerGroup::rate_per_topic).sum();
        let run = sticky.filter_map(ProducerGroup::sticky_run).max();
        run.filter(|_| sticky_rate > rate / 2.0)
    }

    /// Whether workers or dead letters write to a topic, so that its rate cannot be derived from the settings.
    pub(super) fn is_output(&self, topic: &Topic) -> bool {
        let mut outputs = self.workers.iter().flat_map(|group| group.outputs());
        let mut dead_letters = self.groups.iter().filter_map(|group| group.get(DEAD_LETTER_TOPIC));
        outputs.any(|name| name == topic.name) || dead_letters.any(|name| name == topic.name)
    }

    /// The maximum number of partitions that a topic can have during a trial.
    pub(super) fn max_partitions(&self, topic: &Topic) -> u32 {
        /// The maximum number of partitions that the nemesis adds.
        const DRAWN: u32 = 4;
        let faults = self
            .faults
            .iter()
            .filter_map(|it| it.fault.of_kind::<CreatePartitions>());
        let planned = faults
            .filter(|more| more.topic == topic.name)
            .map(|more| more.partitions);
        let drawn = if self.may_draw("create_partitions") { DRAWN } else { 0 };
        planned.fold(topic.partitions + drawn, u32::max)
    }

    /// The maximum number of these workers that can run at once.
    pub fn max_workers(&self, workers: &super::WorkerGroup) -> u32 {
        let Some(autoscale) = &workers.autoscale else {
            return workers.count;
        };
        if autoscale.allow_idle_consumers || autoscale.reads_every_topic() {
            return autoscale.max_replica_count.max(workers.count);
        }
        let topics = workers.scaled_topics().filter_map(|name| self.topic(name));
        let partitions: u32 = topics.map(|topic| self.max_partitions(topic)).sum();
        // KEDA rounds the wanted number of workers down before it caps it at the partition count, but Kubernetes then
        // rounds up. So there can be one more worker than partitions.
        autoscale.max_replica_count.min(partitions + 1).max(workers.count)
    }

    /// Whether the nemesis has a positive weight with this name.
    pub(super) fn may_draw(&self, name: &str) -> bool {
        let mut weights = self.nemesis.iter().flat_map(|nemesis| nemesis.weights.iter());
        weights.any(|(drawn, weight)| weight > 0 && drawn.weight.name == name)
    }
}

impl ProducerGroup {
    /// Records per second to each of the group's topics, summed over all instances at their highest rate.
    pub(super) fn rate_per_topic(&self) -> f64 {
        self.highest_rate() * f64::from(self.count) / self.topics.len() as f64
    }

    /// Value bytes per second to each of the group's topics, before compression.
    pub(super) fn bytes_per_topic(&self) -> f64 {
        self.rate_per_topic() * f64::from(self.record_size) * (1.0 - self.tombstones)
    }

    /// When the group stops sending, in a scenario of this duration.
    pub(super) fn end(&self, duration: Duration) -> Duration {
        self.stop.map_or(duration, |stop| stop.min(duration))
    }

    /// A lower bound on the size of an uncompressed batch with one record.
    pub(super) fn min_batch_size(&self) -> u64 {
        let value = if self.tombstones < 1.0 { self.record_size } else { 0 };
        MIN_BATCH_OVERHEAD + u64::from(value)
    }

    /// Whether `topic` stores this group's batches compressed, which makes their size unknown.
    pub(super) fn is_compressed(&self, topic: &Topic) -> bool {
        let codec = topic.config.compression_type.codec();
        codec.unwrap_or(self.config.compression_type) != Compression::None
    }

    /// The number of distinct keys, if keys alone decide the partition of the group's records.
    pub(super) fn partitioning_keys(&self) -> Option<u64> {
        if self.config.partitioner_ignore_keys || self.keys.strategy != KeyStrategy::Plain {
            return None;
        }
        match self.keys.distribution {
            Keys::None => None,
            Keys::Uniform { count } | Keys::Zipf { count, .. } | Keys::Hot { count, .. } => Some(count),
        }
    }

    /// The approximate number of records that fill a batch, if the sticky partitioner (KIP-794) keeps them on one
    /// partition until then.
    pub(super) fn sticky_run(&self) -> Option<u64> {
        let is_sticky = self.config.partitioner_ignore_keys || matches!(self.keys.distribution, Keys::None);
        let run = u64::from(self.config.batch_size) / (u64::from(self.record_size) + MIN_RECORD_OVERHEAD);
        (is_sticky && run > 1 && !self.config.trial_client.has(Behaviour::SpreadsRecords)).then_some(run)
    }

    /// The fraction of the group's records that must go to one partition because they share a key.
    pub(super) fn hottest_share(&self) -> f64 {
        let Some(count) = self.partitioning_keys() else {
            return 0.0;
        };
        match self.keys.distribution {
            Keys::Hot { share, .. } if count > 1 && self.keys.start.or(self.keys.stop).is_none() => share,
            Keys::Zipf { exponent, .. } => {
                // Beyond the first keys, an integral bounds the sum of the weights from above.
                let summed = count.min(1_000);
                let weight = |rank: u64| libm::pow(rank as f64, -exponent);
                let (from, to, power) = (summed as f64, count as f64, 1.0 - exponent);
                let tail = match power.abs() < 1e-9 {
                    true => libm::log(to / from),
                    false => (libm::pow(to, power) - libm::pow(from, power)) / power,
                };
                1.0 / ((1..=summed).map(weight).sum::<f64>() + tail)
            }
            _ => 1.0 / count as f64,
        }
    }
}
