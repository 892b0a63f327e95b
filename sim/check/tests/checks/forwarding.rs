//! Full trials in which workers read what other workers have forwarded, or lose the inputs of a transaction.

use reports::record_counts::Amount;
use sim_check::{Checks, Judged};
use sim_events::checks::Check;
use sim_events::history::{Uid, What};
use sim_scenario::scenario::parse::parse;

use super::altered::{self, Altered, findings};
use super::clauses::trials::DELETED_INPUT;

/// Half of the records of one key fail twice. The restart makes `billing` dead-letter them again.
fn shop(billing: &str, reader: &str) -> String {
    format!(
        r#"duration = "12s"
        cluster.config = {{ "offsets.topic.num.partitions" = 1 }}
        topics = [{{ name = "orders" }}, {{ name = "retry" }}, {{ name = "dead" }}, {{ name = "later" }}, {{ name = "parked" }}]
        producers = [{{ name = "shop", topic = "orders", rate = 10, keys = {{ distribution = "uniform", count = 1 }} }}]
        faults = [{{ at = "7s", restart = "client billing/1" }}]
        workers = [
            {{ name = "billing", topics = ["orders"], attempts = 2, failure = 0.7, dead_letter_topic = "dead", commit = "auto", consumer = {{ "session.timeout.ms" = 6000 }}, {billing} }},
            {{ name = "alerts", {reader} }},
        ]"#
    )
}

const BLOCKING: &str = "program = 'blocking-retry', backoff = '1ms'";
const RETRYING: &str = "program = 'retry-topic', retry_topic = 'retry', backoff = '500ms'";

fn judge(text: &str) -> Judged {
    let scenario = parse("shop", "shop.toml", text).expect("it is valid").scenario;
    let checks = Checks::new(&scenario, &sim_world::world::names(&scenario, &[]));
    let (report, checks) = altered::run(&scenario, 0, checks);
    let judged = altered::judge(checks, &report);
    assert!(judged.findings.is_clean(), "{:#?}", judged.findings);
    judged
}

#[test]
fn a_reader_of_dead_letters_owes_the_order_of_their_topic() {
    let scenario = shop(BLOCKING, "topics = ['dead']");
    let judged = judge(&scenario);
    assert!(judged.findings.allowed(Check::DuplicateHop) > 0);
    assert_eq!(judged.counts.groups["alerts"].out_of_order, Amount::exact(0));

    let backwards = Altered::Entries(|what| {
        if let What::ProcessEnded(ended) = what
            && ended.processing.group == Some("alerts".into())
        {
            ended.processing.offset.0 = 1_000 - ended.processing.offset.0;
        }
    });
    assert!(findings(&scenario, backwards).violations(Check::RetryKeyOrder) > 0);
}

#[test]
fn a_dead_letter_is_a_new_input_also_for_the_group_that_made_it() {
    let judged = judge(&shop(RETRYING, "topics = ['dead'], group = 'billing'"));
    let (counts, billing) = (&judged.counts, &judged.counts.groups["billing"]);
    let inputs = counts.topics["orders"].acknowledged.records + counts.topics["dead"].acknowledged.records;
    assert!(billing.dead_lettered.records > 0);
    assert_eq!(billing.processed.records + billing.dead_lettered.records, inputs);
}

#[test]
fn a_reader_of_dead_letters_may_forward_them_in_turn() {
    let reader = "topics = ['dead'], program = 'retry-topic', retry_topic = 'later', dead_letter_topic = 'parked', \
                  attempts = 4, failure = 0.5, backoff = '100ms'";
    let scenario = shop(BLOCKING, reader);
    let counts = judge(&scenario).counts;
    let alerts = &counts.groups["alerts"];
    assert!(alerts.dead_lettered.records > 0);
    assert_eq!(alerts.dead_lettered, counts.topics["parked"].acknowledged);
    assert_eq!(
        alerts.processed.records + alerts.dead_lettered.records,
        counts.topics["dead"].acknowledged.records
    );

    let of_another_record = Altered::Entries(|what| {
        if let What::SendInvoked(send) = what
            && let Some(hop) = send.hop.as_mut().filter(|hop| hop.attempts > 2)
        {
            hop.origin = Uid(1);
        }
    });
    assert!(findings(&scenario, of_another_record).violations(Check::TerminalOutcome) > 0);
}

#[test]
fn only_workers_that_retry_wait_for_the_back_off() {
    let scenario = shop(RETRYING, "topics = ['retry']");
    assert!(judge(&scenario).counts.groups["alerts"].processed.records > 0);

    let as_retrying = Altered::Scenario(
        "topics = ['retry']",
        "topics = ['retry'], program = 'retry-topic', retry_topic = 'later', dead_letter_topic = 'parked'",
    );
    assert!(findings(&scenario, as_retrying).violations(Check::EarlyRetry) > 0);
}

#[test]
fn an_input_counts_as_processed_only_if_its_transaction_commits() {
    let judged = judge(DELETED_INPUT);
    let billing = &judged.counts.groups["billing"];
    let aborted = judged.findings.allowed(Check::ExactlyOnceCount);
    let never_read = judged.findings.allowed(Check::DeletedUnread);
    assert!(aborted > 0);
    assert_eq!(billing.skipped.records, aborted + never_read);
    assert_eq!(billing.records(), judged.counts.topics["orders"].acknowledged.records);

    let kept = judge(&DELETED_INPUT.replace(
        "delete_records = { topic = \"orders\"",
        "delete_records = { topic = 'out'",
    ));
    let billing = &kept.counts.groups["billing"];
    assert_eq!(billing.processed, kept.counts.topics["orders"].acknowledged);
    assert!(billing.repeated.records > 0);
}
