//! Transactions as an application sees them.

use std::future::poll_fn;
use std::task::Poll;

use broker_core::client::producer::TransactionError;
use broker_core::protocol::ErrorCode;
use broker_core::types::Offset;
use sim_events::history::Decision;

use super::consumer::GroupMetadata;
use super::partition::TopicPartition;
use super::producer::ProducerClient;
use super::shared_state::Call;

/// The calls of a producer with a `transactional.id`, as in the Java client. Each waits for at most `max.block.ms`, and
/// [`TransactionError`] says what to do when it fails.
impl ProducerClient {
    /// Fences earlier producers with the same `transactional.id`, and waits until their transaction has ended. Call it once,
    /// before anything else.
    ///
    /// # Errors
    /// If it times out, or the coordinator refuses the producer's settings.
    pub async fn init_transactions(&self) -> Result<(), TransactionError> {
        self.call(Call::Init).await
    }

    /// Begins a transaction. Records can be sent only until it is committed or aborted.
    ///
    /// # Errors
    /// Unless the producer is initialized and between two transactions.
    pub fn begin_transaction(&self) -> Result<(), TransactionError> {
        self.shared.lock().begin_transaction(self.client)
    }

    /// Adds a consumer's offsets, each the next offset to read, to the transaction. They are committed only if it
    /// commits.
    ///
    /// # Errors
    /// [`TransactionError::Abortable`] with ILLEGAL_GENERATION or UNKNOWN_MEMBER_ID if the group has rebalanced without the
    /// consumer, and with UNKNOWN_TOPIC_OR_PARTITION for a partition that the consumer never had.
    pub async fn send_offsets_to_transaction(
        &self,
        offsets: &[(TopicPartition, Offset)],
        group: &GroupMetadata,
    ) -> Result<(), TransactionError> {
        let identified: Option<Vec<_>> = {
            let mut shared = self.shared.lock();
            let identify = |(partition, offset): &(TopicPartition, Offset)| {
                Some((shared.past_partition_id(group.consumer, partition)?, *offset))
            };
            offsets.iter().map(identify).collect()
        };
        let offsets = identified.ok_or(TransactionError::Abortable(ErrorCode::UnknownTopicOrPartition))?;
        self.call(Call::SendOffsets(offsets, group.member.clone())).await
    }

    /// Flushes, and commits the transaction if all its sends succeed. There is no need to await them.
    ///
    /// # Errors
    /// [`TransactionError::Abortable`] if a send has failed. After [`TransactionError::TimedOut`] the commit goes on: call
    /// this again, because an abort is refused.
    pub async fn commit_transaction(&self) -> Result<(), TransactionError> {
        self.call(Call::End(Decision::Commit)).await
    }

    /// Aborts the transaction, and fails its records that were not sent yet. No consumer is rewound: seek back to process
    /// the transaction's input again.
    ///
    /// # Errors
    /// If it times out, or the producer was fenced.
    pub async fn abort_transaction(&self) -> Result<(), TransactionError> {
        self.call(Call::End(Decision::Abort)).await
    }

    async fn call(&self, call: Call) -> Result<(), TransactionError> {
        let id = self.shared.lock().call(self.client, call)?;
        poll_fn(|context| {
            let mut shared = self.shared.lock();
            if let Some(result) = shared.call_result(self.client, id) {
                return Poll::Ready(result);
            }
            shared.await_completion(self.client, context.waker());
            Poll::Pending
        })
        .await
    }
}
