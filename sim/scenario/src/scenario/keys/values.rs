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

/// Keys that accept the same values. [`VALUES`] has a copy of each value for each of the keys.
struct Group {
    keys: &'static [&'static str],
    values: &'static [NamedValue],
}

const fn keys(keys: &'static [&'static str]) -> Group {
    Group { keys, values: &[] }
}

impl Group {
    const fn accept(self, values: &'static [NamedValue]) -> Group {
        Group { values, ..self }
    }
}

const fn value(word: &'static str, meaning: &'static str) -> NamedValue {
    allowing(word, meaning, "")
}

const fn allowing(word: &'static str, meaning: &'static str, allows: &'static str) -> NamedValue {
    NamedValue {
        key: "",
        word,
        meaning,
        allows,
    }
}

const fn library(library: Library) -> NamedValue {
    value(library.name(), description(library))
}

const STABLE_ID: &str = "a restarted program has the same id, so it fences its predecessor and aborts its transaction";
const RANDOM_ID: &str = "each start has a new id, so the predecessor's transaction stays open until it times out";
const REINITIALIZE: &str = "the program carries on with a new producer, which fences any other with its id";
const STOP: &str = "the program ends";

/// Every keyword value of every scenario key and Kafka setting.
pub const VALUES: &[NamedValue] = &{
    let mut all = [value("", ""); VALUE_COUNT];
    let (mut filled, mut rest) = (0, GROUPS);
    while let [Group { keys, values }, others @ ..] = rest {
        let mut index = 0;
        while index < keys.len() * values.len() {
            all[filled + index] = values[index % values.len()];
            all[filled + index].key = keys[index / values.len()];
            index += 1;
        }
        (filled, rest) = (filled + index, others);
    }
    all
};

const VALUE_COUNT: usize = {
    let (mut count, mut rest) = (0, GROUPS);
    while let [Group { keys, values }, others @ ..] = rest {
        (count, rest) = (count + keys.len() * values.len(), others);
    }
    count
};

const GROUPS: &[Group] = &[
    keys(&["expect"]).accept(&[value("pass", "no check may be violated in any trial")]),
    keys(&["evidence"]).accept(&[
        value(
            "clients",
            "checks also use what Trial's own clients report: each send, poll and processed record",
        ),
        value(
            "wire",
            "checks see only the clients' requests and responses, as with real clients; faults may name topics and \
             groups that the file does not declare",
        ),
    ]),
    keys(&["time"]).accept(&[
        value(
            "real",
            "programs run on the host's clock, and only the recording repeats a trial",
        ),
        value(
            "virtual",
            "programs run on the trial's clock, and the seed repeats a trial",
        ),
    ]),
    keys(&["cluster.version"]).accept(&[
        value("3.9", "Apache Kafka 3.9.2 in KRaft mode, which serves older clients"),
        value("4.1", "Apache Kafka 4.1.2"),
        value("4.4", "Apache Kafka 4.4.0, which has share groups"),
    ]),
    keys(&["security.protocol"]).accept(&[
        value("SASL_SSL", "clients log in with SASL, over TLS"),
        value("SASL_PLAINTEXT", "clients log in with SASL, unencrypted"),
        value("SSL", "clients use TLS, without SASL"),
    ]),
    keys(&["security.client_auth"]).accept(&[
        value("none", "clients are not asked for a certificate"),
        value("requested", "a client may present a certificate"),
        value("required", "a client without a certificate is refused"),
    ]),
    keys(&["described.origins.how"]).accept(&[
        value("stated", "a file has the value"),
        value(
            "inherited",
            "it is the default of the brokers, an image, a framework or a library",
        ),
        value(
            "translated",
            "a file has it under a name that means something else in a trial",
        ),
        value("assumed", "no file shows it, so a runbook does not change it"),
    ]),
    keys(&["programs.restart"]).accept(&[
        value("never", "an instance that exits stays down, and a failure is a finding"),
        value("on-failure", "an instance is started again unless it exits with code 0"),
        value("always", "an instance is started again whenever it exits by itself"),
    ]),
    keys(&["programs.stub", "programs.stub.kind"]).accept(&[
        value("http", "an HTTP API with fixed responses"),
        value("smtp", "a mail server that accepts every mail"),
    ]),
    keys(&["programs.database", "programs.database.kind"]).accept(&[
        value("postgresql", "the installed PostgreSQL"),
        value("mysql", "the installed MariaDB or MySQL"),
        value("redis", "the installed Redis or Valkey"),
        value("mongodb", "the installed MongoDB"),
    ]),
    keys(&["schemas.format"]).accept(&[
        value("avro", "Avro, in its binary encoding"),
        value("protobuf", "Protocol Buffers, proto2 or proto3"),
        value("json", "JSON that a JSON Schema validates"),
    ]),
    keys(&["pipelines.aggregate.function"]).accept(&[
        value("count", "a key's result is the number of its inputs"),
        value("sum", "a key's result is the sum of one part of its inputs"),
        value("last", "a key's result is one part of its last input"),
    ]),
    keys(&["pipelines.order"]).accept(&[
        value("key", "inputs with the same key have their results in order"),
        value("partition", "the inputs of each partition have their results in order"),
    ]),
    keys(&["pipelines.guarantee"]).accept(&[
        value("at-least-once", "every input record has one result or more"),
        value("at-most-once", "no input record has more than one result"),
        value("exactly-once", "every input record has exactly one result"),
    ]),
    keys(&["measures.aggregate"]).accept(&[
        value("max", "the greatest of the values"),
        value("min", "the least of the values"),
        value("mean", "the mean of the values"),
        value("last", "the last of the values"),
        value("p50", "the median of the values"),
        value("p95", "95 % of the values are not above it"),
        value("p99", "99 % of the values are not above it"),
        value("p99.9", "99.9 % of the values are not above it"),
    ]),
    keys(&["cluster.hardware", "cluster.hardware.profile"]).accept(&[
        value(
            "linkedin-2014",
            "six cores, six hard disks and 1 Gbit/s, as in LinkedIn's benchmark of 2014, to which its network latency \
             and some CPU costs are fitted",
        ),
        value(
            "i3en.2xlarge",
            "eight virtual cores, two NVMe disks and 25 Gbit/s, as in Confluent's benchmark of 2020, to which its \
             network latency, fsync and stalls are fitted",
        ),
        value(
            "m5.xlarge",
            "a typical cloud node: four virtual cores, and a network disk of 125 MB/s",
        ),
        value("laptop", "all nodes on one laptop with a flash disk"),
    ]),
    keys(&["producers.keys"]).accept(&[value(
        "none",
        "records have no key, and go to the partition that the producer chooses",
    )]),
    keys(&["producers.keys.distribution"]).accept(&[
        value("uniform", "each key is as frequent as any other"),
        value(
            "zipf",
            "key number k has weight 1/k^exponent: a few keys are frequent, most are rare",
        ),
        value(
            "hot",
            "one key has `share` of all records, and the others have the rest evenly",
        ),
    ]),
    keys(&["producers.rate_file.series"]).accept(&[value("all", "the sum of all series of the file")]),
    keys(&["producers.rate_file.decimal"]).accept(&[
        value("point", "`1,234.5` is a number"),
        value("comma", "`1.234,5` is a number"),
    ]),
    keys(&["producers.rate_file.dates"]).accept(&[
        value("day-first", "`01/02/2024` is in February"),
        value("month-first", "`01/02/2024` is in January"),
    ]),
    keys(&["consumers.schedule.seek"]).accept(&[
        value("beginning", "the first offset of each partition"),
        value("end", "the end of each partition: existing records are skipped"),
    ]),
    keys(&["consumers.schedule.pause", "consumers.schedule.resume"])
        .accept(&[value("all", "all partitions that the consumer reads")]),
    keys(&["workers.program"]).accept(&[
        value("plain", "works on each record once; a record that fails is skipped"),
        allowing(
            "retry-topic",
            "copies a failed record to a retry topic, where it waits for its next attempt, and after its last attempt \
             to a dead-letter topic; its partition goes on meanwhile",
            "later records of a key pass one that waits (`retry-key-order`); a crash between the copy and the commit \
             copies once more (`duplicate-hop`)",
        ),
        value(
            "blocking-retry",
            "tries a failed record again before anything else: the order of keys is kept, and the partition waits; \
             after its last attempt the record goes to a dead-letter topic, or is skipped if there is none",
        ),
        value(
            "batch",
            "processes several records at once; if one fails, the whole batch is tried again until all of it succeeds",
        ),
        value(
            "aggregator",
            "counts records by key and sends each new count to another topic; counts are in memory, and restart when \
             it is assigned a partition",
        ),
        value(
            "transform",
            "sends one record with the same key to `output_topic` for each record that it reads",
        ),
    ]),
    keys(&["workers.commit"]).accept(&[value(
        "transaction",
        "the offset is committed in one transaction with the records that were sent: exactly once, for \
             `read_committed` readers",
    )]),
    keys(&["producers.transactions.id"]).accept(&[value("stable", STABLE_ID), value("random", RANDOM_ID)]),
    keys(&["producers.transactions.on_fenced"]).accept(&[value("reinitialize", REINITIALIZE), value("stop", STOP)]),
    keys(&["workers.transactions.id"]).accept(&[value("stable", STABLE_ID), value("random", RANDOM_ID)]),
    keys(&["workers.transactions.on_fenced"]).accept(&[value("reinitialize", REINITIALIZE), value("stop", STOP)]),
    keys(&["workers.commit"]).accept(&[
        allowing(
            "before",
            "the offset is committed before the work: at most once",
            "a crash skips records in progress (`skipped-processing`, `terminal-outcome`, `hop-before-commit`)",
        ),
        allowing(
            "after",
            "the offset is committed after the work: at least once",
            "a crash or a rebalance repeats what was not committed yet (`reprocessed`)",
        ),
        allowing(
            "async",
            "the offset is committed after the work, and nobody waits for the answer, not even on revocation: at \
             least once",
            "a crash or a rebalance repeats what was not committed yet (`reprocessed`)",
        ),
        allowing(
            "auto",
            "the consumer commits by itself what earlier polls returned, every `auto.commit.interval.ms`: at least \
             once, as long as the work is done before the next poll",
            "a crash or a rebalance repeats up to an interval of work (`reprocessed`)",
        ),
        allowing(
            "async-pool",
            "tasks process records concurrently, while a timer commits the highest position polled: a known mistake",
            "a crash skips records in progress (`skipped-processing`, `terminal-outcome`); records of a key are \
             processed in another order (`retry-key-order`)",
        ),
        allowing(
            "none",
            "no offset is ever committed",
            "the next owner of a partition begins at `auto.offset.reset`, and works on everything again \
             (`reprocessed`)",
        ),
    ]),
    keys(&["producers.config.acks"]).accept(&[
        allowing(
            "0",
            "the producer waits for no answer, and counts a record as sent once its request is written",
            "any loss (`lost-write`)",
        ),
        allowing(
            "1",
            "the leader responds once its own log has the record",
            "a leader that changes or loses power before followers have the record loses it (`lost-write`)",
        ),
        allowing(
            "all",
            "the leader responds once all in-sync replicas have the record, and refuses writes while the ISR is \
             smaller than `min.insync.replicas`",
            "unclean leader election, and power losses of all replicas in sync before a flush, lose records \
             (`lost-write`)",
        ),
        allowing(
            "-1",
            "the same as `all`",
            "unclean leader election, and power losses of all replicas in sync before a flush, lose records \
             (`lost-write`)",
        ),
    ]),
    keys(&["consumers.config.auto.offset.reset"]).accept(&[
        value(
            "earliest",
            "a consumer without a valid offset starts at the log start offset",
        ),
        allowing(
            "latest",
            "a consumer without a valid offset starts at the end of the log",
            "a group without a position skips existing records (`poll-skip`)",
        ),
        value(
            "none",
            "without a valid offset, poll fails and the application must seek; `thrown-out` reports one that does not",
        ),
    ]),
    keys(&["consumers.config.isolation.level"]).accept(&[
        value(
            "read_uncommitted",
            "records are returned up to the high watermark, those of open and aborted transactions included",
        ),
        value(
            "read_committed",
            "records are returned up to the last stable offset, without those of aborted transactions",
        ),
    ]),
    keys(&["consumers.config.share.acknowledgement.mode"]).accept(&[
        value(
            "implicit",
            "the next poll or commit accepts every record of the last poll",
        ),
        value(
            "explicit",
            "the program accepts, releases, rejects or renews each record before it polls again",
        ),
    ]),
    keys(&["consumers.config.share.acquire.mode"]).accept(&[
        value(
            "batch_optimized",
            "a fetch acquires whole batches, even beyond `max.poll.records`",
        ),
        value("record_limit", "a fetch acquires at most `max.poll.records` records"),
    ]),
    keys(&["workers.share.on_failure"]).accept(&[
        value(
            "release",
            "a record that fails is delivered again, up to `share.delivery.count.limit` times in all",
        ),
        value(
            "reject",
            "a record that fails is archived, with a dead letter if the group has a topic for those",
        ),
        value("accept", "a record that fails is skipped"),
    ]),
    keys(&["workers.autoscale.type"]).accept(&[
        value(
            "kafka",
            "without a `topic`, it counts the topics in which the group has a commit",
        ),
        value(
            "apache-kafka",
            "its `topic` may be a list with commas. Without one, it counts every topic, and fails while the group is \
             empty",
        ),
    ]),
    keys(&["workers.autoscale.offsetResetPolicy"]).accept(&[
        value(
            "latest",
            "a partition without a commit lags by 1, which keeps the group above zero",
        ),
        value("earliest", "a partition without a commit lags by its retained records"),
    ]),
    keys(&[
        "workers.autoscale.scaleUp.selectPolicy",
        "workers.autoscale.scaleDown.selectPolicy",
    ])
    .accept(&[
        value("Max", "the policy that allows the largest change applies"),
        value("Min", "the policy that allows the smallest change applies"),
        value("Disabled", "Kubernetes never scales in this direction"),
    ]),
    keys(&["workers.autoscale.scaleUp.policies.type"]).accept(&[
        value("Pods", "`value` is a number of workers"),
        value("Percent", "`value` is per cent of the workers at the period's start"),
    ]),
    keys(&["consumers.config.group.protocol"]).accept(&[
        value("classic", "members join, and one of them assigns the partitions"),
        value(
            "consumer",
            "members send heartbeats, and the coordinator assigns the partitions (KIP-848)",
        ),
    ]),
    keys(&["cluster.config.group.consumer.migration.policy"]).accept(&[
        value("disabled", "a group keeps its protocol as long as it has members"),
        value(
            "downgrade",
            "a group becomes a classic one when its last member of the consumer protocol goes",
        ),
        value(
            "upgrade",
            "a classic group changes to the consumer protocol when the first member with that protocol joins",
        ),
        value("bidirectional", "both `upgrade` and `downgrade`"),
    ]),
    keys(&["consumers.config.group.remote.assignor"]).accept(&[
        value(
            "uniform",
            "the coordinator balances the partitions over the members, and moves as few as possible",
        ),
        value(
            "range",
            "the coordinator gives each member a range of each topic's partitions",
        ),
    ]),
    keys(&["consumers.config.partition.assignment.strategy"]).accept(&[
        value("range", "each member has a range of each topic's partitions"),
        value("roundrobin", "the partitions of all topics are assigned round-robin"),
        value(
            "sticky",
            "balances the partitions and moves as few as possible, but members revoke all of theirs in each rebalance",
        ),
        value(
            "cooperative-sticky",
            "as `sticky`, but members keep their partitions through a rebalance, and give up only those that move \
             (KIP-429)",
        ),
    ]),
    keys(&["topics.config.cleanup.policy", "cluster.config.log.cleanup.policy"]).accept(&[
        value("delete", "records are deleted by age and size"),
        value("compact", "keeps only the latest record of each key"),
        value(
            "compact,delete",
            "keeps the latest record of each key, and also deletes by age and size",
        ),
        value("delete,compact", "the same as `compact,delete`"),
    ]),
    keys(&[
        "topics.config.message.timestamp.type",
        "cluster.config.log.message.timestamp.type",
    ])
    .accept(&[
        value("CreateTime", "a record has the time at which its producer made it"),
        value(
            "LogAppendTime",
            "a record has the time at which the leader appended it, by the leader's clock",
        ),
    ]),
    keys(&["producers.config.compression.type"]).accept(&[
        value("none", "records are sent as they are"),
        value("gzip", "each batch is compressed by gzip: small and slow"),
        value("snappy", "each batch is compressed by snappy: fast, and not as small"),
        value("lz4", "each batch is compressed by lz4: the fastest"),
        value(
            "zstd",
            "each batch is compressed by zstd: nearly as small as gzip, and much faster",
        ),
    ]),
    keys(&["producers.config.partitioner.class"]).accept(&[
        value(
            "murmur2",
            "the hash of Kafka's Java client, and the default of most others",
        ),
        value(
            "crc32",
            "the hash of librdkafka's default (`consistent_random`), on which the clients for Python, Go and .NET of \
             Confluent build",
        ),
        value("fnv1a", "the hash of Sarama's default, a client for Go"),
    ]),
    keys(&["topics.config.compression.type", "cluster.config.compression.type"]).accept(&[
        value("producer", "batches stay as their producer has compressed them"),
        value("uncompressed", "the leader decompresses every batch"),
        value(
            "gzip",
            "the leader recompresses other batches with gzip: small and slow",
        ),
        value(
            "snappy",
            "the leader recompresses other batches with snappy: fast, and not as small",
        ),
        value("lz4", "the leader recompresses other batches with lz4: the fastest"),
        value(
            "zstd",
            "the leader recompresses other batches with zstd: nearly as small as gzip, and much faster",
        ),
    ]),
    keys(&["cluster.config.replica.selector.class"]).accept(&[value(
        "org.apache.kafka.common.replica.RackAwareReplicaSelector",
        "a leader sends a consumer to an in-sync replica in its `client.rack`",
    )]),
    keys(&["faults.elect_leaders.type"]).accept(&[
        value("preferred", "a partition's first replica leads it, if that is in sync"),
        allowing(
            "unclean",
            "any live replica leads a partition that has no leader",
            "the records that it lacks are lost (`lost-write`)",
        ),
    ]),
    keys(&["faults.reset_offsets.to"]).accept(&[
        value("earliest", "the log start offset"),
        value("latest", "the high watermark"),
    ]),
    keys(&["faults.throttle_replication.side"]).accept(&[
        value("both", "leaders and followers each keep to the rate"),
        value(
            "leader",
            "the rate limits what a leader sends to all of its followers together",
        ),
        value(
            "follower",
            "the rate limits what a follower fetches from all of its leaders together",
        ),
    ]),
    keys(&["internal_topics.name"]).accept(&[
        value("__consumer_offsets", "holds groups and their committed offsets"),
        value("__transaction_state", "holds the state of each transactional id"),
        value("__share_group_state", "holds the delivery state of share groups"),
    ]),
    keys(&["producers.config.trial.client", "consumers.config.trial.client"]).accept(&[
        library(Library::Java),
        library(Library::Java2),
        library(Library::Librdkafka),
        library(Library::Sarama),
        library(Library::FranzGo),
        library(Library::KafkaGo),
        library(Library::KafkaJs),
        library(Library::KafkaPython),
        library(Library::KafkaPython2),
        library(Library::Aiokafka),
        library(Library::Spring),
    ]),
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
