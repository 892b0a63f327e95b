//! Tests how zones, quotas and throttles interact with unrelated rules.

use broker_core::protocol::Response;
use broker_core::trace::Event;
use broker_core::types::NodeId;

use super::altered::Altered;
use super::omissions::assert_found;

/// Makes a throttle appear to hold back a different broker than the follower.
const OTHER_BROKER: Altered = Altered::Events(|event| {
    if let Event::ReplicaThrottled(payload) = event {
        payload.follower = NodeId(9);
    }
});

/// Consumers are throttled for twice as long.
const LONGER_THROTTLE: Altered = Altered::Responses(|response| {
    if let Response::Fetch(fetch) = response {
        fetch.throttle_time_ms *= 2;
    }
});

#[test]
fn a_redirect_counts_as_the_turn_of_a_partition() {
    let scenario = r#"duration = "5s"
cluster = { brokers = 3, network = { latency_mean = "10ms" }, zones = ["a", "b", "c"], config = { "replica.selector.class" = "org.apache.kafka.common.replica.RackAwareReplicaSelector" } }
topics = [{ name = "orders" }]
producers = [{ name = "shop", topic = "orders", rate = 60, stop = "3s" }]
consumers = [
  { name = "a", topic = "orders", start = "3s", config = { "auto.offset.reset" = "earliest", "client.rack" = "a", "fetch.max.bytes" = 300, "metadata.max.age.ms" = 200 } },
  { name = "b", topic = "orders", start = "3s", config = { "auto.offset.reset" = "earliest", "client.rack" = "b", "fetch.max.bytes" = 300, "metadata.max.age.ms" = 200 } },
]"#;
    let empty = Altered::Returned(|response| {
        if let Response::Fetch(body) = response {
            for partition in &mut body.partitions {
                partition.preferred_read_replica = None;
            }
        }
    });
    assert_found(scenario, &[(empty, "does not get its turn")]);
}

#[test]
fn sends_may_expire_while_a_throttle_keeps_the_isr_too_small() {
    let scenario = r#"duration = "22s"
cluster = { brokers = 2, dedicated_controllers = 1, config = { "broker.session.timeout.ms" = 3000, "broker.heartbeat.interval.ms" = 1000, "replica.lag.time.max.ms" = 2000, "replica.fetch.max.bytes" = 500 } }
topics = [{ name = "orders", replication_factor = 2, config = { "min.insync.replicas" = 2 } }]
producers = [{ name = "shop", topic = "orders", rate = 5, record_size = 500, config = { "request.timeout.ms" = 1000, "delivery.timeout.ms" = 2000, "retry.backoff.ms" = 500 } }]
faults = [
  { at = "2s", throttle_replication = { topic = "orders", rate = "50B/s" } },
  { at = "4s", for = "1s", wipe = "a follower of orders/0" },
]"#;
    assert_found(scenario, &[(OTHER_BROKER, "gave up on a batch")]);
}

#[test]
fn a_quota_counts_a_fetch_whose_connection_closed_during_the_disk_read() {
    let scenario = r#"duration = "10s"
cluster = { brokers = 1, config = { "quota.window.num" = 3, "log.tail.cache.bytes" = 500 }, hardware = { disk = "2MB/s" } }
quotas = [{ client_id = "<default>", consumer_byte_rate = "10kB/s" }]
topics = [{ name = "orders", replication_factor = 1 }]
producers = [{ name = "shop", topic = "orders", stop = "2s", rate = 40, record_size = 500, config = { "batch.size" = 100 } }]
consumers = [{ name = "billing", topic = "orders", start = "6s", config = { "auto.offset.reset" = "earliest", "max.partition.fetch.bytes" = 15000, "fetch.max.bytes" = 15000 } }]
faults = [{ at = "5s", for = "100ms", when = "requests(Fetch, billing/1) >= 1", delay = "3ms", kill = "client billing/1" }]"#;
    assert_found(
        scenario,
        &[(LONGER_THROTTLE, "throttled for longer than its quota needs")],
    );
}

#[test]
fn a_consumer_may_wait_for_its_throttled_read_replica() {
    let scenario = r#"duration = "30s"
cluster = { brokers = 2, dedicated_controllers = 1, zones = ["a", "b"], config = { "replica.selector.class" = "org.apache.kafka.common.replica.RackAwareReplicaSelector", "replica.lag.time.max.ms" = 2000, "replica.fetch.max.bytes" = 500 } }
topics = [{ name = "orders", partitions = 2, replication_factor = 2, config = { "min.insync.replicas" = 1 } }]
producers = [{ name = "shop", topic = "orders", rate = 10, record_size = 500, keys = { distribution = "uniform", count = 100 }, config = { acks = "1" } }]
consumers = [{ name = "billing", topic = "orders", config = { "client.rack" = "a" } }]
faults = [
  { at = "2s", throttle_replication = { topic = "orders", rate = "10B/s", side = "leader" } },
  { at = "3s", for = "5s", one_way = { from = "broker 1", to = "broker 2" } },
]"#;
    assert_found(scenario, &[(OTHER_BROKER, "a consumer makes no progress")]);
}

#[test]
fn the_brokers_default_allows_an_unclean_election_in_the_offsets_topic() {
    let scenario = r#"duration = "16s"
cluster = { brokers = 2, dedicated_controllers = 1, config = { "unclean.leader.election.enable" = true, "offsets.topic.num.partitions" = 1, "offsets.topic.replication.factor" = 2 } }
topics = [{ name = "jobs", replication_factor = 1 }]
producers = [{ name = "web", topic = "jobs", rate = 10, stop = "2s" }]
workers = [{ name = "crew", topics = ["jobs"] }]
faults = [{ at = "5s", for = "5s", stop = "broker 2" }, { at = "9s", stop = "broker 1" }]"#;
    let forbidden = Altered::Scenario("enable\" = true", "enable\" = false");
    assert_found(scenario, &[(forbidden, "elected from outside the ISR")]);
}
