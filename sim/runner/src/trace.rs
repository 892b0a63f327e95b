//! The human-readable history of a trial, with names instead of ids.

use core::fmt;
use std::sync::Arc;

use broker_core::protocol::{AcknowledgeType, Acks, ErrorCode, OffsetSpec};
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::{NodeId, Offset, TopicId};
use bytes::Bytes;
use reports::numbers::size;
use sim_events::describe::{self, error_name};
use sim_events::history::{
    At, CommitEnded, CommitInvoked, ConsumerFailure, Entry, Environment, Paused, ProcessEnded, ProcessOutcome,
    Processing, SeekInvoked, SeekToInvoked, SendFailed, SendGuarantees, SendUnknown, SendsOk, ServiceCalled, ShareStep,
    TransactionStep, Uid, What,
};

/// The events of a trial in order: what clients sent, polled, processed and committed, and what the faults did.
/// User-defined checks read it ([`crate::harness::Trial::check`], [`crate::harness::Trial::invariant`]).
#[derive(Clone, Default, Debug)]
pub struct History {
    events: Vec<Event>,
    records: SortedMap<Uid, Sent>,
    /// The probe records that are sent at the end of a trial. They are left out of the history.
    probes: SortedSet<Uid>,
    names: SortedMap<NodeId, Arc<str>>,
    topics: SortedMap<TopicId, Arc<str>>,
}

/// One event of a [`History`].
#[derive(Clone, Debug)]
pub struct Event {
    /// The step and simulated time of the event.
    pub at: At,
    /// The client or node that acted or was affected: `billing/1`, `broker 3`, or `everywhere` for network and disk
    /// faults.
    pub who: Arc<str>,
    /// The number of times that the process had been restarted before the event.
    pub run: u32,
    /// The kind of event, with its details.
    pub what: Happened,
}

/// A partition, displayed as `orders/0`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Partition {
    /// The topic's name.
    pub topic: Arc<str>,
    /// The partition's index in its topic, from 0.
    pub index: i32,
}

/// A record that a program sent.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Sent {
    /// The record's id within the trial. If a program sends the same content again, that record has a new id.
    pub uid: Uid,
    /// The program that sent it.
    pub by: Arc<str>,
    /// The time at which the program called `send`.
    pub at: At,
    /// The destination topic.
    pub topic: Arc<str>,
    /// The record's key, if it has one.
    pub key: Option<Bytes>,
    /// The payload that the program gave the record.
    pub payload: Bytes,
}

/// One attempt of a program to process a record.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Worked {
    /// The consumer's group, or `None` if it has no `group.id`.
    pub group: Option<Arc<str>>,
    /// The partition that the record was read from.
    pub partition: Partition,
    /// The record's offset in that partition.
    pub offset: Offset,
    /// The record's id, if it was sent in this trial.
    pub uid: Option<Uid>,
    /// The number of this attempt, from 1. The count continues across retry topics.
    pub attempt: u32,
}

/// A record that a poll returned.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Read {
    /// The partition that the record was read from.
    pub partition: Partition,
    /// The record's offset in that partition.
    pub offset: Offset,
    /// The record's id, if it was sent in this trial.
    pub uid: Option<Uid>,
}

/// The kinds of event in a [`History`].
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Happened {
    /// A program called `send`. [`History::record`] returns the record with this id.
    Sent(Uid),
    /// The producer reported a send as successful.
    Acked {
        /// The id of the acknowledged record.
        uid: Uid,
        /// The partition that the record was sent to.
        partition: Partition,
        /// The record's offset, if the acknowledgement has one. With `acks=0` it does not.
        offset: Option<Offset>,
    },
    /// A send failed for certain: the record is not in the log, and never will be.
    SendFailed {
        /// The id of the record that was not written.
        uid: Uid,
        /// The error that the producer reported.
        error: ErrorCode,
    },
    /// A send failed with an unknown outcome: the record may be in the log, or may still arrive there.
    SendUnknown {
        /// The id of the record whose outcome is unknown.
        uid: Uid,
        /// The error that the producer reported.
        error: ErrorCode,
    },
    /// A producer was opened.
    ProducerOpened {
        /// The producer's `acks` setting.
        acks: Acks,
    },
    /// A consumer was opened.
    ConsumerOpened,
    /// A consumer of a group was closed.
    ConsumerClosed,
    /// A producer has no pending sends, but still counts this many bytes of `buffer.memory` as used.
    BufferHeld(u64),
    /// A program was notified of a rebalance.
    Notified,
    /// A consumer hit an error from which it cannot recover by itself. The string describes the error.
    ConsumerFailed(String),
    /// A poll returned records, in this order.
    Polled(Vec<Read>),
    /// A program moved its consumer to an offset, as with `seek`.
    Sought {
        /// The partition whose position changed.
        partition: Partition,
        /// The new position.
        to: Offset,
    },
    /// A program moved its consumer to a position that the broker must look up, as with `seek_to_end`.
    SoughtTo {
        /// The partition whose position changed.
        partition: Partition,
        /// The position to look up.
        spec: OffsetSpec,
    },
    /// A program paused a partition of its consumer, or resumed it.
    Paused {
        /// The partition that was paused or resumed.
        partition: Partition,
        /// `true` for a pause, `false` for a resume.
        is_paused: bool,
    },
    /// A program began to process a record.
    Began(Worked),
    /// A program finished an attempt to process a record, with this outcome.
    Ended(Worked, ProcessOutcome),
    /// An offset commit was requested, by the program or by auto-commit.
    CommitAsked {
        /// The group whose offsets are being committed.
        group: Arc<str>,
        /// For each partition, the next offset to read.
        offsets: Vec<(Partition, Offset)>,
    },
    /// An offset commit succeeded or failed.
    CommitEnded {
        /// The group whose offsets were being committed.
        group: Arc<str>,
        /// For each partition, the next offset to read.
        offsets: Vec<(Partition, Offset)>,
        /// The commit's error, or `None` if it succeeded.
        error: Option<ErrorCode>,
    },
    /// A program called a service.
    Called {
        /// The service's name.
        service: Arc<str>,
        /// The id of the record that the call was made for.
        uid: Option<Uid>,
        /// Whether the call took effect.
        effect: bool,
        /// Whether the caller saw a success. A call can take effect and still fail, if its response is lost.
        ok: bool,
    },
    /// A process started, died, was paused or resumed, or a fault began or ended.
    Environment(Environment),
    /// A transactional producer was initialized, began or ended a transaction, added offsets to one, or failed.
    Transaction {
        /// The producer's `transactional.id`.
        transactional_id: Arc<str>,
        /// The transactional call or its result.
        step: TransactionStep,
    },
    /// A program sent a record as the output for an input record.
    Transformed {
        /// The input's partition.
        partition: Partition,
        /// The input's offset.
        offset: Offset,
        /// The id of the output record.
        output: Uid,
    },
    /// A share consumer's acknowledgements succeeded or failed.
    #[non_exhaustive]
    Acknowledged {
        /// The share group.
        group: Arc<str>,
        /// The partition of the acknowledged records.
        partition: Partition,
        /// Each acknowledged offset, with the type of its acknowledgement.
        offsets: Vec<(Offset, AcknowledgeType)>,
        /// The error, or `None` on success. Acknowledgements that failed may still have taken effect.
        error: Option<ErrorCode>,
    },
}

impl History {
    /// An empty history. `names` has the display name of each node.
    pub(crate) fn new(names: &SortedMap<NodeId, String>) -> History {
        let names = names.iter().map(|(id, name)| (*id, name.as_str().into()));
        History {
            names: names.collect(),
            ..History::default()
        }
    }

    /// All events, oldest first.
    #[must_use]
    pub fn events(&self) -> &[Event] {
        &self.events
    }

    /// The record with this id, if it was sent in this trial.
    #[must_use]
    pub fn record(&self, uid: Uid) -> Option<&Sent> {
        self.records.get(&uid)
    }

    /// All records that programs passed to `send`, oldest first.
    pub fn sent(&self) -> impl Iterator<Item = &Sent> {
        self.records.values()
    }

    /// The records whose sends succeeded, in the order of their acknowledgements.
    pub fn acked(&self) -> impl Iterator<Item = &Sent> {
        self.events.iter().filter_map(|event| match &event.what {
            Happened::Acked { uid, .. } => self.record(*uid),
            _ => None,
        })
    }

    /// The records that polls returned, each with the poll's event. Records that were not sent in this trial are left
    /// out.
    pub fn polled(&self) -> impl Iterator<Item = (&Event, &Sent)> {
        self.events.iter().flat_map(move |event| {
            let reads = match &event.what {
                Happened::Polled(reads) => &reads[..],
                _ => &[],
            };
            reads
                .iter()
                .filter_map(move |read| Some((event, self.record(read.uid?)?)))
        })
    }

    /// The records that programs reported as processed, each with the event of that report.
    pub fn processed(&self) -> impl Iterator<Item = (&Event, &Sent)> {
        self.events.iter().filter_map(|event| match &event.what {
            Happened::Ended(work, ProcessOutcome::Processed) => Some((event, self.record(work.uid?)?)),
            _ => None,
        })
    }

    /// The offset of the group's latest successful commit for a partition such as `orders/0`, or `None` if there is
    /// none.
    #[must_use]
    pub fn committed(&self, group: &str, partition: &str) -> Option<Offset> {
        self.events.iter().rev().find_map(|event| match &event.what {
            Happened::CommitEnded {
                group: of,
                offsets,
                error: None,
            } if **of == *group => {
                let mut offsets = offsets.iter();
                let (_, offset) = offsets.find(|(location, _)| location.is(partition))?;
                Some(*offset)
            }
            _ => None,
        })
    }

    /// The events that clients did not cause: processes that started or ended, and faults that began or ended.
    pub fn environment(&self) -> impl Iterator<Item = (&Event, &Environment)> {
        self.events.iter().filter_map(|event| match &event.what {
            Happened::Environment(what) => Some((event, what)),
            _ => None,
        })
    }

    // ---- building

    /// Registers a topic's name.
    pub(crate) fn name_topic(&mut self, topic: TopicId, name: &str) {
        self.topics.insert(topic, name.into());
    }

    /// Whether to omit an entry, because it concerns only probe records or is an internal step of a share consumer.
    pub(crate) fn omits(&mut self, entry: &Entry) -> bool {
        match &entry.what {
            What::SendInvoked(sent) if sent.is_probe => self.probes.insert(sent.uid),
            What::SendsOk(SendsOk { uids, .. }) => self.probes.contains(&uids[0]),
            What::SendFailed(SendFailed { uid, .. }) | What::SendUnknown(SendUnknown { uid, .. }) => {
                self.probes.contains(uid)
            }
            What::Polled(records) => records.iter().all(|record| record.is_probe),
            What::Share(event) => !matches!(event.step, ShareStep::AcknowledgeEnded(..) | ShareStep::Closed),
            _ => false,
        }
    }

    /// Appends an entry, and returns the resulting event.
    pub(crate) fn add(&mut self, entry: &Entry) -> &Event {
        let who = self.name_of(entry.process);
        if let What::SendInvoked(sent) = &entry.what {
            let payload = sent.value.as_ref().filter(|value| value.len() >= 8);
            let record = Sent {
                uid: sent.uid,
                by: Arc::clone(&who),
                at: entry.at,
                topic: (&*sent.topic.0).into(),
                key: sent.key.clone(),
                payload: payload.map_or_else(Bytes::new, |value| value.slice(8..)),
            };
            self.records.insert(sent.uid, record);
        }
        let event = Event {
            at: entry.at,
            who,
            run: entry.incarnation,
            what: self.happened(&entry.what),
        };
        self.events.push(event);
        self.events.last().expect("one was pushed")
    }

    fn happened(&self, what: &What) -> Happened {
        match what {
            What::SendInvoked(sent) => Happened::Sent(sent.uid),
            What::SendsOk(ok) => Happened::Acked {
                uid: ok.uids[0],
                partition: self.partition(ok.partition),
                offset: ok.base_offset,
            },
            What::SendFailed(SendFailed { uid, error, .. }) => Happened::SendFailed {
                uid: *uid,
                error: *error,
            },
            What::SendUnknown(SendUnknown { uid, error, .. }) => Happened::SendUnknown {
                uid: *uid,
                error: *error,
            },
            What::ProducerOpened(config) => Happened::ProducerOpened {
                acks: SendGuarantees::of(config).acks,
            },
            What::ConsumerOpened(_) => Happened::ConsumerOpened,
            What::BufferHeld(bytes) => Happened::BufferHeld(*bytes),
            What::ConsumerClosed(_) => Happened::ConsumerClosed,
            What::Notified(_) => Happened::Notified,
            What::ConsumerFailed(failure) => Happened::ConsumerFailed(match failure {
                ConsumerFailure::NoPosition(partition) => format!(
                    "no offset for {}, and auto.offset.reset is none",
                    self.partition(*partition)
                ),
                ConsumerFailure::LogTruncated(partition, position) => {
                    format!(
                        "{} was truncated below its position, offset {position}",
                        self.partition(*partition)
                    )
                }
                ConsumerFailure::JoinRejected(group, error) => {
                    format!("it cannot join group {group}: {}", error_name(*error))
                }
            }),
            What::Polled(records) => {
                let for_programs = records.iter().filter(|record| !record.is_probe);
                let reads = for_programs.map(|record| Read {
                    partition: self.partition(record.partition),
                    offset: record.offset,
                    uid: record.uid,
                });
                Happened::Polled(reads.collect())
            }
            What::SeekInvoked(SeekInvoked { partition, to }) => Happened::Sought {
                partition: self.partition(*partition),
                to: *to,
            },
            What::SeekToInvoked(SeekToInvoked { partition, spec }) => Happened::SoughtTo {
                partition: self.partition(*partition),
                spec: *spec,
            },
            What::Paused(Paused { partition, is_paused }) => Happened::Paused {
                partition: self.partition(*partition),
                is_paused: *is_paused,
            },
            What::ProcessBegun(processing) => Happened::Began(self.worked(processing)),
            What::ProcessEnded(ProcessEnded { processing, outcome }) => {
                Happened::Ended(self.worked(processing), *outcome)
            }
            What::CommitInvoked(CommitInvoked { group, offsets }) => Happened::CommitAsked {
                group: (&*group.0).into(),
                offsets: self.positions(offsets),
            },
            What::CommitEnded(CommitEnded { group, offsets, error }) => Happened::CommitEnded {
                group: (&*group.0).into(),
                offsets: self.positions(offsets),
                error: (*error != ErrorCode::None).then_some(*error),
            },
            What::ServiceCalled(ServiceCalled {
                service,
                uid,
                effect,
                ok,
            }) => Happened::Called {
                service: Arc::clone(service),
                uid: *uid,
                effect: *effect,
                ok: *ok,
            },
            What::Transaction(call) => Happened::Transaction {
                transactional_id: Arc::clone(&call.transactional_id.0),
                step: call.step.clone(),
            },
            What::Transformed(step) => Happened::Transformed {
                partition: self.partition(step.partition),
                offset: step.offset,
                output: step.output,
            },
            What::Share(event) => match &event.step {
                ShareStep::AcknowledgeEnded(sent, error) => Happened::Acknowledged {
                    group: Arc::clone(&event.group.0),
                    partition: self.partition(sent.partition),
                    offsets: sent.offsets.clone(),
                    error: (!error.is_ok()).then_some(*error),
                },
                ShareStep::Closed => Happened::ConsumerClosed,
                _ => unreachable!("the other steps are left out"),
            },
            What::Exchange(_) => unreachable!("exchanges are not kept"),
            What::Environment(what) => Happened::Environment(what.clone()),
        }
    }

    fn name_of(&self, node: NodeId) -> Arc<str> {
        let name = self.names.get(&node).cloned();
        name.unwrap_or_else(|| "everywhere".into())
    }

    fn partition(&self, id: broker_core::types::TopicPartition) -> Partition {
        let topic = self.topics.get(&id.topic).cloned();
        Partition {
            topic: topic.unwrap_or_else(|| format!("topic {}", id.topic).into()),
            index: id.partition.0,
        }
    }

    fn worked(&self, processing: &Processing) -> Worked {
        Worked {
            group: processing.group.as_ref().map(|group| (&*group.0).into()),
            partition: self.partition(processing.partition),
            offset: processing.offset,
            uid: processing.uid,
            attempt: processing.attempt,
        }
    }

    fn positions(&self, offsets: &[(broker_core::types::TopicPartition, Offset)]) -> Vec<(Partition, Offset)> {
        let named = offsets.iter().map(|(id, offset)| (self.partition(*id), *offset));
        named.collect()
    }
}

impl Partition {
    /// Whether `name`, such as `orders/0`, names this partition.
    #[must_use]
    pub fn is(&self, name: &str) -> bool {
        let parts = name.rsplit_once('/');
        parts.is_some_and(|(topic, index)| *topic == *self.topic && index.parse() == Ok(self.index))
    }
}

impl fmt::Display for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.topic, self.index)
    }
}

impl fmt::Debug for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for Event {
    /// Formats the event on one line: time, actor and action.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.at.time, self.who, self.what)
    }
}

impl fmt::Display for Happened {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let positions = |offsets: &[(Partition, Offset)]| {
            let named = offsets
                .iter()
                .map(|(location, offset)| format!("{location}@{}", offset.0));
            named.collect::<Vec<_>>().join(", ")
        };
        match self {
            Happened::Sent(uid) => write!(f, "sends record {}", uid.0),
            Happened::Acked { uid, partition, offset } => match offset {
                Some(offset) => write!(f, "gets the ack for record {} at {partition}@{}", uid.0, offset.0),
                None => write!(
                    f,
                    "completes the send of record {} to {partition} without an offset",
                    uid.0
                ),
            },
            Happened::SendFailed { uid, error } => write!(f, "fails to send record {}: {}", uid.0, error_name(*error)),
            Happened::SendUnknown { uid, error } => {
                write!(
                    f,
                    "ends the send of record {} with an unknown outcome: {}",
                    uid.0,
                    error_name(*error)
                )
            }
            Happened::ProducerOpened { acks } => write!(f, "opens a producer with acks={}", describe::acks(*acks)),
            Happened::ConsumerOpened => f.write_str("opens a consumer"),
            Happened::BufferHeld(bytes) => write!(
                f,
                "has no pending sends, but still holds {bytes} bytes of buffer.memory"
            ),
            Happened::ConsumerClosed => f.write_str("has closed its consumer"),
            Happened::Acknowledged {
                partition,
                offsets,
                error,
                ..
            } => {
                let offsets = describe::acknowledged_offsets(offsets);
                match error {
                    None => write!(f, "completes its request to {offsets} of {partition}"),
                    Some(error) => write!(f, "fails to {offsets} of {partition}: {}", error_name(*error)),
                }
            }
            Happened::Notified => f.write_str("is notified of a rebalance"),
            Happened::ConsumerFailed(why) => write!(f, "gets an error from its consumer: {why}"),
            Happened::Polled(reads) => match &reads[..] {
                [] => write!(f, "polls nothing"),
                [only] => write!(f, "polls {only}"),
                [first, .., last] => write!(f, "polls {} records, {first} to {last}", reads.len()),
            },
            Happened::Sought { partition, to } => write!(f, "seeks to {partition}@{}", to.0),
            Happened::SoughtTo { partition, spec } => {
                write!(f, "seeks {} of {partition}", describe::seek_target(*spec))
            }
            Happened::Paused {
                partition,
                is_paused: true,
            } => write!(f, "pauses {partition}"),
            Happened::Paused { partition, .. } => write!(f, "resumes {partition}"),
            Happened::Began(work) => write!(f, "starts processing {work}"),
            Happened::Ended(work, outcome) => match outcome {
                ProcessOutcome::Processed => write!(f, "has processed {work}"),
                ProcessOutcome::WillRetry => write!(f, "fails to process {work}, and will retry"),
                ProcessOutcome::Retried(copy) => write!(f, "has sent {work} to the retry topic as record {}", copy.0),
                ProcessOutcome::DeadLettered(copy) => {
                    write!(f, "has sent {work} to the dead-letter topic as record {}", copy.0)
                }
                ProcessOutcome::Skipped => write!(f, "fails to process {work}, and skips it"),
            },
            Happened::CommitAsked { group, offsets } => write!(f, "commits {} for {group}", positions(offsets)),
            Happened::CommitEnded { group, offsets, error } => match error {
                None => write!(f, "has committed {} for {group}", positions(offsets)),
                Some(error) => write!(
                    f,
                    "fails to commit {} for {group}: {}",
                    positions(offsets),
                    error_name(*error)
                ),
            },
            Happened::Called {
                service,
                uid,
                effect,
                ok,
            } => {
                write!(f, "calls {service}")?;
                if let Some(uid) = uid {
                    write!(f, " for record {}", uid.0)?;
                }
                let effect = if *effect { "takes effect" } else { "has no effect" };
                let response = if *ok { "success" } else { "a failure" };
                write!(f, ": it {effect}, and the answer is {response}")
            }
            Happened::Transaction { transactional_id, step } => match step {
                TransactionStep::Initialized(..) => write!(f, "initialises transactional id {transactional_id:?}"),
                TransactionStep::Begun(number, ..) => write!(f, "begins transaction {}", number.0),
                TransactionStep::OffsetsSent(number, group, _) => {
                    write!(f, "sends offsets of {group} to transaction {}", number.0)
                }
                TransactionStep::EndInvoked(number, end) => {
                    write!(f, "asks to {} transaction {}", describe::decision(*end), number.0)
                }
                TransactionStep::Ended(number, end, ErrorCode::None) => {
                    write!(
                        f,
                        "completes the {} of transaction {}",
                        describe::decision(*end),
                        number.0
                    )
                }
                TransactionStep::Ended(number, end, error) => {
                    let (end, error) = (describe::decision(*end), error_name(*error));
                    write!(f, "fails to {end} transaction {}: {error}", number.0)
                }
                TransactionStep::Failed(error) => {
                    write!(f, "loses transactional id {transactional_id:?}: {}", error_name(*error))
                }
            },
            Happened::Transformed {
                partition,
                offset,
                output,
            } => {
                write!(f, "transforms offset {offset} of {partition} into record {}", output.0)
            }
            Happened::Environment(what) => match what {
                Environment::Killed => write!(f, "is killed"),
                Environment::PowerLost { lost_bytes } => write!(f, "loses power, and {lost_bytes} unsynced bytes"),
                Environment::DiskReplaced { lost_bytes } => {
                    write!(f, "stops and has its disk replaced, losing {lost_bytes} bytes")
                }
                Environment::BatchDamaged { offset, .. } => {
                    write!(f, "has a corrupt batch at offset {offset} of a log")
                }
                Environment::DamageFound => write!(f, "halts on a corrupt batch"),
                Environment::Started => write!(f, "starts"),
                Environment::Paused => write!(f, "is paused"),
                Environment::Resumed => write!(f, "resumes"),
                Environment::Halted => write!(f, "halts"),
                Environment::DiskFailed { lost_bytes } => {
                    write!(f, "halts on a disk failure, with {lost_bytes} bytes unwritten")
                }
                Environment::DiskFull { disk_size, lost_bytes } => {
                    write!(
                        f,
                        "halts on a full disk ({}), with {lost_bytes} bytes unwritten",
                        size(*disk_size)
                    )
                }
                Environment::Ended => write!(f, "exits"),
                Environment::Panicked {
                    place: location,
                    message,
                } => write!(f, "panics at {location}: {message}"),
                Environment::FaultBegan(fault, _) => write!(f, "fault begins: {fault}"),
                Environment::FaultEnded(fault) => write!(f, "fault ends: {fault}"),
                Environment::FaultTargets(_) | Environment::ClockChanged(_) => write!(f, "is affected by a fault"),
                Environment::Failed(how) => f.write_str(how.lines().next().unwrap_or_default()),
                Environment::Left => write!(f, "leaves the cluster"),
                Environment::Scaled(scaling) => write!(f, "{scaling}"),
                Environment::ScaledAway { .. } => write!(f, "is removed by its autoscaler"),
                Environment::Stopping => write!(f, "the programs are asked to stop"),
                Environment::SchemaRegistered(_) => write!(f, "a schema is registered"),
                Environment::ThreadStalled(stall) => write!(f, "{stall}"),
                Environment::RequestEnded(result) => write!(f, "{result}"),
                Environment::Disk(event) => write!(f, "{event}"),
                Environment::InvariantChecked { .. } => write!(f, "an invariant is checked"),
                Environment::Listed(_) => write!(f, "a source or a sink is read"),
                Environment::StoreListed { .. } => write!(f, "a database is searched for missing outputs"),
                Environment::HostLagged(_) => write!(f, "the host falls behind real time"),
                Environment::Healed => write!(f, "all faults are over"),
            },
        }
    }
}

impl fmt::Display for Read {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.partition, self.offset.0)
    }
}

impl fmt::Display for Worked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.partition, self.offset.0)?;
        match self.attempt {
            1 => Ok(()),
            attempt => write!(f, " (attempt {attempt})"),
        }
    }
}
