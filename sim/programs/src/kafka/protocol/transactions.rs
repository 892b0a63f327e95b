//! A producer's requests to its coordinators.

use broker_core::protocol::{self as core, Response};
use broker_core::types::{ProducerEpoch, ProducerId, TransactionResult, TransactionVersion};
use kafka_protocol::messages as kafka;
use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};

use super::convert::{Topics, Translate, by_topic, epoch_number, error, indexes, keys, millis, text};

impl Translate for core::InitProducerIdRequest {
    type Kafka = kafka::InitProducerIdRequest;

    fn request(&self, _: &Topics) -> (i16, Self::Kafka) {
        let (id, epoch) = self.current.unwrap_or((ProducerId::NONE, ProducerEpoch::NONE));
        let request = Self::Kafka::default()
            .with_transactional_id(self.transactional_id.as_ref().map(|id| text(id).into()))
            .with_transaction_timeout_ms(millis(self.transaction_timeout))
            .with_producer_id(id.0.into())
            .with_producer_epoch(epoch.0);
        (5, request)
    }

    fn response(&self, _: &Topics, response: kafka::InitProducerIdResponse) -> Response {
        Response::from(core::InitProducerIdResponse {
            error: error(response.error_code),
            producer_id: ProducerId(response.producer_id.0),
            producer_epoch: ProducerEpoch(response.producer_epoch),
        })
    }
}

impl Translate for core::AddPartitionsToTxnRequest {
    type Kafka = kafka::AddPartitionsToTxnRequest;

    fn request(&self, topics: &Topics) -> (i16, Self::Kafka) {
        let transaction = self
            .transactions
            .first()
            .expect("a producer adds to its one transaction");
        let request = Self::Kafka::default()
            .with_v3_and_below_transactional_id(text(&transaction.transactional_id).into())
            .with_v3_and_below_producer_id(transaction.producer_id.0.into())
            .with_v3_and_below_producer_epoch(transaction.producer_epoch.0)
            .with_v3_and_below_topics(indexes(&transaction.partitions, |id, partitions| {
                AddPartitionsToTxnTopic::default()
                    .with_name(topics.name(id))
                    .with_partitions(partitions)
            }));
        (3, request)
    }

    fn response(&self, topics: &Topics, response: kafka::AddPartitionsToTxnResponse) -> Response {
        let transactions = self.transactions.iter().map(|transaction| {
            let mut partitions = Vec::new();
            for topic in &response.results_by_topic_v3_and_below {
                for result in &topic.results_by_partition {
                    let partition = topics.find(
                        transaction.partitions.iter().copied(),
                        &topic.name,
                        result.partition_index,
                    );
                    partitions.extend(partition.map(|partition| (partition, error(result.partition_error_code))));
                }
            }
            (transaction.transactional_id.clone(), partitions)
        });
        Response::from(core::AddPartitionsToTxnResponse {
            transactions: transactions.collect(),
        })
    }
}

impl Translate for core::AddOffsetsToTxnRequest {
    type Kafka = kafka::AddOffsetsToTxnRequest;

    fn request(&self, _: &Topics) -> (i16, Self::Kafka) {
        let request = Self::Kafka::default()
            .with_transactional_id(text(&self.transactional_id).into())
            .with_producer_id(self.producer_id.0.into())
            .with_producer_epoch(self.producer_epoch.0)
            .with_group_id(text(&self.group).into());
        (4, request)
    }

    fn response(&self, _: &Topics, response: kafka::AddOffsetsToTxnResponse) -> Response {
        let error = error(response.error_code);
        core::AddOffsetsToTxnResponse { error }.into()
    }
}

impl Translate for core::EndTxnRequest {
    type Kafka = kafka::EndTxnRequest;

    fn request(&self, _: &Topics) -> (i16, Self::Kafka) {
        let request = Self::Kafka::default()
            .with_transactional_id(text(&self.transactional_id).into())
            .with_producer_id(self.producer_id.0.into())
            .with_producer_epoch(self.producer_epoch.0)
            .with_committed(self.result == TransactionResult::Commit);
        (api_version(self.transaction_version), request)
    }

    fn response(&self, _: &Topics, response: kafka::EndTxnResponse) -> Response {
        Response::from(core::EndTxnResponse {
            error: error(response.error_code),
            producer_id: ProducerId(response.producer_id.0),
            producer_epoch: ProducerEpoch(response.producer_epoch),
        })
    }
}

impl Translate for core::TxnOffsetCommitRequest {
    type Kafka = kafka::TxnOffsetCommitRequest;

    fn request(&self, topics: &Topics) -> (i16, Self::Kafka) {
        let partitions = self.partitions.iter().map(|(partition, position)| {
            let commit = TxnOffsetCommitRequestPartition::default()
                .with_partition_index(partition.partition.0)
                .with_committed_offset(position.offset.0)
                .with_committed_leader_epoch(epoch_number(position.leader_epoch))
                .with_committed_metadata(Some(text(&position.metadata)));
            (*partition, commit)
        });
        let request = Self::Kafka::default()
            .with_transactional_id(text(&self.transactional_id).into())
            .with_producer_id(self.producer_id.0.into())
            .with_producer_epoch(self.producer_epoch.0)
            .with_group_id(text(&self.group).into())
            .with_generation_id_or_member_epoch(self.generation.0)
            .with_member_id(self.member.as_ref().map(text).unwrap_or_default())
            .with_group_instance_id(self.instance.as_ref().map(text))
            .with_topics(by_topic(partitions, |id, partitions| {
                TxnOffsetCommitRequestTopic::default()
                    .with_name(topics.name(id))
                    .with_partitions(partitions)
            }));
        (api_version(self.transaction_version), request)
    }

    fn response(&self, topics: &Topics, response: kafka::TxnOffsetCommitResponse) -> Response {
        let mut partitions = Vec::new();
        for topic in &response.topics {
            for result in &topic.partitions {
                let partition = topics.find(keys(&self.partitions), &topic.name, result.partition_index);
                partitions.extend(partition.map(|partition| (partition, error(result.error_code))));
            }
        }
        core::TxnOffsetCommitResponse { partitions }.into()
    }
}

/// The version of EndTxn and TxnOffsetCommit tells Kafka which transaction protocol the producer uses (KIP-890).
fn api_version(protocol: TransactionVersion) -> i16 {
    match protocol {
        TransactionVersion::V1 => 4,
        TransactionVersion::V2 => 5,
    }
}
