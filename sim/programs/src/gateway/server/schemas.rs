//! The schema registry's port, on loopback. Any credentials are accepted.
//!
//! Requests are handled here immediately. The world is only told about new schema versions, for the checks and the
//! recording.

use std::time::{Duration, Instant};

use serde_json::{Value, json};
use sim_schemas::rest::{Api, ApiError};
use sim_world::world::external::Arrival;

use super::endpoint::{Endpoint, Limits};
use crate::gateway::control::refuse_web_pages;
use crate::gateway::listener::Listener;
use crate::http::message::Response;

const LIMITS: Limits = Limits {
    request: 1 << 20,
    connections: 256,
    // Long enough for a program that is paused in the middle of a request.
    lifetime: Duration::from_secs(600),
};

pub(crate) struct Schemas {
    pub(super) endpoint: Endpoint,
    api: Api,
    /// Whether only the trial's programs can connect, in which case any `Host` header is accepted.
    pub is_private: bool,
}

impl Schemas {
    pub fn new(listener: Listener, registry: sim_schemas::Registry) -> Schemas {
        Schemas {
            endpoint: Endpoint::new(listener, LIMITS),
            api: Api::new(registry),
            is_private: false,
        }
    }

    pub(super) fn serve(&mut self, poll: &mio::Registry, now: Instant, arrivals: &mut Vec<Arrival>) {
        for (number, mut request) in self.endpoint.receive(poll, now) {
            if !self.is_private {
                request = request.and_then(|request| refuse_web_pages(&request, None).map(|()| request));
            }
            let result = match request {
                // `wget --spider` and `curl -I` use HEAD to wait for a registry.
                Ok(request) if request.method == "HEAD" => self.api.call("GET", &request.target, &[]),
                Ok(request) => self.api.call(&request.method, &request.target, &request.body),
                Err((status, why)) => Err((status.into(), why)),
            };
            self.endpoint.respond(number, response(result));
        }
        let schemas = self.api.take_added().into_iter();
        arrivals.extend(schemas.map(|added| Arrival::SchemaRegistered(Box::new(added))));
    }
}

fn response(result: Result<Value, ApiError>) -> Response {
    let (status, body) = match result {
        Ok(body) => (200, body),
        Err((code, message)) => {
            let status = if code < 1_000 { code } else { code / 100 };
            (status as u16, json!({ "error_code": code, "message": message }))
        }
    };
    Response::new(status, body.to_string()).with("Content-Type", "application/vnd.schemaregistry.v1+json")
}
