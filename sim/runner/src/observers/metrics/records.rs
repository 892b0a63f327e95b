//! Adds the checks' per-record data to a trial's exact values, and downsamples the delays for the plot.

use broker_core::sorted::SortedMap;
use reports::record::DelaySeries;
use sim_check::delays::{Delays, Interruption, RecordOutcome};
use sim_check::records::{Reader, Records, Sent};
use sim_events::history::SimTime;
use sim_scenario::scenario::measures::Quantity;

use super::exact::{Consumption, Exact};
use super::steps::{SECOND, Steps};
use super::{MAX_BUCKETS, Series};

impl Series {
    /// Whether some reader does not report its work, so that [`Series::add_records`] needs the list of sends.
    pub(crate) fn needs_sends(&self) -> bool {
        let conditions = &self.conditions;
        let is_simulated = |name: &String| {
            !conditions.is_from_wire && conditions.consumer_starts.iter().any(|(known, _)| known == name)
        };
        let exact = self.exact();
        let mut readers = exact.readers.iter();
        readers.any(|(name, reader)| reader.finished.is_none() && !is_simulated(name))
    }

    /// Moves the delays out of `records`, and leaves its list of sends.
    pub(crate) fn add_records(&mut self, records: &mut Records) {
        let is_untimed = self.times.is_from_request(Quantity::PublishLatency, None);
        let Some(exact) = &mut self.times.exact else { return };
        exact.records.topics = core::mem::take(&mut records.topics);
        exact.records.stalls = core::mem::take(&mut records.stalls);
        for (name, reader) in &mut records.readers {
            let target = exact.records.readers.entry(name.clone()).or_default();
            target.delays = core::mem::take(&mut reader.delays);
        }
        for (name, consumption) in &exact.readers {
            if !records.readers.contains_key(name) {
                let mut reader = by_positions(consumption, &records.sends, exact.end);
                if let Some((given_up, delays)) = exact
                    .get(Quantity::DeadLettered, name)
                    .zip(reader.delays.values_mut().next())
                {
                    add_dead_letters(delays, given_up);
                }
                exact.records.readers.insert(name.clone(), reader);
                exact.unreported.insert(name.clone());
            }
        }
        if is_untimed {
            exact.commit_gaps = Some(commit_gaps(exact));
        }
        for (topic, index) in &exact.unread {
            if let Some(copies) = records.extra_copies.get(topic) {
                let (total, _) = &mut exact.useful[*index];
                *total = total.combine(copies, |all, copies| (all - copies).max(0));
            }
        }
        if !records.extra_copies.is_empty() && !self.operations.useful_throughput.is_empty() {
            self.redraw_useful_work();
        }
    }

    /// The delays of each reader, and those of the topics that nobody reads.
    pub(crate) fn delay_series(&self) -> Vec<DelaySeries> {
        let exact = self.exact();
        let seconds = self.healed_at.unwrap_or(exact.end.seconds()).ceil() as usize;
        let width = seconds.div_ceil(MAX_BUCKETS).max(1);
        let mut all = Vec::new();
        for (name, reader) in &exact.records.readers {
            for (topic, delays) in &reader.delays {
                all.extend(downsampled(Some(name), topic, delays, width, seconds.div_ceil(width)));
            }
        }
        for (topic, delays) in &exact.records.topics {
            let is_read = all.iter().any(|series| series.topic == *topic);
            if !is_read && !self.conditions.failure_topics.contains(topic) {
                all.extend(downsampled(None, topic, delays, width, seconds.div_ceil(width)));
            }
        }
        all
    }
}

/// Estimates a reader's delays from its positions, since the wire does not show processing. A record counts as done
/// once the reader's offset passes it, unless it was never delivered.
fn by_positions(consumption: &Consumption, sends: &[Sent], end: SimTime) -> Reader {
    let mut reader = Reader::default();
    let mut by_partition: SortedMap<_, Vec<_>> = SortedMap::new();
    for send in sends.iter().filter(|send| consumption.topics.contains(&*send.topic.0)) {
        if let (RecordOutcome::Written, Some((partition, offset)), Some(committed)) =
            (send.record_outcome, send.location, send.committed)
        {
            by_partition
                .entry(partition)
                .or_default()
                .push((offset.0, committed, send));
        } else if matches!(
            send.record_outcome,
            RecordOutcome::Failed | RecordOutcome::Lost | RecordOutcome::Aborted
        ) {
            let delays = reader.delays.entry(send.topic.to_string()).or_default();
            delays
                .interruptions
                .push(Interruption::new(send.due, 1, send.record_outcome));
        }
    }
    for (partition, offsets) in &consumption.positions {
        let Some(records) = by_partition.get_mut(partition) else {
            continue;
        };
        records.sort_unstable_by_key(|(offset, ..)| *offset);
        let delays = reader.delays.entry(records[0].2.topic.to_string()).or_default();
        let mut position = offsets.cursor(SimTime(0));
        let mut moved = SimTime(0);
        for (offset, committed, send) in records {
            position.advance_to(*committed);
            while position.value <= *offset
                && let Some((time, _)) = position.next()
            {
                moved = time;
            }
            let received = &consumption.received;
            if position.value > *offset && !received.is_empty() && !received.iter().any(|seen| seen.contains(send.uid))
            {
                delays
                    .interruptions
                    .push(Interruption::new(send.due, 1, RecordOutcome::Skipped));
            } else if position.value > *offset {
                delays.done_at_first_attempt(send.due, moved.max(*committed).min(end));
            } else {
                delays
                    .interruptions
                    .push(Interruption::new(send.due, 1, RecordOutcome::Remaining));
            }
        }
    }
    reader
}

/// Marks the records that a share group gave up on, which would look done because its start offset passes them too.
/// Their due times are unknown, so the time of giving up is used.
fn add_dead_letters(delays: &mut Delays, given_up: &Steps) {
    let mut previous = 0;
    for (time, total) in given_up.changes().filter(|(_, total)| *total > 0) {
        delays.interruptions.push(Interruption::new(
            time,
            (total - previous) as u64,
            RecordOutcome::DeadLettered,
        ));
        previous = total;
    }
}

/// An upper bound on delays for when timestamps do not show when records were due: each may have been due right after
/// the previous commit.
fn commit_gaps(exact: &Exact) -> Delays {
    let mut gaps = Delays::default();
    let committed = exact.total(Quantity::Committed);
    let mut previous = None;
    for (time, _) in committed.changes().filter(|(_, total)| *total > 0) {
        gaps.done_at_first_attempt(previous.replace(time).unwrap_or(time), time);
    }
    gaps
}

/// Keeps the longest delay in each bucket of `width` seconds. A topic without records has no series.
fn downsampled(
    group: Option<&String>,
    topic: &str,
    delays: &Delays,
    width: usize,
    buckets: usize,
) -> Option<DelaySeries> {
    if buckets == 0 || delays.seconds.is_empty() && delays.interruptions.is_empty() {
        return None;
    }
    let bucket = |second: usize| (second / width).min(buckets - 1);
    let mut series = DelaySeries {
        group: group.cloned(),
        topic: topic.to_owned(),
        bucket_seconds: width as f64,
        longest_ms: vec![None; buckets],
        ..DelaySeries::default()
    };
    for (index, second) in delays.seconds.iter().enumerate() {
        let longest = &mut series.longest_ms[bucket(index)];
        *longest = second.longest_delay.max(*longest);
    }
    for interruption in delays.unfinished() {
        let counts = if interruption.outcome.is_open() {
            &mut series.remaining
        } else {
            &mut series.given_up
        };
        counts.resize(buckets, 0);
        counts[bucket((interruption.due.0 / SECOND) as usize)] += interruption.records;
    }
    Some(series)
}
