//! The requests of a transactional producer to its coordinators, and the markers that end a transaction.

use std::collections::BTreeMap;

use broker_core::protocol::{self as core, ErrorCode};
use broker_core::types::acl::Operation;
use broker_core::types::{
    GroupEpoch, LeaderEpoch, ProducerEpoch, ProducerId, TopicId, TopicPartition, TransactionResult,
};
use kafka_protocol::messages as kafka;
use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTransaction;
use kafka_protocol::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnResult, AddPartitionsToTxnTopicResult,
};
use kafka_protocol::messages::txn_offset_commit_response::{
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use kafka_protocol::messages::write_txn_markers_response::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
};

use super::convert::{Layout, UNKNOWN_PARTITION, by_name, dedup, millis, optional, position};
use crate::plan::{Call, Context, MAX_KEYS, Plan, Refusal};

/// The first version of AddPartitionsToTxn that brokers send.
const FROM_BROKER: i16 = 4;

pub(super) fn init_producer_id(
    _: Context<'_>,
    call: Call,
    incoming: kafka::InitProducerIdRequest,
) -> Plan<kafka::InitProducerIdResponse> {
    let (id, epoch) = (
        ProducerId(incoming.producer_id.0),
        ProducerEpoch(incoming.producer_epoch),
    );
    if (id == ProducerId::NONE) != (epoch == ProducerEpoch::NONE) {
        let response = kafka::InitProducerIdResponse::default().with_producer_epoch(-1);
        return Plan::respond(response.with_error_code(ErrorCode::InvalidRequest as i16));
    }
    let transactional = incoming.transactional_id.map(|name| core::InitProducerIdRequest {
        current: (id != ProducerId::NONE).then_some((id, epoch)),
        transactional_id: Some(name.as_str().into()),
        transaction_timeout: millis(incoming.transaction_timeout_ms),
    });
    Plan::send(
        transactional.unwrap_or_default(),
        move |_, reply: core::InitProducerIdResponse| {
            kafka::InitProducerIdResponse::default()
                .with_error_code(call.fenced_since(4, reply.error) as i16)
                .with_producer_id(reply.producer_id.0.into())
                .with_producer_epoch(reply.producer_epoch.0)
        },
    )
}

pub(super) fn add_partitions(
    cx: Context<'_>,
    call: Call,
    incoming: kafka::AddPartitionsToTxnRequest,
) -> Plan<kafka::AddPartitionsToTxnResponse> {
    let mut all = incoming.transactions;
    if call.version < FROM_BROKER {
        all.push(
            AddPartitionsToTxnTransaction::default()
                .with_transactional_id(incoming.v3_and_below_transactional_id)
                .with_producer_id(incoming.v3_and_below_producer_id)
                .with_producer_epoch(incoming.v3_and_below_producer_epoch)
                .with_topics(incoming.v3_and_below_topics),
        );
    }
    if all.len() > MAX_KEYS {
        return Plan::Refuse(Refusal::TooManyKeys);
    }
    dedup(&mut all, |of| of.transactional_id.clone());
    let (mut transactions, mut layouts) = (Vec::new(), Vec::new());
    for transaction in all {
        let topics = transaction.topics.into_iter().map(|of| (of.name, of.partitions));
        let (layout, known) = Layout::resolve_distinct(cx, topics, |index| *index);
        // One nonexistent partition fails the others too, so send the coordinator a placeholder for it.
        let unknown = layout.has_unknown().then(|| TopicPartition::new(TopicId::ZERO, 0));
        transactions.push(core::AddPartitionsToTxnTransaction {
            transactional_id: transaction.transactional_id.as_str().into(),
            producer_id: ProducerId(transaction.producer_id.0),
            producer_epoch: ProducerEpoch(transaction.producer_epoch),
            verify_only: transaction.verify_only,
            partitions: known.into_iter().map(|(id, _)| id).chain(unknown).collect(),
        });
        layouts.push((transaction.transactional_id, layout));
    }
    let request = core::AddPartitionsToTxnRequest {
        transactions,
        transaction_version: call.v2_since(FROM_BROKER),
    };
    Plan::send(request, move |cx, reply: core::AddPartitionsToTxnResponse| {
        let mut errors = reply.transactions.iter().flat_map(|(_, results)| results);
        if let Some((_, error)) = errors.find(|(_, error)| *error == ErrorCode::ClusterAuthorizationFailed) {
            return kafka::AddPartitionsToTxnResponse::default().with_error_code(*error as i16);
        }
        let mut by_id: BTreeMap<_, _> = reply.transactions.into_iter().map(|(id, all)| (id.0, all)).collect();
        let mut results = layouts.into_iter().map(|(id, layout)| {
            let denial = |topic: &str| {
                let denial = cx.transaction_denial(&id).or(cx.topic_denial(Operation::Write, topic));
                denial.filter(|_| call.version < FROM_BROKER)
            };
            let topics = added(call, layout, denial, by_id.remove(id.as_str()).unwrap_or_default());
            let result = AddPartitionsToTxnResult::default().with_transactional_id(id);
            result.with_topic_results(topics)
        });
        let response = kafka::AddPartitionsToTxnResponse::default();
        match call.version {
            FROM_BROKER.. => response.with_results_by_transaction(results.collect()),
            _ => response.with_results_by_topic_v3_and_below(results.next().unwrap_or_default().topic_results),
        }
    })
}

fn added(
    call: Call,
    layout: Layout,
    denial: impl Fn(&str) -> Option<ErrorCode>,
    results: Vec<(TopicPartition, ErrorCode)>,
) -> Vec<AddPartitionsToTxnTopicResult> {
    layout.fill(
        results,
        denial,
        |index, error| {
            let code = error.map_or(UNKNOWN_PARTITION, |error| by_name(call.fenced_since(2, *error)));
            let result = AddPartitionsToTxnPartitionResult::default().with_partition_index(index);
            result.with_partition_error_code(code)
        },
        |name, partitions| {
            let topic = AddPartitionsToTxnTopicResult::default().with_name(name);
            topic.with_results_by_partition(partitions)
        },
    )
}

pub(super) fn add_offsets(
    _: Context<'_>,
    call: Call,
    incoming: kafka::AddOffsetsToTxnRequest,
) -> Plan<kafka::AddOffsetsToTxnResponse> {
    let request = core::AddOffsetsToTxnRequest {
        transactional_id: incoming.transactional_id.as_str().into(),
        producer_id: ProducerId(incoming.producer_id.0),
        producer_epoch: ProducerEpoch(incoming.producer_epoch),
        group: incoming.group_id.as_str().into(),
    };
    Plan::send(request, move |_, reply: core::AddOffsetsToTxnResponse| {
        kafka::AddOffsetsToTxnResponse::default().with_error_code(call.fenced_since(2, reply.error) as i16)
    })
}

pub(super) fn end(_: Context<'_>, call: Call, incoming: kafka::EndTxnRequest) -> Plan<kafka::EndTxnResponse> {
    let request = core::EndTxnRequest {
        transactional_id: incoming.transactional_id.as_str().into(),
        producer_id: ProducerId(incoming.producer_id.0),
        producer_epoch: ProducerEpoch(incoming.producer_epoch),
        result: result(incoming.committed),
        transaction_version: call.v2_since(5),
    };
    Plan::send(request, move |_, reply: core::EndTxnResponse| {
        kafka::EndTxnResponse::default()
            .with_error_code(call.fenced_since(2, reply.error) as i16)
            .with_producer_id(reply.producer_id.0.into())
            .with_producer_epoch(reply.producer_epoch.0)
    })
}

fn result(is_commit: bool) -> TransactionResult {
    match is_commit {
        true => TransactionResult::Commit,
        false => TransactionResult::Abort,
    }
}

pub(super) fn commit_offsets(
    cx: Context<'_>,
    call: Call,
    incoming: kafka::TxnOffsetCommitRequest,
) -> Plan<kafka::TxnOffsetCommitResponse> {
    let topics = incoming.topics.into_iter().map(|topic| (topic.name, topic.partitions));
    let (layout, known) = Layout::resolve(cx, topics, |commit| commit.partition_index);
    let partitions = known.into_iter().map(|(partition, of)| {
        let position = position(of.committed_offset, of.committed_leader_epoch, of.committed_metadata);
        (partition, position)
    });
    let request = core::TxnOffsetCommitRequest {
        transactional_id: incoming.transactional_id.as_str().into(),
        producer_id: ProducerId(incoming.producer_id.0),
        producer_epoch: ProducerEpoch(incoming.producer_epoch),
        group: incoming.group_id.as_str().into(),
        generation: GroupEpoch(incoming.generation_id_or_member_epoch),
        member: optional(&incoming.member_id),
        instance: incoming.group_instance_id.as_deref().map(Into::into),
        partitions: partitions.collect(),
        transaction_version: call.v2_since(5),
    };
    let code = move |error: &ErrorCode| match *error {
        ErrorCode::CoordinatorLoadInProgress if call.version < 2 => ErrorCode::CoordinatorNotAvailable as i16,
        error => by_name(call.abortable_since(4, error)),
    };
    // If none of the partitions exists, skip the group coordinator, so that it does not join the transaction.
    let request = Some(request).filter(|request| !request.partitions.is_empty());
    Plan::send_all(request, move |cx, replies| {
        kafka::TxnOffsetCommitResponse::default().with_topics(layout.fill(
            replies.flat_map(|reply: core::TxnOffsetCommitResponse| reply.partitions),
            |topic| {
                cx.transaction_denial(&incoming.transactional_id)
                    .or(cx.commit_denial(&incoming.group_id, topic))
            },
            |index, error| {
                let partition = TxnOffsetCommitResponsePartition::default().with_partition_index(index);
                partition.with_error_code(error.map_or(UNKNOWN_PARTITION, code))
            },
            |name, partitions| {
                let topic = TxnOffsetCommitResponseTopic::default().with_name(name);
                topic.with_partitions(partitions)
            },
        ))
    })
}

pub(super) fn write_markers(
    cx: Context<'_>,
    _: Call,
    incoming: kafka::WriteTxnMarkersRequest,
) -> Plan<kafka::WriteTxnMarkersResponse> {
    if incoming.markers.len() > MAX_KEYS {
        return Plan::Refuse(Refusal::TooManyKeys);
    }
    // The response has one entry for all markers of a producer.
    let mut by_producer: BTreeMap<ProducerId, Vec<_>> = BTreeMap::new();
    let mut markers = Vec::new();
    for marker in incoming.markers {
        let producer_id = ProducerId(marker.producer_id.0);
        let topics = marker.topics.into_iter().map(|of| (of.name, of.partition_indexes));
        let topics: Vec<_> = topics.collect();
        by_producer.entry(producer_id).or_default().extend(topics.clone());
        let (_, known) = Layout::resolve_distinct(cx, topics, |index| *index);
        markers.push(core::WritableTxnMarker {
            producer_id,
            producer_epoch: ProducerEpoch(marker.producer_epoch),
            result: result(marker.transaction_result),
            coordinator_epoch: LeaderEpoch(marker.coordinator_epoch),
            partitions: known.into_iter().map(|(partition, _)| partition).collect(),
        });
    }
    let layouts = by_producer.into_iter();
    let layouts = layouts.map(|(id, topics)| (id, Layout::resolve_distinct(cx, topics, |index| *index).0));
    let layouts: Vec<_> = layouts.collect();
    let request = core::WriteTxnMarkersRequest { markers };
    Plan::send(request, |cx, reply: core::WriteTxnMarkersResponse| {
        let results = layouts.into_iter().map(|(id, layout)| {
            let of_producer = reply.markers.iter().filter(|(producer, _)| *producer == id);
            let topics = layout.fill(
                of_producer.flat_map(|(_, results)| results.iter().copied()),
                |_| {
                    cx.cluster_denial(Operation::ClusterAction)
                        .and(cx.cluster_denial(Operation::Alter))
                },
                |index, error| {
                    let partition = WritableTxnMarkerPartitionResult::default().with_partition_index(index);
                    partition.with_error_code(error.copied().map_or(UNKNOWN_PARTITION, by_name))
                },
                |name, partitions| {
                    let topic = WritableTxnMarkerTopicResult::default().with_name(name);
                    topic.with_partitions(partitions)
                },
            );
            let result = WritableTxnMarkerResult::default().with_producer_id(id.0.into());
            result.with_topics(topics)
        });
        kafka::WriteTxnMarkersResponse::default().with_markers(results.collect())
    })
}
