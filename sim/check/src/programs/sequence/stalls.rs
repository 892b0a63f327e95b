//! The threads that were stalled when a finding's record arrived.

use sim_events::describe::Names;

use super::Scope;
use crate::programs::{Step, StepKind};

const STALLS: usize = 3;

pub(super) fn steps(scope: &Scope<'_>) -> Vec<Step> {
    let wording = scope.model.wording();
    let handling = scope.model.handling;
    let Some(&(partition, offset)) = scope.subject.records.first() else {
        return Vec::new();
    };
    let mut steps = Vec::new();
    let deliveries = handling.deliveries_of(partition, offset);
    for delivery in deliveries.filter(|delivery| scope.includes(delivery.node)) {
        for (at, stall) in handling.stalls_at(delivery.node, delivery.at.time) {
            let text = format!("{} {stall}", wording.node(delivery.node));
            steps.push(Step::new(at, StepKind::Fault, Some(delivery.node), text));
        }
    }
    steps.truncate(STALLS);
    steps
}
