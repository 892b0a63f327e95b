//! Whole trials under Kafka's default timers that must not fail, and near misses that must.

use super::altered::{Altered, findings};
use crate::verdict::{Check, Findings, Worded};

/// A worker with these keys reads a light load.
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
fn assert_passes(scenario: &str) -> Findings {
    let findings = findings(scenario, Altered::Nothing);
    let mut rulings = findings.kept().iter().map(|finding| &finding.ruling);
    assert!(
        rulings.all(|ruling| matches!(ruling, Worded::Allowed(_))),
        "{findings:#?}"
    );
    findings
}

#[track_caller]
fn assert_violates(scenario: &str, altered: Altered, check: Check) {
    let findings = findings(scenario, altered);
    assert!(findings.violations(check) > 0, "{findings:#?}");
}

/// The trial passes without a `settle`, and names the timer with one that is too short.
#[track_caller]
fn assert_waits_for(scenario: &str, timer: &str) {
    assert_passes(scenario);
    let hurried = findings(&format!("settle = '3m'\n{scenario}"), Altered::Nothing);
    let advice = Worded::Unknown(format!("it may have to wait for {timer}: raise `settle`"));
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
}

#[test]
fn a_retry_topic_has_the_time_of_all_attempts_to_drain() {
    let scenario = shop(
        "program = 'retry-topic', retry_topic = 'retry', dead_letter_topic = 'dead', poison = 0.2, backoff = '60s'",
        "",
    );
    assert_waits_for(&scenario, "the `backoff` of all `attempts` (5m)");
    assert_violates(&scenario, Altered::Scenario("60s", "1s"), Check::L9);
}

#[test]
fn a_worker_that_backs_off_all_the_time_is_overloaded_unless_it_is_stuck() {
    let worker = |attempts| {
        format!(
            "program = 'blocking-retry', poison = 1.0, backoff = '5s', attempts = {attempts}, consumer = {{ 'max.poll.records' = 1 }}"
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
