//! Exactly-once counting: each poll's count is produced in the same transaction that commits the poll's offsets.

use std::collections::BTreeMap;

use sim::program::{
    ConsumerClient, ConsumerConfig, ConsumerRecord, Env, Instances, ProducerClient, ProducerConfig, ProducerRecord,
    TransactionError,
};

use super::{counts, without_counters};
use crate::{SECOND, member_of, seeds};

async fn counter(env: Env) {
    // The transactional id survives a restart, so `init_transactions` aborts any transaction that the last run left
    // open.
    let producer = env.producer(ProducerConfig {
        transactional_id: Some(env.name.to_string()),
        ..ProducerConfig::default()
    });
    producer
        .init_transactions()
        .await
        .expect("a coordinator is found in time");
    let mut consumer = env.consumer(ConsumerConfig {
        session_timeout_ms: 10_000,
        max_poll_records: 50,
        ..member_of("counters")
    });
    consumer.subscribe(&["clicks"]);
    while !env.is_stopping() {
        let clicks = consumer.poll(SECOND).await.expect("it is a member of the group");
        if clicks.is_empty() {
            continue;
        }
        match count(&env, &producer, &consumer, &clicks).await {
            Ok(()) => {}
            // After a rebalance, for example. Abort and rewind, so that the partitions' owner counts these clicks
            // again.
            Err(TransactionError::Abortable(_)) => {
                producer.abort_transaction().await.expect("no other counter has its id");
                for click in clicks.iter().rev() {
                    consumer.seek(&click.partition, click.offset());
                }
            }
            Err(error) => panic!("the counter cannot go on: {error}"),
        }
    }
    consumer.close().await;
}

async fn count(
    env: &Env,
    producer: &ProducerClient,
    consumer: &ConsumerClient,
    clicks: &[ConsumerRecord],
) -> Result<(), TransactionError> {
    producer.begin_transaction()?;
    let ads = clicks
        .iter()
        .map(|click| String::from_utf8_lossy(click.payload()).into_owned());
    // Each count has a unique key, so a count that was sent twice would be billed twice.
    let key = format!("{} {}", env.name, env.clock.now());
    drop(producer.send(ProducerRecord::to("counts").key(key).payload(counts(ads))));
    let next = clicks
        .iter()
        .map(|click| (click.partition.clone(), click.offset().next()));
    let offsets = Vec::from_iter(BTreeMap::from_iter(next));
    producer
        .send_offsets_to_transaction(&offsets, &consumer.group_metadata())
        .await?;
    producer.commit_transaction().await
}

#[test]
#[ignore = "long"]
fn a_count_for_each_poll_in_a_transaction_bills_clicks_once() {
    let agency = without_counters().programs("counter", Instances::of(3), counter);
    agency.sweep(seeds()).assert_pass();
}
