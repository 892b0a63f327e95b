//! Sends a number of records like those of `records.toml` through madsim-rdkafka, and prints how many arrived.
//! Its one broker neither replicates nor checks them.

use std::env;
use std::error::Error;
use std::net::SocketAddr;
use std::time::Duration;

use madsim::runtime::{Handle, Runtime};
use madsim::time::sleep;
use madsim_rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use madsim_rdkafka::consumer::BaseConsumer;
use madsim_rdkafka::error::KafkaResult;
use madsim_rdkafka::producer::{BaseProducer, BaseRecord};
use madsim_rdkafka::{ClientConfig, SimBroker, TopicPartitionList};

/// The allocator of `trial`.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const BROKER: &str = "10.0.0.1:9092";
const TOPIC: &str = "clicks";
const PARTITIONS: i32 = 6;
const RATE: u64 = 20_000;
const RECORD_SIZE: usize = 100;
const KEYS: u64 = 10_000;
const LINGER_MS: u64 = 50;

fn main() -> Result<(), Box<dyn Error>> {
    let records: u64 = env::args().nth(1).ok_or("usage: madsim-peer RECORDS")?.parse()?;
    println!("{}", Runtime::new().block_on(run(records))?);
    Ok(())
}

async fn run(records: u64) -> Result<u64, Box<dyn Error>> {
    let address: SocketAddr = BROKER.parse()?;
    let broker = Handle::current().create_node().ip(address.ip()).build();
    broker.spawn(SimBroker::default().serve(address));
    sleep(Duration::from_secs(1)).await;

    let clients = Handle::current().create_node().ip("10.0.0.2".parse()?).build();
    clients.spawn(create_topic()).await??;
    let consumer = clients.spawn(consume(records));
    clients.spawn(produce(records)).await??;
    Ok(consumer.await??)
}

fn config() -> ClientConfig {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", BROKER);
    config
}

async fn create_topic() -> KafkaResult<()> {
    let admin: AdminClient<_> = config().create().await?;
    let topic = NewTopic::new(TOPIC, PARTITIONS, TopicReplication::Fixed(1));
    admin.create_topics(&[topic], &AdminOptions::new()).await?;
    Ok(())
}

async fn produce(records: u64) -> KafkaResult<()> {
    let producer: BaseProducer = config().create().await?;
    let value = [7; RECORD_SIZE];
    for number in 1..=records {
        let key = (number % KEYS).to_be_bytes();
        let record = BaseRecord::to(TOPIC).key(&key).payload(&value);
        producer.send(record).map_err(|(error, _)| error)?;
        if number % (RATE * LINGER_MS / 1_000) == 0 {
            producer.flush(None).await?;
            sleep(Duration::from_millis(LINGER_MS)).await;
        }
    }
    producer.flush(None).await
}

async fn consume(records: u64) -> KafkaResult<u64> {
    let consumer: BaseConsumer = config()
        .set("enable.auto.commit", "false")
        .set("auto.offset.reset", "earliest")
        .create()
        .await?;
    let mut partitions = TopicPartitionList::new();
    for partition in 0..PARTITIONS {
        partitions.add_partition(TOPIC, partition);
    }
    consumer.assign(&partitions)?;

    let mut received = 0;
    while received < records {
        if consumer.poll(None).await.transpose()?.is_some() {
            received += 1;
        } else {
            sleep(Duration::from_millis(LINGER_MS)).await;
        }
    }
    Ok(received)
}
