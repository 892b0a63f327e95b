//! Compares a trial's record counts with counts computed independently from the clients' own history.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc;

use reports::record_counts::{Amount, Count, RecordCounts};
use sim::trial::{History, Keep, Outcome, Trial, Wanted};
use sim_events::checks::Check;
use sim_events::history::Uid;
use sim_scenario::scenario::Scenario;
use sim_scenario::scenario::parse::parse;

const SHOP: &str = r#"duration = "30s"
cluster = { version = "4.4", config = { "offsets.topic.num.partitions" = 1, "share.coordinator.state.topic.num.partitions" = 1 } }
topics = [{ name = "orders", config = { "min.insync.replicas" = 2 } }, { name = "retry" }, { name = "dlq" }]
consumers = [{ name = "audit", topic = "orders" }]
"#;
const CUT_OFF: &str = r#"{ at = "8s", for = "15s", partition = [["leader of orders/0"]] }"#;
const NO_RESPONSES: &str =
    r#"{ at = "8s", for = "5s", one_way = { from = "leader of orders/0", to = "client shop/1" } }"#;
/// The worker falls behind, and is killed in the middle of a long poll.
const WORKER_DIES: &str = r#"{ at = "8s", for = "10s", stuck_poll = "client billing/1" }, { at = "19s", for = "1s", kill = "client billing/1" }"#;

fn run(producer: &str, workers: &str, faults: &str) -> (RecordCounts, History) {
    let text = format!(
        "{SHOP}faults = [{faults}]\n\
         [[producers]]\nname = 'shop'\ntopic = 'orders'\nrate = 10\n{producer}\n\
         [[workers]]\nname = 'billing'\ntopics = ['orders']\nprocessing = '30ms'\n{workers}"
    );
    let (sender, histories) = mpsc::channel();
    let keep_history = move |history: &History| sender.send(history.clone()).map_err(|error| error.to_string());
    let run = Trial::from_toml(&text)
        .keep(Keep::Nothing)
        .check("history", keep_history)
        .run(0);
    (run.details.account.clone(), histories.recv().unwrap())
}

/// The distinct records in order of first appearance, and the number of records that appeared more than once.
fn first_and_again(uids: impl Iterator<Item = Uid>) -> (Vec<Uid>, usize) {
    let mut first = Vec::new();
    let mut again = BTreeSet::new();
    for uid in uids {
        if first.contains(&uid) {
            again.insert(uid);
        } else {
            first.push(uid);
        }
    }
    (first, again.len())
}

/// Computes the counts from the clients' history, taking what `audit` read as the contents of the log.
fn count(history: &History) -> BTreeMap<Count, usize> {
    let audited = history.polled().filter(|(event, _)| event.who.starts_with("audit"));
    let (log, duplicated) = first_and_again(audited.map(|(_, record)| record.uid));
    let (processed, repeated) = first_and_again(history.processed().map(|(_, record)| record.uid));
    let overtaken = (0..log.len()).filter(|&index| log[..index].iter().any(|earlier| *earlier > log[index]));
    BTreeMap::from([
        (Count::Acknowledged, history.acked().count()),
        (Count::Failed, history.sent().count() - history.acked().count()),
        (
            Count::Lost,
            history.acked().filter(|record| !log.contains(&record.uid)).count(),
        ),
        (Count::Duplicated, duplicated),
        (Count::Reordered, overtaken.count()),
        (Count::Processed, processed.len()),
        (
            Count::Skipped,
            log.iter().filter(|uid| !processed.contains(uid)).count(),
        ),
        (Count::Repeated, repeated),
    ])
}

/// Asserts that the counts agree with the trial's totals, and that every record that a topic kept has an outcome in
/// each group that reads it.
pub fn assert_add_up(scenario: &Scenario, outcome: &Outcome) {
    let record_counts = &outcome.details.account;
    crate::causes::assert_add_up(record_counts);
    let sum = |count| record_counts.sum(count).records;
    assert_eq!(sum(Count::Acknowledged), outcome.records_acked);
    assert_eq!(sum(Count::Failed), outcome.records_failed + outcome.records_unknown);
    let findings = &outcome.findings;
    if findings.found(Check::OutcomeLie) + findings.found(Check::TornTransaction) == 0 {
        assert!(sum(Count::Lost) <= findings.found(Check::LostWrite) + findings.unknown(Check::LostWrite));
    }
    let consumers = scenario
        .consumers
        .iter()
        .map(|consumers| (&consumers.name, vec![consumers.topic.clone()]));
    let workers = scenario
        .workers
        .iter()
        .map(|workers| (&workers.group, workers.topics.clone()));
    for (name, inputs) in consumers.chain(workers) {
        let mut kept = 0;
        let mut sent = 0;
        for input in scenario.topics.iter().filter(|topic| inputs.contains(&topic.name)) {
            let Some(topic) = record_counts.topics.get(&input.name) else {
                continue;
            };
            sent += topic.acknowledged.records + topic.failed.records;
            if topic.lost.is_exact && !input.config.cleanup_policy.compacts() {
                kept += topic.acknowledged.records - topic.lost.records - topic.aborted.records;
            }
        }
        let group = &record_counts.groups[name];
        assert!((kept..=sent).contains(&group.records()), "{name} in {record_counts:#?}");
        assert!(group.repeated.records.max(group.out_of_order.records) <= group.processed.records);
    }
}

#[test]
fn each_anomaly_is_counted_as_the_clients_saw_it() {
    for (anomaly, producer, workers, faults) in [
        (Count::Lost, "config.acks = 1", "", CUT_OFF),
        (Count::Lost, "config.acks = 0", "", CUT_OFF),
        (
            Count::Failed,
            "config = { request.timeout.ms = 2000, delivery.timeout.ms = 3000 }",
            "",
            CUT_OFF,
        ),
        (
            Count::Duplicated,
            "config = { enable.idempotence = false, request.timeout.ms = 2000 }",
            "",
            NO_RESPONSES,
        ),
        (
            Count::Reordered,
            "config = { enable.idempotence = false, metadata.max.age.ms = 1000 }",
            "",
            CUT_OFF,
        ),
        (Count::Repeated, "", "", WORKER_DIES),
        (Count::Skipped, "", "commit = 'before'", WORKER_DIES),
        (Count::Skipped, "", "failure = 0.1", ""),
        (
            Count::Skipped,
            "",
            "start = '9s'\nconsumer.auto.offset.reset = 'latest'",
            "",
        ),
        (Count::Skipped, "", "failure = 0.1\nshare.on_failure = 'reject'", ""),
    ] {
        let (record_counts, history) = run(producer, workers, faults);
        let expected = count(&history);
        assert!(expected[&anomaly] > 0, "`{producer}{workers}` shows no {anomaly:?}");
        for (count, records) in expected {
            let counted = record_counts.topics["orders"]
                .get(count)
                .or(record_counts.groups["billing"].get(count));
            assert_eq!(
                counted,
                Some(Amount::exact(records as u64)),
                "{count:?} with `{producer}{workers}`"
            );
        }
        if anomaly != Count::Failed {
            let marked = record_counts
                .marks()
                .filter(|span| span.kind == anomaly)
                .map(|span| span.records);
            assert_eq!(Some(marked.sum()), record_counts.total(anomaly));
        }
    }
}

#[test]
fn a_retry_counts_for_its_original_record() {
    let workers = "program = 'retry-topic'\nretry_topic = 'retry'\ndead_letter_topic = 'dlq'\nfailure = 0.5";
    let (record_counts, history) = run("keys = { distribution = 'uniform', count = 2 }", workers, "");
    let billing = &record_counts.groups["billing"];
    assert_eq!(billing.processed.records, history.processed().count() as u64);
    assert_eq!(billing.dead_lettered, record_counts.topics["dlq"].acknowledged);
    assert_eq!(billing.records(), record_counts.topics["orders"].acknowledged.records);
    assert_eq!(
        Vec::from_iter(record_counts.anomalies().into_keys()),
        [Count::OutOfOrder]
    );
}

/// The consumer has fetched the first records, and is still processing them when retention has deleted the whole log.
#[test]
fn a_reader_that_retention_overtakes_is_followed_until_it_notices() {
    let cluster = r#"duration = "10s"
        cluster.config = { log.initial.task.delay.ms = 500, log.retention.check.interval.ms = 500, offsets.topic.num.partitions = 1 }
        topics = [{ name = "orders", config = { retention.ms = 8000, segment.ms = 1000 } }]
        producers = [{ name = "shop", topic = "orders", rate = 20 }]"#;
    for reader in [
        "workers = [{ name = 'billing', topics = ['orders'], processing = '400ms', consumer = { max.poll.records = 1, auto.offset.reset = 'earliest' } }]",
        "consumers = [{ name = 'billing', topic = 'orders', start = '5s', processing = '400ms', config = { max.poll.records = 1, auto.offset.reset = 'earliest' } }]",
    ] {
        let run = Trial::from_toml(&format!("{cluster}\n{reader}"))
            .keep(Keep::Nothing)
            .run(0);
        let skipped = run.assert_pass().details.account.groups["billing"].skipped;
        assert!(skipped.records > 0, "{reader}");
        assert_eq!(
            skipped,
            Amount::exact(run.findings.allowed(Check::DeletedUnread)),
            "{reader}"
        );
    }
}

/// Runs a minute with 20 orders a second. `topic` and `producer` are extra keys for the topic `orders` and its
/// producer.
fn measure(topic: &str, producer: &str, rest: &str) -> Outcome {
    let text = format!(
        "duration = '60s'
        cluster.config.offsets.topic.num.partitions = 1
        cluster.config.transaction.state.log.num.partitions = 1
        cluster.config.log.retention.check.interval.ms = 1000
        topics = [{{ name = 'orders', {topic} }}, {{ name = 'other' }}, {{ name = 'dlq' }}]
        {rest}
        [[producers]]\nname = 'shop'\ntopic = 'orders'\nrate = 20\n{producer}"
    );
    let scenario = parse("shop", "shop.toml", &text).unwrap().scenario;
    sim::trial::run(
        &scenario,
        0,
        Wanted {
            figures: true,
            ..Wanted::default()
        },
    )
}

#[test]
fn aborted_work_can_overload_a_group_and_waiting_retries_cannot() {
    let aborts = "transactions = { size = 10, abort_rate = 0.5 }";
    let transform =
        format!("processing = '45ms', program = 'transform', output_topic = 'other', commit = 'transaction', {aborts}");
    let retries =
        "program = 'retry-topic', retry_topic = 'other', dead_letter_topic = 'dlq', backoff = '60s', failure = 0.2";
    for (producer, worker, overloaded) in [
        (
            &*format!("config.transactional.id = 'shop'\n{aborts}"),
            "processing = '80ms'",
            1,
        ),
        ("", &transform, 1),
        ("", retries, 0),
        ("", &format!("{retries}, processing = '80ms'"), 1),
    ] {
        let workers = format!("workers = [{{ name = 'billing', topics = ['orders'], {worker} }}]");
        let record_counts = measure("partitions = 2", producer, &workers).details.account;
        assert_eq!(
            record_counts.groups["billing"].overloaded_trials, overloaded,
            "{worker}"
        );
    }
}

#[test]
fn groups_with_overlapping_topics_count_each_record_once() {
    let rest = "workers = [{ name = 'billing', topics = ['orders'] }, { name = 'audit', topics = ['orders', 'other'] }]
        [[producers]]\nname = 'log'\ntopic = 'other'\nrate = 20";
    let outcome = measure("partitions = 1", "", rest);
    let figures = &outcome.details.figures.trials()[0];
    assert!(
        (figures.useful_throughput.unwrap() - figures.throughput.unwrap()).abs() < 0.5,
        "{figures:?}"
    );
}

#[test]
fn a_new_disk_loses_only_what_retention_had_left() {
    for stop in ["", ", stop = '49s'"] {
        let outcome = measure(
            "replication_factor = 1, config = { retention.ms = 15000, segment.ms = 1000 }",
            "keys = { distribution = 'uniform', count = 5 }",
            &format!(
                "workers = [{{ name = 'billing', topics = ['orders']{stop} }}]
                faults = [{{ at = '50s', for = '2s', wipe = 'leader of orders/0' }}]"
            ),
        );
        let record_counts = outcome.details.account;
        let lost = record_counts.topics["orders"].lost.records;
        assert!((250..420).contains(&lost), "{lost} are not the records of 15 to 18 s");
        // The new log reuses the old offsets, which must cause no anomaly other than the loss.
        assert_eq!(
            Vec::from_iter(record_counts.anomalies().into_keys()),
            [Count::Lost],
            "{record_counts:?}"
        );
    }
}
