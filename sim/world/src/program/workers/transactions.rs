//! The transactions of a worker: its outputs and the offsets of its inputs take effect together or not at all.

use core::time::Duration;

use broker_core::client::producer::TransactionError;
use broker_core::random::Random;
use broker_core::sorted::SortedMap;
use broker_core::types::Offset;
use sim_events::history::SimTime;
use sim_scenario::scenario::Transactions;

use crate::program::clock::Clock;
use crate::program::consumer::ConsumerClient;
use crate::program::env::Env;
use crate::program::partition::TopicPartition;
use crate::program::producer::ProducerClient;
use crate::program::received::ConsumerRecord;
use crate::program::shared_state::RETRY_PAUSE;

/// Groups whole polls into transactions, and rewinds the consumer when one is aborted.
pub(super) struct Transactor {
    producer: ProducerClient,
    spec: Transactions,
    clock: Clock,
    random: Random,
    open: Option<OpenTransaction>,
    failure: Option<TransactionError>,
}

struct OpenTransaction {
    /// For each input partition: the first offset in this transaction, and the offset after the last.
    inputs: SortedMap<TopicPartition, (Offset, Offset)>,
    records: usize,
    ends: SimTime,
    /// Whether the transaction must be aborted.
    must_abort: bool,
}

impl Transactor {
    /// Initializes the producer.
    pub(super) async fn start(env: &mut Env, producer: ProducerClient, spec: Transactions) -> Transactor {
        let clock = env.clock.clone();
        let failure = retry_on_timeout(&clock, async || producer.init_transactions().await)
            .await
            .err();
        Transactor {
            random: Random::new(env.random.next_u64(), "aborts"),
            producer,
            spec,
            clock,
            open: None,
            failure,
        }
    }

    /// The producer's fatal error, if any.
    pub(super) fn failure(&self) -> Option<TransactionError> {
        self.failure
    }

    /// How much longer the open transaction accepts records.
    pub(super) fn time_left(&self) -> Option<Duration> {
        Some(self.open.as_ref()?.ends.since(self.clock.now()))
    }

    /// Adds `records` to the open transaction, and begins one if necessary.
    pub(super) fn add(&mut self, records: &[ConsumerRecord]) {
        if self.open.is_none()
            && let Err(error) = self.producer.begin_transaction()
        {
            self.failure.get_or_insert(error);
            return;
        }
        let now = self.clock.now();
        let open = self.open.get_or_insert_with(|| OpenTransaction {
            inputs: SortedMap::new(),
            records: 0,
            ends: now + self.spec.duration,
            must_abort: false,
        });
        for record in records {
            let read = (record.offset(), record.offset());
            open.inputs.entry(record.partition.clone()).or_insert(read).1 = record.offset().next();
        }
        open.records += records.len();
        if self.spec.size.is_some_and(|size| open.records >= size as usize) {
            open.ends = now;
        }
    }

    /// Removes `record`, and the later records of its partition, from the open transaction.
    pub(super) fn rewind(&mut self, record: &ConsumerRecord) {
        if let Some(open) = &mut self.open
            && let Some((_, next)) = open.inputs.get_mut(&record.partition)
        {
            *next = record.offset();
        }
    }

    /// Marks the open transaction to be aborted as soon as possible.
    pub(super) fn require_abort(&mut self) {
        if let Some(open) = &mut self.open {
            (open.must_abort, open.ends) = (true, SimTime::default());
        }
    }

    /// Ends the open transaction, if any. Every polled record must have been processed or rewound.
    pub(super) async fn end(&mut self, consumer: &mut ConsumerClient) {
        let Some(open) = self.open.take() else { return };
        if !open.must_abort && self.commit(consumer, &open).await {
            return;
        }
        for (partition, (first, _)) in &open.inputs {
            consumer.seek(partition, *first);
        }
        if self.failure.is_none() {
            self.failure = self.producer.abort_transaction().await.err();
        }
    }

    /// False unless the transaction is known to be committed.
    async fn commit(&mut self, consumer: &ConsumerClient, open: &OpenTransaction) -> bool {
        // Prefer the consumer's position, which is also past any trailing markers. A partition that was lost meanwhile
        // has no position. Its offset is sent anyway, since rejecting it is the group coordinator's job.
        let position = |(partition, (_, next)): (&TopicPartition, &(Offset, Offset))| {
            (partition.clone(), consumer.position(partition).unwrap_or(*next))
        };
        let offsets: Vec<_> = open.inputs.iter().map(position).collect();
        let group = match self.spec.group_metadata {
            true => consumer.group_metadata(),
            false => consumer.group_metadata().without_member(),
        };
        let sent = self.producer.send_offsets_to_transaction(&offsets, &group).await;
        // The error can be dropped: if it was fatal, the abort that follows reports it again.
        if sent.is_err() || self.random.chance(self.spec.abort_rate) {
            return false;
        }
        let committed = retry_on_timeout(&self.clock, async || self.producer.commit_transaction().await).await;
        self.failure = committed
            .err()
            .filter(|error| !matches!(error, TransactionError::Abortable(_)));
        committed.is_ok()
    }
}

/// Repeats a call for as long as it times out.
async fn retry_on_timeout(
    clock: &Clock,
    call: impl AsyncFn() -> Result<(), TransactionError>,
) -> Result<(), TransactionError> {
    loop {
        match call().await {
            Err(TransactionError::TimedOut) => clock.sleep(RETRY_PAUSE).await,
            result => return result,
        }
    }
}
