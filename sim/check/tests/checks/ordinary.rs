//! Full trials with Kafka's default timers that must pass, and near misses that must fail.

use broker_core::protocol::Response;
use broker_core::trace::{Event, TransactionPhase};
use sim_events::checks::{Check, Findings, Ruling};
use sim_events::history::{TransactionStep, What};

use super::altered::{Altered, findings};

/// A scenario in which a worker with the given TOML keys reads a light load.
fn shop(worker: &str, faults: &str) -> String {
    format!(
        r#"duration = "30s"
        cluster.config = {{ "offsets.topic.num.partitions" = 1 }}
        topics = [{{ name = "orders", partitions = 2 }}, {{ name = "retry" }}, {{ name = "dead" }}]
        producers = [{{ name = "shop", topic = "orders", rate = 2, keys = {{ distribution = "uniform", count = 50 }} }}]
        workers = [{{ name = "billing", topics = ["orders"], {worker} }}]
        faults = [{faults}]"#
    )
}

#[track_caller]
pub(super) fn assert_passes(scenario: &str) -> Findings {
    let findings = findings(scenario, Altered::Nothing);
    let mut classifications = findings.kept().iter().map(|finding| &finding.ruling);
    assert!(
        classifications.all(|classification| matches!(classification, Ruling::Allowed(_))),
        "{findings:#?}"
    );
    findings
}

#[track_caller]
pub(super) fn assert_violates(scenario: &str, altered: Altered, check: Check) {
    let findings = findings(scenario, altered);
    assert!(findings.violations(check) > 0, "{findings:#?}");
}

/// Asserts that the trial passes without a `settle`, and that a finding names `timer` when `settle` is too short.
#[track_caller]
fn assert_waits_for(scenario: &str, timer: &str) {
    assert_passes(scenario);
    let hurried = findings(&format!("settle = '3m'\n{scenario}"), Altered::Nothing);
    let advice = Ruling::Unknown(format!("it may have to wait for {timer}: raise `settle`"));
    let names_timer = hurried.kept().iter().any(|finding| finding.ruling == advice);
    assert!(hurried.is_clean() && names_timer, "{hurried:#?}");
}

#[test]
fn a_classic_group_has_until_its_metadata_refresh_to_find_added_partitions() {
    let scenario = shop(
        "consumer = { 'metadata.max.age.ms' = 300000 }",
        "{ at = '20s', create_partitions = { topic = 'orders', partitions = 3 } }",
    );
    assert_waits_for(&scenario, "metadata.max.age.ms (5m)");
    assert_violates(&scenario, Altered::Scenario("300000", "30000"), Check::L7);
}

#[test]
fn a_group_waits_for_the_session_of_a_killed_member() {
    let scenario = shop(
        "consumer = { 'session.timeout.ms' = 240000 }",
        "{ at = '20s', kill = 'client billing/1' }",
    );
    assert_waits_for(&scenario, "session.timeout.ms (4m)");
    let shorter = Altered::Requests(|request| {
        if let broker_core::protocol::Request::JoinGroup(join) = request {
            join.session_timeout /= 10;
        }
    });
    assert_violates(&scenario, shorter, Check::L7);

    // The session starts again after five minutes, when the preferred leader becomes the coordinator once more.
    let moved = shop(
        "consumer = { 'session.timeout.ms' = 300000 }",
        "{ at = '10s', for = '2s', kill = 'client billing/1' },
        { at = '15s', for = '2s', kill = 'the coordinator of billing' }",
    );
    assert_passes(&moved);
    assert_violates(&moved, shorter, Check::L7);
}

#[test]
fn a_retry_topic_has_the_time_of_all_attempts_to_drain() {
    let scenario = shop(
        "program = 'retry-topic', retry_topic = 'retry', dead_letter_topic = 'dead', poison = 0.2, backoff = '60s'",
        "",
    );
    assert_waits_for(&scenario, "the `backoff` of all `attempts` (5m)");
    assert_violates(
        &format!("settle = '200s'\n{scenario}"),
        Altered::Scenario("60s", "1s"),
        Check::L9,
    );
}

#[test]
fn a_worker_that_backs_off_all_the_time_is_overloaded_unless_it_is_stuck() {
    let worker = |attempts| {
        format!(
            "program = 'blocking-retry', poison = 1.0, backoff = '20s', attempts = {attempts}, consumer = {{ 'max.poll.records' = 1 }}"
        )
    };
    assert_eq!(assert_passes(&shop(&worker(2), "")).allowed(Check::Overload), 1);
    assert_violates(&shop(&worker(0), ""), Altered::Nothing, Check::L8);
}

#[test]
fn a_worker_that_commits_before_processing_repeats_its_last_failed_commit() {
    let scenario = shop(
        "commit = 'before', consumer = { 'default.api.timeout.ms' = 500 }",
        "{ at = '15s', drop = { from = 'client billing/1', to = 'all', api = 'OffsetCommit' } }",
    );
    let scenario = scenario.replace("rate = 2,", "rate = 2, stop = '20s',");
    assert_passes(&scenario);
    let never_commits = scenario.replace("before", "none");
    assert_violates(&never_commits, Altered::Scenario("none", "before"), Check::L8);
}

#[test]
fn requests_that_waited_for_a_paused_broker_are_no_livelock() {
    let scenario = r#"duration = "700s"
        topics = [{ name = "orders" }]
        producers = [{ name = "shop", topic = "orders", rate = 0.1 }]
        faults = [{ at = "10s", for = "650s", pause = "broker 1" }]"#;
    assert_passes(scenario);
    let repeated = Altered::Repeated(|response| matches!(response, Response::BeginQuorumEpoch(_)));
    assert_violates(scenario, repeated, Check::L11);
}

/// Like `shop`, with sixty records per second for 30 s.
fn flood(worker: &str, faults: &str) -> String {
    shop(worker, faults).replace("rate = 2,", "rate = 60,")
}

#[test]
fn the_partitions_of_a_slow_consumer_wait_for_one_fetch_but_not_for_many() {
    let workers = flood(
        "processing = '400ms', consumer = { 'auto.offset.reset' = 'earliest', 'max.partition.fetch.bytes' = 999999 }, start = '29s'",
        "",
    );
    let consumers = workers
        .replace("workers", "consumers")
        .replace("topics = [\"orders\"]", "topic = 'orders'")
        .replace("consumer =", "config =");
    for scenario in [workers, consumers] {
        assert_eq!(assert_passes(&scenario).allowed(Check::Overload), 1);
        let scenario = scenario.replace("999999", "999999, 'max.poll.records' = 50");
        assert_passes(&scenario);
        assert_violates(&scenario, Altered::Scenario("999999", "999"), Check::L8);
    }
}

#[test]
fn an_overload_is_recognised_after_a_rebalance_and_in_every_program() {
    let transform = "program = 'transform', output_topic = 'dead'";
    let retries = "program = 'retry-topic', retry_topic = 'retry', dead_letter_topic = 'dead', failure = 0.3";
    let transactions = "commit = 'transaction', consumer = { 'max.poll.records' = 50 }";
    for (worker, faults) in [
        ("count = 1", "{ at = '29s', kill = 'client billing/1' }"),
        (transform, ""),
        (&format!("{transform}, {transactions}"), ""),
        (&format!("{retries}, count = 2"), ""),
    ] {
        let findings = assert_passes(&flood(&format!("processing = '400ms', {worker}"), faults));
        assert_eq!(findings.allowed(Check::Overload), 1, "{worker}");
    }
}

#[test]
fn a_record_whose_retries_were_all_aborted_is_still_pending() {
    // The retries fall due together, and take longer than a transaction may.
    let scenario = shop(
        "program = 'retry-topic', retry_topic = 'retry', dead_letter_topic = 'dead', poison = 1.0, backoff = '40s', \
         processing = '300ms', commit = 'transaction', producer = { 'transaction.timeout.ms' = 3000 }",
        "{ at = '35s', stuck_poll = 'client billing/1' }",
    );
    let scenario = scenario
        .replace("\"30s\"", "'75s'\nsettle = '40s'")
        .replace("rate = 2,", "rate = 2, start = '10s', stop = '33s',");
    let findings = findings(&scenario, Altered::Nothing);
    assert!(findings.found(Check::TimedOutTransaction) > 0, "{findings:#?}");
    assert_eq!(findings.violations(Check::TerminalOutcome), 0);
    assert_violates(
        &scenario,
        Altered::Scenario("commit = 'transaction'", "commit = 'after'"),
        Check::TerminalOutcome,
    );
}

#[test]
fn a_trial_waits_for_the_records_that_were_committed_before_processing() {
    let worker = "commit = 'before', processing = '1s'";
    assert_eq!(assert_passes(&shop(worker, "")).found(Check::SkippedProcessing), 0);
    let killed = assert_passes(&shop(worker, "{ at = '10s', kill = 'client billing/1' }"));
    assert!(killed.allowed(Check::SkippedProcessing) > 0);
}

#[test]
fn a_trial_waits_for_the_records_that_took_the_offsets_of_lost_ones() {
    let scenario = shop(
        "program = 'blocking-retry', dead_letter_topic = 'dead', processing = '80ms', \
         consumer = { 'retry.backoff.ms' = 5000, 'retry.backoff.max.ms' = 5000 }",
        "{ at = '27s', wipe = 'leader of orders/0' }",
    );
    let scenario = scenario
        .replace("rate = 2", "rate = 10")
        .replace("partitions = 2", "replication_factor = 1")
        .replace(
            "count = 50 }",
            "count = 50 }, config = { 'enable.idempotence' = false }",
        );
    assert!(assert_passes(&scenario).allowed(Check::LostWrite) > 0);
    let unprocessed = Altered::Missing(|what| matches!(what, What::ProcessBegun(_) | What::ProcessEnded(_)));
    assert_violates(&scenario, unprocessed, Check::TerminalOutcome);
}

#[test]
fn a_broker_restarts_if_it_learns_of_a_disk_error_after_the_fault() {
    let faults = "{ at = '11s', stuck_disk = 'broker 1' }, { at = '12s', for = '15s', disk_full = 'broker 1' }";
    assert_passes(&shop("count = 1", faults));
}

#[test]
fn the_auto_commit_of_a_deleted_partition_holds_up_a_rebalance_for_one_poll_interval() {
    // The producer causes the topic to be recreated with one partition. The second worker starts a rebalance.
    let scenario = shop(
        "commit = 'auto', count = 2, stagger = '25s'",
        "{ at = '15s', delete_topic = 'orders' }",
    );
    assert_passes(&scenario);
    for check in [Check::L7, Check::StalledConsumer] {
        assert_violates(
            &scenario,
            Altered::Consumer(|config| config.max_poll_interval_ms = 30_000),
            check,
        );
    }
}

#[test]
fn the_session_of_a_member_that_was_killed_while_joining_starts_after_that_rebalance() {
    let scenario = shop(
        "count = 2, consumer = { 'session.timeout.ms' = 240000, 'max.poll.interval.ms' = 300000 }",
        "{ at = '15s', restart = 'client billing/1' }, { at = '25s', restart = 'client billing/1' }",
    );
    let scenario = scenario.replace("partitions = 2", "partitions = 3");
    assert_passes(&scenario);
    let scenario = format!("settle = '6m'\n{scenario}");
    assert!(findings(&scenario, Altered::Nothing).is_clean());
    assert_violates(&scenario, Altered::Scenario("300000", "3000"), Check::L7);
}

#[test]
fn a_transaction_keeps_the_partitions_that_its_recreated_topic_lacks() {
    let scenario = r#"duration = "15s"
        topics = [{ name = "orders", partitions = 4 }]
        producers = [{ name = "shop", topic = "orders", rate = 10, keys = { distribution = "uniform", count = 50 }, transactions = { duration = "10s" }, config = { "transactional.id" = "shop", "request.timeout.ms" = 1000, "delivery.timeout.ms" = 2000 } }]
        faults = [{ at = "6s", delete_topic = "orders" }]"#;
    assert_passes(scenario);
    let other_partitions = Altered::Events(|event| {
        if let Event::TransactionChanged(payload) = event
            && payload.entry.phase != TransactionPhase::Ongoing
        {
            for id in &mut payload.entry.partitions {
                id.partition.0 *= 5;
            }
        }
    });
    assert_violates(scenario, other_partitions, Check::X1);
}

#[test]
fn a_transaction_has_not_read_its_own_retries_that_were_deleted() {
    let scenario = r#"duration = "12s"
        cluster.config = { "offsets.topic.num.partitions" = 1, "transaction.state.log.num.partitions" = 1 }
        topics = [{ name = "orders" }, { name = "retry" }, { name = "dead" }]
        producers = [{ name = "shop", topic = "orders", rate = 10 }]
        workers = [{ name = "billing", topics = ["orders"], program = "retry-topic", retry_topic = "retry", dead_letter_topic = "dead", failure = 0.5, attempts = 2, backoff = "10ms", commit = "transaction", transactions = { duration = "4s" }, consumer = { "auto.offset.reset" = "earliest", "isolation.level" = "read_committed" } }]
        faults = [{ at = "9s", delete_records = { topic = "retry" } }]"#;
    assert!(assert_passes(scenario).allowed(Check::DeletedUnread) > 0);
    let without_a_jump = Altered::Events(|event| {
        if let Event::PositionReset(payload) = event {
            payload.from = payload.from.map(|_| payload.to);
        }
    });
    assert_violates(scenario, without_a_jump, Check::WriteReadCycle);
}

#[test]
fn a_transaction_that_changes_while_its_topic_is_deleted_keeps_that_topics_partitions() {
    // The late producer causes the topic to be recreated with one partition.
    let scenario = r#"duration = "16s"
        cluster.config = { "offsets.topic.num.partitions" = 1, "transaction.state.log.num.partitions" = 1 }
        topics = [{ name = "orders" }, { name = "out", partitions = 2 }]
        producers = [
            { name = "shop", topic = "orders", rate = 10, stop = "4s", keys = { distribution = "uniform", count = 50 } },
            { name = "late", topic = "out", rate = 1, start = "11s" },
        ]
        workers = [{ name = "billing", topics = ["orders"], program = "transform", output_topic = "out", commit = "transaction", transactions = { duration = "5s" } }]
        faults = [
            { at = "6s", delete_topic = "out" },
            { at = "6s", for = "8s", hold = { from = "client billing/1", to = "all", api = "EndTxn" } },
        ]"#;
    assert_passes(scenario);
    let other_partitions = Altered::Events(|event| {
        if let Event::TransactionChanged(payload) = event
            && payload.entry.phase == TransactionPhase::PrepareCommit
        {
            for id in &mut payload.entry.partitions {
                id.partition.0 *= 5;
            }
        }
    });
    assert_violates(scenario, other_partitions, Check::X1);
}

#[test]
fn a_dead_letter_counts_if_its_topic_is_deleted_before_the_commit_marker() {
    let scenario = r#"duration = "12s"
        cluster.config = { "offsets.topic.num.partitions" = 1, "transaction.state.log.num.partitions" = 1 }
        topics = [{ name = "orders" }, { name = "dead" }]
        producers = [{ name = "shop", topic = "orders", rate = 5, stop = "4s" }]
        workers = [{ name = "billing", topics = ["orders"], program = "blocking-retry", poison = 1.0, attempts = 1, dead_letter_topic = "dead", commit = "transaction", transactions = { duration = "5s" } }]
        faults = [{ at = "6s", delete_topic = "dead" }]"#;
    assert_eq!(assert_passes(scenario).found(Check::TerminalOutcome), 0);
    let another_topic = Altered::Events(|event| {
        if let Event::TopicDeleted(payload) = event {
            payload.topic.0 += 1_000;
        }
    });
    assert_violates(scenario, another_topic, Check::TerminalOutcome);
}

#[test]
fn a_producer_sends_nothing_while_it_commits_an_offset_of_a_deleted_partition() {
    // The topic is created again with one partition.
    let scenario = r#"duration = "25s"
        cluster.config = { "offsets.topic.num.partitions" = 1, "transaction.state.log.num.partitions" = 1 }
        topics = [{ name = "orders", partitions = 2 }, { name = "out" }]
        producers = [{ name = "shop", topic = "orders", rate = 10, keys = { distribution = "uniform", count = 50 } }]
        workers = [{ name = "billing", topics = ["orders"], program = "transform", output_topic = "out", processing = "200ms", commit = "transaction", transactions = { duration = "100ms" }, producer = { "linger.ms" = 100 } }]
        faults = [{ at = "6s", delete_topic = "orders" }]"#;
    assert_passes(scenario);
    let only_the_first_partition = Altered::Entries(|what| {
        if let What::Transaction(call) = what
            && let TransactionStep::OffsetsSent(_, _, offsets) = &mut call.step
        {
            offsets.retain(|(id, _)| id.partition.0 == 0);
        }
    });
    assert_violates(scenario, only_the_first_partition, Check::StalledProducer);
}

/// `tests/suites/ordinary.rs` has the allowed case, in which a power loss explains the missing outcome.
#[test]
fn a_dead_letter_whose_commit_marker_is_an_abort_has_no_outcome() {
    let scenario = "duration = '15s'
        cluster.config = { 'offsets.topic.num.partitions' = 1, 'transaction.state.log.num.partitions' = 1 }
        topics = [{ name = 'orders' }, { name = 'retry' }, { name = 'dead', partitions = 2 }]
        producers = [{ name = 'shop', topic = 'orders', rate = 5, keys = { distribution = 'uniform', count = 50 } }]
        [[workers]]
        name = 'billing'
        topics = ['orders']
        program = 'retry-topic'
        poison = 0.5
        attempts = 2
        backoff = '100ms'
        retry_topic = 'retry'
        dead_letter_topic = 'dead'
        commit = 'transaction'";
    assert_eq!(assert_passes(scenario).found(Check::TerminalOutcome), 0);
    let aborted = Altered::Events(|event| {
        if let Event::Appended(appended) = event
            && appended.partition.partition.0 == 1
            && let Some(mut marker) = appended.batch.end_txn_marker()
        {
            let old = &appended.batch;
            marker.committed = false;
            let batch = marker.batch(old.producer_id(), old.producer_epoch(), old.max_timestamp());
            appended.batch = batch.stamped(old.base_offset(), old.leader_epoch());
        }
    });
    assert_violates(scenario, aborted, Check::TerminalOutcome);
}
