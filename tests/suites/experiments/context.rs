//! The state that the steps of an experiment's round share, and helpers that send single requests without retries.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use broker_core::types::NodeId;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::{MetadataResponsePartition, MetadataResponseTopic};
use kafka_protocol::messages::{FindCoordinatorRequest, MetadataRequest, RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes};

use super::gateway::{Connection, Host};

/// The wall-clock time at simulated time 0, in milliseconds since the epoch.
pub const WALL_CLOCK: i64 = 1_700_000_000_000;
pub const POLL_INTERVAL: Duration = Duration::from_millis(100);
pub const DISCONNECTED: &str = "disconnected";

/// The result of a step. An error is a valid observation too, but ends the step early.
pub type Outcome<T = String> = Result<T, String>;

/// A group member.
#[derive(Clone, Default)]
pub struct Member {
    pub id: StrBytes,
    pub instance: Option<StrBytes>,
    /// The generation or the member epoch.
    pub epoch: i32,
    pub assignment: Vec<TopicPartitions>,
}

/// A background consumer that keeps itself in its group.
#[derive(Clone, Copy, Default)]
pub struct Consumer {
    pub owned: usize,
    pub exit: Option<Exit>,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Exit {
    Crash,
    Close,
}

pub struct Context {
    pub host: Host,
    pub brokers: u32,
    /// The name of the topic and of the group, unless a step gives another.
    pub name: String,
    /// The broker that is asked for metadata.
    pub via: Cell<u32>,
    /// The active faults, each as the step that ends it and the fault's id.
    pub faults: RefCell<Vec<(String, usize)>>,
    pub producer_id: Cell<Option<i64>>,
    pub members: RefCell<BTreeMap<String, Member>>,
    pub consumers: RefCell<BTreeMap<String, Consumer>>,
    idle: RefCell<BTreeMap<(u32, String), Connection>>,
}

impl Context {
    pub fn new(host: Host, brokers: u32, name: &str) -> Rc<Context> {
        Rc::new(Context {
            host,
            brokers,
            name: name.to_owned(),
            via: Cell::new(brokers),
            faults: RefCell::default(),
            producer_id: Cell::default(),
            members: RefCell::default(),
            consumers: RefCell::default(),
            idle: RefCell::default(),
        })
    }

    pub fn connect(&self, broker: u32) -> Outcome<Connection> {
        Ok(self.host.connect(NodeId(broker)).ok_or(DISCONNECTED)?)
    }

    /// Sends a request on a connection that no other request is using, and keeps the connection for later requests with
    /// the same client id.
    async fn call<R: Request>(&self, broker: u32, client_id: &str, version: i16, request: &R) -> Outcome<R::Response> {
        let key = (broker, client_id.to_owned());
        let idle = self.idle.borrow_mut().remove(&key).filter(Connection::is_open);
        let connection = idle.map_or_else(|| self.connect(broker), Ok)?;
        let response = exchange(&connection, client_id, version, request).await;
        self.idle.borrow_mut().insert(key, connection);
        response
    }
}

pub async fn exchange<R: Request>(
    connection: &Connection,
    client_id: &str,
    version: i16,
    request: &R,
) -> Outcome<R::Response> {
    let header = RequestHeader::default()
        .with_client_id(Some(text(client_id)))
        .with_request_api_key(R::KEY)
        .with_request_api_version(version);
    let mut frame = Vec::new();
    header.encode(&mut frame, R::header_version(version)).unwrap();
    request.encode(&mut frame, version).unwrap();
    connection.send(frame.into());
    let mut frame = connection.receive().await.ok_or(DISCONNECTED)?.slice(4..);
    ResponseHeader::decode(&mut frame, R::Response::header_version(version)).unwrap();
    Ok(R::Response::decode(&mut frame, version).unwrap())
}

/// A step's arguments: positional words, and options written as `key=value`.
#[derive(Clone)]
pub struct Call {
    pub context: Rc<Context>,
    pub words: Vec<String>,
    pub options: BTreeMap<String, String>,
}

impl Call {
    pub fn option(&self, key: &str) -> Option<&str> {
        self.options.get(key).map(String::as_str)
    }

    pub fn number(&self, key: &str, default: i32) -> i32 {
        self.option(key).map_or(default, |number| number.parse().unwrap())
    }

    pub fn topic<T: From<StrBytes>>(&self) -> T {
        text(self.option("topic").unwrap_or(&self.context.name))
    }

    pub fn group<T: From<StrBytes>>(&self) -> T {
        text(self.option("group").unwrap_or(&self.context.name))
    }

    pub fn client_id(&self) -> &str {
        self.option("client").unwrap_or("experiments")
    }

    pub fn settings(&self) -> impl Iterator<Item = (StrBytes, Option<StrBytes>)> {
        let settings = self.options.iter().filter(|(key, _)| key.contains('.'));
        settings.map(|(key, value)| (text(key), Some(text(value))))
    }

    /// Sends a request that any broker can serve.
    pub async fn request<R: Request>(&self, version: i16, request: &R) -> Outcome<R::Response> {
        let broker = self
            .option("at")
            .map_or(self.context.via.get(), |at| at.parse().unwrap());
        self.context.call(broker, self.client_id(), version, request).await
    }

    pub async fn metadata(&self) -> Outcome<MetadataResponseTopic> {
        let request = MetadataRequest::default()
            .with_topics(Some(vec![
                MetadataRequestTopic::default().with_name(Some(self.topic())),
            ]))
            .with_allow_auto_topic_creation(self.option("auto_create").is_some());
        let topic = self.request(9, &request).await?.topics.remove(0);
        check(topic.error_code).map(|_| topic)
    }

    pub async fn partition(&self) -> Outcome<MetadataResponsePartition> {
        let mut partitions = self.metadata().await?.partitions.into_iter();
        Ok(partitions.find(|partition| partition.partition_index == 0).unwrap())
    }

    pub async fn request_leader<R: Request>(&self, version: i16, request: &R) -> Outcome<R::Response> {
        if self.option("at").is_some() {
            return self.request(version, request).await;
        }
        let partition = self.partition().await?;
        check(partition.error_code)?;
        self.context
            .call(partition.leader_id.0 as u32, self.client_id(), version, request)
            .await
    }

    pub async fn coordinator(&self) -> Outcome<u32> {
        let request = FindCoordinatorRequest::default().with_key(self.group());
        let response = self.request(2, &request).await?;
        check(response.error_code).map(|_| response.node_id.0 as u32)
    }

    pub async fn request_coordinator<R: Request>(&self, version: i16, request: &R) -> Outcome<R::Response> {
        if self.option("at").is_some() {
            return self.request(version, request).await;
        }
        self.context
            .call(self.coordinator().await?, self.client_id(), version, request)
            .await
    }

    /// Repeats an attempt until it succeeds.
    pub async fn retry<T>(&self, attempt: impl AsyncFn() -> Outcome<T>) -> T {
        loop {
            match attempt().await {
                Ok(result) => return result,
                Err(_) => self.context.host.sleep(POLL_INTERVAL).await,
            }
        }
    }
}

pub fn text<T: From<StrBytes>>(text: &str) -> T {
    StrBytes::from_string(text.to_owned()).into()
}

pub fn ok() -> String {
    "ok".to_owned()
}

pub fn yes_or_no(is_true: bool) -> String {
    if is_true { "yes" } else { "no" }.to_owned()
}

/// Returns `ok`, or Kafka's name for the error.
pub fn check(error_code: i16) -> Outcome {
    let Some(error) = ResponseError::try_from_code(error_code) else {
        return Ok(ok());
    };
    let mut name = String::new();
    for letter in format!("{error:?}").chars() {
        if letter.is_uppercase() && !name.is_empty() {
            name.push('_');
        }
        name.push(letter.to_ascii_uppercase());
    }
    Err(name)
}

pub fn listed(items: impl IntoIterator<Item = impl ToString>) -> String {
    let items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    if items.is_empty() {
        "none".to_owned()
    } else {
        items.join(",")
    }
}
