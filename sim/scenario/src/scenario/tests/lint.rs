//! Tests each lint rule with a scenario that triggers the warning, and with the settings that remove it.

use super::*;

/// A scenario as a list of `(table, keys)`. Later keys replace earlier ones; the table `""` is the top level.
type Keys<'a> = &'a [(&'a str, &'a str)];

const BASE: Keys<'static> = &[
    ("", "teaches = 'x'"),
    ("topics", "name = 't', partitions = 2"),
    ("producers", "name = 'p', topic = 't', rate = 10"),
    ("workers", "name = 'w', topics = ['t']"),
];

fn file(layers: &[Keys<'_>]) -> String {
    let mut tables = std::collections::BTreeMap::<&str, toml::Table>::new();
    for (table, keys) in BASE.iter().chain(layers.iter().copied().flatten()) {
        let keys: toml::Value = format!("{{ {keys} }}").parse().expect(keys);
        tables
            .entry(table)
            .or_default()
            .extend(keys.as_table().unwrap().clone());
    }
    let mut top = tables.remove("").unwrap();
    for (name, table) in tables {
        let value = if name == "cluster" {
            table.into()
        } else {
            vec![table].into()
        };
        top.insert(name.to_owned(), value);
    }
    top.to_string()
}

fn messages(layers: &[Keys<'_>]) -> Vec<String> {
    let found = warnings_of(&file(layers)).into_iter();
    found.map(|problem| problem.message).collect()
}

#[track_caller]
fn warns(expected: &str, problem: Keys<'_>, cures: &[Keys<'_>]) {
    let found = messages(&[problem]);
    assert!(found.iter().any(|message| message.contains(expected)), "{found:#?}");
    for cure in cures {
        let found = messages(&[problem, cure]);
        assert!(!found.iter().any(|it| it.contains(expected)), "{cure:?}: {found:#?}");
    }
}

const APPEND_TIME: Keys<'static> = &[("topics", "config = { 'message.timestamp.type' = 'LogAppendTime' }")];
const MORE_PARTITIONS: (&str, &str) = (
    "faults",
    "at = '20s', create_partitions = { topic = 't', partitions = 4 }",
);
const GZIP: Keys<'static> = &[("producers", "config = { 'compression.type' = 'gzip' }")];

#[test]
fn the_base_is_clean() {
    assert_eq!(messages(&[]), [""; 0]);
}

#[test]
fn timestamps_that_the_broker_rejects() {
    let cures = [
        APPEND_TIME,
        &[("topics", "config = { 'message.timestamp.after.max.ms' = 10800000 }")],
        &[("faults", "clock = { target = 'client p/1', jump = '59m' }")],
        &[("faults", "clock = { target = 'client w/1', jump = '2h' }")],
        &[("faults", "clock = { target = ['all', 'client p/1'], jump = '2h' }")],
        &[("producers", "stop = '10s'")],
    ];
    for clock in ["target = 'client p/1', jump = '2h'", "target = 'all', jump = '-2h'"] {
        let fault = format!("at = '20s', clock = {{ {clock} }}");
        warns("INVALID_TIMESTAMP", &[("faults", &fault)], &cures);
    }
    let late_events = [
        ("topics", "config = { 'message.timestamp.before.max.ms' = 1000 }"),
        ("producers", "timestamps = { behind = '5s' }"),
    ];
    warns("INVALID_TIMESTAMP", &late_events, &[APPEND_TIME]);
}

#[test]
fn timestamps_beyond_retention() {
    warns(
        "the retention check at 30s deletes them",
        &[("faults", "at = '0s', clock = { target = 'client p/1', jump = '-365d' }")],
        &[
            APPEND_TIME,
            &[("topics", "config = { 'retention.ms' = -1 }")],
            &[("topics", "config = { 'cleanup.policy' = 'compact' }")],
            &[("producers", "count = 2")],
            &[("faults", "at = '5s'")],
            &[("faults", "for = '5s'")],
            &[("", "expect = ['deleted-unread']")],
        ],
    );
}

#[test]
fn a_coordinator_without_a_replica() {
    for fault in ["kill = 'the coordinator of w'", "stop = 'broker 2'"] {
        warns(
            "`__consumer_offsets` has one replica",
            &[
                ("cluster", "config = { 'offsets.topic.replication.factor' = 1 }"),
                ("faults", &format!("at = '9s', {fault}")),
            ],
            &[&[("cluster", "config = {}")]],
        );
    }
}

#[test]
fn an_outage_that_outlasts_the_delivery_timeout() {
    warns(
        "needs all replicas in sync",
        &[
            ("", "duration = '5m'"),
            ("topics", "config = { 'min.insync.replicas' = 3 }"),
            ("faults", "at = '9s', kill = 'broker 2'"),
        ],
        &[
            &[("faults", "for = '1m'")],
            &[("producers", "config = { acks = 1 }")],
            &[("topics", "config = { 'min.insync.replicas' = 2 }")],
        ],
    );
}

#[test]
fn latest_skips_on_new_partitions() {
    warns(
        "skips any records",
        &[
            ("workers", "consumer = { 'auto.offset.reset' = 'latest' }"),
            MORE_PARTITIONS,
        ],
        &[
            &[("workers", "consumer = { 'auto.offset.reset' = 'earliest' }")],
            &[("producers", "stop = '10s'")],
        ],
    );
}

#[test]
fn batches_that_exceed_a_segment() {
    let small = ("topics", "config = { 'segment.bytes' = 2000000 }");
    let large = ("producers", "config = { 'batch.size' = 3000000 }");
    warns(
        "exceeds `segment.bytes`",
        &[small, large],
        &[&[("topics", "config = { 'segment.bytes' = 3000000 }")]],
    );
}

#[test]
fn records_that_are_too_large() {
    let large = ("producers", "rate = 0.1, record_size = 1048570");
    let raised = ("producers", "config = { 'max.request.size' = 2000000 }");
    warns("`max.request.size`", &[large], &[&[raised]]);
    warns(
        "`max.message.bytes`",
        &[large, raised],
        &[GZIP, &[("cluster", "config = { 'message.max.bytes' = 2000000 }")]],
    );
}

#[test]
fn polls_that_take_too_long() {
    let interval = ("workers", "consumer = { 'max.poll.interval.ms' = 10000 }");
    let cures: [Keys<'_>; 3] = [
        &[(
            "workers",
            "consumer = { 'max.poll.interval.ms' = 10000, 'max.poll.records' = 10 }",
        )],
        &[("workers", "commit = 'async-pool'")],
        &[("producers", "rate = 1")],
    ];
    let expected = "longer than `max.poll.interval.ms`";
    warns(expected, &[interval, ("workers", "processing = '500ms'")], &cures);
    let service = [
        interval,
        ("workers", "service = 's'"),
        ("services", "name = 's', latency = '500ms'"),
    ];
    warns(expected, &service, &cures);
    warns(
        expected,
        &[
            interval,
            ("workers", "program = 'blocking-retry', backoff = '9s', failure = 0.1"),
        ],
        &[&[("workers", "failure = 0")]],
    );
}

#[test]
fn more_load_than_capacity() {
    let slow = ("workers", "processing = '150ms'");
    warns(
        "receives 10 records/s but can process at most 6.67",
        &[slow],
        &[
            &[("workers", "count = 2")],
            &[("workers", "commit = 'async-pool'")],
            &[("producers", "stop = '20s'")],
            &[("producers", "backpressure = { group = 'w', lag = 10 }")],
        ],
    );
    warns(
        "the hottest key",
        &[
            slow,
            ("workers", "count = 2"),
            ("producers", "keys = { distribution = 'hot', count = 99, share = 0.9 }"),
        ],
        &[&[(
            "producers",
            "keys = { distribution = 'hot', count = 99, share = 0.9, salted = 9 }",
        )]],
    );
    let consumer = ("consumers", "name = 'c', topic = 't', processing = '150ms'");
    warns("`c` receives", &[consumer], &[&[("consumers", "count = 2")]]);
    let narrow = [
        ("cluster", "hardware = { nic = '1MB/s' }"),
        ("producers", "record_size = 200000"),
    ];
    warns("its `nic` carries", &narrow, &[GZIP]);
}

#[test]
fn compaction_that_never_happens() {
    let config = |more: &str| format!("config = {{ 'cleanup.policy' = 'compact'{more} }}");
    for cure in [
        "'max.compaction.lag.ms' = 9000",
        "'segment.ms' = 15000",
        "'segment.index.bytes' = 48",
    ] {
        let cure = config(&format!(", {cure}"));
        warns("never compacted", &[("topics", &config(""))], &[&[("topics", &cure)]]);
    }
}

#[test]
fn retention_that_comes_too_late_or_too_early() {
    let short = ("topics", "config = { 'retention.ms' = 40000, 'segment.ms' = 5000 }");
    let often = ("cluster", "config = { 'log.retention.check.interval.ms' = 5000 }");
    warns("no later retention check", &[short], &[&[often]]);
    warns(
        "misses records",
        &[
            short,
            often,
            (
                "workers",
                "start = '55s', consumer = { 'auto.offset.reset' = 'earliest' }",
            ),
        ],
        &[
            &[(
                "workers",
                "start = '20s', consumer = { 'auto.offset.reset' = 'earliest' }",
            )],
            &[("topics", "config = { 'retention.ms' = 40000 }")],
        ],
    );
}

#[test]
fn records_without_a_key_that_load_one_member_at_a_time() {
    warns(
        "go to one partition at a time",
        &[("workers", "count = 2, processing = '180ms'")],
        &[
            &[("producers", "keys = { distribution = 'uniform', count = 1000 }")],
            &[("producers", "config = { 'batch.size' = 1000 }")],
            &[("workers", "processing = '50ms'")],
            // The next two cases overload the workers whether or not records have keys, so this warning does not apply.
            &[("workers", "count = 1")],
            &[("workers", "processing = '300ms'")],
        ],
    );
}

#[test]
fn retention_without_a_closed_segment() {
    warns(
        "retention deletes nothing while more arrive",
        &[("topics", "config = { 'retention.ms' = 20000 }")],
        &[
            &[("topics", "config = { 'retention.ms' = 20000, 'segment.ms' = 5000 }")],
            &[("topics", "config = { 'retention.ms' = 600000 }")],
            &[("producers", "stop = '5s'")],
        ],
    );
    warns(
        "outgrow `retention.bytes`",
        &[("topics", "config = { 'retention.bytes' = 10000 }")],
        &[
            &[("topics", "config = { 'retention.bytes' = 10000, 'segment.ms' = 5000 }")],
            &[("producers", "rate = 1")],
        ],
    );
}

#[test]
fn a_disk_that_is_too_small() {
    warns(
        "whose disk of 10.0 MB fills",
        &[
            ("cluster", "hardware = { disk_size = '10MB' }"),
            ("topics", "config = { 'retention.bytes' = 1000000 }"),
        ],
        &[
            &[(
                "topics",
                "config = { 'retention.bytes' = 1000000, 'segment.bytes' = 1048576 }",
            )],
            &[("topics", "config = { 'retention.ms' = 60000, 'segment.ms' = 60000 }")],
            &[(
                "topics",
                "config = { 'cleanup.policy' = 'compact', 'segment.ms' = 60000 }",
            )],
            &[("producers", "stop = '50s'")],
            GZIP,
        ],
    );
}

#[test]
fn members_without_a_partition_or_a_place() {
    let more = (
        "faults",
        "at = '9s', create_partitions = { topic = 't', partitions = 4 }",
    );
    warns("have no partition", &[("workers", "count = 4")], &[&[more]]);
    warns(
        "GROUP_MAX_SIZE_REACHED",
        &[
            ("workers", "count = 2"),
            ("cluster", "config = { 'group.max.size' = 1 }"),
        ],
        &[&[("workers", "consumer = { 'group.protocol' = 'consumer' }")]],
    );
}

#[test]
fn a_single_key() {
    warns(
        "a single key",
        &[("producers", "keys = { distribution = 'uniform', count = 1 }")],
        &[
            &[(
                "producers",
                "keys = { distribution = 'uniform', count = 1, salted = 50 }",
            )],
            &[("topics", "partitions = 1")],
        ],
    );
}

#[test]
fn fetches_that_wait_in_vain() {
    let small = "consumer = { 'fetch.min.bytes' = 5000, 'max.partition.fetch.bytes' = 1000 }";
    warns(
        "cannot reach",
        &[("workers", small)],
        &[&[("producers", "record_size = 6000")]],
    );
    warns(
        "exceeds `request.timeout.ms`",
        &[("workers", "consumer = { 'fetch.max.wait.ms' = 40000 }")],
        &[&[(
            "workers",
            "consumer = { 'fetch.max.wait.ms' = 40000, 'request.timeout.ms' = 50000 }",
        )]],
    );
}

#[test]
fn a_problem_of_some_seeds_names_one_of_them() {
    for counts in ["[1, 4]", "[4, 1]"] {
        let keys = [("workers", &*format!("count = {counts}"))];
        let [message] = &messages(&[&keys])[..] else {
            panic!("{counts}")
        };
        let seed = message
            .strip_suffix(')')
            .and_then(|it| it.rsplit_once("(seed "))
            .expect(message)
            .1;
        assert_eq!(read(&file(&[&keys])).case(seed.parse().unwrap()).workers[0].count, 4);
    }
}

const TRANSACTIONAL: (&str, &str) = ("producers", "config = { 'transactional.id' = 'a' }");

#[test]
fn readers_of_transactions_choose_an_isolation_level() {
    warns(
        "also reads the aborted records",
        &[TRANSACTIONAL],
        &[
            &[("workers", "consumer = { 'isolation.level' = 'read_committed' }")],
            &[("workers", "consumer = { 'isolation.level' = 'read_uncommitted' }")],
        ],
    );
}

#[test]
fn transactions_end_before_their_timeout() {
    warns(
        "outlast `transaction.timeout.ms`",
        &[TRANSACTIONAL, ("producers", "transactions = { duration = '1m' }")],
        &[&[("producers", "transactions = { duration = '10s' }")]],
    );
}

#[test]
fn programs_with_one_transactional_id_do_not_both_persist() {
    warns(
        "fence each other",
        &[TRANSACTIONAL, ("workers", "name = 'a', commit = 'transaction'")],
        &[
            &[("workers", "name = 'b'")],
            &[("producers", "transactions = { on_fenced = 'stop' }")],
        ],
    );
}

#[test]
fn offsets_are_sent_with_the_group_metadata() {
    warns(
        "can still commit",
        &[(
            "workers",
            "commit = 'transaction', transactions = { group_metadata = false }",
        )],
        &[&[("workers", "transactions = {}")]],
    );
}

const KEYS: &str = "keys = { distribution = 'uniform', count = 10 }";

#[test]
fn a_library_that_ignores_keys() {
    warns(
        "`p` (kafka-go) deals records out in turn",
        &[
            ("producers", KEYS),
            ("producers", "config = { 'trial.client' = 'kafka-go' }"),
        ],
        &[
            &[(
                "producers",
                "config = { 'trial.client' = 'kafka-go', Balancer = 'Murmur2Balancer' }",
            )],
            &[("topics", "partitions = 1")],
            &[("", "expect = ['out-of-order']")],
        ],
    );
}

#[test]
fn libraries_that_hash_keys_differently() {
    let problems = |one: &str, other: &str| {
        let text = format!(
            "topics = [{{ name = 't', partitions = 2 }}]\nworkers = [{{ name = 'w', topics = ['t'] }}]\nproducers = [\n\
             {{ name = 'a', topic = 't', rate = 1, {KEYS}, config = {{ 'trial.client' = {one} }} }},\n\
             {{ name = 'b', topic = 't', rate = 1, {KEYS}, config = {{ 'trial.client' = {other} }} }}]"
        );
        let found = warnings_of(&text).into_iter();
        found.map(|problem| format!("{problem:?}")).collect::<String>()
    };
    let found = problems("'librdkafka'", "'java'");
    assert!(
        found.contains("`a` (librdkafka) hashes keys with CRC32, and `b` (Java) with murmur2"),
        "{found}"
    );
    assert!(found.contains("murmur2_random"), "{found}");
    assert_eq!(problems("'librdkafka', partitioner = 'murmur2_random'", "'java'"), "");
    assert!(problems("'sarama'", "'kafkajs'").contains("FNV-1a"));
    assert_eq!(problems("'franz-go'", "'kafkajs'"), "");
}

#[test]
fn a_library_that_commits_the_record_in_progress() {
    warns(
        "librdkafka commits in the background",
        &[("workers", "consumer = { 'trial.client' = 'librdkafka' }")],
        &[
            &[("workers", "commit = 'after'")],
            &[(
                "workers",
                "consumer = { 'trial.client' = 'librdkafka', 'enable.auto.offset.store' = false }",
            )],
            &[("", "expect = ['skipped']")],
        ],
    );
}

#[test]
fn a_warning_has_the_names_of_its_library() {
    warns(
        "`Consumer.Offsets.Initial` applies again",
        &[("workers", "commit = 'none', consumer = { 'trial.client' = 'sarama' }")],
        &[&[("workers", "commit = 'after'")]],
    );
}

#[test]
fn what_kafka_go_does_not_read_and_does_not_drop() {
    const KAFKA_GO: &str = "consumer = { 'trial.client' = 'kafka-go', IsolationLevel = 'ReadCommitted' }";
    warns(
        "kafka-go does not drop them",
        &[TRANSACTIONAL, ("workers", KAFKA_GO)],
        &[&[("workers", "consumer = { 'trial.client' = 'librdkafka' }")]],
    );
    warns(
        "until its group next rebalances",
        &[("workers", KAFKA_GO), MORE_PARTITIONS],
        &[&[(
            "workers",
            "consumer = { 'trial.client' = 'kafka-go', WatchPartitionChanges = true }",
        )]],
    );
}

#[test]
fn events_cost_more_among_thousands_of_partitions() {
    let seconds_per_event = |partitions: &str| {
        let cost = cost::estimate(&read(&file(&[&[
            ("topics", partitions),
            ("workers", "commit = 'auto'"),
        ]])));
        cost.wall.as_secs_f64() / cost.events as f64
    };
    let ratio = seconds_per_event("partitions = 1600") / seconds_per_event("partitions = 16");
    assert!((1.99..2.01).contains(&ratio), "{ratio}");
}
