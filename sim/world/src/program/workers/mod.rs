//! The shipped applications: ordinary programs that work on records as members of a consumer group.
//!
//! All of them poll, process, commit, poll again. They differ in what they do when a record fails, and in when they
//! commit. `plain` · `pool` plain with many tasks · `retry_topic` · `blocking` · `batch` · `aggregator` · `transform`.
//! `share` has the members of share groups.

mod aggregator;
mod batch;
mod blocking;
mod commits;
mod copies;
mod hands;
mod plain;
mod pool;
mod retry_topic;
mod share;
#[cfg(test)]
mod tests;
mod transactions;
mod transform;

use core::time::Duration;
use std::sync::Arc;

use broker_core::client::producer::TransactionError;
use broker_core::protocol::ErrorCode;
use broker_core::types::Offset;
use sim_scenario::scenario::{CommitMode, OnFenced, WorkerGroup, WorkerProgram};

use self::commits::Commits;
use self::hands::Hands;
use self::transactions::Transactor;
use super::client::config_of_run;
use super::consumer::{ConsumerClient, RebalanceListener};
use super::env::Env;
use super::outcome::PollError;
use super::partition::TopicPartition;
use super::producer::ProducerClient;
use super::received::ConsumerRecord;

/// How long one poll waits: a worker that is asked to end notices it by then.
const POLL: Duration = Duration::from_millis(500);

/// What is to become of a worker that has ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Exit {
    Done,
    /// What supervises its process starts it again.
    Restart,
}

/// Whether each of these workers has a producer beside its consumer.
pub(super) fn has_producer(group: &WorkerGroup) -> bool {
    group.outputs().next().is_some() || group.transactions.is_some()
}

/// Runs program `number` of `group` until it is asked to end, its time is over, its transactional producer fails, or a poll
/// does: no position and no reset policy, no place in its group.
pub(super) async fn run(group: Arc<WorkerGroup>, number: u32, mut env: Env) -> Exit {
    if let Some(member) = &group.share {
        return Box::pin(share::run(Hands::new(Arc::clone(&group), env), number, member)).await;
    }
    let mut consumer = env.consumer(group.consumer_of(number));
    match &group.pattern {
        Some(pattern) => consumer
            .subscribe_pattern(pattern)
            .expect("a scenario's patterns were looked at when it was read"),
        None => {
            let topics: Vec<&str> = group.subscription().collect();
            consumer.subscribe(&topics);
        }
    }
    let config = config_of_run(group.producer_of(number), group.transactions.as_ref(), &mut env.random);
    let producer = has_producer(&group).then(|| env.producer(config));
    let transactor = match (&producer, &group.transactions) {
        (Some(producer), Some(spec)) => Some(Transactor::start(&mut env, producer.clone(), spec.clone()).await),
        _ => None,
    };
    let mut commits = Commits::new(&group, transactor);
    let hands = Hands::new(Arc::clone(&group), env);
    let polled = work(hands, &mut consumer, &mut commits, producer.as_ref()).await;
    let committed = commits.finish(&mut consumer).await;
    let failure = polled.err().or(consumer.failure().map(PollError::Group));
    consumer.close().await;
    let on_fenced = group.transactions.as_ref().map(|spec| spec.on_fenced);
    match (failure, committed) {
        // The session of a static member's former process goes on for a while.
        (Some(PollError::Group(ErrorCode::UnreleasedInstanceId)), _) => Exit::Restart,
        // Its user may get the ACL back.
        (Some(PollError::Group(error)), _) if error.is_denial() => Exit::Restart,
        (None, Err(error)) if error == TransactionError::TimedOut || on_fenced == Some(OnFenced::Reinitialize) => {
            Exit::Restart
        }
        _ => Exit::Done,
    }
}

async fn work(
    hands: Hands,
    consumer: &mut ConsumerClient,
    commits: &mut Commits,
    producer: Option<&ProducerClient>,
) -> Result<(), PollError> {
    let group = Arc::clone(&hands.group);
    let output = || producer.expect("a worker with outputs has a producer");
    match (&group.program, group.commit) {
        (WorkerProgram::Plain, CommitMode::AsyncPool { tasks }) => pool::run(hands, consumer, tasks).await,
        (WorkerProgram::Plain, _) => plain::run(hands, consumer, commits).await,
        (WorkerProgram::RetryTopic { .. }, _) => retry_topic::run(hands, consumer, commits, output()).await,
        (WorkerProgram::BlockingRetry { .. }, _) => blocking::run(hands, consumer, commits, producer).await,
        (WorkerProgram::Batch { size }, _) => batch::run(hands, consumer, commits, *size as usize).await,
        (WorkerProgram::Aggregator { output_topic }, _) => {
            aggregator::run(hands, consumer, commits, output(), output_topic).await
        }
        (WorkerProgram::Transform { output_topic }, _) => {
            transform::run(hands, consumer, commits, output(), output_topic).await
        }
    }
}

/// A worker's rebalance listener.
trait Listener: RebalanceListener {
    /// Whether rebalances wait for it, also in a library that otherwise rebalances in the background.
    fn is_awaited(&self) -> bool {
        true
    }
}

/// A poll that a broker's error has failed brings no records, and the worker polls again.
async fn poll(
    consumer: &mut ConsumerClient,
    listener: &mut impl Listener,
    timeout: Duration,
) -> Result<Vec<ConsumerRecord>, PollError> {
    let is_awaited = listener.is_awaited();
    match consumer.poll_until(listener, is_awaited, timeout).await {
        Err(PollError::Broker(_)) => Ok(Vec::new()),
        result => result,
    }
}

/// The next offset to read behind a record.
fn behind(record: &ConsumerRecord) -> (TopicPartition, Offset) {
    (record.partition.clone(), record.offset().next())
}
