//! The events that a person wants to see next to a finding: at most eight, oldest first, and each of them one without
//! which the finding would not be what it is.
//!
//! What may matter later is noted as it happens ([`Notes`]). A check that knows its causes adds them by itself
//! ([`Evidence::because`]); the rest is chosen from the notes by what each check asks about ([`bears_on`]).

use core::mem::{Discriminant, discriminant};
use core::ops::Range;
use std::collections::VecDeque;

use broker_core::sorted::{SortedSet, sort_by_key};
use broker_core::trace::{ReplicaRole, TruncationCause};
use broker_core::types::{LeaderEpoch, NodeId, Offset, TopicPartition};
use sim_events::history::{At, Uid};
use sim_events::words;

use crate::model::nodes::{DiskLoss, Nodes};
use crate::verdict::{Check, Finding, Weakness};

/// How many events a witness shows.
pub(crate) const SHOWN: usize = 8;
/// How many notes of one partition are kept; older ones are forgotten.
const KEPT: usize = 256;

/// One event, short of its words.
#[derive(Clone, Debug)]
pub(crate) struct Note {
    /// When.
    pub at: At,
    /// Whose doing.
    pub node: NodeId,
    /// What.
    pub what: Noted,
}

/// What happened.
#[derive(Clone, Debug)]
pub(crate) enum Noted {
    /// The node crashed; this is gone from its disk.
    Crashed(DiskLoss),
    /// Its log was recovered.
    Recovered { end: Offset, before: Offset },
    /// A disk operation failed, and the log takes no part any more.
    WentOffline,
    /// The controller committed other replicas.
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
    /// It leads.
    BecameLeader {
        epoch: LeaderEpoch,
        end: Offset,
        high_watermark: Offset,
    },
    /// Its log was cut.
    Truncated {
        from: Offset,
        to: Offset,
        epoch: LeaderEpoch,
        cause: TruncationCause,
    },
    /// Retention deleted its oldest records.
    StartRaised { from: Offset, to: Offset },
    /// Its high watermark fell.
    HighWatermarkFell {
        role: ReplicaRole,
        from: Offset,
        to: Offset,
    },
    /// Something about a group.
    OfGroup {
        what: OfGroup,
        /// Which partitions it is about; none if it is about the group as a whole.
        partitions: Vec<TopicPartition>,
        /// In words, without who did it.
        words: String,
    },
}

/// What happened to a group.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum OfGroup {
    /// Its state or epoch changed.
    Became,
    /// A member was given partitions.
    Gave,
    /// A member was removed.
    Removed,
    /// A member took partitions.
    Owns,
    /// A member gave partitions up.
    Released,
    /// A member learnt that it had lost partitions.
    Lost,
    /// A commit did not end well.
    Refused,
    /// A member's program gave up a transaction.
    Aborted,
    /// A position expired.
    Expired,
    /// A member took up the group's position, or found none.
    Moved,
    /// The log no longer reached to a member's position.
    Reset,
    /// A program moved its position by itself.
    Sought,
    /// A member's process ended.
    Died,
    /// A coordinator loaded what the group's log says.
    Loaded,
}

impl Noted {
    /// Whether a power loss or a cut took the record at `offset` from a log.
    pub fn takes(&self, offset: Offset) -> bool {
        match *self {
            Noted::Recovered { end, before } => end <= offset && offset < before,
            Noted::Truncated { from, to, .. } => to <= offset && offset < from,
            _ => false,
        }
    }

    /// Whether it says who is to lead.
    pub fn is_election(&self) -> bool {
        matches!(self, Noted::Elected { .. })
    }

    /// Whether a process ended.
    pub fn is_crash(&self) -> bool {
        matches!(self, Noted::Crashed(_))
    }

    /// Names the kind: of one kind and node the newest counts.
    fn kind(&self) -> (Discriminant<Noted>, Option<OfGroup>) {
        match self {
            Noted::OfGroup { what, .. } => (discriminant(self), Some(*what)),
            _ => (discriminant(self), None),
        }
    }

    /// Whether it is about this partition, or about all of a group.
    pub fn is_about(&self, partition: TopicPartition) -> bool {
        match self {
            Noted::OfGroup { partitions, .. } => partitions.is_empty() || partitions.contains(&partition),
            _ => true,
        }
    }
}

/// Whether a check's answer can depend on what happened.
fn bears_on(check: Check, what: &Noted) -> bool {
    use Noted::{BecameLeader, Crashed, Elected, HighWatermarkFell, IsrCommitted, Recovered, Truncated, WentOffline};
    if let Noted::Reassigned { .. } | Noted::Removed = what {
        return true;
    }
    if let Noted::OfGroup { what, .. } = what {
        return group_bears_on(check, *what);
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
            !matches!(what, WentOffline | Noted::StartRaised { .. })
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
            matches!(what, Noted::StartRaised { .. } | Recovered { .. })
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
        _ => !matches!(what, HighWatermarkFell { .. } | Noted::StartRaised { .. }),
    }
}

fn group_bears_on(check: Check, what: OfGroup) -> bool {
    use OfGroup::{Became, Died, Expired, Gave, Loaded, Lost, Moved, Owns, Refused, Released, Removed, Reset, Sought};
    match check {
        Check::SkippedProcessing | Check::HopBeforeCommit => {
            matches!(what, Owns | Released | Lost | Moved | Reset | Sought)
        }
        Check::LostCommittedOffset => matches!(what, Loaded | Expired),
        Check::StaleOwnerCommit | Check::G3 => matches!(what, Gave | Removed | Became),
        Check::OverlappingOwners => matches!(what, Gave | Removed | Owns | Released | Lost),
        Check::UnexplainedReset | Check::PollSkip => matches!(what, Expired | Refused | Owns | Sought),
        Check::G2 | Check::G4 | Check::L7 | Check::L11 => matches!(what, Became | Gave | Removed | Died),
        Check::G5 => matches!(what, Owns | Released | Lost | Died),
        Check::L8 | Check::L9 => matches!(what, Refused | Owns | Released | Lost | Expired | Removed | Died),
        _ => !matches!(what, Became | Gave | Loaded),
    }
}

/// The notes of one partition or group, oldest first.
#[derive(Clone, Default, Debug)]
pub(crate) struct Notes {
    /// What they are about, for people: `orders/0`.
    pub about: String,
    /// A weakness of Kafka that currently breaks these checks for their subject.
    pub explained: Option<(Weakness, &'static [Check])>,
    list: VecDeque<Note>,
}

impl Notes {
    /// None yet, about this.
    pub fn about(name: &str) -> Notes {
        Notes {
            about: name.to_owned(),
            ..Notes::default()
        }
    }

    /// Adds a note.
    pub fn add(&mut self, at: At, node: NodeId, what: Noted) {
        if self.list.len() == KEPT {
            self.list.pop_front();
        }
        self.list.push_back(Note { at, node, what });
    }

    /// From the newest to the oldest.
    pub fn newest_first(&self) -> impl Iterator<Item = &Note> {
        self.list.iter().rev()
    }

    /// What happened from `begin` on, oldest first.
    pub fn since(&self, begin: At) -> impl Iterator<Item = &Note> {
        self.list.iter().filter(move |note| note.at >= begin)
    }

    /// A note as a line.
    pub fn line(&self, note: &Note, nodes: &Nodes) -> Line {
        let (about, node) = (&self.about, nodes.named(note.node));
        let text = match &note.what {
            Noted::Crashed(DiskLoss::Nothing) => format!("{node} stopped"),
            Noted::Crashed(DiskLoss::Damaged) => format!("{node} halted after reading corrupt batches"),
            Noted::Crashed(DiskLoss::Everything) => format!("the disk of {node} was replaced with an empty one"),
            Noted::Crashed(DiskLoss::Unflushed(bytes)) => format!("{node} lost power and {bytes} unflushed bytes"),
            Noted::Recovered { end, before } if end == before => {
                format!("{node} recovered {about} completely (log end offset {end})")
            }
            Noted::Recovered { end, before } => {
                format!("{node} recovered {about} with log end offset {end} (was {before})")
            }
            Noted::Reassigned { replicas } => format!("the replicas of {about} became [{replicas}]"),
            Noted::Removed => format!("{node} deleted its replica of {about}"),
            Noted::WentOffline => format!("{about} went offline on {node} after a disk error"),
            Noted::Elected { leader, epoch, isr } => match leader.map(|leader| nodes.named(leader)) {
                Some(leader) => format!("{leader} was elected leader of {about} (epoch {epoch}, ISR {isr})"),
                None => format!("{about} became leaderless (epoch {epoch}, ISR {isr})"),
            },
            Noted::IsrCommitted { isr } => format!("the ISR of {about} changed to {isr}"),
            Noted::BecameLeader {
                epoch,
                end,
                high_watermark,
            } => format!(
                "{node} became leader of {about} (epoch {epoch}, log end offset {end}, high watermark {high_watermark})"
            ),
            Noted::Truncated { from, to, .. } if to > from => {
                format!("{node} reset {about} from offset {from} to its leader's log start offset {to}")
            }
            Noted::Truncated { from, to, epoch, cause } => {
                let why = words::truncation(*cause);
                format!("{node} truncated {about} from offset {from} to {to} in epoch {epoch} {why}")
            }
            Noted::StartRaised { from, to } => {
                format!("{node} moved the log start offset of {about} from {from} to {to}")
            }
            Noted::HighWatermarkFell { role, from, to } => {
                let role = if *role == ReplicaRole::Leader {
                    "leader"
                } else {
                    "follower"
                };
                format!("{node}, {role} of {about}, lowered its high watermark from {from} to {to}")
            }
            Noted::OfGroup { words, .. } => words.clone(),
        };
        Line { at: note.at, text }
    }

    /// The causes that a finding has by itself, and of the rest the newest that bear on its check: of each kind and
    /// node the last one, since that is what was so when the finding came about.
    pub fn witness(&self, check: Check, until: At, evidence: &mut Evidence, nodes: &Nodes) -> Vec<String> {
        let mut lines = core::mem::take(&mut evidence.causes);
        if !evidence.is_complete {
            let mut seen = Vec::new();
            let mut is_new = |key| (!seen.contains(&key)).then(|| seen.push(key)).is_some();
            let bearing = self.newest_first().filter(|note| {
                note.at <= until
                    && bears_on(check, &note.what)
                    && evidence.partition.is_none_or(|partition| note.what.is_about(partition))
                    && is_new((note.what.kind(), note.node))
            });
            let more = SHOWN.saturating_sub(lines.len());
            lines.extend(bearing.take(more).map(|note| self.line(note, nodes)));
        }
        shown(lines)
    }
}

/// One event of a witness.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Line {
    /// When.
    pub at: At,
    /// What, as a sentence with names.
    pub text: String,
}

impl Line {
    pub(crate) fn new(at: At, text: String) -> Line {
        Line { at, text }
    }
}

/// At most eight lines, the first ones, in the order in which they happened, each once.
pub(crate) fn shown(mut lines: Vec<Line>) -> Vec<String> {
    lines.truncate(SHOWN);
    sort_by_key(&mut lines, |line| line.at);
    lines.dedup();
    let text = |line: Line| format!("{} step {}: {}", line.at.time, line.at.step, line.text);
    lines.into_iter().map(text).collect()
}

/// What a finding says: one sentence, and the events that brought it about as far as its check knows them.
#[derive(Default, Debug)]
pub struct Evidence {
    /// The sentence.
    pub text: String,
    causes: Vec<Line>,
    /// Of a group's notes only those about this partition count.
    partition: Option<TopicPartition>,
    /// Nothing else brought it about.
    is_complete: bool,
    subject: Option<Box<Subject>>,
}

/// What a finding about real programs concerns. With one, its witness is a [sequence](crate::Sequence).
#[derive(Default, Debug)]
pub struct Subject {
    pub period: Range<At>,
    /// The instances, or none for all programs.
    pub nodes: Vec<NodeId>,
    /// The inputs.
    pub records: Vec<(TopicPartition, Offset)>,
    /// Without `records`: the partitions of the inputs, or none for all.
    pub partitions: SortedSet<TopicPartition>,
    /// How a program may name the inputs in its output.
    pub ids: Vec<String>,
    pub outputs: Vec<Uid>,
    /// The index of the pipeline, and the id that the first input has in it.
    pub traced: Option<(usize, Vec<u8>)>,
    /// When a share consumer accepted the input.
    pub accepted: Option<At>,
    /// What went wrong, in a few words for the first sentence. A pipeline's results need none.
    pub summary: Option<String>,
    /// How it came about, if the input never reached a program and so has no path.
    pub cause: Option<String>,
    /// A difference that only the rule can see, as a clause that follows the input's path and "whereas".
    pub contrast: Option<String>,
    /// What an instance printed before it failed. These take the place of other lines.
    pub last_lines: Vec<String>,
    /// An output is missing, so what happened just after the period matters too.
    pub is_loss: bool,
    /// Something did not happen, so what the instances did last matters.
    pub is_stall: bool,
}

impl Subject {
    /// All programs in a period.
    pub fn during(period: Range<At>) -> Subject {
        Subject {
            period,
            ..Subject::default()
        }
    }
}

/// The subject of a finding, and the events that its rule named.
pub struct Draft {
    check: Check,
    at: At,
    text: String,
    pub subject: Subject,
    pub causes: Vec<Line>,
}

impl Draft {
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
    /// Adds an event that brought the finding about.
    pub fn because(mut self, at: At, text: impl Into<String>) -> Evidence {
        let text = text.into();
        self.causes.push(Line { at, text });
        self
    }

    /// Adds events that brought the finding about.
    pub fn and(mut self, lines: impl IntoIterator<Item = Line>) -> Evidence {
        self.causes.extend(lines);
        self
    }

    /// Names what the finding concerns.
    pub fn about(mut self, subject: Subject) -> Evidence {
        self.subject = Some(Box::new(subject));
        self
    }

    /// The instances that it concerns, if it names any.
    pub fn nodes(&self) -> &[NodeId] {
        self.subject.as_ref().map_or(&[], |subject| &subject.nodes)
    }

    /// What the sequence of its finding is made from, if it has a subject.
    pub(crate) fn take_draft(&mut self, check: Check, at: At) -> Option<Draft> {
        let subject = *self.subject.take()?;
        let causes = self.causes.iter().take(SHOWN).cloned().collect();
        Some(Draft {
            check,
            at,
            text: self.text.clone(),
            subject,
            causes,
        })
    }

    /// When the last of its causes was.
    pub fn latest(&self) -> Option<At> {
        self.causes.iter().map(|line| line.at).max()
    }

    /// It is about this partition of a group.
    pub fn on(mut self, partition: TopicPartition) -> Evidence {
        self.partition = Some(partition);
        self
    }

    /// Nothing but what was said brought it about.
    pub fn alone(mut self) -> Evidence {
        self.is_complete = true;
        self
    }
}
