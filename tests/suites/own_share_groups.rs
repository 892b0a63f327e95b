//! Share consumers in a user's program. The expected behaviour is that of the Java client on Kafka 4.4.0.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use broker_core::protocol::ErrorCode;
use sim::program::Offset;
use sim::{
    AcknowledgementMode, AcquireMode, CommitError, ConsumerConfig, ConsumerRecord, Env, Instances, ProducerConfig,
    ProducerRecord, ShareConsumerClient, ShareError, Trial,
};

const QUEUE: &str = r#"
    duration = "8s"
    topics = [{ name = "emails" }]
    groups = [{ name = "mailers", config = { "share.auto.offset.reset" = "earliest" } }]

    [cluster]
    version = "4.4"

    [cluster.config]
    "offsets.topic.num.partitions" = 1
    "share.coordinator.state.topic.num.partitions" = 1
    "group.share.min.heartbeat.interval.ms" = 500
    "group.share.heartbeat.interval.ms" = 500
    "group.share.min.record.lock.duration.ms" = 1000
    "group.share.record.lock.duration.ms" = 1000
"#;

// The guide begins
async fn mailer(env: Env) {
    let mut smtp = env.service("smtp");
    let mut consumer = env.share_consumer(ConsumerConfig {
        group_id: Some("mailers".to_owned()),
        share_acknowledgement_mode: AcknowledgementMode::Explicit,
        ..ConsumerConfig::default()
    });
    consumer.subscribe(&["emails"]);
    while !env.is_stopping() {
        for record in consumer.poll(Duration::from_secs(1)).await.expect("a member") {
            let work = env.process(&record);
            if smtp.call(&record).await.is_ok() {
                work.done();
                consumer.accept(&record).expect("from the last poll");
            } else {
                work.end(sim::trial::ProcessOutcome::WillRetry);
                consumer.release(&record).expect("from the last poll");
            }
        }
    }
    consumer.close().await;
}
// The guide ends

#[test]
fn the_program_of_the_guide_processes_every_record_despite_a_crash() {
    let guide = include_str!("own_share_groups.rs")
        .split("// The guide ")
        .nth(1)
        .unwrap();
    assert!(include_str!("../../docs/share-groups.md").contains(guide.trim_start_matches("begins")));
    let load = r#"
        producers = [{ name = "shop", topic = "emails", rate = 10 }]
        services = [{ name = "smtp", latency = "10ms", failure = 0.05 }]
        faults = [{ at = "6s", for = "1s", kill = "client mailers/1" }]
    "#;
    Trial::from_toml(&format!("{load}{QUEUE}"))
        .programs("mailers", Instances::of(2), mailer)
        .drains("mailers", &["emails"])
        .check("every email is sent", |history| {
            let is_processed = |uid| history.processed().any(|(_, record)| record.uid == uid);
            match history.acked().find(|record| !is_processed(record.uid)) {
                None if history.acked().count() > 30 => Ok(()),
                missing => Err(format!("{missing:?}")),
            }
        })
        .sweep(0..1)
        .assert_pass();
}

/// Writes one batch of four records, then runs `script` and asserts that it finishes.
fn with_four_records<F: Future<Output = ()> + 'static>(script: fn(Env) -> F) {
    let has_ended = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&has_ended);
    let program = move |env: Env| {
        let flag = Arc::clone(&flag);
        async move {
            env.clock.topics_exist().await;
            let producer = env.producer(ProducerConfig::default());
            let mut deliveries = Vec::new();
            for _ in 0..4 {
                let mut delivery = producer.send(ProducerRecord::to("emails"));
                delivery.enqueued().await.unwrap();
                deliveries.push(delivery);
            }
            for delivery in deliveries {
                delivery.await.unwrap();
            }
            script(env).await;
            flag.store(true, Ordering::Relaxed);
        }
    };
    Trial::from_toml(&QUEUE.replace("8s", "12s"))
        .programs("script", Instances::of(1), program)
        .sweep(0..1)
        .assert_pass();
    assert!(has_ended.load(Ordering::Relaxed));
}

fn member(env: &Env, acknowledgement: AcknowledgementMode, acquire: AcquireMode) -> ShareConsumerClient {
    let mut consumer = env.share_consumer(ConsumerConfig {
        group_id: Some("mailers".to_owned()),
        share_acknowledgement_mode: acknowledgement,
        share_acquire_mode: acquire,
        max_poll_records: 1,
        ..ConsumerConfig::default()
    });
    consumer.subscribe(&["emails"]);
    consumer
}

/// Polls, and asserts these offsets and delivery counts. If no records are expected, it waits longer than the record
/// lock duration.
async fn expect(consumer: &mut ShareConsumerClient, expected: &[(i64, u16)]) -> Vec<ConsumerRecord> {
    let timeout = Duration::from_secs(if expected.is_empty() { 2 } else { 10 });
    let records = consumer.poll(timeout).await.unwrap();
    let delivered = records
        .iter()
        .map(|record| (record.offset().0, record.delivery_count().unwrap()));
    assert_eq!(delivered.collect::<Vec<_>>(), expected);
    records
}

#[test]
fn only_a_released_record_returns() {
    with_four_records(|env| async move {
        let mut consumer = member(&env, AcknowledgementMode::Explicit, AcquireMode::BatchOptimized);
        let records = expect(&mut consumer, &[(0, 1), (1, 1), (2, 1), (3, 1)]).await;
        consumer.accept(&records[0]).unwrap();
        consumer.reject(&records[1]).unwrap();
        consumer.release(&records[2]).unwrap();
        assert_eq!(consumer.poll(Duration::ZERO).await, Err(ShareError::Unacknowledged));
        consumer.accept(&records[3]).unwrap();
        consumer.commit().await.unwrap();
        assert_eq!(consumer.release(&records[3]), Err(ShareError::NotHeld));
        let again = expect(&mut consumer, &[(2, 2)]).await;
        consumer.accept(&again[0]).unwrap();
        consumer.close().await;
        expect(
            &mut member(&env, AcknowledgementMode::Explicit, AcquireMode::BatchOptimized),
            &[],
        )
        .await;
    });
}

#[test]
fn in_implicit_mode_a_poll_accepts_and_close_releases() {
    with_four_records(|env| async move {
        let mut first = member(&env, AcknowledgementMode::Implicit, AcquireMode::RecordLimit);
        let records = expect(&mut first, &[(0, 1)]).await;
        assert_eq!(first.release(&records[0]), Err(ShareError::Implicit));
        expect(&mut first, &[(1, 1)]).await;
        first.close().await;
        let mut second = member(&env, AcknowledgementMode::Implicit, AcquireMode::RecordLimit);
        for delivery in [(1, 2), (2, 1), (3, 1)] {
            expect(&mut second, &[delivery]).await;
        }
        expect(&mut second, &[]).await;
    });
}

#[test]
fn a_lock_lasts_while_it_is_renewed_and_a_late_accept_fails() {
    with_four_records(|env| async move {
        let mut consumer = member(&env, AcknowledgementMode::Explicit, AcquireMode::RecordLimit);
        let records = expect(&mut consumer, &[(0, 1)]).await;
        for _ in 0..2 {
            env.work(Duration::from_millis(700)).await;
            consumer.renew(&records[0]).unwrap();
            consumer.commit().await.unwrap();
            expect(&mut consumer, &[(0, 1)]).await;
        }
        env.work(Duration::from_millis(1_100)).await;
        consumer.accept(&records[0]).unwrap();
        assert_eq!(consumer.commit().await, Err(CommitError(ErrorCode::InvalidRecordState)));
        assert_eq!(consumer.take_failures()[0].offsets, [Offset(0)]);
        expect(&mut consumer, &[(0, 2)]).await;
        consumer.close().await;
    });
}

/// A worker is killed in the middle of a record, and restarts.
#[test]
fn the_commit_mode_of_workers_decides_whether_a_crash_loses_a_record() {
    for (commit, lost) in [("async", 0), ("before", 1)] {
        let load = format!(
            r#"
            allow = ["skipped-processing"]
            producers = [{{ name = "shop", topic = "emails", rate = 10, stop = "3s" }}]
            faults = [{{ at = "6s", for = "1s", kill = "client mailers/1" }}]
            {QUEUE}
            [[workers]]
            name = "mailers"
            topics = ["emails"]
            processing = "400ms"
            commit = "{commit}"
            share = {{}}
            consumer = {{ "max.poll.records" = 1, "share.acquire.mode" = "record_limit" }}
            "#
        );
        Trial::from_toml(&load)
            .check("the losses", move |history| {
                let missing = history.acked().count() - history.processed().count();
                if missing == lost {
                    Ok(())
                } else {
                    Err(format!("{missing} records were lost"))
                }
            })
            .sweep(0..1)
            .assert_pass();
    }
}
