//! Checks progress while the trial runs, including during faults.
//!
//! At each tick, these rules list everything that could make progress but has not, each with the backoffs and timers
//! that may explain the wait. Anything that stays on the list for longer than those delays is stalled. A node is not
//! listed if it is waiting for a slow or dead peer, which its timeouts handle, or if its own links, disk or clock are
//! faulty.

pub(crate) mod clients;
pub(crate) mod groups;
pub(crate) mod replicas;

use core::time::Duration;

use broker_core::types::NodeId;

use super::outages::corrupt_leader;
use crate::deadline::{Deadline, Excuses, Obligations, Scope};
use crate::liveness::wait::last_error;
use crate::model::groups::Group;
use crate::model::witness::{Evidence, Notes};
use crate::model::{Context, Model, Partition};
use crate::verdict::{Check, Classification};

/// An expected step that has not happened yet. The value includes the waiter's current position, so any progress
/// creates a different stall with a new deadline.
trait Stall: Ord + Clone {
    fn describe<'a>(&self, model: &'a Model, ctx: &Context<'_>) -> StallDescription<'a>;

    /// Classifies the stall once it is overdue.
    fn class(&self, _: &Model, _: &Context<'_>) -> Classification {
        Classification::Violation
    }
}

struct StallDescription<'a> {
    /// The check and the category of the finding.
    kind: (Check, &'static str),
    /// The waiter, if it is a client.
    client: Option<NodeId>,
    waiter: String,
    /// The event that the waiter needs.
    awaited: String,
    notes: Option<&'a Notes>,
    /// The partition, if the waiter reads it from its leader.
    reads: Option<&'a Partition>,
}

/// The cluster's health at one tick, and the potential stalls listed so far.
struct Scan<'a, 'b, S> {
    model: &'a Model,
    ctx: &'a Context<'b>,
    expected: Vec<(S, Deadline)>,
}

/// Calls `list` to collect the currently expected steps, and reports those that are overdue.
fn scan<S: Stall>(
    open: &mut Obligations<S>,
    (ctx, model): (&mut Context<'_>, &Model),
    list: impl FnOnce(&mut Scan<'_, '_, S>),
) {
    let mut scan = Scan {
        model,
        ctx,
        expected: Vec::new(),
    };
    if model.quorum.works(ctx.nodes, ctx.at.time) {
        list(&mut scan);
    }
    open.renew(scan.expected);
    for (stall, Deadline { since, .. }) in open.overdue(ctx) {
        let StallDescription {
            kind: (check, category),
            client,
            waiter,
            awaited,
            notes,
            reads,
        } = stall.describe(model, ctx);
        let error = client
            .and_then(|client| last_error(model, ctx.nodes, client))
            .filter(|error| error.at.time >= since);
        let corrupt = reads.and_then(|partition| corrupt_leader(partition, ctx.nodes));
        let reason = corrupt.as_ref().or(error.as_ref().map(|error| &error.text));
        let reason = reason.map_or("no fault or timer explains it", String::as_str);
        let evidence = Evidence::from(format!("{waiter} has waited for {awaited} since {since}: {reason}"));
        let evidence = evidence
            .because(ctx.at, format!("{waiter} was still waiting for {awaited}"))
            .and(error);
        let class = stall.class(model, ctx);
        ctx.finding(check, class, category, notes.unwrap_or(&Notes::default()), || evidence);
    }
}

impl<S> Scan<'_, '_, S> {
    /// Lists a potential stall. Its budget restarts whenever a disturbance of the given nodes begins or ends.
    fn expect_progress(&mut self, stall: S, scope: Scope, budget: Duration) {
        self.expected.push((
            stall,
            Deadline::new(scope, Excuses::OnlyChanges, self.ctx.at.time, budget),
        ));
    }

    fn is_unhindered(&self, node: NodeId) -> bool {
        self.ctx.is_unhindered(self.model, node)
    }

    /// Whether a broker is unhindered, registered, unfenced and not shutting down.
    fn serves(&self, node: NodeId) -> bool {
        self.is_unhindered(node)
            && self.model.brokers.get(&node).is_some_and(|of| {
                !of.fenced
                    && of.since > self.ctx.nodes.started_at(node)
                    && !self.model.wire.heartbeats.is_leaving(of.epoch)
            })
    }

    fn has_current_metadata(&self, node: NodeId) -> bool {
        self.model.wire.applied.is_current(self.ctx, node)
    }

    /// Whether the group's partition of the offsets topic works.
    fn has_coordinator(&self, group: &Group) -> bool {
        group.log(self.model).is_some_and(|log| self.works(log))
    }

    /// Whether a partition can accept and serve records.
    fn works(&self, partition: &Partition) -> bool {
        let serves =
            |slot: usize| partition.is_live(slot, self.ctx.nodes) && self.serves(partition.replicas[slot].node);
        partition.deleted.is_none()
            && partition.led_for(self.ctx).is_some()
            && partition
                .state
                .as_ref()
                .is_some_and(|state| state.isr.iter().all(serves))
    }
}
