//! The requests that a transaction coordinator serves.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::TransactionCoordinator;
use super::metadata::{Decision, Metadata, NewId, Rules, elapsed};
use super::record::{MAX_ID_BYTES, NamedPartition};
use super::shard::{Requester, Shard};
use crate::config::millis;
use crate::coordinator::{Topics, by_name, partition_for};
use crate::machine::{Context, ReplyTo};
use crate::protocol::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, AddPartitionsToTxnTransaction,
    DescribeTransactionsResponse, EndTxnRequest, ErrorCode, InitProducerIdRequest, ListTransactionsRequest,
    ListTransactionsResponse, Request, TransactionDescription,
};
use crate::replica::Replicas;
use crate::sorted::SortedMap;
use crate::types::{TopicName, TopicPartition, TransactionVersion, TransactionalId};

type Ids = SortedMap<TransactionalId, Metadata>;

/// One request, with the broker state that is borrowed to serve it.
pub(super) struct Call<'a, 'c> {
    pub coordinator: &'a mut TransactionCoordinator,
    pub ctx: &'a mut Context<'c>,
    pub replicas: &'a mut Replicas,
    pub topics: &'a dyn Topics,
    pub reply_to: ReplyTo,
}

impl Call<'_, '_> {
    pub fn serve(mut self, request: Request, new_id: NewId<'_>) {
        let response = match request {
            Request::InitProducerId(body) => return self.init_producer_id(&body, new_id),
            Request::AddPartitionsToTxn(body) => return self.add_partitions(&body),
            Request::AddOffsetsToTxn(body) => return self.add_offsets(&body),
            Request::EndTxn(body) => return self.end_txn(body, new_id),
            Request::DescribeTransactions(body) => self.describe(&body.transactional_id).into(),
            Request::ListTransactions(body) => self.list(&body).into(),
            other => other.error_response(ErrorCode::InvalidRequest),
        };
        self.ctx.out.respond(self.reply_to, response);
    }

    fn init_producer_id(&mut self, request: &InitProducerIdRequest, new_id: NewId<'_>) {
        let requester = Requester::InitProducerId(self.reply_to);
        let timeout = request.transaction_timeout;
        let max_timeout = millis(self.coordinator.runtime.config.transaction_max_timeout_ms);
        let id = match request.transactional_id.as_ref().filter(|id| is_legal(id)) {
            None => return self.refuse(requester, ErrorCode::InvalidRequest),
            Some(_) if timeout.is_zero() || timeout > max_timeout => {
                return self.refuse(requester, ErrorCode::InvalidTransactionTimeout);
            }
            Some(id) => id,
        };
        self.decide(id, requester, |ids, rules| {
            if !ids.contains_key(id) {
                ids.insert(id.clone(), Metadata::new(new_id()?, timeout, rules.now));
            }
            known(ids, id)?.init(rules, new_id, timeout, request.current).map(Some)
        });
    }

    fn add_partitions(&mut self, request: &AddPartitionsToTxnRequest) {
        let placeholder = |transaction: &AddPartitionsToTxnTransaction| {
            let partitions = transaction.partitions.iter();
            let results = partitions.map(|partition| (*partition, ErrorCode::OperationNotAttempted));
            (transaction.transactional_id.clone(), results.collect())
        };
        let transactions = request.transactions.iter().map(placeholder).collect();
        let responses = &mut self.coordinator.runtime.shared.responses;
        let (response, parts) = (AddPartitionsToTxnResponse { transactions }, request.transactions.len());
        let response = responses.begin(self.ctx, self.reply_to, response, parts);
        let version = request.transaction_version;
        for (index, transaction) in request.transactions.iter().enumerate() {
            let (id, producer) = (
                &transaction.transactional_id,
                (transaction.producer_id, transaction.producer_epoch),
            );
            let named = transaction.partitions.iter();
            let named: Vec<_> = named.map(|partition| name(self.topics, *partition, version)).collect();
            // Either all partitions are added, or none.
            let errors: Vec<_> = match named.iter().cloned().collect::<Result<Vec<_>, _>>() {
                Err(_) => {
                    let errors = named.into_iter().map(Result::err);
                    errors
                        .map(|error| error.unwrap_or(ErrorCode::OperationNotAttempted))
                        .collect()
                }
                Ok(partitions) if transaction.verify_only => {
                    let metadata = self.lookup(id, ErrorCode::InvalidProducerIdMapping);
                    let verify = |partition| metadata?.verify(producer, partition);
                    let verified = partitions.iter().map(verify);
                    verified
                        .map(|verified| verified.err().unwrap_or(ErrorCode::None))
                        .collect()
                }
                Ok(partitions) => {
                    self.decide(id, Requester::AddPartitions(response, index), |ids, rules| {
                        known(ids, id)?.add_partitions(rules.now, producer, version, &partitions)
                    });
                    continue;
                }
            };
            let responses = &mut self.coordinator.runtime.shared.responses;
            responses.fill(self.ctx, response, |response| {
                response.transactions[index].1 = transaction.partitions.iter().copied().zip(errors).collect();
            });
        }
    }

    fn add_offsets(&mut self, request: &AddOffsetsToTxnRequest) {
        let topic = TopicName::from(TopicName::CONSUMER_OFFSETS);
        let configured = self.coordinator.runtime.config.offsets_topic_num_partitions;
        let count = self.topics.topic(&topic).map_or(configured, |(_, count)| count);
        let partition = (topic, partition_for(&request.group.0, count.max(1)));
        let (id, producer) = (&request.transactional_id, (request.producer_id, request.producer_epoch));
        self.decide(id, Requester::AddOffsets(self.reply_to), |ids, rules| {
            known(ids, id)?.add_partitions(rules.now, producer, TransactionVersion::V1, &[partition])
        });
    }

    fn end_txn(&mut self, mut request: EndTxnRequest, new_id: NewId<'_>) {
        if self.coordinator.runtime.quirks.delayed_end_txn_hits_next {
            request.transaction_version = TransactionVersion::V1;
        }
        let id = &request.transactional_id;
        let requester = Requester::EndTxn(self.reply_to, request.transaction_version, request.producer_epoch);
        self.decide(id, requester, |ids, rules| known(ids, id)?.end(rules, new_id, &request));
    }

    fn describe(&self, id: &TransactionalId) -> DescribeTransactionsResponse {
        let metadata = self.lookup(id, ErrorCode::TransactionalIdNotFound);
        let transaction = metadata.map(|metadata| Box::new(description(id, metadata)));
        DescribeTransactionsResponse { transaction }
    }

    fn list(&self, request: &ListTransactionsRequest) -> ListTransactionsResponse {
        let shards = self.coordinator.runtime.shards().values();
        if shards.clone().any(|shard| shard.log.is_loading()) {
            return ListTransactionsResponse {
                error: ErrorCode::CoordinatorLoadInProgress,
                transactions: Vec::new(),
            };
        }
        let now = self.ctx.wall;
        let is_old = |started| (request.duration_filter).is_none_or(|filter| elapsed(started, now) > Some(filter));
        let listed = shards.flat_map(|shard| shard.ids.iter());
        let listed = listed.filter(|(_, metadata)| is_old(metadata.stored.started));
        let listed = listed.map(|(id, metadata)| description(id, metadata));
        ListTransactionsResponse {
            error: ErrorCode::None,
            transactions: listed.collect(),
        }
    }

    /// The loaded shard that `id` belongs to.
    fn shard(&self, id: &TransactionalId) -> Result<&Shard, ErrorCode> {
        if !is_legal(id) {
            return Err(ErrorCode::InvalidRequest);
        }
        let runtime = &self.coordinator.runtime;
        let partition = runtime.partition_of(&id.0);
        match partition.and_then(|partition| runtime.shards().get(&partition)) {
            None => Err(ErrorCode::NotCoordinator),
            Some(shard) if shard.log.is_loading() => Err(ErrorCode::CoordinatorLoadInProgress),
            Some(shard) => Ok(shard),
        }
    }

    fn lookup(&self, id: &TransactionalId, if_unknown: ErrorCode) -> Result<&Metadata, ErrorCode> {
        self.shard(id)?.ids.get(id).ok_or(if_unknown)
    }

    /// Runs `decide` on the shard of `id`, and applies the decision.
    fn decide(
        &mut self,
        id: &TransactionalId,
        requester: Requester,
        decide: impl FnOnce(&mut Ids, &Rules<'_>) -> Decision,
    ) {
        let partition = match self.shard(id) {
            Ok(shard) => Some(shard.log.partition),
            Err(error) => return self.refuse(requester, error),
        };
        let runtime = &mut self.coordinator.runtime;
        runtime.with_shard(self.replicas, self.topics, partition, |shard, host| {
            let shard = shard.expect("it was just found");
            let rules = Rules {
                now: self.ctx.wall,
                config: host.config,
                quirks: host.quirks,
            };
            let decision = decide(&mut shard.ids, &rules);
            shard.apply_decision(self.ctx, host, id, decision, requester);
        });
    }

    fn refuse(&mut self, requester: Requester, error: ErrorCode) {
        requester.reply(self.ctx, &mut self.coordinator.runtime.shared, Err(error));
    }
}

fn is_legal(id: &TransactionalId) -> bool {
    (1..=MAX_ID_BYTES).contains(&id.0.len())
}

fn known<'a>(ids: &'a mut Ids, id: &TransactionalId) -> Result<&'a mut Metadata, ErrorCode> {
    ids.get_mut(id).ok_or(ErrorCode::InvalidProducerIdMapping)
}

/// Resolves a partition to its topic name, if it may be added. Only brokers may add partitions of internal topics.
fn name(
    topics: &dyn Topics,
    partition: TopicPartition,
    version: TransactionVersion,
) -> Result<NamedPartition, ErrorCode> {
    let partition = by_name(topics, partition).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    let topic = topics.name(partition.topic).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    if version == TransactionVersion::V1 && topic.is_internal() {
        return Err(ErrorCode::TopicAuthorizationFailed);
    }
    Ok((topic, partition.partition))
}

fn description(id: &TransactionalId, metadata: &Metadata) -> TransactionDescription {
    let stored = &metadata.stored;
    TransactionDescription {
        transactional_id: id.clone(),
        producer_id: stored.producer_id,
        producer_epoch: stored.producer_epoch,
        state: stored.state,
        timeout: stored.timeout,
        start_time: stored.started,
        partitions: stored.partitions.iter().cloned().collect(),
    }
}
