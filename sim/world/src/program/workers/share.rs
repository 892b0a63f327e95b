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

use super::hands::Hands;
use super::{Exit, POLL};
use crate::program::clock::Clock;
use crate::program::producer::{ProducerClient, ProducerRecord};
use crate::program::received::ConsumerRecord;
use crate::program::share_consumer::ShareConsumerClient;
use crate::program::station::RETRY_PAUSE;

/// Polls, processes and acknowledges, until the worker has to end or its group refuses it.
pub(super) async fn run(mut hands: Hands, number: u32, member: &ShareMember) -> Exit {
    let group = Arc::clone(&hands.group);
    let mut consumer = hands.env.share_consumer(ConsumerConfig {
        // A share group's reset policy is a config of the group.
        auto_offset_reset: ConsumerConfig::default().auto_offset_reset,
        ..group.consumer_of(number)
    });
    consumer.subscribe(&group.subscription().collect::<Vec<_>>());
    let output = group
        .outputs()
        .next()
        .map(|topic| (hands.env.producer(group.producer_of(number)), topic));
    let is_explicit = group.consumer.share_acknowledgement_mode == AcknowledgementMode::Explicit;
    let acknowledges_each = is_explicit && group.commit != CommitMode::Before;
    let on_failure = if acknowledges_each {
        member.on_failure
    } else {
        OnFailure::Accept
    };
    let mut holder = Holder {
        consumer,
        clock: hands.env.clock.clone(),
        records: VecDeque::new(),
        renewal: member.renew,
        polled_at: SimTime::default(),
    };
    let mut exit = Exit::Done;
    while !hands.should_stop() {
        match holder.poll(POLL).await {
            Ok(()) | Err(ShareError::Broker(_)) => {}
            // Its user may get the ACL back.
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
            let job = pin!(process(&mut hands, &record, output.as_ref(), on_failure));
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

/// Makes one attempt at a record, and waits for the ack of its output. False if the attempt fails.
async fn process(
    hands: &mut Hands,
    record: &ConsumerRecord,
    output: Option<&(ProducerClient, &str)>,
    on_failure: OnFailure,
) -> bool {
    let work = hands.env.process(record);
    if !hands.work_on(record).await {
        work.end(match on_failure {
            OnFailure::Release => ProcessOutcome::WillRetry,
            OnFailure::Reject | OnFailure::Accept => ProcessOutcome::Skipped,
        });
        return false;
    }
    if let Some((producer, topic)) = output {
        let copy = ProducerRecord::copy_of(record, topic).output_of(&work);
        while producer.send(copy.clone()).await.is_err() {
            hands.env.clock.sleep(RETRY_PAUSE).await;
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

    /// At most once: a record is processed only if its accept has succeeded.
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
            // A poll that had to send the renewals itself would go on to fetch more records.
            _ = self.consumer.commit().await;
            while let Err(ShareError::Broker(_)) = self.poll(Duration::ZERO).await {}
        }
    }

    /// Takes a finished record out. False if a failed renewal has cost the worker its lock.
    fn remove(&mut self, record: &ConsumerRecord) -> bool {
        let is_it =
            |held: &ConsumerRecord| held.partition_id() == record.partition_id() && held.offset() == record.offset();
        let index = self.records.iter().position(is_it);
        index.and_then(|index| self.records.remove(index)).is_some()
    }
}
