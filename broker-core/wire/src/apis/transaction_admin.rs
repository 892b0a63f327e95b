//! DescribeTransactions, ListTransactions and DescribeProducers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use broker_core::protocol::{self as core, ActiveProducer, ErrorCode, TransactionDescription};
use broker_core::topic_pattern::TopicPattern;
use broker_core::types::acl::Operation;
use broker_core::types::{TopicName, TransactionState};
use kafka_protocol::messages::describe_producers_response::{PartitionResponse, ProducerState, TopicResponse};
use kafka_protocol::messages::{
    self as kafka, describe_transactions_response as described, list_transactions_response as listed,
};

use super::convert::{Layout, UNKNOWN_PARTITION, by_name, dedup, text};
use crate::plan::{Call, Context, Plan};

pub(super) fn describe(
    _: Context<'_>,
    _: Call,
    incoming: kafka::DescribeTransactionsRequest,
) -> Plan<kafka::DescribeTransactionsResponse> {
    let mut ids = incoming.transactional_ids;
    dedup(&mut ids, Clone::clone);
    let requests = ids.iter().map(|id| core::DescribeTransactionsRequest {
        transactional_id: id.as_str().into(),
    });
    Plan::send_all(requests.collect::<Vec<_>>(), |_, replies| {
        let states = replies
            .zip(ids)
            .map(|(reply, id): (core::DescribeTransactionsResponse, _)| {
                let state = match reply.transaction {
                    Ok(transaction) => description(&transaction),
                    Err(error) => described::TransactionState::default().with_error_code(error as i16),
                };
                state.with_transactional_id(id)
            });
        kafka::DescribeTransactionsResponse::default().with_transaction_states(states.collect())
    })
}

fn description(transaction: &TransactionDescription) -> described::TransactionState {
    let mut topics: BTreeMap<&TopicName, Vec<i32>> = BTreeMap::new();
    for (name, index) in &transaction.partitions {
        topics.entry(name).or_default().push(index.0);
    }
    let topics = topics.into_iter().map(|(name, indexes)| {
        let topic = described::TopicData::default().with_topic(text(name).into());
        topic.with_partitions(indexes)
    });
    described::TransactionState::default()
        .with_transaction_state(text(transaction.state))
        .with_transaction_timeout_ms(transaction.timeout.as_millis().try_into().unwrap_or(i32::MAX))
        .with_transaction_start_time_ms(transaction.start_time.0)
        .with_producer_id(transaction.producer_id.0.into())
        .with_producer_epoch(transaction.producer_epoch.0)
        .with_topics(topics.collect())
}

pub(super) fn list(
    _: Context<'_>,
    _: Call,
    incoming: kafka::ListTransactionsRequest,
) -> Plan<kafka::ListTransactionsResponse> {
    let request = core::ListTransactionsRequest {
        duration_filter: u64::try_from(incoming.duration_filter).ok().map(Duration::from_millis),
    };
    Plan::send(request, move |_, reply: core::ListTransactionsResponse| {
        let refused = |error| kafka::ListTransactionsResponse::default().with_error_code(error as i16);
        let pattern = incoming.transactional_id_pattern.filter(|pattern| !pattern.is_empty());
        let pattern = match pattern.as_deref().map(TopicPattern::new).transpose() {
            _ if !reply.error.is_ok() => return refused(reply.error),
            Err(_) => return refused(ErrorCode::InvalidRegularExpression),
            Ok(pattern) => pattern,
        };
        let producers: BTreeSet<i64> = incoming.producer_id_filters.iter().map(|id| id.0).collect();
        let states: BTreeSet<_> = incoming.state_filters.into_iter().collect();
        let is_requested = |of: &&TransactionDescription| {
            let id = TopicName(of.transactional_id.0.clone());
            (producers.is_empty() || producers.contains(&of.producer_id.0))
                && (states.is_empty() || states.contains(&text(of.state)))
                && pattern.as_ref().is_none_or(|pattern| pattern.matches(&id))
        };
        let transactions = reply.transactions.iter().filter(is_requested).map(|of| {
            listed::TransactionState::default()
                .with_transactional_id(text(&of.transactional_id).into())
                .with_producer_id(of.producer_id.0.into())
                .with_transaction_state(text(of.state))
        });
        let known = TransactionState::ALL.map(text);
        let unknown = states.iter().filter(|name| !known.contains(name));
        kafka::ListTransactionsResponse::default()
            .with_unknown_state_filters(unknown.cloned().collect())
            .with_transaction_states(transactions.collect())
    })
}

pub(super) fn describe_producers(
    cx: Context<'_>,
    call: Call,
    incoming: kafka::DescribeProducersRequest,
) -> Plan<kafka::DescribeProducersResponse> {
    let topics = incoming.topics.into_iter().map(|of| (of.name, of.partition_indexes));
    let (layout, known) = Layout::resolve_distinct(cx, topics, |index| *index);
    let request = core::DescribeProducersRequest {
        partitions: known.into_iter().map(|(partition, _)| partition).collect(),
    };
    Plan::send(request, move |cx, reply: core::DescribeProducersResponse| {
        let results = reply.partitions.into_iter();
        let results = results.map(|(id, result)| (id, result.map_err(|error| cx.error_at(call.broker, id, error))));
        kafka::DescribeProducersResponse::default().with_topics(layout.fill(
            results,
            |topic| cx.topic_denial(Operation::Read, topic).map(Err),
            |index, result| {
                let partition = PartitionResponse::default().with_partition_index(index);
                match result {
                    Some(Ok(producers)) => partition.with_active_producers(producers.iter().map(producer).collect()),
                    Some(Err(error)) => partition.with_error_code(by_name(*error)),
                    None => partition.with_error_code(UNKNOWN_PARTITION),
                }
            },
            |name, mut partitions| {
                if !TopicName::from(name.as_str()).is_legal() {
                    for partition in &mut partitions {
                        partition.error_code = ErrorCode::InvalidTopic as i16;
                    }
                }
                TopicResponse::default().with_name(name).with_partitions(partitions)
            },
        ))
    })
}

fn producer(producer: &ActiveProducer) -> ProducerState {
    ProducerState::default()
        .with_producer_id(producer.producer_id.0.into())
        .with_producer_epoch(producer.producer_epoch.0.into())
        .with_last_sequence(producer.last_sequence.0)
        .with_last_timestamp(producer.last_timestamp.0)
        .with_coordinator_epoch(producer.coordinator_epoch.0)
        .with_current_txn_start_offset(producer.current_txn_start_offset.map_or(-1, |offset| offset.0))
}
