//! The blocking worker: a failed record is tried again before anything else, which keeps the order of keys and blocks
//! the partition.

use sim_events::history::ProcessOutcome;
use sim_scenario::scenario::WorkerProgram;

use super::context::WorkerContext;
use super::{Commits, copies, poll};
use crate::program::consumer::ConsumerClient;
use crate::program::outcome::PollError;
use crate::program::producer::ProducerClient;
use crate::program::received::ConsumerRecord;

/// Polls, processes each record with in-place retries, and commits.
pub(super) async fn run(
    mut worker: WorkerContext,
    consumer: &mut ConsumerClient,
    commits: &mut Commits,
    producer: Option<&ProducerClient>,
) -> Result<(), PollError> {
    while !worker.is_done(consumer) && commits.can_continue() {
        let timeout = commits.poll_timeout();
        let records = poll(consumer, commits, timeout).await?;
        if records.is_empty() {
            commits.after_empty_poll(consumer).await;
            continue;
        }
        commits.before_work(consumer, &records).await;
        for (index, record) in records.iter().enumerate() {
            if !process_with_retries(&mut worker, commits, producer, consumer, record).await {
                commits.rewind(consumer, &records[index..]);
                break;
            }
        }
        commits.after_work(consumer).await;
    }
    Ok(())
}

/// Retries until the record succeeds or runs out of attempts. Returns false if the worker has to stop first, or its
/// transaction has failed.
async fn process_with_retries(
    worker: &mut WorkerContext,
    commits: &mut Commits,
    producer: Option<&ProducerClient>,
    consumer: &ConsumerClient,
    record: &ConsumerRecord,
) -> bool {
    let WorkerProgram::BlockingRetry {
        attempts,
        backoff,
        dead_letter_topic,
    } = worker.group.program.clone()
    else {
        unreachable!("only these programs run here");
    };
    for attempt in 1.. {
        let work = worker.env.process_again(record, attempt);
        if worker.work_on(record).await {
            work.done();
            return true;
        }
        if attempt == attempts {
            if let (Some(producer), Some(topic)) = (producer, &dead_letter_topic) {
                return copies::forward(producer, commits, (record, work), topic, None).await;
            }
            work.end(ProcessOutcome::Skipped);
            return true;
        }
        work.end(ProcessOutcome::WillRetry);
        if worker.is_done(consumer) {
            return false;
        }
        worker.env.clock.sleep(backoff).await;
    }
    unreachable!("the attempts are counted up to their number")
}
