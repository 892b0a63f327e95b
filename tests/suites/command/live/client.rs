//! A minimal Kafka client that sends exactly the requests that a test specifies.

use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use broker_core::protocol::{BatchBuilder, RecordBatch};
use broker_core::types::Timestamp;
use bytes::Bytes;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    FetchRequest, FindCoordinatorRequest, ListOffsetsRequest, MetadataRequest, MetadataResponse, OffsetCommitRequest,
    OffsetFetchRequest, ProduceRequest, RequestHeader, ResponseHeader,
};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes};

use super::eventually;

/// A connection, and the index of the partition that the client reads and commits.
pub struct Client(pub TcpStream, i32);

impl From<TcpStream> for Client {
    fn from(stream: TcpStream) -> Client {
        Client(stream, 0)
    }
}

pub fn text<T: From<StrBytes>>(text: &str) -> T {
    StrBytes::from_string(text.to_owned()).into()
}

/// A batch with one record per value. Each record's key equals its value.
pub fn batch(values: &[&str]) -> RecordBatch {
    let mut batch = BatchBuilder::new();
    for value in values {
        batch.push(
            Timestamp(1_700_000_000_000),
            Some(value.as_bytes()),
            Some(value.as_bytes()),
            &[],
        );
    }
    batch.build()
}

/// A Produce request for partition 0.
pub fn produce(topic: &str, acks: i16, batch: &RecordBatch) -> ProduceRequest {
    let data = PartitionProduceData::default().with_records(Some(batch.bytes().clone()));
    let topic = TopicProduceData::default()
        .with_name(text(topic))
        .with_partition_data(vec![data]);
    ProduceRequest::default()
        .with_acks(acks)
        .with_timeout_ms(30_000)
        .with_topic_data(vec![topic])
}

impl Client {
    pub fn connect(address: &str) -> Client {
        let stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        Client::from(stream)
    }

    pub fn reading(self, partition: i32) -> Client {
        Client(self.0, partition)
    }

    pub fn send<R: Request>(&mut self, version: i16, request: &R) {
        let header = RequestHeader::default()
            .with_request_api_key(R::KEY)
            .with_request_api_version(version);
        let mut frame = Vec::new();
        header
            .with_client_id(Some(text("tests")))
            .encode(&mut frame, R::header_version(version))
            .unwrap();
        request.encode(&mut frame, version).unwrap();
        self.0
            .write_all(&[&(frame.len() as u32).to_be_bytes(), &frame[..]].concat())
            .unwrap();
    }

    pub fn receive<R: Request>(&mut self, version: i16) -> io::Result<R::Response> {
        let mut size = [0; 4];
        self.0.read_exact(&mut size)?;
        let mut frame = vec![0; u32::from_be_bytes(size) as usize];
        self.0.read_exact(&mut frame)?;
        let mut frame = Bytes::from(frame);
        ResponseHeader::decode(&mut frame, R::Response::header_version(version)).unwrap();
        Ok(R::Response::decode(&mut frame, version).unwrap())
    }

    pub fn call<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        self.send(version, request);
        self.receive::<R>(version).unwrap()
    }

    /// Whether the broker closes the connection without a response.
    pub fn is_closed(&mut self) -> bool {
        matches!(
            self.0.read(&mut [0]).map_err(|error| error.kind()),
            Ok(0) | Err(io::ErrorKind::ConnectionReset)
        )
    }

    /// Produces a batch, and returns its base offset or the error code.
    pub fn produce(&mut self, topic: &str, acks: i16, batch: &RecordBatch) -> Result<i64, i16> {
        let response = self.call(9, &produce(topic, acks, batch));
        let result = &response.responses[0].partition_responses[0];
        if result.error_code == 0 {
            Ok(result.base_offset)
        } else {
            Err(result.error_code)
        }
    }

    /// Fetches the values in the client's partition, starting at offset `from`. An error gives an empty list.
    pub fn fetch(&mut self, topic: &str, from: i64) -> Vec<String> {
        self.try_fetch(topic, from).unwrap_or_default()
    }

    /// Like `fetch`, but returns the error code on failure.
    pub fn try_fetch(&mut self, topic: &str, from: i64) -> Result<Vec<String>, i16> {
        let partition = FetchPartition::default()
            .with_partition(self.1)
            .with_fetch_offset(from)
            .with_partition_max_bytes(1 << 20);
        let topic = FetchTopic::default()
            .with_topic(text(topic))
            .with_partitions(vec![partition]);
        let response = self.call(
            12,
            &FetchRequest::default()
                .with_max_wait_ms(50)
                .with_min_bytes(1)
                .with_topics(vec![topic]),
        );
        let result = &response.responses[0].partitions[0];
        if result.error_code != 0 {
            return Err(result.error_code);
        }
        let mut bytes = result.records.clone().unwrap();
        let mut values = Vec::new();
        while let Ok(batch) = RecordBatch::parse(&bytes) {
            let records = batch
                .records()
                .map(Result::unwrap)
                .filter(|record| record.offset.0 >= from);
            values.extend(records.map(|record| String::from_utf8(record.value.unwrap().to_vec()).unwrap()));
            bytes = bytes.slice(batch.size() as usize..);
        }
        Ok(values)
    }

    pub fn metadata(&mut self, topic: &str) -> MetadataResponse {
        let topic = MetadataRequestTopic::default().with_name(Some(text(topic)));
        self.call(9, &MetadataRequest::default().with_topics(Some(vec![topic])))
    }

    /// Reconnects to the leader of the client's partition, if there is one.
    pub fn follow_leader(&mut self, topic: &str) {
        let metadata = self.metadata(topic);
        let mut partitions = metadata.topics[0].partitions.iter();
        let leader =
            partitions.find_map(|partition| (partition.partition_index == self.1).then_some(partition.leader_id));
        if let Some(broker) = metadata.brokers.iter().find(|broker| Some(broker.node_id) == leader) {
            *self = Client::connect(&format!("{}:{}", broker.host, broker.port)).reading(self.1);
        }
    }

    /// The log start offset of the client's partition.
    pub fn earliest(&mut self, topic: &str) -> i64 {
        const EARLIEST: i64 = -2;
        let topic = ListOffsetsTopic::default().with_name(text(topic)).with_partitions(vec![
            ListOffsetsPartition::default()
                .with_partition_index(self.1)
                .with_timestamp(EARLIEST),
        ]);
        let request = ListOffsetsRequest::default()
            .with_replica_id((-1).into())
            .with_topics(vec![topic]);
        self.call(6, &request).topics[0].partitions[0].offset
    }

    /// Connects to the group's coordinator, and waits until it has loaded the group.
    pub fn coordinator(&mut self, group: &str) -> Client {
        let found = eventually("the group has a coordinator", || {
            Some(self.call(2, &FindCoordinatorRequest::default().with_key(text(group))))
                .filter(|found| found.error_code == 0)
        });
        let mut coordinator = Client::connect(&format!("{}:{}", found.host, found.port)).reading(self.1);
        eventually("the coordinator has loaded", || {
            coordinator.committed(group, "orders").ok()
        });
        coordinator
    }

    /// Commits an offset for the client's partition, and returns the error code. `member` is the member id and
    /// generation, or `None` to commit from outside the group.
    pub fn commit(&mut self, group: &str, member: Option<(&str, i32)>, topic: &str, offset: i64) -> i16 {
        let partition = OffsetCommitRequestPartition::default()
            .with_partition_index(self.1)
            .with_committed_offset(offset);
        let topic = OffsetCommitRequestTopic::default()
            .with_name(text(topic))
            .with_partitions(vec![partition]);
        let (member, generation) = member.unwrap_or(("", -1));
        let request = OffsetCommitRequest::default()
            .with_group_id(text(group))
            .with_member_id(text(member));
        let request = request
            .with_generation_id_or_member_epoch(generation)
            .with_topics(vec![topic]);
        self.call(8, &request).topics[0].partitions[0].error_code
    }

    /// The committed offset of the client's partition, or the error code.
    pub fn committed(&mut self, group: &str, topic: &str) -> Result<i64, i16> {
        let topic = OffsetFetchRequestTopic::default()
            .with_name(text(topic))
            .with_partition_indexes(vec![self.1]);
        let response = self.call(
            7,
            &OffsetFetchRequest::default()
                .with_group_id(text(group))
                .with_topics(Some(vec![topic])),
        );
        if response.error_code == 0 {
            Ok(response.topics[0].partitions[0].committed_offset)
        } else {
            Err(response.error_code)
        }
    }
}
