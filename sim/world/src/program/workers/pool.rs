//! A plain worker that processes records concurrently in a pool of tasks, and commits the highest polled position on a
//! timer. This models a common mistake: a crash skips the records that are committed but still being processed.

use core::time::Duration;
use std::cell::RefCell;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Poll, Waker};

use broker_core::config::millis;
use sim_events::history::ProcessOutcome;

use super::context::WorkerContext;
use super::{Listener, POLL, poll};
use crate::program::clock::Clock;
use crate::program::consumer::{ConsumerClient, RebalanceListener};
use crate::program::outcome::PollError;
use crate::program::partition::TopicPartition;
use crate::program::received::ConsumerRecord;

/// The number of queued records per task above which the worker stops polling.
const QUEUED_PER_TASK: usize = 4;

/// The `auto.commit.interval.ms` of a library without a commit timer. The pool then uses Kafka's default.
const NO_INTERVAL: u64 = i32::MAX as u64;
const DEFAULT_INTERVAL: Duration = Duration::from_secs(5);

/// Polls, queues the records for the tasks, and commits on a timer.
pub(super) async fn run(worker: WorkerContext, consumer: &mut ConsumerClient, tasks: u32) -> Result<(), PollError> {
    let queue = Queue::default();
    for number in 1..=tasks {
        // Detach the task, which ends with the process.
        drop(worker.env.spawn(work(queue.clone(), worker.for_task(number))));
    }
    let interval = match worker.group.consumer.auto_commit_interval_ms {
        NO_INTERVAL.. => DEFAULT_INTERVAL,
        interval => millis(interval),
    };
    let mut committed = worker.env.clock.now();
    let clock = worker.env.clock.clone();
    let mut ended = Ok(());
    while !worker.is_done(consumer) {
        match poll(consumer, &mut CommitPolled, POLL).await {
            Ok(records) => queue.put(records),
            Err(error) => {
                ended = Err(error);
                break;
            }
        }
        queue.shrink_to(QUEUED_PER_TASK * tasks as usize, &clock).await;
        if clock.now().0 - committed.0 >= interval.as_nanos() as u64 {
            committed = clock.now();
            let _ = consumer.commit().await;
        }
    }
    queue.finish(&clock).await;
    let _ = consumer.commit().await;
    ended
}

async fn work(queue: Queue, mut worker: WorkerContext) {
    loop {
        let record = queue.take().await;
        let work = worker.env.process(&record);
        match worker.work_on(&record).await {
            true => work.done(),
            false => work.end(ProcessOutcome::Skipped),
        }
        queue.0.borrow_mut().in_progress -= 1;
    }
}

/// A listener that commits the polled positions on revocation, as the poll loop does on its timer.
struct CommitPolled;

impl Listener for CommitPolled {}

impl RebalanceListener for CommitPolled {
    async fn revoked(&mut self, consumer: &mut ConsumerClient, _: &[TopicPartition]) {
        let _ = consumer.commit().await;
    }
}

/// The queue of records between the poll loop and the tasks of one process.
#[derive(Clone, Default)]
struct Queue(Rc<RefCell<QueueState>>);

#[derive(Default)]
struct QueueState {
    records: VecDeque<ConsumerRecord>,
    idle: Vec<Waker>,
    in_progress: usize,
}

impl Queue {
    fn put(&self, records: Vec<ConsumerRecord>) {
        let mut state = self.0.borrow_mut();
        state.records.extend(records);
        for waker in std::mem::take(&mut state.idle) {
            waker.wake();
        }
    }

    async fn take(&self) -> ConsumerRecord {
        poll_fn(|context| {
            let mut state = self.0.borrow_mut();
            let Some(record) = state.records.pop_front() else {
                state.idle.push(context.waker().clone());
                return Poll::Pending;
            };
            state.in_progress += 1;
            Poll::Ready(record)
        })
        .await
    }

    /// Waits until at most `max` records are queued.
    async fn shrink_to(&self, max: usize, clock: &Clock) {
        while self.0.borrow().records.len() > max {
            clock.sleep(core::time::Duration::from_millis(5)).await;
        }
    }

    /// Waits until the queue is empty and no record is being processed.
    async fn finish(&self, clock: &Clock) {
        self.shrink_to(0, clock).await;
        while self.0.borrow().in_progress > 0 {
            clock.sleep(core::time::Duration::from_millis(5)).await;
        }
    }
}
