//! The rules for what a broker fails to do: a coordinator's responses, and changed topic settings.

use broker_core::config::{ByteRates, CleanupPolicy, ConfigChange};
use broker_core::protocol::{ErrorCode, Request, Response};
use broker_core::trace::Event;
use broker_core::types::TransactionResult;

use super::altered::{Altered, findings};

/// Asserts that the trial is clean, and that each alteration causes a violation whose signature contains the given
/// text.
pub(super) fn assert_found(scenario: &str, rows: &[(Altered, &str)]) {
    let unaltered = findings(scenario, Altered::Nothing);
    assert!(unaltered.is_clean(), "{unaltered:#?}");
    for (altered, text) in rows {
        let found = findings(scenario, *altered);
        let violations = found
            .kept()
            .iter()
            .filter(|finding| found.violations(finding.check) > 0);
        let signatures: Vec<String> = violations.map(|finding| finding.signature()).collect();
        assert!(
            signatures.iter().any(|signature| signature.contains(text)),
            "{text}: {signatures:?}"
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
    let unchanged = Altered::Events(|event| {
        if let Event::TopicConfigured(payload) = event {
            (payload.config.cleanup_policy, payload.config.min_insync_replicas) = (CleanupPolicy::Delete, 3);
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
    // Hide the topic's config changes. Without the first of them, the replicas would have stayed in the ELR.
    let other_topic = Altered::Events(|event| {
        if let Event::TopicConfigured(payload) = event {
            payload.topic.0 += 1;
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
    let dropped = Altered::Events(|event| match event {
        Event::QuotaChanged(event) => event.rates = ByteRates::default(),
        Event::BrokerConfigured(event) => event.configs.clear(),
        Event::TopicConfigured(event) => event.overrides.clear(),
        _ => {}
    });
    assert_found(
        scenario,
        &["a quota was", "a broker setting was", "a topic setting was"].map(|text| (dropped, text)),
    );
}
