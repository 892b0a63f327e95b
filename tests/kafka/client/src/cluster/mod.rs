//! Two scripted brokers with the topic `t` and the group `g`. They respond at once, unless a command says otherwise, and write
//! down what they are asked. Both clients meet this same code: Trial's directly, Java's through sockets.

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

/// A routine request is shown at the end of a step if the last one is at most this old.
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
    /// The requests of each connection, which are served one at a time.
    connections: BTreeMap<u64, VecDeque<Arrival>>,
    faults: Vec<Fault>,
    /// The APIs whose requests wait.
    held: Vec<String>,
    /// The application was told to stop polling.
    is_working: bool,
    log: Log,
}

struct Arrival {
    broker: NodeId,
    id: u64,
    request: Request,
    at: Duration,
}

/// What becomes of the next request of an API, or of all.
struct Fault {
    api: String,
    how: How,
    lasts: bool,
}

#[derive(Clone, Copy)]
enum How {
    Error(ErrorCode),
    /// The connection closes before the request is processed.
    Disconnect,
    /// The connection closes after that.
    LoseResponse,
}

/// What a broker does with a connection.
pub enum Reply {
    Response { id: u64, body: Box<Response> },
    Close,
}

#[derive(Default)]
struct Log {
    lanes: Lanes,
    /// The last heartbeat and the last empty fetch of each partition. Their number and order are chance.
    routine: BTreeMap<String, (String, Duration)>,
}

/// A request in words, for one lane.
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

    /// Carries out a command; false if it is one for the application.
    pub fn command(&mut self, command: &[&str]) -> bool {
        match *command {
            [verb @ ("fail" | "refuse"), api, how] => self.faults.push(Fault {
                api: api.to_owned(),
                how: match how {
                    "disconnect" => How::Disconnect,
                    "lose-response" => How::LoseResponse,
                    error => How::Error(errors::parse(error)),
                },
                lasts: verb == "refuse",
            }),
            ["fail", api, how, times] => (0..number::<u32>(times)).for_each(|_| _ = self.command(&["fail", api, how])),
            ["mend"] => self.faults.clear(),
            ["hold", api] => self.held.push(api.to_owned()),
            ["release"] => self.held.clear(),
            ["release", api] => self.held.retain(|held| held != api),
            ["stored", partition, offset, ref epoch @ ..] => {
                let leader_epoch = epoch.first().map(|epoch| number(epoch));
                self.group.store(number(partition), number(offset), leader_epoch);
            }
            ["wait", _] => {}
            [verb @ ("work" | "poll")] => {
                self.is_working = verb == "work";
                return false;
            }
            _ => return self.topic.command(command) || self.group.command(command),
        }
        true
    }

    /// The application has seen this.
    pub fn observe(&mut self, line: String) {
        self.is_working |= line.starts_with("poll failed");
        // Calls return on the application's thread, and sends end on the client's.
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
        let arrival = Arrival {
            broker,
            id,
            request,
            at: now,
        };
        self.connections.entry(connection).or_default().push_back(arrival);
    }

    /// The client has closed a connection.
    pub fn closed(&mut self, connection: u64) {
        self.connections.remove(&connection);
    }

    /// Serves what can be served.
    pub fn poll(&mut self, now: Duration) -> Vec<(u64, Reply)> {
        let mut replies = Vec::new();
        for (connection, mut queue) in std::mem::take(&mut self.connections) {
            while let Some(arrival) = queue.pop_front() {
                if self.due(&arrival).is_none_or(|due| now < due) {
                    queue.push_front(arrival);
                    break;
                }
                match self.serve(&arrival, now) {
                    Some(_) if !arrival.request.is_answered() => {}
                    Some(body) => replies.push((
                        connection,
                        Reply::Response {
                            id: arrival.id,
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

    /// When `poll` next has something to serve.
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
            // Trial's client goes on fetching between polls, which a situation of its own shows.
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

    /// When a request is served, or `None` while it is held.
    fn due(&self, arrival: &Arrival) -> Option<Duration> {
        match &arrival.request {
            request if self.is_held(request) => None,
            Request::Fetch(fetch) => Some(arrival.at + Duration::from_millis(fetch.max_wait_ms.into())),
            _ => Some(arrival.at),
        }
    }

    /// The response, or `None` if the connection closes.
    fn serve(&mut self, arrival: &Arrival, now: Duration) -> Option<Response> {
        let Arrival { broker, request, .. } = arrival;
        let lines = self.describe(*broker, request);
        let fault = (self.faults.iter()).position(|fault| fault.api == api(request) && !lines.is_empty());
        let how = fault.map(|index| match self.faults[index].lasts {
            true => self.faults[index].how,
            false => self.faults.remove(index).how,
        });
        let response = match how {
            Some(How::Disconnect) => None,
            Some(How::Error(error)) => Some(refusal(request, error)),
            Some(How::LoseResponse) | None => Some(self.process(*broker, request)),
        };
        let response = response.filter(|_| !matches!(how, Some(How::LoseResponse)));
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

    /// One line for each partition of a request to a leader, else at most one. Any broker may be asked the first two.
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

/// A response with `error` where a broker puts it.
fn refusal(request: &Request, error: ErrorCode) -> Response {
    let mut response = request.error_response(error);
    match &mut response {
        Response::Metadata(body) => body.brokers = BROKERS.map(endpoint).into(),
        Response::Fetch(body) if !error.is_lost_session() => body.error = ErrorCode::None,
        Response::Produce(body) => body.partitions.iter_mut().for_each(|of| of.log_start_offset.0 = 0),
        _ => {}
    }
    response
}

/// What a response says about the request's line with this index, unless it is a plain success.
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
