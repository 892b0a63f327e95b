//! The retry-topic worker: a failed record goes to a retry topic, waits there, and after its last attempt goes to a
//! dead-letter topic. Its original partition continues meanwhile, so later records with the same key overtake it.

use broker_core::sorted::SortedMap;
use sim_events::history::SimTime;
use sim_scenario::scenario::{CommitMode, WorkerProgram};

use super::context::WorkerContext;
use super::{Commits, Listener, copies, next_offset, poll};
use crate::program::consumer::{ConsumerClient, RebalanceListener};
use crate::program::hop;
use crate::program::outcome::PollError;
use crate::program::partition::TopicPartition;
use crate::program::producer::ProducerClient;
use crate::program::received::ConsumerRecord;
use crate::program::work::Work;

/// Polls, processes, forwards failed records, and commits.
pub(super) async fn run(
    mut worker: WorkerContext,
    consumer: &mut ConsumerClient,
    commits: &mut Commits,
    producer: &ProducerClient,
) -> Result<(), PollError> {
    let mut waiting = Waiting {
        parked: SortedMap::new(),
        commits,
    };
    while !worker.is_done(consumer) && waiting.commits.can_continue() {
        let now = worker.env.clock.now();
        waiting.resume_due(now, consumer);
        let until_due = waiting
            .next_due()
            .map(|due| core::time::Duration::from_nanos(due.0 - now.0));
        let timeout = waiting.commits.poll_timeout();
        let records = poll(
            consumer,
            &mut waiting,
            until_due.map_or(timeout, |due| due.min(timeout)),
        )
        .await?;
        if records.is_empty() {
            waiting.commits.after_empty_poll(consumer).await;
            continue;
        }
        waiting.commits.before_work(consumer, &records).await;
        for record in &records {
            if waiting.has_parked(&record.partition) {
                continue;
            }
            let not_before = hop::read(record.headers()).and_then(|hop| hop.not_before);
            if let Some(due) = not_before.filter(|due| *due > worker.env.clock.now()) {
                waiting.park(consumer, record, due);
                continue;
            }
            let work = worker.env.process(record);
            if worker.work_on(record).await {
                work.done();
            } else if !forward(&worker, producer, waiting.commits, consumer, (record, work)).await {
                break;
            }
        }
        waiting.commits.after_work(consumer).await;
    }
    Ok(())
}

/// Copies a failed record to the retry or dead-letter topic, and ends `work`. Returns false if the transaction has
/// failed.
async fn forward(
    worker: &WorkerContext,
    producer: &ProducerClient,
    commits: &mut Commits,
    consumer: &mut ConsumerClient,
    (record, work): (&ConsumerRecord, Work),
) -> bool {
    let WorkerProgram::RetryTopic {
        attempts,
        backoff,
        retry_topic,
        dead_letter_topic,
        copy_first,
    } = &worker.group.program
    else {
        unreachable!("only these programs run here");
    };
    if !copy_first && worker.group.commit == CommitMode::After {
        let _ = consumer.commit_offsets(&[next_offset(record)]).await;
    }
    let (topic, not_before) = match work.attempt() < *attempts {
        true => (retry_topic, Some(worker.env.clock.now() + *backoff)),
        false => (dead_letter_topic, None),
    };
    copies::forward(producer, commits, (record, work), topic, not_before).await
}

/// Partitions that are paused because their next record is not due.
struct Waiting<'a> {
    parked: SortedMap<TopicPartition, SimTime>,
    commits: &'a mut Commits,
}

impl Waiting<'_> {
    fn has_parked(&self, partition: &TopicPartition) -> bool {
        self.parked.contains_key(partition)
    }

    /// Pauses the record's partition and seeks back, so that the record is polled again when it is due.
    fn park(&mut self, consumer: &mut ConsumerClient, record: &ConsumerRecord, due: SimTime) {
        consumer.pause(std::slice::from_ref(&record.partition));
        self.commits.rewind(consumer, std::slice::from_ref(record));
        self.parked.insert(record.partition.clone(), due);
    }

    fn resume_due(&mut self, now: SimTime, consumer: &mut ConsumerClient) {
        let due = self.parked.extract_if(|_, due| *due <= now);
        let due: Vec<TopicPartition> = due.map(|(partition, _)| partition).collect();
        if !due.is_empty() {
            consumer.resume(&due);
        }
    }

    fn next_due(&self) -> Option<SimTime> {
        self.parked.values().min().copied()
    }

    fn forget(&mut self, partitions: &[TopicPartition]) {
        self.parked.retain(|partition, _| !partitions.contains(partition));
    }
}

impl Listener for Waiting<'_> {}

impl RebalanceListener for Waiting<'_> {
    async fn assigned(&mut self, consumer: &mut ConsumerClient, partitions: &[TopicPartition]) {
        self.commits.assigned(consumer, partitions).await;
    }

    async fn revoked(&mut self, consumer: &mut ConsumerClient, partitions: &[TopicPartition]) {
        self.commits.revoked(consumer, partitions).await;
        self.forget(partitions);
    }

    async fn lost(&mut self, consumer: &mut ConsumerClient, partitions: &[TopicPartition]) {
        self.commits.lost(consumer, partitions).await;
        self.forget(partitions);
    }
}
