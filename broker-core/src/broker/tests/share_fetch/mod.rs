//! Share fetches and acknowledgements on three brokers, with a real share coordinator.

mod dead_letters;
mod delivery;
mod sessions;

use alloc::string::ToString;

use super::*;
use crate::config::{AcquireMode, ConfigChange, KafkaVersion};
use crate::fixtures;
use crate::protocol::AcknowledgeType::{Accept, Reject, Release, Renew};
use crate::protocol::*;
use crate::trace::{RecordCause, SharePartitionChange};
use crate::types::{StateEpoch, Timestamp};

const GROUP: &str = "workers";
const EARLIEST: (&str, &str) = ("share.auto.offset.reset", "earliest");

/// A topic of one partition, whose state the share coordinator has initialised for [`GROUP`].
struct Queue {
    cluster: Cluster,
    jobs: TopicPartition,
    leader: u32,
    /// The next session epoch, by member number. A member uses the connection with the same number.
    epochs: SortedMap<u64, ShareSessionEpoch>,
}

fn config() -> BrokerConfig {
    BrokerConfig {
        share_coordinator_state_topic_num_partitions: 1,
        ..BrokerConfig::of(KafkaVersion::V4_4)
    }
}

impl Queue {
    fn new(config: BrokerConfig, group_configs: &[(&str, &str)]) -> Queue {
        let mut cluster = Cluster::with(config, Quirks::NONE, 1);
        let mut queue = Queue {
            jobs: cluster.create_topic("jobs"),
            cluster,
            leader: 1,
            epochs: SortedMap::new(),
        };
        queue.leader = queue.locate("jobs").1;
        queue.configure(ConfigResource::Group, GROUP, group_configs);
        let create_state_topic = FindCoordinatorRequest {
            group: alloc::format!("{GROUP}:{}:0", queue.jobs.topic).as_str().into(),
            key_type: CoordinatorType::Share,
        };
        queue.cluster.request(1, create_state_topic);
        queue.cluster.pass(2 * SECOND);
        queue.initialize(StateEpoch(1), None);
        queue
    }

    fn initialize(&mut self, epoch: StateEpoch, start: Option<Offset>) {
        let request = InitializeShareGroupStateRequest {
            group: GROUP.into(),
            partitions: [(self.jobs, epoch, start)].into(),
        };
        let (_, coordinator) = self.locate(TopicName::SHARE_GROUP_STATE);
        assert_eq!(self.cluster.request(coordinator, request).errors(), []);
    }

    fn configure(&mut self, resource: ConfigResource, name: &str, configs: &[(&str, &str)]) {
        let change = |&(key, value): &(&str, &str)| (key.into(), ConfigChange::Set(value.into()));
        let request = fixtures::alter_configs(resource, name.into(), configs.iter().map(change).collect());
        assert_eq!(self.cluster.request(self.leader, request).errors(), []);
        self.cluster.pass(SECOND);
    }

    /// The first partition of a topic, and its leader.
    fn locate(&mut self, topic: &str) -> (TopicPartition, u32) {
        let request = fixtures::metadata(Some([topic.into()].into()));
        let response: MetadataResponse = self.call(100, request);
        let topic = &response.topics[0];
        (
            TopicPartition::new(topic.id.unwrap(), 0),
            topic.partitions[0].leader.unwrap().0,
        )
    }

    fn call<T: TryFrom<Response, Error = ApiKey>>(&mut self, connection: u64, request: impl Into<Request>) -> T {
        let id = self.cluster.send_over(connection, self.leader, request);
        self.cluster.wait(id, 60 * SECOND).unwrap().try_into().unwrap()
    }

    fn batch(&self, values: &[&str]) -> RecordBatch {
        let mut batch = BatchBuilder::new();
        let now: Timestamp = Now::at(self.cluster.now).wall;
        for value in values {
            batch.push(now, Some(b"key"), Some(value.as_bytes()), &[]);
        }
        batch.build()
    }

    fn produce(&mut self, values: &[&str]) {
        self.append(self.batch(values), None);
    }

    fn append(&mut self, batch: RecordBatch, transaction: Option<ProduceTransaction>) {
        let request = ProduceRequest {
            transaction,
            ..fixtures::produce(Acks::All, 30 * SECOND, [(self.jobs, batch)].into())
        };
        assert_eq!(self.cluster.request(self.leader, request).errors(), []);
    }

    /// Builds the member's next ShareFetch request.
    fn request(&mut self, member: u64) -> ShareFetchRequest {
        let epoch = self.epochs.entry(member).or_insert(ShareSessionEpoch::INITIAL);
        ShareFetchRequest {
            group: GROUP.into(),
            member: member.to_string().as_str().into(),
            session_epoch: core::mem::replace(epoch, epoch.next()),
            max_wait_ms: 500,
            min_bytes: 1,
            max_bytes: 1 << 20,
            max_records: 500,
            batch_size: 500,
            acquire_mode: AcquireMode::BatchOptimized,
            is_renew_ack: false,
            partitions: [(self.jobs, Vec::new())].into(),
            forgotten: Vec::new(),
        }
    }

    fn fetch_with(&mut self, member: u64, change: impl FnOnce(&mut ShareFetchRequest)) -> ShareFetchResponse {
        let mut request = self.request(member);
        change(&mut request);
        self.call(member, request)
    }

    fn fetch(&mut self, member: u64) -> Vec<(i64, i64, u16)> {
        acquired(self.fetch_with(member, |_| {}).into())
    }

    /// Acknowledges offsets from `first` on, one for each type.
    fn acknowledge(&mut self, member: u64, first: i64, types: &[AcknowledgeType]) -> Vec<ErrorCode> {
        let fetch = self.request(member);
        let request = ShareAcknowledgeRequest {
            group: fetch.group,
            member: fetch.member,
            session_epoch: fetch.session_epoch,
            is_renew_ack: types.contains(&Renew),
            partitions: [(self.jobs, acknowledgements(first, types))].into(),
        };
        Response::ShareAcknowledge(self.call(member, request)).errors()
    }

    fn kill_leader(&mut self) {
        self.cluster.kill(self.leader);
        self.cluster.pass(20 * SECOND);
        self.leader = self.leader % 3 + 1;
        self.leader = self.locate("jobs").1;
        self.epochs.clear();
    }

    /// Forges an error response to every request of this API that a broker sends.
    fn refuse(&mut self, api: ApiKey, error: ErrorCode) {
        let forge = move |request: &Request| (request.api_key() == api).then(|| request.error_response(error));
        self.cluster.forger = Some(Box::new(forge));
    }

    fn changes(&self) -> impl DoubleEndedIterator<Item = &SharePartitionChange> {
        self.cluster.events.iter().filter_map(|(_, event)| match event {
            Event::SharePartitionChanged(event) => Some(&event.change),
            _ => None,
        })
    }

    fn last_cause(&self) -> Option<RecordCause> {
        self.changes().rev().find_map(|change| match change {
            SharePartitionChange::Records(records) => Some(records.cause),
            _ => None,
        })
    }
}

fn acknowledgements(first: i64, types: &[AcknowledgeType]) -> Vec<AcknowledgementBatch> {
    let batch = AcknowledgementBatch {
        first_offset: Offset(first),
        last_offset: Offset(first + types.len() as i64 - 1),
        types: types.into(),
    };
    [batch].into()
}

/// The first offset, last offset and delivery count of each range in a successful response.
fn acquired(response: Response) -> Vec<(i64, i64, u16)> {
    assert_eq!(response.errors(), []);
    let results = ShareFetchResponse::try_from(response).unwrap().partitions;
    let ranges = results.iter().flat_map(|result| &result.acquired);
    ranges
        .map(|range| (range.first_offset.0, range.last_offset.0, range.delivery_count))
        .collect()
}
