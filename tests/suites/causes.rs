//! Tests the causes reported for lost, skipped and other counted records. Removing the cause must save the record, so
//! each case is run again without its cause.

use reports::record_counts::{Amount, Cause, Count, RecordCounts};
use sim::trial::{Outcome, Wanted, run};
use sim_scenario::scenario::parse::parse;
use tests::text::AssertText as _;

use crate::seeded::for_seeds;

const CLUSTER: &str = r#"duration = "30s"
cluster.version = "4.4"
cluster.brokers = 2
cluster.dedicated_controllers = 1
cluster.config.broker.session.timeout.ms = 2000
cluster.config.broker.heartbeat.interval.ms = 500
cluster.config.unclean.leader.election.interval.ms = 1000
cluster.config.log.initial.task.delay.ms = 500
cluster.config.log.retention.check.interval.ms = 1000
cluster.config.offsets.topic.num.partitions = 1
cluster.config.offsets.topic.replication.factor = 2
cluster.config.transaction.state.log.num.partitions = 1
cluster.config.transaction.state.log.replication.factor = 2
cluster.config.share.coordinator.state.topic.num.partitions = 1
cluster.config.share.coordinator.state.topic.replication.factor = 2
"#;

const UNCLEAN: &str = "config.unclean.leader.election.enable = true";
const CUT_OFF: &str = r#"{ at = "8s", for = "10s", partition = [["leader of orders/0"]] }"#;
/// The follower leaves the ISR, and is the only replica from 18 to 25 s.
const FOLLOWER_DOWN: &str = r#"{ at = "5s", for = "13s", kill = "a follower of orders/0" }"#;
const LEADER_DOWN: &str = r#"{ at = "15s", for = "10s", kill = "leader of orders/0" }"#;
const LEADER_WIPED: &str = r#"{ at = "15s", for = "10s", wipe = "leader of orders/0" }"#;
const WORKER_STOPS: &str = r#"{ at = "10s", for = "15s", stop = "client billing/1" }"#;
const DELETE_RECORDS: &str = r#"{ at = "15s", delete_records = { topic = "orders" } }"#;
const EARLIEST: &str = "consumer.auto.offset.reset = 'earliest'";
const LATEST: &str = "consumer.auto.offset.reset = 'latest'";

/// Builds a scenario. `topic` and `producer` are extra keys for the topic `orders` and its producer, and `rest` holds
/// further tables.
fn shop(topic: &str, producer: &str, faults: &[&str], rest: &str) -> String {
    let faults = faults.join(", ");
    format!(
        "{CLUSTER}faults = [{faults}]\n\
         [[topics]]\nname = 'orders'\nreplication_factor = 2\n{topic}\n\
         [[producers]]\nname = 'shop'\ntopic = 'orders'\nrate = 20\n{producer}\n{rest}"
    )
}

fn billing(keys: &str) -> String {
    format!("[[workers]]\nname = 'billing'\ntopics = ['orders']\n{keys}\n")
}

fn outcome(text: &str, seed: u64) -> Outcome {
    let scenario = parse("shop", "shop.toml", text).unwrap_or_else(|error| panic!("{error}\n{text}"));
    run(&scenario.scenario, seed, Wanted::default())
}

fn record_counts(text: &str, seed: u64) -> RecordCounts {
    let record_counts = outcome(text, seed).details.account;
    assert_add_up(&record_counts);
    record_counts
}

/// Asserts that the causes of each topic and group add up to its counts, and that no record is unexplained.
pub fn assert_add_up(record_counts: &RecordCounts) {
    let topics = record_counts.topics.values();
    let of_topics = topics.flat_map(|topic| {
        [Count::Lost, Count::Failed, Count::NotSent].map(|count| (count, topic.get(count), &topic.causes))
    });
    let groups = record_counts.groups.values();
    let of_groups = groups
        .flat_map(|group| [Count::Skipped, Count::OutOfOrder].map(|count| (count, group.get(count), &group.causes)));
    for (count, amount, causes) in of_topics.chain(of_groups) {
        let (mut deleted, mut others) = (0, 0);
        for (cause, records) in causes.of(count) {
            match cause {
                Cause::Unexplained => {}
                Cause::Retention | Cause::DeleteRecords if count == Count::Skipped => deleted += records,
                _ => others += records,
            }
        }
        // A deleted record has a second cause if the group would have skipped it anyway.
        let expected = deleted.max(others)..=deleted + others;
        assert!(
            expected.contains(&amount.unwrap().records),
            "{count:?} in {record_counts:#?}"
        );
    }
}

/// Asserts that the scenario `text` has exactly the `expected` causes for `count`, and that the count is 0 in the
/// scenario `cured`.
#[track_caller]
fn assert_causes(count: Count, expected: &[Cause], text: &str, cured: &str) {
    let mut causes = Vec::from_iter(record_counts(text, 0).causes(count).into_iter().map(|(cause, _)| cause));
    causes.sort();
    assert_eq!(causes, expected, "{text}");
    assert_eq!(record_counts(cured, 0).sum(count), Amount::exact(0), "{cured}");
}

#[test]
fn compaction_hides_only_the_records_that_a_group_has_not_read() {
    let topic = "config = { cleanup.policy = 'compact', segment.ms = 1000, min.cleanable.dirty.ratio = 0.01 }";
    let billed = |faults: &[&str], workers: &str| {
        let producer = "keys = { distribution = 'uniform', count = 5 }";
        let text = shop(topic, producer, faults, &billing(workers));
        let text = format!("cluster.config.log.cleaner.backoff.ms = 500\nwarm_start = true\n{text}");
        let account = record_counts(&text, 0);
        (
            account.topics["orders"].acknowledged.records,
            account.groups["billing"].clone(),
        )
    };
    for (count, workers) in [
        (Count::Skipped, "failure = 0.3"),
        (Count::Skipped, "poison = 0.3\nshare = {}"),
        (
            Count::DeadLettered,
            "poison = 0.3\nprogram = 'blocking-retry'\nbackoff = '1ms'\ndead_letter_topic = 'dead'\n\
             [[topics]]\nname = 'dead'\nreplication_factor = 2",
        ),
    ] {
        let (acknowledged, group) = billed(&[], workers);
        assert!(
            group.get(count).unwrap().records > acknowledged / 5,
            "{workers}: {group:?}"
        );
        assert_eq!(group.records(), acknowledged, "{workers}");
    }
    for workers in ["", "share = {}"] {
        let (acknowledged, group) = billed(&[WORKER_STOPS], workers);
        assert!(group.records() < acknowledged - 100, "{workers}: {group:?}");
        assert_eq!(group.skipped, Amount::exact(0), "{workers}");
    }
}

#[test]
fn acks_are_the_cause_of_a_loss_that_acks_all_prevents() {
    let cut_off = |acks: &str| shop(UNCLEAN, &format!("config.acks = {acks}"), &[CUT_OFF], "");
    assert_causes(Count::Lost, &[Cause::AcksOne], &cut_off("1"), &cut_off("'all'"));
    assert_causes(Count::Lost, &[Cause::AcksZero], &cut_off("0"), &cut_off("'all'"));
}

#[test]
fn acks_are_the_cause_of_an_unclean_loss_below_min_insync_replicas() {
    let topic = format!("{UNCLEAN}\nconfig.min.insync.replicas = 2");
    for version in ["4.4", "3.9"] {
        let text = |acks| {
            let text = shop(&topic, acks, &[FOLLOWER_DOWN, LEADER_DOWN], "").replace("4.4", version);
            Vec::from_iter(text.lines().filter(|line| !line.contains("share."))).join("\n")
        };
        assert_causes(Count::Lost, &[Cause::AcksOne], &text("config.acks = 1"), &text(""));
    }
}

#[test]
fn an_unclean_election_is_the_cause_of_a_loss_that_acks_all_does_not_prevent() {
    for acks in ["config.acks = 1", "config.acks = 'all'"] {
        let text = |topic| shop(topic, acks, &[FOLLOWER_DOWN, LEADER_DOWN], "");
        assert_causes(Count::Lost, &[Cause::UncleanElection], &text(UNCLEAN), &text(""));
    }
    let unacknowledged = shop(UNCLEAN, "config.acks = 0", &[FOLLOWER_DOWN, LEADER_DOWN], "");
    assert_eq!(
        record_counts(&unacknowledged, 0).causes(Count::Lost)[0].0,
        Cause::UncleanElection
    );
}

#[test]
fn an_unclean_election_is_not_the_cause_if_no_replica_has_the_record() {
    let faults = [FOLLOWER_DOWN, LEADER_WIPED];
    let two_in_sync = format!("{UNCLEAN}\nconfig.min.insync.replicas = 2");
    let (text, cured) = (shop(UNCLEAN, "", &faults, ""), shop(&two_in_sync, "", &faults, ""));
    assert_causes(Count::Lost, &[Cause::MinInsyncReplicas], &text, &cured);
    assert!(record_counts(&shop("", "", &faults, ""), 0).sum(Count::Lost).records > 0);
}

#[test]
fn a_loss_on_every_replica_is_due_to_the_power_or_the_disks() {
    let fault = |kind: &str| format!(r#"{{ at = "15s", for = "3s", {kind} = "broker 1 and broker 2" }}"#);
    let text = |topic, kind| shop(topic, "", &[&fault(kind)], "");
    let flushed = text("config.flush.messages = 1", "power_loss");
    assert_causes(Count::Lost, &[Cause::PowerLoss], &text("", "power_loss"), &flushed);
    assert_causes(Count::Lost, &[Cause::LostDisk], &text("", "wipe"), &text("", "kill"));
}

#[test]
fn a_jump_to_the_end_of_the_log_is_not_blamed_on_the_deletion_before_it() {
    let text = |faults: &[&str], keys| shop("", "start = '8s'", faults, &billing(keys));
    let (deleted, cured) = ([WORKER_STOPS, DELETE_RECORDS], text(&[WORKER_STOPS], LATEST));
    let causes = [Cause::ResetToLatest, Cause::DeleteRecords];
    assert_causes(Count::Skipped, &causes, &text(&deleted, LATEST), &cured);
    let from_earliest = record_counts(&text(&deleted, EARLIEST), 0).causes(Count::Skipped);
    assert_eq!(
        from_earliest,
        record_counts(&text(&deleted, LATEST), 0).causes(Count::Skipped)[1..]
    );
}

#[test]
fn a_deletion_is_not_blamed_for_records_that_were_skipped_before() {
    let text = |policy| shop("", "", &[DELETE_RECORDS], &billing(&format!("start = '1s'\n{policy}")));
    let (causing, cured) = (text(LATEST), text(EARLIEST));
    assert_causes(Count::Skipped, &[Cause::StartedAtLatest], &causing, &cured);
}

#[test]
fn each_way_to_skip_a_record_has_its_cause() {
    let delete_topic = r#"{ at = "15s", for = "3s", delete_topic = "orders" }"#;
    let reset = r#"{ at = "20s", reset_offsets = { group = "billing", to = "latest" } }"#;
    let dies = r#"{ at = "8s", for = "10s", stuck_poll = "client billing/1" }, { at = "19s", for = "1s", kill = "client billing/1" }"#;
    let retention = "config = { retention.ms = 5000, segment.ms = 1000 }";
    let stopped = shop("", "", &[WORKER_STOPS], &billing(""));
    let slow = "processing = '30ms'";
    let audit = "[[consumers]]\nname = 'audit'\ntopic = 'orders'\n";
    for (cause, text, cured) in [
        (
            Cause::Retention,
            shop(retention, "start = '8s'", &[WORKER_STOPS], &billing(EARLIEST)),
            stopped.clone(),
        ),
        (
            Cause::OperatorReset,
            shop("", "", &[WORKER_STOPS, reset], &billing("")),
            stopped.clone(),
        ),
        (
            Cause::TopicDeleted,
            shop("", "stop = '14s'", &[WORKER_STOPS, delete_topic], &billing("")),
            stopped,
        ),
        (
            Cause::EarlyCommit,
            shop("", "", &[dies], &billing(&format!("{slow}\ncommit = 'before'"))),
            shop("", "", &[dies], &billing(slow)),
        ),
        (
            Cause::GaveUp,
            shop("", "", &[], &billing("failure = 0.1")),
            shop("", "", &[], &billing("")),
        ),
        (
            Cause::Seek,
            shop(
                "",
                "",
                &[],
                &format!("{audit}processing = '80ms'\nschedule = [{{ at = '20s', seek = 'end' }}]"),
            ),
            shop("", "", &[], audit),
        ),
    ] {
        assert_causes(Count::Skipped, &[cause], &text, &cured);
    }
}

#[test]
fn a_record_whose_retry_is_lost_has_the_cause_of_that_loss() {
    let text = |acks: &str| {
        let workers = billing(&format!(
            "program = 'retry-topic'\nretry_topic = 'retry'\ndead_letter_topic = 'dlq'\nfailure = 0.5\nproducer.acks = {acks}"
        ));
        let topics =
            "[[topics]]\nname = 'retry'\nreplication_factor = 2\n[[topics]]\nname = 'dlq'\nreplication_factor = 2";
        shop("", "", &[&CUT_OFF.replace("orders", "retry")], &(workers + topics))
    };
    assert_causes(Count::Skipped, &[Cause::AcksOne], &text("1"), &text("'all'"));
}

#[test]
fn salting_is_the_cause_of_disorder_only_between_partitions() {
    let keys = |more: &str| format!("keys = {{ distribution = 'uniform', count = 1{more} }}");
    let workers = billing("count = 4\nprocessing = '40ms'");
    let salted = shop("partitions = 4", &keys(", salted = 10"), &[], &workers);
    for cured in [
        shop("partitions = 4", &keys(""), &[], &workers),
        shop("partitions = 4", &keys(", compound = 10"), &[], &workers),
        shop("partitions = 1", &keys(", salted = 10"), &[], &workers),
    ] {
        assert_causes(Count::OutOfOrder, &[Cause::Salting], &salted, &cured);
    }
    let retries = billing("program = 'retry-topic'\nretry_topic = 'retry'\ndead_letter_topic = 'dlq'\nfailure = 0.2")
        + "[[topics]]\nname = 'retry'\n[[topics]]\nname = 'dlq'";
    let text = |workers: &str| shop("partitions = 1", &keys(", salted = 100"), &[], workers);
    let (causing, cured) = (text(&retries), text(&billing("")));
    assert_causes(Count::OutOfOrder, &[Cause::RetryTopic], &causing, &cured);
}

const TEN_KEYS: &str = "keys = { distribution = 'uniform', count = 10 }";

/// Two slow members, which fall behind and so process their partitions at different times.
fn busy_billing() -> String {
    billing("count = 2\nprocessing = '45ms'")
}

#[test]
fn different_hashes_are_the_cause_of_disorder() {
    let text = |one: &str, other: &str| {
        let second =
            format!("[[producers]]\nname = 'app'\ntopic = 'orders'\nrate = 20\n{TEN_KEYS}\nconfig = {other}\n");
        let producer = format!("{TEN_KEYS}\nconfig = {one}");
        shop("partitions = 4", &producer, &[], &(second + &busy_billing()))
    };
    let (librdkafka, kafkajs) = ("{ trial.client = 'librdkafka' }", "{ trial.client = 'kafkajs' }");
    let murmur2 = "{ trial.client = 'librdkafka', partitioner = 'murmur2_random' }";
    for (split, cured) in [
        (text("{}", librdkafka), text("{}", murmur2)),
        (
            text("{ trial.client = 'sarama' }", kafkajs),
            text("{ trial.client = 'franz-go' }", kafkajs),
        ),
    ] {
        assert_causes(Count::OutOfOrder, &[Cause::DifferentPartitioners], &split, &cured);
    }

    let forbidden = format!("forbid = ['out-of-order']\n{}", text("{}", librdkafka));
    let requirements = format!("{:?}", outcome(&forbidden, 0).details.requirements);
    for phrase in ["`shop` (Java)", "`app` (librdkafka)", "murmur2_random"] {
        requirements.assert_contains(phrase);
    }
}

#[test]
fn a_partitioner_that_ignores_keys_is_the_cause_of_disorder() {
    let text = |more: &str| {
        let producer = format!("{TEN_KEYS}\nconfig.trial.client = 'kafka-go'\n{more}");
        shop("partitions = 4", &producer, &[], &busy_billing())
    };
    let cured = text("config.Balancer = 'Murmur2Balancer'");
    assert_causes(Count::OutOfOrder, &[Cause::KeysIgnored], &text(""), &cured);
}

#[test]
fn an_overtaken_retry_is_the_cause_of_disorder() {
    let restart = r#"{ at = "15s", for = "1s", kill = "leader of orders/0" }"#;
    let text = |library: &str| {
        let producer = format!("{TEN_KEYS}\nconfig.trial.client = '{library}'");
        shop("", &producer, &[restart], &billing(""))
    };
    let (causing, cured) = (text("kafkajs"), text("franz-go"));
    assert_causes(Count::OutOfOrder, &[Cause::OvertakenSend], &causing, &cured);
}

#[test]
fn a_background_commit_is_the_cause_of_a_skip() {
    let killed = r#"{ at = "20s", for = "1s", kill = "client billing/1" }"#;
    let text = |store: bool| {
        let workers = billing(&format!(
            "processing = '2s'\nconsumer = {{ trial.client = 'librdkafka', auto.commit.interval.ms = 10, \
             auto.offset.reset = 'earliest', enable.auto.offset.store = {store} }}"
        ));
        shop("", "stop = '1s'", &[killed], &workers)
    };
    assert_causes(Count::Skipped, &[Cause::BackgroundCommit], &text(true), &text(false));
}

#[test]
fn reused_sequence_numbers_are_the_cause_of_a_loss() {
    let unanswered =
        r#"{ at = "8s", for = "8s", drop = { from = "all", to = "client shop/1", api = "Produce", response = true } }"#;
    let text = |idempotent: bool| {
        let config =
            format!("config = {{ trial.client = 'kafkajs', idempotent = {idempotent}, requestTimeout = 1000 }}");
        shop("", &config, &[unanswered], "")
    };
    assert_causes(Count::Lost, &[Cause::ReusedSequence], &text(true), &text(false));
}

#[test]
fn records_remain_behind_a_hung_member_that_is_never_replaced() {
    let hang = r#"{ at = "15s", slow_program = { target = "client billing/1", factor = 1000000 } }"#;
    let remaining = |consumer: &str| {
        let workers = billing(&format!("count = 2\nprocessing = '10ms'\nconsumer = {{ {consumer} }}"));
        let text = shop("partitions = 2", TEN_KEYS, &[hang], &workers);
        let outcome = outcome(&text, 0);
        outcome.assert_pass();
        outcome.details.account.sum(Count::Remaining).records
    };
    for library in ["sarama", "franz-go", "kafka-go", "kafkajs"] {
        assert!(remaining(&format!("trial.client = '{library}'")) > 50, "{library}");
    }
    assert_eq!(remaining("max.poll.interval.ms = 20000"), 0);
}

#[test]
fn each_way_to_fail_has_its_cause() {
    let paused = r#"{ at = "10s", for = "10s", pause = "broker 1 and broker 2" }"#;
    let killed = r#"{ at = "15s", for = "1s", kill = "client shop/1" }"#;
    let text = |config: &str, faults: &[&str]| shop("", &format!("config = {{ {config} }}"), faults, "");
    let short_queue = "trial.client = 'librdkafka', queue.buffering.max.messages = 100";
    let short_timeout = "request.timeout.ms = 1000, delivery.timeout.ms = 2000";
    for (cause, text, cured) in [
        (
            Cause::OutOfRetries,
            text("trial.client = 'sarama'", &[LEADER_DOWN]),
            text("trial.client = 'sarama', Producer.Retry.Max = 1000", &[LEADER_DOWN]),
        ),
        (
            Cause::QueueFull,
            text(short_queue, &[paused]),
            text("trial.client = 'librdkafka'", &[paused]),
        ),
        (Cause::SendTimeout, text(short_timeout, &[paused]), text("", &[paused])),
        (Cause::ProducerStopped, text("", &[paused, killed]), text("", &[paused])),
        (Cause::NotRetriable, text("max.request.size = 50", &[]), text("", &[])),
    ] {
        assert_causes(Count::Failed, &[cause], &text, &cured);
    }
}

#[test]
fn each_way_not_to_send_has_its_cause() {
    let slow = billing("processing = '100ms'\nconsumer.max.poll.records = 10");
    let killed = r#"{ at = "10s", for = "5s", kill = "client shop/1" }"#;
    let brokers_paused = r#"{ at = "20s", for = "10s", pause = "broker 1 and broker 2" }"#;
    let transactions = "config.transactional.id = 'shop'";
    let cost = |time: &str| format!("cluster.hardware.cpu_per_sent_record = '{time}'\n");
    let small_buffer = "record_size = 1000\nconfig = { buffer.memory = 20000, batch.size = 2000 }";
    for (cause, text, cured) in [
        (
            Cause::Backpressure,
            shop("", "backpressure = { group = 'billing', lag = 20 }", &[], &slow),
            shop("", "backpressure = { group = 'billing', lag = 100000 }", &[], &slow),
        ),
        (
            Cause::ProducerDown,
            shop("", "", &[killed], ""),
            shop("", "", &[&killed.replace("kill", "pause")], ""),
        ),
        (
            Cause::TransactionWait,
            shop("", transactions, &[brokers_paused], ""),
            shop("", transactions, &[], ""),
        ),
        (
            Cause::BufferFull,
            cost("1us") + &shop("", small_buffer, &[brokers_paused], ""),
            cost("1us") + &shop("", "record_size = 1000", &[brokers_paused], ""),
        ),
        (
            Cause::SlowProducer,
            cost("100ms") + &shop("", "", &[], ""),
            cost("1ms") + &shop("", "", &[], ""),
        ),
    ] {
        assert_causes(Count::NotSent, &[cause], &text, &cured);
    }
}

/// Sent records arrive at random, while unsent ones are counted at the mean rate. So the total may differ from the
/// schedule's mean by about the square root of the number sent.
#[test]
fn offered_records_add_up_to_the_schedule_whatever_is_held_back() {
    for_seeds(8, |seed| {
        let (count, burst, lag) = (1 + seed % 3, 100 + seed / 3 % 300, 5 + seed / 900 % 100);
        let producer = format!(
            "count = {count}\nstart = '5s'\nschedule = [{{ at = '10s', rate = {burst}, for = '10s' }}]\n\
             backpressure = {{ group = 'billing', lag = {lag} }}"
        );
        let kill = format!(
            r#"{{ at = "{}s", for = "4s", kill = "client shop/1" }}"#,
            3 + seed / 7 % 20
        );
        let workers = billing("processing = '30ms'\nconsumer.max.poll.records = 10");
        let account = record_counts(&shop("", &producer, &[&kill], &workers), seed);
        let orders = &account.topics["orders"];
        assert!(orders.failed.is_exact, "no send is pending");
        assert_eq!(account.causes(Count::NotSent).len(), 2, "{orders:?}");
        let spans = account.marks().filter(|span| span.kind == Count::NotSent);
        assert_eq!(Amount::exact(spans.map(|span| span.records).sum()), orders.not_sent);
        let sent = orders.acknowledged.records + orders.failed.records;
        let scheduled = count * (15 * 20 + 10 * burst);
        let error = scheduled.abs_diff(sent + orders.not_sent.records);
        assert!(error <= 4 * sent.isqrt(), "{scheduled} were scheduled: {orders:?}");
    });
}

#[test]
fn causes_are_merged_over_seeds_and_named_with_their_records() {
    let text = shop("", "start = '8s'", &[WORKER_STOPS, DELETE_RECORDS], &billing(LATEST));
    let [mut merged, other] = [0, 1].map(|seed| record_counts(&text, seed));
    let sums = [0, 1].map(|index| merged.causes(Count::Skipped)[index].1 + other.causes(Count::Skipped)[index].1);
    merged.merge(other);
    let causes = format!(
        "(auto.offset.reset=latest after an offset out of range: {}; deleted by delete_records: {}",
        sums[0], sums[1]
    );
    merged
        .sentence(Count::Skipped)
        .unwrap()
        .assert_ends_with(&format!("{causes})"));
    let json = serde_json::to_value(&merged).unwrap();
    assert_eq!(
        json["groups"]["billing"]["causes"]["skipped"]["delete_records"],
        sums[1]
    );

    let older: RecordCounts = serde_json::from_str(r#"{"groups": {"billing": {"skipped": 7}}}"#).unwrap();
    merged.merge(older);
    let sentence = merged.sentence(Count::Skipped).unwrap();
    sentence.assert_ends_with(&format!("{causes}; cause not recorded: 7)"));
}
