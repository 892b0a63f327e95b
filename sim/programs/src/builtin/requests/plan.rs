//! What the process of the load is told.

use std::collections::BTreeMap;
use std::time::Duration;
use std::{env, io};

use serde::{Deserialize, Serialize};
use sim_scenario::scenario::request_text::{Piece, pieces};
use sim_scenario::scenario::{Request, Scenario};

/// A scenario's requests, with their secrets.
#[derive(Serialize, Deserialize)]
pub struct Plan {
    pub(super) requests: Vec<Request>,
    /// The environment variables that they use.
    pub(super) variables: BTreeMap<String, String>,
    pub(super) duration: Duration,
    /// How long a server may take to listen. It is less than `settle`, so that the load can say which one did not.
    pub(super) patience: Duration,
    /// How long a failing load goes on after `duration`. The rest of `settle` is for the outputs of its last request.
    pub(super) overtime: Duration,
}

impl Plan {
    /// Takes the variables from this process's environment.
    pub fn new(scenario: &Scenario) -> io::Result<Plan> {
        let mut variables = BTreeMap::new();
        for request in &scenario.requests {
            for piece in request.texts().flat_map(|(_, text)| pieces(text).unwrap_or_default()) {
                let Piece::Variable(name) = piece else { continue };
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
