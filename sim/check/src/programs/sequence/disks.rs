//! The damage to files that is nearest to a finding.

use sim_events::describe::Names;

use super::Scope;
use crate::programs::{Step, StepKind};

/// The first disk damage since the subject's period began, however late, because damage can destroy data that was
/// stored long before. Falls back to the last earlier damage, which a program may have found when it restarted.
pub(super) fn step(scope: &Scope<'_>) -> Option<Step> {
    let all = scope.model.disk_damage;
    let later = all.iter().find(|damage| damage.until >= scope.subject.period.start);
    let damage = later.or(all.last())?;
    let text = damage.text(&scope.model.wording().node(damage.node));
    Some(Step::new(damage.at, StepKind::Fault, Some(damage.node), text))
}
