//! One connection of a client to a broker.

use std::collections::VecDeque;

use broker_core::machine::RequestId;
use broker_core::protocol::{Request, Response};
use broker_core::types::{ClientId, NodeId};
use bytes::Bytes;

#[cfg(feature = "apis")]
use crate::apis::serve;
use crate::plan::{Call, Context, Plan, Refusal, ping};

/// Translates the requests of one connection.
///
/// Hand it each request frame (without its size) and each response of the core, and [`Session::poll`] until it has
/// nothing left. A request is translated when its turn comes, because an earlier one may create the topic that it names.
/// Only produce requests do not hold up the next one, so that several can be in flight as with Kafka.
pub struct Session {
    broker: NodeId,
    /// Tells it from the other sessions of a trial.
    number: u64,
    client_id: Option<ClientId>,
    waiting: VecDeque<Bytes>,
    in_flight: VecDeque<InFlight>,
    requests: u64,
    actions: VecDeque<Action>,
    is_closed: bool,
}

/// What the host of a [`Session`] has to do.
#[derive(Debug)]
pub enum Action {
    /// Send this to the broker.
    Request(RequestId, Request),
    /// The oldest request is finished. Send its response frame, with its size, to the client, unless it has none.
    Finished(Option<Bytes>),
    /// Close the connection.
    Close(Refusal),
}

struct InFlight {
    plan: Plan<Bytes>,
    /// How many responses the plan needs to go on, and those that it has.
    needed: usize,
    responses: Vec<Response>,
    holds_up: bool,
}

impl Session {
    /// A new connection to `broker`. `number` must differ for each session of a trial.
    pub fn new(broker: NodeId, number: u64) -> Session {
        Session {
            broker,
            number,
            client_id: None,
            waiting: VecDeque::new(),
            in_flight: VecDeque::new(),
            requests: 0,
            actions: VecDeque::new(),
            is_closed: false,
        }
    }

    /// The `client.id` of the last request.
    pub fn client_id(&self) -> Option<&ClientId> {
        self.client_id.as_ref()
    }

    /// Whether every frame so far has been passed on to the broker.
    pub fn is_flushed(&self) -> bool {
        self.waiting.is_empty()
    }

    /// The client sent a frame.
    pub fn on_frame(&mut self, cx: Context<'_>, frame: Bytes) {
        self.waiting.push_back(frame);
        self.start_waiting(cx);
    }

    /// The broker responded to the oldest request that has a response.
    pub fn on_response(&mut self, cx: Context<'_>, response: Response) {
        let Some(oldest) = self.in_flight.front_mut() else {
            return;
        };
        oldest.responses.push(response);
        if oldest.responses.len() < oldest.needed {
            return;
        }
        if let Some(InFlight {
            plan: Plan::Ask(_, then),
            responses,
            ..
        }) = self.in_flight.pop_front()
            && let Some(next) = self.start(then(cx, responses))
        {
            self.in_flight.push_front(next);
        }
        self.start_waiting(cx);
    }

    /// The socket has taken a request that has no response.
    pub fn on_sent(&mut self, cx: Context<'_>) {
        // It is the last one, and ends when those before it have.
        if let Some(last) = self.in_flight.back_mut()
            && matches!(last.plan, Plan::Tell(..))
        {
            last.needed = 0;
        }
        self.start_waiting(cx);
    }

    /// The next thing to do.
    pub fn poll(&mut self) -> Option<Action> {
        self.actions.pop_front()
    }

    fn start_waiting(&mut self, cx: Context<'_>) {
        self.close_if_refused();
        if self.in_flight.front().is_some_and(|oldest| oldest.needed == 0) {
            self.in_flight.pop_front();
            self.actions.push_back(Action::Finished(None));
        }
        while !self.is_closed
            && self.in_flight.back().is_none_or(|last| !last.holds_up)
            && let Some(frame) = self.waiting.pop_front()
        {
            let call = Call {
                version: 0,
                encoding: 0,
                broker: self.broker,
                unique: (self.number, self.requests),
            };
            let plan = serve(cx, call, frame, &mut self.client_id);
            let started = self.start(plan);
            self.in_flight.extend(started);
        }
        self.close_if_refused();
    }

    /// Takes the next step of a plan, and returns what waits for the broker.
    fn start(&mut self, mut plan: Plan<Bytes>) -> Option<InFlight> {
        let (requests, holds_up) = match &mut plan {
            Plan::Ask(requests, _) => {
                let holds_up = !matches!(requests[..], [Request::Produce(_)]);
                (std::mem::take(requests), holds_up)
            }
            Plan::Tell(request, _) => (vec![request.clone()], true),
            Plan::Done(frame) => {
                self.actions.push_back(Action::Finished(Some(frame.clone())));
                return None;
            }
            Plan::Refuse(_) => (Vec::new(), true),
        };
        let needed = requests.len();
        for request in requests {
            self.requests += 1;
            self.actions
                .push_back(Action::Request(RequestId(self.requests), request));
        }
        if let Plan::Tell(_, true) = plan {
            // The valid batches are appended first. The response to a later request shows that the broker has read them.
            self.requests += 1;
            self.actions
                .push_back(Action::Request(RequestId(self.requests), ping().into()));
            plan = Plan::Ask(Vec::new(), Box::new(|_, _| Plan::Refuse(Refusal::ProduceFailed)));
        }
        Some(InFlight {
            plan,
            needed,
            responses: Vec::new(),
            holds_up,
        })
    }

    /// A refusal closes the connection once the requests before it have their responses.
    fn close_if_refused(&mut self) {
        if let Some(Plan::Refuse(why)) = self.in_flight.front().map(|oldest| &oldest.plan) {
            self.actions.push_back(Action::Close(*why));
            self.is_closed = true;
            self.waiting.clear();
            self.in_flight.clear();
        }
    }
}

#[cfg(not(feature = "apis"))]
fn serve(_: Context<'_>, _: Call, _: Bytes, _: &mut Option<ClientId>) -> Plan<Bytes> {
    Plan::Refuse(Refusal::Malformed)
}
