//! What happened, in the order in which it happened: the clients' operations and the environment's events.
//!
//! Together with the machines' trace events ([`broker_core::trace`]) this is all that checkers and reports read.

use core::hash::Hasher as _;
use core::time::Duration;
use core::{fmt, ops};
use std::borrow::Cow;
use std::sync::Arc;

use broker_core::client::consumer::Rebalance;
use broker_core::config::{AcksSetting, ConsumerConfig, ProducerConfig};
use broker_core::digest::DigestHasher;
use broker_core::protocol::{Acks, ApiKey, ErrorCode, Header, OffsetSpec};
use broker_core::types::{GroupId, LeaderEpoch, NodeId, Offset, TopicName, TopicPartition};
use bytes::Bytes;
use reports::units::show_seconds;
use xxhash_rust::xxh3::xxh3_64;

mod exchange;
mod observer;
mod offered;
mod scaling;
mod share;
mod thread_stall;
mod transaction;

pub use exchange::{Exchange, ExchangeStep};
pub use observer::{Link, Observer, Traffic};
pub use offered::{OfferedLoad, Unsent};
pub use scaling::Scaling;
pub use share::{Acknowledgements, DeliveredRecord, ShareEvent, ShareStep};
pub use thread_stall::ThreadStall;
pub use transaction::{Decision, TransactionNumber, TransactionStep, Transactional, Transformed};

/// The node of the first client, unless a broker has this id or a higher one. Clients always come after the servers.
pub const FIRST_CLIENT: u32 = 1001;

/// The node of an event that concerns no single node.
pub const NOWHERE: NodeId = NodeId(u32::MAX);

/// Simulated time, in nanoseconds since the trial began. Faults of the nodes' clocks do not affect it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct SimTime(pub u64);

impl SimTime {
    /// The time `duration` after the start of the trial.
    #[must_use]
    pub fn after(duration: Duration) -> SimTime {
        SimTime(duration.as_nanos() as u64)
    }

    /// The time elapsed since `earlier`, or zero if `earlier` is later.
    #[must_use]
    pub fn since(self, earlier: SimTime) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }

    /// The seconds since the start of the trial.
    #[must_use]
    pub fn seconds(self) -> f64 {
        self.0 as f64 / 1e9
    }

    /// The time to the microsecond, as traces print it and `--since` reads it: `35.065504s`.
    #[must_use]
    pub fn precise(self) -> impl fmt::Display {
        Precise(self)
    }
}

impl ops::Add<Duration> for SimTime {
    type Output = SimTime;

    /// Saturates at the end of time.
    #[inline]
    fn add(self, later: Duration) -> SimTime {
        let nanos = u64::try_from(later.as_nanos()).unwrap_or(u64::MAX);
        SimTime(self.0.saturating_add(nanos))
    }
}

/// Rounded to the millisecond, for use in a sentence: `35.066 s`.
impl fmt::Display for SimTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&show_seconds(Duration::from_nanos(self.0)))
    }
}

struct Precise(SimTime);

impl fmt::Display for Precise {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let micros = self.0.0 / 1_000;
        write!(f, "{}.{:06}s", micros / 1_000_000, micros % 1_000_000)
    }
}

impl fmt::Debug for SimTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.precise())
    }
}

/// A point in a trial, as a step and a simulated time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash, Default)]
pub struct At {
    /// The number of the simulator's event, from 1. Step 0 is the set-up.
    pub step: u64,
    /// The simulated time of that step.
    pub time: SimTime,
}

/// The id of a sent record, unique within a trial and counted from 1. It is the big-endian prefix of the record's
/// value. A tombstone carries it in a header.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub struct Uid(pub u64);

broker_core::row!(newtype SimTime, Uid);
broker_core::row!(struct At { step, time });

/// One line of the history.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The step and simulated time of the entry.
    pub at: At,
    /// The client's node, or the node that a fault affected.
    pub process: NodeId,
    /// The number of times that the process had been restarted before.
    pub incarnation: u32,
    /// The kind of entry, with its details.
    pub what: What,
}

impl Entry {
    /// The entry that any other consumer would have recorded, if this is such a step of a share consumer.
    #[inline]
    pub fn as_consumer_entry(&self) -> Option<Entry> {
        let What::Share(event) = &self.what else { return None };
        Some(Entry {
            what: event.as_consumer_step()?,
            ..*self
        })
    }

    /// The line by itself, or one line for each of the sends that it is about.
    pub fn singly(&self) -> impl Iterator<Item = Cow<'_, Entry>> {
        let sends = match &self.what {
            What::SendsOk(ok) if ok.uids.len() > 1 => Some(ok),
            _ => None,
        };
        let each = sends.into_iter().flat_map(|ok| {
            ok.uids.iter().enumerate().map(|(nth, uid)| {
                Cow::Owned(Entry {
                    at: self.at,
                    process: self.process,
                    incarnation: self.incarnation,
                    what: What::SendsOk(SendsOk {
                        uids: vec![*uid],
                        base_offset: ok.offset(nth),
                        ..*ok
                    }),
                })
            })
        });
        sends.is_none().then_some(Cow::Borrowed(self)).into_iter().chain(each)
    }
}

/// What happened.
#[derive(Clone, Debug)]
pub enum What {
    /// A program handed a record to its producer.
    SendInvoked(SentRecord),
    /// The sends of one batch took effect.
    SendsOk(SendsOk),
    /// The send did not take effect and never will.
    SendFailed(SendFailed),
    /// The send may have taken effect, or may still.
    SendUnknown(SendUnknown),
    /// All sends of a producer have ended, and it still counts so many bytes of `buffer.memory` as used.
    BufferHeld(u64),
    /// A producer was opened with these settings.
    ProducerOpened(Arc<ProducerConfig>),
    /// A consumer was opened with these settings.
    ConsumerOpened(Arc<ConsumerConfig>),
    /// A program has closed its consumer, which took so long.
    ConsumerClosed(Duration),
    /// A program's listener was notified of a rebalance.
    Notified(Rebalance),
    /// A consumer cannot go on by itself: its program's next poll ends with an error.
    ConsumerFailed(ConsumerFailure),
    /// A poll returned records, in this order.
    Polled(Vec<PolledRecord>),
    /// A consumer's program moved a position by itself.
    Sought(Sought),
    /// A consumer's program moved a position to an offset that its consumer has to ask for.
    SoughtTo(SoughtTo),
    /// A consumer's program wants no records of a partition for now, or wants them again.
    Paused(Paused),
    /// A program began to work on a record.
    ProcessBegun(Processing),
    /// It ended that work.
    ProcessEnded(ProcessEnded),
    /// A program asked its consumer to commit positions, or the consumer did so by itself.
    CommitInvoked(CommitInvoked),
    /// A commit ended.
    CommitEnded(CommitEnded),
    /// A program called a service.
    ServiceCalled(ServiceCalled),
    /// A fault began or ended.
    Environment(Environment),
    /// A transactional producer took a step.
    Transaction(Transactional),
    /// A program made an output of an input.
    Transformed(Transformed),
    /// Something happened on a connection between two real programs.
    Exchange(Exchange),
    /// A member of a share group took a step.
    Share(Box<ShareEvent>),
}

// Lines are moved by value.
const _: () = assert!(size_of::<What>() <= 112);

/// The sends of one batch took effect.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SendsOk {
    /// Which records, in the order of the log.
    pub uids: Vec<Uid>,
    /// Where they went.
    pub partition: TopicPartition,
    /// The offset of the first of them, if the ack has one.
    pub base_offset: Option<Offset>,
    /// Under which promise.
    pub acks: Acks,
}

impl SendsOk {
    /// The offset of the `nth` of them, from 0.
    pub fn offset(&self, nth: usize) -> Option<Offset> {
        Some(self.base_offset?.plus(nth as i64))
    }
}

/// The send did not take effect and never will.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SendFailed {
    /// The id of the record that was not written.
    pub uid: Uid,
    /// Where it was to go, if its producer had decided that.
    pub partition: Option<TopicPartition>,
    /// The error that the producer reported.
    pub error: ErrorCode,
}

/// The send may have taken effect, or may still.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SendUnknown {
    /// The id of the record whose outcome is unknown.
    pub uid: Uid,
    /// Where it was to go, if its producer had decided that.
    pub partition: Option<TopicPartition>,
    /// The error that the producer reported; its process may also have died ([`ErrorCode::UnknownServerError`]).
    pub error: ErrorCode,
}

/// A consumer's program moved a position by itself.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Sought {
    /// Of which partition.
    pub partition: TopicPartition,
    /// Where to.
    pub to: Offset,
}

/// A consumer's program moved a position to an offset that its consumer has to ask for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SoughtTo {
    /// Of which partition.
    pub partition: TopicPartition,
    /// Where to.
    pub spec: OffsetSpec,
}

/// A consumer's program paused a partition, or resumed it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Paused {
    /// Which partition.
    pub partition: TopicPartition,
    /// Whether it is paused from now on.
    pub is_paused: bool,
}

/// A program ended its work on a record.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ProcessEnded {
    /// Which.
    pub processing: Processing,
    /// With what.
    pub outcome: ProcessOutcome,
}

/// A program asked its consumer to commit positions, or the consumer did so by itself.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CommitInvoked {
    /// The group.
    pub group: GroupId,
    /// The positions: the next offsets to read.
    pub offsets: Vec<(TopicPartition, Offset)>,
}

/// A commit ended.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CommitEnded {
    /// The group.
    pub group: GroupId,
    /// The positions.
    pub offsets: Vec<(TopicPartition, Offset)>,
    /// Success, or why not; anything retriable may have taken effect.
    pub error: ErrorCode,
}

/// A program called a service.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ServiceCalled {
    /// Its name.
    pub service: Arc<str>,
    /// For which record.
    pub uid: Option<Uid>,
    /// Whether the call took effect.
    pub effect: bool,
    /// Whether the caller got a success.
    pub ok: bool,
}

/// What the configuration of a producer promises of its sends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SendPromise {
    /// When they are answered.
    pub acks: Acks,
    /// A batch may be stored twice: it is sent again, and the broker does not know it.
    pub may_double: bool,
    /// A batch may be overtaken by a later one.
    pub may_reorder: bool,
    /// The parts of a batch that was too large may be overtaken, also without retries.
    pub may_reorder_parts: bool,
    /// A batch is given up after this time (`delivery.timeout.ms`).
    pub within: Duration,
    /// The pause before a batch is sent again to the same leader for the first time, and the longest there is
    /// (`retry.backoff.ms`, `retry.backoff.max.ms`).
    pub pauses: (Duration, Duration),
}

impl SendPromise {
    /// What these settings promise.
    pub fn of(config: &ProducerConfig) -> SendPromise {
        let in_flight = config.max_in_flight_requests_per_connection;
        let idempotent = config.enable_idempotence && config.acks == AcksSetting::All && in_flight <= 5;
        let may_double = !idempotent && config.retries > 0;
        SendPromise {
            acks: match config.acks {
                AcksSetting::None => Acks::None,
                AcksSetting::Leader => Acks::Leader,
                AcksSetting::All => Acks::All,
            },
            may_double,
            may_reorder: may_double && in_flight > 1,
            may_reorder_parts: !idempotent && in_flight > 1,
            within: Duration::from_millis(config.delivery_timeout_ms),
            pauses: (
                Duration::from_millis(config.retry_backoff_ms),
                Duration::from_millis(config.retry_backoff_max_ms),
            ),
        }
    }

    /// The least time from an attempt to the next, if the leader is the same: twice as long after each, less a fifth by chance
    /// (KIP-580).
    pub fn least_pause(&self, attempt: u32) -> Duration {
        let (first, longest) = self.pauses;
        let doubled = first.saturating_mul(1_u32.checked_shl(attempt.saturating_sub(1)).unwrap_or(u32::MAX));
        (doubled.min(longest.max(first)) * 4 / 5).min(longest)
    }
}

/// Why a consumer cannot go on by itself.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ConsumerFailure {
    /// It has no position in a partition, and `auto.offset.reset` is `none`.
    NoPosition(TopicPartition),
    /// The log was cut below its position, and `auto.offset.reset` is `none`.
    LogCut(TopicPartition, Offset),
    /// Its group has no place for it: FENCED_INSTANCE_ID, GROUP_MAX_SIZE_REACHED, INCONSISTENT_GROUP_PROTOCOL and the like.
    NoPlace(GroupId, ErrorCode),
}

/// A program's work on one record.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Processing {
    /// For which group; none without one.
    pub group: Option<GroupId>,
    /// Where the record was read.
    pub partition: TopicPartition,
    /// Its offset.
    pub offset: Offset,
    /// Its name, if its value has one.
    pub uid: Option<Uid>,
    /// Counts the attempts at this record through all topics that it passes, from 1.
    pub attempt: u32,
}

/// The result of one attempt to process a record.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ProcessOutcome {
    /// The record was processed successfully.
    Processed,
    /// This attempt failed, and the same program will try again before it goes on.
    WillRetry,
    /// This attempt failed; a copy was acknowledged by the retry topic.
    Retried(Uid),
    /// This attempt failed; a copy was acknowledged by the dead-letter topic.
    DeadLettered(Uid),
    /// This attempt failed, and the program goes on without the record.
    Skipped,
}

/// Where a record of a retry or dead-letter topic comes from; a program writes it into the record's headers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Hop {
    /// The first record, as a producer sent it.
    pub origin: Uid,
    /// Where the record was read that this one is a copy of.
    pub from: (TopicPartition, Offset),
    /// How many attempts were made before this copy.
    pub attempts: u32,
    /// Before this time nobody may try again.
    pub not_before: Option<SimTime>,
    /// Whether it is a dead letter.
    pub dead_letter: bool,
}

/// A record as its program sent it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SentRecord {
    /// Its name.
    pub uid: Uid,
    /// Where to.
    pub topic: TopicName,
    /// Its key.
    pub key: Option<Bytes>,
    /// Its value: the uid, and then what it carries.
    pub value: Option<Bytes>,
    /// Of key, value and headers ([`fingerprint`]).
    pub fingerprint: u32,
    /// Of the value behind its uid ([`Digests::payload`]): equal for all copies of one record.
    pub payload: u32,
    /// Where it comes from, if it is a copy in a retry or dead-letter topic.
    pub hop: Option<Box<Hop>>,
    /// Whether it only shows that its sender reaches the partition after the heal. No program gets it.
    pub is_probe: bool,
    /// The transaction that it is part of.
    pub transaction: Option<TransactionNumber>,
}

/// A record as a program's consumer got it; a probe it keeps from the program.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PolledRecord {
    /// Where from.
    pub partition: TopicPartition,
    /// Its offset.
    pub offset: Offset,
    /// The epoch of the leader that appended it.
    pub leader_epoch: LeaderEpoch,
    /// Its name, if its value has one.
    pub uid: Option<Uid>,
    /// Of key, value and headers ([`fingerprint`]).
    pub fingerprint: u32,
    /// Whether it is one of the records that close a trial.
    pub is_probe: bool,
}

/// An event that no client call caused: a process started or ended, or a fault began or ended.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub enum Environment {
    /// The process was killed. Its page cache survives.
    Killed,
    /// The machine lost power, and with it all data that was not synced to disk.
    PowerLost {
        /// The number of bytes that were not synced.
        lost_bytes: u64,
    },
    /// The process ended, and its disk was replaced with an empty one.
    DiskReplaced {
        /// The total size of the files on the old disk.
        lost_bytes: u64,
    },
    /// A batch on the node's disk was damaged.
    BatchDamaged {
        /// The partition whose log has the batch.
        partition: TopicPartition,
        /// The offset of the batch's first record.
        offset: Offset,
    },
    /// The node halted because it read a damaged batch. It is restarted automatically.
    DamageFound,
    /// The process started or restarted.
    Started,
    /// The process was paused.
    Paused,
    /// The process resumed after a pause.
    Resumed,
    /// The node halted itself.
    Halted,
    /// The node halted because its disk failed.
    DiskFailed {
        /// The number of bytes that it wrote after the failure, which are lost.
        lost_bytes: u64,
    },
    /// The node halted because its disk is full.
    DiskFull {
        /// The disk's capacity in bytes.
        disk_size: u64,
        /// The number of bytes that it wrote after the disk had filled, which are lost.
        lost_bytes: u64,
    },
    /// The program returned, and its process ended.
    Ended,
    /// The program panicked, which ended its process.
    Panicked {
        /// The location of the panic, as `file:line:column`.
        place: String,
        /// The panic's message.
        message: String,
    },
    /// A fault of a network, disk, clock or program began. The fields are its description and its effect.
    FaultBegan(String, Effect),
    /// The fault with this description ended.
    FaultEnded(String),
    /// All faults have ended and all nodes are running. The cluster must now recover.
    Healed,
    /// The fault that has just begun affects only these nodes. Without this line it may affect all of them.
    FaultTargets(Vec<NodeId>),
    /// A fault changes a clock of the node.
    ClockChanged(ClockChange),
    /// A trial with real clients has fallen this far behind real time.
    HostLagged(Duration),
    /// A real process has failed, as in "exited with code 1". Any further lines are the last that it printed.
    Failed(String),
    /// The source or the sink of a pipeline was read.
    Listed(Box<Listing>),
    /// A client has added a version to the schema registry.
    SchemaRegistered(Box<sim_schemas::Registration>),
    /// A broker whose process has ended was taken out of the cluster. Nobody waits for it any more.
    Left,
    /// The trial is ending, and is about to ask the first real programs to stop for good.
    Stopping,
    /// The command of an invariant has ended.
    InvariantChecked {
        /// The invariant's index in the scenario.
        invariant: usize,
        /// Its message if the invariant is violated, or how the command failed to run.
        violation: Result<Option<String>, String>,
    },
    /// One of the scenario's HTTP requests has ended.
    RequestEnded(Box<crate::requests::RequestResult>),
    /// A fault holds one thread of a real program for a moment.
    ThreadStalled(Box<ThreadStall>),
    /// Something has happened on the disk of a real program.
    Disk(Box<crate::disks::DiskEvent>),
    /// A built-in database was listed, to look for the inputs that have no output.
    StoreListed {
        /// Its node.
        server: NodeId,
        /// Its tables, or how the query failed.
        output: Result<String, String>,
    },
    /// An autoscaler has changed the number of workers that it wants.
    Scaled(Box<Scaling>),
    /// The process of a worker that its autoscaler does not want has ended. Nobody waits for it any more.
    ScaledAway {
        /// The pods that its deployment still has.
        pods: u32,
    },
}

/// A line of a real program's standard output or standard error. It is not part of the history.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Printed {
    /// When it was read.
    pub time: SimTime,
    /// The instance: `billing/1`.
    pub program: String,
    /// Without its line break.
    pub text: String,
}

impl Printed {
    /// The stacks of a race's two accesses end within this many lines.
    pub const RACE_REPORT_LINES: usize = 300;

    /// If a race detector's report begins here: the length of what a wrapper has put before the line, and what was found.
    pub fn race_report(&self) -> Option<(usize, &str)> {
        if let Some(prefix) = self.text.strip_suffix("WARNING: DATA RACE") {
            return Some((prefix.len(), "data race"));
        }
        let (prefix, rest) = self.text.split_once("WARNING: ThreadSanitizer: ")?;
        let (kind, _) = rest.split_once(" (pid=")?;
        // A thread that nobody joins harms no record.
        (kind != "thread leak").then_some((prefix.len(), kind))
    }
}

/// What the source or the sink of a pipeline printed.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct Listing {
    /// The pipeline's index in the scenario.
    pub pipeline: usize,
    /// Otherwise it is the sink.
    pub is_source: bool,
    /// Its standard output, or how it failed.
    pub output: Result<String, String>,
}

impl Environment {
    /// Whether it only gives the checks details. Traces and the histories of users leave it out.
    #[must_use]
    pub fn is_detail(&self) -> bool {
        if let Environment::Disk(event) = self {
            return !matches!(**event, crate::disks::DiskEvent::PowerLost { .. });
        }
        matches!(
            self,
            Environment::FaultTargets(_)
                | Environment::ClockChanged(_)
                | Environment::Listed(_)
                | Environment::StoreListed { .. }
                | Environment::InvariantChecked { .. }
                | Environment::RequestEnded(_)
                | Environment::SchemaRegistered(_)
                | Environment::Stopping
        )
    }
}

/// What a fault does to a clock.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub enum ClockChange {
    /// The wall clock jumps by this many nanoseconds.
    Jump(i64),
    /// From now on the wall clock gains this many microseconds a second.
    WallDrift(i64),
    /// The same for the monotonic clock.
    MonotonicDrift(i64),
}

/// How a clock runs from one change to the next.
#[derive(Clone, Copy, Debug)]
pub struct ClockPeriod {
    pub from: SimTime,
    /// What it shows then, in nanoseconds since the Unix epoch.
    pub reading: u64,
    /// Its nanoseconds per simulated nanosecond, with `FRACTION_BITS` fractional bits.
    pub rate: u64,
}

/// What a fault does, as far as it matters for what is legal meanwhile.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub enum Effect {
    /// Messages or disks are slow, or connections break.
    Disturbance,
    /// Nodes are cut off from others, both ways.
    Isolation,
    /// A program does not poll. Its consumer goes on, and nobody else notices.
    IdleProgram,
    /// Clocks are wrong.
    WrongClock,
    /// Clients get metadata that lacks a topic.
    WrongMetadata,
}

/// Digests of what a record holds, made in one pass.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Digests {
    /// Of key, value and headers.
    pub fingerprint: u32,
    /// Of the value behind its first eight bytes, which are the uid.
    pub payload: u32,
}

impl Digests {
    /// Each part counts by its XXH3. This is not the checksum that the batch carries: what damages a record and keeps its
    /// CRC shows here.
    #[inline(always)]
    pub fn of(key: Option<&[u8]>, value: Option<&[u8]>, headers: &[Header]) -> Digests {
        let (uid, payload) = match value.and_then(|value| value.split_first_chunk::<8>()) {
            Some((uid, payload)) => (u64::from_be_bytes(*uid), Some(payload)),
            None => (0, value),
        };
        let payload = of_part(payload);
        let mut digest = DigestHasher::new();
        digest.write_u64(payload);
        digest.write_u64(uid);
        digest.write_u64(of_part(key));
        for header in headers {
            digest.write_u64(of_part(Some(&header.key)));
            digest.write_u64(of_part(header.value.as_deref()));
        }
        Digests {
            fingerprint: digest.finish() as u32,
            payload: payload as u32,
        }
    }
}

#[inline(always)]
fn of_part(part: Option<&[u8]>) -> u64 {
    match part {
        Some(part) => xxh3_64(part),
        None => 0,
    }
}

/// A digest of key, value and headers ([`Digests::fingerprint`]).
#[inline(always)]
pub fn fingerprint(key: Option<&[u8]>, value: Option<&[u8]>, headers: &[Header]) -> u32 {
    Digests::of(key, value, headers).fingerprint
}

/// What can be wrong with the answer to a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Neglect {
    /// It came behind that to a later request of the same connection.
    Overtaken,
    /// There was none when the client gave the connection up: which API it was, and for how long the request had been there.
    Unanswered(ApiKey, Duration),
    /// It said after the first time that its own timeout, the second, was over.
    GivenUpEarly(ApiKey, Duration, Duration),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_rounded_in_sentences_and_precise_in_traces() {
        let time = SimTime(35_065_504_992);
        assert_eq!(time.to_string(), "35.066 s");
        assert_eq!(time.precise().to_string(), "35.065504s");
    }

    /// `ExponentialBackoffTest`: each pause is twice the one before, up to the longest, and a fifth less or more by chance.
    #[test]
    fn pauses_between_attempts_grow() {
        let pauses = |config| {
            let promise = SendPromise::of(&config);
            [1, 2, 3, 4, 5, 40].map(|attempt| promise.least_pause(attempt).as_millis())
        };
        assert_eq!(pauses(ProducerConfig::default()), [80, 160, 320, 640, 800, 800]);
        let none = ProducerConfig {
            retry_backoff_ms: 0,
            ..ProducerConfig::default()
        };
        assert_eq!(pauses(none), [0; 6]);
    }
}
