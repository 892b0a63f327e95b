//! What the picture of the cluster needs besides a timeline's changes: offsets and traffic in frames, and marks.
//!
//! Times are simulated seconds. Nodes and partitions are referred to by their index in the timeline.

use serde::{Deserialize, Serialize};

/// The `picture` of `timeline.json`.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Picture {
    /// When each frame was taken. It has all that happened up to and at that time.
    pub frames: Vec<f64>,
    /// Those that were ever other than 0.
    pub values: Vec<Value>,
    /// Each node that has a zone, with it.
    pub zones: Vec<(usize, String)>,
    /// The nodes that opened a consumer.
    pub consumers: Vec<usize>,
    /// In the order of their beginnings.
    pub cuts: Vec<Cut>,
    /// Sorted by time.
    pub marks: Vec<Mark>,
}

/// A number in every frame. A large cluster has thousands, so each is stored as a list of its fields.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(from = "Fields", into = "Fields")]
pub struct Value {
    /// What it counts.
    pub what: Quantity,
    /// Whose it is.
    pub node: usize,
    /// The partition of an offset, or the node that records went to.
    pub of: Option<usize>,
    /// It is 0 before this frame.
    pub first: usize,
    /// Its change in each frame from `first` on. After those it stays the same.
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

/// An offset, or a number of records. Unless it says otherwise, that counts from the beginning of the trial.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Quantity {
    /// The log start offset.
    Start,
    /// The log end offset.
    End,
    /// The high watermark.
    HighWatermark,
    /// A client sent them to a broker in Produce requests. They may not have arrived.
    Produced,
    /// A follower appended them from its leader.
    Copied,
    /// They reached a client in a broker's responses.
    Fetched,
    /// A producer sent them again.
    Resent,
    /// Their sends ended with an error.
    Failed,
    /// A worker handed them to a retry topic.
    Retried,
    /// A worker failed at them, and tries them again itself. Each failure counts.
    RetriedInPlace,
    /// A worker handed them to a dead-letter topic.
    DeadLettered,
    /// A producer holds them now: their sends have begun, and have not ended.
    Waiting,
    /// Batches, not records, whose acks reached a client from a broker.
    Acknowledged,
    /// A group's committed offset, under the first of its clients that committed. For a consumer without a group, the
    /// offset after its last poll.
    Position,
}

/// A time in which no message got from one node to another.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Cut {
    /// The sender and the receiver.
    pub link: (usize, usize),
    /// When it began.
    pub from: f64,
    /// When it ended, or else the trial did.
    pub to: f64,
}

/// Records that left a log.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Mark {
    /// When.
    pub time: f64,
    /// Why.
    pub kind: MarkKind,
    /// Of which partition.
    pub partition: usize,
    /// The replica, unless it is about the whole partition.
    pub node: Option<usize>,
    /// How many.
    pub records: u64,
}

/// What a [`Mark`] stands for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MarkKind {
    /// They were acknowledged, and the trial counts them as lost. `node` is a new leader that lacks them.
    Lost,
    /// A replica cut them off its log.
    Truncated,
    /// A replica's disk no longer has them.
    Vanished,
    /// Their topic was deleted.
    Deleted,
}

impl Value {
    /// `values` has one for each frame. `None` if all of them are 0.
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
    /// The link is cut from `from` until `to`.
    pub fn new(link: (usize, usize), from: f64, to: f64) -> Cut {
        Cut { link, from, to }
    }
}

impl Mark {
    /// The arguments are its fields.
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
    /// The indices of all the nodes that it names.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = &usize> {
        let of_values = self.values.iter().map(|value| &value.node);
        let of_cuts = self.cuts.iter().flat_map(|cut| [&cut.link.0, &cut.link.1]);
        let of_marks = self.marks.iter().flat_map(|mark| &mark.node);
        of_values.chain(of_cuts).chain(of_marks).chain(&self.consumers)
    }
}
