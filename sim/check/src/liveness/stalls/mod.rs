//! Progress while the trial runs, also during faults.
//!
//! At each tick these rules list what could make progress and has not, each with the backoffs and timers that may explain
//! the wait. What stays on the list for longer is stalled. A node that waits for one which is slow or gone is not listed:
//! its timeouts deal with that. Nor is one whose own links, disk or clock are faulty.

pub(crate) mod clients;
pub(crate) mod groups;
pub(crate) mod replicas;

use core::time::Duration;

use broker_core::types::NodeId;

use super::outages::corrupt_leader;
use crate::deadline::{Deadline, Excuses, Obligations, Who};
use crate::liveness::wait::last_error;
use crate::model::groups::Group;
use crate::model::witness::{Evidence, Notes};
use crate::model::{Model, Partition, Scene};
use crate::verdict::{Check, Ruling};

/// Something that is owed. It includes how far its owner is, so that any progress makes it another one.
trait Stall: Ord + Clone {
    fn describe<'a>(&self, model: &'a Model, scene: &Scene<'_>) -> Stalled<'a>;

    /// The ruling if it is overdue.
    fn ruling(&self, _: &Model, _: &Scene<'_>) -> Ruling {
        Ruling::Violation
    }
}

/// A stall in words.
struct Stalled<'a> {
    /// The check and the shape of its finding.
    kind: (Check, &'static str),
    /// The waiter, if it is a client.
    client: Option<NodeId>,
    waiter: String,
    /// The event that it waits for.
    awaited: String,
    notes: Option<&'a Notes>,
    /// The partition, if the waiter reads it from its leader.
    reads: Option<&'a Partition>,
}

/// The health of the cluster at one tick, and the stalls listed so far.
struct Survey<'a, 'b, S> {
    model: &'a Model,
    scene: &'a Scene<'b>,
    owed: Vec<(S, Deadline)>,
}

/// Lets `list` say what is owed now, and reports what has been for too long.
fn survey<S: Stall>(
    open: &mut Obligations<S>,
    (scene, model): (&mut Scene<'_>, &Model),
    list: impl FnOnce(&mut Survey<'_, '_, S>),
) {
    let mut survey = Survey {
        model,
        scene,
        owed: Vec::new(),
    };
    if model.quorum.works(scene.nodes, scene.at.time) {
        list(&mut survey);
    }
    open.renew(survey.owed);
    for (stall, Deadline { since, .. }) in open.overdue(scene) {
        let Stalled {
            kind: (check, shape),
            client,
            waiter,
            awaited,
            notes,
            reads,
        } = stall.describe(model, scene);
        let error = client
            .and_then(|client| last_error(model, scene.nodes, client))
            .filter(|error| error.at.time >= since);
        let corrupt = reads.and_then(|partition| corrupt_leader(partition, scene.nodes));
        let reason = corrupt.as_ref().or(error.as_ref().map(|error| &error.text));
        let reason = reason.map_or("no fault or timer explains it", String::as_str);
        let evidence = Evidence::from(format!("{waiter} has waited for {awaited} since {since}: {reason}"));
        let evidence = evidence
            .because(scene.at, format!("{waiter} was still waiting for {awaited}"))
            .and(error);
        let ruling = stall.ruling(model, scene);
        scene.rule(check, ruling, shape, notes.unwrap_or(&Notes::default()), || evidence);
    }
}

impl<S> Survey<'_, '_, S> {
    /// Lists a stall. Whenever something changes for `who`, its budget starts again.
    fn owe(&mut self, stall: S, who: Who, budget: Duration) {
        self.owed.push((
            stall,
            Deadline::new(who, Excuses::OnlyChanges, self.scene.at.time, budget),
        ));
    }

    fn is_free(&self, node: NodeId) -> bool {
        self.scene.is_free(self.model, node)
    }

    /// Whether a broker is free, registered and unfenced, and not shutting down.
    fn serves(&self, node: NodeId) -> bool {
        self.is_free(node)
            && self.model.brokers.get(&node).is_some_and(|of| {
                !of.fenced
                    && of.since > self.scene.nodes.started_at(node)
                    && !self.model.wire.heartbeats.is_leaving(of.epoch)
            })
    }

    fn has_current_metadata(&self, node: NodeId) -> bool {
        self.model.wire.applied.is_current(self.scene, node)
    }

    /// Whether the group's partition of the offsets topic works.
    fn has_coordinator(&self, group: &Group) -> bool {
        group.log(self.model).is_some_and(|log| self.works(log))
    }

    /// Whether a partition can accept and serve records.
    fn works(&self, partition: &Partition) -> bool {
        let serves =
            |slot: usize| partition.is_live(slot, self.scene.nodes) && self.serves(partition.replicas[slot].node);
        partition.deleted.is_none()
            && partition.is_led_for(self.scene).is_some()
            && partition
                .state
                .as_ref()
                .is_some_and(|state| state.isr.iter().all(serves))
    }
}
