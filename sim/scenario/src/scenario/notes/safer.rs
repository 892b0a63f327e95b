//! Claims of a scenario that can hold in a trial and fail on Kafka, because of a difference in `docs/kafka.md`.

use crate::faults::power_loss::PowerLoss;
use crate::scenario::validate::place;
use crate::scenario::{CommitMode, Scenario};
use crate::toml_file::error::Problem;
use crate::toml_file::reader::Marks;
use crate::verdict::Check;

pub(super) fn claims(scenario: &Scenario, marks: &Marks) -> Vec<Problem> {
    let bounds = |check: &Check| {
        let names = [check.id(), check.name()];
        scenario
            .limited_counts()
            .any(|count| count.checks().contains(&check.id()))
            || scenario.at_most.contains_key(check)
            || scenario.forbid.iter().any(|name| names.contains(&name.as_str()))
    };
    let warning = |message: &str, id: &str| {
        let key = if scenario.forbid.is_empty() {
            "at_most"
        } else {
            "forbid"
        };
        Problem::new(place(marks, key), message).hint(format!("see `{id}` in docs/kafka.md"))
    };
    let mut faults = scenario.faults.iter().map(|planned| &planned.fault);
    let mut weights = scenario.nemesis.iter().flat_map(|nemesis| nemesis.weights.iter());
    let hits_server = |loss: &PowerLoss| loss.0.each().iter().any(|target| !target.is_client());
    let loses_power = faults.any(|fault| fault.of_kind().is_some_and(hits_server))
        || weights.any(|(drawn, weight)| weight > 0 && drawn.weight.name.starts_with("power_loss"));
    let retries_for = scenario
        .producers
        .iter()
        .map(|group| group.config.delivery_timeout_ms)
        .max();
    let deletes_early = scenario.topics.iter().map(|topic| &topic.config).any(|config| {
        let by_time = config.retention_ms.get().is_some_and(|kept| Some(kept) < retries_for);
        config.cleanup_policy.deletes() && (by_time || config.retention_bytes.get().is_some())
    });
    let has_faults = !scenario.faults.is_empty() || scenario.nemesis.is_some();

    let mut warnings = Vec::new();
    if loses_power
        && [Check::LostWrite, Check::InconsistentOffset, Check::Duplicate]
            .iter()
            .any(bounds)
    {
        let message =
            "Trial recovers from a power loss more cautiously than Kafka, which keeps segments after a missing one";
        warnings.push(warning(message, "power-loss-recovery"));
    }
    if has_faults && deletes_early && bounds(&Check::Duplicate) {
        let message =
            "after a restart, Kafka can duplicate a retried batch that retention has deleted, and Trial cannot";
        warnings.push(warning(message, "producer-snapshots"));
    }
    let commits_automatically = scenario.workers.iter().any(|group| group.commit == CommitMode::Auto);
    if commits_automatically && has_faults && bounds(&Check::Reprocessed) {
        let message = "Kafka can reprocess more than Trial, because it does not auto-commit a position while a new \
                       leader validates it";
        warnings.push(warning(message, "commit-during-validation"));
    }
    warnings
}
