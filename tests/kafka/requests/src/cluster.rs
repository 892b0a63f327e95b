//! Connections to a cluster, and waiting for its brokers to agree.

use std::collections::BTreeMap;
use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime};

use bytes::{Buf, Bytes};
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{self as kafka, RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes};
use serde_json::Value;
use wire::OldVersion;

use crate::tree::{self, int, items, string};

/// The timeout for every wait. Only a broken cluster reaches it.
const TIMEOUT: Duration = Duration::from_secs(90);
pub(crate) const CLIENT_ID: &str = "requests";
pub(crate) const BROKERS: [i32; 3] = [1, 2, 3];
pub(crate) const TOPIC_RESOURCE: i8 = 2;
pub(crate) const BROKER_RESOURCE: i8 = 4;
pub(crate) const GROUP_RESOURCE: i8 = 32;
/// The key types of FindCoordinator.
pub(crate) const GROUP_KEY: i8 = 0;
pub(crate) const TRANSACTION_KEY: i8 = 1;
const SHARE_KEY: i8 = 2;

/// The first and last version of each API, by its key.
pub type Versions = BTreeMap<i16, (i16, i16)>;

/// Whether `versions` are the API versions of Kafka 3.9.
pub(crate) fn is_kafka_3_9(versions: &Versions) -> bool {
    versions[&(kafka::ApiKey::CreateTopics as i16)].0 == 0
}

pub(crate) fn text<T: From<StrBytes>>(text: impl ToString) -> T {
    StrBytes::from_string(text.to_string()).into()
}

/// Polls until `attempt` returns something.
pub(crate) fn wait_for<T>(what: &str, mut attempt: impl FnMut() -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        if let Some(result) = attempt() {
            return result;
        }
        assert!(start.elapsed() < TIMEOUT, "timed out waiting for {what}");
        std::thread::sleep(Duration::from_millis(10) + (start.elapsed() / 2).min(Duration::from_millis(200)));
    }
}

/// Encodes a request without its size prefix. For a version that does not exist, the body is encoded in the nearest
/// version that does.
pub(crate) fn frame<R: Request>(version: i16, request: &R) -> Vec<u8> {
    let nearest = version.clamp(R::VERSIONS.min, R::VERSIONS.max);
    let header = RequestHeader::default()
        .with_request_api_key(R::KEY)
        .with_request_api_version(version)
        .with_client_id(Some(text(CLIENT_ID)));
    let mut frame = Vec::new();
    let encoded = header.encode(&mut frame, R::header_version(nearest));
    let header_size = frame.len();
    let encoded = encoded.and_then(|()| request.encode(&mut frame, nearest));
    encoded.unwrap_or_else(|error| panic!("failed to encode version {version} of API {}: {error}", R::KEY));
    if let Some(old) = OldVersion::of(R::KEY, version) {
        let body = frame.split_off(header_size);
        frame.extend(old.downgrade_request(&body).expect("it was just encoded"));
    }
    frame
}

pub(crate) struct Connection(TcpStream);

impl Connection {
    fn open(address: &str) -> Connection {
        let open = TcpStream::connect(address).and_then(|stream| {
            stream.set_nodelay(true)?;
            stream.set_read_timeout(Some(TIMEOUT))?;
            Ok(Connection(stream))
        });
        open.unwrap_or_else(|error| panic!("failed to connect to {address}: {error}"))
    }

    /// Sends frames in one write. If the broker has closed the connection, the next read detects it.
    pub fn send(&mut self, frames: &[Vec<u8>]) {
        let sized = |frame: &Vec<u8>| [&(frame.len() as u32).to_be_bytes(), &frame[..]].concat();
        let _ = self.0.write_all(&frames.iter().flat_map(sized).collect::<Vec<u8>>());
    }

    /// Reads the next raw response, without its size prefix.
    pub fn receive_frame(&mut self) -> std::io::Result<Bytes> {
        let mut size = [0; 4];
        self.0.read_exact(&mut size)?;
        let mut frame = vec![0; u32::from_be_bytes(size) as usize];
        self.0.read_exact(&mut frame)?;
        Ok(frame.into())
    }

    /// The next response as an object, or a string that says why there is none.
    pub fn receive<R: Request<Response: std::fmt::Debug>>(&mut self, mut version: i16) -> Value {
        let mut frame = match self.receive_frame() {
            Ok(frame) => frame,
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {
                return "silent".into();
            }
            Err(_) => return "closed".into(),
        };
        let header = ResponseHeader::decode(&mut frame, R::Response::header_version(version));
        if let Some(old) = OldVersion::of(R::KEY, version) {
            frame = old.upgrade_response(&frame).unwrap_or_default();
            version = old.successor;
        }
        match header.and_then(|_| R::Response::decode(&mut frame, version)) {
            Ok(response) if !frame.has_remaining() => tree::of(&response),
            _ => "undecodable".into(),
        }
    }

    pub fn call<R: Request<Response: std::fmt::Debug>>(&mut self, version: i16, request: &R) -> Value {
        self.send(&[frame(version, request)]);
        self.receive::<R>(version)
    }

    /// Whether a read would return at once.
    pub fn is_readable(&self) -> bool {
        let peeked = self.0.set_nonblocking(true).and_then(|()| self.0.peek(&mut [0]));
        let _ = self.0.set_nonblocking(false);
        !peeked.is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
    }
}

/// Brokers 1 to 3 of Kafka or Trial, shared by the sequences that run on them.
pub struct Cluster {
    pub(crate) addresses: BTreeMap<i32, String>,
    /// Keeps this run's names distinct from those of earlier runs.
    nonce: u64,
    prefixes: AtomicU64,
    /// The last marker value that [`Cluster::await_metadata`] began to write, over `marker_connections`.
    marker: AtomicU64,
    marker_connections: Mutex<Vec<Connection>>,
    /// Held by the sequence that has changed the configs of brokers.
    pub(crate) broker_configs: Mutex<()>,
}

impl Cluster {
    /// Connects to a cluster, and waits until it coordinates groups and transactions.
    ///
    /// # Panics
    /// If it cannot be reached or does not have brokers 1 to 3.
    pub fn connect(bootstrap: &str) -> Cluster {
        let mut first = Connection::open(bootstrap.split(',').next().unwrap_or_default());
        let addresses = wait_for("brokers 1 to 3", || {
            let metadata = first.call(12, &kafka::MetadataRequest::default());
            let address = |of: &Value| (int(&of["node_id"]), format!("{}:{}", string(&of["host"]), of["port"]));
            let addresses: BTreeMap<i32, String> = items(&metadata["brokers"]).iter().map(address).collect();
            addresses.keys().eq(&BROKERS).then_some(addresses)
        });
        let cluster = Cluster {
            marker_connections: Mutex::new(addresses.values().map(|address| Connection::open(address)).collect()),
            addresses,
            nonce: now() as u64 % (1 << 32),
            prefixes: AtomicU64::new(0),
            marker: AtomicU64::new(0),
            broker_configs: Mutex::default(),
        };
        let topic = CreatableTopic::default().with_name(cluster.marker_topic());
        let topic = topic.with_num_partitions(1).with_replication_factor(1);
        first.call(7, &kafka::CreateTopicsRequest::default().with_topics(vec![topic]));
        coordinator(&mut first, GROUP_KEY, "");
        coordinator(&mut first, TRANSACTION_KEY, "");
        if cluster.has_share_groups() {
            share_coordinator(&mut first);
        }
        cluster.await_metadata();
        for broker in BROKERS {
            let mut connection = cluster.open(broker);
            wait_for("coordinators and producer ids", || {
                let groups = connection.call(4, &kafka::ListGroupsRequest::default());
                let producer = connection.call(4, &kafka::InitProducerIdRequest::default().with_transactional_id(None));
                let transactions = connection.call(0, &kafka::ListTransactionsRequest::default());
                [groups, producer, transactions]
                    .iter()
                    .all(|of| of["error_code"] == 0)
                    .then_some(())
            });
        }
        cluster
    }

    /// The API versions that the cluster advertises.
    pub fn versions(&self) -> Versions {
        let response = self.open(1).call(0, &kafka::ApiVersionsRequest::default());
        let api = |of: &Value| {
            let [key, min, max] = ["api_key", "min_version", "max_version"].map(|field| int(&of[field]) as i16);
            (key, (min, max))
        };
        items(&response["api_keys"]).iter().map(api).collect()
    }

    /// Whether share groups are enabled.
    pub fn has_share_groups(&self) -> bool {
        let request = kafka::ApiVersionsRequest::default()
            .with_client_software_name(text(CLIENT_ID))
            .with_client_software_version(text("1"));
        let response = self.open(1).call(4, &request);
        items(&response["finalized_features"])
            .iter()
            .any(|feature| feature["name"] == "share.version")
    }

    pub(crate) fn open(&self, broker: i32) -> Connection {
        Connection::open(&self.addresses[&broker])
    }

    /// A new, unique prefix for names. All prefixes have the same length, so that they do not affect message sizes.
    pub(crate) fn prefix(&self) -> String {
        let number = self.prefixes.fetch_add(1, Ordering::Relaxed);
        format!("r{:08x}{number:06x}-", self.nonce)
    }

    pub(crate) fn marker_topic<T: From<StrBytes>>(&self) -> T {
        text(format!("marker-{:08x}", self.nonce))
    }

    /// Waits until every broker has acted on every change of metadata so far.
    ///
    /// Writes a marker value into a topic config and waits until all brokers report it. A broker reports a change
    /// before it acts on it, so this is done twice. Concurrent callers share the markers.
    pub(crate) fn await_metadata(&self) {
        let target = self.marker.load(Ordering::SeqCst) + 2;
        let mut connections = self.marker_connections.lock().expect("no other sequence has failed");
        while self.marker.load(Ordering::SeqCst) < target {
            let value = (self.marker.fetch_add(1, Ordering::SeqCst) + 1).to_string();
            let key: StrBytes = text("delete.retention.ms");
            let config = AlterableConfig::default().with_name(key.clone());
            let change = AlterConfigsResource::default()
                .with_resource_type(TOPIC_RESOURCE)
                .with_resource_name(self.marker_topic())
                .with_configs(vec![config.with_value(Some(text(&value)))]);
            let change = kafka::IncrementalAlterConfigsRequest::default().with_resources(vec![change]);
            wait_for("the controller", || {
                (connections[0].call(1, &change)["responses"][0]["error_code"] == 0).then_some(())
            });
            let read = DescribeConfigsResource::default()
                .with_resource_type(TOPIC_RESOURCE)
                .with_resource_name(self.marker_topic())
                .with_configuration_keys(Some(vec![key]));
            let read = kafka::DescribeConfigsRequest::default().with_resources(vec![read]);
            for connection in connections.iter_mut() {
                wait_for("metadata to reach a broker", || {
                    (connection.call(4, &read)["results"][0]["configs"][0]["value"] == *value).then_some(())
                });
            }
        }
    }
}

pub(crate) fn coordinator(connection: &mut Connection, key_type: i8, key: &str) -> i32 {
    let request = kafka::FindCoordinatorRequest::default()
        .with_key_type(key_type)
        .with_key(text(key));
    wait_for("a coordinator", || {
        let found = connection.call(3, &request);
        (found["error_code"] == 0).then(|| int(&found["node_id"]))
    })
}

/// The share coordinator's broker id. The share state topic has one partition, so every key has the same coordinator.
pub(crate) fn share_coordinator(connection: &mut Connection) -> i32 {
    let request = kafka::FindCoordinatorRequest::default()
        .with_key_type(SHARE_KEY)
        .with_coordinator_keys(vec![text("group:AAAAAAAAAAAAAAAAAAAAAg:0")]);
    wait_for("the share coordinator", || {
        let found = &connection.call(6, &request)["coordinators"][0];
        (found["error_code"] == 0).then(|| int(&found["node_id"]))
    })
}

/// Milliseconds since 1970.
pub(crate) fn now() -> i64 {
    let elapsed = SystemTime::UNIX_EPOCH.elapsed();
    elapsed.expect("the clock is past 1970").as_millis() as i64
}
