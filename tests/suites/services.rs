//! Tests of services that behave like real frameworks, judged from wire evidence in simulated time. Each behaviour that
//! must pass has a similar case that must fail.

use std::collections::VecDeque;
use std::time::Duration;

use sim::program::{
    AutoOffsetReset, ConsumerClient, ConsumerConfig, ConsumerRecord, Env, ProducerClient, ProducerConfig,
    ProducerRecord,
};
use sim::trial::{Keep, Outcome, Run, Trial};
use sim_events::checks::{Check, Clause, Word};
use tests::text::AssertText as _;

const CLUSTER: &str = r#"
duration = "10s"
cluster = { config = { "offsets.topic.num.partitions" = 1, "group.initial.rebalance.delay.ms" = 1000 } }
topics = [
    { name = "orders" }, { name = "invoices", replication_factor = 1 },
    { name = "retry-1" }, { name = "retry-2" }, { name = "changelog" },
]
producers = [{ name = "shop", topic = "orders", rate = 10, headers = 1, keys = { distribution = "uniform", count = 3 } }]
"#;
const BY_ID: &str = r#"pipelines = [{ input = "orders", outputs = ["invoices"], match = "header:header-1" }]"#;
const BY_KEY: &str = r#"pipelines = [{ input = "orders", outputs = ["invoices"], match = "key" }]"#;
const NO_PIPELINE: &str = r#"evidence = "wire""#;

#[derive(Clone, Copy, PartialEq)]
enum Behaviour {
    /// Every fifth order waits 12 s in each of two retry topics.
    Retries,
    /// Subscribes to a changelog topic along with the input, and pauses the changelog.
    Changelog,
    Latest,
    /// Omits the id from the outputs of offsets that are multiples of this number.
    Unreadable(i64),
    /// Assigns the partition manually, and uses its group only to commit offsets.
    Assigns,
    NeverCommits,
    /// Takes this many seconds for each record.
    Takes(u64),
    NeverRefreshes,
    // The following are bugs, each triggered at the given offset.
    Drops(i64),
    Pauses(i64),
    /// Sleeps for 80 s.
    SleepsAt(i64),
    SeeksToEnd(i64),
    StopsCommitting(i64),
}
use Behaviour::*;

/// A producer, and a member of `group` that reads `topic` from its start.
fn clients(env: &Env, group: &str, topic: &str) -> (ProducerClient, ConsumerClient) {
    let producer = env.producer(ProducerConfig::default());
    let mut consumer = env.consumer(settings(group, AutoOffsetReset::Earliest));
    consumer.subscribe(&[topic]);
    (producer, consumer)
}

fn settings(group: &str, auto_offset_reset: AutoOffsetReset) -> ConsumerConfig {
    ConsumerConfig {
        group_id: Some(group.to_owned()),
        auto_offset_reset,
        enable_auto_commit: false,
        max_poll_records: 1,
        ..ConsumerConfig::default()
    }
}

fn copy(record: &ConsumerRecord, topic: &str) -> ProducerRecord {
    let copy = ProducerRecord::to(topic).key(record.key().unwrap());
    copy.header("header-1", record.header("header-1").unwrap())
}

async fn billing(env: Env, behaviours: &[Behaviour]) {
    let (has, producer) = (
        |behaviour| behaviours.contains(&behaviour),
        env.producer(ProducerConfig::default()),
    );
    let reset = if has(Latest) {
        AutoOffsetReset::Latest
    } else {
        AutoOffsetReset::Earliest
    };
    let mut config = settings("billing", reset);
    if has(NeverRefreshes) {
        config.metadata_max_age_ms = 86_400_000;
        // Closing an idle connection refreshes the metadata too.
        config.connections_max_idle_ms = 86_400_000;
    }
    let mut consumer = env.consumer(config);
    match () {
        () if has(Assigns) => consumer.assign([("orders", 0)]),
        () if has(Changelog) => consumer.subscribe(&["orders", "changelog"]),
        () => consumer.subscribe(&["orders"]),
    }
    let mut commits = !has(NeverCommits);
    loop {
        for record in consumer.poll(Duration::from_secs(1)).await.unwrap() {
            let offset = record.offset().0;
            for behaviour in behaviours {
                match *behaviour {
                    Takes(seconds) => env.clock.sleep(Duration::from_secs(seconds)).await,
                    SleepsAt(at) if at == offset => env.clock.sleep(Duration::from_secs(80)).await,
                    _ => {}
                }
            }
            if has(Changelog) {
                consumer.pause(&[("changelog", 0).into()]);
                producer.send(copy(&record, "changelog")).await.unwrap();
            }
            let is_unreadable = behaviours
                .iter()
                .any(|behaviour| matches!(behaviour, Unreadable(every) if offset % every == 0));
            let output = match () {
                () if is_unreadable => ProducerRecord::to("invoices"),
                () if has(Retries) && offset % 5 == 4 => copy(&record, "retry-1"),
                () => copy(&record, "invoices"),
            };
            if !has(Drops(offset)) {
                producer.send(output).await.unwrap();
            }
            commits &= !has(StopsCommitting(offset));
            let next = [(record.partition.clone(), record.offset().next())];
            while commits && consumer.commit_offsets(&next).await.is_err() {}
            if has(Pauses(offset)) {
                consumer.pause(&[record.partition]);
            } else if has(SeeksToEnd(offset)) {
                env.clock.sleep(Duration::from_secs(1)).await;
                consumer.seek_to_end(&[record.partition]);
            }
        }
    }
}

async fn retry(env: Env, from: &str, to: &str) {
    let (producer, mut consumer) = clients(&env, from, from);
    let mut waiting = VecDeque::new();
    loop {
        waiting.extend(consumer.poll(Duration::from_millis(200)).await.unwrap());
        if let Some(record) = waiting.pop_front_if(|record| env.timestamp().0 >= record.timestamp().0 + 12_000) {
            producer.send(copy(&record, to)).await.unwrap();
            consumer
                .commit_offsets(&[(record.partition.clone(), record.offset().next())])
                .await
                .unwrap();
        }
    }
}

fn trial(keys: &[&str]) -> Trial {
    let has_settle = keys.iter().any(|key| key.starts_with("settle"));
    let settle = if has_settle { "" } else { "settle = \"40s\"" };
    Trial::from_toml(&format!("{CLUSTER}{settle}\n{}", keys.join("\n"))).keep(Keep::Nothing)
}

#[track_caller]
fn assert_verdict(trial: &Trial, verdict: Word, phrase: &str) -> Outcome {
    let run = trial.run(0);
    checked_report(&run, verdict, phrase);
    run.outcome
}

/// Returns the report text that a user sees, after asserting the verdict and a phrase of that text.
#[track_caller]
pub fn checked_report(run: &Run, verdict: Word, phrase: &str) -> String {
    let report = run.story() + &run.judgement.evidence;
    assert_eq!(run.judgement.word, verdict, "{report}");
    report.assert_contains(phrase);
    report
}

#[track_caller]
fn run(keys: &[&str], behaviours: &'static [Behaviour], verdict: Word, phrase: &str) -> Outcome {
    let mut trial = trial(keys).program("billing", move |env| billing(env, behaviours));
    if behaviours.contains(&Retries) {
        trial = trial.program("first", |env| retry(env, "retry-1", "retry-2"));
        trial = trial.program("second", |env| retry(env, "retry-2", "invoices"));
    }
    assert_verdict(&trial, verdict, phrase)
}

/// The number of missing outputs that are violations, and the clause that allows the others.
fn missing(outcome: &Outcome) -> (u64, Option<Clause>) {
    let kept = outcome.findings.kept().iter();
    let clause = kept
        .filter(|finding| finding.check == Check::MissingOutput)
        .find_map(|finding| finding.clause);
    (outcome.findings.violations(Check::MissingOutput), clause)
}

#[test]
fn an_allowed_loss_excuses_exactly_the_outputs_that_it_took() {
    let loss = r#"faults = [{ when = "high_watermark(invoices/0) >= 20", for = "1s", wipe = "leader of invoices/0" }]"#;
    let worker =
        r#"workers = [{ name = "billing", topics = ["orders"], program = "transform", output_topic = "invoices" }]"#;
    let phrase = "acknowledged and lost";
    for outcome in [
        assert_verdict(&trial(&[loss, worker]), Word::Allowed, phrase),
        run(&[loss, BY_ID], &[], Word::Allowed, phrase),
    ] {
        assert_eq!(missing(&outcome), (0, Some(Clause::AfterLoss)));
        assert_eq!(
            outcome.findings.allowed(Check::MissingOutput),
            outcome.findings.allowed(Check::LostWrite)
        );
    }
    for pipeline in [BY_ID, BY_KEY] {
        let outcome = run(&[loss, pipeline], &[Drops(10)], Word::Violation, phrase);
        assert_eq!(missing(&outcome), (1, Some(Clause::AfterLoss)));
    }
}

#[test]
fn a_worker_owes_its_outputs_without_transactions_too() {
    let careless = |env: Env| async move {
        let (producer, mut consumer) = clients(&env, "billing", "orders");
        loop {
            for record in consumer.poll(Duration::from_secs(1)).await.unwrap() {
                let (work, size) = (env.process(&record), if record.offset().0 == 10 { 2 << 20 } else { 1 });
                let _ = producer
                    .send(copy(&record, "invoices").payload(vec![0; size]).output_of(&work))
                    .await;
                work.done();
                consumer.commit().await.unwrap();
            }
        }
    };
    let tested = trial(&[]).program("billing", careless);
    let outcome = assert_verdict(&tested, Word::Violation, "offset 10 of orders/0");
    assert_eq!(missing(&outcome), (1, None));
}

#[test]
fn a_chain_of_retry_topics_gets_its_time() {
    let outcome = run(&[BY_ID], &[Retries], Word::Pass, "");
    assert!((30.0..40.0).contains(&outcome.sim_seconds), "{}", outcome.sim_seconds);
    let phrase = "retry-2/0";
    run(&[BY_ID, "settle = \"15s\""], &[Retries], Word::Inconclusive, phrase);
    let outcome = run(&[BY_ID], &[Retries, Drops(9)], Word::Violation, "offset 9 of orders/0");
    assert_eq!(missing(&outcome), (1, None));
}

#[test]
fn a_paused_changelog_is_no_stall_but_a_paused_input_is() {
    for keys in [BY_ID, NO_PIPELINE] {
        let phrase = "changelog, which group billing seems to have paused";
        let outcome = run(&[keys], &[Changelog], Word::Pass, phrase);
        assert!(outcome.sim_seconds < 13.0, "{}", outcome.sim_seconds);
        let outcome = run(&[keys], &[Changelog, Pauses(30)], Word::Violation, "stalled-consumer");
        let evidence = outcome.judgement.evidence;
        evidence.assert_contains("(member ");
        evidence.assert_contains("orders/0");
    }
    let phrase = "offset 30 of orders/0";
    run(&[BY_ID], &[Changelog, Drops(30)], Word::Violation, phrase);
}

#[test]
fn a_start_at_latest_excuses_only_what_came_before_it() {
    let (phrase, clause) = ("auto.offset.reset=latest", Some(Clause::ResetToLatest));
    for pipeline in [BY_ID, BY_KEY] {
        assert_eq!(
            missing(&run(&[pipeline], &[Latest], Word::Allowed, phrase)),
            (0, clause)
        );
        assert_eq!(
            missing(&run(&[pipeline], &[Latest, Drops(35)], Word::Violation, phrase)),
            (1, clause)
        );
    }
    run(&[BY_ID], &[Latest, NeverCommits], Word::Allowed, phrase);
    let phrase = "offset 31 of orders/0";
    run(&[BY_ID], &[Latest, SeeksToEnd(30)], Word::Violation, phrase);
}

#[test]
fn a_reset_to_latest_does_not_excuse_what_arrived_after_the_start() {
    let skipped = "auto.offset.reset=latest skipped to offset";
    let restart = r#"faults = [{ at = "5s", for = "2s", kill = "client billing/1" }]"#;
    let patient = r#"settle = "90s""#;
    let phrase = "1 of 1 faults took effect";
    run(&[BY_ID, patient, restart], &[Latest, Assigns], Word::Pass, phrase);
    run(
        &[BY_ID, patient, restart],
        &[Latest, Assigns, NeverCommits],
        Word::Violation,
        skipped,
    );
    let grow = r#"faults = [
        { at = "4s", create_partitions = { topic = "orders", partitions = 4 } },
        { at = "7s", for = "1s", kill = "client billing/1" },
    ]"#;
    // The producer learns of the new partitions before the service does.
    let cluster = CLUSTER.replace("rate = 10", r#"rate = 10, config = { "metadata.max.age.ms" = 500 }"#);
    let grown = Trial::from_toml(&[&cluster, BY_ID, patient, grow].join("\n")).keep(Keep::Nothing);
    let tested = grown.program("billing", |env| billing(env, &[Latest]));
    assert_verdict(&tested, Word::Violation, skipped);
}

#[test]
fn an_unreadable_output_may_answer_one_input() {
    run(&[BY_ID], &[Unreadable(1)], Word::Inconclusive, "could not be matched");
    run(&[BY_ID], &[Unreadable(10)], Word::Inconclusive, "could not be matched");
    let phrase = "offset 35 of orders/0";
    let outcome = run(&[BY_ID], &[Unreadable(10), Drops(35)], Word::Violation, phrase);
    assert_eq!(missing(&outcome), (1, None));
}

#[test]
fn inputs_with_one_key_each_need_an_output_unless_they_are_merged() {
    run(&[BY_KEY], &[], Word::Pass, "");
    assert_eq!(
        missing(&run(&[BY_KEY], &[Drops(20)], Word::Violation, "between them")),
        (1, None)
    );
    let merging = |pipeline: &str| pipeline.replace(" }", ", merges = true }");
    run(&[&merging(BY_KEY)], &[Drops(20)], Word::Pass, "");
    let phrase = "offset 20 of orders/0";
    run(&[&merging(BY_ID)], &[Drops(20)], Word::Violation, phrase);
}

#[test]
fn among_inputs_with_one_id_the_lost_one_is_named() {
    let phrase = "the input at offset 40 of orders/0";
    run(&[BY_KEY], &[Drops(40)], Word::Violation, phrase);
}

#[test]
fn a_group_with_work_to_commit_does_not_pass() {
    for keys in [BY_ID, NO_PIPELINE] {
        let phrase = "group billing has committed offset 30 of orders/0";
        run(&[keys], &[StopsCommitting(30)], Word::Inconclusive, phrase);
        run(&[keys], &[Assigns, StopsCommitting(30)], Word::Inconclusive, phrase);
        run(&[keys], &[Assigns], Word::Pass, "");
        run(&[keys], &[NeverCommits], Word::Pass, "without ever committing");
    }
}

#[test]
fn a_stall_names_the_error_that_its_client_keeps_getting() {
    let stubborn = |env: Env| async move {
        let (producer, mut consumer) = clients(&env, "billing", "orders");
        consumer.poll(Duration::from_secs(10)).await.unwrap();
        let mut tomorrow = env.timestamp();
        tomorrow.0 += 86_400_000;
        while producer
            .send(ProducerRecord::to("invoices").timestamp(tomorrow))
            .await
            .is_err()
        {
            env.clock.sleep(Duration::from_secs(1)).await;
        }
    };
    let tested = trial(&[BY_ID]).program("billing", stubborn);
    let outcome = assert_verdict(&tested, Word::Violation, "times with INVALID_TIMESTAMP");
    assert!(outcome.details.failed_sends["INVALID_TIMESTAMP"].count > 30);
    assert!(!outcome.details.unknown_sends.contains_key("INVALID_TIMESTAMP"));
}

#[test]
fn a_service_must_carry_on_while_a_broker_is_down() {
    let scenario = CLUSTER.replace("10s", "80s").replace(", replication_factor = 1", "");
    let fault = r#"faults = [{ at = "6s", for = "70s", kill = "leader of orders/0" }]"#;
    for (behaviours, verdict, phrase) in [
        (&[][..], Word::Pass, ""),
        (&[Pauses(80)], Word::Violation, "had failed over"),
    ] {
        let trial = Trial::from_toml(&format!("{scenario}settle = \"20s\"\n{BY_ID}\n{fault}")).keep(Keep::Nothing);
        let tested = trial.program("billing", move |env| billing(env, behaviours));
        assert_verdict(&tested, verdict, phrase);
    }
}

#[test]
fn transactions_that_outlast_their_timeout_are_counted() {
    let sink = |duration: &str, keys: &str| {
        let text = format!(
            r#"duration = "{duration}"
            {keys}
            cluster = {{ config = {{ "transaction.state.log.num.partitions" = 1 }} }}
            topics = [{{ name = "results" }}]
            [[producers]]
            name = "sink"
            topic = "results"
            rate = 2
            config = {{ "transactional.id" = "sink", "transaction.timeout.ms" = 10000 }}
            transactions = {{ duration = "30s" }}"#
        );
        Trial::from_toml(&text).keep(Keep::Nothing)
    };
    for keys in ["", NO_PIPELINE] {
        let tested = sink("25s", keys);
        assert_verdict(&tested, Word::Allowed, "outlasted transaction.timeout.ms (10s)");
        assert_verdict(&sink("70s", keys), Word::Violation, "acknowledged records");
    }
    let paused = r#"faults = [{ at = "5s", for = "18s", pause = "client sink/1" }]"#;
    assert_verdict(&sink("25s", paused), Word::Pass, "");
}

fn edited(edits: &[(&str, &str)], keys: &[&str], behaviours: &'static [Behaviour]) -> Trial {
    let cluster = edits
        .iter()
        .fold(CLUSTER.to_owned(), |text, (old, new)| text.replace(old, new));
    let trial = Trial::from_toml(&format!("{cluster}{BY_ID}\n{}", keys.join("\n"))).keep(Keep::Nothing);
    trial.program("billing", move |env| billing(env, behaviours))
}

#[test]
fn only_a_recent_fault_excuses_a_stall() {
    for (at, verdict, phrase) in [
        ("2s", Word::Violation, "stalled-consumer"),
        ("37s", Word::Inconclusive, "`settle` ended"),
    ] {
        let fault = format!("faults = [{{ at = '{at}', for = '1s', pause = 'client billing/1' }}]");
        let tested = edited(&[("10s", "40s")], &["settle = '15s'", &fault], &[Pauses(300)]);
        assert_verdict(&tested, verdict, phrase);
    }
    let restart = "faults = [{ at = '2s', for = '1s', kill = 'client billing/1' }]";
    let tested = edited(&[("10s", "60s")], &["settle = '15s'", restart], &[Pauses(530)]);
    assert_verdict(&tested, Word::Violation, "stalled-consumer");
}

#[test]
fn a_stall_that_ends_may_not_outlast_settle() {
    let sleeper = |settle| edited(&[("10s", "90s"), ("rate = 10", "rate = 1")], &[settle], &[SleepsAt(3)]);
    assert_verdict(&sleeper("settle = '60s'"), Word::Violation, "stalled-consumer");
    assert_verdict(&sleeper("settle = '90s'"), Word::Pass, "");
}

#[test]
fn a_slow_service_with_a_backlog_is_not_stalled() {
    let keys = [BY_ID, "settle = '85s'"];
    run(&keys, &[Takes(25)], Word::Inconclusive, "`settle` ended");
    run(&keys, &[Takes(25), Pauses(0)], Word::Violation, "stalled-consumer");
}

#[test]
fn a_group_gets_time_to_find_a_new_partition() {
    let grown = |settle, behaviours| {
        let fault = "faults = [{ at = '4s', create_partitions = { topic = 'orders', partitions = 4 } }]";
        edited(
            &[
                (
                    "{ config = {",
                    "{ brokers = 1, config = { 'connections.max.idle.ms' = 86400000, 'offsets.topic.replication.factor' = 1,",
                ),
                ("rate = 10", "rate = 10, config = { 'metadata.max.age.ms' = 500 }"),
            ],
            &[settle, fault],
            behaviours,
        )
    };
    let tested = grown("settle = '40s'", &[]);
    assert_verdict(&tested, Word::Pass, "the service has not looked for the new partition");
    let tested = grown("settle = '40s'", &[Pauses(15)]);
    assert_verdict(&tested, Word::Violation, "stalled-consumer");
    // A service that assigns partitions manually has no group to discover a new partition for it.
    let tested = grown("settle = '40s'", &[Assigns]);
    assert_verdict(&tested, Word::Violation, "stalled-consumer");
    let found = assert_verdict(&grown("settle = '400s'", &[]), Word::Pass, "");
    assert!(
        !found.untested.concat().contains("new partition"),
        "{:?}",
        found.untested
    );
    let tested = grown("settle = '22m'", &[NeverRefreshes]);
    assert_verdict(&tested, Word::Violation, "stalled-consumer");
}
