//! Steps that send single requests about a topic and its first partition.

use broker_core::protocol::{BatchBuilder, RecordBatch};
use broker_core::types::{ProducerEpoch, ProducerId, Sequence, Timestamp};
use kafka_protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::describe_topic_partitions_request::TopicRequest;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    ApiVersionsRequest, BrokerId, CreateTopicsRequest, DeleteRecordsRequest, DeleteTopicsRequest,
    DescribeTopicPartitionsRequest, FetchRequest, FetchResponse, IncrementalAlterConfigsRequest, InitProducerIdRequest,
    ListOffsetsRequest, MetadataRequest, ProduceRequest, ProduceResponse,
};

use crate::experiments::context::{Call, Outcome, WALL_CLOCK, check, exchange, listed, ok, text};

pub const EARLIEST: i64 = -2;
pub const LATEST: i64 = -1;
pub const CORRUPT: &str = "CORRUPT_MESSAGE";
const TIMEOUT_MS: i32 = 30_000;
const TOPIC_RESOURCE: i8 = 2;

pub fn sorted(mut brokers: Vec<BrokerId>) -> String {
    brokers.sort();
    listed(brokers.iter().map(|broker| broker.0))
}

pub async fn create(call: &Call) -> Outcome {
    let replicas = call.option("replicas").unwrap_or("1").split(',');
    let replicas = replicas.map(|broker| BrokerId(broker.parse().unwrap())).collect();
    let assignment = CreatableReplicaAssignment::default().with_broker_ids(replicas);
    let assignments = (0..call.number("partitions", 1)).map(|index| assignment.clone().with_partition_index(index));
    let config = |(key, value)| CreatableTopicConfig::default().with_name(key).with_value(value);
    let mut topic = CreatableTopic::default()
        .with_name(call.topic())
        .with_num_partitions(-1)
        .with_replication_factor(-1)
        .with_assignments(assignments.collect())
        .with_configs(call.settings().map(config).collect());
    if let Some(factor) = call.option("factor") {
        topic.assignments.clear();
        (topic.num_partitions, topic.replication_factor) = (call.number("partitions", 1), factor.parse().unwrap());
    }
    let request = CreateTopicsRequest::default()
        .with_topics(vec![topic])
        .with_timeout_ms(TIMEOUT_MS);
    check(call.request(5, &request).await?.topics[0].error_code)?;
    call.retry(async || list_offset(call, LATEST).await).await;
    Ok(ok())
}

pub async fn delete(call: &Call) -> Outcome {
    let request = DeleteTopicsRequest::default().with_topic_names(vec![call.topic()]);
    check(call.request(4, &request.with_timeout_ms(TIMEOUT_MS)).await?.responses[0].error_code)
}

pub async fn alter(call: &Call) -> Outcome {
    let config = |(key, value)| AlterableConfig::default().with_name(key).with_value(value);
    let resource = AlterConfigsResource::default()
        .with_resource_type(TOPIC_RESOURCE)
        .with_resource_name(call.topic())
        .with_configs(call.settings().map(config).collect());
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    check(call.request(1, &request).await?.responses[0].error_code)
}

pub async fn brokers(call: &Call) -> Outcome {
    let response = call
        .request(9, &MetadataRequest::default().with_topics(Some(Vec::new())))
        .await?;
    Ok(sorted(response.brokers.iter().map(|broker| broker.node_id).collect()))
}

pub async fn size(call: &Call) -> Outcome {
    let partitions = call.metadata().await?.partitions;
    Ok(format!("{}x{}", partitions.len(), partitions[0].replica_nodes.len()))
}

pub async fn elr(call: &Call) -> Outcome {
    let topics = vec![TopicRequest::default().with_name(call.topic())];
    let request = DescribeTopicPartitionsRequest::default().with_topics(topics);
    let mut topic = call.request(0, &request).await?.topics.remove(0);
    check(topic.error_code)?;
    Ok(sorted(
        topic.partitions.remove(0).eligible_leader_replicas.unwrap_or_default(),
    ))
}

pub async fn init_producer_id(call: &Call) -> Outcome<i64> {
    let response = call
        .request(1, &InitProducerIdRequest::default().with_transactional_id(None))
        .await?;
    check(response.error_code).map(|_| response.producer_id.0)
}

pub async fn produce(call: &Call) -> Outcome {
    let is_idempotent = call.option("sequence").is_some();
    if is_idempotent && call.context.producer_id.get().is_none() {
        call.context.producer_id.set(Some(init_producer_id(call).await?));
    }
    let producer_id = call.context.producer_id.get().filter(|_| is_idempotent);
    append(call, &call.words[0], producer_id).await.map(|_| ok())
}

/// Sends the comma-separated `records` as one batch.
pub async fn append(call: &Call, records: &str, producer_id: Option<i64>) -> Outcome<ProduceResponse> {
    let timestamp = WALL_CLOCK + call.context.host.now().as_millis() as i64 - i64::from(call.number("age", 0));
    let mut builder = BatchBuilder::new();
    for record in records.split(',') {
        let parts: [&str; 2] = record.split_once(':').unwrap_or(("", record)).into();
        let [key, value] = parts.map(|part| (!part.is_empty()).then_some(part.as_bytes()));
        builder.push(Timestamp(timestamp), key, value, &[]);
    }
    let mut batch = builder.build();
    if let Some(id) = producer_id {
        batch.set_producer(ProducerId(id), ProducerEpoch(0), Sequence(call.number("sequence", 0)));
    }
    let partitions = vec![PartitionProduceData::default().with_records(Some(batch.bytes().clone()))];
    let request = ProduceRequest::default()
        .with_acks(call.number("acks", -1) as i16)
        .with_timeout_ms(call.number("timeout", TIMEOUT_MS))
        .with_topic_data(vec![
            TopicProduceData::default()
                .with_partition_data(partitions)
                .with_name(call.topic()),
        ]);
    let response = call.request_leader(9, &request).await?;
    check(response.responses[0].partition_responses[0].error_code).map(|_| response)
}

/// Fetches from `offset` until no more records arrive, and lists their values.
pub async fn values(call: &Call, mut offset: i64) -> Outcome {
    let mut all = Vec::new();
    loop {
        let (values, next) = fetch(call, offset).await?;
        if next == offset {
            return Ok(listed(all));
        }
        all.extend(values);
        offset = next;
    }
}

/// Sends one Fetch, and returns its values and the next offset to fetch.
pub async fn fetch(call: &Call, offset: i64) -> Outcome<(Vec<String>, i64)> {
    read_batches(fetch_response(call, offset).await?, offset)
}

pub async fn fetch_size(call: &Call) -> Outcome {
    let response = fetch_response(call, call.number("offset", 0).into()).await?;
    let partition = &response.responses[0].partitions[0];
    check(partition.error_code)?;
    Ok(partition.records.as_deref().unwrap_or_default().len().to_string())
}

pub async fn redirect(call: &Call) -> Outcome {
    let response = fetch_response(call, call.number("offset", 0).into()).await?;
    let partition = &response.responses[0].partitions[0];
    check(partition.error_code)?;
    Ok(listed(u32::try_from(partition.preferred_read_replica.0)))
}

pub async fn fetch_response(call: &Call, offset: i64) -> Outcome<FetchResponse> {
    let partition = FetchPartition::default()
        .with_partition_max_bytes(call.number("max_bytes", 1 << 20))
        .with_fetch_offset(offset);
    let request = FetchRequest::default()
        .with_topics(vec![
            FetchTopic::default()
                .with_partitions(vec![partition])
                .with_topic(call.topic()),
        ])
        .with_max_wait_ms(call.number("wait", 0))
        .with_min_bytes(call.number("min_bytes", 1))
        .with_max_bytes(call.number("response_bytes", i32::MAX))
        .with_rack_id(text(call.option("rack").unwrap_or_default()));
    call.request_leader(12, &request).await
}

pub fn read_batches(response: FetchResponse, mut offset: i64) -> Outcome<(Vec<String>, i64)> {
    // A throttled response is empty.
    let Some(partition) = response.responses.into_iter().flat_map(|topic| topic.partitions).next() else {
        return Ok((Vec::new(), offset));
    };
    check(partition.error_code)?;
    let (mut bytes, mut values) = (partition.records.unwrap_or_default(), Vec::new());
    while has_complete_batch(&bytes) {
        let batch = RecordBatch::parse(&bytes).map_err(|_| CORRUPT)?;
        for record in batch.records() {
            values.push(String::from_utf8_lossy(record.unwrap().value.as_deref().unwrap_or(b"null")).into_owned());
        }
        bytes = bytes.slice(batch.size() as usize..);
        offset = batch.next_offset().0;
    }
    Ok((values, offset))
}

/// Whether `bytes` begins with a complete batch, going by the length field after the base offset. A response's last
/// batch may be cut off.
fn has_complete_batch(bytes: &[u8]) -> bool {
    let after_offset = bytes.get(size_of::<i64>()..).and_then(<[u8]>::split_first_chunk);
    after_offset.is_some_and(|(length, rest)| rest.len() >= u32::from_be_bytes(*length) as usize)
}

pub async fn list_offset(call: &Call, timestamp: i64) -> Outcome<i64> {
    let partitions = vec![ListOffsetsPartition::default().with_timestamp(timestamp)];
    let topic = ListOffsetsTopic::default()
        .with_name(call.topic())
        .with_partitions(partitions);
    let request = ListOffsetsRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_topics(vec![topic]);
    let partition = &call.request_leader(5, &request).await?.topics[0].partitions[0];
    check(partition.error_code).map(|_| partition.offset)
}

pub async fn delete_records(call: &Call) -> Outcome {
    let partitions = vec![DeleteRecordsPartition::default().with_offset(call.words[0].parse().unwrap())];
    let request = DeleteRecordsRequest::default()
        .with_topics(vec![
            DeleteRecordsTopic::default()
                .with_name(call.topic())
                .with_partitions(partitions),
        ])
        .with_timeout_ms(call.number("timeout", TIMEOUT_MS));
    check(call.request_leader(1, &request).await?.topics[0].partitions[0].error_code)
}

pub async fn idle(call: &Call) -> Outcome {
    let connection = call.context.connect(call.context.via.get())?;
    exchange(&connection, call.client_id(), 0, &ApiVersionsRequest::default()).await?;
    connection.receive().await;
    Ok(ok())
}
