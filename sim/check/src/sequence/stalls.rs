//! The threads that were stalled when a finding's record arrived.

use super::wording::Wording;
use super::{Scope, Step, StepKind};
use crate::words::Names;

const STALLS: usize = 3;

pub(super) fn steps(scope: &Scope<'_>) -> Vec<Step> {
    let wording = Wording(scope.model);
    let handling = &scope.model.external.handling;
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
