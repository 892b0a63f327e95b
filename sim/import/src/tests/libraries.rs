//! Tests of which library an import assigns to each client.

use super::*;

const KAFKA_GO: &str = "billing@host (github.com/segmentio/kafka-go)";

/// The `--members` table and the offsets table of the group `billing`, for members with these client ids.
fn tables(ids: &[&str]) -> [String; 2] {
    let mut members = "GROUP CONSUMER-ID HOST CLIENT-ID #PARTITIONS ASSIGNMENT\n".to_owned();
    let mut offsets = "GROUP TOPIC PARTITION CURRENT-OFFSET LOG-END-OFFSET LAG CONSUMER-ID HOST CLIENT-ID\n".to_owned();
    for (index, id) in ids.iter().enumerate() {
        members += &format!("billing {id}-a{index} /10.0.0.1 {id} 1 orders({index})\n");
        offsets += &format!("billing orders {index} 5 5 0 {id}-a{index} /10.0.0.1 {id}\n");
    }
    [members, offsets]
}

fn members(scenario: &Scenario) -> Vec<(Library, u32)> {
    assert!(scenario.workers.iter().all(|workers| workers.group == "billing"));
    let workers = scenario.workers.iter();
    workers
        .map(|workers| (workers.consumer.trial_client, workers.count))
        .collect()
}

fn warns(import: &Import, text: &str) -> bool {
    import.warnings.iter().any(|warning| warning.text.contains(text))
}

#[test]
fn a_client_id_names_the_library_of_its_group() {
    for (id, library, commit) in [
        ("rdkafka", Library::Librdkafka, CommitMode::Auto),
        ("sarama", Library::Sarama, CommitMode::Auto),
        ("kgo", Library::FranzGo, CommitMode::Auto),
        (KAFKA_GO, Library::KafkaGo, CommitMode::Before),
        ("kafkajs", Library::KafkaJs, CommitMode::Auto),
        ("kafka-python-3.0.1", Library::KafkaPython, CommitMode::Auto),
        ("kafka-python-2.0.2", Library::KafkaPython2, CommitMode::Auto),
        ("aiokafka-0.12.0", Library::Aiokafka, CommitMode::Auto),
        ("billing-1", Library::Java, CommitMode::Auto),
    ] {
        let [first, second] = tables(&[id, id]);
        for text in [&first, &second, &format!("{first}{second}")] {
            let (_, scenario) = imported(&[("groups", text)]);
            assert_eq!(members(&scenario), [(library, 2)], "{text}");
            assert_eq!(scenario.workers[0].commit, commit, "{id}");
            assert_eq!(scenario.workers[0].assumed_library, library == Library::Java);
            assert!(scenario.producers[0].assumed_library && scenario.producers[0].assumed_settings);
        }
    }
}

#[test]
fn each_library_of_a_mixed_group_gets_its_members() {
    let [text, _] = tables(&["sarama", "kgo", "sarama", "billing-4"]);
    let (_, scenario) = imported(&[("groups", &text)]);
    assert_eq!(members(&scenario), [(Library::Sarama, 3), (Library::FranzGo, 1)]);
    for workers in &scenario.workers {
        assert_eq!(workers.consumer.partition_assignment_strategy, ["range"]);
    }
    assert!(
        scenario
            .assumed
            .iter()
            .any(|sentence| sentence.contains("run sarama too"))
    );

    let file = "ConsumeResetOffset=AtEnd\ngroup.id=billing";
    let (_, scenario) = imported(&[("groups", &text), ("consumer.properties", file)]);
    assert_eq!(members(&scenario), [(Library::Sarama, 3), (Library::FranzGo, 1)]);
    assert_eq!(scenario.workers[1].consumer.auto_offset_reset, AutoOffsetReset::Latest);
}

#[test]
fn the_flag_applies_to_files_groups_and_generated_clients() {
    let [group, _] = tables(&["billing-1"]);
    let state =
        "GROUP COORDINATOR (ID) ASSIGNMENT-STRATEGY STATE #MEMBERS\nbilling h:1 (1) cooperative-sticky Stable 1\n";
    let described = format!("{group}{state}");
    for &library in Library::ALL {
        for file in [
            ("groups", described.as_str()),
            ("server.properties", SERVER),
            (
                "client.properties",
                "acks=all\nlinger.ms=7\ngroup.id=g\nmax.poll.interval.ms=90000",
            ),
        ] {
            let (_, scenario) = with_flag(Some(library), &[file]);
            let (producers, workers) = (&scenario.producers[0], &scenario.workers[0]);
            assert_eq!(
                (producers.config.trial_client, workers.consumer.trial_client),
                (library, library)
            );
            assert!(!producers.assumed_library && !workers.assumed_library);
            assert_eq!(producers.assumed_settings, file.0 != "client.properties");
        }
    }
}

#[test]
fn a_flag_that_is_contradicted_gets_a_warning() {
    let [group, _] = tables(&["rdkafka"]);
    let spring = "spring.kafka.bootstrap-servers: h:1";
    for (file, library, warning) in [
        (
            ("groups", group.as_str()),
            Library::Librdkafka,
            "its CLIENT-ID says `librdkafka`",
        ),
        (("application.yml", spring), Library::Spring, "its file says `spring`"),
        (
            ("consumer", "trial.client=kafkajs\ngroup.id=g"),
            Library::KafkaJs,
            "its file says `kafkajs`",
        ),
        (
            ("consumer", "fetch.wait.max.ms=9\ngroup.id=g"),
            Library::Sarama,
            "suggest `librdkafka`",
        ),
        (
            ("consumer", "client.id=kgo\ngroup.id=g"),
            Library::Sarama,
            "suggest `franz-go`",
        ),
        (
            ("consumer", "key.deserializer=a.B\ngroup.id=g"),
            Library::Sarama,
            "suggest `java`",
        ),
    ] {
        let (import, scenario) = with_flag(Some(Library::Sarama), &[file]);
        assert_eq!(scenario.workers[0].consumer.trial_client, library, "{file:?}");
        assert!(warns(&import, warning), "{:#?}", import.warnings);
    }
    let (import, _) = with_flag(Some(Library::Librdkafka), &[("groups", &group)]);
    assert!(!warns(&import, "--client"), "{:#?}", import.warnings);
}

#[test]
fn a_file_shows_its_library_or_has_an_assumed_one() {
    for (text, library, is_assumed) in [
        ("Producer.RequiredAcks=WaitForAll", Library::Sarama, false),
        (
            "client_id=kafka-python-2.0.2\nlinger_ms=1",
            Library::KafkaPython2,
            false,
        ),
        ("client.id=rdkafka\nacks=all", Library::Librdkafka, false),
        ("buffer.memory=99999\nacks=all", Library::Java, false),
        ("linger.ms=1\nacks=all", Library::Java, true),
    ] {
        let producers = &imported(&[("producer.properties", text)]).1.producers[0];
        assert_eq!(
            (producers.config.trial_client, producers.assumed_library),
            (library, is_assumed),
            "{text}"
        );
        assert!(!producers.assumed_settings);
    }
    let errors = try_import(&[("producer.properties", "linger_ms=1")]).unwrap_err();
    assert!(
        errors[0].text.contains("kafka-python or kafka-python-2 or aiokafka"),
        "{errors:?}"
    );
    let (import, scenario) = with_flag(
        Some(Library::Aiokafka),
        &[("producer.properties", "linger_ms=1\nbootstrap_servers=h:1")],
    );
    assert_eq!(scenario.producers[0].config.linger_ms, 1);
    assert_eq!(import.warnings, []);
}

#[test]
fn librdkafka_commits_the_record_in_progress_unless_its_file_prevents_that() {
    for (line, expected) in [
        ("", true),
        ("enable.auto.offset.store=false", false),
        ("enable.auto.commit=false", false),
    ] {
        let (_, scenario) = imported(&[("consumer.properties", &format!("fetch.wait.max.ms=9\n{line}"))]);
        assert_eq!(
            scenario.workers[0].consumer_of(1).commits_record_in_progress(),
            expected,
            "{line}"
        );
    }
}
