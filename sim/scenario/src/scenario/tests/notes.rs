//! Tests of the notes about randomly drawn values, changed defaults, and settings that Kafka rejects.

use super::*;
use crate::scenario::notes::{Level, notes};

const TOPICS: &str = "topics = [{ name = 'a' }, { name = 'b' }]\n";
const WORKERS: &str = "workers = [{ name = 'w', topics = ['a'] }]\n";

fn noted(level: Level, text: &str) -> Vec<String> {
    let parsed = parsed(text);
    let of_level = notes(&parsed.scenario, &parsed.marks)
        .into_iter()
        .filter(|note| note.level == level);
    of_level.map(|note| note.to_string()).collect()
}

#[track_caller]
fn notes_contain(level: Level, text: &str, expected: &[&str]) {
    let found = noted(level, text);
    let matches = found.iter().zip(expected).all(|(note, part)| note.contains(part));
    assert!(matches && found.len() == expected.len(), "{found:#?}");
}

#[test]
fn a_list_in_place_of_one_value_is_pointed_out() {
    for (table, expected) in [
        (
            "producers = [{ name = 'p', rate = 1, topic = ['a', 'b'] }]",
            &["write `topics = [...]`"][..],
        ),
        (
            "consumers = [{ name = 'c', topic = ['a', 'b'] }]",
            &["`[[workers]]` with `topics = [...]`"],
        ),
        (
            "faults = [{ at = ['1s', '2s'], kill = 'broker 1' }]",
            &["one `[[faults]]` table for each"],
        ),
        ("cluster = { brokers = [3, 5] }", &["`cluster.brokers` takes one value"]),
        ("consumers = [{ name = 'c', topic = { choose = ['a', 'b'] } }]", &[]),
        ("faults = [{ at = '1s', kill = ['broker 1', 'broker 2'] }]", &[]),
        ("producers = [{ name = 'p', rate = 1, topics = ['a', 'b'] }]", &[]),
    ] {
        notes_contain(Level::Important, &format!("{TOPICS}{table}"), expected);
    }
}

#[test]
fn a_swarm_is_only_told_that_it_draws() {
    let text = "duration = ['9s', '8s']\ntopics = [{ name = 'a', partitions = [1, 2], replication_factor = [1, 2] }]\n\
                producers = [{ name = 'p', topic = 'a', count = [1, 2], rate = [1, 2], headers = [0, 1] }]";
    notes_contain(Level::Important, text, &[]);
    notes_contain(
        Level::Background,
        text,
        &["drawn per seed: `duration`, `topics.a.partitions`"],
    );
}

#[test]
fn too_few_brokers_for_the_offsets_topic_are_pointed_out() {
    for (cluster, expected) in [
        ("brokers = 1", &["is 3 and `brokers` is 1"][..]),
        ("brokers = 2", &["COORDINATOR_NOT_AVAILABLE"]),
        ("brokers = { choose = [3, 2] }", &["is 3 and `brokers` is 2"]),
        ("brokers = 3", &[]),
        (
            "config = { 'offsets.topic.replication.factor' = 4 }",
            &["is 4 and `brokers` is 3"],
        ),
        ("brokers = 1, config = { 'offsets.topic.replication.factor' = 1 }", &[]),
    ] {
        notes_contain(
            Level::Important,
            &format!("{TOPICS}{WORKERS}cluster = {{ {cluster} }}"),
            expected,
        );
    }
    let without_group = format!("{TOPICS}cluster.brokers = 1\nconsumers = [{{ name = 'c', topic = 'a' }}]");
    notes_contain(Level::Important, &without_group, &[]);
}

#[test]
fn other_defaults_are_listed_unless_the_file_sets_them() {
    let load = "producers = [{ name = 'p', topic = 'a', rate = 1 }]\n";
    let expected = "`replication_factor` is 3 (Kafka: 1)";
    notes_contain(Level::Background, &format!("{TOPICS}{WORKERS}{load}"), &[expected]);
    let explicit = "topics = [{ name = 'a', replication_factor = 3 }]\n\
                    consumers = [{ name = 'c', topic = 'a', config = { 'auto.offset.reset' = 'earliest' } }]";
    notes_contain(Level::Background, &format!("{load}{explicit}"), &[]);
}

#[test]
fn each_setting_that_kafka_refuses_is_named() {
    let text = "topics = [{ name = 'a', config = { 'segment.bytes' = 2000 } }]\n\
                producers = [{ name = 'p', topic = 'a', rate = 1, record_size = 5000 }]\n\
                [cluster.config]\n'group.consumer.session.timeout.ms' = 3000\n'group.consumer.heartbeat.interval.ms' = 5000\n\
                'replica.fetch.wait.max.ms' = 5000\n'replica.lag.time.max.ms' = 1000";
    let expected = [
        "at least 1,048,576",
        "RECORD_LIST_TOO_LARGE",
        "`group.consumer.min.session.timeout.ms` (45,000) above",
        "not below `group.consumer.session.timeout.ms`",
        "above `replica.lag.time.max.ms`",
    ];
    notes_contain(Level::Refused, text, &expected);
    let on_purpose = format!("deployable = false\n{text}");
    notes_contain(Level::Refused, &on_purpose, &[]);
    assert!(noted(Level::Background, &on_purpose)[0].contains("`replica.fetch.wait.max.ms`, `segment.bytes`"));
    let accepted = "topics = [{ name = 'a', config = { 'segment.bytes' = 1048576 } }]";
    notes_contain(Level::Refused, accepted, &[]);
    assert!(refused(&accepted.replace("1048576", "1")).contains("hint: at least 1,048,576"));
}

#[test]
fn names_in_messages_stay_on_their_line() {
    let text = "\"a\\n::error::b\\u001b\" = 1 # \u{202e} ##[x]";
    let rendered = parse("test", "x\n::stop-commands::y", text).unwrap_err().render(false);
    let is_harmless = |line: &str| reports::escape::terminal(line) == line;
    assert!(
        rendered.contains(r"a\n::error::b\u{1b}") && rendered.lines().all(is_harmless),
        "{rendered}"
    );
}

#[test]
fn small_segments_of_internal_topics_are_not_deployable() {
    for key in ["offsets.topic.segment.bytes", "transaction.state.log.segment.bytes"] {
        let text = |bytes| format!("{TOPICS}cluster.config = {{ '{key}' = {bytes} }}");
        notes_contain(Level::Refused, &text(1_048_575), &["cannot create its internal topic"]);
        notes_contain(Level::Refused, &text(1_048_576), &[]);
    }
}

#[test]
fn defaults_of_share_groups_must_be_within_their_own_limits() {
    let text = |config: &str| format!("{TOPICS}cluster = {{ version = '4.4', config = {{ {config} }} }}");
    let lock = "'group.share.record.lock.duration.ms' = 2000";
    notes_contain(
        Level::Refused,
        &text(lock),
        &["`group.share.min.record.lock.duration.ms` (15,000) above"],
    );
    let allowed = format!("{lock}, 'group.share.min.record.lock.duration.ms' = 2000");
    notes_contain(Level::Refused, &text(&allowed), &[]);
    assert!(refused(&text("'share.coordinator.state.topic.prune.interval.ms' = 0")).contains("at least 1"));
}

#[test]
fn share_groups_need_as_many_brokers_as_their_state_has_replicas() {
    const GROUPS: &str = "groups = [{ name = 'g', config = { 'share.delivery.count.limit' = 3 } }]";
    for (brokers, groups, expected) in [
        (2, GROUPS, &["no share group gets records"][..]),
        (3, GROUPS, &[]),
        (2, "", &[]),
    ] {
        let cluster = format!("version = '4.4'\nbrokers = {brokers}\nconfig.'offsets.topic.replication.factor' = 2");
        notes_contain(Level::Important, &format!("{groups}\n[cluster]\n{cluster}"), expected);
    }
}
