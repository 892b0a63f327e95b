//! A rate of inputs that the service can carry.

use core::time::Duration;

use super::draft::{DEFAULT_RATE, Draft};
use super::runs::Run;

/// Records per second into each input.
const RATES: [f64; 7] = [DEFAULT_RATE, 5.0, 2.0, 1.0, 0.5, 0.2, 0.1];
/// The load under which the service is measured. It is high enough that an auto-commit 5 s after its end does not
/// make a fast service look slow.
pub(super) const OVERLOAD: f64 = 40.0;
pub(super) const OVERLOAD_DURATION: Duration = Duration::from_secs(10);

/// The records per second that the service took from each input, unless it exited or showed no progress.
pub(super) fn throughput(draft: &Draft, run: &Run) -> Option<f64> {
    let Run {
        observation, client, ..
    } = run;
    let committed = client
        .committed
        .iter()
        .filter(|((topic, _), _)| draft.inputs.contains(topic));
    let acknowledged = client.acknowledged.values().map(|count| *count as f64);
    let committed: f64 = committed.map(|(_, offset)| *offset as f64).chain(acknowledged).sum();
    let written = run.records(&draft.outputs).len() as f64;
    let handled = if committed > 0.0 { committed } else { written };
    let start = Duration::from_nanos(observation.healed?.0).saturating_sub(run.duration);
    let end = Duration::from_nanos(client.last_write.or(client.last_commit)?.0);
    let seconds = end.checked_sub(start)?.as_secs_f64();
    (handled > 0.0 && client.early_exit.is_none()).then(|| handled / seconds / draft.inputs.len() as f64)
}

/// The rate, if it is below the default. Half of the throughput stays free for catching up after a fault.
pub(super) fn sustainable(throughput: f64) -> Option<f64> {
    let rate = RATES.into_iter().find(|rate| rate * 2.0 <= throughput);
    rate.or(RATES.last().copied()).filter(|rate| *rate < DEFAULT_RATE)
}
