//! The share consumer as an application sees it.

use std::future::{Future, poll_fn};
use std::mem;
use std::pin::pin;
use std::task::{Context, Poll};
use std::time::Duration;

use broker_core::client::share::{ShareConsumer, ShareError, ShareRecord};
use broker_core::machine::Now;
use broker_core::protocol::{AcknowledgeType, ErrorCode};
use broker_core::types::TopicName;
use sim_events::history::ShareStep;

use super::clock::Clock;
use super::outcome::{AcknowledgeError, CommitError};
use super::received::ConsumerRecord;
use super::shared_state::Shared;

/// A handle on a member of a share group, like Java's `KafkaShareConsumer`.
///
/// A poll acquires records, each with a lock of `share.record.lock.duration.ms`. By default the next poll or commit
/// accepts them all. With [`AcknowledgementMode::Explicit`](super::AcknowledgementMode::Explicit) the program must
/// accept, release, reject or renew each of them before it polls again. A record whose lock expires is delivered again.
pub struct ShareConsumerClient {
    shared: Shared,
    client: usize,
    max_poll_interval: Duration,
}

impl ShareConsumerClient {
    pub(super) fn new(shared: Shared, client: usize, max_poll_interval: Duration) -> ShareConsumerClient {
        ShareConsumerClient {
            shared,
            client,
            max_poll_interval,
        }
    }

    /// Subscribes to `topics`, whose records the group's members share. An empty list leaves the group.
    pub fn subscribe(&mut self, topics: &[&str]) {
        let topics = topics.iter().map(|topic| TopicName::from(*topic)).collect();
        self.call(|consumer, now| consumer.subscribe(now, topics));
    }

    /// Sends the acknowledgements of the last poll, and returns the next records, or none if `timeout` passes first. A
    /// poll returns whole batches, and so may exceed `max.poll.records`, unless `share.acquire.mode` is `record_limit`.
    ///
    /// # Errors
    /// Where Java's `poll` throws: if a record of the last poll is unacknowledged, or a broker or the group returns an
    /// error.
    pub async fn poll(&mut self, timeout: Duration) -> Result<Vec<ConsumerRecord>, ShareError> {
        let clock = Clock::new(self.shared.clone());
        let end = clock.now() + timeout;
        // Restart a long poll periodically, so that `max.poll.interval.ms` does not expire.
        let longest = (self.max_poll_interval / 2).max(Duration::from_millis(1));
        loop {
            let acquired = self.acquire(clock.sleep_until(end.min(clock.now() + longest))).await;
            if let Err(ShareError::Broker(error)) = acquired {
                self.shared
                    .lock()
                    .write_share(self.client, ShareStep::PollFailed(error));
            }
            let acquired = acquired?;
            if !acquired.is_empty() {
                let records = self.shared.lock().share_polled(self.client, acquired);
                if !records.is_empty() {
                    return Ok(records);
                }
            } else if clock.now() >= end {
                return Ok(Vec::new());
            }
        }
    }

    async fn acquire(&mut self, timeout: impl Future) -> Result<Vec<ShareRecord>, ShareError> {
        let mut timeout = pin!(timeout);
        let mut records = self.call(ShareConsumer::begin_poll)?;
        while records.is_empty() {
            let has_news = poll_fn(|context| match self.wait(context, ShareConsumer::can_continue_poll) {
                Poll::Ready(()) => Poll::Ready(true),
                Poll::Pending => timeout.as_mut().poll(context).map(|_| false),
            });
            if !has_news.await {
                break;
            }
            records = self.call(ShareConsumer::continue_poll)?;
        }
        Ok(records)
    }

    /// Marks a record of the last poll as processed. Like all acknowledgements, this is sent by the next poll or
    /// commit.
    ///
    /// # Errors
    /// In implicit mode, or if the consumer no longer holds the record.
    pub fn accept(&mut self, record: &ConsumerRecord) -> Result<(), ShareError> {
        self.acknowledge(record, AcknowledgeType::Accept)
    }

    /// Gives a record back for another delivery, unless it has reached `share.delivery.count.limit`.
    ///
    /// # Errors
    /// As [`ShareConsumerClient::accept`].
    pub fn release(&mut self, record: &ConsumerRecord) -> Result<(), ShareError> {
        self.acknowledge(record, AcknowledgeType::Release)
    }

    /// Rejects a record, so that it is not delivered again. It goes to the group's dead-letter topic, if there is one.
    ///
    /// # Errors
    /// As [`ShareConsumerClient::accept`].
    pub fn reject(&mut self, record: &ConsumerRecord) -> Result<(), ShareError> {
        self.acknowledge(record, AcknowledgeType::Reject)
    }

    /// Renews a record's lock. Once that has succeeded, a poll returns the record again with the same delivery count,
    /// and only then can it be acknowledged again.
    ///
    /// # Errors
    /// As [`ShareConsumerClient::accept`].
    pub fn renew(&mut self, record: &ConsumerRecord) -> Result<(), ShareError> {
        self.acknowledge(record, AcknowledgeType::Renew)
    }

    fn acknowledge(&mut self, record: &ConsumerRecord, kind: AcknowledgeType) -> Result<(), ShareError> {
        let mut shared = self.shared.lock();
        shared
            .share_consumer(self.client)
            .acknowledge(record.partition_id(), record.offset(), kind)
    }

    /// Sends the pending acknowledgements, and waits for the result.
    ///
    /// # Errors
    /// The first error of any partition. [`ShareConsumerClient::take_failures`] returns the affected records.
    pub async fn commit(&mut self) -> Result<(), CommitError> {
        self.call(ShareConsumer::commit_sync);
        poll_fn(|context| self.wait(context, |consumer| consumer.commit_result().is_some())).await;
        match self.shared.lock().share_consumer(self.client).commit_result() {
            None | Some(ErrorCode::None) => Ok(()),
            Some(error) => Err(CommitError(error)),
        }
    }

    /// Sends the pending acknowledgements without waiting.
    pub fn commit_async(&mut self) {
        self.call(ShareConsumer::commit_async);
    }

    /// The acknowledgements that have failed since the last call, as Java's `AcknowledgementCommitCallback` gets them.
    pub fn take_failures(&mut self) -> Vec<AcknowledgeError> {
        mem::take(
            &mut self.shared.lock().clients[self.client]
                .consuming
                .failed_acknowledgements,
        )
    }

    /// Sends the explicit acknowledgements so far, releases all other records, and leaves the group. In implicit mode,
    /// commit first: otherwise the records of the last poll are delivered again.
    pub async fn close(mut self) {
        self.shared.lock().write_share(self.client, ShareStep::Closing);
        self.call(ShareConsumer::close);
        poll_fn(|context| self.wait(context, ShareConsumer::is_closed)).await;
        self.shared.lock().write_share(self.client, ShareStep::Closed);
    }

    fn wait(&self, context: &Context<'_>, is_ready: fn(&ShareConsumer) -> bool) -> Poll<()> {
        let mut shared = self.shared.lock();
        if is_ready(shared.share_consumer(self.client)) {
            return Poll::Ready(());
        }
        shared.clients[self.client].consuming.share_wait = Some((is_ready, context.waker().clone()));
        Poll::Pending
    }

    fn call<T>(&mut self, call: impl FnOnce(&mut ShareConsumer, Now) -> T) -> T {
        let mut shared = self.shared.lock();
        let now = shared.local_time(self.client);
        let result = call(shared.share_consumer(self.client), now);
        shared.take_share_notices(self.client);
        shared.touch(self.client);
        result
    }
}
