//! The aggregator: counts records by key, and produces each new count. The counts are in memory, and are reset when a
//! partition is assigned.

use broker_core::sorted::SortedMap;
use sim_events::history::ProcessOutcome;

use super::context::WorkerContext;
use super::{Commits, Listener, POLL, poll};
use crate::program::consumer::{ConsumerClient, RebalanceListener};
use crate::program::outcome::PollError;
use crate::program::partition::TopicPartition;
use crate::program::producer::{ProducerClient, ProducerRecord};

/// Polls, counts, sends, commits once all counts of a poll are acknowledged.
pub(super) async fn run(
    mut worker: WorkerContext,
    consumer: &mut ConsumerClient,
    commits: &mut Commits,
    producer: &ProducerClient,
    output: &str,
) -> Result<(), PollError> {
    let mut counts = Counts {
        by_partition: SortedMap::new(),
        commits,
    };
    while !worker.is_done(consumer) {
        let records = poll(consumer, &mut counts, POLL).await?;
        if records.is_empty() {
            counts.commits.after_empty_poll(consumer).await;
            continue;
        }
        counts.commits.before_work(consumer, &records).await;
        let mut sends = Vec::new();
        for record in &records {
            let work = worker.env.process(record);
            if !worker.work_on(record).await {
                work.end(ProcessOutcome::Skipped);
                continue;
            }
            let key = record.key().unwrap_or_default();
            let count = counts.add(&record.partition, key);
            let result = ProducerRecord::to(output).key(key).payload(count.to_be_bytes());
            sends.push((producer.send(result.clone()), result, work));
        }
        for (delivery, result, work) in sends {
            let mut sent = delivery.await.is_ok();
            while !sent {
                sent = producer.send(result.clone()).await.is_ok();
            }
            work.done();
        }
        counts.commits.after_work(consumer).await;
    }
    Ok(())
}

/// The number of records seen, per partition and key.
struct Counts<'a> {
    by_partition: SortedMap<TopicPartition, SortedMap<Vec<u8>, u64>>,
    commits: &'a mut Commits,
}

impl Counts<'_> {
    fn add(&mut self, partition: &TopicPartition, key: &[u8]) -> u64 {
        if !self.by_partition.contains_key(partition) {
            self.by_partition.insert(partition.clone(), SortedMap::new());
        }
        let keys = self.by_partition.get_mut(partition).expect("it was just put there");
        let count = keys.entry(key.to_vec()).or_default();
        *count += 1;
        *count
    }

    fn forget(&mut self, partitions: &[TopicPartition]) {
        self.commits.forget(partitions);
        self.by_partition.retain(|partition, _| !partitions.contains(partition));
    }
}

impl Listener for Counts<'_> {}

impl RebalanceListener for Counts<'_> {
    async fn assigned(&mut self, consumer: &mut ConsumerClient, partitions: &[TopicPartition]) {
        self.commits.assigned(consumer, partitions).await;
    }

    async fn revoked(&mut self, consumer: &mut ConsumerClient, partitions: &[TopicPartition]) {
        self.commits.after_work(consumer).await;
        self.forget(partitions);
    }

    async fn lost(&mut self, _: &mut ConsumerClient, partitions: &[TopicPartition]) {
        self.forget(partitions);
    }
}
