//! The consume-transform-produce worker: one output for each input. Its commit mode alone decides whether that happens at
//! least once or exactly once.

use core::time::Duration;

use sim_events::history::ProcessOutcome;

use super::commits::Commits;
use super::hands::Hands;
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
    mut hands: Hands,
    consumer: &mut ConsumerClient,
    commits: &mut Commits,
    producer: &ProducerClient,
    output_topic: &str,
) -> Result<(), PollError> {
    while !hands.are_done(consumer) && commits.can_go_on() {
        let timeout = commits.poll_timeout();
        let records = poll(consumer, commits, timeout).await?;
        if records.is_empty() {
            commits.without_work(consumer).await;
            continue;
        }
        commits.before_work(consumer, &records).await;
        let mut unacknowledged = Vec::new();
        for (index, record) in records.iter().enumerate() {
            let Some(work) = insist(&mut hands, consumer, record).await else {
                commits.give_back(consumer, &records[index..]);
                break;
            };
            let output = ProducerRecord::copy_of(record, output_topic).output_of(&work);
            let mut delivery = producer.send(output.clone());
            let is_taken = delivery.enqueued().await.is_ok();
            match (commits.is_transactional(), is_taken) {
                (false, _) => unacknowledged.push((delivery, output, work)),
                // The commit waits for the acknowledgement.
                (true, true) => work.done(),
                (true, false) => {
                    commits.send_failed(work);
                    break;
                }
            }
        }
        for (mut delivery, output, work) in unacknowledged {
            while delivery.await.is_err() {
                hands.env.clock.sleep(BACKOFF).await;
                delivery = producer.send(output.clone());
            }
            work.done();
        }
        commits.after_work(consumer).await;
    }
    Ok(())
}

/// Tries until an attempt succeeds, and returns it. `None` if the worker has to end before that.
async fn insist(hands: &mut Hands, consumer: &ConsumerClient, record: &ConsumerRecord) -> Option<Work> {
    let mut attempt = 0;
    loop {
        attempt += 1;
        let work = hands.env.process_again(record, attempt);
        if hands.work_on(record).await {
            return Some(work);
        }
        work.end(ProcessOutcome::WillRetry);
        if hands.are_done(consumer) {
            return None;
        }
        hands.env.clock.sleep(BACKOFF).await;
    }
}
