//! The meanings of the named values that keys accept.

use crate::toml_file::libraries::{Library, description};

/// The help text for one keyword value of a key.
#[derive(Clone, Copy, Debug)]
pub struct NamedValue {
    /// The path of the key, such as `workers.commit` or `producers.config.acks`.
    pub key: &'static str,
    pub word: &'static str,
    pub meaning: &'static str,
    /// The anomalies that this value may cause without a violation, with check names in backticks. Empty if there are
    /// none.
    pub allows: &'static str,
}

const fn value(key: &'static str, word: &'static str, meaning: &'static str) -> NamedValue {
    allowing(key, word, meaning, "")
}

const fn allowing(key: &'static str, word: &'static str, meaning: &'static str, allows: &'static str) -> NamedValue {
    NamedValue {
        key,
        word,
        meaning,
        allows,
    }
}

const fn library(key: &'static str, library: Library) -> NamedValue {
    value(key, library.name(), description(library))
}

const PRODUCERS_CLIENT: &str = "producers.config.trial.client";
const CONSUMERS_CLIENT: &str = "consumers.config.trial.client";
const LINKEDIN_2014: &str = "six cores, six hard disks and 1 Gbit/s, as in LinkedIn's benchmark of 2014, to which its \
    network latency and some CPU costs are fitted";
const I3EN_2XLARGE: &str = "eight virtual cores, two NVMe disks and 25 Gbit/s, as in Confluent's benchmark of 2020, \
    to which its network latency, fsync and stalls are fitted";
const M5_XLARGE: &str = "a typical cloud node: four virtual cores, and a network disk of 125 MB/s";
const LAPTOP: &str = "all nodes on one laptop with a flash disk";
const STABLE_ID: &str = "a restarted program has the same id, so it fences its predecessor and aborts its transaction";
const RANDOM_ID: &str = "each start has a new id, so the predecessor's transaction stays open until it times out";
const REINITIALIZE: &str = "the program carries on with a new producer, which fences any other with its id";
const STOP: &str = "the program ends";

/// Every keyword value of every scenario key and Kafka setting.
pub const VALUES: &[NamedValue] = &[
    value("expect", "pass", "no check may be violated in any trial"),
    value(
        "evidence",
        "clients",
        "checks also use what Trial's own clients report: each send, poll and processed record",
    ),
    value(
        "evidence",
        "wire",
        "checks see only the clients' requests and responses, as with real clients; faults may name topics and groups that the file does not declare",
    ),
    value(
        "time",
        "real",
        "programs run on the host's clock, and only the recording repeats a trial",
    ),
    value(
        "time",
        "virtual",
        "programs run on the trial's clock, and the seed repeats a trial",
    ),
    value(
        "cluster.version",
        "3.9",
        "Apache Kafka 3.9.2 in KRaft mode, which serves older clients",
    ),
    value("cluster.version", "4.1", "Apache Kafka 4.1.2"),
    value("cluster.version", "4.4", "Apache Kafka 4.4.0, which has share groups"),
    value("security.protocol", "SASL_SSL", "clients log in with SASL, over TLS"),
    value(
        "security.protocol",
        "SASL_PLAINTEXT",
        "clients log in with SASL, unencrypted",
    ),
    value("security.protocol", "SSL", "clients use TLS, without SASL"),
    value(
        "security.client_auth",
        "none",
        "clients are not asked for a certificate",
    ),
    value(
        "security.client_auth",
        "requested",
        "a client may present a certificate",
    ),
    value(
        "security.client_auth",
        "required",
        "a client without a certificate is refused",
    ),
    value("described.origins.how", "stated", "a file has the value"),
    value(
        "described.origins.how",
        "inherited",
        "it is the default of the brokers, an image, a framework or a library",
    ),
    value(
        "described.origins.how",
        "translated",
        "a file has it under a name that means something else in a trial",
    ),
    value(
        "described.origins.how",
        "assumed",
        "no file shows it, so a runbook does not change it",
    ),
    value(
        "programs.restart",
        "never",
        "an instance that exits stays down, and a failure is a finding",
    ),
    value(
        "programs.restart",
        "on-failure",
        "an instance is started again unless it exits with code 0",
    ),
    value(
        "programs.restart",
        "always",
        "an instance is started again whenever it exits by itself",
    ),
    value("programs.stub", "http", "an HTTP API with fixed responses"),
    value("programs.stub", "smtp", "a mail server that accepts every mail"),
    value("programs.stub.kind", "http", "an HTTP API with fixed responses"),
    value("programs.stub.kind", "smtp", "a mail server that accepts every mail"),
    value("programs.database", "postgresql", "the installed PostgreSQL"),
    value("programs.database", "mysql", "the installed MariaDB or MySQL"),
    value("programs.database", "redis", "the installed Redis or Valkey"),
    value("programs.database", "mongodb", "the installed MongoDB"),
    value("programs.database.kind", "postgresql", "the installed PostgreSQL"),
    value("programs.database.kind", "mysql", "the installed MariaDB or MySQL"),
    value("programs.database.kind", "redis", "the installed Redis or Valkey"),
    value("programs.database.kind", "mongodb", "the installed MongoDB"),
    value("schemas.format", "avro", "Avro, in its binary encoding"),
    value("schemas.format", "protobuf", "Protocol Buffers, proto2 or proto3"),
    value("schemas.format", "json", "JSON that a JSON Schema validates"),
    value(
        "pipelines.aggregate.function",
        "count",
        "a key's result is the number of its inputs",
    ),
    value(
        "pipelines.aggregate.function",
        "sum",
        "a key's result is the sum of one part of its inputs",
    ),
    value(
        "pipelines.aggregate.function",
        "last",
        "a key's result is one part of its last input",
    ),
    value(
        "pipelines.order",
        "key",
        "inputs with the same key have their results in order",
    ),
    value(
        "pipelines.order",
        "partition",
        "the inputs of each partition have their results in order",
    ),
    value(
        "pipelines.guarantee",
        "at-least-once",
        "every input record has one result or more",
    ),
    value(
        "pipelines.guarantee",
        "at-most-once",
        "no input record has more than one result",
    ),
    value(
        "pipelines.guarantee",
        "exactly-once",
        "every input record has exactly one result",
    ),
    value("measures.aggregate", "max", "the greatest of the values"),
    value("measures.aggregate", "min", "the least of the values"),
    value("measures.aggregate", "mean", "the mean of the values"),
    value("measures.aggregate", "last", "the last of the values"),
    value("measures.aggregate", "p50", "the median of the values"),
    value("measures.aggregate", "p95", "95 % of the values are not above it"),
    value("measures.aggregate", "p99", "99 % of the values are not above it"),
    value("measures.aggregate", "p99.9", "99.9 % of the values are not above it"),
    value("cluster.hardware", "linkedin-2014", LINKEDIN_2014),
    value("cluster.hardware", "i3en.2xlarge", I3EN_2XLARGE),
    value("cluster.hardware", "m5.xlarge", M5_XLARGE),
    value("cluster.hardware", "laptop", LAPTOP),
    value("cluster.hardware.profile", "linkedin-2014", LINKEDIN_2014),
    value("cluster.hardware.profile", "i3en.2xlarge", I3EN_2XLARGE),
    value("cluster.hardware.profile", "m5.xlarge", M5_XLARGE),
    value("cluster.hardware.profile", "laptop", LAPTOP),
    value(
        "producers.keys",
        "none",
        "records have no key, and go to the partition that the producer chooses",
    ),
    value(
        "producers.keys.distribution",
        "uniform",
        "each key is as frequent as any other",
    ),
    value(
        "producers.keys.distribution",
        "zipf",
        "key number k has weight 1/k^exponent: a few keys are frequent, most are rare",
    ),
    value(
        "producers.keys.distribution",
        "hot",
        "one key has `share` of all records, and the others have the rest evenly",
    ),
    value("producers.rate_file.series", "all", "the sum of all series of the file"),
    value("producers.rate_file.decimal", "point", "`1,234.5` is a number"),
    value("producers.rate_file.decimal", "comma", "`1.234,5` is a number"),
    value("producers.rate_file.dates", "day-first", "`01/02/2024` is in February"),
    value("producers.rate_file.dates", "month-first", "`01/02/2024` is in January"),
    value(
        "consumers.schedule.seek",
        "beginning",
        "the first offset of each partition",
    ),
    value(
        "consumers.schedule.seek",
        "end",
        "the end of each partition: existing records are skipped",
    ),
    value(
        "consumers.schedule.pause",
        "all",
        "all partitions that the consumer reads",
    ),
    value(
        "consumers.schedule.resume",
        "all",
        "all partitions that the consumer reads",
    ),
    value(
        "workers.program",
        "plain",
        "works on each record once; a record that fails is skipped",
    ),
    allowing(
        "workers.program",
        "retry-topic",
        "copies a failed record to a retry topic, where it waits for its next attempt, and after its last attempt to a dead-letter topic; its partition goes on meanwhile",
        "later records of a key pass one that waits (`retry-key-order`); a crash between the copy and the commit copies once more (`duplicate-hop`)",
    ),
    value(
        "workers.program",
        "blocking-retry",
        "tries a failed record again before anything else: the order of keys is kept, and the partition waits; after \
         its last attempt the record goes to a dead-letter topic, or is skipped if there is none",
    ),
    value(
        "workers.program",
        "batch",
        "processes several records at once; if one fails, the whole batch is tried again until all of it succeeds",
    ),
    value(
        "workers.program",
        "aggregator",
        "counts records by key and sends each new count to another topic; counts are in memory, and restart when it \
         is assigned a partition",
    ),
    value(
        "workers.program",
        "transform",
        "sends one record with the same key to `output_topic` for each record that it reads",
    ),
    value(
        "workers.commit",
        "transaction",
        "the offset is committed in one transaction with the records that were sent: exactly once, for \
         `read_committed` readers",
    ),
    value("producers.transactions.id", "stable", STABLE_ID),
    value("producers.transactions.id", "random", RANDOM_ID),
    value("producers.transactions.on_fenced", "reinitialize", REINITIALIZE),
    value("producers.transactions.on_fenced", "stop", STOP),
    value("workers.transactions.id", "stable", STABLE_ID),
    value("workers.transactions.id", "random", RANDOM_ID),
    value("workers.transactions.on_fenced", "reinitialize", REINITIALIZE),
    value("workers.transactions.on_fenced", "stop", STOP),
    allowing(
        "workers.commit",
        "before",
        "the offset is committed before the work: at most once",
        "a crash skips records in progress (`skipped-processing`, `terminal-outcome`, `hop-before-commit`)",
    ),
    allowing(
        "workers.commit",
        "after",
        "the offset is committed after the work: at least once",
        "a crash or a rebalance repeats what was not committed yet (`reprocessed`)",
    ),
    allowing(
        "workers.commit",
        "async",
        "the offset is committed after the work, and nobody waits for the answer, not even on revocation: at least \
         once",
        "a crash or a rebalance repeats what was not committed yet (`reprocessed`)",
    ),
    allowing(
        "workers.commit",
        "auto",
        "the consumer commits by itself what earlier polls returned, every `auto.commit.interval.ms`: at least once, as long as the work is done before the next poll",
        "a crash or a rebalance repeats up to an interval of work (`reprocessed`)",
    ),
    allowing(
        "workers.commit",
        "async-pool",
        "tasks process records concurrently, while a timer commits the highest position polled: a known mistake",
        "a crash skips records in progress (`skipped-processing`, `terminal-outcome`); records of a key are \
         processed in another order (`retry-key-order`)",
    ),
    allowing(
        "workers.commit",
        "none",
        "no offset is ever committed",
        "the next owner of a partition begins at `auto.offset.reset`, and works on everything again (`reprocessed`)",
    ),
    allowing(
        "producers.config.acks",
        "0",
        "the producer waits for no answer, and counts a record as sent once its request is written",
        "any loss (`lost-write`)",
    ),
    allowing(
        "producers.config.acks",
        "1",
        "the leader responds once its own log has the record",
        "a leader that changes or loses power before followers have the record loses it (`lost-write`)",
    ),
    allowing(
        "producers.config.acks",
        "all",
        "the leader responds once all in-sync replicas have the record, and refuses writes while the ISR is smaller \
         than `min.insync.replicas`",
        "unclean leader election, and power losses of all replicas in sync before a flush, lose records (`lost-write`)",
    ),
    allowing(
        "producers.config.acks",
        "-1",
        "the same as `all`",
        "unclean leader election, and power losses of all replicas in sync before a flush, lose records (`lost-write`)",
    ),
    value(
        "consumers.config.auto.offset.reset",
        "earliest",
        "a consumer without a valid offset starts at the log start offset",
    ),
    allowing(
        "consumers.config.auto.offset.reset",
        "latest",
        "a consumer without a valid offset starts at the end of the log",
        "a group without a position skips existing records (`poll-skip`)",
    ),
    value(
        "consumers.config.auto.offset.reset",
        "none",
        "without a valid offset, poll fails and the application must seek; `thrown-out` reports one that does not",
    ),
    value(
        "consumers.config.isolation.level",
        "read_uncommitted",
        "records are returned up to the high watermark, those of open and aborted transactions included",
    ),
    value(
        "consumers.config.isolation.level",
        "read_committed",
        "records are returned up to the last stable offset, without those of aborted transactions",
    ),
    value(
        "consumers.config.share.acknowledgement.mode",
        "implicit",
        "the next poll or commit accepts every record of the last poll",
    ),
    value(
        "consumers.config.share.acknowledgement.mode",
        "explicit",
        "the program accepts, releases, rejects or renews each record before it polls again",
    ),
    value(
        "consumers.config.share.acquire.mode",
        "batch_optimized",
        "a fetch acquires whole batches, even beyond `max.poll.records`",
    ),
    value(
        "consumers.config.share.acquire.mode",
        "record_limit",
        "a fetch acquires at most `max.poll.records` records",
    ),
    value(
        "workers.share.on_failure",
        "release",
        "a record that fails is delivered again, up to `share.delivery.count.limit` times in all",
    ),
    value(
        "workers.share.on_failure",
        "reject",
        "a record that fails is archived, with a dead letter if the group has a topic for those",
    ),
    value("workers.share.on_failure", "accept", "a record that fails is skipped"),
    value(
        "workers.autoscale.type",
        "kafka",
        "without a `topic`, it counts the topics in which the group has a commit",
    ),
    value(
        "workers.autoscale.type",
        "apache-kafka",
        "its `topic` may be a list with commas. Without one, it counts every topic, and fails while the group is empty",
    ),
    value(
        "workers.autoscale.offsetResetPolicy",
        "latest",
        "a partition without a commit lags by 1, which keeps the group above zero",
    ),
    value(
        "workers.autoscale.offsetResetPolicy",
        "earliest",
        "a partition without a commit lags by its retained records",
    ),
    value(
        "workers.autoscale.scaleUp.selectPolicy",
        "Max",
        "the policy that allows the largest change applies",
    ),
    value(
        "workers.autoscale.scaleUp.selectPolicy",
        "Min",
        "the policy that allows the smallest change applies",
    ),
    value(
        "workers.autoscale.scaleUp.selectPolicy",
        "Disabled",
        "Kubernetes never scales in this direction",
    ),
    value(
        "workers.autoscale.scaleDown.selectPolicy",
        "Max",
        "the policy that allows the largest change applies",
    ),
    value(
        "workers.autoscale.scaleDown.selectPolicy",
        "Min",
        "the policy that allows the smallest change applies",
    ),
    value(
        "workers.autoscale.scaleDown.selectPolicy",
        "Disabled",
        "Kubernetes never scales in this direction",
    ),
    value(
        "workers.autoscale.scaleUp.policies.type",
        "Pods",
        "`value` is a number of workers",
    ),
    value(
        "workers.autoscale.scaleUp.policies.type",
        "Percent",
        "`value` is per cent of the workers at the period's start",
    ),
    value(
        "consumers.config.group.protocol",
        "classic",
        "members join, and one of them assigns the partitions",
    ),
    value(
        "consumers.config.group.protocol",
        "consumer",
        "members send heartbeats, and the coordinator assigns the partitions (KIP-848)",
    ),
    value(
        "cluster.config.group.consumer.migration.policy",
        "disabled",
        "a group keeps its protocol as long as it has members",
    ),
    value(
        "cluster.config.group.consumer.migration.policy",
        "downgrade",
        "a group becomes a classic one when its last member of the consumer protocol goes",
    ),
    value(
        "cluster.config.group.consumer.migration.policy",
        "upgrade",
        "a classic group changes to the consumer protocol when the first member with that protocol joins",
    ),
    value(
        "cluster.config.group.consumer.migration.policy",
        "bidirectional",
        "both `upgrade` and `downgrade`",
    ),
    value(
        "consumers.config.group.remote.assignor",
        "uniform",
        "the coordinator balances the partitions over the members, and moves as few as possible",
    ),
    value(
        "consumers.config.group.remote.assignor",
        "range",
        "the coordinator gives each member a range of each topic's partitions",
    ),
    value(
        "consumers.config.partition.assignment.strategy",
        "range",
        "each member has a range of each topic's partitions",
    ),
    value(
        "consumers.config.partition.assignment.strategy",
        "roundrobin",
        "the partitions of all topics are assigned round-robin",
    ),
    value(
        "consumers.config.partition.assignment.strategy",
        "sticky",
        "balances the partitions and moves as few as possible, but members revoke all of theirs in each rebalance",
    ),
    value(
        "consumers.config.partition.assignment.strategy",
        "cooperative-sticky",
        "as `sticky`, but members keep their partitions through a rebalance, and give up only those that move (KIP-429)",
    ),
    value(
        "topics.config.cleanup.policy",
        "delete",
        "records are deleted by age and size",
    ),
    value(
        "topics.config.cleanup.policy",
        "compact",
        "keeps only the latest record of each key",
    ),
    value(
        "topics.config.cleanup.policy",
        "compact,delete",
        "keeps the latest record of each key, and also deletes by age and size",
    ),
    value(
        "topics.config.cleanup.policy",
        "delete,compact",
        "the same as `compact,delete`",
    ),
    value(
        "cluster.config.log.cleanup.policy",
        "delete",
        "records are deleted by age and size",
    ),
    value(
        "cluster.config.log.cleanup.policy",
        "compact",
        "keeps only the latest record of each key",
    ),
    value(
        "cluster.config.log.cleanup.policy",
        "compact,delete",
        "keeps the latest record of each key, and also deletes by age and size",
    ),
    value(
        "cluster.config.log.cleanup.policy",
        "delete,compact",
        "the same as `compact,delete`",
    ),
    value(
        "topics.config.message.timestamp.type",
        "CreateTime",
        "a record has the time at which its producer made it",
    ),
    value(
        "topics.config.message.timestamp.type",
        "LogAppendTime",
        "a record has the time at which the leader appended it, by the leader's clock",
    ),
    value(
        "cluster.config.log.message.timestamp.type",
        "CreateTime",
        "a record has the time at which its producer made it",
    ),
    value(
        "cluster.config.log.message.timestamp.type",
        "LogAppendTime",
        "a record has the time at which the leader appended it, by the leader's clock",
    ),
    value(
        "producers.config.compression.type",
        "none",
        "records are sent as they are",
    ),
    value(
        "producers.config.compression.type",
        "gzip",
        "each batch is compressed by gzip: small and slow",
    ),
    value(
        "producers.config.compression.type",
        "snappy",
        "each batch is compressed by snappy: fast, and not as small",
    ),
    value(
        "producers.config.compression.type",
        "lz4",
        "each batch is compressed by lz4: the fastest",
    ),
    value(
        "producers.config.compression.type",
        "zstd",
        "each batch is compressed by zstd: nearly as small as gzip, and much faster",
    ),
    value(
        "producers.config.partitioner.class",
        "murmur2",
        "the hash of Kafka's Java client, and the default of most others",
    ),
    value(
        "producers.config.partitioner.class",
        "crc32",
        "the hash of librdkafka's default (`consistent_random`), on which the clients for Python, Go and .NET of Confluent build",
    ),
    value(
        "producers.config.partitioner.class",
        "fnv1a",
        "the hash of Sarama's default, a client for Go",
    ),
    value(
        "topics.config.compression.type",
        "producer",
        "batches stay as their producer has compressed them",
    ),
    value(
        "topics.config.compression.type",
        "uncompressed",
        "the leader decompresses every batch",
    ),
    value(
        "topics.config.compression.type",
        "gzip",
        "the leader recompresses other batches with gzip: small and slow",
    ),
    value(
        "topics.config.compression.type",
        "snappy",
        "the leader recompresses other batches with snappy: fast, and not as small",
    ),
    value(
        "topics.config.compression.type",
        "lz4",
        "the leader recompresses other batches with lz4: the fastest",
    ),
    value(
        "topics.config.compression.type",
        "zstd",
        "the leader recompresses other batches with zstd: nearly as small as gzip, and much faster",
    ),
    value(
        "cluster.config.compression.type",
        "producer",
        "batches stay as their producer has compressed them",
    ),
    value(
        "cluster.config.compression.type",
        "uncompressed",
        "the leader decompresses every batch",
    ),
    value(
        "cluster.config.compression.type",
        "gzip",
        "the leader recompresses other batches with gzip: small and slow",
    ),
    value(
        "cluster.config.compression.type",
        "snappy",
        "the leader recompresses other batches with snappy: fast, and not as small",
    ),
    value(
        "cluster.config.compression.type",
        "lz4",
        "the leader recompresses other batches with lz4: the fastest",
    ),
    value(
        "cluster.config.compression.type",
        "zstd",
        "the leader recompresses other batches with zstd: nearly as small as gzip, and much faster",
    ),
    value(
        "cluster.config.replica.selector.class",
        "org.apache.kafka.common.replica.RackAwareReplicaSelector",
        "a leader sends a consumer to an in-sync replica in its `client.rack`",
    ),
    value(
        "faults.elect_leaders.type",
        "preferred",
        "a partition's first replica leads it, if that is in sync",
    ),
    allowing(
        "faults.elect_leaders.type",
        "unclean",
        "any live replica leads a partition that has no leader",
        "the records that it lacks are lost (`lost-write`)",
    ),
    value("faults.reset_offsets.to", "earliest", "the log start offset"),
    value("faults.reset_offsets.to", "latest", "the high watermark"),
    value(
        "faults.throttle_replication.side",
        "both",
        "leaders and followers each keep to the rate",
    ),
    value(
        "faults.throttle_replication.side",
        "leader",
        "the rate limits what a leader sends to all of its followers together",
    ),
    value(
        "faults.throttle_replication.side",
        "follower",
        "the rate limits what a follower fetches from all of its leaders together",
    ),
    value(
        "internal_topics.name",
        "__consumer_offsets",
        "holds groups and their committed offsets",
    ),
    value(
        "internal_topics.name",
        "__transaction_state",
        "holds the state of each transactional id",
    ),
    value(
        "internal_topics.name",
        "__share_group_state",
        "holds the delivery state of share groups",
    ),
    library(PRODUCERS_CLIENT, Library::Java),
    library(PRODUCERS_CLIENT, Library::Java2),
    library(PRODUCERS_CLIENT, Library::Librdkafka),
    library(PRODUCERS_CLIENT, Library::Sarama),
    library(PRODUCERS_CLIENT, Library::FranzGo),
    library(PRODUCERS_CLIENT, Library::KafkaGo),
    library(PRODUCERS_CLIENT, Library::KafkaJs),
    library(PRODUCERS_CLIENT, Library::KafkaPython),
    library(PRODUCERS_CLIENT, Library::KafkaPython2),
    library(PRODUCERS_CLIENT, Library::Aiokafka),
    library(PRODUCERS_CLIENT, Library::Spring),
    library(CONSUMERS_CLIENT, Library::Java),
    library(CONSUMERS_CLIENT, Library::Java2),
    library(CONSUMERS_CLIENT, Library::Librdkafka),
    library(CONSUMERS_CLIENT, Library::Sarama),
    library(CONSUMERS_CLIENT, Library::FranzGo),
    library(CONSUMERS_CLIENT, Library::KafkaGo),
    library(CONSUMERS_CLIENT, Library::KafkaJs),
    library(CONSUMERS_CLIENT, Library::KafkaPython),
    library(CONSUMERS_CLIENT, Library::KafkaPython2),
    library(CONSUMERS_CLIENT, Library::Aiokafka),
    library(CONSUMERS_CLIENT, Library::Spring),
];

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use broker_core::config::SettingType;

    use super::VALUES;
    use crate::scenario::keys::sections;
    use crate::toml_file::keys::{Section, Type};
    use crate::toml_file::settings::settings_sections;

    /// The dotted path of a key.
    fn path(section: &Section, key: &str) -> String {
        format!("{}.{key}", section.name).trim_start_matches('.').to_owned()
    }

    #[test]
    fn every_word_that_is_read_has_a_meaning() {
        let mut read = BTreeSet::new();
        for section in sections() {
            for key in section.keys {
                let types = match key.takes {
                    Type::Either(types) => types,
                    ref one => std::slice::from_ref(one),
                };
                for words in types.iter().filter_map(|one| one.words()) {
                    read.extend(words.iter().map(|word| (path(section, key.name), *word)));
                }
            }
        }
        for section in settings_sections() {
            for setting in section.settings {
                if let SettingType::Word(words) | SettingType::WordOr(words, _) = setting.takes {
                    let path = format!("{}.{}", section.path, setting.key);
                    read.extend(words.iter().map(|word| (path.clone(), *word)));
                }
            }
        }
        let meant: BTreeSet<(String, &str)> = VALUES.iter().map(|value| (value.key.to_owned(), value.word)).collect();
        assert_eq!(meant.len(), VALUES.len(), "a word has two meanings at one key");
        let missing: Vec<_> = read.difference(&meant).collect();
        assert!(missing.is_empty(), "without a meaning: {missing:?}");
        // The parser reads assignors as plain strings, and validates their names separately.
        let others = meant
            .difference(&read)
            .filter(|(key, _)| !key.ends_with(".assignor") && !key.ends_with(".assignment.strategy"));
        let others: Vec<_> = others.collect();
        assert!(others.is_empty(), "no words of their key: {others:?}");
    }
}
