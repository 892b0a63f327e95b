//! The damage to files that is nearest to a finding.

use super::wording::Wording;
use super::{Scope, Step, StepKind};
use crate::words::Names;

/// The first damage from the subject's start on, however late: it can destroy what was stored long before. Otherwise
/// the last before it, which a program may have found when it restarted.
pub(super) fn step(scope: &Scope<'_>) -> Option<Step> {
    let all = &scope.model.external.disks.damage;
    let later = all.iter().find(|damage| damage.until >= scope.subject.period.start);
    let damage = later.or(all.last())?;
    let text = damage.text(&Wording(scope.model).node(damage.node));
    Some(Step::new(damage.at, StepKind::Fault, Some(damage.node), text))
}
