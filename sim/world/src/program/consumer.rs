//! The consumer as an application sees it.

use std::future::{Future, poll_fn};
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use broker_core::client::consumer::{Consumer, ConsumerGroupMetadata, Rebalance};
use broker_core::machine::Now;
use broker_core::protocol::{ErrorCode, OffsetAndMetadata};
use broker_core::topic_pattern::InvalidPattern;
use broker_core::types::{self, Offset, TopicName};
use sim_events::record_tags;

use super::clock::Clock;
use super::outcome::{CommitError, PollError};
use super::partition::TopicPartition;
use super::received::ConsumerRecord;
use super::shared_state::{PartitionRequest, Shared};

/// A Kafka consumer, like Java's `KafkaConsumer`.
///
/// [`ConsumerClient::subscribe`] joins the group of its `group.id`, and [`ConsumerClient::assign`] assigns partitions
/// manually. Keep polling: a member that does not poll for `max.poll.interval.ms` leaves its group. Dropping this
/// handle does not close the consumer, which runs until its process ends. Call [`ConsumerClient::close`] to leave
/// gracefully.
pub struct ConsumerClient {
    shared: Shared,
    client: usize,
}

/// The group member in whose name [`ProducerClient::send_offsets_to_transaction`](super::ProducerClient::send_offsets_to_transaction)
/// commits offsets (Kafka `ConsumerGroupMetadata`).
#[derive(Clone, Debug)]
pub struct GroupMetadata {
    pub(super) consumer: usize,
    pub(super) member: ConsumerGroupMetadata,
}

impl GroupMetadata {
    /// Drops the member's identity, as before KIP-447. The group then also accepts offsets from a member that it has
    /// replaced.
    #[must_use]
    pub fn without_member(self) -> GroupMetadata {
        GroupMetadata {
            member: ConsumerGroupMetadata::of_group(self.member.group),
            ..self
        }
    }
}

/// Callbacks for partitions that are assigned or revoked (Kafka `ConsumerRebalanceListener`). The rebalance waits for
/// them, up to `max.poll.interval.ms` and the group's rebalance timeout.
pub trait RebalanceListener {
    /// Called before `partitions` are revoked, while their offsets can still be committed.
    fn revoked(&mut self, consumer: &mut ConsumerClient, partitions: &[TopicPartition]) -> impl Future<Output = ()> {
        let _ = (consumer, partitions);
        async {}
    }

    /// Called when `partitions` were lost without a revocation. Another member may already own them.
    fn lost(&mut self, consumer: &mut ConsumerClient, partitions: &[TopicPartition]) -> impl Future<Output = ()> {
        let _ = (consumer, partitions);
        async {}
    }

    /// Called at the end of every rebalance with the newly assigned partitions, even if there are none.
    fn assigned(&mut self, consumer: &mut ConsumerClient, partitions: &[TopicPartition]) -> impl Future<Output = ()> {
        let _ = (consumer, partitions);
        async {}
    }
}

/// A listener that ignores rebalances.
impl RebalanceListener for () {}

/// The reason why the wait inside a poll ended.
enum Woken {
    Failed(PollError),
    Records(Vec<ConsumerRecord>),
    Rebalance(Rebalance, Vec<TopicPartition>),
    /// The poll loop must run again, to reset `max.poll.interval.ms` or to continue a rebalance.
    Renewed,
    /// The timeout has expired, or a position has only moved past transaction markers and aborted records.
    Empty,
}

impl ConsumerClient {
    pub(super) fn new(shared: Shared, client: usize) -> ConsumerClient {
        ConsumerClient { shared, client }
    }

    // ---- subscription and assignment

    /// Subscribes to `topics`. The consumer's group divides their partitions among its members.
    pub fn subscribe(&mut self, topics: &[&str]) {
        let topics = topics.iter().map(|topic| TopicName::from(*topic)).collect();
        self.shared.lock().clients[self.client]
            .consuming
            .manual_assignment
            .clear();
        self.with(|consumer, now| consumer.subscribe(now, topics));
    }

    /// Subscribes to the topics whose whole names match a regular expression (RE2), such as `orders-.*`. A classic
    /// member finds new topics at its next metadata refresh (`metadata.max.age.ms`). With the consumer protocol, the
    /// coordinator matches the topics, and an invalid pattern ends the membership (`PollError::Group`).
    ///
    /// # Errors
    /// If the pattern is invalid and the consumer uses the classic protocol.
    pub fn subscribe_pattern(&mut self, pattern: &str) -> Result<(), InvalidPattern> {
        self.shared.lock().clients[self.client]
            .consuming
            .manual_assignment
            .clear();
        self.with(|consumer, now| consumer.subscribe_pattern(now, pattern))
    }

    /// Replaces the consumer's partitions with a manual assignment: `consumer.assign([("orders", 0)])`.
    pub fn assign<P: Into<TopicPartition>>(&mut self, partitions: impl IntoIterator<Item = P>) {
        let partitions = partitions.into_iter().map(Into::into).collect();
        self.shared.lock().assign(self.client, partitions);
    }

    /// The partitions that are assigned to the consumer, manually or by its group.
    #[must_use]
    pub fn assignment(&self) -> Vec<TopicPartition> {
        let mut shared = self.shared.lock();
        let manual = &shared.clients[self.client].consuming.manual_assignment;
        if !manual.is_empty() {
            return manual.clone();
        }
        let owned = shared.consumer(self.client).assignment();
        shared.partition_names(self.client, &owned)
    }

    // ---- reading

    /// Returns up to `max.poll.records` records, or none if `timeout` passes first. Rebalances happen inside this call,
    /// except with `group.protocol=consumer` and without auto-commit: then partitions are revoked while the program
    /// works.
    ///
    /// As in Kafka, a poll also returns immediately and without records when a fetch contained only transaction markers
    /// and aborted records. An empty poll therefore does not mean that the consumer has caught up.
    ///
    /// # Errors
    /// Where Kafka's `poll` throws, for example if a partition has no position and `auto.offset.reset` is `none`, or if
    /// the group has rejected the consumer.
    pub async fn poll(&mut self, timeout: Duration) -> Result<Vec<ConsumerRecord>, PollError> {
        self.poll_until(&mut (), false, timeout).await
    }

    /// Like [`ConsumerClient::poll`], but calls `listener` on rebalances.
    ///
    /// # Errors
    /// As [`ConsumerClient::poll`].
    pub async fn poll_with<L: RebalanceListener>(
        &mut self,
        listener: &mut L,
        timeout: Duration,
    ) -> Result<Vec<ConsumerRecord>, PollError> {
        self.poll_until(listener, true, timeout).await
    }

    pub(super) async fn poll_until<L: RebalanceListener>(
        &mut self,
        listener: &mut L,
        has_listener: bool,
        timeout: Duration,
    ) -> Result<Vec<ConsumerRecord>, PollError> {
        self.set_listener(has_listener);
        let is_member = self.has_group();
        let clock = Clock::new(self.shared.clone());
        let mut timed_out = pin!(clock.sleep(timeout));
        // A consumer that is blocked in `poll` counts as alive, so keep resetting its poll interval.
        let renewal = self.shared.lock().consumer(self.client).max_poll_interval() / 2;
        loop {
            if is_member {
                self.with(|consumer, now| consumer.polled(now));
            }
            let renews = is_member && renewal < timeout;
            let mut renewed = pin!(renews.then(|| clock.sleep(renewal)));
            let woken = poll_fn(|context| {
                if is_member {
                    let mut shared = self.shared.lock();
                    if let Some((rebalance, partitions)) = shared.begin_rebalance_step(self.client) {
                        return Poll::Ready(Woken::Rebalance(rebalance, partitions));
                    }
                    if shared.consumer(self.client).needs_poll() {
                        return Poll::Ready(Woken::Renewed);
                    }
                }
                if let Some(error) = self.shared.lock().next_error(self.client) {
                    return Poll::Ready(Woken::Failed(error));
                }
                let has_skipped = self.shared.lock().consumer(self.client).take_skipped();
                match self.take_records() {
                    Some(records) if records.is_empty() => return Poll::Ready(Woken::Renewed),
                    Some(records) => return Poll::Ready(Woken::Records(records)),
                    None => {}
                }
                if has_skipped || timed_out.as_mut().poll(context).is_ready() {
                    return Poll::Ready(Woken::Empty);
                }
                let renewed = renewed.as_mut().as_pin_mut();
                if renewed.is_some_and(|renewed| renewed.poll(context).is_ready()) {
                    return Poll::Ready(Woken::Renewed);
                }
                self.shared.lock().await_consumer(self.client, context.waker());
                Poll::Pending
            })
            .await;
            match woken {
                Woken::Failed(error) => return Err(error),
                Woken::Records(records) => return Ok(records),
                Woken::Rebalance(rebalance, partitions) => self.notify(listener, &rebalance, &partitions).await,
                Woken::Renewed => {}
                Woken::Empty => return Ok(Vec::new()),
            }
        }
    }

    /// Makes the next poll read `partition` from `offset`. Seeking, pausing and resuming have no effect on a partition
    /// that is not assigned.
    pub fn seek(&mut self, partition: &TopicPartition, offset: Offset) {
        self.request(partition, PartitionRequest::Seek(offset));
    }

    /// Moves to the first available offset of each of `partitions`.
    pub fn seek_to_beginning(&mut self, partitions: &[TopicPartition]) {
        for partition in partitions {
            self.request(partition, PartitionRequest::BEGINNING);
        }
    }

    /// Moves to the end of each of `partitions`, so that polls return only new records.
    pub fn seek_to_end(&mut self, partitions: &[TopicPartition]) {
        for partition in partitions {
            self.request(partition, PartitionRequest::END);
        }
    }

    /// Stops fetching from `partitions`, and keeps their positions.
    pub fn pause(&mut self, partitions: &[TopicPartition]) {
        for partition in partitions {
            self.request(partition, PartitionRequest::Pause);
        }
    }

    /// Resumes fetching from paused `partitions`.
    pub fn resume(&mut self, partitions: &[TopicPartition]) {
        for partition in partitions {
            self.request(partition, PartitionRequest::Resume);
        }
    }

    /// The offset of the next record that a poll will return from `partition`, if it is known.
    #[must_use]
    pub fn position(&self, partition: &TopicPartition) -> Option<Offset> {
        self.shared.lock().position(self.client, partition)
    }

    /// How far the position is behind the high watermark (the last stable offset with `read_committed`), as of the last
    /// fetch. The lag includes transaction markers, and the probe records that Trial sends at the end of a trial.
    #[must_use]
    pub fn lag(&self, partition: &TopicPartition) -> Option<u64> {
        let mut shared = self.shared.lock();
        let id = shared.partition_id(self.client, partition)?;
        shared.consumer(self.client).lag(id)
    }

    fn request(&mut self, partition: &TopicPartition, request: PartitionRequest) {
        self.shared.lock().request(self.client, partition, request);
    }

    // ---- committing

    /// The group metadata that a transactional producer needs to commit this consumer's offsets. Call it again for each
    /// transaction.
    ///
    /// # Panics
    /// When the consumer has no `group.id`.
    #[must_use]
    pub fn group_metadata(&self) -> GroupMetadata {
        let member = self.shared.lock().consumer(self.client).transactional_group_metadata();
        GroupMetadata {
            consumer: self.client,
            member: member.expect("a consumer without group.id has no group metadata: set group_id in its config"),
        }
    }

    /// Commits the positions of all assigned partitions, and waits for the result.
    ///
    /// # Errors
    /// Kafka's error code. REBALANCE_IN_PROGRESS, ILLEGAL_GENERATION, UNKNOWN_MEMBER_ID and similar errors mean that
    /// the group has rebalanced.
    pub async fn commit(&mut self) -> Result<(), CommitError> {
        self.commit_and_wait(None).await
    }

    /// Commits `offsets`, each the next offset to read, and waits for the result. As in Kafka, a revoked partition is
    /// committed too, which can overwrite the offset of its new owner.
    ///
    /// # Errors
    /// As [`ConsumerClient::commit`].
    pub async fn commit_offsets(&mut self, offsets: &[(TopicPartition, Offset)]) -> Result<(), CommitError> {
        let positions = self.by_partition_id(offsets);
        self.commit_and_wait(Some(positions)).await
    }

    /// Commits these positions without waiting.
    pub(super) fn commit_offsets_async(&mut self, offsets: &[(TopicPartition, Offset)]) {
        let positions = self.by_partition_id(offsets);
        self.with(|consumer, now| consumer.commit_async(now, Some(positions)));
    }

    fn by_partition_id(&self, offsets: &[(TopicPartition, Offset)]) -> Vec<(types::TopicPartition, OffsetAndMetadata)> {
        let mut shared = self.shared.lock();
        let of = |(partition, offset): &(TopicPartition, Offset)| {
            let id = shared.past_partition_id(self.client, partition)?;
            Some((id, OffsetAndMetadata::at(*offset)))
        };
        offsets.iter().filter_map(of).collect()
    }

    /// Commits the positions of all partitions without waiting. A commit that fails is not retried.
    pub fn commit_async(&mut self) {
        self.with(|consumer, now| consumer.commit_async(now, None));
    }

    async fn commit_and_wait(
        &mut self,
        offsets: Option<Vec<(types::TopicPartition, OffsetAndMetadata)>>,
    ) -> Result<(), CommitError> {
        let id = {
            let mut shared = self.shared.lock();
            let now = shared.local_time(self.client);
            let id = shared.consumer(self.client).commit(now, offsets);
            shared.watch_commit(self.client, id);
            shared.touch(self.client);
            id
        };
        let error = poll_fn(|context| {
            let mut shared = self.shared.lock();
            if let Some(end) = shared.take_commit(self.client, id) {
                return Poll::Ready(end);
            }
            shared.await_consumer(self.client, context.waker());
            Poll::Pending
        })
        .await;
        match error.is_ok() {
            true => Ok(()),
            false => Err(CommitError(error)),
        }
    }

    // ---- closing and helpers

    /// Commits if auto-commit is on, gives up all partitions gracefully, and leaves its group.
    pub async fn close(self) {
        self.close_with(&mut ()).await;
    }

    /// Like [`ConsumerClient::close`], but calls `listener` for the final revocation.
    pub async fn close_with<L: RebalanceListener>(mut self, listener: &mut L) {
        if !self.has_group() {
            return;
        }
        self.set_listener(true);
        self.with(|consumer, now| consumer.close(now));
        let requested_at = self.shared.lock().at.time;
        loop {
            let rebalance = poll_fn(|context| {
                let mut shared = self.shared.lock();
                if let Some(rebalance) = shared.begin_rebalance_step(self.client) {
                    return Poll::Ready(Some(rebalance));
                }
                if shared.consumer(self.client).is_closed() {
                    return Poll::Ready(None);
                }
                shared.await_consumer(self.client, context.waker());
                Poll::Pending
            })
            .await;
            match rebalance {
                Some((rebalance, partitions)) => self.notify(listener, &rebalance, &partitions).await,
                None => return self.shared.lock().consumer_closed(self.client, requested_at),
            }
        }
    }

    /// The fatal error that removed the consumer from its group, such as FENCED_INSTANCE_ID or GROUP_MAX_SIZE_REACHED.
    /// The consumer does not rejoin after it.
    #[must_use]
    pub fn failure(&self) -> Option<ErrorCode> {
        self.shared.lock().clients[self.client].consuming.failure
    }

    async fn notify<L: RebalanceListener>(
        &mut self,
        listener: &mut L,
        rebalance: &Rebalance,
        partitions: &[TopicPartition],
    ) {
        match rebalance {
            Rebalance::Revoked(_) => listener.revoked(self, partitions).await,
            Rebalance::Lost(_) => listener.lost(self, partitions).await,
            Rebalance::Assigned(_) => listener.assigned(self, partitions).await,
        }
        self.with(|consumer, now| consumer.rebalance_done(now));
    }

    fn has_group(&self) -> bool {
        self.shared.lock().clients[self.client].consuming.group.is_some()
    }

    fn set_listener(&self, has_listener: bool) {
        let mut shared = self.shared.lock();
        let in_background = !has_listener && shared.consumer(self.client).rebalances_in_background();
        shared.clients[self.client].consuming.rebalances_in_background = in_background;
    }

    /// Takes the fetched records, without probe records. `None` if nothing is ready.
    fn take_records(&mut self) -> Option<Vec<ConsumerRecord>> {
        let mut shared = self.shared.lock();
        let (taken, count) = shared.take_records(self.client)?;
        let mut records = Vec::with_capacity(count);
        for batch in taken {
            let partition = shared.partition_name(self.client, batch.partition);
            let fetched = batch.into_records();
            let for_program = fetched.filter(|fetched| !record_tags::is_probe(&fetched.record.headers));
            records.extend(for_program.map(|fetched| ConsumerRecord::new(partition.clone(), fetched)));
        }
        Some(records)
    }

    fn with<T>(&mut self, f: impl FnOnce(&mut Consumer, Now) -> T) -> T {
        let mut shared = self.shared.lock();
        let now = shared.local_time(self.client);
        let result = f(shared.consumer(self.client), now);
        shared.touch(self.client);
        result
    }
}
