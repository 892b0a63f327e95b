//! Finds until when a fault delayed or destroyed records, by comparing them with those of a trial without the fault.
//!
//! The fault shifts the random draws, so the trials have different records from then on, and different ones fail by
//! chance. The calm trial therefore only says what can happen without the fault: how long a record can wait, how
//! many can go missing, and how many in a row can fail.

use std::collections::BTreeSet;

use serde_json::Value;

use super::records::Record;
use super::scenario::{Scenario, seconds};

/// A wait that exceeds those of the calm trial by less is no delay that a user would call an outage.
const TOLERANCE: f64 = 1.0;

/// An outage that is longer, in seconds, must show in every trial.
const CLEAR_OUTAGE: f64 = 5.0;

/// The seconds in which missing records are counted together.
const WINDOW: f64 = 5.0;

/// What a fault did to some records. Times are seconds from its start.
#[derive(Clone, Copy, Default)]
pub(super) struct Harm {
    /// When the last record that it delayed was done, or the next one after the last that it destroyed.
    pub end: f64,
    /// The same for clear outages only. A stray loss long after one does not make it longer.
    pub outage_end: f64,
}

impl Harm {
    /// `outage` is how long a record was delayed, or records went on being destroyed.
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
    pub calm: &'a [Record],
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

    /// Of the group's own records, and of the sends to its topics.
    pub fn of_group(&self, group: &str) -> Harm {
        let commit = commit_seconds(self.scenario.reader(group)) + TOLERANCE;
        let own = self.compare(|records| {
            let inputs = records.iter().filter(|record| record.group == group);
            inputs
                .filter_map(|record| Passage::through_group(record, commit))
                .collect()
        });
        let topics = self.scenario.topics_of(group).into_iter();
        topics.map(|topic| self.of_topic(topic)).fold(own, Harm::max)
    }

    /// Whether a group cannot keep up even without the fault: some of the load's last records wait for over 10 s, or
    /// until retention deletes them.
    pub fn is_overloaded(&self) -> bool {
        let end = self.scenario.duration() as f64;
        let mut last = self
            .calm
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
            // A reader of uncommitted records processes these, so their fate does not say that they were withdrawn.
            let sends = sends.filter(|record| record.send != "aborted" || !self.chooses_aborts(&record.producer));
            sends.filter_map(Passage::into_topic).collect()
        })
    }

    /// Whether a client, such as `shop/1`, is a producer with an `abort_rate`.
    fn chooses_aborts(&self, client: &str) -> bool {
        let name = client.split('/').next().unwrap_or_default();
        let mut producers = self.scenario.list("producers").iter();
        producers.any(|producers| producers["name"] == name && !producers["transactions"]["abort_rate"].is_null())
    }

    fn compare(&self, passages: impl Fn(&[Record]) -> Vec<Passage>) -> Harm {
        let [faulty, calm] = [self.faulty, self.calm].map(|records| {
            let mut passages = passages(records);
            // The trial may end while the load's last records are still on their way, with or without a fault.
            passages.retain(|passage| passage.has_arrived || passage.due < self.scenario.duration() as f64 - TOLERANCE);
            passages.sort_by(|a, b| a.due.total_cmp(&b.due));
            passages
        });
        let start = self.scenario.start() as f64;
        let harms = [delayed, missing, unfinished, failed].map(|harm| harm(&faulty, &calm, start));
        harms.into_iter().fold(Harm::default(), Harm::max)
    }
}

/// How long a reader's work can wait for its commit. After an abort that it chooses, that takes a second transaction.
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

/// A record's way into a topic, or through a group.
struct Passage {
    due: f64,
    /// When it was first dealt with, well or badly.
    served: Option<f64>,
    done: Option<f64>,
    /// Whether it was written, or reached the program.
    has_arrived: bool,
    /// Whether it was given up, or needed another attempt.
    has_failed: bool,
}

impl Passage {
    fn into_topic(record: &Record) -> Option<Passage> {
        let is_written = record.send == "acknowledged";
        let done = record.acknowledged.zip(record.committed).filter(|_| is_written);
        let done = done.map(|(acknowledged, committed)| acknowledged.max(committed));
        is_offered(record).then_some(Passage {
            // An output or a retry is due when its input was, and the wait until it is sent is its group's.
            due: record.input.and(record.sent).unwrap_or(record.due),
            served: done,
            done,
            has_arrived: is_written,
            has_failed: !is_written,
        })
    }

    /// `commit` is how long the group may take to commit the work of an attempt that succeeded.
    fn through_group(record: &Record, commit: f64) -> Option<Passage> {
        let done = record.done.filter(|_| record.fate == "processed");
        (is_offered(record) && record.fate != "upstream").then_some(Passage {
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

/// Records that waited longer than any of the calm trial's that were due at about that time.
fn delayed(faulty: &[Passage], calm: &[Passage], start: f64) -> Harm {
    let waits: Vec<(f64, f64)> = (calm.iter())
        .filter_map(|passage| Some((passage.due, passage.served? - passage.due)))
        .collect();
    // For each second. The period is long enough to hold rare waits, and still follows a backlog that grows.
    let longest: Vec<f64> = (0..=faulty.last().map_or(0, |last| last.due as usize))
        .map(|second| {
            let period = start.min(second as f64) - 10.0..second as f64 + 20.0;
            let near = waits.iter().filter(|(due, _)| period.contains(due));
            near.map(|(_, wait)| *wait).fold(0.0, f64::max)
        })
        .collect();
    let mut harm = Harm::default();
    for passage in faulty {
        let Some(served) = passage.served.filter(|served| *served > start) else {
            continue;
        };
        let (wait, usual) = (served - passage.due, longest[passage.due as usize]);
        // Where chance makes records wait, it can also make one wait twice as long as any of the calm trial. So a
        // smaller excess counts only while the backlog of a larger one drains.
        let is_in_backlog = harm.end > 0.0 && passage.due < start + harm.end;
        if wait > if is_in_backlog { usual } else { 2.0 * usual } + TOLERANCE {
            harm = harm.max(Harm::new(served - start, wait - 2.0 * usual));
        }
    }
    harm
}

fn missing(faulty: &[Passage], calm: &[Passage], start: f64) -> Harm {
    unusually_many(faulty, calm, start, |passage| !passage.has_arrived, 0)
}

/// Records that arrived and were never done. Two rare failures can meet, even if the calm trial has none.
fn unfinished(faulty: &[Passage], calm: &[Passage], start: f64) -> Harm {
    unusually_many(
        faulty,
        calm,
        start,
        |passage| passage.has_arrived && passage.done.is_none(),
        2,
    )
}

/// Records of a kind, where the calm trial never has half as many in so short a time, apart from `spare` ones.
fn unusually_many(
    faulty: &[Passage],
    calm: &[Passage],
    start: f64,
    is_hit: fn(&Passage) -> bool,
    spare: usize,
) -> Harm {
    let [faulty_dues, calm_dues] = [faulty, calm].map(|passages| {
        let hit = passages.iter().filter(|passage| is_hit(passage));
        Vec::from_iter(hit.map(|passage| passage.due))
    });
    let recent = |dues: &[f64], due: f64| {
        dues.partition_point(|other| *other <= due) - dues.partition_point(|other| *other < due - WINDOW)
    };
    // Readers that start at the latest offset miss records in the first seconds, which says nothing about later ones.
    let later = calm_dues.iter().filter(|due| **due > start - 10.0);
    let by_chance = later.map(|due| recent(&calm_dues, *due)).max().unwrap_or(0);
    let mut harmed = faulty_dues.clone();
    harmed.retain(|due| recent(&faulty_dues, *due) > 2 * by_chance + spare);
    let periods = harmed.chunk_by(|a, b| b - a <= WINDOW);
    let harms = periods.map(|dues| given_up(faulty, dues[0], dues[dues.len() - 1], start));
    harms.fold(Harm::default(), Harm::max)
}

/// Runs of failures that are over twice as long as any of the calm trial.
fn failed(faulty: &[Passage], calm: &[Passage], start: f64) -> Harm {
    let runs = |passages| <[Passage]>::split(passages, |passage| !passage.has_failed);
    let by_chance = runs(calm).filter(|run| run.last().is_some_and(|last| last.due > start - 10.0));
    let by_chance = by_chance.map(<[Passage]>::len).max().unwrap_or(0);
    // Two rare failures can meet, even if the calm trial has none.
    let harms = runs(faulty).filter(|run| run.len() > 2 * by_chance + 2).map(|run| {
        let harm = given_up(faulty, run[0].due, run[run.len() - 1].due, start);
        // Failures at both ends of the run may be chance, and their retries can come a minute later.
        let certain = &run[by_chance..run.len() - by_chance];
        let retried = certain.iter().filter_map(|passage| Some(passage.done? - start));
        let end = retried.fold(harm.end, f64::max);
        if harm.end > 0.0 { Harm { end, ..harm } } else { harm }
    });
    harms.fold(Harm::default(), Harm::max)
}

/// The harm of giving up the records that were due from `first` to `last`.
fn given_up(passages: &[Passage], first: f64, last: f64, start: f64) -> Harm {
    if last <= start {
        return Harm::default();
    }
    let later = passages.iter().filter(|passage| passage.due > last);
    let next = later
        .filter_map(|passage| passage.done.map(|done| passage.served.unwrap_or(done)))
        .reduce(f64::min);
    Harm::new(next.unwrap_or(last) - start, last - first.max(start))
}
