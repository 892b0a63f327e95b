//! The data that the animated picture of the cluster needs in addition to the timeline's changes: offsets and traffic
//! per frame, and marks for removed records.
//!
//! Times are simulated seconds. Nodes and partitions are referred to by their index in the timeline.

use serde::{Deserialize, Serialize};

/// The `picture` of `timeline.json`.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Picture {
    /// The time of each frame. A frame includes everything that happened up to and including that time.
    pub frames: Vec<f64>,
    /// The values that are nonzero in at least one frame.
    pub values: Vec<Value>,
    /// (node, zone) pairs for the nodes that have a zone.
    pub zones: Vec<(usize, String)>,
    /// The nodes that opened a consumer.
    pub consumers: Vec<usize>,
    /// Network cuts, ordered by start time.
    pub cuts: Vec<Cut>,
    /// Sorted by time.
    pub marks: Vec<Mark>,
}

/// A quantity's value in every frame, delta-encoded. A large cluster has thousands of values, so each is serialized as
/// an array rather than an object.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(from = "Fields", into = "Fields")]
pub struct Value {
    pub what: Quantity,
    /// The node that the value belongs to.
    pub node: usize,
    /// For an offset, the partition. For traffic, the node that the records went to.
    pub of: Option<usize>,
    /// The index of the first frame in which the value is nonzero.
    pub first: usize,
    /// The change in each frame from `first` on. The value stays constant after the last change.
    pub changes: Vec<i64>,
}

type Fields = (Quantity, usize, Option<usize>, usize, Vec<i64>);

impl From<Fields> for Value {
    fn from((what, node, of, first, changes): Fields) -> Value {
        Value {
            what,
            node,
            of,
            first,
            changes,
        }
    }
}

impl From<Value> for Fields {
    fn from(value: Value) -> Fields {
        (value.what, value.node, value.of, value.first, value.changes)
    }
}

/// An offset, or a number of records. Unless stated otherwise, numbers are cumulative from the start of the trial.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Quantity {
    /// The log start offset.
    Start,
    /// The log end offset.
    End,
    /// The high watermark.
    HighWatermark,
    /// Records that a client sent to a broker in Produce requests, whether or not they arrived.
    Produced,
    /// Records that a follower replicated from its leader.
    Copied,
    /// Records that reached a client in a broker's responses.
    Fetched,
    /// Records that a producer sent again.
    Resent,
    /// Records whose send ended with an error.
    Failed,
    /// Records that a worker sent to a retry topic.
    Retried,
    /// Records that a worker failed to process and retries itself. Each failure is counted.
    RetriedInPlace,
    /// Records that a worker sent to a dead-letter topic.
    DeadLettered,
    /// Records that a producer currently holds, because their sends have not completed. Not cumulative.
    Waiting,
    /// Batches, not records, whose acks reached a client from a broker.
    Acknowledged,
    /// A group's committed offset, attributed to the first of its clients that committed. For a consumer without a
    /// group, the offset after its last poll.
    Position,
}

/// A period in which no message could get from one node to another.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Cut {
    /// The sender and the receiver.
    pub link: (usize, usize),
    pub from: f64,
    /// When the cut ended, or the end of the trial.
    pub to: f64,
}

/// Marks the removal of records from a log.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Mark {
    pub time: f64,
    pub kind: MarkKind,
    pub partition: usize,
    /// The affected replica, or `None` if the whole partition is affected.
    pub node: Option<usize>,
    pub records: u64,
}

/// Why the records of a [`Mark`] were removed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MarkKind {
    /// The records were acknowledged, and the trial counts them as lost. `node` is a new leader that lacks them.
    Lost,
    /// A replica truncated the records from its log.
    Truncated,
    /// The records are no longer on a replica's disk.
    Vanished,
    /// The records' topic was deleted.
    Deleted,
}

impl Value {
    /// Delta-encodes `values`, which has one entry per frame. `None` if all entries are 0.
    pub fn new(what: Quantity, node: usize, of: Option<usize>, values: &[i64]) -> Option<Value> {
        let first = values.iter().position(|value| *value != 0)?;
        let mut changes = vec![values[first]];
        changes.extend(values[first..].windows(2).map(|pair| pair[1] - pair[0]));
        while changes.last() == Some(&0) {
            changes.pop();
        }
        Some(Value {
            what,
            node,
            of,
            first,
            changes,
        })
    }
}

impl Cut {
    pub fn new(link: (usize, usize), from: f64, to: f64) -> Cut {
        Cut { link, from, to }
    }
}

impl Mark {
    pub fn new(time: f64, kind: MarkKind, partition: usize, node: Option<usize>, records: u64) -> Mark {
        Mark {
            time,
            kind,
            partition,
            node,
            records,
        }
    }
}

impl Picture {
    /// The indices of all nodes that the picture refers to.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = &usize> {
        let of_values = self.values.iter().map(|value| &value.node);
        let of_cuts = self.cuts.iter().flat_map(|cut| [&cut.link.0, &cut.link.1]);
        let of_marks = self.marks.iter().flat_map(|mark| &mark.node);
        of_values.chain(of_cuts).chain(of_marks).chain(&self.consumers)
    }
}
