//! Tests of importing the `--describe` output of Kafka's tools.

mod current_state;
mod damaged;

use broker_core::config::GroupProtocol;
use sim_scenario::scenario::Topic;

use super::*;

const TOPICS: &str = include_str!("shop/topics.txt");
const GROUPS: &str = include_str!("shop/groups.txt");
const BROKERS: &str = include_str!("shop/brokers.txt");
const SHOP: [(&str, &str); 3] = [("topics.txt", TOPICS), ("groups.txt", GROUPS), ("brokers.txt", BROKERS)];
const SESSIONS: [&str; 3] = [
    include_str!("2.8.txt"),
    include_str!("3.9.txt"),
    include_str!("4.4.txt"),
];

fn pasted(text: &str) -> Scenario {
    imported(&[("f", text)]).1
}

fn topic<'a>(scenario: &'a Scenario, name: &str) -> &'a Topic {
    scenario.topics.iter().find(|topic| topic.name == name).expect(name)
}

fn assumes(scenario: &Scenario, part: &str) -> bool {
    scenario.assumed.iter().any(|sentence| sentence.contains(part))
}

/// The `kafka-topics` output for a topic. Each item of `partitions` is a partition's replica list.
fn listing(name: &str, configs: &str, partitions: &[&str]) -> String {
    let count = partitions.len();
    let factor = partitions[0].split(',').count();
    let mut text = format!("Topic: {name}\tPartitionCount: {count}\tReplicationFactor: {factor}\tConfigs: {configs}\n");
    for (index, ids) in partitions.iter().enumerate() {
        let leader = ids.split(',').next().unwrap();
        text += &format!("\tTopic: {name}\tPartition: {index}\tLeader: {leader}\tReplicas: {ids}\tIsr: {ids}\n");
    }
    text
}

#[test]
fn a_cluster_keeps_its_ids_racks_and_replicas() {
    let (import, scenario) = imported(&SHOP);
    assert_eq!(scenario.cluster.voter_ids(), [101, 102, 103]);
    assert_eq!(scenario.cluster.rack_of(102), Some("eu-west-1b"));
    assert_eq!(topic(&scenario, "audit-log").replicas, [[103], [101]]);
    assert_eq!(scenario.internal_topics[0].replicas[3], [101, 103, 102]);
    insta::assert_snapshot!([import.summary.join("\n"), import.scenario].join("\n\n"));
}

#[test]
fn the_tools_of_each_version_give_the_same_cluster() {
    let [old, middle, new] = SESSIONS.map(pasted);
    let groups = Vec::from_iter(new.workers.iter().map(|group| (&*group.group, group.count)));
    assert_eq!(
        groups,
        [("billing", 3), ("nightly report", 1), ("search", 3), ("shipping", 2)]
    );
    assert_eq!(new.workers[2].consumer.group_protocol, GroupProtocol::Consumer);
    assert_eq!(
        new.workers[3].consumer.partition_assignment_strategy,
        ["cooperative-sticky"]
    );
    assert_eq!(middle.workers, new.workers);
    for other in [&old, &middle] {
        assert_eq!(other.topics, new.topics);
        assert_eq!(other.internal_topics, new.internal_topics);
    }
    // Kafka 2.8's tool fails to describe a group that uses the consumer protocol.
    assert_eq!(old.workers, [&new.workers[..2], &new.workers[3..]].concat());
    let warnings = imported(&[("f", SESSIONS[0])]).0.warnings;
    assert!(
        warnings
            .iter()
            .any(|warning| warning.text.contains("reported an error"))
    );
}

#[test]
fn each_table_of_groups_suffices() {
    let outputs = SESSIONS.iter().flat_map(|session| session.split("$ "));
    let tables = Vec::from_iter(outputs.filter(|output| output.starts_with("kafka-consumer-groups")));
    assert_eq!(tables.len(), 14);
    for table in tables {
        let scenario = imported(&[("groups", table), ("topics", TOPICS)]).1;
        let billing = &scenario.workers[0];
        assert_eq!(billing.count, 3, "{table}");
        if table.contains("orders") {
            assert_eq!(billing.topics, ["orders", "payments"], "{table}");
        } else {
            assert!(assumes(&scenario, "read all topics"), "{table}");
        }
    }
}

#[test]
fn pasting_changes_nothing() {
    let without_lines = |mut scenario: Scenario| {
        for origin in &mut scenario.described.origins {
            origin.at = None;
        }
        scenario
    };
    let expected = without_lines(imported(&SHOP).1);
    let text = format!("[ops@kafka ~]$ ./groups\n{GROUPS}PS C:\\> configs\n{BROKERS}\u{feff}{TOPICS}$ ");
    let squeezed = text
        .lines()
        .map(|line| Vec::from_iter(line.split_whitespace()).join(" ") + "\n");
    for variant in [
        squeezed.collect(),
        text.replace("GROUP", "\x1b[1;32mGROUP\x1b[0m"),
        [GROUPS.trim_end(), BROKERS, GROUPS.trim_end(), TOPICS].concat(),
        text.replace('\t', "\u{a0} ").replace('\n', "\r\n"),
        text.replace('\n', "\n\n> "),
        text.replace('\n', "\nkafka-1  | "),
        text.replace('\n', "\n[2026-01-01 10:00:00,000] WARN Connection to node 1 failed\n"),
    ] {
        assert_eq!(without_lines(pasted(&variant)), expected);
    }
}

#[test]
fn truncated_or_contradictory_output_is_refused_with_its_line() {
    let until = |text: &str, end: &str| text[..text.find(end).unwrap()].to_owned();
    let changed = |from, to| TOPICS.replacen(from, to, 1);
    for (text, expected) in [
        (
            until(TOPICS, "Topic: orders\tPartition: 4"),
            "f:1: the output has only 4 of the 6",
        ),
        (until(TOPICS, ",101\tIsr"), "f:2: this line is truncated"),
        (until(TOPICS, "PartitionCount: 3"), "f:8: this line is truncated"),
        (changed(",cleanup", "\n,cleanup"), "f:9: this line is truncated"),
        (
            TOPICS.split_once('\n').unwrap().1.to_owned(),
            "f:1: this partition does not follow",
        ),
        (
            changed("Partition: 1", "Partition: 0"),
            "f:3: partition 0 is listed twice",
        ),
        (changed("Count: 6", "Count: 5"), "f:7: this line contradicts f:1"),
        (changed("Factor: 3", "Factor: 2"), "f:2: this line contradicts f:1"),
        (changed("Leader: 102", "Leader: 7"), "f:2: broker 7 leads"),
        (changed("102,103,101", "102,103,103"), "f:2: a broker is listed twice"),
        (
            changed("102,103,101", "102,101,103") + TOPICS,
            "f:30: this line contradicts f:1",
        ),
        (
            changed("replicas=2", "replicas=1") + TOPICS,
            "f:30: this line contradicts f:1",
        ),
        (listing("orders", "", &["1"]) + GROUPS, "f:5: this line contradicts f:1"),
        (
            GROUPS.split_once("CLIENT-ID").unwrap().1.to_owned(),
            "f:2: the header of this table is missing",
        ),
        (until(GROUPS, "5451"), "f:3: this line is truncated"),
        (until(GROUPS, "ments"), "f:5: this line is truncated"),
        (until(BROKERS, " sensitive"), "f:2: this line is truncated"),
        (until(BROKERS, "}"), "f:2: this line is truncated"),
        (until(BROKERS, "node.id=102"), "f:352: this list is truncated"),
    ] {
        let error = lines(&try_import(&[("f", &text)]).expect_err(expected)).concat();
        assert!(error.starts_with(expected), "{error}, and not {expected}");
    }
}

#[test]
fn only_what_is_not_shown_is_assumed() {
    let bare = pasted(&listing("_schemas", "", &["0,1001", "1001,7"]));
    assert_eq!(bare.cluster.ids(), [0, 7, 1001]);
    assert_eq!(bare.producers[0].topics, ["_schemas"]);
    let shop = imported(&SHOP).1;
    for part in [
        "min.insync.replicas",
        "racks",
        "quorum",
        "__consumer_offsets",
        "only the 3 brokers",
        "eligible leader replicas are off",
    ] {
        assert!(assumes(&bare, part) && !assumes(&shop, part), "{part}");
    }
}

#[test]
fn only_a_listed_replica_proves_that_eligible_leader_replicas_are_on() {
    let with = |columns| pasted(&listing("a", "min.insync.replicas=2", &["1,2"]).replace("Isr: 1,2", columns));
    assert!(assumes(
        &with("Isr: 1\tElr: \tLastKnownElr: "),
        "eligible leader replicas are on"
    ));
    assert!(!assumes(&with("Isr: 1\tElr: 2\tLastKnownElr: "), "eligible"));
}

#[test]
fn uneven_partitions_are_as_weak_as_the_weakest() {
    let scenario = pasted(&listing("a", "", &["1,2,3", "2"]));
    assert_eq!(scenario.topics[0].replicas, [[1], [2]]);
    assert!(assumes(&scenario, "the weakest"));
}

#[test]
fn outputs_override_and_complete_other_files() {
    let topics = listing("__consumer_offsets", "", &["1", "0"]) + &listing("a", "", &["0,1,2"]);
    let strimzi = "kind: Kafka\nspec: { kafka: { replicas: 4, config: { offsets.topic.replication.factor: 3 } } }";
    let cluster = imported(&[("k.yaml", strimzi), ("f", &topics)]).1.cluster;
    assert_eq!(cluster.ids(), [0, 1, 2, 3]);
    assert_eq!(cluster.config.offsets_topic_replication_factor, 1);

    let consumer = ("consumer.properties", "group.id=billing\nenable.auto.commit=false");
    let workers = imported(&[SHOP[0], SHOP[1], consumer]).1.workers;
    let groups = Vec::from_iter(workers.iter().map(|group| (group.count, group.commit)));
    assert_eq!(groups, [(3, CommitMode::After), (2, CommitMode::Auto)]);
}

#[test]
fn a_default_in_the_outputs_overrides_other_files() {
    let resource = "kind: KafkaTopic\nmetadata: { name: orders }\nspec: { config: { flush.messages: 1 } }";
    for (file, setting) in [
        (("topic.yaml", resource), "flush.messages"),
        (
            ("server.properties", "node.id=101\nlog.flush.interval.messages=1"),
            "log.flush.interval.messages",
        ),
        (
            ("server.properties", "log.flush.interval.messages=1"),
            "log.flush.interval.messages",
        ),
        (("server.properties", "log.retention.ms=5000"), "log.retention.ms"),
    ] {
        let is_kept = |files: &[(&str, &str)]| imported(files).0.scenario.contains(setting);
        assert!(is_kept(&[file, SHOP[1]]), "{file:?}");
        assert!(!is_kept(&[file, SHOP[0], SHOP[2]]), "{file:?}");
    }
}

#[test]
fn a_sensitive_value_is_never_written() {
    let secret = "Dynamic configs for broker 1 are:\n broker.rack=hunter2 sensitive=true synonyms={}\n\
                  Configs for brokers '1' are ssl.key.password=hunter2\n";
    let (import, _) = imported(&[("f", &(listing("a", "", &["1"]) + secret))]);
    assert!(!format!("{import:?}").contains("hunter2"));
}

#[test]
fn a_large_cluster_keeps_each_kind_of_topic() {
    let sound = |count: usize| {
        let listings = (0..count).map(|index| {
            let first = index % 98;
            let replicas = format!("{first},{},{}", first + 1, first + 2);
            listing(
                &format!("t{index}"),
                &format!("retention.ms={}", 1_000_000 + index),
                &[&*replicas; 12],
            )
        });
        listings.collect::<String>()
    };
    assert!(!assumes(&pasted(&sound(50)), "sample"));

    let mut text = sound(2_000);
    for id in 0..100 {
        text += &format!(
            "All configs for broker {id} are:\n broker.rack=r{} sensitive=false synonyms={{}}\n",
            id % 3
        );
    }
    text += &listing("x-single", "retention.ms=1000000", &["5"]);
    text += &listing("x-strict", "retention.ms=1000000,min.insync.replicas=3", &["0,1,2"]);
    text += &listing("x-brief", "retention.ms=1000", &["0,1,2"]);
    text += &listing(
        "x-one-rack",
        "retention.ms=1000000",
        &[&["0,1,2"; 900][..], &["0,3,6"]].concat(),
    );
    let scenario = pasted(&text);
    assert!(assumes(&scenario, "98 of 2004 topics, 573 of 24904 partitions"));
    assert_eq!(scenario.cluster.brokers, 100);
    for name in ["x-single", "x-strict", "x-brief"] {
        assert_eq!(topic(&scenario, name).partitions, 1);
    }
    assert!(topic(&scenario, "x-one-rack").replicas.contains(&vec![0, 3, 6]));
}

#[test]
fn a_sample_has_a_partition_on_each_broker() {
    let mut text = String::new();
    for index in 0..60 {
        text += &listing(&format!("t{index}"), "", &[&["1"; 29][..], &["2"]].concat());
    }
    text += &listing("small", "", &["3"]);
    let scenario = pasted(&text);
    assert!(assumes(&scenario, "51 of 61 topics"));
    for id in [2, 3] {
        let partitions = scenario.topics.iter().flat_map(|topic| &topic.replicas);
        assert_eq!(partitions.filter(|replicas| replicas.contains(&id)).count(), 1);
    }
}

#[test]
fn a_file_that_quotes_output_is_no_output() {
    let compose = "# Topic: a PartitionCount: 1\nservices:\n  kafka:\n    image: apache/kafka\n    healthcheck:\n      \
                   test: \"describe | grep 'Topic: a Partition: 0 Leader: 1'\"";
    assert_eq!(imported(&[("compose.yml", compose)]).1.cluster.brokers, 1);
}

#[test]
fn a_large_cluster_keeps_each_kind_of_group() {
    let mut text = String::new();
    for index in 100..200 {
        text += &listing(&format!("t{index}"), "", &["1,2,3"; 8]);
        text += "GROUP TOPIC PARTITION CURRENT-OFFSET LOG-END-OFFSET LAG CONSUMER-ID HOST CLIENT-ID\n";
        for partition in 0..8 {
            let member = if index == 199 { 0 } else { partition };
            text += &format!("g{index} t{index} {partition} 5 5 0 member-{member} /host app\n");
        }
    }
    let scenario = pasted(&text);
    assert!(assumes(&scenario, "30 of 100 groups, 117 of 793 members"));
    let lone = scenario.workers.iter().find(|group| group.count == 1).unwrap();
    assert_eq!(lone.topics, ["t199"]);
}
