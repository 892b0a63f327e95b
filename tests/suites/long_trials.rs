//! Trials that last hours or days. The checks compact their data about old records, and must still judge those records.

use sim::trial::{Outcome, Wanted};
use sim_events::checks::{Check, Finding, Word};
use sim_scenario::scenario::parse::parse;

fn run(text: &str) -> Outcome {
    let scenario = parse("long", "long.toml", text).unwrap().scenario;
    sim::trial::run(&scenario, 0, Wanted::default())
}

fn finding(outcome: &Outcome, check: Check) -> Option<&Finding> {
    outcome.findings.kept().iter().find(|finding| finding.check == check)
}

/// Runs a group that is stopped until both its offsets and its unread records have expired.
fn returning_group(policy: &str) -> Outcome {
    run(&format!(
        r#"duration = "160s"
topics = [{{ name = "orders", partitions = 1, config = {{ "retention.ms" = 30000 }} }}]
producers = [{{ name = "shop", topic = "orders", rate = 1, stop = "40s" }}]
workers = [{{ name = "billing", topics = ["orders"], consumer = {{ "auto.offset.reset" = "{policy}" }} }}]
faults = [{{ at = "20s", for = "120s", stop = "client billing/1" }}]
[cluster.config]
"offsets.topic.num.partitions" = 1
"offsets.retention.minutes" = 1
"offsets.retention.check.interval.ms" = 5000
"log.retention.check.interval.ms" = 5000
"#
    ))
}

#[test]
fn a_reset_to_the_earliest_offset_is_not_blamed_for_deleted_records() {
    let outcome = returning_group("earliest");
    assert!(finding(&outcome, Check::DeletedUnread).is_some());
    assert_eq!(finding(&outcome, Check::PollSkip).map(|skip| &skip.evidence), None);
}

#[test]
fn a_reset_to_the_latest_offset_skips_records_even_if_they_are_deleted() {
    assert!(finding(&returning_group("latest"), Check::PollSkip).is_some());
}

/// The metadata log gets two batches a second, so each fault happens when several thousand batches are archived.
#[test]
fn nodes_restart_and_start_empty_after_hours_of_metadata() {
    let outcome = run(r#"duration = "150m"
topics = [{ name = "orders", partitions = 1, config = { "min.insync.replicas" = 2 } }]
producers = [{ name = "shop", topic = "orders", rate = 0.01 }]
faults = [
    { at = "40m", for = "20s", partition = [["controller"]] },
    { at = "80m", for = "20s", power_loss = "controller" },
    { at = "120m", for = "20s", wipe = "broker 1" },
]
"#);
    assert_eq!(outcome.fired, [true; 3]);
    assert_eq!(outcome.judgement.word, Word::Pass, "{:?}", outcome.verdict);
}

#[test]
#[ignore = "takes half a minute"]
fn a_day_passes_although_the_clocks_drift_apart() {
    let outcome = run(r#"duration = "24h"
topics = [{ name = "orders", partitions = 3 }]
producers = [{ name = "shop", topic = "orders", rate = 0.01 }]
workers = [{ name = "billing", topics = ["orders"] }]
"#);
    assert_eq!(outcome.judgement.word, Word::Pass, "{:?}", outcome.verdict);
}

#[test]
#[ignore = "takes half a minute"]
fn a_record_of_the_first_minute_that_is_lost_in_minute_25_has_its_witness() {
    let outcome = run(r#"duration = "26m"
forbid = ["lost-write"]
topics = [
    { name = "orders", partitions = 1, replication_factor = 1 },
    { name = "clicks", partitions = 1, config = { "min.insync.replicas" = 2 } },
]
producers = [
    { name = "shop", topic = "orders", rate = 100, stop = "50s" },
    { name = "site", topic = "clicks", rate = 200 },
]
faults = [{ at = "25m", for = "10s", wipe = "leader of orders/0" }]
"#);
    assert_eq!(outcome.judgement.word, Word::Violation);
    let loss = finding(&outcome, Check::LostWrite).unwrap();
    let time_of = |phrase: &str| {
        let line = loss.witness.iter().find(|line| line.contains(phrase));
        let line = line.unwrap_or_else(|| panic!("no `{phrase}` in {:#?}", loss.witness));
        line.split(' ').next().unwrap().parse::<f64>().unwrap()
    };
    assert!(time_of("shop/1 sent") < 60.0 && time_of("received the ack") < 60.0);
    assert!(time_of("recovered orders/0 with log end offset 0") >= 1_500.0);
}

/// Retention deletes unread records at 330 s, and the consumer notices that half a minute later.
#[test]
#[ignore = "takes half a minute"]
fn a_finding_in_a_quiet_span_has_the_routine_events_before_it() {
    let text = r#"duration = "10m"
forbid = ["deleted-unread"]
topics = [
    { name = "orders", partitions = 1, config = { "retention.ms" = 60000 } },
    { name = "clicks", partitions = 3, config = { "min.insync.replicas" = 2 } },
]
producers = [
    { name = "shop", topic = "orders", rate = 20, stop = "50s" },
    { name = "site", topic = "clicks", rate = 300, config = { "linger.ms" = 0 } },
]
[[workers]]
name = "billing"
topics = ["orders"]
processing = "400ms"
consumer = { "max.poll.records" = 5, "max.partition.fetch.bytes" = 20000 }
"#;
    let scenario = parse("long", "long.toml", text).unwrap().scenario;
    assert!(sim_scenario::scenario::cost::estimate(&scenario).events > 1_000_000);
    let outcome = sim::trial::run(&scenario, 0, Wanted::files());
    assert_eq!(outcome.judgement.word, Word::Violation);
    let found_at = finding(&outcome, Check::DeletedUnread).unwrap().at.time.seconds();
    assert!((350.0..400.0).contains(&found_at), "{found_at}");

    let timeline = outcome.timeline.unwrap();
    let sent = timeline.messages.sent.iter();
    let just_before = sent.filter(|time| (found_at - 0.5..found_at - 0.01).contains(time));
    assert!(just_before.count() > 10);
    assert!(timeline.omitted > 1_000_000);
}

/// The checks find the duplicate only at the end, long after the events in the middle of the fault were thinned.
#[test]
#[ignore = "takes half a minute"]
fn a_finding_that_is_judged_late_has_the_events_of_its_witness_and_its_batch() {
    let text = r#"duration = "8h"
forbid = ["duplicated"]
topics = [{ name = "orders" }]
faults = [{ at = "7h", for = "10m", hold = { to = "client shop/1", from = "leader of orders/0", api = "Produce", response = true } }]
[[producers]]
name = "shop"
topic = "orders"
rate = 0.1
config = { "enable.idempotence" = false, "request.timeout.ms" = 400000, "delivery.timeout.ms" = 3600000 }
"#;
    let scenario = parse("long", "long.toml", text).unwrap().scenario;
    let timeline = sim::trial::run(&scenario, 0, Wanted::files()).timeline.unwrap();
    assert!(timeline.omitted > 1_000_000);
    let location = &timeline.findings[0];
    let steps = Vec::from_iter(location.witness.iter().filter(|line| line.step.is_some()));
    assert!(
        steps.len() > 2 && steps.iter().all(|line| line.event.is_some()),
        "{steps:#?}"
    );

    let logs = &timeline.logs[location.log.unwrap()];
    for replica in &logs.replicas {
        let batches = &replica.batches;
        assert!(
            batches
                .iter()
                .any(|batch| (batch.first..=batch.last).contains(&logs.offset))
        );
        assert!(batches.windows(2).all(|pair| pair[0].last + 1 == pair[1].first));
        let ends = &replica.ends;
        assert!(
            ends.high_watermark
                .iter()
                .zip(&ends.end)
                .all(|(committed, end)| committed <= end)
        );
    }
}

/// The old leader truncates and syncs its only segment. Retention deletes that segment, and the next one fills up.
#[test]
fn a_log_is_flushed_after_retention_has_deleted_a_truncated_segment() {
    let outcome = run(r#"duration = "5m"
topics = [{ name = "orders", config = { "retention.ms" = 60000, "segment.bytes" = 1048576 } }]
producers = [{ name = "shop", topic = "orders", rate = 200, config = { acks = "1", "linger.ms" = 100 } }]
faults = [{ at = "2m", for = "20s", partition = [["leader of orders/0"]] }]
cluster = { config = { "log.retention.check.interval.ms" = 10000 } }
"#);
    assert!(finding(&outcome, Check::LostWrite).is_some(), "nothing was truncated");
    assert_eq!(outcome.judgement.word, Word::Allowed, "{:?}", outcome.verdict);
}
