//! The consume-transform-produce worker: one output for each input. Its commit mode alone decides whether that happens at
//! least once or exactly once.

use core::time::Duration;

use sim_events::history::ProcessOutcome;

use super::commits::Commits;
use super::context::WorkerContext;
use super::poll;
use crate::program::consumer::ConsumerClient;
use crate::program::outcome::PollError;
use crate::program::producer::{ProducerClient, ProducerRecord};
use crate::program::received::ConsumerRecord;
use crate::program::work::Work;

/// The pause before a failed attempt is repeated.
const BACKOFF: Duration = Duration::from_millis(100);

/// Polls, processes, sends, commits.
pub(super) async fn run(
    mut worker: WorkerContext,
    consumer: &mut ConsumerClient,
    commits: &mut Commits,
    producer: &ProducerClient,
    output_topic: &str,
) -> Result<(), PollError> {
    while !worker.is_done(consumer) && commits.can_continue() {
        let timeout = commits.poll_timeout();
        let records = poll(consumer, commits, timeout).await?;
        if records.is_empty() {
            commits.after_empty_poll(consumer).await;
            continue;
        }
        commits.before_work(consumer, &records).await;
        let mut unacknowledged = Vec::new();
        for (index, record) in records.iter().enumerate() {
            let Some(work) = process_with_retries(&mut worker, consumer, record).await else {
                commits.rewind(consumer, &records[index..]);
                break;
            };
            let output = ProducerRecord::copy_of(record, output_topic).output_of(&work);
            let mut delivery = producer.send(output.clone());
            let is_taken = delivery.enqueued().await.is_ok();
            match (commits.is_transactional(), is_taken) {
                (false, _) => unacknowledged.push((delivery, output, work)),
                // No need to await the send: the transaction's commit waits for it.
                (true, true) => work.done(),
                (true, false) => {
                    commits.send_failed(work);
                    break;
                }
            }
        }
        for (mut delivery, output, work) in unacknowledged {
            while delivery.await.is_err() {
                worker.env.clock.sleep(BACKOFF).await;
                delivery = producer.send(output.clone());
            }
            work.done();
        }
        commits.after_work(consumer).await;
    }
    Ok(())
}

/// Retries until an attempt succeeds, and returns that attempt. `None` if the worker has to stop first.
async fn process_with_retries(
    worker: &mut WorkerContext,
    consumer: &ConsumerClient,
    record: &ConsumerRecord,
) -> Option<Work> {
    let mut attempt = 0;
    loop {
        attempt += 1;
        let work = worker.env.process_again(record, attempt);
        if worker.work_on(record).await {
            return Some(work);
        }
        work.end(ProcessOutcome::WillRetry);
        if worker.is_done(consumer) {
            return None;
        }
        worker.env.clock.sleep(BACKOFF).await;
    }
}
