//! The state of one sequence running on one cluster: the ids and topics it has learned, and the requests and responses
//! so far.

use std::collections::BTreeMap;
use std::fmt::Debug;

use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{self as kafka, ApiKey};
use kafka_protocol::protocol::{Request, StrBytes};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::cluster::{self, BROKERS, Cluster, Connection, GROUP_KEY, TRANSACTION_KEY, Versions, text};
use crate::dice::Dice;
use crate::normalize::{PLACED, Symbols};
use crate::tree::{self, int, items, string};

/// Topics whose replicas the sequence chooses, so that both clusters have the same leaders.
pub(crate) const ASSIGNED: [&str; 2] = ["a", "b"];
/// Group ids with the same Java hash code, and so the same coordinator.
pub(crate) const GROUPS: [&str; 2] = ["group-Aa", "group-BB"];
/// A third group with the same coordinator as `GROUPS`.
pub(crate) const NEIGHBOUR: &str = "group-C#";
/// Transactional ids that share a coordinator. The last is never initialized.
pub(crate) const TRANSACTIONS: [&str; 3] = ["txn-Aa", "txn-BB", "txn-C#"];

/// Tiered storage configs that Kafka 4.4 includes whenever a response lists a topic's configs.
const TIERED_CONFIGS: [&str; 2] = ["remote.copy.lag.bytes", "remote.copy.lag.ms"];

/// The first version of `api` that uses record batches. Trial rejects earlier versions, although Kafka 3.9 serves them
/// (`old-record-formats` in `docs/kafka.md`).
pub(crate) fn first_with_record_batches(api: ApiKey) -> i16 {
    match api {
        ApiKey::Produce => 3,
        ApiKey::Fetch => 4,
        _ => 0,
    }
}

/// A request and its response.
#[derive(Clone, Debug)]
pub struct Exchange {
    pub api: String,
    pub version: i16,
    /// The index of the step that sent the request.
    pub step: usize,
    /// The request's destination and body.
    pub request: Value,
    /// The response as a JSON object, or a string such as `closed` if there was none.
    pub response: Value,
    /// The accepted differences: a row of `docs/kafka.md`, and the field that it allows to differ. An empty field name
    /// means the whole response.
    pub accepted: Vec<(&'static str, String)>,
    /// Whether the comparison stops after this exchange, because an accepted difference may have left the clusters in
    /// different states.
    pub is_last: bool,
}

/// The destination of a request.
#[derive(Clone, Copy, Debug)]
pub(crate) enum To {
    Broker(i32),
    /// A broker, over a connection reserved for fetch sessions, because in Trial a session ends when its connection
    /// closes.
    Session(i32),
    Coordinator,
    NotCoordinator,
    /// The coordinator of the group whose id is empty.
    CoordinatorOfEmptyId,
    TransactionCoordinator,
    NotTransactionCoordinator,
    ShareCoordinator,
    NotShareCoordinator,
}

pub(crate) struct Topic {
    /// The replicas of each partition. The first replica is the leader.
    pub replicas: Vec<Vec<i32>>,
}

/// A member of the group `GROUPS[0]`.
#[derive(Default)]
pub(crate) struct Member {
    pub id: String,
    pub instance: Option<StrBytes>,
    /// The generation (classic protocol) or member epoch (consumer protocol).
    pub epoch: i32,
    pub assigned: Value,
    /// The connection and exchange index of a JoinGroup that is waiting for other members.
    pub joining: Option<(Connection, usize)>,
}

/// A member's share session.
#[derive(Default)]
pub(crate) struct ShareSession {
    /// The epoch of the session's next request.
    pub epoch: i32,
    /// The first and last offset of each acquired range that is not yet acknowledged.
    pub acquired: Vec<(i64, i64)>,
}

/// An idempotent producer.
#[derive(Default)]
pub(crate) struct Producer {
    pub id: Option<i64>,
    pub epoch: i16,
    /// The base sequence and record count of each acknowledged batch, by partition.
    pub batches: BTreeMap<(&'static str, i32), Vec<(i32, i32)>>,
}

/// A transactional producer.
#[derive(Default)]
pub(crate) struct TransactionalProducer {
    pub session: Producer,
    /// Whether the producer mostly sends the request versions of KIP-890.
    pub is_v2: bool,
    /// Whether the producer's transaction cannot complete.
    pub is_stalled: bool,
}

pub(crate) struct Run<'a> {
    pub cluster: &'a Cluster,
    pub versions: &'a Versions,
    /// Keyed by broker id and by whether the connection is reserved for fetch sessions.
    connections: BTreeMap<(i32, bool), Connection>,
    coordinator: i32,
    transaction_coordinator: i32,
    pub symbols: Symbols<'a>,
    pub exchanges: Vec<Exchange>,
    pub step: usize,
    pub topics: BTreeMap<&'static str, Topic>,
    /// The latest id of each topic, kept after the topic is deleted.
    ids: BTreeMap<&'static str, Uuid>,
    pub producer: Producer,
    pub transactional: [TransactionalProducer; 2],
    /// The broker, id and next epoch of each fetch session that was opened.
    pub sessions: Vec<(i32, i32, i32)>,
    /// A topic was deleted while a fetch session was open.
    pub has_stale_session: bool,
    pub has_deleted_records: bool,
    pub classic: Vec<Member>,
    /// The leader and protocol of the last generation.
    pub generation: (String, String),
    pub consumers: Vec<Member>,
    /// The epoch of the share group's member.
    pub share_epoch: i32,
    pub share_sessions: [ShareSession; 2],
}

impl<'a> Run<'a> {
    pub fn new(cluster: &'a Cluster, versions: &'a Versions) -> Run<'a> {
        let prefix = cluster.prefix();
        let mut first = cluster.open(1);
        let coordinator = cluster::coordinator(&mut first, GROUP_KEY, &format!("{prefix}{}", GROUPS[0]));
        let transaction_coordinator =
            cluster::coordinator(&mut first, TRANSACTION_KEY, &format!("{prefix}{}", TRANSACTIONS[0]));
        Run {
            cluster,
            versions,
            connections: BTreeMap::from([((1, false), first)]),
            coordinator,
            transaction_coordinator,
            symbols: Symbols::new(&cluster.addresses, prefix, cluster::now()),
            exchanges: Vec::new(),
            step: 0,
            topics: BTreeMap::new(),
            ids: BTreeMap::new(),
            producer: Producer::default(),
            transactional: Default::default(),
            sessions: Vec::new(),
            has_stale_session: false,
            has_deleted_records: false,
            classic: Vec::new(),
            generation: Default::default(),
            consumers: Vec::new(),
            share_epoch: 0,
            share_sessions: Default::default(),
        }
    }

    /// Adds this run's prefix to a topic or group name. Illegal names such as `..` are left unchanged.
    pub fn name<T: From<StrBytes>>(&self, name: &str) -> T {
        match name.contains(char::is_alphabetic) {
            true => text(format!("{}{name}", self.symbols.prefix)),
            false => text(name),
        }
    }

    /// The topic's current or former id, or an unknown id if the topic never existed.
    pub fn id(&self, topic: &str) -> Uuid {
        let unknown = || Uuid::from_u128(0xdead_0000 + u128::from(crc32c::crc32c(topic.as_bytes()) >> 16));
        self.ids.get(topic).copied().unwrap_or_else(unknown)
    }

    pub fn replicas(&self, topic: &str, partition: i32) -> &[i32] {
        let replicas = self
            .topics
            .get(topic)
            .and_then(|of| of.replicas.get(partition as usize));
        replicas.map_or(&[], Vec::as_slice)
    }

    /// Picks a random advertised version, with a bias towards the latest.
    pub fn version(&self, dice: &Dice, api: ApiKey) -> i16 {
        let (mut min, max) = self.versions[&(api as i16)];
        if self.is_kafka_3_9() {
            min = min.max(first_with_record_batches(api));
        }
        dice.mostly(max, 80, &Vec::from_iter(min..=max))
    }

    pub fn broker(&mut self, to: To) -> i32 {
        match to {
            To::Broker(broker) | To::Session(broker) => broker,
            To::Coordinator => self.coordinator,
            To::NotCoordinator => self.coordinator % BROKERS.len() as i32 + 1,
            To::CoordinatorOfEmptyId => cluster::coordinator(self.connection(To::Broker(1)), GROUP_KEY, ""),
            To::ShareCoordinator => cluster::share_coordinator(self.connection(To::Broker(1))),
            To::NotShareCoordinator => self.broker(To::ShareCoordinator) % BROKERS.len() as i32 + 1,
            To::TransactionCoordinator => self.transaction_coordinator,
            To::NotTransactionCoordinator => self.transaction_coordinator % BROKERS.len() as i32 + 1,
        }
    }

    pub fn connection(&mut self, to: To) -> &mut Connection {
        let (broker, cluster) = (self.broker(to), self.cluster);
        self.connections
            .entry((broker, matches!(to, To::Session(_))))
            .or_insert_with(|| cluster.open(broker))
    }

    /// Sends a request whose response is compared.
    pub fn call<R: Request<Response: Debug> + Debug>(&mut self, to: To, version: i16, request: &R) -> Value {
        let response = self.connection(to).call(version, request);
        self.add_exchange(to, version, request, response.clone());
        response
    }

    /// Records an exchange. If the broker sent no valid response, the next request gets a new connection.
    pub fn add_exchange<R: Request + Debug>(&mut self, to: To, version: i16, request: &R, response: Value) {
        if response.is_string() {
            let broker = self.broker(to);
            self.connections.remove(&(broker, false));
        }
        let api = ApiKey::try_from(R::KEY).expect("a request has a known key");
        let has_empty_transaction = items(&response["transaction_states"])
            .iter()
            .any(|transaction| transaction["transaction_state"] == "Empty");
        self.exchanges.push(Exchange {
            api: format!("{api:?}"),
            version,
            step: self.step,
            request: json!({ "to": format!("{to:?}"), "body": tree::of(request) }),
            response,
            accepted: TIERED_CONFIGS.map(|key| ("tiered-configs", key.to_owned())).into(),
            is_last: false,
        });
        if self.is_kafka_3_9() && has_empty_transaction {
            self.accept("empty-transaction", "transaction_start_time_ms");
        }
    }

    pub fn last(&mut self) -> &mut Exchange {
        self.exchanges.last_mut().expect("a request was sent")
    }

    /// Allows a field of the last response to differ, for the reason given in `row` of `docs/kafka.md`.
    pub fn accept(&mut self, row: &'static str, field: &str) {
        self.last().accepted.push((row, field.to_owned()));
    }

    /// Like `accept`, but only on Kafka 4.4, which is recognized by its share group APIs.
    pub fn accept_if_newer(&mut self, row: &'static str, field: &str) {
        if self.versions.contains_key(&(ApiKey::ShareFetch as i16)) {
            self.accept(row, field);
        }
    }

    /// Whether the clusters have the API versions of Kafka 3.9.
    pub fn is_kafka_3_9(&self) -> bool {
        cluster::is_kafka_3_9(self.versions)
    }

    /// When any topic is deleted, Kafka 3.9 forgets all empty groups without offsets (`old-coordinator` in
    /// `docs/kafka.md`). So on 3.9, sequences with groups delete no topics, and run separately from the other
    /// sequences.
    pub fn may_delete_topics(&self) -> bool {
        !self.is_kafka_3_9() || self.classic.is_empty()
    }

    /// Allows the whole last response to differ, and ends the sequence.
    pub fn diverge(&mut self, row: &'static str) {
        self.accept(row, "");
        self.last().is_last = true;
    }

    /// Drops the topics, groups or transactions of other sequences from a list in the last response.
    pub fn ignore_others(&mut self, list: &str, name: &str) {
        let prefix = self.symbols.prefix.clone();
        if let Some(Value::Array(all)) = self.last().response.get_mut(list) {
            all.retain(|item| string(&item[name]).starts_with(&prefix));
        }
    }

    /// Waits for metadata changes to take effect, and reloads the topics' ids and replicas.
    pub fn refresh(&mut self) {
        self.cluster.await_metadata();
        let all = || ASSIGNED.into_iter().chain(PLACED);
        let topics = all().map(|name| MetadataRequestTopic::default().with_name(Some(self.name(name))));
        let request = kafka::MetadataRequest::default().with_topics(Some(topics.collect()));
        let request = request.with_allow_auto_topic_creation(false);
        let metadata = self.connection(To::Broker(1)).call(12, &request);
        self.topics.clear();
        for name in all() {
            let full: StrBytes = self.name(name);
            let mut topics = items(&metadata["topics"]).iter();
            let Some(topic) = topics.find(|of| of["name"] == *full && of["error_code"] == 0) else {
                continue;
            };
            let mut partitions = items(&topic["partitions"]).to_vec();
            partitions.sort_by_key(|of| int(&of["partition_index"]));
            let replicas = |of: &Value| items(&of["replica_nodes"]).iter().map(int).collect();
            let replicas = partitions.iter().map(replicas).collect();
            let id = string(&topic["topic_id"]).parse().expect("a topic has an id");
            self.symbols.learn(name, &topic["topic_id"]);
            self.ids.insert(name, id);
            self.topics.insert(name, Topic { replicas });
        }
    }

    /// Deletes the topics, closes the fetch sessions (a broker has few session slots), and returns the normalized
    /// exchanges.
    pub fn finish(mut self) -> Vec<Exchange> {
        for (broker, id, _) in std::mem::take(&mut self.sessions) {
            let close = kafka::FetchRequest::default().with_session_id(id);
            self.connection(To::Broker(broker)).call(12, &close);
        }
        if !self.topics.is_empty() && self.may_delete_topics() {
            let names = self.topics.keys().map(|name| self.name(name)).collect();
            let request = kafka::DeleteTopicsRequest::default().with_topic_names(names);
            self.connection(To::Broker(1)).call(5, &request.with_timeout_ms(60_000));
        }
        for exchange in &mut self.exchanges {
            let coordinator = match exchange.request["body"]["key_type"] == TRANSACTION_KEY {
                true => self.transaction_coordinator,
                false => self.coordinator,
            };
            self.symbols.normalize_request(&mut exchange.request);
            self.symbols
                .normalize_response(&exchange.api, coordinator, &mut exchange.response);
        }
        self.exchanges
    }
}
