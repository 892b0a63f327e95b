//! Finds an input rate that the service can sustain.

use core::time::Duration;

use sim_events::history::SimTime;
use sim_runner::observers::observation::Client;

use super::draft::{DEFAULT_RATE, Draft};
use super::runs::Run;

const RATES: [f64; 7] = [DEFAULT_RATE, 5.0, 2.0, 1.0, 0.5, 0.2, 0.1];
/// The records per second at which the service's throughput is measured. It is high enough that an auto-commit 5 s
/// after the load ends does not make a fast service look slow.
pub(super) const OVERLOAD: f64 = 40.0;

/// Whether Trial sends records, and some consumer needed over half the default send interval to finish the last one.
pub(super) fn may_be_slow(draft: &Draft, run: &Run) -> bool {
    let sends = draft
        .inputs
        .iter()
        .filter_map(|topic| run.observation.senders.get(topic)?.last());
    let Some(last_input) = sends.map(|(time, _)| *time).max() else {
        return false;
    };
    let is_prompt = |end: SimTime| end >= last_input && end.since(last_input).as_secs_f64() < 0.5 / DEFAULT_RATE;
    let mut readers = run.clients().filter(|(_, client)| !client.reads.is_empty());
    draft.load.is_none() && readers.any(|(_, client)| !client.last_write.or(client.last_commit).is_some_and(is_prompt))
}

/// The records per second that the slowest program consumed from each input topic. `None` if no program made visible
/// progress.
pub(super) fn throughput(draft: &Draft, run: &Run) -> Option<f64> {
    let of_program = |program: &String| {
        let instances = Vec::from_iter(
            run.clients()
                .filter(|(name, _)| name == program)
                .map(|(_, client)| client),
        );
        let reads = |topic: &&String| instances[0].reads.iter().any(|(read, _)| read == *topic);
        let inputs = draft.inputs.iter().filter(reads).count();
        let committed: f64 = instances.iter().map(|client| committed(client, draft)).sum();
        let outputs = run
            .observation
            .records
            .iter()
            .filter(|(topic, _)| !draft.inputs.contains(*topic));
        let written = outputs.map(|(_, records)| records.len()).sum::<usize>() as f64;
        let handled = if committed > 0.0 { committed } else { written };
        let end = instances
            .iter()
            .filter_map(|client| client.last_write.or(client.last_commit))
            .max()?;
        let seconds = seconds_until(end, run)?;
        (handled > 0.0 && inputs > 0).then(|| handled / seconds / inputs as f64)
    };
    let running = run.programs(|client| client.early_exit.is_none());
    running.iter().filter_map(of_program).min_by(f64::total_cmp)
}

fn committed(client: &Client, draft: &Draft) -> f64 {
    let offsets = client
        .committed
        .iter()
        .filter(|((topic, _), _)| draft.inputs.contains(topic));
    let acknowledged = client.acknowledged.values().map(|count| *count as f64);
    offsets.map(|(_, offset)| *offset as f64).chain(acknowledged).sum()
}

/// The requests per second that the programs processed, if a backlog made the run last longer than planned.
pub(super) fn request_throughput(run: &Run) -> Option<f64> {
    let end = run.clients().filter_map(|(_, client)| client.last_commit).max()?;
    let (accepted, _) = run.load_results();
    let seconds = seconds_until(end, run)?;
    (seconds > run.duration.as_secs_f64()).then(|| accepted.len() as f64 / seconds)
}

/// The records per second written to the fullest topic, if its writer fell behind the requests. A slow outbox relay
/// causes no consumer lag, so the run ends before its backlog is cleared.
pub(super) fn relay_throughput(run: &Run) -> Option<f64> {
    let sends = run.observation.senders.values().max_by_key(|sends| sends.len())?;
    let times = Vec::from_iter(sends.iter().filter_map(|(time, _)| seconds_until(*time, run)));
    let (accepted, _) = run.load_results();
    lagging_pace(&times, accepted.len(), run.duration.as_secs_f64())
}

/// The rate of the sends at `times` (in seconds), if they never kept up with the requests and continued after the
/// load's `end`.
fn lagging_pace(times: &[f64], requests: usize, end: f64) -> Option<f64> {
    const FEWEST_SENDS: usize = 5;
    let last = *times.last()?;
    let interval = end / requests as f64;
    let is_slower = times.windows(2).all(|pair| pair[1] - pair[0] > interval);
    let is_behind = (FEWEST_SENDS..requests).contains(&times.len()) && last > end + interval;
    (is_slower && is_behind).then(|| times.len() as f64 / last)
}

/// The seconds from the first input until `end`.
fn seconds_until(end: SimTime, run: &Run) -> Option<f64> {
    Some(Duration::from_nanos(end.0).checked_sub(run.start())?.as_secs_f64())
}

/// A rate that the service can sustain, or `None` if the default will do. It leaves half of the throughput free for
/// catching up after a fault.
pub(super) fn sustainable(throughput: f64) -> Option<f64> {
    let rate = RATES.into_iter().find(|rate| rate * 2.0 <= throughput);
    rate.or(RATES.last().copied()).filter(|rate| *rate < DEFAULT_RATE)
}

#[cfg(test)]
mod tests {
    use super::lagging_pace;

    #[test]
    fn only_a_steady_writer_with_a_backlog_is_slow() {
        let each_second = Vec::from_iter((1..=12).map(f64::from));
        for (writer, times, expected) in [
            ("slow relay", &each_second[..], Some(1.0)),
            ("prompt filter", &each_second[..10], None),
            ("batches", &[6.0, 6.0, 6.0, 12.0, 12.0, 12.0], None),
            ("summaries", &[6.0, 12.0], None),
        ] {
            assert_eq!(lagging_pace(times, 20, 10.0), expected, "{writer}");
        }
    }
}
