//! Harm that is only delay: something is held longer than its settings justify.

use broker_core::protocol::{Request, Response};

use super::altered::{Altered, findings};
use crate::verdict::Check;

/// No partition alone has `fetch.min.bytes` within `fetch.max.wait.ms`; together they have it every 250 ms.
const MANY_PARTITIONS: &str = r#"
duration = "12s"
cluster = { brokers = 1 }
topics = [{ name = "orders", partitions = 24, replication_factor = 1 }]
producers = [{ name = "checkout", topic = "orders", rate = 200, record_size = 200, keys = { distribution = "uniform", count = 1000 } }]
consumers = [{ name = "billing", topic = "orders", config = { "fetch.min.bytes" = 10000, "fetch.max.wait.ms" = 3000 } }]
"#;

const PATIENT: &str = r#"
duration = "16s"
cluster = { brokers = 3, config = { "offsets.topic.num.partitions" = 1, "group.initial.rebalance.delay.ms" = 4001 } }
topics = [{ name = "orders", partitions = 1 }]
producers = [{ name = "checkout", topic = "orders", rate = 10, config = { "linger.ms" = 1500 } }]
workers = [{ name = "billing", count = 2, topics = ["orders"], consumer = { "group.protocol" = "classic", "fetch.max.wait.ms" = 1300 } }]
"#;

/// The evidence of the violations of a check.
fn evidence(scenario: &str, altered: Altered, check: Check) -> String {
    let findings = findings(scenario, altered);
    let of_check = findings.kept().iter().filter(|finding| finding.check == check);
    of_check
        .map(|finding| finding.evidence.as_str())
        .collect::<Vec<_>>()
        .join("\n")
}

#[test]
fn waiting_as_long_as_the_settings_say_is_no_finding() {
    for scenario in [MANY_PARTITIONS, PATIENT] {
        let findings = findings(scenario, Altered::Nothing);
        assert!(findings.is_clean(), "{findings:#?}");
    }
}

#[test]
fn a_broker_that_pauses_for_garbage_collection_is_not_late() {
    let scenario = PATIENT.replace(
        "brokers = 3,",
        r#"brokers = 3, hardware = { stall_every = "3s", stall = "400ms" },"#,
    );
    let findings = findings(&scenario, Altered::Nothing);
    assert!(findings.is_clean(), "{findings:#?}");
}

#[test]
fn a_broker_that_wants_fetch_min_bytes_from_each_partition_is_late() {
    // The broker waits for 24 times what the checks see in the request. At 2000 bytes it answers before the timeout.
    let per_partition = Altered::Requests(|request| {
        if let Request::Fetch(fetch) = request {
            fetch.min_bytes = fetch.min_bytes.div_ceil(24);
        }
    });
    for min_bytes in [10_000, 2_000] {
        let scenario = MANY_PARTITIONS.replace("10000", &(24 * min_bytes).to_string());
        let evidence = evidence(&scenario, per_partition, Check::LateResponse);
        assert!(
            evidence.contains(&format!("fetch.min.bytes is {min_bytes}")),
            "{evidence}"
        );
    }
}

#[test]
fn whatever_is_held_too_long_is_found() {
    let shorter_wait = Altered::Requests(|request| {
        if let Request::Fetch(fetch) = request {
            fetch.max_wait_ms = fetch.max_wait_ms.min(100);
        }
    });
    let table: [(Altered, Check, &str); 9] = [
        (
            Altered::Late(1, |of| matches!(of, Response::Fetch(_))),
            Check::LateResponse,
            "replica.fetch.min.bytes",
        ),
        (
            Altered::Late(1, |of| matches!(of, Response::Produce(_))),
            Check::LateResponse,
            "a Produce response",
        ),
        (
            Altered::Late(1, |of| matches!(of, Response::OffsetCommit(_))),
            Check::LateResponse,
            "OffsetCommit response",
        ),
        (
            Altered::Late(3, |of| matches!(of, Response::SyncGroup(_))),
            Check::LateResponse,
            "a SyncGroup response",
        ),
        (
            Altered::Scenario("4001", "500"),
            Check::LateResponse,
            "a JoinGroup response",
        ),
        (
            Altered::Producer(|config| config.linger_ms = 750),
            Check::SettingNotKept,
            "linger.ms: ",
        ),
        (
            Altered::Producer(|config| config.linger_ms = 0),
            Check::SettingNotKept,
            "linger.ms: ",
        ),
        (shorter_wait, Check::SettingNotKept, "held a fetch without data"),
        (
            Altered::Consumer(|config| config.request_timeout_ms = 100),
            Check::SettingNotKept,
            "request.timeout.ms: ",
        ),
    ];
    for (altered, check, words) in table {
        let evidence = evidence(PATIENT, altered, check);
        assert!(evidence.contains(words), "{words} is not in: {evidence}");
    }
}

/// A transactional producer whose AddPartitionsToTxn requests are lost for much longer than its sends may take.
const HELD_BY_COORDINATOR: &str = r#"
duration = "20s"
cluster = { brokers = 3, config = { "transaction.version" = 1, "transaction.state.log.num.partitions" = 1 } }
topics = [{ name = "orders", partitions = 1 }]
faults = [{ at = "4s", for = "14s", drop = { from = "client job/1", to = "all", api = "AddPartitionsToTxn" } }]

[[producers]]
name = "job"
topic = "orders"
rate = 5

[producers.config]
"transactional.id" = "job"
"max.block.ms" = 1000
"request.timeout.ms" = 30000
"delivery.timeout.ms" = 40000
"socket.connection.setup.timeout.ms" = 500
"socket.connection.setup.timeout.max.ms" = 500
"#;

#[test]
fn a_batch_may_outlast_its_timeout_only_during_a_transactional_request() {
    let impatient = HELD_BY_COORDINATOR.replace("30000", "500").replace("40000", "1000");
    assert_eq!(evidence(&impatient, Altered::Nothing, Check::L5), "");

    let held_by_leader = HELD_BY_COORDINATOR.replace("AddPartitionsToTxn", "Produce");
    let seems_impatient =
        Altered::Producer(|config| (config.request_timeout_ms, config.delivery_timeout_ms) = (500, 1000));
    let found = evidence(&held_by_leader, seems_impatient, Check::L5);
    assert!(found.contains("to be acknowledged or to expire"), "{found}");
}

/// A Produce request takes a disk over 100 ms, first the leader's and then a follower's.
const SLOW_DISKS: &str = r#"
duration = "25s"
cluster = { hardware = { disk = "500kB/s" }, config = { "replica.fetch.min.bytes" = 1, "replica.fetch.wait.max.ms" = 500 } }
topics = [{ name = "orders", partitions = 1 }]
producers = [{ name = "checkout", topic = "orders", rate = 0.5, record_size = 70000 }]
"#;

const DELAYED_COMMIT: &str = "to commit offset";

/// The same disks with records that they write at once, and followers that wait for more bytes than they will get.
fn batching_followers() -> String {
    let small_records = SLOW_DISKS.replace("rate = 0.5, record_size = 70000", "rate = 10, record_size = 100");
    small_records.replace(r#"min.bytes" = 1"#, r#"min.bytes" = 99999"#)
}

#[test]
fn a_commit_may_wait_for_writes_to_slow_disks() {
    let findings = findings(SLOW_DISKS, Altered::Nothing);
    assert!(findings.is_clean(), "{findings:#?}");
}

#[test]
fn slow_disks_that_keep_up_do_not_excuse_a_late_commit() {
    let misses_wake_up = Altered::Scenario("99999", "1");
    let found = evidence(&batching_followers(), misses_wake_up, Check::StalledHighWatermark);
    assert!(found.contains(DELAYED_COMMIT), "{found}");
}

#[test]
fn a_commit_may_wait_for_replica_fetch_min_bytes() {
    let findings = findings(&batching_followers(), Altered::Nothing);
    assert!(findings.is_clean(), "{findings:#?}");
}

#[test]
fn replica_fetch_min_bytes_excuses_only_one_fetch_wait() {
    let waits_twice = Altered::Scenario("= 500", "= 250");
    let found = evidence(&batching_followers(), waits_twice, Check::StalledHighWatermark);
    assert!(found.contains(DELAYED_COMMIT), "{found}");
}

/// A batch's first copy commits while its retry is waiting for a verification of its own.
const UNVERIFIED_RETRY: &str = r#"
duration = "12s"
cluster = { config = { "transaction.version" = 2, "transaction.state.log.num.partitions" = 1 } }
topics = [{ name = "orders" }]
producers = [{ name = "job", topic = "orders", rate = 1, start = "3s", config = { "transactional.id" = "job", "request.timeout.ms" = 3000 }, transactions = { duration = "1s" } }]
faults = [
  { at = "2s", for = "6s", hold = { from = "all", to = "all", api = "AddPartitionsToTxn", response = true } },
  { at = "7s", for = "2s", hold = { from = "all", to = "all", api = "AddPartitionsToTxn" } },
]
"#;

#[test]
fn the_response_to_a_duplicate_waits_for_its_verification() {
    assert_eq!(evidence(UNVERIFIED_RETRY, Altered::Nothing, Check::LateResponse), "");
}

#[test]
fn the_verification_of_another_partition_does_not_excuse_a_late_response() {
    let elsewhere = Altered::Returned(|response| {
        if let Response::AddPartitionsToTxn(body) = response {
            for (id, _) in body.transactions.iter_mut().flat_map(|(_, partitions)| partitions) {
                id.partition.0 += 1;
            }
        }
    });
    let found = evidence(UNVERIFIED_RETRY, elsewhere, Check::LateResponse);
    assert!(found.contains("its batches were committed"), "{found}");
}

#[test]
fn a_commit_may_wait_for_a_restarted_broker_that_registers_late() {
    let scenario = r#"duration = "18s"
cluster = { dedicated_controllers = 1, config = { "broker.session.timeout.ms" = 14000, "replica.fetch.wait.max.ms" = 100, "replica.lag.time.max.ms" = 2000, "replica.fetch.max.bytes" = 20000 } }
topics = [{ name = "orders" }, { name = "prices", partitions = 3, config = { "flush.messages" = 1, "segment.bytes" = 1024 } }]
producers = [{ name = "shop", topic = "orders", rate = 50 }, { name = "feed", topic = "prices", rate = 60, record_size = 600 }]
faults = [{ at = "1s", restart = "a follower of orders/0" }]"#;
    assert_eq!(evidence(scenario, Altered::Nothing, Check::StalledHighWatermark), "");
}

#[test]
fn a_restart_does_not_excuse_a_late_commit_long_after_the_registration() {
    let scenario =
        batching_followers().replace("25s", "35s") + r#"faults = [{ at = "1s", restart = "a follower of orders/0" }]"#;
    let found = evidence(&scenario, Altered::Scenario("99999", "1"), Check::StalledHighWatermark);
    assert!(found.contains(DELAYED_COMMIT), "{found}");
}
