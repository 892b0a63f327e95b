//! The correct billing service of scenarios/programs, with rdkafka and tokio.

use std::error::Error;

use rdkafka::consumer::{Consumer, StreamConsumer};
use rdkafka::producer::{FutureProducer, FutureRecord};
use rdkafka::util::Timeout;
use rdkafka::{ClientConfig, Message};
use serde_json::{Value, json};
use tokio::signal::unix::{SignalKind, signal};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut stopping = signal(SignalKind::terminate())?;
    let mut cluster = ClientConfig::new();
    cluster.set("bootstrap.servers", std::env::var("KAFKA_BOOTSTRAP_SERVERS")?);
    let producer: FutureProducer = cluster.clone().set("enable.idempotence", "true").create()?;
    let consumer: StreamConsumer = cluster
        .set("group.id", "billing")
        .set("auto.offset.reset", "earliest")
        .set("enable.auto.offset.store", "false")
        .set("auto.commit.interval.ms", "500")
        .set("session.timeout.ms", "6000")
        .set("heartbeat.interval.ms", "1000")
        .create()?;
    consumer.subscribe(&["orders"])?;

    loop {
        let order = tokio::select! {
            _ = stopping.recv() => return Ok(()),
            order = consumer.recv() => order,
        };
        let Ok(order) = order.inspect_err(|error| eprintln!("fetch failed: {error}")) else {
            continue;
        };
        let fields: Value = serde_json::from_slice(order.payload().unwrap_or_default())?;
        let invoice = json!({ "order": fields["order"], "due": fields["amount"] }).to_string();
        let record = FutureRecord::<(), _>::to("invoices").payload(&invoice);
        producer
            .send(record, Timeout::Never)
            .await
            .map_err(|(error, _)| error)?;
        // The partition has moved, and its next owner bills this order again.
        if let Err(error) = consumer.store_offset_from_message(&order) {
            eprintln!("offset not stored: {error}");
        }
    }
}
