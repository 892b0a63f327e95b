//! The batch worker: a failure fails the whole batch, which is tried again until all of it succeeds.

use core::time::Duration;

use sim_events::history::ProcessOutcome;

use super::context::WorkerContext;
use super::{Commits, POLL, poll};
use crate::program::consumer::ConsumerClient;
use crate::program::outcome::PollError;
use crate::program::received::ConsumerRecord;

/// The pause before a batch is tried again.
const BACKOFF: Duration = Duration::from_secs(1);

/// Polls, processes in batches of at most `size`, commits.
pub(super) async fn run(
    mut worker: WorkerContext,
    consumer: &mut ConsumerClient,
    commits: &mut Commits,
    size: usize,
) -> Result<(), PollError> {
    while !worker.is_done(consumer) {
        let records = poll(consumer, commits, POLL).await?;
        if records.is_empty() {
            commits.after_empty_poll(consumer).await;
            continue;
        }
        commits.before_work(consumer, &records).await;
        let mut done = 0;
        for batch in records.chunks(size) {
            if !process_with_retries(&mut worker, consumer, batch).await {
                break;
            }
            done += batch.len();
        }
        commits.rewind(consumer, &records[done..]);
        commits.after_work(consumer).await;
    }
    Ok(())
}

/// Retries until the batch succeeds. Returns false if the worker has to stop first.
async fn process_with_retries(worker: &mut WorkerContext, consumer: &ConsumerClient, batch: &[ConsumerRecord]) -> bool {
    for attempt in 1.. {
        let works: Vec<_> = batch
            .iter()
            .map(|record| worker.env.process_again(record, attempt))
            .collect();
        let mut failed = false;
        for record in batch {
            failed |= !worker.work_on(record).await;
        }
        let outcome = match failed {
            true => ProcessOutcome::WillRetry,
            false => ProcessOutcome::Processed,
        };
        for work in works {
            work.end(outcome);
        }
        if !failed {
            return true;
        }
        if worker.is_done(consumer) {
            return false;
        }
        worker.env.clock.sleep(BACKOFF).await;
    }
    unreachable!("attempts have no end")
}
