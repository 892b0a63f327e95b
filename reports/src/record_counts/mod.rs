//! What happened to the records of each topic and each group, whether or not Kafka allows it.
//!
//! The verdict says whether Kafka kept its guarantees, whereas [`RecordCounts`] shows what the faults cost. Every
//! output format renders these counts, and `docs/records.md` defines them.

mod amount;
mod cause;
mod names;
mod subject;
mod text;

use core::cmp::Reverse;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub use amount::Amount;
pub use cause::{Cause, Causes};
pub use subject::Subject;

/// The checks whose findings are side effects of a lost record.
pub(crate) const SYMPTOMS_OF_LOSS: [&str; 3] = ["false-ack-offset", "inconsistent-offset", "R3"];

/// The record counts of one trial, or their sums over several trials. Peaks and times come from the worst trial.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RecordCounts {
    /// Each topic that a producer sent to.
    pub topics: BTreeMap<String, Topic>,
    /// Keyed by group id, or by name for consumers without a group.
    pub groups: BTreeMap<String, Group>,
    /// When the anomalies happened. Empty unless the counts are of a single trial.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub marks: Vec<AnomalyMark>,
}

// `Eq` holds because neither a trial nor JSON can produce NaN.
impl Eq for RecordCounts {}

/// Counts of the records that were sent to a topic. All counts default to unknown.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Topic {
    /// Records whose send succeeded.
    pub acknowledged: Amount,
    /// Records whose send failed, or was cut off when the producer's process ended. Some may have been stored.
    pub failed: Amount,
    /// Records that the scenario's load offered, but the producer never sent.
    pub not_sent: Amount,
    /// Records that were acknowledged, but whose transaction was aborted.
    pub aborted: Amount,
    /// Records that were acknowledged, but are not in the log.
    pub lost: Amount,
    /// Records that are in the log more than once.
    pub duplicated: Amount,
    /// Records that are stored after a record that the same producer sent later to the same partition.
    pub reordered: Amount,
    /// The longest time without writes, in seconds.
    pub longest_outage: Option<f64>,
    /// Why records were lost or not sent, and why sends failed.
    #[serde(skip_serializing_if = "Causes::is_empty")]
    pub causes: Causes,
}

/// Counts of the records in the topics that a group reads. All counts default to unknown.
///
/// Each record is exactly one of processed, dead-lettered, skipped and remaining.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Group {
    /// Records processed at least once.
    pub processed: Amount,
    /// Records that went to a dead-letter topic instead of being processed.
    pub dead_lettered: Amount,
    /// Records that the group moved past without processing, or that were deleted before it processed them.
    pub skipped: Amount,
    /// Records that the group had not finished when the trial ended.
    pub remaining: Amount,
    /// Records processed more than once, or for which a service call took effect more than once.
    pub repeated: Amount,
    /// Records processed after a later record with the same key.
    pub out_of_order: Amount,
    /// The group's highest lag after start-up.
    pub peak_lag: Option<u64>,
    /// The group's longest recovery from a fault, in seconds.
    pub recovery: Option<f64>,
    /// The number of trials in which the group did not recover. If nonzero, `recovery` is a lower bound.
    pub unrecovered_trials: u64,
    /// The number of trials in which the group could not keep up with the load.
    pub overloaded_trials: u64,
    /// Why records were skipped or processed out of order.
    #[serde(skip_serializing_if = "Causes::is_empty")]
    pub causes: Causes,
}

/// Selects one of the counts of a [`Topic`] or a [`Group`], where they are documented. Ordered worst first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Count {
    Lost,
    Skipped,
    Duplicated,
    Reordered,
    Failed,
    NotSent,
    Repeated,
    OutOfOrder,
    Remaining,
    DeadLettered,
    Aborted,
    Acknowledged,
    Processed,
}

/// The anomalies of one kind within one second.
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
pub struct AnomalyMark {
    /// What happened to the records.
    pub kind: Count,
    /// The time of the first affected record, in seconds. This is the ack for a lost record, the send for a skipped
    /// record, and the due time for an unsent record.
    pub at: f64,
    pub records: u64,
}

/// The anomalies of one trial, by kind and by topic or group. Counts of zero are left out.
pub type Anomalies = BTreeMap<Count, BTreeMap<String, u64>>;

impl Count {
    /// The counts that are zero if nothing went wrong, worst first.
    pub const ANOMALIES: &[Count] = &[
        Count::Lost,
        Count::Skipped,
        Count::Duplicated,
        Count::Reordered,
        Count::Failed,
        Count::NotSent,
        Count::Repeated,
        Count::OutOfOrder,
    ];

    /// The counts that may be nonzero in a healthy trial, but for which an increase is a change for the worse.
    pub const UNPROCESSED: &[Count] = &[Count::Remaining, Count::DeadLettered, Count::Aborted];

    /// The count's name in tables.
    pub fn name(self) -> &'static str {
        match self {
            Count::Lost => "lost",
            Count::Skipped => "skipped",
            Count::Duplicated => "duplicated",
            Count::Reordered => "reordered",
            Count::Failed => "failed",
            Count::NotSent => "not sent",
            Count::Repeated => "repeated",
            Count::OutOfOrder => "out of order",
            Count::Remaining => "remaining",
            Count::DeadLettered => "dead-lettered",
            Count::Aborted => "aborted",
            Count::Acknowledged => "acknowledged",
            Count::Processed => "processed",
        }
    }

    /// The ids of the checks whose findings are about the same records.
    pub fn checks(self) -> &'static [&'static str] {
        match self {
            Count::Lost => &["lost-write"],
            Count::Skipped => &[
                "poll-skip",
                "deleted-unread",
                "skipped-processing",
                "deliveries-exhausted",
            ],
            Count::Duplicated => &["duplicate"],
            Count::Reordered => &["nonmonotonic-send"],
            Count::Repeated => &["reprocessed"],
            Count::OutOfOrder => &["retry-key-order"],
            _ => &[],
        }
    }
}

impl AnomalyMark {
    pub fn new(kind: Count, at: f64, records: u64) -> AnomalyMark {
        AnomalyMark { kind, at, records }
    }
}

impl Topic {
    /// The value of `count`, or `None` if only groups have that count.
    pub fn get(&self, count: Count) -> Option<Amount> {
        Some(match count {
            Count::Acknowledged => self.acknowledged,
            Count::Failed => self.failed,
            Count::NotSent => self.not_sent,
            Count::Aborted => self.aborted,
            Count::Lost => self.lost,
            Count::Duplicated => self.duplicated,
            Count::Reordered => self.reordered,
            _ => return None,
        })
    }

    fn merge(&mut self, other: &Topic) {
        self.acknowledged += other.acknowledged;
        self.failed += other.failed;
        self.not_sent += other.not_sent;
        self.aborted += other.aborted;
        self.lost += other.lost;
        self.duplicated += other.duplicated;
        self.reordered += other.reordered;
        self.longest_outage = longer(self.longest_outage, other.longest_outage);
        self.causes.merge(&other.causes);
    }
}

impl Group {
    /// The value of `count`, or `None` if only topics have that count.
    pub fn get(&self, count: Count) -> Option<Amount> {
        Some(match count {
            Count::Processed => self.processed,
            Count::DeadLettered => self.dead_lettered,
            Count::Skipped => self.skipped,
            Count::Remaining => self.remaining,
            Count::Repeated => self.repeated,
            Count::OutOfOrder => self.out_of_order,
            _ => return None,
        })
    }

    /// The total number of records that the group had to read.
    pub fn records(&self) -> u64 {
        self.processed.records + self.dead_lettered.records + self.skipped.records + self.remaining.records
    }

    fn merge(&mut self, other: &Group) {
        self.processed += other.processed;
        self.dead_lettered += other.dead_lettered;
        self.skipped += other.skipped;
        self.remaining += other.remaining;
        self.repeated += other.repeated;
        self.out_of_order += other.out_of_order;
        self.peak_lag = self.peak_lag.max(other.peak_lag);
        self.recovery = longer(self.recovery, other.recovery);
        self.unrecovered_trials += other.unrecovered_trials;
        self.overloaded_trials += other.overloaded_trials;
        self.causes.merge(&other.causes);
    }
}

fn longer(one: Option<f64>, other: Option<f64>) -> Option<f64> {
    one.into_iter().chain(other).reduce(f64::max)
}

impl RecordCounts {
    /// Whether nothing was counted, as in files from before 0.10.0.
    pub fn is_empty(&self) -> bool {
        self.topics.is_empty() && self.groups.is_empty()
    }

    /// The value of `count` for each topic or group that has it.
    pub fn amounts(&self, count: Count) -> impl Iterator<Item = (&str, Amount)> {
        let topics = self.topics.iter().map(move |(name, topic)| (name, topic.get(count)));
        let groups = self.groups.iter().map(move |(name, group)| (name, group.get(count)));
        topics
            .chain(groups)
            .filter_map(|(name, amount)| Some((name.as_str(), amount?)))
    }

    /// The value of `count` for one topic or group, if it has that count.
    pub fn count_of(&self, subject: &Subject, count: Count) -> Option<Amount> {
        match subject {
            Subject::Topic(name) => self.topics.get(name)?.get(count),
            Subject::Group(name) => self.groups.get(name)?.get(count),
            Subject::Cluster => None,
        }
    }

    /// The causes of the counts of one topic or group.
    pub fn causes_of(&self, subject: &Subject) -> Causes {
        let causes = match subject {
            Subject::Topic(name) => self.topics.get(name).map(|topic| &topic.causes),
            Subject::Group(name) => self.groups.get(name).map(|group| &group.causes),
            Subject::Cluster => None,
        };
        causes.cloned().unwrap_or_default()
    }

    /// The number of records that a group had to read, or that were sent to a topic or to the whole cluster.
    pub fn records_of(&self, subject: &Subject) -> u64 {
        let sent = |topic: &Topic| topic.acknowledged.records + topic.failed.records;
        match subject {
            Subject::Topic(name) => self.topics.get(name).map_or(0, sent),
            Subject::Group(name) => self.groups.get(name).map_or(0, Group::records),
            Subject::Cluster => self.topics.values().map(sent).sum(),
        }
    }

    /// The sum of a count over all topics or groups.
    pub fn sum(&self, count: Count) -> Amount {
        let mut sum = if self.is_empty() {
            Amount::UNKNOWN
        } else {
            Amount::exact(0)
        };
        for (_, amount) in self.amounts(count) {
            sum += amount;
        }
        sum
    }

    /// Like `sum`, but as a plain number, which may be a lower bound. `None` if nothing is known.
    pub fn total(&self, count: Count) -> Option<u64> {
        let sum = self.sum(count);
        (sum != Amount::UNKNOWN).then_some(sum.records)
    }

    /// The causes of a count across all topics or groups, each with its number of records, largest first. Only `lost`,
    /// `skipped`, `failed`, `not sent` and `out of order` have causes.
    pub fn causes(&self, count: Count) -> Vec<(Cause, u64)> {
        let of_topics = self.topics.values().map(|topic| &topic.causes);
        let mut sum = Causes::default();
        for causes in of_topics.chain(self.groups.values().map(|group| &group.causes)) {
            sum.merge(causes);
        }
        let mut causes = Vec::from_iter(sum.of(count));
        causes.sort_by_key(|(_, records)| Reverse(*records));
        causes
    }

    /// When the anomalies happened, by kind and time.
    pub fn marks(&self) -> impl Iterator<Item = &AnomalyMark> {
        self.marks.iter()
    }

    /// The counts that should be zero and are not.
    pub fn anomalies(&self) -> Anomalies {
        self.nonzero(Count::ANOMALIES)
    }

    /// The nonzero values among `counts`.
    pub fn nonzero(&self, counts: &[Count]) -> Anomalies {
        let mut anomalies = Anomalies::new();
        for &count in counts {
            for (name, amount) in self.amounts(count).filter(|(_, amount)| amount.records > 0) {
                anomalies
                    .entry(count)
                    .or_default()
                    .insert(name.to_owned(), amount.records);
            }
        }
        anomalies
    }

    /// Merges in the counts of other trials of the same scenario.
    pub fn merge(&mut self, other: RecordCounts) {
        self.marks.clear();
        for (name, topic) in other.topics {
            self.topics
                .entry(name)
                .and_modify(|known| known.merge(&topic))
                .or_insert(topic);
        }
        for (name, group) in other.groups {
            self.groups
                .entry(name)
                .and_modify(|known| known.merge(&group))
                .or_insert(group);
        }
    }
}
