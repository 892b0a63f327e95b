//! A client library's intended behaviour is accepted from that library, and from no other.

use broker_core::config::Library;
use sim_events::checks::Check;

use super::altered::{Altered, findings};
use super::ordinary::{assert_passes, assert_violates};

/// A scenario with a producer and workers, each with the given TOML keys.
pub(super) fn shop(producer: &str, workers: &str, faults: &str) -> String {
    format!(
        r#"duration = "25s"
        cluster.config = {{ "offsets.topic.num.partitions" = 1 }}
        topics = [{{ name = "orders", partitions = 2 }}, {{ name = "retry" }}, {{ name = "dead" }}]
        producers = [{{ name = "shop", topic = "orders", rate = 5, keys = {{ distribution = "uniform", count = 5 }}, {producer} }}]
        workers = [{{ name = "billing", topics = ["orders"], {workers} }}]
        faults = [{faults}]"#
    )
}

pub(super) const LEADER_CRASH: &str = "{ at = '10s', for = '10s', kill = 'leader of orders/0' }";

#[test]
fn only_some_libraries_use_up_retries_without_a_leader() {
    for library in ["sarama", "kafka-go"] {
        let scenario = shop(&format!("config.trial.client = '{library}'"), "count = 1", LEADER_CRASH);
        assert_passes(&scenario);
        let as_java = Altered::Producer(|config| config.trial_client = Library::Java);
        assert_violates(&scenario, as_java, Check::SettingNotKept);
    }
}

#[test]
fn a_member_asks_for_the_rebalance_timeout_of_its_library() {
    let scenario = shop("count = 1", "consumer.trial.client = 'sarama'", "");
    assert_passes(&scenario);
    let as_java = Altered::Consumer(|config| config.trial_rebalance_timeout_ms = None);
    assert_violates(&scenario, as_java, Check::SettingNotKept);
}

#[test]
fn a_background_commit_covers_only_what_was_delivered() {
    let workers = "processing = '1s', consumer = { trial.client = 'librdkafka', auto.offset.reset = 'earliest' }";
    let scenario = shop("stop = '4s'", workers, "");
    assert_eq!(assert_passes(&scenario).found(Check::SkippedProcessing), 0);
    let prefetched = findings(
        &format!("quirks = ['prefetch-autocommit']\n{scenario}"),
        Altered::Nothing,
    );
    assert!(prefetched.violations(Check::SkippedProcessing) > 0, "{prefetched:#?}");
}

#[test]
fn a_send_may_wait_for_the_next_poll_of_metadata() {
    let producer = "config = { trial.client = 'kafka-go', MaxAttempts = 1000, Transport.MetadataTTL = '60s' }";
    let scenario = shop(producer, "count = 1", "{ at = '5s', kill = 'leader of orders/0' }").replace("25s", "90s");
    assert_passes(&scenario);
    let as_prompt = Altered::Producer(|config| config.trial_metadata_backoff_ms = None);
    assert_violates(&scenario, as_prompt, Check::StalledProducer);
}

#[test]
fn some_libraries_stay_with_a_frozen_leader_until_their_metadata_is_old() {
    let frozen = "{ at = '5s', pause = 'leader of orders/0' }";
    let producer =
        "config = { trial.client = 'kafkajs', requestTimeout = 5000, retry.retries = 1, retry.maxRetryTime = 1000 }";
    let scenario = shop(producer, "count = 1", frozen).replace("25s", "200s");
    assert_passes(&scenario);
    let as_fresh = Altered::Producer(|config| config.metadata_max_age_ms = 1_000);
    assert_violates(&scenario, as_fresh, Check::L5);
}

#[test]
fn only_kafka_go_resumes_at_the_start_of_the_log() {
    let faults =
        "{ at = '12s', for = '8s', stop = 'client billing/1' }, { at = '16s', delete_records = { topic = 'orders' } }";
    let scenario = shop(
        "count = 1",
        "consumer = { trial.client = 'kafka-go', StartOffset = 'LastOffset' }",
        faults,
    );
    assert_passes(&scenario);
    let as_java = Altered::Consumer(|config| config.trial_client = Library::Java);
    assert_violates(&scenario, as_java, Check::UnexplainedReset);
}
