//! The keys of the cluster and its topics.

use crate::scenario::Profile;
use crate::toml_file::kafka_keys::Kind;
use crate::toml_file::keys::{Default::*, Form, Section, Settings, Type::*, key};

const TOPIC_NAME: Form = Form {
    words: "name of a topic, as Kafka allows it",
    pattern: r"^(?!__)(?!\.{1,2}$)[A-Za-z0-9._-]{1,249}$",
};

/// The settings of nodes.
pub const BROKER_SETTINGS: Settings = Settings {
    kind: Kind::Broker,
    derived: &[],
};

/// The settings of topics.
pub const TOPIC_SETTINGS: Settings = Settings {
    kind: Kind::Topic,
    derived: &[],
};

/// `[cluster]`
pub const CLUSTER: Section = Section {
    name: "cluster",
    meaning: "the nodes and what they run on",
    rules: &[],
    keys: &[
        key("brokers", Whole(1, 100), Value("3"), "how many brokers"),
        key(
            "controllers",
            Whole(1, 100),
            Words("3, or the largest odd number of brokers below"),
            "how many brokers, from the first, are voters of the metadata quorum too",
        ),
        key(
            "dedicated_controllers",
            Whole(0, 100),
            Value("0"),
            "how many dedicated controllers; 0 lets brokers do it",
        ),
        key(
            "config",
            Settings(&BROKER_SETTINGS),
            Value("{}"),
            "settings of every node",
        ),
        key(
            "hardware",
            Either(&[Word(Profile::NAMES), Table(&HARDWARE)]),
            Value("{}"),
            "hardware costs: the name of a known machine, or a table",
        ),
        key("network", Table(&NETWORK), Value("{}"), "baseline latency"),
    ],
};

/// `[cluster.hardware]`
pub const HARDWARE: Section = Section {
    name: "cluster.hardware",
    meaning: "costs of one node's hardware",
    rules: &[],
    keys: &[
        key(
            "profile",
            Word(Profile::NAMES),
            Words("none"),
            "the machine whose figures replace the defaults of omitted keys",
        ),
        key(
            "cpu_per_request",
            Duration,
            Value("\"20us\""),
            "CPU time of one request or response",
        ),
        key(
            "cpu_per_byte",
            Nanoseconds,
            Value("\"1ns\""),
            "CPU time of each byte in it; may be a fraction of a nanosecond; codecs (`compression.type`) cost extra",
        ),
        key(
            "cores",
            Whole(1, 1_024),
            Words("none: a node works on one message after the other"),
            "how many messages a broker works on at a time: one per connection, limited by its threads \
             (`num.network.threads`, `num.io.threads`); clients then pay no `cpu_per_byte`",
        ),
        key(
            "cpu_per_sent_record",
            Duration,
            Value("\"0s\""),
            "time that a producer of the file takes to send one record; it sends no faster",
        ),
        key(
            "cpu_per_read_record",
            Duration,
            Value("\"0s\""),
            "time that a consumer of the file takes to read one record",
        ),
        key(
            "nic",
            Bandwidth,
            Value("\"125MB/s\""),
            "bandwidth of the network card, each way",
        ),
        key(
            "shared_nic",
            Boolean,
            Value("false"),
            "connections share the network cards, as with TCP; else one message passes after the other",
        ),
        key("disk", Bandwidth, Value("\"200MB/s\""), "bandwidth of a disk"),
        key(
            "disks",
            Whole(1, 64),
            Value("1"),
            "how many disks a node has (`log.dirs`): a new partition goes to the one with the fewest",
        ),
        key(
            "dirty_limit",
            Bytes(0, u64::MAX),
            Words("none: a write waits for the disk"),
            "how much the page cache takes while the disk writes it, before writers wait (Linux `vm.dirty_ratio`); what was \
             written is then read from memory, and fsyncs do not wait for each other",
        ),
        key(
            "disk_size",
            Bytes(1, u64::MAX),
            Words("no limit"),
            "total disk capacity: a broker that fills it halts, and starts again with more room when all faults are \
             over",
        ),
        key(
            "disk_price",
            Number(0.0, f64::MAX),
            Words("none"),
            "what a GB of disk costs for a month, in any currency: `trial capacity` says what the records of a design cost",
        ),
        key(
            "fsync",
            Duration,
            Value("\"2ms\""),
            "time of one fsync besides the bytes that it writes; with `fsync_p99` its median",
        ),
        key(
            "fsync_p99",
            PositiveDuration,
            Words("none: every fsync takes the same time"),
            "99th percentile of fsync time",
        ),
        key(
            "stall_every",
            PositiveDuration,
            Words("never"),
            "mean time between two stalls of a process, as by garbage collection or a neighbour on the machine",
        ),
        key(
            "stall",
            PositiveDuration,
            Value("\"10ms\""),
            "median time of a stall; one in a hundred lasts ten times as long",
        ),
    ],
};

/// `[cluster.network]`
pub const NETWORK: Section = Section {
    name: "cluster.network",
    meaning: "the network between nodes",
    rules: &[],
    keys: &[
        key(
            "latency_min",
            Duration,
            Value("\"200us\""),
            "the shortest one-way latency",
        ),
        key(
            "latency_mean",
            Duration,
            Value("\"500us\""),
            "the mean one-way latency; the excess is exponentially distributed",
        ),
    ],
};

/// `[[topics]]`
pub const TOPIC: Section = Section {
    name: "topics",
    meaning: "a topic",
    rules: &[],
    keys: &[
        key("name", Form(&TOPIC_NAME), Required, "its name"),
        key("partitions", Whole(1, 10_000), Value("1"), "how many partitions"),
        key(
            "replication_factor",
            Whole(1, 1_000),
            Words("3, or the number of brokers if smaller"),
            "how many replicas of each",
        ),
        key("config", Settings(&TOPIC_SETTINGS), Value("{}"), "its settings"),
    ],
};
