//! The plain worker: a record that fails is skipped over.

use core::time::Duration;

use sim_events::history::ProcessOutcome;

use super::hands::Hands;
use super::{Commits, POLL, poll};
use crate::program::consumer::ConsumerClient;
use crate::program::outcome::PollError;

/// How long kafka-go's three attempts at a commit take.
const FAILED_COMMIT: Duration = Duration::from_millis(500);

/// Polls, processes, commits.
pub(super) async fn run(
    mut hands: Hands,
    consumer: &mut ConsumerClient,
    commits: &mut Commits,
) -> Result<(), PollError> {
    while !hands.are_done(consumer) {
        let records = poll(consumer, commits, POLL).await?;
        if records.is_empty() {
            commits.without_work(consumer).await;
            continue;
        }
        commits.before_work(consumer, &records).await;
        if commits.drops_records(consumer) {
            hands.env.clock.sleep(FAILED_COMMIT).await;
            continue;
        }
        for record in &records {
            let work = hands.env.process(record);
            match hands.work_on(record).await {
                true => work.done(),
                false => work.end(ProcessOutcome::Skipped),
            }
        }
        commits.after_work(consumer).await;
    }
    Ok(())
}
