//! The requests that programs sent to brokers and to each other, and how each ended.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use broker_core::machine::RequestId;
use broker_core::protocol::{Acks, ApiKey, ErrorCode, Request, Response};
use broker_core::types::NodeId;
use sim_events::history::{At, Exchange, ExchangeStep, Link, SimTime};

use crate::model::share::SessionRequest;

/// A client that closes its connection this soon after a request expects no response, as with PostgreSQL's Terminate.
const ONE_WAY_CLOSE: Duration = Duration::from_millis(10);

/// The log of calls. Omits what a Kafka client sends regardless of its application: fetches, heartbeats and metadata
/// requests.
#[derive(Default)]
pub struct Calls {
    /// All calls, in the order sent.
    list: Vec<Call>,
    /// The index in `list` of each in-flight Kafka request, by connection number and request id.
    open: BTreeMap<(usize, RequestId), usize>,
    /// The index in `list` of the latest call on each connection between programs.
    latest: BTreeMap<usize, usize>,
    /// The connections that their server has closed.
    hung_up: BTreeSet<usize>,
    texts: Vec<Arc<str>>,
    text_ids: BTreeMap<Arc<str>, TextId>,
}

/// An interned label or status. [`Calls::text`] resolves it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TextId(u32);

#[derive(Clone, Copy)]
pub struct Call {
    pub sent: At,
    /// Equal to `sent` while the call is [`Ending::Open`].
    pub ended: At,
    pub client: NodeId,
    pub server: NodeId,
    pub operation: Operation,
    pub progress: Progress,
    pub ending: Ending,
}

// Keep `Call` small: a busy deployment makes millions of calls.
const _: () = assert!(size_of::<Call>() <= 64);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Operation {
    Kafka(ApiKey),
    /// A request to another program, with its label.
    Exchange(Option<TextId>),
    /// An attempt to connect to another program. Only refused ones are kept.
    Connect,
}

/// How far a call got at its server.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Progress {
    Sent,
    Received,
    Responded,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Ending {
    Open,
    /// The client did not wait for a response.
    OneWay,
    Succeeded,
    /// Another program responded with a non-error status.
    Status(TextId),
    ErrorStatus(TextId),
    Error(ErrorCode),
    Refused,
    /// The client closed the connection, or its process ended.
    Abandoned,
    /// The server closed the connection, or it was reset.
    Broken,
}

impl Call {
    /// Whether the client got an error, or no response.
    pub fn has_failed(&self) -> bool {
        !matches!(self.ending, Ending::OneWay | Ending::Succeeded | Ending::Status(_))
    }

    pub fn duration(&self) -> Duration {
        self.ended.time.since(self.sent.time)
    }

    pub fn is_to_dependency(&self) -> bool {
        !matches!(self.operation, Operation::Kafka(_))
    }

    pub fn is_producer_call(&self) -> bool {
        matches!(self.operation, Operation::Kafka(api) if is_producer_api(api))
    }

    /// Whether both calls are the same operation by the same client, on the same server. All brokers count as one
    /// server.
    pub fn is_like(&self, other: &Call) -> bool {
        self.client == other.client
            && self.operation == other.operation
            && (self.server == other.server || !self.is_to_dependency())
    }

    fn end(&mut self, at: At, ending: Ending) {
        if self.ending == Ending::Open {
            self.ended = at;
            self.ending = ending;
        }
    }
}

fn is_producer_api(api: ApiKey) -> bool {
    use ApiKey::{AddOffsetsToTxn, AddPartitionsToTxn, EndTxn, InitProducerId, Produce, TxnOffsetCommit};
    matches!(
        api,
        Produce | InitProducerId | AddPartitionsToTxn | AddOffsetsToTxn | TxnOffsetCommit | EndTxn
    )
}

impl Calls {
    pub fn all(&self) -> &[Call] {
        &self.list
    }

    /// The calls that were sent from `since` to `until`.
    pub fn between(&self, since: SimTime, until: SimTime) -> &[Call] {
        let later = self.since(since);
        &later[..later.partition_point(|call| call.sent.time <= until)]
    }

    pub fn since(&self, since: SimTime) -> &[Call] {
        &self.list[self.list.partition_point(|call| call.sent.time < since)..]
    }

    /// The first call that [repeats](Call::is_like) `call` after `call` has ended.
    pub fn next_like(&self, call: &Call) -> Option<&Call> {
        let mut later = self.since(call.ended.time).iter();
        later.find(|next| next.sent > call.sent && next.is_like(call))
    }

    pub fn text(&self, id: TextId) -> &str {
        &self.texts[id.0 as usize]
    }

    /// The command of a call to another program, such as `INSERT`, if its protocol is known.
    pub fn label(&self, call: &Call) -> Option<&str> {
        match call.operation {
            Operation::Exchange(label) => Some(self.text(label?)),
            Operation::Kafka(_) | Operation::Connect => None,
        }
    }

    /// Whether the call is part of a Redis client's handshake. Older servers reject these commands, and clients carry
    /// on regardless.
    pub fn is_handshake(&self, call: &Call) -> bool {
        matches!(self.label(call), Some("CLIENT" | "HELLO"))
    }

    /// Records a Kafka request. Returns the call's index, or `None` if this kind of request is not tracked.
    pub(super) fn on_request(&mut self, at: At, link: Link, id: RequestId, request: &Request) -> Option<usize> {
        let api = request.api_key();
        let is_group_api = matches!(
            api,
            ApiKey::OffsetCommit | ApiKey::JoinGroup | ApiKey::SyncGroup | ApiKey::LeaveGroup
        );
        let acknowledges = SessionRequest::of(request).is_some_and(|request| request.has_acknowledgements());
        if !is_group_api && !acknowledges && !is_producer_api(api) {
            return None;
        }
        if matches!(request, Request::Produce(body) if body.acks == Acks::None) {
            return Some(self.push(at, link, Operation::Kafka(api), Ending::OneWay));
        }
        let index = self.push(at, link, Operation::Kafka(api), Ending::Open);
        self.open.insert((link.number, id), index);
        Some(index)
    }

    pub(super) fn advanced(&mut self, link: Link, id: RequestId, progress: Progress) {
        if let Some(index) = self.open.get(&(link.number, id)) {
            self.list[*index].progress = progress;
        }
    }

    pub(super) fn returned(&mut self, at: At, link: Link, id: RequestId, response: &Response) {
        if let Some(index) = self.open.remove(&(link.number, id)) {
            self.list[index].end(at, first_error(response).map_or(Ending::Succeeded, Ending::Error));
        }
    }

    /// Ends the in-flight calls of a closed connection to a broker.
    pub(crate) fn closed(&mut self, at: At, link: Link, ending: Ending) {
        let requests = (link.number, RequestId(0))..(link.number + 1, RequestId(0));
        for (_, index) in self.open.extract_if(requests, |_, _| true) {
            self.list[index].end(at, ending);
        }
    }

    /// Records one step by `node` on a connection between programs.
    pub(crate) fn exchanged(&mut self, at: At, node: NodeId, exchange: &Exchange) {
        let link = exchange.link;
        if exchange.step == ExchangeStep::Closed && node == link.server {
            self.hung_up.insert(link.number);
        }
        match (exchange.step, self.latest.get(&link.number).copied()) {
            (ExchangeStep::Refused, _) => _ = self.push(at, link, Operation::Connect, Ending::Refused),
            (ExchangeStep::Requested, previous) => {
                // If the previous call is still open, the client is pipelining, so treat that call as not awaiting a
                // response.
                if let Some(previous) = previous {
                    self.list[previous].end(at, Ending::OneWay);
                    // A Redis client sends a script only after EVALSHA has failed to find it, so that error is not a
                    // failure.
                    if matches!(exchange.label.as_deref(), Some("SCRIPT" | "EVAL"))
                        && self.label(&self.list[previous]) == Some("EVALSHA")
                    {
                        self.list[previous].ending = Ending::Succeeded;
                    }
                }
                let label = exchange.label.as_ref().map(|label| self.intern(label));
                let ending = if self.hung_up.contains(&link.number) {
                    Ending::Broken
                } else {
                    Ending::Open
                };
                let index = self.push(at, link, Operation::Exchange(label), ending);
                self.latest.insert(link.number, index);
            }
            (ExchangeStep::Received, Some(index)) => self.list[index].progress = Progress::Received,
            (ExchangeStep::Responded, Some(index)) => self.list[index].progress = Progress::Responded,
            (ExchangeStep::Returned, Some(index)) => {
                let ending = match &exchange.status {
                    Some(_) if self.is_handshake(&self.list[index]) => Ending::Succeeded,
                    Some(status) if exchange.is_error() => Ending::ErrorStatus(self.intern(status)),
                    Some(status) => Ending::Status(self.intern(status)),
                    None => Ending::Succeeded,
                };
                if self.list[index].progress == Progress::Responded {
                    self.list[index].end(at, ending);
                }
            }
            (ExchangeStep::Closed, Some(index)) if node == link.client => {
                let call = &mut self.list[index];
                let is_one_way = at.time.since(call.sent.time) < ONE_WAY_CLOSE;
                call.end(at, if is_one_way { Ending::OneWay } else { Ending::Abandoned });
            }
            // A response that the server sent before it closed the connection still arrives.
            (ExchangeStep::Closed, Some(index)) if self.list[index].progress == Progress::Responded => {}
            (ExchangeStep::Reset, Some(_)) if node != link.client => {}
            (ExchangeStep::Closed | ExchangeStep::Reset, Some(index)) => self.list[index].end(at, Ending::Broken),
            _ => {}
        }
    }

    fn push(&mut self, at: At, link: Link, operation: Operation, ending: Ending) -> usize {
        self.list.push(Call {
            sent: at,
            ended: at,
            client: link.client,
            server: link.server,
            operation,
            progress: Progress::Sent,
            ending,
        });
        self.list.len() - 1
    }

    fn intern(&mut self, text: &Arc<str>) -> TextId {
        *self.text_ids.entry(Arc::clone(text)).or_insert_with(|| {
            self.texts.push(Arc::clone(text));
            TextId(self.texts.len() as u32 - 1)
        })
    }
}

/// The first error in a response, ignoring MEMBER_ID_REQUIRED, which every first JoinGroup gets.
pub(crate) fn first_error(response: &Response) -> Option<ErrorCode> {
    let mut errors = response.errors().into_iter();
    errors.find(|error| *error != ErrorCode::MemberIdRequired)
}
