//! An independent estimate of how long a fault delayed or lost records, made by comparing them with the records of a
//! fault-free trial.
//!
//! The fault shifts the random draws, so from then on the two trials have different records, and different records fail
//! by chance. The fault-free trial therefore only shows what is normal: how long a record can wait, how many can go
//! missing, and how many in a row can fail.

use std::collections::BTreeSet;

use serde_json::Value;

use super::records::Record;
use super::scenario::{Scenario, seconds};

/// How many seconds longer than in the fault-free trial a record may wait before it counts as delayed.
const TOLERANCE: f64 = 1.0;

/// An outage longer than this many seconds must show in every trial's figures.
const CLEAR_OUTAGE: f64 = 5.0;

/// The length, in seconds, of the window in which missing records are counted.
const WINDOW: f64 = 5.0;

/// The effect of a fault on some records. Times are in seconds from the start of the fault.
#[derive(Clone, Copy, Default)]
pub(super) struct Harm {
    /// When the last delayed record was done, or, after a loss, when the next record was done.
    pub end: f64,
    /// Like `end`, but only for outages longer than `CLEAR_OUTAGE`, so that a stray loss long after an outage does not
    /// extend it.
    pub outage_end: f64,
}

impl Harm {
    /// `outage` is how long a record was delayed, or for how long records kept being lost.
    fn new(end: f64, outage: f64) -> Harm {
        Harm {
            end,
            outage_end: if outage > CLEAR_OUTAGE { end } else { 0.0 },
        }
    }

    fn max(self, other: Harm) -> Harm {
        Harm {
            end: self.end.max(other.end),
            outage_end: self.outage_end.max(other.outage_end),
        }
    }
}

/// The records of a scenario's trial, and of the same seed without faults.
pub(super) struct Oracle<'a> {
    pub scenario: &'a Scenario,
    pub faulty: &'a [Record],
    pub fault_free: &'a [Record],
}

impl Oracle<'_> {
    pub fn of_trial(&self) -> Harm {
        let topics = self
            .scenario
            .names("topics")
            .into_iter()
            .map(|topic| self.of_topic(topic));
        let groups = self.scenario.readers().into_iter().map(|group| self.of_group(group));
        topics.chain(groups).fold(Harm::default(), Harm::max)
    }

    /// The harm to the records that `group` reads, and to the sends to its topics.
    pub fn of_group(&self, group: &str) -> Harm {
        let commit = commit_seconds(self.scenario.reader(group)) + TOLERANCE;
        let of_inputs = self.compare(|records| {
            let inputs = records.iter().filter(|record| record.group == group);
            inputs
                .filter_map(|record| Delivery::through_group(record, commit))
                .collect()
        });
        let topics = self.scenario.topics_of(group).into_iter();
        topics.map(|topic| self.of_topic(topic)).fold(of_inputs, Harm::max)
    }

    /// Whether a group cannot keep up even without the fault: some of the load's last records wait for over 10 s, or
    /// until retention deletes them.
    pub fn is_overloaded(&self) -> bool {
        let end = self.scenario.duration() as f64;
        let mut last = self
            .fault_free
            .iter()
            .filter(|record| (end - 20.0..end - TOLERANCE).contains(&record.due));
        last.any(|record| {
            let has_expired = record.fate == "skipped" && record.cause.split('+').any(|cause| cause == "retention");
            record.fate == "remaining" || has_expired || wait(record).is_some_and(|wait| wait > 10.0)
        })
    }

    fn of_topic(&self, topic: &str) -> Harm {
        self.compare(|records| {
            let mut seen = BTreeSet::new();
            let sends = records.iter().filter(|record| record.topic == topic);
            let sends = sends.filter(|record| record.fate != "upstream" && seen.insert(record.uid));
            // Leave out deliberate aborts. A `read_uncommitted` consumer processes such records, so their `fate` is not
            // `withdrawn`.
            let sends = sends.filter(|record| record.send != "aborted" || !self.chooses_aborts(&record.producer));
            sends.filter_map(Delivery::into_topic).collect()
        })
    }

    /// Whether a client, such as `shop/1`, is a producer with an `abort_rate`.
    fn chooses_aborts(&self, client: &str) -> bool {
        let name = client.split('/').next().unwrap_or_default();
        let mut producers = self.scenario.list("producers").iter();
        producers.any(|producers| producers["name"] == name && !producers["transactions"]["abort_rate"].is_null())
    }

    fn compare(&self, deliveries: impl Fn(&[Record]) -> Vec<Delivery>) -> Harm {
        let [faulty, fault_free] = [self.faulty, self.fault_free].map(|records| {
            let mut deliveries = deliveries(records);
            // The trial may end while the load's last records are still on their way, with or without a fault.
            deliveries
                .retain(|delivery| delivery.has_arrived || delivery.due < self.scenario.duration() as f64 - TOLERANCE);
            deliveries.sort_by(|a, b| a.due.total_cmp(&b.due));
            deliveries
        });
        let start = self.scenario.start() as f64;
        let harms = [delayed, missing, unfinished, failed].map(|harm| harm(&faulty, &fault_free, start));
        harms.into_iter().fold(Harm::default(), Harm::max)
    }
}

/// How long a consumer's work can wait for its commit. After a deliberate abort, the commit takes a second transaction.
fn commit_seconds(reader: &Value) -> f64 {
    let transactions = &reader["transactions"];
    let duration = transactions["duration"].as_str().unwrap_or("100ms");
    let seconds = match duration.strip_suffix("ms") {
        Some(millis) => millis.parse::<f64>().expect("a number of milliseconds") / 1e3,
        None => seconds(&transactions["duration"]) as f64,
    };
    if transactions["abort_rate"].is_null() {
        seconds
    } else {
        2.0 * seconds
    }
}

/// The time from when a record was due until its group's first attempt ended.
pub(super) fn wait(record: &Record) -> Option<f64> {
    Some(record.attempted? - record.due)
}

/// The timing and result of one record being written to a topic or processed by a group.
struct Delivery {
    due: f64,
    /// When the record was first handled, successfully or not.
    served: Option<f64>,
    done: Option<f64>,
    /// Whether the record was written to the topic, or reached the group's program.
    has_arrived: bool,
    /// Whether the record was given up, or needed another attempt.
    has_failed: bool,
}

impl Delivery {
    fn into_topic(record: &Record) -> Option<Delivery> {
        let is_written = record.send == "acknowledged";
        let done = record.acknowledged.zip(record.committed).filter(|_| is_written);
        let done = done.map(|(acknowledged, committed)| acknowledged.max(committed));
        is_offered(record).then_some(Delivery {
            // An output or a retry has the due time of its input. Use its send time instead, because the wait before
            // the send is the group's delay, not the topic's.
            due: record.input.and(record.sent).unwrap_or(record.due),
            served: done,
            done,
            has_arrived: is_written,
            has_failed: !is_written,
        })
    }

    /// `commit` is how long the group may take to commit the work of an attempt that succeeded.
    fn through_group(record: &Record, commit: f64) -> Option<Delivery> {
        let done = record.done.filter(|_| record.fate == "processed");
        (is_offered(record) && record.fate != "upstream").then_some(Delivery {
            due: record.due,
            served: record.attempted,
            done,
            has_arrived: record.attempted.is_some(),
            has_failed: (record.attempted.zip(done)).is_none_or(|(attempted, done)| done > attempted + commit),
        })
    }
}

fn is_offered(record: &Record) -> bool {
    !matches!(record.fate.as_str(), "withdrawn" | "compacted")
}

/// The harm from records that waited longer than any record that was due at about the same time in the fault-free
/// trial.
fn delayed(faulty: &[Delivery], fault_free: &[Delivery], start: f64) -> Harm {
    let waits: Vec<(f64, f64)> = (fault_free.iter())
        .filter_map(|delivery| Some((delivery.due, delivery.served? - delivery.due)))
        .collect();
    // The longest fault-free wait around each second. The period is long enough to include rare waits, and short enough
    // to follow a growing backlog.
    let longest: Vec<f64> = (0..=faulty.last().map_or(0, |last| last.due as usize))
        .map(|second| {
            let period = start.min(second as f64) - 10.0..second as f64 + 20.0;
            let near = waits.iter().filter(|(due, _)| period.contains(due));
            near.map(|(_, wait)| *wait).fold(0.0, f64::max)
        })
        .collect();
    let mut harm = Harm::default();
    for delivery in faulty {
        let Some(served) = delivery.served.filter(|served| *served > start) else {
            continue;
        };
        let (wait, usual) = (served - delivery.due, longest[delivery.due as usize]);
        // Where waits are random, one may be twice as long as any in the fault-free trial. So a wait of less than twice
        // the usual counts only while the backlog from a longer wait drains.
        let is_in_backlog = harm.end > 0.0 && delivery.due < start + harm.end;
        if wait > if is_in_backlog { usual } else { 2.0 * usual } + TOLERANCE {
            harm = harm.max(Harm::new(served - start, wait - 2.0 * usual));
        }
    }
    harm
}

fn missing(faulty: &[Delivery], fault_free: &[Delivery], start: f64) -> Harm {
    unusually_many(faulty, fault_free, start, |delivery| !delivery.has_arrived, 0)
}

/// The harm from records that arrived but were never done. Two are tolerated, since two rare failures can coincide even
/// if the fault-free trial has none.
fn unfinished(faulty: &[Delivery], fault_free: &[Delivery], start: f64) -> Harm {
    unusually_many(
        faulty,
        fault_free,
        start,
        |delivery| delivery.has_arrived && delivery.done.is_none(),
        2,
    )
}

/// The harm from records that match `is_hit`, in windows that have more of them than twice the fault-free maximum plus
/// `spare`.
fn unusually_many(
    faulty: &[Delivery],
    fault_free: &[Delivery],
    start: f64,
    is_hit: fn(&Delivery) -> bool,
    spare: usize,
) -> Harm {
    let [faulty_dues, fault_free_dues] = [faulty, fault_free].map(|deliveries| {
        let hit = deliveries.iter().filter(|delivery| is_hit(delivery));
        Vec::from_iter(hit.map(|delivery| delivery.due))
    });
    let recent = |dues: &[f64], due: f64| {
        dues.partition_point(|other| *other <= due) - dues.partition_point(|other| *other < due - WINDOW)
    };
    // Readers that start at the latest offset miss records in the first seconds, which says nothing about later ones.
    let later = fault_free_dues.iter().filter(|due| **due > start - 10.0);
    let by_chance = later.map(|due| recent(&fault_free_dues, *due)).max().unwrap_or(0);
    let mut harmed = faulty_dues.clone();
    harmed.retain(|due| recent(&faulty_dues, *due) > 2 * by_chance + spare);
    let periods = harmed.chunk_by(|a, b| b - a <= WINDOW);
    let harms = periods.map(|dues| given_up(faulty, dues[0], dues[dues.len() - 1], start));
    harms.fold(Harm::default(), Harm::max)
}

/// The harm from runs of consecutive failures that are more than twice as long as any in the fault-free trial.
fn failed(faulty: &[Delivery], fault_free: &[Delivery], start: f64) -> Harm {
    let runs = |deliveries| <[Delivery]>::split(deliveries, |delivery| !delivery.has_failed);
    let by_chance = runs(fault_free).filter(|run| run.last().is_some_and(|last| last.due > start - 10.0));
    let by_chance = by_chance.map(<[Delivery]>::len).max().unwrap_or(0);
    // Tolerate two more, since two rare failures can coincide even if the fault-free trial has none.
    let harms = runs(faulty).filter(|run| run.len() > 2 * by_chance + 2).map(|run| {
        let harm = given_up(faulty, run[0].due, run[run.len() - 1].due, start);
        // Ignore the failures at both ends of the run. They may be due to chance, and their retries can come a minute
        // later.
        let certain = &run[by_chance..run.len() - by_chance];
        let retried = certain.iter().filter_map(|delivery| Some(delivery.done? - start));
        let end = retried.fold(harm.end, f64::max);
        if harm.end > 0.0 { Harm { end, ..harm } } else { harm }
    });
    harms.fold(Harm::default(), Harm::max)
}

/// The harm of giving up the records that were due from `first` to `last`.
fn given_up(deliveries: &[Delivery], first: f64, last: f64, start: f64) -> Harm {
    if last <= start {
        return Harm::default();
    }
    let later = deliveries.iter().filter(|delivery| delivery.due > last);
    let next = later
        .filter_map(|delivery| delivery.done.map(|done| delivery.served.unwrap_or(done)))
        .reduce(f64::min);
    Harm::new(next.unwrap_or(last) - start, last - first.max(start))
}
