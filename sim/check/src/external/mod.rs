//! The rules about clients that are judged from the wire. They see nothing in other trials.
//!
//! A violation is *proved* by requests, responses and the logs. What has an innocent explanation that the wire cannot rule
//! out is *suspected*: it is allowed, and a scenario can forbid it. Lost writes, phantoms and sequence gaps are found by
//! the usual rules, from the derived history.

pub(crate) mod backlog;
mod causes;
pub(crate) mod consumers;
mod crashes;
pub(crate) mod producers;
pub(crate) mod progress;
mod route;
pub(crate) mod storms;

use crate::history::SimTime;
use crate::model::disturbances::{Cause, Disturbance};
use crate::model::{Model, Scene};

/// What no such trial checks.
const UNSEEN: &str = "what clients did with delivered records, whether they were told of failed sends, their \
    timeouts and buffers, and commits without a group member: only requests and responses are visible";

/// Whether nothing has been wrong since then, except that real programs were down.
fn is_calm(scene: &Scene<'_>, model: &Model, since: SimTime) -> bool {
    let is_program_down = |disturbance: &Disturbance| {
        let mut nodes = disturbance.nodes.iter().flatten();
        matches!(disturbance.cause, Cause::Down | Cause::Stopped)
            && nodes.all(|node| model.contract.real_clients.contains(node))
    };
    let mut disturbances = scene.nodes.disturbances.during(since, scene.at.time);
    disturbances.all(|(disturbance, _)| is_program_down(disturbance))
}
