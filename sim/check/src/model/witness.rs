//! Witnesses: the events shown next to a finding. A witness has at most eight events, oldest first, and only ones that
//! contributed to the finding.
//!
//! Events that may matter later are recorded as they happen ([`Notes`]). A rule that knows a finding's causes adds them
//! itself ([`Evidence::because`]). The remaining lines are the notes that are relevant to the check ([`is_relevant`]).

use core::mem::{Discriminant, discriminant};
use core::ops::Range;
use std::collections::VecDeque;

use broker_core::sorted::{SortedSet, sort_by_key};
use broker_core::trace::{ReplicaRole, TruncationCause};
use broker_core::types::{LeaderEpoch, NodeId, Offset, TopicPartition};
use sim_events::describe;
use sim_events::history::{At, Uid};

use crate::model::nodes::{DiskLoss, Nodes};
use crate::verdict::{Check, Finding, Weakness};

/// The maximum number of events in a witness.
pub(crate) const SHOWN: usize = 8;
/// How many notes of one partition are kept; older ones are forgotten.
const KEPT: usize = 256;

/// An event that may appear in a witness. It is formatted only if it does.
#[derive(Clone, Debug)]
pub(crate) struct Note {
    pub at: At,
    /// The node that acted.
    pub node: NodeId,
    pub what: NoteKind,
}

#[derive(Clone, Debug)]
pub(crate) enum NoteKind {
    /// The node crashed, with this loss from its disk.
    Crashed(DiskLoss),
    /// The node recovered its log up to `end`. The log previously ended at `before`.
    Recovered { end: Offset, before: Offset },
    /// A disk operation failed, and the log went offline.
    WentOffline,
    /// The controller committed a different set of replicas.
    Reassigned { replicas: String },
    /// The node deleted its replica.
    Removed,
    /// The controller committed a new leader.
    Elected {
        leader: Option<NodeId>,
        epoch: LeaderEpoch,
        isr: String,
    },
    /// The controller committed a new ISR.
    IsrCommitted { isr: String },
    /// The node became the leader.
    BecameLeader {
        epoch: LeaderEpoch,
        end: Offset,
        high_watermark: Offset,
    },
    /// The node truncated its log.
    Truncated {
        from: Offset,
        to: Offset,
        epoch: LeaderEpoch,
        cause: TruncationCause,
    },
    /// Retention deleted the log's oldest records.
    StartRaised { from: Offset, to: Offset },
    /// The node's high watermark decreased.
    HighWatermarkFell {
        role: ReplicaRole,
        from: Offset,
        to: Offset,
    },
    /// An event in a consumer group.
    GroupEvent {
        what: GroupEvent,
        /// The affected partitions. Empty if the event concerns the whole group.
        partitions: Vec<TopicPartition>,
        /// The event's description, without the node that acted.
        text: String,
    },
}

/// What happened to a group.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum GroupEvent {
    /// The group's state or epoch changed.
    StateChanged,
    /// A member was assigned partitions.
    Assigned,
    /// A member was removed.
    Removed,
    /// A member took ownership of partitions.
    TookOwnership,
    /// A member gave partitions up.
    Released,
    /// A member learnt that it had lost partitions.
    Lost,
    /// A commit failed.
    CommitFailed,
    /// A member's program aborted a transaction.
    Aborted,
    /// A committed offset expired.
    Expired,
    /// A member's position was set from the committed offset, for lack of one, or by a seek.
    PositionSet,
    /// A member's position was reset because it was out of range, truncated away or from a deleted topic.
    Reset,
    /// A program seeked.
    Seeked,
    /// A member's process ended.
    Died,
    /// A coordinator loaded the group's state from the offsets topic.
    Loaded,
}

impl NoteKind {
    /// Whether this recovery or truncation removed the record at `offset` from a log.
    pub fn removes(&self, offset: Offset) -> bool {
        match *self {
            NoteKind::Recovered { end, before } => end <= offset && offset < before,
            NoteKind::Truncated { from, to, .. } => to <= offset && offset < from,
            _ => false,
        }
    }

    pub fn is_election(&self) -> bool {
        matches!(self, NoteKind::Elected { .. })
    }

    pub fn is_crash(&self) -> bool {
        matches!(self, NoteKind::Crashed(_))
    }

    /// The kind of note. A witness shows only the newest note of each kind and node.
    fn kind(&self) -> (Discriminant<NoteKind>, Option<GroupEvent>) {
        match self {
            NoteKind::GroupEvent { what, .. } => (discriminant(self), Some(*what)),
            _ => (discriminant(self), None),
        }
    }

    /// Whether the note concerns this partition, or a whole group.
    pub fn is_about(&self, partition: TopicPartition) -> bool {
        match self {
            NoteKind::GroupEvent { partitions, .. } => partitions.is_empty() || partitions.contains(&partition),
            _ => true,
        }
    }
}

/// Whether an event of this kind can affect the result of a check.
fn is_relevant(check: Check, what: &NoteKind) -> bool {
    use NoteKind::{
        BecameLeader, Crashed, Elected, HighWatermarkFell, IsrCommitted, Recovered, Truncated, WentOffline,
    };
    if let NoteKind::Reassigned { .. } | NoteKind::Removed = what {
        return true;
    }
    if let NoteKind::GroupEvent { what, .. } = what {
        return is_relevant_to_group(check, *what);
    }
    match check {
        Check::R1
        | Check::R2
        | Check::R14
        | Check::X6
        | Check::UncommittedRead
        | Check::PollSkip
        | Check::NonmonotonicPoll => {
            matches!(
                what,
                Recovered { .. } | Truncated { .. } | HighWatermarkFell { .. } | BecameLeader { .. }
            )
        }
        Check::R6 | Check::R13 | Check::D5 | Check::StalledHighWatermark => {
            !matches!(what, WentOffline | NoteKind::StartRaised { .. })
        }
        Check::R5 | Check::R7 | Check::R8 | Check::R9 | Check::L4 => {
            matches!(what, Elected { .. } | IsrCommitted { .. } | BecameLeader { .. })
        }
        Check::R10 | Check::R11 | Check::R12 => matches!(what, Elected { .. } | BecameLeader { .. } | Truncated { .. }),
        Check::C1
        | Check::C2
        | Check::C3
        | Check::C4
        | Check::L10
        | Check::DeletedUnread
        | Check::LogStartRegression => {
            matches!(what, NoteKind::StartRaised { .. } | Recovered { .. })
        }
        Check::D2 => matches!(what, Crashed(_) | Truncated { .. } | Recovered { .. }),
        Check::Q1 | Check::Q2 | Check::Q6 | Check::Q8 | Check::Q11 => {
            matches!(what, Crashed(_) | BecameLeader { .. })
        }
        Check::Q7 => matches!(what, HighWatermarkFell { .. } | BecameLeader { .. }),
        Check::L1 | Check::L2 | Check::L5 | Check::L8 => {
            matches!(
                what,
                Crashed(_) | WentOffline | Elected { .. } | IsrCommitted { .. } | BecameLeader { .. }
            )
        }
        _ => !matches!(what, HighWatermarkFell { .. } | NoteKind::StartRaised { .. }),
    }
}

fn is_relevant_to_group(check: Check, what: GroupEvent) -> bool {
    use GroupEvent::{
        Assigned, CommitFailed, Died, Expired, Loaded, Lost, PositionSet, Released, Removed, Reset, Seeked,
        StateChanged, TookOwnership,
    };
    match check {
        Check::SkippedProcessing | Check::HopBeforeCommit => {
            matches!(what, TookOwnership | Released | Lost | PositionSet | Reset | Seeked)
        }
        Check::LostCommittedOffset => matches!(what, Loaded | Expired),
        Check::StaleOwnerCommit | Check::G3 => matches!(what, Assigned | Removed | StateChanged),
        Check::OverlappingOwners => matches!(what, Assigned | Removed | TookOwnership | Released | Lost),
        Check::UnexplainedReset | Check::PollSkip => matches!(what, Expired | CommitFailed | TookOwnership | Seeked),
        Check::G2 | Check::G4 | Check::L7 | Check::L11 => matches!(what, StateChanged | Assigned | Removed | Died),
        Check::G5 => matches!(what, TookOwnership | Released | Lost | Died),
        Check::L8 | Check::L9 => matches!(
            what,
            CommitFailed | TookOwnership | Released | Lost | Expired | Removed | Died
        ),
        _ => !matches!(what, StateChanged | Assigned | Loaded),
    }
}

/// The notes of one partition or group, oldest first.
#[derive(Clone, Default, Debug)]
pub(crate) struct Notes {
    /// The display name of the partition or group, such as `orders/0`.
    pub about: String,
    /// A weakness of Kafka that currently breaks these checks for this partition or group.
    pub explained: Option<(Weakness, &'static [Check])>,
    list: VecDeque<Note>,
}

impl Notes {
    /// Creates empty notes for the subject with this name.
    pub fn about(name: &str) -> Notes {
        Notes {
            about: name.to_owned(),
            ..Notes::default()
        }
    }

    pub fn add(&mut self, at: At, node: NodeId, what: NoteKind) {
        if self.list.len() == KEPT {
            self.list.pop_front();
        }
        self.list.push_back(Note { at, node, what });
    }

    pub fn newest_first(&self) -> impl Iterator<Item = &Note> {
        self.list.iter().rev()
    }

    /// The notes from `begin` on, oldest first.
    pub fn since(&self, begin: At) -> impl Iterator<Item = &Note> {
        self.list.iter().filter(move |note| note.at >= begin)
    }

    /// Formats a note as a witness line.
    pub fn line(&self, note: &Note, nodes: &Nodes) -> Line {
        let (about, node) = (&self.about, nodes.named(note.node));
        let text = match &note.what {
            NoteKind::Crashed(DiskLoss::Nothing) => format!("{node} stopped"),
            NoteKind::Crashed(DiskLoss::Damaged) => format!("{node} halted after reading corrupt batches"),
            NoteKind::Crashed(DiskLoss::Everything) => format!("the disk of {node} was replaced with an empty one"),
            NoteKind::Crashed(DiskLoss::Unflushed(bytes)) => format!("{node} lost power and {bytes} unflushed bytes"),
            NoteKind::Recovered { end, before } if end == before => {
                format!("{node} recovered {about} completely (log end offset {end})")
            }
            NoteKind::Recovered { end, before } => {
                format!("{node} recovered {about} with log end offset {end} (was {before})")
            }
            NoteKind::Reassigned { replicas } => format!("the replicas of {about} became [{replicas}]"),
            NoteKind::Removed => format!("{node} deleted its replica of {about}"),
            NoteKind::WentOffline => format!("{about} went offline on {node} after a disk error"),
            NoteKind::Elected { leader, epoch, isr } => match leader.map(|leader| nodes.named(leader)) {
                Some(leader) => format!("{leader} was elected leader of {about} (epoch {epoch}, ISR {isr})"),
                None => format!("{about} became leaderless (epoch {epoch}, ISR {isr})"),
            },
            NoteKind::IsrCommitted { isr } => format!("the ISR of {about} changed to {isr}"),
            NoteKind::BecameLeader {
                epoch,
                end,
                high_watermark,
            } => format!(
                "{node} became leader of {about} (epoch {epoch}, log end offset {end}, high watermark {high_watermark})"
            ),
            NoteKind::Truncated { from, to, .. } if to > from => {
                format!("{node} reset {about} from offset {from} to its leader's log start offset {to}")
            }
            NoteKind::Truncated { from, to, epoch, cause } => {
                let why = describe::truncation(*cause);
                format!("{node} truncated {about} from offset {from} to {to} in epoch {epoch} {why}")
            }
            NoteKind::StartRaised { from, to } => {
                format!("{node} moved the log start offset of {about} from {from} to {to}")
            }
            NoteKind::HighWatermarkFell { role, from, to } => {
                let role = if *role == ReplicaRole::Leader {
                    "leader"
                } else {
                    "follower"
                };
                format!("{node}, {role} of {about}, lowered its high watermark from {from} to {to}")
            }
            NoteKind::GroupEvent { text: token, .. } => token.clone(),
        };
        Line { at: note.at, text }
    }

    /// Builds a witness from the finding's own causes, filled up with the newest notes that are relevant to its check.
    /// Only the last note of each kind and node is used, since it reflects the state at the time of the finding.
    pub fn witness(&self, check: Check, until: At, evidence: &mut Evidence, nodes: &Nodes) -> Vec<String> {
        let mut lines = core::mem::take(&mut evidence.causes);
        if !evidence.is_complete {
            let mut seen = Vec::new();
            let mut is_new = |key| (!seen.contains(&key)).then(|| seen.push(key)).is_some();
            let relevant = self.newest_first().filter(|note| {
                note.at <= until
                    && is_relevant(check, &note.what)
                    && evidence.partition.is_none_or(|partition| note.what.is_about(partition))
                    && is_new((note.what.kind(), note.node))
            });
            let more = SHOWN.saturating_sub(lines.len());
            lines.extend(relevant.take(more).map(|note| self.line(note, nodes)));
        }
        format_witness(lines)
    }
}

/// One event of a witness.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Line {
    pub at: At,
    pub text: String,
}

impl Line {
    pub(crate) fn new(at: At, text: String) -> Line {
        Line { at, text }
    }
}

/// Takes the first eight lines, sorts them by time, removes duplicates and formats them.
pub(crate) fn format_witness(mut lines: Vec<Line>) -> Vec<String> {
    lines.truncate(SHOWN);
    sort_by_key(&mut lines, |line| line.at);
    lines.dedup();
    let text = |line: Line| format!("{} step {}: {}", line.at.time, line.at.step, line.text);
    lines.into_iter().map(text).collect()
}

/// The content of a finding: one sentence, and the events that caused it as far as the rule knows them.
#[derive(Default, Debug)]
pub struct Evidence {
    pub text: String,
    causes: Vec<Line>,
    /// If set, only the group's notes about this partition are used.
    partition: Option<TopicPartition>,
    /// Whether `causes` is complete, so that no notes are added.
    is_complete: bool,
    subject: Option<Box<Subject>>,
}

/// What a finding about real programs concerns. A finding with a subject gets a [sequence](crate::Sequence) as its
/// witness.
#[derive(Default, Debug)]
pub struct Subject {
    pub period: Range<At>,
    /// The affected instances. Empty means all programs.
    pub nodes: Vec<NodeId>,
    /// The locations of the affected input records.
    pub records: Vec<(TopicPartition, Offset)>,
    /// The partitions of the inputs, used if `records` is empty. Empty means all partitions.
    pub partitions: SortedSet<TopicPartition>,
    /// The ids by which a program may refer to the inputs in its output.
    pub ids: Vec<String>,
    pub outputs: Vec<Uid>,
    /// The index of the pipeline, and the id that the first input has in it.
    pub traced: Option<(usize, Vec<u8>)>,
    /// When a share consumer accepted the input.
    pub accepted: Option<At>,
    /// A few words on what went wrong, for the witness's first sentence. Not needed for findings about a pipeline's
    /// results.
    pub summary: Option<String>,
    /// The cause, if the input never reached a program and so has no path to trace.
    pub cause: Option<String>,
    /// A difference that only the rule can see. The witness appends it to the input's path, after the word "whereas".
    pub contrast: Option<String>,
    /// The lines that an instance printed before it failed. They replace other output lines.
    pub last_lines: Vec<String>,
    /// Whether an output is missing, in which case events just after the period matter too.
    pub is_loss: bool,
    /// Whether something failed to happen, in which case the instances' last actions matter.
    pub is_stall: bool,
}

impl Subject {
    /// A subject that covers all programs during `period`.
    pub fn during(period: Range<At>) -> Subject {
        Subject {
            period,
            ..Subject::default()
        }
    }
}

/// A witness that is built at the end of the trial, from a finding's subject and the events that its rule named.
pub struct PendingWitness {
    check: Check,
    at: At,
    text: String,
    pub subject: Subject,
    pub causes: Vec<Line>,
}

impl PendingWitness {
    pub fn is_of(&self, finding: &Finding) -> bool {
        self.check == finding.check && self.at == finding.at && finding.evidence.starts_with(&self.text)
    }
}

impl From<String> for Evidence {
    fn from(text: String) -> Evidence {
        Evidence {
            text,
            ..Evidence::default()
        }
    }
}

impl Evidence {
    /// Adds an event that caused the finding.
    pub fn because(mut self, at: At, text: impl Into<String>) -> Evidence {
        let text = text.into();
        self.causes.push(Line { at, text });
        self
    }

    /// Adds events that caused the finding.
    pub fn and(mut self, lines: impl IntoIterator<Item = Line>) -> Evidence {
        self.causes.extend(lines);
        self
    }

    pub fn about(mut self, subject: Subject) -> Evidence {
        self.subject = Some(Box::new(subject));
        self
    }

    /// The instances that the subject names, if any.
    pub fn nodes(&self) -> &[NodeId] {
        self.subject.as_ref().map_or(&[], |subject| &subject.nodes)
    }

    /// Takes the data for building the finding's sequence later, if it has a subject.
    pub(crate) fn take_pending_witness(&mut self, check: Check, at: At) -> Option<PendingWitness> {
        let subject = *self.subject.take()?;
        let causes = self.causes.iter().take(SHOWN).cloned().collect();
        Some(PendingWitness {
            check,
            at,
            text: self.text.clone(),
            subject,
            causes,
        })
    }

    /// The time of the latest cause.
    pub fn latest(&self) -> Option<At> {
        self.causes.iter().map(|line| line.at).max()
    }

    /// Restricts a group's notes to those about this partition.
    pub fn on(mut self, partition: TopicPartition) -> Evidence {
        self.partition = Some(partition);
        self
    }

    /// Marks the causes as complete, so that no notes are added.
    pub fn alone(mut self) -> Evidence {
        self.is_complete = true;
        self
    }
}
