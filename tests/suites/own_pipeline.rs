//! A user's tests of a pipeline, with programs and checks of their own.
//!
//! `own_crate.rs` also compiles and runs this file in a crate outside the workspace.

use std::collections::BTreeSet;
use std::time::Duration;

use sim::program::{
    AcksSetting, AutoOffsetReset, ConsumerClient, ConsumerConfig, Env, Instances, Offset, ProducerConfig,
    ProducerRecord, RebalanceListener, TopicPartition,
};
use sim::trial::{Happened, History, Keep, Trial, Verdict, Word};

const SCENARIO: &str = r#"
    duration = "8s"
    cluster = { brokers = 1, config = { "offsets.topic.num.partitions" = 1, "offsets.topic.replication.factor" = 1 } }
    topics = [{ name = "orders", partitions = 2 }, { name = "invoices" }]
    services = [{ name = "ledger", latency = "2ms" }]
    faults = [{ at = "5s", for = "1s", stop = "client billing/2" }]
"#;
const ORDERS: usize = 30;

async fn shop(env: Env) {
    let producer = env.producer(ProducerConfig {
        acks: AcksSetting::All,
        linger_ms: 0,
        ..ProducerConfig::default()
    });
    for number in 0..ORDERS {
        let order = ProducerRecord::to("orders")
            .key(format!("customer-{number}"))
            .payload(format!("order {number}"))
            .header("currency", "EUR");
        let sent = producer.send(order).await.expect("no broker fails");
        assert!(sent.offset.is_some());
        env.clock.sleep(Duration::from_millis(200)).await;
    }
    producer.flush().await;
}

struct CommitOnRevoke;

impl RebalanceListener for CommitOnRevoke {
    async fn revoked(&mut self, consumer: &mut ConsumerClient, _partitions: &[TopicPartition]) {
        let _ = consumer.commit().await;
    }
}

async fn billing(env: Env) {
    let producer = env.producer(ProducerConfig::default());
    let mut ledger = env.service("ledger");
    let mut consumer = env.consumer(ConsumerConfig {
        group_id: Some("billing".to_owned()),
        auto_offset_reset: AutoOffsetReset::Earliest,
        enable_auto_commit: false,
        ..ConsumerConfig::default()
    });
    consumer.subscribe(&["orders"]);
    while !env.is_stopping() {
        let orders = consumer
            .poll_with(&mut CommitOnRevoke, Duration::from_millis(200))
            .await;
        for order in orders.expect("a place in the group") {
            assert_eq!((order.topic(), order.header("currency")), ("orders", Some(&b"EUR"[..])));
            let work = env.process(&order);
            env.work(Duration::from_millis(1)).await;
            ledger.call(&order).await.expect("the ledger is up");
            let invoice = ProducerRecord::to("invoices").payload(order.payload());
            producer.send(invoice).await.expect("no broker fails");
            work.done();
        }
        let _ = consumer.commit().await;
    }
    consumer.close().await;
}

/// Reads the first invoice, seeks back, and reads it again.
async fn audit(env: Env) {
    let partition = TopicPartition::new("invoices", 0);
    let mut consumer = env.consumer(ConsumerConfig::default());
    consumer.assign([&partition]);
    let mut payloads = Vec::new();
    while payloads.len() < 2 {
        consumer.seek(&partition, Offset(0));
        let invoices = consumer.poll(Duration::from_secs(1)).await.expect("a position");
        payloads.extend(invoices.first().map(|invoice| invoice.payload().to_vec()));
    }
    let compare = env.spawn(async move { payloads[0] == payloads[1] });
    assert!(compare.await);
    consumer.close().await;
}

fn every_order_has_an_invoice(history: &History) -> Result<(), String> {
    let payloads = |topic: &str| -> BTreeSet<_> {
        let acked = history.acked().filter(|sent| &*sent.topic == topic);
        acked.map(|sent| sent.payload.clone()).collect()
    };
    let (orders, invoices) = (payloads("orders"), payloads("invoices"));
    let audits = history.polled().filter(|(event, _)| &*event.who == "audit/1").count();
    match orders.len() == ORDERS && orders == invoices && audits >= 2 {
        true => Ok(()),
        false => Err(format!(
            "{} orders, {} invoices, {audits} audits",
            orders.len(),
            invoices.len()
        )),
    }
}

fn trial() -> Trial {
    Trial::from_toml(SCENARIO)
        .keep(Keep::Nothing)
        .program("shop", shop)
        .programs("billing", Instances::of(2), billing)
        .drains("billing", &["orders"])
        .program("audit", audit)
        .check("every order has an invoice", every_order_has_an_invoice)
}

#[test]
fn a_pipeline_passes() {
    let sweep = trial().sweep(0..2);
    assert_eq!((sweep.assert_pass().trials(), sweep.failed()), (2, 0));
    let run = trial().run(0);
    assert_eq!((&run.verdict, run.faults_fired()), (&Verdict::Pass, 1));
    assert_eq!(run.records_acked, 2 * ORDERS as u64);
    assert_eq!(trial().verify(0).digest, run.digest);
}

#[test]
fn a_broken_invariant_is_a_violation_with_its_name() {
    let trial = trial().invariant("the ledger is never called", |view| match view.event.what {
        Happened::Called { .. } => Err(format!("{} called it", view.event.who)),
        _ => Ok(()),
    });
    let run = trial.run(0);
    let signature = "own: the ledger is never called".to_owned();
    assert_eq!(
        (run.judgement.word, &run.verdict),
        (Word::Violation, &Verdict::Violation { signature })
    );
}
