//! The worker in a share group: it acknowledges each record, and leaves retries and dead letters to the broker.

use std::collections::VecDeque;
use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use broker_core::client::share::ShareError;
use broker_core::config::{AcknowledgementMode, ConsumerConfig};
use sim_events::history::{ProcessOutcome, SimTime};
use sim_scenario::scenario::{CommitMode, OnFailure, ShareMember};

use super::context::WorkerContext;
use super::{Exit, POLL};
use crate::program::clock::Clock;
use crate::program::producer::{ProducerClient, ProducerRecord};
use crate::program::received::ConsumerRecord;
use crate::program::share_consumer::ShareConsumerClient;
use crate::program::shared_state::RETRY_PAUSE;

/// Polls, processes and acknowledges, until the worker has to stop or its group rejects it.
pub(super) async fn run(mut worker: WorkerContext, number: u32, member: &ShareMember) -> Exit {
    let group = Arc::clone(&worker.group);
    let mut consumer = worker.env.share_consumer(ConsumerConfig {
        // A share group takes its reset policy from the group's config, not the consumer's.
        auto_offset_reset: ConsumerConfig::default().auto_offset_reset,
        ..group.consumer_of(number)
    });
    consumer.subscribe(&group.subscription().collect::<Vec<_>>());
    let output = group
        .outputs()
        .next()
        .map(|topic| (worker.env.producer(group.producer_of(number)), topic));
    let is_explicit = group.consumer.share_acknowledgement_mode == AcknowledgementMode::Explicit;
    let acknowledges_each = is_explicit && group.commit != CommitMode::Before;
    let on_failure = if acknowledges_each {
        member.on_failure
    } else {
        OnFailure::Accept
    };
    let mut holder = Holder {
        consumer,
        clock: worker.env.clock.clone(),
        records: VecDeque::new(),
        renewal: member.renew,
        polled_at: SimTime::default(),
    };
    let mut exit = Exit::Done;
    while !worker.should_stop() {
        match holder.poll(POLL).await {
            Ok(()) | Err(ShareError::Broker(_)) => {}
            // The authorizer denied access. Restart, because the fault that revoked the ACL may end.
            Err(ShareError::Group(error)) if error.is_denial() => {
                exit = Exit::Restart;
                break;
            }
            Err(_) => break,
        }
        if group.commit == CommitMode::Before {
            holder.accept_in_advance(is_explicit).await;
        }
        while let Some(record) = holder.records.front().cloned() {
            let job = pin!(process(&mut worker, &record, output.as_ref(), on_failure));
            let is_processed = holder.renew_during(job).await;
            if holder.remove(&record) && acknowledges_each {
                let result = match on_failure {
                    OnFailure::Release if !is_processed => holder.consumer.release(&record),
                    OnFailure::Reject if !is_processed => holder.consumer.reject(&record),
                    _ => holder.consumer.accept(&record),
                };
                result.expect("the record is from the last poll");
            }
        }
        // A failed acknowledgement needs no handling: the broker delivers its record again.
        match group.commit {
            CommitMode::After => _ = holder.consumer.commit().await,
            CommitMode::Async => holder.consumer.commit_async(),
            _ => {}
        }
    }
    holder.consumer.close().await;
    exit
}

/// Processes a record once, and waits until its output is acknowledged. Returns false if the attempt fails.
async fn process(
    worker: &mut WorkerContext,
    record: &ConsumerRecord,
    output: Option<&(ProducerClient, &str)>,
    on_failure: OnFailure,
) -> bool {
    let work = worker.env.process(record);
    if !worker.work_on(record).await {
        work.end(match on_failure {
            OnFailure::Release => ProcessOutcome::WillRetry,
            OnFailure::Reject | OnFailure::Accept => ProcessOutcome::Skipped,
        });
        return false;
    }
    if let Some((producer, topic)) = output {
        let copy = ProducerRecord::copy_of(record, topic).output_of(&work);
        while producer.send(copy.clone()).await.is_err() {
            worker.env.clock.sleep(RETRY_PAUSE).await;
        }
    }
    work.done();
    true
}

/// A consumer, and the records of its last poll that the worker has not finished.
struct Holder {
    consumer: ShareConsumerClient,
    clock: Clock,
    records: VecDeque<ConsumerRecord>,
    renewal: Option<Duration>,
    polled_at: SimTime,
}

impl Holder {
    async fn poll(&mut self, timeout: Duration) -> Result<(), ShareError> {
        let result = self.consumer.poll(timeout).await;
        self.polled_at = self.clock.now();
        self.records = result?.into();
        Ok(())
    }

    /// Accepts the records before processing them (at most once), and drops those whose acknowledgement failed.
    async fn accept_in_advance(&mut self, is_explicit: bool) {
        for record in self.records.iter().filter(|_| is_explicit) {
            self.consumer.accept(record).expect("the record is from the last poll");
        }
        _ = self.consumer.commit().await;
        for failure in self.consumer.take_failures() {
            self.records
                .retain(|record| record.partition != failure.partition || !failure.offsets.contains(&record.offset()));
        }
    }

    /// Awaits `job`, and meanwhile renews the locks of all unfinished records.
    async fn renew_during<T>(&mut self, mut job: Pin<&mut impl Future<Output = T>>) -> T {
        let Some(interval) = self.renewal else { return job.await };
        let clock = self.clock.clone();
        loop {
            let mut due = pin!(clock.sleep_until(self.polled_at + interval));
            let finished = poll_fn(|context| match job.as_mut().poll(context) {
                Poll::Ready(result) => Poll::Ready(Some(result)),
                Poll::Pending => due.as_mut().poll(context).map(|()| None),
            });
            if let Some(result) = finished.await {
                return result;
            }
            for record in self.records.drain(..) {
                self.consumer.renew(&record).expect("the record is from the last poll");
            }
            // Commit the renewals first. A poll that had to send them itself would also fetch more records.
            _ = self.consumer.commit().await;
            while let Err(ShareError::Broker(_)) = self.poll(Duration::ZERO).await {}
        }
    }

    /// Removes a finished record. Returns false if the worker had lost the record's lock through a failed renewal.
    fn remove(&mut self, record: &ConsumerRecord) -> bool {
        let is_same =
            |held: &ConsumerRecord| held.partition_id() == record.partition_id() && held.offset() == record.offset();
        let index = self.records.iter().position(is_same);
        index.and_then(|index| self.records.remove(index)).is_some()
    }
}
