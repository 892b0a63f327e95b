//! Two scripted brokers with the topic `t` and the group `g`. They log each request and respond at once, unless a
//! command says otherwise. Both clients talk to this same code: Trial's directly, Java's through sockets.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use broker_core::protocol::{
    ApiKey, ApiVersionsResponse, ErrorCode, FindCoordinatorResponse, InitProducerIdResponse, Request, Response,
};
use broker_core::types::{Endpoint, Host, Listener, NodeId, ProducerEpoch, ProducerId, TransactionVersion};

use crate::errors;
use crate::situation::number;
use crate::transcript::Lanes;

mod group;
mod topic;
mod transaction;

use group::Group;
pub use topic::{TOPIC, Topic};

pub const BROKERS: [NodeId; 2] = [NodeId(1), NodeId(2)];

/// A step's transcript shows a routine request (a heartbeat or an empty fetch) only if it was last sent within this
/// time of the step's end.
const RECENT: Duration = Duration::from_millis(200);

pub fn endpoint(broker: NodeId) -> (NodeId, Endpoint) {
    let (host, port) = (Host(broker.0), 9092);
    (broker, Endpoint { host, port })
}

#[derive(Default)]
pub struct Cluster {
    pub topic: Topic,
    group: Group,
    producer_ids: i64,
    transaction_version: TransactionVersion,
    /// The queued requests, by connection. A connection's requests are served one at a time.
    connections: BTreeMap<u64, VecDeque<QueuedRequest>>,
    faults: Vec<Fault>,
    /// The APIs whose requests are held until a `release` command.
    held: Vec<String>,
    /// The application was told to stop polling.
    is_working: bool,
    log: Log,
}

struct QueuedRequest {
    broker: NodeId,
    id: u64,
    request: Request,
    at: Duration,
}

/// A failure to inject into the next request of an API, or into all of its requests if `is_persistent`.
struct Fault {
    api: String,
    kind: FaultKind,
    is_persistent: bool,
}

#[derive(Clone, Copy)]
enum FaultKind {
    Error(ErrorCode),
    /// The connection closes before the request is processed.
    Disconnect,
    /// The connection closes after the request is processed.
    LoseResponse,
}

/// The result of serving a request: a response, or closing the connection.
pub enum Reply {
    Response { id: u64, body: Box<Response> },
    Close,
}

#[derive(Default)]
struct Log {
    lanes: Lanes,
    /// The text and time of the last heartbeat and of each partition's last empty fetch, by lane. Only the last is
    /// kept, because their number and order depend on timing.
    routine: BTreeMap<String, (String, Duration)>,
}

/// A transcript line that describes a request.
struct Line {
    lane: String,
    text: String,
    is_routine: bool,
}

impl Line {
    fn new(lane: &str, text: String) -> Line {
        let lane = lane.to_owned();
        Line {
            lane,
            text,
            is_routine: false,
        }
    }
}

impl Cluster {
    pub fn new(transaction_version: u16) -> Cluster {
        Cluster {
            transaction_version: match transaction_version {
                ..2 => TransactionVersion::V1,
                2.. => TransactionVersion::V2,
            },
            ..Cluster::default()
        }
    }

    /// Runs a command. Returns `false` if the command is meant for the application.
    pub fn command(&mut self, command: &[&str]) -> bool {
        match *command {
            [action @ ("fail" | "refuse"), api, kind] => self.faults.push(Fault {
                api: api.to_owned(),
                kind: match kind {
                    "disconnect" => FaultKind::Disconnect,
                    "lose-response" => FaultKind::LoseResponse,
                    error => FaultKind::Error(errors::parse(error)),
                },
                is_persistent: action == "refuse",
            }),
            ["fail", api, kind, times] => {
                (0..number::<u32>(times)).for_each(|_| _ = self.command(&["fail", api, kind]))
            }
            ["mend"] => self.faults.clear(),
            ["hold", api] => self.held.push(api.to_owned()),
            ["release"] => self.held.clear(),
            ["release", api] => self.held.retain(|held| held != api),
            ["stored", partition, offset, ref epoch @ ..] => {
                let leader_epoch = epoch.first().map(|epoch| number(epoch));
                self.group.store(number(partition), number(offset), leader_epoch);
            }
            ["wait", _] => {}
            [action @ ("work" | "poll")] => {
                self.is_working = action == "work";
                return false;
            }
            _ => return self.topic.command(command) || self.group.command(command),
        }
        true
    }

    /// Logs a line that the application reported.
    pub fn observe(&mut self, line: String) {
        self.is_working |= line.starts_with("poll failed");
        // Calls return on the application's thread and sends complete on the client's I/O thread, so they get separate
        // lanes.
        match line.strip_prefix("call ") {
            Some(call) => self.log.lanes.add("calls", call.to_owned()),
            None => self.log.lanes.add("application", line),
        }
    }

    pub fn receive(&mut self, connection: u64, broker: NodeId, id: u64, request: Request, now: Duration) {
        if self.is_held(&request) {
            for line in self.describe(broker, &request) {
                self.log.lanes.add(&line.lane, format!("{} -> held", line.text));
            }
        }
        let queued = QueuedRequest {
            broker,
            id,
            request,
            at: now,
        };
        self.connections.entry(connection).or_default().push_back(queued);
    }

    /// Forgets a connection that the client has closed.
    pub fn closed(&mut self, connection: u64) {
        self.connections.remove(&connection);
    }

    /// Serves the requests that are due, and returns each reply with its connection.
    pub fn poll(&mut self, now: Duration) -> Vec<(u64, Reply)> {
        let mut replies = Vec::new();
        for (connection, mut queue) in std::mem::take(&mut self.connections) {
            while let Some(queued) = queue.pop_front() {
                if self.due(&queued).is_none_or(|due| now < due) {
                    queue.push_front(queued);
                    break;
                }
                match self.serve(&queued, now) {
                    Some(_) if !queued.request.expects_response() => {}
                    Some(body) => replies.push((
                        connection,
                        Reply::Response {
                            id: queued.id,
                            body: Box::new(body),
                        },
                    )),
                    None => {
                        queue.clear();
                        replies.push((connection, Reply::Close));
                    }
                }
            }
            self.connections.insert(connection, queue);
        }
        replies
    }

    /// The time at which the next request is due.
    pub fn deadline(&self) -> Option<Duration> {
        self.connections
            .values()
            .filter_map(|queue| self.due(queue.front()?))
            .min()
    }

    /// The lines of this step so far.
    pub fn lanes(&self, now: Duration) -> Lanes {
        let mut lanes = self.log.lanes.clone();
        for (lane, (text, at)) in &self.log.routine {
            // Leave out idle fetches while the application is not polling. Trial's client keeps fetching between polls,
            // and a dedicated situation covers that difference.
            if now - *at <= RECENT && !(self.is_working && lane.starts_with(TOPIC)) {
                lanes.add(&format!("{lane}, idle"), text.clone());
            }
        }
        lanes
    }

    pub fn begin_step(&mut self) {
        self.log = Log::default();
    }

    fn is_held(&self, request: &Request) -> bool {
        self.held.contains(&api(request))
    }

    /// The time at which a request is due to be served, or `None` while it is held.
    fn due(&self, queued: &QueuedRequest) -> Option<Duration> {
        match &queued.request {
            request if self.is_held(request) => None,
            Request::Fetch(fetch) => Some(queued.at + Duration::from_millis(fetch.max_wait_ms.into())),
            _ => Some(queued.at),
        }
    }

    /// The response, or `None` if the connection closes.
    fn serve(&mut self, queued: &QueuedRequest, now: Duration) -> Option<Response> {
        let QueuedRequest { broker, request, .. } = queued;
        let lines = self.describe(*broker, request);
        let fault = (self.faults.iter()).position(|fault| fault.api == api(request) && !lines.is_empty());
        let kind = fault.map(|index| match self.faults[index].is_persistent {
            true => self.faults[index].kind,
            false => self.faults.remove(index).kind,
        });
        let response = match kind {
            Some(FaultKind::Disconnect) => None,
            Some(FaultKind::Error(error)) => Some(error_response(request, error)),
            Some(FaultKind::LoseResponse) | None => Some(self.process(*broker, request)),
        };
        let response = response.filter(|_| !matches!(kind, Some(FaultKind::LoseResponse)));
        for (index, line) in lines.into_iter().enumerate() {
            match (response.as_ref()).map_or(Some("disconnected".to_owned()), |response| outcome(response, index)) {
                Some(outcome) => self.log.lanes.add(&line.lane, format!("{} -> {outcome}", line.text)),
                None if line.is_routine => _ = self.log.routine.insert(line.lane, (line.text, now)),
                None => self.log.lanes.add(&line.lane, line.text),
            }
        }
        response
    }

    fn process(&mut self, broker: NodeId, request: &Request) -> Response {
        let error = ErrorCode::None;
        // One broker coordinates both the group and the transaction.
        match transaction::process(request) {
            Some(response) if broker == self.group.coordinator() => return response,
            Some(_) => return request.error_response(ErrorCode::NotCoordinator),
            None => {}
        }
        match request {
            Request::ApiVersions(_) => ApiVersionsResponse {
                transaction_version: self.transaction_version,
                ..ApiVersionsResponse::of(Listener::Broker)
            }
            .into(),
            Request::InitProducerId(_) => {
                self.producer_ids += 1;
                let (producer_id, producer_epoch) = (ProducerId(self.producer_ids), ProducerEpoch(0));
                InitProducerIdResponse {
                    error,
                    producer_id,
                    producer_epoch,
                }
                .into()
            }
            Request::FindCoordinator(_) => {
                let coordinator = Some(endpoint(self.group.coordinator()));
                FindCoordinatorResponse { error, coordinator }.into()
            }
            _ => (self.topic.process(broker, request))
                .unwrap_or_else(|| self.group.process(broker, request, &self.topic)),
        }
    }

    /// The transcript lines for a request: one per partition for a request to a leader, otherwise at most one. The
    /// lines for InitProducerId and FindCoordinator omit the broker, since any broker may receive them.
    fn describe(&self, broker: NodeId, request: &Request) -> Vec<Line> {
        if let Some(line) = transaction::describe(broker, request) {
            return vec![line];
        }
        match request {
            Request::InitProducerId(_) => vec![Line::new("producer id", "InitProducerId".to_owned())],
            Request::FindCoordinator(_) => vec![Line::new("group", "FindCoordinator".to_owned())],
            _ => (topic::describe(broker, request).into_iter())
                .chain(group::describe(broker, request))
                .collect(),
        }
    }
}

fn api(request: &Request) -> String {
    let key: ApiKey = request.api_key();
    format!("{key:?}")
}

/// An error response, with `error` in the field where a real broker puts it.
fn error_response(request: &Request, error: ErrorCode) -> Response {
    let mut response = request.error_response(error);
    match &mut response {
        Response::Metadata(body) => body.brokers = BROKERS.map(endpoint).into(),
        Response::Fetch(body) if !error.is_lost_session() => body.error = ErrorCode::None,
        Response::Produce(body) => body.partitions.iter_mut().for_each(|of| of.log_start_offset.0 = 0),
        _ => {}
    }
    response
}

/// The result to show in the request's transcript line number `index`, or `None` for a plain success.
fn outcome(response: &Response, index: usize) -> Option<String> {
    let error = match response {
        Response::Produce(body) => body.partitions[index].error,
        Response::ListOffsets(body) => body.partitions[index].error,
        Response::OffsetForLeaderEpoch(body) => body.partitions[index].1,
        Response::Fetch(body) => match body.partitions[index].records.last() {
            Some(last) => return Some(format!("records up to {}", last.last_offset())),
            None => body.partitions[index].error,
        },
        _ => *response.errors().first()?,
    };
    (!error.is_ok()).then(|| errors::name(error))
}
