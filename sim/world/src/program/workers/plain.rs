//! The plain worker: a record that fails is skipped over.

use core::time::Duration;

use sim_events::history::ProcessOutcome;

use super::context::WorkerContext;
use super::{Commits, POLL, poll};
use crate::program::consumer::ConsumerClient;
use crate::program::outcome::PollError;

/// How long kafka-go's three attempts at a commit take.
const FAILED_COMMIT: Duration = Duration::from_millis(500);

/// Polls, processes, commits.
pub(super) async fn run(
    mut worker: WorkerContext,
    consumer: &mut ConsumerClient,
    commits: &mut Commits,
) -> Result<(), PollError> {
    while !worker.is_done(consumer) {
        let records = poll(consumer, commits, POLL).await?;
        if records.is_empty() {
            commits.after_empty_poll(consumer).await;
            continue;
        }
        commits.before_work(consumer, &records).await;
        if commits.drops_records(consumer) {
            worker.env.clock.sleep(FAILED_COMMIT).await;
            continue;
        }
        for record in &records {
            let work = worker.env.process(record);
            match worker.work_on(record).await {
                true => work.done(),
                false => work.end(ProcessOutcome::Skipped),
            }
        }
        commits.after_work(consumer).await;
    }
    Ok(())
}
