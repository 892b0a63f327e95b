//! What happened in a trial, for its report: the file `timeline.json`.
//!
//! Times are simulated seconds. Nodes, partitions, events and strings are referred to by their index. Every list of
//! changes is sorted by time, and a change holds until the next one of the same subject.

use serde::{Deserialize, Serialize};

use crate::html::picture::Picture;

/// The name of the file.
pub const FILE: &str = "timeline.json";
/// The version of its format.
pub const FORMAT: u32 = 1;

/// The content of the file.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Timeline {
    /// [`FORMAT`].
    pub format: u32,
    /// Servers, then clients.
    pub nodes: Vec<Node>,
    /// The names of partitions. Those of internal topics come last.
    pub partitions: Vec<String>,
    /// The texts of events and messages, each once.
    pub strings: Vec<String>,
    /// What the values of [`Events::kind`] stand for.
    pub kinds: Vec<Kind>,
    /// The events that were kept.
    pub events: Events,
    /// How many were left out.
    pub omitted: u64,
    /// Which were left out, a sentence each.
    pub omissions: Vec<String>,
    /// The requests and responses among the events.
    pub messages: Messages,
    /// One for each finding of the trial's record, in the same order.
    pub findings: Vec<Site>,
    /// When nodes were not running.
    pub outages: Vec<Outage>,
    /// Partitions as the controller committed them.
    pub leaders: Vec<PartitionState>,
    /// What each replica took itself for.
    pub roles: Vec<ReplicaRole>,
    /// The roles in the metadata quorum.
    pub quorum: Vec<QuorumRole>,
    /// When brokers were fenced and unfenced.
    pub fencing: Vec<Fencing>,
    /// Groups as their coordinators saw them.
    pub groups: Vec<GroupState>,
    /// The logs of the partitions that findings name.
    pub logs: Vec<PartitionLogs>,
    /// How to run the trial again, if its folder is not enough for that.
    pub commands: Vec<Command>,
    /// Transactions as their coordinators saw them, in the order of their beginnings.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub transactions: Vec<Transaction>,
    /// Older files lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub picture: Option<Picture>,
}

/// A server or a client.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Node {
    /// `broker 1`, `billing/2`.
    pub name: String,
    /// `broker`, `controller` or `client`.
    pub role: String,
}

/// What an event is about.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// A check found something.
    Finding,
    /// A fault began or ended.
    Fault,
    /// Something failed, was refused or was lost.
    Error,
    /// A leader changed, of a partition or of the metadata quorum.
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
    /// When.
    pub time: Vec<f64>,
    /// The number of the delivered event that caused it.
    pub step: Vec<u64>,
    /// Where.
    pub node: Vec<Option<usize>>,
    /// The partition that it is about, or the first of several.
    pub partition: Vec<Option<usize>>,
    /// An index into [`Timeline::kinds`].
    pub kind: Vec<usize>,
    /// A sentence without its subject, which is the node.
    pub text: Vec<usize>,
    /// Not a column: the events that show a finding or concern its record.
    pub witness: Vec<usize>,
}

/// Messages as columns of equal length, sorted by [`Messages::sent`].
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Messages {
    /// Its arrival, or its departure if it never arrived.
    pub event: Vec<usize>,
    /// The sender.
    pub from: Vec<usize>,
    /// The receiver.
    pub to: Vec<usize>,
    /// When it was sent.
    pub sent: Vec<f64>,
    /// When the receiver handled it.
    pub received: Vec<Option<f64>>,
    /// `Fetch request`.
    pub label: Vec<usize>,
    /// Not a column: the messages that led to the witnesses.
    pub witness: Vec<usize>,
}

/// Where a finding lies in the timeline.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Site {
    /// Its event.
    pub event: Option<usize>,
    /// The partition that it is about.
    pub partition: Option<usize>,
    /// The offset that it is about.
    pub offset: Option<i64>,
    /// The nodes that it names.
    pub nodes: Vec<usize>,
    /// An index into [`Timeline::logs`].
    pub log: Option<usize>,
    /// The events that show it, oldest first.
    pub witness: Vec<WitnessLine>,
}

/// An event that shows a finding.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct WitnessLine {
    /// When it happened.
    pub time: Option<f64>,
    /// Its step.
    pub step: Option<u64>,
    /// A whole sentence.
    pub text: String,
    /// The event of the timeline that corresponds to it.
    pub event: Option<usize>,
    /// How it is drawn, if the witness is a sequence diagram.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub figure: Option<Figure>,
}

/// An arrow or a mark in a sequence diagram.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Figure {
    /// What it stands for.
    pub kind: FigureKind,
    /// Where the mark is, or where the arrow starts.
    pub node: Option<usize>,
    /// Where the arrow ends.
    pub to: Option<usize>,
    /// The words on the arrow.
    pub label: Option<String>,
}

/// What a [`Figure`] stands for.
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
    /// A fault began or ended, or a process did.
    Fault,
    /// Anything else.
    Note,
}

/// A time in which a node was not running.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Outage {
    /// Which node.
    pub node: usize,
    /// When it began.
    pub from: f64,
    /// When it ended, or else the trial did.
    pub to: f64,
    /// `down` or `paused`.
    pub state: String,
    /// `was killed`.
    pub cause: String,
}

/// A partition's leader and ISR.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct PartitionState {
    /// When the first node applied the change.
    pub time: f64,
    /// Which partition.
    pub partition: usize,
    /// Its leader.
    pub leader: Option<usize>,
    /// The leader epoch.
    pub epoch: i32,
    /// Its replicas.
    pub replicas: Vec<usize>,
    /// The in-sync replicas.
    pub isr: Vec<usize>,
    /// The eligible leader replicas.
    pub elr: Vec<usize>,
}

/// A replica became leader or follower.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct ReplicaRole {
    /// When.
    pub time: f64,
    /// On which broker.
    pub node: usize,
    /// Of which partition.
    pub partition: usize,
    /// `leader` or `follower`.
    pub role: String,
    /// The leader epoch.
    pub epoch: i32,
}

/// A node's role in the metadata quorum changed.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct QuorumRole {
    /// When.
    pub time: f64,
    /// Which node.
    pub node: usize,
    /// As KIP-595 names it.
    pub role: String,
    /// The quorum's epoch.
    pub epoch: i32,
    /// The leader that the node knows.
    pub leader: Option<usize>,
}

/// A broker was fenced or unfenced.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Fencing {
    /// When.
    pub time: f64,
    /// Which broker.
    pub node: usize,
    /// Whether it is fenced now.
    pub is_fenced: bool,
}

/// A group's state and assignment.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct GroupState {
    /// Since when.
    pub time: f64,
    /// The group's id.
    pub group: String,
    /// Its coordinator.
    pub coordinator: usize,
    /// As Kafka names it.
    pub state: String,
    /// Its generation or epoch.
    pub epoch: i32,
    /// The members that have had an assignment.
    pub members: Vec<Member>,
}

/// A member of a group.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Member {
    /// Its node's name, or else its id.
    pub name: String,
    /// Its assignment.
    pub partitions: Vec<usize>,
}

/// A transaction, or in a long trial several consecutive ones that ended alike.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Transaction {
    /// The transactional id.
    pub id: String,
    /// When it became ongoing.
    pub from: f64,
    /// When it was complete, or else the trial ended.
    pub to: f64,
    /// `committed`, `aborted`, `timed out`, `fenced` or `open`.
    pub outcome: String,
    /// The producer's epoch at the beginning.
    pub epoch: i16,
    /// How many transactions this stands for.
    pub count: u64,
}

/// The replicas of a partition around an offset.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct PartitionLogs {
    /// Which partition.
    pub partition: usize,
    /// The offset of a finding, or else the end of the longest log at its time.
    pub offset: i64,
    /// Each replica's log.
    pub replicas: Vec<ReplicaLog>,
}

/// A replica's log over time.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct ReplicaLog {
    /// On which node.
    pub node: usize,
    /// Its offsets: exact at each event of the timeline, and sampled in between.
    pub ends: LogEnds,
    /// The batches that it ever held near the offset.
    pub batches: Vec<Batch>,
}

/// A log's offsets as columns of equal length.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct LogEnds {
    /// Since when.
    pub time: Vec<f64>,
    /// The log start offset.
    pub start: Vec<i64>,
    /// The log end offset.
    pub end: Vec<i64>,
    /// The high watermark.
    pub high_watermark: Vec<i64>,
    /// The offset below which it is flushed.
    pub flushed: Vec<i64>,
}

/// A record batch in a log.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Batch {
    /// Its first offset.
    pub first: i64,
    /// Its last offset.
    pub last: i64,
    /// Its leader epoch.
    pub epoch: i32,
    /// What it holds: `uids 3025 to 3027`.
    pub label: String,
    /// When it was appended.
    pub appended: f64,
    /// When it left the log.
    pub removed: Option<f64>,
    /// Why.
    pub cause: Option<String>,
}

/// A command that investigates the trial further.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Command {
    /// What it is for.
    pub purpose: Purpose,
    /// The same for a reader.
    pub label: String,
    /// What to type.
    pub command: String,
}

/// What a [`Command`] is for.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Purpose {
    /// It runs the trial again.
    Replay,
    /// It finds a smaller scenario that fails in the same way.
    Shrink,
    /// It finds what the failure needs.
    Why,
}

impl Timeline {
    /// Checks that the columns of events have one length, and that every index in them, in messages, in figures and in
    /// outages exists.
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
        let lines = self.findings.iter().flat_map(|site| &site.witness);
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
