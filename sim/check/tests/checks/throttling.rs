//! Quotas, replication throttles and dynamic broker configs. The trials respect their limits, but the checks are shown
//! different limits.

use core::time::Duration;

use broker_core::config::{ByteRates, QuotaKind};
use broker_core::protocol::{ErrorCode, Response};
use broker_core::trace::Event;
use sim_events::checks::Check;

use super::altered::{Altered, findings};
use super::omissions::assert_found;

/// The checks that these tests cause to be violated.
pub(super) const BROKEN: [Check; 2] = [Check::RateAboveLimit, Check::UnjustifiedThrottle];

const QUOTAS: &str = r#"duration = "12s"
cluster = { brokers = 3, config = { "quota.window.num" = 3 } }
topics = [{ name = "orders" }]
quotas = [{ client_id = "<default>", producer_byte_rate = 4000, consumer_byte_rate = 3000 }]
producers = [{ name = "shop", topic = "orders", rate = 10, record_size = 500, config = { "batch.size" = 1000 } }]
consumers = [{ name = "audit", topic = "orders" }]"#;

fn change_quota(event: &mut Event, kind: QuotaKind, rate: u64) {
    if let Event::QuotaChanged(payload) = event {
        payload.rates = payload.rates.with(kind, Some(rate));
    }
}

#[test]
fn clients_are_held_to_their_quotas_and_no_further() {
    let none = Altered::Events(|event| {
        if let Event::QuotaChanged(payload) = event {
            payload.rates = ByteRates::default();
        }
    });
    let (too_fast, too_long) = ("exceeded its quota", "longer than its quota needs");
    let rows = [
        (none, "without a quota"),
        (
            Altered::Events(|event| change_quota(event, QuotaKind::Produce, 1_000)),
            too_fast,
        ),
        (
            Altered::Events(|event| change_quota(event, QuotaKind::Fetch, 1_000)),
            too_fast,
        ),
        (
            Altered::Events(|event| change_quota(event, QuotaKind::Produce, 20_000)),
            too_long,
        ),
    ];
    assert_found(QUOTAS, &rows);
}

/// The first batch uses up 30 s worth of the quota, so the next one is throttled.
const PAUSED: &str = r#"duration = "8s"
cluster = { brokers = 3, config = { "quota.window.num" = 2 } }
topics = [{ name = "orders" }]
quotas = [{ client_id = "producer", producer_byte_rate = 1000 }]
producers = [{ name = "shop", topic = "orders", rate = 1, record_size = 30000, stop = "4s" }]"#;

#[test]
fn a_throttle_time_excuses_only_its_client_and_only_while_it_lasts() {
    let shorter = Altered::Events(|event| {
        if let Event::ClientThrottled(payload) = event {
            payload.delay = Duration::from_millis(1);
        }
    });
    let of_another = Altered::Events(|event| {
        if let Event::ClientThrottled(payload) = event {
            payload.client.0 += 1;
        }
    });
    assert_found(
        PAUSED,
        &[(shorter, "stalled-producer"), (of_another, "stalled-producer")],
    );
}

/// A follower returns with 6 s of records to fetch, under a throttle that lets one fetch through in several seconds.
fn throttled(side: &str) -> String {
    format!(
        r#"duration = "26s"
topics = [{{ name = "orders" }}]
producers = [{{ name = "shop", topic = "orders", rate = 10, record_size = 1000, stop = "9s" }}]
faults = [
    {{ at = "3s", for = "6s", stop = "a follower of orders/0" }},
    {{ at = "8s", throttle_replication = {{ topic = "orders", rate = 1000, side = "{side}" }} }},
]

[cluster.config]
"replica.fetch.max.bytes" = 8000
"replication.quota.window.num" = 7"#
    )
}

#[test]
fn a_throttle_holds_back_only_its_replicas() {
    let unlisted = Altered::Events(|event| {
        if let Event::TopicConfigured(payload) = event {
            payload.overrides.clear();
        }
    });
    let of_another = Altered::Events(|event| {
        if let Event::ReplicaThrottled(payload) = event {
            payload.follower.0 += 10;
        }
    });
    let rows = [(unlisted, "without a throttle"), (of_another, "does not replicate")];
    for side in ["leader", "follower"] {
        assert_found(&throttled(side), &rows);
    }
}

#[test]
fn only_a_listed_partition_may_be_left_out_of_every_response() {
    let unlisted = Altered::Events(|event| match event {
        Event::TopicConfigured(event) => event.overrides.clear(),
        Event::BrokerConfigured(event) => event.configs.clear(),
        _ => {}
    });
    let scenario = throttled("leader") + "\n'replica.fetch.response.max.bytes' = 500";
    assert_found(&scenario, &[(unlisted, "get its turn")]);
}

#[test]
fn topics_follow_the_cluster_default() {
    let scenario = r#"duration = "12s"
cluster = { brokers = 3, config = { "min.insync.replicas" = 3 } }
topics = [{ name = "prices" }]
producers = [{ name = "shop", topic = "prices", rate = 10 }]
faults = [
    { at = "2s", stop = "a follower of prices/0" },
    { at = "5s", alter_config = { broker_config = { "min.insync.replicas" = 2 } } },
]"#;
    let unchanged = Altered::Events(|event| {
        if let Event::BrokerConfigured(payload) = event {
            payload.configs.clear();
        }
    });
    assert_found(scenario, &[(unchanged, "under min.insync.replicas")]);
}

#[test]
fn only_a_real_clients_broker_config_may_be_refused_as_invalid() {
    fn refuse(response: &mut Response, error: ErrorCode) {
        if let Response::IncrementalAlterConfigs(body) = response {
            body.error = error;
        }
    }
    let invalid_request = Altered::Responses(|response| refuse(response, ErrorCode::InvalidRequest));
    let invalid_config = Altered::Responses(|response| refuse(response, ErrorCode::InvalidConfig));
    let is_reported = |evidence: &str, change: &str, refused| {
        let scenario = format!("{evidence}\n{QUOTAS}\nfaults = [{{ at = '3s', alter_config = {{ {change} }} }}]");
        let findings = findings(&scenario, refused);
        let mut signatures = findings.kept().iter().map(|finding| finding.signature());
        signatures.any(|signature| signature.contains("rejected as malformed"))
    };
    let from_wire = "evidence = 'wire'";
    let broker_change = "broker_config = { 'log.retention.ms' = 60000 }";
    let topic_change = "topic = 'orders', config = { 'retention.ms' = 60000 }";
    for refused in [invalid_request, invalid_config] {
        assert!(is_reported("", broker_change, refused));
        assert!(!is_reported(from_wire, broker_change, refused));
    }
    assert!(is_reported(from_wire, topic_change, invalid_request));
}

#[test]
fn an_abandoned_produce_justifies_a_throttle_time_only_for_its_size() {
    // The producer gives up on each attempt that waits for the follower, and the broker counts them all.
    let scenario = r#"duration = "10s"
cluster = { brokers = 3, dedicated_controllers = 1 }
topics = [{ name = "orders" }]
quotas = [{ client_id = "producer", producer_byte_rate = 4000 }]
faults = [{ at = "2s", for = "5s", pause = "a follower of orders/0" }]

[[producers]]
name = "shop"
topic = "orders"
rate = 1
record_size = 30000
start = "3s"
stop = "5s"
config = { "request.timeout.ms" = 1000 }"#;
    let higher = Altered::Events(|event| change_quota(event, QuotaKind::Produce, 8_000));
    assert_found(scenario, &[(higher, "longer than its quota needs")]);
}

#[test]
fn a_consumer_that_gets_half_of_its_quota_is_found() {
    let scenario = QUOTAS.replace(
        "name = \"audit\",",
        "name = 'audit', config = { 'fetch.max.bytes' = 1100 },",
    );
    let doubled = Altered::Events(|event| change_quota(event, QuotaKind::Fetch, 6_000));
    assert_found(&scenario, &[(doubled, "longer than its quota needs")]);
}

#[test]
fn a_follower_that_has_caught_up_does_not_hold_itself_back() {
    let caught_up = Altered::Returned(|response| {
        if let Response::Fetch(body) = response {
            for partition in &mut body.partitions {
                partition.high_watermark = partition.log_start_offset;
            }
        }
    });
    assert_found(&throttled("follower"), &[(caught_up, "without a throttle")]);
}

#[test]
fn the_last_request_of_a_killed_client_counts_against_the_quota_that_it_shared() {
    let scenario = r#"duration = "9s"
cluster = { brokers = 3, dedicated_controllers = 1 }
topics = [{ name = "orders" }]
quotas = [{ client_id = "producer", producer_byte_rate = 4000 }]
producers = [
    { name = "bulk", topic = "orders", rate = 5, record_size = 50000, start = "3s" },
    { name = "shop", topic = "orders", rate = 5, start = "7s" },
]
faults = [{ at = "2s", for = "4s", pause = "a follower of orders/0" }, { at = "5s", kill = "client bulk/1" }]"#;
    let higher = Altered::Events(|event| change_quota(event, QuotaKind::Produce, 5_000));
    assert_found(scenario, &[(higher, "longer than its quota needs")]);
}
