//! The keys of transactional producers and workers.

use broker_core::config::IsolationLevel;

use super::*;

fn producers(lines: &str) -> String {
    format!("{TOPIC}[[producers]]\nname = 'job'\ntopic = 'orders'\nrate = 1\n{lines}")
}

fn workers(lines: &str) -> String {
    format!("{TOPIC}[[topics]]\nname = 'out'\n[[workers]]\nname = 'copy'\ntopics = ['orders']\n{lines}")
}

#[test]
fn a_transactional_id_makes_producers_transactional() {
    assert!(!read(&producers("")).has_transactions());
    let scenario = read(&producers("config = { 'transactional.id' = 'pay' }"));
    reads_back(&scenario);
    let group = &scenario.producers[0];
    assert_eq!(group.config_of(2).transactional_id.as_deref(), Some("pay-2"));
    let with_table = read(&producers("config = { 'transactional.id' = 'pay' }\ntransactions = {}"));
    assert_eq!(with_table.producers[0].transactions, group.transactions);
}

#[test]
fn librdkafka_is_idempotent_when_it_is_transactional() {
    let scenario = read(&producers(
        "config = { 'transactional.id' = 'pay', 'trial.client' = 'librdkafka' }",
    ));
    let config = &scenario.producers[0].config;
    assert!(config.enable_idempotence);
    assert_eq!(config.max_in_flight_requests_per_connection, 5);
    assert_eq!(config.delivery_timeout_ms, config.transaction_timeout_ms);
}

#[test]
fn librdkafka_has_the_older_protocol() {
    for (settings, version) in [
        ("'trial.client' = 'java'", 2),
        ("'trial.client' = 'librdkafka'", 1),
        ("'message.timeout.ms' = 9000", 1),
        ("'trial.transaction.version' = 1", 1),
    ] {
        let scenario = read(&producers(&format!(
            "config = {{ 'transactional.id' = 'pay', {settings} }}"
        )));
        reads_back(&scenario);
        assert_eq!(
            scenario.producers[0].config.trial_transaction_version, version,
            "{settings}"
        );
    }
}

#[test]
fn transactional_workers_have_an_id_and_kafkas_isolation_level() {
    let scenario = read(&workers("commit = 'transaction'"));
    reads_back(&scenario);
    let group = &scenario.workers[0];
    assert_eq!(group.producer_of(1).transactional_id.as_deref(), Some("copy-1"));
    assert_eq!(group.consumer.isolation_level, IsolationLevel::ReadUncommitted);
    assert!(!group.consumer_of(1).enable_auto_commit);

    let chosen = read(&workers(
        "commit = 'transaction'\nconsumer = { 'isolation.level' = 'read_committed' }",
    ));
    reads_back(&chosen);
    assert_eq!(
        chosen.workers[0].consumer.isolation_level,
        IsolationLevel::ReadCommitted
    );
}

#[test]
fn mistakes_in_transactions_are_explained() {
    let files = [
        producers("transactions = { size = 5 }"),
        producers("config = { 'transactional.id' = '' }"),
        producers("config = { 'transactional.id' = 't', acks = 1 }"),
        producers("config = { 'transactional.id' = 't', 'transaction.timeout.ms' = 900001 }"),
        producers("config = { 'transactional.id' = 't' }\ntransactions = { group_metadata = false }"),
        workers("transactions = { size = 5 }"),
        workers("producer = { 'transactional.id' = 't' }"),
        workers("program = 'transform'"),
        workers("program = 'aggregator'\noutput_topic = 'out'\ncommit = 'transaction'"),
        producers("[[faults]]\nat = '1s'\nwhen = 'transactions(Ongoing) >= 1'\nkill = 'broker 1'"),
        workers("commit = 'transaction'\n[[faults]]\nat = '1s'\nkill = 'the transaction coordinator of copy'"),
        "[cluster.config]\n'transaction.version' = 3\n'trial.transaction.initial.epoch' = 32767".to_owned(),
    ];
    insta::assert_snapshot!("transactions", messages(&files, refused));
}
