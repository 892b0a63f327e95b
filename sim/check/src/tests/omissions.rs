//! The rules for what a broker fails to do: timers, a coordinator's responses, and changed topic settings.

use broker_core::config::{ByteRates, CleanupPolicy, ConfigChange};
use broker_core::protocol::{ApiVersionsRequest, ErrorCode, Request, Response};
use broker_core::trace::Event;
use broker_core::types::TransactionResult;

use super::altered::{Altered, findings};

/// Asserts that the trial is clean, and that each alteration gives a violation with these words in its signature.
pub(super) fn assert_found(scenario: &str, rows: &[(Altered, &str)]) {
    let unaltered = findings(scenario, Altered::Nothing);
    assert!(unaltered.is_clean(), "{unaltered:#?}");
    for (altered, words) in rows {
        let found = findings(scenario, *altered);
        let violations = found
            .kept()
            .iter()
            .filter(|finding| found.violations(finding.check) > 0);
        let signatures: Vec<String> = violations.map(|finding| finding.signature()).collect();
        assert!(
            signatures.iter().any(|signature| signature.contains(words)),
            "{words}: {signatures:?}"
        );
    }
}

fn transactional(version: u8, duration: &str, fault: &str) -> String {
    format!(
        r#"duration = "12s"
topics = [{{ name = "payments", partitions = 30, replication_factor = 1 }}]
faults = [{fault}]

[cluster.config]
"request.timeout.ms" = 9001
"transaction.version" = {version}
"transaction.state.log.num.partitions" = 1
"transaction.abort.timed.out.transaction.cleanup.interval.ms" = 100
"transaction.remove.expired.transaction.cleanup.interval.ms" = 100
"transactional.id.expiration.ms" = 60001

[[producers]]
name = "job"
topic = "payments"
rate = 1
stop = "8s"
keys = {{ distribution = "uniform", count = 1000 }}
config = {{ "transactional.id" = "job", "request.timeout.ms" = 1000 }}
transactions = {{ duration = "{duration}" }}"#
    )
}

#[test]
fn added_partitions_do_not_extend_a_timeout_and_idle_ids_expire() {
    // The transaction lasts for over 5 s, and gets a partition about every second.
    let shorter = Altered::Facts(|event| {
        if let Event::TransactionChanged(fact) = event {
            fact.entry.timeout_ms = 3000;
        }
    });
    let rows = [
        (shorter, "transaction.timeout.ms"),
        (Altered::Scenario("60001", "1000"), "transactional.id.expiration.ms"),
    ];
    assert_found(&transactional(2, "7s", ""), &rows);
}

#[test]
fn a_coordinator_responds_by_its_log() {
    let held =
        r#"{ at = "3s", for = "3s", hold = { from = "all", to = "client job/1", api = "EndTxn", response = true } }"#;
    fn refuse_end(response: &mut Response, error: ErrorCode) {
        if let Response::EndTxn(body) = response {
            body.error = error;
        }
    }
    let opposite = Altered::Requests(|request| {
        if let Request::EndTxn(body) = request {
            body.result = TransactionResult::Abort;
        }
    });
    let other_timeout = Altered::Requests(|request| {
        if let Request::InitProducerId(body) = request {
            body.transaction_timeout /= 2;
        }
    });
    let other_epoch = Altered::Requests(|request| {
        if let Request::AddPartitionsToTxn(body) = request {
            body.transactions[0].producer_epoch.0 += 1;
        }
    });
    let rows = [
        (
            Altered::Responses(|response| refuse_end(response, ErrorCode::ProducerFenced)),
            "refused the retry",
        ),
        (
            Altered::Responses(|response| refuse_end(response, ErrorCode::ConcurrentTransactions)),
            "is busy",
        ),
        (opposite, "without that decision"),
        (other_timeout, "epoch and timeout"),
        (other_epoch, "not in the producer's transaction"),
    ];
    assert_found(&transactional(1, "500ms", held), &rows);
    assert_found(&transactional(2, "500ms", held), &rows[..1]);
}

#[test]
fn a_broker_gives_up_on_its_markers_in_time() {
    let held = r#"{ at = "2s", for = "8s", hold = { from = "all", to = "all", api = "WriteTxnMarkers" } }"#;
    let rows = [(Altered::Scenario("9001", "1500"), "request.timeout.ms")];
    assert_found(&transactional(2, "500ms", held), &rows);
}

#[test]
fn a_leader_retries_while_the_previous_transaction_ends() {
    let held = r#"{ at = "2s", for = "4s", hold = { from = "all", to = "all", api = "WriteTxnMarkers" } }"#;
    let longer = Altered::Scenario("9001", "9001\n'add.partitions.to.txn.retry.backoff.max.ms' = 500");
    let rows = [(longer, "add.partitions.to.txn.retry.backoff.max.ms")];
    assert_found(&transactional(2, "500ms", held), &rows);
}

#[test]
fn brokers_are_held_to_changed_topic_settings() {
    let scenario = r#"duration = "14s"
cluster = { brokers = 3, config = { "log.cleaner.backoff.ms" = 500, "log.initial.task.delay.ms" = 0 } }
topics = [{ name = "prices", config = { "segment.ms" = 1000, "min.insync.replicas" = 3 } }]
producers = [{ name = "shop", topic = "prices", rate = 10, keys = { distribution = "uniform", count = 3 } }]
faults = [
    { at = "2s", stop = "a follower of prices/0" },
    { at = "5s", alter_config = { topic = "prices", config = { "cleanup.policy" = "compact", "min.insync.replicas" = 2 } } },
]"#;
    let other_value = Altered::Requests(|request| {
        if let Request::IncrementalAlterConfigs(body) = request {
            body.changes
                .push(("retention.ms".into(), ConfigChange::Set("5".into())));
        }
    });
    let unchanged = Altered::Facts(|event| {
        if let Event::TopicConfigured(fact) = event {
            (fact.config.cleanup_policy, fact.config.min_insync_replicas) = (CleanupPolicy::Delete, 3);
        }
    });
    let rows = [
        (other_value, "reported as changed"),
        (unchanged, "against its cleanup.policy"),
        (unchanged, "under min.insync.replicas"),
    ];
    assert_found(scenario, &rows);
}

#[test]
fn a_producer_expires_by_the_timestamp_of_its_last_batch() {
    // The retry comes a second after the append, when the batch is 5 s old.
    let scenario = r#"duration = "10s"
cluster = { brokers = 3, config = { "producer.id.expiration.ms" = 4501, "producer.id.expiration.check.interval.ms" = 100 } }
topics = [{ name = "orders" }]
producers = [{ name = "shop", topic = "orders", rate = 1, config = { "request.timeout.ms" = 1000, "max.in.flight.requests.per.connection" = 1 } }]
faults = [
    { at = "1s", clock = { target = "client shop/1", jump = "-4s" } },
    { at = "4s", for = "4s", hold = { from = "all", to = "client shop/1", api = "Produce", response = true } },
    { at = "9s", stop = "leader of orders/0" },
]"#;
    let longer = Altered::Scenario("4501", "20000");
    assert_found(scenario, &[(longer, "duplicate"), (longer, "S3")]);
}

#[test]
fn sends_may_expire_while_no_replica_is_eligible() {
    let scenario = include_str!("../../../../scenarios/durability/min-isr-changed-while-offline.toml");
    // Without the first change, the replicas would have stayed eligible.
    let other_topic = Altered::Facts(|event| {
        if let Event::TopicConfigured(fact) = event {
            fact.topic.0 += 1;
        }
    });
    assert_found(scenario, &[(other_topic, "gave up on a batch")]);
}

#[test]
fn confirmed_quotas_and_throttles_are_in_the_metadata() {
    let scenario = r#"duration = "4s"
topics = [{ name = "orders" }]
faults = [
    { at = "2s", for = "1s", quota = { client_id = "job", producer_byte_rate = "1MB/s" } },
    { at = "2s", for = "1s", throttle_replication = { topic = "orders", rate = "1MB/s" } },
]"#;
    let dropped = Altered::Facts(|event| match event {
        Event::QuotaChanged(fact) => fact.rates = ByteRates::default(),
        Event::BrokerConfigured(fact) => fact.configs.clear(),
        Event::TopicConfigured(fact) => fact.overrides.clear(),
        _ => {}
    });
    assert_found(
        scenario,
        &["a quota was", "a broker setting was", "a topic setting was"].map(|words| (dropped, words)),
    );
}

/// The leader's disk works just long enough for it to find each new controller, but not to apply the new ISR.
#[test]
fn an_outdated_isr_proposal_is_not_sent_to_the_next_controller() {
    let scenario = r#"duration = "22s"
cluster = { brokers = 2, dedicated_controllers = 1, config = { "broker.session.timeout.ms" = 3000, "broker.heartbeat.interval.ms" = 500, "replica.lag.time.max.ms" = 2000, "controller.socket.timeout.ms" = 2000 } }
topics = [{ name = "orders", replication_factor = 2, config = { "min.insync.replicas" = 1 } }]
producers = [{ name = "shop", topic = "orders", rate = 5, config = { acks = "1" } }]
faults = [
  { at = "2s", for = "10s", stuck_disk = "leader of orders/0" },
  { at = "3s", stop = "a follower of orders/0" },
  { at = "8s", for = "1s", kill = "controller 1" },
  { at = "12002ms", for = "6s", stuck_disk = "leader of orders/0" },
  { at = "15s", for = "1s", kill = "controller 1" },
  { at = "18002500us", for = "3s", stuck_disk = "leader of orders/0" },
]"#;
    let never_sent = Altered::Requests(|request| {
        if matches!(request, Request::AlterPartition(_)) {
            *request = Request::from(ApiVersionsRequest {
                client_software_name: "".into(),
                client_software_version: "".into(),
            });
        }
    });
    assert_found(scenario, &[(never_sent, "an ISR proposal is not sent")]);
}

#[test]
fn a_commit_may_wait_for_a_batch_that_a_pause_has_delayed() {
    let scenario = r#"duration = "16s"
cluster = { brokers = 2, dedicated_controllers = 1, config = { "offsets.topic.num.partitions" = 1, "offsets.topic.replication.factor" = 2, "group.initial.rebalance.delay.ms" = 0, "group.coordinator.append.linger.ms" = 200 } }
topics = [{ name = "orders", replication_factor = 2 }]
producers = [{ name = "shop", topic = "orders", rate = 20 }]
workers = [{ name = "billing", topics = ["orders"] }]
faults = [
  { at = "5s", when = "requests(OffsetCommit, billing/1) >= 1", delay = "50ms", for = "1s", pause = "the coordinator of billing" },
  { at = "5s", when = "requests(OffsetCommit, billing/1) >= 1", delay = "50ms", for = "4s", pause = "a follower of __consumer_offsets/0" },
]"#;
    let late = Altered::Late(1, |response| matches!(response, Response::OffsetCommit(_)));
    assert_found(scenario, &[(late, "held longer than its settings justify")]);
}

#[test]
fn a_burst_may_take_several_fetches_to_commit() {
    let scenario = r#"duration = "16s"
cluster = { brokers = 2, dedicated_controllers = 1, network = { latency_min = "2ms", latency_mean = "3ms" }, config = { "replica.fetch.max.bytes" = 500 } }
topics = [{ name = "orders", replication_factor = 2 }]
producers = [{ name = "shop", topic = "orders", rate = 2, record_size = 500, schedule = [{ at = "10s", for = "1s", rate = 300 }], config = { acks = "1", "batch.size" = 100 } }]"#;
    let one_fetch = Altered::Scenario("bytes\" = 500", "bytes\" = 5000000");
    assert_found(scenario, &[(one_fetch, "a commit was delayed")]);
}

#[test]
fn the_offsets_of_an_empty_group_expire() {
    let scenario = r#"duration = "75s"
cluster = { brokers = 1, config = { "offsets.retention.minutes" = 2, "offsets.retention.check.interval.ms" = 1000, "offsets.topic.num.partitions" = 1, "offsets.topic.replication.factor" = 1 } }
topics = [{ name = "orders", replication_factor = 1 }]
producers = [{ name = "shop", topic = "orders", rate = 2, stop = "4s" }]
workers = [{ name = "billing", topics = ["orders"], stop = "6s" }]"#;
    let shorter = Altered::Scenario("minutes\" = 2", "minutes\" = 1");
    assert_found(scenario, &[(shorter, "did not expire")]);
    assert_found(&scenario.replace("minutes\" = 2", "minutes\" = 1"), &[]);
}

#[test]
fn a_new_coordinator_removes_a_member_that_does_not_revoke() {
    let scenario = r#"duration = "24s"
cluster = { dedicated_controllers = 1, config = { "offsets.topic.num.partitions" = 1 } }
topics = [{ name = "orders", partitions = 2 }]
workers = [{ name = "billing", count = 2, stagger = "3s", topics = ["orders"], consumer = { "group.protocol" = "consumer", "max.poll.interval.ms" = 14001, "request.timeout.ms" = 1000 } }]
faults = [
  { at = "2s", drop = { from = "all", to = "client billing/1", api = "ConsumerGroupHeartbeat", response = true } },
  { at = "6s", stop = "the coordinator of billing" },
]"#;
    assert_found(scenario, &[(Altered::Scenario("14001", "5000"), "does not revoke")]);
}
