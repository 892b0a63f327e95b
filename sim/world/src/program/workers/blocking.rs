//! The blocking worker: a failed record is tried again before anything else, which keeps the order of keys and blocks
//! the partition.

use sim_events::history::ProcessOutcome;
use sim_scenario::scenario::WorkerProgram;

use super::hands::Hands;
use super::{Commits, copies, poll};
use crate::program::consumer::ConsumerClient;
use crate::program::outcome::PollError;
use crate::program::producer::ProducerClient;
use crate::program::received::ConsumerRecord;

/// Polls, processes until it succeeds or must not, commits.
pub(super) async fn run(
    mut hands: Hands,
    consumer: &mut ConsumerClient,
    commits: &mut Commits,
    producer: Option<&ProducerClient>,
) -> Result<(), PollError> {
    while !hands.are_done(consumer) && commits.can_go_on() {
        let timeout = commits.poll_timeout();
        let records = poll(consumer, commits, timeout).await?;
        if records.is_empty() {
            commits.without_work(consumer).await;
            continue;
        }
        commits.before_work(consumer, &records).await;
        for (place, record) in records.iter().enumerate() {
            if !insist(&mut hands, commits, producer, consumer, record).await {
                commits.give_back(consumer, &records[place..]);
                break;
            }
        }
        commits.after_work(consumer).await;
    }
    Ok(())
}

/// Tries until the record has an outcome. False if the worker has to end before that, or its transaction has failed.
async fn insist(
    hands: &mut Hands,
    commits: &mut Commits,
    producer: Option<&ProducerClient>,
    consumer: &ConsumerClient,
    record: &ConsumerRecord,
) -> bool {
    let WorkerProgram::BlockingRetry {
        attempts,
        backoff,
        dead_letter_topic,
    } = hands.group.program.clone()
    else {
        unreachable!("only these programs run here");
    };
    for attempt in 1.. {
        let work = hands.env.process_again(record, attempt);
        if hands.work_on(record).await {
            work.done();
            return true;
        }
        if attempt == attempts {
            if let (Some(producer), Some(topic)) = (producer, &dead_letter_topic) {
                return copies::hand_on(producer, commits, (record, work), topic, None).await;
            }
            work.end(ProcessOutcome::Skipped);
            return true;
        }
        work.end(ProcessOutcome::WillRetry);
        if hands.are_done(consumer) {
            return false;
        }
        hands.env.clock.sleep(backoff).await;
    }
    unreachable!("the attempts are counted up to their number")
}
