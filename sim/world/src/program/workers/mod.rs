//! The built-in workers: ordinary programs that process records as members of a consumer group.
//!
//! All of them loop over poll, process and commit. They differ in how they handle a failed record, and in when they
//! commit. The kinds are `plain`, `pool` (plain, with many tasks), `retry_topic`, `blocking`, `batch`, `aggregator` and
//! `transform`. `share` implements the members of share groups.

mod aggregator;
mod batch;
mod blocking;
mod commits;
mod context;
mod copies;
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
use self::context::WorkerContext;
use self::transactions::Transactor;
use super::client::config_for_run;
use super::consumer::{ConsumerClient, RebalanceListener};
use super::env::Env;
use super::outcome::PollError;
use super::partition::TopicPartition;
use super::producer::ProducerClient;
use super::received::ConsumerRecord;

/// The poll timeout, and so the longest that an idle worker takes to notice a shutdown request.
const POLL: Duration = Duration::from_millis(500);

/// What happens to a worker after it exits.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Exit {
    Done,
    /// The worker's process is restarted, as a supervisor would do.
    Restart,
}

/// Whether the group's workers need a producer as well as a consumer.
pub(super) fn has_producer(group: &WorkerGroup) -> bool {
    group.outputs().next().is_some() || group.transactions.is_some()
}

/// Runs worker `number` of `group` until it is asked to stop, its stop time passes, its transactional producer fails,
/// or a poll fails (no position and no reset policy, or a fatal group error).
pub(super) async fn run(group: Arc<WorkerGroup>, number: u32, mut env: Env) -> Exit {
    if let Some(member) = &group.share {
        return Box::pin(share::run(WorkerContext::new(Arc::clone(&group), env), number, member)).await;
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
    let config = config_for_run(group.producer_of(number), group.transactions.as_ref(), &mut env.random);
    let producer = has_producer(&group).then(|| env.producer(config));
    let transactor = match (&producer, &group.transactions) {
        (Some(producer), Some(spec)) => Some(Transactor::start(&mut env, producer.clone(), spec.clone()).await),
        _ => None,
    };
    let mut commits = Commits::new(&group, transactor);
    let worker = WorkerContext::new(Arc::clone(&group), env);
    let polled = work(worker, &mut consumer, &mut commits, producer.as_ref()).await;
    let committed = commits.finish(&mut consumer).await;
    let failure = polled.err().or(consumer.failure().map(PollError::Group));
    consumer.close().await;
    let on_fenced = group.transactions.as_ref().map(|spec| spec.on_fenced);
    match (failure, committed) {
        // The static member's previous process still holds the instance id, so retry until its session has expired.
        (Some(PollError::Group(ErrorCode::UnreleasedInstanceId)), _) => Exit::Restart,
        // The authorizer denied access. Restart, because the fault that revoked the ACL may end.
        (Some(PollError::Group(error)), _) if error.is_denial() => Exit::Restart,
        (None, Err(error)) if error == TransactionError::TimedOut || on_fenced == Some(OnFenced::Reinitialize) => {
            Exit::Restart
        }
        _ => Exit::Done,
    }
}

async fn work(
    worker: WorkerContext,
    consumer: &mut ConsumerClient,
    commits: &mut Commits,
    producer: Option<&ProducerClient>,
) -> Result<(), PollError> {
    let group = Arc::clone(&worker.group);
    let output = || producer.expect("a worker with outputs has a producer");
    match (&group.program, group.commit) {
        (WorkerProgram::Plain, CommitMode::AsyncPool { tasks }) => pool::run(worker, consumer, tasks).await,
        (WorkerProgram::Plain, _) => plain::run(worker, consumer, commits).await,
        (WorkerProgram::RetryTopic { .. }, _) => retry_topic::run(worker, consumer, commits, output()).await,
        (WorkerProgram::BlockingRetry { .. }, _) => blocking::run(worker, consumer, commits, producer).await,
        (WorkerProgram::Batch { size }, _) => batch::run(worker, consumer, commits, *size as usize).await,
        (WorkerProgram::Aggregator { output_topic }, _) => {
            aggregator::run(worker, consumer, commits, output(), output_topic).await
        }
        (WorkerProgram::Transform { output_topic }, _) => {
            transform::run(worker, consumer, commits, output(), output_topic).await
        }
    }
}

/// A worker's rebalance listener.
trait Listener: RebalanceListener {
    /// Whether rebalances must wait for this listener, even in a library that otherwise rebalances in the background.
    fn is_awaited(&self) -> bool {
        true
    }
}

/// Polls, and treats a broker error as an empty result, so that the worker polls again.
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

/// The record's partition, and the offset after the record.
fn next_offset(record: &ConsumerRecord) -> (TopicPartition, Offset) {
    (record.partition.clone(), record.offset().next())
}
