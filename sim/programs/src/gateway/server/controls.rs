//! The control endpoint's port. Requests are passed to the world, which responds in order.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use mio::Registry;
use sim_world::world::external::{Arrival, State};

use super::endpoint::{Endpoint, Limits};
use crate::gateway::control;
use crate::gateway::listener::Listener;

const LIMITS: Limits = Limits {
    request: 64 << 10,
    connections: 64,
    lifetime: Duration::from_secs(30),
};

pub(super) struct Controls {
    endpoint: Endpoint,
    pub secret: Option<control::Token>,
    /// The connections that are waiting for the world's response, oldest first.
    pending: VecDeque<u64>,
}

impl Controls {
    pub fn new(listener: Listener) -> Controls {
        Controls {
            endpoint: Endpoint::new(listener, LIMITS),
            secret: None,
            pending: VecDeque::new(),
        }
    }

    pub fn serve(&mut self, registry: &Registry, now: Instant, arrivals: &mut Vec<Arrival>) {
        for (number, request) in self.endpoint.receive(registry, now) {
            match request.and_then(|request| control::parse(&request, self.secret.as_ref())) {
                Ok(control) => {
                    self.pending.push_back(number);
                    arrivals.push(Arrival::Control(control));
                }
                Err(rejection) => self.endpoint.respond(number, control::response(Err(rejection))),
            }
        }
    }

    /// Responds to the oldest pending request.
    pub fn reply(&mut self, result: Result<State, String>) {
        let Some(number) = self.pending.pop_front() else { return };
        let response = control::response(result.map_err(|why| (400, why)));
        self.endpoint.respond(number, response);
    }
}
