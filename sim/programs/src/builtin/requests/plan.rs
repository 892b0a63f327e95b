//! The configuration that is passed to the process that sends the requests.

use std::collections::BTreeMap;
use std::time::Duration;
use std::{env, io};

use serde::{Deserialize, Serialize};
use sim_scenario::scenario::request_text::{Segment, segments};
use sim_scenario::scenario::{Request, Scenario};

/// A scenario's requests, with secrets resolved.
#[derive(Serialize, Deserialize)]
pub struct Plan {
    pub(super) requests: Vec<Request>,
    /// The environment variables that the requests use.
    pub(super) variables: BTreeMap<String, String>,
    pub(super) duration: Duration,
    /// How long to wait for a server to listen. It is shorter than `settle`, so that there is time to report which
    /// server did not.
    pub(super) patience: Duration,
    /// How long a load whose last request failed keeps sending after `duration`. It is shorter than `settle`, so that
    /// the service has time to produce the outputs of the final request.
    pub(super) overtime: Duration,
}

impl Plan {
    /// Builds the plan, taking the variables from this process's environment.
    pub fn new(scenario: &Scenario) -> io::Result<Plan> {
        let mut variables = BTreeMap::new();
        for request in &scenario.requests {
            for segment in request.texts().flat_map(|(_, text)| segments(text).unwrap_or_default()) {
                let Segment::Variable(name) = segment else { continue };
                let value = env::var(&name).map_err(|_| {
                    io::Error::other(format!(
                        "the request `{}` uses the variable {name}, which is not set\n  hint: export it, or write \
                         `$${{{name}}}` to send that text",
                        request.name
                    ))
                })?;
                variables.insert(name, value);
            }
        }
        Ok(Plan {
            requests: scenario.requests.clone(),
            variables,
            duration: scenario.duration,
            patience: scenario.settle / 2,
            overtime: scenario.settle / 8 * 7,
        })
    }
}
