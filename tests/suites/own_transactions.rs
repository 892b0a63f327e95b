//! Transactions in a user's program. `docs/your-code.md` quotes the first program.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use sim::program::PartitionIndex;
use sim::{
    AutoOffsetReset, Check, ConsumerClient, ConsumerConfig, ConsumerRecord, Env, Instances, IsolationLevel,
    ProducerClient, ProducerConfig, ProducerRecord, SendError, TransactionError, Trial,
};

// The guide begins
async fn invoicing(env: Env) {
    let producer = env.producer(ProducerConfig {
        transactional_id: Some(env.name.to_string()),
        ..ProducerConfig::default()
    });
    producer.init_transactions().await.expect("a producer id");
    let mut consumer = env.consumer(ConsumerConfig {
        group_id: Some("invoicing".to_owned()),
        isolation_level: IsolationLevel::ReadCommitted,
        auto_offset_reset: AutoOffsetReset::Earliest,
        enable_auto_commit: false,
        ..ConsumerConfig::default()
    });
    consumer.subscribe(&["orders"]);
    while !env.is_stopping() {
        let records = consumer.poll(Duration::from_secs(1)).await.expect("a member");
        if !records.is_empty() && invoice(&env, &producer, &consumer, &records).await.is_err() {
            producer.abort_transaction().await.expect("not fenced");
            for record in records.iter().rev() {
                consumer.seek(&record.partition, record.offset());
            }
        }
    }
    consumer.close().await;
}

async fn invoice(
    env: &Env,
    producer: &ProducerClient,
    consumer: &ConsumerClient,
    records: &[ConsumerRecord],
) -> Result<(), TransactionError> {
    producer.begin_transaction()?;
    let mut offsets = std::collections::BTreeMap::new();
    for record in records {
        let work = env.process(record);
        let invoice = ProducerRecord::to("invoices").payload(record.payload());
        // A send that fails makes the commit fail.
        let _ = producer.send(invoice.output_of(&work)).enqueued().await;
        work.done();
        offsets.insert(record.partition.clone(), record.offset().next());
    }
    let offsets = Vec::from_iter(offsets);
    producer
        .send_offsets_to_transaction(&offsets, &consumer.group_metadata())
        .await?;
    producer.commit_transaction().await
}
// The guide ends

const CLUSTER: &str = r#"
    duration = "12s"
    topics = [{ name = "orders", partitions = 2 }, { name = "invoices", partitions = 1 }]
    [cluster.config]
    "offsets.topic.num.partitions" = 1
    "transaction.state.log.num.partitions" = 1
"#;

#[test]
fn every_order_is_invoiced_once_although_an_instance_dies_before_its_commit() {
    let scenario = format!(
        r#"{CLUSTER}
        [[producers]]
        name = "checkout"
        topic = "orders"
        rate = 20
        [[faults]]
        at = "8s"
        when = "requests(TxnOffsetCommit) >= 1"
        for = "1s"
        kill = "client invoicing/1"
        "#
    );
    let run = Trial::from_toml(&scenario)
        .programs("invoicing", Instances::of(1), invoicing)
        .drains("invoicing", &["orders"])
        .run(0);
    run.assert_pass();
    assert_eq!(run.faults_fired(), 1);
    assert!(run.findings.allowed(Check::Reprocessed) > 0);
}

#[test]
fn a_second_producer_fences_the_first_and_a_reader_passes_its_records_with_an_empty_poll() {
    let ends = Arc::new(Mutex::new(0));
    let counted = Arc::clone(&ends);
    let program = move |env: Env| {
        let counted = Arc::clone(&counted);
        async move {
            env.clock.topics_exist().await;
            fence_and_read(&env).await;
            *counted.lock().unwrap() += 1;
        }
    };
    Trial::from_toml(CLUSTER).program("job", program).run(0).assert_pass();
    assert_eq!(*ends.lock().unwrap(), 1);
}

async fn fence_and_read(env: &Env) {
    let config = ProducerConfig {
        transactional_id: Some("job".to_owned()),
        ..ProducerConfig::default()
    };
    let record = |payload| ProducerRecord::to("invoices").payload(payload);
    let (zombie, successor) = (env.producer(config.clone()), env.producer(config));
    zombie.init_transactions().await.unwrap();
    zombie.begin_transaction().unwrap();
    let partition = zombie.send(record("aborted")).await.unwrap().partition;

    let mut consumer = env.consumer(ConsumerConfig {
        isolation_level: IsolationLevel::ReadCommitted,
        auto_offset_reset: AutoOffsetReset::Earliest,
        ..ConsumerConfig::default()
    });
    consumer.assign([partition.clone()]);
    let position = |consumer: &ConsumerClient| consumer.position(&partition).map(|offset| offset.0);
    assert_eq!(consumer.poll(Duration::from_secs(1)).await, Ok(Vec::new()));
    assert_eq!(position(&consumer), Some(0), "the transaction is open");

    successor.init_transactions().await.unwrap();
    let fenced = zombie.commit_transaction().await.unwrap_err();
    assert_eq!(
        fenced.to_string(),
        "the producer failed with ProducerFenced: create a new one"
    );
    let polled_at = env.clock.now();
    assert_eq!(consumer.poll(Duration::from_secs(5)).await, Ok(Vec::new()));
    assert!(env.clock.now().since(polled_at) < Duration::from_secs(1));
    assert_eq!(position(&consumer), Some(2), "past the record and its marker");

    successor.begin_transaction().unwrap();
    successor.send(record("committed")).enqueued().await.unwrap();
    successor.commit_transaction().await.unwrap();
    let records = consumer.poll(Duration::from_secs(5)).await.unwrap();
    assert_eq!(
        Vec::from_iter(records.iter().map(ConsumerRecord::payload)),
        [b"committed"]
    );
}

/// Sends a record before its transaction has begun, and again afterwards. With `aborts`, an abort in between drops the
/// first copy.
async fn retry_refused_send(env: Env, aborts: bool) {
    env.clock.topics_exist().await;
    let producer = env.producer(ProducerConfig {
        transactional_id: Some("job".to_owned()),
        ..ProducerConfig::default()
    });
    let record = || ProducerRecord::to("invoices").payload("invoice 1");
    producer.init_transactions().await.unwrap();
    assert!(matches!(producer.send(record()).await, Err(SendError::Refused(_))));
    if aborts {
        producer.begin_transaction().unwrap();
        producer.abort_transaction().await.unwrap();
    }
    producer.begin_transaction().unwrap();
    let offset = producer.send(record()).await.unwrap().offset.unwrap();
    assert_eq!(offset.0, if aborts { 0 } else { 1 });
    producer.commit_transaction().await.unwrap();
}

#[test]
fn a_refused_send_that_is_retried_is_written_twice() {
    let run = |aborts| {
        Trial::from_toml(CLUSTER)
            .program("job", move |env| retry_refused_send(env, aborts))
            .run(0)
    };
    run(true).assert_pass();
    let run = run(false);
    let finding = run.findings.worst().expect("a finding");
    assert_eq!(
        (finding.check, finding.ruling.clause()),
        (Check::FailedWriteVisible, None)
    );
    assert!(
        finding.evidence.contains("no transaction was open"),
        "{}",
        finding.evidence
    );
}

/// Moves money between two accounts, each in a partition of its own.
async fn transfers(env: Env) {
    let producer = env.producer(ProducerConfig {
        transactional_id: Some("bank".to_owned()),
        ..ProducerConfig::default()
    });
    producer.init_transactions().await.expect("a producer id");
    while !env.is_stopping() {
        producer.begin_transaction().expect("not fenced");
        for (account, amount) in [(0, "-5"), (1, "5")] {
            let entry = ProducerRecord::to("orders")
                .partition(PartitionIndex(account))
                .payload(amount);
            producer.send(entry).await.expect("no broker fails");
            env.clock.sleep(Duration::from_millis(200)).await;
        }
        producer.commit_transaction().await.expect("not fenced");
    }
}

/// Whether the amounts that a consumer with this isolation level reads add up to 0, when the producer is killed after a
/// debit.
fn is_money_conserved(isolation: &str) -> bool {
    let scenario = format!(
        r#"{CLUSTER}
        [[consumers]]
        name = "auditor"
        topic = "orders"
        config = {{ "isolation.level" = "{isolation}" }}
        [[faults]]
        when = "high_watermark(orders/0) >= 5"
        for = "1s"
        kill = "client bank/1"
        "#
    );
    let trial = Trial::from_toml(&scenario).programs("bank", Instances::of(1), transfers);
    let trial = trial.check("conservation", |history| {
        let read = history.polled().filter(|(event, _)| &*event.who == "auditor/1");
        let amounts: Vec<i64> = read
            .map(|(_, sent)| String::from_utf8_lossy(&sent.payload).parse().expect("an amount"))
            .collect();
        assert!(amounts.len() > 20);
        match amounts.iter().sum::<i64>() {
            0 => Ok(()),
            sum => Err(format!("the accounts add up to {sum}")),
        }
    });
    let run = trial.run(0);
    assert_eq!(run.faults_fired(), 1);
    let worst = run.findings.worst();
    assert!(worst.is_none_or(|finding| finding.evidence.contains("the accounts add up to -5")));
    worst.is_none()
}

#[test]
fn money_is_conserved_only_for_a_read_committed_reader() {
    assert!(is_money_conserved("read_committed"));
    assert!(!is_money_conserved("read_uncommitted"));
}

#[test]
fn the_guide_shows_the_invoicing_program() {
    let (_, shown) = include_str!("own_transactions.rs")
        .split_once("// The guide begins\n")
        .expect("a mark");
    let (shown, _) = shown.split_once("// The guide ends\n").expect("a mark");
    assert!(include_str!("../../docs/your-code.md").contains(&format!("```rust\n{shown}```")));
}
