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
/// Pass in each request frame (without the size prefix) and each response from the core, then call [`Session::poll`]
/// until it returns `None`. A request is translated only after the earlier ones have finished, because one of them may
/// create the topic that it names. Produce requests are the exception: they do not block the next request, so several
/// can be in flight, as in Kafka.
pub struct Session {
    broker: NodeId,
    /// Unique among the sessions of a trial.
    number: u64,
    client_id: Option<ClientId>,
    waiting: VecDeque<Bytes>,
    in_flight: VecDeque<InFlight>,
    requests: u64,
    actions: VecDeque<Action>,
    is_closed: bool,
}

/// An action that the host of a [`Session`] must perform.
#[derive(Debug)]
pub enum Action {
    /// Send this request to the broker.
    Request(RequestId, Request),
    /// The oldest request is finished. Send its response frame, if any, to the client. The frame includes the size
    /// prefix.
    Finished(Option<Bytes>),
    /// Close the connection.
    Close(Refusal),
}

struct InFlight {
    plan: Plan<Bytes>,
    /// The number of responses that the plan needs before it can continue.
    needed: usize,
    responses: Vec<Response>,
    is_blocking: bool,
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

    /// Handles a request frame from the client.
    pub fn on_frame(&mut self, cx: Context<'_>, frame: Bytes) {
        self.waiting.push_back(frame);
        self.start_waiting(cx);
    }

    /// Handles the broker's response to the oldest request that expects one.
    pub fn on_response(&mut self, cx: Context<'_>, response: Response) {
        let Some(oldest) = self.in_flight.front_mut() else {
            return;
        };
        oldest.responses.push(response);
        if oldest.responses.len() < oldest.needed {
            return;
        }
        if let Some(InFlight {
            plan: Plan::Send(_, then),
            responses,
            ..
        }) = self.in_flight.pop_front()
            && let Some(next) = self.start(then(cx, responses))
        {
            self.in_flight.push_front(next);
        }
        self.start_waiting(cx);
    }

    /// Call this once a request that has no response has been written to the socket.
    pub fn on_sent(&mut self, cx: Context<'_>) {
        // A request without a response is always the last in flight, and finishes once the earlier ones have.
        if let Some(last) = self.in_flight.back_mut()
            && matches!(last.plan, Plan::OneWay(..))
        {
            last.needed = 0;
        }
        self.start_waiting(cx);
    }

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
            && self.in_flight.back().is_none_or(|last| !last.is_blocking)
            && let Some(frame) = self.waiting.pop_front()
        {
            let call = Call {
                version: 0,
                encoding: 0,
                broker: self.broker,
                unique_id: (self.number, self.requests),
            };
            let plan = serve(cx, call, frame, &mut self.client_id);
            let started = self.start(plan);
            self.in_flight.extend(started);
        }
        self.close_if_refused();
    }

    /// Runs the next step of a plan. Returns `None` if the plan is done, or else its in-flight state.
    fn start(&mut self, mut plan: Plan<Bytes>) -> Option<InFlight> {
        let (requests, is_blocking) = match &mut plan {
            Plan::Send(requests, _) => {
                let is_blocking = !matches!(requests[..], [Request::Produce(_)]);
                (std::mem::take(requests), is_blocking)
            }
            Plan::OneWay(request, _) => (vec![request.clone()], true),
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
        if let Plan::OneWay(_, true) = plan {
            // An `acks=0` Produce failed in part, so the connection must close, but only after its valid batches are
            // appended. The response to this ping proves that the broker has read them.
            self.requests += 1;
            self.actions
                .push_back(Action::Request(RequestId(self.requests), ping().into()));
            plan = Plan::Send(Vec::new(), Box::new(|_, _| Plan::Refuse(Refusal::ProduceFailed)));
        }
        Some(InFlight {
            plan,
            needed,
            responses: Vec::new(),
            is_blocking,
        })
    }

    /// Closes the connection if the oldest in-flight request was refused, so earlier requests get their responses
    /// first.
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
