//! What happened in a trial, for its report: the file `timeline.json`.
//!
//! Times are simulated seconds. Nodes, partitions, events and strings are referred to by their index. Every list of
//! changes is sorted by time, and a change holds until the next one of the same subject.

use serde::{Deserialize, Serialize};

use crate::html::picture::Picture;

pub const FILE: &str = "timeline.json";
/// The version of the file format.
pub const FORMAT: u32 = 1;

/// The contents of `timeline.json`.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Timeline {
    /// The format version, [`FORMAT`].
    pub format: u32,
    /// Servers, then clients.
    pub nodes: Vec<Node>,
    /// Partition names. Partitions of internal topics come last.
    pub partitions: Vec<String>,
    /// The deduplicated texts of events and messages.
    pub strings: Vec<String>,
    /// The lookup table for the values of [`Events::kind`].
    pub kinds: Vec<Kind>,
    /// The events that were kept.
    pub events: Events,
    /// The number of events that were left out.
    pub omitted: u64,
    /// Sentences that describe which events were left out.
    pub omissions: Vec<String>,
    /// The requests and responses among the events.
    pub messages: Messages,
    /// The location of each finding of the run record, in the record's order.
    pub findings: Vec<FindingLocation>,
    /// The periods in which nodes were not running.
    pub outages: Vec<Outage>,
    /// Partition states as the controller committed them.
    pub leaders: Vec<PartitionState>,
    /// The role that each replica believed it had.
    pub roles: Vec<ReplicaRole>,
    /// The roles in the metadata quorum.
    pub quorum: Vec<QuorumRole>,
    /// When brokers were fenced and unfenced.
    pub fencing: Vec<Fencing>,
    /// Groups as their coordinators saw them.
    pub groups: Vec<GroupState>,
    /// The logs of the partitions that findings name.
    pub logs: Vec<PartitionLogs>,
    /// Commands that rerun the trial, if the files in its folder are not enough for that.
    pub commands: Vec<Command>,
    /// Transactions as their coordinators saw them, ordered by start time.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub transactions: Vec<Transaction>,
    /// The data for the animated picture of the cluster. Absent in older files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub picture: Option<Picture>,
}

/// A server or a client.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Node {
    /// A name such as `broker 1` or `billing/2`.
    pub name: String,
    /// `broker`, `controller` or `client`.
    pub role: String,
}

/// The category of an event.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// A check found something.
    Finding,
    /// A fault began or ended.
    Fault,
    /// Something failed, was refused or was lost.
    Error,
    /// The leader of a partition or of the metadata quorum changed.
    Election,
    /// An ISR changed.
    Isr,
    /// A log lost records at either end.
    Truncation,
    /// A group's members, assignment or positions changed.
    Group,
    /// A node started, stopped or recovered.
    Node,
    /// The controller committed a change.
    Metadata,
    /// A user's program logged a line.
    Program,
    /// A client sent, polled or processed records, or committed offsets.
    Record,
    /// A replica appended, flushed or committed.
    Replication,
    /// A request or a response arrived.
    Message,
}

impl Kind {
    /// Every kind, in the order of their values.
    pub const ALL: [Kind; 13] = [
        Kind::Finding,
        Kind::Fault,
        Kind::Error,
        Kind::Election,
        Kind::Isr,
        Kind::Truncation,
        Kind::Group,
        Kind::Node,
        Kind::Metadata,
        Kind::Program,
        Kind::Record,
        Kind::Replication,
        Kind::Message,
    ];
}

/// Events as columns of equal length, sorted by time.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Events {
    pub time: Vec<f64>,
    /// The number of the simulation step (delivered event) that caused the event.
    pub step: Vec<u64>,
    /// The node on which the event happened.
    pub node: Vec<Option<usize>>,
    /// The partition that the event concerns, or the first of several.
    pub partition: Vec<Option<usize>>,
    /// An index into [`Timeline::kinds`].
    pub kind: Vec<usize>,
    /// An index into `strings`: a sentence whose implied subject is the node.
    pub text: Vec<usize>,
    /// Not a column: the indices of the events that show a finding or concern the finding's record.
    pub witness: Vec<usize>,
}

/// Messages as columns of equal length, sorted by [`Messages::sent`].
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Messages {
    /// The event of the message's arrival, or of its departure if it never arrived.
    pub event: Vec<usize>,
    pub from: Vec<usize>,
    pub to: Vec<usize>,
    pub sent: Vec<f64>,
    /// When the receiver handled the message, if it did.
    pub received: Vec<Option<f64>>,
    /// An index into `strings`, for a label such as `Fetch request`.
    pub label: Vec<usize>,
    /// Not a column: the indices of the messages that led to the witness events.
    pub witness: Vec<usize>,
}

/// The location of a finding in the timeline.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct FindingLocation {
    /// The index of the finding's own event.
    pub event: Option<usize>,
    /// The partition that the finding concerns.
    pub partition: Option<usize>,
    /// The offset that the finding concerns.
    pub offset: Option<i64>,
    /// The nodes that the finding names.
    pub nodes: Vec<usize>,
    /// An index into [`Timeline::logs`].
    pub log: Option<usize>,
    /// The events that show the finding, oldest first.
    pub witness: Vec<WitnessLine>,
}

/// An event that shows a finding.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct WitnessLine {
    pub time: Option<f64>,
    /// The simulation step of the event.
    pub step: Option<u64>,
    /// A complete sentence, including its subject.
    pub text: String,
    /// The index of the corresponding timeline event.
    pub event: Option<usize>,
    /// How to draw the line, if the witness is a sequence diagram.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub figure: Option<Figure>,
}

/// An arrow or a mark in a sequence diagram.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Figure {
    pub kind: FigureKind,
    /// The node at which the mark is drawn or the arrow starts.
    pub node: Option<usize>,
    /// The node at which the arrow ends.
    pub to: Option<usize>,
    /// The text on the arrow.
    pub label: Option<String>,
}

/// The kind of event that a [`Figure`] represents.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FigureKind {
    /// A program sent a request.
    Request,
    /// Records or a late response reached a program.
    Response,
    /// A call ended with an error, or without a response.
    Failure,
    /// A program printed a line.
    Output,
    /// A fault or a process started or ended.
    Fault,
    /// Anything else.
    Note,
}

/// A period in which a node was not running.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Outage {
    pub node: usize,
    pub from: f64,
    /// When the outage ended, or the end of the trial.
    pub to: f64,
    /// `down` or `paused`.
    pub state: String,
    /// A phrase such as `was killed`.
    pub cause: String,
}

/// A partition's leader and ISR.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct PartitionState {
    /// When the first node applied the change.
    pub time: f64,
    pub partition: usize,
    pub leader: Option<usize>,
    pub epoch: i32,
    pub replicas: Vec<usize>,
    /// The in-sync replicas.
    pub isr: Vec<usize>,
    /// The eligible leader replicas.
    pub elr: Vec<usize>,
}

/// A replica became leader or follower.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct ReplicaRole {
    pub time: f64,
    pub node: usize,
    pub partition: usize,
    /// `leader` or `follower`.
    pub role: String,
    pub epoch: i32,
}

/// A node's role in the metadata quorum changed.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct QuorumRole {
    pub time: f64,
    pub node: usize,
    /// The role's name in KIP-595.
    pub role: String,
    pub epoch: i32,
    /// The leader that the node knows.
    pub leader: Option<usize>,
}

/// A broker was fenced or unfenced.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Fencing {
    pub time: f64,
    pub node: usize,
    /// Whether the broker is fenced after this change.
    pub is_fenced: bool,
}

/// A group's state and assignment.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct GroupState {
    /// When the group entered this state.
    pub time: f64,
    pub group: String,
    pub coordinator: usize,
    /// The state's name in Kafka.
    pub state: String,
    /// The generation or group epoch.
    pub epoch: i32,
    /// The members that have had an assignment.
    pub members: Vec<Member>,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Member {
    /// The name of the member's node if known, or else the member id.
    pub name: String,
    /// The assigned partitions.
    pub partitions: Vec<usize>,
}

/// A transaction. In a long trial, consecutive transactions with the same outcome are merged into one entry.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Transaction {
    /// The transactional id.
    pub id: String,
    /// When the transaction entered the Ongoing state.
    pub from: f64,
    /// When the transaction completed, or the end of the trial.
    pub to: f64,
    /// `committed`, `aborted`, `timed out`, `fenced` or `open`.
    pub outcome: String,
    /// The producer's epoch at the beginning.
    pub epoch: i16,
    /// The number of transactions merged into this entry.
    pub count: u64,
}

/// The logs of a partition's replicas around an offset.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct PartitionLogs {
    pub partition: usize,
    /// The finding's offset or, if it has none, the end of the longest log at the time of the finding.
    pub offset: i64,
    pub replicas: Vec<ReplicaLog>,
}

/// A replica's log over time.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct ReplicaLog {
    pub node: usize,
    /// The log's offsets over time: exact at each timeline event, and sampled in between.
    pub ends: LogEnds,
    /// The batches near the offset that the log held at any time.
    pub batches: Vec<Batch>,
}

/// A log's offsets as columns of equal length.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct LogEnds {
    /// The time from which each row's offsets apply.
    pub time: Vec<f64>,
    /// The log start offset.
    pub start: Vec<i64>,
    /// The log end offset.
    pub end: Vec<i64>,
    /// The high watermark.
    pub high_watermark: Vec<i64>,
    /// The offset below which the log is flushed.
    pub flushed: Vec<i64>,
}

/// A record batch in a log.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Batch {
    /// The offset of the first record.
    pub first: i64,
    /// The offset of the last record.
    pub last: i64,
    /// The leader epoch.
    pub epoch: i32,
    /// A description of the contents, such as `uids 3025 to 3027`.
    pub label: String,
    /// When the batch was appended.
    pub appended: f64,
    /// When the batch was removed from the log, if it was.
    pub removed: Option<f64>,
    /// Why the batch was removed.
    pub cause: Option<String>,
}

/// A command that investigates the trial further.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Command {
    pub purpose: Purpose,
    /// The purpose in human-readable form.
    pub label: String,
    pub command: String,
}

/// The purpose of a [`Command`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Purpose {
    /// Runs the trial again.
    Replay,
    /// Finds a smaller scenario that fails in the same way.
    Shrink,
    /// Finds the parts of the scenario that the failure needs.
    Why,
}

impl Timeline {
    /// Checks that the event columns have equal lengths, and that all indices in events, messages, figures and outages
    /// are in range.
    pub(crate) fn validate(&self) -> Result<(), String> {
        let (events, messages) = (&self.events, &self.messages);
        let column = |name: &str, length: usize, expected: usize| match length == expected {
            true => Ok(()),
            false => Err(format!("`{name}` has {length} values instead of {expected}")),
        };
        let indices = |name: &str, highest: Option<&usize>, bound: usize| match highest {
            Some(index) if *index >= bound => Err(format!("`{name}` has the index {index}, which does not exist")),
            Some(_) | None => Ok(()),
        };
        let (count, nodes) = (events.time.len(), self.nodes.len());
        column("events.step", events.step.len(), count)?;
        column("events.node", events.node.len(), count)?;
        column("events.partition", events.partition.len(), count)?;
        column("events.kind", events.kind.len(), count)?;
        column("events.text", events.text.len(), count)?;
        indices("events.node", events.node.iter().flatten().max(), nodes)?;
        let partition = events.partition.iter().flatten().max();
        indices("events.partition", partition, self.partitions.len())?;
        indices("events.kind", events.kind.iter().max(), self.kinds.len())?;
        indices("events.text", events.text.iter().max(), self.strings.len())?;
        column("messages.received", messages.received.len(), messages.sent.len())?;
        for (name, values, bound) in [
            ("messages.event", &messages.event, count),
            ("messages.from", &messages.from, nodes),
            ("messages.to", &messages.to, nodes),
            ("messages.label", &messages.label, self.strings.len()),
        ] {
            column(name, values.len(), messages.sent.len())?;
            indices(name, values.iter().max(), bound)?;
        }
        let lines = self.findings.iter().flat_map(|location| &location.witness);
        let figures = lines.filter_map(|line| line.figure.as_ref());
        indices(
            "findings.witness.figure",
            figures.flat_map(|figure| figure.node.iter().chain(&figure.to)).max(),
            nodes,
        )?;
        indices("picture", self.picture.iter().flat_map(Picture::nodes).max(), nodes)?;
        indices("outages", self.outages.iter().map(|outage| &outage.node).max(), nodes)
    }
}
