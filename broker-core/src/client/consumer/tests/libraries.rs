//! How the consumers of other libraries differ from the Java consumer with the same settings.

use super::groups::*;
use super::*;
use crate::config::{GroupProtocol, Library};
use crate::machine::CloseReason;
use crate::protocol::ApiKey;

fn of(library: Library) -> ConsumerConfig {
    ConsumerConfig {
        trial_client: library,
        enable_auto_commit: true,
        max_poll_records: 1,
        ..member_config(GroupProtocol::Classic)
    }
}

/// A member that is processing the `nth` of three records, counting from 1. Its second partition is empty.
fn processing(config: ConsumerConfig, nth: usize) -> Bench {
    let mut bench = Bench::with(config, 2);
    bench.logs[0].append(3);
    bench.subscribe_and_settle();
    bench.poll();
    for _ in 0..nth {
        bench.consumer.polled(bench.now());
        assert_eq!(bench.take().len(), 1);
    }
    bench.settle();
    bench.is_busy = true;
    bench.coordinator.requests.clear();
    bench
}

fn work_for(bench: &mut Bench, seconds: u64) {
    for _ in 0..seconds {
        bench.pass_and_settle(ms(1_000));
    }
}

fn committed(bench: &Bench) -> Vec<(i32, i64)> {
    let stored = bench.coordinator.stored.iter();
    stored
        .map(|(id, position)| (id.partition.0, position.offset.0))
        .collect()
}

#[test]
fn a_background_commit_includes_the_record_in_progress_only_with_the_automatic_store() {
    for (library, has_store, expected) in [
        (Library::Java, false, vec![]),
        (Library::Sarama, false, vec![(0, 1)]),
        (Library::Librdkafka, false, vec![(0, 1)]),
        (Library::Librdkafka, true, vec![(0, 2)]),
        (Library::Aiokafka, true, vec![(0, 2), (1, 0)]),
    ] {
        let mut bench = processing(
            ConsumerConfig {
                trial_auto_offset_store: has_store,
                ..of(library)
            },
            2,
        );
        work_for(&mut bench, 16);
        assert_eq!(committed(&bench), expected, "{library}");
        let commits = bench
            .coordinator
            .kinds()
            .into_iter()
            .filter(|kind| *kind == ApiKey::OffsetCommit);
        assert_eq!(
            commits.count(),
            usize::from(library != Library::Java),
            "an unchanged offset is not sent again"
        );
    }
}

#[test]
fn kafkajs_commits_after_the_last_record_of_a_batch() {
    for (library, nth, expected) in [
        (Library::KafkaJs, 2, vec![]),
        (Library::KafkaJs, 3, vec![(0, 3)]),
        (Library::Java, 3, vec![]),
    ] {
        let mut bench = processing(of(library), nth);
        bench.consumer.polled(bench.now());
        bench.settle();
        assert_eq!(committed(&bench), expected, "{library} after {nth} records");
    }
}

#[test]
fn a_hung_kafkajs_member_stays_while_one_broker_has_no_records_for_it() {
    for (library, second_leader, leaves) in [
        (Library::Java, 1, true),
        (Library::KafkaJs, 1, false),
        (Library::KafkaJs, 2, true),
    ] {
        let mut bench = Bench::with(
            ConsumerConfig {
                max_poll_interval_ms: 10_000,
                ..of(library)
            },
            2,
        );
        bench.logs[1].leader = Some(second_leader);
        bench.logs.iter_mut().for_each(|log| log.append(3));
        bench.subscribe_and_settle();
        bench.poll();
        bench.settle();
        assert_eq!(bench.take().len(), 1);
        bench.is_busy = true;
        work_for(&mut bench, 25);
        assert_eq!(
            bench.coordinator.kinds().contains(&ApiKey::LeaveGroup),
            leaves,
            "{library}, {second_leader}"
        );
    }
}

#[test]
fn a_busy_member_begins_a_rebalance_only_if_its_library_does_so_in_the_background() {
    for (library, expected) in [(Library::Sarama, false), (Library::FranzGo, true)] {
        let config = ConsumerConfig {
            partition_assignment_strategy: vec!["range".into()],
            ..of(library)
        };
        let mut bench = processing(config, 2);
        bench.coordinator.fails = Some((ApiKey::Heartbeat, ErrorCode::RebalanceInProgress));
        work_for(&mut bench, 4);
        assert_eq!(bench.consumer.rebalance().is_some(), expected, "{library}");
    }
}

#[test]
fn kafka_go_resumes_at_the_start_of_the_log_although_it_began_at_the_end() {
    for (library, expected) in [(Library::KafkaGo, 3), (Library::Java, 6)] {
        let config = ConsumerConfig {
            trial_client: library,
            ..ConsumerConfig::default()
        };
        let mut bench = Bench::with(config, 1);
        bench.logs[0].append(3);
        bench.logs[0].append(3);
        bench.logs[0].start = 3;
        bench.assign();
        let held = bench.settle();
        bench.consumer.seek(bench.now(), tp(0), Offset(1));
        for sent in held {
            bench.serve_and_respond(&sent);
        }
        bench.settle();
        assert_eq!(bench.consumer.position(tp(0)), Some(Offset(expected)), "{library}");
    }
}

#[test]
fn a_group_that_does_not_watch_its_topics_leaves_new_partitions_unassigned() {
    for (is_watching, expected) in [(true, 3), (false, 2)] {
        let config = ConsumerConfig {
            trial_watch_partitions: is_watching,
            metadata_max_age_ms: 1_000,
            ..of(Library::KafkaGo)
        };
        let mut bench = processing(config, 0);
        bench.logs.push(bench.logs[1].clone());
        work_for(&mut bench, 3);
        bench.poll();
        assert_eq!(bench.consumer.assignment().len(), expected);
    }
}

#[test]
fn a_seek_keeps_what_was_processed_in_the_next_commit() {
    for (nth, expected) in [(0, vec![]), (2, vec![(0, 1)])] {
        let mut bench = processing(of(Library::Sarama), nth);
        bench.consumer.polled(bench.now());
        bench.consumer.seek(bench.now(), tp(0), Offset(1));
        work_for(&mut bench, 16);
        assert_eq!(committed(&bench), expected, "after {nth} records");
    }
}

#[test]
fn kafkajs_finds_no_added_partition_through_the_loss_of_an_unused_connection() {
    for (library, is_used, expected) in [
        (Library::KafkaJs, false, 2),
        (Library::KafkaJs, true, 3),
        (Library::Java, false, 3),
    ] {
        let mut bench = Bench::with(of(library), 2);
        bench.consumer.subscribe(bench.now(), vec!["t".into()]);
        let bootstrap = bench.next(ApiKey::Metadata, ms(1_000));
        for log in &mut bench.logs {
            log.leader = Some(if is_used { bootstrap.to.0 } else { 3 - bootstrap.to.0 });
        }
        bench.serve_and_respond(&bootstrap);
        bench.settle();
        bench.poll();
        bench.logs.push(bench.logs[1].clone());
        bench.handle(Input::Closed {
            connection: bootstrap.connection,
            reason: CloseReason::Lost,
        });
        work_for(&mut bench, 3);
        bench.poll();
        assert_eq!(
            bench.consumer.assignment().len(),
            expected,
            "{library}, used: {is_used}"
        );
    }
}

#[test]
fn some_libraries_do_not_commit_past_a_marker() {
    for (library, expected) in [(Library::Sarama, 1), (Library::Librdkafka, 2)] {
        let mut bench = Bench::with(of(library), 1);
        bench.logs[0].append(1);
        bench.logs[0].append_control();
        bench.subscribe_and_settle();
        bench.poll();
        assert_eq!(bench.take().len(), 1);
        bench.poll();
        work_for(&mut bench, 6);
        assert_eq!(committed(&bench), [(0, expected)], "{library}");
    }
}

/// A member that has read three records, all of which a new leader has lost. That leader has since appended `appended`
/// others.
fn truncated(library: Library, appended: i64) -> Bench {
    let mut bench = processing(of(library), 3);
    bench.is_busy = false;
    bench.logs[0].batches.clear();
    bench.logs[0].epoch += 1;
    bench.logs[0].append(appended);
    bench.lose(1);
    for _ in 0..2 {
        work_for(&mut bench, 1);
        bench.poll();
    }
    bench
}

#[test]
fn a_library_that_misses_a_truncation_skips_the_records_at_the_lost_offsets() {
    for (library, expected) in [(Library::Java, 0), (Library::Librdkafka, 0), (Library::Aiokafka, 3)] {
        let bench = truncated(library, 5);
        assert_eq!(bench.consumer.position(tp(0)), Some(Offset(expected)), "{library}");
    }
}

#[test]
fn beyond_the_end_kafka_go_waits_sarama_joins_again_and_aiokafka_resets() {
    for (library, position, joins) in [
        (Library::KafkaGo, 3, false),
        (Library::Sarama, 0, true),
        (Library::Aiokafka, 0, false),
    ] {
        let mut bench = truncated(library, 1);
        // The bench never responds to a fetch that finds no records, so each step needs a new connection.
        for _ in 0..2 {
            bench.lose(1);
            work_for(&mut bench, 1);
            bench.poll();
        }
        assert_eq!(bench.consumer.position(tp(0)), Some(Offset(position)), "{library}");
        assert_eq!(
            bench.coordinator.kinds().contains(&ApiKey::JoinGroup),
            joins,
            "{library}"
        );
    }
}

#[test]
fn franz_go_reads_nothing_of_a_recreated_topic() {
    for (library, expected) in [(Library::FranzGo, 0), (Library::Java, 1)] {
        let mut bench = processing(of(library), 3);
        bench.is_busy = false;
        bench.topic = TopicId(200);
        bench.logs[0].append(1);
        bench.lose(1);
        work_for(&mut bench, 2);
        bench.poll();
        assert_eq!(bench.take().len(), expected, "{library}");
    }
}

#[test]
fn some_errors_of_the_coordinator_make_a_member_look_for_it_or_join_again() {
    use ApiKey::{FindCoordinator, Heartbeat, JoinGroup, OffsetCommit};
    use ErrorCode::{CoordinatorNotAvailable, RequestTimedOut};
    for (library, failure, reaction, expected) in [
        (
            Library::Librdkafka,
            (OffsetCommit, CoordinatorNotAvailable),
            FindCoordinator,
            true,
        ),
        (
            Library::KafkaGo,
            (OffsetCommit, CoordinatorNotAvailable),
            FindCoordinator,
            false,
        ),
        (Library::Sarama, (OffsetCommit, RequestTimedOut), FindCoordinator, true),
        (
            Library::KafkaGo,
            (OffsetCommit, RequestTimedOut),
            FindCoordinator,
            false,
        ),
        (Library::Sarama, (Heartbeat, RequestTimedOut), JoinGroup, true),
        (Library::Java, (Heartbeat, RequestTimedOut), JoinGroup, false),
    ] {
        let mut bench = processing(of(library), 2);
        bench.coordinator.fails = Some(failure);
        work_for(&mut bench, 8);
        bench.poll();
        assert_eq!(bench.coordinator.fails, None, "{library} has met {failure:?}");
        let has_reacted = bench.coordinator.kinds().contains(&reaction);
        assert_eq!(has_reacted, expected, "{library} after {failure:?}");
    }
}

#[test]
fn aiokafka_looks_for_its_coordinator_after_a_silent_session() {
    for (library, expected) in [(Library::Aiokafka, true), (Library::Sarama, false)] {
        let config = ConsumerConfig {
            session_timeout_ms: 6_000,
            enable_auto_commit: false,
            ..of(library)
        };
        let mut bench = processing(config, 0);
        for _ in 0..8_000 {
            bench.coordinator.fails = Some((ApiKey::Heartbeat, ErrorCode::CoordinatorLoadInProgress));
            bench.pass_and_settle(ms(1));
        }
        let has_looked = bench.coordinator.kinds().contains(&ApiKey::FindCoordinator);
        assert_eq!(has_looked, expected, "{library}");
    }
}
